//! The `filesystem` sink.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use rainstorm_core::connector::maintenance::{BackgroundMaintenance, Maintenance, Outcome};
use rainstorm_core::connector::options::has_order_columns;
use rainstorm_core::connector::{
    CommitId, Committable, ConnectorContext, Sink, SinkWriter, TableSnapshot,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::results::Description;
use rainstorm_core::{Error, Generation, JobId, OperatorId, Result};
use rainstorm_formats::{Format, check_type};
use rainstorm_macros::boxed;
use rainstorm_table::commit::committer::{Committer, CommitterState};
use rainstorm_table::commit::flush::Flush;
use rainstorm_table::commit::log::{CommitLog, Since};
use rainstorm_table::commit::overwrite::{Base, Overwrite};
use rainstorm_table::commit::record::folders;
use rainstorm_table::commit::snapshot::Snapshot;
use rainstorm_table::commit::state::WriterSettings;
use rainstorm_table::compaction::keyed::{column_hashes, key_names};
use rainstorm_table::maintenance::Maintainer;
use rainstorm_table::options::Options;
use rainstorm_table::partition::commit::Trigger;
use rainstorm_table::selection::table_above;
use rainstorm_table::table_root::TableRoot;
use rainstorm_table::write::encoder::PartEncoder;
use rainstorm_table::write::sequence::{self, Sequence};
use rainstorm_table::write::writer::{Names, STAGING, TableWriter};
use tokio::sync::Mutex;

use super::source::file_source;

/// Writes a table's files. They are staged until a commit moves them into the table.
#[derive(Debug)]
pub struct FilesystemSink {
    id: OperatorId,
    options: Options,
    schema: SchemaRef,
    partition_by: Vec<usize>,
    /// Whether the table is an upsert table.
    has_upserts: bool,
    /// What each commit records about this definition of the table.
    settings: WriterSettings,
    description: Option<Description>,
    /// Set for INSERT OVERWRITE, whose output appears and replaces other files when the job ends.
    overwrite: Option<Overwrite>,
    context: ConnectorContext,
    /// The state cached by the last commit.
    known: Mutex<Option<CommitterState>>,
    warnings: Mutex<Vec<String>>,
    maintainer: Arc<Maintainer>,
}

impl FilesystemSink {
    /// Creates the sink of a table.
    ///
    /// # Errors
    /// `Invalid` if an option is missing or invalid, or the format does not support a column.
    pub fn new(spec: &SinkSpec, context: &ConnectorContext) -> Result<Self> {
        let SinkTarget::Connector { options, overwrite, partition_by, .. } = &spec.target else {
            return Err(Error::Internal("the client's sink is not a connector".to_owned()));
        };
        let overwrite =
            overwrite.then(|| Overwrite::new(&spec.table, &spec.schema, partition_by, options));
        let context = &context.for_table(options);
        let has_upserts = has_order_columns(options);
        let description = Description::of_sink(options);
        let options = Options::parse(options)?;
        if options.is_input() {
            return Err(Error::Invalid(
                "'path' = '-' is the standard input, which cannot be written: use connector \
                 'print' for the standard output"
                    .to_owned(),
            ));
        }
        for (index, field) in spec.schema.fields().iter().enumerate() {
            if partition_by.contains(&index) {
                check_type("a partition directory name", field)?;
            } else {
                options.format.check_column(field, options.values)?;
            }
        }
        if options.format.has_changes() && !partition_by.is_empty() {
            return Err(Error::Invalid(format!(
                "a table with PARTITIONED BY cannot be written in format '{}': its changes would \
                 lose their order between partitions",
                options.format.name()
            )));
        }
        if options.format.messages().is_some() {
            let fields = spec.schema.fields().iter().enumerate();
            let stored = fields.filter(|(index, _)| !partition_by.contains(index));
            let stored = Schema::new(stored.map(|(_, it)| Arc::clone(it)).collect::<Vec<_>>());
            PartEncoder::new(&options, &spec.schema, &Arc::new(stored), context)?;
        }
        if let Some(commit) = &options.commit {
            let fields = partition_by.iter().map(|index| spec.schema.field(*index).name().as_str());
            commit.check(&fields.collect::<Vec<_>>())?;
        }
        Ok(Self {
            id: spec.id,
            settings: writer_settings(spec, &options),
            description,
            options,
            schema: SchemaRef::clone(&spec.schema),
            partition_by: partition_by.clone(),
            has_upserts,
            overwrite: overwrite.transpose()?,
            context: context.clone(),
            known: Mutex::default(),
            warnings: Mutex::default(),
            maintainer: Arc::new(Maintainer::new(spec, context, file_source)?),
        })
    }

    fn root(&self) -> Result<TableRoot> {
        let root = TableRoot::resolve(&self.options.path, &self.context.storage)?;
        if root.is_pattern() {
            let (url, wildcard) = (root.url(), root.wildcard());
            return Err(Error::Invalid(format!("'{url}' cannot be written: it is {wildcard}")));
        }
        Ok(root)
    }

    /// Resolves the table's path and checks that it is not a file.
    async fn directory(&self) -> Result<TableRoot> {
        let root = self.root()?;
        if root.is_taken_by_file().await? {
            let url = root.url();
            return Err(Error::Invalid(format!(
                "cannot write to '{url}': it is a file, not a directory"
            )));
        }
        Ok(root)
    }

    /// Refuses to create a table among the cluster's own files or in a partition of another table,
    /// and to overwrite all of SDFS.
    async fn check_location(&self, root: &TableRoot) -> Result<()> {
        if let Some(table) = table_above(root).await? {
            return Err(Error::Invalid(format!(
                "cannot write to '{}': it is a partition of the table at '{}'; insert into that \
                 table, with a PARTITION clause",
                root.url(),
                table.url()
            )));
        }
        if root.is_system_directory()
            && ((root.path.is_root() && self.overwrite.is_some())
                || CommitLog::list(root, Since::LastOverwrite).await?.is_empty())
        {
            return Err(Error::Invalid(format!(
                "cannot write a table at '{}': the cluster keeps system data there; give the \
                 table a directory of its own, such as 'sdfs:///tables/NAME'",
                root.url()
            )));
        }
        Ok(())
    }

    /// Creates a writer whose files have these names.
    #[doc(hidden)]
    #[boxed]
    pub async fn table_writer(&self, root: TableRoot, names: Names) -> Result<TableWriter> {
        let (mut options, context) = (self.options.clone(), self.context.clone());
        if let Some(commit) = options.commit.as_mut().filter(|_| self.overwrite.is_some()) {
            // All partitions are published, and complete, at the end.
            commit.trigger = Trigger::Published;
        }
        let (schema, partition_by) = (&self.schema, &self.partition_by);
        let is_numbered = self.has_upserts && options.format == Format::Parquet;
        let sequence = if is_numbered { Sequence::open(&root).await? } else { None };
        TableWriter::new(root, options, context, schema, partition_by, names, sequence)
    }

    /// Reads the table's commit log.
    #[doc(hidden)]
    #[boxed]
    pub async fn log(&self) -> Result<Snapshot> {
        Snapshot::read(&self.root()?, self.options.format).await
    }

    /// Commits a flush if `holds` for the log. Its partitions are complete, as after a bounded job.
    #[doc(hidden)]
    pub async fn commit_flush(
        &self,
        log: &mut Snapshot,
        flush: &Flush,
        committables: &[Committable],
        holds: impl Fn(&CommitLog) -> bool,
    ) -> Result<bool> {
        let root = self.root()?;
        sequence::raise_floor(&root, committables).await?;
        let committer = self.committer(&root);
        if !log.publish_flush(flush, &self.settings, holds, committer.now_ms).await? {
            return Ok(false);
        }
        let names = flush.files.iter().map(|(staged, _)| staged.file.name.as_str());
        let partitions: BTreeSet<&str> = folders(names).collect();
        committer.mark_complete(partitions).await.map(|()| true)
    }

    fn committer<'a>(&'a self, root: &'a TableRoot) -> Committer<'a> {
        Committer {
            root,
            sink: self.id,
            format: self.options.format,
            settings: &self.settings,
            description: self.description.as_ref(),
            partitions: self.options.commit.as_ref(),
            now_ms: self.context.clock.now_ms(),
        }
    }
}

fn writer_settings(spec: &SinkSpec, options: &Options) -> WriterSettings {
    // If readers detect headers, a file gets one whenever its first row looks like one.
    let has_header = if options.csv.header { Some(true) } else { options.csv_header };
    let has_header = has_header.filter(|_| options.format == Format::Csv);
    WriterSettings {
        key: key_names(spec),
        columns: column_hashes(spec, options),
        has_header,
        since: 0,
    }
}

#[async_trait]
impl Sink for FilesystemSink {
    async fn snapshot(&self) -> Result<Option<TableSnapshot>> {
        let root = self.directory().await?;
        self.check_location(&root).await?;
        let Some(overwrite) = &self.overwrite else { return Ok(None) };
        Ok(Some(TableSnapshot(self.committer(&root).snapshot(overwrite).await?)))
    }

    async fn start(
        &self,
        job: &JobId,
        generation: Generation,
        snapshot: TableSnapshot,
        is_exact: bool,
    ) -> Result<()> {
        let base = Base { files: snapshot.0.into_iter().collect(), is_exact };
        self.committer(&self.root()?).record_base(job, generation, base).await
    }

    async fn writer(&self, subtask: usize, attempt: &str) -> Result<Box<dyn SinkWriter>> {
        let root = self.directory().await?;
        let names = Names {
            staging: format!("{STAGING}/{}/{attempt}", self.id),
            writer: format!("{attempt}-{subtask}"),
        };
        Ok(Box::new(self.table_writer(root, names).await?))
    }

    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()> {
        let root = self.root()?;
        if self.has_upserts {
            sequence::raise_floor(&root, committables).await?;
        }
        let committer = self.committer(&root);
        if let Some(overwrite) = &self.overwrite {
            let warning = committer.overwrite(overwrite, id, committables).await?;
            self.warnings.lock().await.extend(warning);
            return Ok(());
        }
        let mut known = self.known.lock().await;
        let before = known.take();
        *known = Some(committer.commit(before, id, committables).await?);
        Ok(())
    }

    fn upkeep(&self) -> Option<Arc<dyn BackgroundMaintenance>> {
        Some(Arc::<Maintainer>::clone(&self.maintainer))
    }

    async fn maintain(&self, operation: &Maintenance) -> Result<Outcome> {
        self.maintainer.execute(operation).await
    }

    async fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut *self.warnings.lock().await)
    }

    async fn roll_back(&self, id: &CommitId) -> Result<()> {
        if self.overwrite.is_some() {
            // Nothing is published before the end, and the final commit omits the output of
            // abandoned checkpoints.
            return Ok(());
        }
        *self.known.lock().await = None;
        self.committer(&self.root()?).roll_back(id).await
    }
}
