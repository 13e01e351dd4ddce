//! The time zone of the statement that is being planned.
//!
//! Any typing rule may insert a cast that depends on it, also inside DataFusion's callbacks, so it is scoped to the
//! thread. A kernel captures it when it is planned, and never reads it while it runs.

use arrow::datatypes::DataType;
use chrono::{NaiveDateTime, TimeDelta};
use dataflow::Zone;
use std::cell::Cell;

thread_local! {
    static CURRENT: Cell<Zone> = const { Cell::new(Zone::UTC) };
}

/// Plans in a zone.
pub fn within<T>(zone: Zone, plan: impl FnOnce() -> T) -> T {
    let outer = CURRENT.replace(zone);
    let planned = plan();
    CURRENT.set(outer);
    planned
}

/// The zone of the innermost [`within`], or UTC.
#[must_use]
pub fn current() -> Zone {
    CURRENT.get()
}

/// The zone in which values of a type are read. Only `TIMESTAMP_LTZ` is shifted.
pub(crate) fn of(data_type: &DataType) -> Zone {
    if crate::types::has_instant(data_type) { current() } else { Zone::UTC }
}

/// The name of a call that depends on a zone. Stored plans have no suffix for UTC.
pub(crate) fn label(name: &str, zone: Zone) -> String {
    if zone == Zone::UTC { name.to_owned() } else { format!("{name} IN {zone}") }
}

pub(crate) fn to_local(zone: Zone, instant: NaiveDateTime) -> Option<NaiveDateTime> {
    shift(zone, instant, Zone::to_local)
}

/// `java.time` takes the first instant of a local time that repeats.
pub(crate) fn to_first_instant(zone: Zone, local: NaiveDateTime) -> Option<NaiveDateTime> {
    shift(zone, local, |zone, millis| zone.to_instants(millis)[0])
}

/// Java's `SimpleDateFormat` takes the last one.
pub(crate) fn to_last_instant(zone: Zone, local: NaiveDateTime) -> Option<NaiveDateTime> {
    shift(zone, local, |zone, millis| zone.to_instants(millis)[1])
}

fn shift(zone: Zone, time: NaiveDateTime, convert: fn(Zone, i64) -> i64) -> Option<NaiveDateTime> {
    if zone == Zone::UTC {
        return Some(time);
    }
    let millis = time.and_utc().timestamp_millis();
    time.checked_add_signed(TimeDelta::milliseconds(convert(zone, millis) - millis))
}
