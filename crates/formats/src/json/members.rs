//! Compares objects and arrays. What may be added and removed depends on their content model: an *open* one allows all
//! other members, a *closed* one none, and a *partly open* one those that fit a schema.

use super::compare::{Comparison, Finding, PathSegment};
use super::limits::{least, most};
use super::rules::{Array, Id, Object, Rule};
use super::shape::View;

/// The schema for members that are not named.
enum Model {
    Open,
    Partly(Id),
    Closed,
}

type Findings<'f, 'a> = &'f mut Vec<Finding<'a>>;

/// The names of the changes of one kind of member.
struct Names {
    removed: &'static str,
    removed_not_covered: &'static str,
    added_not_covered: &'static str,
}

const PROPERTY: Names = Names {
    removed: "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    added_not_covered: "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

const ITEM: Names = Names {
    removed: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    removed_not_covered: "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    added_not_covered: "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
};

pub(super) fn object<'a>(
    comparison: &mut Comparison<'a>,
    old: &'a Object,
    new: &'a Object,
    found: Findings<'_, 'a>,
) {
    let (_, readers) = comparison.sides();
    for member in &old.members {
        let Some(now) = new.get(&member.name) else { continue };
        if let (Some(_), None, Some(schema), Some(_)) =
            (member.schema, member.required, now.schema, now.required)
            && !readers[schema].has_default
        {
            found.push(Finding::Change(
                PathSegment::Member("required", &member.name),
                "REQUIRED_ATTRIBUTE_ADDED",
            ));
        }
    }
    properties(comparison, old, new, found);
    dependencies(comparison, old, new, found);
    let rest = (old.additional, new.additional);
    let names = ["ADDITIONAL_PROPERTIES_REMOVED", "ADDITIONAL_PROPERTIES_NARROWED"];
    others(comparison, "additionalProperties", rest, names, found);
    let rest = (old.unevaluated, new.unevaluated);
    let names = ["UNEVALUATED_PROPERTIES_REMOVED", "UNEVALUATED_PROPERTIES_NARROWED"];
    others(comparison, "unevaluatedProperties", rest, names, found);
    let mut change = |keyword, kind| found.push(Finding::Change(PathSegment::Keyword(keyword), kind));
    let names = ["MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"];
    most("maxProperties", (old.max_properties, new.max_properties), names, &mut change);
    let names = ["MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"];
    least("minProperties", (old.min_properties, new.min_properties), names, &mut change);
}

fn properties<'a>(
    comparison: &mut Comparison<'a>,
    old: &'a Object,
    new: &'a Object,
    found: Findings<'_, 'a>,
) {
    let (writers, readers) = comparison.sides();
    for member in &old.members {
        let Some(schema) = member.schema else { continue };
        if comparison.is_exhausted_by(1 + new.patterns.len()) {
            return;
        }
        let place = PathSegment::Member("properties", &member.name);
        match new.get(&member.name).and_then(|member| member.schema) {
            Some(now) => found.push(Finding::Pair(place, comparison.inner(View::of(schema), View::of(now)))),
            None => removed(comparison, place, schema, new.model(&member.name, readers), &PROPERTY, found),
        }
    }
    for member in &new.members {
        let Some(schema) = member.schema else { continue };
        if old.get(&member.name).is_some_and(|member| member.schema.is_some()) {
            continue;
        }
        if comparison.is_exhausted_by(1 + old.patterns.len()) {
            return;
        }
        let place = PathSegment::Member("properties", &member.name);
        let required = member.required.is_some();
        let has_default = readers[schema].has_default;
        let model = old.model(&member.name, writers);
        if let Model::Open = model {
            if !View::of(schema).is_any(readers) {
                let kind = match (required, has_default) {
                    (true, true) => "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
                    (true, false) => "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                    (false, _) => "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                };
                found.push(Finding::Change(place, kind));
            }
            continue;
        }
        added(comparison, place, schema, &model, &PROPERTY, found);
        if required && !has_default {
            found.push(Finding::Change(place, "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"));
        }
    }
}

/// A member that only the writer names.
fn removed<'a>(
    comparison: &mut Comparison<'a>,
    place: PathSegment<'a>,
    schema: Id,
    model: Model,
    names: &Names,
    found: Findings<'_, 'a>,
) {
    let (writers, _) = comparison.sides();
    match model {
        Model::Open => {}
        Model::Partly(rest) => {
            let pair = comparison.inner(View::of(schema), View::of(rest));
            found.push(Finding::Pair(place, pair));
            if !comparison.is_compatible(pair) {
                found.push(Finding::Change(place, names.removed_not_covered));
            }
        }
        Model::Closed if writers[schema].never => {}
        Model::Closed => found.push(Finding::Change(place, names.removed)),
    }
}

/// A member that only the reader names, if the writer's model is not open.
fn added<'a>(
    comparison: &mut Comparison<'a>,
    place: PathSegment<'a>,
    schema: Id,
    model: &Model,
    names: &Names,
    found: Findings<'_, 'a>,
) {
    if let Model::Partly(rest) = model {
        let pair = comparison.inner(View::of(*rest), View::of(schema));
        found.push(Finding::Pair(place, pair));
        if !comparison.is_compatible(pair) {
            found.push(Finding::Change(place, names.added_not_covered));
        }
    }
}

fn dependencies<'a>(
    comparison: &mut Comparison<'a>,
    old: &'a Object,
    new: &'a Object,
    found: Findings<'_, 'a>,
) {
    let work = old.dependent_required.len() * new.dependent_required.len()
        + old.dependent_schemas.len() * new.dependent_schemas.len();
    if comparison.is_exhausted_by(work) {
        return;
    }
    for (name, required) in &new.dependent_required {
        let place = PathSegment::Member("dependencies", name);
        match old.dependent_required.iter().find(|(old, _)| old == name) {
            None => found.push(Finding::Change(place, "DEPENDENCY_ARRAY_ADDED")),
            Some((_, old)) if required.is_subset(old) => {}
            Some((_, old)) if required.is_superset(old) => {
                found.push(Finding::Change(place, "DEPENDENCY_ARRAY_EXTENDED"));
            }
            Some(_) => found.push(Finding::Change(place, "DEPENDENCY_ARRAY_CHANGED")),
        }
    }
    for (name, schema) in &new.dependent_schemas {
        let place = PathSegment::Member("dependencies", name);
        match old.dependent_schemas.iter().find(|(old, _)| old == name) {
            None => found.push(Finding::Change(place, "DEPENDENCY_SCHEMA_ADDED")),
            Some((_, old)) => {
                found.push(Finding::Pair(place, comparison.inner(View::of(*old), View::of(*schema))))
            }
        }
    }
}

/// The schemas for members that are not named. `names` are the changes if the reader allows none, or fewer.
fn others<'a>(
    comparison: &mut Comparison<'a>,
    keyword: &'static str,
    (old, new): (Option<Id>, Option<Id>),
    names: [&'static str; 2],
    found: Findings<'_, 'a>,
) {
    let (writers, readers) = comparison.sides();
    let place = PathSegment::Keyword(keyword);
    match (old, new) {
        (_, None) => {}
        (Some(old), Some(_)) if writers[old].never => {}
        (_, Some(new)) if readers[new].never => found.push(Finding::Change(place, names[0])),
        (None, Some(new)) if keyword.starts_with("unevaluated") && View::of(new).is_any(readers) => {}
        (None, Some(_)) => found.push(Finding::Change(place, names[1])),
        (Some(old), Some(new)) => {
            found.push(Finding::Pair(place, comparison.inner(View::of(old), View::of(new))))
        }
    }
}

pub(super) fn array<'a>(
    comparison: &mut Comparison<'a>,
    old: &'a Array,
    new: &'a Array,
    found: Findings<'_, 'a>,
) {
    let (writers, readers) = comparison.sides();
    match (old.items, new.items) {
        (_, None) => {}
        (None, Some(_)) => found.push(Finding::Change(PathSegment::Keyword("items"), "SCHEMA_ADDED")),
        (Some(old), Some(new)) => {
            found.push(Finding::Pair(
                PathSegment::Keyword("items"),
                comparison.inner(View::of(old), View::of(new)),
            ));
        }
    }
    for index in 0..old.prefix.len().max(new.prefix.len()) {
        let place = PathSegment::Item(index);
        match (old.prefix.get(index), new.prefix.get(index)) {
            (Some(old), Some(new)) => {
                found.push(Finding::Pair(place, comparison.inner(View::of(*old), View::of(*new))));
            }
            (Some(schema), None) => removed(comparison, place, *schema, new.model(readers), &ITEM, found),
            (None, Some(schema)) => match old.model(writers) {
                Model::Open if View::of(*schema).is_any(readers) => {}
                Model::Open => found.push(Finding::Change(place, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL")),
                model @ (Model::Partly(_) | Model::Closed) => {
                    added(comparison, place, *schema, &model, &ITEM, found);
                }
            },
            (None, None) => {}
        }
    }
    let names = ["ADDITIONAL_ITEMS_REMOVED", "ADDITIONAL_ITEMS_NARROWED"];
    others(comparison, "additionalItems", (old.additional, new.additional), names, found);
    let names = ["UNEVALUATED_ITEMS_REMOVED", "UNEVALUATED_ITEMS_NARROWED"];
    others(comparison, "unevaluatedItems", (old.unevaluated, new.unevaluated), names, found);
    let mut change = |keyword, kind| found.push(Finding::Change(PathSegment::Keyword(keyword), kind));
    most("maxItems", (old.max_items, new.max_items), ["MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"], &mut change);
    least(
        "minItems",
        (old.min_items, new.min_items),
        ["MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"],
        &mut change,
    );
    if new.unique && !old.unique {
        change("uniqueItems", "UNIQUE_ITEMS_ADDED");
    }
    let names = ["MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"];
    most("maxContains", (old.max_contains, new.max_contains), names, &mut change);
    let names = ["MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"];
    least("minContains", (old.min_contains, new.min_contains), names, &mut change);
}

impl Object {
    /// What the schema says about a property that it does not name.
    fn model(&self, name: &str, rules: &[Rule]) -> Model {
        let covering = self.patterns.iter().find(|(pattern, _)| pattern.matches(name) == Some(true));
        match covering {
            Some((_, schema)) => Model::Partly(*schema),
            None => match Model::of(self.additional, self.unevaluated, rules) {
                // With patterns, a property that matches none may be anything, but the registry calls that closed.
                Model::Open if !self.patterns.is_empty() => Model::Closed,
                model @ (Model::Open | Model::Partly(_) | Model::Closed) => model,
            },
        }
    }
}

impl Array {
    fn model(&self, rules: &[Rule]) -> Model {
        Model::of(self.additional, self.unevaluated, rules)
    }
}

impl Model {
    fn of(additional: Option<Id>, unevaluated: Option<Id>, rules: &[Rule]) -> Self {
        let unevaluated = unevaluated.filter(|&schema| !View::of(schema).is_any(rules));
        match additional.or(unevaluated) {
            None => Self::Open,
            Some(schema) if rules[schema].never => Self::Closed,
            Some(schema) => Self::Partly(schema),
        }
    }
}
