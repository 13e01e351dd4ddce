//! The console before a cluster in memory: two brokers, one topic with records, one group.

mod gateway;
mod history;
mod reset;

use crate::node::Cluster;
use crate::tasks::run;
use crate::{Access, Console, Method, Request, Response};
use base::{BrokerId, Instant, LeaderEpoch, Now, PartitionIndex, Span, Timestamp, TopicId, Uuid};
use broker::{Caller, Principal};
use cluster::acl::{Operation, ResourceType};
use cluster::config::{Layers, Overrides, TopicConfig};
use cluster::{Delta, Image, PartitionState, Record, Registration};
use gateway::FakeGateway;
use serde_json::{Value, json};
use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::future::{Future, ready};
use std::sync::{Arc, Mutex};
use wire::Records;
use wire::describe_groups::DescribeGroupsRequest;
use wire::describe_log_dirs::DescribeLogDirsRequest;
use wire::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use wire::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use wire::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use wire::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
use wire::offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
};
use wire::record::{BatchBuilder, BatchMeta, RecordFields};

const START: i64 = 1_700_000_000_000;

/// What tests change.
#[derive(Debug, Default)]
struct State {
    /// Seconds since the start.
    second: u64,
    committed: i64,
    is_silent: bool,
    /// The records of both partitions, by offset: time and value.
    logs: [Vec<(i64, String)>; 2],
    /// Responses that a test has prepared, by the type of the request.
    prepared: HashMap<TypeId, bytes::Bytes>,
    /// The requests that got them.
    sent: Vec<String>,
    /// The user and the API of all requests.
    callers: Vec<(String, wire::ApiKey)>,
    /// What happens once a request with this text is sent.
    reactions: Vec<Reaction>,
    /// The metadata, if a reaction has changed it.
    image: Option<Arc<Image>>,
}

type Reaction = (&'static str, fn(&Fake));

#[derive(Clone, Debug)]
pub(crate) struct Fake {
    image: Arc<Image>,
    node: BrokerId,
    state: Arc<Mutex<State>>,
}

impl Cluster for Fake {
    type Gateway = FakeGateway;

    fn gateway(&self, caller: &Arc<Caller>) -> FakeGateway {
        FakeGateway { fake: self.clone(), caller: caller.clone() }
    }

    fn registry(
        &self,
        _caller: &Arc<Caller>,
        path: String,
    ) -> impl Future<Output = Result<String, String>> + Send {
        let schema = r#"{"type":"record","name":"Order","fields":[{"name":"n","type":"long"}]}"#;
        ready(match &*path {
            "/schemas/ids/7/resolved" => {
                Ok(json!({ "schemaType": "AVRO", "schema": schema, "references": [] }).to_string())
            }
            "/schemas/ids/7/versions" => Ok(json!([{ "subject": "orders-value", "version": 2 }]).to_string()),
            "/subjects/orders-value/versions/latest" => Ok(json!({ "id": 7 }).to_string()),
            path => Err(format!("there is no {path}")),
        })
    }

    fn look_at_other(
        &self,
        servers: String,
        _client_config: String,
    ) -> impl Future<Output = Result<(String, usize), String>> + Send {
        ready(if servers == "east:9092" { Ok(("4L6g".into(), 12)) } else { Err(format!("no {servers}")) })
    }

    fn image(&self) -> Arc<Image> {
        self.state.lock().unwrap().image.clone().unwrap_or_else(|| self.image.clone())
    }

    fn topic_config(&self, _image: &Image, _topic: &str) -> TopicConfig {
        let none = Overrides::new();
        TopicConfig::resolve(&Layers { broker: &none, cluster: &none, fixed: &none }, &none)
    }

    fn allows(&self, _: &Caller, _: Operation, _: ResourceType, names: &[&str]) -> Vec<bool> {
        names.iter().map(|name| *name != "secret").collect()
    }

    fn refused(&self, _: &Caller, _: Operation, _: ResourceType, _: &str) {}

    fn node(&self) -> BrokerId {
        self.node
    }

    fn now(&self) -> Now {
        let second = self.state.lock().unwrap().second;
        let wall = Timestamp(START + i64::try_from(second).unwrap() * 1_000);
        Now { mono: Instant::from_nanos(second * 1_000_000_000), wall }
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        run(work);
    }

    fn sleep(&self, _span: Span) -> impl Future<Output = ()> + Send {
        self.state.lock().unwrap().second += 1;
        ready(())
    }
}

fn encoded<R: wire::Request>(response: &R::Response) -> Option<bytes::Bytes> {
    let mut writer = wire::Writer::default();
    wire::Message::encode(response, &mut writer, *R::VERSIONS.end());
    Some(writer.finish().unwrap().bytes)
}

impl Fake {
    pub(crate) fn new() -> Self {
        let mut image = Image::new(Uuid::random([7; 16]));
        let mut delta = Delta::default();
        for id in [1, 2] {
            let registration = Registration {
                id: BrokerId(id),
                incarnation: Uuid::ZERO,
                epoch: 1,
                endpoints: Vec::new(),
                peer_listener: String::new(),
                rack: None,
                directories: Vec::new(),
                settings: None,
                fenced: false,
            };
            image.replay(&Record::RegisterBroker(registration), &mut delta);
        }
        for (name, number) in [("orders", 1), ("secret", 2)] {
            let id = TopicId(Uuid::random([number; 16]));
            image.replay(
                &Record::Topic {
                    name: name.into(),
                    id,
                    factor_source: cluster::FactorSource::Explicit,
                    restored_from: None,
                },
                &mut delta,
            );
            for index in 0..2 {
                let replicas = vec![BrokerId(index + 1), BrokerId(2 - index)];
                let state = PartitionState {
                    successor: None,
                    isr: replicas[..=usize::try_from(index).unwrap()].to_vec(),
                    leader: Some(replicas[0]),
                    replicas,
                    adding: Vec::new(),
                    removing: Vec::new(),
                    elr: Vec::new(),
                    leader_epoch: LeaderEpoch(0),
                    partition_epoch: 0,
                    preference: cluster::partition::Preference::Count,
                    unclean_epoch: base::LeaderEpoch(0),
                };
                let index = PartitionIndex(index);
                image.replay(&Record::Partition { topic: id, index, state }, &mut delta);
            }
        }
        let log = |partition: i64| {
            (0..500).map(|at| (START - 10_000 + at * 10 + partition * 5, format!("{{\"n\":{at}}}"))).collect()
        };
        let state = State { committed: 400, logs: [log(0), log(1)], ..State::default() };
        Self { image: Arc::new(image), node: BrokerId(1), state: Arc::new(Mutex::new(state)) }
    }

    /// Every request of this type gets this response from now on.
    pub(crate) fn prepare<R: wire::Request + 'static>(&self, response: &R::Response) {
        let bytes = encoded::<R>(response).unwrap();
        self.state.lock().unwrap().prepared.insert(TypeId::of::<R>(), bytes);
    }

    fn prepared<R: wire::Request + 'static>(&self, request: &R) -> Option<bytes::Bytes> {
        let mut state = self.state.lock().unwrap();
        let response = state.prepared.get(&TypeId::of::<R>()).cloned()?;
        let request = format!("{request:?}");
        let due: Vec<_> = state.reactions.extract_if(.., |(text, _)| request.contains(*text)).collect();
        state.sent.push(request);
        drop(state);
        due.iter().for_each(|(_, react)| react(self));
        Some(response)
    }

    /// Lets the cluster react to the first prepared request that contains a text.
    pub(crate) fn after(&self, text: &'static str, react: fn(&Self)) {
        self.state.lock().unwrap().reactions.push((text, react));
    }

    /// Changes the metadata of consoles that exist already.
    pub(crate) fn replay_live(&self, records: &[Record]) {
        let mut changed = self.clone();
        changed.replay(records);
        self.state.lock().unwrap().image = Some(changed.image);
    }

    /// The requests with prepared responses since the last call.
    pub(crate) fn sent(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().unwrap().sent)
    }

    /// Changes the metadata.
    pub(crate) fn replay(&mut self, records: &[Record]) {
        let mut image = (*self.image).clone();
        for record in records {
            image.replay(record, &mut Delta::default());
        }
        self.image = Arc::new(image);
    }

    fn respond(&self, to: BrokerId, request: &dyn Any) -> Option<bytes::Bytes> {
        let mut state = self.state.lock().unwrap();
        if let Some(request) = request.downcast_ref::<ListOffsetsRequest>() {
            return encoded::<ListOffsetsRequest>(&offsets(&state, request));
        }
        if let Some(request) = request.downcast_ref::<FetchRequest>() {
            return encoded::<FetchRequest>(&fetch(&state, request));
        }
        if request.is::<ListGroupsRequest>() {
            let group = ListedGroup {
                group_id: "billing".into(),
                group_state: "Empty".into(),
                group_type: "classic".into(),
                ..Default::default()
            };
            let groups = if to == BrokerId(1) { vec![group] } else { Vec::new() };
            return encoded::<ListGroupsRequest>(&ListGroupsResponse { groups, ..Default::default() });
        }
        if request.is::<OffsetFetchRequest>() {
            let partition = |partition_index| OffsetFetchResponsePartitions {
                partition_index,
                committed_offset: state.committed,
                ..Default::default()
            };
            let topic = OffsetFetchResponseTopics {
                topic_id: self.image.topic("orders")?.id.0,
                partitions: vec![partition(0), partition(1)],
                ..Default::default()
            };
            let group = OffsetFetchResponseGroup {
                group_id: "billing".into(),
                topics: vec![topic],
                ..Default::default()
            };
            return encoded::<OffsetFetchRequest>(&OffsetFetchResponse {
                groups: vec![group],
                ..Default::default()
            });
        }
        if let Some(request) = request.downcast_ref::<OffsetCommitRequest>() {
            state.committed = request.topics[0].partitions[0].committed_offset;
            return encoded::<OffsetCommitRequest>(&OffsetCommitResponse::default());
        }
        if request.is::<DescribeLogDirsRequest>() {
            return encoded::<DescribeLogDirsRequest>(&Default::default());
        }
        if request.is::<DescribeGroupsRequest>() {
            return encoded::<DescribeGroupsRequest>(&Default::default());
        }
        None
    }

    pub(crate) fn console(&self, access: Access) -> Console<Self> {
        Console::new(self.clone(), access)
    }
}

fn offsets(state: &State, request: &ListOffsetsRequest) -> ListOffsetsResponse {
    let partition = |asked: &wire::list_offsets::ListOffsetsPartition| {
        let log = &state.logs[usize::try_from(asked.partition_index).unwrap()];
        let offset = match asked.timestamp {
            -1 => Some(log.len()),
            -2 => Some(0),
            time => log.iter().position(|(written, _)| *written >= time),
        };
        let offset = offset.map_or(-1, |offset| i64::try_from(offset).unwrap());
        ListOffsetsPartitionResponse { partition_index: asked.partition_index, offset, ..Default::default() }
    };
    let topic = |topic: &wire::list_offsets::ListOffsetsTopic| ListOffsetsTopicResponse {
        name: topic.name.clone(),
        partitions: topic.partitions.iter().map(partition).collect(),
        ..Default::default()
    };
    ListOffsetsResponse { topics: request.topics.iter().map(topic).collect(), ..Default::default() }
}

/// Batches have ten records; there is more than one only for larger fetches.
fn fetch(state: &State, request: &FetchRequest) -> FetchResponse {
    let asked = &request.topics[0].partitions[0];
    let log = &state.logs[usize::try_from(asked.partition).unwrap()];
    let first = usize::try_from(asked.fetch_offset).unwrap() / 10 * 10;
    let last = if asked.partition_max_bytes > 1 { log.len() } else { log.len().min(first + 10) };
    let mut bytes = Vec::new();
    for base in (first..last).step_by(10) {
        let base_offset = i64::try_from(base).unwrap();
        let mut batch = BatchBuilder::new(BatchMeta { base_offset, ..BatchMeta::default() });
        for (timestamp, value) in &log[base..last.min(base + 10)] {
            let value = Some(value.as_bytes());
            batch.push(&RecordFields { timestamp: *timestamp, value, ..Default::default() });
        }
        bytes.extend(batch.finish());
    }
    let end = i64::try_from(log.len()).unwrap();
    let partition = PartitionData {
        partition_index: asked.partition,
        high_watermark: end,
        last_stable_offset: end,
        records: Some(Records::Bytes(bytes.into())),
        ..Default::default()
    };
    let topic = FetchableTopicResponse {
        topic_id: request.topics[0].topic_id,
        partitions: vec![partition],
        ..Default::default()
    };
    FetchResponse { responses: vec![topic], ..Default::default() }
}

pub(crate) const OPEN: Access = Access { is_read_only: false, needs_login: false, has_schemas: false };

pub(crate) fn caller(user: &'static str) -> Arc<Caller> {
    let principal = Principal::user(user);
    let (host, listener) = ([127, 0, 0, 1].into(), "HTTP".into());
    Arc::new(Caller {
        principal,
        host,
        port: 0,
        listener,
        client_id: None,
        software: None,
        node: None,
        replicator: None,
    })
}

fn answer(console: &Console<Fake>, method: Method, address: &str, body: &Value) -> Response {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    run(console.answer(caller("jana"), Request { method, path, query, body: body.as_bytes() }))
}

pub(crate) fn ask(console: &Console<Fake>, method: Method, address: &str, body: &Value) -> (u16, Value) {
    match answer(console, method, address, body) {
        Response::Json(status, body) => (status, serde_json::from_str(&body).unwrap()),
        Response::Events(_) => panic!("{address} returns events"),
    }
}

pub(crate) fn get(console: &Console<Fake>, address: &str) -> Value {
    let (status, body) = ask(console, Method::Get, address, &Value::Null);
    assert_eq!(status, 200, "{address}: {body}");
    body
}

/// The events of a stream until it ends, or until there are so many.
pub(crate) fn events(console: &Console<Fake>, address: &str, most: usize) -> Vec<(String, Value)> {
    let Response::Events(mut events) = answer(console, Method::Get, address, &Value::Null) else {
        panic!("{address} returns no events")
    };
    let mut all = Vec::new();
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    while all.len() < most {
        let is_over = events.work.as_mut().poll(&mut context).is_ready();
        while let Ok(event) = events.receiver.try_recv() {
            let text = String::from_utf8(event.to_vec()).unwrap();
            let (head, data) = text.split_once("data: ").unwrap();
            let name = head.trim().strip_prefix("event: ").unwrap_or_default();
            all.push((name.to_owned(), serde_json::from_str(data).unwrap()));
        }
        if is_over {
            break;
        }
    }
    all
}

/// The partitions and offsets of the records among events.
fn records(events: &[(String, Value)]) -> Vec<(i64, i64)> {
    let place =
        |(_, record): &(String, Value)| (record["p"].as_i64().unwrap(), record["o"].as_i64().unwrap());
    events.iter().filter(|(name, _)| name == "record").map(place).collect()
}

#[test]
fn a_topic_has_its_figures() {
    let fake = Fake::new();
    let console = fake.console(OPEN);
    get(&console, "topics");
    {
        let mut state = fake.state.lock().unwrap();
        state.second += 10;
        let more = vec![(START, "1".to_owned()); 100];
        state.logs[0].extend(more);
    }
    let list = get(&console, "topics?sort=-rate");
    assert_eq!((&list["total"], &list["missing"]), (&json!(1), &json!([])), "secret topics do not count");
    let row = &list["rows"][0];
    assert_eq!((&row["name"], &row["strip"], &row["groups"]), (&json!("orders"), &json!("b0"), &json!(1)));
    assert_eq!(row["records"], 10.0);
    assert_eq!(list["only"]["replica-missing"], 1);
    let partitions = get(&console, "topics/orders/partitions");
    assert_eq!((&partitions["rows"][1]["to"], &partitions["rows"][1]["isr"]), (&json!(500), &json!([2, 1])));
    assert_eq!(ask(&console, Method::Get, "topics/secret", &Value::Null).0, 403);
    assert_eq!(ask(&console, Method::Get, "topics/x", &Value::Null).0, 404);
}

#[test]
fn a_silent_broker_is_named_and_the_rest_is_shown() {
    let fake = Fake::new();
    fake.state.lock().unwrap().is_silent = true;
    let partitions = get(&fake.console(OPEN), "topics/orders/partitions");
    assert_eq!(partitions["missing"], json!([2]));
    assert_eq!((&partitions["rows"][0]["to"], &partitions["rows"][1]["to"]), (&json!(500), &Value::Null));
}

#[test]
fn records_of_all_partitions_are_merged_by_time() {
    let console = Fake::new().console(OPEN);
    let newest = events(&console, "topics/orders/records?limit=5", 99);
    assert_eq!(records(&newest), [(1, 499), (0, 499), (1, 498), (0, 498), (1, 497)]);
    let (name, done) = newest.last().unwrap();
    assert_eq!((name.as_str(), &done["more"]), ("done", &json!("0:498,1:497")));
    let next = events(&console, "topics/orders/records?limit=3&after=0:498,1:497", 99);
    assert_eq!(records(&next), [(0, 497), (1, 496), (0, 496)]);
    let oldest = events(&console, "topics/orders/records?at=oldest&limit=3", 99);
    assert_eq!(records(&oldest), [(0, 0), (1, 0), (0, 1)]);
    let time = format!("topics/orders/records?at={}&limit=2", START - 9_000);
    assert_eq!(records(&events(&console, &time, 99)), [(0, 100), (1, 100)]);
    assert_eq!(records(&events(&console, "topics/orders/records?at=7&p=1&limit=1", 99)), [(1, 7)]);
}

#[test]
fn a_timeline_counts_every_record_once() {
    let fake = Fake::new();
    fake.state.lock().unwrap().second = 10;
    let timeline = get(&fake.console(OPEN), "topics/orders/timeline?points=20");
    let records: Vec<i64> =
        timeline["records"].as_array().unwrap().iter().map(|n| n.as_i64().unwrap()).collect();
    assert_eq!((records.len(), records.iter().sum::<i64>()), (20, 1_000));
    assert!(records[0] >= 190 && records[19] == 0, "{records:?}");
}

#[test]
fn a_search_finds_every_record_and_says_how_many_it_has_read() {
    let console = Fake::new().console(OPEN);
    let found = events(&console, "topics/orders/records?q=n%3C2", 99);
    assert_eq!(records(&found), [(1, 1), (0, 1), (1, 0), (0, 0)]);
    let (_, done) = found.last().unwrap();
    assert_eq!((&done["searched"], &done["more"]), (&json!(1_000), &Value::Null));
    let one = get(&console, "topics/orders/records/1/42");
    assert_eq!(one["value"], json!({ "json": { "n": 42 } }));
    assert_eq!(ask(&console, Method::Get, "topics/orders/records/1/500", &Value::Null).0, 404);
}

#[test]
fn records_are_decoded_with_their_schemas() {
    let fake = Fake::new();
    fake.state.lock().unwrap().logs[0]
        .extend([(START, "\0\0\0\0\x07\x0e".to_owned()), (START, "\0\0\0\0\x08\x0e".to_owned())]);
    let console = fake.console(OPEN);
    let found = events(&console, "topics/orders/records?p=0&q=n%3D7", 99);
    assert_eq!(records(&found), [(0, 500), (0, 7)]);
    let (_, record) = &found[found.iter().position(|(name, _)| name == "record").unwrap()];
    assert_eq!(record["value"], json!({ "json": { "n": 7 } }));
    assert_eq!(record["schema"], json!({ "id": 7, "subject": "orders-value", "version": 2 }));
    let unknown = get(&console, "topics/orders/records/0/501");
    assert!(unknown["value"]["why"].as_str().unwrap().contains("/schemas/ids/8"), "{unknown}");
}

#[test]
fn a_live_view_shows_or_counts_every_record() {
    let fake = Fake::new();
    let console = fake.console(OPEN);
    let Response::Events(mut events) = answer(&console, Method::Get, "topics/orders/tail?p=0", &Value::Null)
    else {
        panic!("no events")
    };
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    let (mut seen, mut shown, mut left_out) = (500, 0, 0);
    for _ in 0..50 {
        // The receiver's bound holds the work back.
        assert!(events.work.as_mut().poll(&mut context).is_pending());
        while let Ok(event) = events.receiver.try_recv() {
            let text = String::from_utf8(event.to_vec()).unwrap();
            let event: Value = serde_json::from_str(text.trim().strip_prefix("data: ").unwrap()).unwrap();
            if let Some(from) = event["from"]["0"].as_i64() {
                assert_eq!(from, seen);
                seen = event["to"]["0"].as_i64().unwrap();
                shown += event["records"].as_array().unwrap().len();
                left_out += event["left_out"]["0"].as_u64().unwrap_or(0);
            }
        }
        fake.state.lock().unwrap().logs[0].extend(vec![(START, "1".to_owned()); 70]);
    }
    assert!(shown > 0 && left_out > 0);
    assert_eq!(shown as u64 + left_out, u64::try_from(seen - 500).unwrap());
}

#[test]
fn a_reset_does_what_was_planned_or_nothing() {
    let fake = Fake::new();
    let console = fake.console(OPEN);
    let group = get(&console, "groups/billing");
    assert_eq!((&group["lag"], &group["trend"]), (&json!(200), &json!("no_members")));
    assert_eq!(group["partitions"][0]["lag"], 100);
    let wanted = json!({ "dry_run": true, "to": { "shift": -50 }, "partitions": { "orders": [0] } });
    let (_, plan) = ask(&console, Method::Post, "groups/billing/reset", &wanted);
    assert_eq!((&plan["rows"][0]["now"], &plan["rows"][0]["then"]), (&json!(400), &json!(350)), "{plan}");
    assert_eq!(plan["rows"].as_array().unwrap().len(), 1);
    {
        let mut state = fake.state.lock().unwrap();
        (state.committed, state.second) = (410, 100);
    }
    let apply =
        |plan: &Value| ask(&console, Method::Post, "groups/billing/reset", &json!({ "plan": plan["plan"] }));
    let (status, changed) = apply(&plan);
    assert_eq!((status, &changed["rows"][0]["then"]), (409, &json!(360)));
    assert_eq!(fake.state.lock().unwrap().committed, 410);
    assert_eq!(apply(&changed).0, 200);
    assert_eq!(fake.state.lock().unwrap().committed, 360);
}

#[test]
fn rights_are_those_of_the_listener_and_the_user() {
    let fake = Fake::new();
    let read_only = fake.console(Access { is_read_only: true, ..OPEN });
    let body = json!({ "value": { "text": "x" } });
    assert_eq!(ask(&read_only, Method::Post, "topics/orders/records", &body).0, 403);
    let body = json!({ "dry_run": true, "value": { "text": "x" } });
    assert_eq!(ask(&read_only, Method::Post, "topics/orders/records", &body).0, 400, "records have no plan");
    let both = "topics/orders?dry_run&plan=x";
    assert_eq!(ask(&read_only, Method::Delete, both, &Value::Null).0, 400);
    assert_eq!(get(&read_only, "me")["read_only"], true);
    let console = fake.console(Access { needs_login: true, ..OPEN });
    let request = Request { method: Method::Get, path: "me", query: "", body: b"" };
    let anonymous = Arc::new(Caller { principal: Principal::ANONYMOUS, ..(*caller("x")).clone() });
    let Response::Json(status, body) = run(console.answer(anonymous, request)) else { panic!("events") };
    assert!(status == 401 && body.contains("\"login\":true"), "{body}");
}
