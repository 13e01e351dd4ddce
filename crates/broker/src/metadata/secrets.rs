//! After the keys for secrets have changed, the controller encrypts the secrets in the metadata anew.

use super::Metadata;
use super::forwarding::Requester;
use crate::owner::effects::Effects;
use base::{Now, Span};
use cluster::config::{ResourceKind, secret_place};
use cluster::controller::{Command, ConfigChange, ConfigOp, Subject};
use cluster::{Image, Resource};

/// How often the controller looks for secrets that older keys have encrypted.
const CHECK_EVERY: Span = Span::from_secs(10);

impl Metadata {
    /// Encrypts secrets anew when it is time, if there are any.
    pub(super) fn renew_secrets(&mut self, now: Now, fx: &mut Effects) {
        let Some(image) = self.controller.speculative.as_ref() else { return };
        if secrets(image).next().is_none() {
            return;
        }
        if self.controller.secrets_due <= now.mono {
            let renewed = secrets(image).filter_map(|(resource, key, value)| {
                let value =
                    self.node.encryption.renew(&secret_place(resource.kind, &resource.name, key)?, value)?;
                let changes = vec![ConfigChange { key: key.to_owned(), op: ConfigOp::Set(value) }];
                Some(Subject { resource: resource.clone(), changes, replace: false, is_from_link: false })
            });
            let subjects: Vec<Subject> = renewed.collect();
            self.controller.secrets_due = now.mono + CHECK_EVERY;
            if !subjects.is_empty() {
                let command = Command::AlterConfigs { subjects, validate_only: false };
                self.decide(now, Requester::Controller, command, fx);
            }
        }
        fx.wake(self.controller.secrets_due);
    }
}

/// The encrypted settings of all links, brokers and jobs.
fn secrets(image: &Image) -> impl Iterator<Item = (&Resource, &str, &str)> {
    let all = [ResourceKind::MirrorLink, ResourceKind::Broker, ResourceKind::SqlJob]
        .into_iter()
        .flat_map(|kind| image.configs_of(kind));
    all.flat_map(|(resource, set)| {
        let secrets =
            set.iter().filter(|(key, _)| secret_place(resource.kind, &resource.name, key).is_some());
        secrets.map(move |(key, value)| (resource, key.as_str(), value.as_str()))
    })
}
