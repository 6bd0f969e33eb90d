//! `TYPEOF(x [, force_serializable])`: the SQL type of an expression.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use rainstorm_core::wording::type_sql;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![Arc::new(ScalarUDF::from(TypeOf(Signature::user_defined(Volatility::Immutable))))]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct TypeOf(Signature);

impl ScalarUDFImpl for TypeOf {
    fn name(&self) -> &'static str {
        "typeof"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn coerce_types(&self, found: &[DataType]) -> Result<Vec<DataType>> {
        match found {
            [_] | [_, DataType::Boolean] => Ok(found.to_vec()),
            _ => plan_err!("typeof does not take these arguments"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8View)
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        let is_serialized = match args.get(1) {
            None => false,
            Some(Expr::Literal(flag, _)) => is_true(flag),
            Some(_) => return Ok(ExprSimplifyResult::Original(args)),
        };
        let name =
            type_name(&info.get_data_type(&args[0])?, info.nullable(&args[0])?, is_serialized);
        Ok(ExprSimplifyResult::Simplified(Expr::Literal(name, None)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let field = &args.arg_fields[0];
        let is_serialized = match args.args.get(1) {
            None => false,
            Some(ColumnarValue::Scalar(flag)) => is_true(flag),
            Some(_) => return plan_err!("the second argument of TYPEOF must be a constant"),
        };
        Ok(ColumnarValue::Scalar(type_name(field.data_type(), field.is_nullable(), is_serialized)))
    }
}

fn is_true(flag: &ScalarValue) -> bool {
    *flag == ScalarValue::Boolean(Some(true))
}

/// In the serialized form, STRING and BYTES have their standard names and their maximum length.
fn type_name(data_type: &DataType, is_nullable: bool, is_serialized: bool) -> ScalarValue {
    let mut name = type_sql(data_type);
    if is_serialized {
        // Every second part is the quoted name of a field.
        let parts = name.split('`').enumerate().map(|(index, part)| match index % 2 {
            0 => part
                .replace("STRING", "VARCHAR(2147483647)")
                .replace("BYTES", "VARBINARY(2147483647)"),
            _ => part.to_owned(),
        });
        name = parts.collect::<Vec<_>>().join("`");
    }
    let constraint = if is_nullable { "" } else { " NOT NULL" };
    ScalarValue::Utf8View(Some(name + constraint))
}
