mod levels;
mod parameters;
mod protobuf;
mod tags;

use super::*;
use serde_json::Value;

/// A registry that stores its records at once.
#[derive(Default)]
struct World {
    state: State,
    cache: Cache,
    now: i64,
    /// All records, to load the registry again from them.
    stored: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl World {
    fn send(&mut self, method: Method, path: &str, body: &str) -> (u16, Value) {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let request = Request { method, path: path.into(), query: query.into(), body: body.into() };
        self.now += 1;
        let outcome = handle(&self.state, &mut self.cache, &Instance::default(), &request, self.now);
        for record in &outcome.records {
            self.state.replay(record);
            self.stored.push(record.encode());
        }
        let Response { status, body, .. } = outcome.response;
        (status, serde_json::from_str(&body).unwrap_or(Value::String(body)))
    }

    fn get(&mut self, path: &str) -> Value {
        let (status, body) = self.send(Method::Get, path, "");
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// Registers a schema and returns its id.
    #[track_caller]
    fn register(&mut self, subject: &str, schema: &str) -> i64 {
        let (status, body) = self.try_register(subject, schema, json!({}));
        assert_eq!(status, 200, "{body}");
        body["id"].as_i64().unwrap()
    }

    fn try_register(&mut self, subject: &str, schema: &str, mut more: Value) -> (u16, Value) {
        more["schema"] = schema.into();
        self.send(Method::Post, &format!("/subjects/{subject}/versions"), &more.to_string())
    }

    #[track_caller]
    fn assert_fails(&mut self, method: Method, path: &str, body: &str, code: i64) {
        let (status, answer) = self.send(method, path, body);
        assert_eq!(answer["error_code"], code, "{path}: {answer}");
        let expected = if code > 999 { code / 100 } else { code };
        assert_eq!(i64::from(status), expected);
    }

    /// The registry as another node loads it from the topic.
    fn reloaded(&self) -> Self {
        let mut state = State::default();
        for (key, value) in &self.stored {
            state.replay(&Record::decode(key, value.as_deref(), 0).unwrap().unwrap());
        }
        Self { state, now: self.now, stored: self.stored.clone(), ..Self::default() }
    }
}

use Method::{Delete, Get, Post, Put};

/// A record with these fields: `name:type` or `name:type=default`.
fn record(fields: &[&str]) -> String {
    let field = |text: &&str| {
        let (name, rest) = text.split_once(':').unwrap();
        let (kind, default) =
            rest.split_once('=').map_or((rest, None), |(kind, default)| (kind, Some(default)));
        let mut field = json!({"name": name, "type": kind});
        if let Some(default) = default {
            field["default"] = serde_json::from_str(default).unwrap();
        }
        field
    };
    json!({"type": "record", "name": "R", "fields": fields.iter().map(field).collect::<Vec<_>>()}).to_string()
}

#[test]
fn the_same_schema_has_the_same_id_in_every_subject() {
    let mut world = World::default();
    assert_eq!(world.register("a", "\"int\""), 1);
    assert_eq!(world.register("a", "{\"type\": \"int\"}"), 1, "the canonical text counts");
    assert_eq!(world.register("b", "\"int\""), 1);
    assert_eq!(world.register("b", "\"long\""), 2);
    assert_eq!(world.get("/subjects"), json!(["a", "b"]));
    assert_eq!(
        world.get("/schemas/ids/1/versions"),
        json!([{"subject": "a", "version": 1}, {"subject": "b", "version": 1}])
    );
    assert_eq!(world.get("/subjects/b/versions/latest")["id"], 2);
    let shown = world.get("/schemas/ids/1");
    assert_eq!((shown["schema"].as_str(), shown.get("id")), (Some("\"int\""), None));
    let guid = shown["guid"].as_str().unwrap().to_owned();
    assert_eq!(world.get(&format!("/schemas/guids/{guid}/ids")), json!([{"context": ".", "id": 1}]));
    assert_eq!(world.get("/schemas/ids/1/schema"), Value::from("int"));
}

#[test]
fn contents_that_share_an_id_are_one_schema() {
    let mut world = World::default();
    let (metadata, rules) = (json!({ "metadata": {} }), json!({ "ruleSet": {} }));
    for (subject, more) in [("a", metadata), ("b", rules.clone()), ("b", rules)] {
        assert_eq!(world.try_register(subject, "\"int\"", more).1["id"], 1);
    }
}

#[test]
fn a_schema_that_cannot_read_earlier_data_is_refused() {
    let mut world = World::default();
    world.register("a", &record(&["x:int"]));
    let (status, body) = world.try_register("a", &record(&["x:int", "y:int"]), json!({}));
    assert_eq!((status, body["error_code"].as_i64()), (409, Some(40901)));
    let message = body["message"].as_str().unwrap();
    for part in ["READER_FIELD_MISSING_DEFAULT_VALUE", "{oldSchemaVersion: 1}", "compatibility: 'BACKWARD'"] {
        assert!(message.contains(part), "{message}");
    }
    let body = json!({"schema": record(&["x:int", "y:int"])}).to_string();
    let (_, checked) = world.send(Post, "/compatibility/subjects/a/versions/latest?verbose=true", &body);
    assert_eq!(
        (checked["is_compatible"].as_bool(), checked["messages"].as_array().map(Vec::len)),
        (Some(false), Some(4))
    );
    world.send(Put, "/config/a", r#"{"compatibility": "FORWARD"}"#);
    world.register("a", &record(&["x:int", "y:int"]));
    world.send(Put, "/config/a", r#"{"compatibility": "backward_transitive"}"#);
    assert_eq!(world.try_register("a", &record(&["x:int", "y:int", "z:int"]), json!({})).0, 409);
    world.register("a", &record(&["x:int", "y:int=0"]));
}

#[test]
fn deleting_takes_two_steps_and_ids_never_come_back() {
    let mut world = World::default();
    world.register("a", "\"int\"");
    world.register("a", "\"long\"");
    world.assert_fails(Delete, "/subjects/a?permanent=true", "", 40405);
    world.assert_fails(Delete, "/subjects/a/versions/1?permanent=true", "", 40407);
    assert_eq!(world.send(Delete, "/subjects/a/versions/2", ""), (200, json!(2)));
    world.assert_fails(Delete, "/subjects/a/versions/2", "", 40406);
    assert_eq!(world.get("/subjects/a/versions"), json!([1]));
    assert_eq!(world.get("/subjects/a/versions?deletedAsNegative=true"), json!([1, -2]));
    assert_eq!(world.get("/schemas/ids/2")["schema"], "\"long\"", "stored records can still be read");
    assert_eq!(world.send(Delete, "/subjects/a", ""), (200, json!([1])));
    world.assert_fails(Delete, "/subjects/a", "", 40404);
    world.assert_fails(Get, "/subjects/a/versions", "", 40401);
    assert_eq!(world.send(Delete, "/subjects/a?permanent=true", ""), (200, json!([1, 2])));
    world.assert_fails(Get, "/schemas/ids/2", "", 40403);
    let mut world = world.reloaded();
    assert_eq!(world.register("a", "\"long\""), 3);
    assert_eq!(world.get("/subjects/a/versions"), json!([1]));
}

#[test]
fn a_deleted_schema_comes_back_with_its_id() {
    let mut world = World::default();
    world.register("a", "\"int\"");
    world.send(Delete, "/subjects/a", "");
    assert_eq!(world.register("a", "\"int\""), 1);
    assert_eq!(world.get("/subjects/a/versions?deleted=true"), json!([2]));
    assert_eq!(world.reloaded().get("/subjects/a/versions?deleted=true"), json!([2]));
}

#[test]
fn references_protect_what_they_refer_to() {
    let mut world = World::default();
    world.register(
        "adr",
        r#"{"type":"record","name":"Adr","namespace":"n","fields":[{"name":"s","type":"string"}]}"#,
    );
    let user = r#"{"type":"record","name":"User","fields":[{"name":"a","type":"n.Adr"}]}"#;
    assert_eq!(world.try_register("user", user, json!({})).1["error_code"], 42201);
    let reference =
        |version: i32| json!({"references": [{"name": "n.Adr", "subject": "adr", "version": version}]});
    assert_eq!(world.try_register("user", user, reference(2)).1["error_code"], 42201);
    let (status, body) = world.try_register("user", user, reference(-1));
    assert_eq!((status, &body["references"][0]["version"]), (200, &json!(1)));
    assert_eq!(world.get("/subjects/adr/versions/1/referencedby"), json!([2]));
    world.assert_fails(Delete, "/subjects/adr/versions/1", "", 42206);
    world.assert_fails(Delete, "/subjects/adr", "", 42206);
    world.send(Delete, "/subjects/user", "");
    assert_eq!(world.send(Delete, "/subjects/adr", "").0, 200);
    world.assert_fails(Delete, "/subjects/adr?permanent=true", "", 42206);
    world.send(Delete, "/subjects/user?permanent=true", "");
    assert_eq!(world.send(Delete, "/subjects/adr?permanent=true", "").0, 200);
}

#[test]
fn a_schema_is_found_with_its_references_inside() {
    let mut world = World::default();
    world.register("adr", r#"{"type":"record","name":"Adr","fields":[{"name":"s","type":"string"}]}"#);
    let user = r#"{"type":"record","name":"User","fields":[{"name":"a","type":"Adr"}]}"#;
    let references = json!({"references": [{"name": "Adr", "subject": "adr", "version": 1}]});
    let (_, registered) = world.try_register("user", user, references);
    let resolved =
        world.get("/subjects/user/versions/1?format=resolved")["schema"].as_str().unwrap().to_owned();
    assert!(resolved.contains("string"), "{resolved}");
    assert_eq!(world.register("user", &resolved), registered["id"].as_i64().unwrap());
}

#[test]
fn modes_restrict_changes() {
    let mut world = World::default();
    world.register("a", "\"int\"");
    world.send(Put, "/mode", r#"{"mode": "READONLY"}"#);
    assert_eq!(world.register("a", "\"int\""), 1, "what is there already is no change");
    assert_eq!(world.try_register("a", "\"long\"", json!({})).1["error_code"], 42205);
    world.assert_fails(Delete, "/subjects/a", "", 42205);
    world.assert_fails(Put, "/config/a", r#"{"compatibility": "NONE"}"#, 42205);
    world.send(Put, "/mode", r#"{"mode": "READWRITE"}"#);
    world.assert_fails(Put, "/mode/a", r#"{"mode": "IMPORT"}"#, 42205);
    world.assert_fails(Put, "/mode/a", r#"{"mode": "FORWARD"}"#, 42204);
    assert_eq!(world.try_register("b", "\"int\"", json!({"id": 5})).1["error_code"], 42205);
    world.send(Put, "/mode/b", r#"{"mode": "IMPORT"}"#);
    assert_eq!(world.try_register("b", "\"string\"", json!({"id": 1})).1["error_code"], 42205);
    let (_, imported) = world.try_register("b", "\"string\"", json!({"id": 50, "version": 7}));
    assert_eq!((&imported["id"], &imported["version"]), (&json!(50), &json!(7)));
    assert_eq!(world.register("a", "\"long\""), 51, "imported ids count");
    assert_eq!(world.send(Delete, "/mode/b", "").1["mode"], "IMPORT");
    world.assert_fails(Get, "/mode/b", "", 40409);
}

#[test]
fn contexts_are_registries_of_their_own() {
    let mut world = World::default();
    world.register("a", "\"int\"");
    assert_eq!(world.register(":.c:b", "\"long\""), 1);
    assert_eq!(world.get("/contexts"), json!([".", ".c"]));
    assert_eq!(world.get("/subjects"), json!([":.c:b", "a"]));
    assert_eq!(world.get("/subjects?subjectPrefix="), json!(["a"]));
    assert_eq!(world.get("/contexts/.c/subjects"), json!([":.c:b"]));
    assert_eq!(world.get("/schemas/ids/1?subject=:.c:")["schema"], "\"long\"");
    assert_eq!(world.get("/schemas/ids/1?subject=b")["schema"], "\"long\"");
    assert_eq!(world.get("/subjects/b/versions/1")["subject"], ":.c:b", "found in another context");
    world.assert_fails(Get, "/subjects/b/versions", "", 40401);
    world.assert_fails(Delete, "/contexts/.c", "", 42211);
    assert_eq!(world.send(Delete, "/contexts/.x", "").0, 204);
}

#[test]
fn metadata_and_rules_are_inherited_and_merged() {
    let mut world = World::default();
    let change = r#"{"defaultMetadata":{"properties":{"owner":"x","team":"t"}},"overrideMetadata":{"properties":{"team":"u"}}}"#;
    world.send(Put, "/config/a", change);
    let metadata = json!({"metadata": {"properties": {"owner": "me"}}, "ruleSet": {"domainRules": [{"name": "r", "type": "CEL"}]}});
    let (_, first) = world.try_register("a", "\"int\"", metadata);
    assert_eq!(first["metadata"]["properties"], json!({"owner": "me", "team": "u"}));
    let (_, second) = world.try_register("a", "\"long\"", json!({}));
    assert_eq!((&second["metadata"], &second["ruleSet"]), (&first["metadata"], &first["ruleSet"]));
    assert_eq!(world.get("/subjects/a/metadata?key=owner&value=me")["version"], 2);
    world.assert_fails(Get, "/subjects/a/metadata?key=owner&value=x", "", 40403);
    let bad = json!({"schema": "\"long\"", "ruleSet": {"domainRules": [{"name": "1"}]}}).to_string();
    world.assert_fails(Post, "/subjects/a/versions", &bad, 42210);
}

#[test]
fn aliases_act_on_their_target() {
    let mut world = World::default();
    world.register("a", "\"int\"");
    world.send(Put, "/config/b", r#"{"alias": "a"}"#);
    assert_eq!(world.get("/subjects/b/versions"), json!([1]));
    world.register("b", "\"long\"");
    assert_eq!(world.get("/subjects/a/versions"), json!([1, 2]));
}

#[test]
fn bad_requests_have_confluents_codes() {
    let mut world = World::default();
    world.register("a", "\"int\"");
    for (method, path, body, code) in [
        (Get, "/nonsense", "", 404),
        (Put, "/subjects", "", 405),
        (Post, "/subjects/a/versions", "", 422),
        (Post, "/subjects/a/versions", "{", 400),
        (Post, "/subjects/a/versions", r#"{"schema": 5}"#, 400),
        (Post, "/subjects/a/versions", "{}", 200),
        (Post, "/subjects/b/versions", "{}", 42201),
        (Post, "/subjects/a/versions", r#"{"schema": "{\"type\":\"nonsense\"}"}"#, 42201),
        (Post, "/subjects/a/versions", r#"{"schema": "\"int\"", "schemaType": "XML"}"#, 42201),
        (Post, "/subjects/__GLOBAL/versions", r#"{"schema": "\"int\""}"#, 42208),
        (Post, "/subjects/a", r#"{"schema": "\"string\""}"#, 40403),
        (Post, "/subjects/b", r#"{"schema": "\"string\""}"#, 40401),
        (Get, "/subjects/a/versions/0", "", 42202),
        (Get, "/subjects/a/versions/2", "", 40402),
        (Get, "/subjects/b/versions/1", "", 40401),
        (Get, "/schemas/ids/9", "", 40403),
        (Get, "/config/a", "", 40408),
        (Put, "/config", r#"{"compatibility": "SOME"}"#, 42203),
        (Put, "/mode", r#"{"mode": "SOME"}"#, 42204),
        (Get, "/exporters", "", 404),
    ] {
        let (status, answer) = world.send(method, path, body);
        let shown = if status == 200 { json!(200) } else { answer["error_code"].clone() };
        assert_eq!(shown, json!(code), "{path} {body}: {answer}");
    }
    let large = json!({"schema": format!("\"{}\"", "x".repeat(1_100_000))}).to_string();
    world.assert_fails(Post, "/subjects/a/versions", &large, 42209);
}

#[test]
fn rights_follow_from_the_resource() {
    let need = |method, path: &str| {
        needs(&Request { method, path: path.into(), query: String::new(), body: Vec::new() })
    };
    assert_eq!(need(Post, "/subjects/a/versions"), Need::Write("a".into()));
    assert_eq!(need(Post, "/subjects/a"), Need::Read("a".into()));
    assert_eq!(need(Delete, "/subjects/a"), Need::Write("a".into()));
    assert_eq!(need(Get, "/schemas/ids/1"), Need::Nothing);
    assert_eq!(need(Put, "/config"), Need::Administer);
    assert_eq!(need(Put, "/config/a"), Need::Write("a".into()));
    assert_eq!(need(Get, "/subjects"), Need::List);
}

#[test]
fn aliases_and_references_need_further_rights() {
    let request = |method, path: &str, body: &str| Request {
        method,
        path: path.into(),
        query: String::new(),
        body: body.into(),
    };
    assert_eq!(needs(&request(Method::Put, "/config/a", r#"{"alias":"b"}"#)), Need::Administer);
    let schema = r#"{"schema":"","references":[{"name":"n","subject":"b","version":1}]}"#;
    assert_eq!(referenced_subjects(&request(Method::Post, "/subjects/a/versions", schema)), ["b"]);
}
