//! What a schema is for the comparison. Confluent's registry knows strings, numbers, objects and so on; a schema with
//! keywords of several kinds is for it an `allOf` of one schema for each kind.

use std::collections::HashSet;

use super::rules::{Array, Id, Number, Object, Options, Rule, Text, Type};

/// A schema, or the part of one that has keywords of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct View {
    pub(super) rule: Id,
    part: Part,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Part {
    Whole,
    Reference,
    Enum,
    AllOf,
    AnyOf,
    OneOf,
    Not,
    Const,
    /// All types of a list.
    Types,
    /// A type, with the keywords for it.
    Type(Type),
    Condition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Criterion {
    All,
    Any,
    One,
}

pub(super) enum Shape<'a> {
    Any,
    Never,
    Null,
    Boolean,
    Text(&'a Text),
    Number { limits: &'a Number, integer: bool },
    Array(&'a Array),
    Object(&'a Object),
    Const(&'a Options),
    Enum(&'a Options),
    Not(View),
    Condition,
    Combined(Criterion, Vec<View>),
}

impl View {
    pub(super) fn of(rule: Id) -> Self {
        Self { rule, part: Part::Whole }
    }

    fn part(self, part: Part) -> Self {
        Self { part, ..self }
    }

    /// What a reference leads to, so that all references to a definition are the same.
    pub(super) fn target(self, rules: &[Rule]) -> Self {
        let rule = &rules[self.rule];
        rule.reference.filter(|_| rule.is_reference && self.part == Part::Whole).map_or(self, Self::of)
    }

    /// Branches with the same print are probably meant to be the same.
    pub(super) fn print(self, rules: &[Rule]) -> (u64, Self) {
        let is_whole = self.part == Part::Whole;
        (if is_whole { rules[self.rule].print } else { 0 }, Self { rule: 0, ..self })
    }

    /// Whether the schema accepts everything. A reference to such a schema does not count.
    pub(super) fn is_any(self, rules: &[Rule]) -> bool {
        matches!(self.shape(rules), Shape::Any) && rules[self.rule].reference.is_none()
    }

    pub(super) fn shape(self, rules: &[Rule]) -> Shape<'_> {
        let rule = &rules[self.rule];
        let combined = |criterion, branches: &Option<Vec<Id>>| {
            let mut seen = HashSet::new();
            let views = branches.iter().flatten().map(|&id| Self::of(id));
            Shape::Combined(criterion, views.filter(|view| seen.insert(view.print(rules))).collect())
        };
        // The last alternative cannot occur: a part exists only if its keywords do.
        match self.part {
            Part::Whole => self.whole(rules),
            Part::Reference => rule.reference.map_or(Shape::Any, |target| Self::of(target).shape(rules)),
            Part::Enum => rule.options.as_ref().map_or(Shape::Any, Shape::Enum),
            Part::Const => rule.constant.as_ref().map_or(Shape::Any, Shape::Const),
            Part::AllOf => combined(Criterion::All, &rule.all_of),
            Part::AnyOf => combined(Criterion::Any, &rule.any_of),
            Part::OneOf => combined(Criterion::One, &rule.one_of),
            Part::Not => rule.not.map_or(Shape::Any, |id| Shape::Not(Self::of(id))),
            Part::Condition => Shape::Condition,
            Part::Types => {
                let types = rule.types.into_iter().flat_map(|types| types.iter());
                Shape::Combined(Criterion::Any, types.map(|kind| self.part(Part::Type(kind))).collect())
            }
            Part::Type(kind) => match kind {
                Type::Null => Shape::Null,
                Type::Boolean => Shape::Boolean,
                Type::Integer | Type::Number => {
                    let integer = kind == Type::Integer;
                    rule.number.as_deref().map_or(Shape::Any, |limits| Shape::Number { limits, integer })
                }
                Type::String => rule.text.as_deref().map_or(Shape::Any, Shape::Text),
                Type::Array => rule.array.as_deref().map_or(Shape::Any, Shape::Array),
                Type::Object => rule.object.as_deref().map_or(Shape::Any, Shape::Object),
            },
        }
    }

    fn whole(self, rules: &[Rule]) -> Shape<'_> {
        let rule = &rules[self.rule];
        if rule.never {
            return Shape::Never;
        }
        let named = |kind| rule.types.is_some_and(|types| types.contains(kind));
        // Keywords for a type that `type` does not name make a part of their own.
        let has_numbers = rule.number.is_some() && !named(Type::Number) && !named(Type::Integer);
        let single = rule.types.filter(|_| !rule.type_is_list).and_then(|types| types.iter().next());
        let parts = [
            (rule.reference.is_some(), Part::Reference),
            (rule.options.is_some(), Part::Enum),
            (rule.all_of.is_some(), Part::AllOf),
            (rule.any_of.is_some(), Part::AnyOf),
            (rule.one_of.is_some(), Part::OneOf),
            (rule.not.is_some(), Part::Not),
            (rule.constant.is_some(), Part::Const),
            (rule.type_is_list, Part::Types),
            (single.is_some(), Part::Type(single.unwrap_or(Type::Null))),
            (rule.array.is_some() && !named(Type::Array), Part::Type(Type::Array)),
            (rule.object.is_some() && !named(Type::Object), Part::Type(Type::Object)),
            (has_numbers, Part::Type(Type::Number)),
            (rule.text.is_some() && !named(Type::String), Part::Type(Type::String)),
            (rule.condition.is_some(), Part::Condition),
        ];
        let views: Vec<_> =
            parts.into_iter().filter(|(exists, _)| *exists).map(|(_, part)| self.part(part)).collect();
        match views[..] {
            [] => Shape::Any,
            [view] => view.shape(rules),
            _ => Shape::Combined(Criterion::All, views),
        }
    }
}
