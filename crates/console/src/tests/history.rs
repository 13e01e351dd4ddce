//! What the console remembers of the last hour.

use super::*;

#[test]
fn the_last_hour_is_known_before_the_first_page() {
    let fake = Fake::new();
    let console = fake.console(OPEN);
    let node = console.session(caller("node"));
    run(node.sample());
    fake.state.lock().unwrap().second = 30;
    run(node.sample());
    let address = "series?of=group%3Abilling,topic%3Asecret,topic%3Aorders&name=lag,in&points=3";
    let series = get(&console, address);
    let of = |at: usize| (series["series"][at]["of"].as_str(), series["series"][at]["name"].as_str());
    assert_eq!(
        (of(0), of(1), of(2)),
        ((Some("group:billing"), Some("lag")), (Some("topic:orders"), Some("in")), (None, None))
    );
    // The batch of the next record ends 5.91 seconds before the start; this is the mean of both samples.
    assert!((series["series"][0]["values"][2].as_f64().unwrap() - 20.91).abs() < 0.01, "{series}");
    assert_eq!(series["series"][0]["values"][1], Value::Null);
    assert_eq!(get(&console, "topics")["rows"][0]["records"], 0.0, "rates are known at once");
}

#[test]
fn in_large_clusters_most_nodes_take_samples_only_while_someone_looks() {
    let mut fake = Fake::new();
    let (mut image, mut delta) = ((*fake.image).clone(), Delta::default());
    let registration = (**image.broker(BrokerId(1)).unwrap()).clone();
    for id in [3, 4] {
        image.replay(
            &Record::RegisterBroker(Registration { id: BrokerId(id), ..registration.clone() }),
            &mut delta,
        );
    }
    fake.image = Arc::new(image);
    let is_sampling = |fake: &Fake| fake.console(OPEN).session(caller("node")).is_sampling();
    assert!(is_sampling(&fake));
    fake.node = BrokerId(4);
    assert!(!is_sampling(&fake));
    let console = fake.console(OPEN);
    get(&console, "me");
    let session = console.session(caller("node"));
    assert!(session.is_sampling());
    run(session.sample());
    fake.state.lock().unwrap().second = 3_700;
    assert!(!session.is_sampling());
    console.shared.history.forget();
    assert_eq!(get(&console, "series?of=topic%3Aorders&name=in")["series"], json!([]));
}

#[test]
fn the_picture_can_be_shown_as_it_was() {
    let fake = Fake::new();
    let console = fake.console(OPEN);
    let changes = &console.shared.changes;
    changes.note(fake.image.clone(), 1_000);
    let (mut image, mut delta) = ((*fake.image).clone(), Delta::default());
    let topic = image.topic("orders").unwrap().clone();
    let state = PartitionState {
        leader: Some(BrokerId(2)),
        isr: vec![BrokerId(2)],
        ..(*topic.partitions[0]).clone()
    };
    image.replay(&Record::Partition { topic: topic.id, index: PartitionIndex(0), state }, &mut delta);
    let gone = Registration { fenced: true, ..(**image.broker(BrokerId(1)).unwrap()).clone() };
    image.replay(&Record::RegisterBroker(gone), &mut delta);
    image.index += 1;
    changes.note(Arc::new(image), 2_000);
    let shown = json!([
        { "at": 2_000, "broker": 1, "gone": true },
        { "at": 2_000, "leader": [[0, 1, 0]], "isr": [[0, 2, 1]] },
    ]);
    assert_eq!(get(&console, "cluster/changes")["changes"], shown);
    assert_eq!(changes.gone_since(BrokerId(1)), Some(2_000));
}
