//! Dispatches one step of a script to the component that runs it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_base::sync::lock;
use rainstorm_core::Error;
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::time::Zone;
use rainstorm_planner::settings::Placement;
use rainstorm_planner::steps::{JobPlan, Step};
use rainstorm_planner::syntax::SecretCommand;
use rainstorm_planner::transaction::LockMode;
use rainstorm_planner::users::UserCommand;
use rainstorm_proto::client::execute_event::Event;

use super::ScriptRun;
use super::pipeline;
use crate::batch::BatchStep;
use crate::events::{Events, Stop, send, show};
use crate::limits::Permit;
use crate::planning::is_durable;
use crate::secrets;
use crate::show::members::{table_of_members, with_pools};
use crate::show::{analyze, jobs as show_jobs};

/// Returns whether the rows of the next step go to this one, and not to the client.
pub(super) fn takes_next_rows(step: &Step) -> bool {
    matches!(step, Step::Copy(_)) || matches!(step, Step::Write(plan) if plan.has_job())
}

impl ScriptRun {
    /// Returns whether a step only returns rows, which a detached script discards.
    pub(super) fn is_skipped(&self, step: &Step) -> bool {
        self.detached
            && match step {
                Step::Done { .. }
                | Step::Warning { .. }
                | Step::AlterJob { .. }
                | Step::Copy(_)
                | Step::Write(_)
                | Step::Purge(_)
                | Step::View(_)
                | Step::Reading(_)
                | Step::Flush
                | Step::Transaction(_)
                | Step::Created(_) => false,
                // The earlier leader has run it, and the name may be in use again.
                Step::StopJob { .. } | Step::DropJob { .. } => self.is_resumed,
                Step::Maintain(_, it) => matches!(it, Maintenance::ShowPartitions(_)),
                // The earlier leader has applied it, and the secret may have changed since.
                Step::Secret(command) => self.is_resumed || *command == SecretCommand::Show,
                Step::Rows(_)
                | Step::AnalyzeJob { .. }
                | Step::ShowJobs
                | Step::Subscribe(_)
                | Step::ShowMembers
                | Step::User(_)
                | Step::Batch { .. } => true,
                Step::Pipeline(step) => pipeline::columns_of(step).is_some(),
                Step::Job(plan) => !is_durable(plan),
            }
    }

    pub(super) async fn step(
        &self,
        number: usize,
        step: Step,
        timeout: Option<Duration>,
        zone: Zone,
        events: &Events,
    ) -> Result<(), Stop> {
        let storage = &self.scripts.node.connectors.storage;
        match step {
            Step::Done { message } => send(events, Event::Message(message)).await,
            Step::Warning { message } => send(events, Event::Warning(message)).await,
            Step::Rows(rows) => show(events, rows.schema(), vec![rows]).await,
            Step::Maintain(table, operation) => {
                self.maintain(number, &table, operation, timeout, events).boxed().await
            }
            Step::Copy(_) | Step::Write(_) => {
                Err(Error::Internal("a step that takes rows has no query".to_owned()).into())
            }
            Step::Created(created) => {
                self.confirmed_tables.fetch_add(1, Ordering::Relaxed);
                send(events, Event::Message(created.message)).await
            }
            Step::Purge(purge) => self.scripts.purges.purge(&purge, events).boxed().await,
            Step::View(step) if step.is_implied => {
                self.waiting(timeout, events, self.await_rebuild(&step, events).boxed()).await
            }
            Step::View(step) => self.view_step(&step, timeout, events).boxed().await,
            Step::Pipeline(step) => self.pipeline_step(step, timeout, events).boxed().await,
            Step::Subscribe(it) => self.subscribe(*it, timeout, zone, events).boxed().await,
            Step::ShowJobs => {
                let rows = show_jobs::rows(&self.scripts.jobs.list())?;
                show(events, rows.schema(), vec![rows]).await
            }
            Step::AlterJob { name, parallelism } => {
                let message = self.scripts.rescaler.rescale(&name, parallelism).await?;
                send(events, Event::Message(message)).await
            }
            Step::StopJob { name } => {
                self.scripts.stop_job(&name).await.map_err(Error::from)?;
                send(events, Event::Message(format!("job {name} stopped"))).await
            }
            Step::DropJob { name, if_exists } => {
                self.drop_job(&name, if_exists, events).boxed().await
            }
            Step::Secret(it) => secrets::execute(storage, it, events).await,
            Step::User(command) => self.user_step(command, events).boxed().await,
            Step::ShowMembers => self.show_members(events).await,
            Step::AnalyzeJob { name } => self.analyze_job(&name, events).await,
            Step::Batch { query, memory_budget_bytes, analyzed, placement } => {
                self.query(query, (memory_budget_bytes, analyzed, placement), timeout, zone, events)
                    .boxed()
                    .await
            }
            Step::Reading(settings) => {
                lock(&self.session.reader).settings = settings;
                Ok(())
            }
            Step::Flush => self.waiting(timeout, events, self.flush(None, events).boxed()).await,
            Step::Transaction(step) => self.transaction_step(step, timeout, events).boxed().await,
            Step::Job(plan) => self.job_step(number, *plan, timeout, zone, events).boxed().await,
        }
    }

    async fn job_step(
        &self,
        number: usize,
        plan: JobPlan,
        timeout: Option<Duration>,
        zone: Zone,
        events: &Events,
    ) -> Result<(), Stop> {
        let _permit = (!is_durable(&plan)).then(|| self.admit_query(&plan)).transpose()?;
        // A job that can be restored may outlive its statement and its leader, and so takes no locks.
        let _locks = if is_durable(&plan) && plan.bounded && !self.named && !self.detached {
            let sinks = plan.graph.stages.iter().filter_map(|stage| stage.sink.as_ref()).collect();
            let locking = self.lock_sinks(sinks, LockMode::RowExclusive).boxed();
            Some(self.waiting(timeout, events, locking).await?)
        } else {
            None
        };
        let job = Box::pin(self.job(number, plan, zone, events));
        self.scripts.statements.with_timeout(timeout, job).await
    }

    async fn user_step(&self, command: UserCommand, events: &Events) -> Result<(), Stop> {
        let users = &self.scripts.planner.users;
        users.execute(command, self.session.user.as_ref(), &self.session.accounts, events).await?;
        self.scripts.pipelines.await_forbidden_builds().boxed().await;
        Ok(())
    }

    async fn show_members(&self, events: &Events) -> Result<(), Stop> {
        let members = self.scripts.admin.members();
        let rows = table_of_members(&members)
            .and_then(|rows| with_pools(&rows, &members, Some(&*self.scripts.node.members)))
            .map_err(|error| Error::compute("list members", error))?;
        show(events, rows.schema(), vec![rows]).await
    }

    async fn analyze_job(&self, name: &str, events: &Events) -> Result<(), Stop> {
        let unknown = || Error::Invalid(format!("there is no job {name}"));
        let job = self.scripts.jobs.find_by_name(name).ok_or_else(unknown)?;
        analyze::job(&job, events).await
    }

    async fn query(
        &self,
        mut query: Arc<BatchQuery>,
        (memory_budget_bytes, analyzed, placement): (usize, bool, Placement),
        timeout: Option<Duration>,
        zone: Zone,
        events: &Events,
    ) -> Result<(), Stop> {
        let connectors = {
            let mut queries = [&mut query];
            self.waiting(timeout, events, self.prepare_queries(&mut queries, true, events).boxed())
                .await?
        };
        let name = self.named.then_some(self.name.as_str());
        let (query, user, connectors) = (&*query, self.session.user.as_ref(), &connectors);
        let step = BatchStep {
            query,
            connectors,
            memory_budget_bytes,
            placement,
            analyzed,
            timeout,
            name,
            user,
            zone,
            quoting: self.session.quoting,
        };
        self.scripts.batch.run(step, events).await
    }

    /// Runs work that may wait for other statements or for views. It can time out or be cancelled.
    pub(super) async fn waiting<T>(
        &self,
        timeout: Option<Duration>,
        events: &Events,
        work: BoxFuture<'_, Result<T, Stop>>,
    ) -> Result<T, Stop> {
        let (statements, rows_out) = (&self.scripts.statements, AtomicU64::new(0));
        let work = statements.with_timeout(timeout, work);
        statements.supervise(self.listing(&rows_out), events, work).await
    }

    /// Counts a streaming SELECT as a query if it is bounded, and otherwise as a subscription.
    fn admit_query(&self, plan: &JobPlan) -> Result<Permit<'_>, Error> {
        let statements = &self.scripts.statements;
        let limit = if plan.bounded { &statements.queries } else { &statements.subscriptions };
        limit.admit(self.session.user.as_ref())
    }
}
