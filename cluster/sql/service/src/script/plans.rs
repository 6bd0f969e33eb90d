//! The cache of plans, for all sessions and their transactions.
//!
//! A statement gets an entry when its [shape](Shape) is seen again. If its literals cannot be parameters, each
//! repeated text gets one.

use std::fmt::Write as _;
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::memory::ProcessBudget;
use rainstorm_planner::cached::Action;
use rainstorm_planner::cached::CachedPlan;
use rainstorm_planner::prepared::insert::ValuesInsert;
use rainstorm_planner::prepared::shape::Shape;
use rainstorm_planner::prepared::{StatementText, Value};
use rainstorm_planner::transaction::{IMPLICIT_VARIABLE, SETTING, TransactionLimits};
use rainstorm_planner::users::USER;
use rainstorm_proto::client::ExecuteRequest;

use super::Scripts;
use super::basis::Basis;
use super::views::warnings::Lineage;
use crate::events::Stop;
use crate::limits::Limit;
use crate::planning::{Planned, ScriptPlanner};
use crate::session::clients::Protocol;
use crate::session::state::SessionState;
use crate::sql_state;
use crate::statistics::{Counter, Statistics};

/// How long an entry is used. A plan depends on the sizes of its tables, and on the number of slots.
const LIFETIME: Duration = Duration::from_secs(30);
/// A statement gets an entry if it is repeated within this time.
const REPETITION: Duration = Duration::from_secs(10);
/// The cache has one entry for this many bytes of the memory limit, within these bounds.
const LIMIT_BYTES_PER_ENTRY: usize = 4 << 20;
const ENTRIES_MIN: NonZero<usize> = NonZero::new(64).expect("not zero");
const ENTRIES_MAX: usize = 4096;
const SIGHTINGS_MAX: NonZero<usize> = NonZero::new(16_384).expect("not zero");
/// A longer statement has no shape. An INSERT of values then gets a plan even if it is not repeated.
pub(crate) const SHORT_BYTES: usize = 16 << 10;

/// The plans of one master.
pub(crate) struct Plans {
    entries: Mutex<LruCache<String, (Entry, Instant)>>,
    /// When each key without an entry was last asked for, by its hash.
    sightings: Mutex<LruCache<u64, Instant>>,
}

#[derive(Clone)]
enum Entry {
    Plan(Arc<KeptPlan>),
    /// The statements of this shape are found by their exact keys.
    Exact,
    /// They have no plan that can be kept.
    Refused,
}

/// A cached plan, with all that its statements need.
pub(crate) struct KeptPlan {
    pub(crate) plan: CachedPlan,
    /// The first statement, without its step.
    pub(crate) planned: Planned,
    pub(super) limits: TransactionLimits,
    /// One for each materialized view that it reads.
    pub(super) lineages: Vec<Lineage>,
    /// The tables of sources that it reads.
    pub(super) mirrors: Vec<Arc<TableDefinition>>,
    basis: Basis,
    /// Whether a replica has left one of its statements to the batch engine.
    is_too_large: AtomicBool,
    counter: OnceLock<Option<Counter>>,
}

impl KeptPlan {
    /// Counts one of its statements that has succeeded.
    pub(crate) fn count(
        &self,
        statistics: &Statistics,
        asked: Asked<'_>,
        time: Duration,
        rows: u64,
    ) {
        let counter = self.counter.get_or_init(|| statistics.counter(asked.user, asked.statement));
        statistics.count(counter.as_ref(), time, rows);
    }

    /// Makes a replica send its later statements to the leader at once.
    pub(crate) fn note_too_large(&self) {
        self.is_too_large.store(true, Relaxed);
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.is_too_large.load(Relaxed)
    }

    /// Returns whether it reads a materialized view.
    pub(crate) fn reads_view(&self) -> bool {
        !self.lineages.is_empty()
    }
}

/// The cache of a master, with all that fills it.
#[derive(Clone, Copy)]
pub(crate) struct PlanCache<'a> {
    pub(crate) plans: &'a Plans,
    pub(crate) planner: &'a ScriptPlanner,
    pub(crate) plannings: &'a Limit,
    pub(crate) clock: &'a ClockRef,
}

/// A statement of a session.
#[derive(Clone, Copy)]
pub(crate) struct Asked<'a> {
    pub(crate) statement: &'a StatementText,
    pub(crate) values: &'a [Value],
    pub(crate) session: &'a str,
    /// The identity of its user.
    pub(crate) user: Option<&'a str>,
    /// The id of its implicit transaction.
    pub(crate) implicit: Option<&'a str>,
    pub(crate) protocol: Protocol,
}

impl<'a> Asked<'a> {
    pub(super) fn of(request: &'a ExecuteRequest, statement: &'a StatementText) -> Self {
        let variable = |name| request.variables.get(name).map(String::as_str);
        let (user, implicit) = (variable(USER), variable(IMPLICIT_VARIABLE));
        Self {
            statement,
            values: &[],
            session: &request.session,
            user,
            implicit,
            protocol: Protocol::of(request),
        }
    }

    /// Returns the id of its transaction.
    pub(super) fn transaction(&self, state: &SessionState) -> Option<String> {
        let explicit = state.settings.transaction().map(|open| open.id);
        explicit.or_else(|| self.implicit.map(str::to_owned))
    }

    /// Returns the part of a key that has all else on which a plan depends, except for the catalog.
    fn prefix(&self, state: &SessionState) -> String {
        let mut key = String::with_capacity(256);
        let session = if state.temporary == Catalog::default() { "" } else { self.session };
        let kind = if self.implicit.is_some() { "implicit" } else { "" };
        key.extend([
            self.user.unwrap_or_default(),
            "\0",
            session,
            "\0",
            kind,
            self.protocol.name(),
            "\0",
        ]);
        for (name, value) in state.settings.changed() {
            let modes = || value.split_once(',').map_or(value, |(_id, modes)| modes);
            let value = if name == SETTING { modes() } else { value };
            // A string grows.
            let _ = write!(key, "{name}={}:{value}", value.len());
        }
        key + "\0"
    }
}

impl Default for Plans {
    fn default() -> Self {
        let count =
            (ProcessBudget::global().limit_bytes() / LIMIT_BYTES_PER_ENTRY).min(ENTRIES_MAX);
        let count = NonZero::new(count).map_or(ENTRIES_MIN, |count| count.max(ENTRIES_MIN));
        Self {
            entries: Mutex::new(LruCache::sparse(count)),
            sightings: Mutex::new(LruCache::sparse(SIGHTINGS_MAX)),
        }
    }
}

impl Plans {
    fn get(&self, key: &str, now: Instant) -> Option<Entry> {
        let mut entries = lock(&self.entries);
        entries.get(key).filter(|(_, expires)| now < *expires).map(|(entry, _)| entry.clone())
    }

    /// Notes that a key is missing. Returns whether it has been missed a short time ago.
    fn is_repeated(&self, key: &str, now: Instant) -> bool {
        let last = lock(&self.sightings).put(hash_bytes(key.as_bytes()), now);
        last.is_some_and(|last| now < last + REPETITION)
    }

    fn put(&self, key: String, entry: Entry, now: Instant) {
        let evicted = lock(&self.entries).push(key, (entry, now + LIFETIME));
        drop(evicted);
    }
}

/// Returns the only statement of a session's request, if it asks for nothing else.
pub(super) fn only_statement(request: &ExecuteRequest) -> Option<StatementText> {
    is_plain(request).then_some(())?;
    let [statement] = <[_; 1]>::try_from(StatementText::split(&request.text).ok()?).ok()?;
    Some(statement)
}

/// Returns whether a request belongs to a session, and asks for nothing but its statements.
fn is_plain(request: &ExecuteRequest) -> bool {
    let ExecuteRequest { session, settings, job_name, restore, detached, from, .. } = request;
    let is_restorable = *detached || !job_name.is_empty() || restore.is_some() || !from.is_empty();
    !session.is_empty() && settings.is_empty() && !is_restorable
}

/// Says how a statement without an entry gets one.
#[derive(Clone, Copy)]
pub(crate) struct Filling<'a> {
    /// Builds the request with which a statement is planned.
    pub(crate) request: &'a (dyn Fn(&StatementText) -> Option<ExecuteRequest> + Sync),
    /// Whether the miss counts. It does not if the leader is about to get the same text as a request.
    pub(crate) counts: bool,
}

impl Scripts {
    pub(super) fn plan_cache(&self) -> PlanCache<'_> {
        let Self { plans, planner, statements, node, .. } = self;
        PlanCache { plans, planner, plannings: &statements.plannings, clock: &node.clock }
    }
}

impl PlanCache<'_> {
    /// Returns the plan of a statement with this shape.
    pub(crate) async fn kept_plan(
        &self,
        asked: Asked<'_>,
        shape: &Shape<'_>,
        state: &SessionState,
        filling: Option<Filling<'_>>,
    ) -> Option<Arc<KeptPlan>> {
        let (mut key, mut is_exact) = (asked.prefix(state) + &shape.key, !shape.has_holes());
        let mut entry = self.entry(&key, asked, state).await;
        if matches!(entry, Some(Entry::Exact)) {
            (key, is_exact) = (asked.prefix(state) + &shape.exact_key(), true);
            entry = self.entry(&key, asked, state).await;
        }
        if entry.is_none() {
            let now = self.clock.instant();
            let filling =
                filling.filter(|filling| filling.counts && self.plans.is_repeated(&key, now))?;
            let new = Box::pin(self.new_entry(asked, filling, is_exact)).await?;
            self.plans.put(key, entry.insert(new).clone(), now);
        }
        entry?.plan()
    }

    /// Returns the plan of an INSERT into the same columns, which converts the values of any number of rows.
    pub(super) async fn kept_values_plan(
        &self,
        asked: Asked<'_>,
        insert: &ValuesInsert<'_>,
        state: &SessionState,
        filling: Filling<'_>,
    ) -> Option<Arc<KeptPlan>> {
        let key = format!("{}{:?}", asked.prefix(state), insert.shape);
        if let Some(entry) = self.entry(&key, asked, state).await {
            return entry.plan();
        }
        let (now, is_long) = (self.clock.instant(), asked.statement.text().len() > SHORT_BYTES);
        (is_long || filling.counts && self.plans.is_repeated(&key, now)).then_some(())?;
        let first = asked.statement.up_to_first_row()?;
        let entry = match Box::pin(self.new_entry(
            Asked { statement: &first, ..asked },
            filling,
            true,
        ))
        .await?
        {
            Entry::Plan(kept) if matches!(&kept.plan.action, Action::Write(write) if write.values.is_some()) => {
                Entry::Plan(kept)
            }
            _ => Entry::Refused,
        };
        self.plans.put(key, entry.clone(), now);
        entry.plan()
    }

    /// Returns the entry of a key, unless it is outdated.
    async fn entry(&self, key: &str, asked: Asked<'_>, state: &SessionState) -> Option<Entry> {
        let entry = self.plans.get(key, self.clock.instant())?;
        let Entry::Plan(kept) = &entry else { return Some(entry) };
        let transaction = asked.transaction(state);
        let is_valid = *kept.planned.temporary() == state.temporary
            && kept.basis.holds(asked.user, transaction.as_deref(), self.planner).await;
        is_valid.then_some(entry)
    }

    /// Returns `None` if another statement of this shape may get a plan, although this one has none.
    async fn new_entry(
        &self,
        asked: Asked<'_>,
        filling: Filling<'_>,
        is_exact: bool,
    ) -> Option<Entry> {
        let Some(shape) = Shape::of(asked.statement, asked.values) else {
            return Some(Entry::Refused);
        };
        let request = (filling.request)(asked.statement)?;
        let user = self.planner.users.sender_of(&request).await.ok()?;
        let _permit = self.plannings.admit(user.as_ref()).ok()?;
        let mut planned = match self.planner.plan(&request, None).await {
            Ok(planned)
                if planned.uncommitted.is_some() || !planned.catalog_changes().is_empty() =>
            {
                return None;
            }
            Ok(planned) if planned.is_repeatable() => planned,
            Err(Stop::Failed(failed)) if failed.sql_state != sql_state::QUERY_CANCELED => {
                return None;
            }
            _ => return Some(Entry::Refused),
        };
        let plan = self.planner.plan_shape(&planned, asked.statement, asked.values, is_exact).await;
        let Some(plan) = plan else {
            return Some(if is_exact { Entry::Refused } else { Entry::Exact });
        };
        planned.retain_steps(|_| false);
        let catalog = planned.catalog();
        let tables =
            plan.relations.iter().filter_map(|relation| catalog.exact_table(&relation.name));
        let views = tables
            .clone()
            .filter(|table| table.is_materialized_view() || table.errors_of().is_some());
        let lineages: Vec<_> = views.map(|view| Lineage::of(catalog, &view.name)).collect();
        let mirrors = tables.filter(|table| table.generation().is_some()).cloned().collect();
        let names = plan.relations.iter().map(|relation| relation.name.as_str());
        let names = names.chain(lineages.iter().flat_map(Lineage::names)).chain(shape.words());
        let (basis, limits) = (Basis::of(&planned, names)?, planned.transaction_limits());
        Some(Entry::Plan(Arc::new(KeptPlan {
            plan,
            planned,
            limits,
            lineages,
            mirrors,
            basis,
            is_too_large: AtomicBool::new(false),
            counter: OnceLock::new(),
        })))
    }

    /// Returns the planned script of a request whose plan is cached.
    pub(super) async fn planned_from_cache(
        &self,
        transaction: Option<&str>,
        request: &ExecuteRequest,
    ) -> Option<Planned> {
        let statement = (request.text.len() <= SHORT_BYTES).then(|| only_statement(request))??;
        let (asked, shape) = (Asked::of(request, &statement), Shape::of(&statement, &[])?);
        let state = self.planner.sessions.get_or_new(asked.session)?;
        let seen = self.planner.seen_by(transaction).await.ok()?;
        let kept = self
            .kept_plan(asked, &shape, &state, None)
            .await
            .filter(|_| seen.uncommitted.is_none())?;
        let arguments = kept.plan.arguments(&shape, self.clock.now_ms())?;
        Some(kept.planned.repeated(kept.plan.step(&arguments)?, seen, state))
    }
}

impl Entry {
    fn plan(self) -> Option<Arc<KeptPlan>> {
        if let Self::Plan(kept) = self { Some(kept) } else { None }
    }
}
