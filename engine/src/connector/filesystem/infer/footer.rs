//! Infers the columns of Parquet files from their footers.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Fields, TimeUnit};
use object_store::ObjectMeta;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};

use super::super::table_root::TableRoot;
use super::sample::{read_all, refused};
use crate::Result;
use crate::format::ParquetBytes;
use crate::wording::type_sql;

/// Returns the names and types of the columns that any of the files has.
pub(super) async fn columns(
    root: &TableRoot,
    files: &[ObjectMeta],
) -> Result<Vec<(String, String)>> {
    let each = read_all(files.iter().map(|file| fields_of(root, file)).collect()).await?;
    let mut all = Fields::empty();
    for (file, fields) in files.iter().zip(&each) {
        all = merge_fields(&all, fields).map_err(|(known, other)| {
            let reason = format!(
                "its column '{}' is {}, but that of another file is {}; declare the columns in \
                 CREATE TABLE",
                other.name(),
                type_sql(other.data_type()),
                type_sql(known.data_type())
            );
            refused(&root.display(&file.location), &reason)
        })?;
    }
    Ok(all.iter().map(|it| (it.name().clone(), type_sql(&declarable(it.data_type())))).collect())
}

async fn fields_of(root: &TableRoot, file: &ObjectMeta) -> Result<Fields> {
    let mut reader = ParquetBytes::new(Arc::clone(&root.store), file.clone());
    let metadata = ArrowReaderMetadata::load_async(&mut reader, ArrowReaderOptions::new()).await;
    let metadata = metadata.map_err(|error| {
        refused(&root.display(&file.location), &format!("it cannot be read as Parquet: {error}"))
    })?;
    Ok(metadata.schema().fields().clone())
}

/// Returns the type of a column that holds all values of a type of Arrow. Its parts are nullable.
fn declarable(data_type: &DataType) -> DataType {
    use DataType as T;
    let part = |it: &FieldRef| Arc::new(Field::new(it.name(), declarable(it.data_type()), true));
    match data_type {
        T::Boolean | T::Int8 | T::Int16 | T::Int32 | T::Int64 | T::Float32 | T::Float64 => {
            data_type.clone()
        }
        T::Timestamp(unit, zone) => T::Timestamp(*unit, zone.as_ref().map(|_| "UTC".into())),
        T::UInt8 => T::Int16,
        T::UInt16 => T::Int32,
        T::UInt32 | T::Duration(_) => T::Int64,
        T::UInt64 => T::Decimal128(20, 0),
        T::Float16 => T::Float32,
        T::Decimal32(precision, scale)
        | T::Decimal64(precision, scale)
        | T::Decimal128(precision, scale)
        | T::Decimal256(precision, scale)
            if *precision <= DECIMAL128_MAX_PRECISION =>
        {
            T::Decimal128(*precision, *scale)
        }
        T::Date32 | T::Date64 => T::Date32,
        T::Time32(_) => T::Time32(TimeUnit::Millisecond),
        T::Binary | T::LargeBinary | T::BinaryView | T::FixedSizeBinary(_) => T::Binary,
        T::Dictionary(_, value) => declarable(value),
        T::List(item) | T::LargeList(item) | T::FixedSizeList(item, _) => T::List(part(item)),
        T::Struct(fields) => T::Struct(fields.iter().map(part).collect()),
        T::Map(entries, _) => T::Map(part(entries), false),
        // This includes times with microseconds, which TIME would cut off.
        _ => T::Utf8View,
    }
}

/// Unites fields by name. Returns two fields whose types contradict, if there are any.
fn merge_fields(known: &Fields, other: &Fields) -> Result<Fields, (FieldRef, FieldRef)> {
    let mut all = known.to_vec();
    for field in other {
        let Some((index, own)) = known.find(field.name()) else {
            all.push(Arc::clone(field));
            continue;
        };
        let merged = merge(own.data_type(), field.data_type());
        let merged = merged.ok_or_else(|| (Arc::clone(own), Arc::clone(field)))?;
        all[index] = Arc::new(Field::new(field.name(), merged, true));
    }
    Ok(all.into())
}

/// Returns a type that holds the values of both types exactly.
fn merge(one: &DataType, other: &DataType) -> Option<DataType> {
    use DataType as T;
    match (one, other) {
        (T::Null, known) | (known, T::Null) => return Some(known.clone()),
        (T::Struct(one), T::Struct(other)) => return merge_fields(one, other).ok().map(T::Struct),
        (T::List(one), T::List(other)) => {
            return Some(T::new_list(merge(one.data_type(), other.data_type())?, true));
        }
        _ => {}
    }
    match (declarable(one), declarable(other)) {
        (one, other) if type_sql(&one) == type_sql(&other) => Some(one),
        (one, other) if one.is_integer() && other.is_integer() => {
            Some(std::cmp::max_by_key(one, other, DataType::primitive_width))
        }
        (
            T::Int8 | T::Int16 | T::Int32 | T::Float32 | T::Float64,
            T::Int8 | T::Int16 | T::Int32 | T::Float32 | T::Float64,
        ) => Some(T::Float64),
        (T::Timestamp(unit, zone), T::Timestamp(other, other_zone)) if zone == other_zone => {
            Some(T::Timestamp(unit.max(other), zone))
        }
        (T::Decimal128(precision, scale), T::Decimal128(other, other_scale)) => {
            let whole = |precision: u8, scale: i8| i16::from(precision) - i16::from(scale);
            let whole = whole(precision, scale).max(whole(other, other_scale));
            let scale = scale.max(other_scale);
            let precision = u8::try_from(whole + i16::from(scale)).ok()?;
            (precision <= DECIMAL128_MAX_PRECISION).then_some(T::Decimal128(precision, scale))
        }
        _ => None,
    }
}
