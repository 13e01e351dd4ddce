//! Plans a job: fits a query to the table that it writes, and finds the key of its rows.

use super::Planner;
use super::physical::Query;
use super::properties::Properties;
use super::relation::declared_table;
use super::step::{Action, Step};
use crate::connector::{Connector, Format};
use crate::functions::cast::cast;
use crate::parser::{Definition, Origin, Relation, Write};
use crate::{Error, Hidden, Result, Table, types};
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion_common::ScalarValue;
use datafusion_common::tree_node::{TreeNode as _, TreeNodeRecursion};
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
    /// Its result has the columns of the target.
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
    deletions: Vec<String>,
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

    /// Whether it can continue with the state and the positions of another job.
    #[must_use]
    pub fn continues(&self, other: &Self) -> bool {
        let place = |table: &Table| (table.topic.clone(), table.connector, table.format, table.starts_at_end);
        let sources = |job: &Self| {
            // The key of a table with updates is that of its rows in the state.
            let input = |table: &Table| (place(table), table.key.clone());
            job.query.sources.iter().map(|source| source.table.as_ref().map(input)).collect::<Vec<_>>()
        };
        let key = |job: &Self| {
            job.target
                .fields()
                .iter()
                .filter(|field| job.target.key.contains(field.name()))
                .cloned()
                .collect::<Vec<_>>()
        };
        // Rows that wait for a connector have the old names of their columns.
        let has_all = |one: &Self, of: &Self| {
            of.target.fields().iter().all(|field| one.target.fields().contains(field))
        };
        // The stored rows of a table with updates are decoded again when they are deleted.
        let keeps_types = |(own, other): (&Table, &Table)| {
            let is_retyped = |field: &FieldRef| {
                other.fields().iter().any(|old| old.name() == field.name() && old != field)
            };
            !own.is_updating() || !own.fields().iter().any(is_retyped)
        };
        self.query.stateful == other.query.stateful
            && self.inputs().zip(other.inputs()).all(keeps_types)
            && (self.target.connector.is_topic() || has_all(self, other) || has_all(other, self))
            && self.deletions == other.deletions
            && sources(self) == sources(other)
            && (place(&self.target), key(self)) == (place(&other.target), key(other))
    }
}

impl Planner<'_> {
    pub(crate) fn job(&mut self, write: &Write) -> Result<Job> {
        let mut plan = self.plan(*write.query.clone())?;
        if plan.exists(|plan| Ok(matches!(plan, LogicalPlan::Limit(_))))? {
            return Err(Error::new("LIMIT is not supported in a job; ROW_NUMBER() gives a Top-N"));
        }
        let Properties { is_updating, mut keys, .. } = Properties::of(&plan, self.mode);
        let declared = self.declared_target(write)?;
        let definition = declared.or(write.created.as_ref()).cloned().unwrap_or_default();
        let fields = declared.is_none().then(|| fields_of(&plan)).transpose()?;
        let (mut target, warnings) = declared_table(&write.target.value, &definition, fields)?;
        self.warnings.extend(warnings);
        let positions;
        (plan, positions) =
            fit(plan, &target, &write.columns).map_err(|error| error.at(write.target.span))?;
        keys.iter_mut().flatten().for_each(|column| *column = positions[*column]);
        let position = |name: &String| target.fields().iter().position(|field| field.name() == name);
        let declared_key: Vec<usize> = target.key.iter().filter_map(position).collect();
        if is_updating
            && !declared_key.is_empty()
            && !keys.iter().any(|key| key.iter().all(|column| declared_key.contains(column)))
        {
            plan = one_per_key(plan, &declared_key)?;
        }
        let query = self.build(&plan)?;
        check(&target, &query, is_updating)?;
        let has_connector = definition.options.iter().any(|option| option.key == "connector");
        let infers_target = declared.is_none() && !has_connector && target.format != Format::Debezium;
        let key = match keys.first() {
            _ if !declared_key.is_empty() => Key::Columns(declared_key),
            _ if target.format == Format::Debezium
                || (!is_updating && target.connector != Connector::UpsertKafka) =>
            {
                Key::None
            }
            _ if !infers_target => {
                let what = if is_updating {
                    "the query updates rows, so its target needs"
                } else {
                    "upsert-kafka needs"
                };
                return Err(Error::new(format!(
                    "{what} a PRIMARY KEY (…) NOT ENFORCED, or the format debezium-json"
                ))
                .at(write.target.span));
            }
            _ if keeps_record_keys(&query) => Key::OfRecord,
            Some(key) => Key::Columns(key.clone()),
            None => return Err(Error::new(NO_KEY).at(write.target.span)),
        };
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
    /// The table that `INSERT INTO` names, if a statement has declared it.
    fn declared_target(&mut self, Write { target, created, .. }: &Write) -> Result<Option<&'a Definition>> {
        let refuse = |why: &str| Err(Error::new(format!("`{}` {why}", target.value)).at(target.span));
        match self.relations.get(&target.value) {
            None => Ok(None),
            Some(_) if created.is_some() => refuse("is defined already: use INSERT INTO"),
            Some((Relation::View(..), _)) => refuse("is a view, and cannot be written"),
            Some((Relation::Table(table), _))
                if table
                    .columns
                    .iter()
                    .any(|column| matches!(column.origin, Origin::Metadata(_, _, false))) =>
            {
                refuse("has a METADATA column, and those are not written: declare it VIRTUAL")
            }
            Some((Relation::Table(table), _)) => {
                self.used.push(target.value.clone());
                Ok(Some(table))
            }
        }
    }
}

const NO_KEY: &str = "the query updates rows, and none of its columns is known to be a key: select all columns of GROUP BY or \
    PARTITION BY, write CREATE TABLE name (PRIMARY KEY (…) NOT ENFORCED) AS …, or use the format debezium-json";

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
        source.table.as_ref().is_some_and(|table| table.connector == Connector::UpsertKafka)
    };
    query.stateful.is_empty() && matches!(&query.sources[..], [only] if is_upsert(only)) && !query.has_unnest
}

fn check(target: &Table, query: &Query, is_updating: bool) -> Result<()> {
    let inputs = || query.sources.iter().filter_map(|source| source.table.as_ref());
    let is_twin = |one: &Table| inputs().any(|other| other.topic == one.topic && other.name != one.name);
    if let Some(Table { topic, .. }) = inputs().find(|one| !one.connector.is_topic() && is_twin(one)) {
        return Err(Error::new(format!("two tables of the job read {topic}: use one of them twice")));
    }
    if inputs().next().is_none() {
        return Err(Error::new("a job has to read a table; `ottla produce` writes single records"));
    }
    if target.connector.is_topic() && inputs().any(|input| input.topic == target.topic) {
        return Err(Error::new(format!("the job would read the topic {} that it writes", target.topic)));
    }
    if target.connector == Connector::PostgresCdc {
        return Err(Error::new("the connector postgres-cdc only reads: use jdbc to write"));
    }
    if target.format == Format::Avro {
        target.avro_schema()?;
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
fn fit(plan: LogicalPlan, target: &Table, named: &[Ident]) -> Result<(LogicalPlan, Vec<usize>)> {
    let (fields, schema) = (target.fields(), plan.schema().clone());
    let find = |name: &Ident| {
        let unknown = || {
            Error::unknown("column", &name.value, fields.iter().map(|field| field.name().as_str()))
                .at(name.span)
        };
        fields.iter().position(|field| *field.name() == name.value).ok_or_else(unknown)
    };
    let positions: Vec<usize> = if named.is_empty() {
        (0..fields.len()).collect()
    } else {
        named.iter().map(find).collect::<Result<_>>()?
    };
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
        let Some(own) =
            positions.iter().position(|one| *one == position).map(|at| schema.qualified_field(at))
        else {
            columns.push(lit(ScalarValue::try_from(to)?).alias(field.name()));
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
        columns.push(cast(Expr::from(own), from, to)?.alias(field.name()));
    }
    Ok((LogicalPlanBuilder::from(plan).project(columns)?.build()?, positions))
}

/// Flink's implicit casts.
fn is_assignable(from: &DataType, to: &DataType) -> bool {
    types::common(from, to).as_ref() == Some(to) && !(*from == DataType::Float64 && *to == DataType::Float32)
        || (from.is_numeric() && (to.is_decimal() || *to == DataType::Float64))
        || matches!((from, to), (DataType::Timestamp(..), DataType::Timestamp(..)))
}

/// Of the existing rows with the same key, the latest is in the result.
fn one_per_key(plan: LogicalPlan, key: &[usize]) -> Result<LogicalPlan> {
    let columns: Vec<Expr> = plan.schema().columns().into_iter().map(Expr::Column).collect();
    let (action, keys) = (
        Action::Rank { order: Vec::new(), limit: Some(1) },
        key.iter().map(|at| columns[*at].clone()).collect(),
    );
    let ranked =
        Step::plan(action, (plan, keys), vec![Field::new(Hidden::Offset.name(), DataType::Int64, true)])?;
    Ok(LogicalPlanBuilder::from(ranked).project(columns)?.build()?)
}
