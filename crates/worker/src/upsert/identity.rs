//! Decodes the primary keys and the record keys of writes, so that their spelling does not matter.

use super::stored::Write;
use crate::format::{Decoder, Payload, Schemas};
use crate::record::Record;
use arrow::array::ArrayRef;
use arrow::datatypes::Schema;
use dataflow::encoding::{bounded, identities};
use formats::json_text::JsonText;
use sql::{Result, Table};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The first byte of an [`Id`]: the values of the primary key, or a record key that does not have them.
const DECODED: u8 = 0;
const OPAQUE: u8 = 1;

pub(super) type Id = Vec<u8>;

/// What a write names.
pub(super) struct Names {
    /// The primary key of its new row. `None` without a row, or without a primary key.
    pub(super) row: Option<Result<Id>>,
    /// That of the row before a change event.
    pub(super) before: Option<Id>,
    pub(super) record_key: Option<Id>,
}

pub(super) struct Identifier {
    /// It has the columns of the primary key.
    pub(super) decoder: Decoder,
    pub(super) has_primary_key: bool,
    has_events: bool,
}

pub(super) fn is_opaque(id: &[u8]) -> bool {
    id.first() == Some(&OPAQUE)
}

impl Identifier {
    pub(super) fn new(table: &Table) -> Result<Self> {
        let schema = Schema::new(table.fields()).project(&table.positions(&table.key))?;
        Ok(Self {
            decoder: Decoder::new(&Arc::new(schema), table, false)?,
            has_primary_key: !table.key.is_empty(),
            has_events: table.envelope().is_some(),
        })
    }

    /// Whether a record has a key that is not its primary key.
    pub(super) fn has_other_key(&self, record: &Record, names: &Names, schemas: &Schemas<'_>) -> bool {
        let (Some(Ok(row)), Some(key)) = (&names.row, &names.record_key) else { return false };
        let unwrapped = Record { key: Some(key[1..].to_vec().into()), headers: Vec::new(), ..record.clone() };
        let decode = || identities(&self.decoder.keys(&[unwrapped], schemas).ok()?, 1).ok()?.pop();
        row != key && (!self.has_events || decode().as_deref() != Some(&row[1..]))
    }

    pub(super) fn names(&self, writes: &[Write], schemas: &Schemas<'_>) -> Vec<Names> {
        if !self.has_primary_key {
            let names = |write: &Write| Names {
                row: None,
                before: None,
                record_key: write.record.key.as_deref().map(|key| [&[DECODED], &*bounded(key)].concat()),
            };
            return writes.iter().map(names).collect();
        }
        let of_rows =
            |records: &[Record]| Ok(self.decoder.changes(records, schemas)?.rows.columns().to_vec());
        let rows =
            decoded(writes, |write| write.record.value.is_some().then(|| write.record.clone()), of_rows);
        let before = |write: &Write| {
            Some(Record { value: Some(write.event.as_ref()?.before.clone()?.into()), ..write.record.clone() })
        };
        let keys = decoded(
            writes,
            |write| (write.record.key.is_some() && !self.has_events).then(|| write.record.clone()),
            |records| self.decoder.keys(records, schemas),
        );
        let all = writes.iter().zip(rows).zip(decoded(writes, before, of_rows)).zip(keys);
        all.map(|(((write, row), before), key)| Names {
            row,
            before: before.and_then(Result::ok),
            record_key: key.and_then(Result::ok).or_else(|| opaque(&write.record, schemas)),
        })
        .collect()
    }
}

/// The id of the record that each write has, if any. Records are decoded one by one only if their batch fails.
fn decoded(
    writes: &[Write],
    record: impl Fn(&Write) -> Option<Record>,
    decode: impl Fn(&[Record]) -> Result<Vec<ArrayRef>>,
) -> Vec<Option<Result<Id>>> {
    let (places, records): (Vec<_>, Vec<_>) =
        writes.iter().enumerate().filter_map(|(at, write)| Some((at, record(write)?))).unzip();
    let ids = |records: &[Record]| Result::<Vec<Id>>::Ok(identities(&decode(records)?, records.len())?);
    let (mut together, mut all) = (ids(&records).unwrap_or_default().into_iter(), vec![None; writes.len()]);
    for (at, one) in places.into_iter().zip(records.chunks(1)) {
        let id = together.next().map_or_else(|| ids(one).map(|mut only| only.remove(0)), Ok);
        all[at] = Some(id.map(|id| [&[DECODED], &*bounded(&id)].concat()));
    }
    all
}

/// A record's key without the order, the spaces and the escapes of its JSON, and without its schema.
pub(super) fn opaque(record: &Record, schemas: &Schemas<'_>) -> Option<Id> {
    let (bytes, json) = (record.key.as_deref()?, schemas.json(Payload::key(record)).ok());
    let canonical = json.as_deref().and_then(|json| canonical(JsonText::parse(json).ok()?, 0));
    Some([&[OPAQUE], &*bounded(canonical.as_ref().map_or(bytes, String::as_bytes))].concat())
}

fn canonical(value: JsonText<'_>, depth: usize) -> Option<String> {
    let Some(members) = value.members().filter(|_| depth < 8) else {
        return Some(
            value.string().map_or_else(|| value.raw().to_owned(), |text| serde_json::json!(text).to_string()),
        );
    };
    let members: BTreeMap<_, _> =
        members.map(|(name, value)| Some((name.string()?, value))).collect::<Option<_>>()?;
    if members.keys().eq(["payload", "schema"]) {
        return canonical(members["payload"], depth + 1);
    }
    let members = members
        .into_iter()
        .map(|(name, value)| Some(format!("{}:{}", serde_json::json!(name), canonical(value, depth + 1)?)));
    Some(format!("{{{}}}", members.collect::<Option<Vec<_>>>()?.join(",")))
}
