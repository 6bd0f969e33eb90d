//! Passes what a [`Session`] has read to the source's task.

use std::sync::Arc;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use rainstorm_core::connector::{Fetch, RowDetails, SourceReader, Split};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::declared::Database;
use super::position::SplitPosition;
use super::session::{Piece, Session};
use crate::log::Obstacle;
use crate::stored::Stored;

/// How many pieces a session may be ahead.
const PIECES_AHEAD: usize = 4;

pub(super) struct LogReader {
    database: Arc<Database>,
    obstacle: Obstacle,
    running: Option<(mpsc::Receiver<Result<Piece>>, AbortOnDropHandle<()>)>,
    position: SplitPosition,
    is_at_position: bool,
    is_caught_up: bool,
    progress: Option<TimestampMs>,
    piece_bytes: usize,
}

impl LogReader {
    pub(super) fn new(database: Arc<Database>) -> Self {
        Self {
            database,
            obstacle: Obstacle::default(),
            running: None,
            position: SplitPosition::default(),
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
        self.position = SplitPosition::decode(&split.position)?;
        let (pieces, received) = mpsc::channel(PIECES_AHEAD);
        let (database, obstacle) = (Arc::clone(&self.database), Arc::clone(&self.obstacle));
        let session = Session::new(database, self.position.clone(), obstacle, pieces);
        self.running =
            Some((received, AbortOnDropHandle::new(rainstorm_base::spawn(session.run()))));
        // No checkpoint precedes the end of the snapshot, so no view shows a part of it. None
        // precedes the checks of a job that resumes either, so a view that fails them never looks fresh.
        self.is_at_position = false;
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        let ended = || Error::Internal("the reader of MySQL's log has ended".to_owned());
        let (pieces, _) = self.running.as_mut().ok_or_else(ended)?;
        let Piece { rows, rejected, end, progress, is_caught_up } =
            pieces.recv().await.ok_or_else(ended)??;
        (self.is_at_position, self.is_caught_up) = (end.is_some(), is_caught_up);
        if let Some(position) = end {
            self.position = position;
        }
        self.progress = self.progress.max(progress);
        let rows =
            rows.unwrap_or_else(|| RecordBatch::new_empty(Arc::clone(&self.database.schema)));
        self.piece_bytes = rows.get_array_memory_size();
        let details = RowDetails { rejected, ..RowDetails::default() };
        Ok(Fetch { split: 0, rows, details, is_last: false })
    }

    fn position(&self, _split: usize) -> String {
        self.position.encode()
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

    fn obstacle(&self) -> Option<String> {
        self.obstacle.borrow().clone()
    }

    /// The session's follower is as far ahead of it as the session is of the reader.
    fn memory_bytes(&self) -> usize {
        self.piece_bytes * (2 * PIECES_AHEAD + 1)
    }
}
