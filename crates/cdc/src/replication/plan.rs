//! Decides what DDL means for the rows of a destination. It has no clock and no I/O.
//!
//! The WAL has no changes for the values that DDL writes. So unless two shapes prove that the values are the same,
//! the table is copied again (G21).

use super::shape::{Column, Shape, UserType};
use base::planted;
use postgres::values::split_type;

/// Whether rows that were right for the old shape can be wrong for the new one.
pub(super) fn needs_copy(old: &Shape, new: &Shape) -> bool {
    // `VACUUM FULL` and `TRUNCATE` give a table a new file too, but alter no column.
    let is_rewritten = old.file != new.file && !planted!(G21);
    let has_new_values = |column: &Column| match old.columns.iter().find(|own| own.number == column.number) {
        None => column.has_missing || is_rewritten || old.column(&column.name).is_some(),
        Some(own) => {
            (&own.name, &own.generated) != (&column.name, &column.generated)
                || (is_rewritten && own.version != column.version)
                || !holds(&column.type_name, &own.type_name)
                || (own.type_oid != column.type_oid && !is_text(&own.type_name))
        }
    };
    let has_new_text = |own: &UserType| {
        new.types.iter().find(|now| now.oid == own.oid).is_some_and(|now| {
            (&now.fields, now.last_field) != (&own.fields, own.last_field)
                || !own.labels.iter().all(|label| now.labels.contains(label))
                || !own.label_versions.iter().all(|version| now.label_versions.contains(version))
        })
    };
    !is_same_table(old, new)
        || hides_columns(old, new)
        || new.columns.iter().any(has_new_values)
        || old.types.iter().any(has_new_text)
}

/// Whether the changes of the new shape continue those of the old one without a gap, and name rows in the same way.
pub(super) fn is_same_table(old: &Shape, new: &Shape) -> bool {
    let key = |shape: &Shape| {
        Vec::from_iter(
            shape
                .key
                .iter()
                .map(|name| (name.clone(), shape.column(name).map(|own| (own.number, own.type_oid)))),
        )
    };
    (old.oid, &old.published, &old.ancestors, &old.bound)
        == (new.oid, &new.published, &new.ancestors, &new.bound)
        && key(old) == key(new)
}

/// Whether a column was added and dropped between the shapes. Changes may have its values, and a later column its name.
fn hides_columns(old: &Shape, new: &Shape) -> bool {
    let added = new.columns.iter().filter(|column| column.number > old.last_column).count();
    old.oid == new.oid && usize::try_from(new.last_column - old.last_column).is_ok_and(|count| count > added)
}

/// Whether a reader with the columns of the new shape can follow the events of the old one.
pub(super) fn is_readable_as(old: &Shape, new: &Shape) -> bool {
    let fits = |column: &Column| {
        old.column(&column.name).is_none_or(|own| holds(new.base_type(column).0, old.base_type(own).0))
    };
    // Without a key, an event names its row by all columns.
    let has_same_rows =
        || old.has_identity && old.stored().map(|own| &own.name).eq(new.stored().map(|own| &own.name));
    old.key == new.key
        && !hides_columns(old, new)
        && new.columns.iter().all(fits)
        && (!new.key.is_empty() || !new.has_identity || has_same_rows())
}

fn is_text(type_name: &str) -> bool {
    matches!(&*split_type(type_name).0, "text" | "character varying")
}

/// Whether a type has every value of another, exactly.
pub(super) fn holds(wide: &str, narrow: &str) -> bool {
    if let Some((wide, narrow)) = wide.strip_suffix("[]").zip(narrow.strip_suffix("[]")) {
        return holds(wide, narrow);
    }
    let integer_digits = |name: &str| {
        [("smallint", 5), ("integer", 10), ("bigint", 19)]
            .into_iter()
            .find(|own| own.0 == name)
            .map(|own| own.1)
    };
    let ((wide_name, wide_limits), (narrow_name, narrow_limits)) = (split_type(wide), split_type(narrow));
    match (&*wide_name, &wide_limits[..], &narrow_limits[..]) {
        _ if wide == narrow => true,
        ("text" | "character varying", [], _) => true,
        ("numeric", [], _) => narrow_name == "numeric" || integer_digits(narrow).is_some(),
        ("numeric", [precision, scale], [own_precision, own_scale]) => {
            narrow_name == "numeric" && scale >= own_scale && precision - scale >= own_precision - own_scale
        }
        ("numeric", [precision, scale], []) => {
            *scale >= 0 && integer_digits(narrow).is_some_and(|digits| precision - scale >= digits)
        }
        ("double precision", ..) => matches!(narrow, "real" | "smallint" | "integer"),
        ("character" | "bit", ..) => false,
        (_, [], [_]) => wide_name == narrow_name,
        (_, [limit], [own]) => wide_name == narrow_name && limit >= own,
        (name, [6], []) if name.starts_with("time") => name == narrow_name,
        _ => integer_digits(wide).zip(integer_digits(narrow)).is_some_and(|(wide, narrow)| wide >= narrow),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Shape {
        let column = |number, name: &str, type_name: &str| Column {
            number,
            name: name.into(),
            type_name: type_name.into(),
            ..Column::default()
        };
        Shape {
            columns: vec![column(1, "id", "integer"), column(2, "total", "numeric(12,2)")],
            last_column: 2,
            key: vec!["id".into()],
            types: vec![UserType { labels: vec![(1, "sad".into())], ..UserType::default() }],
            ..Shape::default()
        }
    }

    #[test]
    fn only_ddl_that_can_change_values_needs_a_copy() {
        type Case = (&'static str, fn(&mut Shape), bool);
        let cases: [Case; 14] = [
            ("VACUUM FULL", |it| it.file = 2, false),
            ("SET NOT NULL", |it| it.columns[1].version = "2".into(), false),
            ("a longer numeric", |it| it.columns[1].type_name = "numeric(16,2)".into(), false),
            ("DROP COLUMN", |it| it.columns.truncate(1), false),
            ("ADD COLUMN", |it| it.columns.push(Column { number: 3, ..Column::default() }), false),
            ("ADD VALUE", |it| it.types[0].labels.push((2, "glad".into())), false),
            ("USING", |it| (it.file, it.columns[1].version) = (2, "2".into()), true),
            (
                "a default",
                |it| it.columns.push(Column { number: 3, has_missing: true, ..Column::default() }),
                true,
            ),
            ("DROP and ADD", |it| it.columns[1].number = 3, true),
            (
                "ADD, DROP and ADD",
                |it| {
                    it.columns.push(Column { number: 4, ..Column::default() });
                    it.last_column = 4;
                },
                true,
            ),
            ("RENAME COLUMN", |it| it.columns[1].name = "sum".into(), true),
            ("RENAME VALUE", |it| it.types[0].labels[0].1 = "blue".into(), true),
            ("another key", |it| it.key.push("total".into()), true),
            ("a gap in the publication", |it| it.published[1] = Some("2".into()), true),
        ];
        for (ddl, alter, expected) in cases {
            let mut new = table();
            alter(&mut new);
            assert_eq!(needs_copy(&table(), &new), expected, "{ddl}");
        }
    }

    #[test]
    fn its_planted_bug_is_caught() {
        base::plant::assert_caught(base::plant::Bug::G21, only_ddl_that_can_change_values_needs_a_copy);
    }

    #[test]
    fn a_type_holds_only_narrower_ones() {
        for (wide, narrow) in [
            ("bigint", "integer"),
            ("numeric", "bigint"),
            ("numeric(14,4)", "numeric(12,2)"),
            ("numeric", "numeric(12,2)"),
            ("text", "character varying(3)"),
            ("character varying(4)[]", "character varying(3)[]"),
            ("double precision", "real"),
            ("timestamp with time zone", "timestamp(3) with time zone"),
        ] {
            assert!(holds(wide, narrow) && !holds(narrow, wide), "{wide}, {narrow}");
        }
        for (one, other) in [
            ("numeric(12,4)", "numeric(12,2)"),
            ("double precision", "bigint"),
            ("jsonb", "json"),
            ("bit(4)", "bit(3)"),
        ] {
            assert!(!holds(one, other) && !holds(other, one), "{one}, {other}");
        }
    }
}
