//! Starts configurations in the shapes that Kafka's users have, and produces and consumes through each. `shapes.txt` lists them.

#![expect(clippy::unwrap_used, reason = "a test may stop at the first surprise")]

mod with_deadlines;
