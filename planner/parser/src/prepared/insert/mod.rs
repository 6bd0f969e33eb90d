//! Computes the rows of an INSERT of literals and parameters without planning it.
//!
//! ```text
//! INSERT INTO table [(column, …)] VALUES (value, …), …
//! ```
//!
//! This does not replace the planner's checks: the caller plans the first statement of each [`Shape`],
//! and keeps its [`ValuesPlan`]. A later statement is planned too, unless its rows certainly equal the
//! planner's.

mod convert;
mod parse;

use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, Schema};
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_core::batch::record_batch;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::sql_type::SqlType;
use rainstorm_core::time::TimestampMs;
use rainstorm_functions::with_current_time;

use self::parse::Literal;
use super::{StatementText, Value};

/// What INSERTs have in common if they differ only in their rows: the names of the table and the
/// columns, each with its quote.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Shape(Vec<(String, Option<char>)>);

/// An INSERT of literals and parameters.
#[derive(Debug)]
pub struct ValuesInsert<'a> {
    /// The statement without its rows.
    pub shape: Shape,
    /// The values, row by row.
    values: Vec<Literal<'a>>,
    /// The number of values in a row.
    width: usize,
}

impl<'a> ValuesInsert<'a> {
    /// Returns the INSERT that a statement is with these parameters, if any.
    pub fn of(statement: &'a StatementText, parameters: &'a [Value]) -> Option<Self> {
        parse::insert(statement.tokens(), parameters)
    }
}

/// How the INSERTs of one shape fill the columns of their table.
#[derive(Debug)]
pub struct ValuesPlan {
    /// The number of values in a row.
    #[doc(hidden)]
    pub width: usize,
    #[doc(hidden)]
    pub columns: Vec<Fill>,
    #[doc(hidden)]
    pub semantics: Semantics,
}

/// The origin of the values of a column.
#[derive(Debug)]
#[doc(hidden)]
pub enum Fill {
    /// The value with this index in each row, and the type of its column.
    Given { index: usize, data_type: DataType, sql_type: SqlType },
    /// Its DEFAULT, or NULL.
    Computed(Arc<dyn PhysicalExpr>),
}

impl ValuesPlan {
    /// Returns the table's columns for an INSERT of its shape, or `None` if that must be planned.
    pub fn columns(&self, insert: &ValuesInsert<'_>, now: TimestampMs) -> Option<Vec<ArrayRef>> {
        if insert.width != self.width {
            return None;
        }
        let count = insert.values.len() / self.width;
        let column = |fill: &Fill| match fill {
            Fill::Given { index, data_type, sql_type } => {
                let values: Vec<_> = insert.values[*index..].iter().step_by(self.width).collect();
                convert::column(&values, sql_type, data_type, self.semantics)
            }
            Fill::Computed(value) => {
                let rows = record_batch(Arc::new(Schema::empty()), Vec::new(), count).ok()?;
                value.evaluate(&rows).and_then(|value| value.into_array(count)).ok()
            }
        };
        with_current_time(now, || self.columns.iter().map(column).collect())
    }
}
