//! Settings that cannot take effect are rejected or reported.

use super::Site;
use cluster::config::ResourceKind;
use wire::ErrorCode;

#[test]
fn a_value_that_cannot_work_is_rejected() {
    let mut site = Site::start(&[""]);
    assert_eq!(site.create("t", &[1], "remote.storage.enable=false"), 0);
    for setting in
        ["remote.storage.enable=True", "min.cleanable.dirty.ratio=50", "min.cleanable.dirty.ratio=NaN"]
    {
        let codes = [site.create("new", &[1], setting), site.try_set(ResourceKind::Topic, "t", setting).0];
        assert_eq!(codes, [ErrorCode::InvalidConfig as i16; 2], "{setting}");
    }
}

#[test]
fn a_key_that_is_read_at_the_start_asks_for_a_restart() {
    let mut site = Site::start(&[""]);
    let keys = "listeners listener.security.protocol.map config.providers ssl.client.auth ssl.cipher.suites \
        ssl.enabled.protocols ssl.endpoint.identification.algorithm sasl.enabled.mechanisms sasl.jaas.config \
        sasl.kerberos.principal.to.local.rules listener.name.plaintext.ssl.client.auth";
    for key in keys.split(' ') {
        let (_, message) = site.try_set(ResourceKind::Broker, "1", &format!("{key}=x"));
        assert!(message.ends_with("restart the node."), "{key}: {message}");
    }
}

#[test]
fn values_are_stored_in_canonical_form() {
    let mut site = Site::start(&[""]);
    site.create("t", &[1], "unclean.leader.election.enable=False");
    site.set(ResourceKind::Topic, "t", "message.timestamp.type= LogAppendTime ");
    let stored = site.image().overrides(ResourceKind::Topic, "t").unwrap();
    assert_eq!(Vec::from_iter(stored.values()), ["LogAppendTime", "false"]);
}

#[test]
fn a_key_without_effect_is_logged_when_it_is_set_and_at_each_start() {
    let mut site = Site::start(&[""]);
    site.create("a", &[1], "preallocate=true");
    site.create("b", &[1], "preallocate=true");
    site.set(ResourceKind::Broker, "", "num.io.threads=9");
    assert!(site.has_logged("Topic b: preallocate has no effect"));
    assert!(site.has_logged("Broker defaults: num.io.threads has no effect"));
    site.take_down(1);
    site.bring_up(1);
    assert!(site.has_logged("Topic a and 1 more: preallocate has no effect"));
}
