//! Compares the decisions with those of a model that goes through all rules.

use super::*;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base::plant::{Bug, arm};
use base::{Rng, Uuid};
use core::net::IpAddr;

const NAMES: &[&str] = &["a", "ab", "abc", "abé", "abè", "b", "ba", "*"];
const PRINCIPALS: &[&str] = &["User:alice", "User:bob", "User:*", "Group:alice", "Role:alice", "Role:reader"];
const MEMBERS: &[&str] = &["User:alice", "User:bob", "Group:alice"];
const HOSTS: &[&str] = &["*", "10.0.0.1", "10.0.0.0/8"];
const OPERATIONS: &[Operation] = &[
    Operation::All,
    Operation::Read,
    Operation::Write,
    Operation::Describe,
    Operation::AlterConfigs,
    Operation::DescribeConfigs,
];
const RESOURCES: &[ResourceType] = &[ResourceType::Topic, ResourceType::Group];

fn pick<T: Copy>(rng: &mut Rng, all: &[T]) -> T {
    all[rng.index(all.len())]
}

fn random_acl(rng: &mut Rng) -> Acl {
    Acl {
        resource: pick(rng, RESOURCES),
        name: pick(rng, NAMES).into(),
        pattern: pick(rng, PatternType::ALL),
        principal: pick(rng, PRINCIPALS).into(),
        host: pick(rng, HOSTS).into(),
        operation: pick(rng, OPERATIONS),
        permission: pick(rng, Permission::ALL),
    }
}

/// Kafka's rules, as its documentation states them, for a client with these principals.
fn model(
    policy: &Policy,
    acls: &[Acl],
    (principals, host): (&[String], IpAddr),
    action: (Operation, ResourceType, &str),
) -> bool {
    let (operation, resource, name) = action;
    if policy.super_users.iter().any(|user| principals.contains(user)) {
        return true;
    }
    let matches = |acl: &&Acl| {
        acl.resource == resource
            && match acl.pattern {
                PatternType::Literal => *acl.name == *name || *acl.name == *"*",
                PatternType::Prefixed => name.starts_with(&*acl.name),
            }
    };
    let ruling: Vec<&Acl> = acls.iter().filter(matches).collect();
    let is_about = |acl: &&&Acl| {
        (principals.iter().any(|own| **own == *acl.principal) || *acl.principal == *"User:*")
            && HostPattern::new(&acl.host).matches(host)
    };
    let says = |permission: Permission, operations: &[Operation]| {
        let mut own = ruling.iter().filter(is_about).filter(|acl| acl.permission == permission);
        own.any(|acl| operations.contains(&acl.operation))
    };
    let mut allowing: Vec<Operation> = [operation, Operation::All].into();
    if operation == Operation::Describe {
        allowing.extend([Operation::Read, Operation::Write, Operation::Delete, Operation::Alter]);
    } else if operation == Operation::DescribeConfigs {
        allowing.push(Operation::AlterConfigs);
    }
    if ruling.is_empty() {
        return policy.allows_unruled;
    }
    !says(Permission::Deny, &[operation, Operation::All]) && says(Permission::Allow, &allowing)
}

/// Every name that a rule could treat differently from others.
fn telling_names(acls: &[Acl]) -> Vec<String> {
    let longer = acls.iter().map(|acl| format!("{}~", acl.name));
    acls.iter().map(|acl| acl.name.to_string()).chain(longer).chain(["~".into()]).collect()
}

#[test]
fn decisions_are_those_of_a_model_that_looks_at_every_rule() {
    let mut allowed = [0, 0];
    // In the last one, the prefix `*` is both allowed and denied.
    for seed in base::seeds(3_000).chain([1_770_394_432]) {
        let rng = &mut Rng::new(seed);
        let mut set = AclSet::default();
        let mut acls = Vec::new();
        for _ in 0..rng.below(9) {
            let acl = random_acl(rng);
            if !set.contains(&acl) {
                set.insert(rng.uuid(), Arc::new(acl.clone()));
                acls.push(acl);
            }
        }
        // Rules that have come and gone leave nothing.
        let gone = rng.uuid();
        set.insert(gone, Arc::new(random_acl(rng)));
        set.remove(gone);
        let given: Vec<(&str, &str)> =
            (0..rng.below(4)).map(|_| (pick(rng, &["alice", "reader"]), pick(rng, MEMBERS))).collect();
        given.iter().for_each(|(role, member)| set.set_role(&(*role).into(), member, true));
        set.set_role(&"reader".into(), "User:bob", false);
        let super_users = if rng.chance(1, 8) { ["User:bob".into()].into() } else { Vec::new() };
        let policy = Policy { super_users, allows_unruled: rng.chance(1, 2) };
        for _ in 0..20 {
            let host: IpAddr = pick(rng, &["10.0.0.1", "10.0.0.2", "::1"]).parse().unwrap();
            let (kind, name) = pick(rng, &[("User", "alice"), ("User", "bob"), ("Group", "alice")]);
            let all_groups: [wire::Str; 1] = ["alice".into()];
            let groups = &all_groups[..usize::from(rng.chance(1, 4))];
            let subject = Subject { kind, name, host, groups };
            let mut principals: Vec<String> = groups.iter().map(|group| format!("Group:{group}")).collect();
            principals.push(format!("{kind}:{name}"));
            let has = |(role, member): &(&str, &str)| {
                (*role, *member) != ("reader", "User:bob") && principals.iter().any(|own| own == member)
            };
            let roles: Vec<String> =
                given.iter().filter(|one| has(one)).map(|(role, _)| format!("Role:{role}")).collect();
            principals.extend(roles);
            let (operation, resource) = (pick(rng, &OPERATIONS[1..]), pick(rng, RESOURCES));
            let ask = |name| policy.allows(&set, &subject, &Action { operation, resource, name });
            let expect = |name: &str| model(&policy, &acls, (&principals, host), (operation, resource, name));
            let named = pick(rng, NAMES);
            assert_eq!(ask(Some(named)), expect(named), "{seed}: {operation} {named} {subject:?} {acls:#?}");
            let some = telling_names(&acls).iter().any(|name| expect(name));
            assert_eq!(ask(None), some, "{seed}: {operation} on any {resource} {subject:?} {acls:#?}");
            allowed[usize::from(expect(named))] += 1;
        }
    }
    assert!(allowed.iter().all(|count| *count > 5_000), "both outcomes are common: {allowed:?}");
}

#[test]
fn without_the_rule_a_removal_would_lift_a_ban() {
    let acl = |operation, permission| Acl {
        resource: ResourceType::Topic,
        name: "orders".into(),
        pattern: PatternType::Literal,
        principal: "User:alice".into(),
        host: "*".into(),
        operation,
        permission,
    };
    let subject = Subject { kind: "User", name: "alice", host: [10, 0, 0, 1].into(), groups: &[] };
    let policy = Policy { allows_unruled: true, ..Policy::default() };
    let is_allowed_after_removal = || {
        let mut set = AclSet::default();
        set.insert(Uuid([1; 16]), Arc::new(acl(Operation::Write, Permission::Deny)));
        set.insert(Uuid([2; 16]), Arc::new(acl(Operation::Read, Permission::Allow)));
        set.remove(Uuid([2; 16]));
        policy.decide(&set, &subject, (Operation::Write, ResourceType::Topic, "orders")).is_allowed
    };
    assert!(!is_allowed_after_removal());
    arm(Some(Bug::E6));
    let is_allowed = is_allowed_after_removal();
    arm(None);
    assert!(is_allowed, "planted bug E6 does its harm");
}

#[test]
fn a_decision_names_the_rule() {
    let acl = |name: &str, permission| Acl {
        resource: ResourceType::Topic,
        name: name.into(),
        pattern: PatternType::Prefixed,
        principal: "User:alice".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission,
    };
    let mut set = AclSet::default();
    set.insert(Uuid([1; 16]), Arc::new(acl("or", Permission::Allow)));
    set.insert(Uuid([2; 16]), Arc::new(acl("order", Permission::Deny)));
    let subject = Subject { kind: "User", name: "alice", host: [10, 0, 0, 1].into(), groups: &[] };
    let policy = Policy::default();
    let deciding =
        |name| match policy.decide(&set, &subject, (Operation::Read, ResourceType::Topic, name)).reason {
            Reason::Acl(acl) => acl.to_string(),
            other @ (Reason::SuperUser | Reason::NoneMatches | Reason::Unruled) => format!("{other:?}"),
        };
    assert_eq!(deciding("orders"), "User:alice is denied Read on every Topic that begins with order");
    assert_eq!(deciding("ore"), "User:alice is allowed Read on every Topic that begins with or");
    assert_eq!(deciding("other"), "Unruled");
}

#[test]
fn a_filter_selects_patterns_by_name_or_by_what_they_match() {
    let names = |filter: AclFilter| {
        let all =
            [("orders", PatternType::Literal), ("ord", PatternType::Prefixed), ("*", PatternType::Literal)];
        let matching = all.into_iter().filter(|(name, pattern)| {
            filter.matches(&Acl {
                resource: ResourceType::Topic,
                name: (*name).into(),
                pattern: *pattern,
                principal: "User:alice".into(),
                host: "*".into(),
                operation: Operation::Read,
                permission: Permission::Allow,
            })
        });
        matching.map(|(name, _)| name).collect::<Vec<_>>()
    };
    let named = |name: &str, pattern| AclFilter { name: Some(name.into()), pattern, ..AclFilter::default() };
    assert_eq!(names(AclFilter::default()), ["orders", "ord", "*"]);
    assert_eq!(names(named("orders", PatternFilter::Match)), ["orders", "ord", "*"]);
    assert_eq!(names(named("ord", PatternFilter::Any)), ["ord"]);
    assert_eq!(names(named("ord", PatternFilter::Only(PatternType::Literal))), [""; 0]);
    let prefixed = AclFilter { pattern: PatternFilter::Only(PatternType::Prefixed), ..AclFilter::default() };
    assert_eq!(names(prefixed), ["ord"]);
    assert_eq!(names(AclFilter { host: Some("10.0.0.1".into()), ..AclFilter::default() }), [""; 0]);
}

#[test]
fn the_index_selects_what_a_scan_selects() {
    let (mut rng, mut set) = (Rng::new(7), AclSet::default());
    for _ in 0..400 {
        let id = Uuid([u8::try_from(rng.between(0, 255)).unwrap(); 16]);
        set.insert(id, Arc::new(random_acl(&mut rng)));
    }
    let mut selected = 0;
    for _ in 0..2_000 {
        let like = random_acl(&mut rng);
        let filter = AclFilter {
            resource: pick(&mut rng, &[None, Some(like.resource), Some(like.resource)]),
            name: Some(like.name.to_string()),
            pattern: pick(
                &mut rng,
                &[PatternFilter::Any, PatternFilter::Match, PatternFilter::Only(like.pattern)],
            ),
            principal: pick(&mut rng, &[true, false]).then(|| like.principal.to_string()),
            ..AclFilter::default()
        };
        let scanned = Vec::from_iter(set.iter().filter(|(_, acl)| filter.matches(acl)));
        selected += scanned.len();
        assert_eq!(Vec::from_iter(set.select(&filter)), scanned, "{filter:?}");
    }
    assert!(selected > 2_000, "{selected}");
}

fn dead_letters_follow_their_source() {
    use PatternType::{Literal, Prefixed};
    use Permission::{Allow, Deny};
    let reads = |allows_unruled, rules: &[(Permission, PatternType, &str)], topic| {
        let mut acls = AclSet::default();
        for (id, &(permission, pattern, name)) in (0..).zip(rules) {
            let (resource, operation) = (ResourceType::Topic, Operation::Read);
            let (name, principal, host) = (name.into(), "User:alice".into(), "*".into());
            acls.insert(
                Uuid([id; 16]),
                Acl { resource, name, pattern, principal, host, operation, permission }.into(),
            );
        }
        let subject = Subject { kind: "User", name: "alice", host: [10, 0, 0, 1].into(), groups: &[] };
        let policy = Policy { allows_unruled, ..Policy::default() };
        policy.decide(&acls, &subject, (Operation::Read, ResourceType::Topic, topic)).is_allowed
    };
    for topic in ["__dlq.pay", "__dlq.__dlq.pay"] {
        for rule in [(Allow, Literal, "pay"), (Allow, Prefixed, "p"), (Allow, Literal, "*")] {
            assert!(reads(false, &[rule], topic));
            assert!(!reads(false, &[rule, (Deny, Prefixed, "__dlq.")], topic));
        }
        for rule in [(Allow, Literal, topic), (Allow, Prefixed, "_"), (Allow, Literal, "mails")] {
            assert!(!reads(false, &[rule], topic));
        }
        assert!(!reads(false, &[(Allow, Literal, "*"), (Deny, Literal, "pay")], topic));
        assert!(reads(true, &[], topic) && !reads(true, &[(Deny, Literal, "pay")], topic));
    }
}

#[test]
fn the_settings_of_dead_letters_are_shown_with_those_of_their_source_but_not_changed() {
    let (mut acls, resource) = (AclSet::default(), ResourceType::Topic);
    let (name, principal, host) = ("pay".into(), "User:alice".into(), "*".into());
    let (pattern, operation, permission) = (PatternType::Literal, Operation::All, Permission::Allow);
    acls.insert(
        Uuid([1; 16]),
        Acl { resource, name, pattern, principal, host, operation, permission }.into(),
    );
    let subject = Subject { kind: "User", name: "alice", host: [10, 0, 0, 1].into(), groups: &[] };
    let may =
        |operation| Policy::default().decide(&acls, &subject, (operation, resource, "__dlq.pay")).is_allowed;
    assert_eq!(
        [Operation::DescribeConfigs, Operation::AlterConfigs, Operation::Write].map(may),
        [true, false, false]
    );
}

#[test]
fn only_readers_of_a_topic_may_read_its_dead_letters() {
    dead_letters_follow_their_source();
    base::plant::assert_caught(Bug::H9, dead_letters_follow_their_source);
}
