//! The types of Avro and Protobuf records as rows of a table.
//!
//! A row is plain JSON: unions are not wrapped, bytes are base64, times are text, and 64-bit numbers may be in quotes.

/// The most fields of a row type, nested ones included. Types that use others several times multiply.
pub(crate) const FIELDS_MAX: usize = 10_000;
/// The deepest row type.
pub(crate) const NESTING_MAX: usize = 20;

/// The type of a row or of one of its values, any of which may be null.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowType {
    /// True or false.
    Boolean,
    /// A 32-bit integer.
    Int,
    /// A 64-bit integer.
    Long,
    /// A 32-bit floating-point number.
    Float,
    /// A 64-bit floating-point number.
    Double,
    /// An exact number.
    Decimal {
        /// Its digits, at most 38.
        precision: u8,
        /// Those after the point.
        scale: u8,
    },
    /// Text. It also stands for the JSON of what has no other type: a recursive type, or a union of several types.
    Text,
    /// Bytes.
    Bytes,
    /// A day.
    Date,
    /// A time with milliseconds or microseconds.
    Timestamp {
        /// Whether it has microseconds.
        is_micros: bool,
        /// Whether it is a point in time, and not a local time.
        is_instant: bool,
    },
    /// A list.
    Array(Box<Self>),
    /// Values by text.
    Map(Box<Self>),
    /// Named fields.
    Row(Vec<(String, Self)>),
}

/// Keeps the row type of a schema finite.
pub(crate) struct Budget<Id> {
    enclosing: Vec<Id>,
    fields: usize,
}

impl<Id: PartialEq> Budget<Id> {
    pub(crate) const fn new() -> Self {
        Self { enclosing: Vec::new(), fields: 0 }
    }

    /// The type of a record or message with so many fields, or text if it is recursive or exceeds a limit.
    pub(crate) fn row(
        &mut self,
        id: Id,
        count: usize,
        fields: impl FnOnce(&mut Self) -> Vec<(String, RowType)>,
    ) -> RowType {
        let is_nested = !self.enclosing.is_empty();
        self.fields += count;
        if self.enclosing.contains(&id)
            || self.enclosing.len() >= NESTING_MAX
            || (is_nested && self.fields > FIELDS_MAX)
        {
            return RowType::Text;
        }
        self.enclosing.push(id);
        let fields = fields(self);
        self.enclosing.pop();
        RowType::Row(fields)
    }
}
