//! The logical node for joins that give each row one version of its key, and for ordering by time.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, DFSchemaRef, JoinType, plan_datafusion_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, SortExpr, UserDefinedLogicalNodeCore, build_join_schema,
};
use rainstorm_core::graph::{ChangelogMode, Nearest};
use rainstorm_core::time::Zone;

use super::nodes::Node;
use super::property::{OutputWatermark, Properties, Results, State, TimeColumn};
use super::rules::{column_of, time_in, unaliased};

/// An ASOF join, or a join FOR SYSTEM_TIME AS OF an event time or with a changing table.
///
/// It is no [`Join`](datafusion::logical_expr::Join), because a predicate that is pushed into its
/// right side would change which version a row gets.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TemporalJoin {
    pub left: LogicalPlan,
    pub right: LogicalPlan,
    pub choice: VersionChoice,
    schema: DFSchemaRef,
}

/// How a [`TemporalJoin`] finds the version for a row. The fields are those of
/// [`TemporalJoinSpec`](rainstorm_core::graph::TemporalJoinSpec).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct VersionChoice {
    pub join_type: JoinType,
    /// Whether the right side has plain rows, as in ASOF JOIN, and not the changes of a table.
    pub is_as_of: bool,
    pub on: Vec<(Expr, Expr)>,
    pub left_time: Option<Expr>,
    pub right_time: Option<Expr>,
    pub nearest: Nearest,
    pub order_by: Vec<SortExpr>,
    pub exists: Option<Expr>,
    pub filter: Option<Expr>,
}

impl VersionChoice {
    fn expressions(&mut self) -> impl Iterator<Item = &mut Expr> {
        let keys = self.on.iter_mut().flat_map(|(left, right)| [left, right]);
        let others =
            [&mut self.left_time, &mut self.right_time, &mut self.exists, &mut self.filter];
        keys.chain(self.order_by.iter_mut().map(|it| &mut it.expr))
            .chain(others.into_iter().flatten())
    }
}

/// Returns an expression without the casts that only give a timestamp a finer unit.
fn without_widening<'a>(time: &'a Expr, schema: &DFSchema) -> &'a Expr {
    let Expr::Cast(cast) = unaliased(time) else { return time };
    match (cast.expr.get_type(schema), cast.field.data_type()) {
        (Ok(DataType::Timestamp(from, _)), DataType::Timestamp(to, _)) if from <= *to => {
            without_widening(&cast.expr, schema)
        }
        _ => time,
    }
}

/// Returns whether all future rows have values of `time` above their watermark.
pub(super) fn follows_watermark(time: &Expr, schema: &DFSchema, rows: &Properties) -> bool {
    let time = time_in(without_widening(time, schema), schema, &rows.times);
    let domain = time.filter(|time| time.zone() == Zone::UTC).and_then(TimeColumn::above_watermark);
    domain.is_some() && domain == rows.watermark.domain()
}

/// Returns whether an unbounded input can be sorted, because its watermark bounds the first key.
pub fn is_temporal_sort(order_by: &[SortExpr], schema: &DFSchema, rows: &Properties) -> bool {
    let is_time = |first: &SortExpr| first.asc && follows_watermark(&first.expr, schema, rows);
    !rows.bounded
        && rows.changes == ChangelogMode::AppendOnly
        && order_by.first().is_some_and(is_time)
}

impl TemporalJoin {
    pub fn try_new(left: LogicalPlan, right: LogicalPlan, choice: VersionChoice) -> Result<Self> {
        let schema = Arc::new(build_join_schema(left.schema(), right.schema(), &choice.join_type)?);
        Ok(Self { left, right, choice, schema })
    }

    /// Returns whether rows are joined at once, with the present version.
    pub fn is_lookup(&self) -> bool {
        self.choice.left_time.is_none()
    }

    /// Returns for each side whether its watermark decides rows. If not, only its end does.
    pub fn timed_sides(&self, [left, right]: [&Properties; 2]) -> [bool; 2] {
        let is_timed = |time: &Option<Expr>, plan: &LogicalPlan, rows| {
            let follows = |time| follows_watermark(time, plan.schema(), rows);
            !self.is_lookup()
                && self.choice.nearest.looks_back()
                && time.as_ref().is_some_and(follows)
        };
        [
            is_timed(&self.choice.left_time, &self.left, left),
            is_timed(&self.choice.right_time, &self.right, right),
        ]
    }
}

impl Node for TemporalJoin {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let [left, right] = *inputs else { return plan_err!("a join has two inputs") };
        let mut known =
            Properties { upsert_keys: Vec::new(), state: State::EveryKey, ..left.passed() };
        if let Some(time) = &self.choice.left_time {
            let (schema, timed) = (self.left.schema(), self.timed_sides([left, right]));
            let time = column_of(without_widening(time, schema), schema).filter(|_| timed[0]);
            // A row waits, so the watermark may pass its other times.
            for (column, attribute) in known.times.iter_mut().enumerate() {
                attribute.take_if(|it| Some(column) != time && *it != TimeColumn::Processing);
            }
            known.watermark = if timed[0] { left.watermark } else { OutputWatermark::None };
            known.waits = timed.contains(&true);
            known.bounded &= right.bounded;
        }
        known.times.resize(self.schema.fields().len(), None);
        Ok(known)
    }
}

impl UserDefinedLogicalNodeCore for TemporalJoin {
    fn name(&self) -> &'static str {
        "TemporalJoin"
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        vec![&self.left, &self.right]
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        self.choice.clone().expressions().map(std::mem::take).collect()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.schema.fields().iter().map(|field| field.name().clone()).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let VersionChoice { join_type, on, left_time, right_time, nearest, filter, .. } =
            &self.choice;
        let times = left_time.as_ref().zip(right_time.as_ref());
        let conditions = (on.iter().map(|(left, right)| format!("{left} = {right}")))
            .chain(times.map(|(left, right)| format!("{left} {} {right}", nearest.symbol())))
            .chain(filter.iter().map(ToString::to_string));
        write!(f, "{join_type} TemporalJoin: {}", conditions.collect::<Vec<_>>().join(", "))
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        let Ok([left, right]) = <[LogicalPlan; 2]>::try_from(inputs) else {
            return plan_err!("a join has two inputs");
        };
        let (mut choice, mut exprs) = (self.choice.clone(), exprs.into_iter());
        for place in choice.expressions() {
            *place = exprs.next().ok_or_else(|| plan_datafusion_err!("too few expressions"))?;
        }
        Self::try_new(left, right, choice)
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let width = self.left.schema().fields().len();
        let left = output_columns.iter().copied().filter(|column| *column < width);
        let right = output_columns.iter().filter_map(|column| column.checked_sub(width));
        Some(vec![left.collect(), right.collect()])
    }
}
