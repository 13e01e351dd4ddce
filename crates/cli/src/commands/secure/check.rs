//! `ottla secure check`: does what a client does, step by step, and changes nothing.

use crate::connect::Connect;
use crate::failure::{Done, Failure};
use crate::output::{note, say};
use clap::Args;
use client::Security;
use client::core::Address;
use wire::acl::Operation;

/// `ottla secure check`
#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Check that the client may write to this topic. May be repeated.
    #[arg(long, value_name = "TOPIC")]
    write: Vec<String>,
    /// Check that the client may read this topic. May be repeated.
    #[arg(long, value_name = "TOPIC")]
    read: Vec<String>,
    /// Check that the client may be a member of this group. May be repeated.
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

impl Check {
    pub(super) async fn run(self) -> Done {
        let settings = self.connect.settings()?;
        for address in &settings.bootstrap {
            self.log_in(&settings.security, address).await.map_err(Failure::unhealthy)?;
        }
        let brokers = self.connect.admin()?.describe_cluster().await?.brokers;
        say(&format!("metadata: {} brokers", brokers.len()))?;
        for broker in
            brokers.iter().filter(|broker| !broker.is_fenced && !settings.bootstrap.contains(&broker.address))
        {
            let failed = |error| {
                Failure::unhealthy(format!(
                    "{error}; broker {} has this address in advertised.listeners",
                    broker.id
                ))
            };
            self.log_in(&settings.security, &broker.address).await.map_err(failed)?;
        }
        self.check_rights().await
    }

    async fn log_in(&self, security: &Security, address: &Address) -> Result<(), String> {
        let mut report = |step| note(&format!("{address}: {step}"));
        let checked =
            tokio::time::timeout(self.connect.patience(), security.check(address, &mut report)).await;
        let checked =
            checked.map_err(|_| format!("{address}: no response; a firewall may drop the packets"))?;
        checked.map_err(|error| format!("{address}: {error}"))
    }

    async fn check_rights(&self) -> Done {
        let admin = self.connect.admin()?;
        say(&format!("cluster: {}", allowed(&admin.cluster_operations().await?)))?;
        let mut commands = String::new();
        let mut check = |kind: &str, name: &str, needed: Operation, found: Vec<Operation>| {
            if !found.contains(&needed) {
                let operation = needed.name().to_lowercase();
                commands += &format!("\n  ottla acl add --user USER --operation {operation} --{kind} {name}");
            }
            say(&format!("{kind} {name}: {}", allowed(&found)))
        };
        for (topics, needed) in [(&self.write, Operation::Write), (&self.read, Operation::Read)] {
            for topic in topics {
                check("topic", topic, needed, admin.topic_operations(topic).await?)?;
            }
        }
        for group in &self.group {
            check("group", group, Operation::Read, admin.group_operations(group).await?)?;
        }
        if commands.is_empty() {
            return Ok(());
        }
        Err(Failure::failed(format!(
            "the client lacks permissions. An administrator finds the reason with `ottla acl explain`, and grants them with{commands}"
        )))
    }
}

fn allowed(operations: &[Operation]) -> String {
    let names: Vec<_> = operations.iter().map(|operation| operation.name()).collect();
    if names.is_empty() {
        "the client may not describe it".to_owned()
    } else {
        format!("the client may {}", names.join(", "))
    }
}
