//! The spec of `TemporalJoin`.

use arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;

use crate::Result;
use crate::graph::check::{check_columns, ensure};
use crate::graph::fields::{fields, variants};
use crate::graph::identity::canonical;
use crate::graph::join::Condition;
use crate::graph::order::{check_order, order_signature};
use crate::graph::{Facts, OperatorNode, SortKey, Spec};

/// A join of each left row with at most one *version* of its key, which is a right row.
///
/// Output columns: left, then right.
#[derive(Debug, Clone, PartialEq)]
pub struct TemporalJoinSpec {
    /// Inner or left.
    pub join_type: JoinType,
    /// Indices of the keys as (left, right); may be empty.
    pub on: Vec<(usize, usize)>,
    /// Index of the left side's time. Without it, a row is joined at once with the last version.
    pub left_time: Option<usize>,
    /// Index of the time of a version. Without it, versions are ordered by their arrival.
    pub right_time: Option<usize>,
    /// Which version a left row with a time gets.
    pub nearest: Nearest,
    /// Orders the versions that have the same time.
    pub order_by: Vec<SortKey>,
    /// Index of a boolean column of the right side. Unless it is true, the version deletes its key,
    /// as a retraction does.
    pub exists: Option<usize>,
    /// A predicate over the left and then the right columns, which the chosen version must satisfy.
    pub filter: Option<PhysicalExprRef>,
}

fields!(TemporalJoinSpec {
    join_type,
    on,
    left_time,
    right_time,
    nearest,
    order_by,
    exists,
    filter
});

/// Where the time of the chosen version lies, seen from the time of the left row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum Nearest {
    /// `left >= right`.
    AtOrBefore,
    /// `left > right`.
    Before,
    /// `left <= right`.
    AtOrAfter,
    /// `left < right`.
    After,
}

variants!(Nearest { AtOrBefore, Before, AtOrAfter, After });

impl Nearest {
    /// Returns the comparison of the left time with the right time.
    #[must_use]
    pub fn symbol(self) -> &'static str {
        match self {
            Self::AtOrBefore => ">=",
            Self::Before => ">",
            Self::AtOrAfter => "<=",
            Self::After => "<",
        }
    }

    /// Returns whether the version is an earlier one, so that a watermark can decide it.
    #[must_use]
    pub fn looks_back(self) -> bool {
        matches!(self, Self::AtOrBefore | Self::Before)
    }
}

impl TemporalJoinSpec {
    /// Returns whether values of this type can be the times of the join.
    #[must_use]
    pub fn can_compare(data_type: &DataType) -> bool {
        use DataType::{Date32, Decimal128, Time32, Time64, Timestamp};
        matches!(data_type, Timestamp(..) | Date32 | Time32(_) | Time64(_) | Decimal128(..=18, _))
            || data_type.is_signed_integer()
            || data_type.is_floating()
    }

    fn condition(&self) -> Condition<'_> {
        Condition { on: &self.on, filter: self.filter.as_ref() }
    }

    fn comparison(&self, inputs: &[SchemaRef]) -> String {
        let name = |side: usize, time: Option<usize>| time.map(|it| inputs[side].field(it).name());
        match (name(0, self.left_time), name(1, self.right_time)) {
            (Some(left), Some(right)) => format!("{left} {} {right}", self.nearest.symbol()),
            (_, Some(right)) => format!("the last {right}"),
            (_, None) => "now".to_owned(),
        }
    }
}

impl Spec for TemporalJoinSpec {
    fn facts(&self) -> Facts {
        let state = match self.left_time {
            Some(_) => "rows above the watermark, and the last version of every key",
            None => "the last version of every key",
        };
        Facts::join("TemporalJoin", state, self.join_type, &self.on).by_order(true)
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let (left, right) = (&node.inputs[0], &node.inputs[1]);
        check_columns(self.left_time.as_slice(), left, "a left time")?;
        check_columns(self.right_time.as_slice(), right, "a right time")?;
        check_columns(self.exists.as_slice(), right, "the existence of a version")?;
        check_order(&self.order_by, right)?;
        let types = [(self.left_time, left), (self.right_time, right)]
            .map(|(time, rows)| time.map(|time| rows.field(time).data_type()));
        let are_comparable = types.iter().flatten().all(|it| Self::can_compare(it));
        ensure(are_comparable && (types[0].is_none() || types[0] == types[1]), || {
            format!("a temporal join compares times of the types {types:?}")
        })?;
        self.condition().check(node)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        let condition = self.condition().explain(inputs);
        format!("{} on {condition}, as of {}", self.join_type, self.comparison(inputs))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let [keys, filter] = self.condition().signature(inputs);
        let name = |side: usize, column: Option<usize>| {
            column.map_or_else(String::new, |it| inputs[side].field(it).name().clone())
        };
        vec![
            "temporal-join".to_owned(),
            canonical::join_type(self.join_type),
            keys,
            name(0, self.left_time),
            self.nearest.symbol().to_owned(),
            name(1, self.right_time),
            order_signature(&self.order_by, &inputs[1]),
            name(1, self.exists),
            filter,
        ]
    }
}
