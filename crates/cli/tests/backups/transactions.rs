//! Backups while producers commit transactions.

use crate::backups::node::{Node, Site, eventually};
use client::{ProducerRecord, ProducerSettings, TransactionSettings, TransactionalProducer};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

const TOPICS: [&str; 2] = ["debits", "credits"];
const GENERATIONS: u32 = 12;

/// Each transaction has one key, which it writes to both topics. It also overwrites a key, so that compaction leaves gaps.
fn transfer(node: &Node<'_>, id: &str, is_done: &AtomicBool) {
    node.admin(async |_| {
        let settings = ProducerSettings { cluster: node.settings(), ..ProducerSettings::new(Vec::new()) };
        let mut producer = TransactionalProducer::init(settings, TransactionSettings::new(id)).await.unwrap();
        for number in (0..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
            for (topic, key) in
                TOPICS.iter().flat_map(|it| [(it, format!("{id}-{number}")), (it, "last".into())])
            {
                let record = ProducerRecord {
                    topic: (*topic).into(),
                    partition: None,
                    key: Some(key.into()),
                    value: Some("1".into()),
                    headers: Vec::new(),
                    timestamp: None,
                };
                drop(producer.send(record).await.unwrap());
            }
            producer.commit().await.unwrap();
        }
    });
}

fn committed_keys(node: &Node<'_>, topic: &str) -> BTreeSet<String> {
    let all = node.ok(&format!("consume {topic} -o beginning -e --read-committed -f %k\\n"));
    all.lines().map(str::to_owned).collect()
}

#[test]
fn each_generation_has_whole_transactions() {
    let site = Site::new();
    let (old, _) = site.start_three("old");
    old.ok("topic create debits -p 2");
    old.ok("topic create credits -p 2");
    old.ok("config set --topic credits cleanup.policy=compact segment.ms=500");
    old.ok("config set --brokers log.cleaner.backoff.ms=1000");
    let is_done = AtomicBool::new(false);
    let runs = std::thread::scope(|scope| {
        for id in ["a", "b", "c", "d"] {
            scope.spawn(|| transfer(&old, id, &is_done));
        }
        eventually(|| old.extent("debits"), |extent| extent.as_ref().is_some_and(|it| it.end > 10));
        let runs = Vec::from_iter((0..GENERATIONS).map(|_| old.run("backup create backup", "")));
        is_done.store(true, Ordering::Relaxed);
        runs
    });
    assert!(runs.iter().all(|(exit, said)| *exit == 0 && !said.contains("may be incomplete")), "{runs:#?}");
    let new = site.start("new");
    for generation in 1..=GENERATIONS {
        let [debits, credits] = TOPICS.map(|topic| {
            let restored = format!("{topic}{generation}");
            new.ok(&format!(
                "backup restore backup --generation {generation} --topic {topic} --as {restored}"
            ));
            committed_keys(&new, &restored)
        });
        assert!(!debits.is_empty());
        assert_eq!(debits.symmetric_difference(&credits).next(), None, "generation {generation}");
    }
}
