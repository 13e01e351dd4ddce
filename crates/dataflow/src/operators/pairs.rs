//! What all joins have in common: their inputs, their condition, and rows of their output.

use crate::changes::Changes;
use crate::encoding::{Codec, Encoded};
use crate::operator::Context;
use arrow::array::{Array as _, ArrayRef, Int8Array};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion_common::Result;
use datafusion_physical_expr::PhysicalExprRef;
use std::sync::Arc;

/// Which rows a join has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// The pairs that match.
    Inner,
    /// Also left rows without a match.
    Left,
    /// Also right rows without a match.
    Right,
    /// Both.
    Full,
    /// The left rows with a match.
    Semi,
    /// The left rows without a match.
    Anti,
}

impl JoinKind {
    pub(crate) const fn has_pairs(self) -> bool {
        !matches!(self, Self::Semi | Self::Anti)
    }

    /// Whether a row of the left or the right input is in the output by itself.
    #[must_use]
    pub const fn has_single(self, side: usize, is_matched: bool) -> bool {
        match self {
            Self::Inner => false,
            Self::Left | Self::Anti => side == 0 && !is_matched,
            Self::Right => side == 1 && !is_matched,
            Self::Full => !is_matched,
            Self::Semi => side == 0 && is_matched,
        }
    }
}

/// The description of a join. Each input has the keys and then its columns. The output has the columns of both, or the left
/// ones for a semi or anti join.
pub struct JoinShape {
    /// Which rows it has.
    pub kind: JoinKind,
    /// The number of keys. Rows match only if these are equal and not NULL.
    pub key_count: usize,
    /// Those of the left and the right input.
    pub inputs: [SchemaRef; 2],
    /// A further condition on the columns of both.
    pub condition: Option<PhysicalExprRef>,
}

/// A left and a right row, either of which may be missing, and the sign of their change.
pub(crate) type Pair<'a> = ([Option<&'a [u8]>; 2], i8);

pub(crate) struct Pairs {
    pub(crate) kind: JoinKind,
    pub(crate) key_count: usize,
    keys: Codec,
    columns: [Codec; 2],
    /// The left columns, and those of both.
    schemas: [SchemaRef; 2],
    condition: Option<PhysicalExprRef>,
}

/// A batch of one input.
pub(crate) struct Side {
    keys: Encoded,
    /// Which rows have no NULL in their keys.
    valid: Option<NullBuffer>,
    pub(crate) rows: Encoded,
}

impl Side {
    /// `None` if the row can have no match.
    pub(crate) fn key(&self, row: usize) -> Option<&[u8]> {
        self.valid.as_ref().is_none_or(|valid| valid.is_valid(row)).then(|| self.keys.get(row))
    }
}

impl Pairs {
    pub(crate) fn new(JoinShape { kind, key_count, inputs, condition }: JoinShape) -> Result<Self> {
        let [left, right] = [0, 1].map(|side| &inputs[side].fields()[key_count..]);
        Ok(Self {
            kind,
            key_count,
            keys: Codec::new(&inputs[0].fields()[..key_count])?,
            columns: [Codec::new(left)?, Codec::new(right)?],
            schemas: [left.to_vec(), [left, right].concat()].map(|fields| Arc::new(Schema::new(fields))),
            condition,
        })
    }

    pub(crate) fn encode(&self, side: usize, changes: &Changes) -> Result<Side> {
        let (keys, columns) = changes.rows.columns().split_at(self.key_count);
        let valid = keys
            .iter()
            .fold(None, |valid, key| NullBuffer::union(valid.as_ref(), key.logical_nulls().as_ref()));
        Ok(Side { keys: self.keys.encode(keys)?, valid, rows: self.columns[side].encode(columns)? })
    }

    /// Whether each pair meets the condition.
    pub(crate) fn test(&self, pairs: &[Pair<'_>], cx: &mut dyn Context) -> Result<Vec<bool>> {
        let Some(condition) = &self.condition else { return Ok(vec![true; pairs.len()]) };
        Ok(cx.test(condition, &self.decode(pairs, 2)?)?.iter().map(|holds| holds == Some(true)).collect())
    }

    pub(crate) fn output(&self, pairs: &[Pair<'_>]) -> Result<Changes> {
        self.decode(pairs, if self.kind.has_pairs() { 2 } else { 1 })
    }

    /// A column of some encoded rows of an input.
    pub(crate) fn column<'a>(
        &self,
        side: usize,
        column: usize,
        rows: impl Iterator<Item = &'a [u8]>,
    ) -> Result<ArrayRef> {
        Ok(self.columns[side].decode(rows)?.swap_remove(column))
    }

    /// The position of an input's column in the output, if that has it.
    pub(crate) fn position(&self, side: usize, column: usize) -> Option<usize> {
        (side == 0 || self.kind.has_pairs()).then(|| side * self.schemas[0].fields().len() + column)
    }

    fn decode(&self, pairs: &[Pair<'_>], sides: usize) -> Result<Changes> {
        let mut columns = Vec::new();
        for (side, codec) in self.columns.iter().enumerate().take(sides) {
            columns.extend(codec.decode(pairs.iter().map(|(rows, _)| rows[side].unwrap_or(&codec.nulls)))?);
        }
        let signs = Int8Array::from_iter_values(pairs.iter().map(|(_, sign)| *sign));
        Changes::new(self.schemas[sides - 1].clone(), columns, signs)
    }
}

/// The row of one side, with that of the other if there is one.
pub(crate) const fn pair<'a>(side: usize, own: &'a [u8], other: Option<&'a [u8]>, sign: i8) -> Pair<'a> {
    (if side == 0 { [Some(own), other] } else { [other, Some(own)] }, sign)
}
