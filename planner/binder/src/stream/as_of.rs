//! The mark on the right side of a join that reads a table as of a time.

use std::collections::HashSet;
use std::fmt;

use arrow::datatypes::DataType;
use datafusion::common::{Column, TableReference};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Expr, ExprSchemable, Join, LogicalPlan, UserDefinedLogicalNodeCore,
};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use super::nodes::{Node, node_of, one, unary_node};
use super::property::{Properties, Results, TimeColumn};
use super::rules::only;
use super::{derive, time_of};

/// The name of the time if it is no column.
pub(crate) const PROCTIME: &str = "PROCTIME()";

/// The right side of an ASOF join, or a table FOR SYSTEM_TIME AS OF a time.
///
/// The optimizer keeps it only for lookups in a bounded table. Other joins become a
/// [`TemporalJoin`](super::TemporalJoin).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub struct TemporalTable {
    pub input: LogicalPlan,
    pub time: AsOf,
}

/// What gives the time of a [`TemporalTable`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub enum AsOf {
    /// The inequality of an ASOF join.
    Condition,
    /// FOR SYSTEM_TIME AS OF.
    Time {
        /// A column of the left side as written, or [`PROCTIME`].
        name: String,
        /// Whether the query's zone is UTC, in which local times and instants can be compared.
        is_utc: bool,
    },
}

/// Which version of a key a join FOR SYSTEM_TIME AS OF reads.
pub enum VersionTime {
    /// The one that is valid at this column of the left side.
    Column(Expr),
    /// The present one.
    Now,
}

impl VersionTime {
    pub fn column(self) -> Option<Expr> {
        match self {
            Self::Column(column) => Some(column),
            Self::Now => None,
        }
    }
}

/// Returns the time of a plan that is a [`TemporalTable`].
pub fn as_of(plan: &LogicalPlan) -> Option<&AsOf> {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => as_of(&alias.input),
        LogicalPlan::Projection(projection) => as_of(&projection.input),
        LogicalPlan::Filter(filter) => as_of(&filter.input),
        plan => node_of::<TemporalTable>(plan).map(|table| &table.time),
    }
}

/// Returns which versions a join reads, unless it reads none, as a lookup in a bounded table.
///
/// # Errors
/// If the time in FOR SYSTEM_TIME AS OF is no timestamp of the left side.
pub fn version_time(join: &Join) -> Result<Option<VersionTime>> {
    let Some(AsOf::Time { name, .. }) = as_of(&join.right) else { return Ok(None) };
    let schema = join.left.schema();
    let column = match name.rsplit_once('.') {
        Some((relation, name)) => Column::new(Some(TableReference::bare(relation)), name),
        None => (schema.columns().into_iter().find(|column| column.name == *name))
            .unwrap_or_else(|| Column::new_unqualified(name)),
    };
    if name == PROCTIME || time_of(&join.left, &column)? == Some(TimeColumn::Processing) {
        let is_bounded = derive(&join.right, Results::Changes)?.properties.bounded;
        return Ok((!is_bounded).then_some(VersionTime::Now));
    }
    let column = Expr::Column(column);
    if matches!(column.get_type(schema), Ok(DataType::Timestamp(..))) {
        return Ok(Some(VersionTime::Column(column)));
    }
    let message =
        format!("FOR SYSTEM_TIME AS OF {name}: the column is no timestamp of the left side");
    Err(fail(unsupported(Span::empty(), message).with_help("use its event time, or PROCTIME()")))
}

impl Node for TemporalTable {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        Ok(only(inputs)?.passed())
    }
}

impl UserDefinedLogicalNodeCore for TemporalTable {
    unary_node!("TemporalTable", node => node.input.schema());

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::new()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.time {
            AsOf::Condition => write!(f, "TemporalTable: ASOF"),
            AsOf::Time { name, .. } => write!(f, "TemporalTable: FOR SYSTEM_TIME AS OF {name}"),
        }
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { input: one(inputs)?, time: self.time.clone() })
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(vec![output_columns.to_vec()])
    }
}
