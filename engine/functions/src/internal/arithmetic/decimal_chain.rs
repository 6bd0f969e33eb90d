//! Decimal arithmetic whose result types differ from Arrow's.
//!
//! `decimal_chain_v2('*/', a, b, c)` computes `a * b / c` from left to right, by the rules of the
//! default dialect. `flink_decimal_chain` follows Flink's. Operands are decimals or integers.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::type_coercion::binary::BinaryTypeCoercer;
use datafusion::logical_expr::{
    ColumnarValue, Expr, Operator, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility, lit,
};
use datafusion::physical_expr_common::datum::apply;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::wording::function_names::{
    DECIMAL_CHAIN_V2, FLINK_DECIMAL_CHAIN, chain_operator,
};

use super::decimal_kernel::Kernel;
use super::decimal_types::Digits;

pub(super) fn functions() -> [Arc<ScalarUDF>; 2] {
    [Dialect::Default, Dialect::Flink].map(|dialect| Arc::new(DecimalRules(dialect).function()))
}

/// The rules of a dialect for arithmetic on decimals, since version 2 of SQL semantics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct DecimalRules(pub Dialect);

impl DecimalRules {
    /// Returns whether an operation needs a [`call`](Self::call), because DataFusion would give it
    /// another type or none.
    #[must_use]
    pub fn differ(self, left: &DataType, op: Operator, right: &DataType) -> bool {
        let has_decimal = left.is_decimal() || right.is_decimal();
        let Some((one, other)) = Digits::of(left).zip(Digits::of(right)).filter(|_| has_decimal)
        else {
            return false;
        };
        let scale = Digits::of_result(self.0, one, op, other).scale;
        let arrow = BinaryTypeCoercer::new(left, &op, right).get_result_type().ok();
        self.0 == Dialect::Flink
            || arrow.as_ref().and_then(Digits::of).is_none_or(|it| it.scale != scale)
    }

    /// Returns whether an operator can [`differ`](Self::differ).
    #[must_use]
    pub fn cover(self, op: Operator) -> bool {
        match op {
            Operator::Multiply | Operator::Divide => true,
            Operator::Plus | Operator::Minus | Operator::Modulo => self.0 == Dialect::Flink,
            _ => false,
        }
    }

    /// Returns the call that computes an operation. A left operand that is such a call is extended,
    /// because the nesting depth of a shipped expression is limited.
    #[must_use]
    pub fn call(self, left: Expr, op: Operator, right: Expr) -> Expr {
        let mut args = match left {
            Expr::ScalarFunction(call) if call.name() == self.name() => call.args,
            left => vec![lit(""), left],
        };
        let before = args[0].as_literal().and_then(|it| it.try_as_str().flatten());
        args[0] = lit(format!("{}{op}", before.unwrap_or_default()));
        args.push(right);
        self.function().call(args)
    }

    /// Returns the operators and operands of a [`call`](Self::call) of either dialect.
    #[must_use]
    pub fn parts(expr: &Expr) -> Option<(Vec<Operator>, &[Expr])> {
        let Expr::ScalarFunction(call) = expr else { return None };
        call.func.inner().downcast_ref::<DecimalChain>()?;
        let (written, operands) = call.args.split_first()?;
        Some((operators(written.as_literal()?)?, operands))
    }

    fn name(self) -> &'static str {
        match self.0 {
            Dialect::Default | Dialect::Postgres => DECIMAL_CHAIN_V2,
            Dialect::Flink => FLINK_DECIMAL_CHAIN,
        }
    }

    fn function(self) -> ScalarUDF {
        DecimalChain { rules: self, signature: Signature::variadic_any(Volatility::Immutable) }
            .into()
    }

    fn step(self, (left, one): Operand, op: Operator, (right, other): Operand) -> Result<Operand> {
        let result = Digits::of_result(self.0, one, op, other);
        let kernel = Kernel::new(one, op, other, result);
        Ok((apply(&left, &right, |left, right| kernel.compute(left, right))?, result))
    }
}

/// Decimals and their digits.
type Operand = (ColumnarValue, Digits);

fn as_decimals(value: &ColumnarValue) -> Result<Operand> {
    let Some(digits) = Digits::of(&value.data_type()) else {
        return internal_err!("a chain of decimals has an operand of type {}", value.data_type());
    };
    Ok((value.cast_to(&digits.data_type(), None)?, digits))
}

fn operators(written: &ScalarValue) -> Option<Vec<Operator>> {
    written.try_as_str().flatten()?.chars().map(chain_operator).collect()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DecimalChain {
    rules: DecimalRules,
    signature: Signature,
}

impl ScalarUDFImpl for DecimalChain {
    fn name(&self) -> &'static str {
        self.rules.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        let [Expr::Literal(written, _), first, others @ ..] = args else {
            return internal_err!("a chain without operators");
        };
        let operand = |expr: &Expr| {
            let is_operation =
                matches!(expr, Expr::BinaryExpr(_)) || DecimalRules::parts(expr).is_some();
            let name = expr.schema_name();
            if is_operation { format!("({name})") } else { name.to_string() }
        };
        let (mut name, mut precedence) = (operand(first), u8::MAX);
        for (op, right) in operators(written).unwrap_or_default().into_iter().zip(others) {
            if std::mem::replace(&mut precedence, op.precedence()) < op.precedence() {
                name = format!("({name})");
            }
            name.extend([" ", &op.to_string(), " ", &operand(right)]);
        }
        Ok(name)
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of a chain depends on its operators")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let written = args.scalar_arguments.first().copied().flatten();
        let (Some(operators), [_, first, others @ ..]) =
            (written.and_then(operators), args.arg_fields)
        else {
            return internal_err!("a chain without operators");
        };
        let step = |left: Option<Digits>, (op, right): (Operator, &FieldRef)| {
            Some(Digits::of_result(self.rules.0, left?, op, Digits::of(right.data_type())?))
        };
        let digits = operators.into_iter().zip(others).fold(Digits::of(first.data_type()), step);
        // An operand may turn out to be a float after binding. The planner then dissolves the call.
        let data_type = digits.map_or(DataType::Float64, Digits::data_type);
        let nullable = args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name(), data_type, nullable)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [ColumnarValue::Scalar(written), first, others @ ..] = args.args.as_slice() else {
            return internal_err!("a chain without operators");
        };
        let mut result = as_decimals(first)?;
        for (op, right) in operators(written).unwrap_or_default().into_iter().zip(others) {
            result = self.rules.step(result, op, as_decimals(right)?)?;
        }
        Ok(result.0)
    }
}
