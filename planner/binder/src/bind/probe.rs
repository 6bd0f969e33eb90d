//! Finds out what parts of a syntax tree are bound to.
//!
//! DataFusion keeps no link from a bound expression to its syntax. A probe is an access to a field
//! with a reserved name. The planner for it records the operand and returns it unchanged.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawFieldAccessExpr};
use datafusion::logical_expr::{Expr, GetFieldAccess};
use rainstorm_base::sync::lock;
use sqlparser::ast::{AccessExpr, Expr as SqlExpr, Value};

/// The start of a probe's field name, which its number follows.
const PREFIX: &str = "\0probe ";

/// An expression as it was bound, and the columns that it can see.
pub(crate) type Probed = (Expr, DFSchema);

/// The probes of one statement.
#[derive(Debug, Default)]
pub struct Probes {
    count: AtomicUsize,
    found: Mutex<BTreeMap<usize, Probed>>,
}

impl Probes {
    /// Puts a new probe around an expression, and returns its number.
    pub fn attach(&self, expr: &mut SqlExpr) -> usize {
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let name = SqlExpr::value(Value::SingleQuotedString(format!("{PREFIX}{number}")));
        let operand = std::mem::replace(expr, SqlExpr::value(Value::Null));
        *expr = SqlExpr::CompoundFieldAccess {
            root: Box::new(SqlExpr::Nested(Box::new(operand))),
            access_chain: vec![AccessExpr::Dot(name)],
        };
        number
    }

    /// Returns the number of the probe that an expression is.
    pub fn number_of(expr: &SqlExpr) -> Option<usize> {
        let SqlExpr::CompoundFieldAccess { access_chain, .. } = expr else { return None };
        let [AccessExpr::Dot(SqlExpr::Value(name))] = access_chain.as_slice() else { return None };
        let Value::SingleQuotedString(name) = &name.value else { return None };
        name.strip_prefix(PREFIX)?.parse().ok()
    }

    /// Returns what a probe has recorded, or `None` if binding has not reached it.
    pub fn get(&self, number: usize) -> Option<Probed> {
        lock(&self.found).get(&number).cloned()
    }
}

impl ExprPlanner for Probes {
    fn plan_field_access(
        &self,
        access: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        let name = match &access.field_access {
            GetFieldAccess::NamedStructField { name } => name.try_as_str().flatten(),
            _ => None,
        };
        let Some(number) = name.and_then(|name| name.strip_prefix(PREFIX)?.parse().ok()) else {
            return Ok(PlannerResult::Original(access));
        };
        let mut found = lock(&self.found);
        found.insert(number, (access.expr.clone(), schema.clone()));
        Ok(PlannerResult::Planned(access.expr))
    }
}
