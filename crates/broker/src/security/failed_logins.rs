//! Failed logins, which make further ones wait, so that passwords cannot be guessed quickly.
//!
//! After a failed login, those of the same user from the same address are checked one after the other, with growing pauses between
//! them. Nobody can thereby keep a user out who connects from elsewhere. Clients with the right password wait for a few seconds
//! at most; if there are more of them than can be checked in this time, the others are disconnected and try again.

use base::{Instant, Span};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

/// How many users and addresses are remembered. Beyond that, the one that has not tried for the longest time is forgotten.
const CLIENTS_MAX: usize = 10_000;
/// The characters of a name that are compared, so that the bound is one for memory, too.
const NAME_MAX: usize = 100;
/// The longest pause between two checks.
const PAUSE_MAX: Span = Span::from_secs(2);
/// The longest time that a login waits.
const WAIT_MAX: Span = Span::from_secs(5);

/// The clients whose last login has failed.
#[derive(Debug, Default)]
pub struct FailedLogins(Mutex<Clients>);

/// An address and the beginning of a user name.
type Client = (IpAddr, Arc<str>);

#[derive(Debug, Default)]
struct Clients {
    pauses: BTreeMap<Client, Pause>,
    /// The same clients in the order in which they have last tried.
    by_age: BTreeMap<u64, Client>,
    /// How often clients have tried.
    count: u64,
}

#[derive(Debug)]
struct Pause {
    /// When the next login can be checked.
    next: Instant,
    /// The pause after that one.
    length: Span,
    /// The place in the order.
    age: u64,
}

/// When the password of a client is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// At once.
    Now,
    /// At this time.
    Later(Instant),
    /// Not at all: too many logins wait already.
    Never,
}

impl Clients {
    /// The pause of a client, which becomes the latest one.
    fn touch(&mut self, client: &Client) -> Option<&mut Pause> {
        let pause = self.pauses.get_mut(client)?;
        self.by_age.remove(&pause.age);
        self.count += 1;
        pause.age = self.count;
        self.by_age.insert(pause.age, client.clone());
        Some(pause)
    }
}

impl FailedLogins {
    /// When the next login of a client can be checked. That time is taken then.
    pub fn next_turn(&self, (host, user): (IpAddr, &str), now: Instant) -> Turn {
        let mut clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let client = client(host, user);
        let Some(pause) = clients.touch(&client) else { return Turn::Now };
        let at = pause.next.max(now);
        if at.since(now) > WAIT_MAX {
            return Turn::Never;
        }
        pause.next = at + pause.length;
        pause.length = (pause.length * 2).min(PAUSE_MAX);
        if at == now { Turn::Now } else { Turn::Later(at) }
    }

    /// A login has failed. `pause` is the time to the next one, if it is the first failure.
    pub fn failed(&self, (host, user): (IpAddr, &str), pause: Span, now: Instant) {
        let (mut clients, client) =
            (self.0.lock().unwrap_or_else(PoisonError::into_inner), client(host, user));
        if pause == Span::ZERO || clients.pauses.contains_key(&client) {
            return;
        }
        if clients.pauses.len() >= CLIENTS_MAX
            && let Some((_, oldest)) = clients.by_age.pop_first()
        {
            clients.pauses.remove(&oldest);
        }
        clients.count += 1;
        let age = clients.count;
        clients.by_age.insert(age, client.clone());
        clients.pauses.insert(client, Pause { next: now + pause, length: (pause * 2).min(PAUSE_MAX), age });
    }

    /// A login has succeeded.
    pub fn succeeded(&self, (host, user): (IpAddr, &str)) {
        let mut clients = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Pause { age, .. }) = clients.pauses.remove(&client(host, user)) {
            clients.by_age.remove(&age);
        }
    }
}

fn client(host: IpAddr, user: &str) -> Client {
    (host, user.chars().take(NAME_MAX).collect::<String>().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Span = Span::from_millis(100);
    const ALICE: (IpAddr, &str) = (IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), "alice");

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::from_millis(millis)
    }

    #[test]
    fn a_thousand_logins_per_second_are_a_few_guesses_per_minute() {
        let logins = FailedLogins::default();
        let (mut checked, mut longest) = (0, Span::ZERO);
        for now in (0..60_000).map(at) {
            let turn = logins.next_turn(ALICE, now);
            checked += u32::from(turn != Turn::Never);
            if let Turn::Later(at) = turn {
                longest = longest.max(at.since(now));
            }
            logins.failed(ALICE, FIRST, now);
        }
        assert!((30..40).contains(&checked), "{checked}");
        assert!(longest <= WAIT_MAX && longest > Span::from_secs(3), "{longest:?}");
    }

    #[test]
    fn only_the_same_user_from_the_same_address_waits_until_a_login_succeeds() {
        let logins = FailedLogins::default();
        logins.failed(ALICE, FIRST, at(0));
        assert_eq!(logins.next_turn((ALICE.0, "bob"), at(1)), Turn::Now);
        assert_eq!(logins.next_turn(([10, 0, 0, 1].into(), "alice"), at(1)), Turn::Now);
        assert_eq!(logins.next_turn(ALICE, at(1)), Turn::Later(at(100)));
        assert_eq!(logins.next_turn(ALICE, at(1)), Turn::Later(at(300)));
        logins.succeeded(ALICE);
        assert_eq!(logins.next_turn(ALICE, at(101)), Turn::Now);
        logins.failed(ALICE, Span::ZERO, at(102));
        assert_eq!(logins.next_turn(ALICE, at(102)), Turn::Now, "the setting switches it off");
    }

    #[test]
    fn clients_that_no_longer_try_are_forgotten_first() {
        let logins = FailedLogins::default();
        let fail = |user: usize| logins.failed((ALICE.0, &user.to_string()), FIRST, at(0));
        (0..CLIENTS_MAX).for_each(fail);
        assert_eq!(logins.next_turn((ALICE.0, "0"), at(0)), Turn::Later(at(100)));
        fail(CLIENTS_MAX);
        assert_eq!(logins.next_turn((ALICE.0, "0"), at(0)), Turn::Later(at(300)));
        assert_eq!(logins.next_turn((ALICE.0, "1"), at(0)), Turn::Now);
        let clients = logins.0.lock().unwrap();
        assert_eq!((clients.pauses.len(), clients.by_age.len()), (CLIENTS_MAX, CLIENTS_MAX));
    }
}
