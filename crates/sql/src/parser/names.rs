//! Puts the names in a statement in backticks, because Flink reserves many words that sqlparser does not.

use super::quote;
use super::table::Origin;
use super::text::Script;
use super::{Kind, Relation, parse_one};
use crate::Result;
use datafusion_sql::sqlparser::ast::{
    AccessExpr, Expr, FunctionArguments, Ident, ObjectName, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind, Spanned as _, TableAlias, TableFactor, Visit as _, Visitor,
};
use datafusion_sql::sqlparser::tokenizer::Span;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Words that parse as names, and are functions.
const FUNCTIONS: [&str; 3] = ["CURRENT_TIMESTAMP", "LOCALTIMESTAMP", "CURRENT_DATE"];

/// The replacement for each name. `None` keeps a word that only looks like one.
#[derive(Default)]
struct Names(BTreeMap<Span, Option<String>>);

/// A statement, or a part of it.
pub(crate) fn with_quoted_names(text: &str, part: Option<Span>) -> Result<String> {
    let (statement, mut names) = (parse_one(text)?, Names::default());
    if let Kind::Write(write, _) = &statement.kind {
        let _: ControlFlow<()> = write.query.visit(&mut names);
    } else if let Kind::Create { name, definition: Relation::View(query, columns), .. } = &statement.kind {
        names.add(columns.iter().chain([name]));
        let _: ControlFlow<()> = query.visit(&mut names);
    } else if let Kind::Create { definition: Relation::Table(table), .. } = &statement.kind {
        names.add(
            table
                .columns
                .iter()
                .map(|column| &column.name)
                .chain(table.watermark.iter().map(|(time, _)| time)),
        );
        let computed = table.columns.iter().filter_map(|column| {
            if let Origin::Computed(value) = &column.origin { Some(value) } else { None }
        });
        for expression in computed.chain(table.watermark.iter().map(|(_, watermark)| watermark)) {
            let _: ControlFlow<()> = expression.visit(&mut names);
        }
    }
    let part = part.unwrap_or(statement.extent);
    let inside = names.0.into_iter().filter(|(span, _)| part.start <= span.start && span.end <= part.end);
    Ok(Script::new(text).edited(part, inside.filter_map(|(span, name)| Some((span, name?)))))
}

impl Names {
    fn add<'a>(&mut self, names: impl IntoIterator<Item = &'a Ident>) {
        for name in names {
            self.0.entry(name.span).or_insert_with(|| Some(quote(&name.value)));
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
impl Visitor for Names {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        query.with.iter().flat_map(|with| &with.cte_tables).for_each(|one| self.add_alias(&one.alias));
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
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
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::TableFunction { alias: Some(alias), .. } = factor
        {
            self.add_alias(alias);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &Expr) -> ControlFlow<()> {
        match expression {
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
