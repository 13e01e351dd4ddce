//! The rules of a cluster, found by whom and what they are about.

use super::filter::{AclFilter, PatternFilter};
use super::patterns::Patterns;
use super::roles::{GROUP, ROLE, Roles};
use super::{ANY_NAME, Acl, HostPattern, PatternType, Permission, ResourceType, Subject};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base::{Uuid, planted};
use rpds::RedBlackTreeMapSync as Map;

/// All rules. A clone shares its content.
///
/// A check looks at the rules for the caller's principal and at those for everybody, and among them only at the patterns that
/// match. How many other rules there are makes no difference.
#[derive(Clone, Debug, Default)]
pub struct AclSet {
    by_id: Map<Uuid, Arc<Acl>>,
    /// By type of resource and by the principal's name without its type.
    rules: Map<ResourceType, Map<Arc<str>, Patterns<Vec<Rule>>>>,
    /// How many rules have each pattern.
    counts: Map<ResourceType, Patterns<usize>>,
    /// Who has the roles that rules are about.
    roles: Roles,
}

/// A rule with its host parsed.
#[derive(Clone, Debug)]
pub(super) struct Rule {
    id: Uuid,
    pub(super) acl: Arc<Acl>,
    host: HostPattern,
}

impl Rule {
    /// True if the rule is about this client. A rule for `User:*` is about everybody, whatever the type of the principal.
    pub(super) fn is_about(&self, subject: &Subject<'_>, roles: &Roles) -> bool {
        let principal = self.acl.principal();
        let is_principal = principal == (subject.kind, subject.name)
            || match principal {
                ("User", "*") => true,
                (GROUP, name) => subject.groups.iter().any(|group| group == name),
                (ROLE, name) => roles.of(subject).any(|role| role == name),
                _ => false,
            };
        is_principal && self.host.matches(subject.host)
    }
}

impl AclSet {
    /// How many rules there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_id.size()
    }

    /// True if there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// All rules by id.
    pub fn iter(&self) -> impl Iterator<Item = (Uuid, &Arc<Acl>)> {
        self.by_id.iter().map(|(id, acl)| (*id, acl))
    }

    /// The rules that a filter selects, by id.
    pub fn select(&self, filter: &AclFilter) -> impl Iterator<Item = (Uuid, &Arc<Acl>)> {
        let indexed = self.candidates(filter);
        let all = indexed.is_none().then(|| self.iter());
        indexed.into_iter().flatten().chain(all.into_iter().flatten()).filter(|(_, acl)| filter.matches(acl))
    }

    /// The rules with the pattern and the principal of a filter. `None` if it names no pattern.
    fn candidates(&self, filter: &AclFilter) -> Option<Vec<(Uuid, &Arc<Acl>)>> {
        let name = filter.name.as_deref().filter(|_| filter.pattern != PatternFilter::Match)?;
        let Some(principals) = self.rules.get(&filter.resource?) else { return Some(Vec::new()) };
        let patterns = match &filter.principal {
            Some(principal) => Vec::from_iter(principals.get(super::split_principal(principal).1)),
            None => principals.values().collect(),
        };
        let named = patterns.into_iter().flat_map(|patterns| {
            [PatternType::Literal, PatternType::Prefixed].map(|pattern| patterns.of(pattern).get(name))
        });
        let mut found = Vec::from_iter(named.flatten().flatten().map(|rule| (rule.id, &rule.acl)));
        found.sort_unstable_by_key(|(id, _)| *id);
        Some(found)
    }

    /// True if there is a rule with the same fields.
    #[must_use]
    pub fn contains(&self, acl: &Acl) -> bool {
        let (_, name) = acl.principal();
        let patterns = self.rules.get(&acl.resource).and_then(|principals| principals.get(name));
        let rules = patterns.and_then(|patterns| patterns.of(acl.pattern).get(&acl.name));
        rules.is_some_and(|rules| rules.iter().any(|rule| *rule.acl == *acl))
    }

    pub(super) const fn roles(&self) -> &Roles {
        &self.roles
    }

    /// Gives a role to a user or a group, or takes it away.
    pub(crate) fn set_role(&mut self, role: &Arc<str>, member: &str, is_member: bool) {
        self.roles.set(role, member, is_member);
    }

    /// Adds a rule, in place of the one that had this id.
    pub(crate) fn insert(&mut self, id: Uuid, acl: Arc<Acl>) {
        self.remove(id);
        self.edit(&acl, |rules| {
            rules.push(Rule { id, host: HostPattern::new(&acl.host), acl: acl.clone() });
        });
        self.by_id.insert_mut(id, acl);
    }

    /// Removes a rule, if there is one with this id.
    pub(crate) fn remove(&mut self, id: Uuid) {
        let Some(acl) = self.by_id.get(&id).cloned() else { return };
        self.by_id.remove_mut(&id);
        self.edit(&acl, |rules| {
            if planted!(E6) {
                return rules.clear();
            }
            let at = rules.iter().position(|rule| rule.id == id);
            at.map(|at| rules.remove(at));
        });
    }

    /// Changes the rules that have the principal and the pattern of this one. What is empty then is not kept.
    fn edit(&mut self, acl: &Acl, change: impl FnOnce(&mut Vec<Rule>)) {
        let (_, name) = acl.principal();
        let principals = slot(&mut self.rules, &acl.resource);
        let patterns = slot(principals, &name.into());
        let rules = slot(patterns.of_mut(acl.pattern), &acl.name);
        let before = rules.len();
        change(rules);
        let (after, is_empty) = (rules.len(), rules.is_empty());
        if is_empty {
            patterns.of_mut(acl.pattern).remove_mut(&acl.name);
        }
        if patterns.is_empty() {
            principals.remove_mut(name);
        }
        let counts = slot(&mut self.counts, &acl.resource).of_mut(acl.pattern);
        let count = slot(counts, &acl.name);
        *count = *count + after - before;
        if *count == 0 {
            counts.remove_mut(&acl.name);
        }
    }

    /// The patterns of rules for this client, its groups and roles, or for everybody. Some are for another type of principal or
    /// another host.
    pub(super) fn patterns_for<'a>(
        &'a self,
        resource: ResourceType,
        subject: &Subject<'_>,
    ) -> impl Iterator<Item = &'a Patterns<Vec<Rule>>> {
        let principals = self.rules.get(&resource);
        let own = principals.and_then(|principals| principals.get(subject.name));
        let everybodys =
            principals.filter(|_| subject.name != "*").and_then(|principals| principals.get("*"));
        let of_groups = subject.groups.iter().filter_map(move |group| principals?.get(&**group));
        let of_roles = self.roles.of(subject).filter_map(move |role| principals?.get(role));
        own.into_iter().chain(everybodys).chain(of_groups).chain(of_roles)
    }

    /// True if any rule has a principal of this name.
    #[must_use]
    pub fn mentions(&self, principal_name: &str) -> bool {
        self.rules.values().any(|principals| principals.contains_key(principal_name))
    }

    /// True if any rule, for whomever it is, has a pattern that matches the resource.
    pub(super) fn is_ruled(&self, resource: ResourceType, name: &str) -> bool {
        self.counts.get(&resource).is_some_and(|patterns| patterns.matching(name).next().is_some())
    }

    /// True if any rule is about all resources of a type.
    pub(super) fn is_ruled_throughout(&self, resource: ResourceType) -> bool {
        let patterns = self.counts.get(&resource);
        patterns.is_some_and(|patterns| patterns.of(PatternType::Literal).contains_key(ANY_NAME))
    }
}

/// The rules that forbid, or those that allow.
pub(super) fn with(permission: Permission) -> impl Fn(&&Rule) -> bool {
    move |rule| rule.acl.permission == permission
}

/// The value of a key, which is made if it is missing.
fn slot<'a, K: Ord + Clone, V: Default + Clone>(map: &'a mut Map<K, V>, key: &K) -> &'a mut V {
    if !map.contains_key(key) {
        map.insert_mut(key.clone(), V::default());
    }
    map.get_mut(key).expect("it was inserted if it was missing")
}
