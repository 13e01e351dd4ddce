//! Prepares one `SELECT` for DataFusion: rejects the clauses that Flink lacks, names the columns as Flink does, and replaces
//! each operation by a call site.

use super::Planner;
use super::expression::{Lowering, start};
use super::group_window::{property, replace_all};
use super::over::{Calls, with_definition};
use super::properties::table;
use super::rank::window_of;
use super::scope::{Input, reference};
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
use std::collections::BTreeSet;
use std::sync::Arc;

/// The name under which DataFusion gets the input.
const INPUT: &str = "input";

/// `SELECT * FROM input`.
pub(super) fn template() -> Result<Query> {
    Ok(*Parser::new(&GenericDialect).try_with_sql("SELECT * FROM input")?.parse_query()?)
}

pub(super) fn body(query: &mut Query) -> Result<&mut Select> {
    let SetExpr::Select(select) = &mut *query.body else { return Err(Error::new("expected SELECT")) };
    Ok(select)
}

impl Planner<'_> {
    /// Plans a query whose body is one `SELECT`.
    pub(super) fn select(&mut self, mut query: Query) -> Result<LogicalPlan> {
        let select = body(&mut query)?;
        let mut input = self.from(std::mem::take(&mut select.from))?;
        self.note_wildcards(&select.projection, &input);
        self.current_watermark(select, &mut input)?;
        if let Some(condition) = select.selection.take() {
            select.selection = self.restrict(&mut input, condition)?;
        }
        let (mut items, named) = (
            name_columns(std::mem::take(&mut select.projection), &input)?,
            std::mem::take(&mut select.named_window),
        );
        items.iter_mut().try_for_each(|(item, _)| replace_all(item, |part| with_definition(part, &named)))?;
        let window = self.group_window(select, &mut input)?;
        select.projection =
            items.into_iter().map(|(expr, alias)| SelectItem::ExprWithAlias { expr, alias }).collect();
        replace_all(&mut query, |part| property(part, window.as_ref(), &input))?;
        self.analytics(body(&mut query)?, &mut input)?;
        self.select_from(query, input)
    }

    /// The export spells them out.
    fn note_wildcards(&mut self, items: &[SelectItem], input: &Input) {
        for item in items {
            let relation = match item {
                SelectItem::Wildcard(_) => None,
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                    name.0[0].as_ident()
                }
                SelectItem::QualifiedWildcard(..)
                | SelectItem::UnnamedExpr(_)
                | SelectItem::ExprWithAlias { .. }
                | SelectItem::ExprWithAliases { .. } => continue,
            };
            let columns: Vec<_> = input.expand(relation.map(|name| name.value.as_str())).collect();
            self.note_expanded(&input.plan, &columns.iter().map(|column| column.name.as_str()).collect());
            let columns: Vec<_> = columns.iter().map(|column| column.text()).collect();
            self.wildcards.push((self.views.last().cloned(), item.span(), columns.join(", ")));
        }
    }

    /// Finds the inferred tables in a plan whose fields are all among the names for which a `*` stands.
    fn note_expanded(&mut self, plan: &LogicalPlan, names: &BTreeSet<&str>) {
        if let LogicalPlan::TableScan(scan) = plan
            && let Some(table) = table(scan).filter(|table| !table.is_declared)
            && table.fields().iter().all(|field| names.contains(field.name().as_str()))
        {
            self.expanded.insert(table.name.clone());
        }
        plan.inputs().into_iter().for_each(|input| self.note_expanded(input, names));
    }

    /// Moves the `WHERE` clause into the input.
    pub(super) fn apply_filter(&mut self, select: &mut Select, input: &mut Input) -> Result<()> {
        if let Some(condition) = select.selection.take() {
            let (plan, condition) = self.condition(condition, input)?;
            input.plan = LogicalPlanBuilder::from(plan).filter(condition)?.build()?;
        }
        Ok(())
    }

    /// Adds hidden columns to an input, and returns them.
    pub(super) fn append(&mut self, values: Vec<Expr>, input: &mut Input) -> Result<Vec<Expr>> {
        let (width, kept) = (
            input.columns.len(),
            input.columns.iter().map(|column| (column.planned.clone(), column.reference())),
        );
        let all = kept.chain((width..).map(|at| format!("$column{at}")).zip(values));
        input.plan = self.project(
            all.map(|(name, expr)| SelectItem::ExprWithAlias { expr, alias: quoted(&name) }).collect(),
            input,
        )?;
        input.add_columns(true);
        Ok(input.columns[width..].iter().map(|column| column.reference()).collect())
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

    /// Replaces each call with `OVER` by a new column of the input, over the rows that `WHERE` keeps.
    fn analytics(&mut self, select: &mut Select, input: &mut Input) -> Result<()> {
        let (mut items, mut calls) =
            (name_columns(std::mem::take(&mut select.projection), input)?, Calls::default());
        let has_groups = !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
        for (item, _) in items.iter_mut().filter(|(item, _)| window_of(item).is_none()) {
            replace_all(item, |part| match calls.extract(part)? {
                Some(_) if has_groups => {
                    Err(Error::new("OVER cannot be beside GROUP BY: aggregate in a subquery"))
                }
                column => Ok(column),
            })?;
        }
        self.over(calls, select, input)?;
        if has_groups && items.iter().any(|(item, _)| window_of(item).is_some()) {
            self.group_first(select, &mut items, input)?;
        }
        for (mut expr, alias) in items {
            if let Some(window) = window_of(&expr) {
                self.apply_filter(select, input)?;
                expr = self.rank(window, input).map_err(|error| error.at(start(&expr)))?;
            }
            select.projection.push(SelectItem::ExprWithAlias { expr, alias });
        }
        Ok(())
    }

    /// Moves `GROUP BY` into the input, so that `ROW_NUMBER()` numbers the groups.
    fn group_first(
        &mut self,
        select: &mut Select,
        items: &mut [(Expr, Ident)],
        input: &mut Input,
    ) -> Result<()> {
        let (mut query, mut values) = (template()?, Vec::new());
        let mut hoist = |value: &mut Expr| {
            let at = values.iter().position(|known| known == value).unwrap_or(values.len());
            let value = std::mem::replace(value, reference(&format!("${at}")));
            values.extend((at == values.len()).then_some(value));
        };
        for (item, _) in items {
            if let Expr::Function(ast::Function { over: Some(ast::WindowType::WindowSpec(window)), .. }) =
                item
            {
                window
                    .partition_by
                    .iter_mut()
                    .chain(window.order_by.iter_mut().map(|key| &mut key.expr))
                    .for_each(&mut hoist);
            } else {
                hoist(item);
            }
        }
        let inner = body(&mut query)?;
        inner.projection = values
            .into_iter()
            .enumerate()
            .map(|(at, expr)| SelectItem::ExprWithAlias { expr, alias: quoted(&format!("${at}")) })
            .collect();
        (inner.selection, inner.having) = (select.selection.take(), select.having.take());
        std::mem::swap(&mut inner.group_by, &mut select.group_by);
        *input = Input::derived(self.select_from(query, input.clone())?, None);
        Ok(())
    }

    /// `SELECT items FROM input`.
    pub(super) fn project(&mut self, items: Vec<SelectItem>, input: &Input) -> Result<LogicalPlan> {
        let mut query = template()?;
        body(&mut query)?.projection = items;
        self.select_from(query, input.clone())
    }

    /// Plans a query with `input` in place of its `FROM` clause.
    pub(super) fn select_from(&mut self, mut query: Query, input: Input) -> Result<LogicalPlan> {
        reject_clauses(&mut query)?;
        let select = body(&mut query)?;
        let items = name_columns(std::mem::take(&mut select.projection), &input)?;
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
pub(super) fn reject_clauses(query: &mut Query) -> Result<()> {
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
        (select.qualify.is_some(), "QUALIFY"),
    ];
    let found = clauses.into_iter().find(|(is_present, _)| *is_present);
    found.map_or(Ok(()), |(_, clause)| Err(Error::unsupported(clause).at(select.select_token.0.span)))
}

/// Expands `*`. An expression without an alias is called `EXPR$` and its index, and a repeated name gets a number.
pub(super) fn name_columns(items: Vec<SelectItem>, input: &Input) -> Result<Vec<(Expr, Ident)>> {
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
    input.expand(relation.as_deref()).map(|column| (column.reference(), column.name.clone())).collect()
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
