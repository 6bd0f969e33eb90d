//! Inserts the rows of an HTTP request into a table without a connector.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use futures::FutureExt as _;
use rainstorm_catalog::{Relation, TableDefinition};
use rainstorm_core::Error;
use rainstorm_core::semantics::Dialect;
use rainstorm_planner::prepared::literal_variables;
use rainstorm_planner::steps::Step;
use rainstorm_planner::types::identifier_sql;
use rainstorm_planner::users::USER;
use rainstorm_planner::write::{POSTED_ROWS, Transient, WritePlan};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::{Timestamp, Write};
use tokio::sync::mpsc;

use super::loads::{Load, Loaded};
use super::writer::offload;
use crate::dialects::DIALECT;
use crate::events::{Events, Stop, with_state};
use crate::planning::Planned;
use crate::script::caller::Caller;
use crate::script::transaction::Current;
use crate::script::transaction::alterations::PlannedWrites;
use crate::script::{ScriptRun, Scripts};
use crate::session::floors::CLIENT_VARIABLE;
use crate::sql_state;

/// How many requests are planned at once. The others wait, so that the query limit refuses none.
pub(super) const PLANNINGS_MAX: usize = 2;
/// How long a request may take before its commit. The HTTP API waits a little longer.
const TIMEOUT: Duration = Duration::from_secs(50);

/// The sender and the table of a request.
pub(crate) struct Poster {
    /// The definition with which the rows are decoded.
    pub(crate) table: Arc<TableDefinition>,
    /// The identity of the sender. Without one, it has the rights of an admin.
    pub(crate) user: Option<String>,
    /// The dialect in which values are assigned to columns.
    pub(crate) dialect: Dialect,
}

pub(crate) enum PostedRows {
    /// In the form that [`POSTED_ROWS`] describes.
    Decoded(RecordBatch),
    /// Written by a worker.
    Loaded(Loaded),
}

impl PostedRows {
    pub(crate) fn count(&self) -> u64 {
        match self {
            Self::Decoded(rows) => rows.num_rows() as u64,
            Self::Loaded(loaded) => loaded.count,
        }
    }
}

/// A request whose body has been read.
pub(crate) struct Posted {
    pub(crate) poster: Poster,
    pub(crate) rows: PostedRows,
    /// The URL of a log, and its change that records the request's idempotency key.
    pub(crate) receipt: Option<(String, Write)>,
}

impl Poster {
    /// Returns the script that inserts the rows into the table with this schema and name.
    fn request(&self, name: (&str, &str)) -> ExecuteRequest {
        let name = <[_; 2]>::from(name).map(identifier_sql).join(".");
        let text = format!("INSERT INTO {name} DEFAULT VALUES");
        let client = rainstorm_base::ids::unique_id().to_string();
        let own = [(POSTED_ROWS.to_owned(), String::new()), (CLIENT_VARIABLE.to_owned(), client)];
        let user = self.user.clone().map(|user| (USER.to_owned(), user));
        ExecuteRequest {
            variables: literal_variables(&text).into_iter().chain(own).chain(user).collect(),
            settings: [(DIALECT.to_owned(), self.dialect.name().to_owned())].into(),
            base_directory: "/".to_owned(),
            text,
            ..ExecuteRequest::default()
        }
    }

    /// Returns the INSERT of a planned script, unless the table has changed since the rows were decoded.
    fn plan_in(&self, planned: Planned) -> Result<WritePlan, Stop> {
        let decoded = &*self.table;
        let is_unchanged = match planned.relation(&decoded.name) {
            Some(Relation::Table(table)) => {
                table.columns == decoded.columns
                    && table.constraints == decoded.constraints
                    && table.options.get("path") == decoded.options.get("path")
            }
            _ => false,
        };
        let plan = planned.steps.into_iter().find_map(|step| match step {
            Step::Write(plan) if is_unchanged => Some(*plan),
            _ => None,
        });
        plan.ok_or_else(|| {
            let message = format!("table '{}' was altered during the request", decoded.name);
            with_state(sql_state::SERIALIZATION_FAILURE, message)
        })
    }
}

/// Returns events that no client reads.
fn unread_events() -> Events {
    let (events, mut unread) = mpsc::channel(1);
    rainstorm_base::spawn(async move { while unread.recv().await.is_some() {} });
    events
}

impl Scripts {
    /// Returns the INSERT in the form in which a worker runs it, if a worker can.
    pub(crate) async fn posted_load(self: &Arc<Self>, poster: &Poster) -> Option<Load> {
        let snapshot = self.planner.catalog.snapshot().await.ok()?;
        let mut request = poster.request(snapshot.catalog.split(&poster.table.name));
        let _client = self.sessions.clients.sender_of(&mut request);
        let planned = self.plan_posted(&mut request, &unread_events()).await.ok()?;
        Load::of(&poster.plan_in(planned).ok()?, &self.writes.context)
    }

    async fn plan_posted(
        self: &Arc<Self>,
        request: &mut ExecuteRequest,
        events: &Events,
    ) -> Result<Planned, Stop> {
        let _permit = self.writes.posted_plannings.acquire().await;
        self.plan(request, None, &mut Current::None, events).boxed().await
    }

    /// Commits the rows together with their receipt, and returns the timestamp.
    pub(crate) async fn insert_posted(self: Arc<Self>, posted: Posted) -> Result<Timestamp, Stop> {
        let events = unread_events();
        let snapshot = self.planner.catalog.snapshot().await?;
        let mut request = posted.poster.request(snapshot.catalog.split(&posted.poster.table.name));
        let _client = self.sessions.clients.sender_of(&mut request);
        let writes = PlannedWrites::new(&self.sessions.transactions.alterations);
        let planned = self.plan_posted(&mut request, &events).await?;
        let session = Caller::new(&self, &request, &planned, Current::None);
        let script = ScriptRun::new(self, &request, &planned, session, writes)?;
        let plan = posted.poster.plan_in(planned)?;
        script.hosting(script.write_posted(plan, posted, &events).boxed(), &events).await?;
        Ok(script.session.written.get())
    }
}

impl ScriptRun {
    async fn write_posted(
        &self,
        plan: WritePlan,
        posted: Posted,
        events: &Events,
    ) -> Result<(), Stop> {
        let Posted { rows, receipt, .. } = posted;
        let source = plan.source.clone();
        let source = source.ok_or_else(|| Error::Internal("an INSERT has no rows".to_owned()))?;
        let timeline = self.scripts.timeline().await?;
        let client = self.session.client.clone();
        let writer =
            self.scripts.writes.writer(plan.into(), timeline, None, client, self.session.limits);
        let own = writer.clone();
        let prepare = async move {
            own.lock_table().await?;
            self.writes.check_not_altered(&own.plan.table)?;
            offload(async move {
                let collected = match rows {
                    PostedRows::Loaded(loaded) => loaded.into(),
                    PostedRows::Decoded(rows) => {
                        let posted = [(Transient::Proposed, std::slice::from_ref(&rows))];
                        let assigned = own.queries.run(&source, &posted).await?;
                        own.clone().collect_inserted(assigned).await?
                    }
                };
                own.prepare_insert(collected).await
            })
            .await
        };
        let mut prepared = self.waiting(Some(TIMEOUT), events, prepare.boxed()).await?;
        prepared.receipt = receipt;
        writer.commit(prepared).await?;
        self.session.note_write();
        Ok(())
    }
}
