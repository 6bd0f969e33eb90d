//! Decides which columns of a relation can be read from its earlier versions.

use std::collections::BTreeMap;

use arrow::datatypes::{Field, Schema};
use datafusion::physical_expr::utils::collect_columns;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use rainstorm_relation::Snapshot;

/// Says why an earlier version with these columns cannot supply a column. One that it lacks is otherwise NULL.
pub fn past_difference(wanted: &Field, earlier: &Schema) -> Option<&'static str> {
    match earlier.field_with_name(wanted.name()) {
        Ok(field) if field.data_type() == wanted.data_type() => None,
        Ok(_) => Some("it had another type in an earlier version"),
        Err(_) if wanted.is_nullable() => None,
        Err(_) => Some("an earlier version lacked it, and it cannot be NULL"),
    }
}

/// Checks scans against the rows of a timestamp, which are listed by the URLs that the scans have.
///
/// # Errors
/// `Invalid` if a scan reads a column that the version of that timestamp cannot supply.
pub fn check_past_columns(
    scans: &[SourceSpec],
    snapshots: &BTreeMap<String, Snapshot>,
    at: Timestamp,
) -> Result<()> {
    for scan in scans {
        let url = scan.options.get("path").map_or("", String::as_str);
        let Some(earlier) = snapshots.get(url).filter(|rows| rows.relation.url() != url) else {
            continue;
        };
        let filtered = scan.filters.iter().flat_map(collect_columns);
        let filtered = filtered.filter_map(|column| scan.table_schema.fields().find(column.name()));
        for field in scan.schema.fields().iter().chain(filtered.map(|(_, field)| field)) {
            if let Some(cause) = past_difference(field, &earlier.relation.schema) {
                let (name, column) = (&scan.table, field.name());
                return Err(Error::Invalid(format!(
                    "cannot read column '{column}' of '{name}' as of {at}: {cause}; leave it out of the query"
                )));
            }
        }
    }
    Ok(())
}
