//! Reads the statements from which the catalog is derived, with the rights of the session.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, StructArray};
use arrow::util::display::array_value_to_string;
use rainstorm_planner::prepared::StatementText;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::rows::Output;
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;

/// Runs a statement and converts each row. `convert` gets an array of rows and a position.
pub(super) async fn rows_of<T>(
    session: &mut Session,
    sql: &str,
    convert: fn(&ArrayRef, usize) -> Option<T>,
) -> Result<Vec<T>> {
    let malformed =
        || StatementError::new(sql_state::INTERNAL_ERROR, format!("{sql} has a malformed row"));
    let statement = StatementText::split(sql)?.pop().ok_or_else(malformed)?;
    let (mut execution, mut all) = (session.execute(&statement, &[]).await?, Vec::new());
    while let Some(output) = execution.next().await? {
        let Output::Rows(rows) = output else { continue };
        let rows: ArrayRef = Arc::new(StructArray::from(rows));
        for row in 0..rows.len() {
            all.push(convert(&rows, row).ok_or_else(malformed)?);
        }
    }
    Ok(all)
}

fn field<'a>(rows: &'a ArrayRef, name: &str) -> Option<&'a ArrayRef> {
    rows.as_struct_opt()?.column_by_name(name)
}

pub(super) fn flag(rows: &ArrayRef, name: &str, row: usize) -> Option<bool> {
    Some(field(rows, name)?.as_boolean_opt()?.value(row))
}

pub(super) fn string(rows: &ArrayRef, name: &str, row: usize) -> Option<String> {
    array_value_to_string(field(rows, name).filter(|values| values.is_valid(row))?, row).ok()
}

pub(super) fn list(rows: &ArrayRef, name: &str, row: usize) -> Option<ArrayRef> {
    Some(field(rows, name)?.as_list_opt::<i32>()?.value(row))
}
