//! Serializes operator specs as flat lists of values, so that the graph codec needs no knowledge of
//! individual operators.
//!
//! A type lists its fields once with [`fields!`] or [`variants!`]; omitting one does not compile.
//! Field names are serialized too, so a spec from a build with another layout is rejected.

use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{AggregateUDF, WindowFrame, WindowFunctionDefinition};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{Literal, lit};

use crate::time::Zone;
use crate::{Error, Result};

/// One element of a serialized [`OperatorSpec`](super::OperatorSpec).
#[derive(Debug, Clone)]
pub enum Value {
    /// The name of an operator, field or variant.
    Name(String),
    /// An index, a length, a boolean or any other integer.
    Number(i64),
    /// An expression over the preceding [`Value::Columns`], or else over the concatenated inputs.
    Expression(PhysicalExprRef),
    /// A schema.
    Columns(SchemaRef),
    /// Name and type of a result.
    Output(FieldRef),
    /// An aggregate or window function.
    Function(WindowFunctionDefinition),
    /// The frame of an `OVER` call.
    Frame(WindowFrame),
}

impl super::OperatorSpec {
    /// Serializes the spec.
    #[must_use]
    pub fn to_values(&self) -> Vec<Value> {
        let mut values = Vec::new();
        self.write(&mut values);
        values
    }

    /// The inverse of [`to_values`](Self::to_values).
    ///
    /// # Errors
    /// `Invalid` if the values do not describe an operator.
    pub fn from_values(values: &[Value]) -> Result<Self> {
        let mut reader = values.iter();
        let spec = Self::read(&mut reader)?;
        reader.next().map_or(Ok(spec), |more| Err(unknown(more)))
    }
}

pub(super) type Reader<'a> = std::slice::Iter<'a, Value>;

/// A type that is serialized as a sequence of [`Value`]s.
pub(super) trait Fields: Sized {
    fn write(&self, values: &mut Vec<Value>);

    fn read(reader: &mut Reader<'_>) -> Result<Self>;

    fn write_as(&self, name: &str, values: &mut Vec<Value>) {
        values.push(Value::Name(name.to_owned()));
        self.write(values);
    }

    fn read_as(name: &str, reader: &mut Reader<'_>) -> Result<Self> {
        match String::read(reader)? {
            found if found == name => Self::read(reader),
            other => Err(unknown(other)),
        }
    }
}

pub(super) fn unknown(found: impl std::fmt::Debug) -> Error {
    Error::Invalid(format!("job graph: unexpected {found:?} in an operator"))
}

/// Implements [`Fields`] for a struct.
macro_rules! fields {
    ($type:ident { $($field:ident),* }) => {
        const _: () = {
            use $crate::graph::fields::{Fields, Reader, Value};
            impl Fields for $type {
                fn write(&self, values: &mut Vec<Value>) {
                    $(self.$field.write_as(stringify!($field), values);)*
                }

                fn read(reader: &mut Reader<'_>) -> $crate::Result<Self> {
                    Ok(Self { $($field: Fields::read_as(stringify!($field), reader)?),* })
                }
            }
        };
    };
}

/// Implements [`Fields`] for an enum.
macro_rules! variants {
    ($type:ident { $($variant:ident $({ $($field:ident),* })?),* $(,)? }) => {
        const _: () = {
            use $crate::graph::fields::{Fields, Reader, Value, unknown};
            impl Fields for $type {
                fn write(&self, values: &mut Vec<Value>) {
                    match self {
                        $(Self::$variant $({ $($field),* })? => {
                            values.push(Value::Name(stringify!($variant).to_owned()));
                            $($($field.write_as(stringify!($field), values);)*)?
                        })*
                    }
                }

                fn read(reader: &mut Reader<'_>) -> $crate::Result<Self> {
                    match String::read(reader)?.as_str() {
                        $(stringify!($variant) => Ok(Self::$variant $({
                            $($field: Fields::read_as(stringify!($field), reader)?),*
                        })?),)*
                        other => Err(unknown(other)),
                    }
                }
            }
        };
    };
}

pub(super) use {fields, variants};

/// Implements [`Fields`] for a type that is a single [`Value`], with optional conversions.
macro_rules! value {
    ($type:ty: $variant:ident) => {
        value!($type: $variant, Self::clone, Some);
    };
    ($type:ty: $variant:ident, $into:expr, $from:expr) => {
        impl Fields for $type {
            fn write(&self, values: &mut Vec<Value>) {
                values.extend(Some(self).map($into).map(Value::$variant));
            }

            fn read(reader: &mut Reader<'_>) -> Result<Self> {
                let found = reader.next();
                let Some(Value::$variant(value)) = found else { return Err(unknown(found)) };
                Some(value.clone()).and_then($from).ok_or_else(|| unknown(value))
            }
        }
    };
}

value!(String: Name);
value!(i64: Number);
value!(PhysicalExprRef: Expression);
value!(SchemaRef: Columns);
value!(FieldRef: Output);
value!(WindowFunctionDefinition: Function);
value!(WindowFrame: Frame);
value!(bool: Number, |it| i64::from(*it), |it| Some(it != 0));
value!(u64: Number, |it| *it as i64, |it| Some(it as u64));
value!(usize: Number, |it| *it as i64, |it| it.try_into().ok());
value!(Duration: Number, |it| it.as_millis() as i64, |ms| Some(Self::from_millis(ms as u64)));
value!(Zone: Name, ToString::to_string, |name: String| name.parse().ok());
value!(ScalarValue: Expression, |it| lit(it.clone()), |it| {
    it.downcast_ref::<Literal>().map(|literal| literal.value().clone())
});
value!(Arc<AggregateUDF>: Function, |it| it.clone().into(), |it| match it {
    WindowFunctionDefinition::AggregateUDF(function) => Some(function),
    WindowFunctionDefinition::WindowUDF(_) => None,
});

impl<T: Fields> Fields for Vec<T> {
    fn write(&self, values: &mut Vec<Value>) {
        self.len().write(values);
        for item in self {
            item.write(values);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        (0..usize::read(reader)?).map(|_| T::read(reader)).collect()
    }
}

impl<T: Fields> Fields for Option<T> {
    fn write(&self, values: &mut Vec<Value>) {
        self.is_some().write(values);
        if let Some(item) = self {
            item.write(values);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        bool::read(reader)?.then(|| T::read(reader)).transpose()
    }
}

impl<A: Fields, B: Fields> Fields for (A, B) {
    fn write(&self, values: &mut Vec<Value>) {
        self.0.write(values);
        self.1.write(values);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        Ok((A::read(reader)?, B::read(reader)?))
    }
}

impl<T: Fields> Fields for [T; 2] {
    fn write(&self, values: &mut Vec<Value>) {
        for item in self {
            item.write(values);
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        Ok([T::read(reader)?, T::read(reader)?])
    }
}
