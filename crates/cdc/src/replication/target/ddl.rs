//! The statements that make a target's types and tables fit those of the source. It has no clock and no I/O.
//!
//! They follow from what the target has now, so they can be made again after a crash, or after an operator's own DDL.
//! None drops a column or a table.

use crate::replication::plan::holds;
use crate::replication::register::Entry;
use crate::replication::shape::{Catalog, Column, Name, Shape, UserType};
use postgres::quoting::{joined, literal, quote, quote_all};
use std::collections::BTreeSet;

/// What the job has stored for a target table.
pub(super) type Old<'a> = dyn Fn(&Name) -> Option<&'a Entry> + 'a;

fn create_schema(name: &str) -> String {
    format!("CREATE SCHEMA IF NOT EXISTS {}", quote(name))
}

/// `labels` is `None` if the target lacks the type.
pub(super) fn of_type(own: &UserType, old: Option<&UserType>, labels: Option<Vec<String>>) -> Vec<String> {
    let Some(mut labels) = labels else {
        return own
            .definition
            .iter()
            .flat_map(|definition| [create_schema(&own.schema), definition.clone()])
            .collect();
    };
    let (mut statements, mut next) = (Vec::new(), None);
    for (oid, label) in own.labels.iter().rev() {
        let former = old.and_then(|old| old.labels.iter().find(|(old, _)| old == oid)).map(|(_, text)| text);
        let former =
            former.filter(|text| labels.contains(text) && own.labels.iter().all(|(_, now)| now != *text));
        if !labels.contains(label) {
            let place = next.map(|next: &String| format!(" BEFORE {}", literal(next))).unwrap_or_default();
            let action = former.map_or_else(
                || format!("ADD VALUE {}{place}", literal(label)),
                |former| format!("RENAME VALUE {} TO {}", literal(former), literal(label)),
            );
            statements.push(format!("ALTER TYPE {} {action}", own.name));
            labels.push(label.clone());
        }
        next = Some(label);
    }
    statements
}

/// Detaches a partition that the source has dropped, or its highest dropped ancestor.
pub(super) fn detachment(dropped: &Shape, catalog: &Catalog, actual: &Catalog) -> Option<String> {
    let children = [&dropped.name].into_iter().chain(&dropped.ancestors);
    let (child, parent) =
        children.zip(&dropped.ancestors).find(|(_, parent)| catalog.contains_key(parent))?;
    let is_attached =
        |catalog: &Catalog| catalog.get(child).is_some_and(|own| own.ancestors.first() == Some(parent));
    (is_attached(actual) && !is_attached(catalog)).then(|| detach(parent, child))
}

/// Detaches a partition, or its ancestors, if they have got another parent or other bounds. All of these come first, because
/// another partition may take their bounds.
pub(super) fn departures<'a>(
    old: &'a Shape,
    catalog: &'a Catalog,
    actual: &'a Catalog,
) -> impl Iterator<Item = String> {
    let children = [&old.name].into_iter().chain(&old.ancestors);
    // A target with a wider type prints the same bounds differently, so they are compared with the source's earlier ones.
    let bounds = [&old.bound].into_iter().chain(&old.ancestor_bounds);
    children.zip(&old.ancestors).zip(bounds).filter_map(move |((child, parent), bound)| {
        let (new, present) = (catalog.get(child)?, actual.get(child)?);
        let is_moved = (Some(parent), bound) != (new.ancestors.first(), &new.bound);
        (is_moved && present.ancestors.first() == Some(parent)).then(|| detach(parent, child))
    })
}

pub(super) fn detach(parent: &Name, child: &Name) -> String {
    format!("ALTER TABLE {} DETACH PARTITION {}", parent.quoted(), child.quoted())
}

/// For a table and its partitions, each after its parent. An error says why the target cannot follow.
pub(super) fn of_family<'a>(
    family: &[&'a Shape],
    old: &Old<'a>,
    actual: &Catalog,
) -> Result<Vec<String>, String> {
    let history = |shape: &'a Shape| {
        let entry = old(&shape.name).filter(|entry| entry.shape.oid != 0)?;
        Some(History { old: &entry.shape, new: shape, former_columns: &entry.former_columns })
    };
    // The partitions of a table have its columns.
    let common = family.iter().copied().find_map(history);
    let mut statements = Vec::new();
    for &shape in family {
        let parent = shape.ancestors.first();
        let inherits_key = family.iter().any(|other| Some(&other.name) == parent && !other.key.is_empty());
        let Some(own) = actual.get(&shape.name) else {
            statements.extend([create_schema(&shape.name.0), create_table(shape)]);
            statements.extend((!inherits_key && !shape.key.is_empty()).then(|| add_key(shape)));
            continue;
        };
        let former = history(shape);
        let present = own.ancestors.first();
        let is_loose = present.is_none();
        let known = former.or(common.filter(|_| !shape.is_leaf()));
        let is_rekeyed = known.is_some_and(History::is_rekeyed) && own.key != shape.key;
        let has_own_key = present.and_then(|name| actual.get(name)).is_none_or(|above| above.key.is_empty());
        let old_key = own.key_constraint.as_ref().filter(|_| {
            is_rekeyed
                && (has_own_key || !inherits_key)
                && known.is_some_and(|known| known.old.key == own.key)
        });
        // That of a partition may have gone with its parent's.
        let dropped = old_key.map(|name| {
            format!("ALTER TABLE {} DROP CONSTRAINT IF EXISTS {}", shape.name.quoted(), quote(name))
        });
        // A partition's own key is in the way of the one that its parent gets.
        let at = if inherits_key { 0 } else { statements.len() };
        statements.splice(at..at, dropped);
        if is_loose || parent.is_none() {
            let actions = columns(shape, known, own)?.into_iter();
            statements.extend(actions.map(|action| format!("ALTER TABLE {} {action}", shape.name.quoted())));
            statements.extend(expression_checks(shape, own));
        }
        statements.extend(
            (is_rekeyed
                && !inherits_key
                && !shape.key.is_empty()
                && (old_key.is_some() || own.key.is_empty()))
            .then(|| add_key(shape)),
        );
        if let Some((parent, bound)) = parent.zip(shape.bound.as_ref()).filter(|_| is_loose) {
            statements.extend(kept_columns(shape, own, [former, common], actual));
            statements.push(format!(
                "ALTER TABLE {} ATTACH PARTITION {} {bound}",
                parent.quoted(),
                shape.name.quoted()
            ));
        }
    }
    statements.splice(0..0, collations(family, &statements));
    Ok(statements)
}

/// Creates the collations that some statements name.
fn collations(family: &[&Shape], statements: &[String]) -> BTreeSet<String> {
    let is_named = |column: &&Column| {
        let clause = column.collation.as_ref().map(|name| format!("COLLATE {name}"));
        clause.is_some_and(|clause| statements.iter().any(|statement| statement.contains(&clause)))
    };
    let columns = family.iter().take(1).flat_map(|root| &root.columns);
    columns.filter(is_named).filter_map(|column| column.collation_definition.clone()).collect()
}

/// A partition needs the columns of its root, and the reverse. So each gets those that the other has kept after the source dropped them.
fn kept_columns(
    shape: &Shape,
    own: &Shape,
    [history, common]: [Option<History<'_>>; 2],
    actual: &Catalog,
) -> Vec<String> {
    let add = |to: &Name, column: &Column| {
        format!("ALTER TABLE {} ADD IF NOT EXISTS {}", to.quoted(), definition(column))
    };
    let is_extra = |column: &&Column| shape.column(&column.name).is_none();
    let is_known = |column: &&Column| {
        history.is_some_and(|known| {
            known.old.column(&column.name).is_some() || known.former_columns.contains(&column.name)
        })
    };
    let is_renamed = |column: &&Column| {
        let renames = |known: &History<'_>| {
            shape.columns.iter().any(|new| known.former(&new.name).is_some_and(|old| old.name == column.name))
        };
        history.iter().chain(&common).any(renames)
    };
    let is_kept = |column: &&Column| is_extra(column) && !is_renamed(column);
    let of_root = actual.get(shape.root()).into_iter().flat_map(|root| &root.columns).filter(is_kept);
    let of_own = own.columns.iter().filter(is_kept).filter(is_known);
    of_root
        .map(|column| add(&shape.name, column))
        .chain(of_own.map(|column| add(shape.root(), column)))
        .collect()
}

/// Two shapes of a table with one name.
#[derive(Clone, Copy)]
struct History<'a> {
    old: &'a Shape,
    new: &'a Shape,
    former_columns: &'a BTreeSet<String>,
}

impl<'a> History<'a> {
    /// The column that has this name now.
    fn former(self, name: &str) -> Option<&'a Column> {
        if self.old.oid != self.new.oid {
            return self.old.column(name);
        }
        self.old.columns.iter().find(|old| self.new.column(name).is_some_and(|new| new.number == old.number))
    }

    fn is_rekeyed(self) -> bool {
        !self.new.key.iter().map(|name| self.former(name).map(|old| &old.name)).eq(self
            .old
            .key
            .iter()
            .map(Some))
    }
}

/// Generated columns and partition bounds depend on the collation.
fn collated(type_name: &str, collation: Option<&String>) -> String {
    collation.map_or_else(|| type_name.to_owned(), |collation| format!("{type_name} COLLATE {collation}"))
}

fn definition(Column { name, type_name, collation, generated, is_virtual, .. }: &Column) -> String {
    let storage = if *is_virtual { "VIRTUAL" } else { "STORED" };
    let generated =
        generated.as_ref().map(|expression| format!(" GENERATED ALWAYS AS ({expression}) {storage}"));
    format!("{} {}{}", quote(name), collated(type_name, collation.as_ref()), generated.unwrap_or_default())
}

fn create_table(shape: &Shape) -> String {
    let body = match shape.ancestors.first().zip(shape.bound.as_ref()) {
        Some((parent, bound)) => format!("PARTITION OF {} {bound}", parent.quoted()),
        None => format!("({})", joined(shape.columns.iter().map(definition), ", ")),
    };
    let partitioning = shape.partition_key.as_ref().map(|key| format!(" PARTITION BY {key}"));
    format!("CREATE TABLE {} {body}{}", shape.name.quoted(), partitioning.unwrap_or_default())
}

fn add_key(shape: &Shape) -> String {
    format!("ALTER TABLE {} ADD PRIMARY KEY ({})", shape.name.quoted(), quote_all(&shape.key))
}

/// The actions of `ALTER TABLE`.
fn columns(shape: &Shape, history: Option<History<'_>>, actual: &Shape) -> Result<Vec<String>, String> {
    let (mut actions, mut present) = (Vec::new(), actual.columns.clone());
    for column in &shape.columns {
        let is_vacated = |old: &&Column| {
            shape.column(&old.name).is_none_or(|new| new.generated.is_some() && old.generated.is_none())
        };
        let former = history.and_then(|own| own.former(&column.name)).filter(is_vacated);
        let renamed = former
            .filter(|_| actual.column(&column.name).is_none())
            .and_then(|old| present.iter_mut().find(|own| own.name == old.name));
        if let Some(own) = renamed {
            actions.push(format!("RENAME {} TO {}", quote(&own.name), quote(&column.name)));
            own.name.clone_from(&column.name);
        }
    }
    let has_renames = !actions.is_empty();
    let is_dropped = |own: &&Column| {
        history.is_some_and(|known| known.old.column(&own.name).is_some())
            && shape.column(&own.name).is_none()
    };
    // Its expression could fail for later rows.
    let computed = present.iter().filter(|own| own.generated.is_some() && !own.is_virtual).filter(is_dropped);
    actions.extend(computed.map(|own| format!("ALTER {} DROP EXPRESSION", quote(&own.name))));
    let mut refused = Vec::new();
    for column in &shape.columns {
        let own = present.iter().find(|own| own.name == column.name);
        match own.map(|own| alter_column((column, shape.base_type(column).0), history, own, has_renames)) {
            None => actions.push(format!("ADD IF NOT EXISTS {}", definition(column))),
            Some(Ok(own)) => actions.extend(own),
            Some(Err(cause)) => refused.push((&column.name, cause)),
        }
    }
    if let [(_, cause), others @ ..] = &refused[..] {
        let others = joined(others.iter().map(|(name, _)| quote(name)), ", ");
        return Err(if others.is_empty() {
            cause.clone()
        } else {
            format!("{cause}; these columns differ too: {others}")
        });
    }
    let is_relaxed = |own: &&Column| {
        let was_required =
            history.and_then(|known| known.old.column(&own.name)).is_some_and(|old| old.is_required);
        own.is_required && was_required && !shape.column(&own.name).is_some_and(|new| new.is_required)
    };
    actions.extend(
        present.iter().filter(is_relaxed).map(|own| format!("ALTER {} DROP NOT NULL", quote(&own.name))),
    );
    // NULL passes the constraints that the source has dropped with a column.
    let defaults = present.iter().filter(|own| own.has_default).filter(is_dropped);
    actions.extend(defaults.map(|own| format!("ALTER {} DROP DEFAULT", quote(&own.name))));
    Ok(actions)
}

fn redefinition(column: &Column) -> String {
    format!(
        "its column {} has to be {} (if you drop it, the job adds it again)",
        column.name,
        definition(column)
    )
}

/// Statements that fail if the target generates a column by another expression. The target prints both, because the text
/// depends on the version of PostgreSQL, and on the renames before.
fn expression_checks<'a>(shape: &'a Shape, actual: &'a Shape) -> impl Iterator<Item = String> {
    let has_expressions = actual.columns.iter().any(|own| own.generated.is_some());
    let may_differ = move |column: &&Column| {
        has_expressions
            && column.generated.is_some()
            && actual.column(&column.name).is_none_or(|own| own.generated != column.generated)
    };
    shape.columns.iter().filter(may_differ).map(|column| {
        let (table, probe) = (shape.name.quoted(), Column { name: "_ottla".to_owned(), ..column.clone() });
        let body = format!(
            "BEGIN CREATE TEMPORARY TABLE _ottla (LIKE {table}, {});
             IF count(DISTINCT pg_get_expr(adbin, adrelid)) > 1 FROM pg_attrdef JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
               WHERE adrelid = 'pg_temp._ottla'::regclass OR (adrelid = {}::regclass AND attname = {})
             THEN RAISE USING MESSAGE = {}; END IF; DROP TABLE pg_temp._ottla; END",
            definition(&probe),
            literal(&table),
            literal(&column.name),
            literal(&redefinition(column))
        );
        format!("DO {}", literal(&body))
    })
}

/// The column of the source comes with its type below all domains.
fn alter_column(
    (column, base_type): (&Column, &str),
    history: Option<History<'_>>,
    own: &Column,
    has_renames: bool,
) -> Result<Vec<String>, String> {
    let (Column { name, type_name, generated, .. }, quoted, mut actions) =
        (column, quote(&column.name), Vec::new());
    let old = history.and_then(|known| known.old.column(name));
    let is_redefined =
        old.is_some_and(|old| old.generated != *generated && old.generated == own.generated) && !has_renames;
    if is_redefined && generated.is_none() {
        actions.push(format!("ALTER {quoted} DROP EXPRESSION"));
    } else if is_redefined || generated.is_some() != own.generated.is_some() {
        return Err(redefinition(column));
    }
    // A type that an operator has chosen stays for as long as it holds the values.
    let is_chosen = !history.is_some_and(|known| {
        known.former_columns.contains(name)
            || known.former(name).is_some_and(|old| old.type_name == own.type_name)
    });
    // So does a collation.
    let follows = old.is_some_and(|old| old.collation == own.collation && old.collation != column.collation);
    let collation = if follows { &column.collation } else { &own.collation }.as_ref();
    let new_type = collated(type_name, collation);
    if own.type_name == *type_name || (is_chosen && holds(&own.type_name, base_type)) {
        actions
            .extend(follows.then(|| format!("ALTER {quoted} TYPE {}", collated(&own.type_name, collation))));
    } else if holds(type_name, &own.type_name) {
        actions.push(format!("ALTER {quoted} TYPE {new_type}"));
    } else if history.is_some() && old.is_none_or(|old| old.type_name != *type_name) {
        let using =
            if generated.is_none() { format!(" USING {quoted}::text::{type_name}") } else { String::new() };
        actions
            .push(format!("ALTER {quoted} TYPE {}{using}", collated(type_name, column.collation.as_ref())));
    } else {
        return Err(format!(
            "its column {name} is {}, which does not hold every {type_name}: give it that type",
            own.type_name
        ));
    }
    Ok(actions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(columns: &[(i16, &str, &str)]) -> Shape {
        let column = |&(number, name, type_name): &(i16, &str, &str)| Column {
            number,
            name: name.into(),
            type_name: type_name.into(),
            ..Column::default()
        };
        Shape {
            oid: 1,
            name: Name("s".into(), "t".into()),
            columns: columns.iter().map(column).collect(),
            ..Shape::default()
        }
    }

    fn statements(old: Option<&Shape>, new: &Shape, actual: &Shape) -> Result<String, String> {
        let old = old.map(|shape| Entry { shape: shape.clone(), ..Entry::default() });
        let all = of_family(&[new], &|_| old.as_ref(), &[(actual.name.clone(), actual.clone())].into())?;
        Ok(all.join("; ").replace(r#"ALTER TABLE "s"."t" "#, ""))
    }

    #[test]
    fn a_target_follows_columns_and_drops_none() {
        let old = table(&[(1, "a", "integer"), (2, "b", "text"), (3, "c", "date"), (4, "gone", "text")]);
        let new = table(&[(1, "a", "bigint"), (2, "d", "text"), (3, "c", "uuid"), (5, "e", "text")]);
        let expected = r#"RENAME "b" TO "d"; ALTER "a" TYPE bigint; ALTER "c" TYPE uuid USING "c"::text::uuid; ADD IF NOT EXISTS "e" text"#;
        assert_eq!(statements(Some(&old), &new, &old).as_deref(), Ok(expected));
        assert_eq!(statements(Some(&old), &new, &new).as_deref(), Ok(""));
    }

    #[test]
    fn a_type_of_the_target_that_would_round_values_is_refused() {
        let (source, target) = (table(&[(1, "a", "numeric(12,4)")]), table(&[(1, "a", "numeric(12,2)")]));
        for old in [None, Some(&source)] {
            assert!(
                statements(old, &source, &target).unwrap_err().contains("does not hold every numeric(12,4)")
            );
        }
    }
}
