//! Plans a query from the inside out: each `SELECT` is planned by DataFusion once its input has a plan.

mod calls;
mod clock;
mod divergence;
mod expression;
mod from;
mod group_window;
mod join;
mod lateral;
mod metadata;
mod over;
mod pattern;
mod physical;
mod properties;
mod rank;
mod relation;
mod revision;
mod scope;
mod select;
mod sets;
mod sites;
mod step;
mod target;
mod versions;
mod window;

pub use physical::{Query, Reading, Source, Wanted};

pub use relation::published;
pub use revision::Widening;
pub use target::{Job, Key};

use crate::catalog::{Catalog, Mode};
use crate::parser::Relation;
use crate::settings::Settings;
use crate::{Error, Result, Table};
use datafusion_expr::LogicalPlan;
use datafusion_optimizer::optimize_projections::OptimizeProjections;
use datafusion_optimizer::replace_distinct_aggregate::ReplaceDistinctWithAggregate;
use datafusion_optimizer::{Optimizer, OptimizerContext};
use datafusion_sql::sqlparser::ast::{self, SetExpr};
use datafusion_sql::sqlparser::tokenizer::Span;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most tables, views and subqueries that one query reads, counting each use of a view or of `WITH`.
const RELATIONS_MAX: usize = 200;

/// The tables and views that statements have defined, with the text of each statement.
pub(crate) type Relations = BTreeMap<String, (Relation, String)>;

/// A `*`: the view that has it, where it is, and the list of its columns.
pub(crate) type Wildcard = (Option<String>, Span, String);

/// Plans one statement.
pub(crate) struct Planner<'a> {
    relations: &'a Relations,
    catalog: &'a dyn Catalog,
    mode: Mode,
    settings: &'a Settings,
    /// The queries of the enclosing `WITH` clauses, innermost last, each with the relations that it reads.
    with: Vec<(String, LogicalPlan, usize)>,
    /// The views whose queries are being planned.
    views: Vec<String>,
    relation_count: usize,
    pub(crate) warnings: Vec<String>,
    /// The definitions that the statement has used, each after those that it uses.
    pub(crate) used: Vec<String>,
    /// The tables of the catalog that it has used.
    pub(crate) topics: BTreeMap<String, Table>,
    /// The plan of each table that it has used, and the position of its event time.
    tables: Vec<(LogicalPlan, usize)>,
    wildcards: Vec<Wildcard>,
    /// A construct that Flink lacks.
    unportable: Option<&'static str>,
    /// The inferred tables for whose columns a `*` stands.
    expanded: BTreeSet<String>,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(
        relations: &'a Relations,
        catalog: &'a dyn Catalog,
        mode: Mode,
        settings: &'a Settings,
    ) -> Self {
        Self {
            settings,
            tables: Vec::new(),
            wildcards: Vec::new(),
            unportable: None,
            expanded: BTreeSet::new(),
            relations,
            catalog,
            mode,
            with: Vec::new(),
            views: Vec::new(),
            relation_count: 0,
            warnings: Vec::new(),
            used: Vec::new(),
            topics: BTreeMap::new(),
        }
    }

    /// The optimized plan. The rules are fixed, because others would change results: they fold `NOW()`, and move filters.
    pub(crate) fn plan(&mut self, query: ast::Query) -> Result<LogicalPlan> {
        let optimizer = Optimizer::with_rules(vec![
            Arc::new(ReplaceDistinctWithAggregate::new()),
            Arc::new(OptimizeProjections::new()),
        ]);
        Ok(optimizer.optimize(
            clock::deferred(self.query(query)?, self.mode)?,
            &OptimizerContext::new(),
            |_, _| {},
        )?)
    }

    fn query(&mut self, mut query: ast::Query) -> Result<LogicalPlan> {
        let outer = self.with.len();
        if let Some(with) = query.with.take() {
            if with.recursive {
                return Err(Error::unsupported("WITH RECURSIVE").at(with.with_token.0.span));
            }
            for ast::Cte { alias, query, .. } in with.cte_tables {
                let before = self.relation_count;
                let plan = relation::rename(self.query(*query)?, &alias.name, &relation::names(&alias))?;
                self.with.push((alias.name.value, plan, self.relation_count - before));
            }
        }
        let plan = if matches!(*query.body, SetExpr::Select(_)) {
            self.select(query)?
        } else {
            let body = std::mem::replace(&mut query.body, select::template()?.body);
            let input = self.set(*body)?;
            self.select_from(query, scope::Input::derived(input, None))?
        };
        self.with.truncate(outer);
        if self.mode == Mode::Follow { rank::top_rows(plan) } else { Ok(plan) }
    }

    fn count_relations(&mut self, more: usize) -> Result<()> {
        self.relation_count += more;
        if self.relation_count > RELATIONS_MAX {
            return Err(Error::new(format!(
                "the query has more than {RELATIONS_MAX} tables, subqueries and unions"
            )));
        }
        Ok(())
    }
}
