//! Plans what a `FROM` clause names: a subquery, a query of `WITH`, a view, a declared table, or a topic.

use super::Planner;
use crate::parser::{CAST, Column, Definition, Origin, Relation, call};
use crate::{Error, Hidden, Result, Table, types};
use arrow::datatypes::{Field, FieldRef};
use datafusion_common::TableReference;
use datafusion_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use datafusion_sql::sqlparser::ast::{
    self, Ident, SelectItem, Spanned as _, TableAlias, TableFactor, TableWithJoins,
};
use std::sync::Arc;

/// The input of a `SELECT`.
pub(super) struct Input {
    pub(super) plan: LogicalPlan,
    /// What qualifies its columns.
    pub(super) name: String,
    /// Whether its last columns are the hidden ones.
    has_hidden: bool,
    /// Whether its columns come from a sample.
    pub(super) is_inferred: bool,
}

impl Input {
    pub(super) fn derived(plan: LogicalPlan, name: Option<&Ident>) -> Self {
        Self {
            plan,
            name: name.map_or("$input", |name| &name.value).to_owned(),
            has_hidden: false,
            is_inferred: false,
        }
    }

    /// That of a `SELECT` without `FROM`.
    pub(super) fn one_row() -> Result<Self> {
        Ok(Self::derived(LogicalPlanBuilder::empty(true).build()?, None))
    }

    fn scan(table: Table) -> Result<Self> {
        let (name, is_inferred) = (table.name.clone(), !table.is_declared);
        let plan = LogicalPlanBuilder::scan(TableReference::bare(&*name), Arc::new(table), None)?.build()?;
        Ok(Self { plan, name, has_hidden: true, is_inferred })
    }

    /// The columns of `*`.
    pub(super) fn visible(&self) -> &[FieldRef] {
        let fields = self.plan.schema().fields();
        &fields[..fields.len() - if self.has_hidden { Hidden::ALL.len() } else { 0 }]
    }
}

impl Planner<'_> {
    /// The columns of `SELECT * FROM name`.
    pub(crate) fn columns(&mut self, name: &Ident) -> Result<Vec<FieldRef>> {
        Ok(self.named(name)?.visible().to_vec())
    }

    /// Checks that a definition can be queried.
    pub(crate) fn check(&mut self, name: &Ident, definition: &Relation) -> Result<()> {
        self.defined(name, definition).map(drop)
    }

    pub(super) fn from(&mut self, mut from: Vec<TableWithJoins>) -> Result<Input> {
        let joined = from.first().and_then(|first| first.joins.first()).map(|join| &join.relation);
        if let Some(second) = joined.or(from.get(1).map(|second| &second.relation)) {
            let is_unnest = second.to_string().to_uppercase().starts_with("UNNEST");
            return Err(Error::unsupported(if is_unnest { "UNNEST" } else { "a join" }).at(second.span()));
        }
        let Some(TableWithJoins { relation, .. }) = from.pop() else { return Input::one_row() };
        self.count_relations(1)?;
        let (input, alias) =
            if let TableFactor::Derived { lateral: false, subquery, alias, sample: None } = relation {
                (Input::derived(self.query(*subquery)?, None), alias)
            } else {
                let (name, alias) = plain_table(relation)?;
                (self.named(&name)?, alias)
            };
        let Some(alias) = alias else { return Ok(input) };
        if alias.columns.is_empty() {
            return Ok(Input { name: alias.name.value, ..input });
        }
        let visible = input.plan.schema().columns().into_iter().take(input.visible().len()).map(Expr::Column);
        let plan = LogicalPlanBuilder::from(input.plan).project(visible)?.build()?;
        Ok(Input::derived(rename(plan, &alias.name, &names(&alias))?, Some(&alias.name)))
    }

    fn named(&mut self, name: &Ident) -> Result<Input> {
        if let Some((_, plan, relations)) = self.with.iter().rfind(|(with, ..)| *with == name.value).cloned()
        {
            self.count_relations(relations)?;
            return Ok(Input::derived(plan, Some(name)));
        }
        // A view may have the name of the topic that it reads.
        if let Some(definition) =
            self.relations.get(&name.value).filter(|_| !self.views.contains(&name.value))
        {
            let input = self.defined(name, definition);
            // Positions in the definition may belong to another script.
            return input.map_err(|error| {
                Error::new(format!("in `{}`: {}", name.value, error.message)).at(name.span)
            });
        }
        let Some(fields) = self.catalog.columns(&name.value).map_err(|error| error.at(name.span))? else {
            let names = self.catalog.names().unwrap_or_default();
            let known =
                names.iter().chain(self.relations.keys()).chain(self.with.iter().map(|(with, ..)| with));
            return Err(Error::unknown("table", &name.value, known.map(String::as_str)).at(name.span));
        };
        Input::scan(Table::new(&name.value, fields, false))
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
        Ok(Input::derived(rename(plan?, name, columns)?, Some(name)))
    }

    /// A scan, and above it the metadata columns and then the computed ones.
    fn declared(
        &mut self,
        name: &Ident,
        Definition { columns, watermark, options }: &Definition,
    ) -> Result<Input> {
        let (mut fields, mut stored, mut all) = (Vec::new(), Vec::new(), Vec::new());
        for Column { name, origin } in columns {
            let named = |expr| SelectItem::ExprWithAlias { expr, alias: name.clone() };
            let mut value = ast::Expr::Identifier(name.clone());
            if Hidden::named(&name.value).is_some() {
                return Err(
                    Error::new(format!("`{}` is the name of a hidden column", name.value)).at(name.span)
                );
            }
            match origin {
                Origin::Field(data_type) => {
                    fields.push(Field::new(&name.value, data_type.clone(), true));
                    stored.push(named(value.clone()));
                }
                Origin::Metadata(data_type, key) => {
                    let hidden = Hidden::of_metadata(key).map_err(|error| error.at(name.span))?;
                    let target = ast::Expr::value(ast::Value::SingleQuotedString(types::name(data_type)));
                    stored.push(named(call(Ident::with_span(name.span, CAST), vec![column(hidden), target])));
                }
                Origin::Computed(expression) => value = ast::Expr::clone(expression),
            }
            all.push(named(value));
        }
        let mut table = Table::new(&name.value, fields, true);
        for option in options {
            self.warnings.extend(table.configure(option)?);
        }
        let mut input = Input::scan(table)?;
        for mut items in [stored, all] {
            items.extend(Hidden::ALL.map(|hidden| SelectItem::UnnamedExpr(column(hidden))));
            input.plan = self.project(items, &input)?;
        }
        // No record is late for a SELECT, so the watermark is only checked.
        if let Some((time, watermark)) = watermark {
            let items = [ast::Expr::Identifier(time.clone()), ast::Expr::Nested(watermark.clone())];
            let items = items.into_iter().zip(["time", "watermark"]);
            let items = items.map(|(expr, alias)| SelectItem::ExprWithAlias { expr, alias: alias.into() });
            if !self
                .project(items.collect(), &input)?
                .schema()
                .fields()
                .iter()
                .all(|field| types::is_time(field.data_type()))
            {
                return Err(Error::new("a watermark and its column have to be timestamps").at(time.span));
            }
        }
        Ok(input)
    }
}

fn column(hidden: Hidden) -> ast::Expr {
    ast::Expr::Identifier(hidden.name().into())
}

/// The name and the alias of a table that has nothing else.
fn plain_table(relation: TableFactor) -> Result<(Ident, Option<TableAlias>)> {
    let (span, text) = (relation.span(), relation.to_string());
    if let TableFactor::Table { name, alias, .. } = relation
        && text == alias.as_ref().map_or_else(|| name.to_string(), |alias| format!("{name} {alias}"))
    {
        let [ast::ObjectNamePart::Identifier(name)] = &name.0[..] else {
            return Err(Error::new(format!("a name with a dot needs backticks: `{name}`")).at(span));
        };
        return Ok((name.clone(), alias));
    }
    let what = if text.contains(" MATCH_RECOGNIZE(") { "MATCH_RECOGNIZE" } else { &text };
    Err(Error::unsupported(what).at(span))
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
