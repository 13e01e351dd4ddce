//! Loads on the group coordinator.

use crate::Done;
use crate::consumer::Consumer;
use crate::raw::{call, connect};
use std::collections::BTreeMap;
use std::net::TcpStream;
use std::time::{Duration, Instant};
use wire::Str;
use wire::find_coordinator::FindCoordinatorRequest;
use wire::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};

const FIND_VERSION: i16 = 2;
pub const COMMIT_VERSION: i16 = 8;
/// Consumers that commit at the same time, each in a group of its own.
const COMMITTERS: usize = 32;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Prints how many offsets per second were committed, one by one by each of many consumers.
pub fn commits(node: &str, topic: &str, seconds: f64) -> Done {
    let committers: Vec<_> = (0..COMMITTERS)
        .map(|n| {
            let (node, topic) = (node.to_owned(), topic.to_owned());
            std::thread::spawn(move || {
                committer(&node, &topic, n, seconds).map_err(|error| error.to_string())
            })
        })
        .collect();
    let mut count = 0;
    for committer in committers {
        count += committer.join().map_err(|_| "a committer panicked")??;
    }
    println!("commits_per_s={:.1}", count as f64 / seconds);
    Ok(())
}

fn committer(node: &str, topic: &str, n: usize, seconds: f64) -> Done<u64> {
    let mut stream = connect(node)?;
    let group = Str::from(format!("committer-{n}"));
    find_coordinator(&mut stream, &group)?;
    let (mut start, mut count, mut offset) = (Instant::now(), 0, 0);
    // The first half second creates groups, and does not count.
    let warm = 0.5;
    while start.elapsed().as_secs_f64() < warm + seconds {
        offset += 1;
        let reply = call(&mut stream, COMMIT_VERSION, &commit(&group, topic, offset))?;
        let is_kept = is_kept(&reply);
        if !is_kept && count > 0 {
            return Err(format!("a commit was refused: {reply:?}").into());
        } else if !is_kept {
            // The coordinator is still loading.
            std::thread::sleep(Duration::from_millis(10));
            start = Instant::now();
        }
        count += u64::from(is_kept && start.elapsed().as_secs_f64() > warm);
    }
    Ok(count)
}

/// The request of a consumer that is no member of the group, for the first partition.
pub fn commit(group: &Str, topic: &str, committed_offset: i64) -> OffsetCommitRequest {
    let partition =
        OffsetCommitRequestPartition { committed_offset, committed_leader_epoch: -1, ..Default::default() };
    OffsetCommitRequest {
        group_id: group.clone(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: Str::from(topic.to_owned()),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    }
}

pub fn is_kept(reply: &OffsetCommitResponse) -> bool {
    reply.topics.iter().flat_map(|topic| &topic.partitions).all(|partition| partition.error_code == 0)
}

/// The first one creates the topic of committed offsets.
pub fn find_coordinator(stream: &mut TcpStream, group: &Str) -> Done {
    let request = FindCoordinatorRequest { key: group.clone(), ..Default::default() };
    let end = Instant::now() + TIMEOUT;
    while call(stream, FIND_VERSION, &request)?.error_code != 0 {
        if Instant::now() > end {
            return Err("no broker coordinates groups".into());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Prints how long it takes from the first member until each of them has its share of the partitions.
pub fn rebalance(
    topic: &str,
    partitions: usize,
    members: usize,
    settings: &BTreeMap<String, String>,
) -> Done {
    let start = Instant::now();
    let members: Vec<_> =
        (0..members).map(|_| Consumer::new(settings, topic)).collect::<Result<_, String>>()?;
    let share = partitions / members.len();
    while start.elapsed() < TIMEOUT {
        members.iter().for_each(Consumer::poll);
        if members.iter().all(|member| member.assigned() == share) {
            println!("stable_s={:.3}", start.elapsed().as_secs_f64());
            // Leaving the group takes time that does not count.
            std::process::exit(0);
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Err("the group does not become stable".into())
}
