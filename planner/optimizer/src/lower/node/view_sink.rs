//! Lowers the output of a materialized view on the timeline, whose sink takes rows with weights.

use std::sync::Arc;

use datafusion::common::internal_datafusion_err;
use datafusion::error::Result;
use datafusion::logical_expr::{Distinct, LogicalPlan};
use rainstorm_binder::stream::{
    ChangelogNormalize, Derived, Normalization, StateTtl, column_of, node_of,
};
use rainstorm_catalog::{CatalogTable, ROW_ID, TableDefinition, stored_sink_of};
use rainstorm_core::connector::timeline::{Definition, ManagedSink};
use rainstorm_core::graph::{ChangelogMode, SinkSpec, SinkTarget};
use rainstorm_core::semantics::SemanticsVersion;

use super::upsert::is_in_key_order;
use crate::lower::Lowering;
use crate::lower::flow::{Distribution, FlowId, Port};

impl Lowering<'_> {
    /// Writes the rows of a streaming query to the table of a view.
    pub(super) fn view_output(
        &mut self,
        mut nodes: Vec<FlowId>,
        query: &Derived<'_>,
        table: &TableDefinition,
    ) -> Result<()> {
        let key = table.physical_indices(&table.primary_key);
        let changelog = query.properties.changes;
        let expires = self.settings.state_ttl.is_some() || has_ttl_hint(query);
        let is_unique = has_unique_key(query, table, &key);
        // After an expiry, a row replaces the row of its key, so the changes of a key need their order.
        let is_ordered = !expires || is_in_key_order(query, &key);
        let retracts = changelog == ChangelogMode::Retract;
        if retracts && !(is_unique && is_ordered && is_exact(query)) {
            nodes = self.latest_of_keys(nodes, &key, query.plan.schema())?;
        }
        let has_upserts = !key.is_empty() && (expires || !(retracts || is_unique));
        self.add_view_sink(nodes, table, changelog, has_upserts)
    }

    /// Adds the writers of a view. Rows with weights may be written in any order, so each subtask writes its own.
    pub(super) fn add_view_sink(
        &mut self,
        from: Vec<FlowId>,
        table: &TableDefinition,
        changelog: ChangelogMode,
        has_upserts: bool,
    ) -> Result<()> {
        let mut spec = stored_sink_of(table);
        let (Some(relation), Some(name)) = (Definition::of_sink(&spec), table.output_of()) else {
            return Err(internal_datafusion_err!("'{}' is not the table of a view", table.name));
        };
        let relation = Arc::new(Definition { name, ..relation });
        if let SinkTarget::Connector { options, primary_key, .. } = &mut spec.target {
            primary_key.clone_from(&relation.key);
            ManagedSink { relation: Arc::clone(&relation), has_upserts, is_external: false }
                .add_to(options);
        }
        let upsert_key = Some(relation.key.clone()).filter(|key| !key.is_empty());
        let spec = SinkSpec { schema: Arc::clone(&relation.schema), changelog, upsert_key, ..spec };
        let tasks = from.iter().map(|node| self.flow.node(*node).parallelism).max().unwrap_or(1);
        let port = Port { from, distribution: Distribution::Forward };
        let (mut port, mut parallelism) = self.writers_of(table, port, 1)?;
        // The table of a view has the option 'sink.parallelism' = '1', unless its definition sets another.
        if !has_upserts && self.version >= SemanticsVersion::V5 && parallelism == 1 {
            (port.distribution, parallelism) = (Distribution::Forward, tasks);
        }
        self.add_sink(spec, port, parallelism);
        Ok(())
    }
}

/// Returns whether the query has at most one row for each value of the view's key.
fn has_unique_key(query: &Derived<'_>, table: &TableDefinition, key: &[usize]) -> bool {
    let is_covered = |columns: &Vec<usize>| columns.iter().all(|column| key.contains(column));
    query.properties.upsert_keys.iter().any(is_covered)
        || (table.primary_key == [ROW_ID] && is_generated(query.plan, key[0]))
}

/// Returns whether a hidden key is drawn anew for each row, and is not a constant.
fn is_generated(plan: &LogicalPlan, column: usize) -> bool {
    match plan {
        LogicalPlan::Projection(select) => {
            let expr = &select.expr[column];
            column_of(expr, select.input.schema())
                .map_or_else(|| expr.is_volatile(), |column| is_generated(&select.input, column))
        }
        LogicalPlan::SubqueryAlias(alias) => is_generated(&alias.input, column),
        _ => false,
    }
}

/// Returns whether each retraction equals a row of the node, and its derived keys hold. Another
/// system's source of changes may break both, until an operator computes rows from its own state.
pub(super) fn is_exact(node: &Derived<'_>) -> bool {
    if node.properties.changes == ChangelogMode::AppendOnly {
        return true;
    }
    match node.plan {
        LogicalPlan::TableScan(scan) => {
            CatalogTable::definition_of(&scan.source).is_some_and(|table| table.follows_timeline())
        }
        LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(Distinct::All(_)) => true,
        other => {
            node_of::<ChangelogNormalize>(other)
                .is_some_and(|by_key| by_key.purpose != Normalization::Metadata)
                || node.inputs.iter().all(is_exact)
        }
    }
}

fn has_ttl_hint(node: &Derived<'_>) -> bool {
    node_of::<StateTtl>(node.plan).is_some_and(|hint| !hint.ttl.is_zero())
        || node.inputs.iter().any(has_ttl_hint)
}
