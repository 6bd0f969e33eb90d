//! Carries the position of each row in its table from the scan to a node that orders by it.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Union, ident};
use rainstorm_core::connector::ORDER_COLUMNS;

use crate::inspect::internal_name;

/// Ends the search for a position at a node, which has got its columns or has none, or continues
/// it in the node's inputs.
pub type Found = ControlFlow<Option<LogicalPlan>>;

/// The names of the columns with the values of [`ORDER_COLUMNS`].
pub struct Position([String; 3]);

/// Returns the schemas of all nodes of a plan.
pub fn schemas_of(plan: &LogicalPlan) -> Vec<&DFSchema> {
    let (mut schemas, mut nodes) = (Vec::new(), vec![plan]);
    while let Some(node) = nodes.pop() {
        schemas.push(node.schema().as_ref());
        nodes.extend(node.inputs());
    }
    schemas
}

impl Position {
    /// Chooses names that none of these schemas has.
    pub fn beside(schemas: &[&DFSchema]) -> Self {
        let names = ["position of the file", "position by name", "position of the line"];
        Self(names.map(|name| internal_name(name, schemas)))
    }

    /// Returns the columns of a plan in which they are unqualified.
    pub fn unqualified(&self) -> impl Iterator<Item = Expr> {
        self.0.iter().map(ident)
    }

    /// Returns the position columns of a plan, if it has them.
    pub fn columns_in(&self, plan: &LogicalPlan) -> Option<Vec<Expr>> {
        let column = |name: &String| plan.schema().qualified_field_with_unqualified_name(name).ok();
        self.0.iter().map(|name| column(name).map(Expr::from)).collect()
    }

    /// Adds `more` and the position columns to a scan that ends with the [`ORDER_COLUMNS`].
    pub fn add_to_scan(&self, scan: LogicalPlan, more: Vec<Expr>) -> Result<LogicalPlan> {
        let columns: Vec<Expr> = scan.schema().iter().map(Expr::from).collect();
        let order = &columns[columns.len() - ORDER_COLUMNS.len()..];
        let position = order.iter().zip(&self.0).map(|(column, name)| column.clone().alias(name));
        let columns = columns.iter().cloned().chain(more).chain(position);
        LogicalPlanBuilder::from(scan).project(columns)?.build()
    }

    /// Returns the plan with the position columns added, if each of its rows comes from a row of an
    /// `origin`. A join has the position of its first input that has one.
    pub fn add_to(
        &self,
        plan: &LogicalPlan,
        origin: &dyn Fn(&LogicalPlan) -> Result<Found>,
    ) -> Result<Option<LogicalPlan>> {
        if let ControlFlow::Break(found) = origin(plan)? {
            return Ok(found);
        }
        match plan {
            LogicalPlan::Projection(projection) => {
                let input = self.add_to(&projection.input, origin)?;
                input.map(|input| self.select(input, projection.expr.clone())).transpose()
            }
            LogicalPlan::Union(union) => {
                let mut inputs = Vec::new();
                for input in &union.inputs {
                    let Some(found) = self.add_to(input, origin)? else { return Ok(None) };
                    let columns = input.schema().iter().map(Expr::from).collect();
                    inputs.push(Arc::new(self.select(found, columns)?));
                }
                Ok(Some(LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?)))
            }
            LogicalPlan::Filter(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Join(_)
            | LogicalPlan::Extension(_) => {
                for (index, input) in plan.inputs().into_iter().enumerate() {
                    let Some(input) = self.add_to(input, origin)? else { continue };
                    let mut inputs: Vec<_> = plan.inputs().into_iter().cloned().collect();
                    inputs[index] = input;
                    let plan = plan.with_new_exprs(plan.expressions(), inputs)?;
                    return Ok(self.columns_in(&plan).map(|_| plan));
                }
                Ok(None)
            }
            _ => Ok(None),
        }
    }

    /// Projects a plan to `columns` and its position.
    fn select(&self, plan: LogicalPlan, columns: Vec<Expr>) -> Result<LogicalPlan> {
        let position = self.columns_in(&plan).into_iter().flatten();
        LogicalPlanBuilder::from(plan).project(columns.into_iter().chain(position))?.build()
    }
}
