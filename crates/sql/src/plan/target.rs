//! Plans a job: fits a query to the table that it writes, and finds the key of its rows.

use super::Planner;
use super::physical::{Query, Reading, reads_clock};
use super::properties::{Properties, Role};
use super::relation::declared_table;
use super::step::{Action, Step};
use crate::encoding::{Envelope, Format};
use crate::functions::cast::cast;
use crate::parser::{Definition, Origin, Relation, Write};
use crate::table::Connector;
use crate::{Error, Hidden, Result, Table, types};
use arrow::datatypes::{DataType, Field, FieldRef};
use dataflow::Zone;
use datafusion_common::ScalarValue;
use datafusion_common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use datafusion_sql::sqlparser::ast::Ident;
use input::sql_options::is_secret;

/// What identifies the rows that a job writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Key {
    /// Nothing: each row is written.
    None,
    /// The key of the record that a row comes from.
    OfRecord,
    /// These columns.
    Columns(Vec<usize>),
}

/// A job that is ready to run.
pub struct Job {
    /// Its result has the columns of the target, and then `$rowtime` and `$headers` if it writes those.
    pub query: Query,
    /// The table that it writes.
    pub target: Table,
    /// Whether its statement creates that.
    pub creates_target: bool,
    /// Whether nothing but its query describes the target.
    pub infers_target: bool,
    /// With a key, a row replaces the previous one.
    pub key: Key,
    /// Its plan as text.
    pub plan: String,
    /// The parts of its plan that decide whether a deletion matches a row that it has written.
    pub(super) deletions: Vec<String>,
    /// `table.local-time-zone`.
    pub zone: Zone,
    /// The columns of the target, and `$rowtime`, to which its watermark applies.
    pub event_times: Vec<String>,
    /// Whether each column of the result can differ between a row and its retraction.
    pub volatile: Vec<bool>,
    /// The columns that `INSERT INTO` gives by default, with metadata under the names of hidden columns.
    pub(crate) written: Vec<(String, FieldRef)>,
    /// The column with `window_end`, if each row is emitted exactly when the watermark closes that window.
    pub(crate) window_end: Option<usize>,
    pub(crate) wildcards: Vec<super::Wildcard>,
    /// The inputs on whose metadata its rows depend.
    pub(crate) metadata_readers: std::collections::BTreeSet<String>,
    /// A construct of its query that Flink lacks.
    pub(crate) unportable: Option<&'static str>,
    /// Why Flink can give other rows for its plan.
    pub(crate) divergences: Vec<&'static str>,
}

impl Job {
    /// Whether operators have state. Otherwise each row of the result comes from one record.
    #[must_use]
    pub fn is_stateful(&self) -> bool {
        !self.query.stateful.is_empty()
    }

    /// The tables that it reads.
    pub fn inputs(&self) -> impl Iterator<Item = &Table> {
        self.query.sources.iter().filter_map(|source| source.table.as_ref())
    }

    /// Its secret options. The name of one that belongs to an input begins with that of its table.
    pub(crate) fn secrets(&mut self) -> impl Iterator<Item = (String, &mut String)> {
        let inputs = self.query.sources.iter_mut().filter_map(|source| source.table.as_mut());
        let inputs = inputs.map(|table| (format!("{} ", table.name), table));
        inputs.chain([(String::new(), &mut self.target)]).flat_map(|(prefix, table)| {
            let secret = table.options.iter_mut().filter(|(key, _)| is_secret(key));
            secret.map(move |(key, value)| (format!("{prefix}{key}"), value))
        })
    }
}

impl Planner<'_> {
    pub(crate) fn job(&mut self, write: &Write) -> Result<Job> {
        let mut plan = self.plan(*write.query.clone())?;
        if plan.exists(|plan| Ok(matches!(plan, LogicalPlan::Limit(_))))? {
            return Err(Error::new(
                "LIMIT in a job needs an ORDER BY that does not begin with the ascending event time",
            ));
        }
        let Properties { is_updating, mut keys, .. } = Properties::of(&plan, self.mode);
        let declared = self.declared_target(write)?;
        let mut definition = declared.or(write.created.as_ref()).cloned().unwrap_or_default();
        definition.merge(Definition { options: write.options.clone(), ..Definition::default() });
        let fields = declared.is_none().then(|| self.undeclared_columns(&plan, write)).transpose()?;
        let (mut target, warnings) = declared_table(&write.target.value, &definition, fields)?;
        self.warnings.extend(warnings);
        let written = written_columns(&definition, &target)?;
        let positions;
        (plan, positions) =
            fit(plan, &target, &written, &write.columns).map_err(|error| error.at(write.target.span))?;
        keys.iter_mut().flatten().for_each(|column| *column = positions[*column]);
        keys.retain(|key| key.iter().all(|column| *column < target.field_count()));
        let declared_key = target.positions(&target.key);
        if is_updating
            && !declared_key.is_empty()
            && !keys.iter().any(|key| key.iter().all(|column| declared_key.contains(column)))
        {
            let key = declared_key.iter().map(|at| Expr::from(plan.schema().qualified_field(*at))).collect();
            plan = one_per_key(plan, key)?;
        }
        let query = self.build(&plan, target.envelope().is_none())?;
        check(&target, &query, is_updating)?;
        let has_connector = definition.options.iter().any(|option| option.key == "connector");
        let infers_target = declared.is_none() && !has_connector && target.envelope().is_none();
        let key = key_of(&target, &query, keys.first(), infers_target)
            .map_err(|error| error.at(write.target.span))?;
        if infers_target && is_updating && target.key.is_empty() {
            target.connector = Connector::UpsertKafka;
            target.key = keys
                .first()
                .into_iter()
                .flatten()
                .map(|column| target.fields()[*column].name().clone())
                .collect();
        }
        let names = keys.iter().flatten().map(|column| target.fields()[*column].name().clone());
        let mut deletions: Vec<_> = names.filter(|_| is_updating).collect();
        deletions.extend(if is_updating { deciding_steps(&plan, &key)? } else { Vec::new() });
        Ok(Job {
            plan: plan.display_indent().to_string(),
            zone: self.settings.zone,
            event_times: event_times(&plan, &query),
            volatile: volatile(&plan),
            window_end: window_end(&plan, &query),
            written,
            wildcards: std::mem::take(&mut self.wildcards),
            metadata_readers: super::metadata::readers(&plan),
            unportable: self.unportable.take(),
            divergences: super::divergence::of(&plan, self.settings.zone)?,
            deletions,
            query,
            target,
            creates_target: write.created.is_some(),
            infers_target,
            key,
        })
    }
}

impl<'a> Planner<'a> {
    /// The target as far as it is known without the query, which gives an undeclared one its columns.
    pub(crate) fn unplanned_target(&mut self, write: &Write) -> Option<Table> {
        let declared = self.declared_target(write).ok()?;
        let mut definition = declared.or(write.created.as_ref()).cloned().unwrap_or_default();
        definition.merge(Definition { options: write.options.clone(), ..Definition::default() });
        let name = &write.target.value;
        Some(declared_table(name, &definition, None).map_or_else(
            |_| {
                let table = Table::new(name, Vec::new(), true);
                let topic = definition.options.iter().find(|option| option.key == "topic");
                Table { topic: topic.map_or(table.topic, |option| option.value.clone()), ..table }
            },
            |(table, _)| table,
        ))
    }

    /// The columns of a target that only its query describes. `INSERT INTO` names them by its list, or else takes those
    /// that the query has not named from the topic.
    fn undeclared_columns(&mut self, plan: &LogicalPlan, write: &Write) -> Result<Vec<Field>> {
        let (fields, is_unnamed) = (fields_of(plan)?, |field: &Field| field.name().starts_with("EXPR$"));
        let mut names = Vec::from_iter(write.columns.iter().map(|name| name.value.clone()));
        if names.is_empty()
            && write.created.is_none()
            && fields.iter().any(is_unnamed)
            && let Some(topic) = self.topic(&write.target.value)?.filter(|topic| topic.field_count() > 0)
        {
            names.extend(topic.fields().iter().map(|field| field.name().clone()));
            let fits = |(field, name): (&Field, &String)| is_unnamed(field) || field.name() == name;
            if names.len() != fields.len() || !fields.iter().zip(&names).all(fits) {
                return Err(Error::new(format!(
                    "`{}` has the columns {}, which the query does not match by position: name them, as in INSERT INTO table (a, b)",
                    write.target.value,
                    names.join(", ")
                ))
                .at(write.target.span));
            }
        }
        if names.is_empty() {
            return Ok(fields);
        }
        // `fit` reports a list of another length.
        let types = fields.iter().map(Field::data_type).chain(std::iter::repeat(&DataType::Utf8));
        Ok(names.iter().zip(types).map(|(name, of)| Field::new(name, of.clone(), true)).collect())
    }

    /// The table that `INSERT INTO` names, if a statement has declared it.
    fn declared_target(&mut self, Write { target, created, .. }: &Write) -> Result<Option<&'a Definition>> {
        let refuse = |why: &str| Err(Error::new(format!("`{}` {why}", target.value)).at(target.span));
        match self.relations.get(&target.value) {
            None => Ok(None),
            Some(_) if created.is_some() => refuse("is defined already: use INSERT INTO"),
            Some((Relation::View(..), _)) => refuse("is a view, and cannot be written"),

            Some((Relation::Table(table), _)) => {
                self.used.push(target.value.clone());
                Ok(Some(table))
            }
        }
    }
}

const NO_KEY: &str = "the query updates rows, and none of its columns is known to be a key: select all columns of GROUP BY or \
    PARTITION BY, write CREATE TABLE name (PRIMARY KEY (…) NOT ENFORCED) AS …, or use the format debezium-json";

/// `unique` is a key of the query.
fn key_of(target: &Table, query: &Query, unique: Option<&Vec<usize>>, infers_target: bool) -> Result<Key> {
    match unique {
        _ if !target.key.is_empty() => Ok(Key::Columns(target.positions(&target.key))),
        _ if target.envelope().is_some()
            || (!query.is_updating && target.connector != Connector::UpsertKafka) =>
        {
            Ok(Key::None)
        }
        _ if !infers_target || !target.key_names().is_empty() => {
            let what = if query.is_updating {
                "the query updates rows, so its target needs"
            } else {
                "upsert-kafka needs"
            };
            Err(Error::new(format!("{what} a PRIMARY KEY (…) NOT ENFORCED, or the format debezium-json")))
        }
        _ if keeps_record_keys(query) => Ok(Key::OfRecord),
        Some(key) => Ok(Key::Columns(key.clone())),
        None => Err(Error::new(NO_KEY)),
    }
}

fn written_columns(definition: &Definition, target: &Table) -> Result<Vec<(String, FieldRef)>> {
    let mut all: Vec<_> = target.fields().iter().map(|field| (field.name().clone(), field.clone())).collect();
    let stored = definition
        .columns
        .iter()
        .filter(|column| matches!(column.origin, Origin::Field(_) | Origin::Metadata(_, _, false)));
    for (at, column) in stored.enumerate() {
        let Origin::Metadata(data_type, key, _) = &column.origin else { continue };
        let Some(hidden) = Hidden::of_metadata(key).ok().filter(|hidden| {
            [Hidden::Rowtime, Hidden::Headers].contains(hidden) && target.connector.is_topic()
        }) else {
            return Err(Error::new(format!("the metadata '{key}' cannot be written: declare it VIRTUAL")));
        };
        all.insert(
            at,
            (column.name.value.clone(), Field::new(hidden.name(), data_type.clone(), true).into()),
        );
    }
    Ok(all)
}

fn event_times(plan: &LogicalPlan, query: &Query) -> Vec<String> {
    let (Properties { roles, is_updating, lacks_timestamps, .. }, rowtime) =
        (Properties::of(plan, crate::catalog::Mode::Follow), Hidden::Rowtime.name());
    let sources = || query.sources.iter().filter(|source| source.reading != Reading::Lookup);
    let is_timed = sources().any(|source| source.is_timed);
    if is_updating || sources().any(|source| source.is_timed != is_timed) {
        return Vec::new();
    }
    let is_stamped = (is_timed && !query.stateful.is_empty())
        || sources()
            .filter_map(|source| source.table.as_ref())
            .all(|table| table.event_time.as_deref() == Some(rowtime));
    let columns =
        plan.schema().fields().iter().zip(roles).filter(|(_, role)| role.is_some_and(Role::is_event_time));
    let own = (is_stamped && !lacks_timestamps && query.schema.index_of(rowtime).is_err())
        .then(|| rowtime.to_owned());
    columns.map(|(field, _)| field.name().clone()).chain(own).collect()
}

fn window_end(plan: &LogicalPlan, query: &Query) -> Option<usize> {
    let steps = std::iter::successors(Some(plan), |plan| plan.inputs().first().copied()).filter_map(Step::of);
    let windows = steps.filter(|step| matches!(step.action, Action::Windows(_) | Action::Session(_))).count();
    let is_windowed = windows == 1
        && query.sources.len() == 1
        && !query.layout.is_empty()
        && query.layout.iter().all(|kind| kind.starts_with("window ") || kind.starts_with("session "));
    Properties::of(plan, crate::catalog::Mode::Follow)
        .roles
        .iter()
        .position(|role| *role == Some(Role::WindowEnd))
        .filter(|_| is_windowed)
}

/// Whether the last projections compute each column from the clock.
fn volatile(plan: &LogicalPlan) -> Vec<bool> {
    if let LogicalPlan::SubqueryAlias(alias) = plan {
        return volatile(&alias.input);
    }
    let LogicalPlan::Projection(node) = plan else { return vec![false; plan.schema().fields().len()] };
    let below = volatile(&node.input);
    let is_volatile = |column| node.input.schema().maybe_index_of_column(column).is_some_and(|at| below[at]);
    node.expr.iter().map(|one| reads_clock(one) || one.column_refs().into_iter().any(is_volatile)).collect()
}

/// The steps that decide whether a deletion matches a row that was written.
fn deciding_steps(plan: &LogicalPlan, key: &Key) -> Result<Vec<String>> {
    let mut steps = Vec::new();
    plan.apply(|step| {
        let decides = *key == Key::None || matches!(step, LogicalPlan::Filter(_));
        steps.extend(decides.then(|| step.display_indent().to_string()));
        Ok(if decides { TreeNodeRecursion::Jump } else { TreeNodeRecursion::Continue })
    })?;
    Ok(steps)
}

fn keeps_record_keys(query: &Query) -> bool {
    let is_upsert = |source: &super::Source| {
        source.table.as_ref().is_some_and(|table| {
            table.connector == Connector::UpsertKafka
                && table.record_key.encoding.format == Format::Json
                && table.record_key.prefix.is_empty()
        })
    };
    query.stateful.is_empty() && matches!(&query.sources[..], [only] if is_upsert(only)) && !query.has_unnest
}

fn check(target: &Table, query: &Query, is_updating: bool) -> Result<()> {
    let inputs = || query.sources.iter().filter_map(|source| source.table.as_ref());
    let is_twin = |one: &Table| inputs().any(|other| other.topic == one.topic && other.name != one.name);
    if let Some(Table { topic, .. }) = inputs().find(|one| !one.connector.is_topic() && is_twin(one)) {
        return Err(Error::new(format!("two tables of the job read {topic}: use one of them twice")));
    }
    if inputs().next().is_none() && !target.connector.is_topic() {
        return Err(Error::new("a query without a table can only write to a topic"));
    }
    if target.connector.is_topic() && inputs().any(|input| input.topic == target.topic) {
        return Err(Error::new(format!("the job would read the topic {} that it writes", target.topic)));
    }
    if target.has_topic_list() {
        return Err(Error::new("a table with several topics cannot be written"));
    }
    if target.connector == Connector::PostgresCdc {
        return Err(Error::new("the connector postgres-cdc only reads: use jdbc to write"));
    }
    for (encoding, fields) in
        [(&target.value, target.value_fields()), (&target.record_key.encoding, target.key_fields())]
    {
        if [Format::Avro, Format::PlainAvro].contains(&encoding.format) {
            crate::avro::avro_schema(&fields)?;
        }
    }
    if target.envelope() == Some(Envelope::DebeziumAvro) {
        return Err(Error::new("debezium-avro-confluent is only read: write debezium-json"));
    }
    if target.connector == Connector::Http && (is_updating || !target.key.is_empty()) {
        return Err(Error::new(
            "the connector http takes no updates and no PRIMARY KEY: aggregate by a window",
        ));
    }
    Ok(())
}

/// The columns of a table for the rows of a plan.
fn fields_of(plan: &LogicalPlan) -> Result<Vec<Field>> {
    let field = |field: &FieldRef| match field.name() {
        name if Hidden::named(name).is_some() => {
            Err(Error::new(format!("a table cannot have the column `{name}`: rename it with AS")))
        }
        name if crate::parser::parse_name(&types::name(field.data_type())).is_err() => Err(Error::new(
            format!("the column `{name}` has the type {}: use CAST", types::name(field.data_type())),
        )),
        name => Ok(Field::new(name, field.data_type().clone(), true)),
    };
    plan.schema().fields().iter().map(field).collect()
}

/// The plan with the columns of a table, and the position that each of its own gets. Those that `named` leaves out are NULL.
fn fit(
    plan: LogicalPlan,
    target: &Table,
    written: &[(String, FieldRef)],
    named: &[Ident],
) -> Result<(LogicalPlan, Vec<usize>)> {
    let (mut sorted, schema) = (written.to_vec(), plan.schema().clone());
    sorted.sort_by_key(|(_, field)| Hidden::named(field.name()).is_some());
    let (names, fields): (Vec<_>, Vec<_>) = sorted.into_iter().unzip();
    let find = |name: &Ident| {
        names.iter().position(|known| *known == name.value).ok_or_else(|| {
            Error::unknown("column", &name.value, names.iter().map(String::as_str)).at(name.span)
        })
    };
    let all: Vec<_> = written.iter().map(|(name, _)| Ident::new(name)).collect();
    let positions: Vec<usize> =
        if named.is_empty() { &all } else { named }.iter().map(find).collect::<Result<_>>()?;
    if positions.len() != schema.fields().len()
        || (1..positions.len()).any(|at| positions[..at].contains(&positions[at]))
    {
        return Err(Error::new(format!(
            "`{}` takes {} different columns, and the query has {}",
            target.name,
            positions.len(),
            schema.fields().len()
        )));
    }
    let mut columns = Vec::new();
    for (position, field) in fields.iter().enumerate() {
        let to = field.data_type();
        let stored = Hidden::named(field.name())
            .map_or_else(|| to.clone(), |hidden| hidden.field().data_type().clone());
        let Some(own) =
            positions.iter().position(|one| *one == position).map(|at| schema.qualified_field(at))
        else {
            columns.push(lit(ScalarValue::try_from(&stored)?).alias(field.name()));
            continue;
        };
        let from = own.1.data_type();
        if !is_assignable(from, to) {
            let [from, to] = [from, to].map(types::name);
            return Err(Error::new(format!(
                "the column `{}` is {to}, and the query gives {from}: use CAST",
                field.name()
            )));
        }
        columns.push(cast(cast(Expr::from(own), from, to)?, to, &stored)?.alias(field.name()));
    }
    Ok((LogicalPlanBuilder::from(plan).project(columns)?.build()?, positions))
}

/// Flink's implicit casts.
fn is_assignable(from: &DataType, to: &DataType) -> bool {
    if let (DataType::Struct(from), DataType::Struct(to)) = (from, to) {
        return from.len() == to.len()
            && from.iter().zip(to).all(|(from, to)| is_assignable(from.data_type(), to.data_type()));
    }
    if let (DataType::List(from), DataType::List(to)) | (DataType::Map(from, _), DataType::Map(to, _)) =
        (from, to)
    {
        return is_assignable(from.data_type(), to.data_type());
    }

    types::common(from, to).as_ref() == Some(to) && !(*from == DataType::Float64 && *to == DataType::Float32)
        || (from.is_numeric() && (to.is_decimal() || *to == DataType::Float64))
        || matches!(
            (from, to),
            (DataType::Timestamp(..), DataType::Timestamp(..) | DataType::Date32)
                | (DataType::Decimal128(..), DataType::Float32)
        )
}

/// Of the existing rows with the same key, the latest is in the result.
fn one_per_key(plan: LogicalPlan, keys: Vec<Expr>) -> Result<LogicalPlan> {
    // A stored row has to equal its deletion, so the clock is read afterwards.
    if let LogicalPlan::Projection(node) = &plan
        && ends_with_clock(&plan)
    {
        let inline = |part: Expr| {
            Ok(match part.try_as_col() {
                Some(column) => {
                    Transformed::yes(node.expr[node.schema.index_of_column(column)?].clone().unalias())
                }
                None => Transformed::no(part),
            })
        };
        let keys = keys.into_iter().map(|key| Ok(key.transform_up(inline)?.data)).collect::<Result<_>>()?;
        return Ok(LogicalPlanBuilder::from(one_per_key((*node.input).clone(), keys)?)
            .project(node.expr.clone())?
            .build()?);
    }
    let columns: Vec<Expr> = plan.schema().columns().into_iter().map(Expr::Column).collect();
    let action = Action::Rank { order: Vec::new(), limit: Some(1) };
    let ranked =
        Step::plan(action, (plan, keys), vec![Field::new(Hidden::Offset.name(), DataType::Int64, true)])?;
    Ok(LogicalPlanBuilder::from(ranked).project(columns)?.build()?)
}

fn ends_with_clock(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Projection(node) if node.expr.iter().any(reads_clock) || ends_with_clock(&node.input))
}
