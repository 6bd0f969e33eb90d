//! The readers of a scan's splits.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::Result;
use rainstorm_core::connector::{Pieces, Read, RowDetails, Split, SplitReader};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_filesystem::source::position::Position;

use crate::rows::columns::{conform, insertions};
use crate::rows::filter::Selector;
use crate::stored::file_table::FileScan;

/// The start of the JSON object that encloses a file position, if the split names its files.
#[derive(Debug, Clone, Default)]
pub(super) struct Envelope(pub(super) Option<Arc<str>>);

impl Envelope {
    pub(super) fn around(&self, position: String) -> String {
        match &self.0 {
            Some(start) => format!("{start}{position}}}"),
            None => position,
        }
    }
}

/// Reads the files to which no mask applies.
pub(super) struct WholeFiles {
    pub(super) scan: FileScan,
    /// Selects the rows whose keys have no later line.
    pub(super) current: Option<Selector>,
    pub(super) output: SchemaRef,
}

impl WholeFiles {
    fn rows(&self, lines: RecordBatch) -> Result<RecordBatch> {
        let mut batch = insertions(&self.scan.decode(lines)?)?;
        if let Some(current) = &self.current {
            batch = current.apply(&batch)?;
        }
        conform(batch.rows(), &self.output)
    }
}

/// Reads such a file or a piece of it, at the positions of any table's file.
pub(super) struct WholeReader {
    lines: Box<dyn SplitReader>,
    files: Arc<WholeFiles>,
    envelope: Envelope,
    /// Whether the last read has left out any lines.
    has_gaps: bool,
}

impl WholeReader {
    pub(super) fn new(
        lines: Box<dyn SplitReader>,
        files: Arc<WholeFiles>,
        envelope: Envelope,
    ) -> Self {
        Self { lines, files, envelope, has_gaps: false }
    }
}

#[async_trait]
impl SplitReader for WholeReader {
    async fn read(&mut self) -> Result<Read> {
        match self.lines.read().await? {
            Read::Rows(lines) => {
                let count = lines.num_rows();
                let rows = self.files.rows(lines)?;
                self.has_gaps = rows.num_rows() < count;
                Ok(Read::Rows(rows))
            }
            other => Ok(other),
        }
    }

    fn take_details(&mut self) -> RowDetails {
        let details = self.lines.take_details();
        if self.has_gaps { RowDetails { origins: None, ..details } } else { details }
    }

    fn take_notes(&mut self) -> InputNotes {
        self.lines.take_notes()
    }

    fn position(&self) -> String {
        self.envelope.around(self.lines.position())
    }

    fn joins_inputs(&self) -> bool {
        self.lines.joins_inputs()
    }

    fn skipped_rows(&self) -> u64 {
        self.lines.skipped_rows()
    }

    fn memory_bytes(&self) -> usize {
        self.lines.memory_bytes()
    }
}

/// Cuts such a file into pieces.
pub(super) struct WholePieces {
    pub(super) pieces: Box<dyn Pieces>,
    pub(super) files: Arc<WholeFiles>,
    pub(super) envelope: Envelope,
}

#[async_trait]
impl Pieces for WholePieces {
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)> {
        let (Split { id, position }, lines) = self.pieces.next().await?;
        let reader = WholeReader::new(lines, Arc::clone(&self.files), self.envelope.clone());
        Ok((Split { id, position: self.envelope.around(position) }, Box::new(reader)))
    }

    fn has_more(&self) -> bool {
        self.pieces.has_more()
    }

    fn position(&self) -> String {
        self.envelope.around(self.pieces.position())
    }
}

/// Reads masked rows. Its position counts the rows that it has returned, which it skips on a restore.
pub(super) struct CountingReader {
    rows: BoxStream<'static, Result<RecordBatch>>,
    position: Position,
    envelope: Envelope,
    to_skip: u64,
}

impl CountingReader {
    pub(super) fn new(
        rows: BoxStream<'static, Result<RecordBatch>>,
        position: Position,
        envelope: Envelope,
    ) -> Self {
        Self { rows: rows.fuse().boxed(), to_skip: position.row, position, envelope }
    }
}

#[async_trait]
impl SplitReader for CountingReader {
    async fn read(&mut self) -> Result<Read> {
        while !self.position.ended {
            let Some(rows) = self.rows.try_next().await? else { break };
            let skipped = self.to_skip.min(rows.num_rows() as u64) as usize;
            let count = rows.num_rows() - skipped;
            self.to_skip -= skipped as u64;
            self.position.row += count as u64;
            if count > 0 {
                return Ok(Read::Rows(rows.slice(skipped, count)));
            }
        }
        self.position.ended = true;
        Ok(Read::End)
    }

    fn position(&self) -> String {
        self.envelope.around(self.position.print())
    }

    fn joins_inputs(&self) -> bool {
        true
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}

/// The only piece of masked rows.
pub(super) struct CountingPiece {
    pub(super) piece: Option<(Split, Box<dyn SplitReader>)>,
    /// The position before the piece, and that after it.
    pub(super) positions: [String; 2],
}

#[async_trait]
impl Pieces for CountingPiece {
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)> {
        let none = || rainstorm_core::Error::Internal("no piece is left".to_owned());
        self.piece.take().ok_or_else(none)
    }

    fn has_more(&self) -> bool {
        self.piece.is_some()
    }

    fn position(&self) -> String {
        self.positions[usize::from(self.piece.is_none())].clone()
    }
}
