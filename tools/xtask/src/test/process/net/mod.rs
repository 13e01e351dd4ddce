//! A cluster of three real processes with a faulty network: all data between nodes, and between clients and nodes,
//! passes through a proxy that blocks, delays, slows down and closes connections in the middle of a frame, in one
//! direction or both. Unmodified idempotent clients write all the time; at the end every acknowledged line exists
//! exactly once and in order.
//!
//! All random choices come from one seed, which is printed: `cargo xtask net SEED` repeats them. The timing is real and
//! not repeated.

mod conditions;
mod proxy;

pub(crate) use proxy::{Listener, Net};

use super::cluster::{SAFE, controller, gap_titles, gaps, taken_over, whole};
use super::leaders::Oracle;
use crate::clock::{now, sleep};
use crate::shell::say;
use crate::test::Extent;
use crate::test::harness::load::{Client, Loads, check, create_topics};
use crate::test::harness::members::Cluster;
use crate::test::harness::seeds::draw_seed;
use conditions::{Direction, End, LinkConditions, Rng};
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a cut lasts: longer than a broker's session (9 s).
const CUT: Duration = Duration::from_secs(12);
/// How long other faults last.
const BAD: Duration = Duration::from_secs(8);
/// How long the storm at the end lasts, and its changes.
const STORM: Duration = Duration::from_secs(30);
const CHANGE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_millis(2_500));
/// Delays of a bad network.
const LATE: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(80));
/// A drip.
const BYTES_PER_SECOND: u64 = 20_000;
/// Between two connections that end.
const TEARS: Duration = Duration::from_millis(300);
const NODES: [i32; 3] = [1, 2, 3];
/// Leaders go back to where they were between two rows.
const SETTINGS: &str = "leader.imbalance.check.interval.seconds=3";
/// How long that may take, and how often it is looked at.
const TIMEOUT: Duration = Duration::from_secs(30);
const LOOKS: Duration = Duration::from_millis(200);

/// Runs this lane only, from a given or a random seed, with all rows or those whose name contains a text.
pub(crate) fn alone(arguments: &[&str]) -> Result<(), String> {
    let seed = match arguments.first() {
        None => None,
        Some(text) => Some(text.parse().map_err(|_| format!("{text} is no seed"))?),
    };
    crate::cargo::build(crate::cargo::Stage::Broker)?;
    let named = arguments.get(1).copied().unwrap_or_default();
    run(seed.unwrap_or_else(draw_seed), |_, row| row.name.contains(named))
}

/// Every second row, starting with the first or the second depending on the seed, and the last; all of them in a long
/// run.
pub(crate) fn lane(extent: Extent) -> Result<(), String> {
    let seed = crate::test::harness::seeds::seed()?.unwrap_or_else(draw_seed);
    let is_last = |at: usize| at + 1 == ROWS.len();
    run(seed, |at, _| extent == Extent::Long || is_last(at) || at % 2 == usize::from(seed.is_multiple_of(2)))
}

fn run(seed: u64, is_chosen: impl Fn(usize, &Row) -> bool) -> Result<(), String> {
    say(&format!("a bad network: `cargo xtask net {seed}`"));
    let mut net = Net::new(seed);
    let mut cluster = Cluster::start_behind("net", NODES.len(), SETTINGS, &mut net)?;
    create_topics(&cluster, &Client::ALL, &SAFE)?;
    let mut loads = Loads::start("net", &Client::ALL, &cluster.fronts())?;
    let mut table = Table { net, rng: Rng::new(seed), rows: Vec::new() };
    let mut rows = ROWS.iter().enumerate().filter(|(at, row)| is_chosen(*at, row));
    let outcome = rows.try_for_each(|(at, row)| {
        // Its own random numbers, so that a row is the same whichever rows run before it.
        table.rng = Rng::new(seed ^ at as u64);
        table.row(row, &mut cluster, &mut loads)
    });
    table.print();
    outcome?;
    loads.no_failures()?;
    let lines = check(&loads.end()?, &cluster.fronts())?;
    say(&format!("a bad network: {lines} lines acknowledged, 0 lost, 0 duplicated, 0 reordered"));
    Ok(())
}

/// The roles of the nodes when a row begins. Each leads a partition.
struct Roles {
    controller: i32,
    /// Is not the controller.
    leader: i32,
    /// A follower of both.
    third: i32,
}

impl Roles {
    /// Once every node leads what it is preferred for.
    fn of(cluster: &Cluster) -> Result<Self, String> {
        let start = now();
        while !each_leads_one(cluster)? {
            if start.elapsed() > TIMEOUT {
                return Err("the preferred replicas do not lead again".into());
            }
            sleep(LOOKS);
        }
        let controller = id(controller(cluster)?);
        let mut others = NODES.into_iter().filter(|node| *node != controller);
        let (leader, third) = others.next().zip(others.next()).ok_or("there are not three nodes")?;
        Ok(Self { controller, leader, third })
    }
}

/// True if all nodes agree.
fn each_leads_one(cluster: &Cluster) -> Result<bool, String> {
    let all = NODES.into_iter().collect::<BTreeSet<_>>();
    for node in cluster.all() {
        let leaders = Oracle::of(node)?.leaders(Client::Librdkafka.topic())?;
        if leaders.into_iter().collect::<BTreeSet<_>>() != all {
            return Ok(false);
        }
    }
    Ok(true)
}

/// What happens to the network.
enum Bad {
    /// These ways are cut.
    Cut(fn(&Roles) -> Vec<Direction>),
    /// This node is disconnected until others lead its partitions.
    Isolated {
        target: fn(&Roles) -> i32,
        from_clients: bool,
    },
    /// This node is disconnected and then killed, as in a power failure: its connections are not closed.
    Vanished(fn(&Roles) -> i32),
    Everywhere(LinkConditions),
    Tears,
    Storm,
}

struct Row {
    name: &'static str,
    bad: Bad,
}

const ROWS: &[Row] = &[
    Row { name: "a leader's bytes do not reach a follower", bad: Bad::Cut(|r| one_way(r.leader, r.third)) },
    Row { name: "a follower's bytes do not reach its leader", bad: Bad::Cut(|r| one_way(r.third, r.leader)) },
    Row {
        name: "a leader's bytes do not reach the controller",
        bad: Bad::Cut(|r| one_way(r.leader, r.controller)),
    },
    Row {
        name: "the controller's bytes do not reach a leader",
        bad: Bad::Cut(|r| one_way(r.controller, r.leader)),
    },
    Row {
        name: "a leader and the controller do not reach each other",
        bad: Bad::Cut(|r| both_ways(r.leader, r.controller)),
    },
    Row { name: "the controller reaches no node", bad: Bad::Cut(|r| from(r.controller)) },
    Row { name: "no node reaches the controller", bad: Bad::Cut(|r| to(r.controller)) },
    Row {
        name: "a leader is cut off from all",
        bad: Bad::Isolated { target: |r| r.leader, from_clients: true },
    },
    Row {
        name: "a leader is cut off from the nodes",
        bad: Bad::Isolated { target: |r| r.leader, from_clients: false },
    },
    Row {
        name: "the controller is cut off from all",
        bad: Bad::Isolated { target: |r| r.controller, from_clients: true },
    },
    Row {
        name: "the controller is cut off from the nodes",
        bad: Bad::Isolated { target: |r| r.controller, from_clients: false },
    },
    Row { name: "a leader vanishes, its connections half open", bad: Bad::Vanished(|r| r.leader) },
    Row { name: "the controller vanishes, its connections half open", bad: Bad::Vanished(|r| r.controller) },
    Row {
        name: "20 to 80 ms everywhere",
        bad: Bad::Everywhere(LinkConditions { is_cut: false, delay: LATE, bytes_per_second: None }),
    },
    Row {
        name: "20 KB/s on every connection",
        bad: Bad::Everywhere(LinkConditions {
            is_cut: false,
            delay: (Duration::ZERO, Duration::ZERO),
            bytes_per_second: Some(BYTES_PER_SECOND),
        }),
    },
    Row { name: "connections end in the middle of frames", bad: Bad::Tears },
    Row { name: "a storm: all of it, anywhere", bad: Bad::Storm },
];

fn one_way(from: i32, to: i32) -> Vec<Direction> {
    vec![(End::Node(from), End::Node(to))]
}

fn both_ways(one: i32, other: i32) -> Vec<Direction> {
    [one_way(one, other), one_way(other, one)].concat()
}

fn from(node: i32) -> Vec<Direction> {
    NODES.into_iter().filter(|other| *other != node).flat_map(|other| one_way(node, other)).collect()
}

fn to(node: i32) -> Vec<Direction> {
    from(node).into_iter().map(|(from, to)| (to, from)).collect()
}

fn around(node: i32, with_clients: bool) -> Vec<Direction> {
    let clients = [(End::Clients, End::Node(node)), (End::Node(node), End::Clients)];
    let clients = clients.into_iter().filter(|_| with_clients);
    from(node).into_iter().chain(to(node)).chain(clients).collect()
}

fn everywhere() -> Vec<Direction> {
    NODES.into_iter().flat_map(|node| [from(node), around(node, true).split_off(4)].concat()).collect()
}

struct Table {
    net: Net,
    rng: Rng,
    rows: Vec<String>,
}

impl Table {
    fn row(&mut self, row: &Row, cluster: &mut Cluster, loads: &mut Loads) -> Result<(), String> {
        let roles = Roles::of(cluster)?;
        loads.mark()?;
        let led = self.strike(&row.bad, &roles, cluster).map_err(|error| format!("{}: {error}", row.name))?;
        // What was held up arrives after all, or its connections end: either is drawn.
        let ends = self.rng.below(2) == 0;
        self.net.heal(ends);
        let start = now();
        cluster.restart_gone()?;
        loads.wait_until_written().map_err(|error| format!("{}: {error}", row.name))?;
        let healed = start.elapsed().as_millis();
        whole(cluster).map_err(|error| format!("{}: {error}", row.name))?;
        let led = led.map_or_else(String::new, |led| led.as_millis().to_string());
        let held = match row.bad {
            Bad::Cut(_) | Bad::Isolated { .. } | Bad::Vanished(_) | Bad::Storm if ends => {
                "its connections ended"
            }
            Bad::Cut(_) | Bad::Isolated { .. } | Bad::Vanished(_) | Bad::Storm => "came late",
            Bad::Everywhere(_) | Bad::Tears => "",
        };
        let line = format!("| {} | {led} | {} | {healed} | {held} |", row.name, gaps(&loads.mark()?));
        say(&line);
        self.rows.push(line);
        Ok(())
    }

    /// Injects the fault; returns how long it took until others had taken over, if they have to.
    fn strike(
        &mut self,
        bad: &Bad,
        roles: &Roles,
        cluster: &mut Cluster,
    ) -> Result<Option<Duration>, String> {
        match bad {
            Bad::Cut(directions) => {
                self.net.set(&directions(roles), CUT_OFF);
                sleep(CUT);
                Ok(None)
            }
            Bad::Isolated { target, from_clients } => {
                self.net.set(&around(target(roles), *from_clients), CUT_OFF);
                led_by_others(cluster, target(roles)).map(Some)
            }
            Bad::Vanished(target) => {
                self.net.set(&around(target(roles), true), CUT_OFF);
                cluster.kill(place(target(roles)));
                led_by_others(cluster, target(roles)).map(Some)
            }
            Bad::Everywhere(conditions) => {
                self.net.set(&everywhere(), *conditions);
                sleep(BAD);
                Ok(None)
            }
            Bad::Tears => {
                self.tears();
                Ok(None)
            }
            Bad::Storm => {
                self.storm();
                Ok(None)
            }
        }
    }

    fn tears(&mut self) {
        let (start, directions) = (now(), everywhere());
        while start.elapsed() < BAD {
            self.net.tear(directions[self.rng.below(directions.len())]);
            sleep(TEARS);
        }
    }

    fn storm(&mut self) {
        let (start, directions) = (now(), everywhere());
        while start.elapsed() < STORM {
            let direction = directions[self.rng.below(directions.len())];
            match self.rng.below(8) {
                0 | 1 => self.net.set(&[direction], CUT_OFF),
                2 => self.net.set(&[direction], LinkConditions { delay: LATE, ..LinkConditions::default() }),
                3 => self.net.set(
                    &[direction],
                    LinkConditions { bytes_per_second: Some(BYTES_PER_SECOND), ..LinkConditions::default() },
                ),
                4 => self.net.tear(direction),
                _ => self.net.heal(self.rng.below(2) == 0),
            }
            let pause = self.rng.between(CHANGE);
            sleep(pause);
        }
    }

    fn print(&self) {
        let titles = gap_titles(&Client::ALL);
        say(&format!(
            "\n| a bad network | led again after, ms | {titles} | written again after, ms | what was held up |"
        ));
        say("|---|---:|---:|---:|---:|---:|---|");
        self.rows.iter().for_each(|row| say(row));
    }
}

const CUT_OFF: LinkConditions =
    LinkConditions { is_cut: true, delay: (Duration::ZERO, Duration::ZERO), bytes_per_second: None };

/// The id of the node at a place in the row, and the other way round.
fn id(at: usize) -> i32 {
    i32::try_from(at + 1).unwrap_or(0)
}

fn place(id: i32) -> usize {
    usize::try_from(id - 1).unwrap_or(0)
}

/// Waits until the others report themselves as leaders of this node's partitions; at least as long as a partition of
/// the network lasts.
fn led_by_others(cluster: &Cluster, id: i32) -> Result<Duration, String> {
    let start = now();
    let oracles: Result<Vec<_>, _> = cluster.others(place(id)).into_iter().map(Oracle::of).collect();
    let led = taken_over(&mut oracles?, place(id))?;
    sleep(CUT.saturating_sub(start.elapsed()));
    Ok(led)
}
