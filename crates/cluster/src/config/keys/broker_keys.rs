//! The table of Kafka's broker keys: the tables of all components in one, sorted by name as DescribeConfigs lists them.

use crate::config::key::ConfigKey;
use crate::config::node::TABLES;

/// Kafka's broker keys, sorted by name.
pub(in crate::config) static BROKER_KEYS: [ConfigKey; COUNT] = merge();

const COUNT: usize = {
    let (mut count, mut table) = (0, 0);
    while table < TABLES.len() {
        count += TABLES[table].len();
        table += 1;
    }
    count
};

/// Merges the tables when the crate is compiled. A table that is not sorted, or a key that is in two tables, is an error then.
const fn merge() -> [ConfigKey; COUNT] {
    let mut merged = [TABLES[0][0]; COUNT];
    let mut taken = [0; TABLES.len()];
    let mut at = 0;
    while at < COUNT {
        let table = next_table(&taken);
        merged[at] = TABLES[table][taken[table]];
        assert!(
            at == 0 || is_before(merged[at - 1].name, merged[at].name),
            "the tables of broker keys must be sorted by name, and no key may be in two of them"
        );
        taken[table] += 1;
        at += 1;
    }
    merged
}

/// The table whose next key comes first. `taken` has the number of keys that were taken from each table.
const fn next_table(taken: &[usize; TABLES.len()]) -> usize {
    let mut first: Option<usize> = None;
    let mut table = 0;
    while table < TABLES.len() {
        if taken[table] < TABLES[table].len() {
            let name = TABLES[table][taken[table]].name;
            first = match first {
                Some(other) if is_before(TABLES[other][taken[other]].name, name) => Some(other),
                Some(_) | None => Some(table),
            };
        }
        table += 1;
    }
    first.expect("there are as many keys as the tables have")
}

/// `a < b`. Constants cannot use the operator on strings.
const fn is_before(a: &str, b: &str) -> bool {
    let (a, b) = (a.as_bytes(), b.as_bytes());
    let mut at = 0;
    while at < a.len() && at < b.len() {
        if a[at] != b[at] {
            return a[at] < b[at];
        }
        at += 1;
    }
    a.len() < b.len()
}
