//! The use of several clients.

use super::*;
use cluster::{Delta, Image, QuotaLimit, Record};

fn usage() -> QuotaUse {
    let window = Span::from_secs(1);
    QuotaUse::new(&QuotaConfig {
        window,
        window_count: 11,
        controller_window: window,
        controller_window_count: 11,
    })
}

fn quotas(key: QuotaKey, entity: QuotaEntity, limit: f64) -> Quotas {
    let mut image = Image::new(base::Uuid::ZERO);
    let record = Record::Quota { entity, key, limit: QuotaLimit::new(limit) };
    image.replay(&record, &mut Delta::default());
    image.quotas
}

const fn client(client_id: &str) -> QuotaClient<'_> {
    QuotaClient { user: "u", client_id }
}

#[test]
fn clients_that_choose_new_ids_share_a_limit_once_there_are_too_many() {
    let key = QuotaKey::ProducerByteRate;
    let (usage, quotas) = (usage(), quotas(key, QuotaEntity::ClientId(None), 1.0));
    let begun = Instant::ZERO + Span::from_secs(100);
    let record = |id: usize, now| usage.record((&quotas, key), client(&id.to_string()), 10.0, now);
    let waits = (0..CLIENTS_MAX + 5).map(|id| record(id, begun)).filter(|wait| *wait > Span::ZERO).count();
    assert_eq!(waits, 4, "the first further client is within the limit");
    assert_eq!(usage.rates()[&key].by_client.len(), CLIENTS_MAX + 1);
    record(0, begun + Span::from_secs(11));
    assert_eq!(usage.rates()[&key].by_client.len(), 1, "the others have rested");
}

#[test]
fn what_is_over_the_limit_is_not_sent_unless_the_client_is_idle() {
    let key = QuotaKey::ConsumerByteRate;
    let (usage, quotas) = (usage(), quotas(key, QuotaEntity::User(None), 100.0));
    let admit = |amount, millis| {
        usage.admit((&quotas, key), client("c"), amount, Instant::ZERO + Span::from_millis(millis))
    };
    assert_eq!(admit(3_000.0, 0), Span::ZERO, "more than all windows allow, but the first");
    let wait = admit(10.0, 0);
    assert_eq!((wait, admit(10.0, 0)), (Span::from_millis(20_100), wait), "it was not recorded");
    let left = |millis| usage.left((&quotas, key), client("c"), Instant::ZERO + Span::from_millis(millis));
    assert_eq!(left(0), Some(100.0), "that of one window");
    assert_eq!(admit(10.0, 11_000), Span::ZERO);
    assert_eq!(left(11_000), Some(990.0));
}

#[test]
fn changes_are_refused_or_delayed_once_the_tokens_are_used_up() {
    let (usage, quotas) =
        (usage(), quotas(QuotaKey::ControllerMutationRate, QuotaEntity::User(Some("u".into())), 1.0));
    let change = |count, is_strict, seconds| {
        usage.change(&quotas, client(""), (count, is_strict), Instant::ZERO + Span::from_secs(seconds))
    };
    assert_eq!(change(15, true, 0), Span::ZERO, "the last request may take more than there is");
    assert_eq!([change(1, true, 0), change(1, true, 0)], [Span::from_secs(4); 2]);
    assert_eq!(change(1, false, 0), Span::from_secs(5));
    assert_eq!(change(1, true, 5), Span::ZERO);
    let other = QuotaClient { user: "other", client_id: "" };
    assert_eq!(usage.change(&quotas, other, (1_000, true), Instant::ZERO), Span::ZERO);
}
