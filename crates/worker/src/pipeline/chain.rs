//! Passes completeness along a chain of jobs: limits the watermark by the writers of the inputs, and finds the frontier
//! that this job's readers get.

use crate::clock;
use crate::pipeline::Pipeline;
use crate::source::Streams;
use dataflow::{Barrier, END, Lane, Promise, START};
use jobs::{Frontier, Position, Upstream, Writer};
use sql::Hidden;
use std::time::{Duration, Instant};

/// Each round costs a request for offsets.
const ROUND_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Default)]
pub(crate) struct Chain {
    barrier: Barrier,
    began_at: Option<Instant>,
    /// The lowest times of the writers, in the open round and in the last one.
    promised: Frontier,
    reached: Frontier,
    /// The watermarks that sources have at the end of the open round.
    floors: Vec<(usize, i64)>,
    pub(crate) rounds: u64,
    /// Whether a writer has published a watermark for the event time.
    pub(crate) has_watermarks: bool,
    /// The writer that limits the watermark most.
    pub(crate) slowest: Option<Writer>,
    /// A writer that is neither running nor finished.
    pub(crate) stopped: Option<Writer>,
    /// A writer that waits for an open transaction.
    pub(crate) blocked: Option<Writer>,
    /// A time, and the offsets up to which the inputs have to be read for it.
    reading: Option<(i64, Vec<Position>)>,
    /// A time up to which they are read, and the highest watermark of a partition then.
    aligning: Option<(i64, i64)>,
    own: Frontier,
    /// Whether the output has the partitions of the input, so that its readers see their disorder themselves.
    pub(crate) keeps_partitions: bool,
}

impl Chain {
    /// Sets the limit of the watermark.
    pub(crate) fn follow(
        &mut self,
        upstream: &Upstream,
        pipeline: &mut Pipeline<'_>,
        streams: &mut Streams<'_>,
    ) {
        streams.behind.clone_from(&upstream.behind);
        self.stopped = upstream.writers.iter().find(|writer| !writer.is_up).cloned();
        self.blocked = upstream.writers.iter().find(|writer| writer.frontier.awaits_transaction).cloned();
        if upstream.writers.is_empty() && self.began_at.is_none() {
            self.reached = Frontier::at(END);
            return;
        }
        if !self.barrier.is_in_round()
            && self.began_at.is_none_or(|at| clock::now() - at >= ROUND_INTERVAL)
            && streams.outage().is_none()
        {
            self.begin(&upstream.writers, pipeline, streams);
        }
        if self
            .barrier
            .advance(|(source, index)| streams.position(&pipeline.inputs[source].table.topic, index))
        {
            (self.reached, self.rounds) = (self.promised.clone(), self.rounds + 1);
            self.floors.drain(..).for_each(|(source, floor)| pipeline.watermarks.set_floor(source, floor));
        }
        let is_limited = |input: &crate::pipeline::inputs::Input| {
            input.has_watermark && upstream.writers.iter().any(|writer| writer.topic == input.table.topic)
        };
        pipeline.watermarks.set_limit(if self.rounds > 0 || pipeline.inputs.iter().any(is_limited) {
            self.barrier.limit()
        } else {
            END
        });
    }

    fn begin(&mut self, writers: &[Writer], pipeline: &Pipeline<'_>, streams: &Streams<'_>) {
        let (mut promises, mut ends) = (Vec::new(), Vec::<(Lane, i64)>::new());
        self.began_at = Some(clock::now());
        self.floors.clear();
        for (source, input) in pipeline.inputs.iter().enumerate() {
            let own = || writers.iter().filter(|writer| writer.topic == input.table.topic);
            if own().next().is_none() {
                continue;
            }
            // The next round tries again.
            let Ok(latest) = streams.latest(&input.table.topic) else { return };
            ends.extend(latest.into_iter().map(|(index, end)| ((source, index), end)));
            // The delay still applies, because the topic may have other producers.
            let times =
                own().filter_map(|writer| writer.frontier.watermarks.get(input.table.event_time.as_ref()?));
            let floor =
                times.min().filter(|time| **time < END && input.has_watermark).zip(input.table.delay_millis);
            self.floors.extend(floor.map(|(time, delay)| (source, time.saturating_sub(delay))));
            promises.extend(
                own()
                    .filter(|_| input.has_watermark)
                    .map(|writer| (writer, promise(&writer.frontier, input.table.event_time.as_deref()))),
            );
        }
        let lowest = |time: fn(&Frontier) -> Option<i64>| {
            writers.iter().map(|writer| time(&writer.frontier)).min().unwrap_or(Some(END))
        };
        self.promised = Frontier {
            complete_ms: lowest(|one| one.complete_ms),
            aligned_ms: lowest(|one| one.aligned_ms),
            ..Frontier::default()
        };
        let time = |(_, Promise::Watermark(time) | Promise::CompleteUntil(time)): &&(&Writer, Promise)| *time;
        self.slowest = promises.iter().min_by_key(time).map(|(writer, _)| Writer::clone(writer));
        let promises: Vec<_> = promises.into_iter().map(|(_, promise)| promise).collect();
        self.has_watermarks = promises.iter().any(|promise| matches!(promise, Promise::Watermark(_)));
        self.barrier.begin(&promises, ends, clock::now_millis(), pipeline.watermarks.unlimited());
    }

    /// The times of its frontier. The results of all records so far are committed.
    pub(crate) fn frontier(&mut self, pipeline: &Pipeline<'_>, streams: &Streams<'_>) -> Frontier {
        if self.reading.is_none() {
            let horizon = |(topic, index, _): (&str, i32, i64)| {
                streams.horizon(topic, index).map(|(time, end)| {
                    (time, Position { topic: topic.to_owned(), partition: index, offset: end })
                })
            };
            let all: Option<(Vec<_>, _)> = streams.partitions().map(horizon).collect();
            self.reading = all.and_then(|(times, ends)| Some((times.into_iter().min()?, ends)));
        }
        let read = self.reading.take_if(|(_, ends)| {
            ends.iter().all(|end| streams.position(&end.topic, end.partition) >= end.offset)
        });
        self.own.complete_ms = read.map(|(time, _)| time).or(self.own.complete_ms);
        // Operators with timers emit their rows in order.
        let (watermarks, is_ordered) =
            (&pipeline.watermarks, pipeline.inputs.iter().any(|input| input.is_timed));
        // Behind a filter, a partition that lags may look idle.
        let is_ordered = is_ordered
            || (self.keeps_partitions
                && !pipeline.inputs.iter().any(|input| pipeline.dataflow.filters(input.node)));
        self.aligning = self.aligning.or(self.own.complete_ms.zip(Some(watermarks.highest())));
        let aligned = self.aligning.take_if(|(_, highest)| is_ordered || watermarks.unlimited() >= *highest);
        self.own.aligned_ms = aligned.map(|(time, _)| time).or(self.own.aligned_ms);
        Frontier {
            complete_ms: self.own.complete_ms.min(self.reached.complete_ms),
            aligned_ms: self.own.aligned_ms.min(self.reached.aligned_ms),
            ..Frontier::default()
        }
    }
}

fn promise(frontier: &Frontier, event_time: Option<&str>) -> Promise {
    let time =
        if event_time == Some(Hidden::Rowtime.name()) { frontier.complete_ms } else { frontier.aligned_ms };
    event_time
        .and_then(|column| frontier.watermarks.get(column))
        .map_or(Promise::CompleteUntil(time.unwrap_or(START)), |watermark| Promise::Watermark(*watermark))
}
