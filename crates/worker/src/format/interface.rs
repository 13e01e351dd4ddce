//! What a format does, and what it reports about records that do not match their columns.

use super::schemas::{Payload, Schemas};
use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, FieldRef};
use jobs::{Warning, WarningKind};
use sql::{Error, Result};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// The most findings between two reports.
const FINDINGS_MAX: usize = 10;

/// Encodes a row. `None` is a null key or value.
pub(crate) type Writer<'a> = Box<dyn FnMut(usize) -> Result<Option<Vec<u8>>> + 'a>;

/// The encoding of some columns as the key or the value of a record.
pub(super) trait Format {
    /// One array for each of `fields`, which are among its columns. A missing payload or field is NULL.
    fn read(&self, payloads: &[Payload<'_>], fields: &[FieldRef], cx: &Context<'_>) -> Result<Vec<ArrayRef>>;

    /// Takes all of its columns.
    fn writer(&self, columns: &[ArrayRef]) -> Result<Writer<'_>>;

    /// Whether payloads can name schemas of the registry.
    fn uses_registry(&self) -> bool {
        false
    }

    /// The type and the text of the schema that has to be registered before it writes.
    fn schema(&self) -> Result<Option<(&'static str, String)>> {
        Ok(None)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) schemas: &'a Schemas<'a>,
    pub(super) table: &'a str,
    pub(super) topic: &'a str,
    pub(super) findings: &'a RefCell<BTreeMap<String, Option<Warning>>>,
    /// Whether the columns come from a sample.
    pub(super) is_inferred: bool,
    /// Whether the kinds of JSON values decide their types too, and not a schema.
    pub(super) infers_from_values: bool,
    /// Set if wider columns would keep more of the records.
    pub(super) has_omitted: &'a Cell<bool>,
    /// Whether the query asks for all fields of the present object, and not only for some by name.
    pub(super) reads_all: bool,
    /// The `ROW` types for which it does.
    pub(super) whole_rows: &'a [DataType],
    /// Whether a bad value is NULL.
    pub(super) is_lenient: bool,
    /// Whether a missing field is an error.
    pub(super) requires_fields: bool,
}

impl Context<'_> {
    pub(super) fn report(&self, subject: &str, warning: Option<Warning>) {
        let mut findings = self.findings.borrow_mut();
        if findings.len() < FINDINGS_MAX {
            findings.insert(format!("{} {subject}", self.table), warning);
        }
    }

    pub(super) fn left_out(&self, field: &str) {
        self.has_omitted.set(true);
        let cause = format!("`{}` has fields that its columns lack, such as `{field:.100}`", self.table);
        self.warn(
            "fields",
            WarningKind::DroppedFields,
            cause,
            "They are left out; CREATE TABLE can declare them",
        );
    }

    pub(super) fn warn(&self, subject: &str, kind: WarningKind, cause: String, remedy: &str) {
        self.report(subject, Some(Warning { kind, cause, remedy: remedy.to_owned() }));
    }

    /// Fails for a value that does not fit its type, unless that makes it NULL.
    pub(super) fn misfit(&self, value: &str, expected: &str) -> Result<()> {
        if !self.is_lenient {
            return Err(misfit(value, expected));
        }
        let cause = format!(
            "`{}` has values that are no valid {expected}, and 'ignore-parse-errors' makes them NULL",
            self.table
        );
        self.warn(
            "values",
            WarningKind::DroppedFields,
            cause,
            "Declare another type, or remove the option to reject such records",
        );
        Ok(())
    }
}

pub(super) fn misfit(value: &str, expected: &str) -> Error {
    Error::new(format!(
        "{value:.60}{} is not a valid {expected}",
        if value.chars().nth(60).is_some() { "…" } else { "" }
    ))
}
