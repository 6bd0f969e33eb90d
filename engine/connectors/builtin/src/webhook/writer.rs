//! Turns changes into messages. A staged message is a line: its id, a space, and its body.

use async_trait::async_trait;
use rainstorm_base::ids::unique_id;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::outbox::Stager;
use rainstorm_core::connector::{Committable, SinkWriter};
use rainstorm_core::hash::hash_keys;
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};
use rainstorm_formats::json_text;

use super::options::Settings;

/// A batch takes no further row once it has this size.
const BATCH_BYTES: usize = 1 << 20;

/// Returns whether a message precedes or equals another one of the same writer.
pub(super) fn is_up_to(id: &str, last: &str) -> bool {
    // The numbers have a fixed width.
    id <= last && id.rsplit_once('_').map(|it| it.0) == last.rsplit_once('_').map(|it| it.0)
}

pub(super) struct Writer {
    has_changes: bool,
    batch_rows: Option<u64>,
    key: Option<Vec<usize>>,
    stager: Stager,
    /// Begins the ids of its messages. No other writer has it.
    prefix: String,
    messages: u64,
    /// The hash of the key and the JSON of a retraction that may be the first half of an update.
    retracted: Option<(u64, Vec<u8>)>,
    /// The items of the next message, separated by commas, and their number.
    body: Vec<u8>,
    items: u64,
}

impl Writer {
    pub(super) fn new(settings: &Settings, key: Option<Vec<usize>>, stager: Stager) -> Self {
        Self {
            has_changes: settings.has_changes,
            batch_rows: settings.batch_rows,
            key,
            stager,
            prefix: format!("msg_{}", unique_id().simple()),
            messages: 0,
            retracted: None,
            body: Vec::new(),
            items: 0,
        }
    }

    async fn add_change(&mut self, before: Option<&[u8]>, after: Option<&[u8]>) -> Result<()> {
        let op: &[u8] = match (before, after) {
            (None, _) => b"insert",
            (_, None) => b"delete",
            _ => b"update",
        };
        let [before, after] = [before, after].map(|row| row.unwrap_or(b"null"));
        self.add(&[br#"{"op":""#, op, br#"","before":"#, before, br#","after":"#, after, b"}"])
            .await
    }

    async fn add_deletion(&mut self) -> Result<()> {
        let Some((_, row)) = self.retracted.take() else { return Ok(()) };
        self.add_change(Some(&row), None).await
    }

    async fn add(&mut self, item: &[&[u8]]) -> Result<()> {
        self.body.extend((self.items > 0).then_some(b','));
        self.body.extend(item.iter().copied().flatten());
        self.items += 1;
        let is_full = self.items >= self.batch_rows.unwrap_or(1) || self.body.len() >= BATCH_BYTES;
        if is_full { self.close_message().await } else { Ok(()) }
    }

    async fn close_message(&mut self) -> Result<()> {
        if std::mem::take(&mut self.items) == 0 {
            return Ok(());
        }
        self.messages += 1;
        let (open, close) = if self.batch_rows.is_some() { ("[", "]\n") } else { ("", "\n") };
        let start = format!("{}_{:012x} {open}", self.prefix, self.messages);
        let line = [start.as_bytes(), &self.body, close.as_bytes()].concat();
        self.body.clear();
        self.stager.write(&line).await
    }
}

#[async_trait]
impl SinkWriter for Writer {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        let text =
            json_text(batch.rows()).map_err(|it| Error::compute("write rows as JSON", it))?;
        let key = self.key.as_ref().filter(|_| self.has_changes);
        let hashes = key.map(|key| hash_keys(batch.rows(), key)).transpose()?;
        for (index, row) in text.split(|byte| *byte == b'\n').take(batch.num_rows()).enumerate() {
            let hash = hashes.as_ref().map(|hashes| hashes[index]);
            if !self.has_changes {
                self.add(&[row]).await?;
            } else if batch.weights().is_some_and(|weights| weights.value(index) < 0) {
                self.add_deletion().await?;
                self.retracted = Some((hash.unwrap_or_default(), row.to_vec()));
            } else {
                let before = self.retracted.take_if(|(old, _)| Some(*old) == hash);
                self.add_deletion().await?;
                self.add_change(before.as_ref().map(|(_, row)| &row[..]), Some(row)).await?;
            }
        }
        Ok(())
    }

    async fn prepare(
        &mut self,
        epoch: Epoch,
        _watermark: Option<Watermark>,
    ) -> Result<Vec<Committable>> {
        self.add_deletion().await?;
        self.close_message().await?;
        self.stager.prepare(epoch).await
    }

    fn memory_bytes(&self) -> usize {
        self.stager.memory_bytes() + self.body.capacity()
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
