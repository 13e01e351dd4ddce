//! Sends a job's rows to its connector: first the outbox, then those of a command, and then the deferred ones.
//!
//! A deferred row, such as one that waits for its parent, is set aside, so that it does not block that parent. Held rows are
//! sent only while the outbox is empty, and so never after a newer row that a crash has made the job forget.

use super::checkpoint::Extension;
use super::held::{Class, Held, HeldRow};
use super::outbox::Outbox;
use super::report::Undelivered;
use crate::clock;
use crate::output::{Output, Row};
use crate::stop::Stop;
use dataflow::State;
use jobs::commit::Delivery;
use jobs::{Blocked, Command, Operation, REJECTED_MILLIS, Receipt};
use sql::OnError;
use std::time::{Duration, Instant};
use worker_base::sink::{Message, Outcome, Sent, Sink};

/// A job is waiting once a row has been deferred for this long.
const PATIENCE_MILLIS: i64 = 3_000;
const RETRY_MIN: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(5);
/// A redrive ends if its target has not responded for this long.
const REDRIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// The most rejected rows that one upkeep checks for expiry.
const SWEPT_MAX: usize = 200;

pub(super) struct Sender {
    pub(super) sink: Box<dyn Sink>,
    pub(super) outbox: Outbox,
    pub(super) held: Held,
    /// See [`Undelivered::rejected`].
    pub(super) rejected: i64,
    /// The row that the target is unavailable for, and why.
    blocked: Option<(Message, String)>,
    retries: Retries,
    command: Option<Progress>,
    pub(super) receipt: Option<Receipt>,
    /// Where the search for expired rows continues.
    swept: Vec<u8>,
}

/// The passes over the deferred rows.
struct Retries {
    from: Vec<u8>,
    due: Instant,
    pause: Duration,
    /// The oldest row that this pass has met, and that of the previous pass.
    oldest: [Option<HeldRow>; 2],
}

/// A command that goes through the held rows.
struct Progress {
    command: Command,
    /// That of its part for the records of the inputs.
    earlier: Option<Receipt>,
    from: Vec<u8>,
    count: u64,
    /// The most rows for the next attempt, which follows how many the sink takes at once.
    batch_rows: usize,
    last_cause: String,
    responded_at: Instant,
}

fn row(Message { key, value, .. }: &Message) -> Row {
    Row { key: Some(key.clone()).filter(|key| !key.is_empty()), value: value.clone(), ..Row::default() }
}

fn blocked(Message { id, key, value, .. }: &Message) -> Blocked {
    let text = String::from_utf8_lossy(value.as_ref().unwrap_or(key));
    Blocked::new(id.clone(), &if value.is_some() { text } else { format!("the deletion of {text}").into() })
}

impl Progress {
    fn receipt(self, done: &str, problem: Option<String>) -> Receipt {
        let (before, mut problems) =
            self.earlier.map(|own| (own.summary + ", ", own.problems)).unwrap_or_default();
        problems.extend(problem);
        self.command.receipt(format!("{before}{} {done}", counted(self.count)), &problems)
    }
}

fn counted(count: u64) -> String {
    format!("{count} {}", if count == 1 { "row" } else { "rows" })
}

impl Sender {
    pub(super) fn new(sink: Box<dyn Sink>, outbox: Outbox, has_key: bool, stored: &Extension) -> Self {
        Self {
            sink,
            outbox,
            held: Held { counts: stored.held, has_key },
            rejected: 0,
            blocked: None,
            retries: Retries { from: Vec::new(), due: clock::now(), pause: RETRY_MIN, oldest: [None, None] },
            command: None,
            receipt: stored.receipt.clone(),
            swept: Vec::new(),
        }
    }

    pub(super) fn begin(&mut self, command: Command, earlier: Option<Receipt>) {
        let (from, last_cause) = Default::default();
        self.command = Some(Progress {
            command,
            earlier,
            from,
            count: 0,
            batch_rows: 1,
            last_cause,
            responded_at: clock::now(),
        });
    }

    /// Tells the sink which rows can no longer be sent again. The state has no uncommitted changes.
    pub(super) fn confirm(&mut self, state: &State) -> Result<(), Stop> {
        if self.sink.records_deliveries() {
            let lowest = Outbox::lowest_version(state)?;
            self.sink.forget_deliveries(
                lowest.or((self.held.counts != [0, 0]).then_some(i64::MAX - 1)).unwrap_or(i64::MAX),
            );
        }
        Ok(())
    }

    /// Makes one attempt.
    pub(super) fn deliver(&mut self, state: &mut State, output: &mut Output) -> Result<Delivery, Stop> {
        self.outbox.advance(state)?;
        match self
            .command
            .take_if(|it| it.command.operation != Operation::Redrive || self.outbox.rest.is_empty())
        {
            Some(progress) if progress.command.operation == Operation::Redrive => {
                self.redrive(progress, state)
            }
            Some(progress) if progress.command.operation == Operation::Dismiss => {
                self.dismiss(progress, state)
            }
            Some(progress) => self.skip(progress, state, output).map(|()| Delivery::Sent),
            None if self.outbox.rest.is_empty() => self.retry(state, output),
            None => self.send_new(state, output),
        }
    }

    pub(super) fn undelivered(&self) -> Undelivered {
        Undelivered {
            pending: self.outbox.rows() + self.held.count(Class::Deferred),
            rejected: self.rejected,
        }
    }

    /// Why the job waits, and for which row.
    pub(super) fn obstacle(&self, state: &State) -> Result<Option<(String, Blocked)>, Stop> {
        if let Some((message, cause)) = &self.blocked {
            return Ok(Some((cause.clone(), blocked(message))));
        }
        let oldest = self.retries.oldest.iter().flatten().min_by_key(|row| row.since_ms);
        let mut from = oldest.map(|row| self.held.after(Class::Deferred, &row.message)).unwrap_or_default();
        from.pop();
        let row = self
            .held
            .rows(Class::Deferred, &from, state)
            .chain(self.held.rows(Class::Deferred, &[], state))
            .next()
            .transpose()?;
        let count = match self.held.count(Class::Deferred) {
            1 => "1 row is".to_owned(),
            count => format!("{count} rows are"),
        };
        Ok(row.filter(|row| clock::now_millis() - row.since_ms >= PATIENCE_MILLIS).map(|row| {
            (format!("{count} deferred, while others pass: {}", row.cause), blocked(&row.message))
        }))
    }

    /// Forgets some rejected rows that are too old for a redrive.
    pub(super) fn expire(&mut self, state: &mut State, output: &mut Output) -> Result<(), Stop> {
        let rows = self.held.batch(Class::Rejected, &self.swept, SWEPT_MAX, state)?;
        self.swept =
            rows.last().map(|last| self.held.after(Class::Rejected, &last.message)).unwrap_or_default();
        for row in rows.iter().filter(|row| clock::now_millis() - row.since_ms > REJECTED_MILLIS) {
            self.held.remove(&row.message, state)?;
            output.note_expired();
        }
        Ok(())
    }

    /// The outcomes, or what the attempt amounts to without any.
    fn outcomes(&mut self, sent: Sent, first: Message) -> Result<Vec<Outcome>, Delivery> {
        match sent {
            Sent::Connected => Err(Delivery::Connected),
            Sent::Done(outcomes) => {
                self.blocked = None;
                Ok(outcomes)
            }
            Sent::Unavailable(cause) => {
                self.blocked = Some((first, cause));
                Err(Delivery::Unavailable)
            }
        }
    }

    fn send_new(&mut self, state: &mut State, output: &mut Output) -> Result<Delivery, Stop> {
        let sent = self.sink.send(self.outbox.rest.make_contiguous())?;
        let outcomes = match self.outcomes(sent, self.outbox.rest[0].clone()) {
            Ok(outcomes) => outcomes,
            Err(delivery) => {
                self.outbox.save(state);
                return Ok(delivery);
            }
        };
        let (tried, mut unsent) = (Vec::from_iter(self.outbox.rest.drain(..outcomes.len())), Vec::new());
        for (message, outcome) in tried.into_iter().zip(outcomes) {
            match outcome {
                Outcome::Written => self.held.remove(&message, state)?,
                Outcome::Rejected(cause) => self.reject(message, cause, output.on_error, state, output)?,
                Outcome::Deferred(cause) => {
                    self.held.put(
                        Class::Deferred,
                        &HeldRow { message, cause, since_ms: clock::now_millis() },
                        state,
                    )?;
                }
                Outcome::Unsent => unsent.push(message),
            }
        }
        unsent.into_iter().rev().for_each(|message| self.outbox.rest.push_front(message));
        Ok(Delivery::Sent)
    }

    fn reject(
        &mut self,
        message: Message,
        cause: String,
        on_error: OnError,
        state: &mut State,
        output: &mut Output,
    ) -> Result<(), Stop> {
        self.rejected += 1;
        if on_error != OnError::DeadLetter {
            self.held.remove(&message, state)?;
            return Ok(output.reject_row(row(&message), cause)?);
        }
        output.note_kept(row(&message), cause.clone());
        Ok(self.held.put(
            Class::Rejected,
            &HeldRow { message, cause, since_ms: clock::now_millis() },
            state,
        )?)
    }

    fn send_held(&mut self, rows: &[HeldRow]) -> Result<Sent, Stop> {
        self.sink.send(&Vec::from_iter(rows.iter().map(|row| row.message.clone())))
    }

    /// Sends a batch of deferred rows, if that is due. At least half of the time is left for new rows.
    fn retry(&mut self, state: &mut State, output: &mut Output) -> Result<Delivery, Stop> {
        let start = clock::now();
        if start < self.retries.due {
            return Ok(Delivery::Complete);
        }
        let rows = self.held.batch(Class::Deferred, &self.retries.from, usize::MAX, state)?;
        if rows.is_empty() {
            let Retries { from, due, pause, oldest } = &mut self.retries;
            *pause = if oldest[0].is_some() { (*pause * 2).min(RETRY_MAX) } else { RETRY_MIN };
            (*from, *due, *oldest) = (Vec::new(), start + *pause, [None, oldest[0].take()]);
            return Ok(Delivery::Complete);
        }
        let sent = self.send_held(&rows)?;
        let outcomes = match self.outcomes(sent, rows[0].message.clone()) {
            Ok(outcomes) => outcomes,
            Err(delivery) => return Ok(delivery),
        };
        for (row, outcome) in rows.into_iter().zip(outcomes) {
            self.retries.from = self.held.after(Class::Deferred, &row.message);
            match outcome {
                Outcome::Written => {
                    self.held.remove(&row.message, state)?;
                    self.retries.pause = RETRY_MIN;
                }
                Outcome::Rejected(cause) => {
                    self.reject(row.message, cause, output.on_error, state, output)?
                }
                Outcome::Deferred(cause) => {
                    if cause != row.cause {
                        self.held.put(Class::Deferred, &HeldRow { cause, ..row.clone() }, state)?;
                    }
                    self.retries.oldest[0] =
                        self.retries.oldest[0].take().into_iter().chain([row]).min_by_key(|row| row.since_ms);
                }
                Outcome::Unsent => {}
            }
        }
        self.retries.due = start + 2 * (clock::now() - start);
        Ok(Delivery::Complete)
    }

    fn redrive(&mut self, mut progress: Progress, state: &mut State) -> Result<Delivery, Stop> {
        let (rows, mut delivery) =
            (self.held.batch(Class::Rejected, &progress.from, progress.batch_rows, state)?, Delivery::Sent);
        if rows.is_empty()
            || (clock::now() - progress.responded_at > REDRIVE_TIMEOUT && !progress.last_cause.is_empty())
        {
            let left = Some(self.held.count(Class::Rejected)).filter(|count| *count > 0);
            let problem = left.map(|count| {
                format!(
                    "the target still lacks {}, which another redrive can send: {}",
                    counted(count),
                    progress.last_cause
                )
            });
            self.receipt = Some(progress.receipt("sent to the target again", problem));
            return Ok(delivery);
        }
        let outcomes = match self.send_held(&rows)? {
            Sent::Connected => {
                delivery = Delivery::Connected;
                Vec::new()
            }
            Sent::Done(outcomes) => {
                progress.responded_at = clock::now();
                outcomes
            }
            Sent::Unavailable(cause) => vec![Outcome::Rejected(cause)],
        };
        progress.batch_rows = 2 * outcomes.len() + 1;
        progress.from = rows[..outcomes.len()]
            .last()
            .map_or(progress.from, |row| self.held.after(Class::Rejected, &row.message));

        for (row, outcome) in rows.into_iter().zip(outcomes) {
            match outcome {
                Outcome::Written => {
                    self.held.remove(&row.message, state)?;
                    progress.count += 1;
                    self.rejected -= 1;
                }
                Outcome::Rejected(cause) | Outcome::Deferred(cause) => progress.last_cause = cause,
                Outcome::Unsent => {}
            }
        }
        self.command = Some(progress);
        Ok(delivery)
    }

    /// Forgets a batch of rejected rows.
    fn dismiss(&mut self, progress: Progress, state: &mut State) -> Result<Delivery, Stop> {
        let rows = self.held.batch(Class::Rejected, &[], usize::MAX, state)?;
        rows.iter().try_for_each(|row| self.held.remove(&row.message, state))?;
        if rows.is_empty() {
            self.receipt = Some(progress.receipt("no longer kept", None));
        } else {
            self.command = Some(Progress { count: progress.count + rows.len() as u64, ..progress });
        }
        Ok(Delivery::Sent)
    }

    /// A skipped row is a dead letter, whatever `ottla.on-error` is.
    fn skip(&mut self, mut progress: Progress, state: &mut State, output: &mut Output) -> Result<(), Stop> {
        let operation = &progress.command.operation;
        let is_named = |message: &Message| matches!(operation, Operation::Skip(id) if *id == message.id);
        let unsent = self.outbox.rest.iter().position(is_named).and_then(|at| self.outbox.rest.remove(at));
        self.outbox.save(state);
        let rows = self.held.batch(Class::Deferred, &progress.from, usize::MAX, state)?;
        let next = rows.last().map(|last| self.held.after(Class::Deferred, &last.message));
        let deferred =
            rows.into_iter().filter(|row| is_named(&row.message) || *operation == Operation::SkipDeferred);
        let all = deferred
            .map(|row| (row.message, row.cause))
            .chain(unsent.map(|message| (message, "it blocked the job".to_owned())));
        for (message, cause) in all {
            self.reject(
                message,
                format!("an operator has skipped it: {cause}"),
                OnError::DeadLetter,
                state,
                output,
            )?;
            progress.count += 1;
        }
        if let Some(from) = next {
            self.command = Some(Progress { from, ..progress });
        } else {
            let problem = (progress.count == 0).then(|| "the job no longer waits for that row".to_owned());
            self.receipt = Some(progress.receipt("skipped, and kept for `ottla redrive`", problem));
        }
        Ok(())
    }
}
