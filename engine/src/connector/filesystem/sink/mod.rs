//! Writes a table's files.

pub(crate) mod name_limits;
mod part;
pub(crate) mod rolling;
mod spool;
#[cfg(test)]
mod tests;
pub(crate) mod writer;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use tokio::sync::Mutex;

use self::writer::{Names, STAGING, TableWriter};
use super::commit::committer::{Committer, Known};
use super::commit::log::{CommitLog, Since};
use super::commit::overwrite::{Base, Overwrite};
use super::location::Place;
use super::options::Options;
use super::partition::commit::Trigger;
use crate::connector::{CommitId, Committable, ConnectorContext, Sink, SinkWriter, TableSnapshot};
use crate::format::check_type;
use crate::graph::{SinkSpec, SinkTarget};
use crate::storage::Storage;
use crate::time::ClockRef;
use crate::{Error, Generation, JobId, OperatorId, Result};

/// Writes a table's files: they are staged until a commit moves and names them.
#[derive(Debug)]
pub struct FilesystemSink {
    id: OperatorId,
    options: Options,
    schema: SchemaRef,
    partition_by: Vec<usize>,
    /// INSERT OVERWRITE: what the job writes appears, and replaces other files, when it ends.
    overwrite: Option<Overwrite>,
    storage: Storage,
    clock: ClockRef,
    /// What the last commit has found out.
    known: Mutex<Option<Known>>,
    warnings: Mutex<Vec<String>>,
}

impl FilesystemSink {
    /// Makes the sink of a table.
    ///
    /// # Errors
    /// `Invalid` where an option is missing or wrong, or the format cannot hold a column.
    pub fn new(spec: &SinkSpec, context: &ConnectorContext) -> Result<Self> {
        let SinkTarget::Connector { options, overwrite, partition_by, .. } = &spec.target else {
            return Err(Error::Internal("the client's sink is not a connector".to_owned()));
        };
        let overwrite =
            overwrite.then(|| Overwrite::new(&spec.table, &spec.schema, partition_by, options));
        let options = Options::parse(options)?;
        if options.is_input() {
            return Err(Error::Invalid(
                "'path' = '-' is the standard input, which is only read: connector 'print' writes to \
                 the standard output"
                    .to_owned(),
            ));
        }
        for (index, field) in spec.schema.fields().iter().enumerate() {
            if partition_by.contains(&index) {
                check_type("the name of a folder", field)?;
            } else {
                options.format.check_column(field)?;
            }
        }
        if let Some(commit) = &options.commit {
            let fields = partition_by.iter().map(|index| spec.schema.field(*index).name().as_str());
            commit.check(&fields.collect::<Vec<_>>())?;
        }
        Ok(Self {
            id: spec.id,
            options,
            schema: SchemaRef::clone(&spec.schema),
            partition_by: partition_by.clone(),
            overwrite: overwrite.transpose()?,
            storage: context.storage.clone(),
            clock: Arc::clone(&context.clock),
            known: Mutex::default(),
            warnings: Mutex::default(),
        })
    }

    fn place(&self) -> Result<Place> {
        let place = Place::resolve(&self.options.path, &self.storage)?;
        if place.is_pattern() {
            let (url, wildcard) = (place.url(), place.wildcard());
            return Err(Error::Invalid(format!("'{url}' cannot be written: it is {wildcard}")));
        }
        Ok(place)
    }

    /// Returns the table's place, after checking that it is not a file.
    async fn directory(&self) -> Result<Place> {
        let place = self.place()?;
        if place.head(&place.path).await?.is_some() {
            let url = place.url();
            return Err(Error::Invalid(format!("'{url}' is a file, a directory is written")));
        }
        Ok(place)
    }

    /// Refuses to create a table among the cluster's own files, and to overwrite all of SDFS.
    async fn check_location(&self, place: &Place) -> Result<()> {
        if place.is_system_directory()
            && ((place.path.is_root() && self.overwrite.is_some())
                || CommitLog::list(place, Since::LastOverwrite).await?.is_empty())
        {
            return Err(Error::Invalid(format!(
                "cannot write a table at '{}': the cluster keeps system data there; give the \
                 table a directory of its own, such as 'sdfs:///tables/NAME'",
                place.url()
            )));
        }
        Ok(())
    }

    fn committer<'a>(&'a self, place: &'a Place) -> Committer<'a> {
        Committer {
            place,
            sink: self.id,
            format: self.options.format,
            partitions: self.options.commit.as_ref(),
            now_ms: self.clock.now_ms(),
        }
    }
}

#[async_trait]
impl Sink for FilesystemSink {
    async fn snapshot(&self) -> Result<Option<TableSnapshot>> {
        let place = self.directory().await?;
        self.check_location(&place).await?;
        let Some(overwrite) = &self.overwrite else { return Ok(None) };
        Ok(Some(TableSnapshot(self.committer(&place).snapshot(overwrite).await?)))
    }

    async fn start(
        &self,
        job: &JobId,
        generation: Generation,
        snapshot: TableSnapshot,
        is_exact: bool,
    ) -> Result<()> {
        let base = Base { files: snapshot.0.into_iter().collect(), is_exact };
        self.committer(&self.place()?).record_base(job, generation, base).await
    }

    async fn writer(&self, subtask: usize, attempt: &str) -> Result<Box<dyn SinkWriter>> {
        let place = self.directory().await?;
        let names = Names {
            staging: format!("{STAGING}/{}/{attempt}", self.id),
            writer: format!("{attempt}-{subtask}"),
        };
        let (mut options, clock) = (self.options.clone(), Arc::clone(&self.clock));
        if let Some(commit) = options.commit.as_mut().filter(|_| self.overwrite.is_some()) {
            // All partitions are published, and complete, at the end.
            commit.trigger = Trigger::Published;
        }
        let (schema, partition_by) = (&self.schema, &self.partition_by);
        Ok(Box::new(TableWriter::new(place, options, clock, schema, partition_by, names)?))
    }

    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()> {
        let place = self.place()?;
        let committer = self.committer(&place);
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

    async fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut *self.warnings.lock().await)
    }

    async fn roll_back(&self, id: &CommitId) -> Result<()> {
        if self.overwrite.is_some() {
            // Nothing is published before the end, and the commit at the end leaves out what it
            // does not continue from.
            return Ok(());
        }
        *self.known.lock().await = None;
        self.committer(&self.place()?).roll_back(id).await
    }
}
