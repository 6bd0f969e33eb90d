//! What is computed OVER the rows of each key up to each row.

use arrow::datatypes::SchemaRef;
use datafusion::common::ScalarValue;

use crate::Result;
use crate::function::months_later;
use crate::graph::check::{check_appended, check_columns};
use crate::graph::explain::{list, names, terse};
use crate::graph::fields::fields;
use crate::graph::order::{check_order, explain_order, order_signature};
use crate::graph::{AggregateCall, Facts, OperatorNode, SortKey, Spec};

/// Output columns: those of the input, then one per call.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningAggregateSpec {
    /// Indices of the key columns; without any, all rows are taken together, in one subtask.
    pub keys: Vec<usize>,
    /// An event time that rises, and what rows of one time are ordered by before their other columns. Empty where
    /// rows are taken as they arrive.
    pub order_by: Vec<SortKey>,
    /// What is computed.
    pub calls: Vec<RunningCall>,
}

fields!(RunningAggregateSpec { keys, order_by, calls });

/// An aggregate of a frame. ROW_NUMBER is a count, and LAG the greatest value of a frame of one row.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningCall {
    /// It gets rows in their order.
    pub aggregate: AggregateCall,
    /// Which rows.
    pub frame: RunningFrame,
    /// The result of the first rows of a key, before any has entered a frame of ROWS.
    pub default: Option<ScalarValue>,
}

fields!(RunningCall { aggregate, frame, default });

/// How far before a row its frame lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningFrame {
    /// RANGE: distances are times, and peers have one result. Else they are numbers of ROWS.
    pub is_range: bool,
    /// `None` for UNBOUNDED PRECEDING.
    pub start: Option<Distance>,
    /// 0 for CURRENT ROW.
    pub end: Distance,
}

fields!(RunningFrame { is_range, start, end });

impl RunningFrame {
    /// Returns by how much at most an end lies before where it lay for an earlier row, if it ever does: a month before
    /// March 31 at 1:00 is earlier than a month before March 30 at noon.
    pub(crate) fn fallback(&self) -> Option<i64> {
        self.start.into_iter().chain([self.end]).find(|it| it.months > 0).map(|it| it.units_per_day)
    }
}

/// How far an end of a frame is from its row.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Distance {
    /// Months of the calendar, which are counted first.
    pub months: i64,
    /// Rows, or what the time counts.
    pub units: i64,
    /// How many of these a day has, where there are months.
    pub units_per_day: i64,
}

fields!(Distance { months, units, units_per_day });

impl Distance {
    /// Returns the position that is so far before another.
    pub(crate) fn before(self, position: i64) -> i64 {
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
