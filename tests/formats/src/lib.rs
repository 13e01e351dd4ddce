//! Compares each schema format with its usual Rust library, on random schemas and records
//! (`docs/internals/design/coordinators.md`).

#![cfg(test)]

mod avro;
mod json;
mod protobuf;

use base::Rng;

/// The number of random schemas per test.
const SEEDS: u64 = 2_000;
/// The number of records per schema.
const RECORDS: usize = 10;

fn pick<T: Clone>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.index(choices.len())].clone()
}

/// A number of any length, with either sign.
fn integer(rng: &mut Rng) -> i64 {
    rng.next_u64().cast_signed() >> rng.below(64)
}

fn text(rng: &mut Rng) -> String {
    (0..rng.below(5)).map(|_| pick(rng, &['a', 'b', '1', ' ', '"', '\\', '\n', '\0', 'é', '😀'])).collect()
}

fn bytes(rng: &mut Rng, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    rng.fill(&mut bytes);
    bytes
}

/// Fails for a difference, and if one verdict is so rare that agreeing shows little.
#[derive(Default)]
struct Verdicts {
    accepted: usize,
    rejected: usize,
    different: Vec<String>,
}

impl Verdicts {
    fn add(&mut self, ours: bool, theirs: bool, case: impl FnOnce() -> String) {
        match (ours, theirs) {
            (true, true) => self.accepted += 1,
            (false, false) => self.rejected += 1,
            _ => self.different.push(format!("ours {ours}, the library's {theirs}: {}", case())),
        }
    }

    #[track_caller]
    fn check(mut self) {
        let Self { accepted, rejected, .. } = self;
        self.different.sort_by_key(String::len);
        let shortest = self.different[..self.different.len().min(8)].join("\n");
        assert!(shortest.is_empty(), "{} differences:\n{shortest}", self.different.len());
        assert!(
            accepted.min(rejected) * 10 > accepted + rejected,
            "{accepted} accepted, {rejected} rejected"
        );
    }
}
