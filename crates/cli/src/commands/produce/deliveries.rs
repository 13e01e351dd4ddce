//! Follows the outcomes of records that were sent: reports them in order, and counts them.

use super::AcksArg;
use crate::arguments::format::{Format, Shown};
use crate::failure::{Done, Failure};
use client::{Deliver, Delivered, Producer, ProducerRecord};
use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::io::{self, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::task::unconstrained;

/// The most records whose outcome is not known yet.
const PENDING_MAX: usize = 100_000;

pub(super) struct Deliveries {
    report: Option<Format>,
    acks: AcksArg,
    /// Oldest first. The record is kept only for `--report`.
    pending: VecDeque<(Option<Box<ProducerRecord>>, Deliver)>,
    written: usize,
    failed: usize,
}

impl Deliveries {
    pub(super) const fn new(report: Option<Format>, acks: AcksArg) -> Self {
        Self { report, acks, pending: VecDeque::new(), written: 0, failed: 0 }
    }

    pub(super) async fn send(&mut self, producer: &Producer, records: Vec<ProducerRecord>) -> Done {
        for record in records {
            let kept = self.report.is_some().then(|| Box::new(record.clone()));
            let deliver = producer.send(record).await.map_err(|error| Failure::failed(error.to_string()))?;
            self.pending.push_back((kept, deliver));
        }
        self.settle(PENDING_MAX).await
    }

    /// Handles outcomes as they arrive, and returns only when a record has failed. This is cancel safe.
    pub(super) async fn failure(&mut self) -> Failure {
        match self.settle(0).await {
            Ok(()) => pending().await,
            Err(failure) => failure,
        }
    }

    /// Waits for all outcomes. Returns the first failure, unless one was returned before.
    pub(super) async fn finish(&mut self) -> Done {
        let first = if self.failed == 0 { self.settle(0).await } else { Ok(()) };
        while self.settle(0).await.is_err() {}
        first
    }

    pub(super) fn summary(&self) -> String {
        let records =
            if self.written == 1 { "1 record".to_owned() } else { format!("{} records", self.written) };
        let verb = if matches!(self.acks, AcksArg::None) { "sent" } else { "written" };
        match self.failed + self.pending.len() {
            0 => format!("{records} {verb}"),
            others => format!("{records} {verb}, {others} rejected or unconfirmed"),
        }
    }

    /// Waits until at most `left` records are pending, or one has failed.
    async fn settle(&mut self, left: usize) -> Done {
        // Tokio would otherwise yield after every 128 outcomes.
        unconstrained(poll_fn(|context| self.poll_settle(left, context))).await
    }

    fn poll_settle(&mut self, left: usize, context: &mut Context<'_>) -> Poll<Done> {
        while self.pending.len() > left {
            let outcome = ready!(Pin::new(&mut self.pending[0].1).poll(context));
            let record = self.pending.pop_front().and_then(|(record, _)| record);
            let delivered = outcome.inspect_err(|_| self.failed += 1)?;
            self.written += 1;
            if let (Some(format), Some(record)) = (&self.report, record)
                && let Err(error) = print(format, &record, &delivered)
            {
                // Even a closed pipe is a failure, because the rest of the input is not sent.
                self.report = None;
                return Poll::Ready(Err(Failure::failed(format!("--report: {error}"))));
            }
        }
        Poll::Ready(Ok(()))
    }
}

fn print(format: &Format, record: &ProducerRecord, delivered: &Delivered) -> io::Result<()> {
    let shown = Shown {
        topic: &delivered.topic,
        partition: delivered.partition,
        offset: delivered.offset.map(|offset| offset.0),
        timestamp: delivered.timestamp.0,
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &record.headers,
    };
    let mut out = io::stdout().lock();
    format.write(&mut out, &shown)?;
    out.flush()
}
