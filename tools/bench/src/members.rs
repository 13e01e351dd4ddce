//! Many members of a consumer group in one light process: they send heartbeats and take what the coordinator assigns.

use crate::Done;
use crate::groups::find_coordinator;
use crate::raw::{call, connect};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use wire::Str;
use wire::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, RequestTopicPartitions};

const VERSION: i16 = 0;
const CONNECTIONS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(120);
/// What a member sends to leave.
const LEAVING: i32 = -1;

/// What all connections share.
struct Group {
    topic: Str,
    id: Str,
    /// Partitions that members have.
    owned: AtomicUsize,
    /// The latest epoch that a member was told, and how many members are in it.
    epoch: AtomicI32,
    current: AtomicUsize,
    is_shrinking: AtomicBool,
}

struct Member {
    id: Str,
    epoch: i32,
    owned: Vec<RequestTopicPartitions>,
    has_changed: bool,
    next: Instant,
    leaves: bool,
}

/// Prints how long it takes until all members have all partitions: a new group, and after a tenth of them has left.
pub fn reconcile(node: &str, topic: &str, partitions: usize, members: usize) -> Done {
    let group = Arc::new(Group {
        topic: Str::from(topic.to_owned()),
        id: Str::from(format!("members-of-{topic}")),
        owned: AtomicUsize::new(0),
        epoch: AtomicI32::new(0),
        current: AtomicUsize::new(0),
        is_shrinking: AtomicBool::new(false),
    });
    find_coordinator(&mut connect(node)?, &group.id)?;
    // It may still be loading its topic.
    std::thread::sleep(Duration::from_secs(2));
    let start = Instant::now();
    let (failed, failure) = mpsc::channel();
    for n in 0..CONNECTIONS {
        let (group, node, failed) = (Arc::clone(&group), node.to_owned(), failed.clone());
        let range = members * n / CONNECTIONS..members * (n + 1) / CONNECTIONS;
        std::thread::spawn(move || {
            let members = range.map(|n| Member::new(n, n % 10 == 0)).collect();
            let error = connect(&node).and_then(|stream| run(stream, &group, members));
            let _gone = failed.send(error.err().map(|error| error.to_string()));
        });
    }
    let wait = |count: usize, start: Instant| -> Done<f64> {
        while start.elapsed() < TIMEOUT {
            let is_whole = group.owned.load(Ordering::SeqCst) == partitions;
            if is_whole && group.current.load(Ordering::SeqCst) == count {
                return Ok(start.elapsed().as_secs_f64());
            }
            if let Ok(Some(error)) = failure.try_recv() {
                return Err(error.into());
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        Err("the group does not become stable".into())
    };
    println!("formed_s={:.3}", wait(members, start)?);
    std::thread::sleep(Duration::from_secs(3));
    let start = Instant::now();
    group.is_shrinking.store(true, Ordering::SeqCst);
    std::thread::sleep(Duration::from_millis(100));
    println!("reconciled_s={:.3}", wait(members - members.div_ceil(10), start)?);
    std::process::exit(0);
}

fn run(mut stream: TcpStream, group: &Group, mut members: Vec<Member>) -> Done {
    loop {
        let is_shrinking = group.is_shrinking.load(Ordering::SeqCst);
        let now = Instant::now();
        for member in
            members.iter_mut().filter(|member| member.next <= now || (is_shrinking && member.leaves))
        {
            member.beat(&mut stream, group, is_shrinking && member.leaves)?;
        }
        members.retain(|member| member.epoch != LEAVING);
        std::thread::sleep(Duration::from_micros(500));
    }
}

impl Member {
    fn new(n: usize, leaves: bool) -> Self {
        let id = Str::from(format!("member-{n:05}"));
        Self { id, epoch: 0, owned: Vec::new(), has_changed: true, next: Instant::now(), leaves }
    }

    fn count(&self) -> usize {
        self.owned.iter().map(|topic| topic.partitions.len()).sum()
    }

    fn beat(&mut self, stream: &mut TcpStream, group: &Group, leaves: bool) -> Done {
        let is_joining = self.epoch == 0;
        let request = ConsumerGroupHeartbeatRequest {
            group_id: group.id.clone(),
            member_id: self.id.clone(),
            member_epoch: if leaves { LEAVING } else { self.epoch },
            rebalance_timeout_ms: if is_joining { 60_000 } else { -1 },
            subscribed_topic_names: is_joining.then(|| vec![group.topic.clone()]),
            topic_partitions: self.has_changed.then(|| self.owned.clone()),
            ..Default::default()
        };
        let reply = call(stream, VERSION, &request)?;
        if reply.error_code != 0 {
            return Err(format!("a heartbeat is refused: {reply:?}").into());
        }
        self.move_to(group, reply.member_epoch);
        self.next =
            Instant::now() + Duration::from_millis(reply.heartbeat_interval_ms.try_into().unwrap_or(0));
        self.has_changed = false;
        if leaves {
            group.owned.fetch_sub(self.count(), Ordering::SeqCst);
        } else if let Some(assignment) = reply.assignment {
            group.owned.fetch_sub(self.count(), Ordering::SeqCst);
            let topics = assignment.topic_partitions.into_iter();
            self.owned = topics
                .map(|topic| RequestTopicPartitions {
                    topic_id: topic.topic_id,
                    partitions: topic.partitions,
                    ..Default::default()
                })
                .collect();
            group.owned.fetch_add(self.count(), Ordering::SeqCst);
            // A client reports at once what it has now.
            (self.has_changed, self.next) = (true, Instant::now());
        }
        Ok(())
    }

    fn move_to(&mut self, group: &Group, epoch: i32) {
        let latest = group.epoch.fetch_max(epoch, Ordering::SeqCst);
        if epoch > latest {
            group.current.store(0, Ordering::SeqCst);
        } else if epoch == self.epoch || epoch < latest {
            self.epoch = epoch;
            return;
        }
        group.current.fetch_add(1, Ordering::SeqCst);
        self.epoch = epoch;
    }
}
