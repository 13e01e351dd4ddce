//! Runs a query as a job does, with a store in memory, on tables with the columns `k`, `v` and `ts`.

use arrow::array::{ArrayRef, AsArray as _, Int8Array, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use dataflow::{Changes, END, Entry, Output, START, State, Store, Times, Watermarks};
use datafusion_common::Result;
use ottla_planner::{Catalog, Mode, Outcome, Query, Session, Topic, parse};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

pub(crate) type Row = Vec<Option<i64>>;
/// How often each row occurs.
pub(crate) type Bag = BTreeMap<Row, i64>;

/// `a` and `b` have updates. `e` and `f` have event times with a delay of 10 ms, and `g` has them without one.
const TABLES: &str = "
    CREATE TABLE a (k BIGINT, v BIGINT) WITH ('format' = 'debezium-json');
    CREATE TABLE b (k BIGINT, v BIGINT) WITH ('format' = 'debezium-json');
    CREATE TABLE e (k BIGINT, v BIGINT, ts TIMESTAMP(3), p AS PROCTIME(), WATERMARK FOR ts AS ts - INTERVAL '0.010' SECOND);
    CREATE TABLE f (k BIGINT, v BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '0.010' SECOND);
    CREATE TABLE g (k BIGINT, v BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);";

struct NoTopics;

impl Catalog for NoTopics {
    fn names(&self) -> ottla_planner::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn topic(&self, _: &str) -> ottla_planner::Result<Option<Topic>> {
        Ok(None)
    }
}

/// What the last statement of a script asks for.
pub(crate) fn outcome(sql: &str, mode: Mode) -> ottla_planner::Result<Outcome> {
    let mut session = Session::new(true);
    parse(&format!("{TABLES}{sql}"))?
        .into_iter()
        .try_fold(Outcome::Defined, |_, statement| session.run(statement, &NoTopics, mode))
}

fn plan(sql: &str, mode: Mode) -> Query {
    match outcome(sql, mode).unwrap_or_else(|error| panic!("{sql}: {error}")) {
        Outcome::Query(query) => query,
        Outcome::Defined
        | Outcome::Listing { .. }
        | Outcome::Job(_)
        | Outcome::DropJob { .. }
        | Outcome::ShowJobs
        | Outcome::InSet(_) => panic!("{sql}"),
    }
}

#[derive(Clone, Default)]
pub(crate) struct Memory(pub(crate) Rc<RefCell<BTreeMap<Vec<u8>, Vec<u8>>>>);

impl Store for Memory {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.0.borrow().get(key).cloned())
    }

    fn range(
        &self,
        from: &[u8],
        to: &[u8],
        is_reversed: bool,
    ) -> Box<dyn Iterator<Item = Result<Entry>> + '_> {
        let all: Vec<_> = self
            .0
            .borrow()
            .range(from.to_vec()..to.to_vec())
            .map(|(key, value)| Ok((key.clone(), value.clone())))
            .collect();
        if is_reversed { Box::new(all.into_iter().rev()) } else { Box::new(all.into_iter()) }
    }
}

/// What has been output.
#[derive(Clone, Default)]
pub(crate) struct Results {
    pub(crate) rows: Bag,
    /// The rows in order, each with its timestamp.
    pub(crate) log: Vec<(Row, Option<i64>)>,
    pub(crate) deletions: usize,
    pub(crate) late: usize,
    pub(crate) incomplete: usize,
    pub(crate) failed: usize,
}

pub(crate) struct Rig {
    sql: String,
    pub(crate) query: Query,
    pub(crate) store: Memory,
    pub(crate) watermarks: Watermarks,
    pub(crate) results: Results,
    pub(crate) ttl: Option<i64>,
    /// The results, the watermark and the lanes of the last commit.
    committed: (Results, i64, Vec<(dataflow::Lane, i64)>),
    has_committed: bool,
}

impl Results {
    fn add(&mut self, output: Output) -> Result<()> {
        match output {
            Output::Late(_) => self.late += 1,
            Output::Incomplete(_) => self.incomplete += 1,
            Output::Failed(..) => self.failed += 1,
            Output::Changes(changes) => {
                let column = |column| {
                    cast(column, &DataType::Int64).unwrap().as_primitive::<Int64Type>().iter().collect()
                };
                let columns: Vec<Row> = changes.rows.columns().iter().map(|one| column(one)).collect();
                for (index, sign) in changes.signs.values().iter().enumerate() {
                    let count =
                        self.rows.entry(columns.iter().map(|column| column[index]).collect()).or_default();
                    *count += i64::from(*sign);
                    self.log.push((
                        columns.iter().map(|column| column[index]).collect(),
                        changes.timestamp(index),
                    ));
                    assert!(*count >= 0, "a row is deleted before it is inserted");
                    self.deletions += usize::from(*sign < 0);
                }
                self.rows.retain(|_, count| *count > 0);
            }
        }
        Ok(())
    }
}

impl Rig {
    pub(crate) fn new(sql: &str) -> Self {
        let mut rig = Self::in_mode(sql, Mode::Follow);
        rig.restart();
        rig
    }

    fn in_mode(sql: &str, mode: Mode) -> Self {
        let (store, results, watermarks) =
            (Memory::default(), Results::default(), Watermarks::new(START, false));
        Self {
            sql: sql.to_owned(),
            query: plan(sql, mode),
            store,
            watermarks,
            results,
            ttl: None,
            committed: (Results::default(), START, Vec::new()),
            has_committed: false,
        }
    }

    /// The result of the same query when it reads these tables once, as a `SELECT` does.
    pub(crate) fn snapshot(sql: &str, tables: &BTreeMap<&str, Vec<Row>>) -> Bag {
        let mut rig = Self::in_mode(sql, Mode::Snapshot { now: 0 });
        rig.push_single_rows();
        for (table, rows) in tables.iter().rev() {
            rig.push(table, 0, &rows.iter().map(|row| (row.clone(), 1)).collect::<Vec<_>>());
        }
        assert!(rig.query.dataflow.flush(END, usize::MAX, &mut |output| rig.results.add(output)).unwrap());
        assert_eq!(rig.results.deletions, 0, "{sql}");
        rig.results.rows
    }

    /// Feeds the sources without a table, as a job does before its first commit.
    fn push_single_rows(&mut self) {
        self.push("", 0, &[(Vec::new(), 1)]);
    }

    /// Loses all that is not committed.
    pub(crate) fn restart(&mut self) {
        self.query = plan(&self.sql, Mode::Follow);
        (self.query.dataflow.state, self.query.dataflow.tolerates_errors) =
            (State::new(Box::new(self.store.clone()), self.ttl), true);
        (self.results, self.watermarks) =
            (self.committed.0.clone(), Watermarks::new(self.committed.1, false));
        let has_timers = self.query.sources.iter().any(|source| source.is_timed);
        for (source, _) in
            self.query.sources.iter().enumerate().filter(|(_, source)| source.is_timed || !has_timers)
        {
            self.watermarks.set_idleness(source, dataflow::Idleness::LONG);
            (0..2).for_each(|partition| self.watermarks.advance((source, partition), START));
        }
        self.committed.2.iter().for_each(|(lane, watermark)| self.watermarks.advance(*lane, *watermark));
        if !self.has_committed {
            self.push_single_rows();
        }
    }

    /// Changes of one of the two partitions of a table.
    pub(crate) fn push(&mut self, table: &str, partition: i32, changes: &[(Row, i8)]) {
        let Query { sources, dataflow, .. } = &mut self.query;
        for (index, source) in sources
            .iter()
            .enumerate()
            .filter(|(_, source)| source.table.as_ref().map_or("", |table| &table.name) == table)
        {
            let column = |field: &arrow::datatypes::FieldRef| -> ArrayRef {
                let at = ["k", "v", "ts"].iter().position(|name| name == field.name());
                cast(&changes.iter().map(|(row, _)| row[at?]).collect::<Int64Array>(), field.data_type())
                    .unwrap()
            };
            let signs = Int8Array::from_iter_values(changes.iter().map(|(_, sign)| *sign));
            let changes = Changes::new(
                source.schema.clone(),
                source.schema.fields().iter().map(column).collect(),
                signs,
            )
            .unwrap();
            let times = Times {
                watermark: self.watermarks.of((index, partition)),
                latest: END,
                limit: self.watermarks.limit(),
            };
            let evaluated = dataflow.evaluate(source.node, changes, times).unwrap();
            if source.is_timed || sources.iter().all(|other| !other.is_timed) {
                self.watermarks.advance((index, partition), evaluated.watermark());
            }
            dataflow.apply(evaluated, &mut |output| self.results.add(output)).unwrap();
        }
        self.watermarks.observe(0, |_| dataflow::Observed::Busy);
    }

    /// Closes the windows of about `share` bytes, and returns whether those were all.
    pub(crate) fn commit(&mut self, watermark: i64, share: usize) -> bool {
        let is_complete =
            self.query.dataflow.flush(watermark, share, &mut |output| self.results.add(output)).unwrap();
        for (key, value) in self.query.dataflow.state.take_changes() {
            let mut store = self.store.0.borrow_mut();
            drop(if let Some(value) = value { store.insert(key, value) } else { store.remove(&key) });
        }
        self.has_committed = true;
        self.committed = (self.results.clone(), watermark, self.watermarks.lanes().collect());
        is_complete
    }
}

/// Rows without NULL.
pub(crate) fn bag<const N: usize>(rows: &[[i64; N]]) -> Bag {
    let mut bag = Bag::new();
    rows.iter().for_each(|row| *bag.entry(row.map(Some).to_vec()).or_default() += 1);
    bag
}

pub(crate) fn inserts<const N: usize>(rows: &[[i64; N]]) -> Vec<(Row, i8)> {
    rows.iter().map(|row| (row.map(Some).to_vec(), 1)).collect()
}
