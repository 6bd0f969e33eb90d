//! Protects the reader of a followed log from a truncation after the lines were found.

use async_trait::async_trait;
use object_store::path::Path;
use rainstorm_core::Result;
use rainstorm_core::connector::{Pieces, Split, SplitReader};
use rainstorm_table::table_root::TableRoot;

use crate::source::pieces::FilePieces;
use crate::source::position::{LogId, Position};
use crate::source::reader::EndedReader;

type Piece = (Split, Box<dyn SplitReader>);

/// Cuts the found lines of a log into pieces, and checks after each cut that the file still has the
/// last of these lines. If it does not, the piece is dropped and the position stays, so that the
/// next poll finds the lines in the log's copy.
pub(crate) struct GuardedPieces {
    root: TableRoot,
    path: Path,
    /// The position with which the lines were found.
    found: Position,
    /// An error counts only if the file is intact.
    pieces: Result<FilePieces>,
    /// The piece that has been cut and not checked.
    unchecked: Option<Result<Piece>>,
    /// The position after the checked pieces.
    position: String,
    has_more: bool,
}

impl GuardedPieces {
    pub(crate) fn new(
        root: TableRoot,
        path: Path,
        found: Position,
        pieces: Result<FilePieces>,
    ) -> Self {
        let position = found.print();
        Self { root, path, found, pieces, unchecked: None, position, has_more: true }
    }

    async fn is_truncated(&mut self) -> Result<bool> {
        let Some(LogId { identity, end: Some(end), .. }) = &self.found.log else {
            return Ok(false);
        };
        let Some(mut file) = self.root.find(&self.path, identity).await? else { return Ok(false) };
        self.path = file.location.clone();
        let until = self.found.end();
        if file.size < until {
            return Ok(true);
        }
        let range = until.saturating_sub(end.bytes as u64)..until;
        Ok(match self.root.read(&mut file, identity, range).await {
            Ok(text) => text.is_some_and(|text| !end.begins(&text)),
            // It may have been truncated just now. The next poll reports an error that persists.
            Err(_) => true,
        })
    }
}

#[async_trait]
impl Pieces for GuardedPieces {
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)> {
        if self.unchecked.is_none() {
            self.unchecked = Some(match &mut self.pieces {
                Ok(pieces) => pieces.next().await,
                Err(error) => Err(error.clone()),
            });
        }
        let is_truncated = self.is_truncated().await?;
        if let Some(piece) = self.unchecked.take().filter(|_| !is_truncated) {
            if let Ok(pieces) = &self.pieces {
                (self.position, self.has_more) = (pieces.position(), pieces.has_more());
            }
            return piece;
        }
        self.has_more = false;
        let ended = Position { ended: true, ..Position::default() };
        let split = Split { id: self.path.to_string(), position: ended.print() };
        Ok((split, Box::new(EndedReader(ended))))
    }

    fn has_more(&self) -> bool {
        self.has_more
    }

    fn position(&self) -> String {
        self.position.clone()
    }
}
