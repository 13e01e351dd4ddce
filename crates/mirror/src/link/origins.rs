//! Which clusters the records of a source topic came from, so that links never mirror a topic in a circle.

use crate::configs::Configs;
use client::core::Target;
use client::{Admin, CallError};
use cluster::config::{MIRROR_LINK_KEY, MIRROR_ORIGINS_KEY, Mirroring, items};
use std::collections::BTreeMap;
use wire::describe_mirror_links::DescribeMirrorLinksRequest;

/// The links of the source cluster, with the ids of their sources as far as it reports them.
pub(crate) type SourceLinks = BTreeMap<String, String>;

/// `None` if the source cluster is not Ottla.
pub(crate) async fn source_links(source: &Admin) -> Result<Option<SourceLinks>, CallError> {
    let request = DescribeMirrorLinksRequest { links: None, ..DescribeMirrorLinksRequest::default() };
    let links = match source.call(Target::Any, 0..=0, request).await {
        Err(CallError::UnsupportedVersion { .. }) => return Ok(None),
        response => response?.links.into_iter(),
    };
    Ok(Some(
        links.filter_map(|link| Some((link.name.to_string(), link.source_cluster_id?.to_string()))).collect(),
    ))
}

/// The clusters before the source cluster.
#[derive(Debug)]
pub(crate) struct Origins<'a> {
    pub(crate) known: Vec<&'a str>,
    is_complete: bool,
}

impl<'a> Origins<'a> {
    pub(crate) fn of(theirs: &'a Configs, links: Option<&'a SourceLinks>) -> Self {
        let set = &theirs.explicit;
        let Some(link) = set.get(MIRROR_LINK_KEY).filter(|_| Mirroring::of(set) != Mirroring::Off) else {
            return Self { known: Vec::new(), is_complete: !theirs.effective.is_empty() };
        };
        let mut known: Vec<&str> =
            set.get(MIRROR_ORIGINS_KEY).into_iter().flat_map(|list| items(list)).collect();
        if known.is_empty() {
            // Earlier releases record no origins.
            known.extend(links.and_then(|links| links.get(link)).map(String::as_str));
        }
        Self { known, is_complete: set.contains_key(MIRROR_ORIGINS_KEY) }
    }

    /// Without cluster ids, a name that already has the link's prefix is the only sign of a loop.
    pub(crate) fn may_loop(&self, topic: &str, prefix: &str) -> bool {
        !self.is_complete && !prefix.is_empty() && topic.contains(prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::config::Overrides;

    #[test]
    fn loops_are_found_by_cluster_id_or_else_by_prefix() {
        let configs = |pairs: &[(&str, &str)]| {
            let set: Overrides = pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
            Configs { effective: set.clone(), explicit: set }
        };
        let chained = configs(&[(MIRROR_LINK_KEY, "b"), (MIRROR_ORIGINS_KEY, "A,B")]);
        assert_eq!(Origins::of(&chained, None).known, ["A", "B"]);
        let links = SourceLinks::from([("b".into(), "B".into())]);
        assert_eq!(Origins::of(&configs(&[(MIRROR_LINK_KEY, "b")]), Some(&links)).known, ["B"]);
        assert!(Origins::of(&configs(&[]), None).may_loop("lisbon.berlin.orders", "berlin."));
        assert!(!Origins::of(&configs(&[("retention.ms", "1")]), None).may_loop("berlin.orders", "berlin."));
    }
}
