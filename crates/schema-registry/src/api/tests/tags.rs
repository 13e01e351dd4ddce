//! Tags inside of schemas, and names that fields may not have.

use super::*;

/// The body of a request that adds and removes tags of one entity.
fn tags(kind: &str, path: &str, added: &[&str], removed: &[&str]) -> Value {
    let list =
        |tags: &[&str]| json!([{"schemaEntity": {"entityPath": path, "entityType": kind}, "tags": tags}]);
    json!({"tagsToAdd": list(added), "tagsToRemove": list(removed)})
}

impl World {
    /// Changes tags of the latest version and returns the text of the new one.
    #[track_caller]
    fn tag(&mut self, subject: &str, change: &Value) -> String {
        let path = format!("/subjects/{subject}/versions/latest/tags");
        let (status, body) = self.send(Post, &path, &change.to_string());
        assert_eq!(status, 200, "{body}");
        let latest = self.get(&format!("/subjects/{subject}/versions/latest"));
        assert_eq!((&latest["id"], &latest["version"]), (&body["id"], &body["version"]));
        let number = latest["version"].to_string();
        assert_eq!(latest["metadata"]["properties"]["confluent:version"], number);
        latest["schema"].as_str().unwrap().to_owned()
    }
}

#[test]
fn tags_of_avro_schemas_are_in_a_new_version() {
    let mut world = World::default();
    let text = |field: &str, record: &str| {
        format!(
            r#"{{"type":"record","name":"Order","namespace":"shop","fields":[{{"name":"to","type":["null",{{"type":"record","name":"Adr","fields":[{{"name":"city","type":"string"{field}}}]}}]}}]{record}}}"#
        )
    };
    world.register("a", &text("", ""));
    let tagged = world.tag("a", &tags("sr_record", "shop.Order", &["A", "B", "A"], &[]));
    assert_eq!(tagged, text("", r#","confluent:tags":["A","B"]"#));
    let tagged = world.tag("a", &tags("sr_field", "shop.Adr.city", &["PII"], &[]));
    assert_eq!(tagged, text(r#","confluent:tags":["PII"]"#, r#","confluent:tags":["A","B"]"#));
    world.tag("a", &tags("sr_record", "Order", &[], &["A", "B"]));
    assert_eq!(world.tag("a", &tags("sr_field", ".Adr.city", &["C"], &["PII", "C"])), text("", ""));
    assert_eq!(world.get("/subjects/a/versions"), json!([1, 2, 3, 4, 5]));
}

#[test]
fn tags_of_json_schemas_are_found_by_the_kinds_of_schemas_on_the_way() {
    let mut world = World::default();
    let city = r#"{"type":"object","properties":{"ci.ty":{"type":"string"}}}"#;
    let schema = format!(
        r#"{{"type":"object","properties":{{"to":{{"oneOf":[{city},{{"type":"null"}}]}},"all":{{"type":"array","items":{city}}}}}}}"#
    );
    for (kind, path, place) in [
        ("sr_record", "object", ""),
        ("sr_field", "object.all", "/properties/all"),
        ("sr_field", "object.all.array.object.ci.ty", "/properties/all/items/properties/ci.ty"),
        ("sr_record", "object.to.oneof.1.object", "/properties/to/oneOf/0"),
    ] {
        world.try_register(path, &schema, json!({"schemaType": "JSON"}));
        let tagged: Value = serde_json::from_str(&world.tag(path, &tags(kind, path, &["A"], &[]))).unwrap();
        assert_eq!(tagged.pointer(place).unwrap()["confluent:tags"], json!(["A"]), "{path}");
    }
}

#[test]
fn tags_of_protobuf_schemas_are_options() {
    let mut world = World::default();
    let text = |options: &str| {
        format!("syntax = \"proto3\";\npackage x;\n\nmessage M {{\n  string f = 1{options};\n}}\n")
    };
    let written = " [(confluent.field_meta).doc = \"d\", (confluent.field_meta).tags = \"A\"]";
    let (status, body) = world.try_register("a", &text(written), json!({"schemaType": "PROTOBUF"}));
    assert_eq!(status, 200, "{body}");
    let tagged = world.tag("a", &tags("sr_field", "M.f", &["B"], &[]));
    let options =
        " [(confluent.field_meta) = {\n    doc: \"d\",\n    tags: [\n      \"A\",\n      \"B\"\n    ]\n  }]";
    assert_eq!(tagged, text(options));
    let tagged = world.tag("a", &tags("sr_record", "M", &["C"], &[]));
    assert!(tagged.contains("option (confluent.message_meta)"), "{tagged}");
}

#[test]
fn tags_of_what_is_not_there_are_refused() {
    let mut world = World::default();
    world.register("a", &record(&["x:int"]));
    let fine = tags("sr_record", "R", &["A"], &[]);
    for (path, change, code) in [
        ("b/versions/1", fine.clone(), 40401),
        ("a/versions/2", fine.clone(), 40402),
        ("a/versions/0", fine, 42202),
        ("a/versions/1", tags("sr_field", "R.y", &["A"], &[]), 42201),
        ("a/versions/1", tags("sr_table", "R", &["A"], &[]), 400),
        ("a/versions/1", json!({"newVersion": 1}), 42201),
        ("a/versions/1", json!({"ruleSet": {}, "rulesToRemove": ["r"]}), 42210),
    ] {
        world.assert_fails(Post, &format!("/subjects/{path}/tags"), &change.to_string(), code);
    }
    world.assert_fails(Get, "/subjects/a/versions/1/tags", "", 405);
    assert_eq!(world.get("/subjects/a/versions"), json!([1]));
}

#[test]
fn a_change_of_tags_can_change_single_rules() {
    let mut world = World::default();
    let rule = |name: &str| json!({"name": name, "type": "CEL"});
    let rules = json!({"ruleSet": {"domainRules": [rule("a"), rule("b")]}});
    world.try_register("s", &record(&["x:int"]), rules);
    let change = json!({"rulesToMerge": {"domainRules": [rule("c")]}, "rulesToRemove": ["a"]});
    world.tag("s", &change);
    let latest = world.get("/subjects/s/versions/latest");
    let names = latest["ruleSet"]["domainRules"].as_array().unwrap().iter().map(|rule| &rule["name"]);
    assert_eq!(names.collect::<Vec<_>>(), ["b", "c"]);
}

#[test]
fn tags_can_be_changed_while_a_schema_is_registered() {
    let mut world = World::default();
    let schema = record(&["x:int"]);
    world.register("a", &schema);
    let entity = json!({"entityPath": "R.x", "entityType": "sr_field"});
    let more = json!({"schemaTagsToAdd": [{"schemaEntity": entity, "tags": ["A"]}]});
    let (status, body) = world.try_register("a", &schema, more);
    assert_eq!((status, &body["version"]), (200, &json!(2)));
    assert!(body["schema"].as_str().unwrap().contains(r#""confluent:tags":["A"]"#), "{body}");
}

#[test]
fn fields_have_no_reserved_names_if_the_settings_say_so() {
    let mut world = World::default();
    let reserved = |names: &str| json!({"metadata": {"properties": {"confluent:reserved": names}}});
    let object = |name: &str| json!({"type": "object", "properties": {name: {"type": "string"}}}).to_string();
    let json_type = || json!({"schemaType": "JSON"});
    assert_eq!(world.try_register("free", &record(&["x:int"]), reserved("x")).0, 200);
    assert_eq!(world.try_register("free-json", &object("$$x"), json_type()).0, 200);
    world.send(Put, "/config", r#"{"validateFields": true}"#);
    assert_eq!(world.try_register("json", &object("$$x"), json_type()).1["error_code"], 42201);
    assert_eq!(world.try_register("json", &object("x$$"), json_type()).0, 200);
    let (status, refused) = world.try_register("a", &record(&["x:int", "y:int"]), reserved("z, x"));
    assert_eq!(status, 409);
    let message = refused["message"].as_str().unwrap();
    assert!(
        message.contains("conflicts with the reserved field x.") && !message.contains("field z"),
        "{message}"
    );
    assert!(message.contains("validateFields: 'true'"), "{message}");
    assert_eq!(world.try_register("a", &record(&["y:int"]), reserved("x")).0, 200);
    let (status, refused) = world.try_register("a", &record(&["y:int", "w:int=0"]), reserved("z"));
    assert_eq!(status, 409);
    assert!(refused["message"].as_str().unwrap().contains("reserved field x removed"), "{refused}");
}
