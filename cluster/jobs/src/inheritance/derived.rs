//! Computes the earlier input of a new operator, or the new view's earlier rows, from the old view's rows.

use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{CastExpr, Column, lit};
use rainstorm_core::batch::record_batch;
use rainstorm_core::{Error, Result};
use rainstorm_runtime::operator::can_fail;

use super::flows::{Flow, text, texts};

/// Filters and projects the rows of the old view.
#[derive(Debug, Clone, PartialEq)]
pub struct Derivation {
    conditions: Vec<PhysicalExprRef>,
    columns: Vec<PhysicalExprRef>,
    schema: SchemaRef,
}

impl Derivation {
    /// Derives the rows of the flow `new` from those of `old`, which has the same root and the columns
    /// `stored`. The error is the clause that prevents it.
    pub(super) fn of(
        (old, stored): (&Flow, &Schema),
        (new, schema): (&Flow, &SchemaRef),
    ) -> std::result::Result<Self, String> {
        let passed = texts(&old.conditions);
        if old.steps != new.steps {
            return Err("the FROM clause has changed".to_owned());
        } else if !passed.is_subset(&texts(&new.conditions)) {
            return Err(
                "the WHERE or HAVING condition may admit rows that are not stored".to_owned()
            );
        }
        let known: Vec<_> = old.columns.iter().map(text).collect();
        let added = new.conditions.iter().filter(|it| !passed.contains(&text(it)));
        let conditions = added.map(|it| over_stored(it, &known, stored)).collect::<Option<_>>();
        let conditions = conditions
            .ok_or("the WHERE or HAVING condition needs values that are not stored".to_owned())?;
        let column = |(expr, field): (_, &Arc<arrow::datatypes::Field>)| {
            over_stored(expr, &known, stored).ok_or_else(|| {
                format!("the SELECT list needs values for '{}' that are not stored", field.name())
            })
        };
        let columns = new.columns.iter().zip(schema.fields()).map(column);
        let columns = columns.collect::<std::result::Result<_, _>>()?;
        Ok(Self { conditions, columns, schema: Arc::clone(schema) })
    }

    /// Keeps the old rows as they are. A new column is derived from the first of `flows` if that is
    /// possible, and is NULL otherwise.
    pub(super) fn by_names(stored: &Schema, schema: &SchemaRef, [old, new]: [&Flow; 2]) -> Self {
        let known: Vec<_> = old.columns.iter().map(text).collect();
        let column = |(expr, field): (_, &Arc<arrow::datatypes::Field>)| {
            let kept = stored.index_of(field.name()).ok();
            let kept =
                kept.map(|index| Arc::new(Column::new(field.name(), index)) as PhysicalExprRef);
            let value = kept.or_else(|| over_stored(expr, &known, stored));
            let value = value.unwrap_or_else(|| lit(ScalarValue::Null));
            Arc::new(CastExpr::new(value, field.data_type().clone(), None)) as PhysicalExprRef
        };
        let columns = new.columns.iter().zip(schema.fields()).map(column).collect();
        Self { conditions: Vec::new(), columns, schema: Arc::clone(schema) }
    }

    /// Returns whether it may fail on a row.
    pub(super) fn can_fail(&self) -> bool {
        self.conditions.iter().chain(&self.columns).any(can_fail)
    }

    /// Derives rows from a batch of the old view.
    ///
    /// # Errors
    /// `Compute` if an expression fails on a row.
    pub fn apply(&self, stored: &RecordBatch) -> Result<RecordBatch> {
        let value = |expr: &PhysicalExprRef, rows: &RecordBatch| {
            let values = expr.evaluate(rows).and_then(|it| it.into_array(rows.num_rows()));
            values.map_err(|error| Error::expression(expr, &rows.schema(), error))
        };
        let failed = |error| Error::compute("derive rows from those of a view", error);
        let mut rows = stored.clone();
        for condition in &self.conditions {
            let is_kept = value(condition, &rows)?;
            rows = match is_kept.as_boolean_opt() {
                Some(is_kept) => filter_record_batch(&rows, is_kept).map_err(failed)?,
                None => rows.slice(0, 0),
            };
        }
        let columns = self.columns.iter().map(|column| value(column, &rows));
        record_batch(Arc::clone(&self.schema), columns.collect::<Result<_>>()?, rows.num_rows())
            .map_err(failed)
    }
}

/// Rewrites an expression over symbols as one over the stored columns, whose texts are `known`.
fn over_stored(
    expr: &PhysicalExprRef,
    known: &[String],
    stored: &Schema,
) -> Option<PhysicalExprRef> {
    let own = text(expr);
    if let Some(index) = known.iter().position(|known| *known == own) {
        return Some(Arc::new(Column::new(stored.field(index).name(), index)));
    } else if expr.is::<Column>() {
        return None;
    }
    let children = expr.children().into_iter().map(|child| over_stored(child, known, stored));
    Arc::clone(expr).with_new_children(children.collect::<Option<_>>()?).ok()
}
