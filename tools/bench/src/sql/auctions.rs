//! The events of Nexmark as JSON, for the table in `nexmark/events.sql`.

use super::START_MILLIS;
use crate::Done;
use crate::producer::Producer;
use nexmark::EventGenerator;
use nexmark::config::NexmarkConfig;
use nexmark::event::Event;
use serde_json::{Value, json};

/// The generator makes 10,000 events per second of event time, so these fit into the month of [`START_MILLIS`].
const EVENTS_MAX: usize = 1_000_000_000;

/// The events are the same in every run.
pub fn produce(mut producer: Producer, events: usize) -> Done {
    if events > EVENTS_MAX {
        return Err(format!("at most {EVENTS_MAX} events can be generated").into());
    }
    let config = NexmarkConfig { base_time: START_MILLIS, ..NexmarkConfig::default() };
    for event in EventGenerator::new(config).take(events) {
        producer.send(None, &to_json(&event).to_string(), 0)?;
    }
    producer.flush()?;
    Ok(())
}

fn to_json(event: &Event) -> Value {
    let ts = timestamp(event.timestamp());
    match event {
        Event::Person(person) => json!({ "kind": 0, "ts": ts, "person": {
            "id": person.id, "name": person.name, "email": person.email_address,
            "credit_card": person.credit_card, "city": person.city, "state": person.state, "extra": person.extra,
        }}),
        Event::Auction(auction) => json!({ "kind": 1, "ts": ts, "auction": {
            "id": auction.id, "item": auction.item_name, "description": auction.description,
            "initial_bid": auction.initial_bid, "reserve": auction.reserve, "expires": timestamp(auction.expires),
            "seller": auction.seller, "category": auction.category, "extra": auction.extra,
        }}),
        Event::Bid(bid) => json!({ "kind": 2, "ts": ts, "bid": {
            "auction": bid.auction, "bidder": bid.bidder, "price": bid.price, "channel": bid.channel,
            "url": bid.url, "extra": bid.extra,
        }}),
    }
}

fn timestamp(millis: u64) -> String {
    let seconds = (millis - START_MILLIS) / 1_000;
    let (day, hour, minute) = (1 + seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60);
    format!("2026-01-{day:02} {hour:02}:{minute:02}:{:02}.{:03}", seconds % 60, millis % 1_000)
}
