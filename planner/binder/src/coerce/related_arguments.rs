//! Finds a common type for those arguments of a function that it compares, combines or chooses
//! between. All other arguments keep their types, such as the first of NVL2 or those of PRINTF.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::common::utils::list_ndims;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::{ZONE_FUNCTIONS, renamed, sql_name};

use super::common_type::{Common, unified_types, unify};
use crate::check::array_elements::check_array_elements;
use crate::context::QueryContext;

/// Functions whose arguments are related, apart from those whose names start with `array_`.
const RELATED: &[&str] = &[
    "atan2",
    "coalesce",
    "date_bin",
    "generate_series",
    "greatest",
    "least",
    "log",
    "make_array",
    "map_union",
    "nanvl",
    "nullif",
    "nvl",
    "power",
    "range",
    "timestampdiff",
];

/// The only functions whose arguments version 1 of the semantics takes to be unrelated.
const UNRELATED_IN_V1: &[&str] = &["concat", "concat_ws", "named_struct", "struct"];

/// Casts the related arguments of a call to their common type.
///
/// # Errors
/// If an array of strings meets numbers, or the target type has no scalar representation.
pub fn unify_argument_types(
    mut expr: Expr,
    schema: &DFSchema,
    context: QueryContext<'_>,
) -> Result<Transformed<Expr>> {
    let Expr::ScalarFunction(call) = &mut expr else { return Ok(Transformed::no(expr)) };
    let Some((first, common)) = related(call.name(), context.semantics().version) else {
        return Ok(Transformed::no(expr));
    };
    if context.semantics().version >= SemanticsVersion::V2 {
        check_array_elements(sql_name(call.name()), &call.args, schema)?;
    }
    let arguments = call.args.iter_mut().skip(first).collect();
    let changed = unify(arguments, common, schema, context.functions)?;
    Ok(Transformed::new_transformed(expr, changed))
}

/// Returns the index from which the arguments of a function are related, and their rule.
fn related(function: &str, version: SemanticsVersion) -> Option<(usize, Common)> {
    let all: Option<(usize, Common)> = Some((0, unified_types));
    match (function, sql_name(function)) {
        _ if ZONE_FUNCTIONS.contains(&function) => None,
        _ if version < SemanticsVersion::V2 => all.filter(|_| !UNRELATED_IN_V1.contains(&function)),
        (_, "nvl2") => Some((1, unified_types)),
        ("flink_nullif", _) => Some((0, unless_numbers)),
        (_, name) if name.starts_with("array_") => Some((0, with_element_names)),
        (_, name) => all.filter(|_| RELATED.contains(&name)),
    }
}

fn unless_numbers(types: &[DataType]) -> Option<Vec<DataType>> {
    unified_types(types).filter(|_| !types.iter().any(DataType::is_numeric))
}

/// Also gives a ROW the field names of the elements of the array that it is added to or sought in.
fn with_element_names(types: &[DataType]) -> Option<Vec<DataType>> {
    let unified = unified_types(types).unwrap_or_else(|| types.to_vec());
    let named: Vec<DataType> = match unified.iter().max_by_key(|own| list_ndims(own))? {
        DataType::List(item) => {
            let is_element = |own: &DataType| list_ndims(own) == list_ndims(item.data_type());
            let named = |own: &DataType| {
                if is_element(own) { renamed(own, item.data_type()) } else { own.clone() }
            };
            unified.iter().map(named).collect()
        }
        _ => unified.clone(),
    };
    (named != types).then_some(named)
}
