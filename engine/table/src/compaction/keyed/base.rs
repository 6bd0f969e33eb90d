//! Writes a run as base files or deletion files.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_formats::{Compression, Encoder, Format};

use super::table::KeyedTable;
use crate::commit::locations::unplaced;
use crate::commit::provenance::{base_name, in_folder};
use crate::commit::record::TableFile;
use crate::table_root::TableRoot;
use crate::write::encoder::PartEncoder;
use crate::write::name_limits::check_length;
use crate::write::part::{Content, Part};
use crate::write::spool::Spool;
use crate::write::writer::join;

/// The kinds of files that a compaction by key writes. Both are in the table's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// `base-ID-NUMBER.FORMAT`
    Base,
    /// `base-ID-NUMBER.deleted`, which the globs of other tools do not match.
    Deletions,
}

impl Kind {
    /// Returns the kind of a file that a compaction by key wrote.
    pub(super) fn of(name: &str) -> Self {
        if base_name(name).contains(".deleted") { Self::Deletions } else { Self::Base }
    }

    fn name(self, id: &str, number: usize, format: &str) -> String {
        let extension = if self == Self::Base { format } else { "deleted" };
        format!("base-{id}-{number:010}.{extension}")
    }
}

/// Where and how the files of one compaction are written.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) table: &'a KeyedTable,
    pub(super) root: &'a TableRoot,
    /// The partition's folder, which is empty if the table has no partitions.
    pub(super) folder: &'a str,
    /// The size at which a new file is started.
    pub(super) file_bytes: u64,
}

/// Writes files under hidden names, from which a commit moves them. Their names sort as their keys.
pub(super) struct SortedWriter<'a> {
    target: Target<'a>,
    kind: Kind,
    schema: SchemaRef,
    id: String,
    /// Stays empty, because a single file is never spilled.
    spool: Spool,
    open: Option<Part>,
    files: Vec<TableFile>,
}

impl<'a> SortedWriter<'a> {
    pub(super) fn new(target: Target<'a>, kind: Kind, schema: &SchemaRef) -> Self {
        let (schema, id) =
            (Arc::clone(schema), rainstorm_base::ids::unique_id().simple().to_string());
        Self { target, kind, schema, id, spool: Spool::default(), open: None, files: Vec::new() }
    }

    pub(super) async fn write(&mut self, rows: RecordBatch) -> Result<()> {
        if rows.num_rows() == 0 {
            return Ok(());
        }
        let mut part = self.open.take().map_or_else(|| self.begin(), Ok)?;
        part.write(Some(Batch::insert(rows)), &self.spool).await?;
        if part.is_about(self.target.file_bytes)? {
            self.files.push(part.close(&self.spool).await?.file);
        } else {
            self.open = Some(part);
        }
        Ok(())
    }

    /// Returns the files. A base without rows is one empty file, so that a rollback still finds
    /// which commits were compacted.
    pub(super) async fn finish(mut self) -> Result<Vec<TableFile>> {
        if self.kind == Kind::Base && self.files.is_empty() && self.open.is_none() {
            let (mut part, none) =
                (self.begin()?, RecordBatch::new_empty(Arc::clone(&self.schema)));
            part.write(Some(Batch::insert(none)), &self.spool).await?;
            self.open = Some(part);
        }
        if let Some(part) = self.open {
            self.files.push(part.close(&self.spool).await?.file);
        }
        Ok(self.files)
    }

    fn begin(&self) -> Result<Part> {
        let Target { table, root, folder, .. } = self.target;
        let (options, context) = (&table.options, &table.context);
        let name = self.kind.name(&self.id, self.files.len(), options.format.name());
        let name =
            in_folder(folder, &name) + options.compression.unwrap_or(Compression::None).extension();
        let hidden = unplaced(&name);
        check_length(root, &hidden)?;
        let encoder = if options.format == Format::Parquet {
            PartEncoder::Native(Box::new(Encoder::sorted_parquet(&self.schema, &table.key)?))
        } else {
            PartEncoder::new(options, &table.lines, &self.schema, context)?
        };
        let path = join(&root.path, &hidden)?;
        let content = Content::new(Arc::clone(&root.store), path.clone(), root.display(&path));
        Ok(Part::new(context.clock.instant(), hidden, name, encoder, content))
    }
}
