//! The addresses of the interface. `openapi.json` describes them for programs.

use super::query::segments;
use crate::Method;

/// What an address returns or does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    Access,
    BrokerDrain,
    BrokerDrainCancel,
    Brokers,
    Changes,
    Cluster,
    Export,
    Group,
    GroupDelete,
    GroupReset,
    Groups,
    Health,
    Import,
    JobDelete,
    JobPause,
    Jobs,
    LinkCreate,
    LinkDelete,
    LinkPause,
    Links,
    Logs,
    Me,
    Mirrors,
    MirrorsPromote,
    OpenApi,
    Quotas,
    Readers,
    Record,
    Records,
    RecordsProduce,
    Series,
    Tail,
    Timeline,
    Topic,
    TopicConfigs,
    TopicConfigsAlter,
    TopicDelete,
    TopicGroups,
    TopicMove,
    TopicMoves,
    TopicMovesCancel,
    TopicPartitions,
    TopicProducers,
    TopicProducersAbort,
    Topics,
    TopicsCreate,
    Transactions,
    Users,
    WhoCan,
}

/// Every address. A part in braces stands for any text.
pub(crate) const ADDRESSES: &[(Method, &str, Place)] = &[
    (Method::Get, "access", Place::Access),
    (Method::Get, "access/users", Place::Users),
    (Method::Get, "access/who-can", Place::WhoCan),
    (Method::Get, "brokers", Place::Brokers),
    (Method::Post, "brokers/{broker}/drain", Place::BrokerDrain),
    (Method::Delete, "brokers/{broker}/drain", Place::BrokerDrainCancel),
    (Method::Get, "cluster", Place::Cluster),
    (Method::Get, "cluster/changes", Place::Changes),
    (Method::Get, "groups", Place::Groups),
    (Method::Get, "groups/{group}", Place::Group),
    (Method::Delete, "groups/{group}", Place::GroupDelete),
    (Method::Post, "groups/{group}/reset", Place::GroupReset),
    (Method::Get, "health", Place::Health),
    (Method::Get, "jobs", Place::Jobs),
    (Method::Post, "jobs/{job}", Place::JobPause),
    (Method::Delete, "jobs/{job}", Place::JobDelete),
    (Method::Get, "links", Place::Links),
    (Method::Post, "links", Place::LinkCreate),
    (Method::Post, "links/{link}", Place::LinkPause),
    (Method::Delete, "links/{link}", Place::LinkDelete),
    (Method::Get, "logs", Place::Logs),
    (Method::Get, "me", Place::Me),
    (Method::Get, "mirrors", Place::Mirrors),
    (Method::Post, "mirrors/promote", Place::MirrorsPromote),
    (Method::Get, "openapi.json", Place::OpenApi),
    (Method::Get, "quotas", Place::Quotas),
    (Method::Get, "series", Place::Series),
    (Method::Get, "topics", Place::Topics),
    (Method::Post, "topics", Place::TopicsCreate),
    (Method::Get, "topics/{topic}", Place::Topic),
    (Method::Delete, "topics/{topic}", Place::TopicDelete),
    (Method::Get, "topics/{topic}/configs", Place::TopicConfigs),
    (Method::Post, "topics/{topic}/configs", Place::TopicConfigsAlter),
    (Method::Get, "topics/{topic}/export", Place::Export),
    (Method::Get, "topics/{topic}/groups", Place::TopicGroups),
    (Method::Post, "topics/{topic}/import", Place::Import),
    (Method::Get, "topics/{topic}/moves", Place::TopicMoves),
    (Method::Post, "topics/{topic}/moves", Place::TopicMove),
    (Method::Delete, "topics/{topic}/moves", Place::TopicMovesCancel),
    (Method::Get, "topics/{topic}/partitions", Place::TopicPartitions),
    (Method::Get, "topics/{topic}/producers", Place::TopicProducers),
    (Method::Post, "topics/{topic}/producers/abort", Place::TopicProducersAbort),
    (Method::Get, "topics/{topic}/records", Place::Records),
    (Method::Post, "topics/{topic}/records", Place::RecordsProduce),
    (Method::Get, "topics/{topic}/records/{partition}/{offset}", Place::Record),
    (Method::Get, "topics/{topic}/records/{partition}/{offset}/readers", Place::Readers),
    (Method::Get, "topics/{topic}/tail", Place::Tail),
    (Method::Get, "topics/{topic}/timeline", Place::Timeline),
    (Method::Get, "transactions", Place::Transactions),
];

/// The address of a path, with the parts that stand in braces.
pub(crate) fn find(method: Method, path: &str) -> Option<(Place, Vec<String>)> {
    let parts = segments(path);
    let named = |address: &str| {
        let wanted: Vec<&str> = address.split('/').collect();
        let is_name = |part: &str| part.starts_with('{');
        let mut pairs = wanted.iter().zip(&parts);
        let fits = wanted.len() == parts.len()
            && pairs.all(|(wanted, part)| if is_name(wanted) { !part.is_empty() } else { wanted == part });
        let names = || wanted.iter().zip(&parts).filter(|(wanted, _)| is_name(wanted));
        fits.then(|| names().map(|(_, part)| part.clone()).collect())
    };
    let mut own = ADDRESSES.iter().filter(|(own, ..)| *own == method);
    own.find_map(|(_, address, place)| Some((*place, named(address)?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_decoded() {
        let found = find(Method::Get, "topics/a%2Fb/records/3/14");
        assert_eq!(found, Some((Place::Record, vec!["a/b".into(), "3".into(), "14".into()])));
        assert_eq!(find(Method::Post, "topics/a"), None);
        assert_eq!(find(Method::Get, "topics/"), None);
    }

    /// The server handles these before the console, because they concern cookies.
    const OF_THE_SERVER: [(&str, &str); 2] = [("post", "/login"), ("post", "/logout")];

    #[test]
    fn openapi_describes_every_address() {
        let file: Value = serde_json::from_str(crate::OPENAPI).unwrap();
        let mut described = BTreeSet::new();
        for (path, methods) in file["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                described.insert((method.clone(), path.clone()));
                assert!(
                    operation["summary"].is_string() && operation["responses"].is_object(),
                    "{method} {path}"
                );
                let inputs = operation["parameters"].as_array().into_iter().flatten();
                let named =
                    inputs.filter(|input| input["in"] == "path").filter_map(|input| input["name"].as_str());
                let named: BTreeSet<&str> = named.collect();
                let wanted = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
                assert_eq!(named, wanted.collect(), "{method} {path}");
            }
        }
        let method = |method| match method {
            Method::Get => "get",
            Method::Post => "post",
            Method::Delete => "delete",
        };
        let own = ADDRESSES.iter().map(|(own, address, _)| (method(*own).to_owned(), format!("/{address}")));
        let server = OF_THE_SERVER.map(|(method, path)| (method.to_owned(), path.to_owned()));
        assert_eq!(described, own.chain(server).collect());
    }
}
