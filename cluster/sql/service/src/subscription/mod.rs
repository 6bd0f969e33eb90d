//! SUBSCRIBE: sends the rows of a materialized view, and then the changes of each checkpoint.
//!
//! It reads the view's commits, so it needs no job and holds back nothing. `rows` turns upserts into
//! changes.

mod rows;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use rainstorm_engine::batch::TARGET_BATCH_ROWS;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::connector::filesystem::feed::Feed;
use rainstorm_engine::time::{Zone, with_shown_zone};
use rainstorm_engine::{Error, RowKind};
use rainstorm_planner::script::Subscription;

use self::rows::CurrentRows;
use crate::events::{Events, Stop, rows_started, send, send_rows};
use crate::index::Indexes;
use crate::session::catalog::SharedCatalog;

/// How often the commit log is read.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a subscriber may take to accept one batch once its buffers are full.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);

/// Serves one subscription.
pub(crate) struct Subscriber {
    pub(crate) subscription: Subscription,
    pub(crate) context: ConnectorContext,
    pub(crate) indexes: Arc<Indexes>,
    pub(crate) events: Events,
}

impl Subscriber {
    /// Sends changes until it fails or is dropped.
    pub(crate) async fn run(&self, catalog: &SharedCatalog, zone: Zone) -> Result<(), Stop> {
        let Subscription { view, files, schema, .. } = &self.subscription;
        let mut feed = Feed::new(files, &self.context)?;
        let mut current =
            (!files.primary_key.is_empty()).then(|| CurrentRows::new(files)).transpose()?;
        send(&self.events, rows_started(&with_shown_zone(schema, zone), None, false)?).await?;
        let mut last_checkpoint = None;
        loop {
            let snapshot = catalog.snapshot().await?;
            let now = snapshot.catalog.exact_table(&view.name);
            if now.and_then(|it| it.options.get("path")) != view.options.get("path") {
                return Err(self.ended("it has been dropped or rebuilt"));
            }
            let checkpoint = feed.advance().await?.ok_or_else(|| self.lagged())?;
            if last_checkpoint.replace(checkpoint) != Some(checkpoint) {
                self.indexes.note_read();
            }
            while let Some(rows) = feed.read().await? {
                if let Some(current) = &mut current {
                    current.apply(&rows)?;
                } else {
                    let kinds = vec![RowKind::Insert; rows.num_rows()];
                    self.send(checkpoint, &kinds, rows.columns()).await?;
                }
            }
            if let Some(current) = &mut current {
                for changes in current.take_changes().chunks(TARGET_BATCH_ROWS) {
                    let kinds: Vec<_> = changes.iter().map(|(kind, _)| *kind).collect();
                    self.send(checkpoint, &kinds, &current.rows_of(changes)?.columns()[1..])
                        .await?;
                }
                current.drop_replaced()?;
            }
            self.context.clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends changes. `columns` are those of the view, and perhaps its hidden key.
    async fn send(
        &self,
        checkpoint: u64,
        kinds: &[RowKind],
        columns: &[ArrayRef],
    ) -> Result<(), Stop> {
        let Subscription { view, schema, .. } = &self.subscription;
        let own: [ArrayRef; 2] = [
            Arc::new(StringViewArray::from_iter_values(kinds.iter().map(|kind| kind.symbol()))),
            Arc::new(Int64Array::from_value(checkpoint as i64, kinds.len())),
        ];
        let rows = RecordBatch::try_new(
            Arc::clone(schema),
            [&own, &columns[..view.columns.len()]].concat(),
        );
        let rows = rows.map_err(|error| Error::compute("send the changes of a view", error))?;
        tokio::select! {
            biased;
            sent = send_rows(&self.events, &rows) => sent,
            () = self.context.clock.sleep(SEND_TIMEOUT) => Err(self.lagged()),
        }
    }

    fn lagged(&self) -> Stop {
        self.ended("the subscriber has fallen too far behind")
    }

    fn ended(&self, why: &str) -> Stop {
        let name = &self.subscription.view.name;
        Error::Invalid(format!("the subscription to '{name}' has ended: {why}; subscribe again"))
            .into()
    }
}
