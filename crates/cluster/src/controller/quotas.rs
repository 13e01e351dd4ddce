//! Changes of client quotas.

use super::{Outcome, Refusal, Reply};
use crate::image::Image;
use crate::quota::{QuotaEntity, QuotaKey, QuotaLimit};
use crate::record::Record;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::ErrorCode;

/// Changes of an entity's limits, made together or not at all.
#[derive(Clone, Debug, PartialEq)]
pub struct QuotaChange {
    /// The entity, or what is wrong with it.
    pub entity: Result<QuotaEntity, String>,
    /// The keys and their new limits; `None` removes a limit.
    pub limits: Vec<(String, Option<f64>)>,
}

/// Changes quotas, of each entity once.
pub(super) fn alter(
    image: &Image,
    changes: &[QuotaChange],
    validate_only: bool,
    records: &mut Vec<Record>,
) -> Reply {
    let mut counts: BTreeMap<&QuotaEntity, usize> = BTreeMap::new();
    changes
        .iter()
        .flat_map(|change| &change.entity)
        .for_each(|entity| *counts.entry(entity).or_default() += 1);
    let outcomes = changes.iter().map(|change| {
        let entity = change.entity.as_ref().map_err(|message| invalid(message.as_str()))?;
        if counts.get(entity).is_some_and(|count| *count > 1) {
            return Err(invalid("An entity cannot be altered twice in the same request."));
        }
        let changed = check(image, entity, &change.limits)?;
        if !validate_only {
            records.extend(changed);
        }
        Ok(())
    });
    Reply::Changed(outcomes.collect())
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

/// The records of an entity's changes. A limit that stays the same needs none.
fn check(image: &Image, entity: &QuotaEntity, limits: &[(String, Option<f64>)]) -> Outcome<Vec<Record>> {
    let mut records = Vec::new();
    let mut seen = BTreeSet::new();
    for (name, value) in limits {
        if !seen.insert(name) {
            return Err(invalid(format!("Duplicate quota key {name}")));
        }
        let (key, limit) = match value {
            Some(value) => {
                let (key, limit) = QuotaLimit::check(entity, name, *value).map_err(invalid)?;
                (key, Some(limit))
            }
            // As in Kafka, what does not exist can be removed.
            None => match QuotaKey::of(name) {
                Some(key) => (key, None),
                None => continue,
            },
        };
        if image.quotas.get(entity, key) != limit {
            records.push(Record::Quota { entity: entity.clone(), key, limit });
        }
    }
    Ok(records)
}
