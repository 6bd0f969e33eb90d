//! The corrected NVL2, and the conditional functions of the Flink dialect that differ from the
//! default ones.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::functions::core::{greatest, least, nvl2};
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::type_coercion::binary::comparison_coercion;
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature,
};
use datafusion::physical_expr_common::datum::apply_cmp;
use rainstorm_core::semantics::SemanticsVersion;

use super::regexp::compiled;
use crate::derived::{Derived, null_on_null, with_nulls};
use crate::udf::{SimpleUdf, Strings};
use crate::variant::{Applies, Variant};

const NVL2_V2: &str = "nvl2_v2";
const NULL_ON_NULL: &str = "returns NULL if any argument is NULL";

pub(crate) const VARIANTS: &[Variant] = &[
    Variant {
        sql_names: &["nvl2"],
        function: NVL2_V2,
        applies: Applies::Since(SemanticsVersion::V2),
        difference: "has a result type that does not depend on its first argument",
    },
    Variant::in_flink(&["greatest"], "flink_greatest", NULL_ON_NULL),
    Variant::in_flink(&["least"], "flink_least", NULL_ON_NULL),
    Variant::in_flink(&["nullif"], "flink_nullif", "keeps the type of a numeric first argument"),
    Variant::in_flink(&["is_digit"], "flink_is_digit", "does not accept characters such as ½"),
    Variant::in_flink(
        &["is_decimal"],
        "flink_is_decimal",
        "also accepts surrounding spaces, NaN, Infinity, and a final d or f",
    ),
];

/// The decimal forms that Java parses as a double.
const DOUBLE: &str =
    r"^[\x00- ]*[+-]?(NaN|Infinity|([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?[dDfF]?)[\x00- ]*$";

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let first = |types: &[DataType]| types.first().cloned().unwrap_or(DataType::Null);
    let test =
        |name, body| SimpleUdf::new(name, &[&[DataType::Utf8View]], |_| DataType::Boolean, body);
    vec![
        Arc::new(ScalarUDF::from(Nvl2(nvl2()))),
        Derived::new("flink_greatest", greatest(), null_on_null).udf(),
        Derived::new("flink_least", least(), null_on_null).udf(),
        SimpleUdf::coercing("flink_nullif", coerce_nullif, first, nullif).udf(),
        test("flink_is_digit", |args| has_form(args, r"^\d+$")).udf(),
        test("flink_is_decimal", |args| has_form(args, DOUBLE)).udf(),
    ]
}

/// Returns whether each string matches a pattern. It is false for NULL.
fn has_form(args: &ScalarFunctionArgs, pattern: &str) -> Result<ArrayRef> {
    let (texts, regex) = (Strings::new(args, 0)?, compiled(pattern)?);
    let matches = |row| Some(texts.get(row).is_some_and(|text| regex.is_match(text)));
    Ok(Arc::new((0..args.number_rows).map(matches).collect::<BooleanArray>()))
}

/// Gives the second argument the type in which both are compared.
fn coerce_nullif(types: &[DataType]) -> Option<Vec<DataType>> {
    let [value, other] = types else { return None };
    let is_inexact = types.iter().any(DataType::is_floating);
    let compared = match comparison_coercion(value, other)? {
        common if common.is_decimal() && is_inexact => DataType::Float64,
        common => common,
    };
    let keeps_type = value.is_numeric() && compared.is_numeric();
    Some(vec![if keeps_type { value.clone() } else { compared.clone() }, compared])
}

fn nullif(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (values, others) = (args.args[0].to_array(args.number_rows)?, &args.args[1]);
    if values.data_type().is_null() {
        return Ok(values);
    }
    let compared = ColumnarValue::Array(cast(&values, &others.data_type())?);
    let equal = apply_cmp(Operator::Eq, &compared, others)?.into_array(args.number_rows)?;
    let is_kept = equal.as_boolean().iter().map(|equal| equal != Some(true));
    with_nulls(values, Some(is_kept.collect()))
}

/// DataFusion's NVL2, which would give the tested value and the results one common type.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Nvl2(Arc<ScalarUDF>);

impl ScalarUDFImpl for Nvl2 {
    fn name(&self) -> &'static str {
        NVL2_V2
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let [tested, if_known, if_null] = types else {
            return plan_err!("NVL2 takes 3 arguments");
        };
        let mut coerced =
            self.0.coerce_types(&[if_known.clone(), if_known.clone(), if_null.clone()])?;
        coerced[0] = tested.clone();
        Ok(coerced)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.0.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        self.0.return_field_from_args(args)
    }

    fn short_circuits(&self) -> bool {
        true
    }

    /// Every call becomes a CASE.
    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        self.0.simplify(args, info)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.0.invoke_with_args(args)
    }
}
