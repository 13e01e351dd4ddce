//! Removes what a replication has stored in its databases, after it was deleted or has got another source.

use super::{Job, server, slot_name, target};
use client::AdminError;
use jobs::State;
use postgres::guard;
use postgres::quoting::literal;
use postgres::session::Session;
use worker_base::cluster::Cluster;
use worker_base::stop::Stop;

pub(super) fn run(Job { task, options, .. }: &Job<'_>, cluster: &Cluster) -> Result<(), Stop> {
    // A job that has got another source still has its state topic.
    let is_deleted = cluster.describe(&task.state_topic).map_or_else(
        |error| !matches!(error, AdminError::Call(_)),
        |topic| topic.id.to_string() != task.state_topic_id,
    );
    let (allowed, slot) = (|login| server(login)?.allowed_for(task), slot_name(task));
    let of_target = options.target.as_ref().filter(|_| is_deleted).map_or(Ok(()), |login| {
        cluster.runtime.block_on(target::release(&allowed(login)?, &task.state_topic_id))
    });
    let source = allowed(&options.source)?;
    let mut session = Session::open(&source, &slot, false)?;
    let names = "SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication";
    // A job that has never started has stored nothing, and may lack its privileges.
    if session
        .row::<0>(&format!("SELECT FROM ({names}) n WHERE starts_with(slot_name, {})", literal(&slot)))?
        .is_none()
    {
        return if task.has_committed { of_target } else { Ok(()) };
    }
    if !is_deleted {
        // The new address may lead to the same database. A running job shows that by holding the slot.
        let successor = cluster.ask(async |admin| jobs::describe(admin, Some(&task.name)).await)?.pop();
        if successor.is_none_or(|job| job.status.state != State::Running) {
            return Err(Stop::Retry(format!(
                "{slot}: the job does not run with its new source, which may be the same database"
            )));
        }
        // The databases of a server share the names of slots.
        let active = format!(
            "SELECT database = current_database() FROM pg_replication_slots WHERE slot_name = {} AND active",
            literal(&slot)
        );
        match session.row(&active)? {
            Some([is_same]) if is_same == "t" => return Ok(()),
            Some(_) => {
                return session.drop_publications(&slot, &[]).map(|()| guard::uninstall(&mut session));
            }
            None => {}
        }
    }
    Session::exclusive(&source, &slot, &slot)?.drop_slots(&slot, &[])?;
    guard::uninstall(&mut session);
    of_target
}
