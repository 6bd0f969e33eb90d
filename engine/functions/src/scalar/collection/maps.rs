//! MAP_FROM_ARRAYS and MAP_UNION. Of several entries with the same key, the last one counts.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, MapArray, UInt32Array};
use arrow::compute::{interleave, take};
use arrow::datatypes::DataType;
use arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use hashbrown::{HashMap, HashSet};

use super::element_type::common_type;
use super::layout::{Layout, elements, entries, map_type};
use crate::overrides::size_limit::estimate;
use crate::udf::SimpleUdf;
use crate::variant::Variant;

pub(crate) const VARIANTS: &[Variant] = &[Variant::in_flink(
    &["map"],
    "flink_map",
    "keeps the last value of a repeated key instead of failing",
)];

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let of_arrays = |types: &[DataType]| match types {
        [DataType::List(keys), DataType::List(values)] => {
            map_type(keys.data_type().clone(), values.data_type().clone())
        }
        _ => DataType::Null,
    };
    let from_arrays = |name| SimpleUdf::coercing(name, coerce_arrays, of_arrays, from_arrays).udf();
    let same = |types: &[DataType]| types.first().cloned().unwrap_or(DataType::Null);
    vec![
        from_arrays("map_from_arrays"),
        from_arrays("flink_map"),
        SimpleUdf::coercing("map_union", coerce_maps, same, union).udf(),
    ]
}

/// Encodes values as bytes that are equal if the values are.
pub(super) fn comparable(values: &ArrayRef) -> Result<Rows> {
    let converter = RowConverter::new(vec![SortField::new(values.data_type().clone())])?;
    Ok(converter.convert_columns(std::slice::from_ref(values))?)
}

fn coerce_arrays(types: &[DataType]) -> Option<Vec<DataType>> {
    let array = |data_type: &DataType| match data_type {
        DataType::List(_) => Some(data_type.clone()),
        DataType::Null => Some(DataType::new_list(DataType::Utf8View, true)),
        _ => None,
    };
    (types.len() == 2).then(|| types.iter().map(array).collect()).flatten()
}

fn from_arrays(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let rows = args.number_rows;
    let (keys, values) = (args.args[0].to_array(rows)?, args.args[1].to_array(rows)?);
    let (keys, values) = (keys.as_list::<i32>(), values.as_list::<i32>());
    let encoded = comparable(keys.values())?;
    let (mut layout, mut places) = (Layout::default(), HashMap::new());
    let (mut kept_keys, mut kept_values) = (Vec::new(), Vec::new());
    for row in 0..rows {
        let Some((of_keys, of_values)) = elements(keys, row).zip(elements(values, row)) else {
            layout.push_null();
            continue;
        };
        if of_keys.len() != of_values.len() {
            return exec_err!(
                "a map needs as many keys as values, not {} and {}",
                of_keys.len(),
                of_values.len()
            );
        }
        places.clear();
        for (key, value) in of_keys.zip(of_values) {
            let place = *places.entry(encoded.row(key).data()).or_insert(kept_values.len());
            if let Some(kept) = kept_values.get_mut(place) {
                *kept = value as u32;
            } else {
                kept_keys.push(key as u32);
                kept_values.push(value as u32);
            }
        }
        layout.push(places.len())?;
    }
    let keys = take(keys.values(), &UInt32Array::from(kept_keys), None)?;
    layout.into_maps(keys, take(values.values(), &UInt32Array::from(kept_values), None)?)
}

/// Gives all maps the common type of their keys and that of their values.
fn coerce_maps(types: &[DataType]) -> Option<Vec<DataType>> {
    let common = |side: usize| {
        let of_map = |map: &DataType| match map {
            DataType::Map(entries, _) => match entries.data_type() {
                DataType::Struct(fields) => Some(fields.get(side)?.data_type().clone()),
                _ => None,
            },
            _ => None,
        };
        let mut maps = types.iter().filter(|map| !map.is_null());
        let first = of_map(maps.next()?)?;
        maps.try_fold(first, |common, map| common_type(&common, &of_map(map)?))
    };
    Some(vec![map_type(common(0)?, common(1)?); types.len()])
}

/// MAP_UNION(map, …). As in Flink, the entries of later maps come first.
fn union(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    estimate::check("map_union", args)?;
    let column = |map: &_| Ok(ColumnarValue::to_array(map, args.number_rows)?.as_map().clone());
    let maps = args.args.iter().map(column).collect::<Result<Vec<MapArray>>>()?;
    let keys = maps.iter().map(|map| comparable(map.keys())).collect::<Result<Vec<_>>>()?;
    let (mut layout, mut seen, mut kept) = (Layout::default(), HashSet::new(), Vec::new());
    for row in 0..args.number_rows {
        if maps.iter().any(|map| map.is_null(row)) {
            layout.push_null();
            continue;
        }
        seen.clear();
        for (index, map) in maps.iter().enumerate().rev() {
            let entries = entries(map, row).unwrap_or_default();
            let new = entries.filter(|entry| seen.insert(keys[index].row(*entry).data()));
            kept.extend(new.map(|entry| (index, entry)));
        }
        layout.push(seen.len())?;
    }
    let gather = |side: fn(&MapArray) -> &ArrayRef| {
        let columns: Vec<&dyn Array> = maps.iter().map(|map| side(map).as_ref()).collect();
        interleave(&columns, &kept)
    };
    layout.into_maps(gather(MapArray::keys)?, gather(MapArray::values)?)
}
