//! Answers a lookup by key from the index of its view.
//!
//! The first lookup of a shape in a session is planned like any query, which checks it and names its
//! columns. That result is kept until the catalog or the session changes.

use std::num::NonZero;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Schema, SchemaRef};
use lru::LruCache;
use rainstorm_engine::time::{Zone, with_shown_zone};
use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::prepared::lookup::{KeyValue, Lookup, Shape, Target};
use rainstorm_planner::script::Step;
use rainstorm_planner::user::USER;
use rainstorm_proto::client::ExecuteRequest;

use super::Scripts;
use crate::events::{Events, Stop, show};
use crate::planning::session_of;
use crate::session::catalog::Snapshot;
use crate::session::state::SessionState;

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

impl LookupPlans {
    fn lock(&self) -> MutexGuard<'_, LruCache<(String, Shape), Arc<LookupPlan>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct LookupPlan {
    /// What it was planned against.
    catalog: Weak<Snapshot>,
    session: Weak<SessionState>,
    target: Target,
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
        let found = tokio::select! {
            biased;
            found = self.find(&plan, &lookup.values) => found?,
            () = events.closed() => return Err(Stop::Disconnected),
        };
        let Some((rows, zone)) = found else { return Ok(false) };
        show(events, Arc::new(with_shown_zone(&rows.schema(), zone)), vec![rows]).await?;
        Ok(true)
    }

    /// Answers a lookup if its session has run one of the same shape.
    pub(crate) async fn repeat_lookup(
        &self,
        session: &str,
        user: Option<&str>,
        lookup: Lookup,
    ) -> Result<Option<Found>, Stop> {
        let Some(plan) = self.cached_plan(session, user, lookup.shape).await else {
            return Ok(None);
        };
        self.find(&plan, &lookup.values).await
    }

    async fn cached_plan(
        &self,
        session: &str,
        user: Option<&str>,
        shape: Shape,
    ) -> Option<Arc<LookupPlan>> {
        let plan = self.lookups.lock().get(&(session.to_owned(), shape)).cloned()?;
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
        let _permit = self.statements.plannings.admit().ok()?;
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
            target,
            schema: Arc::new(Schema::new(fields.to_vec())),
            zone: *planned.zones.first()?,
            timeout: *planned.timeouts.first()?,
        });
        self.lookups.lock().put((request.session.clone(), shape), Arc::clone(&plan));
        Some(plan)
    }

    async fn find(&self, plan: &LookupPlan, values: &[KeyValue]) -> Result<Option<Found>, Stop> {
        let LookupPlan { target, schema, zone, timeout, .. } = plan;
        let columns = target.files.primary_key.iter();
        let types = columns.map(|column| target.files.table_schema.field(*column).data_type());
        let key = types.zip(&target.key).map(|(of, value)| array_of(&values[*value], of));
        let Some(key) = key.collect::<Option<Vec<_>>>() else { return Ok(None) };
        let row = async { Ok(self.indexes.get(target, &key).await) };
        let row = self.statements.with_timeout(*timeout, row).await?;
        Ok(row.and_then(|row| {
            let columns = target.columns.iter().map(|column| Arc::clone(&row[*column]));
            Some((RecordBatch::try_new(Arc::clone(schema), columns.collect()).ok()?, *zone))
        }))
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
