//! Plans a query from the inside out: each `SELECT` is planned by DataFusion once its input has a plan.

mod calls;
mod expression;
mod from;
mod group_window;
mod join;
mod lateral;
mod over;
mod pattern;
mod physical;
mod properties;
mod rank;
mod relation;
mod scope;
mod select;
mod sites;
mod step;
mod target;
mod window;

pub use physical::{Query, Reading, Source, Wanted};

pub use target::{Job, Key};

use crate::catalog::{Catalog, Mode};
use crate::functions::cast::cast;
use crate::parser::Relation;
use crate::settings::Settings;
use crate::{Error, Result, Table, types};
use arrow::datatypes::DataType;
use datafusion_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use datafusion_optimizer::optimize_projections::OptimizeProjections;
use datafusion_optimizer::replace_distinct_aggregate::ReplaceDistinctWithAggregate;
use datafusion_optimizer::{Optimizer, OptimizerContext};
use datafusion_sql::sqlparser::ast::{self, SetExpr, SetOperator, SetQuantifier, Spanned as _};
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
    wildcards: Vec<Wildcard>,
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
            wildcards: Vec::new(),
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
        Ok(optimizer.optimize(self.query(query)?, &OptimizerContext::new(), |_, _| {})?)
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
        Ok(plan)
    }

    fn set(&mut self, set: SetExpr) -> Result<LogicalPlan> {
        match set {
            SetExpr::Select(_) => self.select(ast::Query { body: Box::new(set), ..select::template()? }),
            SetExpr::Query(query) => self.query(*query),
            SetExpr::Values(values) => self.values(values),
            SetExpr::SetOperation { left, op, set_quantifier, right } => {
                let span = first_span(&right);
                let is_all = set_quantifier == SetQuantifier::All;
                let is_plain =
                    is_all || matches!(set_quantifier, SetQuantifier::None | SetQuantifier::Distinct);
                if op != SetOperator::Union || !is_plain {
                    return Err(Error::unsupported(format!("{op} {set_quantifier}").trim_end()).at(span));
                }
                self.count_relations(1)?;
                let all = union(vec![self.set(*left)?, self.set(*right)?]).map_err(|error| error.at(span))?;
                Ok(if is_all { all } else { LogicalPlanBuilder::from(all).distinct()?.build()? })
            }
            SetExpr::Insert(_)
            | SetExpr::Update(_)
            | SetExpr::Delete(_)
            | SetExpr::Merge(_)
            | SetExpr::Table(_) => Err(Error::new("expected SELECT or VALUES")),
        }
    }

    fn values(&mut self, values: ast::Values) -> Result<LogicalPlan> {
        let (span, mut rows) = (values.span(), Vec::new());
        for row in values.rows {
            let items = row.content.into_iter().map(ast::SelectItem::UnnamedExpr).collect();
            rows.push(self.project(items, &scope::Input::one_row()?)?);
        }
        union(rows).map_err(|error| error.at(span))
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

fn first_span(set: &SetExpr) -> Span {
    if let SetExpr::Select(select) = set { select.select_token.0.span } else { set.span() }
}

/// `UNION ALL`, with the names of the first input and the common types of all.
fn union(mut inputs: Vec<LogicalPlan>) -> Result<LogicalPlan> {
    let first = inputs[0].schema().clone();
    let mut common: Vec<DataType> = first.fields().iter().map(|field| field.data_type().clone()).collect();
    for fields in inputs.iter().map(|input| input.schema().fields()) {
        if fields.len() != common.len() {
            return Err(Error::new(format!(
                "expected {} columns, as before, and found {}",
                common.len(),
                fields.len()
            )));
        }
        for (wide, field) in common.iter_mut().zip(fields) {
            let mismatch = || {
                let [a, b] = [&*wide, field.data_type()].map(types::name);
                Error::new(format!("the column `{}` is {b} here and {a} before: use CAST", field.name()))
            };
            *wide = types::common(wide, field.data_type()).ok_or_else(mismatch)?;
        }
    }
    let widen = |input: LogicalPlan| {
        let schema = input.schema().clone();
        let columns = schema.iter().zip(&common).zip(first.fields()).map(|((column, wide), named)| {
            Ok(cast(Expr::from(column), column.1.data_type(), wide)?.alias(named.name()))
        });
        Ok(Arc::new(LogicalPlanBuilder::from(input).project(columns.collect::<Result<Vec<_>>>()?)?.build()?))
    };
    if inputs.len() == 1 {
        return Ok(inputs.remove(0));
    }
    Ok(LogicalPlan::Union(datafusion_expr::Union::try_new(
        inputs.into_iter().map(widen).collect::<Result<_>>()?,
    )?))
}
