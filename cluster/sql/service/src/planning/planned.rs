//! A planned script.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_catalog::{Catalog, Change, Conflict, Namespace};
use rainstorm_core::semantics::Semantics;
use rainstorm_jobs::record::Definitions;
use rainstorm_planner::context::Session;
use rainstorm_planner::pg_catalog::Host;
use rainstorm_planner::settings::ReadSettings;
use rainstorm_planner::steps::{JobPlan, Step, TimedStep};
use rainstorm_planner::transaction::TransactionLimits;
use rainstorm_planner::users::User;
use rainstorm_planner::{Accounts, Needs};

use super::{ReplanInputs, Seen, is_durable};
use crate::events::Stop;
use crate::session::catalog::Snapshot;
use crate::session::state::SessionState;
use crate::session::uncommitted::Uncommitted;

/// The leader, as the functions of one request call it.
pub(crate) trait RequestHost: Host + Any {
    /// Returns the error of the call that has made a statement fail, or else that of the statement.
    fn explain(&self, stop: Stop) -> Stop;
}

/// A planned script.
pub(crate) struct Planned {
    pub(super) session: Session,
    /// What it was planned against, if it belongs to a session.
    pub(super) base: Option<(Arc<Snapshot>, Arc<SessionState>)>,
    /// The catalog of its transaction, if it was planned against that, and what has made that outdated.
    pub(crate) uncommitted: Option<Uncommitted>,
    pub(crate) conflict: Option<Conflict>,
    pub(crate) steps: Vec<Step>,
    /// Its user, unless it has the rights of the cluster key.
    pub(crate) user: Option<User>,
    /// The users that it knows, and the privileges that it relies on.
    pub(crate) accounts: Accounts,
    pub(crate) needs: Needs,
    /// What its functions call. A cached plan calls nothing.
    pub(crate) host: Option<Arc<dyn RequestHost>>,
    /// The `statement-timeout` of each step.
    pub(crate) timeouts: Vec<Option<Duration>>,
    /// The semantics of each of its jobs.
    pub(crate) semantics: Vec<Semantics>,
    /// Whether it keeps results of an earlier release that have been corrected since.
    pub(crate) keeps_old_results: bool,
    /// The dialect and the time zone of each step.
    pub(crate) step_semantics: Vec<Semantics>,
    /// How it reads, until a step says otherwise.
    pub(crate) reads: ReadSettings,
    /// The name that `pipeline.name` gives it.
    pub(crate) job_name: Option<String>,
    /// The settings in effect before the script.
    pub(crate) settings: BTreeMap<String, String>,
    /// What it took from the catalog and from files.
    pub(crate) definitions: Definitions,
    /// The settings after the script that say where its checkpoints are kept.
    pub(crate) checkpoint_storage: BTreeMap<String, String>,
    /// The inputs for planning it at another parallelism.
    pub(crate) replan_inputs: Arc<ReplanInputs>,
}

impl Planned {
    /// Returns what it changes in the shared catalog.
    pub(crate) fn catalog_changes(&self) -> Vec<(Namespace, String, Change)> {
        let since =
            |(shared, _): &(Arc<Snapshot>, _)| self.session.catalog.changes_since(&shared.catalog);
        self.base.as_ref().map_or_default(since)
    }

    /// Returns the catalog as it is after the script.
    pub(crate) fn catalog(&self) -> &Catalog {
        &self.session.catalog
    }

    /// Returns a table or a view as its script sees it.
    pub(crate) fn relation(&self, name: &str) -> Option<&rainstorm_catalog::Relation> {
        self.session.relation(name)
    }

    /// Returns the temporary objects that its session has after it.
    pub(crate) fn temporary(&self) -> &Catalog {
        &self.session.temporary
    }

    /// Returns whether it is one query or write that changes nothing else, so that its plan may be cached.
    pub(crate) fn is_repeatable(&self) -> bool {
        let is_unchanged = |own: &Arc<SessionState>| {
            own.temporary == self.session.temporary && own.settings == self.session.settings
        };
        matches!(self.steps[..], [Step::Batch { .. } | Step::Write(_)])
            && self.job_name.is_none()
            && self.reads.as_of.is_none()
            && self.session_state().is_some_and(is_unchanged)
    }

    /// Returns another statement of its shape, which has this step, this catalog and this session.
    pub(crate) fn repeated(&self, step: TimedStep, seen: Seen, own: Arc<SessionState>) -> Self {
        Self {
            session: seen.session(&own),
            base: Some((seen.snapshot, own)),
            uncommitted: seen.uncommitted,
            conflict: seen.conflict,
            steps: vec![step.step],
            user: self.user.clone(),
            accounts: self.accounts.clone(),
            needs: self.needs.clone(),
            host: None,
            timeouts: vec![step.timeout],
            semantics: Vec::new(),
            keeps_old_results: false,
            step_semantics: vec![step.semantics],
            reads: self.reads,
            job_name: None,
            settings: self.settings.clone(),
            definitions: Definitions::default(),
            checkpoint_storage: self.checkpoint_storage.clone(),
            replan_inputs: Arc::clone(&self.replan_inputs),
        }
    }

    /// Returns the catalog that it was planned against, if it belongs to a session.
    pub(crate) fn shared_catalog(&self) -> Option<&Arc<Snapshot>> {
        self.base.as_ref().map(|(shared, _)| shared)
    }

    /// Returns the state that its session had, if it belongs to one.
    pub(crate) fn session_state(&self) -> Option<&Arc<SessionState>> {
        self.base.as_ref().map(|(_, own)| own)
    }

    /// Returns the temporary objects that its session had, if it changes them.
    pub(crate) fn replaced_temporary(&self) -> Option<&Catalog> {
        let before = &self.session_state()?.temporary;
        (*before != self.session.temporary).then_some(before)
    }

    /// Removes the steps that fail a test.
    pub(crate) fn retain_steps(&mut self, keeps: impl FnMut(&Step) -> bool) {
        fn retain<T>(values: &mut Vec<T>, kept: &[bool]) {
            let mut kept = kept.iter();
            values.retain(|_| kept.next() == Some(&true));
        }
        let kept: Vec<bool> = self.steps.iter().map(keeps).collect();
        retain(&mut self.steps, &kept);
        retain(&mut self.timeouts, &kept);
        retain(&mut self.step_semantics, &kept);
    }

    /// Returns the limits of transactions that its session has after it.
    pub(crate) fn transaction_limits(&self) -> TransactionLimits {
        self.session.settings.transaction_limits()
    }

    /// Returns the jobs that take checkpoints, with their semantics.
    pub(crate) fn durable_jobs(&self) -> impl Iterator<Item = (&JobPlan, Semantics)> {
        self.jobs().filter(|(plan, _)| is_durable(plan))
    }

    /// Returns all jobs, with their semantics.
    pub(super) fn jobs(&self) -> impl Iterator<Item = (&JobPlan, Semantics)> {
        let jobs = self.steps.iter().filter_map(|step| match step {
            Step::Job(plan) => Some(plan.as_ref()),
            _ => None,
        });
        jobs.zip(self.semantics.iter().copied())
    }
}
