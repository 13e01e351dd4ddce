//! The thread that reads the slot. It keeps its connection alive while the job waits for a destination.

use super::context::Context;
use super::halt::Halt;
use super::watch::spawn;
use postgres::guard;
use postgres::quoting::{literal, quote};
use postgres::session::{Session, generated_columns};
use postgres::slot::{Collector, Frame, Link, Slot, ended};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use worker_base::record::BATCH_BYTES;
use worker_base::stop::Stop;

/// What each publication has. A table without a replica identity is only in the first.
const PUBLISHED: [&str; 2] = ["insert, truncate", "update, delete"];

/// The changes of the slot.
pub(super) struct Feed {
    receiver: mpsc::Receiver<Result<Vec<Frame>, Stop>>,
    pub(super) link: Arc<Link>,
}

#[derive(Default)]
struct Frames {
    all: Vec<Frame>,
    bytes: usize,
}

impl Feed {
    /// Without the position of any destination, it creates the slot anew. Also returns where the changes begin.
    pub(super) fn start(cx: &Context<'_>, positions: Vec<(&'static str, u64)>) -> Result<(Self, u64), Halt> {
        cx.begin(if positions.is_empty() {
            "creating its slot, which waits for the open write transactions in the source's pg_stat_activity"
        } else {
            "connecting to its slot"
        });
        let (allowed, slot, publications) = (cx.source.clone(), cx.slot.clone(), cx.publications.clone());
        let has_own_publications = cx.options.publication.is_none();
        let (session, confirmed, is_unknown) = cx.in_thread(move || {
            let mut session = Session::exclusive(&allowed, &format!("the source {}", allowed.server), &slot)?;
            let confirmed = if positions.is_empty() {
                Ok(create(&mut session, &slot, has_own_publications.then_some(&publications))?)
            } else {
                check(&mut session, &slot, &publications, &positions)?
            };
            let is_unknown = confirmed.is_err() && session.row::<0>(&traces(&slot))?.is_none();
            Ok((session, confirmed, is_unknown))
        })?;
        let server = &cx.source.server;
        if is_unknown && cx.state.borrow().head.has_loaded(cx.generation, server) {
            return Err(Halt::elsewhere(&format!(
                "the source {server} lacks the job's slot and publications"
            )));
        }
        let confirmed = confirmed.map_err(|cause| Halt::lost(&cause))?;
        let ((sender, receiver), link) = (mpsc::channel(2), Arc::<Link>::default());
        let (own, source, name, publications) =
            (link.clone(), cx.source.clone(), cx.slot.clone(), cx.publications.clone());
        spawn(move || {
            let slot = Slot { source: &source, name: &name, publications: &publications };
            let _gone = sender.blocking_send(Err(slot.read(session, &own, Frames::default(), &sender)));
        })?;
        cx.watch.facts().link = link.clone();
        Ok((Self { receiver, link }, confirmed))
    }

    /// Empty if nothing arrives within a time.
    pub(super) fn next(&mut self, cx: &Context<'_>, wait: Duration) -> Result<Vec<Frame>, Halt> {
        let next =
            cx.cluster.runtime.block_on(async { tokio::time::timeout(wait, self.receiver.recv()).await });
        next.map_or(Ok(Vec::new()), |frames| frames.unwrap_or_else(|| Err(ended()))).map_err(Halt::waiting)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.receiver.is_empty()
    }
}

/// The publications come first, because the slot reads them as they were at each change.
fn create(session: &mut Session, slot: &str, publications: Option<&[String; 2]>) -> Result<u64, Stop> {
    session.drop_slots(slot, &[])?;
    for (name, actions) in publications.into_iter().flatten().zip(PUBLISHED) {
        let generated = generated_columns(session);
        session
            .run(&format!("CREATE PUBLICATION {} WITH (publish = '{actions}'{generated})", quote(name)))?;
    }
    if publications.is_some() {
        guard::install(session)?;
    }
    session.create_slot(slot, false)
}

/// A query that has a row if a publication has the changes at its place in [`PUBLISHED`].
pub(super) fn is_intact(publication: &str, at: usize) -> String {
    let condition = ["pubinsert AND pubtruncate", "pubupdate AND pubdelete"][at];
    format!("SELECT 1 FROM pg_publication WHERE pubname = {} AND {condition}", literal(publication))
}

/// A query that has a row if the database has the slot, or one of its publications.
fn traces(slot: &str) -> String {
    format!(
        "SELECT 1 FROM pg_replication_slots WHERE slot_name = {0} UNION SELECT 1 FROM pg_publication WHERE strpos(pubname, {0}) > 0",
        literal(slot)
    )
}

pub(super) fn altered(publication: &str) -> String {
    format!("its publication {publication} was dropped or altered, so changes are lost")
}

/// Where the changes of the slot begin, or why some are lost.
fn check(
    session: &mut Session,
    slot: &str,
    publications: &[String; 2],
    positions: &[(&str, u64)],
) -> Result<Result<u64, String>, Stop> {
    for (at, name) in publications.iter().enumerate() {
        if session.row::<0>(&is_intact(name, at))?.is_none() {
            return Ok(Err(altered(name)));
        }
    }
    let mut confirmed = Ok(0);
    for (destination, position) in positions {
        let own = session.check_slot(slot, *position)?;
        confirmed = confirmed.and(own.map_err(|cause| format!("{destination} cannot continue: {cause}")));
    }
    Ok(confirmed)
}

impl Collector for Frames {
    type Message = Vec<Frame>;

    fn add(&mut self, frame: Frame) -> Result<(), Stop> {
        self.bytes +=
            size_of::<Frame>() + if let Frame::Message(message) = &frame { message.len() } else { 0 };
        self.all.push(frame);
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.bytes >= BATCH_BYTES
    }

    fn is_due(&mut self) -> bool {
        self.bytes > 0
    }

    fn take(&mut self) -> Vec<Frame> {
        std::mem::take(self).all
    }

    fn unreadable(&self, cause: &str) -> Stop {
        super::halt::lost(cause)
    }
}
