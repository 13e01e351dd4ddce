//! Compares keywords with a number: what the reader limits more than the writer is a difference.

use super::rules::{Number, Text};

/// Gets a keyword and the name of the change.
pub(super) type Change<'c> = &'c mut dyn FnMut(&'static str, &'static str);

/// A limit that was added or lowered; `names` are those of the two changes.
pub(super) fn most<T: PartialOrd>(
    keyword: &'static str,
    (old, new): (Option<T>, Option<T>),
    names: [&'static str; 2],
    change: Change<'_>,
) {
    match (old, new) {
        (None, Some(_)) => change(keyword, names[0]),
        (Some(old), Some(new)) if new < old => change(keyword, names[1]),
        _ => {}
    }
}

/// A limit that was added or raised.
pub(super) fn least<T: PartialOrd>(
    keyword: &'static str,
    (old, new): (Option<T>, Option<T>),
    names: [&'static str; 2],
    change: Change<'_>,
) {
    match (old, new) {
        (None, Some(_)) => change(keyword, names[0]),
        (Some(old), Some(new)) if new > old => change(keyword, names[1]),
        _ => {}
    }
}

pub(super) fn text(old: &Text, new: &Text, change: Change<'_>) {
    let names = ["MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"];
    most("maxLength", (old.max_length, new.max_length), names, change);
    let names = ["MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"];
    least("minLength", (old.min_length, new.min_length), names, change);
    match (&old.pattern, &new.pattern) {
        (None, Some(_)) => change("pattern", "PATTERN_ADDED"),
        (Some(old), Some(new)) if old.source() != new.source() => change("pattern", "PATTERN_CHANGED"),
        _ => {}
    }
}

/// The limits of draft 4 that exclude the number itself are not compared, as in Confluent's registry.
pub(super) fn number(old: &Number, new: &Number, change: Change<'_>) {
    most("maximum", (old.maximum, new.maximum), ["MAXIMUM_ADDED", "MAXIMUM_DECREASED"], change);
    least("minimum", (old.minimum, new.minimum), ["MINIMUM_ADDED", "MINIMUM_INCREASED"], change);
    let names = ["EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED"];
    most("exclusiveMaximum", (old.exclusive_maximum, new.exclusive_maximum), names, change);
    let names = ["EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"];
    least("exclusiveMinimum", (old.exclusive_minimum, new.exclusive_minimum), names, change);
    match (old.multiple_of, new.multiple_of) {
        (None, Some(_)) => change("multipleOf", "MULTIPLE_OF_ADDED"),
        (Some(old), Some(new)) if !old.is_multiple_of(new) => {
            let expanded = new.is_multiple_of(old);
            change("multipleOf", if expanded { "MULTIPLE_OF_EXPANDED" } else { "MULTIPLE_OF_CHANGED" });
        }
        _ => {}
    }
}
