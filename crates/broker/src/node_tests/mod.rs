//! Tests of whole nodes on simulated disks and networks, with one module for each subject.
//!
//! Each module's `CASES` show the effect of its settings; those of sockets, files and HTTP are in `crates/cli/tests/secure`.
//! A case has keys, a value, and a probe that returns whether it sees the effect. The probe must not see it without the
//! setting, and must see it wherever the config table allows the key: in the file, and at run time.

mod admission;
mod backfills;
mod coordinators;
mod corrupt_reads;
mod default_replication;
mod deletion;
mod disagreement;
mod disks;
mod gaps;
mod handovers;
mod health;
mod logs;
mod lost_markers;
mod nodes;
mod protection;
mod replication;
mod requests;
mod schemas;
mod scrubbing;
mod security;
mod share_groups;
mod sharing;
mod site;
mod streams_groups;
mod tails;
mod tiers;
mod validation;

use cluster::config::{ResourceKind, Update, key_of};
use site::Site;

/// Where a key is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Nowhere,
    File,
    EachBroker,
    AllBrokers,
    NewTopic,
    Topic,
    Group,
}

/// One run of a probe.
struct Trial {
    /// `KEY=VALUE`.
    setting: String,
    place: Scope,
}

struct Case {
    /// Separated by spaces; each is tried alone.
    keys: &'static str,
    value: &'static str,
    probe: fn(&Trial) -> bool,
}

const fn case(keys: &'static str, value: &'static str, probe: fn(&Trial) -> bool) -> Case {
    Case { keys, value, probe }
}

fn check(cases: &[Case]) {
    let mut wrong = Vec::new();
    for Case { keys, value, probe } in cases {
        let trials = keys.split(' ').flat_map(|key| places(key).into_iter().map(move |place| (key, place)));
        for (key, place) in trials.chain([(*keys, Scope::Nowhere)]) {
            let trial = Trial { setting: format!("{key}={value}"), place };
            let seen = std::panic::catch_unwind(|| probe(&trial)).ok();
            if seen != Some(place != Scope::Nowhere) {
                wrong.push(format!("{} in {place:?}: effect seen: {seen:?}", trial.setting));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn places(name: &str) -> Vec<Scope> {
    let mut places = match key_of(ResourceKind::Broker, name).map(|key| key.update) {
        None => Vec::new(),
        Some(Update::ReadOnly) => vec![Scope::File],
        Some(Update::PerBroker) => vec![Scope::File, Scope::EachBroker],
        Some(Update::Dynamic) => vec![Scope::File, Scope::EachBroker, Scope::AllBrokers],
    };
    places.extend(key_of(ResourceKind::Topic, name).iter().flat_map(|_| [Scope::NewTopic, Scope::Topic]));
    places.extend(key_of(ResourceKind::Group, name).map(|_| Scope::Group));
    assert!(!places.is_empty(), "{name} is no key");
    places
}

impl Trial {
    /// One node with the topic `t`, and defaults otherwise.
    fn node(&self) -> Site {
        self.cluster(1, "", &[1], "")
    }

    /// The same with more settings in its file.
    fn with_file(&self, file: &str) -> Site {
        self.cluster(1, file, &[1], "")
    }

    /// Nodes with a file, and the topic `t` with replicas and settings. Node 1 is the controller.
    fn cluster(&self, nodes: usize, file: &str, replicas: &[i32], topic: &str) -> Site {
        let at = |place| if self.place == place { self.setting.as_str() } else { "" };
        let mut site = Site::start(&vec![format!("{file} {}", at(Scope::File)).as_str(); nodes]);
        assert_eq!(site.create("t", replicas, &format!("{topic} {}", at(Scope::NewTopic))), 0);
        let (kind, names) = match self.place {
            Scope::Nowhere | Scope::File | Scope::NewTopic => return site,
            Scope::EachBroker => (ResourceKind::Broker, (1..=nodes).map(|id| id.to_string()).collect()),
            Scope::AllBrokers => (ResourceKind::Broker, vec![String::new()]),
            Scope::Topic => (ResourceKind::Topic, vec!["t".into()]),
            Scope::Group => (ResourceKind::Group, vec!["g".into()]),
        };
        for name in names {
            site.set(kind, &name, &self.setting);
        }
        site
    }
}
