//! Rules of access control: checked one by one, and added or removed together.

use super::{Outcome, Refusal, Reply, VolatileState};
use crate::acl::{Acl, AclFilter, CLUSTER_NAME, HostPattern, ResourceType};
use crate::image::Image;
use crate::record::Record;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::Uuid;
use wire::ErrorCode;

/// The most rules that one request may add or remove.
pub const ACLS_PER_REQUEST_MAX: usize = 10_000;
/// The level of `metadata.version` from which on a host may be a network: Kafka 4.4-IV1.
const NETWORKS_SINCE: i16 = 32;

pub(super) fn create(
    image: &Image,
    soft: &mut VolatileState,
    acls: Vec<Outcome<Acl>>,
    records: &mut Vec<Record>,
) -> Reply {
    let count = acls.len();
    if !soft.has_acls {
        return Reply::Changed(alloc::vec![Err(disabled()); count]);
    }
    let mut added = BTreeSet::new();
    let mut check = |acl: Outcome<Acl>| {
        let acl = acl?;
        check_new(image, &acl)?;
        // What is there already is no error.
        if !image.acls.contains(&acl) {
            added.insert(acl);
        }
        Ok(())
    };
    let outcomes: Vec<Outcome<()>> = acls.into_iter().map(&mut check).collect();
    if added.len() > ACLS_PER_REQUEST_MAX {
        let message = "Unable to perform excessively large batch operation.";
        let refusal = Refusal::new(ErrorCode::PolicyViolation, message);
        return Reply::Changed(alloc::vec![Err(refusal); count]);
    }
    records.extend(added.into_iter().map(|acl| Record::Acl { id: soft.next_uuid(), acl: Arc::new(acl) }));
    Reply::Changed(outcomes)
}

pub(super) fn delete(
    image: &Image,
    soft: &VolatileState,
    filters: Vec<Outcome<AclFilter>>,
    records: &mut Vec<Record>,
) -> Reply {
    let count = filters.len();
    if !soft.has_acls {
        return Reply::AclsDeleted(alloc::vec![Err(disabled()); count]);
    }
    let mut removed: BTreeSet<Uuid> = BTreeSet::new();
    let mut select = |filter: Outcome<AclFilter>| {
        let selected: Vec<(Uuid, &Arc<Acl>)> = image.acls.select(&filter?).collect();
        removed.extend(selected.iter().map(|(id, _)| *id));
        Ok(selected.into_iter().map(|(_, acl)| acl.clone()).collect())
    };
    let outcomes: Vec<Outcome<Vec<Arc<Acl>>>> = filters.into_iter().map(&mut select).collect();
    if removed.len() > ACLS_PER_REQUEST_MAX {
        let message =
            format!("Cannot remove more than {ACLS_PER_REQUEST_MAX} acls in a single delete operation.");
        return Reply::AclsDeleted(alloc::vec![Err(invalid(message)); count]);
    }
    records.extend(removed.into_iter().map(|id| Record::RemoveAcl { id }));
    Reply::AclsDeleted(outcomes)
}

fn disabled() -> Refusal {
    Refusal::new(ErrorCode::SecurityDisabled, "No Authorizer is configured.")
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

fn check_new(image: &Image, acl: &Acl) -> Outcome<()> {
    if acl.resource == ResourceType::Cluster && *acl.name != *CLUSTER_NAME {
        return Err(invalid(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")));
    }
    if acl.name.is_empty() {
        return Err(invalid("Invalid empty resource name"));
    }
    if !acl.principal.contains(':') {
        return Err(invalid(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal type from the principal name)",
            acl.principal
        )));
    }
    check_host(image, &acl.host)
}

fn check_host(image: &Image, host: &str) -> Outcome<()> {
    if host.is_empty() {
        return Err(invalid("Host pattern cannot be null or empty"));
    }
    if !host.contains('/') {
        return Ok(());
    }
    if image.feature_level("metadata.version") < NETWORKS_SINCE {
        let message = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
    }
    match HostPattern::network(host) {
        Some(_) => Ok(()),
        None => Err(invalid(format!("Invalid CIDR notation '{host}': expected ADDRESS/BITS"))),
    }
}
