//! Starts configurations in the shapes that Kafka's users have, and produces and consumes through each. `shapes.txt` lists them.

mod with_deadlines;
