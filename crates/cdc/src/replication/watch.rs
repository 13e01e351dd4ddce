//! The thread that watches the source, also while the job waits: it measures the slot, keeps the application's updates
//! and DDL working, and lets the server shut down.

use postgres::guard::{self, IS_SYNCHRONOUS, Risks};
use postgres::quoting::{IS_BLOCKING, literal};
use postgres::server::Allowed;
use postgres::session::Session;
use postgres::slot::{Link, PROBE_EVERY};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use worker_base::clock;
use worker_base::stop::Stop;

#[derive(Clone, Default)]
pub(super) struct Watch(Arc<Mutex<Facts>>);

#[derive(Default)]
pub(super) struct Facts {
    /// `None` while the source does not respond.
    pub(super) retained_bytes: Option<u64>,
    /// Whether its last response had the slot of the job.
    pub(super) has_slot: bool,
    /// When it last responded.
    pub(super) checked_ms: Option<i64>,
    /// Whether it has ended a snapshot since the last attempt began.
    pub(super) has_yielded: bool,
    pub(super) risks: Risks,
    /// That of the latest feed.
    pub(super) link: Arc<Link>,
}

pub(super) fn spawn(work: impl FnOnce() + Send + 'static) -> Result<(), Stop> {
    let thread = std::thread::Builder::new().name("replication".to_owned()).spawn(work);
    thread.map(drop).map_err(|error| Stop::Retry(error.to_string()))
}

impl Watch {
    pub(super) fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs for as long as the worker. `updates` is the job's own publication of those, if it has one.
    pub(super) fn start(
        &self,
        allowed: Allowed,
        slot: String,
        updates: Option<String>,
        needs_guard: bool,
    ) -> Result<(), Stop> {
        let watch = self.clone();
        spawn(move || {
            loop {
                if let Ok(mut session) = Session::open(&allowed, "", false) {
                    let Err(_) = watch.follow(&mut session, &slot, updates.as_deref(), needs_guard);
                    // A server that shuts down ends this session, and then waits for the WAL sender.
                    watch.facts().link.closed.cancel();
                }
                watch.facts().retained_bytes = None;
                clock::sleep(PROBE_EVERY);
            }
        })
    }

    fn follow(
        &self,
        session: &mut Session,
        slot: &str,
        updates: Option<&str>,
        needs_guard: bool,
    ) -> Result<Infallible, Stop> {
        let progress = format!(
            "SELECT pg_current_wal_lsn() - restart_lsn, {IS_SYNCHRONOUS}, pg_current_wal_flush_lsn() FROM pg_replication_slots WHERE slot_name = {}",
            literal(slot)
        );
        let blocking = format!(
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = {} AND {IS_BLOCKING}",
            literal(slot)
        );
        session.run("SET jit = off")?;
        loop {
            let millis = clock::now_millis();
            let (found, mut facts) = (session.row(&progress)?, self.facts());
            facts.has_slot = found.is_some();
            let [retained, is_synchronous, end] = found.unwrap_or_default();
            facts.link.note_end(&end);
            (facts.retained_bytes, facts.checked_ms) = (retained.parse().ok(), Some(millis));
            facts.risks.is_synchronous = is_synchronous == "t";
            drop(facts);
            if session.row::<0>(&blocking)?.is_some() {
                self.facts().has_yielded = true;
            }
            if let Some(updates) = updates {
                guard::unpublish(session, updates)?;
                // Without a slot, the job has published nothing.
                let is_unguarded = !retained.is_empty() && !guard::install(session)? && needs_guard;
                self.facts().risks.is_unguarded = is_unguarded;
            }
            clock::sleep(PROBE_EVERY);
        }
    }
}
