//! Whether the order in which a batch query reads its tables is observable.

use datafusion::logical_expr::{Distinct, Expr, LogicalPlan};
use rainstorm_core::graph::is_order_sensitive;
use rainstorm_core::traverse::Traverse as _;

/// Returns whether the row order of any table is observable by the client, a `LIMIT`, a window
/// function or an aggregate function. `shown` says whether that of `plan`'s output is.
pub(super) fn shows_order(plan: &LogicalPlan, shown: bool) -> bool {
    let shown = match plan {
        LogicalPlan::TableScan(scan) => return shown || scan.fetch.is_some(),
        LogicalPlan::Aggregate(aggregate) => aggregate.aggr_expr.iter().any(is_by_order),
        LogicalPlan::Distinct(Distinct::All(_)) | LogicalPlan::Sort(_) => false,
        LogicalPlan::Distinct(Distinct::On(_)) | LogicalPlan::Limit(_) | LogicalPlan::Window(_) => {
            true
        }
        _ => shown,
    };
    plan.inputs().into_iter().any(|input| shows_order(input, shown))
}

fn is_by_order(expr: &Expr) -> bool {
    expr.exists(|part| {
        Ok(match part {
            Expr::AggregateFunction(call) => {
                is_order_sensitive(&call.func, !call.params.order_by.is_empty())
            }
            _ => false,
        })
    })
    .unwrap_or(true)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::datasource::empty::EmptyTable;
    use datafusion::prelude::SessionContext;

    use super::*;
    use rainstorm_core::testing::schema;

    #[tokio::test]
    async fn order_shows_where_nothing_gathers_rows() {
        let session = SessionContext::new();
        session.register_table("t", Arc::new(EmptyTable::new(schema("k INT, n INT")))).unwrap();
        for (sql, expected) in [
            ("SELECT n FROM t WHERE k > 1", true),
            ("SELECT k, sum(n) FROM t GROUP BY k", false),
            ("SELECT k, first_value(n) FROM t GROUP BY k", true),
            ("SELECT k, first_value(n ORDER BY n) FROM t GROUP BY k", false),
            ("SELECT * FROM t ORDER BY n", false),
            ("SELECT DISTINCT n FROM t", false),
            ("SELECT sum(n) FROM (SELECT n FROM t LIMIT 3)", true),
            ("SELECT sum(r) FROM (SELECT row_number() OVER () r FROM t)", true),
            ("SELECT count(*) FROM t a JOIN t b ON a.k = b.k", false),
            ("SELECT a.n FROM t a JOIN t b ON a.k = b.k", true),
        ] {
            let plan = session.sql(sql).await.unwrap().into_optimized_plan().unwrap();
            assert!(plan.exists(|node| Ok(matches!(node, LogicalPlan::TableScan(_)))).unwrap());
            assert_eq!(shows_order(&plan, true), expected, "{sql}: {plan}");
        }
    }
}
