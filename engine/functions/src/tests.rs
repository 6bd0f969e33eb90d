//! Tests that the values which functions generate count against the memory budget.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::Int32Type;
use datafusion::common::DFSchema;
use datafusion::functions::{string, unicode};
use datafusion::logical_expr::{Expr, col};
use datafusion::prelude::SessionContext;
use rainstorm_core::Result;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::memory::generated::{charging_to, evaluate};

use crate::overrides::size_limit::wrap_scalar;

const MIB: usize = 1 << 20;

/// Computes an expression over `rows` rows, in which `REPEAT(s, n)` has a mebibyte.
fn computed(budget: &Arc<MemoryBudget>, rows: usize, of: fn(Expr) -> Expr) -> Result<ArrayRef> {
    let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(vec!["x".repeat(1024); rows]));
    let counts: ArrayRef = Arc::new(Int64Array::from_value(1024, rows));
    let rows = RecordBatch::try_from_iter([("s", texts), ("n", counts)]).unwrap();
    let expr = of(wrap_scalar(string::repeat()).call(vec![col("s"), col("n")]));
    let schema = DFSchema::try_from(rows.schema()).unwrap();
    let expr = SessionContext::new().create_physical_expr(expr, &schema).unwrap();
    let value = charging_to(Some(budget), || evaluate(&expr, &rows))?;
    Ok(value.unwrap().into_array(rows.num_rows()).unwrap())
}

#[test]
fn wide_intermediate_values_are_built_for_a_few_rows_at_a_time() {
    let budget = Arc::new(MemoryBudget::new(16 * MIB));
    let lengths = computed(&budget, 41, |text| unicode::character_length().call(vec![text]));
    assert_eq!(lengths.unwrap().as_primitive::<Int32Type>().values()[..], [MIB as i32; 41]);
    assert!(budget.peak_bytes() <= 16 * MIB);
    assert_eq!(budget.held_bytes(), 0);
}

#[test]
fn a_wide_result_counts_until_it_is_freed() {
    let budget = Arc::new(MemoryBudget::new(32 * MIB));
    let first = computed(&budget, 20, |text| text).unwrap();
    assert!(budget.held_bytes() >= 20 * MIB);
    let refused = computed(&budget, 20, |text| text).unwrap_err().to_string();
    assert!(
        refused.starts_with("Expression evaluation") && refused.contains("33554432 bytes"),
        "{refused}"
    );
    drop(first);
    budget.release_results();
    assert_eq!(budget.held_bytes(), 0);
}
