//! Lowers the output of a query to a table's sink or to the client.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::inspect::{check_sink, describe};
use rainstorm_binder::stream::{Derived, Properties, Results, waits_above_deduplication};
use rainstorm_binder::walk::any_node;
use rainstorm_catalog::{TableDefinition, lines_sink_of, sink_of, stored_sink_of};
use rainstorm_core::OperatorId;
use rainstorm_core::connector::{SINK_PARALLELISM, SinkMode, named};
use rainstorm_core::graph::{
    BatchQuery, ChangelogMode, LimitSpec, OperatorSpec, OverwriteClause, SinkSpec, SinkTarget,
    SourceSpec,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};

use crate::lower::Lowering;
use crate::lower::flow::{Distribution, FlowId, FlowKind, FlowNode, Port, schema_of};
use crate::lower::node::upsert::is_in_key_order;
use crate::lower::relation::Relation;

impl Lowering<'_> {
    /// Lowers an INSERT. The plan's columns are the table's physical columns.
    ///
    /// # Errors
    /// If the query is not supported, or the table does not accept its changes.
    pub(crate) fn insert(
        &mut self,
        plan: &LogicalPlan,
        table: &TableDefinition,
        overwrite: Option<&OverwriteClause>,
        (results, first_rows): (Results, Option<LimitSpec>),
    ) -> Result<()> {
        let mode = self.sink_mode(table, overwrite.is_some())?;
        self.view_rows = table.output_of().map(|_| below_projections(plan).clone());
        let (input, derived) = self.root(plan, results, first_rows)?;
        let changelog = derived.properties.changes;
        if first_rows.is_some() && changelog == ChangelogMode::Retract {
            return self
                .unsupported("LIMIT over an unbounded updating input", "use a bounded source");
        }
        self.check_mode(table, mode, changelog)?;
        let nodes = self.laid_out(&input, plan.schema())?;
        if table.output_of().is_some() {
            return self.view_output(nodes, &derived, table);
        }
        let mut spec = SinkSpec {
            changelog,
            upsert_key: upsert_key(&derived.properties),
            ..sink_of(table, overwrite)
        };
        let (nodes, distribution) = self.in_order(nodes, &derived, (table, mode), &mut spec)?;
        let parallelism = Relation { nodes: nodes.clone(), ..input }.parallelism(&self.flow);
        let port = Port { from: nodes, distribution };
        let (port, parallelism) = self.writers_of(table, port, parallelism)?;
        match table.lines() {
            Some(_) => self.add_changelog(table, overwrite, spec.upsert_key, port, parallelism)?,
            None => self.add_sink(spec, port, parallelism),
        }
        Ok(())
    }

    /// Sends all changes of one key to one writer, in their order, and in the form that the table
    /// takes. Sets the upsert key of `spec` if the table's key is that of the changes.
    fn in_order(
        &mut self,
        mut nodes: Vec<FlowId>,
        query: &Derived<'_>,
        (table, mode): (&TableDefinition, SinkMode),
        spec: &mut SinkSpec,
    ) -> Result<(Vec<FlowId>, Distribution)> {
        let key = table.connector_options().primary_key;
        let retracts = spec.changelog == ChangelogMode::Retract;
        // The readers of such a table apply its changes in their order.
        let is_replayed = mode == SinkMode::Upsert || table.emits_changes();
        let message_key = message_key(table);
        if key.is_empty() {
            nodes = self.net_changes(nodes, query, table, &message_key)?;
        }
        let mut parallelisms = nodes.iter().map(|node| self.flow.node(*node).parallelism);
        let first = parallelisms.next();
        let is_redistributed = table.options.contains_key(SINK_PARALLELISM.key)
            || (is_replayed && parallelisms.any(|other| Some(other) != first));
        if key.is_empty() && !message_key.is_empty() && (retracts || is_redistributed) {
            return Ok((nodes, Distribution::Keys(message_key)));
        }
        if key.is_empty() && retracts && is_redistributed {
            // With round robin, a retraction could overtake its row.
            let row = || (0..query.plan.schema().fields().len()).collect();
            let key = spec.upsert_key.clone().filter(|key| !key.is_empty()).unwrap_or_else(row);
            return Ok((nodes, Distribution::Keys(key)));
        }
        let is_ordered = is_redistributed
            && table.implementation().is_some_and(|connector| connector.delivery().notifies());
        if key.is_empty() || !(retracts || is_replayed || is_ordered || table.has_upserts()) {
            return Ok((nodes, Distribution::Forward));
        }
        if retracts && (table.has_upserts() || (is_replayed && !is_in_key_order(query, &key))) {
            nodes = self.latest_of_keys(nodes, &key, query.plan.schema())?;
            spec.upsert_key = Some(key.clone());
        }
        nodes = self.net_changes(nodes, query, table, &key)?;
        if retracts && mode == SinkMode::Upsert {
            nodes = self.upserts(&nodes, &key);
        }
        if is_replayed {
            spec.upsert_key = Some(key.clone());
        }
        // Several primary keys may share a message key.
        let is_coarser = !message_key.is_empty() && message_key.iter().all(|it| key.contains(it));
        Ok((nodes, Distribution::Keys(if is_coarser { message_key } else { key })))
    }

    /// Lowers an INSERT whose query runs in batch mode. The query's columns are the table's
    /// physical columns.
    ///
    /// # Errors
    /// If the table cannot be written.
    pub(crate) fn insert_batch(
        &mut self,
        query: &Arc<BatchQuery>,
        table: &TableDefinition,
        overwrite: Option<&OverwriteClause>,
    ) -> Result<()> {
        self.sink_mode(table, overwrite.is_some())?;
        let schema = Arc::clone(query.plan.schema().inner());
        let source = self.flow.add(FlowNode {
            kind: FlowKind::Source(Box::new(SourceSpec {
                id: OperatorId(0),
                table: "query".to_owned(),
                connector: "batch".to_owned(),
                options: BTreeMap::new(),
                table_schema: Arc::clone(&schema),
                schema: Arc::clone(&schema),
                filters: Vec::new(),
                limit: None,
                prepare: Vec::new(),
                watermark: None,
                query: Some(Arc::clone(query)),
            })),
            ports: Vec::new(),
            schema,
            changelog: ChangelogMode::AppendOnly,
            parallelism: 1,
            partitioned: None,
        });
        self.restarts = true;
        if table.output_of().is_some() {
            return self.add_view_sink(vec![source], table, ChangelogMode::AppendOnly, false);
        }
        let port = Port { from: vec![source], distribution: Distribution::Forward };
        let (port, parallelism) = self.writers_of(table, port, 1)?;
        match table.lines() {
            Some(_) => self.add_changelog(table, overwrite, None, port, parallelism)?,
            None => self.add_sink(sink_of(table, overwrite), port, parallelism),
        }
        Ok(())
    }

    /// Returns the changelog mode that a table's sink accepts.
    fn sink_mode(&self, table: &TableDefinition, overwrite: bool) -> Result<SinkMode> {
        let Some(mode) = takes(table)? else {
            let message = format!(
                "table '{}' cannot be written: connector '{}' is read-only",
                table.name, table.connector
            );
            return Err(fail(SqlError::at(SqlErrorCode::InvalidStatement, self.span, message)));
        };
        if overwrite
            && !table.implementation().is_some_and(|connector| connector.writing().can_overwrite())
        {
            return self.unsupported(
                format!("INSERT OVERWRITE into a table with connector '{}'", table.connector),
                "use INSERT INTO",
            );
        }
        check_sink(&stored_sink_of(table), self.span)?;
        Ok(mode)
    }

    fn check_mode(
        &self,
        table: &TableDefinition,
        mode: SinkMode,
        changelog: ChangelogMode,
    ) -> Result<()> {
        if changelog == ChangelogMode::AppendOnly || mode == SinkMode::Changelog {
            return Ok(());
        }
        if mode == SinkMode::Upsert && !table.primary_key.is_empty() {
            return Ok(());
        }
        let message = format!(
            "the query updates rows, but table '{}' with connector '{}' accepts {}",
            table.name,
            table.connector,
            if mode == SinkMode::Upsert {
                "updates by PRIMARY KEY only"
            } else {
                "insertions only"
            },
        );
        let writes_changelogs = named(&table.connector).is_some_and(|it| {
            it.declaration().options().iter().any(|it| it.matches("changelog.column"))
        });
        let has_documents =
            table.implementation().is_some_and(|connector| connector.document_store().is_some());
        let help = match mode {
            _ if (has_documents || table.table_catalog().is_some()) && table.is_sink_output() => {
                "name the columns that identify a row: CREATE SINK … FROM … PRIMARY KEY (column, …)"
            }
            SinkMode::Upsert => "declare a PRIMARY KEY … NOT ENFORCED",
            _ if writes_changelogs => {
                "aggregate per window, or write a changelog with 'changelog.column' = 'op'"
            }
            _ => "aggregate per window, or write to a table that is updated by its PRIMARY KEY",
        };
        Err(fail(unsupported(self.span, message).with_help(help)))
    }

    /// Lowers a SELECT, whose rows go to the client. `first_rows` limits an append-only result.
    /// Returns the changelog mode and the upsert key.
    ///
    /// # Errors
    /// If the query is not supported.
    pub(crate) fn select(
        &mut self,
        plan: &LogicalPlan,
        (results, first_rows): (Results, Option<LimitSpec>),
    ) -> Result<(ChangelogMode, Option<Vec<usize>>)> {
        self.is_temporary = true;
        let (input, derived) = self.root(plan, results, first_rows)?;
        let changelog = derived.properties.changes;
        let nodes = self.laid_out(&input, plan.schema())?;
        let upsert_key = upsert_key(&derived.properties);
        let spec = SinkSpec {
            id: OperatorId(0),
            table: "client".to_owned(),
            target: SinkTarget::Client,
            schema: Arc::clone(plan.schema().inner()),
            changelog,
            upsert_key: upsert_key.clone(),
        };
        self.add_sink(spec, Port { from: nodes, distribution: Distribution::Single }, 1);
        Ok((changelog, upsert_key))
    }

    /// Converts changes to changelog lines. Without a key, no change can be marked as an update.
    fn add_changelog(
        &mut self,
        table: &TableDefinition,
        overwrite: Option<&OverwriteClause>,
        key: Option<Vec<usize>>,
        port: Port,
        parallelism: usize,
    ) -> Result<()> {
        let sink = lines_sink_of(table, overwrite);
        let row = self.flow.schema(port.from[0]).fields();
        let key = key.unwrap_or_else(|| (0..row.len()).collect());
        let schema = schema_of([&sink.schema.fields()[..1], &row[..]].concat());
        let encode = self.flow.add(FlowNode {
            kind: FlowKind::Operator(OperatorSpec::ChangelogEncode(key)),
            ports: vec![port],
            schema,
            changelog: ChangelogMode::AppendOnly,
            parallelism,
            partitioned: None,
        });
        let from = vec![if table.has_upserts() { self.without_replaced(encode)? } else { encode }];
        self.add_sink(sink, Port { from, distribution: Distribution::Forward }, parallelism);
        Ok(())
    }

    pub(super) fn add_sink(&mut self, spec: SinkSpec, port: Port, parallelism: usize) {
        self.flow.add(FlowNode {
            schema: Arc::clone(&spec.schema),
            changelog: spec.changelog,
            kind: FlowKind::Sink(Box::new(spec)),
            ports: vec![port],
            parallelism,
            partitioned: None,
        });
    }
}

/// Returns the indices of the physical columns in `key.fields`, with which a connector of messages
/// names their key. The messages of one key keep their order only within one writer.
fn message_key(table: &TableDefinition) -> Vec<usize> {
    let names = table.options.get("key.fields").into_iter().flat_map(|list| list.split(';'));
    let index = |name: &str| {
        let exact = table.physical_columns().position(|it| it.name == name);
        exact.or_else(|| table.physical_columns().position(|it| it.name.eq_ignore_ascii_case(name)))
    };
    names.map(str::trim).filter_map(index).collect()
}

/// Returns the changes that a table accepts, or `None` if it is not writable.
fn takes(table: &TableDefinition) -> Result<Option<SinkMode>> {
    Ok(table.lines().map(|_| SinkMode::Changelog).or(describe(table)?.sink))
}

/// Returns the kind of output that an INSERT needs. It is final rows if the table is append-only or
/// the query has a LIMIT.
///
/// # Errors
/// `InvalidOption` if the connector rejects the table's options.
pub(crate) fn results_for(
    table: &TableDefinition,
    first_rows: Option<LimitSpec>,
    plan: &LogicalPlan,
    version: SemanticsVersion,
) -> Result<Results> {
    let is_insert = takes(table)? == Some(SinkMode::Insert);
    let is_final = is_insert || first_rows.is_some();
    if is_final { Ok(Results::Final) } else { results_of(plan, version) }
}

/// Returns the kind of output that a query needs. It is final rows if the plan has a sort or a
/// limit, because those cannot handle retractions. The same holds for a window over a deduplication.
pub(crate) fn results_of(plan: &LogicalPlan, version: SemanticsVersion) -> Result<Results> {
    if version >= SemanticsVersion::V2 && waits_above_deduplication(plan)? {
        return Ok(Results::Final);
    }
    let picks =
        any_node(plan, |node| Ok(matches!(node, LogicalPlan::Sort(_) | LogicalPlan::Limit(_))))?;
    Ok(if picks { Results::Final } else { Results::Changes })
}

/// Returns the key that identifies the row of a change. Append-only output needs none.
fn upsert_key(properties: &Properties) -> Option<Vec<usize>> {
    let retracts = properties.changes == ChangelogMode::Retract;
    properties.upsert_keys.first().filter(|_| retracts).cloned()
}

fn below_projections(plan: &LogicalPlan) -> &LogicalPlan {
    match plan {
        LogicalPlan::Projection(projection) => below_projections(&projection.input),
        LogicalPlan::SubqueryAlias(alias) => below_projections(&alias.input),
        other => other,
    }
}
