//! Passes what a [`Session`] has read to the source's task.

use std::sync::Arc;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use rainstorm_core::connector::{Fetch, RowDetails, SourceReader, Split};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::options::Database;
use super::position::Position;
use super::session::{Feedback, Piece, Session};
use super::slot::release;

/// How many pieces a session may be ahead.
const PIECES_AHEAD: usize = 4;

pub(super) struct LogReader {
    database: Arc<Database>,
    feedback: Arc<Feedback>,
    running: Option<(mpsc::Receiver<Result<Piece>>, AbortOnDropHandle<()>)>,
    position: Option<Position>,
    is_at_position: bool,
    is_caught_up: bool,
    progress: Option<TimestampMs>,
    piece_bytes: usize,
}

impl LogReader {
    pub(super) fn new(database: Arc<Database>) -> Self {
        Self {
            database,
            feedback: Arc::default(),
            running: None,
            position: None,
            is_at_position: true,
            is_caught_up: false,
            progress: None,
            piece_bytes: 0,
        }
    }
}

#[async_trait]
impl SourceReader for LogReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let (position, (pieces, received)) =
            (Position::decode(&split.position)?, mpsc::channel(PIECES_AHEAD));
        let session = Session::new(
            Arc::clone(&self.database),
            position.clone(),
            Arc::clone(&self.feedback),
            pieces,
        );
        self.running =
            Some((received, AbortOnDropHandle::new(rainstorm_base::spawn(session.run()))));
        // No checkpoint precedes the end of the snapshot, so no view shows a part of it. None
        // precedes the checks of a job that resumes either, so a view that fails them never looks fresh.
        self.is_at_position = false;
        self.position = Some(position);
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        let ended = || Error::Internal("the reader of PostgreSQL's log has ended".to_owned());
        let (pieces, _) = self.running.as_mut().ok_or_else(ended)?;
        let Piece { rows, rejected, end, progress, is_caught_up } =
            pieces.recv().await.ok_or_else(ended)??;
        (self.is_at_position, self.is_caught_up) = (end.is_some(), is_caught_up);
        if let Some((position, (lsn, evidence))) = self.position.as_mut().zip(end) {
            (position.lsn, position.evidence) = (Some(lsn), evidence);
        }
        self.progress = self.progress.max(progress);
        let rows =
            rows.unwrap_or_else(|| RecordBatch::new_empty(Arc::clone(&self.database.schema)));
        self.piece_bytes = rows.get_array_memory_size();
        Ok(Fetch {
            split: 0,
            rows,
            details: RowDetails { rejected, ..RowDetails::default() },
            is_last: false,
        })
    }

    fn position(&self, _split: usize) -> String {
        self.position.as_ref().map_or_default(Position::encode)
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        (self.is_caught_up && self.obstacle().is_none()).then_some(0)
    }

    fn can_checkpoint(&self) -> bool {
        self.is_at_position
    }

    fn progress(&self) -> Option<TimestampMs> {
        self.progress
    }

    fn retained_bytes(&self) -> Option<u64> {
        *self.feedback.retained_bytes.borrow()
    }

    fn obstacle(&self) -> Option<String> {
        self.feedback.obstacle.describe(&self.database.server)
    }

    fn checkpoint_committed(&mut self, splits: &[Split]) {
        for lsn in splits.iter().filter_map(|split| Position::decode(&split.position).ok()?.lsn) {
            self.feedback.committed.send_modify(|committed| *committed = lsn.max(*committed));
        }
    }

    async fn close(&mut self) {
        let Some((_, session)) = self.running.take() else { return };
        session.abort();
        drop(session.await);
        // A SELECT has no lease, so nobody else drops its publications.
        if let Some(position) = self.position.as_ref().filter(|_| self.database.is_temporary)
            && let Err(error) = release(&self.database.server, &position.slot).await
        {
            tracing::warn!(%error, "cannot drop the publications of a SELECT");
        }
    }

    fn memory_bytes(&self) -> usize {
        self.piece_bytes * (PIECES_AHEAD + 1)
    }
}
