//! Plans a script under supervision, and commits its definitions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures::FutureExt as _;
use rainstorm_jobs::JobState;
use rainstorm_planner::steps::Step;
use rainstorm_planner::transaction::IMPLICIT_VARIABLE;
use rainstorm_planner::users::User;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::execute_event::Event;

use super::access::{log_ddl, may_remove_privileges};
use super::delivery::removed_views;
use super::full_disk::deleted_by;
use super::transaction::Current;
use super::transaction::definitions::defines_in_transaction;
use super::transaction::migration;
use super::transaction::state::Transaction;
use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send};
use crate::limits::Permit;
use crate::planning::{JOB_NAME, Planned};
use crate::statements::{LISTING_DELAY, Listing};

impl Scripts {
    /// Plans a script and keeps what it defines. A client's script counts towards the limit and can
    /// be cancelled while it is planned; a script that is `resumed` from an earlier master cannot.
    ///
    /// A script that cannot be part of its implicit transaction commits and leaves that transaction.
    pub(super) async fn plan(
        self: &Arc<Self>,
        request: &mut ExecuteRequest,
        resumed: Option<&str>,
        transaction: &mut Current,
        events: &Events,
    ) -> Result<Planned, Stop> {
        let (user, _permit) = self.admit_planning(request, resumed.is_some()).await?;
        let given = Some(&request.job_name).filter(|name| !name.is_empty());
        let name = given.or_else(|| request.settings.get(JOB_NAME)).cloned();
        let rows_out = &AtomicU64::new(0);
        let (state, delay, user) =
            (JobState::Created, LISTING_DELAY, user.as_ref().map(User::name));
        let listing = || Listing { name: name.as_deref(), user, state, delay, rows_out };
        let (mut left, mut delivered) = (None::<Arc<Transaction>>, BTreeSet::new());
        loop {
            let id = left.clone().or_else(|| transaction.get()).map(|open| open.id.clone());
            let planning = Box::pin(self.plan_once(id.as_deref(), request, resumed));
            let planned = if resumed.is_some() {
                planning.await
            } else {
                self.statements.supervise(listing(), events, planning).await
            };
            if let Some(implicit) = transaction.implicit()
                && !request.variables.contains_key(migration::OWN_VARIABLE)
                && (request.detached || Box::pin(self.must_leave(&implicit, &planned)).await)
            {
                request.variables.remove(IMPLICIT_VARIABLE);
                (*transaction, left) = (Current::None, Some(implicit));
                continue;
            }
            let mut planned = planned?;
            transaction.admit(&planned)?;
            self.authorize(request, &planned, resumed.is_some()).await?;
            // A statement that has been refused so far commits nothing.
            if let Some(implicit) = left.take() {
                let _turn = implicit.turn.lock().await;
                self.commit_implicit(&implicit, &self.sessions.floors.of(request)).await?;
                if planned.uncommitted.is_some() {
                    continue;
                }
            }
            if super::split::is_needed(request, &planned, transaction) {
                return Ok(planned);
            }
            if let Some(wait) = self.sessions.removal_wait(request, &planned, transaction) {
                let timeout = planned.timeouts.first().copied().flatten();
                let wait = self.statements.with_timeout(timeout, Box::pin(wait));
                Box::pin(self.statements.supervise(listing(), events, wait)).await?;
                continue;
            }
            self.check_no_job_writes(&planned)?;
            let removed = removed_views(&planned.steps);
            if resumed.is_none() && !removed.is_subset(&delivered) {
                let wait = Box::pin(self.deliver_before_removal(&removed, events));
                Box::pin(self.statements.supervise(listing(), events, wait)).await?;
                delivered = removed;
            }
            let check =
                self.check_new_constraints(request, &planned, transaction, listing(), events);
            let _constraints = Box::pin(check).await?;
            let keep = self.keep(request, &mut planned, transaction.get(), resumed.is_some());
            if keep.boxed().await? {
                for warning in self.warnings_about_cursors(&planned) {
                    send(events, Event::Warning(warning)).await?;
                }
                return Ok(planned);
            }
        }
    }

    /// Returns the user of a client's script, and counts it towards that user's limit.
    async fn admit_planning(
        &self,
        request: &ExecuteRequest,
        is_resumed: bool,
    ) -> Result<(Option<User>, Option<Permit<'_>>), Stop> {
        if is_resumed {
            return Ok((None, None));
        }
        let user = self.planner.users.sender_of(request).await?;
        let permit = self.statements.plannings.admit(user.as_ref())?;
        Ok((user, Some(permit)))
    }

    /// Plans a script with the definitions of the transaction that has this id, unless its plan is cached.
    async fn plan_once(
        &self,
        transaction: Option<&str>,
        request: &ExecuteRequest,
        resumed: Option<&str>,
    ) -> Result<Planned, Stop> {
        if resumed.is_none()
            && let Some(planned) = self.plan_cache().planned_from_cache(transaction, request).await
        {
            return Ok(planned);
        }
        self.planner.plan_after(transaction, request, resumed).await
    }

    /// Commits what a script defines, or leaves that to its transaction. Returns `false` if the script must be
    /// planned again.
    async fn keep(
        self: &Arc<Self>,
        request: &ExecuteRequest,
        planned: &mut Planned,
        transaction: Option<Arc<Transaction>>,
        is_resumed: bool,
    ) -> Result<bool, Stop> {
        Box::pin(self.check_first_changes(planned)).await?;
        if let Some(transaction) = transaction.filter(|_| defines_in_transaction(planned)) {
            return self.define_in(&transaction, request, planned).await;
        }
        let steps = if is_resumed { &[] } else { &planned.steps[..] };
        let _purging = Box::pin(self.purges.prepare(&request.session, steps)).await?;
        // The commit is never interrupted: the cached catalog must match the stored one.
        let committed = self.planner.commit(&request.session, planned, true).await;
        // The first DELETE of a table changes its definition.
        let is_committed = self.with_remedy(&deleted_by(&planned.steps), committed).await?;
        if is_committed {
            if !is_resumed {
                log_ddl(planned);
            }
            Box::pin(self.follow_commit(planned)).await;
        }
        Ok(is_committed)
    }

    /// Brings the catalog's format, the views and the sinks into line with a script that has been committed.
    async fn follow_commit(self: &Arc<Self>, planned: &Planned) {
        // A script that needs no catalog still runs if that cannot be read or written.
        if planned.steps.iter().any(writes_rows)
            && let Err(error) = Box::pin(self.planner.catalog.upgrade()).await
        {
            tracing::debug!(%error, "the catalog keeps its format for now");
        }
        if let Some(before) = planned.shared_catalog() {
            self.follow_indexes(&before.catalog, planned.catalog());
        }
        // An embedded cluster resumes no jobs by itself, but its sessions need current views.
        planned.shared_catalog().inspect(|_| self.pipelines.reconcile_views());
        if may_remove_privileges(planned) {
            Box::pin(self.pipelines.await_forbidden_builds()).await;
        }
    }
}

fn writes_rows(step: &Step) -> bool {
    match step {
        Step::Job(job) => job.query.is_none(),
        other => matches!(other, Step::Maintain(..) | Step::Write(_)),
    }
}

impl ScriptRun {
    /// Returns how a step that the master runs itself appears in the list of jobs.
    pub(super) fn listing<'a>(&'a self, rows_out: &'a AtomicU64) -> Listing<'a> {
        let (name, user) = (self.named.then_some(self.name.as_str()), self.started_by.as_deref());
        Listing { name, user, state: JobState::Running, delay: LISTING_DELAY, rows_out }
    }

    /// Warns that the script was planned with an earlier version of SQL semantics.
    pub(super) async fn warn_of_old_semantics(&self, events: &Events) -> Result<(), Stop> {
        let remedy = if self.is_view { "REFRESH its view" } else { "start it with --fresh" };
        let text = format!(
            "job {} was started by an earlier release and keeps that release's types and results, \
             some of which have been corrected since; {remedy} to adopt the corrections",
            self.name
        );
        if self.is_view {
            self.scripts.pipelines.views.note_old_results(&self.name);
        }
        if self.is_resumed {
            // No client receives the events.
            tracing::warn!(job_id = self.name, "{text}");
        }
        send(events, Event::Warning(text)).await
    }
}
