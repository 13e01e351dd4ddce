//! Broker keys that Kafka does not have.

use crate::config::demotion::{AUTO_DEMOTION_KEY, Cause, DEGRADED_KEY, DEMOTED_KEY};
use crate::config::key::{ConfigKey, Effect, Kind, Update, Valid, row};
use crate::config::node::GROUPS_CLAIM_KEY;
use crate::config::{BALANCER_KEY, DURABILITY_KEY, REMOVAL_KEY};

/// The key that names the file with the keys for secrets.
pub(in crate::config) const SECRETS_KEY_FILE: &str = "ottla.secrets.key.file";

/// The key that chooses the id of a new cluster.
pub const CLUSTER_ID_KEY: &str = "ottla.cluster.id";

/// The key that says whether a node reads the variables of Kafka's images.
pub const KAFKA_ENVIRONMENT_KEY: &str = "ottla.kafka.environment.enable";

/// The key with the lowest producer id that a transactional id keeps.
pub const PRODUCER_ID_FLOOR_KEY: &str = "ottla.producer.id.floor";

/// The key that switches the validation of compressed batches off.
pub(in crate::config) const VALIDATION_KEY: &str = "ottla.compression.validation.enable";

/// The key that makes retention go by timestamps alone.
pub(in crate::config) const RETENTION_ARRIVAL_KEY: &str = "ottla.retention.arrival.time.enable";

/// The key with the size up to which a batch may have any compression ratio.
pub(in crate::config) const RATIO_CHECK_KEY: &str = "ottla.compression.ratio.check.bytes";

/// Keys that Kafka does not have.
pub(in crate::config) const OWN_KEYS: &[ConfigKey] = &[
    row(
        GROUPS_CLAIM_KEY,
        Kind::String,
        Some("groups"),
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used(
            "The claim of a token with the groups of the user. ACLs and roles can name them, as Group:NAME.",
        ),
    ),
    row(
        "ottla.audit.topic.enable",
        Kind::Boolean,
        Some("false"),
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used("Whether the node writes its audit log to the topic __ottla_audit as well."),
    ),
    row(
        AUTO_DEMOTION_KEY,
        Kind::Boolean,
        Some("true"),
        Valid::Any,
        Update::Dynamic,
        None,
        Effect::Used(
            "Whether the controller demotes brokers with a stalled or slow disk, broken links, pauses or a wrong clock; set it cluster-wide.",
        ),
    ),
    row(
        BALANCER_KEY,
        Kind::Boolean,
        Some("true"),
        Valid::Any,
        Update::Dynamic,
        None,
        Effect::Used(
            "Whether replicas and preferred leaders are reassigned automatically to brokers that have fewer; set it cluster-wide.",
        ),
    ),
    row(
        crate::config::TRAFFIC_BALANCER_KEY,
        Kind::Boolean,
        Some("false"),
        Valid::Any,
        Update::Dynamic,
        None,
        Effect::Used(
            "Whether leaders move automatically to replicas on brokers with less traffic; set it cluster-wide.",
        ),
    ),
    row(
        CLUSTER_ID_KEY,
        Kind::String,
        None,
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used(
            "The id of a new cluster, also read from CLUSTER_ID. A node does not start in, or join, a cluster with another id.",
        ),
    ),
    row(
        crate::config::node::INITIAL_USERS_KEY,
        Kind::Password,
        None,
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used(
            "The SCRAM users with which a controller founds a new cluster, such as SCRAM-SHA-512=[name=admin,password=SECRET]. It has no effect afterwards.",
        ),
    ),
    row(
        RATIO_CHECK_KEY,
        Kind::Int,
        Some("67108864"),
        Valid::AtLeast(0),
        Update::Dynamic,
        None,
        Effect::Used(
            "The decompressed size above which a batch may expand at most 500 times, if the broker needs all of it in memory: for compaction, schema validation or another codec.",
        ),
    ),
    row(
        RETENTION_ARRIVAL_KEY,
        Kind::Boolean,
        Some("true"),
        Valid::Any,
        Update::Dynamic,
        None,
        Effect::Used(
            "Whether `retention.ms` also counts from the arrival of records, so that those with old timestamps are kept as long as others. With `false`, only timestamps count, as in Kafka.",
        ),
    ),
    row(
        "ottla.direct.writes.enable",
        Kind::Boolean,
        Some("true"),
        Valid::Any,
        Update::Dynamic,
        None,
        Effect::None,
    ),
    row(
        VALIDATION_KEY,
        Kind::Boolean,
        Some("true"),
        Valid::Any,
        Update::Dynamic,
        None,
        Effect::Used(
            "Whether the records of compressed batches are validated even if no topic config requires it. Without that, one malformed batch can block the consumers of its partition.",
        ),
    ),
    row(
        DEGRADED_KEY,
        Kind::String,
        None,
        Valid::OneOf(&Cause::NAMES),
        Update::PerBroker,
        None,
        Effect::Used("Why the controller has demoted the broker. The controller sets and removes it."),
    ),
    row(
        DEMOTED_KEY,
        Kind::Boolean,
        Some("false"),
        Valid::Any,
        Update::PerBroker,
        None,
        Effect::Used(
            "Whether the broker leads only partitions that have no other in-sync replica; `ottla cluster demote` sets it.",
        ),
    ),
    row(
        DURABILITY_KEY,
        Kind::String,
        Some("flushed"),
        Valid::OneOf(&["flushed", "replicated"]),
        Update::Dynamic,
        None,
        Effect::Used("The durability of topics that do not set flush.messages: flushed or replicated."),
    ),
    row(
        KAFKA_ENVIRONMENT_KEY,
        Kind::Boolean,
        None,
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used("Whether KAFKA_… variables and CLUSTER_ID are read. They are, unless it is false."),
    ),
    row(
        "ottla.metadata.snapshot.entries",
        Kind::Int,
        Some("5000"),
        Valid::AtLeast(1),
        Update::ReadOnly,
        None,
        Effect::Used("Entries of the metadata log after which a snapshot is taken."),
    ),
    row(
        "ottla.metrics.group.offsets.max",
        Kind::Int,
        Some("10000"),
        Valid::AtLeast(0),
        Update::ReadOnly,
        None,
        Effect::Used(
            "The maximum number of group offsets with series by partition in /metrics; 0 for none. Sums by topic are always listed.",
        ),
    ),
    row(
        "ottla.nodes.network.trusted",
        Kind::Boolean,
        Some("false"),
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used(
            "Declares that only nodes can reach the controller listener, so that it need not authenticate although clients must.",
        ),
    ),
    row(
        "ottla.nodes.tls.optional",
        Kind::Boolean,
        Some("false"),
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used(
            "Whether nodes may connect to each other without TLS. Only while a cluster changes to TLS.",
        ),
    ),
    row(
        PRODUCER_ID_FLOOR_KEY,
        Kind::Long,
        Some("0"),
        Valid::AtLeast(0),
        Update::Dynamic,
        None,
        Effect::Used(
            "A transactional id with a lower producer id gets a new one when its next producer starts. `ottla cluster recover` sets it.",
        ),
    ),
    row(
        crate::config::PRODUCER_IDS_KEY,
        Kind::Int,
        Some("500000"),
        Valid::AtLeast(1),
        Update::Dynamic,
        None,
        Effect::Used(
            "The number of producer ids, counted once per partition, at which a node evicts idle ones and throttles the clients that keep creating them.",
        ),
    ),
    row(
        crate::config::SCHEMA_IDS_KEY,
        Kind::List,
        None,
        Valid::Any,
        Update::Dynamic,
        None,
        Effect::Used(
            "The highest schema id of each context, as CONTEXT:ID,…; the default context is a dot. If `_schemas` lacks that id, new ids skip past it. The registry sets it for all brokers.",
        ),
    ),
    row(
        "ottla.scrub.bytes.per.second",
        Kind::Long,
        Some("8388608"),
        Valid::AtLeast(0),
        Update::Dynamic,
        None,
        Effect::Used("How fast the node reads its partitions to find damage; 0 switches the scrubber off."),
    ),
    row(
        "ottla.scrub.interval.ms",
        Kind::Long,
        Some("86400000"),
        Valid::AtLeast(1000),
        Update::Dynamic,
        None,
        Effect::Used("The minimum time between the starts of two passes of the scrubber."),
    ),
    row(
        SECRETS_KEY_FILE,
        Kind::String,
        None,
        Valid::Any,
        Update::ReadOnly,
        None,
        Effect::Used(
            "A file with the keys that encrypt secrets in the metadata, such as passwords of links. The same on each node; `ottla secure key` creates it.",
        ),
    ),
    row(
        REMOVAL_KEY,
        Kind::Boolean,
        Some("false"),
        Valid::Any,
        Update::PerBroker,
        None,
        Effect::Used(
            "Whether the controller unregisters the broker once its process has ended; `ottla cluster remove` sets it.",
        ),
    ),
];
