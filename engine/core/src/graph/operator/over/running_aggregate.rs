//! The spec of `RunningAggregate`.

use arrow::datatypes::SchemaRef;
use datafusion::common::ScalarValue;

use crate::Result;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::fields;
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{AggregateCall, Facts, OperatorNode, SortKey, Spec};
use crate::time::calendar::months_later;

/// `OVER` functions of an append-only stream whose frames end at or before the current row.
///
/// Output columns: those of the input, then one per call.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningAggregateSpec {
    /// Indices of the `PARTITION BY` columns. Without any, the operator runs in one subtask.
    pub keys: Vec<usize>,
    /// An ascending event time, then tie-breakers; remaining ties are broken by the other columns.
    /// Empty for arrival order.
    pub order_by: Vec<SortKey>,
    /// The function calls.
    pub calls: Vec<RunningCall>,
}

fields!(RunningAggregateSpec { keys, order_by, calls });

/// An aggregate over a frame. `ROW_NUMBER` is planned as a count, and `LAG` as the maximum over a
/// one-row frame.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningCall {
    /// The aggregate, which receives rows in sort order.
    pub aggregate: AggregateCall,
    /// The window frame.
    pub frame: RunningFrame,
    /// The result for the first rows of a key, before any row has entered a `ROWS` frame.
    pub default: Option<ScalarValue>,
}

fields!(RunningCall { aggregate, frame, default });

/// A window frame whose bounds are at or before the current row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningFrame {
    /// True for `RANGE`, where distances are times and peers share a result; false for `ROWS`.
    pub is_range: bool,
    /// The start of the frame; `None` for `UNBOUNDED PRECEDING`.
    pub start: Option<Distance>,
    /// The end of the frame; 0 for `CURRENT ROW`.
    pub end: Distance,
}

fields!(RunningFrame { is_range, start, end });

impl RunningFrame {
    /// Returns how far a bound can move backwards between consecutive rows, if it can. One month
    /// before March 31 at 1:00 is earlier than one month before March 30 at noon.
    #[doc(hidden)]
    pub fn fallback(&self) -> Option<i64> {
        self.start.into_iter().chain([self.end]).find(|it| it.months > 0).map(|it| it.units_per_day)
    }
}

/// The distance of a frame bound before the current row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Distance {
    /// Calendar months, which are subtracted first.
    pub months: i64,
    /// Rows, or units of the time column.
    pub units: i64,
    /// The number of units in a day; used only with `months`.
    pub units_per_day: i64,
}

fields!(Distance { months, units, units_per_day });

impl Distance {
    /// Returns the position at this distance before `position`.
    #[doc(hidden)]
    pub fn before(self, position: i64) -> i64 {
        if self.months == 0 {
            return position.saturating_sub(self.units);
        }
        let earlier = months_later(position, self.units_per_day.max(1), -self.months)
            - i128::from(self.units);
        i64::try_from(earlier).unwrap_or(i64::MIN)
    }
}

impl From<i64> for Distance {
    fn from(units: i64) -> Self {
        Self { units, ..Self::default() }
    }
}

impl std::fmt::Display for Distance {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.months, self.units) {
            (0, units) => write!(f, "{units}"),
            (months, 0) => write!(f, "{months} MONTH"),
            (months, units) => write!(f, "{months} MONTH + {units}"),
        }
    }
}

impl std::fmt::Display for RunningFrame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let start = self.start.map_or_else(|| "UNBOUNDED".to_owned(), |start| start.to_string());
        write!(
            f,
            "{} {start} TO {} PRECEDING",
            if self.is_range { "RANGE" } else { "ROWS" },
            self.end
        )
    }
}

impl Spec for RunningAggregateSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("RunningAggregate", "a frame of every key", &self.keys)
            .by_order(self.order_by.is_empty())
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        check_columns(&self.keys, &node.inputs[0], "a key")?;
        check_order(&self.order_by, &node.inputs[0])?;
        check_appended(node, self.calls.len())
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let (keys, order) =
            (list(names(&self.keys, &inputs[0])), explain_order(&self.order_by, &inputs[0]));
        let order =
            if self.order_by.is_empty() { "arrival".to_owned() } else { format!("[{order}]") };
        let calls = self.calls.iter().map(|it| format!("{} {}", it.aggregate.explain(), it.frame));
        format!("keys [{keys}], ordered by {order}, [{}]", list(calls))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let (keys, order) =
            (terse(names(&self.keys, &inputs[0])), order_signature(&self.order_by, &inputs[0]));
        let calls = self.calls.iter().map(|call| {
            let RunningFrame { is_range, start, end } = call.frame;
            let start = start.map_or_else(|| "None".to_owned(), |start| format!("Some({start})"));
            format!("{} {is_range} {start} {end}", call.aggregate.signature(inputs))
        });
        ["running".to_owned(), keys, order].into_iter().chain(calls).collect()
    }
}
