//! Cuts a file into pieces that are read in parallel.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::connector::{PieceSize, Pieces, Split, SplitReader};
use rainstorm_core::{Error, Result};
use rainstorm_formats::ParquetFile;

use super::context::FileContext;
use super::position::Position;
use super::reader::{FileReader, OpenFile, Opened};
use super::text_pieces::{Growth, TextPieces};
use super::text_reader::TextLayout;

/// Cuts a file into pieces.
pub(crate) struct FilePieces {
    id: String,
    parts: Arc<FileContext>,
    cut: Cut,
    /// Where the next piece begins.
    next: Position,
    has_more: bool,
}

enum Cut {
    Text(Arc<TextLayout>, Box<TextPieces>),
    Parquet(Arc<ParquetFile>),
    /// The only piece of a file whose records cannot be found without reading them.
    Whole(Option<Opened>),
}

impl FilePieces {
    /// Starts at the position at which the file was opened.
    pub(crate) fn new(id: &str, file: OpenFile, mut position: Position, size: PieceSize) -> Self {
        position.log.iter_mut().for_each(|log| log.end = None);
        let cut = match file.rows {
            Opened::Parquet(file) => Cut::Parquet(file),
            Opened::Text(layout, content) => match layout.record_ends() {
                Some(ends) => {
                    let growth = match position.log {
                        None => Growth::Fixed,
                        Some(_) if position.is_closed => Growth::Closed,
                        Some(_) => Growth::Growing,
                    };
                    Cut::Text(layout, Box::new(TextPieces::new(content, ends, size, growth)))
                }
                None => Cut::Whole(Some(Opened::Text(layout, content))),
            },
        };
        Self { id: id.to_owned(), parts: file.parts, cut, next: position, has_more: true }
    }
}

#[async_trait]
impl Pieces for FilePieces {
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)> {
        let mut piece = self.next.clone();
        // Where the piece ends.
        let (rows, end) = match &mut self.cut {
            Cut::Text(layout, pieces) => {
                let content = pieces.next().await?;
                (piece.byte, piece.lines) = (content.byte(), content.lines());
                (self.next.byte, self.next.lines) = pieces.position();
                // Earlier records are read first: the next poll finds this one again.
                if piece.byte == self.next.byte {
                    let line = self.next.lines + 1;
                    self.parts
                        .check_unfinished(layout.oversized(line, pieces.unfinished_bytes()))?;
                }
                if let (Some(log), Some(tail)) = (&mut self.next.log, pieces.tail()) {
                    log.tail = Some(tail);
                }
                self.has_more = pieces.has_more();
                (Opened::Text(Arc::clone(layout), content), self.next.byte)
            }
            Cut::Whole(rows) => {
                let rows =
                    rows.take().ok_or_else(|| Error::Internal("no piece is left".to_owned()))?;
                (self.has_more, self.next.ended) = (false, true);
                (rows, piece.end())
            }
            Cut::Parquet(file) => {
                self.next.row = file.piece_end(piece.row).min(piece.end());
                self.has_more = self.next.row < file.num_rows().min(piece.end());
                (Opened::Parquet(Arc::clone(file)), self.next.row)
            }
        };
        if self.has_more || self.next.log.is_some() {
            piece.until = Some(end);
        }
        let split = Split { id: self.id.clone(), position: piece.print() };
        let file = OpenFile { parts: Arc::clone(&self.parts), rows };
        Ok((split, Box::new(FileReader::new(file, piece, None)?)))
    }

    fn has_more(&self) -> bool {
        self.has_more
    }

    fn position(&self) -> String {
        self.next.print()
    }
}

/// A split that is not divided.
pub(crate) struct OnlyPiece {
    id: String,
    position: Position,
    reader: Option<Box<dyn SplitReader>>,
}

impl OnlyPiece {
    pub(crate) fn new(id: String, position: Position, reader: Box<dyn SplitReader>) -> Self {
        Self { id, position, reader: Some(reader) }
    }
}

#[async_trait]
impl Pieces for OnlyPiece {
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)> {
        let reader = self.reader.take();
        let reader = reader.ok_or_else(|| Error::Internal("no piece is left".to_owned()))?;
        let split = Split { id: self.id.clone(), position: self.position.print() };
        self.position.ended = true;
        Ok((split, reader))
    }

    fn has_more(&self) -> bool {
        self.reader.is_some()
    }

    fn position(&self) -> String {
        self.position.print()
    }
}
