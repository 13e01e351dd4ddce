//! Every key that `docs/reference/config.md` lists as working has a test of its effect.

use super::{read, sources};
use crate::shell::root;

/// Folders whose tables have rows of the form `case("KEY KEY", …)`.
const TABLES: [&str; 2] = ["crates/broker/src/node_tests", "crates/cli/tests/secure/settings"];

/// Keys whose effect another test shows: the keys, the file, and the function.
#[rustfmt::skip] // one row per test
const NAMED: &[(&str, &str, &str)] = &[
    ("config.providers", "crates/cli/tests/secure/settings/network.rs", "each_setting_takes_effect"),
    ("controller.quorum.auto.join.enable", "crates/broker/src/metadata/tests.rs", "a_controller_with_auto_join_becomes_a_voter"),
    ("controller.quorum.bootstrap.servers", "crates/broker/src/metadata/tests.rs", "a_node_with_an_empty_directory_joins_through_one_address"),
    ("controller.quorum.voters", "crates/broker/src/metadata/tests.rs", "three_nodes_form_one_cluster_with_the_same_metadata"),
    ("inter.broker.listener.name security.inter.broker.protocol", "crates/broker/src/metadata/topology_tests.rs", "a_new_cluster_replicates_over_the_listener_that_its_files_name"),
    ("sasl.mechanism.inter.broker.protocol", "crates/broker/src/metadata/topology_tests.rs", "brokers_replicate_with_a_login_that_their_controller_does_not_have"),
    ("sasl.mechanism.controller.protocol", "crates/broker/src/metadata/topology_tests.rs", "nodes_log_in_to_controllers_from_the_start"),
    ("ottla.cluster.id", "crates/broker/src/metadata/topology_tests.rs", "controllers_that_are_all_bootstrap_servers_form_one_cluster"),
    ("ottla.kafka.environment.enable", "crates/server/src/settings/validation.rs", "a_node_of_an_early_release_refuses_settings_whose_meaning_would_change"),
    ("max.connections.per.ip", "crates/server/src/net/admission.rs", "bounds_hold_and_are_given_back"),
    ("ottla.audit.topic.enable", "crates/broker/src/schemas/tests.rs", "the_audit_log_goes_to_a_topic_that_clients_cannot_write"),
    ("ottla.console", "crates/cli/tests/console.rs", "a_setting_restricts_the_console"),
    ("ottla.degraded", "crates/broker/src/node_tests/health.rs", "a_degraded_broker_stays_out_of_the_isr_until_it_is_needed_or_has_recovered"),
    ("ottla.demoted", "crates/broker/src/node_tests/health.rs", "a_demoted_broker_leads_only_as_the_last_in_sync_replica"),
    ("ottla.http.ingest.enable", "crates/cli/tests/with_worker/http.rs", "posting_needs_a_login_and_a_permission_unless_it_is_enabled_for_all"),
    ("ottla.http.ingest.origins", "crates/cli/tests/with_worker/http.rs", "posted_json_becomes_records"),
    ("ottla.schema.registry.used.ids", "crates/broker/src/schemas/tests.rs", "no_id_is_assigned_again_after_the_topic_is_deleted_and_reads_do_not_create_it"),
    ("ottla.scram.initial.users", "crates/broker/src/metadata/topology_tests.rs", "initial_users_are_created_once"),
    ("ottla.sql.allowed.targets", "crates/cli/tests/with_worker/connectors.rs", "a_connector_reaches_only_allowed_targets_and_keeps_its_secrets"),
    ("ottla.sql.memory.bytes ottla.sql.query.timeout.ms", "crates/cli/tests/with_worker/http.rs", "a_posted_script_is_limited_in_time_and_memory"),
    ("ottla.sql.state.bytes.max ottla.sql.workers.max", "crates/cli/tests/with_worker/jobs.rs", "jobs_are_limited_in_number_and_state"),
    ("ottla.state.protection.enable", "crates/broker/src/node_tests/protection.rs", "own_state_is_destroyed_only_on_purpose"),
    ("ottla.metadata.snapshot.entries", "crates/broker/src/metadata/tests.rs", "a_member_that_is_far_behind_takes_over_a_snapshot"),
    ("ottla.mirror.adopting ottla.mirror.origins", "crates/cli/tests/mirrors/links.rs", "links_with_prefixes_do_not_loop_and_empty_topics_become_mirrors"),
    ("ottla.mirror.fence", "crates/cluster/src/controller/mirrors.rs", "a_delayed_request_does_not_resume_a_source_topic"),
    ("ottla.mirror.follows.log.start", "crates/cli/tests/mirrors/links.rs", "a_mirror_follows_effective_settings_their_removal_and_the_log_start"),
    ("ottla.mirror.promoted", "crates/cli/tests/mirrors/links.rs", "a_failback_recognizes_mirrored_records_that_the_source_has_deleted"),
    ("ottla.mirror.skipped ottla.mirror.trimmed.partitions", "crates/cli/tests/mirrors/links.rs", "a_gap_stops_an_empty_mirror_and_is_recorded_when_it_is_skipped"),
    ("ottla.mirror.cuts", "crates/broker/src/api/tests/copies.rs", "records_that_the_other_cluster_never_had_are_removed_once"),
    ("ottla.mirror.link ottla.mirror.state", "crates/broker/src/api/tests/copies.rs", "clients_write_to_a_copy_only_after_its_promotion"),
    ("ottla.mirror.source.id ottla.mirror.source.topic", "crates/cli/tests/mirrors/links.rs", "a_mirror_keeps_its_records_when_its_source_is_recreated"),
    ("ottla.unregister.when.stopped", "crates/broker/src/node_tests/nodes.rs", "a_broker_that_is_marked_for_removal_is_unregistered_once_it_stops"),
    ("ottla.store.access.key.id ottla.store.endpoint ottla.store.region ottla.store.secret.access.key", "crates/cli/tests/backups/tiers.rs", "a_bucket_serves_old_records_and_survives_its_cluster"),
    ("ottla.store.ca.file", "crates/cli/tests/startup.rs", "a_store_that_lacks_a_ca_or_a_supported_identity_names_what_works"),
    ("ottla.store.instance.credentials", "crates/cli/tests/backups/tiers.rs", "a_node_asks_for_instance_credentials_only_if_it_may"),
    ("process.roles", "crates/broker/src/metadata/tests.rs", "controllers_and_brokers_may_be_nodes_of_their_own"),
    ("replica.selector.class", "crates/broker/src/replication/tests/failover.rs", "a_consumer_reads_committed_records_from_the_replica_in_its_rack"),
    ("sasl.jaas.config", "crates/broker/src/node_tests/security.rs", "each_setting_takes_effect"),
    ("sasl.kerberos.principal.to.local.rules", "tools/xtask/src/test/clients/secure/kerberos.rs", "check"),
];

pub(super) fn check(wrong: &mut Vec<String>) {
    for (keys, file, test) in NAMED {
        if !read(&root().join(file)).contains(&format!("fn {test}(")) {
            wrong.push(format!("{file} has no function {test}, which is named as the test of {keys}"));
        }
    }
    let tables: String =
        TABLES.iter().flat_map(|folder| sources(&root().join(folder))).map(|file| read(&file)).collect();
    let page = read(&root().join("docs/reference/config.md"));
    if listed(&page).next().is_none() {
        wrong.push("docs/reference/config.md has no table of keys that tidy recognises".into());
    }
    for key in untested(&page, &tables) {
        wrong.push(format!(
            "docs/reference/config.md lists {key}, but no test shows its effect: add a case to {}",
            TABLES.join(" or ")
        ));
    }
}

/// The keys in the tables that have a column for the type.
fn listed(page: &str) -> impl Iterator<Item = &str> {
    let rows = page.split("\n\n").filter(|block| block.starts_with("| key | type |")).flat_map(str::lines);
    rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next())
}

fn untested<'a>(page: &'a str, tables: &str) -> Vec<&'a str> {
    let cases =
        tables.lines().filter_map(|line| line.trim_start().strip_prefix("case(\"")?.split('"').next());
    let tested: Vec<_> =
        cases.chain(NAMED.iter().map(|(keys, ..)| *keys)).flat_map(|keys| keys.split(' ')).collect();
    listed(page).filter(|key| !tested.contains(key)).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_listed_key_without_a_case_is_found() {
        let page = "| key | type |\n|---|---|\n| `a.ms` | int |\n| `log.a.ms` | int |\n\n| key | instead |\n| `b` | c |";
        assert_eq!(
            super::untested(page, "    case(\"x log.a.ms\", \"1\", f),\n    // case(\"a.ms\""),
            ["a.ms"]
        );
    }
}
