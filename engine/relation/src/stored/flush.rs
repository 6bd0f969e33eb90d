//! Writes the changes of a relation to its files.
//!
//! A relation with a key gets one line for each changed key. In one without, the files that have a
//! retracted row are replaced by copies without it, and the insertions are appended.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::SchemaRef;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::ObjectStoreExt as _;
use rainstorm_core::batch::{Batch, RowKind};
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::connector::{Committable, ConnectorContext, SinkWriter as _};
use rainstorm_core::{Epoch, Error, Result};
use rainstorm_filesystem::FilesystemSink;
use rainstorm_table::commit::flush::Flush;
use rainstorm_table::commit::log::CommitLog;
use rainstorm_table::commit::record::{FLUSH_JOB, Place, SORTED_FLUSH, TableFile};
use rainstorm_table::commit::snapshot::Snapshot as LogSnapshot;
use rainstorm_table::table_root::TableRoot;
use rainstorm_table::write::writer::{
    Names, Prepared, STAGED_EXTENSION, Staged, TableWriter, join,
};

use super::file_table::is_parquet;
use super::files::Files;
use crate::index::encode;
use crate::part::{ChangeFile, FOLDER, Part};
use crate::rows::Limits;
use crate::rows::columns::{failed, nullable, weights};
use crate::rows::input::{Batches, Input};
use crate::scan::{Scan, ScanSpec};
use crate::snapshot::Snapshot;

/// How many times a flush starts again because a compaction has replaced a file that it rewrites.
const ATTEMPTS_MAX: usize = 10;
/// A file of changes becomes a file of its own if it has this share of a writer's buffer. Smaller ones are joined.
const COPIED_DIVISOR: usize = 8;

/// See [`StoredTable::store`](super::StoredTable::store).
pub(super) async fn flush(snapshot: &Snapshot, context: &ConnectorContext) -> Result<()> {
    let Some(until) = snapshot.changes.last().map(|change| change.at) else { return Ok(()) };
    let (relation, expected) = (&snapshot.relation, (snapshot.files.at.0, snapshot.files.foreign));
    let holds = move |log: &CommitLog| {
        let state = log.end().state();
        (state.flushed_until.unwrap_or(0), state.last_foreign.map_or(0, |it| it + 1)) == expected
    };
    let is_update = snapshot.changes.iter().any(|change| change.is_update);
    let sink = FilesystemSink::new(&relation.sink_spec(), context)?;
    let mut log = sink.log().await?;
    log.begin(context.clock.now_ms()).await?;
    for _ in 0..ATTEMPTS_MAX {
        if !holds(log.log()) {
            return Ok(());
        }
        let random = rainstorm_base::ids::unique_id().as_u64_pair().0;
        let mut staging = Staging {
            sink: &sink,
            root: log.root().clone(),
            name: format!("{FLUSH_JOB}-{until}-{random}"),
            writers: 0,
            flush: Flush { until: until.0, is_update, ..Flush::default() },
            committables: Vec::new(),
        };
        let mut done = Box::pin(staging.stage(snapshot, &log, context)).await.map(|()| false);
        if done.is_ok() {
            let Staging { flush, committables, .. } = &staging;
            done = Box::pin(sink.commit_flush(&mut log, flush, committables, holds)).await;
        }
        match done {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => {
                // The sweep of changes deletes what this leaves.
                let _ = staging.discard().await;
                return Err(error);
            }
        }
    }
    let message = format!("compactions keep replacing the files of '{}'", relation.name);
    Err(Error::External { message, is_transient: true })
}

/// The files of one attempt, before their commit.
struct Staging<'a> {
    sink: &'a FilesystemSink,
    root: TableRoot,
    /// The start of the names of its files, which no other attempt has.
    name: String,
    writers: usize,
    flush: Flush,
    committables: Vec<Committable>,
}

impl Staging<'_> {
    async fn stage(
        &mut self,
        snapshot: &Snapshot,
        log: &LogSnapshot,
        context: &ConnectorContext,
    ) -> Result<()> {
        let relation = &snapshot.relation;
        let rewrites = relation.key.is_empty() && snapshot.parts().any(Part::has_retractions);
        // The snapshot's own files have the same rows, but some may have been compacted.
        let files = if rewrites { Files::of_log(log.log()) } else { Files::default() };
        let rows = Snapshot { files: Arc::new(files), ..snapshot.clone() };
        let columns = nullable(&relation.schema);
        let scan = Scan::new(&ScanSpec::of_columns(relation, &columns), &rows, context)?;
        if !relation.key.is_empty() {
            let is_first = log.entries().is_empty();
            return Box::pin(self.stage_upserts(&scan, relation, is_first, context)).await;
        }
        let (of_files, of_parts) = scan.plan().await?.steps.split_at(rows.files.list.len());
        for (entry, step) in log.entries().into_iter().zip(of_files) {
            if !step.is_whole {
                self.flush.removes.push(entry.name.to_owned());
                self.write(step.rows.read(&columns), Some(Place::of(&entry))).await?;
            }
        }
        self.flush.is_update |= !self.flush.removes.is_empty();
        let mut encoded = Vec::new();
        for (part, step) in scan.parts.iter().zip(of_parts) {
            match part {
                Part::File(file)
                    if step.is_whole && !file.has_retractions && can_copy(relation) =>
                {
                    let earlier = Input::read_all(std::mem::take(&mut encoded), &columns);
                    self.write(earlier, None).await?;
                    self.copy(file, context).await?;
                }
                _ => encoded.push(step.rows.clone()),
            }
        }
        self.write(Input::read_all(encoded, &columns), None).await
    }

    /// Stages one line for each changed key. A large file of new rows is copied without being decoded.
    async fn stage_upserts(
        &mut self,
        scan: &Scan,
        relation: &Definition,
        is_first: bool,
        context: &ConnectorContext,
    ) -> Result<()> {
        let copied_bytes_min = (Limits::of(context).buffer_bytes / COPIED_DIVISOR) as u64;
        let is_large = |file: &ChangeFile| file.bytes >= copied_bytes_min && !file.has_retractions;
        let is_bulk =
            scan.parts.iter().any(|part| matches!(part, Part::File(file) if is_large(file)));
        let (mut encoded, insertions) =
            if is_first && is_bulk && have_ascending_keys(&scan.parts, relation, context).await? {
                self.name.push_str(SORTED_FLUSH);
                (Vec::new(), scan.parts.iter().map(|part| part.input(None, context)).collect())
            } else {
                let mut deletions = scan.last_lines().await?;
                let insertions = deletions.split_off(scan.parts.len());
                (deletions, insertions)
            };
        let is_plain = is_parquet(&relation.options) && relation.partition_by.is_empty();
        for (part, rows) in scan.parts.iter().zip(insertions) {
            match part {
                Part::File(file)
                    if is_plain
                        && is_large(file)
                        && !rows.is_masked
                        && self.copy_insertions(file, context).await? => {}
                _ => encoded.push(rows),
            }
        }
        let lines = nullable(&relation.sink_spec().schema);
        let upserts = Input::read_all(encoded, &nullable(&relation.schema));
        self.write(upserts.map(move |batch| with_kinds(&batch?, &lines)).boxed(), None).await
    }

    fn next_writer(&mut self) -> String {
        self.writers += 1;
        format!("{}-0-{:04}", self.name, self.writers)
    }

    /// Encodes rows as files of the table.
    async fn write(&mut self, mut batches: Batches, place: Option<Place>) -> Result<()> {
        let Some(first) = batches.try_next().await? else { return Ok(()) };
        let mut writer = self.table_writer().await?;
        writer.write(first).await?;
        while let Some(batch) = batches.try_next().await? {
            writer.write(batch).await?;
            tokio::task::coop::consume_budget().await;
        }
        self.add_files(&mut writer, place).await
    }

    /// Stages the rows of a file of insertions as lines. Returns false if it has other columns than the relation.
    async fn copy_insertions(
        &mut self,
        file: &ChangeFile,
        context: &ConnectorContext,
    ) -> Result<bool> {
        let mut writer = self.table_writer().await?;
        let is_copied = Box::pin(writer.copy_insertions(file.locate(context)?.1)).await?;
        self.add_files(&mut writer, None).await.map(|()| is_copied)
    }

    async fn table_writer(&mut self) -> Result<Box<TableWriter>> {
        let names = Names { staging: FOLDER.to_owned(), writer: self.next_writer() };
        self.sink.table_writer(self.root.clone(), names).await.map(Box::new)
    }

    async fn add_files(&mut self, writer: &mut TableWriter, place: Option<Place>) -> Result<()> {
        for committable in writer.prepare(Epoch(0), None).await? {
            if let Prepared::File(file) = Prepared::parse(&committable)? {
                self.flush.files.push((file, place));
                self.committables.push(committable);
            }
        }
        Ok(())
    }

    /// Stages a copy of a file of insertions.
    async fn copy(&mut self, change: &ChangeFile, context: &ConnectorContext) -> Result<()> {
        let writer = self.next_writer();
        let staged = format!("{FOLDER}/{writer}-0.{STAGED_EXTENSION}");
        let (_, from) = context.storage.resolve(&change.url)?;
        let copied = self.root.store.copy(&from, &join(&self.root.path, &staged)?).await;
        copied.map_err(|error| Error::storage(format!("copy '{}'", change.url), error))?;
        let name = format!("part-{writer}-0.parquet");
        let file = TableFile { name, rows: Some(change.rows), bytes: change.bytes };
        self.flush.files.push((Staged { name: staged, file }, None));
        Ok(())
    }

    /// Deletes the files that are still staged.
    async fn discard(&self) -> Result<()> {
        let start = format!("{FOLDER}/{}-", self.name);
        let mut files = self.root.list(&join(&self.root.path, FOLDER)?).await?;
        files.retain(|name, _| name.starts_with(&start));
        let paths = files.into_values().map(|file| file.location).collect();
        self.root.delete(paths).await
    }
}

/// Returns whether a relation's files and its files of insertions have the same layout.
pub(super) fn can_copy(relation: &Definition) -> bool {
    is_parquet(&relation.options) && relation.key.is_empty() && relation.partition_by.is_empty()
}

/// Returns whether parts have only insertions, each with a greater key than the one before.
async fn have_ascending_keys(
    parts: &[Part],
    relation: &Definition,
    context: &ConnectorContext,
) -> Result<bool> {
    let key = nullable(&Arc::new(relation.schema.project(&relation.key).map_err(failed)?));
    if parts.iter().any(Part::has_retractions)
        || key.fields().iter().any(|field| field.data_type().is_nested())
    {
        return Ok(false);
    }
    let mut last: Option<Vec<u8>> = None;
    for part in parts {
        let mut batches = part.read(&key, context);
        while let Some(batch) = batches.try_next().await? {
            let encoded = encode(batch.rows().columns())?;
            let keys = || encoded.iter().map(|key| key.data());
            if !last.as_deref().into_iter().chain(keys()).is_sorted_by(|one, next| one < next) {
                return Ok(false);
            }
            last = keys().next_back().map(<[u8]>::to_vec);
        }
    }
    Ok(true)
}

/// Turns upserts into lines, which begin with their kind.
fn with_kinds(upserts: &Batch, lines: &SchemaRef) -> Result<Batch> {
    let (insert, delete) = (RowKind::Insert.symbol(), RowKind::Delete.symbol());
    let kind = |weight: &i8| if *weight < 0 { delete } else { insert };
    let kinds = StringViewArray::from_iter_values(weights(upserts).values().iter().map(kind));
    let mut columns: Vec<ArrayRef> = vec![Arc::new(kinds)];
    columns.extend_from_slice(upserts.rows().columns());
    RecordBatch::try_new(Arc::clone(lines), columns).map(Batch::insert).map_err(failed)
}
