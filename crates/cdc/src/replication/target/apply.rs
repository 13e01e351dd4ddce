//! Applies changes to a target, in batches. If a batch fails, its changes are applied one by one, which either succeeds or
//! finds the change that blocks the job.

use super::Target;
use super::batch::{Route, Statement};
use crate::replication::halt::Halt;
use crate::replication::shape::Name;
use crate::replication::source::ROW_BYTES_MAX;
use bytes::BytesMut;
use futures_util::{StreamExt as _, stream};
use jobs::Blocked;
use postgres::pgoutput::{Change, Value};
use postgres::server::explain;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

const BUFFER_BYTES: usize = 8 << 20;
/// The statements that are sent before the first of them has a response.
const IN_FLIGHT_MAX: usize = 64;

/// The changes that are not sent yet.
#[derive(Default)]
pub(super) struct Buffer {
    changes: Vec<(Rc<Route>, Change)>,
    bytes: usize,
    routes: HashMap<u32, Rc<Route>, foldhash::fast::FixedState>,
    /// The rows that the open transaction has written.
    pub(super) written: u64,
}

/// A value as a parameter.
#[derive(Debug)]
struct Text<'a>(&'a Value);

impl Buffer {
    pub(super) fn forget_routes(&mut self) {
        self.routes.clear();
    }
}

/// For `ottla job skip`.
fn skip_id(change: &Change) -> String {
    format!("target-{:x}-{}", change.id.commit_lsn, change.id.number)
}

fn blocked(Route { name, key, .. }: &Route, change: &Change, cause: String) -> Halt {
    Halt::Blocked {
        cause,
        change: Blocked::new(skip_id(change), &change.describe(name, key)),
        commit_lsn: change.id.commit_lsn,
    }
}

impl Target<'_> {
    pub(in crate::replication) fn apply(&mut self, change: Change) -> Result<(), Halt> {
        let (id, oid) = (change.id, change.relation.oid);
        if let Some((.., cause)) =
            self.stalled.values().find(|(own, lsn, _)| *own == oid && id.commit_lsn >= *lsn)
        {
            return Err(Halt::Wait(cause.clone()));
        }
        let is_admitted =
            self.register.live(oid).is_some_and(|(_, snapshot_lsn)| self.ledger.admits(id, snapshot_lsn));
        if is_admitted && let Some(route) = self.route(&change)? {
            let is_skipped = |skips: &[String]| !skips.is_empty() && skips.contains(&skip_id(&change));
            if is_skipped(&self.database.cx.state.borrow().head.skips) {
                self.doubt(&route.name, "an operator has skipped a change for the target");
            } else if change.new_bytes() > ROW_BYTES_MAX {
                let cause = format!("a change of {} has more than {} MiB", route.name, ROW_BYTES_MAX >> 20);
                return Err(blocked(&route, &change, cause));
            } else {
                self.buffer.bytes += change.bytes();
                self.buffer.changes.push((route, change));
            }
        }
        self.ledger.pass(id);
        if self.buffer.bytes >= BUFFER_BYTES { self.flush() } else { Ok(()) }
    }

    fn doubt(&mut self, table: &Name, cause: &str) {
        self.register.update(table, |entry| entry.doubt = Some(cause.to_owned()));
    }

    /// `None` for a table that both databases have dropped.
    fn route(&mut self, Change { relation, .. }: &Change) -> Result<Option<Rc<Route>>, Halt> {
        match self.buffer.routes.get(&relation.oid) {
            Some(route) if Rc::ptr_eq(&route.relation, relation) => return Ok(Some(route.clone())),
            // Only the changes of one route are kept in order.
            Some(_) => self.flush()?,
            None => {}
        }
        let shape = self.register.live(relation.oid).map(|(entry, _)| &entry.shape);
        let Some((shape, actual)) = shape.and_then(|shape| Some((shape, self.actual.get(&shape.name)?)))
        else {
            return Ok(None);
        };
        let key =
            shape.key_in(relation).filter(|_| self.register.types(relation).iter().all(Option::is_some));
        let route = key.and_then(|key| Route::new(relation.clone(), key, actual));
        let route = Rc::new(route.ok_or_else(|| Halt::Mismatch(shape.name.clone()))?);
        self.buffer.routes.insert(relation.oid, route.clone());
        Ok(Some(route))
    }

    pub(super) fn flush(&mut self) -> Result<(), Halt> {
        let changes = std::mem::take(&mut self.buffer.changes);
        if changes.is_empty() {
            return Ok(());
        }
        (self.buffer.bytes, self.buffer.written) = (0, self.buffer.written + changes.len() as u64);
        self.begin()?;
        self.database.run("SAVEPOINT batch")?;
        let incomplete = match self.execute(&merged(&changes))? {
            Ok(incomplete) if incomplete.is_empty() => incomplete,
            // Merging can make a unique value appear twice, or take two spellings of a key for two rows.
            Ok(_) | Err(_) => {
                self.database.run("ROLLBACK TO batch")?;
                self.execute_singly(&changes)?
            }
        };
        incomplete.iter().for_each(|table| {
            self.doubt(table, "the target lacks rows that the source has updated or deleted")
        });
        self.database.run("RELEASE batch")
    }

    fn execute_singly(&self, changes: &[(Rc<Route>, Change)]) -> Result<Vec<Name>, Halt> {
        let mut incomplete = Vec::new();
        for chunk in changes.chunks(4 * IN_FLIGHT_MAX) {
            let all = chunk.iter().flat_map(|own| {
                own.0.statements(&[&own.1]).into_iter().map(move |statement| (own, statement))
            });
            let (owners, statements): (Vec<_>, Vec<_>) = all.unzip();
            match self.execute(&statements)? {
                Ok(tables) => incomplete.extend(tables),
                Err((_, error)) if error.code().is_none_or(|code| is_transient(code.code())) => {
                    return Err(self.database.failed(&error));
                }
                Err((at, error)) => {
                    let (route, change) = owners[at];
                    let cause = format!(
                        "{} rejects a change of {}: {}",
                        self.database.subject,
                        route.name,
                        explain(&error)
                    );
                    return Err(blocked(route, change, cause));
                }
            }
        }
        Ok(incomplete)
    }

    /// The tables that lacked rows, or the first statement that has failed.
    fn execute(
        &self,
        statements: &[Statement<'_>],
    ) -> Result<Result<Vec<Name>, (usize, tokio_postgres::Error)>, Halt> {
        let (database, mut incomplete) = (&self.database, Vec::<Name>::new());
        let execute = async |Statement { sql, arrays, .. }: &Statement<'_>| {
            let arrays =
                Vec::from_iter(arrays.iter().map(|values| Vec::from_iter(values.iter().copied().map(Text))));
            let parameters =
                Vec::from_iter(arrays.iter().map(|array| (array as &(dyn ToSql + Sync), Type::TEXT_ARRAY)));
            database.client().execute_typed(sql, &parameters).await
        };
        let mut responses = stream::iter(statements).map(&execute).buffered(IN_FLIGHT_MAX);
        for (at, Statement { route, expected, .. }) in statements.iter().enumerate() {
            match database.await_response(responses.next())?.unwrap_or(Ok(0)) {
                Ok(count) if count < *expected as u64 && !incomplete.contains(&route.name) => {
                    incomplete.push(route.name.clone())
                }
                Ok(_) => {}
                Err(error) => return Ok(Err((at, error))),
            }
        }
        Ok(Ok(incomplete))
    }
}

/// Connections, deadlocks, resources, locks, shutdowns and system errors have nothing to do with a change.
fn is_transient(code: &str) -> bool {
    matches!(code.get(..2), Some("08" | "25" | "40" | "53" | "55" | "57" | "58"))
}

/// A change that triggers can see comes after all earlier ones, and before all later ones.
fn merged(changes: &[(Rc<Route>, Change)]) -> Vec<Statement<'_>> {
    let (mut statements, mut tables) = (Vec::new(), BTreeMap::<u32, (&Route, Vec<&Change>)>::new());
    for (route, change) in changes {
        let oid = route.relation.oid;
        if route.is_ordered {
            statements.extend(
                std::mem::take(&mut tables).into_values().flat_map(|(route, own)| route.statements(&own)),
            );
            statements.extend(route.statements(&[change]));
        } else if change.old.is_none() && change.new.is_none() {
            tables.insert(oid, (route, vec![change]));
        } else {
            tables.entry(oid).or_insert_with(|| (route, Vec::new())).1.push(change);
        }
    }
    statements.extend(tables.into_values().flat_map(|(route, own)| route.statements(&own)));
    statements
}

impl ToSql for Text<'_> {
    fn to_sql(
        &self,
        _: &Type,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        out.extend_from_slice(self.0.as_bytes());
        Ok(if self.0.is_text() { IsNull::No } else { IsNull::Yes })
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}
