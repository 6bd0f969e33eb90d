//! Lowers the conversion of changes to upserts, for a table that has one row per key.

use std::sync::Arc;

use datafusion::common::{DFSchemaRef, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{Column, binary, lit};
use rainstorm_engine::RowKind;
use rainstorm_engine::graph::ChangelogMode::Retract;
use rainstorm_engine::graph::{Emit, OperatorSpec, Ranking, SortKey, TopNSpec};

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

    /// Drops the `-U` lines, which an upsert table does not need.
    pub(in crate::lower) fn without_replaced(&mut self, lines: FlowId) -> Result<FlowId> {
        let schema = Arc::clone(self.flow.schema(lines));
        let kind = Arc::new(Column::new(schema.field(0).name(), 0));
        let replaced = lit(ScalarValue::new_utf8view(RowKind::UpdateBefore.symbol()));
        let filter = OperatorSpec::Filter(binary(kind, Operator::NotEq, replaced, &schema)?);
        Ok(self.flow.chain(lines, filter, schema, Some))
    }
}
