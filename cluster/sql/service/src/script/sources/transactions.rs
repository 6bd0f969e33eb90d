//! Keeps the transactions of one commit apart, so that a history has each at a timestamp of its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_relation::Part;
use rainstorm_timeline::{MirrorWrite, Timeline, with_uncommitted};

use super::changes::TableEvent;
use super::generation::Generation;
use super::status::{Key, Progress};

/// The most transactions and rows after which a commit takes another one. Each transaction is resolved
/// against the rows of all earlier ones.
const TRANSACTIONS_MAX: usize = 500;
const ROWS_MAX: usize = 5000;

type Events = BTreeMap<Key, Vec<TableEvent>>;

/// The events of whole transactions that are not committed yet.
#[derive(Default)]
pub(super) struct Transactions {
    /// The events of each timestamp that has ended, oldest first.
    steps: Vec<Events>,
    rows: usize,
    /// The later events, which share the last timestamp.
    pub(super) last: Events,
}

impl Transactions {
    /// Gives the last events a timestamp of their own. Returns whether the commit may take more.
    pub(super) fn end_step(&mut self) -> bool {
        for event in self.last.values().flatten() {
            self.rows += match event {
                TableEvent::Changes(changes) => changes.rows.num_rows(),
                TableEvent::Truncation(_) => ROWS_MAX,
            };
        }
        self.steps.push(std::mem::take(&mut self.last));
        self.steps.len() < TRANSACTIONS_MAX && self.rows < ROWS_MAX
    }

    /// Returns the writes of each timestamp, if any has ended. Only the events of tables that are being copied
    /// are then left in `last`.
    pub(super) async fn take_steps(
        &mut self,
        generations: &mut BTreeMap<Key, Generation>,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<Vec<Vec<MirrorWrite>>> {
        if self.steps.is_empty() {
            return Ok(Vec::new());
        }
        let Self { steps, last, .. } = std::mem::take(self);
        let (mut written, mut uncommitted) = (Vec::new(), BTreeMap::<Key, Vec<Part>>::new());
        for step in steps.into_iter().chain([last]) {
            let mut writes = Vec::new();
            for (key, events) in step {
                match generations.get_mut(&key) {
                    Some(table) if matches!(table.progress(), Progress::Consistent) => {
                        let earlier = uncommitted.entry(key).or_default();
                        writes.push(write_of(table, &events, earlier, timeline, context).await?);
                    }
                    _ => self.last.entry(key).or_default().extend(events),
                }
            }
            written.extend((!writes.is_empty()).then_some(writes));
        }
        Ok(written)
    }
}

/// Applies events to a consistent table that also has `earlier` changes, and adds the result to those.
pub(super) async fn write_of(
    table: &mut Generation,
    events: &[TableEvent],
    earlier: &mut Vec<Part>,
    timeline: &Arc<Timeline>,
    context: &ConnectorContext,
) -> Result<MirrorWrite> {
    let mut rows = timeline.mirrored_rows(&table.relation).await?;
    if !earlier.is_empty() {
        rows = with_uncommitted(rows, earlier.clone());
    }
    let resolved = table.resolve(timeline, &rows, events, context).await?;
    let parts = table.accept(resolved);
    *earlier = Part::coalesce([&earlier[..], &parts].concat());
    let relation = Arc::clone(&table.relation);
    Ok(MirrorWrite { relation, parts, state: None, ends: table.is_stopped() })
}
