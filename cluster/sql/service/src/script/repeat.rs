//! Runs a small statement whose plan is cached: without planning, a script or the batch engine.
//!
//! Whatever it cannot do runs in the ordinary way, which then finds nothing changed.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use arrow::array::RecordBatch;
use futures::FutureExt as _;
use rainstorm_core::batch::record_batch;
use rainstorm_core::time::{TimestampMs, Zone, with_shown_zone};
use rainstorm_jobs::JobState;
use rainstorm_planner::cached::Action;
use rainstorm_planner::indexed::{Arguments, Node};
use rainstorm_planner::prepared::shape::Shape;
use rainstorm_planner::steps::Step;
use rainstorm_planner::users::User;
use rainstorm_planner::write::{WriteKind, WritePlan};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Progress};
use rainstorm_runtime::batch_query::at_transaction_time;
use rainstorm_timeline::{Timeline, Timestamp};
use tokio::sync::mpsc;

use super::Scripts;
use super::full_disk::deleted_from;
use super::plans::{Asked, Filling, KeptPlan, SHORT_BYTES, only_statement};
use super::reading::Reader;
use super::transaction::Current;
use super::transaction::state::Transaction;
use super::write::{Repeated, Written};
use super::write::{Rows, offload};
use crate::direct::{Executor, Limits};
use crate::events::{Events, Stop, send, show};
use crate::quoting::Quoting;
use crate::session::clients::Client;
use crate::session::floors::Floor;
use crate::session::state::SessionState;
use crate::statements::{LISTING_DELAY, Listing};
use arrow::datatypes::SchemaRef;
use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::prepared::insert::ValuesInsert;

/// The answer to a statement.
pub(crate) enum Answer {
    Rows {
        rows: RecordBatch,
        /// The zone in which instants are shown.
        zone: Zone,
        warnings: Vec<String>,
    },
    Written(Written),
}

impl Answer {
    /// Returns how many rows it has, or has written.
    fn rows(&self) -> u64 {
        match self {
            Self::Rows { rows, .. } => rows.num_rows() as u64,
            Self::Written(written) => written.count,
        }
    }
}

/// The values of a statement.
enum Input {
    /// The rows of an INSERT, with the columns of its table.
    Values(RecordBatch),
    Arguments(Arguments),
}

/// A statement with its plan.
struct Run<'a> {
    scripts: &'a Scripts,
    kept: &'a KeptPlan,
    timeline: Arc<Timeline>,
    floor: Floor,
    transaction: Option<Arc<Transaction>>,
    /// The value of `now()`.
    now: TimestampMs,
}

/// Aborts a transaction when it is dropped, because its statement has failed or has been cancelled.
struct Aborting<'a>(Option<&'a Transaction>);

impl Drop for Aborting<'_> {
    fn drop(&mut self) {
        self.0.take().map(|transaction| transaction.rewind(true));
    }
}

impl Scripts {
    /// Answers a request if it is such a statement. Returns the timestamp of its write, or 0.
    pub(super) async fn answer_repeated(
        self: &Arc<Self>,
        request: &ExecuteRequest,
        events: &Events,
    ) -> Result<Option<Timestamp>, Stop> {
        if request.text.len() <= SHORT_BYTES {
            return self.answer(request, events).await;
        }
        let verb = request.text.trim_start().get(.."INSERT".len());
        if !verb.is_some_and(|verb| verb.eq_ignore_ascii_case("INSERT")) {
            return Ok(None);
        }
        let (scripts, request, events) = (Arc::clone(self), request.clone(), events.clone());
        offload(async move { scripts.answer(&request, &events).await }).await
    }

    async fn answer(
        &self,
        request: &ExecuteRequest,
        events: &Events,
    ) -> Result<Option<Timestamp>, Stop> {
        let Some(statement) = only_statement(request) else { return Ok(None) };
        let (asked, floor) = (Asked::of(request, &statement), self.sessions.floors.of(request));
        let client = self.sessions.clients.of(request);
        let request_of = |statement: &StatementText| {
            Some(ExecuteRequest { text: statement.text().to_owned(), ..request.clone() })
        };
        let filling = Filling { request: &request_of, counts: true };
        let answer = tokio::select! {
            biased;
            () = events.closed() => return Err(Stop::Disconnected),
            answer = self.repeat(asked, floor, client, filling) => answer?,
        };
        match answer {
            None => Ok(None),
            Some(Answer::Written(written)) => send_written(written, events).await.map(Some),
            Some(Answer::Rows { rows, zone, warnings }) => {
                for warning in warnings {
                    send(events, Event::Warning(warning)).await?;
                }
                show(events, Arc::new(with_shown_zone(&rows.schema(), zone)), vec![rows]).await?;
                Ok(Some(Timestamp::default()))
            }
        }
    }

    /// Returns `None` if the statement must run in the ordinary way.
    pub(crate) async fn repeat(
        &self,
        asked: Asked<'_>,
        floor: Floor,
        client: Option<Arc<Client>>,
        filling: Filling<'_>,
    ) -> Result<Option<Answer>, Stop> {
        let began = self.node.clock.instant();
        let alterations = self.sessions.transactions.alterations.count();
        let Some(state) = self.planner.sessions.get_or_new(asked.session) else { return Ok(None) };
        let current = self.sessions.transactions.enter(asked.transaction(&state));
        let transaction = current.get();
        let is_usual =
            |open: &Arc<Transaction>| open.check_not_aborted().is_ok() && !open.has_definitions();
        if matches!(current, Current::Lost) || !transaction.as_ref().is_none_or(is_usual) {
            return Ok(None);
        }
        let now = self.statement_time(transaction.as_deref(), state.settings.semantics().dialect);
        let Some((kept, input)) = self.input_of(asked, &state, filling, now).await else {
            return Ok(None);
        };
        if matches!(input, Input::Values(_)) && asked.statement.text().len() > SHORT_BYTES {
            // Planning so many values might not fit, also if this is the leader's first write.
            Box::pin(self.timeline()).await?;
        }
        let fits = |open: &Arc<Transaction>| !open.is_repeatable() && kept.lineages.is_empty();
        let Some(timeline) =
            self.runner.timeline().if_open().filter(|_| transaction.as_ref().is_none_or(fits))
        else {
            return Ok(None);
        };
        let run = Run { scripts: self, kept: &kept, timeline, floor, transaction, now };
        let answer = match (&kept.plan.action, &kept.plan.node, input) {
            (Action::Write(write), _, Input::Values(rows)) => {
                run.write(Arc::clone(write), Rows::Given(rows), client, alterations).boxed().await
            }
            (Action::Query(query, ..), Some(node), Input::Arguments(arguments)) => {
                run.query(node, &arguments, query.plan.schema().inner()).await
            }
            (Action::Write(write), Some(node), Input::Arguments(arguments))
                if let Some(plan) = run.direct_plan(write, &arguments) =>
            {
                run.write(plan, Rows::Computed(node, &arguments), client, alterations).boxed().await
            }
            _ => return Ok(None),
        };
        current.set_idle_timeout(kept.limits.idle_timeout);
        let time = self.node.clock.instant().since(began);
        match &answer {
            Ok(Some(answer)) => kept.count(&self.statistics, asked, time, answer.rows()),
            Ok(None) => {}
            Err(_) => self.statistics.count_failure(time),
        }
        let quoting = Quoting::allowed_if(answer.is_ok() || kept.planned.needs.hidden_reads() == 0);
        answer.inspect_err(|_| current.fail()).map_err(|stop| quoting.stop(stop))
    }

    /// Returns the cached plan of a statement, with the statement's values.
    async fn input_of(
        &self,
        asked: Asked<'_>,
        state: &SessionState,
        filling: Filling<'_>,
        now: TimestampMs,
    ) -> Option<(Arc<KeptPlan>, Input)> {
        if let Some(insert) = ValuesInsert::of(asked.statement, asked.values)
            && !asked.statement.text().contains("${")
            && let Some(kept) =
                self.plan_cache().kept_values_plan(asked, &insert, state, filling).boxed().await
            && let Action::Write(write) = &kept.plan.action
            && let Some(columns) =
                write.values.as_ref().and_then(|values| values.columns(&insert, now))
        {
            let rows = RecordBatch::try_from_iter(columns.into_iter().map(|column| ("", column)));
            return Some((Arc::clone(&kept), Input::Values(rows.ok()?)));
        }
        let shape = Shape::of(asked.statement, asked.values)?;
        let kept = self.plan_cache().kept_plan(asked, &shape, state, Some(filling)).await?;
        let arguments = kept.plan.node.as_ref().and_then(|_| kept.plan.arguments(&shape, now))?;
        Some((kept, Input::Arguments(arguments)))
    }
}

/// Tells a client what its statement has written, and returns the timestamp of that.
async fn send_written(written: Written, events: &Events) -> Result<Timestamp, Stop> {
    let Written { count, message, at } = written;
    send(events, Event::Progress(Progress { rows_out: count, ..Progress::default() })).await?;
    send(events, Event::Message(message)).await.map(|()| at)
}

impl Run<'_> {
    async fn query(
        &self,
        node: &Node,
        arguments: &Arguments,
        schema: &SchemaRef,
    ) -> Result<Option<Answer>, Stop> {
        let (Self { scripts, kept, timeline, .. }, user) = (self, self.kept.planned.user.as_ref());
        let context = &scripts.node.connectors;
        let mut executor = Executor::new(timeline, context, arguments, Limits::INLINE);
        let is_counted = node.only_lookup().is_none() && !kept.plan.relations.is_empty();
        let _permit = is_counted.then(|| scripts.statements.queries.admit(user)).transpose()?;
        let mut warning = None;
        let rows = if kept.plan.relations.is_empty() || self.find_at_once(node, &mut executor) {
            executor.run(node).await
        } else {
            let read = async {
                warning = self.take_snapshots(&mut executor).await?;
                Ok(executor.run(node).await)
            };
            scripts.statements.with_timeout(kept.plan.timeout, read.boxed()).await?
        };
        let shown = |rows: RecordBatch| {
            record_batch(Arc::clone(schema), rows.columns().to_vec(), rows.num_rows()).ok()
        };
        let Some(rows) = rows.ok().and_then(shown) else { return Ok(None) };
        let mut warnings = Vec::new();
        let identity = user.map(|user| user.identity.as_str());
        warnings.extend(scripts.pipelines.warning_of_errors(&kept.lineages, identity).await);
        for lineage in &kept.lineages {
            warnings.extend(scripts.pipelines.staleness(lineage, identity).await);
        }
        warnings.extend(warning);
        Ok(Some(Answer::Rows { rows, zone: kept.plan.semantics.zone, warnings }))
    }

    /// Gives the executor the rows of a lookup without a snapshot, if that is possible.
    fn find_at_once(&self, node: &Node, executor: &mut Executor<'_>) -> bool {
        let (pipelines, KeptPlan { planned, lineages, mirrors, .. }) =
            (&self.scripts.pipelines, self.kept);
        let is_possible = self.transaction.is_none()
            && !planned.reads.is_strict
            && (lineages.is_empty() || pipelines.views.have_moved())
            && mirrors.iter().all(|table| pipelines.sources.fault_of(table).is_none());
        let Some(lookup) = node.only_lookup().filter(|_| is_possible) else { return false };
        let from = self.floor.get().max(self.timeline.opened()).max(planned.reads.min_timestamp);
        let floor = executor.find_at_once(from, lookup).ok().flatten();
        floor.map(|floor| self.floor.raise(floor)).is_some()
    }

    /// Gives the executor the relations at the session's timestamp. Returns the warning about them.
    async fn take_snapshots(&self, executor: &mut Executor<'_>) -> Result<Option<String>, Stop> {
        let KeptPlan { plan, planned, .. } = self.kept;
        let (floor, quoting) = (self.floor.clone(), Reader::quoting_for(planned));
        let reader = Reader { floor, settings: planned.reads, quoting };
        let read =
            self.scripts.relations.read(&self.timeline, &plan.relations, &reader, false).await?;
        let own = |(url, rows)| match &self.transaction {
            Some(transaction) => (url, transaction.with_own_changes(rows)),
            None => (url, rows),
        };
        executor.snapshots = read.snapshots.into_iter().map(own).collect();
        Ok(read.warning)
    }

    /// `alterations` is their count from before the plan was found to be valid.
    async fn write(
        &self,
        plan: Arc<WritePlan>,
        rows: Rows<'_>,
        client: Option<Arc<Client>>,
        alterations: u64,
    ) -> Result<Option<Answer>, Stop> {
        let (Self { scripts, kept, transaction, .. }, user) =
            (self, self.kept.planned.user.as_ref());
        if plan.has_versions && transaction.is_some() {
            return Ok(None);
        }
        let (reads_table, deleted) = (plan.kind.reads_table(), deleted_from(&plan));
        let _permit = reads_table.then(|| scripts.statements.queries.admit(user)).transpose()?;
        let mut aborting = Aborting(transaction.as_deref());
        let repeated = Repeated {
            plan,
            rows,
            timeline: Arc::clone(&self.timeline),
            transaction: transaction.clone(),
            client,
            limits: kept.limits,
            alterations,
        };
        let (rows_out, (events, _open)) = (&AtomicU64::new(0), mpsc::channel(1));
        let (user, state) = (user.map(User::name), JobState::Running);
        let listing = Listing { name: None, user, state, delay: LISTING_DELAY, rows_out };
        let written = scripts.writes.repeat(repeated, kept.plan.timeout, listing, &events).await;
        let written = scripts.with_remedy(&deleted, written).await?;
        aborting.0 = None;
        Ok(written.map(|written| {
            self.floor.raise(written.at);
            if reads_table {
                self.floor.raise(self.timeline.now());
            }
            Answer::Written(written)
        }))
    }

    /// Returns the plan of a write that reads no other rows than those with some keys, and returns none.
    fn direct_plan(&self, write: &Arc<WritePlan>, arguments: &Arguments) -> Option<Arc<WritePlan>> {
        let KeptPlan { plan, planned, .. } = self.kept;
        (write.returning.is_none() && !write.changes_key()).then_some(())?;
        match write.kind {
            WriteKind::Update | WriteKind::Delete if !planned.reads.is_strict => {
                Some(Arc::clone(write))
            }
            WriteKind::Insert if plan.relations.is_empty() => Some(Arc::clone(write)),
            // The query of DO UPDATE has parameters too.
            WriteKind::Upsert if plan.relations.is_empty() => match plan.step(arguments)?.step {
                Step::Write(mut bound) => {
                    for query in bound.queries_mut() {
                        at_transaction_time(query, self.now).ok()?;
                    }
                    Some(bound.into())
                }
                _ => None,
            },
            _ => None,
        }
    }
}
