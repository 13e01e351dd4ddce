//! A partial or complete match. It keeps no rows, only one register for each value that the query navigates to.

use crate::encoding::{Reader, put_bytes, put_int};
use crate::operators::accumulator::Accumulator;
use datafusion_common::Result;
use std::collections::VecDeque;
use std::rc::Rc;

#[derive(Clone, Default)]
pub(super) struct Register {
    /// The rows that it has seen.
    pub(super) rows: usize,
    /// For `FIRST` its value, and for `LAST` the values up to its offset, the latest first.
    pub(super) values: VecDeque<Rc<[u8]>>,
    pub(super) accumulator: Accumulator,
}

#[derive(Clone, Default)]
pub(super) struct Run {
    /// The sequence number of its first row.
    pub(super) start: i64,
    pub(super) start_time: i64,
    /// The variable of its last row, and the number of rows that this has.
    pub(super) variable: usize,
    pub(super) count: u32,
    /// Once it is emitted, the runs that start before this sequence number are discarded.
    pub(super) skip_to: i64,
    pub(super) registers: Vec<Register>,
    /// If it is complete, the time and the columns of its last row.
    pub(super) last: Option<(i64, Rc<[u8]>)>,
}

impl Run {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        [self.start, self.start_time, self.skip_to, self.count.into()]
            .into_iter()
            .for_each(|number| put_int(out, number));
        put_int(out, self.variable as u64);
        for Register { rows, values, accumulator } in &self.registers {
            [*rows, values.len()].into_iter().for_each(|count| put_int(out, count as u64));
            values.iter().for_each(|value| put_bytes(out, value));
            accumulator.write(out);
        }
        put_int(out, self.last.is_some());
        if let Some((time, columns)) = &self.last {
            put_int(out, *time);
            put_bytes(out, columns);
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>, registers: usize) -> Result<Self> {
        let register = |reader: &mut Reader<'_>| {
            let rows = reader.int()?;
            let values =
                (0..reader.int::<usize>()?).map(|_| reader.bytes().map(Rc::from)).collect::<Result<_>>()?;
            Ok(Register { rows, values, accumulator: Accumulator::read(reader)? })
        };
        Ok(Self {
            start: reader.int()?,
            start_time: reader.int()?,
            skip_to: reader.int()?,
            count: reader.int()?,
            variable: reader.int()?,
            registers: (0..registers).map(|_| register(reader)).collect::<Result<_>>()?,
            last: if reader.int::<u8>()? == 1 { Some((reader.int()?, reader.bytes()?.into())) } else { None },
        })
    }
}
