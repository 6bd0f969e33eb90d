//! Arrays. NULL is an ordinary element to these functions.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, ListArray, UInt32Array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::kernels::cmp::not_distinct;
use arrow::compute::kernels::zip::zip;
use arrow::compute::{cast, filter, not, take};
use arrow::datatypes::{DataType, Field};
use datafusion::common::Result;
use datafusion::logical_expr::type_coercion::binary::comparison_coercion;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::postgres::array;

use super::row::Takes::{Text, Texts};
use super::row::{Row, check_size, invalid_input, strict, with_nulls};
use crate::internal::normalize_floats::equal_floats;
use crate::udf::SimpleUdf;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let takes = |found: &[DataType]| match found {
        [DataType::List(element), others @ ..] if (1..=2).contains(&others.len()) => {
            let (element, others) = (element.data_type(), others.iter());
            let array = DataType::new_list(element.clone(), true);
            Some([array].into_iter().chain(others.map(|_| element.clone())).collect())
        }
        _ => None,
    };
    let first = |found: &[DataType]| found[0].clone();
    vec![
        SimpleUdf::coercing("postgres_array_replace", takes, first, |args| {
            replace(args, Arc::clone)
        })
        .udf(),
        SimpleUdf::coercing("postgres_array_replace_v4", takes_common_type, first, |args| {
            replace(args, |values| equal_floats(values, 0.0))
        })
        .udf(),
        strict("postgres_array", &[Text], |row| {
            array::parse(row.text(0)).map(Some).ok_or_else(|| invalid_input("array", row.text(0)))
        }),
        with_nulls("postgres_array_to_string", &[Texts, Text, Text], 2, |row| {
            let elements = row.texts(0).into_iter().filter_map(|it| it.or(row.optional_text(2)));
            let elements: Vec<_> = elements.collect();
            check_size(elements.len().saturating_mul(row.text(1).len()))?;
            Ok(Some(elements.join(row.text(1))))
        }),
        with_nulls("postgres_string_to_array", &[Text, Text, Text], 1, |row| Ok(Some(split(row)))),
    ]
}

/// Takes an array and one or two values, and gives the elements and the values their common type.
fn takes_common_type(found: &[DataType]) -> Option<Vec<DataType>> {
    let [DataType::List(element), values @ ..] = found else { return None };
    let common = values.iter().fold(element.data_type().clone(), |common, value| {
        let wider = match (&common, value) {
            (DataType::Decimal128(..), DataType::Float32 | DataType::Float64) => {
                Some(value.clone())
            }
            _ if common.is_floating() && value.is_decimal() => None,
            _ if common.is_numeric() != value.is_numeric() => None,
            _ => comparison_coercion(&common, value),
        };
        wider.unwrap_or(common)
    });
    let array = DataType::new_list(common.clone(), true);
    let types = [array].into_iter().chain(values.iter().map(|_| common.clone()));
    (1..=2).contains(&values.len()).then(|| types.collect())
}

fn split(row: Row<'_>) -> Vec<Option<String>> {
    let text = row.text(0);
    let parts: Vec<&str> = match row.optional_text(1) {
        _ if text.is_empty() => Vec::new(),
        None => text.split_inclusive(|_| true).collect(),
        Some("") => vec![text],
        Some(delimiter) => text.split(delimiter).collect(),
    };
    let element = |part: &str| (Some(part) != row.optional_text(2)).then(|| part.to_owned());
    parts.into_iter().map(element).collect()
}

/// Replaces the elements that equal the second argument with the third, or else removes them.
/// Values are equal if their results of `key` are.
fn replace(args: &ScalarFunctionArgs, key: fn(&ArrayRef) -> ArrayRef) -> Result<ArrayRef> {
    let lists = args.args[0].to_array(args.number_rows)?;
    let lists = lists.as_list::<i32>();
    let offsets = lists.value_offsets();
    let (first, last) = (offsets[0] as usize, offsets[lists.len()] as usize);
    let elements = lists.values().slice(first, last - first);
    let rows = lists
        .offsets()
        .lengths()
        .zip(0_u32..)
        .flat_map(|(length, row)| std::iter::repeat_n(row, length));
    let rows = UInt32Array::from_iter_values(rows);
    let spread = |argument: usize| -> Result<ArrayRef> {
        let values = cast(&args.args[argument].to_array(lists.len())?, elements.data_type())?;
        Ok(take(&values, &rows, None)?)
    };
    let is_equal: BooleanArray = not_distinct(&key(&elements), &key(&spread(1)?))?;
    let (elements, lengths): (_, Vec<_>) = if args.args.len() > 2 {
        (zip(&is_equal, &spread(2)?, &elements)?, lists.offsets().lengths().collect())
    } else {
        let is_kept = not(&is_equal)?;
        let kept = |bounds: &[i32]| {
            is_kept.slice(bounds[0] as usize - first, (bounds[1] - bounds[0]) as usize).true_count()
        };
        (filter(&elements, &is_kept)?, offsets.windows(2).map(kept).collect())
    };
    let field = Arc::new(Field::new_list_field(elements.data_type().clone(), true));
    let offsets = OffsetBuffer::from_lengths(lengths);
    Ok(Arc::new(ListArray::new(field, offsets, elements, lists.nulls().cloned())))
}
