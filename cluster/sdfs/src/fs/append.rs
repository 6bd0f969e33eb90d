//! Appends. The bytes go through the Raft log into the tail of a record, so the log orders them and
//! writers never conflict. A long tail is spilled into chunks.

use std::sync::Arc;

use bytes::Bytes;

use super::Sdfs;
use crate::chunks::references::Pins;
use crate::config::CHUNK_BYTES;
use crate::error::{FsError, Result};
use crate::metadata::command::{Operation, Request, RequestId};
use crate::metadata::record::{INLINE_BYTES, Record};

/// The largest append, in bytes.
pub const APPEND_BYTES: usize = 1 << 20;

impl Sdfs {
    /// Appends bytes atomically, creating the file if necessary.
    ///
    /// # Errors
    /// `Invalid` for more than [`APPEND_BYTES`]; `Full`, `Expired`, and those of the log.
    pub(crate) async fn append(&self, path: &str, data: Bytes, id: RequestId) -> Result<()> {
        if data.len() > APPEND_BYTES {
            let text =
                format!("cannot append {} bytes at once; the limit is {APPEND_BYTES}", data.len());
            return Err(FsError::Invalid(text));
        }
        self.check_space(data.len() as u64)?;
        // A tail that cannot be spilled must not grow.
        self.spill(path).await?;
        let operation = Operation::Append { path: path.into(), data };
        self.submit(Request { id, operation }, Vec::new()).await?;
        if let Err(error) = self.spill(path).await {
            tracing::debug!(error = %error, "cannot move the tail of a file into chunks");
        }
        Ok(())
    }

    /// Returns the record of `path` if its tail exceeds the limit per record or the total inline
    /// budget.
    fn overfull(&self, path: &str) -> Option<(Arc<Record>, Pins)> {
        let allowed = if self.has_inline_budget(0) { INLINE_BYTES } else { 0 };
        self.table().get(path).ok().filter(|(record, _)| record.tail.len() > allowed)
    }

    /// Moves the tail of a file into chunks if it is too long.
    async fn spill(&self, path: &str) -> Result<()> {
        if self.overfull(path).is_none() {
            return Ok(());
        }
        let _one_at_a_time = self.spilling().lock().await;
        let mut draft = self.draft();
        let Some((record, _pins)) = self.overfull(path) else { return Ok(()) };
        let mut chunks = self.chunks().resolve(&record.chunks).await?;
        let mut rest = record.tail.clone();
        // Short chunks are merged with data of similar length, so that a file has few of them and
        // each byte is rewritten only a few times.
        while let Some(last) = chunks.pop_if(|last| {
            let length = last.length as usize;
            length <= 2 * rest.len() && length < CHUNK_BYTES
        }) {
            rest = [self.chunks().get(last.id).await?, rest].concat().into();
        }
        while !rest.is_empty() {
            let piece = rest.split_to(rest.len().min(CHUNK_BYTES));
            chunks.push(draft.keep(self.store_chunk(vec![piece]).await?));
        }
        let length = record.tail.len();
        let fingerprint = record.fingerprint(length).expect("it is that of the whole tail");
        let chunks = self.list_chunks(&mut draft, chunks).await?;
        let spill =
            Operation::Spill { path: path.into(), length: length as u32, fingerprint, chunks };
        self.submit_draft(draft, Request::new(spill)).await
    }
}
