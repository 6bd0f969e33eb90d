//! Building blocks for scalar functions: a simple way to define one, a way to wrap one of
//! DataFusion's, and readers for arguments.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Int64Array, StringViewArray};
use arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use datafusion::common::{ScalarValue, exec_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignature, Volatility,
};

use super::with_size_limit;

/// Implements `Eq` and `Hash`, which DataFusion requires of a function, by one of its fields.
macro_rules! identified_by {
    ($function:ty, $field:ident) => {
        impl PartialEq for $function {
            fn eq(&self, other: &Self) -> bool {
                self.$field == other.$field
            }
        }

        impl Eq for $function {}

        impl std::hash::Hash for $function {
            fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
                std::hash::Hash::hash(&self.$field, state);
            }
        }
    };
}
pub(super) use identified_by;

/// Computes one result per row.
pub(super) type Body = fn(&ScalarFunctionArgs) -> Result<ArrayRef>;

/// Validates a string literal, such as a pattern, at planning time. It also receives the fields of
/// all arguments.
pub(super) type Check = fn(&str, &[FieldRef]) -> Result<()>;

/// Derives the return type from the argument types.
pub(super) type Returns = fn(&[DataType]) -> DataType;

/// Returns the types to which the arguments are cast, or `None` if a function does not take them.
pub(super) type Coerce = fn(&[DataType]) -> Option<Vec<DataType>>;

/// A deterministic scalar function, defined by its signatures and a [`Body`].
#[derive(Debug)]
pub(super) struct SimpleUdf {
    name: &'static str,
    signature: Signature,
    /// The accepted argument types, if DataFusion's implicit coercion is turned off.
    strict: Option<Vec<Vec<DataType>>>,
    /// Takes the place of `strict` if the accepted types cannot be listed.
    coerce: Option<Coerce>,
    returns: Returns,
    body: Body,
    /// The arguments to validate at planning time if they are literals.
    checked: Vec<(usize, Check)>,
}

impl SimpleUdf {
    /// Defines a function that accepts the signatures in `takes`, with DataFusion's implicit
    /// coercion.
    pub(super) fn new(
        name: &'static str,
        takes: &[&[DataType]],
        returns: Returns,
        body: Body,
    ) -> Self {
        let signature = Signature::one_of(exact(takes), Volatility::Immutable);
        Self { name, signature, strict: None, coerce: None, returns, body, checked: Vec::new() }
    }

    /// Defines a function that accepts only the signatures in `takes`. All string types count as
    /// one type, as do all integer widths and all decimal scales.
    pub(super) fn strict(
        name: &'static str,
        takes: &[&[DataType]],
        returns: Returns,
        body: Body,
    ) -> Self {
        let signature = Signature::user_defined(Volatility::Immutable);
        let strict = Some(takes.iter().map(|types| types.to_vec()).collect());
        Self { name, signature, strict, coerce: None, returns, body, checked: Vec::new() }
    }

    /// Defines a function that accepts the types that `coerce` does.
    pub(super) fn coercing(
        name: &'static str,
        coerce: Coerce,
        returns: Returns,
        body: Body,
    ) -> Self {
        Self { coerce: Some(coerce), ..Self::strict(name, &[], returns, body) }
    }

    /// Validates an argument at planning time if it is a literal.
    pub(super) fn checking(mut self, argument: usize, check: Check) -> Self {
        self.checked.push((argument, check));
        self
    }

    /// Converts the definition into a DataFusion function.
    pub(super) fn udf(self) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::from(self))
    }
}

/// Returns the coerced argument types if `found` matches `wanted` by the rules of
/// [`SimpleUdf::strict`].
pub(super) fn coerce_strictly(found: &[DataType], wanted: &[DataType]) -> Option<Vec<DataType>> {
    let fit = |(found, wanted): (&DataType, &DataType)| {
        let same = match wanted {
            DataType::Utf8View => found.is_string(),
            DataType::Int64 => found.is_integer(),
            DataType::Float64 => found.is_floating(),
            // A decimal keeps its own precision and scale.
            DataType::Decimal128(..) if matches!(found, DataType::Decimal128(..)) => {
                return Some(found.clone());
            }
            DataType::Time32(_) => matches!(found, DataType::Time32(_) | DataType::Time64(_)),
            wanted => wanted == found,
        };
        (same || found.is_null()).then(|| wanted.clone())
    };
    (found.len() == wanted.len()).then(|| found.iter().zip(wanted).map(fit).collect()).flatten()
}

/// Replaces instants with TIMESTAMP. The planner's cast then passes their local time.
fn as_local_times(types: &[DataType]) -> Vec<DataType> {
    let local = |data_type: &DataType| match data_type {
        DataType::Timestamp(unit, _) => DataType::Timestamp(*unit, None),
        other => other.clone(),
    };
    types.iter().map(local).collect()
}

/// Returns the signatures of these lists of types.
pub(super) fn exact(takes: &[&[DataType]]) -> Vec<TypeSignature> {
    takes.iter().map(|types| TypeSignature::Exact(types.to_vec())).collect()
}

identified_by!(SimpleUdf, name);

impl ScalarUDFImpl for SimpleUdf {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, found: &[DataType]) -> Result<Vec<DataType>> {
        let fit = |found: &[DataType]| {
            self.strict.iter().flatten().find_map(|wanted| coerce_strictly(found, wanted))
        };
        let fits = fit(found).or_else(|| fit(&as_local_times(found)));
        let fits = fits.or_else(|| self.coerce?(found));
        fits.map_or_else(|| plan_err!("{} does not take these arguments", self.name), Ok)
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        Ok((self.returns)(arg_types))
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        for (index, check) in &self.checked {
            if let Some(Some(literal)) = args.scalar_arguments.get(*index)
                && let Some(Some(text)) = literal.try_as_str()
            {
                check(text, args.arg_fields)?;
            }
        }
        let types: Vec<_> = args.arg_fields.iter().map(|field| field.data_type().clone()).collect();
        Ok(Arc::new(Field::new(self.name, (self.returns)(&types), true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        (self.body)(&args).map(ColumnarValue::Array)
    }
}

/// Replaces the invocation of a function. It may change the arguments or not call the function.
pub(super) type Call = fn(&ScalarUDF, ScalarFunctionArgs) -> Result<ColumnarValue>;

/// Wraps a function so that `call` handles its invocations. Its name and types stay the same.
pub(super) fn with_invoke(call: Call, inner: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    let signature = inner.signature().clone();
    with_signature(signature, call, inner)
}

/// Like [`with_invoke`], but the function takes other arguments.
pub(super) fn with_signature(
    signature: Signature,
    call: Call,
    inner: Arc<ScalarUDF>,
) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Wrapped { inner, signature, call }))
}

/// Returns whether a function was made by [`with_invoke`].
pub(super) fn is_wrapped(function: &ScalarUDF) -> bool {
    function.inner().is::<Wrapped>()
}

#[derive(Debug)]
struct Wrapped {
    inner: Arc<ScalarUDF>,
    signature: Signature,
    call: Call,
}

identified_by!(Wrapped, inner);

impl ScalarUDFImpl for Wrapped {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(arg_types)
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(arg_types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        self.inner.return_field_from_args(args)
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        let mut simplified = self.inner.simplify(args, info)?;
        // CONCAT simplifies to a new call of DataFusion's own function, which has no size check.
        if let ExprSimplifyResult::Simplified(Expr::ScalarFunction(call)) = &mut simplified
            && let Some(limited) = with_size_limit(&call.func)
        {
            call.func = limited;
        }
        Ok(simplified)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        (self.call)(&self.inner, args)
    }
}

/// A string argument.
#[derive(Debug, Clone, Copy)]
pub(super) enum Strings<'a> {
    /// One value for all rows.
    Scalar(Option<&'a str>),
    /// One per row.
    Array(&'a StringViewArray),
}

impl<'a> Strings<'a> {
    /// Reads an argument of type Utf8View.
    pub(super) fn new(args: &'a ScalarFunctionArgs, index: usize) -> Result<Self> {
        Self::of(&args.args[index])
    }

    /// Reads a value of type Utf8View.
    pub(super) fn of(value: &'a ColumnarValue) -> Result<Self> {
        match value {
            ColumnarValue::Scalar(
                ScalarValue::Utf8View(text)
                | ScalarValue::Utf8(text)
                | ScalarValue::LargeUtf8(text),
            ) => Ok(Self::Scalar(text.as_deref())),
            ColumnarValue::Array(array) if *array.data_type() == DataType::Utf8View => {
                Ok(Self::Array(array.as_string_view()))
            }
            other => exec_err!("expected a string, not {}", other.data_type()),
        }
    }

    /// Returns the string of a row, or `None` for NULL.
    pub(super) fn get(self, row: usize) -> Option<&'a str> {
        match self {
            Self::Scalar(text) => text,
            Self::Array(array) => array.is_valid(row).then(|| array.value(row)),
        }
    }
}

/// A string or binary argument, read as bytes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Bytes<'a> {
    /// One value for all rows.
    Scalar(Option<&'a [u8]>),
    /// One per row.
    Array(&'a BinaryArray),
    /// Strings.
    Strings(Strings<'a>),
}

impl<'a> Bytes<'a> {
    /// Reads an argument of type Binary or Utf8View.
    pub(super) fn new(args: &'a ScalarFunctionArgs, index: usize) -> Result<Self> {
        match &args.args[index] {
            ColumnarValue::Scalar(ScalarValue::Binary(bytes)) => Ok(Self::Scalar(bytes.as_deref())),
            ColumnarValue::Array(array) if *array.data_type() == DataType::Binary => {
                Ok(Self::Array(array.as_binary()))
            }
            other => Strings::of(other).map(Self::Strings),
        }
    }

    /// Returns the bytes of a row, or `None` for NULL.
    pub(super) fn get(self, row: usize) -> Option<&'a [u8]> {
        match self {
            Self::Scalar(bytes) => bytes,
            Self::Array(array) => array.is_valid(row).then(|| array.value(row)),
            Self::Strings(strings) => strings.get(row).map(str::as_bytes),
        }
    }
}

/// An integer argument.
#[derive(Debug, Clone, Copy)]
pub(super) enum Integers<'a> {
    /// One value for all rows.
    Scalar(Option<i64>),
    /// One per row.
    Array(&'a Int64Array),
}

impl<'a> Integers<'a> {
    /// Reads an argument of type Int64.
    pub(super) fn new(args: &'a ScalarFunctionArgs, index: usize) -> Result<Self> {
        Self::of(&args.args[index])
    }

    /// Reads an optional argument of type Int64.
    pub(super) fn or(args: &'a ScalarFunctionArgs, index: usize, default: i64) -> Result<Self> {
        args.args.get(index).map_or(Ok(Self::Scalar(Some(default))), Self::of)
    }

    /// Reads a value of type Int64.
    pub(super) fn of(value: &'a ColumnarValue) -> Result<Self> {
        match value {
            ColumnarValue::Scalar(ScalarValue::Int64(number)) => Ok(Self::Scalar(*number)),
            ColumnarValue::Array(array) if *array.data_type() == DataType::Int64 => {
                Ok(Self::Array(array.as_primitive::<Int64Type>()))
            }
            other => exec_err!("expected a BIGINT, not {}", other.data_type()),
        }
    }

    /// Returns the integer of a row, or `None` for NULL.
    pub(super) fn get(self, row: usize) -> Option<i64> {
        match self {
            Self::Scalar(number) => number,
            Self::Array(array) => array.is_valid(row).then(|| array.value(row)),
        }
    }
}

#[cfg(test)]
pub(super) mod testing {
    use datafusion::config::ConfigOptions;

    use super::*;

    /// Calls a function on arguments that are already coerced.
    pub(crate) fn call(
        functions: &[Arc<ScalarUDF>],
        name: &str,
        args: Vec<ColumnarValue>,
        number_rows: usize,
    ) -> Result<ArrayRef> {
        let udf = functions.iter().find(|udf| udf.name() == name).expect("a function");
        let types: Vec<DataType> = args.iter().map(ColumnarValue::data_type).collect();
        let arg_fields = types.iter().map(|t| Arc::new(Field::new("", t.clone(), true)));
        let returns = udf.return_type(&types)?;
        let args = ScalarFunctionArgs {
            arg_fields: arg_fields.collect(),
            args,
            number_rows,
            return_field: Arc::new(Field::new("", returns, true)),
            config_options: Arc::new(ConfigOptions::default()),
        };
        udf.invoke_with_args(args)?.into_array(number_rows)
    }

    /// Creates a string column.
    pub(crate) fn texts(values: &[Option<&str>]) -> ColumnarValue {
        ColumnarValue::Array(Arc::new(values.iter().copied().collect::<StringViewArray>()))
    }

    /// Creates a string literal.
    pub(crate) fn text(value: &str) -> ColumnarValue {
        ColumnarValue::Scalar(ScalarValue::Utf8View(Some(value.to_owned())))
    }

    /// Creates a numeric literal.
    pub(crate) fn number(value: i64) -> ColumnarValue {
        ColumnarValue::Scalar(ScalarValue::Int64(Some(value)))
    }

    /// Returns the strings of a column.
    pub(crate) fn results(array: &ArrayRef) -> Vec<Option<&str>> {
        array.as_string_view().iter().collect()
    }
}
