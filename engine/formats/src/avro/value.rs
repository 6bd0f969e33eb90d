//! Whole Avro files as trees of values, for metadata that is not a table's rows.

use rainstorm_base::ids::unique_id;

use super::compression::Codec;
use super::container::{CODEC_KEY, Container, SCHEMA_KEY, write_header};
use super::datum::Checked;
use super::datum::binary::{Input, write_bytes, write_long, write_sized};
use super::datum::types::{Schema, Type, TypeId, in_field};
use super::schema::parse::parse_written;
use crate::decimal_bytes;

/// A value of any Avro type but a map or an enum. A union has the value of its branch.
#[derive(Debug, Clone, PartialEq)]
pub enum Value<'a> {
    Null,
    Boolean(bool),
    /// An integer, a date, a time, or a decimal without its scale.
    Integer(i128),
    Float(f64),
    /// Bytes or a string.
    Bytes(&'a [u8]),
    Array(Vec<Self>),
    /// The fields by name. A field that is left out is null.
    Record(Vec<(&'a str, Self)>),
}

impl Value<'_> {
    /// Returns a field of a record, or null if there is none.
    pub fn field(&self, name: &str) -> &Self {
        let Self::Record(fields) = self else { return &Value::Null };
        fields.iter().find(|field| field.0 == name).map_or(&Value::Null, |field| &field.1)
    }
}

/// Converts each record of a file. Maps and enums are read as null.
pub fn read_file<T>(file: &[u8], mut convert: impl FnMut(&Value) -> Checked<T>) -> Checked<Vec<T>> {
    const TRUNCATED: &str = "the file is truncated";
    let (container, mut offset) = Container::open(file)?.ok_or(TRUNCATED)?;
    let mut records = Vec::new();
    while offset < file.len() {
        // This also bounds the depth and the number of the values.
        let (datums, length) = container.read_block(&file[offset..])?.ok_or(TRUNCATED)?;
        offset += length;
        for datum in datums.iter().flatten() {
            let schema = &container.schema;
            records.push(convert(&read(&mut Input::new(datum), schema, schema.root)?)?);
        }
    }
    Ok(records)
}

fn read<'a>(input: &mut Input<'a>, schema: &'a Schema, id: TypeId) -> Checked<Value<'a>> {
    Ok(match &schema[id] {
        Type::Null | Type::Enum(_) | Type::Map(_) => {
            input.skip(schema, id).map(|()| Value::Null)?
        }
        Type::Boolean => Value::Boolean(input.boolean()?),
        Type::Integer { .. } | Type::Date | Type::Time { .. } | Type::Timestamp { .. } => {
            Value::Integer(input.long()?.into())
        }
        Type::Float => Value::Float(f32::from_le_bytes(input.array()?).into()),
        Type::Double => Value::Float(f64::from_le_bytes(input.array()?)),
        Type::Decimal { size, .. } => {
            Value::Integer(decimal_bytes::unscaled(input.bytes(*size)?).ok_or("invalid decimal")?)
        }
        bytes @ (Type::String | Type::Bytes { .. } | Type::Uuid | Type::ZonedTimestamp) => {
            Value::Bytes(input.bytes(bytes.fixed_size())?)
        }
        Type::Array(item) => {
            let mut items = Vec::new();
            while let count @ 1.. = input.block()? {
                for _ in 0..count {
                    items.push(read(input, schema, *item)?);
                }
            }
            Value::Array(items)
        }
        Type::Record { fields, .. } => {
            let values =
                fields.iter().map(|field| Ok((&*field.name, read(input, schema, field.id)?)));
            Value::Record(values.collect::<Checked<_>>()?)
        }
        Type::Union(branches) => {
            let branch = input.choose(branches, "union")?;
            read(input, schema, *branch)?
        }
    })
}

/// Encodes a file of one block. The header has the text of `schema` unchanged, and `metadata`.
pub fn write_file<'a>(
    schema: &str,
    metadata: &[(&str, String)],
    records: impl Iterator<Item = Value<'a>>,
) -> Checked<Vec<u8>> {
    let parsed = parse_written(schema, &[])?;
    let mut block = Vec::new();
    let mut count = 0;
    for record in records {
        write(&record, &parsed, parsed.root, &mut block)?;
        count += 1;
    }
    let marker = unique_id().into_bytes();
    let mut header = vec![(SCHEMA_KEY, schema), (CODEC_KEY, "deflate")];
    header.extend(metadata.iter().map(|(key, value)| (key.as_bytes(), value.as_str())));
    let mut out = write_header(&header, marker);
    if count > 0 {
        write_long(count, &mut out);
        write_bytes(&Codec::Deflate.compress(&block).map_err(|error| error.to_string())?, &mut out);
        out.extend(marker);
    }
    Ok(out)
}

fn write(value: &Value, schema: &Schema, id: TypeId, out: &mut Vec<u8>) -> Checked<()> {
    match (&schema[id], value) {
        (Type::Union(branches), _) => {
            let fits = |branch: &TypeId| (schema[*branch] == Type::Null) == (*value == Value::Null);
            let index = branches.iter().position(fits).ok_or("no branch of a union fits")?;
            write_long(index as i64, out);
            write(value, schema, branches[index], out)?;
        }
        (Type::Null, Value::Null) => {}
        (Type::Boolean, Value::Boolean(value)) => out.push(u8::from(*value)),
        (Type::Decimal { size: Some(size @ ..=16), .. }, Value::Integer(number)) => {
            out.extend(&number.to_be_bytes()[16 - size..]);
        }
        (integer, Value::Integer(number)) if integer.integer_bits().is_some() => {
            write_long(*number as i64, out);
        }
        (Type::Float, Value::Float(number)) => out.extend((*number as f32).to_le_bytes()),
        (Type::Double, Value::Float(number)) => out.extend(number.to_le_bytes()),
        (kind @ (Type::String | Type::Bytes { .. } | Type::Uuid), Value::Bytes(bytes)) => {
            write_sized(bytes, kind.fixed_size(), out)?;
        }
        (Type::Array(id), Value::Array(items)) => {
            if !items.is_empty() {
                write_long(items.len() as i64, out);
            }
            items.iter().try_for_each(|item| write(item, schema, *id, out))?;
            write_long(0, out);
        }
        (Type::Record { fields, .. }, Value::Record(_)) => {
            for field in fields {
                write(value.field(&field.name), schema, field.id, out)
                    .map_err(|reason| in_field(&field.name, &reason))?;
            }
        }
        (kind, value) => return Err(format!("expected {kind}, found {value:?}")),
    }
    Ok(())
}
