//! The inferred fields that have only been null, `[]` or `{}`. Each is text until its first value shows its type.
//!
//! A path has the names of the fields that lead to one, and passes through arrays.

use super::infer::{self, Mismatch};
use arrow::array::{Array, AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef};
use sql::{Table, types};

type Path = Vec<String>;

/// Those among fields that are not settled yet.
pub(crate) fn among(seen: &[Field]) -> Vec<Path> {
    let prefixed = |field: &Field| {
        Vec::from_iter(
            inside(field.data_type()).into_iter().map(|path| [vec![field.name().clone()], path].concat()),
        )
    };
    seen.iter().flat_map(prefixed).collect()
}

fn inside(of: &DataType) -> Vec<Path> {
    if let DataType::List(element) = of {
        inside(element.data_type())
    } else if let DataType::Struct(fields) = of
        && !fields.is_empty()
    {
        among(&owned(fields))
    } else {
        Vec::from_iter(matches!(of, DataType::Null | DataType::Struct(_)).then(Path::new))
    }
}

fn owned(fields: &[FieldRef]) -> Vec<Field> {
    fields.iter().map(|field| Field::clone(field)).collect()
}

/// Whether decoded rows have a value at a path.
pub(crate) fn has_value(rows: &RecordBatch, path: &[String]) -> bool {
    rows.column_by_name(&path[0]).is_some_and(|column| is_set(column, &path[1..]))
}

fn is_set(column: &dyn Array, path: &[String]) -> bool {
    if let Some(list) = column.as_list_opt::<i32>() {
        is_set(list.values(), path)
    } else if let Some(map) = column.as_map_opt() {
        !map.entries().is_empty()
    } else if let Some((row, (name, rest))) = column.as_struct_opt().zip(path.split_first()) {
        row.column_by_name(name).is_some_and(|field| is_set(field, rest))
    } else {
        column.null_count() < column.len()
    }
}

/// The table with the types that records have shown for its untyped fields.
pub(crate) fn typed(table: &Table, seen: &[Field]) -> Table {
    let (mut row, seen) = (DataType::Struct(table.fields().into()), DataType::Struct(seen.to_vec().into()));
    for path in &table.untyped {
        row = filled(&row, Some(&seen), path);
    }
    let DataType::Struct(fields) = row else { unreachable!("a path is not empty") };
    let mut typed = table.with_columns(infer::settled(owned(&fields)));
    typed.untyped = among(&owned(&fields));
    typed
}

/// A type that has what was seen at a path, or else NULL or an empty row there.
fn filled(known: &DataType, seen: Option<&DataType>, path: &[String]) -> DataType {
    let seen = seen.filter(|seen| !seen.is_null());
    match (known, seen, path.split_first()) {
        (DataType::List(element), None, _) => types::array(filled(element.data_type(), None, path)),
        (DataType::List(element), Some(DataType::List(seen)), _) => {
            types::array(filled(element.data_type(), Some(seen.data_type()), path))
        }
        (DataType::Struct(fields), _, Some((name, rest))) => {
            let seen = if let Some(DataType::Struct(seen)) = seen { seen.find(name) } else { None };
            let fill = |own: &FieldRef| match own.name() == name {
                true => {
                    Field::new(name, filled(own.data_type(), seen.map(|(_, it)| it.data_type()), rest), true)
                }
                false => Field::clone(own),
            };
            DataType::Struct(fields.iter().map(fill).collect())
        }
        (DataType::Utf8, _, None) => seen.cloned().unwrap_or(DataType::Null),
        (DataType::Map(..), Some(row @ DataType::Struct(_)), None) => row.clone(),
        (DataType::Map(..), None, None) => DataType::Struct(Vec::<Field>::new().into()),
        _ => known.clone(),
    }
}

/// Those that may be a stand-in in the declaration of a job's table.
pub(crate) fn texts(fields: &[FieldRef]) -> Vec<Path> {
    fn opened(of: &DataType) -> DataType {
        if let DataType::Struct(fields) = of {
            let open = |field: &FieldRef| Field::new(field.name(), opened(field.data_type()), true);
            DataType::Struct(fields.iter().map(open).collect())
        } else if let DataType::List(element) = of {
            types::array(opened(element.data_type()))
        } else if *of == DataType::Utf8 || types::map_value(of) == Some(&DataType::Utf8) {
            DataType::Null
        } else {
            of.clone()
        }
    }
    inside(&opened(&DataType::Struct(fields.into())))
}

/// A job's table as a reader has to see it once its writer declares other columns. They are never narrower.
pub(crate) fn as_declared(table: &Table, declared: &Table) -> Table {
    let fields = owned(declared.fields());
    let mut wider = typed(table, &fields);
    for mismatch in [Mismatch::Undecodable, Mismatch::Lossy] {
        wider = wider.with_columns(infer::widened(wider.fields(), &fields, mismatch));
    }
    let known = DataType::Struct(table.fields().into());
    wider.untyped = texts(wider.fields());
    wider
        .untyped
        .retain(|path| table.untyped.iter().any(|open| path.starts_with(open)) || !has(&known, path));
    wider
}

/// The untyped fields that wider columns have gained from `seen`.
pub(crate) fn gained(known: &[FieldRef], wider: &[FieldRef], seen: &[Field]) -> Vec<Path> {
    let has = |fields: &[FieldRef], path: &[String]| has(&DataType::Struct(fields.into()), path);
    among(seen).into_iter().filter(|path| has(wider, path) && !has(known, path)).collect()
}

fn has(of: &DataType, path: &[String]) -> bool {
    match (of, path.split_first()) {
        (DataType::List(element), _) => has(element.data_type(), path),
        (DataType::Struct(fields), Some((name, rest))) => {
            fields.find(name).is_some_and(|(_, field)| has(field.data_type(), rest))
        }
        (_, next) => next.is_none(),
    }
}
