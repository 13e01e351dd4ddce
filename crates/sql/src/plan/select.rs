//! Prepares one `SELECT` for DataFusion: rejects the clauses that Flink lacks, names the columns as Flink does, and replaces
//! each operation by a call site.

use super::Planner;
use super::expression::{Lowering, start};
use super::rank::window_of;
use super::scope::Input;
use super::sites::Sites;
use crate::functions::CONDITION;
use crate::parser::call;
use crate::{Error, Result};
use datafusion_expr::{LogicalPlan, LogicalPlanBuilder};
use datafusion_sql::planner::{NullOrdering, ParserOptions, PlannerContext, SqlToRel};
use datafusion_sql::sqlparser::ast::{
    self, Distinct, Expr, GroupByExpr, Ident, LimitClause, OrderByKind, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, Spanned as _, Value,
};
use datafusion_sql::sqlparser::dialect::GenericDialect;
use datafusion_sql::sqlparser::parser::Parser;
use datafusion_sql::sqlparser::tokenizer::Span;
use std::sync::Arc;

/// The name under which DataFusion gets the input.
const INPUT: &str = "input";

/// `SELECT * FROM input`.
pub(super) fn template() -> Result<Query> {
    Ok(*Parser::new(&GenericDialect).try_with_sql("SELECT * FROM input")?.parse_query()?)
}

fn body(query: &mut Query) -> Result<&mut Select> {
    let SetExpr::Select(select) = &mut *query.body else { return Err(Error::new("expected SELECT")) };
    Ok(select)
}

impl Planner<'_> {
    /// Plans a query whose body is one `SELECT`.
    pub(super) fn select(&mut self, mut query: Query) -> Result<LogicalPlan> {
        let select = body(&mut query)?;
        let mut input = self.from(std::mem::take(&mut select.from))?;
        if let Some(condition) = select.selection.take() {
            select.selection = self.restrict(&mut input, condition)?;
        }
        self.select_from(query, input)
    }

    /// Plans some expressions. They refer to the plan that is returned with them, which has the rows of the input.
    pub(super) fn expressions(
        &mut self,
        all: Vec<Expr>,
        input: &Input,
    ) -> Result<(LogicalPlan, Vec<datafusion_expr::Expr>)> {
        let span = Span::union_iter(all.first().map(start));
        let item = |(index, expr)| SelectItem::ExprWithAlias { expr, alias: quoted(&format!("${index}")) };
        if let LogicalPlan::Projection(projection) =
            self.project(all.into_iter().enumerate().map(item).collect(), input)?
            && matches!(*projection.input, LogicalPlan::SubqueryAlias(_))
        {
            let expressions = projection.expr.into_iter().map(datafusion_expr::Expr::unalias).collect();
            return Ok((Arc::unwrap_or_clone(projection.input), expressions));
        }
        Err(Error::new("an aggregate function or ROW_NUMBER() is not allowed here: compute it in a subquery")
            .at(span))
    }

    /// The same for an expression that has to be BOOLEAN.
    pub(super) fn condition(
        &mut self,
        condition: Expr,
        input: &Input,
    ) -> Result<(LogicalPlan, datafusion_expr::Expr)> {
        let checked = call(Ident::with_span(start(&condition), CONDITION), vec![condition]);
        self.expressions(vec![checked], input).map(|(plan, mut all)| (plan, all.remove(0)))
    }

    /// Replaces each `ROW_NUMBER()` by a new column of the input, which numbers the rows that `WHERE` keeps.
    fn number_rows(
        &mut self,
        select: &mut Select,
        items: &mut [(Expr, Ident)],
        input: &mut Input,
    ) -> Result<()> {
        for (item, _) in items {
            let Some(window) = window_of(item) else { continue };
            if !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty()) {
                return Err(Error::new("ROW_NUMBER() cannot be beside GROUP BY: aggregate in a subquery")
                    .at(start(item)));
            }
            if let Some(condition) = select.selection.take() {
                let (plan, condition) = self.condition(condition, input)?;
                input.plan = LogicalPlanBuilder::from(plan).filter(condition)?.build()?;
            }
            *item = self.rank(window, input).map_err(|error| error.at(start(item)))?;
        }
        Ok(())
    }

    /// `SELECT items FROM input`.
    pub(super) fn project(&mut self, items: Vec<SelectItem>, input: &Input) -> Result<LogicalPlan> {
        let mut query = template()?;
        body(&mut query)?.projection = items;
        self.select_from(query, input.clone())
    }

    /// Plans a query with `input` in place of its `FROM` clause.
    pub(super) fn select_from(&mut self, mut query: Query, mut input: Input) -> Result<LogicalPlan> {
        reject_clauses(&mut query)?;
        let select = body(&mut query)?;
        let mut items = name_columns(std::mem::take(&mut select.projection), &input)?;
        self.number_rows(select, &mut items, &mut input)?;
        let mut lowering = Lowering::new(self.mode, &input);
        select.from = std::mem::take(&mut body(&mut template()?)?.from);
        if let ast::TableFactor::Table { alias, .. } = &mut select.from[0].relation {
            *alias = Some(ast::TableAlias {
                explicit: true,
                name: quoted(&input.name),
                columns: Vec::new(),
                at: None,
            });
        }
        let aliases = items.iter().map(|(_, alias)| alias.value.clone()).collect();
        for (mut expr, alias) in items {
            lowering.lower(&mut expr)?;
            select.projection.push(SelectItem::ExprWithAlias { expr, alias });
        }
        lowering.aliases.0 = aliases;
        if let GroupByExpr::Expressions(keys, _) = &mut select.group_by {
            if let Some(position) = keys.iter().find(|key| is_number(key)) {
                return Err(Error::new("GROUP BY a position is not supported: repeat the expression")
                    .at(position.span()));
            }
            keys.iter_mut().try_for_each(|key| lowering.lower(key))?;
        }
        for condition in [&mut select.selection, &mut select.having].into_iter().flatten() {
            lowering.lower_condition(condition)?;
        }
        lowering.aliases.1 = true;
        if let Some(OrderByKind::Expressions(keys)) = query.order_by.as_mut().map(|order| &mut order.kind) {
            keys.iter_mut()
                .filter(|key| !is_number(&key.expr))
                .try_for_each(|key| lowering.lower(&mut key.expr))?;
        }
        let sites = Sites::new(lowering.into_sites());
        let options = ParserOptions::new()
            .with_enable_ident_normalization(false)
            .with_collect_spans(true)
            .with_default_null_ordering(NullOrdering::NullsMin);
        let mut context = PlannerContext::new();
        context.insert_cte(INPUT, input.plan.clone());
        let statement = ast::Statement::Query(Box::new(query));
        let plan = SqlToRel::new_with_options(&sites, options)
            .sql_statement_to_plan_with_context(statement, &mut context);
        self.warnings.extend(sites.take_warnings());
        Ok(plan?)
    }
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('`', name)
}

fn is_number(expression: &Expr) -> bool {
    matches!(expression, Expr::Value(value) if matches!(value.value, Value::Number(..)))
}

/// Also turns `FETCH` into `LIMIT`.
fn reject_clauses(query: &mut Query) -> Result<()> {
    let (fetch, has_locks) = (query.fetch.take(), !query.locks.is_empty() || query.for_clause.is_some());
    let (mut limit, offset) = match query.limit_clause.take() {
        Some(LimitClause::LimitOffset { limit, offset, .. }) => (limit, offset),
        Some(LimitClause::OffsetCommaLimit { .. }) | None => (None, None),
    };
    let is_odd_fetch =
        fetch.as_ref().is_some_and(|fetch| fetch.percent || fetch.with_ties || limit.is_some());
    limit = limit.or(fetch
        .map(|fetch| fetch.quantity.unwrap_or_else(|| Expr::value(Value::Number("1".to_owned(), false)))));
    let is_count = |count: &&Expr| count.to_string().parse::<u32>().is_ok();
    if let Some(wrong) =
        limit.iter().chain(offset.iter().map(|offset| &offset.value)).find(|count| !is_count(count))
    {
        return Err(Error::new(format!("expected a number of rows up to {}, found {wrong}", u32::MAX))
            .at(wrong.span()));
    }
    query.limit_clause = (limit.is_some() || offset.is_some()).then(|| LimitClause::LimitOffset {
        limit,
        offset,
        limit_by: Vec::new(),
    });
    let select = body(query)?;
    let clauses = [
        (has_locks, "FOR UPDATE"),
        (is_odd_fetch, "FETCH with PERCENT, WITH TIES or LIMIT"),
        (matches!(select.distinct, Some(Distinct::On(_))), "DISTINCT ON"),
        (select.top.is_some(), "TOP"),
        (select.into.is_some(), "SELECT INTO"),
        (!select.lateral_views.is_empty(), "LATERAL VIEW"),
        (!select.connect_by.is_empty(), "CONNECT BY"),
        (matches!(select.group_by, GroupByExpr::All(_)), "GROUP BY ALL"),
        (!select.cluster_by.is_empty(), "CLUSTER BY"),
        (!select.distribute_by.is_empty(), "DISTRIBUTE BY"),
        (!select.sort_by.is_empty(), "SORT BY"),
        (!select.named_window.is_empty(), "WINDOW"),
        (select.qualify.is_some(), "QUALIFY"),
    ];
    let found = clauses.into_iter().find(|(is_present, _)| *is_present);
    found.map_or(Ok(()), |(_, clause)| Err(Error::unsupported(clause).at(select.select_token.0.span)))
}

/// Expands `*`. An expression without an alias is called `EXPR$` and its index, and a repeated name gets a number.
fn name_columns(items: Vec<SelectItem>, input: &Input) -> Result<Vec<(Expr, Ident)>> {
    let mut columns: Vec<(Expr, Ident)> = Vec::new();
    for item in items {
        let relation = |name: &ast::ObjectName| {
            let [part] = &name.0[..] else { return None };
            part.as_ident()
                .map(|name| name.value.clone())
                .filter(|name| input.columns.iter().any(|one| one.relation == *name))
        };
        let more = match item {
            SelectItem::ExprWithAlias { expr, alias } => vec![(expr, alias.value)],
            SelectItem::UnnamedExpr(expr) => {
                let name = column_name(&expr).unwrap_or_else(|| format!("EXPR${}", columns.len()));
                vec![(expr, name)]
            }
            SelectItem::Wildcard(_) => all_columns(input, None),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _)
                if relation(&name).is_some() =>
            {
                all_columns(input, relation(&name))
            }
            other @ (SelectItem::QualifiedWildcard(..) | SelectItem::ExprWithAliases { .. }) => {
                return Err(Error::unsupported(&other).at(other.span()));
            }
        };
        for (expr, name) in more {
            let mut names =
                std::iter::once(name.clone()).chain((0..).map(|number| format!("{name}{number}")));
            let free = names.find(|name| columns.iter().all(|(_, taken)| taken.value != *name));
            columns.push((expr, quoted(&free.unwrap_or_default())));
        }
    }
    if columns.is_empty() {
        return Err(Error::new(format!(
            "`{}` has no columns, because no sampled record or line is a JSON object or has a schema: select `$value`, or declare it with CREATE TABLE",
            input.name
        )));
    }
    Ok(columns)
}

fn all_columns(input: &Input, relation: Option<String>) -> Vec<(Expr, String)> {
    let columns =
        input.visible().filter(|(_, column)| relation.as_ref().is_none_or(|name| column.relation == *name));
    columns.map(|(_, column)| (column.reference(), column.name.clone())).collect()
}

fn column_name(expression: &Expr) -> Option<String> {
    if let Expr::Identifier(name) = expression {
        Some(name.value.clone())
    } else if let Expr::CompoundIdentifier(parts) = expression {
        parts.last().map(|name| name.value.clone())
    } else if let Expr::Nested(inner) = expression {
        column_name(inner)
    } else {
        None
    }
}
