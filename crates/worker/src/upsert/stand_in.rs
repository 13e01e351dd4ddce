//! A row whose update is rejected stays in the result. It stands in for that update until a later change replaces it.

use super::stored::{decode, encode};
use crate::record::Record;
use dataflow::encoding::{Reader, digest, put_int};
use dataflow::{Space, State};
use sql::Result;

const STAND_INS: Space = Space::of_caller(0, 6);

fn key(source: usize, Record { partition, offset, value, .. }: &Record) -> Vec<u8> {
    STAND_INS.key(&[
        &(source as u64).to_be_bytes(),
        &partition.to_be_bytes(),
        &offset.to_be_bytes(),
        &digest(value.as_deref().unwrap_or_default()),
    ])
}

pub(crate) fn keep(source: usize, row: &Record, rejected: &Record, state: &mut State) {
    let mut value = Vec::new();
    put_int(&mut value, row.partition);
    value.extend(encode(row));
    state.put(key(source, rejected), value);
}

/// The retraction of the row that has stood in for a rejected record.
pub(crate) fn take(source: usize, retraction: &Record, state: &mut State) -> Result<Option<Record>> {
    let Some(value) = state.get(&key(source, retraction))? else { return Ok(None) };
    state.delete(key(source, retraction));
    let mut reader = Reader(&value);
    Ok(Some(Record {
        deleted: retraction.deleted,
        fills_key: retraction.fills_key,
        ..decode(reader.int()?, reader.0)?
    }))
}
