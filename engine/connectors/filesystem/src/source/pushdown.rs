//! Predicate pushdown for Parquet tables, including partition pruning.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::Expr;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::utils::{collect_columns, conjunction, split_conjunction};
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::TableOptions;
use rainstorm_core::connector::timeline::{ManagedScan, Reads};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Format, Predicate, is_comparison};
use rainstorm_table::options::Options;

/// Returns whether a filter can be pushed down: it only compares columns and constants, and the
/// table is bounded and in Parquet. An unbounded table needs all its rows to advance the watermark.
/// The rows of a managed relation are filtered in any format.
#[must_use]
pub fn enforces(table: &TableOptions, filter: &Expr) -> bool {
    let is_parquet = |options: &Options| options.format == Format::Parquet;
    let reads_rows =
        || ManagedScan::of(&table.options).ok().flatten().is_some_and(|it| it.reads == Reads::Rows);
    Options::parse(&table.options)
        .is_ok_and(|it| it.monitor.is_none() && (is_parquet(&it) || reads_rows()))
        && !filter.column_refs().is_empty()
        && is_comparison(filter, &table.table_schema)
}

/// The predicates that were pushed down to a source.
#[derive(Debug)]
pub struct Predicates {
    /// Over the table's columns.
    filters: Vec<Arc<dyn PhysicalExpr>>,
    table_schema: SchemaRef,
}

/// What remains of the predicates for one file, given its partition values.
pub(crate) enum InFile {
    /// No row can match.
    None,
    /// The rows that match this predicate, or all rows if there is none.
    Rows(Option<Predicate>),
}

impl Predicates {
    /// Returns no predicates.
    pub(super) fn none(table_schema: &SchemaRef) -> Self {
        Self { filters: Vec::new(), table_schema: Arc::clone(table_schema) }
    }

    /// Creates the predicates from a source's pushed-down filters.
    pub fn new(filters: &[Arc<dyn PhysicalExpr>], table_schema: &SchemaRef) -> Self {
        let filters = filters.iter().flat_map(split_conjunction).cloned().collect();
        Self { filters, table_schema: Arc::clone(table_schema) }
    }

    /// Substitutes a file's partition values into the predicates.
    pub(crate) fn in_file(&self, known: &[(String, ScalarValue)]) -> Result<InFile> {
        let failed = |error| Error::compute("evaluate a predicate on partition values", error);
        let mut left = Vec::new();
        for filter in &self.filters {
            let filter = with_known(filter, known).map_err(failed)?;
            if !collect_columns(&filter).is_empty() {
                left.push(filter);
            } else if !is_met(&filter).map_err(failed)? {
                return Ok(InFile::None);
            }
        }
        let predicate = (!left.is_empty()).then(|| conjunction(left));
        let predicate = predicate.map(|it| Predicate::new(it, &self.table_schema)).transpose()?;
        Ok(InFile::Rows(predicate))
    }
}

fn with_known(
    filter: &Arc<dyn PhysicalExpr>,
    known: &[(String, ScalarValue)],
) -> datafusion::error::Result<Arc<dyn PhysicalExpr>> {
    let replaced = Arc::clone(filter).transform_up(|part| {
        let column = part.downcast_ref::<Column>();
        let value = column.and_then(|it| known.iter().find(|(name, _)| name == it.name()));
        Ok(match value {
            Some((_, value)) => Transformed::yes(Arc::new(Literal::new(value.clone()))),
            None => Transformed::no(part),
        })
    });
    Ok(replaced?.data)
}

/// Evaluates a predicate that has no columns.
fn is_met(filter: &Arc<dyn PhysicalExpr>) -> datafusion::error::Result<bool> {
    let row = record_batch(Arc::new(Schema::empty()), Vec::new(), 1)?;
    let met = filter.evaluate(&row)?.into_array(1)?;
    Ok(ScalarValue::try_from_array(&met, 0)? == ScalarValue::Boolean(Some(true)))
}
