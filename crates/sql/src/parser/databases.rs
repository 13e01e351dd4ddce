//! Gives each table in a statement its full name, so that planning and stored definitions need no current database.

use super::table::{QUALIFIED, joined};
use super::tokens::is_synthetic;
use datafusion_sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Query, TableAlias, TableFactor,
    VisitMut as _, VisitorMut,
};
use datafusion_sql::sqlparser::tokenizer::Span;
use kernels::types::quote;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

pub(super) struct Qualifier<'a> {
    database: Option<&'a str>,
    is_defined: &'a dyn Fn(&str) -> bool,
    /// The queries of `WITH`.
    local: Vec<String>,
    /// The same changes for the text.
    pub(super) edits: BTreeMap<Span, String>,
}

impl<'a> Qualifier<'a> {
    pub(super) fn new(database: Option<&'a str>, is_defined: &'a dyn Fn(&str) -> bool) -> Self {
        Self { database, is_defined, local: Vec::new(), edits: BTreeMap::new() }
    }

    /// Topics are visible from every database. Returns whether the name has changed.
    pub(super) fn name(&mut self, name: &mut Ident, is_new: bool) -> bool {
        if name.quote_style != QUALIFIED {
            let full = self.database.map(|database| format!("{database}.{}", name.value));
            let is_meant =
                |full: &String| is_new || ((self.is_defined)(full) && !self.local.contains(&name.value));
            let Some(full) = full.filter(is_meant) else { return false };
            name.value = full;
        }
        name.quote_style = Some('`');
        self.edits.insert(name.span, quote(&name.value));
        true
    }

    pub(super) fn query(&mut self, query: &mut Query) {
        let _: ControlFlow<()> = query.visit(self);
    }
}

impl VisitorMut for Qualifier<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.local.extend(
            query.with.iter().flat_map(|with| &with.cte_tables).map(|one| one.alias.name.value.clone()),
        );
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias, args: None, version, .. } = factor {
            let (hints, parts): (Vec<_>, Vec<_>) =
                name.0.iter().filter_map(|part| part.as_ident().cloned()).partition(is_synthetic);
            let (mut full, Some(short)) = (joined(&parts), parts.last()) else {
                return ControlFlow::Continue(());
            };
            // Columns are still qualified by the short name.
            if self.name(&mut full, false) && alias.is_none() && version.is_none() && hints.is_empty() {
                self.edits.insert(full.span, format!("{} AS {}", quote(&full.value), quote(&short.value)));
                *alias =
                    Some(TableAlias { explicit: true, name: short.clone(), columns: Vec::new(), at: None });
            }
            *name = [vec![full], hints].concat().into();
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expression: &mut Expr) -> ControlFlow<()> {
        if let Expr::Function(call) = expression
            && call.name.to_string() == "TABLE"
            && let FunctionArguments::List(list) = &mut call.args
            && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name)))) =
                list.args.first_mut()
        {
            self.name(name, false);
        }
        ControlFlow::Continue(())
    }
}
