//! Unique names for the columns that the planner adds to a plan.

use datafusion::common::DFSchema;

/// Returns a name, with a number appended if it is taken.
pub fn free_name(name: String, is_taken: impl Fn(&str) -> bool) -> String {
    if !is_taken(&name) {
        return name;
    }
    let mut numbered = (1..).map(|number| format!("{name}_{number}"));
    numbered.find(|tried| !is_taken(tried)).unwrap_or(name)
}

/// Returns a name for an internal column that differs from all columns of these schemas.
///
/// Operator ids depend on column names, so the name changes only if there is a conflict.
pub fn internal_name(name: impl Into<String>, beside: &[&DFSchema]) -> String {
    free_name(name.into(), |name| beside.iter().any(|it| it.has_column_with_unqualified_name(name)))
}
