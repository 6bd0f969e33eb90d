//! Gives the scans of virtual tables their rows.

use std::sync::Arc;

use arrow::array::{RecordBatch, new_null_array};
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::datasource::{MemTable, provider_as_source};
use datafusion::logical_expr::{LogicalPlan, TableScan};
use rainstorm_binder::context::QueryContext;
use rainstorm_catalog::{CatalogTable, TableDefinition};
use rainstorm_parser::error::fail;
use rainstorm_parser::pg_schema::tables::{entry_of, is_virtual};

use super::demand::{self, Bounds};
use super::rows::{self, Request, Row};
use super::snapshot::Snapshot;
use super::value::Value;

/// The ids of at most this many rows limit the other side of a join.
const FEW_ROWS: usize = 64;

/// Fills the catalog's tables and the sequences in an optimized plan.
///
/// # Errors
/// If the leader cannot tell the state of a sequence.
pub(super) fn with_rows(
    snapshot: &Snapshot,
    plan: LogicalPlan,
    context: QueryContext<'_>,
) -> Result<LogicalPlan> {
    let fill = |scan: &mut TableScan, wanted: &Bounds| {
        let Some(table) =
            CatalogTable::definition_of(&scan.source).filter(|table| is_virtual(table))
        else {
            return Ok(Bounds::default());
        };
        let rows = batch(snapshot, table, scan, wanted, context)?;
        let mut known = Bounds { is_empty: rows.num_rows() == 0, values: Vec::new() };
        for (index, field) in scan.projected_schema.fields().iter().enumerate() {
            if let Some(column) = rows
                .column_by_name(field.name())
                .filter(|column| column.len() <= FEW_ROWS && *column.data_type() == DataType::Int64)
            {
                known.values.push((index, Value::all_of(column)?));
            }
        }
        scan.source =
            provider_as_source(Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows]])?));
        Ok(known)
    };
    Ok(demand::filled(plan, &Bounds::default(), &fill)?.0)
}

/// Returns the rows of a scan. It may leave out those that are not wanted, and the unread columns are NULL.
fn batch(
    snapshot: &Snapshot,
    table: &TableDefinition,
    scan: &TableScan,
    wanted: &Bounds,
    context: QueryContext<'_>,
) -> Result<RecordBatch> {
    let columns: Vec<_> =
        scan.projected_schema.fields().iter().map(|field| field.name().as_str()).collect();
    let equalities =
        wanted.values.iter().map(|(index, values)| (columns[*index], &values[..])).collect();
    let request = Request { snapshot, context, columns, equalities };
    let rows =
        if wanted.is_empty { Vec::new() } else { rows::of_table(table, &request).map_err(fail)? };
    let (schema, entry) = (table.schema(), entry_of(table));
    let column = |(index, field): (usize, &FieldRef)| {
        if !request.wants(field.name()) {
            return Ok(new_null_array(field.data_type(), rows.len()));
        }
        let missing = match field.data_type() {
            _ if !entry.is_some_and(|entry| entry.required[index]) => Value::Null,
            DataType::Boolean => false.into(),
            DataType::Utf8View => "".into(),
            DataType::List(_) => Value::List(Vec::new()),
            _ => 0.into(),
        };
        let values: Vec<_> =
            rows.iter().map(|row: &Row| row.get(field.name()).unwrap_or(&missing)).collect();
        Value::column(&values, field.data_type())
    };
    debug_assert!(
        rows.iter().take(1).flat_map(Row::names).all(|name| schema.index_of(name).is_ok())
    );
    let columns = schema.fields().iter().enumerate().map(column).collect::<Result<_, _>>()?;
    Ok(RecordBatch::try_new(schema, columns)?)
}
