//! `MATCH_RECOGNIZE`: finds sequences of adjacent rows in each partition. Its input is sorted by time.
//!
//! Each row starts a run, and extends or ends the runs of its key. As in Flink, a greedy variable takes every row that it
//! can and never gives one back. A complete run is emitted once no run with an earlier start is open.

mod run;

use super::accumulator::{Aggregator, Arguments, Function, Occurrences};
use super::aggregate::Call;
use crate::changes::Changes;
use crate::encoding::{Codec, Encoded, Reader, bounded};
use crate::operator::{Context, Stateful};
use crate::state::{Space, State};
use crate::timers::Timers;
use crate::{BATCH_ROWS, END};
use arrow::array::{Array as _, ArrayRef, AsArray as _, Int8Array};
use arrow::datatypes::SchemaRef;
use datafusion_common::{DataFusionError, Result};
use datafusion_physical_expr::PhysicalExprRef;
use run::{Register, Run};

/// The most open runs of one key. Each row costs time for each of them.
const RUNS_MAX: usize = 10_000;

/// A variable of a pattern, with its quantifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Variable {
    /// The fewest rows.
    pub min: u32,
    /// The most rows.
    pub max: u32,
    /// Whether a row that it can take is withheld from later variables.
    pub is_greedy: bool,
}

/// A value of the rows that are mapped to a variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Navigation {
    /// `FIRST` with an offset.
    First(usize),
    /// `LAST` with an offset.
    Last(usize),
    /// An aggregate.
    Aggregate(Function),
}

/// `AFTER MATCH SKIP`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Skip {
    /// `PAST LAST ROW`.
    PastLastRow,
    /// `TO NEXT ROW`.
    ToNextRow,
    /// `TO FIRST` of a variable.
    ToFirst(usize),
    /// `TO LAST` of a variable.
    ToLast(usize),
}

/// What to match, and what to remember of a match.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pattern {
    /// In order.
    pub variables: Vec<Variable>,
    /// Each with its variable, or none for all rows.
    pub registers: Vec<(Navigation, Option<usize>)>,
    /// A match lasts less than these milliseconds.
    pub within: Option<i64>,
    /// Where the search continues after a match.
    pub skip: Skip,
}

/// The `DEFINE` of a variable.
pub enum Condition {
    /// The argument of a register, because it depends only on the current row.
    OfRow(usize),
    /// A predicate over some registers, which have this schema.
    OfRun(PhysicalExprRef, Vec<usize>, SchemaRef),
}

/// Its input has the keys, the time, one argument per register, and the columns. Its output has the columns of the last
/// row of each match, and the registers.
pub struct Matcher {
    pattern: Pattern,
    conditions: Vec<Condition>,
    key_count: usize,
    keys: Codec,
    columns: Codec,
    registers: Vec<(Codec, Option<Aggregator>)>,
    output: SchemaRef,
    runs: Space,
    sequence: Space,
    /// The keys by the time at which their first run times out.
    timers: Timers,
}

/// A row of the input.
struct Row<'a> {
    index: usize,
    number: i64,
    time: i64,
    columns: &'a [u8],
    arguments: &'a [(&'a ArrayRef, Encoded, Option<Arguments>)],
}

impl Matcher {
    /// The operator with a number.
    ///
    /// # Errors
    /// If a column has a type that cannot be stored.
    pub fn new(
        number: u16,
        pattern: Pattern,
        conditions: Vec<Condition>,
        input: &SchemaRef,
        output: SchemaRef,
    ) -> Result<Self> {
        let (keys, rest) = input.fields().split_at(input.fields().len() - output.fields().len() - 1);
        let ((arguments, columns), mut registers) = (rest[1..].split_at(pattern.registers.len()), Vec::new());
        for (((navigation, _), argument), result) in
            pattern.registers.iter().zip(arguments).zip(&output.fields()[columns.len()..])
        {
            let aggregator = match *navigation {
                Navigation::Aggregate(function) => Some(Aggregator::new(
                    &Call { function, is_distinct: false },
                    argument,
                    result.data_type(),
                    false,
                )?),
                Navigation::First(_) | Navigation::Last(_) => None,
            };
            registers.push((Codec::new(std::slice::from_ref(argument))?, aggregator));
        }
        Ok(Self {
            conditions,
            key_count: keys.len(),
            keys: Codec::new(keys)?,
            columns: Codec::new(columns)?,
            registers,
            output,
            runs: Space::new(number, 0, pattern.within.is_none()),
            sequence: Space::new(number, 1, false),
            timers: Timers::new(Space::new(number, 2, false)),
            pattern,
        })
    }

    /// In the order of their starts.
    fn load(&self, key: &[u8], state: &State) -> Result<Vec<Run>> {
        let value = state.get(&self.runs.key(&[key]))?.unwrap_or_default();
        let mut reader = Reader(&value);
        std::iter::from_fn(|| (!reader.0.is_empty()).then(|| Run::read(&mut reader, self.registers.len())))
            .collect()
    }

    /// When the first run times out. Without `WITHIN`, only the end of the input releases the matches behind it.
    fn deadline(&self, runs: &[Run]) -> Option<i64> {
        let timeout = runs.first().zip(self.pattern.within).map(|(first, within)| first.start_time + within);
        timeout.or_else(|| runs.iter().any(|run| run.last.is_some()).then_some(END))
    }

    /// Loads the runs of a key, and stores them after a change.
    fn update(
        &mut self,
        key: &[u8],
        cx: &mut dyn Context,
        change: impl FnOnce(&Self, &mut Vec<Run>, &mut dyn Context) -> Result<()>,
    ) -> Result<()> {
        let mut runs = self.load(key, cx.state())?;
        let (had_runs, before) = (!runs.is_empty(), self.deadline(&runs));
        change(self, &mut runs, cx)?;
        let (state, after, mut value) = (cx.state(), self.deadline(&runs), Vec::new());
        if before != after {
            before.into_iter().for_each(|time| state.delete(self.timers.key(time, key)));
            after
                .into_iter()
                .for_each(|time| self.timers.set(state, self.timers.key(time, key), Vec::new(), false));
        }
        runs.iter().for_each(|run| run.write(&mut value));
        if !runs.is_empty() {
            state.set(self.runs.key(&[key]), value, had_runs);
        } else if had_runs {
            state.delete(self.runs.key(&[key]));
        }
        Ok(())
    }

    /// Discards the runs that have timed out, and moves the matches that no open run precedes.
    fn release(&self, runs: &mut Vec<Run>, time: i64, matches: &mut Vec<Run>) {
        let is_open = |run: &Run| self.pattern.within.map_or(END, |within| run.start_time + within) > time;
        runs.retain(|run| run.last.is_some() || is_open(run));
        while let Some(at) =
            runs.iter().take_while(|run| run.start == runs[0].start).position(|run| run.last.is_some())
        {
            let found = runs.remove(at);
            runs.retain(|run| run.start >= found.skip_to);
            matches.push(found);
        }
    }

    /// Offers a row to each variable that can come next in each open run, and in a new one.
    fn advance(&self, runs: &mut Vec<Run>, row: &Row<'_>, cx: &mut dyn Context) -> Result<()> {
        let mut open: Vec<Run> = runs.extract_if(.., |run| run.last.is_none()).collect();
        let registers = vec![Register::default(); self.registers.len()];
        open.push(Run {
            start: row.number,
            start_time: row.time,
            skip_to: row.number + 1,
            registers,
            ..Run::default()
        });
        for (index, variable) in self.pattern.variables.iter().enumerate() {
            let offered: Vec<Run> = open.extract_if(.., |run| run.variable == index).collect();
            let taken = self.take(index, &offered, row, cx)?;
            for (run, taken) in offered.into_iter().zip(taken) {
                if run.count >= variable.min && !(variable.is_greedy && taken.is_some()) {
                    open.push(Run { variable: index + 1, count: 0, ..run });
                }
                runs.extend(taken.filter(|run| run.count <= variable.max));
            }
        }
        runs.sort_by_key(|run| run.start);
        if runs.len() > RUNS_MAX {
            return Err(DataFusionError::Execution(format!(
                "a key of MATCH_RECOGNIZE has more than {RUNS_MAX} partial matches: shorten WITHIN, or restrict the first variable"
            )));
        }
        Ok(())
    }

    /// Each run with the row mapped to a variable, if its condition allows that.
    fn take(
        &self,
        variable: usize,
        runs: &[Run],
        row: &Row<'_>,
        cx: &mut dyn Context,
    ) -> Result<Vec<Option<Run>>> {
        let may_hold = match &self.conditions[variable] {
            Condition::OfRow(register) => {
                let holds = row.arguments[*register].0.as_boolean();
                holds.is_valid(row.index) && holds.value(row.index)
            }
            Condition::OfRun(..) => true,
        };
        // In Flink, a greedy variable withholds a row that it matches even when it is full.
        let Variable { max, is_greedy, .. } = self.pattern.variables[variable];
        let is_tested = |run: &Run| may_hold && (run.count < max || is_greedy);
        let taken = runs
            .iter()
            .map(|run| is_tested(run).then(|| self.extend(run.clone(), row, cx.state())).transpose());
        let mut taken = taken.collect::<Result<Vec<_>>>()?;
        if let Condition::OfRun(predicate, registers, schema) = &self.conditions[variable]
            && let candidates @ [_, ..] = &taken.iter().flatten().collect::<Vec<_>>()[..]
        {
            let columns =
                registers.iter().map(|register| self.column(*register, candidates)).collect::<Result<_>>()?;
            let holds = cx.test(
                predicate,
                &Changes::new(schema.clone(), columns, Int8Array::from_value(1, candidates.len()))?,
            )?;
            for (run, holds) in taken.iter_mut().filter(|run| run.is_some()).zip(&holds) {
                run.take_if(|_| holds != Some(true));
            }
        }
        Ok(taken)
    }

    fn extend(&self, mut run: Run, row: &Row<'_>, state: &mut State) -> Result<Run> {
        run.count += 1;
        for (index, (navigation, variable)) in self.pattern.registers.iter().enumerate() {
            if variable.is_some_and(|variable| variable != run.variable) {
                continue;
            }
            let (register, (_, encoded, arguments)) = (&mut run.registers[index], &row.arguments[index]);
            match (*navigation, self.registers[index].1.as_ref().zip(arguments.as_ref())) {
                (_, Some((aggregator, arguments))) => {
                    let unused = Occurrences { state, space: self.runs, group: &[], call: 0 };
                    aggregator.update(&mut register.accumulator, (arguments, row.index, 1), unused)?;
                }
                (Navigation::First(offset), _) if offset == register.rows => {
                    register.values.push_front(encoded.get(row.index).into())
                }
                (Navigation::Last(offset), _) => {
                    register.values.truncate(offset);
                    register.values.push_front(encoded.get(row.index).into());
                }
                (Navigation::First(_) | Navigation::Aggregate(_), None) => {}
            }
            register.rows += 1;
        }
        run.skip_to = run.skip_to.max(match self.pattern.skip {
            Skip::PastLastRow => row.number + 1,
            Skip::ToFirst(variable) if variable == run.variable && run.count == 1 => row.number,
            Skip::ToLast(variable) if variable == run.variable => row.number,
            Skip::ToNextRow | Skip::ToFirst(_) | Skip::ToLast(_) => run.skip_to,
        });
        let rest = &self.pattern.variables[run.variable..];
        let is_complete = run.count >= rest[0].min && rest[1..].iter().all(|later| later.min == 0);
        Ok(Run { last: is_complete.then(|| (row.time, row.columns.into())), ..run })
    }

    /// The values of a register in some runs.
    fn column(&self, register: usize, runs: &[&Run]) -> Result<ArrayRef> {
        let ((codec, aggregator), all) =
            (&self.registers[register], runs.iter().map(|run| &run.registers[register]));
        if let Some(aggregator) = aggregator {
            return aggregator.results(all.map(|own| &own.accumulator));
        }
        let at =
            if let (Navigation::Last(offset), _) = self.pattern.registers[register] { offset } else { 0 };
        Ok(codec.decode(all.map(|own| own.values.get(at).map_or(&codec.nulls[..], |value| value)))?.remove(0))
    }

    fn emit(&self, matches: &[Run], cx: &mut dyn Context) -> Result<()> {
        let last_rows = || matches.iter().filter_map(|run| run.last.as_ref());
        let mut columns = self.columns.decode(last_rows().map(|(_, row)| &**row))?;
        for register in 0..self.registers.len() {
            columns.push(self.column(register, &Vec::from_iter(matches))?);
        }
        let changes = Changes::new(self.output.clone(), columns, Int8Array::from_value(1, matches.len()))?;
        cx.emit(changes.stamped(last_rows().map(|(time, _)| *time)))
    }
}

impl Stateful for Matcher {
    fn push(&mut self, _: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let (keys, rest) = changes.rows.columns().split_at(self.key_count);
        let (keys, rows) = (self.keys.encode(keys)?, self.columns.encode(&rest[1 + self.registers.len()..])?);
        let (times, mut arguments) = (changes.times(self.key_count)?, Vec::new());
        for ((codec, aggregator), column) in self.registers.iter().zip(&rest[1..]) {
            let numbers = aggregator.as_ref().map(|aggregator| aggregator.arguments(column)).transpose()?;
            arguments.push((column, codec.encode(std::slice::from_ref(column))?, numbers));
        }
        let mut order: Vec<_> =
            (0..changes.len()).zip(cx.state().reserve(self.sequence, changes.len())?..).collect();
        order.sort_by_key(|(index, _)| keys.get(*index));
        let mut matches = Vec::new();
        for group in order.chunk_by(|(a, _), (b, _)| keys.get(*a) == keys.get(*b)) {
            self.update(&bounded(keys.get(group[0].0)), cx, |this, runs, cx| {
                for &(index, number) in group {
                    let row = Row {
                        index,
                        number,
                        time: times[index],
                        columns: rows.get(index),
                        arguments: &arguments,
                    };
                    this.release(runs, row.time, &mut matches);
                    this.advance(runs, &row, cx)?;
                    this.release(runs, row.time, &mut matches);
                }
                Ok(())
            })?;
            if matches.len() >= BATCH_ROWS {
                self.emit(&std::mem::take(&mut matches), cx)?;
            }
        }
        self.emit(&matches, cx)
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        while let due @ [_, ..] = &cx.take_due(&mut self.timers)?[..] {
            let mut matches = Vec::new();
            for timer in due {
                self.update(&timer.name, cx, |this, runs, _| {
                    this.release(runs, timer.time, &mut matches);
                    Ok(())
                })?;
            }
            self.emit(&matches, cx)?;
        }
        Ok(())
    }

    fn waits_for_watermark(&self) -> bool {
        self.timers.has_entries()
    }
}
