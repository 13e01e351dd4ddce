//! ElectLeaders (43): elects the preferred leaders, or any live replica (KIP-460). With a tagged field of ours, it
//! balances the leaders by [traffic](cluster::traffic).
//!
//! Version notes: version 0 has preferred elections only.

use super::{Api, Handled, Need, OnController, Operation, ResourceType, ResponseOf, ViewContext, outcome};
use base::PartitionIndex;
use cluster::controller::{Command, Election, Reply};
use cluster::traffic::{Options, Plan};
use std::collections::BTreeMap;
use wire::ErrorCode;
use wire::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};

pub(super) struct ElectLeaders;

/// The number of unclean elections.
const UNCLEAN: i8 = 1;

impl Api for ElectLeaders {
    type Request = ElectLeadersRequest;
    const NEEDS: &'static [Need] = &[Need::new(Operation::Alter, ResourceType::Cluster)];

    fn downgrade(version: i16, response: &mut ElectLeadersResponse) {
        if version == 0 {
            response.error_code = 0;
        }
    }
}

impl OnController for ElectLeaders {
    fn command(_: &ViewContext<'_>, request: ElectLeadersRequest) -> Handled<ResponseOf<Self>> {
        if let Some(options) = request.balance_by_traffic.as_deref().and_then(Options::decode) {
            return Handled::Command(Command::BalanceTraffic(options));
        }
        let election = match request.election_type {
            0 => Election::Preferred,
            UNCLEAN => Election::Unclean,
            _ => return Handled::Response(refused(request, ErrorCode::InvalidRequest)),
        };
        let partitions = request.topic_partitions.map(|topics| {
            let of = |topic: wire::elect_leaders::TopicPartitions| {
                let name = topic.topic.as_str().to_owned();
                topic.partitions.into_iter().map(move |index| (name.clone(), PartitionIndex(index)))
            };
            topics.into_iter().flat_map(of).collect()
        });
        Handled::Command(Command::ElectLeaders { election, partitions })
    }

    fn response(cx: &ViewContext<'_>, request: ElectLeadersRequest, reply: Reply) -> ElectLeadersResponse {
        if let Reply::TrafficPlan(plan) = &reply {
            return ElectLeadersResponse {
                error_code: outcome(plan).0,
                traffic_plan: plan.as_ref().ok().and_then(Plan::encode),
                traffic_refusal: plan.as_ref().err().map(|refusal| refusal.message.clone().into()),
                ..Default::default()
            };
        }
        let Reply::Elected(outcomes) = reply else {
            return refused(request, super::refusal_code(&reply));
        };
        let mut results: Vec<ReplicaElectionResult> = Vec::new();
        if request.topic_partitions.is_none() {
            // Every topic is named, though none of its partitions need be.
            results.extend(cx.view.image.topics().map(|topic| of_topic(&topic.name, Vec::new())));
        }
        let mut places: BTreeMap<_, _> =
            results.iter().map(|known| known.topic.to_string()).zip(0..).collect();
        for (topic, index, elected) in outcomes {
            let (error_code, error_message) = outcome(&elected);
            let result = PartitionResult {
                partition_id: index.0,
                error_code,
                error_message,
                ..PartitionResult::default()
            };
            let at = *places.entry(topic).or_insert_with_key(|topic| {
                results.push(of_topic(topic, Vec::new()));
                results.len() - 1
            });
            results[at].partition_result.push(result);
        }
        ElectLeadersResponse { replica_election_results: results, ..ElectLeadersResponse::default() }
    }
}

fn of_topic(topic: &str, partition_result: Vec<PartitionResult>) -> ReplicaElectionResult {
    ReplicaElectionResult { topic: topic.into(), partition_result, ..ReplicaElectionResult::default() }
}

/// The same code for all requested partitions.
fn refused(request: ElectLeadersRequest, code: ErrorCode) -> ElectLeadersResponse {
    let partition = |partition_id| PartitionResult {
        partition_id,
        error_code: code as i16,
        error_message: Some(code.message().into()),
        ..PartitionResult::default()
    };
    let topics = request.topic_partitions.unwrap_or_default().into_iter();
    let results =
        topics.map(|topic| of_topic(&topic.topic, topic.partitions.into_iter().map(partition).collect()));
    ElectLeadersResponse {
        error_code: code as i16,
        replica_election_results: results.collect(),
        ..ElectLeadersResponse::default()
    }
}
