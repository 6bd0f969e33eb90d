//! Derives an Avro schema from the columns of a table.

use std::collections::HashSet;

use arrow::datatypes::{DataType, Field, Fields, TimeUnit};
use rainstorm_core::option::{OptionError, OptionResult, OptionSubject};
use rainstorm_core::wording::type_sql;

use crate::avro::datum::Checked;

const NAMESPACE: &str = "org.apache.flink.avro.generated";

/// How SQL types become Avro types. The datums are the same for each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mapping {
    /// Flink's default, in which `TIMESTAMP` is `timestamp-*`.
    Legacy,
    /// Flink's correction, in which `TIMESTAMP` is `local-timestamp-*` outside arrays and maps.
    LocalTimestamps,
    /// Keeps the width of `TINYINT` and `SMALLINT`, in the property that Kafka Connect uses.
    Internal,
}

/// Returns the schema as the text that Flink writes for the same columns.
pub(crate) fn derive(columns: &Fields, mapping: Mapping) -> OptionResult<String> {
    let mut names = HashSet::new();
    let fields = columns.iter().map(|column| {
        field(column, "record", mapping, &mut names).map_err(|reason| {
            let (name, shown) = (column.name(), type_sql(column.data_type()));
            let message =
                format!("column '{name}' of type {shown} cannot be stored in Avro: {reason}");
            OptionError::new(OptionSubject::Column(name.clone()), message)
        })
    });
    let fields = fields.collect::<OptionResult<Vec<_>>>()?.join(",");
    Ok(format!(
        r#"{{"type":"record","name":"record","namespace":"{NAMESPACE}","fields":[{fields}]}}"#
    ))
}

/// Derives a field of the record `parent`. `names` has the names of the records so far.
fn field(
    field: &Field,
    parent: &str,
    mapping: Mapping,
    names: &mut HashSet<String>,
) -> Checked<String> {
    let name = field.name();
    let is_valid = name.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && name.chars().all(|it| it.is_alphanumeric() || it == '_');
    if !is_valid {
        return Err(format!(
            "the name '{name}' must consist of letters, digits and underscores, and not begin \
             with a digit"
        ));
    }
    let derived = optional(field, &format!("{parent}_{name}"), mapping, names)?;
    let default = if field.is_nullable() { r#","default":null"# } else { "" };
    Ok(format!(r#"{{"name":"{name}","type":{derived}{default}}}"#))
}

fn optional(
    field: &Field,
    name: &str,
    mapping: Mapping,
    names: &mut HashSet<String>,
) -> Checked<String> {
    let derived = required(field.data_type(), name, mapping, names)?;
    Ok(if field.is_nullable() { format!(r#"["null",{derived}]"#) } else { derived })
}

fn required(
    data_type: &DataType,
    name: &str,
    mapping: Mapping,
    names: &mut HashSet<String>,
) -> Checked<String> {
    let logical =
        |plain: &str, name: &str| format!(r#"{{"type":"{plain}","logicalType":"{name}"}}"#);
    let narrow = |bits: u8| format!(r#"{{"type":"int","connect.type":"int{bits}"}}"#);
    let of_items = if mapping == Mapping::Internal { mapping } else { Mapping::Legacy };
    Ok(match data_type {
        DataType::Boolean => r#""boolean""#.to_owned(),
        DataType::Int8 if mapping == Mapping::Internal => narrow(8),
        DataType::Int16 if mapping == Mapping::Internal => narrow(16),
        DataType::Int8 | DataType::Int16 | DataType::Int32 => r#""int""#.to_owned(),
        DataType::Int64 => r#""long""#.to_owned(),
        DataType::Float32 => r#""float""#.to_owned(),
        DataType::Float64 => r#""double""#.to_owned(),
        DataType::Utf8 | DataType::Utf8View => r#""string""#.to_owned(),
        DataType::Binary | DataType::BinaryView => r#""bytes""#.to_owned(),
        DataType::Decimal128(precision, scale @ 0..) => format!(
            r#"{{"type":"bytes","logicalType":"decimal","precision":{precision},"scale":{scale}}}"#
        ),
        DataType::Date32 => logical("int", "date"),
        DataType::Time32(TimeUnit::Millisecond) => logical("int", "time-millis"),
        DataType::Timestamp(unit, zone) if *unit != TimeUnit::Second => {
            let local = if zone.is_none() && mapping != Mapping::Legacy { "local-" } else { "" };
            let unit = match unit {
                TimeUnit::Nanosecond => "nanos",
                TimeUnit::Microsecond => "micros",
                _ => "millis",
            };
            logical("long", &format!("{local}timestamp-{unit}"))
        }
        DataType::List(item) => {
            format!(r#"{{"type":"array","items":{}}}"#, optional(item, name, of_items, names)?)
        }
        DataType::Map(entries, _) => match entries.data_type() {
            DataType::Struct(entry) if entry[0].data_type().is_string() => {
                let values = optional(&entry[1], name, of_items, names)?;
                format!(r#"{{"type":"map","values":{values}}}"#)
            }
            _ => return Err("the keys of a map must be STRING".to_owned()),
        },
        DataType::Struct(fields) => {
            if !names.insert(name.to_owned()) {
                return Err(format!("two rows would both be named '{name}'"));
            }
            let fields = fields.iter().map(|it| field(it, name, mapping, names));
            let fields = fields.collect::<Checked<Vec<_>>>()?.join(",");
            format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#)
        }
        other => return Err(format!("it has no type for {}", type_sql(other))),
    })
}
