//! Creates, alters, copies and verifies the tables of a target.

use super::{Target, begin_sql, ddl};
use crate::replication::catalog::{self, FIELDS, FINGERPRINT};
use crate::replication::halt::Halt;
use crate::replication::plan::holds;
use crate::replication::register::{Entry, foreign_rows};
use crate::replication::shape::{Catalog, Column, Name, Shape, UserType};
use crate::replication::source::{Snapshot, Source, read_rows};
use bytes::Bytes;
use futures_util::SinkExt as _;
use postgres::quoting::{joined, literal, quote, quote_all};
use std::collections::{BTreeMap, BTreeSet, HashMap};

pub(super) const REMEDY: &str =
    "Make the change in the target yourself, or add the table to 'tables.exclude'";

/// The labels of a target's type, unless that is missing; its attributes; and the type below it if it is a domain.
type Existing = (Option<Vec<String>>, Option<String>, Option<String>);

impl Target<'_> {
    /// Chooses the tables to copy, and returns whether it needs a snapshot. No transaction is open.
    /// `mismatched` may have tables that the source has dropped.
    pub(in crate::replication) fn plan(
        &mut self,
        catalog: &Catalog,
        forced: &BTreeSet<&Name>,
        mismatched: &BTreeSet<Name>,
    ) -> Result<bool, Halt> {
        self.fingerprint = self.database.text(&format!("{}; {FINGERPRINT}", begin_sql()))?;
        self.read_tables(catalog)?;
        self.database.run("COMMIT")?;
        let needs_copy = |shape: &&Shape| {
            let (actual, old) = (self.actual.get(&shape.name), self.register.get(&shape.name));
            let is_lost = |Column { name, .. }: &Column| {
                old.is_some_and(|old| old.shape.column(name).is_some())
                    && actual.is_none_or(|own| own.column(name).is_none())
            };
            let id = actual.map(|own| own.oid.to_string());
            forced.contains(&shape.name)
                || self.register.needs_copy(shape, id.as_deref())
                || shape.columns.iter().any(is_lost)
        };
        self.copies = catalog
            .values()
            .filter(|shape| shape.is_leaf())
            .filter(needs_copy)
            .map(|shape| shape.name.clone())
            .collect();
        self.copies.extend(self.narrowed_defaults(catalog));
        self.refuse_shared_tables()?;
        for name in mismatched.iter().filter(|name| !catalog.contains_key(name)) {
            self.register.update(name, |entry| entry.snapshot_lsn = None);
        }
        Ok(!self.copies.is_empty() || !self.detachments(catalog).is_empty())
    }

    /// The default partitions beside new ones. Their rows and their earlier changes may belong to those.
    fn narrowed_defaults(&self, catalog: &Catalog) -> Vec<Name> {
        let is_new = |shape: &&Shape| {
            self.register.get(&shape.name).is_none_or(|old| {
                (&old.shape.ancestors, &old.shape.bound) != (&shape.ancestors, &shape.bound)
            })
        };
        let roots = BTreeSet::from_iter(
            self.copies.iter().map(|name| &catalog[name]).filter(is_new).map(Shape::root),
        );
        let is_default =
            |name: &Name| catalog.get(name).is_some_and(|own| own.bound.as_deref() == Some("DEFAULT"));
        let leaves = catalog.values().filter(|shape| shape.is_leaf() && roots.contains(shape.root()));
        leaves
            .filter(|shape| is_default(&shape.name) || shape.ancestors.iter().any(is_default))
            .map(|shape| shape.name.clone())
            .collect()
    }

    /// Renames the job's tables whose names now belong to a partitioned table, or no longer do.
    fn set_aside(&mut self, catalog: &Catalog) -> Result<(), Halt> {
        let (mut renames, mut detachments) = (Vec::new(), Vec::new());
        for (shape, own) in catalog.values().filter_map(|shape| Some((shape, self.actual.get(&shape.name)?)))
        {
            let entry =
                self.register.get(&shape.name).filter(|entry| entry.destination_id == own.oid.to_string());
            let had_partitions =
                || self.register.entries().any(|entry| entry.shape.ancestors.contains(&shape.name));
            if own.is_leaf() != shape.is_leaf()
                && if own.is_leaf() { entry.is_some() } else { had_partitions() }
            {
                let successor =
                    catalog.values().find(|other| entry.is_some_and(|entry| entry.shape.oid == other.oid));
                let successor = successor
                    .filter(|other| other.name.0 == shape.name.0 && !self.actual.contains_key(&other.name));
                let kept =
                    || format!("{}_{}", &shape.name.1[..shape.name.1.floor_char_boundary(50)], own.oid);
                // Its bounds may overlap those of the table that takes its name.
                detachments.extend(own.ancestors.first().map(|parent| ddl::detach(parent, &own.name)));
                renames.push((shape.name.clone(), successor.map_or_else(kept, |other| other.name.1.clone())));
            }
        }
        for statement in &detachments {
            self.begin()?;
            self.database.run(statement)?;
        }
        for (name, new) in &renames {
            self.register.update(name, |entry| entry.snapshot_lsn = None);
            self.begin()?;
            self.database.run(&format!("ALTER TABLE {} RENAME TO {}", name.quoted(), quote(new)))?;
        }
        if renames.is_empty() { Ok(()) } else { self.read_tables(catalog) }
    }

    fn read_tables(&mut self, catalog: &Catalog) -> Result<(), Halt> {
        let stored = self.register.entries().filter(|entry| entry.shape.oid != 0);
        let stored = stored.flat_map(|Entry { shape, .. }| shape.ancestors.iter().chain([&shape.name]));
        self.actual = catalog::read(
            &self.database,
            &catalog::named(BTreeSet::from_iter(catalog.keys().chain(stored))),
        )?;
        self.buffer.forget_routes();
        Ok(())
    }

    fn detachments(&self, catalog: &Catalog) -> BTreeSet<String> {
        let dropped = self.register.dropped(catalog);
        let moved =
            self.register.entries().flat_map(|entry| ddl::departures(&entry.shape, catalog, &self.actual));
        dropped
            .iter()
            .filter_map(|entry| ddl::detachment(&entry.shape, catalog, &self.actual))
            .chain(moved)
            .collect()
    }

    /// Alters the tables, and copies those that need it. The first copies are committed one by one. Later ones wait for
    /// the changes up to their snapshot, so that readers never see tables from different moments.
    pub(in crate::replication) fn prepare(
        &mut self,
        catalog: &Catalog,
        snapshot: Option<&Snapshot<'_>>,
        source: &Source<'_>,
    ) -> Result<(), Halt> {
        let cx = self.database.cx;
        cx.begin("altering the target");
        self.check_money(catalog, source)?;
        self.check_collation(catalog, source)?;
        self.alter_tables(catalog, snapshot, source)?;
        let Some(snapshot) = snapshot else { return self.commit(false).map(drop) };
        let copies = Vec::from_iter(
            std::mem::take(&mut self.copies).into_iter().filter(|name| !self.stalled.contains_key(name)),
        );
        let leaves = catalog.values().filter(|shape| shape.is_leaf()).count();
        for (at, name) in copies.iter().enumerate() {
            let (number, count) = if self.is_loaded {
                (at + 1, copies.len())
            } else {
                (leaves - copies.len() + at + 1, leaves)
            };
            cx.begin(&format!("copying table {number} of {count} to the target, {name}"));
            self.copy(&catalog[name], snapshot)
                .map_err(|halt| halt.during(&format!("{name} cannot be copied")))?;
            self.commit_while_loading()?;
        }
        if self.is_loaded && self.is_in_transaction {
            self.ledger.hold_until(snapshot.lsn);
        }
        Ok(())
    }

    fn alter_tables(
        &mut self,
        catalog: &Catalog,
        snapshot: Option<&Snapshot<'_>>,
        source: &Source<'_>,
    ) -> Result<(), Halt> {
        let failed_types = self.create_types(catalog)?;
        self.set_aside(catalog)?;
        self.stalled.clear();
        let detachments = self.detachments(catalog);
        for statement in &detachments {
            self.begin()?;
            self.database.run(statement)?;
        }
        if !detachments.is_empty() {
            self.read_tables(catalog)?;
        }
        let mut shapes = Vec::from_iter(catalog.values().cloned());
        let mut virtual_columns = shapes
            .iter_mut()
            .flat_map(|shape| &mut shape.columns)
            .filter(|column| column.is_virtual)
            .peekable();
        if virtual_columns.peek().is_some()
            && self.database.holds("current_setting('server_version_num')::int < 180000")?
        {
            virtual_columns.for_each(|column| column.is_virtual = false);
        }
        let (mut families, mut is_altered) = (BTreeMap::<&Name, Vec<&Shape>>::new(), false);
        for shape in &shapes {
            families.entry(shape.root()).or_default().push(shape);
            self.register.learn(shape);
        }
        for mut family in families.into_values() {
            family.sort_by_key(|shape| shape.ancestors.len());
            is_altered |= self.prepare_family(&family, &failed_types, snapshot, source)?;
            self.commit_while_loading()?;
        }
        if is_altered { self.begin().and_then(|()| self.read_tables(catalog)) } else { Ok(()) }
    }

    /// The text of `money` depends on the locale.
    fn check_money(&self, catalog: &Catalog, Source(source): &Source<'_>) -> Result<(), Halt> {
        const SAMPLE: &str = "SELECT '-1234567'::pg_catalog.money";
        let has_money = |shape: &&Shape| {
            shape.columns.iter().any(|column| shape.base_type(column).0.starts_with("money"))
        };
        match catalog.values().find(has_money) {
            Some(Shape { name, .. }) if source.text(SAMPLE)? != self.database.text(SAMPLE)? => {
                Err(Halt::Wait(format!(
                    "{name} has the type money, which the databases write differently: give both users the same lc_monetary"
                )))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The target computes generated columns, and case conversion and order depend on the default collation of its database.
    fn check_collation(&self, catalog: &Catalog, Source(source): &Source<'_>) -> Result<(), Halt> {
        const SAMPLE: &str = "SELECT format('%s %s %s', upper(s), lower(s), string_agg(c, '' ORDER BY c))
            FROM (SELECT ('aBiIzZ_-1' || CASE getdatabaseencoding() WHEN 'UTF8' THEN convert_from('\\xc3a4c389c39fc3b1d0b6', 'UTF8') ELSE '' END) COLLATE \"default\") sample(s),
              regexp_split_to_table(s, '') c GROUP BY s";
        let depends = |shape: &&Shape| {
            let is_text = |column: &&Column| {
                column.collation.is_none()
                    && ["text", "character", "json"]
                        .iter()
                        .any(|name| shape.base_type(column).0.contains(name))
            };
            let mut expressions = shape.columns.iter().filter_map(|column| column.generated.as_ref());
            expressions.any(|expression| {
                shape.columns.iter().filter(is_text).any(|column| expression.contains(&column.name))
            })
        };
        match catalog.values().find(depends) {
            Some(Shape { name, .. }) if source.text(SAMPLE)? != self.database.text(SAMPLE)? => {
                Err(Halt::Wait(format!(
                    "{name} generates a column from text, and the databases have different default collations: \
                 create the target database with the locale of the source, or add the table to 'tables.exclude'"
                )))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn commit_while_loading(&mut self) -> Result<(), Halt> {
        if self.is_loaded { Ok(()) } else { self.commit(false).map(drop) }
    }

    /// Runs statements, or returns why PostgreSQL rejects them and keeps the transaction.
    fn try_run(&mut self, statements: &[String]) -> Result<Result<(), String>, Halt> {
        self.begin()?;
        match self.database.run(&format!("SAVEPOINT ddl; {}; RELEASE ddl", statements.join("; "))) {
            Err(Halt::Wait(cause)) => self.database.run("ROLLBACK TO ddl; RELEASE ddl").map(|()| Err(cause)),
            outcome => outcome.map(Ok),
        }
    }

    /// In a transaction of their own, because PostgreSQL accepts a new label only after its commit. Returns the causes of failures.
    fn create_types(&mut self, catalog: &Catalog) -> Result<HashMap<u32, String>, Halt> {
        let mut seen = BTreeSet::new();
        let types: Vec<&UserType> =
            catalog.values().flat_map(|shape| &shape.types).filter(|own| seen.insert(own.oid)).collect();
        let mut failed = HashMap::new();
        if types.is_empty() {
            return Ok(failed);
        }
        self.begin()?;
        let existing: Vec<Existing> = self.database.json(&format!(
            "SELECT json_build_array(
               CASE WHEN t.oid IS NOT NULL THEN ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid) END, {FIELDS},
               CASE typtype WHEN 'd' THEN format_type(typbasetype, typtypmod) END)
             FROM unnest(ARRAY[{}]) WITH ORDINALITY given(name, place) LEFT JOIN pg_type t ON t.oid = to_regtype(name)
             ORDER BY place",
            joined(types.iter().map(|own| literal(&own.name)), ", ")
        ))?;
        for (own, (labels, fields, base)) in types.into_iter().zip(existing) {
            if let Some(((_, wanted), base)) = own.base.as_ref().zip(base)
                && !holds(&base, wanted)
            {
                failed.insert(
                    own.oid,
                    format!("its domain {} is {base}, which does not hold every {wanted}", own.name),
                );
            }
            // The text of a value has its attributes by position.
            if let Some(wanted) = own
                .fields
                .as_ref()
                .filter(|_| own.definition.is_some() && fields.is_some() && fields != own.fields)
            {
                failed.insert(
                    own.oid,
                    format!("the type {} needs the attributes ({wanted}), in this order", own.name),
                );
            }
            let old =
                self.register.entries().flat_map(|entry| &entry.shape.types).find(|old| old.oid == own.oid);
            let statements = ddl::of_type(own, old, labels);
            if !statements.is_empty()
                && let Err(cause) = self.try_run(&statements)?
            {
                failed.insert(own.oid, cause);
            }
        }
        self.commit(false).map(|_| failed)
    }

    /// Prepares a table with its partitions, each after its parent. Returns whether it has altered any.
    fn prepare_family(
        &mut self,
        family: &[&Shape],
        failed_types: &HashMap<u32, String>,
        snapshot: Option<&Snapshot<'_>>,
        source: &Source<'_>,
    ) -> Result<bool, Halt> {
        let (root, leaves) =
            (family[0], Vec::from_iter(family.iter().copied().filter(|shape| shape.is_leaf())));
        let failed = root.types.iter().find_map(|own| failed_types.get(&own.oid).cloned());
        let old = |name: &Name| self.register.get(name);
        let statements = failed.map_or_else(|| ddl::of_family(family, &old, &self.actual), Err);
        for leaf in &leaves {
            if self.copies.contains(&leaf.name) {
                self.empty(leaf)?;
            }
        }
        let cause = match statements {
            Ok(statements) if statements.is_empty() => return Ok(false),
            Ok(statements) => self.try_run(&statements)?.err(),
            Err(cause) => Some(cause),
        };
        let Some(cause) =
            cause.map(|cause| format!("{} cannot be created or altered in the target: {cause}", root.name))
        else {
            for leaf in leaves.into_iter().filter(|leaf| self.copies.contains(&leaf.name)) {
                self.register.await_copy(leaf);
            }
            return Ok(true);
        };
        for leaf in leaves {
            match snapshot.filter(|_| self.copies.contains(&leaf.name)) {
                Some(snapshot) if snapshot.is_empty(leaf)? => {
                    self.stalled.insert(leaf.name.clone(), (leaf.oid, snapshot.lsn, cause.clone()))
                }
                None if source.is_empty(leaf)? => return Err(Halt::Mismatch(root.name.clone())),
                Some(_) | None => return Err(Halt::Wait(format!("{cause}. {REMEDY}"))),
            };
        }
        Ok(false)
    }

    /// Deletes the rows of a table that will be copied. Unlike `TRUNCATE`, that leaves readers their snapshots.
    fn empty(&mut self, shape: &Shape) -> Result<(), Halt> {
        self.register.update(&shape.name, |entry| entry.snapshot_lsn = None);
        let Some(actual) = self.actual.get(&shape.name) else { return Ok(()) };
        let is_own = self.register.owns(&actual.oid.to_string())
            || self.register.get(&shape.name).is_some_and(|entry| entry.destination_id.is_empty());
        let (table, may_replace) = (actual.relation(), is_own || self.database.cx.options.replaces_rows);
        self.begin()?;
        if !may_replace && self.database.holds(&format!("EXISTS (SELECT FROM {table})"))? {
            return Err(foreign_rows(&format!("{} in {}", shape.name, self.database.subject)));
        }
        if may_replace { self.database.run(&format!("DELETE FROM {table}")) } else { Ok(()) }
    }

    fn copy(&mut self, shape: &Shape, snapshot: &Snapshot<'_>) -> Result<(), Halt> {
        self.begin()?;
        let (database, columns) = (&self.database, quote_all(shape.stored().map(|column| &column.name)));
        let statement = format!("COPY {} ({columns}) FROM STDIN", shape.name.quoted());
        let mut sink = std::pin::pin!(database.wait(database.client().copy_in::<_, Bytes>(&statement))?);
        snapshot.read(shape, &columns, |lines| {
            let chunk = if let [only] = &lines[..] { only.clone() } else { lines.concat().into() };
            database.wait(sink.send(chunk))
        })?;
        let rows = database.wait(sink.finish())?;
        self.buffer.written += rows;
        database.cx.state.borrow_mut().head.records_in += rows;
        let destination_id = self.actual.get(&shape.name).map(|own| own.oid.to_string()).unwrap_or_default();
        self.register.put(Entry {
            shape: shape.clone(),
            snapshot_lsn: Some(snapshot.lsn),
            destination_id,
            ..Entry::default()
        });
        Ok(())
    }

    /// Commits at a barrier.
    pub(in crate::replication) fn finish(&mut self, catalog: &Catalog) -> Result<(), Halt> {
        self.flush()?;
        self.register.dropped(catalog).into_iter().for_each(|entry| self.register.retire(entry));
        self.register.adopt(catalog);
        if !std::mem::replace(&mut self.is_loaded, true) {
            self.begin()?;
        }
        self.commit(false).map(drop)
    }

    /// How a table differs from that of a snapshot, if it does.
    pub(in crate::replication) fn verify(
        &self,
        shape: &Shape,
        snapshot: &Snapshot<'_>,
    ) -> Result<Option<String>, Halt> {
        let (name, missing) =
            (&shape.name, || Halt::Wait("the target lacks it, or one of its columns".to_owned()));
        let actual = self.actual.get(name).ok_or_else(missing)?;
        // The target has parsed the text of each value.
        let as_in_target = |column: &Column| {
            let (own, target) = (quote(&column.name), &actual.column(&column.name)?.type_name);
            Some(if *target == column.type_name {
                own
            } else {
                format!("CAST(CASE WHEN num_nulls({own}) = 0 THEN format('%s', {own}) END AS {target})")
            })
        };
        let list = shape
            .columns
            .iter()
            .map(as_in_target)
            .collect::<Option<Vec<_>>>()
            .ok_or_else(missing)?
            .join(", ");
        let (mut expected, mut found) = (Digest::default(), Digest::default());
        snapshot.read(shape, &list, |lines| expected.add(&lines))?;
        let list = quote_all(shape.columns.iter().map(|column| &column.name));
        self.transact(|database| read_rows(database, actual, &list, |lines| found.add(&lines)))?;
        Ok((found != expected).then(|| {
            let (job, rows) = (
                &self.database.cx.task.name,
                if found.rows == expected.rows { " with other values" } else { "" },
            );
            format!(
                "{name} has {} rows in the source, and {}{rows} in the target: ottla job recopy {job} {}",
                expected.rows,
                found.rows,
                name.as_argument()
            )
        }))
    }
}

/// It does not depend on the order of the rows.
#[derive(Default, PartialEq, Eq)]
struct Digest {
    rows: usize,
    sum: u128,
}

impl Digest {
    fn add(&mut self, lines: &[Bytes]) -> Result<(), Halt> {
        self.rows += lines.len();
        self.sum = lines
            .iter()
            .map(|line| u128::from_le_bytes(dataflow::encoding::digest(line)))
            .fold(self.sum, u128::wrapping_add);
        Ok(())
    }
}
