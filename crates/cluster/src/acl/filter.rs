//! Filters select rules, for those who describe or delete them.

use super::{ANY_NAME, Acl, Operation, PatternType, Permission, ResourceType};
use alloc::string::String;
use alloc::sync::Arc;

/// Selects rules. What is `None` selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// The type of the resources.
    pub resource: Option<ResourceType>,
    /// The name in the pattern, or with [`PatternFilter::Match`] the name of a resource.
    pub name: Option<String>,
    /// The patterns.
    pub pattern: PatternFilter,
    /// The principal.
    pub principal: Option<String>,
    /// The host, as the rule has it.
    pub host: Option<String>,
    /// The operation, as the rule has it.
    pub operation: Option<Operation>,
    /// The rules that allow, or those that forbid.
    pub permission: Option<Permission>,
}

/// Selects patterns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// All that have the name.
    #[default]
    Any,
    /// All that match a resource of this name.
    Match,
    /// Those of one type that have the name.
    Only(PatternType),
}

impl AclFilter {
    /// True if the filter selects a rule.
    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        let is_text = |wanted: &Option<String>, text: &Arc<str>| {
            wanted.as_ref().is_none_or(|wanted| **wanted == **text)
        };
        self.resource.is_none_or(|resource| resource == acl.resource)
            && self.matches_pattern(acl)
            && is_text(&self.principal, &acl.principal)
            && is_text(&self.host, &acl.host)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        let Some(name) = &self.name else {
            return !matches!(self.pattern, PatternFilter::Only(pattern) if pattern != acl.pattern);
        };
        match self.pattern {
            PatternFilter::Any => **name == *acl.name,
            PatternFilter::Only(pattern) => pattern == acl.pattern && **name == *acl.name,
            PatternFilter::Match => match acl.pattern {
                PatternType::Literal => **name == *acl.name || *acl.name == *ANY_NAME,
                PatternType::Prefixed => name.starts_with(&*acl.name),
            },
        }
    }
}
