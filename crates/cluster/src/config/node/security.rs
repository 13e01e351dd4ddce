//! The keys of encryption, authentication and authorization.

use super::delegation::OLDER_SECRET_KEY;
use crate::acl::{Policy, ROLE};
use crate::config::getter::{Getter, wrong};
use crate::config::key::{ConfigError, ConfigKey, Effect, Kind, Update, Valid, row};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// Kafka's authorizer.
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// The authorizers of Kafka with ZooKeeper, which decide in the same way.
pub(in crate::config) const OLDER_AUTHORIZERS: [&str; 2] =
    ["kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"];

/// What the rules of access control leave open. `None` if everybody may do everything.
pub(super) fn policy(get: &Getter<'_>) -> Result<Option<Policy>, ConfigError> {
    let class = get.text(AUTHORIZER);
    match class.trim() {
        "" => Ok(None),
        class if class == STANDARD_AUTHORIZER || OLDER_AUTHORIZERS.contains(&class) => {
            Ok(Some(Policy { super_users: super_users(get)?, allows_unruled: allows_unruled(get)? }))
        }
        other => {
            let why = format!("no Java class can be loaded; set {AUTHORIZER}={STANDARD_AUTHORIZER}");
            Err(wrong(AUTHORIZER, other, &why))
        }
    }
}

/// Unlike other lists, this one has semicolons: the name of a principal may contain commas.
pub(super) fn super_users(get: &Getter<'_>) -> Result<Vec<String>, ConfigError> {
    let text = get.text(SUPER_USERS);
    let users = text.split(';').map(str::trim).filter(|user| !user.is_empty());
    let check = |user: &str| match user.split_once(':') {
        Some((ROLE, _)) => {
            Err(wrong(SUPER_USERS, user, "expected users and groups: roles can be changed at any time"))
        }
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => Ok(user.to_string()),
        Some(_) | None => {
            Err(wrong(SUPER_USERS, user, "expected TYPE:NAME, such as User:admin, separated by semicolons"))
        }
    };
    users.map(check).collect()
}

fn allows_unruled(get: &Getter<'_>) -> Result<bool, ConfigError> {
    let text = get.text(ALLOW_UNRULED);
    match text.trim() {
        text if text.eq_ignore_ascii_case("true") => Ok(true),
        text if text.is_empty() || text.eq_ignore_ascii_case("false") => Ok(false),
        other => Err(wrong(ALLOW_UNRULED, other, "expected value to be either true or false")),
    }
}

const AUTHORIZER: &str = "authorizer.class.name";
const SUPER_USERS: &str = "super.users";
const ALLOW_UNRULED: &str = "allow.everyone.if.no.acl.found";

/// The keys of Kafka's authorizer, which are none of the broker's there, and a name that Kafka has removed: DescribeConfigs lists
/// them only where they are set, and without their values.
#[rustfmt::skip] // one row per key reads as the table it is
pub(in crate::config) const AUTHORIZER_KEYS: &[ConfigKey] = &[
    row(ALLOW_UNRULED, Kind::Password, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether all operations are allowed on a resource that has no ACL.")),
    row(OLDER_SECRET_KEY, Kind::Password, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The older name of delegation.token.secret.key.")),
    row(SUPER_USERS, Kind::Password, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("Principals that have all permissions, such as `User:admin;User:backup`.")),
];

/// The keys, sorted by name.
#[rustfmt::skip] // one row per key reads as the table it is
pub(super) const KEYS: &[ConfigKey] = &[
    row(AUTHORIZER, Kind::String, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("`org.apache.kafka.metadata.authorizer.StandardAuthorizer` enforces ACLs. Without an authorizer, every client has all permissions.")),
    row("connection.failed.authentication.delay.ms", Kind::Int, Some("100"), Valid::Any, Update::ReadOnly, None, Effect::Used("The delay of the response to a failed authentication, and the initial backoff for the same user from the same address; 0 disables both.")),
    row("connections.max.reauth.ms", Kind::Long, Some("0"), Valid::Any, Update::ReadOnly, None, Effect::Used("The time after which SASL clients must re-authenticate; 0 for never.")),
    row("delegation.token.expiry.check.interval.ms", Kind::Long, Some("3600000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How often the controller removes expired delegation tokens.")),
    row("delegation.token.expiry.time.ms", Kind::Long, Some("86400000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How long a delegation token is valid after it was created or renewed.")),
    row("delegation.token.max.lifetime.ms", Kind::Long, Some("604800000"), Valid::AtLeast(1), Update::ReadOnly, None, Effect::Used("How long a delegation token can be renewed.")),
    row("delegation.token.secret.key", Kind::Password, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The key from which the secrets of delegation tokens are derived, the same on all nodes. Without it there are no tokens.")),
    row("principal.builder.class", Kind::Class, Some("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.client.callback.handler.class", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.enabled.mechanisms", Kind::List, Some("GSSAPI"), Valid::Any, Update::ReadOnly, None, Effect::Used("The SASL mechanisms with which clients can authenticate: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI.")),
    row("sasl.jaas.config", Kind::Password, None, Valid::Any, Update::ReadOnly, None, Effect::Used("As listener.name.NAME.MECHANISM.sasl.jaas.config: the users of PLAIN, the account of this node, or the keytab and the principal of GSSAPI.")),
    row("sasl.kerberos.kinit.cmd", Kind::String, Some("/usr/bin/kinit"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.kerberos.min.time.before.relogin", Kind::Long, Some("60000"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.kerberos.principal.to.local.rules", Kind::List, Some("DEFAULT"), Valid::Any, Update::ReadOnly, None, Effect::Used("Rules that map a Kerberos principal to a user name.")),
    row("sasl.kerberos.service.name", Kind::String, None, Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.kerberos.ticket.renew.jitter", Kind::Double, Some("0.05"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.kerberos.ticket.renew.window.factor", Kind::Double, Some("0.8"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.login.callback.handler.class", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.login.class", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.login.connect.timeout.ms", Kind::Int, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.login.read.timeout.ms", Kind::Int, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.login.refresh.buffer.seconds", Kind::Short, Some("300"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.login.refresh.min.period.seconds", Kind::Short, Some("60"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.login.refresh.window.factor", Kind::Double, Some("0.8"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.login.refresh.window.jitter", Kind::Double, Some("0.05"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("sasl.login.retry.backoff.max.ms", Kind::Long, Some("10000"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.login.retry.backoff.ms", Kind::Long, Some("100"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.mechanism.controller.protocol", Kind::String, Some("GSSAPI"), Valid::Any, Update::ReadOnly, None, Effect::Used("The SASL mechanism with which nodes authenticate on the controller listener: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.")),
    row("sasl.mechanism.inter.broker.protocol", Kind::String, Some("GSSAPI"), Valid::Any, Update::ReadOnly, None, Effect::Used("The SASL mechanism with which brokers authenticate on the inter-broker listener: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.")),
    row("sasl.oauthbearer.allow.unverified.audience", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether tokens with any audience are accepted if sasl.oauthbearer.expected.audience is not set.")),
    row("sasl.oauthbearer.allow.unverified.issuer", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::Used("Whether tokens with any iss claim are accepted if sasl.oauthbearer.expected.issuer is not set.")),
    row("sasl.oauthbearer.assertion.algorithm", Kind::String, Some("RS256"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.claim.aud", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.claim.exp.seconds", Kind::Int, Some("300"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.claim.iss", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.claim.jti.include", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.claim.nbf.seconds", Kind::Int, Some("60"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.claim.sub", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.file", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.private.key.file", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.private.key.passphrase", Kind::Password, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.assertion.template.file", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.client.credentials.client.id", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.client.credentials.client.secret", Kind::Password, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.clock.skew.seconds", Kind::Int, Some("30"), Valid::Any, Update::ReadOnly, None, Effect::Used("The allowed clock skew between the identity provider and the node.")),
    row("sasl.oauthbearer.expected.audience", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("Tokens must have one of these values in the claim aud.")),
    row("sasl.oauthbearer.expected.issuer", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("Tokens must have this value in the claim iss.")),
    row("sasl.oauthbearer.jwks.endpoint.refresh.ms", Kind::Long, Some("3600000"), Valid::Any, Update::ReadOnly, None, Effect::Used("How often the identity provider's public keys (JWKS) are refreshed.")),
    row("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", Kind::Long, Some("10000"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum backoff after a failed JWKS fetch, and the minimum interval between fetches caused by unknown key ids.")),
    row("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", Kind::Long, Some("100"), Valid::Any, Update::ReadOnly, None, Effect::Used("The initial backoff after a failed JWKS fetch. It doubles with each failure.")),
    row("sasl.oauthbearer.jwks.endpoint.url", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::Used("The URL of the identity provider's public keys (JWKS): https, http or file. Required for OAUTHBEARER.")),
    row("sasl.oauthbearer.jwt.retriever.class", Kind::Class, Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.jwt.validator.class", Kind::Class, Some("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.scope", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.scope.claim.name", Kind::String, Some("scope"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.oauthbearer.sub.claim.name", Kind::String, Some("sub"), Valid::Any, Update::ReadOnly, None, Effect::Used("The claim of a token with the name of the user.")),
    row("sasl.oauthbearer.token.endpoint.url", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.server.callback.handler.class", Kind::Class, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("sasl.server.max.receive.size", Kind::Int, Some("524288"), Valid::Any, Update::ReadOnly, None, Effect::Used("The maximum request size before authentication. It is capped at 65536, so the default, which is Kafka's, acts as 65536.")),
    row("security.providers", Kind::String, None, Valid::Any, Update::ReadOnly, None, Effect::None),
    row("ssl.allow.dn.changes", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("ssl.allow.san.changes", Kind::Boolean, Some("false"), Valid::Any, Update::ReadOnly, None, Effect::None),
    row("ssl.cipher.suites", Kind::List, Some(""), Valid::Any, Update::ReadOnly, None, Effect::Used("The cipher suites of TLS listeners, such as TLS_AES_256_GCM_SHA384; empty for all that are safe.")),
    row("ssl.client.auth", Kind::String, Some("none"), Valid::Any, Update::ReadOnly, None, Effect::Used("Client certificate authentication (mTLS) on TLS listeners: none, requested or required.")),
    row("ssl.enabled.protocols", Kind::List, Some("TLSv1.2,TLSv1.3"), Valid::Any, Update::ReadOnly, None, Effect::Used("TLSv1.2, TLSv1.3 or both.")),
    row("ssl.endpoint.identification.algorithm", Kind::String, Some("https"), Valid::Any, Update::ReadOnly, None, Effect::Used("Hostname verification of other nodes' certificates: https, or empty to disable it.")),
    row("ssl.engine.factory.class", Kind::Class, None, Valid::Any, Update::PerBroker, None, Effect::None),
    row("ssl.key.password", Kind::Password, None, Valid::Any, Update::PerBroker, None, Effect::Used("The password of an encrypted private key.")),
    row("ssl.keymanager.algorithm", Kind::String, Some("SunX509"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("ssl.keystore.certificate.chain", Kind::Password, None, Valid::Any, Update::PerBroker, None, Effect::Used("The node's certificates as PEM text, with ssl.keystore.key.")),
    row("ssl.keystore.key", Kind::Password, None, Valid::Any, Update::PerBroker, None, Effect::Used("The node's private key as PEM text.")),
    row("ssl.keystore.location", Kind::String, None, Valid::Any, Update::PerBroker, None, Effect::Used("The file with the node's private key and certificates: PEM, PKCS12 or JKS.")),
    row("ssl.keystore.password", Kind::Password, None, Valid::Any, Update::PerBroker, None, Effect::Used("The password of the key store file.")),
    row("ssl.keystore.type", Kind::String, Some("JKS"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("ssl.principal.mapping.rules", Kind::String, Some("DEFAULT"), Valid::Any, Update::ReadOnly, None, Effect::Used("Rules that map the distinguished name of a client certificate to a user name.")),
    row("ssl.protocol", Kind::String, Some("TLSv1.3"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("ssl.provider", Kind::String, None, Valid::Any, Update::PerBroker, None, Effect::None),
    row("ssl.secure.random.implementation", Kind::String, None, Valid::Any, Update::PerBroker, None, Effect::None),
    row("ssl.trustmanager.algorithm", Kind::String, Some("PKIX"), Valid::Any, Update::PerBroker, None, Effect::None),
    row("ssl.truststore.certificates", Kind::Password, None, Valid::Any, Update::PerBroker, None, Effect::Used("The trusted certificates as PEM text.")),
    row("ssl.truststore.location", Kind::String, None, Valid::Any, Update::PerBroker, None, Effect::Used("The file with the trusted certificates: PEM, PKCS12 or JKS.")),
    row("ssl.truststore.password", Kind::Password, None, Valid::Any, Update::PerBroker, None, Effect::Used("The password of the trust store file.")),
    row("ssl.truststore.type", Kind::String, Some("JKS"), Valid::Any, Update::PerBroker, None, Effect::None),
];
