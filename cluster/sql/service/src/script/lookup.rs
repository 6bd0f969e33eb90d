//! Answers a lookup from the index of its view: one row by its key, or all rows.
//!
//! The first lookup of a shape in a session is planned like any query, which checks it and names its
//! columns. That result is kept until the catalog or the session changes.

use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema, SchemaRef};
use arrow::error::ArrowError;
use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_engine::Error;
use rainstorm_engine::time::{Zone, with_shown_zone};
use rainstorm_jobs::JobState;
use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::prepared::lookup::{KeyValue, Lookup, Shape, Target};
use rainstorm_planner::script::Step;
use rainstorm_planner::user::{USER, User};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, RowsFinished};

use super::Scripts;
use super::views::warnings::Lineage;
use crate::events::{Events, Stop, rows_started, send, send_rows, show};
use crate::planning::session_of;
use crate::session::catalog::Snapshot;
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
    catalog: Weak<Snapshot>,
    session: Weak<SessionState>,
    target: Target,
    lineage: Lineage,
    schema: SchemaRef,
    zone: Zone,
    timeout: Option<Duration>,
}

/// The row that a lookup has found, if any, and the zone in which instants are shown.
pub(crate) type Found = (RecordBatch, Zone);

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
        if lookup.values.is_empty() {
            let user = self.planner.users.sender_of(request).await?;
            let _permit = self.statements.queries.admit(user.as_ref())?;
            let user = user.as_ref().map(User::name);
            let (state, rows_out) = (JobState::Running, &AtomicU64::new(0));
            let listing = Listing { name: None, user, state, delay: LISTING_DELAY, rows_out };
            let work = Box::pin(self.send_all(&plan, rows_out, events));
            let work = self.statements.with_timeout(plan.timeout, work);
            return self.statements.supervise(listing, events, work).await;
        }
        let found = tokio::select! {
            biased;
            found = self.find(&plan, &lookup.values) => found?,
            () = events.closed() => return Err(Stop::Disconnected),
        };
        let Some((rows, zone)) = found else { return Ok(false) };
        self.warn_if_stale(&plan, events).await?;
        show(events, Arc::new(with_shown_zone(&rows.schema(), zone)), vec![rows]).await?;
        Ok(true)
    }

    /// Sends all rows of a view, unless it has no index.
    async fn send_all(
        &self,
        plan: &LookupPlan,
        rows_out: &AtomicU64,
        events: &Events,
    ) -> Result<bool, Stop> {
        let Some(mut export) = self.indexes.export(&plan.target).await else { return Ok(false) };
        self.warn_if_stale(plan, events).await?;
        send(events, rows_started(&with_shown_zone(&plan.schema, plan.zone), None, true)?).await?;
        while let Some(columns) = export.next().await? {
            let rows =
                plan.result(&columns).map_err(|error| Error::compute("read a view", error))?;
            send_rows(events, &rows).await?;
            rows_out.fetch_add(rows.num_rows() as u64, Ordering::Relaxed);
        }
        send(events, Event::RowsFinished(RowsFinished {})).await.map(|()| true)
    }

    async fn warn_if_stale(&self, plan: &LookupPlan, events: &Events) -> Result<(), Stop> {
        match self.staleness(&plan.lineage).await {
            Some(warning) => send(events, Event::Warning(warning)).await,
            None => Ok(()),
        }
    }

    /// Answers a lookup by key if its session has run one of the same shape, and it needs no warning.
    pub(crate) async fn repeat_lookup(
        &self,
        session: &str,
        user: Option<&str>,
        lookup: Lookup,
    ) -> Result<Option<Found>, Stop> {
        let plan = self.cached_plan(session, user, lookup.shape).await;
        let Some(plan) = plan.filter(|_| !lookup.values.is_empty()) else { return Ok(None) };
        if self.staleness(&plan.lineage).await.is_some() {
            return Ok(None);
        }
        self.find(&plan, &lookup.values).await
    }

    async fn cached_plan(
        &self,
        session: &str,
        user: Option<&str>,
        shape: Shape,
    ) -> Option<Arc<LookupPlan>> {
        let plan = lock(&self.lookups.0).get(&(session.to_owned(), shape)).cloned()?;
        // Every role may read a view.
        if let Some(user) = user {
            self.planner.users.role_of(user).await.ok()??;
        }
        let (catalog, session) =
            (self.planner.catalog.snapshot().await.ok()?, self.planner.sessions.get(session)?);
        let is_current = plan.catalog.as_ptr() == Arc::as_ptr(&catalog)
            && plan.session.as_ptr() == Arc::as_ptr(&session);
        is_current.then_some(plan)
    }

    /// Returns `None` if the query must run in the ordinary way, which also reports its errors.
    async fn plan_lookup(&self, request: &ExecuteRequest, shape: Shape) -> Option<Arc<LookupPlan>> {
        let catalog = self.planner.catalog.snapshot().await.ok()?;
        let session = self.planner.sessions.get(&request.session)?;
        let target = shape.target(&session_of(&catalog, &session))?;
        let user = self.planner.users.sender_of(request).await.ok()?;
        let _permit = self.statements.plannings.admit(user.as_ref()).ok()?;
        let planned = self.planner.plan(request, None).await.ok()?;
        planned.shared_catalog().filter(|used| Arc::ptr_eq(used, &catalog))?;
        let fields = match &planned.steps[..] {
            [Step::Batch { query, .. }] => &query.plan.schema().fields()[..],
            [Step::Job(job)] => job.query.as_ref().map(|it| &it.schema.fields()[..it.visible])?,
            _ => return None,
        };
        let stored = target.columns.iter().map(|column| &target.view.columns[*column].data_type);
        if !fields.iter().map(|field| field.data_type()).eq(stored) {
            return None;
        }
        let plan = Arc::new(LookupPlan {
            catalog: Arc::downgrade(&catalog),
            session: Arc::downgrade(&session),
            lineage: Lineage::of(&catalog.catalog, &target.view.name),
            target,
            schema: Arc::new(Schema::new(fields.to_vec())),
            zone: *planned.zones.first()?,
            timeout: *planned.timeouts.first()?,
        });
        lock(&self.lookups.0).put((request.session.clone(), shape), Arc::clone(&plan));
        Some(plan)
    }

    async fn find(&self, plan: &LookupPlan, values: &[KeyValue]) -> Result<Option<Found>, Stop> {
        let LookupPlan { target, zone, timeout, .. } = plan;
        let columns = target.files.primary_key.iter();
        let types = columns.map(|column| target.files.table_schema.field(*column).data_type());
        let key = types.zip(&target.key).map(|(of, value)| array_of(&values[*value], of));
        let Some(key) = key.collect::<Option<Vec<_>>>() else { return Ok(None) };
        let row = async { Ok(self.indexes.get(target, &key).await) };
        let row = self.statements.with_timeout(*timeout, row).await?;
        Ok(row.and_then(|row| Some((plan.result(&row).ok()?, *zone))))
    }
}

impl LookupPlan {
    /// Selects its result from the columns of the view.
    fn result(&self, view: &[ArrayRef]) -> Result<RecordBatch, ArrowError> {
        let columns = self.target.columns.iter().map(|column| Arc::clone(&view[*column]));
        RecordBatch::try_new(Arc::clone(&self.schema), columns.collect())
    }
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
