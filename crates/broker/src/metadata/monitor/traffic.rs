//! The controller's periodic check of the traffic: it moves leaders if that is switched on, and otherwise reports
//! a large imbalance.

use super::Metadata;
use crate::metadata::forwarding::Requester;
use crate::monitoring::health::{Check, Finding};
use crate::owner::effects::{Effects, Level};
use base::{Instant, Now, Span};
use cluster::config::TRAFFIC_BALANCER_KEY;
use cluster::controller::Command;
use cluster::traffic::{Options, Plan};

const CHECK_EVERY: Span = Span::from_secs(5);
/// An imbalance has to last this long.
const LASTS_FOR: Span = Span::from_secs(30);
/// After moves, the moving averages of the brokers need this long to follow.
const SETTLES_FOR: Span = Span::from_secs(300);
/// A broker with fewer bytes per second is never reported.
const REPORTED_FROM: u64 = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct TrafficCheck {
    due: Instant,
    uneven_since: Option<Instant>,
}

impl Metadata {
    pub(super) fn check_traffic(&mut self, now: Now, fx: &mut Effects) {
        let check = &mut self.monitor.traffic;
        if now.mono < check.due {
            return;
        }
        check.due = now.mono + CHECK_EVERY;
        let (image, volatile) = (self.controller.speculative.as_ref(), &self.controller.volatile);
        let is_on = || image.is_some_and(|image| volatile.balances_traffic(image));
        let outcome = image.and_then(|image| volatile.plan_traffic(image, now.mono));
        let outcome = outcome.filter(|it| !it.as_ref().is_ok_and(|plan| plan.moves.is_empty()));
        check.uneven_since = outcome.as_ref().and(check.uneven_since.or(Some(now.mono)));
        let is_lasting = check.uneven_since.is_some_and(|since| now.mono.since(since) >= LASTS_FOR);
        let finding = match outcome.filter(|_| is_lasting) {
            None => None,
            Some(Err(refusal)) => is_on().then(|| {
                Finding::warning(
                    format!("{TRAFFIC_BALANCER_KEY} has no effect"),
                    refusal.message.trim_end_matches('.'),
                )
            }),
            Some(Ok(plan)) if is_on() => {
                *check = TrafficCheck { due: now.mono + SETTLES_FOR, uneven_since: None };
                fx.log(Level::Info, format!("Leaders are balanced by traffic: {}", summary(&plan)));
                self.decide(now, Requester::Controller, Command::BalanceTraffic(Options::default()), fx);
                None
            }
            Some(Ok(plan)) => of_imbalance(&plan),
        };
        self.shared.health.set(Check::Traffic, finding);
    }
}

fn of_imbalance(plan: &Plan) -> Option<Finding> {
    let [before, after] = plan.peaks();
    let (busiest, _) = plan.brokers.iter().find(|(_, rates)| rates[0] == before)?;
    (before >= REPORTED_FROM && after <= before / 4 * 3).then(|| {
        Finding::warning(
            format!("Broker {busiest} leads more than its share of the traffic: {}", summary(plan)),
            format!("Run `ottla cluster balance`, or set {TRAFFIC_BALANCER_KEY}=true"),
        )
    })
}

fn summary(plan: &Plan) -> String {
    let [before, after] = plan.peaks().map(|rate| rate >> 10);
    format!("{} leader changes take the busiest broker from {before} to {after} KiB/s", plan.moves.len())
}
