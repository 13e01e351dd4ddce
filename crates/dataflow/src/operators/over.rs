//! `OVER` windows: emits each row in the order of time, with aggregates of the frame that ends at it.
//!
//! Rows wait in timers. Each row of a frame is an entry of the state, and each timer changes one, so memory does not grow
//! with the size of a frame. Without calls, the operator only sorts.

use super::accumulator::{Accumulator, Aggregator, Function, Occurrences};
use super::aggregate::Call;
use crate::changes::Changes;
use crate::encoding::{Codec, Reader, bounded, damaged, ordered, put_bytes, put_int, sortable};
use crate::operator::{Context, Stateful};
use crate::state::{Space, State};
use crate::timers::{Timer, Timers};
use arrow::array::{ArrayRef, Int8Array};
use arrow::compute::SortOptions;
use arrow::datatypes::SchemaRef;
use datafusion_common::Result;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The first byte of a timer's name. Timers with one time fire in this order.
const LEAVE: u8 = 0;
const ENTER: u8 = 1;
const EMIT: u8 = 2;
const ENTER_AND_EMIT: u8 = 3;

/// The rows that precede the current one in its frame. `None` is unbounded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Hash)]
pub enum Frame {
    /// A number of rows.
    Rows(Option<i64>),
    /// The rows within some milliseconds. Rows with equal times have the same frame.
    Range(Option<i64>),
}

/// A function of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Analytic {
    /// An aggregate function.
    Aggregate(Call),
    /// The value in the first row of a full `ROWS` frame.
    Lag,
}

/// The description of an [`Over`].
pub struct OverShape {
    /// The number of `PARTITION BY` keys.
    pub key_count: usize,
    /// The direction of each sort key after the time.
    pub order: Vec<SortOptions>,
    /// The frame of all calls.
    pub frame: Frame,
    /// The calls.
    pub calls: Vec<Analytic>,
    /// The keys, the time, the other sort keys, one argument per call, and the columns.
    pub input: SchemaRef,
    /// The columns, and one result per call.
    pub output: SchemaRef,
}

/// The operator, for an input without deletions.
pub struct Over {
    shape: OverShape,
    keys: Codec,
    sort_keys: Codec,
    columns: Codec,
    calls: Vec<(Codec, Method)>,
    timers: Timers,
    sequence: Space,
    partitions: Space,
    /// The arguments of the rows in bounded frames, by partition and position.
    frames: Space,
    occurrences: Space,
}

enum Method {
    Accumulate(Box<Aggregator>),
    Lag,
    /// The first or the last value of a bounded frame that is not NULL.
    First,
    Last,
}

/// The frame of one key has the positions `start..end`.
struct Partition {
    start: i64,
    end: i64,
    accumulators: Vec<Accumulator>,
    /// For each call of `First` or `Last`, the position of its value.
    cursors: Vec<i64>,
}

/// What a batch of timers does to the frames, in order.
#[derive(Default)]
struct Pass<'a> {
    partitions: BTreeMap<&'a [u8], Partition>,
    /// A key, and whether arguments enter (1) or leave (−1) its frame, or a row is emitted (0).
    steps: Vec<(&'a [u8], i64)>,
    /// For each call: the arguments of those steps if it accumulates, or else its results.
    values: Vec<Vec<Vec<u8>>>,
    emitted: Vec<(&'a [u8], i64)>,
}

impl Frame {
    /// Whether rows leave it.
    #[must_use]
    pub const fn is_bounded(self) -> bool {
        matches!(self, Self::Rows(Some(_)) | Self::Range(Some(_)))
    }
}

impl OverShape {
    /// How long a row waits after the watermark has reached it. Rows with the same time can still arrive then.
    #[must_use]
    pub fn delay(&self) -> i64 {
        i64::from(matches!(self.frame, Frame::Range(_)) || !self.order.is_empty())
    }
}

impl Over {
    /// The operator with a number.
    ///
    /// # Errors
    /// If a column has a type that cannot be stored.
    pub fn new(number: u16, shape: OverShape) -> Result<Self> {
        let (keys, rest) = shape.input.fields().split_at(shape.key_count);
        let (sort_keys, rest) = rest[1..].split_at(shape.order.len());
        let (arguments, columns) = rest.split_at(shape.calls.len());
        let (is_bounded, mut calls) = (shape.frame.is_bounded(), Vec::new());
        for ((call, argument), result) in
            shape.calls.iter().zip(arguments).zip(&shape.output.fields()[columns.len()..])
        {
            let method = match call {
                Analytic::Lag => Method::Lag,
                Analytic::Aggregate(Call { function: Function::First, .. }) if is_bounded => Method::First,
                Analytic::Aggregate(Call { function: Function::Last, .. }) if is_bounded => Method::Last,
                Analytic::Aggregate(call) => Method::Accumulate(Box::new(Aggregator::new(
                    call,
                    argument,
                    result.data_type(),
                    is_bounded,
                )?)),
            };
            calls.push((Codec::new(std::slice::from_ref(argument))?, method));
        }
        Ok(Self {
            keys: Codec::new(keys)?,
            sort_keys: Codec::sorted(
                sort_keys.iter().map(|key| key.data_type()).zip(shape.order.iter().copied()),
            )?,
            columns: Codec::new(columns)?,
            calls,
            timers: Timers::new(Space::new(number, 0, false)),
            sequence: Space::new(number, 1, false),
            partitions: Space::new(number, 2, !is_bounded),
            frames: Space::new(number, 3, false),
            occurrences: Space::new(number, 4, !is_bounded),
            shape,
        })
    }

    fn load(&self, key: &[u8], state: &State) -> Result<Partition> {
        let count = self.calls.len();
        let Some(value) = state.get(&self.partitions.key(&[key]))? else {
            return Ok(Partition {
                start: 0,
                end: 0,
                accumulators: vec![Accumulator::default(); count],
                cursors: vec![-1; count],
            });
        };
        let mut reader = Reader(&value);
        Ok(Partition {
            start: reader.int()?,
            end: reader.int()?,
            cursors: (0..count).map(|_| reader.int()).collect::<Result<_>>()?,
            accumulators: (0..count).map(|_| Accumulator::read(&mut reader)).collect::<Result<_>>()?,
        })
    }

    fn store(
        &self,
        key: &[u8],
        Partition { start, end, accumulators, cursors }: &Partition,
        state: &mut State,
    ) {
        let (key, mut value) = (self.partitions.key(&[key]), Vec::new());
        [start, end].into_iter().chain(cursors).for_each(|number| put_int(&mut value, *number));
        accumulators.iter().for_each(|accumulator| accumulator.write(&mut value));
        if start == end { state.delete(key) } else { state.put(key, value) }
    }

    fn fire<'a>(&self, timer: &'a Timer, pass: &mut Pass<'a>, state: &mut State) -> Result<()> {
        let (phase, mut reader) = (timer.name[0], Reader(&timer.value));
        let (key, arguments) = (reader.bytes()?, reader.bytes()?);
        pass.emitted.extend((phase >= EMIT).then(|| (reader.0, timer.time - self.shape.delay())));
        if self.calls.is_empty() {
            return Ok(());
        }
        let partition = match pass.partitions.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(self.load(key, state)?),
        };
        let mut change = |arguments: &[u8], sign: i64, partition: &mut Partition| {
            let mut reader = Reader(arguments);
            for (index, (codec, method)) in self.calls.iter().enumerate() {
                let value = reader.bytes()?;
                match method {
                    Method::Accumulate(_) => pass.values[index].push(value.to_vec()),
                    Method::Last if sign > 0 && value != codec.nulls => {
                        partition.cursors[index] = partition.end
                    }
                    Method::Last | Method::First | Method::Lag => {}
                }
            }
            pass.steps.push((key, sign));
            *if sign > 0 { &mut partition.end } else { &mut partition.start } += 1;
            Result::<()>::Ok(())
        };
        if phase == LEAVE || self.is_full(partition) {
            let place = self.frames.key(&[key, &sortable(partition.start)]);
            change(&state.get(&place)?.ok_or_else(damaged)?, -1, partition)?;
            state.delete(place);
        }
        if [ENTER, ENTER_AND_EMIT].contains(&phase) {
            if self.shape.frame.is_bounded() {
                state.set(self.frames.key(&[key, &sortable(partition.end)]), arguments.to_vec(), false);
            }
            change(arguments, 1, partition)?;
        }
        if phase >= EMIT {
            pass.steps.push((key, 0));
            for (call, results) in pass.values.iter_mut().enumerate() {
                results.extend(self.look_up(call, key, partition, state)?);
            }
        }
        Ok(())
    }

    const fn is_full(&self, partition: &Partition) -> bool {
        matches!(self.shape.frame, Frame::Rows(Some(count)) if partition.end - partition.start > count)
    }

    /// The result of a call that does not accumulate.
    fn look_up(
        &self,
        call: usize,
        key: &[u8],
        partition: &mut Partition,
        state: &State,
    ) -> Result<Option<Vec<u8>>> {
        let ((codec, method), frame) = (&self.calls[call], partition.start..partition.end);
        let at = |position: i64| {
            if !frame.contains(&position) {
                return Ok(codec.nulls.clone());
            }
            let arguments = state.get(&self.frames.key(&[key, &sortable(position)]))?.ok_or_else(damaged)?;
            let mut reader = Reader(&arguments);
            (0..=call).try_fold(&[][..], |_, _| reader.bytes()).map(<[u8]>::to_vec)
        };
        let position = match method {
            Method::Accumulate(_) => return Ok(None),
            Method::Lag if self.is_full(partition) => frame.start,
            Method::Lag => frame.end,
            Method::Last => partition.cursors[call],
            Method::First => {
                let cursor = &mut partition.cursors[call];
                *cursor = frame.start.max(*cursor);
                while *cursor < frame.end && at(*cursor)? == codec.nulls {
                    *cursor += 1;
                }
                *cursor
            }
        };
        at(position).map(Some)
    }

    /// The results of a call for the emitted rows.
    fn results(&self, call: u16, pass: &mut Pass<'_>, state: &mut State) -> Result<ArrayRef> {
        let index = usize::from(call);
        let values = self.calls[index].0.decode(pass.values[index].iter().map(Vec::as_slice))?.remove(0);
        let Method::Accumulate(aggregator) = &self.calls[index].1 else { return Ok(values) };
        let (arguments, mut results) = (aggregator.arguments(&values)?, Vec::new());
        for (step, &(group, sign)) in pass.steps.iter().enumerate() {
            let accumulator = &mut pass.partitions.get_mut(group).expect("it is loaded").accumulators[index];
            if sign == 0 {
                results.push(accumulator.clone());
            } else {
                let occurrences = Occurrences { state, space: self.occurrences, group, call };
                aggregator.update(accumulator, (&arguments, step - results.len(), sign), occurrences)?;
            }
        }
        aggregator.results(results.iter())
    }
}

impl Stateful for Over {
    fn push(&mut self, _: usize, changes: &Changes, cx: &mut dyn Context) -> Result<()> {
        let (keys, rest) = changes.rows.columns().split_at(self.shape.key_count);
        let (sort_keys, rest) = rest[1..].split_at(self.shape.order.len());
        let (keys, sort_keys, state) =
            (self.keys.encode(keys)?, self.sort_keys.encode(sort_keys)?, cx.state());
        let encoded = self.calls.iter().zip(rest.chunks(1)).map(|((codec, _), column)| codec.encode(column));
        let (encoded, rows) =
            (encoded.collect::<Result<Vec<_>>>()?, self.columns.encode(&rest[self.calls.len()..])?);
        let numbers = state.reserve(self.sequence, changes.len())?..;
        for ((row, time), number) in changes.times(self.shape.key_count)?.into_iter().enumerate().zip(numbers)
        {
            let (mut arguments, sort_key) = (Vec::new(), ordered(sort_keys.get(row))?);
            encoded.iter().for_each(|values| put_bytes(&mut arguments, values.get(row)));
            let mut set = |time: i64, phase: u8, arguments: &[u8], columns: &[u8]| {
                let (name, mut value) = ([&[phase], sort_key, &sortable(number)].concat(), Vec::new());
                [&bounded(keys.get(row)), arguments].into_iter().for_each(|part| put_bytes(&mut value, part));
                value.extend_from_slice(columns);
                self.timers.set(state, self.timers.key(time + self.shape.delay(), &name), value, false);
            };
            match self.shape.frame {
                Frame::Rows(_) => set(time, ENTER_AND_EMIT, &arguments, rows.get(row)),
                Frame::Range(length) => {
                    set(time, ENTER, &arguments, &[]);
                    set(time, EMIT, &[], rows.get(row));
                    length.into_iter().for_each(|length| set(time + length + 1, LEAVE, &[], &[]));
                }
            }
        }
        Ok(())
    }

    fn flush(&mut self, cx: &mut dyn Context) -> Result<()> {
        while let due @ [_, ..] = &cx.take_due(&mut self.timers)?[..] {
            let mut pass = Pass { values: vec![Vec::new(); self.calls.len()], ..Pass::default() };
            due.iter().try_for_each(|timer| self.fire(timer, &mut pass, cx.state()))?;
            let mut columns = self.columns.decode(pass.emitted.iter().map(|(row, _)| *row))?;
            for call in (0..).take(self.calls.len()) {
                columns.push(self.results(call, &mut pass, cx.state())?);
            }
            pass.partitions.iter().for_each(|(key, partition)| self.store(key, partition, cx.state()));
            let changes = Changes::new(
                self.shape.output.clone(),
                columns,
                Int8Array::from_value(1, pass.emitted.len()),
            )?;
            cx.emit(changes.stamped(pass.emitted.iter().map(|(_, time)| *time)))?;
        }
        Ok(())
    }

    fn waits_for_watermark(&self) -> bool {
        self.timers.has_entries()
    }
}
