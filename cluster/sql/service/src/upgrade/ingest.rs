//! Writes the log of an `http` table as release 0.2 does, whose readers poll the log's head.

use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::connector::http::{Append, LogSettings, LogWriter, Outcome};
use rainstorm_engine::{Error, Result};
use rainstorm_sdfs::using_reserve;
use rainstorm_timeline::Opener;
use tokio::sync::Mutex;

/// The writer of one log while the timeline is off.
pub(crate) struct HeadWriter {
    context: ConnectorContext,
    writer: Mutex<LogWriter>,
}

impl HeadWriter {
    pub(crate) fn new(context: &ConnectorContext) -> Self {
        Self { context: context.clone(), writer: Mutex::new(LogWriter::new(context.clone())) }
    }

    /// Stores requests by replacing the head. Returns `None`, and stores nothing, if the timeline has
    /// been switched on and has taken the log over.
    pub(crate) async fn append(
        &self,
        settings: &LogSettings,
        requests: &[Append],
        timeline: &Opener,
    ) -> Result<Option<Vec<Outcome>>> {
        let outcomes = self.writer.lock().await.try_append(settings, requests).await?;
        if outcomes.is_none() && !timeline.is_enabled().await? {
            let message = "a later leader writes the table's log".to_owned();
            return Err(Error::External { message, is_transient: true });
        }
        Ok(outcomes)
    }

    pub(crate) async fn expire(&self, settings: &LogSettings) -> Result<()> {
        using_reserve(self.writer.lock().await.expire(settings)).await
    }

    /// Frees the keys that it holds, once the timeline has the log.
    pub(crate) async fn close(&self) {
        *self.writer.lock().await = LogWriter::new(self.context.clone());
    }
}
