//! Puts the names in a statement in backticks, because Flink reserves many words that sqlparser does not.

use super::quote;
use super::table::Origin;
use super::text::Script;
use super::tokens::is_synthetic;
use super::{Kind, Relation, parse_one};
use crate::Result;
use datafusion_sql::sqlparser::ast::{
    AccessExpr, Cte, Expr, FunctionArguments, Ident, JoinConstraint, JoinOperator, ObjectName, Query, Select,
    SelectItem, SelectItemQualifiedWildcardKind, Spanned as _, TableAlias, TableFactor, Visit as _, Visitor,
};
use datafusion_sql::sqlparser::tokenizer::Span;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Words that parse as names, and are functions.
const FUNCTIONS: [&str; 3] = ["CURRENT_TIMESTAMP", "LOCALTIMESTAMP", "CURRENT_DATE"];

/// The replacement for each name. `None` keeps a word that only looks like one.
struct Names<'a>(BTreeMap<Span, Option<String>>, &'a Rewriting);

/// What else changes in the text. Hints are removed.
#[derive(Default)]
pub(crate) struct Rewriting {
    /// Columns that each `SELECT` passes on first, each with a comma.
    pub(crate) carried: String,
    /// Text that replaces some spans.
    pub(crate) edits: Vec<(Span, String)>,
    /// Expressions that replace columns, by name.
    pub(crate) columns: BTreeMap<String, String>,
}

impl Rewriting {
    /// A statement, or a part of it.
    pub(crate) fn apply(&self, text: &str, part: Option<Span>) -> Result<String> {
        let (statement, mut names) = (parse_one(text)?, Names(BTreeMap::new(), self));
        if let Kind::Write(write, _) = &statement.kind {
            let _: ControlFlow<()> = write.query.visit(&mut names);
        } else if let Kind::Create { name, definition: Relation::View(query, columns), .. } = &statement.kind
        {
            names.carry(columns.first());
            names.add(columns.iter().chain([name]));
            let _: ControlFlow<()> = query.visit(&mut names);
        } else if let Kind::Create { definition: Relation::Table(table), .. } = &statement.kind {
            names.add(
                table
                    .columns
                    .iter()
                    .map(|column| &column.name)
                    .chain(table.watermark.iter().map(|watermark| &watermark.column)),
            );
            let computed = table.columns.iter().filter_map(|column| {
                if let Origin::Computed(value) = &column.origin { Some(value) } else { None }
            });
            for expression in computed.chain(table.watermark.iter().map(|watermark| &watermark.expression)) {
                let _: ControlFlow<()> = expression.visit(&mut names);
            }
        }
        names.0.extend(super::unequal_signs(text)?.map(|span| (span, Some("<>".to_owned()))));
        let contains = |outer: &Span, inner: &Span| outer.start <= inner.start && inner.end <= outer.end;
        names.0.retain(|name, _| !self.edits.iter().any(|(edit, _)| contains(edit, name)));
        names.0.extend(self.edits.iter().map(|(span, text)| (*span, Some(text.clone()))));
        let part = part.unwrap_or(statement.extent);
        let inside = names.0.into_iter().filter(|(span, _)| contains(&part, span));
        Ok(Script::new(text).edited(part, inside.filter_map(|(span, name)| Some((span, name?)))))
    }
}

impl Names<'_> {
    /// Names the carried columns before the first one of a list.
    fn carry(&mut self, first: Option<&Ident>) {
        self.0.extend(first.map(|name| (name.span, Some(self.1.carried.clone() + &quote(&name.value)))));
    }

    fn add<'a>(&mut self, names: impl IntoIterator<Item = &'a Ident>) {
        for name in names {
            self.0
                .entry(name.span)
                .or_insert_with(|| Some(if is_synthetic(name) { String::new() } else { quote(&name.value) }));
        }
    }

    fn add_object(&mut self, name: &ObjectName) {
        self.add(name.0.iter().filter_map(|part| part.as_ident()));
    }

    fn add_alias(&mut self, alias: &TableAlias) {
        self.add(alias.columns.iter().map(|column| &column.name).chain([&alias.name]));
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other nodes have no names of their own")]
impl Visitor for Names<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        for Cte { alias, .. } in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.carry(alias.columns.first().map(|column| &column.name));
            self.add_alias(alias);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        if !self.1.carried.is_empty() {
            self.0.insert(select.select_token.0.span, Some(format!("SELECT {}", self.1.carried)));
        }
        for join in select.from.iter().flat_map(|from| &from.joins) {
            if let JoinOperator::Join(on)
            | JoinOperator::Inner(on)
            | JoinOperator::Left(on)
            | JoinOperator::LeftOuter(on)
            | JoinOperator::Right(on)
            | JoinOperator::RightOuter(on)
            | JoinOperator::FullOuter(on) = &join.join_operator
                && let JoinConstraint::Using(names) = on
            {
                names.iter().for_each(|name| self.add_object(name));
            }
        }
        for item in &select.projection {
            match item {
                SelectItem::ExprWithAlias { alias, .. } => self.add([alias]),
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                    self.add_object(name)
                }
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, args: None, .. } = factor {
            self.add_object(name);
        }
        if let TableFactor::Derived { alias: Some(alias), .. } = factor {
            self.carry(alias.columns.first().map(|column| &column.name));
        }
        if let TableFactor::MatchRecognize { measures, .. } = factor {
            self.add(measures.iter().map(|measure| &measure.alias));
        }
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::MatchRecognize { alias: Some(alias), .. }
        | TableFactor::Function { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::TableFunction { alias: Some(alias), .. } = factor
        {
            self.add_alias(alias);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &Expr) -> ControlFlow<()> {
        match expression {
            Expr::Identifier(name) if self.1.columns.contains_key(&name.value) => {
                self.0.entry(name.span).or_insert_with(|| self.1.columns.get(&name.value).cloned());
            }
            Expr::Identifier(name)
                if FUNCTIONS.iter().all(|function| !name.value.eq_ignore_ascii_case(function)) =>
            {
                self.add([name])
            }
            Expr::CompoundIdentifier(names) => self.add(names),
            Expr::CompoundFieldAccess { access_chain, .. } => {
                self.add(access_chain.iter().filter_map(|step| {
                    if let AccessExpr::Dot(Expr::Identifier(name)) = step { Some(name) } else { None }
                }));
            }
            // The first argument is a unit.
            Expr::Function(call)
                if ["TIMESTAMPADD", "TIMESTAMPDIFF"].contains(&&*call.name.to_string().to_uppercase()) =>
            {
                if let FunctionArguments::List(list) = &call.args {
                    self.0.extend(list.args.first().map(|unit| (unit.span(), None)));
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
