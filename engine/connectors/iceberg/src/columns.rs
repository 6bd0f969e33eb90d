//! The mapping between SQL types and Iceberg's types.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, ListArray, MapArray, StructArray, UInt32Array, make_array,
};
use arrow::compute::{is_null, nullif};
use arrow::datatypes::{DataType, FieldRef, TimeUnit};
use arrow::error::ArrowError;
use rainstorm_core::wording::{identifier_sql, type_sql};

use crate::spec::Checked;
use crate::spec::schema::{Field, FieldId, Type, index_of};

/// Returns the SQL type that reads an Iceberg type.
pub(crate) fn sql_type(kind: &Type) -> String {
    match kind {
        Type::Time => "TIME".to_owned(),
        Type::Uuid => "STRING".to_owned(),
        Type::Fixed(_) => "BYTES".to_owned(),
        Type::Struct(fields) => {
            let field = |it: &Field| format!("{} {}", identifier_sql(&it.name), sql_type(&it.kind));
            format!("ROW<{}>", fields.iter().map(field).collect::<Vec<_>>().join(", "))
        }
        Type::List(element) => format!("ARRAY<{}>", sql_type(&element.kind)),
        Type::Map(entry) => {
            format!("MAP<{}, {}>", sql_type(&entry[0].kind), sql_type(&entry[1].kind))
        }
        Type::Other(name) => name.clone(),
        same => type_sql(&same.to_arrow()),
    }
}

/// Returns the Iceberg type that stores a SQL type. Its fields have no ids yet.
pub(crate) fn iceberg_type(data_type: &DataType) -> Checked<Type> {
    let child = |name: &str, field: &FieldRef, required| -> Checked<Field> {
        Ok(Field::new(0, name, iceberg_type(field.data_type())?, required))
    };
    Ok(match (data_type, child_fields(data_type)) {
        (DataType::Boolean, _) => Type::Boolean,
        (DataType::Int8 | DataType::Int16 | DataType::Int32, _) => Type::Int,
        (DataType::Int64, _) => Type::Long,
        (DataType::Float32, _) => Type::Float,
        (DataType::Float64, _) => Type::Double,
        (&DataType::Decimal128(precision, scale), _) => Type::Decimal { precision, scale },
        (DataType::Date32, _) => Type::Date,
        (DataType::Time32(_) | DataType::Time64(_), _) => Type::Time,
        (DataType::Timestamp(unit, zone), _) => {
            Type::Timestamp { has_zone: zone.is_some(), has_nanos: *unit == TimeUnit::Nanosecond }
        }
        (DataType::Utf8View | DataType::Utf8, _) => Type::String,
        (DataType::Binary, _) => Type::Binary,
        (DataType::Struct(_), fields) => {
            let fields = fields.iter().map(|field| child(field.name(), field, false));
            Type::Struct(fields.collect::<Checked<_>>()?)
        }
        (DataType::List(element), _) => Type::List(Box::new(child("element", element, false)?)),
        (DataType::Map(..), [key, value]) => {
            Type::Map(Box::new([child("key", key, true)?, child("value", value, false)?]))
        }
        _ => return Err(format!("Iceberg has no type for {}", type_sql(data_type))),
    })
}

/// Returns the type that holds every value of the Iceberg type in which a SQL type is stored.
pub(crate) fn widened(data_type: &DataType) -> DataType {
    let child = |field: &FieldRef| {
        Arc::new(field.as_ref().clone().with_data_type(widened(field.data_type())))
    };
    match data_type {
        DataType::Int8 | DataType::Int16 => DataType::Int32,
        DataType::Time32(_) => DataType::Time64(TimeUnit::Microsecond),
        DataType::Timestamp(unit, zone) => {
            DataType::Timestamp((*unit).max(TimeUnit::Microsecond), zone.clone())
        }
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(child).collect()),
        DataType::List(element) => DataType::List(child(element)),
        DataType::Map(entries, is_sorted) => DataType::Map(child(entries), *is_sorted),
        other => other.clone(),
    }
}

/// Finds declared columns by name. Each result has the declared fields of its structs, in their order.
pub(crate) fn bind(declared: &[FieldRef], stored: &[Field]) -> Checked<Vec<Field>> {
    let bind_one = |column: &FieldRef| {
        let index = index_of(stored, column.name()).ok_or_else(|| {
            let names: Vec<_> = stored.iter().map(|field| field.name.as_str()).collect();
            format!("there is no column '{}' among {}", column.name(), names.join(", "))
        })?;
        bind_field(column, &stored[index])
    };
    declared.iter().map(bind_one).collect()
}

fn bind_field(declared: &FieldRef, stored: &Field) -> Checked<Field> {
    let mut field = stored.clone();
    let children = child_fields(declared.data_type());
    let within = |reason| format!("in column '{}', {reason}", stored.name);
    match (&stored.kind, iceberg_type(declared.data_type())?) {
        (Type::Struct(fields), Type::Struct(_)) => {
            field.kind = Type::Struct(bind(children, fields).map_err(within)?);
        }
        (Type::List(_), Type::List(_)) | (Type::Map(_), Type::Map(_)) => {
            for (child, declared) in field.kind.children_mut().iter_mut().zip(children) {
                *child = bind_field(declared, child).map_err(within)?;
            }
        }
        (Type::Uuid | Type::Time, Type::String) | (Type::Fixed(_), Type::Binary) => {}
        (Type::Timestamp { has_zone, .. }, Type::Timestamp { has_zone: wanted, .. })
            if *has_zone == wanted => {}
        (kind, wanted) if kind.promotes_to(&wanted) => {}
        (kind, _) => {
            let (name, declared) = (&stored.name, type_sql(declared.data_type()));
            return Err(format!("column '{name}' is {}, not {declared}", sql_type(kind)));
        }
    }
    Ok(field)
}

/// Returns the fields of a struct, the element of a list, or the key and the value of a map.
pub(crate) fn child_fields(data_type: &DataType) -> &[FieldRef] {
    match data_type {
        DataType::Struct(fields) => fields,
        DataType::List(element) => std::slice::from_ref(element),
        DataType::Map(entries, _) => child_fields(entries.data_type()),
        _ => &[],
    }
}

/// Returns the values of the [`child_fields`].
pub(crate) fn child_arrays(array: &dyn Array) -> &[ArrayRef] {
    match array.data_type() {
        DataType::Struct(_) => array.as_struct().columns(),
        DataType::List(_) => std::slice::from_ref(array.as_list::<i32>().values()),
        DataType::Map(..) => array.as_map().entries().columns(),
        _ => &[],
    }
}

/// Replaces the [`child_arrays`] of a nested array by those of another type of the same kind.
pub(crate) fn with_children(
    array: &dyn Array,
    data_type: &DataType,
    mut children: Vec<ArrayRef>,
) -> Result<ArrayRef, ArrowError> {
    let nulls = array.nulls().cloned();
    Ok(match data_type {
        DataType::Struct(fields) => Arc::new(StructArray::try_new_with_length(
            fields.clone(),
            children,
            nulls,
            array.len(),
        )?),
        DataType::List(element) => {
            let offsets = array.as_list::<i32>().offsets().clone();
            Arc::new(ListArray::try_new(Arc::clone(element), offsets, children.remove(0), nulls)?)
        }
        DataType::Map(entry, is_sorted) => {
            let entries = StructArray::try_new(child_fields(data_type).into(), children, None)?;
            let offsets = array.as_map().offsets().clone();
            Arc::new(MapArray::try_new(Arc::clone(entry), offsets, entries, nulls, *is_sorted)?)
        }
        _ => make_array(array.to_data()),
    })
}

/// Repeats the first value of an array.
pub(crate) fn repeat(value: &dyn Array, count: usize) -> Result<ArrayRef, ArrowError> {
    arrow::compute::take(value, &UInt32Array::from_value(0, count), None)
}

/// Returns the type and the values of a column, or of a member of a struct.
pub(crate) fn member<'a>(
    fields: &'a [Field],
    columns: &[ArrayRef],
    id: FieldId,
) -> Option<(&'a Type, ArrayRef)> {
    fields.iter().zip(columns).find_map(|(field, column)| {
        if field.id == id {
            return Some((&field.kind, Arc::clone(column)));
        }
        let (kind, values) = member(field.kind.children(), column.as_struct_opt()?.columns(), id)?;
        Some((kind, nullif(&values, &is_null(column).ok()?).ok()?))
    })
}
