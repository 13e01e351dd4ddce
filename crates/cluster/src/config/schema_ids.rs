//! The highest schema ids that the registry has assigned. The metadata has a copy, which outlives records of `_schemas`
//! (`docs/internals/design/coordinators.md`).

use super::items;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use wire::limits::STRING_BYTES_MAX;

/// The cluster-wide broker key with the [`SchemaIds`].
pub const SCHEMA_IDS_KEY: &str = "ottla.schema.registry.used.ids";
/// Covers the ids that were assigned after the copy was made.
const MARGIN: i32 = 1_000;

/// The highest id of each context.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchemaIds(pub BTreeMap<String, i32>);

impl SchemaIds {
    /// Reads `CONTEXT:ID,…`.
    #[must_use]
    pub fn parse(value: &str) -> Option<Self> {
        let item = |item: &str| {
            let (context, id) = item.rsplit_once(':').filter(|(context, _)| context.starts_with('.'))?;
            Some((context.replace("%2C", ",").replace("%25", "%"), id.parse().ok()?))
        };
        items(value).map(item).collect::<Option<_>>().map(Self)
    }

    /// The value of the key, with as many contexts as fit. The default context is the first.
    #[must_use]
    pub fn encode(&self) -> String {
        let mut value = String::new();
        for (context, id) in &self.0 {
            let item = format!("{}:{id},", context.replace('%', "%25").replace(',', "%2C"));
            if value.len() + item.len() <= STRING_BYTES_MAX {
                value.push_str(&item);
            }
        }
        value.pop();
        value
    }

    /// The higher id of each context.
    #[must_use]
    pub fn merged(mut self, other: Self) -> Self {
        for (context, id) in other.0 {
            self.0.entry(context).and_modify(|own| *own = id.max(*own)).or_insert(id);
        }
        self
    }

    /// The contexts in which `stored` lacks ids of this copy, other than the margins that restores and recoveries add.
    #[must_use]
    pub fn lost_from(mut self, stored: &Self) -> Self {
        self.0.retain(|context, id| {
            stored
                .0
                .get(context)
                .filter(|has| **has > 0)
                .map_or(*id > 0, |has| *id > *has && (*id - has) % MARGIN != 0)
        });
        self
    }

    /// The ids after which it is safe to continue if this copy may be outdated.
    #[must_use]
    pub fn with_margin(mut self) -> Self {
        self.0
            .values_mut()
            .for_each(|id| *id = id.checked_add(MARGIN).filter(|id| *id < i32::MAX).unwrap_or(*id));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_margin_is_no_loss() {
        let ids = |text| SchemaIds::parse(text).unwrap();
        assert_eq!(
            ids(".:1007,.a:8,.b:1000,.c:3,.d:1008").lost_from(&ids(".:7,.a:7,.c:4,.d:7")),
            ids(".a:8,.b:1000,.d:1008")
        );
    }

    #[test]
    fn any_context_name_survives_and_malformed_values_are_rejected() {
        let ids = SchemaIds([(".".into(), 7), (".a,b%2C:c ".into(), 2)].into());
        assert_eq!(SchemaIds::parse(&ids.encode()), Some(ids));
        assert_eq!(["7", ".:x", "a:1"].map(SchemaIds::parse), [None, None, None]);
    }
}
