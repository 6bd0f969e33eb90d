//! Shared lowering for operators that partition and order their input, and append columns to it.

use arrow::datatypes::FieldRef;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, SortExpr};
use rainstorm_binder::stream::{Derived, is_arrival};
use rainstorm_core::graph::{ChangelogMode, OperatorSpec, SortKey};
use rainstorm_core::time::Zone;

use crate::lower::Lowering;
use crate::lower::flow::{Distribution, FlowKind, FlowNode, Port, schema_of};
use crate::lower::relation::{Relation, Slot};

/// An input with columns for its partition keys and sort keys.
pub(in crate::lower) struct Ordered {
    pub(in crate::lower) input: Relation,
    pub(in crate::lower) keys: Vec<usize>,
    pub(in crate::lower) order_by: Vec<SortKey>,
}

impl Lowering<'_> {
    pub(in crate::lower) fn ordered(
        &mut self,
        below: &Derived<'_>,
        keys: &[Expr],
        order_by: &[SortExpr],
    ) -> Result<Ordered> {
        let input = self.lower(below)?.assign_windows(&mut self.flow)?;
        let schema = below.plan.schema();
        let columns = keys.iter().chain(order_by.iter().map(|sort| &sort.expr));
        let columns = columns
            .map(|expr| self.ordering_column(&input, schema, expr))
            .collect::<Result<Vec<_>>>()?;
        let (mut input, mut places) = input.compact(&mut self.flow, &columns)?;
        if let Some(place) =
            order_by.iter().position(|sort| is_arrival(&sort.expr, schema, &below.properties))
        {
            // Many rows have one processing time.
            (input, places[keys.len() + place]) = self.materialize(
                input,
                &places[..keys.len()],
                Vec::new(),
                below.properties.changes,
            )?;
        }
        let (keys, ordered) = places.split_at(keys.len());
        let order_by = order_by.iter().zip(ordered).map(|(sort, column)| SortKey {
            column: *column,
            descending: !sort.asc,
            nulls_first: sort.nulls_first,
        });
        Ok(Ordered { input, keys: keys.to_vec(), order_by: order_by.collect() })
    }

    /// Adds an operator that appends columns to partitioned and ordered input.
    pub(in crate::lower) fn append_by_keys(
        &mut self,
        input: Relation,
        keys: &[usize],
        spec: OperatorSpec,
        added: &[FieldRef],
        changelog: ChangelogMode,
    ) -> Result<Relation> {
        self.append_in(Zone::UTC, input, keys, spec, added, changelog)
    }

    /// Like [`append_by_keys`](Self::append_by_keys), for an operator that compares the watermark
    /// with local times of `zone`.
    pub(in crate::lower) fn append_in(
        &mut self,
        zone: Zone,
        input: Relation,
        keys: &[usize],
        spec: OperatorSpec,
        added: &[FieldRef],
        changelog: ChangelogMode,
    ) -> Result<Relation> {
        let fields = [&input.schema(&self.flow)?.fields()[..], added].concat();
        let mut columns = input.columns;
        columns.extend((fields.len() - added.len()..fields.len()).map(Slot::Node));
        let partitioned = (!keys.is_empty()).then(|| keys.to_vec());
        let distribution = partitioned.clone().map_or(Distribution::Single, Distribution::Keys);
        let node = self.flow.add_in(
            zone,
            FlowNode {
                kind: FlowKind::Operator(spec),
                ports: vec![Port { from: input.nodes, distribution }],
                schema: schema_of(fields),
                changelog,
                parallelism: self.tasks_for(keys),
                partitioned,
            },
        );
        Ok(Relation { nodes: vec![node], columns, pending: None })
    }
}
