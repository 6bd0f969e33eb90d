//! Attaches the labels that name resolution has found to the columns of a result.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::postgres::label::Label;

use crate::steps::Step;

/// Labels the first columns of a schema.
pub fn labelled(schema: &Schema, labels: &[Label]) -> SchemaRef {
    let fields = schema.fields().iter().enumerate().map(|(index, field)| {
        labels.get(index).map_or_else(|| Arc::clone(field), |label| Arc::new(label.attach(field)))
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata().clone()))
}

/// Labels the result of a query.
pub fn label_step(step: &mut Step, labels: &[Label]) {
    match step {
        Step::Batch { query, .. } => label_query(Arc::make_mut(query), labels),
        Step::Job(job) => {
            job.query.iter_mut().for_each(|it| it.schema = labelled(&it.schema, labels));
        }
        _ => {}
    }
}

/// Labels the result of an optimized plan, with a projection that computes nothing.
pub(super) fn label_query(query: &mut BatchQuery, labels: &[Label]) {
    if labels.iter().all(|label| *label == Label::default()) {
        return;
    }
    let (input, own) = (Arc::new(LogicalPlan::clone(&query.plan)), query.plan.schema());
    let qualifiers = own.iter().map(|(qualifier, _)| qualifier.cloned()).collect();
    let columns = own.columns().into_iter().map(Expr::Column).collect();
    let projection =
        DFSchema::from_field_specific_qualified_schema(qualifiers, &labelled(own.inner(), labels))
            .and_then(|schema| Projection::try_new_with_schema(columns, input, Arc::new(schema)));
    // It has the names of a valid schema.
    query.plan =
        LogicalPlan::Projection(projection.expect("the labels change only metadata")).into();
}
