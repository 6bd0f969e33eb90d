//! The common type of the elements of several collections.

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::utils::list_ndims;
use datafusion::logical_expr::type_coercion::binary::type_union_resolution;

/// Returns a type for values of both types. DOUBLE with DECIMAL is DOUBLE, and the fields of ROWs
/// match by position; DataFusion finds no type for either. Strings match only strings.
pub(super) fn common_type(one: &DataType, other: &DataType) -> Option<DataType> {
    let field = |(one, other): (&FieldRef, &FieldRef)| {
        Some(Field::new(one.name(), common_type(one.data_type(), other.data_type())?, true))
    };
    match (one, other) {
        _ if one == other || other.is_null() => Some(one.clone()),
        (DataType::Null, _) => Some(other.clone()),
        (DataType::Struct(one), DataType::Struct(other)) if one.len() == other.len() => {
            let fields = one.iter().zip(other).map(field).collect::<Option<Vec<Field>>>()?;
            Some(DataType::Struct(fields.into()))
        }
        (DataType::List(one), DataType::List(other)) => {
            Some(DataType::List(field((one, other))?.into()))
        }
        _ if one.is_string() != other.is_string() => None,
        _ if one.is_floating() && other.is_decimal() || one.is_decimal() && other.is_floating() => {
            Some(DataType::Float64)
        }
        _ => type_union_resolution(&[one.clone(), other.clone()]),
    }
}

/// Gives the arguments of an array function a common element type. The most deeply nested ones are
/// the arrays, and the others are elements. A third argument after an element is a position.
pub(crate) fn with_common_elements(types: &[DataType]) -> Option<Vec<DataType>> {
    let depth = types.iter().map(list_ndims).max().filter(|depth| *depth > 0)?;
    let is_array = |data_type: &DataType| list_ndims(data_type) == depth;
    let count = if types.iter().all(is_array) { types.len() } else { 2 };
    let (related, others) = types.split_at_checked(count)?;
    let items = related.iter().filter_map(|data_type| match data_type {
        DataType::List(item) if is_array(data_type) => Some(item.data_type()),
        _ => None,
    });
    let mut elements = items.chain(related.iter().filter(|data_type| !is_array(data_type)));
    let common = elements.try_fold(DataType::Null, |common, own| common_type(&common, own))?;
    let array = DataType::new_list(common.clone(), true);
    let related = related.iter().map(|own| if is_array(own) { &array } else { &common });
    Some(related.chain(others).cloned().collect())
}
