//! A client without any rights. In runs with an authorizer it asks nodes for all kinds of things, also while nodes fail and
//! ACLs change: it must never change or learn anything. In the end a guest gets a right and loses it again, which all nodes
//! must know within a second.

use super::queue::Event;
use super::{Span, World};
use crate::scenario::authorizer::SEEDS_FROM;
use base::{BrokerId, Rng, Uuid};
use broker::{
    Caller, GatewayCall, GatewayError, GatewayMail, GatewayResponse, Input, Mail, Owner, Principal, Target,
};
use cluster::controller::OTTLA_VERSION;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, PoisonError};
use wire::acl::{Operation, PatternType, Permission, ResourceType};
use wire::create_acls::{AclCreation, CreateAclsRequest};
use wire::create_topics::{CreatableTopic, CreateTopicsRequest};
use wire::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use wire::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use wire::elect_leaders::ElectLeadersRequest;
use wire::fetch::{FetchPartition, FetchRequest, FetchTopic};
use wire::list_groups::ListGroupsRequest;
use wire::metadata::MetadataRequest;
use wire::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};
use wire::{Records, Request};

/// The name of the client.
const OUTSIDER: &str = "outsider";
/// The client that gets a right in the end.
const GUEST: &str = "guest";
/// How long a node may take to answer.
const TIMEOUT: Span = Span::from_secs(5);
/// How long a change of rights may take until all nodes know it.
const EFFECTIVE_AFTER: Span = Span::from_secs(1);

/// The client, and what it should not have got.
#[derive(Debug)]
pub(super) struct Outsider {
    rng: Rng,
    got: Arc<Mutex<Option<String>>>,
    /// The run is about to end, and it tries nothing more.
    has_ended: bool,
}

impl Outsider {
    pub(super) fn new(rng: Rng) -> Self {
        Self { rng, got: Arc::default(), has_ended: false }
    }
}

fn caller(name: &'static str) -> Arc<Caller> {
    Arc::new(Caller {
        principal: Principal::user(name),
        host: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 9)),
        port: 0,
        listener: "PLAINTEXT".into(),
        client_id: None,
        software: None,
        node: None,
        replicator: None,
    })
}

impl World {
    /// Lets the outsider try something from time to time.
    pub(super) fn begin_with_outsider(&mut self) {
        if self.options.seed >= SEEDS_FROM {
            self.at(Span::from_millis(400), Event::Intrude);
        }
    }

    pub(super) fn intrude(&mut self) -> Result<(), String> {
        if self.outsider.has_ended {
            return Ok(());
        }
        let node = self.outsider.rng.index(self.nodes.len());
        if self.nodes[node].is_serving() {
            self.administer(node)?;
            self.try_something(node)?;
        }
        let pause = self.outsider.rng.between(20, 400);
        self.at(Span::from_millis(pause), Event::Intrude);
        self.outsider.got.lock().unwrap_or_else(PoisonError::into_inner).take().map_or(Ok(()), Err)
    }

    /// Sometimes an administrator adds or removes rules: a node that applied only a part of one change would let the outsider in.
    /// Or it elects the preferred leaders, which makes healthy ones hand over.
    fn administer(&mut self, node: usize) -> Result<(), String> {
        match self.outsider.rng.below(10) {
            0 => self.call_as(node, "ANONYMOUS", rules_without_effect(), drop),
            1 => self.call_as(node, "ANONYMOUS", removal(OUTSIDER), drop),
            2 => self.call_as(node, "ANONYMOUS", preferred_election(), drop),
            _ => Ok(()),
        }
    }

    fn try_something(&mut self, node: usize) -> Result<(), String> {
        let view = self.nodes[node].booted().map(|booted| booted.metadata.view());
        let topics: Vec<Uuid> =
            view.iter().flat_map(|view| view.image.topics().map(|topic| topic.id.0)).collect();
        let topic = topics.get(self.outsider.rng.index(topics.len().max(1))).copied().unwrap_or(Uuid::ZERO);
        let is_there = !topic.is_zero();
        match self.outsider.rng.below(7) {
            0 => self.forbidden(node, MetadataRequest { topics: None, ..Default::default() }, |response| {
                !response.topics.is_empty()
            }),
            1 => self.forbidden(node, ListGroupsRequest::default(), |response| !response.groups.is_empty()),
            2 => self.forbidden(node, creation("outside"), |response| {
                response.topics.iter().any(|topic| topic.error_code == 0)
            }),
            3 => self.forbidden(node, right(OUTSIDER), |response| {
                response.results.iter().any(|one| one.error_code == 0)
            }),
            4 if is_there => self.forbidden(node, deletion(topic), |response| {
                response.responses.iter().any(|topic| topic.error_code == 0)
            }),
            5 if is_there => self.forbidden(node, record(topic), |response| {
                let mut parts = response.responses.iter().flat_map(|topic| &topic.partition_responses);
                parts.any(|part| part.error_code == 0)
            }),
            _ if is_there => self.forbidden(node, fetch(topic), |response| {
                let mut parts = response.responses.iter().flat_map(|topic| &topic.partitions);
                parts.any(|part| part.error_code == 0)
            }),
            _ => Ok(()),
        }
    }

    /// Sends a request of the outsider. `is_granted` tells whether the response has something that it may not have.
    fn forbidden<R: Request + std::fmt::Debug + Send + 'static>(
        &mut self,
        node: usize,
        request: R,
        is_granted: impl Fn(&R::Response) -> bool + Send + 'static,
    ) -> Result<(), String> {
        let got = self.outsider.got.clone();
        let what = format!("node {} has let the outsider do this: {request:?}", node + 1);
        self.call_as(node, OUTSIDER, request, move |response| {
            if response.and_then(GatewayResponse::decode::<R>).is_some_and(|response| is_granted(&response)) {
                *got.lock().unwrap_or_else(PoisonError::into_inner) = Some(what);
            }
        })
    }

    fn call_as<R: Request + Send + 'static>(
        &mut self,
        node: usize,
        name: &'static str,
        request: R,
        done: impl FnOnce(Option<GatewayResponse>) + Send + 'static,
    ) -> Result<(), String> {
        let own = Target::Broker(BrokerId(i32::try_from(node + 1).unwrap_or(0)));
        let callback = move |response: Result<GatewayResponse, GatewayError>| done(response.ok());
        let call = GatewayCall::new(own, caller(name), request, TIMEOUT, callback);
        let mail = Mail::Gateway(GatewayMail::Call(call));
        self.give(self.owner_id(node, Owner::Gateway), Input::Mail(mail))
    }

    /// Gives the guest the right to see topics, and takes it away.
    pub(super) fn check_rights(&mut self) -> Result<(), String> {
        let view = self.nodes[self.layout.first_broker()].booted().map(|booted| booted.metadata.view());
        // A cluster that an earlier build has formed may have no ACLs yet.
        let has_acls = view.is_some_and(|view| view.image.feature_level(OTTLA_VERSION) > 0);
        if self.options.seed < SEEDS_FROM || !has_acls || self.history.topics().next().is_none() {
            return Ok(());
        }
        self.outsider.has_ended = true;
        self.change_rights(right(GUEST), |response| response.results.iter().all(|one| one.error_code == 0))?;
        self.wait_for_rights(true)?;
        self.change_rights(removal(GUEST), |response| {
            response.filter_results.iter().all(|one| one.error_code == 0)
        })?;
        self.wait_for_rights(false)
    }

    /// Repeats a request of an administrator until it has succeeded.
    fn change_rights<R: Request + Clone + Send + 'static>(
        &mut self,
        request: R,
        has_succeeded: impl Fn(&R::Response) -> bool + Clone + Send + 'static,
    ) -> Result<(), String> {
        let until = self.now + Span::from_secs(30);
        loop {
            let done = Arc::new(Mutex::new(None));
            let (own, check) = (done.clone(), has_succeeded.clone());
            self.call_as(self.layout.first_broker(), "ANONYMOUS", request.clone(), move |response| {
                let response = response.and_then(GatewayResponse::decode::<R>);
                *own.lock().unwrap_or_else(PoisonError::into_inner) =
                    Some(response.is_some_and(|it| check(&it)));
            })?;
            loop {
                match *done.lock().unwrap_or_else(PoisonError::into_inner) {
                    Some(true) => return Ok(()),
                    Some(false) => break,
                    None => {}
                }
                self.step()?;
            }
            if self.now > until {
                return Err("rights cannot be changed after the last fault".into());
            }
        }
    }

    /// All brokers have to show topics to the guest, or none.
    fn wait_for_rights(&mut self, may_see: bool) -> Result<(), String> {
        let until = self.now + EFFECTIVE_AFTER;
        while self.now < until {
            self.step()?;
        }
        let brokers: Vec<usize> = (0..self.nodes.len()).filter(|node| self.layout.is_broker(*node)).collect();
        for node in brokers {
            let seen = Arc::new(Mutex::new(None));
            let own = seen.clone();
            let request = MetadataRequest { topics: None, ..Default::default() };
            self.call_as(node, GUEST, request, move |response| {
                let response = response.and_then(GatewayResponse::decode::<MetadataRequest>);
                *own.lock().unwrap_or_else(PoisonError::into_inner) =
                    Some(response.is_some_and(|response| !response.topics.is_empty()));
            })?;
            while seen.lock().unwrap_or_else(PoisonError::into_inner).is_none() {
                self.step()?;
            }
            if *seen.lock().unwrap_or_else(PoisonError::into_inner) != Some(may_see) {
                let text = if may_see {
                    "does not know a new right"
                } else {
                    "still grants a right that was removed"
                };
                return Err(format!("node {} {text} after {EFFECTIVE_AFTER:?}", node + 1));
            }
        }
        Ok(())
    }
}

fn creation(name: &str) -> CreateTopicsRequest {
    let topic =
        CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() }
}

fn preferred_election() -> ElectLeadersRequest {
    ElectLeadersRequest { topic_partitions: None, timeout_ms: 1_000, ..Default::default() }
}

fn deletion(topic_id: Uuid) -> DeleteTopicsRequest {
    let topic = DeleteTopicState { name: None, topic_id, ..Default::default() };
    DeleteTopicsRequest { topics: vec![topic], timeout_ms: 1_000, ..Default::default() }
}

/// The right to see all topics.
fn right(user: &str) -> CreateAclsRequest {
    let creation = AclCreation {
        resource_type: ResourceType::Topic as i8,
        resource_name: "*".into(),
        resource_pattern_type: PatternType::Literal as i8,
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: Operation::Describe as i8,
        permission_type: Permission::Allow as i8,
        ..Default::default()
    };
    CreateAclsRequest { creations: vec![creation], ..Default::default() }
}

/// Rules that give the outsider nothing: one for another host, and one that a further rule cancels.
fn rules_without_effect() -> CreateAclsRequest {
    let allowed = AclCreation { operation: Operation::All as i8, ..right(OUTSIDER).creations.remove(0) };
    let denied = AclCreation { permission_type: Permission::Deny as i8, ..allowed.clone() };
    let elsewhere =
        AclCreation { resource_type: ResourceType::Group as i8, host: "10.0.0.8".into(), ..allowed.clone() };
    CreateAclsRequest { creations: vec![allowed, denied, elsewhere], ..Default::default() }
}

/// Removes all rules of a user.
fn removal(user: &str) -> DeleteAclsRequest {
    /// The same number in all four enumerations.
    const ANY: i8 = 1;
    let filter = DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: None,
        host_filter: None,
        pattern_type_filter: ANY,
        principal_filter: Some(format!("User:{user}").into()),
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    DeleteAclsRequest { filters: vec![filter], ..Default::default() }
}

fn record(topic_id: Uuid) -> ProduceRequest {
    let mut batch = BatchBuilder::new(BatchMeta::default());
    batch.push(&RecordFields { key: Some(b"outside"), ..RecordFields::default() });
    let records = Some(Records::Bytes(batch.finish().into()));
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic = TopicProduceData { topic_id, partition_data, ..Default::default() };
    ProduceRequest { acks: -1, timeout_ms: 1_000, topic_data: vec![topic], ..Default::default() }
}

fn fetch(topic_id: Uuid) -> FetchRequest {
    let partition = FetchPartition { partition_max_bytes: 1_000, ..Default::default() };
    let topic = FetchTopic { topic_id, partitions: vec![partition], ..Default::default() };
    FetchRequest { max_bytes: 1_000, topics: vec![topic], ..Default::default() }
}
