//! Plans a relation by its name: a query of `WITH`, a view, a declared table, or a topic.

use super::Planner;
use super::scope::Input;
use super::step::{Action, Step};
use crate::catalog::{Mode, Topic};
use crate::encoding::{Encoding, Format};
use crate::parser::{
    CAST, Column, Definition, Kind, Origin, Relation, Setting, Watermark, call, parse_expression, parse_one,
};
use crate::table::{Connector, EVENT_METADATA};
use crate::{Error, Hidden, Result, Table, types};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, TimeUnit};
use datafusion_common::TableReference;
use datafusion_expr::{Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder};
use datafusion_sql::sqlparser::ast::{self, Ident, SelectItem, TableAlias};
use std::sync::Arc;

impl Planner<'_> {
    /// The columns of `SELECT * FROM name`.
    pub(crate) fn columns(&mut self, name: &Ident) -> Result<Vec<FieldRef>> {
        let input = self.named(name, &[])?;
        Ok(input.visible().map(|(index, _)| input.plan.schema().fields()[index].clone()).collect())
    }

    /// Checks that a definition can be queried.
    pub(crate) fn check(&mut self, name: &Ident, definition: &Relation) -> Result<()> {
        if matches!(definition, Relation::Table(table) if table.columns.is_empty()) {
            return Err(Error::new("expected a list of columns, or AS and a query").at(name.span));
        }
        self.defined(name, definition).map(drop)
    }

    pub(super) fn named(&mut self, name: &Ident, options: &[Setting]) -> Result<Input> {
        let mut defined = self.relations.get(&name.value).map(|(definition, _)| definition.clone());
        match (&mut defined, options.first()) {
            (_, None) => {}
            (Some(Relation::Table(table)), _) => {
                table.merge(Definition { options: options.to_vec(), ..Definition::default() })
            }
            (_, Some(option)) => {
                return Err(Error::new("the hint OPTIONS needs a table that CREATE TABLE has declared")
                    .at(option.span));
            }
        }
        if let Some((_, plan, relations)) = self.with.iter().rfind(|(with, ..)| *with == name.value).cloned()
        {
            self.count_relations(relations)?;
            return Ok(Input::derived(plan, Some(&name.value)));
        }
        // A view may have the name of the topic that it reads.
        if let Some(definition) = defined.as_ref().filter(|_| !self.views.contains(&name.value)) {
            let input = self.defined(name, definition);
            self.used.extend(Some(name.value.clone()).filter(|name| !self.used.contains(name)));
            // Positions in the definition may belong to another script.
            return input.map_err(|error| {
                Error::new(format!("in `{}`: {}", name.value, error.message)).at(name.span)
            });
        }
        let Some(table) = self.topic(&name.value).map_err(|error| error.at(name.span))? else {
            let names = self.catalog.names().unwrap_or_default();
            let known =
                names.iter().chain(self.relations.keys()).chain(self.with.iter().map(|(with, ..)| with));
            return Err(Error::unknown("table", &name.value, known.map(String::as_str)).at(name.span));
        };
        let input =
            scan(Table { advances_when_idle: true, idle_millis: self.settings.idle_millis, ..table })?;
        self.with_watermark(input, None)
    }

    /// The table of a topic, which is the same throughout a statement.
    pub(super) fn topic(&mut self, name: &str) -> Result<Option<Table>> {
        if let Some(table) = self.topics.get(name) {
            return Ok(Some(table.clone()));
        }
        let table = match self.catalog.topic(name)? {
            None => return Ok(None),
            Some(Topic::Inferred { columns, is_compacted, format, reader_id, untyped }) => {
                let connector = if is_compacted { Connector::UpsertKafka } else { Connector::Kafka };
                Table {
                    connector,
                    untyped,
                    value: Encoding { format, reader_id, ..Encoding::default() },
                    ..Table::new(name, columns, false)
                }
            }
            Some(Topic::Declared(declaration)) => published(name, &declaration)?,
            Some(Topic::Pinned(declaration, reader_id, untyped)) => {
                let mut table = published(name, &declaration)?;
                (table.is_declared, table.value.reader_id, table.untyped) = (false, reader_id, untyped);
                table
            }
        };
        self.topics.insert(name.to_owned(), table.clone());
        Ok(Some(table))
    }

    fn defined(&mut self, name: &Ident, definition: &Relation) -> Result<Input> {
        let (query, columns) = match definition {
            Relation::Table(table) => return self.declared(name, table),
            Relation::View(query, columns) => (ast::Query::clone(query), columns),
        };
        self.views.push(name.value.clone());
        let outer = std::mem::take(&mut self.with);
        let plan = self.query(query);
        self.with = outer;
        self.views.pop();
        Ok(Input::derived(rename(plan?, name, columns)?, Some(&name.value)))
    }

    /// A table with several topics is their union.
    fn declared(&mut self, name: &Ident, definition: &Definition) -> Result<Input> {
        let (table, warnings) = declared_table(&name.value, definition, None)?;
        self.warnings.extend(warnings);
        if !table.has_topic_list() {
            return self.columns_of(table, name, definition);
        }
        if table.is_updating() {
            return Err(Error::new(
                "a table with updates has one topic: declare a table for each, and use UNION ALL",
            ));
        }
        let topics: std::collections::BTreeSet<_> =
            table.topic.split_terminator(';').map(str::trim).collect();
        self.count_relations(topics.len())?;
        let plans = topics.into_iter().map(|topic| {
            Ok(self.columns_of(Table { topic: topic.to_owned(), ..table.clone() }, name, definition)?.plan)
        });
        Ok(of_table(super::sets::union(plans.collect::<Result<_>>()?)?, &name.value))
    }

    /// A scan, and above it the metadata columns and then the computed ones.
    fn columns_of(&mut self, mut table: Table, name: &Ident, definition: &Definition) -> Result<Input> {
        let (mut stored, mut all) = (Vec::new(), Vec::new());
        for Column { name, origin, .. } in &definition.columns {
            let named = |expr| SelectItem::ExprWithAlias { expr, alias: name.clone() };
            let mut value = ast::Expr::Identifier(Ident::with_quote_and_span('`', name.span, &name.value));
            match origin {
                Origin::Field(_) => stored.push(named(value.clone())),
                Origin::Metadata(data_type, key, _) => {
                    let source = metadata(&mut table, key, data_type).map_err(|error| error.at(name.span))?;
                    let target = ast::Expr::value(ast::Value::SingleQuotedString(types::name(data_type)));
                    stored.push(named(call(Ident::with_span(name.span, CAST), vec![source, target])));
                }
                Origin::Computed(expression) => value = ast::Expr::clone(expression),
            }
            all.push(named(value));
        }
        table.is_declared_by_user = true;
        table.has_watermark = definition.watermark.is_some();
        table.delay_millis = definition.watermark.as_ref().and_then(delay_millis);
        table.idle_millis = table.idle_millis.or(self.settings.idle_millis);
        if let Some(Watermark { column, .. }) = &definition.watermark {
            table.event_time = definition.columns.iter().find(|own| own.name.value == column.value).map_or(
                table.event_time,
                |own| match &own.origin {
                    Origin::Field(_) => Some(column.value.clone()),
                    Origin::Metadata(DataType::Timestamp(_, zone), key, _)
                        if key == "timestamp"
                            && (zone.is_some() || self.settings.zone == dataflow::Zone::UTC) =>
                    {
                        Some(Hidden::Rowtime.name().to_owned())
                    }
                    Origin::Metadata(..) | Origin::Computed(_) => None,
                },
            );
        }
        table.advances_when_idle |= !table.has_watermark;
        let mut input = scan(table)?;
        for mut items in [stored, all] {
            items.extend(Hidden::ALL.map(|hidden| SelectItem::UnnamedExpr(column(hidden))));
            input = of_table(self.project(items, &input)?, &name.value);
        }
        self.with_watermark(input, definition.watermark.as_ref())
    }

    /// No record is late for a query that ends, so its watermark is only checked.
    fn with_watermark(&mut self, mut input: Input, declared: Option<&Watermark>) -> Result<Input> {
        let time = declared.map_or_else(|| Hidden::Rowtime.name().into(), |declared| declared.column.clone());
        input.time = Some(time.value.clone());
        if declared.is_some() || self.mode == Mode::Follow {
            self.add_watermark(&mut input, &time, declared)?;
        }
        self.tables.extend(input.time_column().map(|time| (input.plan.clone(), time)));
        Ok(input)
    }

    fn add_watermark(&mut self, input: &mut Input, time: &Ident, declared: Option<&Watermark>) -> Result<()> {
        let watermark = declared.map_or_else(
            || parse_expression(&self.settings.default_watermark()),
            |declared| Ok(*declared.expression.clone()),
        )?;
        let (plan, both) = self.expressions(vec![ast::Expr::Identifier(time.clone()), watermark], input)?;
        if !both.iter().all(|one| matches!(one.get_type(plan.schema()), Ok(DataType::Timestamp(..)))) {
            return Err(Error::new("a watermark and its column have to be timestamps").at(time.span));
        }
        if self.mode == Mode::Follow {
            input.plan = Step::plan(Action::Watermark, (plan, both), Vec::new())?;
        }
        Ok(())
    }
}

/// The table of a definition, and warnings about its options. `CREATE TABLE … AS` gets the fields from its query.
pub(crate) fn declared_table(
    name: &str,
    definition: &Definition,
    fields: Option<Vec<Field>>,
) -> Result<(Table, Vec<String>)> {
    let field = |Column { name, origin, .. }: &Column| {
        let Origin::Field(data_type) = origin else { return None };
        Some(Field::new(&name.value, data_type.clone(), true))
    };
    if let Some(Column { name, .. }) =
        definition.columns.iter().find(|column| Hidden::named(&column.name.value).is_some())
    {
        return Err(Error::new(format!("`{}` is the name of a hidden column", name.value)).at(name.span));
    }
    let mut table = Table::new(
        name,
        fields.unwrap_or_else(|| definition.columns.iter().filter_map(field).collect()),
        true,
    );
    for key in &definition.key {
        let names = || table.fields().iter().map(|field| field.name().as_str());
        if names().all(|name| name != key.value) {
            return Err(Error::unknown("column", &key.value, names()).at(key.span));
        }
        table.key.push(key.value.clone());
    }
    table.required = definition
        .columns
        .iter()
        .filter(|column| column.is_required)
        .map(|column| column.name.value.clone())
        .collect();
    let mut warnings = table.configure(&definition.options)?;
    warnings.extend((!table.required.is_empty()).then(|| format!("NOT NULL is not enforced in `{name}`")));
    let is_plain_avro = [table.value.format, table.record_key.encoding.format].contains(&Format::PlainAvro);
    if let Some(column) = definition.columns.iter().find(|column| column.has_required_parts && is_plain_avro)
    {
        return Err(Error::new(
            "NOT NULL inside a type is not supported with the format avro: use avro-confluent",
        )
        .at(column.span));
    }
    Ok((table, warnings))
}

/// The table of a topic that a job has described. Another user may have written the text, so only a layout is taken from it.
///
/// # Errors
/// If it is no valid `CREATE TABLE`.
pub fn published(name: &str, declaration: &str) -> Result<Table> {
    let Kind::Create { definition: Relation::Table(mut definition), .. } = parse_one(declaration)?.kind
    else {
        return Err(Error::new(format!("the job that writes `{name}` has an invalid description of it")));
    };
    definition.options.retain(|option| {
        ["format", "key.", "value.", "scan.startup."].iter().any(|start| option.key.starts_with(start))
            || (option.key == "connector" && option.value.ends_with("kafka"))
    });
    Ok(declared_table(name, &definition, None)?.0)
}

/// The value of a `METADATA` column. That of a change event becomes a column of the table.
fn metadata(table: &mut Table, key: &str, data_type: &DataType) -> Result<ast::Expr> {
    if key == "topic" {
        return Ok(ast::Expr::value(ast::Value::SingleQuotedString(table.topic.clone())));
    }
    let Some((key, (_, is_time))) =
        key.strip_prefix("value.").and_then(|key| Some((key, table.envelope()?.metadata(key)?)))
    else {
        return Hidden::of_metadata(key).map(column);
    };
    let name = format!("{EVENT_METADATA}{key}");
    let field = Field::new(
        &name,
        if is_time { types::timestamp(TimeUnit::Millisecond, true) } else { data_type.clone() },
        true,
    );
    table.schema = Arc::new(Schema::try_merge([Schema::clone(&table.schema), Schema::new(vec![field])])?);
    Ok(super::scope::reference(&name))
}

fn delay_millis(watermark: &Watermark) -> Option<i64> {
    let is_time = |part: &ast::Expr| matches!(part, ast::Expr::Identifier(name) if name.value == watermark.column.value);
    let ast::Expr::BinaryOp { left, op: ast::BinaryOperator::Minus, right } = &*watermark.expression else {
        return is_time(&watermark.expression).then_some(0);
    };
    crate::functions::literal::millis(right).filter(|_| is_time(left))
}

fn scan(table: Table) -> Result<Input> {
    let (name, is_inferred) = (table.name.clone(), !table.is_declared);
    let plan = LogicalPlanBuilder::scan(TableReference::bare(&*name), Arc::new(table), None)?.build()?;
    Ok(Input { is_inferred, ..of_table(plan, &name) })
}

fn of_table(plan: LogicalPlan, name: &str) -> Input {
    let mut input = Input::derived(plan, Some(name));
    input.columns.iter_mut().for_each(|column| column.is_hidden = Hidden::named(&column.name).is_some());
    input
}

fn column(hidden: Hidden) -> ast::Expr {
    ast::Expr::Identifier(hidden.name().into())
}

/// The names of an alias's columns.
pub(super) fn names(alias: &TableAlias) -> Vec<Ident> {
    alias.columns.iter().map(|column| column.name.clone()).collect()
}

/// Gives the columns of a relation these names, if there are any.
pub(super) fn rename(plan: LogicalPlan, relation: &Ident, names: &[Ident]) -> Result<LogicalPlan> {
    let columns = plan.schema().columns();
    if names.is_empty() {
        return Ok(plan);
    }
    if names.len() != columns.len() {
        let message =
            format!("`{}` has {} columns, and {} names for them", relation.value, columns.len(), names.len());
        return Err(Error::new(message).at(relation.span));
    }
    let renamed =
        columns.into_iter().zip(names).map(|(column, name)| Expr::Column(column).alias(&name.value));
    Ok(LogicalPlanBuilder::from(plan).project(renamed)?.build()?)
}
