//! Infers the columns of Parquet files from their footers, and compares other files with them.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Fields, TimeUnit};
use object_store::ObjectMeta;
use parquet::arrow::arrow_reader::{ArrowReaderMetadata, ArrowReaderOptions};
use parquet::file::statistics::Statistics;
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::wording::type_sql;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{ParquetFile, SAMPLE_HINT, is_fine_time};
use rainstorm_table::table_root::TableRoot;

use super::SEQUENCE;
use super::sample::{Values, read_all, refused};

/// Returns the names and types of the columns that any of the files has. Those that some file lacks
/// are listed in `options`.
pub(super) async fn columns(
    root: &TableRoot,
    files: &[ObjectMeta],
    options: &mut Values,
) -> Result<Vec<(String, String)>> {
    let footers = read_all(files.iter().map(|file| footer_of(root, file)).collect()).await?;
    let (each, fine): (Vec<_>, Vec<_>) = footers.into_iter().unzip();
    let fine = fine.concat();
    let each: Vec<_> = each.iter().map(|fields| with_times(fields, &fine)).collect();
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
    let names = all.iter().map(|field| field.name().as_str());
    let lacking: Vec<_> =
        names.filter(|name| each.iter().any(|fields| fields.find(name).is_none())).collect();
    if !lacking.is_empty() {
        options.entry("added-columns".to_owned()).or_insert_with(|| lacking.join(";"));
    }
    Ok(all.iter().map(|it| (it.name().clone(), type_sql(&declarable(it.data_type())))).collect())
}

/// Returns the columns of a file, and the names of those with [`fine_times`].
async fn footer_of(root: &TableRoot, file: &ObjectMeta) -> Result<(Fields, Vec<String>)> {
    let mut reader = root.parquet_bytes(file.clone());
    let metadata = ArrowReaderMetadata::load_async(&mut reader, ArrowReaderOptions::new()).await;
    let metadata = metadata.map_err(|error| {
        refused(&root.display(&file.location), &format!("it cannot be read as Parquet: {error}"))
    })?;
    Ok((metadata.schema().fields().clone(), fine_times(&metadata)))
}

/// Returns the columns whose statistics show a time of day with a fraction of a millisecond.
fn fine_times(footer: &ArrowReaderMetadata) -> Vec<String> {
    let is_fine = |field: &&FieldRef| {
        let DataType::Time64(unit) = field.data_type() else { return false };
        let mut leaves = footer.parquet_schema().columns().iter();
        let leaf = leaves.position(|leaf| leaf.path().parts() == [field.name().as_str()]);
        let groups = footer.metadata().row_groups().iter();
        groups.filter_map(|group| Some(group.column(leaf?))).any(|chunk| {
            let Some(Statistics::Int64(range)) = chunk.statistics() else { return false };
            range.min_opt().into_iter().chain(range.max_opt()).any(|it| is_fine_time(*it, *unit))
        })
    };
    footer.schema().fields().iter().filter(is_fine).map(|field| field.name().clone()).collect()
}

/// Gives the columns with times of day the type TIME, or STRING if they are among `fine`.
fn with_times(fields: &Fields, fine: &[String]) -> Fields {
    let typed = |field: &FieldRef| {
        let data_type = match field.data_type() {
            DataType::Time32(_) | DataType::Time64(_) if fine.contains(field.name()) => {
                DataType::Utf8View
            }
            DataType::Time64(_) => DataType::Time32(TimeUnit::Millisecond),
            other => other.clone(),
        };
        Field::new(field.name(), data_type, true)
    };
    fields.iter().map(typed).collect()
}

/// Compares a file with the inferred `columns` of its table, and returns the warnings.
///
/// # Errors
/// `Invalid` if a column that is read has a type that does not hold the file's values exactly.
pub(crate) fn compare_footer(file: &ParquetFile, columns: &Fields) -> Result<InputNotes> {
    // The reader checks each time of day.
    let (name, stored) = (file.name(), &with_times(file.stored_fields(), &[]));
    for read in file.read_fields() {
        if let Some((_, own)) = stored.find(read.name())
            && !holds(read.data_type(), own.data_type())
        {
            return Err(Error::Invalid(format!(
                "'{name}': column '{}' is {}, but the table has {}; {SAMPLE_HINT}",
                read.name(),
                type_sql(&declarable(own.data_type())),
                type_sql(read.data_type())
            )));
        }
    }
    let mut notes = InputNotes::default();
    if let Some(unknown) = unknown_field(stored, columns) {
        notes.add_unsampled(name, unknown);
    }
    Ok(notes)
}

/// Returns whether a type keeps the stored values of the fields that it has.
fn holds(read: &DataType, stored: &DataType) -> bool {
    if let (DataType::Struct(read), DataType::Struct(stored)) = (read, stored) {
        return read.iter().all(|field| {
            stored.find(field.name()).is_none_or(|it| holds(field.data_type(), it.1.data_type()))
        });
    }
    if let (Some(read), Some(stored)) = (contained(read), contained(stored)) {
        return holds(read, stored);
    }
    read.is_string() || merge(read, stored).is_some_and(|both| type_sql(&both) == type_sql(read))
}

/// Returns the first stored field, at any depth, that `known` lacks.
fn unknown_field<'a>(stored: &'a Fields, known: &Fields) -> Option<&'a str> {
    stored.iter().filter(|field| field.name() != SEQUENCE).find_map(|field| {
        let Some((_, known)) = known.find(field.name()) else { return Some(field.name().as_str()) };
        let mut types = (field.data_type(), known.data_type());
        while let (Some(stored), Some(known)) = (contained(types.0), contained(types.1)) {
            types = (stored, known);
        }
        let (DataType::Struct(stored), DataType::Struct(known)) = types else { return None };
        unknown_field(stored, known)
    })
}

/// Returns the type of the elements of an array, or of the values of a map.
fn contained(data_type: &DataType) -> Option<&DataType> {
    use DataType as T;
    match data_type {
        T::List(item) | T::LargeList(item) | T::FixedSizeList(item, _) => Some(item.data_type()),
        T::Map(entries, _) => match entries.data_type() {
            T::Struct(entry) => entry.last().map(|value| value.data_type()),
            _ => None,
        },
        _ => None,
    }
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
        // This includes nested times with microseconds, which TIME would cut off.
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
