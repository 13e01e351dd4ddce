//! Parameters that filter a response or add to it.

use super::*;

#[test]
fn tagged_entities_are_found_by_the_paths_that_tag_them() {
    let json = r#"{"properties":{"to":{"oneOf":[{"properties":{"x":{}}},{"type":"null"}]}}}"#;
    let proto = "message M { message N { oneof o { int32 x = 1; } } }";
    for (format, schema, kind, path) in [
        ("AVRO", &*record(&["x:int"]), "sr_field", "R.x"),
        ("AVRO", &record(&["x:int"]), "sr_record", "R"),
        ("JSON", json, "sr_field", "object.to.oneof.1.object.x"),
        ("JSON", json, "sr_record", "object"),
        ("PROTOBUF", proto, "sr_field", "M.N.x"),
        ("PROTOBUF", proto, "sr_record", "M.N"),
    ] {
        let mut world = World::default();
        let tags = json!([{"schemaEntity": {"entityPath": path, "entityType": kind}, "tags": ["PII", "A"]}]);
        world.try_register("s", schema, json!({"schemaType": format, "schemaTagsToAdd": tags}));
        assert_eq!(world.get("/subjects/s/versions/1?findTags=B&findTags=PII")["schemaTags"], tags);
        assert_eq!(world.get("/schemas/ids/1?findTags=*")["schemaTags"], tags);
        assert_eq!(world.get("/schemas/ids/1?findTags=B").get("schemaTags"), None);
        let next = json!({"schemaType": format, "propagateSchemaTags": true, "version": 2});
        assert_eq!(world.try_register("s", schema, next).0, 200);
        assert_eq!(world.get("/subjects/s/versions/2?findTags=A")["schemaTags"], tags);
    }
}

#[test]
fn schemas_are_listed_by_rule_type_and_by_alias() {
    let mut world = World::default();
    world.register("a", "\"int\"");
    world.try_register("b", "\"int\"", json!({"ruleSet": {"domainRules": [{"name": "r", "type": "CEL"}]}}));
    world.send(Put, "/config/other", r#"{"alias":"a"}"#);
    assert_eq!(world.get("/schemas?ruleType=CEL"), json!([world.get("/subjects/b/versions/1")]));
    assert_eq!(world.get("/schemas?subjectPrefix=oth"), json!([]));
    let listed = world.get("/schemas?subjectPrefix=oth&aliases=true");
    assert_eq!((&listed[0]["subject"], &listed[0]["aliases"]), (&json!("a"), &json!(["other"])));
}

#[test]
fn references_can_be_qualified_and_an_id_names_the_requested_subject() {
    let mut world = World::default();
    world.register(":.c:a", &record(&["x:int"]));
    world.register(":.c:z", &record(&["x:int"]));
    assert_eq!(world.get("/schemas/ids/1?subject=:.c:z")["subject"], ":.c:z");
    world.try_register(
        ":.c:b",
        "[\"R\"]",
        json!({"references": [{"name": "R", "subject": "a", "version": 1}]}),
    );
    for path in ["/subjects/:.c:b/versions/1?", "/schemas/ids/2?subject=:.c:"] {
        assert_eq!(world.get(path)["references"][0]["subject"], "a");
        assert_eq!(
            world.get(&format!("{path}&referenceFormat=qualified"))["references"][0]["subject"],
            ":.c:a"
        );
    }
}
