//! Tests of how internal functions are shown to users.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, CaseExpr, Column, lit};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use rainstorm_core::time::{ClockRef, SimulatedClock};
use rainstorm_core::wording::expression_sql;

#[test]
fn functions_that_replace_operators_are_written_as_operators() {
    let clock: ClockRef = Arc::new(SimulatedClock::new(0));
    let registry = crate::registry(&clock);
    let config = Arc::new(datafusion::config::ConfigOptions::default());
    let call = |name: &str, args: Vec<Arc<dyn PhysicalExpr>>| -> Arc<dyn PhysicalExpr> {
        let function = registry.scalar(name).unwrap();
        let field = Arc::new(Field::new(name, DataType::Int64, true));
        Arc::new(ScalarFunctionExpr::new(name, function, args, field, Arc::clone(&config)))
    };
    let column = |name: &str| -> Arc<dyn PhysicalExpr> { Arc::new(Column::new(name, 0)) };
    let sum = call("checked_add", vec![column("a"), column("b"), column("c")]);
    let product = call("checked_multiply", vec![sum, call("checked_negate", vec![column("d")])]);
    assert_eq!(expression_sql(&product), "(a + b + c) * (- d)");
    let guard = |when: Arc<dyn PhysicalExpr>, then, other: bool| -> Arc<dyn PhysicalExpr> {
        Arc::new(CaseExpr::try_new(None, vec![(when, then)], Some(lit(other))).unwrap())
    };
    let guarded = guard(column("k"), Arc::clone(&product), false);
    assert_eq!(expression_sql(&guarded), "k AND (a + b + c) * (- d)");
    let between =
        |left, op, right| -> Arc<dyn PhysicalExpr> { Arc::new(BinaryExpr::new(left, op, right)) };
    let undecided = between(column("k"), Operator::IsDistinctFrom, lit(true));
    let either = between(column("k"), Operator::Or, column("l"));
    assert_eq!(expression_sql(&guard(undecided, either, true)), "k OR l");
}
