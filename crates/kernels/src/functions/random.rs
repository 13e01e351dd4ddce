//! Random values.
//!
//! Each call has `PROCTIME()` as its first argument, so that it is not folded and the planner finds it.

use super::call::{Call, Typed, arguments_of, unify};
use super::cast::in_zone;
use super::compare::comparable;
use super::rows::{Double, Int, Text, each_row};
use super::{Rule, apply, clock::PROCTIME};
use crate::{Error, Result, zone};
use arrow::array::AsArray as _;
use arrow::compute::kernels::{cmp, zip::zip};
use arrow::compute::{and_kleene, is_null, nullif};
use arrow::datatypes::{DataType, Int32Type};
use datafusion_common::tree_node::TreeNode as _;
use std::sync::Arc;

/// The functions that draw a value for each call and row.
pub const NAMES: [&str; 3] = ["RAND", "RAND_INTEGER", "UUID"];
/// Returns its first argument. The second one keeps DataFusion from merging aggregates of different draws.
pub const NUMBERED: &str = "NUMBERED DRAW";

pub(super) const RULES: &[(&str, Rule)] = &[
    ("RAND,RAND_INTEGER,UUID", draw),
    (NUMBERED, |name, arguments| {
        let call = Call::new(name, arguments[0].data_type.clone(), |arrays| Ok(arrays[0].clone()));
        call.infallible().apply(arguments).map(Some)
    }),
];

pub(super) fn is_random(value: &Typed) -> bool {
    value.expr.exists(|part| Ok(NAMES.iter().any(|name| arguments_of(part, name).is_some()))).unwrap_or(true)
}

/// `BETWEEN`, `NULLIF` or `COALESCE` as one kernel. Their usual plans repeat an argument, which would draw it twice.
pub(super) fn evaluated_once(name: &str, arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let (first, zone) = (arguments[0].data_type.clone(), zone::current());
    let all = if matches!(name, "BETWEEN" | "NULLIF") { comparable(arguments) } else { unify(arguments) };
    let Some(all) = all? else { return Ok(None) };
    let call = match name {
        "BETWEEN" => Call::new(name, DataType::Boolean, |all| {
            Ok(Arc::new(and_kleene(&cmp::gt_eq(&all[0], &all[1])?, &cmp::lt_eq(&all[0], &all[2])?)?))
        }),
        "NULLIF" => Call::new(name, first.clone(), move |all| {
            in_zone(&nullif(&all[0], &cmp::eq(&all[0], &all[1])?)?, &first, zone)
        }),
        _ => Call::new(name, all[0].data_type.clone(), |all| {
            all[1..].iter().try_fold(all[0].clone(), |found, next| Ok(zip(&is_null(&found)?, next, &found)?))
        }),
    };
    call.infallible().apply(all).map(Some)
}

fn draw(name: &str, mut arguments: Vec<Typed>) -> Result<Option<Typed>> {
    let call = match (name, &arguments[..]) {
        ("RAND", []) => Call::new(name, DataType::Float64, |arrays| {
            Ok(Arc::new(Double::from_iter_values((0..arrays[0].len()).map(|_| fastrand::f64()))))
        })
        .infallible(),
        ("UUID", []) => Call::new(name, DataType::Utf8, |arrays| {
            Ok(Arc::new(Text::from_iter_values(
                (0..arrays[0].len()).map(|_| uuid::Uuid::new_v4().to_string()),
            )))
        })
        .infallible(),
        ("RAND_INTEGER", [bound]) if bound.data_type.is_integer() => {
            Call::new(name, DataType::Int32, |arrays| {
                if arrays[1].as_primitive::<Int32Type>().iter().flatten().any(|bound| bound <= 0) {
                    return Err(Error::new("the bound of RAND_INTEGER has to be positive"));
                }
                Ok(each_row!(&arrays[1..], (bound: Int) -> Int, Some(fastrand::i32(0..bound))))
            })
        }
        ("RAND", [_]) | ("RAND_INTEGER", [_, _]) => {
            return Err(Error::new("a seed is not supported: use RAND() or RAND_INTEGER(bound)"));
        }
        _ => return Ok(None),
    };
    let bound = arguments.pop().map(|bound| bound.to(&DataType::Int32)).transpose()?;
    call.apply([apply(PROCTIME, Vec::new())?].into_iter().chain(bound)).map(Some)
}
