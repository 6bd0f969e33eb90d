//! Reports the objects in a cloud that look like data of a table but are not read.
//!
//! Only readers can warn the user, so each such object becomes a split without rows.

use async_trait::async_trait;
use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::Result;
use rainstorm_core::connector::{Read, SplitReader};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_table::stand_in::{explain, is_stand_in};
use rainstorm_table::table_root::TableRoot;

use super::position::Position;
use super::reader::EndedReader;

/// Returns the position at which a listed file begins. That of a stand-in is its end.
pub(crate) fn begin(file: &ObjectMeta) -> Position {
    Position { ended: is_stand_in(file.location.as_ref()), ..Position::begin(file) }
}

/// Returns the reader of a split without rows. It has a warning if the split is a stand-in.
pub(super) fn ended(root: &TableRoot, id: &str, position: Position) -> Box<dyn SplitReader> {
    let reader = EndedReader(position);
    let Some((url, reason)) = Path::parse(id).ok().and_then(|path| explain(root, &path)) else {
        return Box::new(reader);
    };
    let mut notes = InputNotes::default();
    notes.add_of_file("rows were not read", &url, &format!("it is not read, because {reason}"));
    Box::new(WarningReader { reader, notes })
}

struct WarningReader {
    reader: EndedReader,
    notes: InputNotes,
}

#[async_trait]
impl SplitReader for WarningReader {
    async fn read(&mut self) -> Result<Read> {
        self.reader.read().await
    }

    fn take_notes(&mut self) -> InputNotes {
        std::mem::take(&mut self.notes)
    }

    fn position(&self) -> String {
        self.reader.position()
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
