//! Answers a lookup from the keyed store: the rows with one value of a key or an index, or all rows.
//!
//! The first lookup of a shape in a session is planned like any query, which checks it and names its
//! columns. That result is kept until its relation, its user's privileges or the session change.

use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema, SchemaRef};
use futures::{FutureExt as _, TryStreamExt as _};
use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_core::Error;
use rainstorm_core::connector::timeline::{ManagedScan, Reads};
use rainstorm_core::time::{Zone, with_shown_zone};
use rainstorm_jobs::JobState;
use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::prepared::lookup::{AccessPath, KeyValue, Lookup, Shape};
use rainstorm_planner::settings::ReadSettings;
use rainstorm_planner::steps::Step;
use rainstorm_planner::transaction::IMPLICIT_VARIABLE;
use rainstorm_planner::users::{USER, User, name_of};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, RowsFinished};
use rainstorm_relation as managed;
use rainstorm_runtime::batch_query::tables_of;
use rainstorm_timeline::{Probe, Timeline};

use super::Scripts;
use super::basis::Basis;
use super::reading::Reader;
use super::transaction::state::Transaction;
use super::views::warnings::Lineage;
use crate::events::{Events, Stop, rows_started, send, send_rows, show};
use crate::key_order::sorted_if_few;
use crate::planning::session_of;
use crate::quoting::Quoting;
use crate::session::floors::Floor;
use crate::session::state::SessionState;
use crate::statements::{LISTING_DELAY, Listing};

const PLANS_MAX: NonZero<usize> = NonZero::new(10_000).expect("not zero");
/// A longer script is not tokenized to see whether it is a lookup.
const TEXT_BYTES_MAX: usize = 4096;

/// The planned lookups, by session and shape.
pub(crate) struct LookupPlans(Mutex<LruCache<(String, Shape), Arc<LookupPlan>>>);

impl Default for LookupPlans {
    fn default() -> Self {
        Self(Mutex::new(LruCache::sparse(PLANS_MAX)))
    }
}

struct LookupPlan {
    /// What it was planned against.
    basis: Basis,
    session: Weak<SessionState>,
    timeline: Arc<Timeline>,
    path: AccessPath,
    lineage: Lineage,
    schema: SchemaRef,
    zone: Zone,
    timeout: Option<Duration>,
    reads: ReadSettings,
    /// The identity of its user.
    user: Option<String>,
    quoting: Quoting,
}

/// The answer to a lookup.
pub(crate) struct Found {
    pub(crate) rows: RecordBatch,
    /// The zone in which instants are shown.
    pub(crate) zone: Zone,
    pub(crate) warnings: Vec<String>,
}

impl Scripts {
    /// Answers a request if it is a lookup, and returns whether it was.
    pub(super) async fn answer_lookup(
        &self,
        request: &ExecuteRequest,
        events: &Events,
    ) -> Result<bool, Stop> {
        let Some(lookup) = lookup_of(request) else { return Ok(false) };
        let user = request.variables.get(USER).map(String::as_str);
        let plan = match self.cached_plan(&request.session, user, lookup.shape.clone()).await {
            Some(plan) => Some(plan),
            None => Box::pin(self.plan_lookup(request, lookup.shape)).await,
        };
        let Some(plan) = plan else { return Ok(false) };
        let floor = self.sessions.floors.of(request);
        let implicit = request.variables.get(IMPLICIT_VARIABLE);
        let transaction = implicit.map(|id| self.sessions.transactions.implicit(id)).transpose()?;
        if let Some(transaction) = &transaction {
            if transaction.has_definitions() {
                return Ok(false);
            } else if plan.path.view.is_some() {
                let _turn = transaction.turn.lock().await;
                self.commit_implicit(transaction, &floor).await?;
            } else if !lookup.values.is_empty() && transaction.has_changed(plan.path.relation.url())
            {
                return Ok(false);
            }
        }
        if lookup.values.is_empty() {
            let user = self.planner.users.sender_of(request).await?;
            let _permit = self.statements.queries.admit(user.as_ref())?;
            let user = user.as_ref().map(User::name);
            let (state, rows_out) = (JobState::Running, &AtomicU64::new(0));
            let listing = Listing { name: None, user, state, delay: LISTING_DELAY, rows_out };
            let work =
                Box::pin(self.send_all(&plan, transaction.as_deref(), floor, rows_out, events));
            let work = self.statements.with_timeout(plan.timeout, work);
            return self.statements.supervise(listing, events, work).await;
        }
        let found = tokio::select! {
            biased;
            found = self.find(&plan, floor, &lookup.values, lookup.limit) => found?,
            () = events.closed() => return Err(Stop::Disconnected),
        };
        let Some(Found { rows, zone, warnings }) = found else { return Ok(false) };
        send_warnings(events, warnings).await?;
        show(events, Arc::new(with_shown_zone(&rows.schema(), zone)), vec![rows]).await?;
        Ok(true)
    }

    /// Sends all rows of a relation, unless it is not cached.
    async fn send_all(
        &self,
        plan: &LookupPlan,
        transaction: Option<&Transaction>,
        floor: Floor,
        rows_out: &AtomicU64,
        events: &Events,
    ) -> Result<bool, Stop> {
        let AccessPath { relation, columns, .. } = &plan.path;
        let (mut snapshot, warnings) = self.snapshot_for(plan, floor).await?;
        if let Some(transaction) = transaction {
            snapshot = transaction.with_own_changes(snapshot);
        }
        let Some(rows) = plan.timeline.cached_rows(&snapshot, relation).await else {
            return Ok(false);
        };
        drop(snapshot);
        let mut batches = sorted_if_few(rows, &relation.key).await?;
        send_warnings(events, warnings).await?;
        send(events, rows_started(&with_shown_zone(&plan.schema, plan.zone), None, true)?).await?;
        while let Some(rows) = batches.try_next().await? {
            let selected = columns.iter().map(|column| Arc::clone(rows.column(*column))).collect();
            send_rows(events, &plan.result(selected)?).await?;
            rows_out.fetch_add(rows.num_rows() as u64, Ordering::Relaxed);
        }
        send(events, Event::RowsFinished(RowsFinished {})).await.map(|()| true)
    }

    /// Answers a lookup by a key or an index if its session has run one of the same shape. `client`
    /// names its floor.
    pub(crate) async fn repeat_lookup(
        &self,
        session: &str,
        client: &str,
        user: Option<&str>,
        lookup: Lookup,
    ) -> Result<Option<Found>, Stop> {
        let plan = self.cached_plan(session, user, lookup.shape).await;
        let Some(plan) = plan.filter(|_| !lookup.values.is_empty()) else { return Ok(None) };
        self.find(&plan, self.sessions.floors.named(client), &lookup.values, lookup.limit).await
    }

    async fn cached_plan(
        &self,
        session: &str,
        user: Option<&str>,
        shape: Shape,
    ) -> Option<Arc<LookupPlan>> {
        let plan = lock(&self.lookups.0).get(&(session.to_owned(), shape)).cloned()?;
        let is_current = plan.session.as_ptr() == Arc::as_ptr(&self.planner.sessions.get(session)?)
            && plan.basis.holds(user, None, &self.planner).await;
        is_current.then_some(plan)
    }

    /// Returns `None` if the query must run in the ordinary way, which also reports its errors.
    async fn plan_lookup(&self, request: &ExecuteRequest, shape: Shape) -> Option<Arc<LookupPlan>> {
        let catalog = self.planner.catalog.snapshot().await.ok()?;
        let session = self.planner.sessions.get(&request.session)?;
        session.settings.transaction().is_none().then_some(())?;
        let name = request.variables.get(USER).map(|identity| name_of(identity));
        let path = shape.access_path(&session_of(&catalog, &session), name)?;
        let timeline = self.runner.timeline().open().await.ok()?;
        let user = self.planner.users.sender_of(request).await.ok()?;
        let _permit = self.statements.plannings.admit(user.as_ref()).ok()?;
        let planned = self.planner.plan(request, None).await.ok()?;
        planned.shared_catalog().filter(|used| Arc::ptr_eq(used, &catalog))?;
        let [Step::Batch { query, .. }] = &planned.steps[..] else { return None };
        let [scan] = <[_; 1]>::try_from(tables_of(query)).ok()?;
        ManagedScan::of(&scan.options).ok()?.filter(|mark| {
            mark.reads == Reads::Rows && mark.relation.url() == path.relation.url()
        })?;
        let fields = query.plan.schema().fields();
        let stored = path.columns.iter().map(|it| path.relation.schema.field(*it).data_type());
        if !fields.iter().map(|field| field.data_type()).eq(stored) {
            return None;
        }
        let lineage = Lineage::of(&catalog.catalog, path.view.as_deref().unwrap_or_default());
        let plan = Arc::new(LookupPlan {
            basis: Basis::of(&planned, lineage.names().chain([shape.relation()]))?,
            session: Arc::downgrade(&session),
            timeline,
            lineage,
            path,
            schema: Arc::new(Schema::new(fields.clone())),
            zone: *planned.zones.first()?,
            timeout: *planned.timeouts.first()?,
            reads: planned.reads,
            user: request.variables.get(USER).cloned(),
            quoting: Reader::quoting_for(&planned),
        });
        lock(&self.lookups.0).put((request.session.clone(), shape), Arc::clone(&plan));
        Some(plan)
    }

    /// Returns the relation at the session's timestamp, and the warnings about it.
    async fn snapshot_for(
        &self,
        plan: &LookupPlan,
        floor: Floor,
    ) -> Result<(managed::Snapshot, Vec<String>), Stop> {
        let relations = std::slice::from_ref(&plan.path.relation);
        let reader = Reader { floor, settings: plan.reads, quoting: plan.quoting };
        let read = self.relations.read(&plan.timeline, relations, &reader, false).boxed().await?;
        let warnings = self
            .pipelines
            .staleness(&plan.lineage, plan.user.as_deref())
            .await
            .into_iter()
            .chain(read.warning);
        let snapshot = read.snapshots.into_values().next();
        let snapshot = snapshot.ok_or_else(|| Error::Internal("a read has no rows".to_owned()))?;
        Ok((snapshot, warnings.collect()))
    }

    /// Returns `None` if the query must run in the ordinary way.
    async fn find(
        &self,
        plan: &LookupPlan,
        floor: Floor,
        values: &[KeyValue],
        limit: usize,
    ) -> Result<Option<Found>, Stop> {
        let AccessPath { relation, columns, index, values: positions, .. } = &plan.path;
        let array = |(column, position): (&usize, &usize)| {
            array_of(&values[*position], relation.schema.field(*column).data_type())
        };
        let value: Option<Vec<_>> = index.iter().zip(positions).map(array).collect();
        let Some(value) = value else { return Ok(None) };
        let probe = Probe { relation, index, value: &value, columns, limit };
        if !plan.reads.is_strict && (plan.path.view.is_none() || self.pipelines.views.have_moved())
        {
            let from = floor.get().max(plan.timeline.opened()).max(plan.reads.min_timestamp);
            if let Some((columns, from)) = plan.timeline.look_up_at_once(from, probe)? {
                floor.raise(from);
                let warnings = Vec::from_iter(
                    self.pipelines.staleness(&plan.lineage, plan.user.as_deref()).await,
                );
                return Ok(Some(Found { rows: plan.result(columns)?, zone: plan.zone, warnings }));
            }
        }
        let found = async {
            let (snapshot, warnings) = self.snapshot_for(plan, floor).await?;
            let found = plan.timeline.look_up(&snapshot, probe);
            let Some(columns) = found.await? else { return Ok(None) };
            Ok(Some(Found { rows: plan.result(columns)?, zone: plan.zone, warnings }))
        };
        self.statements.with_timeout(plan.timeout, found.boxed()).await
    }
}

impl LookupPlan {
    fn result(&self, columns: Vec<ArrayRef>) -> Result<RecordBatch, Error> {
        RecordBatch::try_new(Arc::clone(&self.schema), columns)
            .map_err(|error| Error::compute("answer a lookup", error))
    }
}

async fn send_warnings(events: &Events, warnings: Vec<String>) -> Result<(), Stop> {
    for warning in warnings {
        send(events, Event::Warning(warning)).await?;
    }
    Ok(())
}

fn lookup_of(request: &ExecuteRequest) -> Option<Lookup> {
    let ExecuteRequest { text, session, settings, detached, .. } = request;
    if session.is_empty() || !settings.is_empty() || *detached || text.len() > TEXT_BYTES_MAX {
        return None;
    }
    let [statement] = <[_; 1]>::try_from(StatementText::split(text).ok()?).ok()?;
    Lookup::of(&statement, &[])
}

/// Returns a value in the type of its column, unless the comparison needs a conversion.
fn array_of(value: &KeyValue, column: &DataType) -> Option<ArrayRef> {
    let text = |text: &str| Arc::new(StringViewArray::from_iter_values([text]));
    let array: ArrayRef = match (value, column) {
        (KeyValue::Integer(value), _) if column.is_integer() => {
            Arc::new(Int64Array::from_value(*value, 1))
        }
        (KeyValue::String(value), DataType::Utf8View) => text(value),
        (KeyValue::Date(value) | KeyValue::String(value), DataType::Date32)
            if value.len() == "YYYY-MM-DD".len() =>
        {
            text(value)
        }
        _ => return None,
    };
    cast(&array, column).ok().filter(|array| array.null_count() == 0)
}
