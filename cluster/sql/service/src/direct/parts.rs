//! Prepares a query for the batch engine: indexes answer its parts, and a small one gets one partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_core::{Error, Result};
use rainstorm_planner::indexed::{Arguments, Node, indexed_parts, scanned_rows, with_rows};
use rainstorm_relation::Snapshot;
use rainstorm_runtime::batch_query::at_time;
use rainstorm_timeline::{Definition, Timeline};

use super::{Executor, Limits};
use crate::own_thread::on_own_thread;
use crate::results::Results;

/// What indexes have found for the queries of a statement.
#[derive(Debug, Default)]
pub(crate) struct IndexedRows {
    /// The result of its query, if the batch engine has nothing left to compute.
    pub(crate) result: Option<RecordBatch>,
    /// A line of EXPLAIN ANALYZE for each part.
    pub(crate) lines: Vec<String>,
    memory: Vec<Reservation>,
}

impl IndexedRows {
    /// Replaces the parts of a query that indexes answer with their rows. `is_shown` says that a client gets the
    /// query's rows.
    pub(crate) async fn answer(
        &mut self,
        query: &mut Arc<BatchQuery>,
        is_shown: bool,
        timeline: &Arc<Timeline>,
        snapshots: &BTreeMap<String, Snapshot>,
        context: &ConnectorContext,
        results: &Results,
    ) -> Result<()> {
        let parts = indexed_parts(query, is_shown);
        if parts.is_empty() {
            return Ok(());
        }
        let now = context.clock.now_ms();
        let (timeline, snapshots, context) =
            (Arc::clone(timeline), snapshots.clone(), context.clone());
        let answer = async move {
            let arguments = Arguments::at(now);
            let mut executor = Executor::new(&timeline, &context, &arguments, Limits::OFFLOADED);
            executor.snapshots = snapshots;
            let (mut answers, mut lines, mut next) = (BTreeMap::new(), Vec::new(), 0);
            for part in &parts {
                let rows_left = executor.rows_left;
                if part.positions.start >= next
                    && let Ok(rows) = executor.run(&part.node).await
                {
                    next = part.positions.end;
                    answers.insert(part.positions.start, rows);
                    lines.push(analyzed(&part.node, rows_left - executor.rows_left));
                }
            }
            Ok((answers, lines))
        };
        // No budget counts the rows while they are read, and they may turn out to be too many.
        let (mut answers, lines) = results.begin(on_own_thread(Box::pin(answer))).await?;
        let bytes = answers.values().map(row_bytes).sum();
        let memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Index", bytes);
        if let Ok(memory) = memory
            && !answers.is_empty()
            && let Ok(answered) = with_rows(query, &answers)
        {
            *query = Arc::new(at_time(&answered, now).map_err(Error::of_query)?);
            self.memory.push(memory);
            self.lines.extend(lines);
            self.result = answers.remove(&0).filter(|_| is_shown);
        }
        Ok(())
    }
}

/// Describes a part that has read this many rows.
fn analyzed(node: &Node, rows: usize) -> String {
    let described = |(relation, index, _): (&Definition, &[usize], _)| {
        let columns: Vec<_> =
            index.iter().map(|column| relation.schema.field(*column).name().as_str()).collect();
        format!("{} ({})", relation.name, columns.join(", "))
    };
    let indexes: Vec<_> = node.index_uses().into_iter().map(described).collect();
    let how = if indexes.is_empty() {
        "Scan in the order of the key".to_owned()
    } else {
        format!("Indexes of {}", indexes.join(", "))
    };
    format!("{how} -- {rows} rows read")
}

/// Gives a query one partition if all its inputs together have at most one batch. `rows_of` returns the
/// rows of the relation with a URL.
pub(crate) fn in_one_partition_if_small(
    query: &mut Arc<BatchQuery>,
    rows_of: impl Fn(&str) -> Option<u64>,
) {
    let is_small = |rows| rows <= TARGET_BATCH_ROWS as u64;
    if query.parallelism > 1 && scanned_rows(query, rows_of).is_some_and(is_small) {
        Arc::make_mut(query).parallelism = 1;
    }
}
