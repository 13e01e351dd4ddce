//! The addresses of the interface. `openapi.json` describes them for programs.

use super::message::Method;
use super::query::segments;

/// What an address returns or does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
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
pub(crate) const ADDRESSES: &[(Method, &str, Route)] = &[
    (Method::Get, "access", Route::Access),
    (Method::Get, "access/users", Route::Users),
    (Method::Get, "access/who-can", Route::WhoCan),
    (Method::Get, "brokers", Route::Brokers),
    (Method::Post, "brokers/{broker}/drain", Route::BrokerDrain),
    (Method::Delete, "brokers/{broker}/drain", Route::BrokerDrainCancel),
    (Method::Get, "cluster", Route::Cluster),
    (Method::Get, "cluster/changes", Route::Changes),
    (Method::Get, "groups", Route::Groups),
    (Method::Get, "groups/{group}", Route::Group),
    (Method::Delete, "groups/{group}", Route::GroupDelete),
    (Method::Post, "groups/{group}/reset", Route::GroupReset),
    (Method::Get, "health", Route::Health),
    (Method::Get, "jobs", Route::Jobs),
    (Method::Post, "jobs/{job}", Route::JobPause),
    (Method::Delete, "jobs/{job}", Route::JobDelete),
    (Method::Get, "links", Route::Links),
    (Method::Post, "links", Route::LinkCreate),
    (Method::Post, "links/{link}", Route::LinkPause),
    (Method::Delete, "links/{link}", Route::LinkDelete),
    (Method::Get, "logs", Route::Logs),
    (Method::Get, "me", Route::Me),
    (Method::Get, "mirrors", Route::Mirrors),
    (Method::Post, "mirrors/promote", Route::MirrorsPromote),
    (Method::Get, "openapi.json", Route::OpenApi),
    (Method::Get, "quotas", Route::Quotas),
    (Method::Get, "series", Route::Series),
    (Method::Get, "topics", Route::Topics),
    (Method::Post, "topics", Route::TopicsCreate),
    (Method::Get, "topics/{topic}", Route::Topic),
    (Method::Delete, "topics/{topic}", Route::TopicDelete),
    (Method::Get, "topics/{topic}/configs", Route::TopicConfigs),
    (Method::Post, "topics/{topic}/configs", Route::TopicConfigsAlter),
    (Method::Get, "topics/{topic}/export", Route::Export),
    (Method::Get, "topics/{topic}/groups", Route::TopicGroups),
    (Method::Post, "topics/{topic}/import", Route::Import),
    (Method::Get, "topics/{topic}/moves", Route::TopicMoves),
    (Method::Post, "topics/{topic}/moves", Route::TopicMove),
    (Method::Delete, "topics/{topic}/moves", Route::TopicMovesCancel),
    (Method::Get, "topics/{topic}/partitions", Route::TopicPartitions),
    (Method::Get, "topics/{topic}/producers", Route::TopicProducers),
    (Method::Post, "topics/{topic}/producers/abort", Route::TopicProducersAbort),
    (Method::Get, "topics/{topic}/records", Route::Records),
    (Method::Post, "topics/{topic}/records", Route::RecordsProduce),
    (Method::Get, "topics/{topic}/records/{partition}/{offset}", Route::Record),
    (Method::Get, "topics/{topic}/records/{partition}/{offset}/readers", Route::Readers),
    (Method::Get, "topics/{topic}/tail", Route::Tail),
    (Method::Get, "topics/{topic}/timeline", Route::Timeline),
    (Method::Get, "transactions", Route::Transactions),
];

/// The address of a path, with the parts that stand in braces.
pub(crate) fn find(method: Method, path: &str) -> Option<(Route, Vec<String>)> {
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
    own.find_map(|(_, address, route)| Some((*route, named(address)?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;
    use std::collections::BTreeSet;

    #[test]
    fn names_are_decoded() {
        let found = find(Method::Get, "topics/a%2Fb/records/3/14");
        assert_eq!(found, Some((Route::Record, vec!["a/b".into(), "3".into(), "14".into()])));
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
