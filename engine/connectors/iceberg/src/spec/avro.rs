//! The Avro schemas and values of which manifests and their lists consist.

use std::collections::BTreeMap;

use rainstorm_formats::avro::value::Value;
use serde_json::{Value as Json, json};

use super::Checked;
use super::datum::Datum;
use super::schema::{FieldId, Type};

/// A type that is stored as an Avro value.
pub(super) trait Avro: Sized {
    fn read(value: &Value) -> Option<Self>;
    fn value(&self) -> Value<'_>;
}

/// Reads a field of a record.
pub(super) fn get<T: Avro>(record: &Value, name: &str) -> Checked<T> {
    T::read(record.field(name)).ok_or_else(|| format!("the field '{name}' is missing or invalid"))
}

macro_rules! integers {
    ($($integer:ty),*) => {$(
        impl Avro for $integer {
            fn read(value: &Value) -> Option<Self> {
                if let Value::Integer(number) = value { (*number).try_into().ok() } else { None }
            }

            fn value(&self) -> Value<'_> {
                Value::Integer((*self).into())
            }
        }
    )*};
}

integers!(i32, i64, u64);

impl Avro for Vec<u8> {
    fn read(value: &Value) -> Option<Self> {
        if let Value::Bytes(bytes) = value { Some(bytes.to_vec()) } else { None }
    }

    fn value(&self) -> Value<'_> {
        Value::Bytes(self)
    }
}

impl Avro for bool {
    fn read(value: &Value) -> Option<Self> {
        if let Value::Boolean(value) = value { Some(*value) } else { None }
    }

    fn value(&self) -> Value<'_> {
        Value::Boolean(*self)
    }
}

impl Avro for String {
    fn read(value: &Value) -> Option<Self> {
        Self::from_utf8(Avro::read(value)?).ok()
    }

    fn value(&self) -> Value<'_> {
        Value::Bytes(self.as_bytes())
    }
}

impl Avro for Datum {
    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Boolean(value) => Some(Self::Boolean(*value)),
            Value::Integer(number) => Some(Self::Integer(*number)),
            Value::Float(number) => Some(Self::float(*number)),
            other => Avro::read(other).map(Self::Bytes),
        }
    }

    fn value(&self) -> Value<'_> {
        match self {
            Self::Boolean(value) => Value::Boolean(*value),
            Self::Integer(number) => Value::Integer(*number),
            Self::Float(number) => Value::Float(number.get()),
            Self::Bytes(bytes) => Value::Bytes(bytes),
        }
    }
}

impl<T: Avro> Avro for Option<T> {
    fn read(value: &Value) -> Option<Self> {
        if *value == Value::Null { Some(None) } else { T::read(value).map(Some) }
    }

    fn value(&self) -> Value<'_> {
        self.as_ref().map_or(Value::Null, T::value)
    }
}

impl<T: Avro> Avro for Vec<T> {
    fn read(value: &Value) -> Option<Self> {
        if let Value::Array(items) = value { items.iter().map(T::read).collect() } else { None }
    }

    fn value(&self) -> Value<'_> {
        Value::Array(self.iter().map(T::value).collect())
    }
}

impl<T: Avro> Avro for BTreeMap<FieldId, T> {
    fn read(value: &Value) -> Option<Self> {
        let Value::Array(entries) = value else { return Some(Self::new()) };
        entries
            .iter()
            .map(|it| Avro::read(it.field("key")).zip(T::read(it.field("value"))))
            .collect()
    }

    fn value(&self) -> Value<'_> {
        let entries = self.iter().map(|(id, it)| vec![("key", id.value()), ("value", it.value())]);
        Value::Array(entries.map(Value::Record).collect())
    }
}

pub(super) fn required(id: FieldId, name: &str, kind: impl Into<Json>) -> Json {
    json!({ "name": name, "type": kind.into(), "field-id": id })
}

pub(super) fn optional(id: FieldId, name: &str, kind: impl Into<Json>) -> Json {
    json!({ "name": name, "type": ["null", kind.into()], "default": null, "field-id": id })
}

pub(super) fn record(name: &str, fields: &[Json]) -> Json {
    json!({ "type": "record", "name": name, "fields": fields })
}

pub(super) fn list(element: FieldId, kind: impl Into<Json>) -> Json {
    json!({ "type": "array", "items": kind.into(), "element-id": element })
}

/// Returns the type of a map from field ids. The id of its value follows that of its key.
pub(super) fn map(key: FieldId, kind: &str) -> Json {
    let fields = [required(key, "key", "int"), required(key + 1, "value", kind)];
    let entry = record(&format!("k{key}_v{}", key + 1), &fields);
    json!({ "type": "array", "logicalType": "map", "items": entry })
}

/// Returns the Avro type of the partition field with this id.
pub(super) fn primitive(id: FieldId, kind: &Type) -> Json {
    let name = format!("fixed_{id}");
    match kind {
        Type::Decimal { precision, scale } => {
            let bits = (10_u128.pow((*precision).into()) - 1).ilog2() + 2;
            json!({
                "type": "fixed", "name": name, "size": bits.div_ceil(8), "logicalType": "decimal",
                "precision": precision, "scale": scale,
            })
        }
        Type::Date => json!({ "type": "int", "logicalType": "date" }),
        Type::Time => json!({ "type": "long", "logicalType": "time-micros" }),
        Type::Timestamp { has_zone, has_nanos } => {
            let logical = if *has_nanos { "timestamp-nanos" } else { "timestamp-micros" };
            json!({ "type": "long", "logicalType": logical, "adjust-to-utc": has_zone })
        }
        Type::Uuid => json!({ "type": "fixed", "name": name, "size": 16, "logicalType": "uuid" }),
        Type::Fixed(size) => json!({ "type": "fixed", "name": name, "size": size }),
        Type::Binary => "bytes".into(),
        same => same.to_string().into(),
    }
}

/// Escapes the characters that an Avro name cannot have.
pub(super) fn escaped_name(name: &str) -> String {
    let escape = |(index, character): (usize, char)| match character {
        '0'..='9' if index == 0 => format!("_{character}"),
        '0'..='9' | 'a'..='z' | 'A'..='Z' | '_' => character.to_string(),
        other => format!("_x{:X}", u32::from(other)),
    };
    name.char_indices().map(escape).collect()
}
