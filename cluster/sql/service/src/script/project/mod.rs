//! The leader as the crate `rainstorm-project` uses it.

mod jobs;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::ipc::reader::StreamReader;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use rainstorm_base::format::Format;
use rainstorm_base::ids::unique_id;
use rainstorm_catalog::{Catalog, MaterializedView};
use rainstorm_core::Error;
use rainstorm_core::semantics::Dialect;
use rainstorm_macros::boxed;
use rainstorm_planner::{Needs, Planner, Switch};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteEvent, ExecuteRequest, Failed};
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedMutexGuard, mpsc};
use tonic::Status;

pub use self::jobs::{JobFit, JobStanding, SubmittedJob};
use super::Scripts;
use super::pipelines::resigned;
pub use super::transaction::migration::is_migration;
pub use super::views::switch::{NewVersion, Preview};
use crate::directory_records::{self, Record};
use crate::events::{Events, Stop, cancelled, failed_with, send};
pub use crate::planning::restored::moved_tables;

/// The objects of a project, each as its kind and its name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProjectRecord {
    /// Sorted.
    pub objects: Vec<(String, String)>,
}

impl Record for ProjectRecord {
    const FOLDER: &'static str = "catalog/_projects";
    const FORMAT: Format = Format::new("project", 1);
}

/// The last result of a script.
#[derive(Debug)]
pub struct Answer {
    /// The columns.
    pub schema: SchemaRef,
    /// The batches of rows.
    pub rows: Vec<RecordBatch>,
}

/// Reads and changes the cluster for one caller, with the rights of an admin.
pub struct ProjectHost {
    scripts: Arc<Scripts>,
    dialect: Option<Dialect>,
    events: Events,
}

fn failure(stop: impl Into<Stop>) -> Failed {
    let gone = || cancelled("the client has disconnected".to_owned());
    stop.into().into_failure().unwrap_or_else(gone)
}

impl ProjectHost {
    pub(crate) fn new(
        scripts: &Arc<Scripts>,
        dialect: Option<Dialect>,
        events: mpsc::Sender<Result<ExecuteEvent, Status>>,
    ) -> Self {
        // An embedded cluster resumes no views by itself.
        scripts.pipelines.reconcile_views();
        Self { scripts: Arc::clone(scripts), dialect, events }
    }

    /// Returns the dialect in which the cluster starts its sessions, if it has chosen one.
    pub fn dialect(&self) -> Option<Dialect> {
        self.dialect
    }

    /// Tells the caller what happens next.
    #[boxed]
    pub async fn report(&self, progress: String) -> Result<(), Failed> {
        send(&self.events, Event::Message(progress)).await.map_err(failure)
    }

    /// Waits, unless the caller or the leader is gone.
    #[boxed]
    pub async fn pause(&self, time: Duration) -> Result<(), Failed> {
        tokio::select! {
            () = self.scripts.node.clock.sleep(time) => Ok(()),
            () = self.events.closed() => Err(failure(Stop::Disconnected)),
            () = self.scripts.pipelines.stopped.cancelled() => Err(failure(resigned())),
        }
    }

    /// Waits until no other caller applies a project. The result keeps them out.
    #[boxed]
    pub async fn take_turn(&self) -> Result<OwnedMutexGuard<()>, Failed> {
        let turn = || Arc::clone(&self.scripts.project_turn);
        if let Ok(guard) = turn().try_lock_owned() {
            return Ok(guard);
        }
        self.report("waiting for another apply to end".to_owned()).await?;
        Ok(turn().lock_owned().await)
    }

    /// Returns the shared catalog.
    #[boxed]
    pub async fn catalog(&self) -> Result<Catalog, Failed> {
        Ok(self.scripts.planner.catalog.snapshot().await.map_err(failed_with)?.catalog.clone())
    }

    /// Calls the planner on a thread of its own. It knows the users, and can infer columns.
    pub fn plan<T: Send + 'static>(
        &self,
        function: impl FnOnce(&Planner) -> T + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Failed>> {
        Box::pin(async move {
            let planner = &self.scripts.planner;
            let accounts = planner.users.for_planner().await.map_err(failure)?.for_script();
            let call = move |planner: &Planner| {
                function(&planner.with_accounts(&accounts, &Needs::default()))
            };
            planner.call(call).await.map_err(failed_with)
        })
    }

    /// Returns the records of all projects, by their names.
    #[boxed]
    pub async fn projects(&self) -> Result<BTreeMap<String, ProjectRecord>, Failed> {
        let store = &*self.scripts.node.files;
        let mut records = BTreeMap::new();
        let names = directory_records::list(store, ProjectRecord::FOLDER).await;
        for (name, _) in names.map_err(failed_with)? {
            let record = directory_records::read(store, &name).await.map_err(failed_with)?;
            records.extend(record.map(|record| (name, record)));
        }
        Ok(records)
    }

    /// Replaces the record of a project.
    #[boxed]
    pub async fn store_project(&self, name: &str, record: &ProjectRecord) -> Result<(), Failed> {
        // A former leader must not overwrite the record of its successor.
        let timeline = self.scripts.timeline().await.map_err(failed_with)?;
        timeline.confirmed_now().await.map_err(failed_with)?;
        directory_records::write(&*self.scripts.node.files, name, record).await.map_err(failed_with)
    }

    /// Runs a script, and passes its warnings on. Unless it is detached, it has a session of its own.
    #[boxed]
    pub async fn execute(&self, mut request: ExecuteRequest) -> Result<Answer, Failed> {
        if !request.detached {
            request.session = unique_id().simple().to_string();
        }
        let session = request.session.clone();
        let answer = tokio::select! {
            answer = self.answer(request) => answer,
            () = self.events.closed() => Err(Stop::Disconnected),
        };
        self.scripts.close_session(&session);
        answer.map_err(failure)
    }

    async fn answer(&self, request: ExecuteRequest) -> Result<Answer, Stop> {
        let decode = |bytes: &[u8]| {
            let reader = StreamReader::try_new(bytes, None)?;
            Ok(Answer { schema: reader.schema(), rows: reader.collect::<Result<_, _>>()? })
        };
        let decode = |bytes: &[u8]| {
            decode(bytes)
                .map_err(|error: arrow::error::ArrowError| Error::compute("decode rows", error))
        };
        let mut answer = Answer { schema: Arc::new(Schema::empty()), rows: Vec::new() };
        let mut replies = Arc::clone(&self.scripts).start_request(request);
        while let Some(Ok(ExecuteEvent { event })) = replies.next().await {
            match event {
                Some(Event::RowsStarted(started)) => answer = decode(&started.schema)?,
                Some(Event::Rows(rows)) => answer.rows.extend(decode(&rows.batches)?.rows),
                Some(warning @ Event::Warning(_)) => send(&self.events, warning).await?,
                Some(Event::Finished(_)) => return Ok(answer),
                Some(Event::Failed(failed)) => return Err(Stop::Failed(failed)),
                _ => {}
            }
        }
        Err(resigned().into())
    }

    /// Says what a new version would keep and read, if `staged` had the definitions that it uses.
    #[boxed]
    pub async fn preview(&self, staged: &Catalog, version: &NewVersion) -> Result<Preview, Failed> {
        self.scripts.preview(staged, version).await.map_err(failure)
    }

    /// Returns why a view would lose rows if it read its inputs again, if it would.
    #[boxed]
    pub async fn lost_history(&self, view: &MaterializedView) -> Result<Option<String>, Failed> {
        let catalog = self.catalog().await?;
        let lost = self.scripts.pipelines.lost_history(&view.table, &view.record, &catalog).await;
        Ok(lost.unwrap_or_else(|error| Some(error.to_string())))
    }

    /// Builds the new versions, and commits a switch. It was planned on `base`, and they in `staged`.
    #[boxed]
    pub async fn switch(
        &self,
        base: &Catalog,
        staged: &Catalog,
        switch: &Switch,
        versions: &[NewVersion],
    ) -> Result<(), Failed> {
        if self.scripts.planner.members.has_release("0.4") {
            let message =
                "a node of release 0.4 is a member of the cluster; finish the upgrade first";
            return Err(failed_with(Error::Invalid(message.to_owned())));
        }
        let work = self.scripts.switch([base, staged], switch, versions, &self.events);
        let done = self.scripts.pipelines.stopped.run_until_cancelled(work).await;
        done.ok_or_else(|| failure(resigned()))?.map_err(failure)
    }

    /// Waits until every running view has acted on the present time and on the options of its tables.
    #[boxed]
    pub async fn tick_views(&self) -> Result<(), Failed> {
        self.scripts.tick_views().await.map_err(failed_with)
    }
}
