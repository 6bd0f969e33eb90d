//! Lowers the conversion of changes to upserts, for a table that has one row per key.

use std::sync::Arc;

use datafusion::common::{DFSchemaRef, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::{LogicalPlan, Operator};
use datafusion::physical_expr::expressions::{Column, binary, lit};
use rainstorm_binder::stream::{
    ChangelogNormalize, Derived, StateTtl, TopN, Watermark, column_of, node_of,
};
use rainstorm_core::RowKind;
use rainstorm_core::graph::ChangelogMode::Retract;
use rainstorm_core::graph::{DropUpdateBeforeSpec, Emit, OperatorSpec, Ranking, SortKey, TopNSpec};

use crate::lower::Lowering;
use crate::lower::flow::FlowId;
use crate::lower::relation::Relation;

impl Lowering<'_> {
    /// Emits the most recent live row of each key. If that row is retracted, the previous one
    /// returns. Changes of one key can arrive over different paths, even if the query has one row
    /// per key.
    pub(in crate::lower) fn latest_of_keys(
        &mut self,
        nodes: Vec<FlowId>,
        keys: &[usize],
        schema: &DFSchemaRef,
    ) -> Result<Vec<FlowId>> {
        let first = Relation::of_node(nodes[0], schema.fields().len());
        let (input, arrival) =
            self.materialize(Relation { nodes, ..first }, keys, Vec::new(), Retract)?;
        let spec = TopNSpec {
            keys: keys.to_vec(),
            order_by: vec![SortKey { column: arrival, descending: true, nulls_first: false }],
            ranking: Ranking::RowNumber,
            offset: 0,
            last: 1,
            numbered: false,
            input: Retract,
            emit: Emit::Changes,
            window: None,
            expects_one: true,
            ttl: None,
        };
        let latest = self.append_by_keys(input, keys, OperatorSpec::TopN(spec), &[], Retract)?;
        self.laid_out(&latest, schema)
    }

    /// Turns changes into upserts. This precedes any exchange, which may separate the two rows of
    /// an update.
    pub(in crate::lower) fn upserts(&mut self, nodes: &[FlowId], keys: &[usize]) -> Vec<FlowId> {
        let upserts = |node: &FlowId| {
            let spec = OperatorSpec::DropUpdateBefore(DropUpdateBeforeSpec { keys: keys.to_vec() });
            self.flow.chain(*node, spec, Arc::clone(self.flow.schema(*node)), Some)
        };
        nodes.iter().map(upserts).collect()
    }

    /// Drops the `-U` lines, which an upsert table does not need.
    pub(in crate::lower) fn without_replaced(&mut self, lines: FlowId) -> Result<FlowId> {
        let schema = Arc::clone(self.flow.schema(lines));
        let kind = Arc::new(Column::new(schema.field(0).name(), 0));
        let replaced = lit(ScalarValue::new_utf8view(RowKind::UpdateBefore.symbol()));
        let filter = OperatorSpec::Filter(binary(kind, Operator::NotEq, replaced, &schema)?);
        Ok(self.flow.chain(lines, filter, schema, Some))
    }
}

/// Returns whether a node has at most one row for each value of `key`, and emits the changes of
/// that value in order. A unique key is not enough: behind a join, the new row of an update can
/// overtake the retraction of the old one.
pub(super) fn is_in_key_order(node: &Derived<'_>, key: &[usize]) -> bool {
    let is_covered = |columns: &Vec<usize>| columns.iter().all(|column| key.contains(column));
    let is_unique = node.properties.upsert_keys.iter().any(is_covered);
    match (node.plan, node.inputs.as_slice()) {
        (LogicalPlan::TableScan(_) | LogicalPlan::Aggregate(_), _) => is_unique,
        (LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_), [input]) => {
            is_in_key_order(input, key)
        }
        (LogicalPlan::Projection(select), [input]) => {
            let origin = |column: &usize| column_of(&select.expr[*column], select.input.schema());
            is_in_key_order(input, &key.iter().filter_map(origin).collect::<Vec<_>>())
        }
        (plan, [input]) => {
            if let Some(top) = node_of::<TopN>(plan) {
                let keys = top.keys.iter().map(|it| column_of(it, top.input.schema()));
                let is_local = keys.collect::<Option<Vec<_>>>().as_ref().is_some_and(is_covered);
                return is_local && is_unique && top.ranking == Ranking::RowNumber && top.last == 1;
            }
            let passes =
                node_of::<Watermark>(plan).is_some() || node_of::<StateTtl>(plan).is_some();
            (passes && is_in_key_order(input, key))
                || (is_unique && node_of::<ChangelogNormalize>(plan).is_some())
        }
        _ => false,
    }
}
