//! Deleting in two steps. A soft-deleted version does not appear in lists, but stored records can still be read with its schema.

use super::{Answer, Call, Failure, parse_version, text};
use crate::registry::{Record, VersionRecord, names};
use serde_json::json;

impl Call<'_> {
    fn check_writable(&self, subject: &str) -> Result<(), Failure> {
        if self.state.mode_for(subject).is_read_only() {
            let context = names::split(subject).0;
            return Err(Failure::not_permitted(format!(
                "Subject {subject} in context {context} is in read-only mode"
            )));
        }
        Ok(())
    }

    /// Refuses to delete a version to which others refer. A soft-deleted one still counts if the version is to be gone for good.
    fn check_unreferenced(
        &self,
        subject: &str,
        number: i32,
        is_permanent: bool,
        spares_own: bool,
    ) -> Result<(), Failure> {
        let key = (subject.to_owned(), number);
        let mut referrers = self.state.referrers(&key);
        let counts = referrers.any(|((other, _), version)| {
            (is_permanent || !version.is_deleted) && !(spares_own && other == subject)
        });
        if counts { Err(Failure::referenced(subject, number)) } else { Ok(()) }
    }

    pub(super) fn delete_subject(&mut self, subject: &str) -> Answer {
        let subject = self.resolve_alias(subject);
        let is_permanent = self.query.flag("permanent");
        if self.state.versions(&subject).next().is_none() {
            return Err(Failure::subject_not_found(subject));
        }
        let has_live = self.state.live_versions(&subject).next().is_some();
        if !is_permanent && !has_live {
            return Err(Failure::subject_deleted(subject));
        }
        self.check_writable(&subject)?;
        let versions =
            self.state.versions(&subject).filter(|(_, version)| is_permanent || !version.is_deleted);
        let versions: Vec<_> =
            versions.map(|(number, version)| (number, version.other_key.clone())).collect();
        for (number, _) in &versions {
            self.check_unreferenced(&subject, *number, is_permanent, true)?;
        }
        if is_permanent && has_live {
            return Err(Failure::subject_not_deleted(subject));
        }
        let numbers: Vec<i32> = versions.iter().map(|(number, _)| *number).collect();
        if is_permanent {
            self.keep_greatest_ids(&subject);
            for (number, other_key) in versions.into_iter().rev() {
                self.remove_version(&subject, number, other_key);
            }
            self.delete_settings(&subject);
        } else {
            let version = numbers.last().copied().unwrap_or(0);
            self.records.push(Record::DeleteSubject { subject, version });
        }
        text(&json!(numbers))
    }

    pub(super) fn delete_version(&mut self, subject: &str, version: &str) -> Answer {
        let subject = self.resolve_alias(subject);
        let is_permanent = self.query.flag("permanent");
        let wanted = parse_version(version)?;
        if self.state.versions(&subject).next().is_none() {
            return Err(Failure::subject_not_found(subject));
        }
        let latest = || self.state.live_versions(&subject).next_back().map(|(number, _)| number);
        let number = wanted.or_else(latest).ok_or_else(|| Failure::version_not_found(-1))?;
        let found = self.state.version(&subject, number).cloned();
        let found = found.ok_or_else(|| Failure::version_not_found(number))?;
        if !is_permanent && found.is_deleted {
            return Err(Failure::version_deleted(subject, number));
        }
        self.check_writable(&subject)?;
        self.check_unreferenced(&subject, number, is_permanent, false)?;
        if is_permanent && !found.is_deleted {
            return Err(Failure::version_not_deleted(subject, number));
        }
        if is_permanent {
            self.keep_greatest_ids(&subject);
            self.remove_version(&subject, number, found.other_key);
            if self.state.versions(&subject).count() == 1 {
                self.delete_settings(&subject);
            }
        } else {
            let content = (*found.content).clone();
            let value = VersionRecord { id: found.id, content, is_deleted: true, registered_at: self.now };
            self.records.push(Record::Version {
                subject,
                version: number,
                value: Some(Box::new(value)),
                other_key: None,
            });
        }
        text(&json!(number))
    }

    /// Stores the greatest ids before versions are gone for good, so that no id is ever given out twice.
    fn keep_greatest_ids(&mut self, subject: &str) {
        let greatest = self.state.greatest_id(names::split(subject).0);
        if self.state.versions(subject).any(|(_, version)| version.id == greatest) {
            self.records.push(Record::GreatestIds(self.state.greatest_ids()));
        }
    }

    fn delete_settings(&mut self, subject: &str) {
        if self.state.modes().contains_key(subject) {
            self.records.push(Record::Mode { scope: subject.to_owned(), value: None });
        }
        if self.state.configs().contains_key(subject) {
            self.records.push(Record::Config { scope: subject.to_owned(), value: None });
        }
    }

    pub(super) fn delete_context(&mut self, context: &str) -> Answer {
        if self.state.subjects("").any(|(subject, _)| names::split(subject).0 == context) {
            return Err(Failure::context_not_empty(context));
        }
        if self.state.contexts().skip(1).any(|known| known == context) {
            self.records.push(Record::Context { context: context.to_owned(), exists: false });
        }
        Ok(String::new())
    }
}
