//! SPLIT, the corrected ARRAY_REMOVE, and Flink's forms and variants of the array functions.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, DynComparator, Int32Array, ListArray, ListBuilder,
    StringViewBuilder, UInt32Array, make_comparator, new_null_array,
};
use arrow::compute::{SortOptions, cast, take};
use arrow::datatypes::DataType;
use datafusion::common::utils::list_ndims;
use datafusion::error::Result;
use datafusion::functions_nested::cardinality::cardinality_udf;
use datafusion::functions_nested::concat::{array_append_udf, array_concat_udf, array_prepend_udf};
use datafusion::functions_nested::extract::array_element_udf;
use datafusion::functions_nested::position::array_positions_udf;
use datafusion::functions_nested::remove::array_remove_all_udf;
use datafusion::functions_nested::set_ops::array_intersect_udf;
use datafusion::functions_nested::sort::array_sort_udf;
use datafusion::functions_nested::string::array_to_string_udf;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use hashbrown::HashSet;
use rainstorm_core::semantics::SemanticsVersion;

use super::layout::{Layout, elements, entries};
use super::maps::comparable;
use crate::derived::{Derived, invoked, null_on_null, nulls_of, overloaded, with_nulls};
use crate::overrides::size_limit::{ELEMENT_BYTES, SizeCheck, from_zero};
use crate::udf::{Integers, SimpleUdf, Strings, coerce_strictly};
use crate::variant::{Applies, Variant};

/// ARRAY_SLICE with Flink's meaning, which the form without an end has in both dialects.
pub const FLINK_ARRAY_SLICE: &str = "flink_array_slice";

pub(crate) const VARIANTS: &[Variant] = &[
    Variant {
        sql_names: &["array_remove", "list_remove"],
        function: "array_remove_v2",
        applies: Applies::Since(SemanticsVersion::V2),
        difference: "removes every match, not only the first",
    },
    Variant::in_flink(&["array_append"], "flink_array_append", "returns NULL for a NULL array"),
    Variant::in_flink(
        &["array_prepend"],
        "flink_array_prepend",
        "takes the array first, and returns NULL for a NULL array",
    ),
    Variant::in_flink(&["array_concat"], "flink_array_concat", "returns NULL if any array is NULL"),
    Variant::in_flink(&["array_join"], "flink_array_join", "returns NULL if any argument is NULL"),
    Variant::in_flink(
        &["array_position"],
        "flink_array_position",
        "returns 0 if there is no match, and NULL for a NULL element",
    ),
    Variant::in_flink(
        &["array_slice"],
        FLINK_ARRAY_SLICE,
        "reads position 0 as 1, and clamps a start before the first element",
    ),
    Variant::in_flink(
        &["array_intersect"],
        "flink_array_intersect",
        "keeps the order of the first array",
    ),
    Variant::in_flink(
        &["array_element"],
        "flink_array_element",
        "returns NULL for a negative index, as array[index] does",
    ),
    Variant::in_flink(
        &["cardinality"],
        "flink_cardinality",
        "counts the outermost elements of nested arrays, and returns INT",
    ),
];

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    use DataType::{Boolean, Int32, Utf8View};
    let same = |types: &[DataType]| types.first().cloned().unwrap_or(DataType::Null);
    let prepend = Derived::new("flink_array_prepend", array_append_udf(), prepend).udf();
    let sort = SimpleUdf::coercing("array_sort", |it| array_with(it, &Boolean), same, sort).udf();
    let strings = |_: &[DataType]| DataType::new_list(Utf8View, true);
    vec![
        SimpleUdf::strict("split", &[&[Utf8View, Utf8View]], strings, split).udf(),
        overloaded(array_sort_udf(), sort, |types| types.get(1) == Some(&Boolean)),
        overloaded(array_prepend_udf(), Arc::clone(&prepend), has_array_first),
        prepend,
        Derived::new("array_remove_v2", array_remove_all_udf(), |_, args| remove(&args)).udf(),
        Derived::new("flink_array_append", array_append_udf(), null_on_null_array).udf(),
        Derived::new("flink_array_concat", array_concat_udf(), null_on_null).udf(),
        Derived::new("flink_array_join", array_to_string_udf(), null_on_null).udf(),
        Derived::new("flink_array_intersect", array_intersect_udf(), |_, args| intersect(&args))
            .udf(),
        Derived::new("flink_array_element", array_element_udf(), element).udf(),
        Derived::new("flink_array_position", array_positions_udf(), |_, args| position(&args))
            .returning(Int32)
            .udf(),
        Derived::new("flink_cardinality", cardinality_udf(), |_, args| cardinality(&args))
            .returning(Int32)
            .udf(),
        SimpleUdf::coercing(FLINK_ARRAY_SLICE, |it| array_with(it, &DataType::Int64), same, slice)
            .udf(),
    ]
}

/// Coerces an array and one or two options of a type.
fn array_with(types: &[DataType], option: &DataType) -> Option<Vec<DataType>> {
    let ([array @ (DataType::List(_) | DataType::Null), options @ ..], 2..=3) =
        (types, types.len())
    else {
        return None;
    };
    let options = coerce_strictly(options, &vec![option.clone(); options.len()])?;
    Some([vec![array.clone()], options].concat())
}

/// Returns whether ARRAY_PREPEND has Flink's order of arguments. A NULL without a type stands for
/// the array, as it always has.
fn has_array_first(types: &[DataType]) -> bool {
    matches!(types, [first, second] if !second.is_null() && list_ndims(first) > list_ndims(second))
}

fn null_on_null_array(function: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ArrayRef> {
    let nulls = nulls_of(&args.args[..1], args.number_rows);
    with_nulls(invoked(function, args)?, nulls)
}

fn prepend(_: &ScalarUDF, mut args: ScalarFunctionArgs) -> Result<ArrayRef> {
    let nulls = nulls_of(&args.args[..1], args.number_rows);
    args.args.reverse();
    args.arg_fields.reverse();
    with_nulls(invoked(&array_prepend_udf(), args)?, nulls)
}

fn element(original: &ScalarUDF, mut args: ScalarFunctionArgs) -> Result<ArrayRef> {
    args.args[1] = from_zero(&args.args[1])?;
    invoked(original, args)
}

/// Returns an argument as arrays, or `None` if it is a NULL without a type.
fn arrays_of(args: &ScalarFunctionArgs, index: usize) -> Result<Option<ListArray>> {
    Ok(args.args[index].to_array(args.number_rows)?.as_list_opt::<i32>().cloned())
}

fn all_null(args: &ScalarFunctionArgs) -> ArrayRef {
    new_null_array(args.return_type(), args.number_rows)
}

/// Builds arrays from elements of `arrays`. `pick` receives the row and the indices of its elements,
/// and appends those of the result. It returns `None`, and appends nothing, for NULL.
fn picked(
    args: &ScalarFunctionArgs,
    arrays: &ListArray,
    mut pick: impl FnMut(usize, Range<usize>, &mut Vec<usize>) -> Option<()>,
) -> Result<ArrayRef> {
    let DataType::List(item) = args.return_type() else { return Ok(all_null(args)) };
    let (mut layout, mut indices) = (Layout::default(), Vec::new());
    for row in 0..arrays.len() {
        let before = indices.len();
        match elements(arrays, row).and_then(|elements| pick(row, elements, &mut indices)) {
            Some(()) => layout.push(indices.len() - before)?,
            None => layout.push_null(),
        }
    }
    let indices = UInt32Array::from_iter_values(indices.into_iter().map(|index| index as u32));
    let elements = cast(&take(arrays.values(), &indices, None)?, item.data_type())?;
    layout.into_arrays(Arc::clone(item), elements)
}

/// Compares an element with the second argument of a row. Two NULLs are equal.
fn against_needles(args: &ScalarFunctionArgs, arrays: &ListArray) -> Result<DynComparator> {
    let needles = cast(&args.args[1].to_array(args.number_rows)?, &arrays.value_type())?;
    Ok(make_comparator(arrays.values(), &needles, SortOptions::default())?)
}

fn remove(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let Some(arrays) = arrays_of(args, 0)? else { return Ok(all_null(args)) };
    let compare = against_needles(args, &arrays)?;
    picked(args, &arrays, |row, elements, kept| {
        kept.extend(elements.filter(|element| compare(*element, row).is_ne()));
        Some(())
    })
}

fn position(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let Some(arrays) = arrays_of(args, 0)? else { return Ok(all_null(args)) };
    let compare = against_needles(args, &arrays)?;
    let of_row = |row| {
        let found = elements(&arrays, row)?.position(|element| compare(element, row).is_eq());
        Some(found.map_or(0, |index| index as i32 + 1))
    };
    let positions: Int32Array = (0..args.number_rows).map(of_row).collect();
    with_nulls(Arc::new(positions), nulls_of(&args.args, args.number_rows))
}

fn intersect(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let Some((arrays, others)) = arrays_of(args, 0)?.zip(arrays_of(args, 1)?) else {
        return Ok(all_null(args));
    };
    let own = comparable(arrays.values())?;
    let other = comparable(&cast(others.values(), &arrays.value_type())?)?;
    let mut wanted = HashSet::new();
    picked(args, &arrays, |row, candidates, kept| {
        wanted.clear();
        wanted.extend(elements(&others, row)?.map(|element| other.row(element).data()));
        kept.extend(candidates.filter(|element| wanted.remove(own.row(*element).data())));
        Some(())
    })
}

fn cardinality(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let values = args.args[0].to_array(args.number_rows)?;
    let (arrays, maps) = (values.as_list_opt::<i32>(), values.as_map_opt());
    let of_row = |row| arrays.map_or_else(|| entries(maps?, row), |arrays| elements(arrays, row));
    let counts = (0..args.number_rows).map(|row| Some(of_row(row)?.len() as i32));
    Ok(Arc::new(counts.collect::<Int32Array>()))
}

/// ARRAY_SLICE(array, first [, last]). Position 0 is the first element, as is 1.
fn slice(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let Some(arrays) = arrays_of(args, 0)? else { return Ok(all_null(args)) };
    let (firsts, lasts) = (Integers::new(args, 1)?, Integers::or(args, 2, -1)?);
    picked(args, &arrays, |row, elements, kept| {
        let length = elements.len() as i64;
        let from_start =
            |position: i64| if position < 0 { length + 1 + position } else { position.max(1) };
        let (first, last) = (from_start(firsts.get(row)?), from_start(lasts.get(row)?));
        kept.extend(elements.take(last.max(0) as usize).skip(first.max(1) as usize - 1));
        Some(())
    })
}

/// ARRAY_SORT(array, ascending [, nulls first]). By default NULL is the least value.
fn sort(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let Some(arrays) = arrays_of(args, 0)? else { return Ok(all_null(args)) };
    let option = |index: usize| -> Result<BooleanArray> {
        Ok(args.args[index].to_array(args.number_rows)?.as_boolean().clone())
    };
    let (ascending, nulls_first) = (option(1)?, option(args.args.len() - 1)?);
    let values = arrays.values();
    let comparator =
        |nulls_first| make_comparator(values, values, SortOptions::new(false, nulls_first));
    let (null_is_least, null_is_greatest) = (comparator(true)?, comparator(false)?);
    picked(args, &arrays, |row, elements, kept| {
        let of_row = |options: &BooleanArray| options.is_valid(row).then(|| options.value(row));
        let (ascending, nulls_first) = (of_row(&ascending)?, of_row(&nulls_first)?);
        let compare = if ascending == nulls_first { &null_is_least } else { &null_is_greatest };
        let directed = |order: Ordering| if ascending { order } else { order.reverse() };
        let before = kept.len();
        kept.extend(elements);
        kept[before..].sort_unstable_by(|one, other| directed(compare(*one, *other)));
        Some(())
    })
}

/// SPLIT(string, delimiter). The empty string has no fields, and an empty delimiter separates all
/// characters.
fn split(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, delimiters) = (Strings::new(args, 0)?, Strings::new(args, 1)?);
    let (mut lists, mut sizes) =
        (ListBuilder::new(StringViewBuilder::new()), SizeCheck::new("split"));
    for row in 0..args.number_rows {
        let Some((text, delimiter)) = texts.get(row).zip(delimiters.get(row)) else {
            lists.append_null();
            continue;
        };
        let keeps_empty = !text.is_empty() && !delimiter.is_empty();
        let mut bytes = 0;
        for field in text.split(delimiter).filter(|field| keeps_empty || !field.is_empty()) {
            bytes += field.len() + ELEMENT_BYTES;
            sizes.check(bytes)?;
            lists.values().append_value(field);
        }
        sizes.add(bytes)?;
        lists.append(true);
    }
    Ok(Arc::new(lists.finish()))
}
