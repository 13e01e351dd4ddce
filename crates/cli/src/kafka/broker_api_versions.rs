//! `kafka-broker-api-versions`

use super::connection::Connection;
use super::flags::Flags;
use super::report::{joined, outcome};
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use client::core::Target;
use client::{Admin, BrokerDescription, ClusterSettings, ErrorCode};
use wire::ApiKey;
use wire::api_versions::{ApiVersion, ApiVersionsRequest};

pub(super) async fn run(flags: Flags) -> Done {
    let connection = Connection::new(flags)?;
    let brokers = connection.wait_for(1).await?.describe_cluster().await?.brokers;
    let (mut failures, mut has_answer) = (Vec::new(), false);
    for BrokerDescription { id, address, rack, .. } in brokers.into_iter().filter(|broker| !broker.is_fenced)
    {
        let name =
            format!("{address} (id: {id} rack: {} isFenced: false)", rack.as_deref().unwrap_or("null"));
        let settings =
            ClusterSettings { bootstrap: vec![address], fail_fast: true, ..connection.cluster.clone() };
        match versions(&Admin::new(settings)).await {
            Ok(versions) => {
                has_answer = true;
                say(&format!("{name} -> (\n{}\n)", joined(versions.iter().filter_map(line), ",\n")))?;
            }
            Err(cause) => {
                say(&format!("{name} -> ERROR: {cause}"))?;
                failures.push(Failure::failed(format!("broker {id}: {cause}; use a listener whose advertised addresses can all be reached from here")));
            }
        }
    }
    if !has_answer {
        return outcome(failures);
    }
    // Kafka's tool exits with 0 too, and health checks call it where only their own broker can be reached.
    failures.iter().for_each(|failure| note(&format!("warning: {failure}")));
    Ok(())
}

async fn versions(admin: &Admin) -> Result<Vec<ApiVersion>, String> {
    let response = admin.call(Target::Any, 0..=2, ApiVersionsRequest::default()).await;
    let mut response = response.map_err(|error| error.to_string())?;
    response.api_keys.sort_by_key(|api| api.api_key);
    match response.error_code {
        0 => Ok(response.api_keys),
        code => Err(ErrorCode::from_code(code).message().to_owned()),
    }
}

fn line(&ApiVersion { api_key, min_version, max_version, .. }: &ApiVersion) -> Option<String> {
    let name = ApiKey::try_from(api_key).ok()?.name();
    let from = if min_version == max_version { String::new() } else { format!("{min_version} to ") };
    Some(format!("\t{name}({api_key}): {from}{max_version} [usable: {max_version}]"))
}
