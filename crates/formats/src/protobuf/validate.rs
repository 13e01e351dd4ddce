//! Checks a record without building it. Runs for every record of topics with checked schemas: no allocation, one pass.

use super::layout::{Form, Layout, MessageType, Rule};
use super::wire::{self, Fault};

/// Whether `data` is a message of type `id`. Fields that the schema does not have are allowed.
pub(super) fn validate(layout: &Layout, id: u32, mut data: &[u8]) -> Result<(), Fault> {
    message(layout, id, &mut data, None, 0)
}

/// Reads fields to the end of `data`, or to that of the group `group`.
fn message(
    layout: &Layout,
    id: u32,
    data: &mut &[u8],
    group: Option<u32>,
    depth: usize,
) -> Result<(), Fault> {
    wire::check_depth(depth)?;
    let message = layout.message(id);
    let mut seen = Seen::new(message.required);
    while !data.is_empty() {
        let (number, form) = wire::tag(data)?;
        if form == wire::GROUP_END {
            wire::end(group, number)?;
            return seen.complete(message);
        }
        let Some(rule) = message.rule(number) else {
            wire::skip(data, number, form, depth)?;
            continue;
        };
        if let Err(fault) = field(layout, rule, form, data, depth) {
            return Err(fault.within(&message.fields[rule.field as usize].name));
        }
        if rule.required != 0 {
            seen.mark(rule.required);
        }
    }
    if group.is_some() { Err(Fault::new("the group has no end")) } else { seen.complete(message) }
}

#[inline]
fn field(layout: &Layout, rule: &Rule, form: u8, data: &mut &[u8], depth: usize) -> Result<(), Fault> {
    match (rule.form, form) {
        (Form::Varint, wire::VARINT) => wire::varint(data).map(drop),
        (Form::Text, wire::LENGTH) => {
            let bytes = wire::bytes(data)?;
            if is_ascii(bytes) { Ok(()) } else { text(bytes).map(drop) }
        }
        (Form::Bytes, wire::LENGTH) => wire::bytes(data).map(drop),
        (Form::Message, wire::LENGTH) => {
            message(layout, rule.target, &mut wire::bytes(data)?, None, depth + 1)
        }
        (Form::Message, wire::GROUP) => message(layout, rule.target, data, Some(rule.number), depth + 1),
        (Form::Fixed32, wire::FIXED32) => wire::take(data, 4).map(drop),
        (Form::Fixed64, wire::FIXED64) => wire::take(data, 8).map(drop),
        (Form::Any, _) => wire::skip(data, rule.number, form, depth),
        (Form::Varint | Form::Fixed32 | Form::Fixed64, wire::LENGTH) if rule.many => {
            packed(rule.form, wire::bytes(data)?)
        }
        _ => Err(mismatch(rule.form, form)),
    }
}

/// Several numbers in a row.
fn packed(form: Form, mut data: &[u8]) -> Result<(), Fault> {
    let size = match form {
        Form::Fixed32 => 4,
        Form::Fixed64 => 8,
        Form::Varint | Form::Text | Form::Bytes | Form::Message | Form::Any => {
            while !data.is_empty() {
                wire::varint(&mut data)?;
            }
            return Ok(());
        }
    };
    if data.len().is_multiple_of(size) {
        Ok(())
    } else {
        Err(Fault::new("the packed numbers have a part too many"))
    }
}

pub(super) fn text(bytes: &[u8]) -> Result<&str, Fault> {
    std::str::from_utf8(bytes).map_err(|_| Fault::new("the text is not UTF-8"))
}

/// Most texts are short and ASCII, which eight bytes at a time are checked for.
#[inline]
fn is_ascii(bytes: &[u8]) -> bool {
    let (words, rest) = bytes.as_chunks::<8>();
    let words = words.iter().fold(0, |all, word| all | u64::from_le_bytes(*word));
    let rest = rest.iter().fold(0, |all, byte| all | byte);
    words & 0x8080_8080_8080_8080 == 0 && rest < 0x80
}

#[cold]
pub(super) fn mismatch(wanted: Form, found: u8) -> Fault {
    let wanted = match wanted {
        Form::Varint => "a number of variable length",
        Form::Fixed32 => "a number of 4 bytes",
        Form::Fixed64 => "a number of 8 bytes",
        Form::Text => "a text",
        Form::Bytes => "bytes",
        Form::Message | Form::Any => "a message",
    };
    let found = match found {
        wire::VARINT => "a number of variable length",
        wire::FIXED32 => "a number of 4 bytes",
        wire::FIXED64 => "a number of 8 bytes",
        wire::LENGTH => "bytes with a length",
        _ => "a group",
    };
    Fault::new(format!("expected {wanted}, found {found}"))
}

/// Which required fields a message has. Messages with more than 64 of them are rare.
struct Seen {
    first: u64,
    more: Vec<u64>,
    required: u32,
}

impl Seen {
    #[inline]
    fn new(required: u32) -> Self {
        let more = if required > 64 { vec![0; required.div_ceil(64) as usize - 1] } else { Vec::new() };
        Self { first: 0, more, required }
    }

    /// Notes the field at `place` among the required ones, from 1.
    fn mark(&mut self, place: u32) {
        match place {
            1..=64 => self.first |= 1 << (place - 1),
            _ => self.more[(place - 65) as usize / 64] |= 1 << ((place - 65) % 64),
        }
    }

    #[inline]
    fn complete(&self, message: &MessageType) -> Result<(), Fault> {
        if self.required == 0 { Ok(()) } else { self.count(message) }
    }

    fn count(&self, message: &MessageType) -> Result<(), Fault> {
        let count = self.first.count_ones() + self.more.iter().map(|word| word.count_ones()).sum::<u32>();
        if count == self.required { Ok(()) } else { Err(self.missing(message)) }
    }

    #[cold]
    fn missing(&self, message: &MessageType) -> Fault {
        let seen = |place: u32| match place {
            0 => true,
            1..=64 => self.first >> (place - 1) & 1 == 1,
            _ => self.more[(place - 65) as usize / 64] >> ((place - 65) % 64) & 1 == 1,
        };
        let rule = message.rules.iter().find(|rule| !seen(rule.required));
        let name = rule.map_or("", |rule| message.fields[rule.field as usize].name.as_str());
        Fault::new(format!("the required field `{name}` is missing"))
    }
}
