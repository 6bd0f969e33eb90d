//! Keeps the planning time of long operator chains linear.
//!
//! Whenever DataFusion needs the field of an operation, it prints the operation and each one below
//! it as names. For a sum of 800 terms that prints 320,000 terms each time. An identity function
//! with a short name, inserted at intervals, cuts the names off. Type derivation recurses in the
//! same way and stops at a cast, so links of strings, dates and timestamps, whose types are already
//! final, also get a cast.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{DFSchema, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    BinaryExpr, Cast, ColumnarValue, Expr, ExprSchemable, Operator, ReturnFieldArgs,
    ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

/// The name of the identity function. The planner removes it once chains have become calls.
pub const LINK: &str = "link";

/// The number of operations between two links.
const OPERATIONS: usize = 32;

/// Wraps the left operand of an operator in a link if it is a long chain.
#[derive(Debug)]
pub(crate) struct Links;

impl ExprPlanner for Links {
    fn plan_binary_op(
        &self,
        mut expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        const CHAINED: [&str; 8] = ["+", "-", "*", "/", "%", "||", "AND", "OR"];
        if CHAINED.contains(&expr.op.to_string().as_str()) && operations(&expr.left) >= OPERATIONS {
            let data_type = expr.left.get_type(schema);
            let link = Link::of(&expr.left).call(vec![expr.left]);
            expr.left = match data_type {
                Ok(same)
                    if same.is_string()
                        || matches!(same, DataType::Timestamp(..) | DataType::Date32) =>
                {
                    Expr::Cast(Cast::new(Box::new(link), same))
                }
                // Numbers get their types later.
                _ => link,
            };
        }
        Ok(PlannerResult::Original(expr))
    }
}

/// Counts the operations of a chain that is written from left to right.
fn operations(mut expr: &Expr) -> usize {
    let mut count = 0;
    while let Expr::BinaryExpr(BinaryExpr { left, op, .. }) = expr
        && (op.is_numerical_operators()
            || matches!(op, Operator::StringConcat | Operator::And | Operator::Or))
    {
        count += 1;
        expr = left;
    }
    count
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Link {
    /// The hash of the wrapped expression, which keeps column names unique.
    hash: u64,
    signature: Signature,
}

impl Link {
    fn of(linked: &Expr) -> ScalarUDF {
        let mut hasher = DefaultHasher::new();
        linked.hash(&mut hasher);
        let signature = Signature::any(1, Volatility::Immutable);
        ScalarUDF::from(Self { hash: hasher.finish(), signature })
    }
}

impl ScalarUDFImpl for Link {
    fn name(&self) -> &'static str {
        LINK
    }

    fn schema_name(&self, _args: &[Expr]) -> Result<String> {
        Ok(format!("{LINK}({:016x})", self.hash))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let [data_type] = types else { return internal_err!("{LINK} takes one argument") };
        Ok(data_type.clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let [of] = args.arg_fields else { return internal_err!("{LINK} takes one argument") };
        Ok(Arc::clone(of))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [value] = args.args.as_slice() else {
            return internal_err!("{LINK} takes one argument");
        };
        Ok(value.clone())
    }
}
