//! Schemas as responses show them. Fields without a value are left out, because old clients fail on fields that they do not know.

use super::{Answer, text};
use crate::registry::{Content, Guid, Metadata, Reference, RuleSet, Version};
use crate::schema::SchemaType;
use crate::tags::EntityTags;
use serde::Serialize;
use std::borrow::Cow;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Shown<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<i32>,
    pub(super) guid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) schema_type: Option<SchemaType>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(super) references: Cow<'a, [Reference]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rule_set: Option<&'a RuleSet>,
    pub(super) schema: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ts: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) deleted: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_id: Option<i32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) schema_tags: Vec<EntityTags>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) aliases: Vec<&'a str>,
}

impl<'a> Shown<'a> {
    /// A content without its place. Its guid is given, because it is a hash of all this.
    pub(super) fn content(content: &'a Content, guid: Guid) -> Self {
        Self {
            guid: guid.to_string(),
            schema_type: Some(content.schema_type),
            references: Cow::Borrowed(&content.references),
            metadata: content.metadata.as_ref(),
            rule_set: content.rule_set.as_ref(),
            schema: Cow::Borrowed(&content.text),
            ..Self::default()
        }
    }

    /// A version with all that is known of it.
    pub(super) fn version(subject: &'a str, number: i32, version: &'a Version) -> Self {
        Self {
            subject: Some(subject),
            version: Some(number),
            id: Some(version.id),
            ts: Some(version.registered_at),
            deleted: Some(version.is_deleted),
            ..Self::content(&version.content, version.guid)
        }
    }

    /// The body of a response.
    pub(super) fn text(&self) -> Answer {
        text(self)
    }
}
