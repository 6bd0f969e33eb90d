//! The `filesystem` source. Each file is a split, which several readers can share.

mod base_files;
mod blocks;
mod context;
mod csv_notes;
pub(crate) mod file_metadata;
mod listing;
mod locate;
mod messages;
pub(crate) mod pieces;
pub mod position;
pub(crate) mod posted;
pub mod pushdown;
pub(crate) mod rank;
pub mod reader;
mod relocate;
pub(crate) mod sequence;
pub(crate) mod skipped;
pub mod tail;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod text_blocks;
mod text_content;
mod text_file;
mod text_pieces;
mod text_reader;

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use object_store::path::Path;
use rainstorm_core::connector::options::{OptionError, OptionResult, has_order_columns};
use rainstorm_core::connector::{
    ConnectorContext, Divisible, PieceSize, Pieces, Source, SourceRef, Split, SplitReader,
    SplitState, TableLayout, Watch,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::storage::Input;
use rainstorm_core::{Error, Result};
use rainstorm_formats::Format;
use rainstorm_table::options::Options;
use rainstorm_table::table_root::TableRoot;

use self::base_files::Claims;
use self::pieces::{FilePieces, OnlyPiece};
use self::position::Position;
use self::pushdown::Predicates;
use self::reader::{EndedReader, FileReader, OpenFile, Opened, ReadRequest};
use self::relocate::Relocator;
use self::text_file::{TextFile, TextOrigin};
use super::watch::follow::{GuardedPieces, LogFollower};
use super::watch::monitor::{self, DirectoryMonitor, Poller};
use super::watch::undecided::{self, Undecided};

/// Reads a table's files.
#[derive(Debug)]
pub struct FilesystemSource {
    options: Options,
    /// The standard input or pipe, if the table is one.
    input: Option<Input>,
    table_schema: SchemaRef,
    schema: SchemaRef,
    predicates: Predicates,
    /// The last three columns of the table, if they give the order of its rows.
    order_columns: Option<[String; 3]>,
    limit: Option<u64>,
    has_watermark: bool,
    context: ConnectorContext,
    relocator: Relocator,
    claims: Claims,
    /// The splits of a bounded table, if they are known without a listing.
    pinned: Option<Vec<Split>>,
}

impl FilesystemSource {
    /// Creates the source for the columns in `spec.schema`.
    ///
    /// # Errors
    /// `Invalid` if an option is missing or invalid, or the format does not support a column.
    pub fn new(spec: &SourceSpec, context: &ConnectorContext) -> Result<Self> {
        Ok(Self::from_spec(spec, context)?)
    }

    pub(crate) fn from_spec(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        let options = Options::parse(&spec.options)?;
        let context = &context.for_table(&spec.options);
        if let Some(filter) = spec.filters.first()
            && options.format != Format::Parquet
        {
            return Err(Error::Invalid(format!(
                "only parquet files support the pushed-down filter {filter}"
            ))
            .into());
        }
        let input = options.input()?;
        let physical = TableLayout::of(&spec.table_schema).physical;
        for field in physical.fields() {
            let checked = options.format.check_column(field, options.values);
            checked.map_err(|error| OptionError::of_column(field.name(), error))?;
        }
        let last = physical.fields().last_chunk::<3>().filter(|_| has_order_columns(&spec.options));
        Ok(Self {
            order_columns: last.map(|fields| fields.each_ref().map(|field| field.name().clone())),
            options,
            input,
            table_schema: Arc::clone(&spec.table_schema),
            schema: Arc::clone(&spec.schema),
            predicates: Predicates::new(&spec.filters, &spec.table_schema),
            limit: spec.limit,
            has_watermark: spec.watermark.is_some(),
            context: context.clone(),
            relocator: Relocator::default(),
            claims: Claims::default(),
            pinned: None,
        })
    }

    /// Makes a bounded source read these splits, if they are given, instead of listing its files.
    pub(crate) fn pinned_to(self, pinned: Option<Vec<Split>>) -> Self {
        Self { pinned, ..self }
    }

    /// Returns whether the files hold changes.
    #[doc(hidden)]
    pub fn has_changes(&self) -> bool {
        self.options.format.has_changes()
    }

    /// Checks that a message format can decode the columns that are not in `partition_by`.
    pub(super) fn check_decoder(&self, partition_by: &[usize]) -> OptionResult<()> {
        let Some(format) = self.options.format.messages() else { return Ok(()) };
        let physical = TableLayout::of(&self.table_schema).physical;
        let mut fields = physical.fields().to_vec();
        let partitions: Vec<_> = partition_by
            .iter()
            .filter_map(|index| self.table_schema.fields().get(*index))
            .collect();
        fields.retain(|field| {
            !partitions.contains(&field)
                && self.order_columns.as_ref().is_none_or(|names| !names.contains(field.name()))
        });
        let columns = Arc::new(Schema::new(fields));
        let spec = self.options.codec_spec(Arc::clone(&columns), columns, &self.context);
        messages::check(format, &spec)
    }

    fn root(&self) -> Result<TableRoot> {
        TableRoot::resolve(&self.options.path, &self.context.storage)
    }

    /// Returns the reader of a split that has no more rows.
    fn ended(&self, id: &str, position: Position) -> Box<dyn SplitReader> {
        match self.root() {
            Ok(root) => skipped::ended(&root, id, position),
            // Standard input has no root.
            Err(_) => Box::new(EndedReader(position)),
        }
    }

    /// Opens a split's file at its position. Returns `None` if it is finished or all its rows are
    /// pruned.
    async fn open_file(&self, split: &Split, position: &mut Position) -> Result<Option<OpenFile>> {
        if position.ended {
            return Ok(None);
        }
        let first_name = self.order_columns.is_some().then(|| self.split_name(&split.id));
        let wanted = ReadRequest {
            options: &self.options,
            table_schema: &self.table_schema,
            schema: &self.schema,
            predicates: &self.predicates,
            order_columns: self.order_columns.as_ref(),
            first_name: first_name.as_deref(),
            context: &self.context,
        };
        if let Some(input) = &self.input {
            if *position != Position::default() {
                return Err(Error::Restore {
                    what: format!("the position in the {input}"),
                    reason: "it cannot be read again".to_owned(),
                });
            }
            let origin = TextOrigin::Input(&self.context.storage, input);
            let file = TextFile { origin, options: &self.options };
            return OpenFile::open_text(&file, file_metadata::values(None), position, &wanted)
                .await
                .map(Some);
        }
        let Some((root, file)) = self.locate(split, position).await? else { return Ok(None) };
        OpenFile::open(&root, file, position, &wanted).await
    }
}

#[async_trait]
impl Source for FilesystemSource {
    /// Files are ranked by commit, or by name if the table has no commit log.
    fn rank(&self, split: &Split) -> Option<i64> {
        Position::parse(&split.position).ok().map(|position| position.rank)
    }

    fn bounded(&self) -> bool {
        self.options.monitor.is_none()
    }

    fn waits(&self) -> bool {
        self.input.is_some()
    }

    fn split_name(&self, id: &str) -> String {
        if let Some(input) = &self.input {
            return input.to_string();
        }
        let file = self.root().ok().zip(Path::parse(id).ok());
        file.map_or_else(|| id.to_owned(), |(root, path)| root.display(&path))
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        if self.options.monitor.is_some() {
            // A log may continue in a file with another identity, which could be in another
            // worker's shard.
            let rotates = self.options.follow && !self.root()?.is_remote();
            let is_one = self.has_watermark || rotates || self.has_changes();
            return Ok(if self.options.follow {
                undecided::unknown(&self.root()?, is_one).await
            } else {
                DirectoryMonitor::unknown(is_one)
            });
        }
        if let Some(splits) = &self.pinned {
            return Ok(splits.clone());
        }
        if self.input.is_some() {
            let position = Position::default().print();
            return Ok(vec![Split { id: self.options.path.clone(), position }]);
        }
        listing::splits(&self.root()?, self.order_columns.is_some(), self.options.allows_empty)
            .await
    }

    fn split_bytes(&self, split: &Split) -> Option<u64> {
        Some(Position::parse(&split.position).ok()?.file?.bytes())
    }

    async fn cut(&self, split: Split, parts: usize) -> Result<Vec<Split>> {
        if self.options.format != Format::Parquet || !self.bounded() {
            return Ok(vec![split]);
        }
        let mut whole = Position::parse(&split.position)?;
        if whole.until.is_some() {
            return Ok(vec![split]);
        }
        let opened = self.open_file(&split, &mut whole).await?.map(|file| file.rows);
        let opened = opened.filter(|_| whole.moved.is_none());
        let Some(Opened::Parquet(file)) = opened else { return Ok(vec![split]) };
        let part = |rows: std::ops::Range<u64>| {
            let position = Position { row: rows.start, until: Some(rows.end), ..whole.clone() };
            Split { id: split.id.clone(), position: position.print() }
        };
        Ok(file.parts(parts).into_iter().map(part).collect())
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let mut position = Position::parse(&split.position)?;
        Ok(match self.open_file(split, &mut position).await {
            Ok(Some(file)) => Box::new(FileReader::new(file, position, self.limit)?),
            Ok(None) => self.ended(&split.id, Position { ended: true, ..position }),
            Err(error) => self.open_base_files(split).await?.ok_or(error)?,
        })
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        self.check_unread(splits).await
    }

    fn divisible(self: Arc<Self>) -> Option<Arc<dyn Divisible>> {
        // Readers of pieces do not know how many rows the others have read.
        let is_limited = self.limit.is_some() && self.bounded();
        if is_limited || self.input.is_some() { None } else { Some(self) }
    }
}

#[async_trait]
impl Divisible for FilesystemSource {
    async fn pieces(&self, split: &Split, size: PieceSize) -> Result<Box<dyn Pieces>> {
        let mut position = Position::parse(&split.position)?;
        let id = split.id.clone();
        let opened = self.open_file(split, &mut position).await.transpose();
        if let Some(file) = opened {
            if file.is_err()
                && let Some(reader) = self.open_base_files(split).await?
            {
                return Ok(Box::new(OnlyPiece::new(id, position, reader)));
            }
            let pieces = file.map(|file| FilePieces::new(&id, file, position.clone(), size));
            let is_guarded = position.log.as_ref().is_some_and(|log| log.end.is_some());
            if let Some(path) = Path::parse(&id).ok().filter(|_| is_guarded) {
                return Ok(Box::new(GuardedPieces::new(self.root()?, path, position, pieces)));
            }
            return Ok(Box::new(pieces?));
        }
        let position = Position { ended: true, ..position };
        let reader = self.ended(&id, position.clone());
        Ok(Box::new(OnlyPiece::new(id, position, reader)))
    }

    fn watch(&self, splits: &mut Vec<SplitState>) -> Result<Option<Arc<dyn Watch>>> {
        let Some(interval) = self.options.monitor else { return Ok(None) };
        if !monitor::has_shards(splits) {
            // Another worker monitors the table for new files.
            return Ok(None);
        }
        let (root, poller) = (self.root()?, Poller::new(Arc::clone(&self.context.clock), interval));
        Ok(Some(if self.options.follow && undecided::is_undecided(splits) {
            Arc::new(Undecided::new(root, poller, self.options.clone(), splits))
        } else if self.options.follow && !monitor::tracks_commits(splits) {
            Arc::new(LogFollower::new(root, poller, self.options.clone(), splits)?)
        } else {
            let monitor = DirectoryMonitor::new(root, poller, splits)?;
            Arc::new(monitor.until_removal(self.options.last_removal))
        }))
    }
}

/// Reads one file for a compaction; see [`FileSource`](rainstorm_table::compaction::keyed::FileSource).
pub fn file_source(
    spec: &SourceSpec,
    context: &ConnectorContext,
    id: String,
) -> Result<(SourceRef, Split)> {
    let split = Split { id, position: Position::default().print() };
    Ok((Arc::new(FilesystemSource::new(spec, context)?), split))
}
