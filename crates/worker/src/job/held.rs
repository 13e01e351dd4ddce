//! The rows that a target has not accepted. They are in the job's state, and a newer row with the same key removes them,
//! so that neither a retry nor a redrive overwrites it (G22).

use super::checkpoint::{DEFERRED, REJECTED};
use crate::record::BATCH_BYTES;
use base::planted;
use bytes::Bytes;
use dataflow::encoding::{Reader, bounded, put_bytes, put_int};
use dataflow::{Space, State};
use sql::Result;
use worker_base::sink::Message;

const BATCH_ROWS: usize = 5_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// The job retries it.
    Deferred,
    /// It waits for a redrive.
    Rejected,
}

#[derive(Clone)]
pub(super) struct HeldRow {
    pub(super) message: Message,
    pub(super) cause: String,
    pub(super) since_ms: i64,
}

pub(super) struct Held {
    /// By class.
    pub(super) counts: [u64; 2],
    pub(super) has_key: bool,
}

pub(super) fn put_message(out: &mut Vec<u8>, Message { id, key, value, .. }: &Message) {
    put_int(out, value.is_some());
    [id.as_bytes(), key, value.as_deref().unwrap_or_default()]
        .into_iter()
        .for_each(|part| put_bytes(out, part));
}

pub(super) fn read_message(reader: &mut Reader<'_>, version: i64) -> Result<Message> {
    let has_value = reader.int::<u8>()? == 1;
    let (id, key, value) =
        (String::from_utf8_lossy(reader.bytes()?).into_owned(), reader.bytes()?, reader.bytes()?);
    Ok(Message {
        id,
        key: Bytes::copy_from_slice(key),
        value: has_value.then(|| Bytes::copy_from_slice(value)),
        version,
        is_retry: false,
    })
}

impl Class {
    const fn space(self) -> Space {
        match self {
            Self::Deferred => DEFERRED,
            Self::Rejected => REJECTED,
        }
    }
}

impl Held {
    pub(super) const fn count(&self, class: Class) -> u64 {
        self.counts[class as usize]
    }

    /// The length comes first, so that numbers are in their order: parents usually precede their children.
    fn key(&self, class: Class, Message { id, key, version, .. }: &Message) -> Vec<u8> {
        let (version, name) = if self.has_key { (0, &**key) } else { (*version, id.as_bytes()) };
        class.space().key(&[&version.to_be_bytes(), &(name.len() as u64).to_be_bytes(), &bounded(name)])
    }

    /// The place after a row.
    pub(super) fn after(&self, class: Class, message: &Message) -> Vec<u8> {
        [self.key(class, message), vec![0]].concat()
    }

    /// Removes the row with the key of a message.
    pub(super) fn remove(&mut self, message: &Message, state: &mut State) -> Result<()> {
        for class in [Class::Deferred, Class::Rejected] {
            if self.count(class) > 0
                && (message.is_retry || !planted!(G22))
                && state.get(&self.key(class, message))?.is_some()
            {
                state.delete(self.key(class, message));
                self.counts[class as usize] -= 1;
            }
        }
        Ok(())
    }

    pub(super) fn put(
        &mut self,
        class: Class,
        HeldRow { message, cause, since_ms }: &HeldRow,
        state: &mut State,
    ) -> Result<()> {
        self.remove(message, state)?;
        let mut value = Vec::new();
        [*since_ms, message.version].into_iter().for_each(|number| put_int(&mut value, number));
        put_bytes(&mut value, cause.as_bytes());
        put_message(&mut value, message);
        state.put(self.key(class, message), value);
        self.counts[class as usize] += 1;
        Ok(())
    }

    /// The rows of a class from a place on.
    pub(super) fn rows<'a>(
        &self,
        class: Class,
        from: &[u8],
        state: &'a State,
    ) -> impl Iterator<Item = Result<HeldRow>> + use<'a> {
        let entries = (self.count(class) > 0).then(|| state.prefixed_from(&class.space().key(&[]), from));
        entries.into_iter().flatten().map(|entry| {
            let (_, value) = entry?;
            let mut reader = Reader(&value);
            let (since_ms, version, cause) =
                (reader.int()?, reader.int()?, String::from_utf8_lossy(reader.bytes()?).into_owned());
            Ok(HeldRow {
                message: Message { is_retry: true, ..read_message(&mut reader, version)? },
                cause,
                since_ms,
            })
        })
    }

    /// The first of those.
    pub(super) fn batch(
        &self,
        class: Class,
        from: &[u8],
        count: usize,
        state: &State,
    ) -> Result<Vec<HeldRow>> {
        let (mut all, mut rows, mut bytes) =
            (self.rows(class, from, state).take(count.min(BATCH_ROWS)), Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some(row) = all.next().transpose()?
        {
            bytes += row.message.value.as_ref().map_or(0, Bytes::len);
            rows.push(row);
        }
        Ok(rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_row_removes_the_one_with_its_key() {
        let (mut held, mut state) = (Held { counts: [0; 2], has_key: true }, State::default());
        let message = |key: &'static str, version| Message { key: key.into(), version, ..Message::default() };
        for (class, key, version) in [
            (Class::Rejected, "a", 1),
            (Class::Rejected, "b", 1),
            (Class::Deferred, "c", 1),
            (Class::Rejected, "c", 2),
        ] {
            held.put(
                class,
                &HeldRow { message: message(key, version), cause: String::new(), since_ms: 0 },
                &mut state,
            )
            .unwrap();
        }
        held.remove(&message("a", 3), &mut state).unwrap();
        let left = held
            .batch(Class::Rejected, &[], 9, &state)
            .unwrap()
            .into_iter()
            .map(|row| (row.message.key, row.message.version));
        assert_eq!((held.counts, Vec::from_iter(left)), ([0, 2], vec![("b".into(), 1), ("c".into(), 2)]));
    }

    #[test]
    fn its_planted_bug_is_caught() {
        base::plant::assert_caught(base::plant::Bug::G22, a_newer_row_removes_the_one_with_its_key);
    }
}
