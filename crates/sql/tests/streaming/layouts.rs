//! Pins what stored jobs depend on. If one of these changes, they need a new format and a migration.

use crate::rig::{Rig, inserts};
use crate::timed::{QUERIES, expand};

/// A value of each SQL type.
const VALUES: &str = "v > 1, CAST(v AS TINYINT), CAST(v AS SMALLINT), CAST(v AS INT), v, CAST(v AS FLOAT), CAST(v AS DOUBLE), \
    CAST(v AS DECIMAL(38, 4)), REPEAT('é', 10 * v), CAST(CAST(v AS STRING) AS BYTES), CAST(ts AS DATE), CAST(ts AS TIME), \
    CAST(ts AS TIMESTAMP(0)), ts, CAST(ts AS TIMESTAMP(6)), CAST(ts AS TIMESTAMP(9)), CAST(ts AS TIMESTAMP_LTZ(3)), \
    ARRAY[v, k], MAP['a', v], ROW(v, ARRAY['b'])";

#[test]
fn the_layouts_and_the_state_of_each_type_and_operator_are_stable() {
    let mut all = String::new();
    for query in QUERIES {
        all += &(Rig::new(&expand(query)).query.layout.join(" | ") + "\n");
    }
    let types = format!("SELECT COUNT(*), CARDINALITY(ARRAY_AGG(v)) FROM e GROUP BY {VALUES}");
    for query in [&types, QUERIES[20], QUERIES[21], QUERIES[25], QUERIES[26]] {
        let mut rig = Rig::new(&expand(query));
        rig.push(
            "e",
            0,
            &[inserts(&[[1, 2, 30], [1, 3, 31]]), vec![(vec![None, None, Some(40)], 1)]].concat(),
        );
        rig.commit(35, usize::MAX);
        all.extend(
            rig.store
                .0
                .borrow()
                .iter()
                .map(|(key, value)| format!("{}:{}\n", hex::encode(key), hex::encode(value))),
        );
    }
    assert!(all == include_str!("state-format-2.txt"), "\n{all}");
}
