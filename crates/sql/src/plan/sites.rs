//! What DataFusion's planner may look up: the call sites of one `SELECT`, and nothing else.

use crate::functions::{self, Typed, aggregate};
use crate::{Error, Result};
use arrow::datatypes::DataType;
use datafusion_common::config::ConfigOptions;
use datafusion_common::{DFSchema, ScalarValue, TableReference};
use datafusion_expr::planner::{ContextProvider, ExprPlanner, PlannerResult, RawScalarExpr};
use datafusion_expr::{
    AggregateUDF, Expr, ExprSchemable as _, HigherOrderUDF, ScalarUDF, TableSource, WindowUDF, lit,
};
use datafusion_sql::sqlparser::tokenizer::Span;
use std::sync::Arc;

type Planned<T> = datafusion_common::Result<PlannerResult<T>>;

/// What a call of `$N` stands for.
#[derive(Debug)]
pub(super) enum Site {
    Literal(ScalarValue),
    /// An operator or a scalar function, by name.
    Scalar(String),
    Aggregate(dataflow::Function),
}

#[derive(Debug)]
struct Table(Vec<(Site, Span)>);

pub(super) struct Sites {
    table: Arc<Table>,
    planners: [Arc<dyn ExprPlanner>; 1],
    options: ConfigOptions,
    warnings: aggregate::Warnings,
}

impl Sites {
    pub(super) fn new(sites: Vec<(Site, Span)>) -> Self {
        let table = Arc::new(Table(sites));
        Self {
            planners: [table.clone()],
            table,
            options: ConfigOptions::new(),
            warnings: aggregate::Warnings::default(),
        }
    }

    pub(super) fn take_warnings(&self) -> Vec<String> {
        self.warnings.take()
    }
}

impl Table {
    fn get(&self, name: &str) -> Option<&(Site, Span)> {
        self.0.get(name.strip_prefix('$')?.parse::<usize>().ok()?)
    }
}

impl ExprPlanner for Table {
    fn plan_scalar(
        &self,
        RawScalarExpr { func, args }: RawScalarExpr,
        schema: &DFSchema,
    ) -> Planned<RawScalarExpr> {
        let typed = |expr: Expr| Ok(Typed { data_type: expr.get_type(schema)?, expr });
        let planned = match self.get(func.name()) {
            Some((Site::Literal(value), _)) => lit(value.clone()),
            Some((Site::Scalar(name), span)) => {
                let arguments = args.into_iter().map(typed).collect::<Result<_>>();
                arguments
                    .and_then(|arguments| functions::apply(name, arguments))
                    .map_err(|error| error.at(*span))?
                    .expr
            }
            Some((Site::Aggregate(_), _)) | None => {
                return Ok(PlannerResult::Original(RawScalarExpr { func, args }));
            }
        };
        Ok(PlannerResult::Planned(planned))
    }
}

impl ContextProvider for Sites {
    fn get_table_source(&self, name: TableReference) -> datafusion_common::Result<Arc<dyn TableSource>> {
        Err(Error::unknown("table", name.table(), std::iter::empty()).into())
    }

    fn get_expr_planners(&self) -> &[Arc<dyn ExprPlanner>] {
        &self.planners
    }

    fn get_function_meta(&self, name: &str) -> Option<Arc<ScalarUDF>> {
        let is_scalar = matches!(self.table.get(name)?, (Site::Literal(_) | Site::Scalar(_), _));
        is_scalar.then(|| functions::placeholder(name))
    }

    fn get_aggregate_meta(&self, name: &str) -> Option<Arc<AggregateUDF>> {
        let (Site::Aggregate(function), span) = self.table.get(name)? else { return None };
        Some(aggregate::definition(*function, *span, self.warnings.clone()))
    }

    fn get_higher_order_meta(&self, _: &str) -> Option<Arc<HigherOrderUDF>> {
        None
    }

    fn get_window_meta(&self, _: &str) -> Option<Arc<WindowUDF>> {
        None
    }

    fn get_variable_type(&self, _: &[String]) -> Option<DataType> {
        None
    }

    fn options(&self) -> &ConfigOptions {
        &self.options
    }

    fn udf_names(&self) -> Vec<String> {
        Vec::new()
    }

    fn higher_order_function_names(&self) -> Vec<String> {
        Vec::new()
    }

    fn udaf_names(&self) -> Vec<String> {
        Vec::new()
    }

    fn udwf_names(&self) -> Vec<String> {
        Vec::new()
    }
}
