//! Topics that are deleted and created again with the same name. Only the topic id tells them apart.
//!
//! In a cluster some nodes apply the change later than others. Clients therefore identify such a topic by its id, and
//! the history treats each incarnation as a separate topic: no record of one may be read from another.

use base::Uuid;
use std::collections::BTreeMap;

/// Separates a topic's name from the number of its incarnation.
const NUMBERED: char = '#';

/// Which topics of one name there were, and their ids.
#[derive(Debug, Default)]
pub(crate) struct TopicIncarnations {
    /// How often a topic of this name was deleted.
    deleted: BTreeMap<String, u32>,
    /// The ids of incarnations.
    ids: BTreeMap<String, Uuid>,
}

/// The name that a topic has in the cluster.
pub(crate) fn base_name(topic: &str) -> &str {
    topic.split_once(NUMBERED).map_or(topic, |(base, _)| base)
}

impl TopicIncarnations {
    /// The latest topic of this name.
    pub(crate) fn latest(&self, base: &str) -> String {
        match self.deleted.get(base) {
            None => base.to_owned(),
            Some(times) => format!("{base}{NUMBERED}{times}"),
        }
    }

    /// The names under which topics were deleted, and how often.
    pub(crate) fn ended(&self) -> impl Iterator<Item = (&String, u32)> {
        self.deleted.iter().map(|(name, times)| (name, *times))
    }

    /// The topic was deleted; the next one with this name is a new incarnation.
    pub(crate) fn end(&mut self, topic: &str) {
        *self.deleted.entry(base_name(topic).to_owned()).or_default() += 1;
    }

    /// The topic's id, if known.
    pub(crate) fn id(&self, topic: &str) -> Option<Uuid> {
        self.ids.get(topic).copied()
    }

    /// True if this is the topic's id. An unknown id is recorded, if the topic exists.
    pub(super) fn is(&mut self, topic: &str, id: Uuid, is_there: bool) -> bool {
        if let Some(known) = self.ids.get(topic) {
            return *known == id;
        }
        let is_new = is_there && !id.is_zero() && !self.ids.values().any(|known| *known == id);
        if is_new {
            self.ids.insert(topic.to_owned(), id);
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_id_identifies_one_incarnation() {
        let (mut incarnations, id) = (TopicIncarnations::default(), |byte| Uuid([byte; 16]));
        assert!(!incarnations.is("t", id(1), false), "it is not there yet");
        assert!(incarnations.is("t", id(1), true) && !incarnations.is("t", id(2), true));
        incarnations.end("t");
        let next = incarnations.latest("t");
        assert_eq!((next.as_str(), base_name(&next)), ("t#1", "t"));
        assert!(!incarnations.is(&next, id(1), true), "it has been another");
        assert!(incarnations.is(&next, id(2), true) && incarnations.is("t", id(1), false));
    }
}
