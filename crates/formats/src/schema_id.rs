//! How a record names its schema: clients write the id before the data, or the hash into a header.

use std::borrow::Cow;
use std::fmt;

/// The first byte of a payload with an id.
pub const ID_FOLLOWS: u8 = 0;
/// The first byte of a header with a hash.
const HASH_FOLLOWS: u8 = 1;

/// The header that can name the schema of a record's key.
pub const KEY_HEADER: &[u8] = b"__key_schema_id";
/// The header that can name the schema of a record's value.
pub const VALUE_HEADER: &[u8] = b"__value_schema_id";

/// How a record names its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaRef {
    /// By the id in the payload.
    Id(i32),
    /// By the hash in a header.
    Guid(Guid),
}

impl fmt::Display for SchemaRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(f, "{id}"),
            Self::Guid(guid) => write!(f, "{guid}"),
        }
    }
}

/// The hash of a content, which is the same in every registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Guid([u8; 16]);

impl Guid {
    /// Reads the usual form of a UUID.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let digits: String = text.chars().filter(|c| *c != '-').collect();
        hex::FromHex::from_hex(digits).ok().map(Self)
    }

    /// The guid of a record's header.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The form in a record's header.
    #[must_use]
    pub const fn bytes(self) -> [u8; 16] {
        self.0
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, byte) in self.0.iter().enumerate() {
            let dash = if matches!(at, 4 | 6 | 8 | 10) { "-" } else { "" };
            write!(f, "{dash}{byte:02x}")?;
        }
        Ok(())
    }
}

/// The payload with the id of its schema before the data.
#[must_use]
pub fn with_id(id: i32, data: &[u8]) -> Vec<u8> {
    [&[ID_FOLLOWS][..], &id.to_be_bytes(), data].concat()
}

/// The value of [`KEY_HEADER`] or [`VALUE_HEADER`] among the keys and values of a record's headers.
///
/// The last one counts, as for Confluent's deserializers: Kafka Streams passes on the headers of its input, and the serializer
/// of the output appends its own.
pub fn header<'a>(
    name: &[u8],
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> Option<&'a [u8]> {
    headers.filter(|(key, _)| *key == name).last()?.1
}

/// The schema of a payload, and its data. The header has priority, as for clients.
#[must_use]
pub fn split<'a>(payload: &'a [u8], header: Option<&[u8]>) -> Option<(SchemaRef, Cow<'a, [u8]>)> {
    if let Some([HASH_FOLLOWS, rest @ ..]) = header
        && let Some((guid, indexes)) = rest.split_first_chunk::<16>()
    {
        // The indexes of Protobuf messages follow the hash, and the id otherwise.
        let data = if indexes.is_empty() { payload.into() } else { [indexes, payload].concat().into() };
        return Some((SchemaRef::Guid(Guid::from_bytes(*guid)), data));
    }
    match payload {
        [ID_FOLLOWS, a, b, c, d, data @ ..] => {
            Some((SchemaRef::Id(i32::from_be_bytes([*a, *b, *c, *d])), data.into()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_header_names_the_schema() {
        let headers = [
            (VALUE_HEADER, Some(&b"input"[..])),
            (VALUE_HEADER, Some(b"output")),
            (KEY_HEADER, Some(b"key")),
            (KEY_HEADER, None),
        ];
        assert_eq!(header(VALUE_HEADER, headers.into_iter()), Some(&b"output"[..]));
        assert_eq!(header(KEY_HEADER, headers.into_iter()), None);
    }

    #[test]
    fn the_header_has_priority_over_the_payload() {
        let payload = b"\0\0\0\0\x07data";
        assert_eq!(split(payload, None), Some((SchemaRef::Id(7), b"data"[..].into())));
        let hash = [&[1][..], &[9; 16], &[2, 0]].concat();
        let found =
            Some((SchemaRef::Guid(Guid::from_bytes([9; 16])), [&[2, 0], &payload[..]].concat().into()));
        assert_eq!(split(payload, Some(&hash)), found);
        assert_eq!(split(b"\0\0\0", None), None);
        assert_eq!(split(b"text", Some(b"\x01short")), None);
    }
}
