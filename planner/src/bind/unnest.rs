//! Plans `UNNEST(array) [WITH ORDINALITY] AS u (a, b, …)`, which returns several columns for one
//! array.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{Column, DFSchema, UnnestOptions, plan_err};
use datafusion::error::Result;
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlanBuilder, ScalarUDF, ident};
use sqlparser::ast::{Ident, TableAliasColumnDef, TableFactor};

const ELEMENT: &str = "element";
const ORDINALITY: &str = "ordinality";

/// Plans UNNEST, with the function that numbers the elements. ROW elements are split into fields if
/// the alias has enough column names.
#[derive(Debug)]
pub(super) struct UnnestPlanner(pub(super) Option<Arc<ScalarUDF>>);

impl RelationPlanner for UnnestPlanner {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let (array, mut alias, numbering) = match relation {
            TableFactor::UNNEST {
                alias: Some(alias),
                mut array_exprs,
                with_ordinality,
                with_offset: false,
                ..
            } if array_exprs.len() == 1 && (with_ordinality || alias.columns.len() > 1) => {
                (array_exprs.remove(0), alias, self.0.as_ref().filter(|_| with_ordinality))
            }
            other => return Ok(RelationPlanning::Original(Box::new(other))),
        };
        let mut array = context.sql_to_expr(array, DFSchema::empty_ref())?;
        let DataType::List(kind) = array.get_type(DFSchema::empty_ref())? else {
            return plan_err!("UNNEST takes an array");
        };
        let (mut element, mut place) = (ident(ELEMENT), None);
        if let Some(numbering) = numbering {
            array = numbering.call(vec![array]);
            (element, place) =
                (get_field(ident(ELEMENT), ELEMENT), Some(get_field(ident(ELEMENT), ORDINALITY)));
            if alias.columns.len() == 1 {
                alias
                    .columns
                    .push(TableAliasColumnDef { name: Ident::new(ORDINALITY), data_type: None });
            }
        }
        let columns: Vec<Expr> = match kind.data_type() {
            DataType::Struct(fields) if alias.columns.len() > 1 + usize::from(place.is_some()) => {
                fields.iter().map(|field| get_field(element.clone(), field.name())).collect()
            }
            _ => vec![element],
        };
        let plan = LogicalPlanBuilder::empty(true)
            .project([array.alias(ELEMENT)])?
            .unnest_column_with_options(
                Column::new_unqualified(ELEMENT),
                UnnestOptions::new().with_preserve_nulls(false),
            )?
            .project(columns.into_iter().chain(place))?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan.build()?, Some(alias)))))
    }
}
