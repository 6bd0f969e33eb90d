//! Decides which columns of a relation can be read from its earlier versions.

use arrow::datatypes::{Field, Schema};
use datafusion::physical_expr::utils::collect_columns;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};

/// Says why an earlier version with these columns cannot supply a column. One that it lacks is otherwise NULL.
pub fn past_difference(wanted: &Field, earlier: &Schema) -> Option<&'static str> {
    match earlier.field_with_name(wanted.name()) {
        Ok(field) if field.data_type() == wanted.data_type() => None,
        Ok(_) => Some("it had another type in an earlier version"),
        Err(_) if wanted.is_nullable() => None,
        Err(_) => Some("an earlier version lacked it, and it cannot be NULL"),
    }
}

/// Returns whether a scan reads another version of its relation than it was planned for.
pub(crate) fn is_other_version(scan: &SourceSpec, version: &Definition) -> bool {
    scan.options.get("path").is_some_and(|path| path != version.url())
}

/// Checks a scan against the version of its relation that has its rows.
///
/// # Errors
/// `Invalid` if that version cannot supply a column that the scan reads.
pub fn check_past_columns(scan: &SourceSpec, version: &Definition) -> Result<()> {
    if !is_other_version(scan, version) {
        return Ok(());
    }
    let filtered = scan.filters.iter().flat_map(collect_columns);
    let filtered = filtered.filter_map(|column| scan.table_schema.fields().find(column.name()));
    for field in scan.schema.fields().iter().chain(filtered.map(|(_, field)| field)) {
        if let Some(cause) = past_difference(field, &version.schema) {
            let (name, column) = (&scan.table, field.name());
            return Err(Error::Invalid(format!(
                "cannot read column '{column}' of '{name}': {cause}"
            )));
        }
    }
    Ok(())
}
