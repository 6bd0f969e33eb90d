//! Scalar functions that are derived from one of DataFusion's: with other results under another
//! name, or with more argument types under the same name.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt32Array, new_null_array};
use arrow::buffer::NullBuffer;
use arrow::compute::take;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::error::Result;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use super::overrides::size_limit;
use super::scalar::collection::element_type::with_common_elements;
use super::udf::identified_by;

/// Computes one result per row. It receives the original function, and need not call it.
pub(super) type Call = fn(&ScalarUDF, ScalarFunctionArgs) -> Result<ArrayRef>;

/// A function that takes the arguments of another, but has a name and results of its own.
#[derive(Debug)]
pub(super) struct Derived {
    name: &'static str,
    original: Arc<ScalarUDF>,
    /// The type of the result, if it is not the original's.
    returns: Option<DataType>,
    call: Call,
}

impl Derived {
    /// Derives a function. The original is wrapped as in the registry.
    pub(super) fn new(name: &'static str, original: Arc<ScalarUDF>, call: Call) -> Self {
        let original = size_limit::wrap_scalar(wrap_scalar(original));
        Self { name, original, returns: None, call }
    }

    /// Sets the type of the result.
    pub(super) fn returning(self, returns: DataType) -> Self {
        Self { returns: Some(returns), ..self }
    }

    /// Converts the definition into a DataFusion function.
    pub(super) fn udf(self) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::from(self))
    }
}

identified_by!(Derived, name);

impl ScalarUDFImpl for Derived {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        self.original.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.original.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.returns.clone().map_or_else(|| self.original.return_type(types), Ok)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let original = self.original.return_field_from_args(args)?;
        let data_type = self.returns.as_ref().unwrap_or(original.data_type());
        Ok(Arc::new(Field::new(self.name, data_type.clone(), true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        (self.call)(&self.original, args).map(ColumnarValue::Array)
    }
}

/// Calls a function, and returns its result as a column.
pub(super) fn invoked(function: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ArrayRef> {
    let rows = args.number_rows;
    function.invoke_with_args(args)?.into_array(rows)
}

/// Returns the rows in which any of the values is NULL.
pub(super) fn nulls_of(values: &[ColumnarValue], rows: usize) -> Option<NullBuffer> {
    values.iter().fold(None, |nulls, value| {
        let own = match value {
            ColumnarValue::Scalar(value) => value.is_null().then(|| NullBuffer::new_null(rows)),
            ColumnarValue::Array(values) => values.logical_nulls(),
        };
        NullBuffer::union(nulls.as_ref(), own.as_ref())
    })
}

/// Replaces values with NULL where `nulls` has one.
pub(super) fn with_nulls(values: ArrayRef, nulls: Option<NullBuffer>) -> Result<ArrayRef> {
    if nulls.as_ref().is_none_or(|nulls| nulls.null_count() == 0) {
        return Ok(values);
    }
    let rows = UInt32Array::new((0..values.len() as u32).collect(), nulls);
    Ok(take(&values, &rows, None)?)
}

/// Calls a function, but returns NULL if any argument is NULL.
pub(super) fn null_on_null(function: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ArrayRef> {
    let nulls = nulls_of(&args.args, args.number_rows);
    if nulls.as_ref().is_some_and(|nulls| nulls.null_count() == nulls.len()) {
        return Ok(new_null_array(args.return_type(), args.number_rows));
    }
    with_nulls(invoked(function, args)?, nulls)
}

/// Returns whether arguments of these types are those of the added form, before or after coercion.
pub(super) type IsAdded = fn(&[DataType]) -> bool;

/// Adds a form to a function, for argument types on which the function fails.
pub(super) fn overloaded(
    original: Arc<ScalarUDF>,
    added: Arc<ScalarUDF>,
    is_added: IsAdded,
) -> Arc<ScalarUDF> {
    Overloaded::udf(original, Some((added, is_added)))
}

/// DataFusion's array functions that Flink has too, and whose arguments share an element type.
const OF_COMMON_ELEMENTS: &[&str] = &[
    "array_append",
    "array_concat",
    "array_except",
    "array_intersect",
    "array_position",
    "array_positions",
    "array_remove_all",
    "array_union",
];

/// Lets such a function take the element types for which DataFusion finds no common type.
pub(super) fn wrap_scalar(udf: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if OF_COMMON_ELEMENTS.contains(&udf.name()) { Overloaded::udf(udf, None) } else { udf }
}

/// An array function that takes more types of arguments than the original.
#[derive(Debug)]
struct Overloaded {
    original: Arc<ScalarUDF>,
    added: Option<(Arc<ScalarUDF>, IsAdded)>,
    signature: Signature,
}

impl Overloaded {
    fn udf(original: Arc<ScalarUDF>, added: Option<(Arc<ScalarUDF>, IsAdded)>) -> Arc<ScalarUDF> {
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(ScalarUDF::from(Self { original, added, signature }))
    }

    fn form(&self, types: &[DataType]) -> &ScalarUDF {
        match &self.added {
            Some((added, is_added)) if is_added(types) => added,
            _ => &self.original,
        }
    }

    fn form_of(&self, fields: &[FieldRef]) -> &ScalarUDF {
        self.form(&types_of(fields))
    }
}

fn types_of(fields: &[FieldRef]) -> Vec<DataType> {
    fields.iter().map(|field| field.data_type().clone()).collect()
}

identified_by!(Overloaded, original);

impl ScalarUDFImpl for Overloaded {
    fn name(&self) -> &str {
        self.original.name()
    }

    fn aliases(&self) -> &[String] {
        self.original.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let field = |data_type: &DataType| Arc::new(Field::new("", data_type.clone(), true));
        let coerced = |types: &[DataType]| -> Result<Vec<DataType>> {
            let fields: Vec<FieldRef> = types.iter().map(field).collect();
            Ok(types_of(&fields_with_udf(&fields, self.form(types))?))
        };
        coerced(types).or_else(|error| {
            with_common_elements(types).and_then(|types| coerced(&types).ok()).ok_or(error)
        })
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.form(types).return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        self.form_of(args.arg_fields).return_field_from_args(args)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.form_of(&args.arg_fields).invoke_with_args(args)
    }
}
