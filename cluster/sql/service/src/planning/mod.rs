//! Plans a script in its session. [`restored`] finds the settings and semantics of a restored one.

mod definitions;
mod planned;
mod replanning;
pub(crate) mod restored;
mod settings;
mod shapes;
mod transactions;
mod views;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::OnceLock;

use arrow::datatypes::Field;
use object_store::ObjectStore;
use rainstorm_base::time::ClockRef;
use rainstorm_catalog::Catalog;
use rainstorm_core::Error;
use rainstorm_core::storage::Storage;
use rainstorm_filesystem::infer::InferredTables;
use rainstorm_jobs::PlanChoices;
use rainstorm_jobs::location::Locations;
use rainstorm_jobs::record::Definitions;
use rainstorm_master::context::Context;
use rainstorm_master::nodes::workers::Workers;
use rainstorm_membership::MembershipRef;
use rainstorm_planner::context::Session;
use rainstorm_planner::error::{SqlError, SqlErrors};
use rainstorm_planner::pg_catalog::POSTGRES_PORT;
use rainstorm_planner::settings::TimelineUse;
use rainstorm_planner::steps::{JobPlan, Script, Step};
use rainstorm_planner::transaction::SETTING_PREFIX;
use rainstorm_planner::users::{USER, User};
use rainstorm_planner::{Accounts, Needs, Planner, to_definitions};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Opener;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

pub(crate) use self::definitions::DefinitionChanges;
pub(crate) use self::planned::{Planned, RequestHost};
pub(crate) use self::replanning::{ReplanInputs, Replanner};
pub(crate) use self::settings::usable_slots;
use self::settings::{
    default_parallelism, reset_default_parallelism, reset_restored, reset_script_state,
};
pub(crate) use self::transactions::Seen;
pub(crate) use self::views::{RESTORED_VARIABLE, SINK_VARIABLE, TICKED_VARIABLE, VIEW_VARIABLE};
use self::views::{connect_moved_view, connect_sink};
use crate::events::{Stop, with_state};
use crate::inference::FileInference;
use crate::planning_threads;
use crate::session::catalog::{SharedCatalog, Snapshot};
use crate::session::state::{SessionState, Sessions};
use crate::session::uncommitted::OpenDefinitions;
use crate::sql_state::CANNOT_CONNECT_NOW;
use crate::upgrade::view_graph::MOVED_VARIABLE;
use crate::users::Users;

/// The setting that names a job.
pub(crate) const JOB_NAME: &str = "pipeline.name";
/// The setting of SET ROLE.
const ROLE: &str = "role";
/// The setting that limits how long a statement may take.
const STATEMENT_TIMEOUT: &str = "statement-timeout";

/// Creates the host of a request.
type Hosts = Box<dyn Fn(&ExecuteRequest) -> Arc<dyn RequestHost> + Send + Sync>;

/// Plans scripts. The default parallelism is the number of available slots.
pub(crate) struct ScriptPlanner {
    pub(crate) planner: Planner,
    clock: ClockRef,
    pub(crate) catalog: SharedCatalog,
    pub(crate) sessions: Sessions,
    pub(crate) uncommitted: OpenDefinitions,
    pub(crate) users: Arc<Users>,
    pub(crate) locations: Locations,
    workers: Workers,
    pub(crate) members: MembershipRef,
    files: Arc<dyn ObjectStore>,
    /// The stores of the tables whose columns are inferred.
    pub(crate) storage: Storage,
    /// The name under which this master opens checkpoint stores.
    writer: String,
    pub(crate) hosts: OnceLock<Hosts>,
}

impl ScriptPlanner {
    /// Creates the planner of a leader.
    pub(crate) fn new(node: &Context, workers: &Workers, timeline: &Arc<Opener>) -> Self {
        let planner = Self::without_timeline(node, workers);
        Self {
            catalog: planner.catalog.in_cluster(timeline, &node.members),
            storage: planner
                .storage
                .with_extension(Arc::clone(timeline))
                .with_extension(crate::inference::LeaderJobs::default()),
            ..planner
        }
    }

    /// Creates a planner that neither flushes tables nor knows their recent rows.
    pub(crate) fn without_timeline(node: &Context, workers: &Workers) -> Self {
        let (planner, files) = (Planner::new(&node.clock), Arc::clone(&node.files));
        Self {
            catalog: SharedCatalog::new(Arc::clone(&files), planner.clone()),
            sessions: Sessions::default(),
            uncommitted: OpenDefinitions::default(),
            users: Arc::new(Users::new(Arc::clone(&files), Arc::clone(&node.clock))),
            clock: Arc::clone(&node.clock),
            locations: Locations::new(&files, &node.connectors.storage, &node.writer),
            workers: workers.clone(),
            members: Arc::clone(&node.members),
            storage: node.connectors.storage.clone(),
            writer: node.writer.clone(),
            hosts: OnceLock::new(),
            planner,
            files,
        }
    }

    /// Plans a script without changing anything. Dropping the future cancels the planning.
    /// `resumed` is the name of a submitted script that this leader takes over.
    pub(crate) async fn plan(
        &self,
        request: &ExecuteRequest,
        resumed: Option<&str>,
    ) -> Result<Planned, Stop> {
        Box::pin(self.plan_after(self.transaction_of(request).as_deref(), request, resumed)).await
    }

    /// Like [`plan`](Self::plan), with the definitions of the transaction that has this id.
    pub(crate) async fn plan_after(
        &self,
        transaction: Option<&str>,
        request: &ExecuteRequest,
        resumed: Option<&str>,
    ) -> Result<Planned, Stop> {
        let request = &*self.users.with_role(request, resumed.is_some()).await?;
        if let Some(name) = resumed {
            return self.plan_or_restore(Session::default(), request, Some(name)).await;
        }
        if request.session.is_empty() {
            return self.plan_standalone(transaction, request).await;
        }
        let seen = self.seen_by(transaction).await?;
        // A connection opens its session first, but the leader's term may have ended since then.
        let is_opened = request.variables.contains_key(POSTGRES_PORT);
        if is_opened && self.sessions.get(&request.session).is_none() {
            let message = "the statement was not run: the leader has changed; try again";
            return Err(with_state(CANNOT_CONNECT_NOW, message.to_owned()));
        }
        let own = self.sessions.begin(&request.session)?;
        let planned = self.plan_or_restore(seen.session(&own), request, None).await?;
        let (uncommitted, conflict) = (seen.uncommitted, seen.conflict);
        Ok(Planned { base: Some((seen.snapshot, own)), uncommitted, conflict, ..planned })
    }

    /// Plans a script that uses only the given definitions, and any `choices` that have been made.
    pub(crate) async fn plan_with(
        &self,
        definitions: &Catalog,
        request: &ExecuteRequest,
        choices: Option<&PlanChoices>,
    ) -> Result<Planned, Stop> {
        let mut session = Session::default();
        session.catalog.inherit(definitions);
        let inference = self.inference(InferredTables::default(), choices);
        self.plan_in(session, request, &BTreeMap::new(), inference, false).await
    }

    /// Calls the planner on a thread of its own, outside any script.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        function: impl FnOnce(&Planner) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (planner, inference) =
            (self.planner.clone(), self.inference(InferredTables::default(), None));
        let (runtime, stopped) = (Handle::current(), CancellationToken::new());
        let _stop = stopped.clone().drop_guard();
        planning_threads::on_thread(move || {
            let _scope = inference.enter(runtime, stopped);
            function(&planner)
        })
        .await
    }

    /// Changes the shared catalog, and repeats that until no other change has come in between.
    pub(crate) async fn change_catalog<F: Future<Output = Result<Catalog, Error>>>(
        self: &Arc<Self>,
        change: impl Fn(Catalog) -> F,
    ) -> Result<(), Error> {
        loop {
            let base = self.catalog.snapshot().await?;
            let catalog = change(base.catalog.clone()).await?;
            if catalog.changes_since(&base.catalog).is_empty() {
                return Ok(());
            }
            // The commit is never interrupted: the cached catalog must match the stored one.
            let planner = Arc::clone(self);
            let commit =
                rainstorm_base::spawn(async move { planner.catalog.commit(&base, &catalog).await });
            if commit.await.map_err(|error| Error::Internal(error.to_string()))?? {
                return Ok(());
            }
        }
    }

    /// Returns the inference for one script. Without `stored` choices the planner makes its own.
    fn inference(&self, inferred: InferredTables, stored: Option<&PlanChoices>) -> FileInference {
        FileInference::new(self.storage.clone(), inferred).with_choices(stored)
    }

    /// Returns the planner for a request, and what its functions call.
    fn for_request(
        &self,
        request: &ExecuteRequest,
        accounts: &Accounts,
        needs: &Needs,
    ) -> (Planner, Option<Arc<dyn RequestHost>>) {
        let planner = self.planner.with_accounts(accounts, needs);
        match self.hosts.get().map(|create| create(request)) {
            Some(host) => (planner.with_host(Arc::clone(&host) as _), Some(host)),
            None => (planner, None),
        }
    }

    /// Infers the types of the parameters of a session's statement.
    pub(crate) async fn parameter_types(
        &self,
        request: &ExecuteRequest,
    ) -> Result<BTreeMap<usize, Field>, Stop> {
        let request = &*self.users.with_role(request, false).await?;
        let own = self.sessions.get(&request.session).unwrap_or_default();
        let session = self.seen_by(self.transaction_of(request).as_deref()).await?.session(&own);
        let (planner, _) =
            self.for_request(request, &self.accounts(request).await?, &Needs::default());
        let script = script_of(request);
        let inference = FileInference::new(self.storage.clone(), InferredTables::default());
        let (runtime, stopped) = (Handle::current(), CancellationToken::new());
        let _stop = stopped.clone().drop_guard();
        let types = planning_threads::on_thread(move || {
            let _scope = inference.enter(runtime, stopped);
            planner.parameter_fields(session, &script)
        });
        Ok(types.await?)
    }

    /// Plans a script that has no session. It reads the catalog, but needs none if it is
    /// self-contained. The script of a COPY has a transaction, and sees its definitions.
    async fn plan_standalone(
        &self,
        transaction: Option<&str>,
        request: &ExecuteRequest,
    ) -> Result<Planned, Stop> {
        let seen = self.seen_by(transaction).await;
        let mut session = Session::default();
        if let Ok(seen) = &seen {
            session.catalog.inherit(&seen.snapshot.catalog);
        }
        match (self.plan_or_restore(session, request, None).await, seen) {
            (Ok(planned), Ok(Seen { uncommitted, conflict, .. })) => {
                Ok(Planned { uncommitted, conflict, ..planned })
            }
            (Err(Stop::Failed(mut failed)), Err(unreadable)) => {
                for error in &mut failed.sql_errors {
                    error.help = unreadable.to_string();
                }
                Err(Stop::Failed(failed))
            }
            (planned, _) => planned,
        }
    }

    /// Keeps the definitions and settings of a planned script. Returns `false`, and keeps nothing,
    /// if another script has changed the same state in the meantime: then it must be planned again.
    ///
    /// Unless it `commits_catalog`, it keeps only the state of the session.
    pub(crate) async fn commit(
        &self,
        session: &str,
        planned: &Planned,
        commits_catalog: bool,
    ) -> Result<bool, Stop> {
        let Some((shared, own)) = &planned.base else { return Ok(true) };
        let Session { catalog, temporary, settings, .. } = &planned.session;
        let changes_own = *temporary != own.temporary || *settings != own.settings;
        if changes_own && self.sessions.get(session).is_some_and(|current| current != *own) {
            return Ok(false);
        }
        if commits_catalog
            && *catalog != shared.catalog
            && !self.catalog.commit(shared, catalog).await?
        {
            return Ok(false);
        }
        if changes_own {
            let state = SessionState { temporary: temporary.clone(), settings: settings.clone() };
            self.sessions.put(session, state);
        }
        Ok(true)
    }

    /// Returns the users that a script may name. One with the rights of the cluster key also runs while
    /// they cannot be read, and needs them only if it can change the catalog.
    async fn accounts(&self, request: &ExecuteRequest) -> Result<Accounts, Stop> {
        let accounts = match (request.variables.contains_key(USER), request.session.is_empty()) {
            (true, _) => self.users.for_planner().await?,
            (false, false) => self.users.for_planner().await.unwrap_or_default(),
            (false, true) => self.users.if_cached(),
        };
        Ok(accounts.for_script())
    }

    async fn plan_in(
        &self,
        mut session: Session,
        request: &ExecuteRequest,
        saved: &BTreeMap<String, String>,
        inference: FileInference,
        times_out: bool,
    ) -> Result<Planned, Stop> {
        let before = session.clone();
        apply_settings(&mut session, request)?;
        let reads = session.settings.reads();
        session.settings.use_timeline(timeline_use(request));
        let own: BTreeMap<_, _> = changed(&session);
        let restored = || saved.iter().filter(|(key, _)| !own.contains_key(*key));
        settings::restore(&mut session, restored());
        let (settings, slots) = (changed(&session), usable_slots(&self.workers));
        let first_slots = default_parallelism(&mut session, &slots)?;
        let clock = times_out.then(|| Arc::clone(&self.clock));
        let (accounts, needs) = (self.accounts(request).await?, Needs::default());
        let ((planner, host), script) =
            (self.for_request(request, &accounts, &needs), script_of(request));
        let user = User::of(&script.variables);
        let planned = planning_threads::plan(planner, session, script, inference.clone(), clock);
        let explain = |stop| host.iter().fold(stop, |stop, host| host.explain(stop));
        let (mut session, mut steps) = planned.await.map_err(explain)?;
        connect_moved_view(request, &session, &mut steps)?;
        connect_sink(request, &session, &mut steps)?;
        let is_implied = reset_script_state(&mut session);
        let jobs = steps.iter().filter(|timed| matches!(timed.step, Step::Job(_)));
        let (semantics, pools) = jobs.map(|timed| (timed.semantics, timed.pool.clone())).unzip();
        let step_semantics = steps.iter().map(|timed| timed.semantics).collect();
        let timeouts = steps.iter().map(|timed| timed.timeout).collect();
        let steps: Vec<_> = steps.into_iter().map(|timed| timed.step).collect();
        let job_name = script_name(&steps, &session);
        let checkpoint_storage = session.settings.checkpoint_storage();
        reset_restored(&mut session, restored());
        let replan_inputs = Arc::new(ReplanInputs {
            session: before,
            request: request.clone(),
            saved: saved.clone(),
            inferred: inference.tables(),
            choices: inference.choices(),
            slots,
            pools,
            by_slots: is_implied && reset_default_parallelism(&mut session, first_slots),
            adapts: session.settings.adapts(),
        });
        let catalog = to_definitions(&session.catalog.inherited_in_use());
        Ok(Planned {
            definitions: Definitions { catalog, inferred: replan_inputs.inferred.to_json() },
            session,
            base: None,
            uncommitted: None,
            conflict: None,
            user,
            accounts,
            needs,
            host,
            steps,
            timeouts,
            semantics,
            keeps_old_results: false,
            step_semantics,
            reads,
            job_name,
            settings,
            checkpoint_storage,
            replan_inputs,
        })
    }
}

/// Returns how far a script may rely on the timeline. The job of a view that release 0.2 has built
/// keeps its plan.
fn timeline_use(request: &ExecuteRequest) -> TimelineUse {
    let has = |variable| request.variables.contains_key(variable);
    if has(VIEW_VARIABLE) {
        let is_new = has(TICKED_VARIABLE) && !has(MOVED_VARIABLE);
        return if is_new { TimelineUse::Reads } else { TimelineUse::None };
    }
    let is_restorable = request.session.is_empty()
        || request.detached
        || !request.job_name.is_empty()
        || request.restore.is_some()
        || !request.from.is_empty();
    if is_restorable { TimelineUse::Reads } else { TimelineUse::Writes }
}

pub(crate) fn session_of(shared: &Snapshot, own: &SessionState) -> Session {
    let SessionState { temporary, settings } = own.clone();
    Session { catalog: shared.catalog.clone(), temporary, settings, ..Session::default() }
}

pub(crate) fn script_of(request: &ExecuteRequest) -> Script {
    Script {
        text: request.text.clone(),
        base_directory: request.base_directory.clone(),
        variables: request.variables.clone().into_iter().collect(),
    }
}

/// Applies the settings of a request to its session.
fn apply_settings(session: &mut Session, request: &ExecuteRequest) -> Result<(), SqlErrors> {
    // Sorted, so that the same error is reported if several settings are invalid.
    let given: BTreeMap<_, _> = request.settings.iter().collect();
    for (key, value) in given {
        session.settings.set(key, value).map_err(SqlError::from)?;
    }
    if request.variables.contains_key(VIEW_VARIABLE) {
        session.settings.mark_as_view();
    }
    Ok(())
}

/// Returns the name of the script's first named job that takes checkpoints, or else of its first
/// named job.
fn script_name(steps: &[Step], session: &Session) -> Option<String> {
    let jobs = steps.iter().filter_map(|step| match step {
        Step::Job(plan) => Some(plan.as_ref()),
        _ => None,
    });
    let named = |plan: &&JobPlan| plan.name.is_some();
    let mut jobs = jobs.peekable();
    if jobs.peek().is_none() {
        return session.settings.job_name().map(str::to_owned);
    }
    let named: Vec<_> = jobs.filter(named).collect();
    let chosen = named.iter().find(|plan| is_durable(plan)).or_else(|| named.first());
    chosen.and_then(|plan| plan.name.clone())
}

/// Returns what is set in a session, except the settings that a restored job does not inherit.
fn changed(session: &Session) -> BTreeMap<String, String> {
    let is_kept = |key: &str| {
        ![JOB_NAME, STATEMENT_TIMEOUT, ROLE].contains(&key) && !key.starts_with(SETTING_PREFIX)
    };
    let changed = session.settings.changed().filter(|(key, _)| is_kept(key));
    changed.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Returns whether a job takes checkpoints. A job whose rows only go to a client does not.
pub(crate) fn is_durable(plan: &JobPlan) -> bool {
    !plan.inserts.is_empty()
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;
    use crate::testing::master;

    #[tokio::test]
    async fn a_connection_whose_session_is_lost_does_not_get_the_default_settings() {
        let master = master(&(Arc::new(InMemory::new()) as _)).await;
        let planner = &master.scripts.planner;
        let request = ExecuteRequest {
            text: "SELECT 1".to_owned(),
            session: "lost".to_owned(),
            variables: [(POSTGRES_PORT.to_owned(), String::new())].into(),
            ..ExecuteRequest::default()
        };
        let refused = planner.plan_after(None, &request, None).await.err();
        assert_eq!(refused.and_then(Stop::into_failure).unwrap().sql_state, CANNOT_CONNECT_NOW);
        planner.sessions.put("lost", SessionState::default());
        assert!(planner.plan_after(None, &request, None).await.is_ok());
    }
}
