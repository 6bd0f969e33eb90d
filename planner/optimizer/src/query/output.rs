//! Separates a SELECT's outermost ORDER BY, OFFSET and LIMIT, which the client applies.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::logical_expr::{
    Expr, FetchType, Limit, LogicalPlan, LogicalPlanBuilder, SkipType, Sort, SortExpr,
};
use rainstorm_binder::inspect::free_name;
use rainstorm_binder::stream::{Results, TimeColumn, derive, time_in, times_of, unaliased};
use rainstorm_core::graph::LimitSpec;
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use crate::rewrite::{first_rows, needs_top_n};
use crate::steps::SortColumn;

/// A query with its outermost ORDER BY, OFFSET and LIMIT taken off.
#[derive(Debug)]
pub(super) struct Output {
    /// The plan, with extra columns for sort keys.
    pub(super) plan: LogicalPlan,
    /// The number of columns that the query selects.
    pub(super) visible: usize,
    pub(super) order_by: Vec<SortColumn>,
    /// The ORDER BY of an unbounded Top-N, in which a client may display the current rows.
    pub(super) ranking: Vec<SortColumn>,
    pub(super) offset: usize,
    pub(super) limit: Option<usize>,
}

impl Output {
    /// Returns LIMIT and OFFSET if there is no ORDER BY.
    pub(super) fn first_rows(&self) -> Option<LimitSpec> {
        let limits = self.limit.is_some() || self.offset > 0;
        (limits && self.order_by.is_empty()).then(|| LimitSpec {
            offset: self.offset as u64,
            count: self.limit.map_or(u64::MAX, |count| count as u64),
        })
    }

    /// Moves the LIMIT into the job if it needs a Top-N, and an ORDER BY of event time if the input
    /// has no end.
    pub(super) fn updating(self) -> Result<Self> {
        if self.limit.is_none() && self.order_by.is_empty() {
            return Ok(self);
        }
        let known = derive(&self.plan, Results::Changes)?.properties;
        let columns = self.plan.schema().columns();
        let order_by = self.order_by.iter().map(|by| SortExpr {
            expr: Expr::Column(columns[by.index].clone()),
            asc: !by.descending,
            nulls_first: by.nulls_first,
        });
        let order_by: Vec<_> = order_by.collect();
        let Some(count) = self.limit else {
            let times = times_of(&self.plan)?;
            let is_time = |first: &SortExpr| {
                let time = time_in(&first.expr, self.plan.schema(), &times);
                first.asc && time.and_then(TimeColumn::above_watermark).is_some()
            };
            if known.bounded || !order_by.first().is_some_and(is_time) {
                return Ok(self);
            }
            let plan = LogicalPlanBuilder::from(self.plan).sort(order_by)?.build()?;
            return Ok(Self { plan, order_by: Vec::new(), ..self });
        };
        if !needs_top_n(&order_by, self.plan.schema(), &known) {
            return Ok(self);
        }
        let plan = first_rows(self.plan, order_by, self.offset, count)?;
        let (order_by, ranking) =
            if known.bounded { (self.order_by, Vec::new()) } else { (Vec::new(), self.order_by) };
        Ok(Self { plan, order_by, ranking, offset: 0, limit: None, ..self })
    }

    pub(super) fn of(plan: LogicalPlan) -> Result<Self> {
        let (offset, limit, plan) = match plan {
            LogicalPlan::Limit(limit) => take_limit(limit)?,
            plan => (0, None, plan),
        };
        let visible = plan.schema().fields().len();
        let (plan, order_by) = match plan {
            LogicalPlan::Sort(sort) => {
                let columns = sort.input.schema().columns();
                take_sort(sort, columns.into_iter().map(Expr::Column).collect())?
            }
            LogicalPlan::Projection(projection)
                if matches!(projection.input.as_ref(), LogicalPlan::Sort(_)) =>
            {
                let LogicalPlan::Sort(sort) = Arc::unwrap_or_clone(projection.input) else {
                    unreachable!("the guard has looked")
                };
                take_sort(sort, projection.expr)?
            }
            plan => (plan, Vec::new()),
        };
        Ok(Self { plan, visible, order_by, ranking: Vec::new(), offset, limit })
    }
}

fn take_limit(limit: Limit) -> Result<(usize, Option<usize>, LogicalPlan)> {
    match (limit.get_skip_type()?, limit.get_fetch_type()?) {
        (SkipType::Literal(offset), FetchType::Literal(count)) => {
            Ok((offset, count, Arc::unwrap_or_clone(limit.input)))
        }
        _ => Err(fail(unsupported(Span::empty(), "LIMIT of an expression is not supported"))),
    }
}

/// Appends columns for the sort keys after the visible columns.
fn take_sort(sort: Sort, mut columns: Vec<Expr>) -> Result<(LogicalPlan, Vec<SortColumn>)> {
    let visible = columns.len();
    let mut order_by = Vec::with_capacity(sort.expr.len());
    for by in &sort.expr {
        let wanted = unaliased(&by.expr);
        let known = columns.iter().position(|column| unaliased(column) == wanted);
        let index = known.unwrap_or_else(|| {
            let is_taken = |name: &str| columns.iter().any(|it| it.qualified_name().1 == name);
            let name = free_name(format!("order_by_{}", order_by.len()), is_taken);
            columns.push(wanted.clone().alias(name));
            columns.len() - 1
        });
        order_by.push(SortColumn { index, descending: !by.asc, nulls_first: by.nulls_first });
    }
    let input = Arc::unwrap_or_clone(sort.input);
    if columns.len() == visible && columns.len() == input.schema().fields().len() {
        let same = input.schema().columns().into_iter().map(Expr::Column);
        if same.eq(columns.iter().cloned()) {
            return Ok((input, order_by));
        }
    }
    let plan = LogicalPlanBuilder::from(input).project(columns)?.build()?;
    Ok((plan, order_by))
}
