//! Materializes values that a row must get only once: volatile results and its position in arrival
//! order.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, ident};
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::Derived;
use rainstorm_core::graph::{ChangelogMode, MaterializeSpec, OperatorSpec};
use rainstorm_core::time::Zone;
use rainstorm_core::traverse::Traverse as _;

use crate::lower::Lowering;
use crate::lower::relation::{Relation, field_of};

impl Lowering<'_> {
    /// Appends materialized values to rows. Also returns the index of the column with the arrival
    /// order.
    pub(in crate::lower) fn materialize(
        &mut self,
        input: Relation,
        keys: &[usize],
        values: Vec<Arc<dyn PhysicalExpr>>,
        changes: ChangelogMode,
    ) -> Result<(Relation, usize)> {
        let schema = input.schema(&self.flow)?;
        let added = values
            .iter()
            .enumerate()
            .map(|(place, value)| field_of(&name_of(place), value, schema));
        let mut added = added.collect::<Result<Vec<_>>>()?;
        let arrival = schema.fields().len() + added.len();
        added.push(Arc::new(Field::new("arrival", DataType::Int64, false)));
        let spec = OperatorSpec::Materialize(MaterializeSpec {
            keys: keys.to_vec(),
            values,
            input: changes,
        });
        let mut output = self.append_by_keys(input, keys, spec, &added, changes)?;
        output.columns.pop();
        Ok((output, arrival))
    }

    /// Lowers the input of some expressions. If it is updating, their volatile calls are
    /// materialized as extra columns. Also returns an empty plan with the resulting schema.
    pub(in crate::lower) fn input_of(
        &mut self,
        exprs: &mut [Expr],
        below: &Derived<'_>,
    ) -> Result<(Relation, Arc<LogicalPlan>)> {
        let (mut input, mut schema) = self.with_python_calls(exprs, below)?;
        if exprs.iter().any(Expr::is_volatile) {
            // CURRENT_WATERMARK must not see the local time of a window below.
            if input.pending.is_some_and(|it| it.zone.is_some_and(|zone| zone != Zone::UTC)) {
                input = input.assign_windows(&mut self.flow)?;
            }
            for node in &mut input.nodes {
                *node = self.flow.with_watermark_in(Zone::UTC, *node);
            }
        }
        if below.properties.changes == ChangelogMode::Retract && exprs.iter().any(Expr::is_volatile)
        {
            input = input.compact(&mut self.flow, &[])?.0;
            let values = take_volatile(exprs, &schema)?
                .into_iter()
                .map(|part| input.expr(&self.flow, &part, &schema));
            let values = values.collect::<Result<Vec<_>>>()?;
            let columns = input.schema(&self.flow)?.fields().len();
            let keys = keys_of_rows(&input, below, columns);
            let (output, arrival) =
                self.materialize(input, &keys, values, ChangelogMode::Retract)?;
            let added = output.schema(&self.flow)?.fields()[columns..arrival].iter().enumerate();
            let added =
                added.map(|(at, it)| it.as_ref().clone().with_name(logical_name(at, &schema)));
            let added = Schema::new(added.collect::<Vec<_>>());
            (input, schema) = (output, Arc::new(schema.join(&DFSchema::try_from(added)?)?));
        }
        Ok((
            input,
            Arc::new(LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema })),
        ))
    }
}

/// Returns the columns by which the changes of one row keep their order. The input has this many.
pub(super) fn keys_of_rows(input: &Relation, below: &Derived<'_>, columns: usize) -> Vec<usize> {
    match below.properties.upsert_keys.first() {
        Some(key) => key.iter().filter_map(|column| input.node_column(*column)).collect(),
        None => (0..columns).collect(),
    }
}

fn name_of(place: usize) -> String {
    format!("kept value {}", place + 1)
}

/// Logical expressions find their columns by name, so this one must differ from those of the input.
fn logical_name(place: usize, input: &DFSchema) -> String {
    internal_name(name_of(place), &[input])
}

/// Replaces volatile calls with columns, and returns the calls.
fn take_volatile(exprs: &mut [Expr], input: &DFSchema) -> Result<Vec<Expr>> {
    let mut calls = Vec::new();
    for expr in exprs {
        let replaced = std::mem::take(expr).transform_down(|part| {
            if !part.is_volatile_node() {
                return Ok(Transformed::no(part));
            }
            let place = calls.iter().position(|known| *known == part).unwrap_or(calls.len());
            calls.extend((place == calls.len()).then_some(part));
            Ok(Transformed::yes(ident(logical_name(place, input))))
        });
        *expr = replaced?.data;
    }
    Ok(calls)
}
