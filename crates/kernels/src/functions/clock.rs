//! `PROCTIME()`, the only function that reads the clock.

use super::Rule;
use super::call::{Call, Typed};
use crate::types;
use arrow::array::Int64Array;
use arrow::compute::cast;
use arrow::datatypes::TimeUnit;
use datafusion_expr::lit;
use std::time::{SystemTime, UNIX_EPOCH};

/// The function that returns the processing time.
pub const PROCTIME: &str = "PROCTIME";

pub(super) const RULES: &[(&str, Rule)] = &[("PROCTIME,CURRENT_ROW_TIMESTAMP", |_, arguments| {
    let data_type = types::timestamp(TimeUnit::Millisecond, true);
    let call = Call::new(PROCTIME, data_type.clone(), |arrays| {
        #[expect(clippy::disallowed_methods, reason = "the time is the result")]
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let times = Int64Array::from_value(now.try_into().unwrap_or(i64::MAX), arrays[0].len());
        Ok(cast(&times, &types::timestamp(TimeUnit::Millisecond, true))?)
    });
    // The argument tells the kernel the number of rows.
    Ok(arguments.is_empty().then(|| Typed { expr: call.infallible().expr(vec![lit(true)]), data_type }))
})];
