//! SUBSCRIBE while the timeline is off. It polls the view's files, which hold upserts, so it keeps a
//! copy of the rows to learn what each upsert replaces.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use rainstorm_engine::batch::Batch;
use rainstorm_engine::connector::filesystem::feed::Feed;
use rainstorm_engine::connector::filesystem::managed::Part;
use rainstorm_engine::connector::{ConnectorContext, TableOptions};
use rainstorm_engine::memory::{MemoryBudget, NO_JOB_LIMIT};
use rainstorm_engine::{Error, Result, RowKind};
use rainstorm_timeline::{Definition, Opener};

use crate::events::Stop;
use crate::session::catalog::SharedCatalog;
use crate::subscription::Subscriber;
use crate::subscription::net::MEMORY_HOLDER;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The memory of a row in the copy, beyond its bytes.
const ENTRY_BYTES: usize = 96;

/// Returns the number of the last checkpoint that has written to the files of a view.
pub(crate) async fn last_checkpoint(
    files: &TableOptions,
    context: &ConnectorContext,
) -> Result<u64> {
    Ok(Feed::new(files, context)?.advance().await?.unwrap_or_default())
}

/// Sends changes until it fails or is dropped, or the view moves to the timeline.
pub(crate) async fn poll(
    subscriber: &Subscriber,
    catalog: &SharedCatalog,
    timeline: &Opener,
) -> Result<(), Stop> {
    let Subscriber { subscription, relation, context, .. } = subscriber;
    let (mut feed, mut copy) = (Feed::new(&subscription.files, context)?, CurrentRows::default());
    let memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT));
    subscriber.announce().await?;
    loop {
        subscriber.check_served(catalog).await?;
        if timeline.if_open().is_some_and(|timeline| timeline.is_view(relation.url())) {
            return Err(subscriber.ended("the cluster has been upgraded"));
        }
        let checkpoint = feed.advance().await?.ok_or_else(|| subscriber.lagged())?;
        let (mut parts, mut bytes) = (Vec::new(), 0);
        while let Some(lines) = feed.read().await? {
            if relation.key.is_empty() {
                subscriber.send_changes(checkpoint, vec![Part::Rows(Batch::insert(lines))]).await?;
                continue;
            }
            let changes = copy.apply(&lines, relation);
            let (rows, weights) = changes.map_err(|it| Error::compute("follow a view", it))?;
            let changes = Batch::changes(rows, weights.into())?;
            bytes += changes.memory_bytes();
            memory.resize(MEMORY_HOLDER, memory.held_bytes(), copy.bytes + bytes)?;
            parts.push(Part::Rows(changes));
        }
        subscriber.send_changes(checkpoint, parts).await?;
        context.clock.sleep(POLL_INTERVAL).await;
    }
}

/// The rows of a view by their keys, both in Arrow's row format.
#[derive(Default)]
struct CurrentRows {
    rows: HashMap<Box<[u8]>, Box<[u8]>>,
    bytes: usize,
}

impl CurrentRows {
    /// Applies lines, whose first column is the row kind. Returns the changed rows with their weights.
    fn apply(
        &mut self,
        lines: &RecordBatch,
        view: &Definition,
    ) -> Result<(RecordBatch, Vec<i8>), ArrowError> {
        let (kinds, columns) = (lines.column(0).as_string_view(), &lines.columns()[1..]);
        let key: Vec<_> = view.key.iter().map(|column| Arc::clone(&columns[*column])).collect();
        let [of_keys, of_rows] = [&key[..], columns].map(|columns| {
            RowConverter::new(
                columns.iter().map(|it| SortField::new(it.data_type().clone())).collect(),
            )
        });
        let (keys, of_rows) = (of_keys?.convert_columns(&key)?, of_rows?);
        let (rows, mut changes) = (of_rows.convert_columns(columns)?, Vec::new());
        for ((key, row), kind) in keys.iter().zip(&rows).zip(kinds) {
            if let Some(old) = self.rows.remove(key.data()) {
                self.bytes -= key.data().len() + old.len() + ENTRY_BYTES;
                changes.push((old, -1));
            }
            if kind != Some(RowKind::Delete.symbol()) {
                self.bytes += key.data().len() + row.data().len() + ENTRY_BYTES;
                self.rows.insert(key.data().into(), row.data().into());
                changes.push((row.data().into(), 1));
            }
        }
        let parser = of_rows.parser();
        let columns = of_rows.convert_rows(changes.iter().map(|(row, _)| parser.parse(row)))?;
        let weights = changes.iter().map(|(_, weight)| *weight).collect();
        Ok((RecordBatch::try_new(Arc::clone(&view.schema), columns)?, weights))
    }
}
