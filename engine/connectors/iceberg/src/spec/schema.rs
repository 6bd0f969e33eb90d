//! Types, fields and schemas. A field is identified by its id, and its name may change.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{self as arrow_types, DataType, FieldRef, SchemaRef, TimeUnit};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use rainstorm_core::time::INSTANT_ZONE;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub(crate) type FieldId = i32;

/// The columns of a position delete file.
pub(crate) const FILE_PATH: FieldId = 2_147_483_546;
pub(crate) const POSITION: FieldId = 2_147_483_545;
/// The columns of the row lineage.
pub(crate) const ROW_ID: FieldId = 2_147_483_540;
pub(crate) const LAST_UPDATED: FieldId = 2_147_483_539;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub(crate) enum Type {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: i8,
    },
    Date,
    Time,
    Timestamp {
        has_zone: bool,
        has_nanos: bool,
    },
    String,
    Uuid,
    Fixed(i32),
    Binary,
    Struct(Vec<Field>),
    List(Box<Field>),
    /// The key and the value.
    Map(Box<[Field; 2]>),
    /// A type that is not supported, such as `variant`.
    Other(String),
}

const NAMED_TYPES: [(&str, Type); 14] = [
    ("boolean", Type::Boolean),
    ("int", Type::Int),
    ("long", Type::Long),
    ("float", Type::Float),
    ("double", Type::Double),
    ("date", Type::Date),
    ("time", Type::Time),
    ("timestamp", Type::Timestamp { has_zone: false, has_nanos: false }),
    ("timestamptz", Type::Timestamp { has_zone: true, has_nanos: false }),
    ("timestamp_ns", Type::Timestamp { has_zone: false, has_nanos: true }),
    ("timestamptz_ns", Type::Timestamp { has_zone: true, has_nanos: true }),
    ("string", Type::String),
    ("uuid", Type::Uuid),
    ("binary", Type::Binary),
];

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Field {
    pub(crate) id: FieldId,
    pub(crate) name: String,
    pub(crate) required: bool,
    #[serde(rename = "type")]
    pub(crate) kind: Type,
    #[serde(skip_serializing_if = "Option::is_none")]
    doc: Option<String>,
    /// The value in the rows that were written before the field was added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) initial_default: Option<Value>,
    /// The value that a writer without the field must write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) write_default: Option<Value>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename = "struct", rename_all = "kebab-case")]
pub(crate) struct Schema {
    #[serde(default, rename = "schema-id")]
    pub(crate) id: i32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) identifier_field_ids: Vec<FieldId>,
    pub(crate) fields: Vec<Field>,
}

impl Field {
    pub(crate) fn new(id: FieldId, name: &str, kind: Type, required: bool) -> Self {
        let name = name.to_owned();
        Self { id, name, required, kind, doc: None, initial_default: None, write_default: None }
    }

    /// Returns the field as it is written to Parquet.
    pub(crate) fn to_arrow(&self) -> FieldRef {
        let id = HashMap::from([(PARQUET_FIELD_ID_META_KEY.to_owned(), self.id.to_string())]);
        let field = arrow_types::Field::new(&self.name, self.kind.to_arrow(), !self.required);
        Arc::new(field.with_metadata(id))
    }
}

/// Returns the Arrow schema that holds all values of these fields.
pub(crate) fn arrow_schema(fields: &[Field]) -> SchemaRef {
    Arc::new(arrow_types::Schema::new(fields.iter().map(Field::to_arrow).collect::<Vec<_>>()))
}

/// Returns the first field that passes a test, at any depth.
pub(crate) fn find<'a>(fields: &'a [Field], test: &impl Fn(&Field) -> bool) -> Option<&'a Field> {
    let within = |field: &'a Field| find(field.kind.children(), test);
    fields.iter().find_map(|field| if test(field) { Some(field) } else { within(field) })
}

/// Returns the fields at any depth with their full names, such as `place.tags.element`.
pub(crate) fn with_full_names(fields: &[Field]) -> Vec<(String, &Field)> {
    let mut all = Vec::new();
    for field in fields {
        all.push((field.name.clone(), field));
        let children = with_full_names(field.kind.children()).into_iter();
        all.extend(children.map(|(name, child)| (format!("{}.{name}", field.name), child)));
    }
    all
}

/// Returns the index of a name, or else of the only name that differs from it in case.
pub(crate) fn index_of(fields: &[Field], name: &str) -> Option<usize> {
    fields.iter().position(|field| field.name == name).or_else(|| {
        let mut similar =
            (0..fields.len()).filter(|at| fields[*at].name.eq_ignore_ascii_case(name));
        similar.next().filter(|_| similar.next().is_none())
    })
}

impl Type {
    pub(crate) fn children(&self) -> &[Field] {
        match self {
            Self::Struct(fields) => fields,
            Self::List(element) => std::slice::from_ref(element),
            Self::Map(entry) => &**entry,
            _ => &[],
        }
    }

    pub(crate) fn children_mut(&mut self) -> &mut [Field] {
        match self {
            Self::Struct(fields) => fields,
            Self::List(element) => std::slice::from_mut(element),
            Self::Map(entry) => &mut **entry,
            _ => &mut [],
        }
    }

    /// Returns whether schema evolution may change this type to another one.
    pub(crate) fn promotes_to(&self, wider: &Self) -> bool {
        match (self, wider) {
            (Self::Int, Self::Long) | (Self::Float, Self::Double) => true,
            (Self::Decimal { precision, scale }, Self::Decimal { precision: p, scale: s }) => {
                precision <= p && scale == s
            }
            _ => self == wider,
        }
    }

    pub(crate) fn to_arrow(&self) -> DataType {
        let children = || DataType::Struct(self.children().iter().map(Field::to_arrow).collect());
        match self {
            Self::Boolean => DataType::Boolean,
            Self::Int => DataType::Int32,
            Self::Long => DataType::Int64,
            Self::Float => DataType::Float32,
            Self::Double => DataType::Float64,
            Self::Decimal { precision, scale } => DataType::Decimal128(*precision, *scale),
            Self::Date => DataType::Date32,
            Self::Time => DataType::Time64(TimeUnit::Microsecond),
            Self::Timestamp { has_zone, has_nanos } => {
                let unit = if *has_nanos { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
                DataType::Timestamp(unit, has_zone.then(|| INSTANT_ZONE.into()))
            }
            Self::String => DataType::Utf8View,
            Self::Uuid => DataType::FixedSizeBinary(16),
            Self::Fixed(length) => DataType::FixedSizeBinary(*length),
            Self::Binary => DataType::Binary,
            Self::Struct(_) => children(),
            Self::List(element) => DataType::List(element.to_arrow()),
            Self::Map(_) => DataType::Map(
                Arc::new(arrow_types::Field::new("key_value", children(), false)),
                false,
            ),
            Self::Other(_) => DataType::Null,
        }
    }

    fn named(name: &str) -> Option<Self> {
        if let Some(length) = name.strip_prefix("fixed[") {
            let length = length.strip_suffix(']')?.trim().parse().ok();
            return length.filter(|length| *length > 0).map(Self::Fixed);
        }
        if let Some(digits) = name.strip_prefix("decimal(") {
            let (precision, scale) = digits.strip_suffix(')')?.split_once(',')?;
            let precision = precision.trim().parse().ok().filter(|it| (1..=38).contains(it))?;
            return Some(Self::Decimal { precision, scale: scale.trim().parse().ok()? });
        }
        NAMED_TYPES.into_iter().find(|known| known.0 == name).map(|known| known.1)
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Self::Fixed(length) => write!(f, "fixed[{length}]"),
            Self::Struct(_) => f.write_str("struct"),
            Self::List(_) => f.write_str("list"),
            Self::Map(_) => f.write_str("map"),
            Self::Other(name) => f.write_str(name),
            _ => f.write_str(NAMED_TYPES.iter().find(|it| it.1 == *self).map_or("", |it| it.0)),
        }
    }
}

impl TryFrom<Value> for Type {
    type Error = serde_json::Error;

    fn try_from(json: Value) -> serde_json::Result<Self> {
        let child = |name: &str| -> serde_json::Result<Field> {
            let id = FieldId::deserialize(&json[format!("{name}-id")])?;
            let required = name == "key" || json[format!("{name}-required")] == true;
            Ok(Field::new(id, name, Self::deserialize(&json[name])?, required))
        };
        Ok(match json["type"].as_str() {
            Some("struct") => Self::Struct(Vec::deserialize(&json["fields"])?),
            Some("list") => Self::List(Box::new(child("element")?)),
            Some("map") => Self::Map(Box::new([child("key")?, child("value")?])),
            _ => {
                let name = String::deserialize(&json)?;
                Self::named(&name).unwrap_or(Self::Other(name))
            }
        })
    }
}

impl From<Type> for Value {
    fn from(kind: Type) -> Self {
        match kind {
            Type::Struct(fields) => json!({ "type": "struct", "fields": fields }),
            Type::List(element) => json!({
                "type": "list", "element-id": element.id, "element": element.kind,
                "element-required": element.required,
            }),
            Type::Map(entry) => json!({
                "type": "map", "key-id": entry[0].id, "key": entry[0].kind,
                "value-id": entry[1].id, "value": entry[1].kind, "value-required": entry[1].required,
            }),
            primitive => primitive.to_string().into(),
        }
    }
}
