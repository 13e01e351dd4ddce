//! The tree of operators, and how changes and watermarks move through it.

mod revision;

pub use revision::Cursor;

use crate::changes::{self, Changes};
use crate::operator::{Context, Stateful};
use crate::operators::stateless::{Pass, Stateless, Times};
use crate::state::State;
use crate::time::timeline::Timeline;
use crate::time::zone::Zone;
use crate::timers::{Timer, Timers};
use crate::{BATCH_ROWS, END, START};
use arrow::array::{AsArray as _, BooleanArray, UInt32Array};
use datafusion_common::{DataFusionError, Result};
use datafusion_physical_expr::PhysicalExprRef;

/// A step of a query.
pub enum Operator {
    /// It has no state.
    Stateless(Stateless),
    /// It has.
    Stateful(Box<dyn Stateful>),
}

/// The position of an operator in its dataflow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeId(usize);

/// The first or the second input of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edge(pub NodeId, pub usize);

struct Node {
    operator: Operator,
    /// It receives the output. The root has none.
    parent: Option<Edge>,
    timeline: Timeline,
}

/// What a dataflow passes to its caller.
pub enum Output {
    /// Changes to the result.
    Changes(Changes),
    /// A row that is left out because its windows are closed.
    Late(Changes),
    /// A late row that may have missed a match, or a late retraction. It must not be processed again.
    Incomplete(Changes),
    /// A row that comes from state and fails in an expression, where that is tolerated.
    Failed(Changes, DataFusionError),
}

type Receiver<'a> = &'a mut dyn FnMut(Output) -> Result<()>;

/// Changes on their way to the first operator that has state.
pub struct Evaluated {
    next: Option<Edge>,
    changes: Changes,
    pass: Pass,
}

impl Evaluated {
    /// Sets the [lifetime](Context::lifetime_of) of each record.
    pub fn set_lifetimes(&mut self, lifetimes: Vec<i64>) {
        self.pass.lifetimes = lifetimes;
    }

    /// The positions of the records that have rows.
    pub fn origins(&self) -> impl Iterator<Item = usize> {
        (0..self.changes.len()).filter_map(|row| self.changes.origin(row))
    }

    /// The watermark of the partition after these records.
    #[must_use]
    pub const fn watermark(&self) -> i64 {
        self.pass.times.watermark
    }
}

/// A running query.
pub struct Dataflow {
    /// Parents come before their inputs.
    nodes: Vec<Node>,
    /// What the operators remember.
    pub state: State,
    /// Whether a row that comes from state and fails is reported as [`Output::Failed`]. Otherwise it fails the dataflow.
    pub tolerates_errors: bool,
    /// Whether a deletion that fails is reported too, because an earlier query may have output its row.
    pub reports_deletions: bool,
    /// The watermark of the last complete flush.
    flushed: i64,
}

/// One call of a dataflow.
struct Run<'a> {
    state: &'a mut State,
    receiver: Receiver<'a>,
    tolerates_errors: bool,
    reports_deletions: bool,
    pass: Pass,
    watermark: i64,
    /// How many more bytes of due entries may be taken. `None` once some have been left.
    share: Option<usize>,
}

/// An operator's view of a run.
struct Above<'a, 'r> {
    nodes: &'a mut [Node],
    parent: Option<Edge>,
    timeline: Timeline,
    run: &'a mut Run<'r>,
}

impl Default for Dataflow {
    fn default() -> Self {
        Self {
            nodes: Vec::new(),
            state: State::default(),
            tolerates_errors: false,
            reports_deletions: false,
            flushed: START,
        }
    }
}

impl Dataflow {
    /// Adds an input of `parent`, or the root.
    pub fn add(&mut self, operator: Operator, parent: Option<Edge>) -> NodeId {
        self.nodes.push(Node { operator, parent, timeline: Timeline::default() });
        NodeId(self.nodes.len() - 1)
    }

    /// Sets the timeline of an operator, before its inputs are added.
    pub fn set_timeline(&mut self, node: NodeId, timeline: Timeline) {
        self.nodes[node.0].timeline = timeline;
    }

    /// Declares that an operator emits rows up to some milliseconds behind its watermark.
    pub fn hold_back(&mut self, mut node: NodeId, millis: i64) {
        while let Some(Edge(parent, _)) = self.nodes[node.0].parent {
            let lag = &mut self.nodes[parent.0].timeline.lag;
            (*lag, node) = (lag.saturating_add(millis), parent);
        }
    }

    /// The watermark of the result, after a complete flush at a watermark.
    #[must_use]
    pub fn output_watermark(&self, watermark: i64) -> i64 {
        self.nodes.first().map_or(watermark, |root| root.timeline.at(watermark))
    }

    /// The most rows that a batch of a source should have.
    #[must_use]
    pub fn batch_rows(&self, source: NodeId) -> usize {
        batch_rows(&self.nodes, Some(Edge(source, 0)))
    }

    /// Runs the stateless operators above a source on records of one partition.
    ///
    /// # Errors
    /// If an expression fails for any row.
    pub fn evaluate(&self, source: NodeId, mut changes: Changes, times: Times) -> Result<Evaluated> {
        changes.origins = Some(UInt32Array::from_iter_values((0..).take(changes.len())));
        let mut pass = Pass { times, ..self.pass() };
        let (next, changes) = run_stateless(&self.nodes, Some(Edge(source, 0)), changes, &mut pass)?;
        Ok(Evaluated { next, changes, pass })
    }

    /// Changes the state, and outputs what needs no [flush](Self::flush).
    ///
    /// # Errors
    /// If an operator or the receiver fails. The dataflow cannot continue.
    pub fn apply(
        &mut self,
        Evaluated { next, changes, pass }: Evaluated,
        receiver: Receiver<'_>,
    ) -> Result<()> {
        let &mut Self { ref mut nodes, ref mut state, tolerates_errors, reports_deletions, .. } = self;
        let mut run =
            Run { state, receiver, tolerates_errors, reports_deletions, pass, watermark: START, share: None };
        Above { nodes, parent: None, timeline: Timeline::default(), run: &mut run }.deliver(next, changes)
    }

    /// Outputs what has changed since the last flush, the windows that a watermark closes, and all sorted rows. Afterwards
    /// the result is that of the query over all input so far. A dataflow that sorts is flushed once, at the [`END`].
    ///
    /// It stops closing windows after about `share` bytes of their state, and returns whether it has closed all.
    ///
    /// # Errors
    /// If an operator or the receiver fails. The dataflow cannot continue.
    pub fn flush(&mut self, watermark: i64, share: usize, receiver: Receiver<'_>) -> Result<bool> {
        let (pass, &mut Self { tolerates_errors, reports_deletions, .. }) = (self.pass(), &mut *self);
        let mut run = Run {
            state: &mut self.state,
            receiver,
            tolerates_errors,
            reports_deletions,
            pass,
            watermark,
            share: Some(share),
        };
        let mut nodes = &mut self.nodes[..];
        while let Some((node, above)) = nodes.split_last_mut() {
            if let Operator::Stateful(operator) = &mut node.operator {
                operator.flush(&mut Above {
                    nodes: above,
                    parent: node.parent,
                    timeline: node.timeline,
                    run: &mut run,
                })?;
            }
            nodes = above;
        }
        let is_complete = run.share.is_some();
        if is_complete {
            self.flushed = watermark;
        }
        Ok(is_complete)
    }

    /// After a flush, whether a later watermark would change the result or the state.
    #[must_use]
    pub fn waits_for_watermark(&self) -> bool {
        self.nodes
            .iter()
            .filter(|node| !node.timeline.is_proctime)
            .any(|node| matches!(&node.operator, Operator::Stateful(one) if one.waits_for_watermark()))
    }

    /// About the size of the changes to the state since they were last taken, with those that the next flush adds.
    #[must_use]
    pub fn changed_bytes(&self) -> usize {
        let cached =
            |node: &Node| if let Operator::Stateful(one) = &node.operator { one.cached_bytes() } else { 0 };
        self.state.changed_bytes() + self.nodes.iter().map(cached).sum::<usize>()
    }

    /// Whether a filter is among the stateless operators above a source.
    #[must_use]
    pub fn filters(&self, source: NodeId) -> bool {
        path(&self.nodes, Some(Edge(source, 0)))
            .take_while(|step| matches!(step, Operator::Stateless(_)))
            .any(|step| matches!(step, Operator::Stateless(Stateless::Filter(_))))
    }

    /// Whether more input from a source cannot change the result, because a `LIMIT` above it is reached.
    #[must_use]
    pub fn is_satisfied(&self, source: NodeId) -> bool {
        path(&self.nodes, Some(Edge(source, 0)))
            .any(|step| matches!(step, Operator::Stateful(one) if one.is_satisfied()))
    }

    const fn pass(&self) -> Pass {
        Pass::new(self.flushed)
    }
}

impl Pass {
    const fn new(flushed: i64) -> Self {
        Self {
            times: Times { watermark: START, latest: END, limit: END },
            watermarks: Vec::new(),
            lifetimes: Vec::new(),
            flushed,
            late: Vec::new(),
        }
    }
}

/// The operators from an edge to the root.
fn path(nodes: &[Node], from: Option<Edge>) -> impl Iterator<Item = &Operator> {
    std::iter::successors(from, |Edge(id, _)| nodes[id.0].parent).map(|Edge(id, _)| &nodes[id.0].operator)
}

fn batch_rows(nodes: &[Node], from: Option<Edge>) -> usize {
    let stateless = path(nodes, from).map_while(|step| match step {
        Operator::Stateless(one) => Some(one.fanout()),
        Operator::Stateful(_) => None,
    });
    (8 * BATCH_ROWS / stateless.fold(1, usize::saturating_mul)).clamp(1, BATCH_ROWS)
}

fn run_stateless(
    nodes: &[Node],
    mut next: Option<Edge>,
    mut changes: Changes,
    pass: &mut Pass,
) -> Result<(Option<Edge>, Changes)> {
    while let Some(Node { operator: Operator::Stateless(operator), parent, timeline }) =
        next.map(|Edge(id, _)| &nodes[id.0])
    {
        (changes, next) = (operator.apply(changes, pass, *timeline)?, *parent);
    }
    Ok((next, changes))
}

impl Above<'_, '_> {
    fn pass_on(&mut self, changes: Changes) -> Result<()> {
        for changes in changes.chunks(batch_rows(self.nodes, self.parent)) {
            match run_stateless(self.nodes, self.parent, changes.clone(), &mut self.run.pass) {
                Ok((next, changes)) => self.deliver(next, changes)?,
                Err(error) => {
                    self.run.pass.late.clear();
                    self.narrow(&changes, error, Self::pass_on)?;
                }
            }
        }
        Ok(())
    }

    /// Passes changes to an operator with state, or to the caller.
    fn deliver(&mut self, to: Option<Edge>, changes: Changes) -> Result<()> {
        std::mem::take(&mut self.run.pass.late).into_iter().try_for_each(|row| self.reject_late(row))?;
        if changes.is_empty() {
            return Ok(());
        }
        let Some(Edge(id, side)) = to else { return (self.run.receiver)(Output::Changes(changes)) };
        let (nodes, [Node { operator: Operator::Stateful(operator), parent, timeline }, ..]) =
            self.nodes.split_at_mut(id.0)
        else {
            unreachable!("stateless operators have run")
        };
        operator.push(
            side,
            &changes,
            &mut Above { nodes, parent: *parent, timeline: *timeline, run: self.run },
        )
    }

    /// Calls `retry` with the halves of a batch that has failed, or reports its only row.
    fn narrow(
        &mut self,
        changes: &Changes,
        error: DataFusionError,
        mut retry: impl FnMut(&mut Self, Changes) -> Result<()>,
    ) -> Result<()> {
        match changes.len() {
            _ if !self.run.tolerates_errors => Err(error),
            // Its deletion fails too, and is not reported again.
            1 if changes.signs.value(0) < 0 && !self.run.reports_deletions => Ok(()),
            1 => (self.run.receiver)(Output::Failed(changes.clone(), error)),
            rows => changes.chunks(rows.div_ceil(2)).try_for_each(|half| retry(self, half)),
        }
    }
}

impl Context for Above<'_, '_> {
    fn state(&mut self) -> &mut State {
        self.run.state
    }

    fn emit(&mut self, mut changes: Changes) -> Result<()> {
        let zone = self.timeline.zone;
        if let Some(local) = changes.timestamps.as_mut().filter(|_| zone != Zone::UTC) {
            *local = local.unary(|time| zone.to_instants(time)[1]);
        }
        self.pass_on(changes)
    }

    fn take_due(&mut self, timers: &mut Timers) -> Result<Vec<Timer>> {
        let Run { state, watermark, share, .. } = self.run;
        let Some(left) = *share else { return Ok(Vec::new()) };
        let due = timers.due(state, self.timeline.due(*watermark, state.now_millis()), BATCH_ROWS)?;
        if left == 0 && !due.is_empty() {
            *share = None;
            return Ok(Vec::new());
        }
        let size = |timer: &Timer| size_of::<Timer>() + timer.name.len() + timer.value.len();
        *share = Some(left.saturating_sub(due.iter().map(size).sum()));
        due.iter().for_each(|timer| state.delete(timers.key(timer.time, &timer.name)));
        Ok(due)
    }

    fn count_closed(&mut self, bytes: usize) -> bool {
        self.run.share = self.run.share.map(|left| left.saturating_sub(bytes));
        self.run.share > Some(0)
    }

    fn is_last_flush(&self) -> bool {
        self.run.watermark == END && !self.run.state.is_stored()
    }

    fn watermark_of(&self, changes: &Changes, row: usize) -> i64 {
        if self.timeline.is_proctime {
            START
        } else {
            self.timeline.at(self.run.pass.watermark_of(changes, row))
        }
    }

    fn flushed(&self) -> i64 {
        self.timeline.at(self.run.pass.flushed)
    }

    fn lifetime_of(&self, changes: &Changes, row: usize) -> i64 {
        changes.origin(row).and_then(|record| self.run.pass.lifetimes.get(record)).copied().unwrap_or(0)
    }

    fn admit_late(&mut self, row: Changes) -> Result<()> {
        (self.run.receiver)(Output::Incomplete(row))
    }

    fn reject_late(&mut self, row: Changes) -> Result<()> {
        if row.signs.value(0) < 0 { self.admit_late(row) } else { (self.run.receiver)(Output::Late(row)) }
    }

    fn test(&mut self, predicate: &PhysicalExprRef, changes: &Changes) -> Result<BooleanArray> {
        let error = match changes::evaluate(predicate, &changes.rows) {
            Ok(holds) => return Ok(holds.as_boolean().clone()),
            Err(error) => error,
        };
        let mut holds = Vec::new();
        self.narrow(changes, error, |this, half| {
            this.test(predicate, &half).map(|part| holds.extend(&part))
        })?;
        holds.resize(changes.len(), None);
        Ok(BooleanArray::from(holds))
    }
}
