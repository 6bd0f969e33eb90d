//! Lowers the option that gives a table only the net changes of each checkpoint.

use datafusion::error::Result;
use rainstorm_binder::stream::Derived;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::options::SINK_CHANGES;
use rainstorm_core::graph::{ChangelogMode, NetChangesSpec, OperatorSpec};

use super::upsert::is_in_key_order;
use crate::lower::Lowering;
use crate::lower::flow::FlowId;
use crate::lower::relation::Relation;

impl Lowering<'_> {
    /// Sums the changes of a query between barriers, if its table wants that. `key` is the key of the
    /// table or of its messages, and may be empty.
    pub(super) fn net_changes(
        &mut self,
        nodes: Vec<FlowId>,
        query: &Derived<'_>,
        table: &TableDefinition,
        key: &[usize],
    ) -> Result<Vec<FlowId>> {
        let is_sink = table.is_sink_output();
        let is_wanted = match table.options.get(SINK_CHANGES.key) {
            Some(changes) => changes.trim().eq_ignore_ascii_case("net"),
            None => {
                is_sink
                    || table
                        .implementation()
                        .is_some_and(|connector| connector.delivery().notifies())
            }
        };
        // A sink reads the net changes of each tick, but all retractions before the insertions.
        let is_net = is_sink && (key.is_empty() || is_in_key_order(query, key));
        let has_key = !key.is_empty() || !query.properties.upsert_keys.is_empty();
        if !is_wanted
            || (is_net && !has_key)
            || query.properties.changes == ChangelogMode::AppendOnly
        {
            return Ok(nodes);
        }
        let columns = query.plan.schema().fields().len();
        let derived = || {
            query.properties.upsert_keys.first().cloned().unwrap_or_else(|| (0..columns).collect())
        };
        let keys = if key.is_empty() { derived() } else { key.to_vec() };
        let first = Relation::of_node(nodes[0], columns);
        let spec = OperatorSpec::NetChanges(NetChangesSpec { keys: keys.clone(), is_net });
        Ok(self
            .append_by_keys(Relation { nodes, ..first }, &keys, spec, &[], ChangelogMode::Retract)?
            .nodes)
    }
}
