//! The values of the catalog's rows and functions, and their conversion to and from Arrow.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, ListArray, StringViewArray,
    StructArray, new_null_array,
};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use arrow::error::ArrowError;

/// A value. An instant is its microseconds, a fraction is its text, and a record is the list of its fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Value {
    #[default]
    Null,
    Bool(bool),
    Int(i64),
    Text(String),
    List(Vec<Self>),
}

impl Value {
    pub(super) fn int(&self) -> Option<i64> {
        if let Self::Int(value) = self { Some(*value) } else { None }
    }

    /// Returns an integer, or the number that a text spells.
    pub(super) fn real(&self) -> Option<f64> {
        self.int().map(|value| value as f64).or_else(|| self.text()?.parse().ok())
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    pub(super) fn flag(&self) -> Option<bool> {
        if let Self::Bool(value) = self { Some(*value) } else { None }
    }

    /// Returns the elements of a list. NULL has none.
    pub(super) fn elements(&self) -> &[Self] {
        if let Self::List(elements) = self { elements } else { &[] }
    }

    /// Returns the values of a column.
    pub(super) fn all_of(column: &ArrayRef) -> Result<Vec<Self>, ArrowError> {
        Ok(match column.data_type() {
            DataType::Null => vec![Self::Null; column.len()],
            DataType::Boolean => column.as_boolean().iter().map(Self::from).collect(),
            DataType::List(_) => {
                let list = |elements: Option<ArrayRef>| {
                    elements
                        .map_or(Ok(Self::Null), |elements| Self::all_of(&elements).map(Self::List))
                };
                column.as_list::<i32>().iter().map(list).collect::<Result<_, _>>()?
            }
            integer if integer.is_integer() => {
                let numbers = cast(column, &DataType::Int64)?;
                numbers.as_primitive::<Int64Type>().iter().map(Self::from).collect()
            }
            _ => {
                cast(column, &DataType::Utf8View)?.as_string_view().iter().map(Self::from).collect()
            }
        })
    }

    /// Builds a column.
    pub(super) fn column(values: &[&Self], data_type: &DataType) -> Result<ArrayRef, ArrowError> {
        let present =
            || Some(values.iter().map(|value| **value != Self::Null).collect::<NullBuffer>());
        let each = values.iter().copied();
        Ok(match data_type {
            DataType::Boolean => Arc::new(each.map(Self::flag).collect::<BooleanArray>()),
            DataType::Utf8View => Arc::new(each.map(Self::text).collect::<StringViewArray>()),
            DataType::Float64 => Arc::new(each.map(Self::real).collect::<Float64Array>()),
            DataType::Binary | DataType::Null => new_null_array(data_type, values.len()),
            DataType::List(field) => {
                let offsets =
                    OffsetBuffer::from_lengths(values.iter().map(|list| list.elements().len()));
                let elements: Vec<_> = each.flat_map(Self::elements).collect();
                let elements = Self::column(&elements, field.data_type())?;
                Arc::new(ListArray::try_new(Arc::clone(field), offsets, elements, present())?)
            }
            DataType::Struct(fields) => {
                let columns = fields.iter().enumerate().map(|(index, field)| {
                    let values =
                        values.iter().map(|row| row.elements().get(index).unwrap_or(&Self::Null));
                    Self::column(&values.collect::<Vec<_>>(), field.data_type())
                });
                let columns = columns.collect::<Result<_, _>>()?;
                Arc::new(StructArray::try_new(fields.clone(), columns, present())?)
            }
            _ => cast(&each.map(Self::int).collect::<Int64Array>(), data_type)?,
        })
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Self::Int(value)
    }
}

impl From<i32> for Value {
    fn from(value: i32) -> Self {
        Self::Int(value.into())
    }
}

impl From<usize> for Value {
    fn from(value: usize) -> Self {
        Self::Int(value as i64)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

impl From<&String> for Value {
    fn from(text: &String) -> Self {
        Self::Text(text.clone())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl<T: Into<Self>> FromIterator<T> for Value {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Self {
        Self::List(elements.into_iter().map(Into::into).collect())
    }
}
