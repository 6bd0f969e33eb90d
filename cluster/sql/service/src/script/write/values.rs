//! Runs an INSERT of literals and parameters without planning it.
//!
//! The first INSERT of a shape is planned like any statement, which checks it and the rights of its
//! user. That plan is kept until its table, its user's privileges or the session change.

use std::num::NonZero;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use arrow::array::RecordBatch;
use futures::future::OptionFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::prepared::insert::{Shape, ValuesInsert};
use rainstorm_planner::steps::Step;
use rainstorm_planner::transaction::{IMPLICIT_VARIABLE, TransactionLimits};
use rainstorm_planner::users::{USER, name_of};
use rainstorm_planner::write::WritePlan;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Progress};
use rainstorm_timeline::Timestamp;

use super::Writes;
use super::errors::failed;
use super::writer::{confirmation, offload};
use crate::events::{Events, Stop, send};
use crate::planning::{Planned, session_of};
use crate::script::basis::Basis;
use crate::session::clients::Client;
use crate::session::floors::Floor;
use crate::session::state::SessionState;

const PLANS_MAX: NonZero<usize> = NonZero::new(10_000).expect("not zero");
/// A longer request is not tokenized on the threads that serve RPC.
const TEXT_BYTES_MAX: usize = 128 << 10;
/// Fewer bytes of rows are not worth a thread.
const TINY_BYTES: usize = 16 << 10;

/// A user's identity, the name of a session unless that has no state of its own, and a shape.
type Key = (Option<String>, Option<String>, Shape);

/// The planned INSERTs.
pub(super) struct InsertPlans(Mutex<LruCache<Key, Arc<InsertPlan>>>);

impl Default for InsertPlans {
    fn default() -> Self {
        Self(Mutex::new(LruCache::sparse(PLANS_MAX)))
    }
}

struct InsertPlan {
    /// What it was planned against.
    basis: Basis,
    session: Weak<SessionState>,
    write: Arc<WritePlan>,
    timeout: Option<Duration>,
    limits: TransactionLimits,
}

/// The outcome of an INSERT.
pub(crate) struct Inserted {
    pub(crate) count: u64,
    pub(crate) message: String,
    pub(crate) at: Timestamp,
}

impl Writes {
    /// Keeps the plan of a request if it is an INSERT … VALUES.
    pub(in crate::script) fn remember_insert(&self, request: &ExecuteRequest, planned: &Planned) {
        if let ([Step::Write(write)], true) = (&planned.steps[..], is_plain(request))
            && let Some(values) = &write.values
            && let Some(session) = planned.session_state()
            && let Some(basis) = Basis::of(planned, [values.shape().table()])
        {
            let user = request.variables.get(USER).map(String::as_str);
            let key = key_of(user, &request.session, session, values.shape().clone());
            let mut write = WritePlan::clone(write);
            // Its query has the first statement's values.
            write.source = None;
            let plan = InsertPlan {
                basis,
                session: Arc::downgrade(session),
                write: Arc::new(write),
                timeout: planned.timeouts.first().copied().flatten(),
                limits: planned.transaction_limits(),
            };
            lock(&self.inserts.0).put(key, Arc::new(plan));
        }
    }

    /// Answers a request if it is an INSERT that needs no planning. Returns the timestamp of its write.
    pub(in crate::script) async fn answer_insert(
        &self,
        request: &ExecuteRequest,
        events: &Events,
    ) -> Result<Option<Timestamp>, Stop> {
        let text = request.text.trim_start();
        let is_insert =
            text.get(.."INSERT".len()).is_some_and(|it| it.eq_ignore_ascii_case("INSERT"));
        if !is_insert || !is_plain(request) || text.len() > TEXT_BYTES_MAX || text.contains("${") {
            return Ok(None);
        }
        let statements = StatementText::split(text).unwrap_or_default();
        let [statement] = &statements[..] else { return Ok(None) };
        let Some(insert) = ValuesInsert::of(statement, &[]) else { return Ok(None) };
        let (user, floor) =
            (request.variables.get(USER).map(String::as_str), self.sessions.floors.of(request));
        let implicit = request.variables.get(IMPLICIT_VARIABLE).map(String::as_str);
        let client = self.sessions.clients.of(request);
        let inserting =
            self.repeat_insert(&request.session, client, user, implicit, &floor, &insert).boxed();
        let inserted = tokio::select! {
            biased;
            () = events.closed() => return Err(Stop::Disconnected),
            inserted = inserting => inserted?,
        };
        let Some(Inserted { count, message, at }) = inserted else { return Ok(None) };
        send(events, Event::Progress(Progress { rows_out: count, ..Progress::default() })).await?;
        send(events, Event::Message(message)).await.map(|()| Some(at))
    }

    /// Runs an INSERT if one of its shape has been planned, and its values are easy to convert. `implicit` is
    /// the id of its implicit transaction.
    pub(crate) async fn repeat_insert(
        &self,
        session: &str,
        client: Option<Arc<Client>>,
        user: Option<&str>,
        implicit: Option<&str>,
        floor: &Floor,
        insert: &ValuesInsert<'_>,
    ) -> Result<Option<Inserted>, Stop> {
        let alterations = self.sessions.transactions.alterations.count();
        let Some(plan) = self.insert_plan(session, user, implicit, &insert.shape).await? else {
            return Ok(None);
        };
        let Some(timeline) = self.timeline.if_open() else { return Ok(None) };
        let values = plan.write.values.as_ref();
        let Some(columns) = values.and_then(|it| it.columns(insert, self.context.clock.now_ms()))
        else {
            return Ok(None);
        };
        let rows = RecordBatch::try_from_iter(columns.into_iter().map(|column| ("", column)))
            .map_err(failed)?;
        let is_tiny = row_bytes(&rows) < TINY_BYTES;
        let transaction = implicit.map(|id| self.sessions.transactions.implicit(id)).transpose()?;
        let _turn = OptionFuture::from(transaction.as_ref().map(|open| open.turn.lock())).await;
        if let Some(transaction) = &transaction {
            let has_room =
                transaction.has_room(rows.num_rows(), row_bytes(&rows), plan.limits.bytes_max);
            if !has_room || plan.write.has_versions {
                return Ok(None);
            }
        }
        let write = Arc::clone(&plan.write);
        let writer = self.writer(write, timeline, transaction.clone(), client, plan.limits);
        let prepare = async {
            writer.lock_table().await?;
            if self.sessions.transactions.alterations.affect(&plan.write.table, alterations) {
                return Ok(None);
            }
            let collect = writer.clone().collect_inserted(stream::iter([Ok(rows)]).boxed()).boxed();
            let rows = if is_tiny { collect.await } else { offload(collect).await }?;
            let prepare = writer.clone().prepare_insert(rows, self.key_locks.clone()).boxed();
            if is_tiny { prepare.await } else { offload(prepare).await }.map(Some)
        };
        let Some(prepared) = self.statements.with_timeout(plan.timeout, prepare.boxed()).await?
        else {
            return Ok(None);
        };
        let count = prepared.outcome.count;
        let at = writer.commit(prepared).await?.unwrap_or_default();
        floor.raise(at);
        Ok(Some(Inserted { count, message: confirmation(&plan.write, count), at }))
    }

    async fn insert_plan(
        &self,
        session: &str,
        user: Option<&str>,
        implicit: Option<&str>,
        shape: &Shape,
    ) -> Result<Option<Arc<InsertPlan>>, Stop> {
        let state = self.planner.sessions.begin(session)?;
        let shared = self.planner.seen_by(implicit).await?.snapshot;
        let Some(shape) = shape.resolved(&session_of(&shared, &state), user.map(name_of)) else {
            return Ok(None);
        };
        let key = key_of(user, session, &state, shape);
        let Some(plan) = lock(&self.inserts.0).get(&key).cloned() else { return Ok(None) };
        let is_current = (key.1.is_none() || plan.session.as_ptr() == Arc::as_ptr(&state))
            && plan.basis.holds(user, implicit, &self.planner).await;
        Ok(is_current.then_some(plan))
    }
}

/// Sessions without settings and temporary objects share their plans. The HTTP API has a new session
/// for each request.
fn key_of(user: Option<&str>, session: &str, state: &SessionState, shape: Shape) -> Key {
    let session = (*state != SessionState::default()).then(|| session.to_owned());
    (user.map(str::to_owned), session, shape)
}

/// Returns whether a request is a statement of a session, and asks for nothing else.
fn is_plain(request: &ExecuteRequest) -> bool {
    let ExecuteRequest { session, settings, job_name, restore, detached, from, .. } = request;
    let is_restorable = *detached || !job_name.is_empty() || restore.is_some() || !from.is_empty();
    !session.is_empty() && settings.is_empty() && !is_restorable
}
