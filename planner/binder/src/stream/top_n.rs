//! The logical node for Top-N: a ranking function with an upper bound on the rank.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Column, DFSchema, DFSchemaRef, ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    BinaryExpr, Expr, LogicalPlan, Operator, SortExpr, UserDefinedLogicalNodeCore,
};
use rainstorm_core::graph::{ChangelogMode, Ranking};
use rainstorm_core::time::Zone;

use super::Firing;
use super::nodes::{Node, unary_node};
use super::property::{
    OutputWatermark, Properties, Results, RowWindow, State, TimeColumn, WindowPart,
};
use super::rules::{column_of, only};

/// The rows of each key whose rank lies within bounds.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TopN {
    pub input: LogicalPlan,
    pub keys: Vec<Expr>,
    pub order_by: Vec<SortExpr>,
    pub ranking: Ranking,
    /// Rows up to this rank are skipped.
    pub offset: u64,
    /// The highest rank that is emitted.
    pub last: u64,
    /// The rank column, which follows the input's columns. `None` if the rank is not used.
    pub number: Option<FieldRef>,
    schema: DFSchemaRef,
}

impl TopN {
    /// Creates a node from the values of its fields.
    pub fn try_new(
        input: LogicalPlan,
        (keys, order_by): (Vec<Expr>, Vec<SortExpr>),
        ranking: Ranking,
        (offset, last): (u64, u64),
        number: Option<FieldRef>,
    ) -> Result<Self> {
        let schema = input.schema();
        let fields = schema.iter().map(|(name, field)| (name.cloned(), Arc::clone(field)));
        let fields = fields.chain(number.iter().map(|number| (None, Arc::clone(number))));
        let schema = DFSchema::new_with_metadata(fields.collect(), schema.metadata().clone())?;
        let schema = Arc::new(schema);
        Ok(Self { input, keys, order_by, ranking, offset, last, number, schema })
    }

    /// Returns the rank column.
    pub fn number_column(&self) -> Option<Column> {
        self.number.as_ref().map(|number| Column::new_unqualified(number.name()))
    }

    /// Finds a window column among the keys, which makes this a window Top-N. Returns the key's
    /// index, the offset from its value to the window's last millisecond, and the window.
    pub fn window(&self, input: &Properties) -> Option<(usize, i64, RowWindow)> {
        input.watermark.domain()?;
        self.keys.iter().enumerate().find_map(|(place, key)| {
            let (part, window) = input.times[column_of(key, self.input.schema())?]?.window()?;
            let after_ms = match part {
                WindowPart::Start => window.kind.length_ms()? - 1,
                WindowPart::End => -1,
                WindowPart::Time => 0,
            };
            window.kind.firing.closes(input.changes).then_some((place, after_ms, window))
        })
    }

    /// Returns the zone of the watermark that a window Top-N waits for.
    pub fn zone(&self, input: &Properties) -> Zone {
        let key = self
            .window(input)
            .and_then(|(key, ..)| column_of(&self.keys[key], self.input.schema()));
        key.map_or(Zone::UTC, |column| input.zone_of(column))
    }

    /// Returns the node without its rank column.
    pub fn without_number(&self) -> Result<Self> {
        let by = (self.keys.clone(), self.order_by.clone());
        Self::try_new(self.input.clone(), by, self.ranking, (self.offset, self.last), None)
    }
}

impl Node for TopN {
    fn properties(&self, inputs: &[&Properties], results: Results) -> Result<Properties> {
        let input = only(inputs)?;
        let columns = self.schema.fields().len();
        let place = |key: &Expr| column_of(key, self.input.schema());
        let keys = self.keys.iter().map(place).collect::<Option<Vec<usize>>>();
        // Within a key the rank is unique, or there is only one row.
        let own = keys.filter(|_| self.ranking == Ranking::RowNumber).and_then(|mut keys| {
            if self.last - self.offset.min(self.last) > 1 {
                keys.push(self.number.as_ref().map(|_| columns - 1)?);
            }
            Some(keys)
        });
        let window = self.window(input).map(|(.., window)| window);
        if let Some(window) = window.filter(|window| window.kind.firing == Firing::Once) {
            let zone = self.zone(input);
            let is_own = |time: &TimeColumn| {
                time.window().is_some_and(|(_, of)| of == window) && time.can_wait_in(zone)
            };
            let times =
                (0..columns).map(|column| input.times.get(column)?.filter(is_own)).collect();
            return Ok(Properties {
                times,
                waits: true,
                state: State::OpenWindows,
                ..input.passed()
            });
        }
        let is_final = results == Results::Final && input.bounded && window.is_none();
        let changes = if is_final { ChangelogMode::AppendOnly } else { ChangelogMode::Retract };
        let is_short =
            input.changes == ChangelogMode::AppendOnly && self.ranking == Ranking::RowNumber;
        Ok(Properties {
            changes,
            upsert_keys: own.into_iter().chain(input.upsert_keys.iter().cloned()).collect(),
            // A retraction can promote a row of any age.
            times: vec![None; columns],
            watermark: OutputWatermark::None,
            waits: window.is_some(),
            state: if window.is_some() {
                State::OpenWindows
            } else if is_short {
                State::FirstRows
            } else {
                State::EveryRow
            },
            bounded: input.bounded,
        })
    }
}

impl UserDefinedLogicalNodeCore for TopN {
    unary_node!("TopN", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        let order_by = self.order_by.iter().map(|sort| sort.expr.clone());
        self.keys.iter().cloned().chain(order_by).collect()
    }

    /// No predicate may be pushed down, because the rows that it drops are ranked too. Predicates
    /// on the keys alone were pushed down earlier.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        self.schema.fields().iter().map(|field| field.name().clone()).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |items: Vec<String>| items.join(", ");
        let order = self.order_by.iter().map(ToString::to_string).collect();
        write!(f, "TopN: {} of [{}]", self.last, list(order))?;
        if self.offset > 0 {
            write!(f, " after {}", self.offset)?;
        }
        if !self.keys.is_empty() {
            write!(f, " for each [{}]", list(self.keys.iter().map(ToString::to_string).collect()))?;
        }
        Ok(())
    }

    fn with_exprs_and_inputs(
        &self,
        exprs: Vec<Expr>,
        mut inputs: Vec<LogicalPlan>,
    ) -> Result<Self> {
        let (Some(input), true, Some((keys, order))) =
            (inputs.pop(), inputs.is_empty(), exprs.split_at_checked(self.keys.len()))
        else {
            return plan_err!("a Top-N node needs one input, its keys and its sort keys");
        };
        let order_by = self.order_by.iter().zip(order);
        let order_by = order_by.map(|(sort, expr)| SortExpr { expr: expr.clone(), ..sort.clone() });
        let by = (keys.to_vec(), order_by.collect());
        Self::try_new(input, by, self.ranking, (self.offset, self.last), self.number.clone())
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let columns = self.input.schema().fields().len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < columns).collect()])
    }
}

/// Extracts an upper bound on the rank, and whether the bound implies the whole predicate.
pub fn rank_bound(condition: &Expr, number: &Column) -> Option<(u64, bool)> {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = condition else { return None };
    let (op, limit) = match (left.as_ref(), right.as_ref()) {
        (Expr::Column(column), Expr::Literal(limit, _)) if column == number => (*op, limit),
        (Expr::Literal(limit, _), Expr::Column(column)) if column == number => (op.swap()?, limit),
        _ => return None,
    };
    let limit = whole(limit)?;
    let (last, is_all) = match op {
        Operator::LtEq => (limit, true),
        Operator::Lt => (limit.saturating_sub(1), true),
        // Ranks begin at 1.
        Operator::Eq => (limit, limit <= 1),
        _ => return None,
    };
    Some((u64::try_from(last).unwrap_or(0), is_all))
}

fn whole(value: &ScalarValue) -> Option<i64> {
    if !value.data_type().is_integer() {
        return None;
    }
    match value.cast_to(&DataType::Int64).ok()? {
        ScalarValue::Int64(number) => number,
        _ => None,
    }
}
