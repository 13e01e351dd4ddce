//! Plans a `FROM` clause with its joins, and the subqueries of `WHERE`, which are joins too.

use super::properties::{Properties, Role, column_of};
use super::relation::{names, rename};
use super::scope::Input;
use super::step::{Action, Step};
use super::window::{call_of, is_window};
use super::{Planner, join};
use crate::functions::{self, clock::PROCTIME, conjuncts};
use crate::{Error, Result, types};
use arrow::datatypes::{DataType, Field};
use datafusion_expr::{Expr, ExprSchemable as _, JoinType, LogicalPlan, LogicalPlanBuilder};
use datafusion_sql::sqlparser::ast::{
    self, BinaryOperator, FunctionArg, FunctionArguments, GroupByExpr, Ident, JoinConstraint, JoinOperator,
    SelectItem, SetExpr, Spanned as _, TableAlias, TableFactor, TableVersion, TableWithJoins,
};

impl Planner<'_> {
    pub(super) fn from(&mut self, from: Vec<TableWithJoins>) -> Result<Input> {
        let mut all: Option<Input> = None;
        for TableWithJoins { relation, joins } in from {
            let mut input = match all {
                Some(left) => self.join(left, relation, JoinType::Inner, None)?,
                None => self.factor(relation)?,
            };
            for ast::Join { relation, join_operator, .. } in joins {
                let (kind, condition) =
                    kind_and_condition(join_operator).map_err(|error| error.at(relation.span()))?;
                input = self.join(input, relation, kind, condition)?;
            }
            all = Some(input);
        }
        all.map_or_else(Input::one_row, Ok)
    }

    fn factor(&mut self, relation: TableFactor) -> Result<Input> {
        self.count_relations(1)?;
        let (span, text) = (relation.span(), relation.to_string());
        let (mut input, alias) =
            if let TableFactor::Derived { lateral: false, subquery, alias, sample: None } = relation {
                (Input::derived(self.query(*subquery)?, None), alias)
            } else if let TableFactor::NestedJoin { table_with_joins, alias: None } = relation {
                (self.from(vec![*table_with_joins])?, None)
            } else if let Some((name, arguments, alias)) =
                function(&relation).filter(|(name, ..)| is_window(name))
            {
                (self.window(&name, arguments).map_err(|error| error.at(span))?, alias)
            } else if let TableFactor::Table { name, alias, .. } = relation
                && text == alias.as_ref().map_or_else(|| name.to_string(), |alias| format!("{name} {alias}"))
            {
                let [ast::ObjectNamePart::Identifier(name)] = &name.0[..] else {
                    return Err(Error::new(format!("a name with a dot needs backticks: `{name}`")).at(span));
                };
                (self.named(name)?, alias)
            } else {
                return Err(Error::unsupported(if text.contains(" MATCH_RECOGNIZE(") {
                    "MATCH_RECOGNIZE"
                } else {
                    &text
                })
                .at(span));
            };
        let Some(alias) = alias else { return Ok(input) };
        if alias.columns.is_empty() {
            input.alias(&alias.name.value);
            return Ok(input);
        }
        let all = input.plan.schema().columns();
        let visible: Vec<_> = input.visible().map(|(index, _)| Expr::Column(all[index].clone())).collect();
        let plan = LogicalPlanBuilder::from(input.plan).project(visible)?.build()?;
        Ok(Input::derived(rename(plan, &alias.name, &names(&alias))?, Some(&alias.name.value)))
    }

    fn join(
        &mut self,
        left: Input,
        mut right: TableFactor,
        kind: JoinType,
        condition: Option<ast::Expr>,
    ) -> Result<Input> {
        let span = right.span();
        if let Some((_, arguments, alias)) =
            function(&right).filter(|(name, ..)| name.eq_ignore_ascii_case("UNNEST"))
        {
            if kind != JoinType::Inner || condition.is_some() {
                return Err(Error::new("UNNEST has to follow a comma or CROSS JOIN").at(span));
            }
            return self.unnest(left, &arguments, alias).map_err(|error| error.at(span));
        }
        let as_of = if let TableFactor::Table { version, .. } = &mut right { version.take() } else { None };
        let right = self.factor(right)?;
        let right_time =
            right.time.as_ref().and_then(|time| right.columns.iter().position(|one| one.name == *time));
        let left_width = left.columns.len();
        let (mut both, [left, right]) = side_by_side(left, right)?;
        let mut parts = condition
            .map(|condition| self.join_conditions(condition, &both))
            .transpose()?
            .unwrap_or_default();
        match (as_of, right_time) {
            (None, _) => {}
            (Some(TableVersion::ForSystemTimeAsOf(time)), Some(version))
                if [JoinType::Inner, JoinType::Left].contains(&kind) =>
            {
                parts.push(self.as_of(time, &left, &both, left_width + version)?);
            }
            (Some(_), _) => {
                return Err(Error::new(
                    "FOR SYSTEM_TIME AS OF needs a table, not a view, on the right of an inner or left join",
                )
                .at(span));
            }
        }
        both.plan = join::plan(left, right, kind, parts)?;
        Ok(both)
    }

    /// The marker of a temporal join. It has the event times of both sides, or none for the processing time.
    fn as_of(&mut self, time: ast::Expr, left: &LogicalPlan, both: &Input, version: usize) -> Result<Expr> {
        let span = time.span();
        if call_of(&time, PROCTIME).is_some() {
            return Ok(functions::marker(join::AS_OF, Vec::new()));
        }
        let (plan, times) = self.expressions(vec![time, both.columns[version].reference()], both)?;
        let Some(column) = column_of(&times[0], plan.schema()).filter(|_| {
            times[0].get_type(plan.schema()).is_ok_and(|of| matches!(of, DataType::Timestamp(..)))
        }) else {
            return Err(Error::new("expected the event time of the left table, or PROCTIME()").at(span));
        };
        let is_proctime = Properties::of(left, self.mode).roles.get(column) == Some(&Some(Role::Proctime));
        Ok(functions::marker(
            join::AS_OF,
            if is_proctime {
                Vec::new()
            } else {
                times.into_iter().map(join::unqualified).collect::<Result<_>>()?
            },
        ))
    }

    /// The parts of a condition on a join.
    fn join_conditions(&mut self, condition: ast::Expr, both: &Input) -> Result<Vec<Expr>> {
        Ok(conjuncts(&join::unqualified(self.condition(condition, both)?.1)?))
    }

    fn unnest(
        &mut self,
        mut input: Input,
        arguments: &[FunctionArg],
        alias: Option<TableAlias>,
    ) -> Result<Input> {
        let ([FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(nested))], Some(alias)) = (arguments, alias)
        else {
            return Err(Error::new("expected UNNEST(array or map) AS name (columns)"));
        };
        let (plan, expressions) = self.expressions(vec![nested.clone()], &input)?;
        let nested = expressions[0].get_type(plan.schema())?;
        let (DataType::List(element) | DataType::Map(element, _)) = &nested else {
            return Err(Error::new(format!(
                "UNNEST takes an ARRAY or a MAP, and this is {}",
                types::name(&nested)
            )));
        };
        let (width, element) = (input.columns.len(), element.data_type());
        input.plan = Step::plan(
            Action::Unnest,
            (plan, expressions),
            vec![Field::new(format!("$element{width}"), element.clone(), true)],
        )?;
        input.add_columns(true);
        let whole = input.columns[width].reference();
        let parts: Vec<(String, ast::Expr)> = if let DataType::Struct(fields) = element {
            let field = |name: &str| {
                crate::parser::call(
                    functions::FIELD.into(),
                    vec![whole.clone(), ast::Expr::value(ast::Value::SingleQuotedString(name.to_owned()))],
                )
            };
            fields.iter().map(|one| (one.name().clone(), field(one.name()))).collect()
        } else {
            vec![("EXPR$0".to_owned(), whole)]
        };
        if !alias.columns.is_empty() && alias.columns.len() != parts.len() {
            return Err(Error::new(format!(
                "`{}` has {} columns, and {} names for them",
                alias.name.value,
                parts.len(),
                alias.columns.len()
            )));
        }
        input.columns.truncate(width);
        let kept = input.columns.iter().map(|column| (column.planned.clone(), column.reference()));
        let added =
            (width..).zip(&parts).map(|(index, (_, value))| (format!("$field{index}"), value.clone()));
        let items = kept
            .chain(added)
            .map(|(name, expr)| SelectItem::ExprWithAlias { expr, alias: Ident::new(name) })
            .collect();
        let mut with_element = input.clone();
        with_element.add_columns(true);
        input.plan = self.project(items, &with_element)?;
        input.add_columns(false);
        for (index, (column, (name, _))) in input.columns[width..].iter_mut().zip(parts).enumerate() {
            column.name = alias.columns.get(index).map_or(name, |given| given.name.value.clone());
            column.relation.clone_from(&alias.name.value);
        }
        input.time = None;
        Ok(input)
    }

    /// Applies the `WHERE` clause of a join, or one with subqueries, to the input. Returns it if DataFusion can plan it.
    pub(super) fn restrict(&mut self, input: &mut Input, condition: ast::Expr) -> Result<Option<ast::Expr>> {
        let mut parts = Vec::new();
        split(condition, &mut parts);
        let (subqueries, plain): (Vec<_>, Vec<_>) = parts
            .into_iter()
            .partition(|part| matches!(part, ast::Expr::InSubquery { .. } | ast::Expr::Exists { .. }));
        let and = |left, right| ast::Expr::BinaryOp {
            left: Box::new(left),
            op: BinaryOperator::And,
            right: Box::new(right),
        };
        let mut plain = plain.into_iter().reduce(and);
        plain.iter().try_for_each(|condition| self.limit_ranks(condition, input))?;
        if let Some(condition) = plain.take_if(|_| input.is_joined) {
            input.plan = join::filter(input.plan.clone(), self.join_conditions(condition, input)?)?;
        }
        for subquery in subqueries {
            let span = subquery.span();
            *input = self.semi_join(input.clone(), subquery).map_err(|error| error.at(span))?;
        }
        Ok(plain)
    }

    fn semi_join(&mut self, mut left: Input, test: ast::Expr) -> Result<Input> {
        let (right, condition, value, is_negated) =
            if let ast::Expr::InSubquery { expr, subquery, negated } = test {
                let right = Input::derived(self.query(*subquery)?, None);
                if right.columns.len() != 1 {
                    return Err(Error::new("the subquery of IN has to have one column"));
                }
                (right, None, Some(*expr), negated)
            } else if let ast::Expr::Exists { mut subquery, negated } = test {
                let (right, condition) = match correlatable(&mut subquery) {
                    Some(select) => (self.from(std::mem::take(&mut select.from))?, select.selection.take()),
                    None => (Input::derived(self.query(*subquery)?, None), None),
                };
                (right, condition, None, negated)
            } else {
                return Ok(left);
            };
        let width = left.columns.len();
        left.set_outer(true);
        let (mut both, [left, right]) = side_by_side(left, right)?;
        let condition = condition.or_else(|| {
            // Only the equality names this column.
            both.columns.get_mut(width).filter(|_| value.is_some())?.name.clear();
            let equal = ast::Expr::BinaryOp {
                left: Box::new(value?),
                op: BinaryOperator::Eq,
                right: Box::new(both.columns[width].reference()),
            };
            Some(if is_negated { ast::Expr::IsNotFalse(Box::new(equal)) } else { equal })
        });
        let parts = condition
            .map(|condition| self.join_conditions(condition, &both))
            .transpose()?
            .unwrap_or_default();
        both.plan =
            join::plan(left, right, if is_negated { JoinType::LeftAnti } else { JoinType::LeftSemi }, parts)?;
        both.columns.truncate(width);
        both.set_outer(false);
        Ok(both)
    }
}

/// An input with the columns of both, and their plans.
fn side_by_side(mut left: Input, mut right: Input) -> Result<(Input, [datafusion_expr::LogicalPlan; 2])> {
    left.prepare_join(&[])?;
    right.prepare_join(&left.columns)?;
    let plans = [left.plan.clone(), right.plan];
    left.plan = join::plan(plans[0].clone(), plans[1].clone(), JoinType::Inner, Vec::new())?;
    left.columns.extend(right.columns);
    left.is_inferred |= right.is_inferred;
    Ok((left, plans))
}

/// The `SELECT` of a subquery that has a row for each one that its `WHERE` keeps, so that this can be a join condition.
fn correlatable(query: &mut ast::Query) -> Option<&mut ast::Select> {
    let is_plain = query.with.is_none() && query.limit_clause.is_none() && query.fetch.is_none();
    let SetExpr::Select(select) = &mut *query.body else { return None };
    let is_simple = |item: &SelectItem| {
        matches!(
            item,
            SelectItem::Wildcard(_)
                | SelectItem::UnnamedExpr(
                    ast::Expr::Value(_) | ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_)
                )
        )
    };
    let has_no_groups = matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        && select.having.is_none();
    (is_plain && has_no_groups && select.projection.iter().all(is_simple)).then_some(select)
}

fn split(condition: ast::Expr, parts: &mut Vec<ast::Expr>) {
    let mut open = vec![condition];
    while let Some(next) = open.pop() {
        if let ast::Expr::BinaryOp { left, op: BinaryOperator::And, right } = next {
            open.extend([*right, *left]);
        } else {
            parts.push(next);
        }
    }
}

/// The name, the arguments and the alias of a table function, also inside `TABLE(…)`.
fn function(relation: &TableFactor) -> Option<(String, Vec<FunctionArg>, Option<TableAlias>)> {
    if let TableFactor::Table {
        name,
        args: Some(arguments),
        alias,
        with_ordinality: false,
        version: None,
        ..
    } = relation
    {
        return Some((name.to_string(), arguments.args.clone(), alias.clone()));
    }
    let TableFactor::TableFunction { expr: ast::Expr::Function(call), alias } = relation else { return None };
    let FunctionArguments::List(arguments) = &call.args else { return None };
    Some((call.name.to_string(), arguments.args.clone(), alias.clone()))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "Flink has no other joins")]
fn kind_and_condition(operator: JoinOperator) -> Result<(JoinType, Option<ast::Expr>)> {
    let (kind, constraint) = match operator {
        JoinOperator::CrossJoin(JoinConstraint::None) => return Ok((JoinType::Inner, None)),
        JoinOperator::Join(on) | JoinOperator::Inner(on) => (JoinType::Inner, on),
        JoinOperator::Left(on) | JoinOperator::LeftOuter(on) => (JoinType::Left, on),
        JoinOperator::Right(on) | JoinOperator::RightOuter(on) => (JoinType::Right, on),
        JoinOperator::FullOuter(on) => (JoinType::Full, on),
        _ => return Err(Error::unsupported("this kind of join")),
    };
    let JoinConstraint::On(condition) = constraint else {
        return Err(Error::new("a join needs ON; USING and NATURAL are not supported"));
    };
    Ok((kind, Some(condition)))
}
