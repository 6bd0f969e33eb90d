//! The JSON functions, with Flink's meaning. A document is a STRING.
//!
//! The planner rewrites their clauses to arguments; [`crate::wording::json`] lists the forms.

mod construct;
mod encode;
mod lookup;
mod query;
mod shared_scan;
mod value;

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{exec_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use crate::function::udf::{Body, Strings};

const TEXT: DataType = DataType::Utf8View;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    [value::functions(), query::functions(), construct::functions()].concat()
}

/// Returns the words of a clause, or `default` if the call has no clauses.
fn clause<'a>(args: &'a ScalarFunctionArgs, index: usize, default: &'a str) -> Result<&'a str> {
    match args.args.get(index).map(Strings::of).transpose()? {
        None => Ok(default),
        Some(Strings::Scalar(Some(words))) => Ok(words),
        Some(_) => exec_err!("a clause of a JSON function must be a literal"),
    }
}

/// Returns the type that a string argument is coerced to, or `None` if it is not a string.
fn as_text(found: &DataType) -> Option<DataType> {
    (found.is_string() || found.is_null()).then_some(TEXT)
}

/// A function whose argument types cannot be listed, as those of a `SimpleUdf` are.
#[derive(Debug)]
struct GenericUdf {
    name: &'static str,
    signature: Signature,
    /// Returns the coerced argument types, or `None` if they do not fit.
    coerce: fn(&[DataType]) -> Option<Vec<DataType>>,
    /// Validates the arguments at planning time, and returns the result type.
    returns: fn(&ReturnFieldArgs) -> Result<DataType>,
    body: Body,
}

impl GenericUdf {
    fn udf(
        name: &'static str,
        coerce: fn(&[DataType]) -> Option<Vec<DataType>>,
        returns: fn(&ReturnFieldArgs) -> Result<DataType>,
        body: Body,
    ) -> Arc<ScalarUDF> {
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(ScalarUDF::from(Self { name, signature, coerce, returns, body }))
    }
}

impl PartialEq for GenericUdf {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for GenericUdf {}

impl Hash for GenericUdf {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for GenericUdf {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, found: &[DataType]) -> Result<Vec<DataType>> {
        (self.coerce)(found)
            .map_or_else(|| plan_err!("{} does not take these arguments", self.name), Ok)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let field = |data_type: &DataType| Arc::new(Field::new("", data_type.clone(), true));
        let arg_fields: &[FieldRef] = &types.iter().map(field).collect::<Vec<_>>();
        (self.returns)(&ReturnFieldArgs { arg_fields, scalar_arguments: &vec![None; types.len()] })
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        Ok(Arc::new(Field::new(self.name, (self.returns)(&args)?, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        (self.body)(&args).map(ColumnarValue::Array)
    }
}
