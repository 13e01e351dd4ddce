//! The warnings in a job's status: what it has left out, and what holds its watermark back.

use crate::output::{Losses, Output};
use crate::pipeline::Pipeline;
use crate::pipeline::chain::Chain;
use crate::source::{HoldCause, RETRY_MILLIS, Streams};
use jobs::{Warning, WarningKind, Writer};
use serde::{Deserialize, Serialize};
use sql::OnError;
use std::collections::BTreeMap;
use worker_base::finding::Finding;

/// How long a warning stays after its last occurrence. Records that were left out count until they are redriven or dismissed.
const RECENT_MILLIS: i64 = 3_600_000;
const WARNINGS_MAX: usize = 20;
const REJECTED: &str = "rejected";
const BLOCKED: (&str, &str) = ("has an open transaction", "It advances when that ends or times out");

/// By subject: the time of the last occurrence, their number, and the warning.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Recent(BTreeMap<String, (i64, u64, Warning)>);

fn is_loss(warning: &Warning) -> bool {
    [WarningKind::DeadLetters, WarningKind::LateRecords].contains(&warning.kind)
}

fn is_current((at, _, warning): &(i64, u64, Warning), now: i64) -> bool {
    is_loss(warning) || now - at < RECENT_MILLIS
}

fn counted(count: u64, adjective: &str) -> String {
    format!("{count} {} {adjective}", if count == 1 { "record was" } else { "records were" })
}

impl Recent {
    pub(super) fn current(&self, now: i64) -> impl Iterator<Item = Warning> {
        self.0.values().filter(move |entry| is_current(entry, now)).map(|(.., warning)| warning.clone())
    }

    /// The number of records that the result lacks.
    pub(super) fn left_out(&self) -> u64 {
        self.0.values().filter(|(.., warning)| is_loss(warning)).map(|(_, count, _)| count).sum()
    }

    /// Forgets them, and returns their number.
    pub(super) fn dismiss(&mut self) -> u64 {
        let count = self.left_out();
        self.0.retain(|_, (.., warning)| !is_loss(warning));
        count
    }

    /// Those that are rejected again are counted anew.
    pub(super) fn note_redriven(&mut self, redriven: u64) {
        for (_, count, warning) in
            self.0.values_mut().filter(|(.., warning)| warning.kind == WarningKind::DeadLetters)
        {
            *count = count.saturating_sub(redriven);
            let last = warning.cause.split_once(';').map_or("", |(_, last)| last);
            warning.cause = format!("{};{last}", counted(*count, REJECTED));
        }
        self.0.retain(|_, (_, count, _)| *count > 0);
    }

    pub(super) fn note_findings(&mut self, findings: impl Iterator<Item = Finding>, now: i64) {
        self.0.retain(|_, entry| is_current(entry, now));
        for (subject, warning) in findings {
            self.0.remove(&subject);
            if let Some(warning) = warning.filter(|_| self.0.len() < WARNINGS_MAX) {
                self.0.insert(subject, (now, 1, warning));
            }
        }
    }

    pub(super) fn note_losses(&mut self, output: &mut Output, job: &str, now: i64) {
        let all = [
            (output.invalid.take(), WarningKind::DeadLetters, REJECTED, "Correct the records or the table"),
            (
                output.late.take(),
                WarningKind::LateRecords,
                "late",
                "Raise the delay of the WATERMARK, 'ottla.watermark.delay' for $rowtime, or 'scan.watermark.idle-timeout'",
            ),
        ];
        for (losses, kind, adjective, remedy) in all {
            let Some(Losses { count, last, has_left_out }) = losses else { continue };
            // The subject says whether any of these records is a dead letter.
            let (bare, with_letters) = (adjective.to_owned(), format!("{adjective}, left out"));
            let has_dead_letters = (has_left_out && output.on_error == OnError::DeadLetter)
                || self.0.contains_key(&with_letters);
            let earlier = [&bare, &with_letters].into_iter().filter_map(|subject| self.0.remove(subject));
            let count = count + earlier.map(|(_, before, _)| before).sum::<u64>();
            let cause = format!("{}; the last is {:.400}", counted(count, adjective), without_value(&last));
            let kept = if has_dead_letters {
                let redrive = format!(", and `ottla redrive sql.{job}` tries them again");
                let redrive = if kind == WarningKind::DeadLetters { &redrive[..] } else { "" };
                format!(
                    ". `ottla consume {}` shows those that were left out{redrive}",
                    jobs::dead_letter_topic(job)
                )
            } else {
                String::new()
            };
            self.0.insert(
                if has_dead_letters { with_letters } else { bare },
                (
                    now,
                    count,
                    Warning {
                        kind,
                        cause,
                        remedy: format!(
                            "{remedy}, and run the job's statement with --rebuild to count them{kept}. `ottla job dismiss {job}` gives them up"
                        ),
                    },
                ),
            );
        }
    }
}

/// It stays for as long as the job keeps such rows.
pub(super) fn rejected(job: &str, count: u64) -> Option<Warning> {
    let cause =
        format!("its target lacks {count} rejected or skipped {}", if count == 1 { "row" } else { "rows" });
    let remedy = format!(
        "The headers in dlq.sql.{job} say why. Correct the target, and run `ottla redrive sql.{job}`"
    );
    (count > 0).then_some(Warning { kind: WarningKind::DeadLetters, cause, remedy })
}

/// Users who may see a job's status may not be allowed to read its input.
fn without_value(cause: &str) -> String {
    const INVALID: &str = " is not a valid ";
    let Some((before, expected)) = cause.rsplit_once(INVALID) else { return cause.to_owned() };
    let names = before
        .split_inclusive(": ")
        .enumerate()
        .take_while(|(at, part)| *at == 0 || (part.starts_with('`') && part.ends_with("`: ")));
    format!("{}a value{INVALID}{expected}", names.map(|(_, part)| part).collect::<String>())
}

/// What keeps the watermark from advancing, unless that is only the job's own lag.
pub(super) fn holder(pipeline: &Pipeline<'_>, streams: &Streams<'_>, chain: &Chain) -> Option<Warning> {
    let held = |cause, remedy: &str| {
        Some(Warning { kind: WarningKind::WatermarkHeld, cause, remedy: remedy.to_owned() })
    };
    let is_blocked =
        |(topic, index, _): &(&str, i32, i64)| streams.is_blocked(topic, *index) && pipeline.is_timed(topic);
    if let Some((topic, index, _)) = streams
        .partitions()
        .find(is_blocked)
        .filter(|_| pipeline.watermarks.holder().is_none() || !pipeline.dataflow.waits_for_watermark())
    {
        return held(format!("its watermark waits for {topic}-{index}, which {}", BLOCKED.0), BLOCKED.1);
    }
    if let Some(warning) = lagging_writer(pipeline, streams, chain) {
        return Some(warning);
    }
    // The records that would wait for the watermark may all be behind the transaction.
    if let Some(Writer { job, topic, .. }) =
        chain.blocked.as_ref().filter(|writer| pipeline.is_timed(&writer.topic))
    {
        return held(
            format!(
                "its watermark waits for the job {job}, which writes {topic} and waits for an open transaction"
            ),
            &format!("{}. `ottla job describe {job}` shows where it is", BLOCKED.1),
        );
    }
    if pipeline.has_loaded && !pipeline.dataflow.waits_for_watermark() {
        return None;
    }
    if let Some((topic, (index, hold))) = pipeline.hold(streams) {
        return Some(awaited_producers(topic, index, &hold));
    }
    let watermarks = &pipeline.watermarks;
    if let Some(writer) = chain.slowest.as_ref().filter(|_| watermarks.current() < watermarks.unlimited()) {
        return Some(slowest_writer(writer));
    }
    let (source, index) = watermarks.holder()?;
    let table = &pipeline.inputs[source].table;
    let (why, remedy) = match (streams.backlog(&table.topic, index)?, table.idleness().millis) {
        ((_, true), _) => return None,
        ((1.., _), _) => (BLOCKED.0.to_owned(), BLOCKED.1),
        _ if streams.has_pending(&table.topic, index) => (
            "has records above its high watermark".to_owned(),
            "It advances when they are flushed and replicated: `ottla doctor` shows what delays that",
        ),
        _ if streams.progress[&table.topic].leaders.awaits_producers(index) => (
            "has lost its leader".to_owned(),
            "It advances when producers write to it again, or after five minutes",
        ),
        (_, dataflow::END) => (
            "is quiet, and never idle ('scan.watermark.idle-timeout')".to_owned(),
            "Set that option to a duration",
        ),
        (_, millis)
            if millis <= dataflow::Idleness::SHORT.millis && watermarks.highest() == watermarks.current() =>
        {
            return None;
        }
        (_, millis) => (
            format!("is idle after {} s without records ('scan.watermark.idle-timeout')", millis / 1_000),
            "A lower timeout closes windows earlier, and makes delayed records late",
        ),
    };
    held(format!("its watermark waits for {}-{index}, which {why}", table.topic), remedy)
}

/// For a partition whose position an open transaction has stopped.
pub(super) fn blocked((topic, index): &(String, i32)) -> Warning {
    Warning {
        kind: WarningKind::WatermarkHeld,
        cause: format!("it waits for {topic}-{index}, which {}", BLOCKED.0),
        remedy: BLOCKED.1.to_owned(),
    }
}

fn awaited_producers(topic: &str, index: i32, hold: &HoldCause) -> Warning {
    let (why, when) = match hold {
        HoldCause::Failover => {
            ("has lost an unresponsive leader", format!("{} s after the failover", RETRY_MILLIS / 1_000))
        }
        HoldCause::Stall => ("has stalled, or was not read for some seconds", "within a minute".to_owned()),
    };
    Warning {
        kind: WarningKind::WatermarkHeld,
        cause: format!("its watermark waits for the producers of {topic}-{index}, which {why}"),
        remedy: format!("It advances {when}, once their retries are read"),
    }
}

fn slowest_writer(Writer { job, topic, .. }: &Writer) -> Warning {
    Warning {
        kind: WarningKind::WatermarkHeld,
        cause: format!("its watermark waits for that of the job {job}, which writes {topic}"),
        remedy: format!(
            "See `ottla job describe {job}`: its inputs need later records, or a lower 'scan.watermark.idle-timeout'"
        ),
    }
}

/// It counts even while no rows wait for the watermark, because the rows that would are still with the writer.
fn lagging_writer(pipeline: &Pipeline<'_>, streams: &Streams<'_>, chain: &Chain) -> Option<Warning> {
    let is_awaited = |topic: &&String| !pipeline.has_loaded || pipeline.is_timed(topic);
    let waiter = if pipeline.has_loaded { "watermark" } else { "lookup join" };
    let (cause, remedy) = match chain.stopped.as_ref().filter(|writer| is_awaited(&&writer.topic)) {
        Some(Writer { job, topic, .. }) => (
            format!("its {waiter} waits for the job {job}, which writes {topic} and is not running"),
            format!("`ottla job describe {job}` shows why. Remove that cause, resume the job if it is paused or has failed, or delete it"),
        ),
        None => (
            format!("its {waiter} waits for the job or the mirror that writes {}", streams.behind.iter().find(is_awaited)?),
            "It advances when that has caught up. `ottla job list` shows whether a job before it lags or is not running".to_owned(),
        ),
    };
    Some(Warning { kind: WarningKind::WatermarkHeld, cause, remedy })
}
