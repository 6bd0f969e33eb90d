//! Gives the functions of `pg_catalog` their effects: on sequences, advisory locks and sessions.
//!
//! The functions are synchronous. A call that must wait runs on the leader's runtime, and blocks the thread
//! of its query.

use std::any::Any;
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_core::Error;
use rainstorm_planner::error::{SqlError, SqlErrors};
use rainstorm_planner::pg_catalog::{
    Activity, AdvisoryLock, Host, HostResult, Interrupted, ListedStatement, SequenceFile,
};
use rainstorm_planner::users::{User, name_of};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Failed, SettingChange};
use rainstorm_timeline::{Definition, stored_bytes};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio_util::sync::CancellationToken;

use super::write::Position;
use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send, with_state};
use crate::planning::{Planned, RequestHost};
use crate::session::advisory::lock_of;
use crate::session::clients::{Client, Protocol};
use crate::session::locks::Owner;
use crate::sql_state;
use crate::view_estimate::newest;

/// The leader, as one script sees it. A cached plan may keep this, so it keeps nothing else alive.
#[derive(Debug)]
pub(crate) struct ScriptHost {
    scripts: Weak<Scripts>,
    client: Weak<Client>,
    user: Option<User>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    step: Option<RunningStep>,
    /// The first error of a call.
    failure: Option<Failed>,
    warnings: Vec<String>,
    /// The number of calls of `nextval` in the step.
    taken: usize,
}

#[derive(Debug, Clone)]
struct RunningStep {
    /// The locks of its transaction, or its own.
    locks: Arc<Owner>,
    lock_timeout: Option<Duration>,
    ended: CancellationToken,
}

/// Interrupts the calls of a step when it is dropped.
struct Ending<'a>(&'a ScriptHost);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        let step = lock(&self.0.state).step.take();
        step.inspect(|step| step.ended.cancel());
    }
}

impl ScriptHost {
    pub(crate) fn create(scripts: Weak<Scripts>, request: &ExecuteRequest) -> Arc<dyn RequestHost> {
        let client = scripts.upgrade().and_then(|scripts| scripts.sessions.clients.of(request));
        Arc::new(Self {
            scripts,
            client: client.as_ref().map_or_default(Arc::downgrade),
            user: User::of(&request.variables.clone().into_iter().collect()),
            state: Mutex::default(),
        })
    }

    /// Returns the host with which a script has been planned.
    pub(super) fn of(planned: &Planned) -> Option<Arc<Self>> {
        Arc::downcast(planned.host.clone()? as Arc<dyn Any + Send + Sync>).ok()
    }

    fn note(&self, stop: Stop) -> Interrupted {
        let failure = &mut lock(&self.state).failure;
        *failure = failure.take().or_else(|| stop.into_failure());
        Interrupted
    }

    /// Runs a future on the leader's runtime, and waits until it or the step has ended.
    fn wait<T: Send + 'static, F: Future<Output = Result<T, Stop>> + Send + 'static>(
        &self,
        work: impl FnOnce(Arc<Scripts>) -> F,
    ) -> HostResult<T> {
        let scripts = self.scripts.upgrade().ok_or(Interrupted)?;
        let ended = lock(&self.state).step.as_ref().map_or_default(|step| step.ended.clone());
        let ((sender, result), runtime) = (mpsc::channel(), scripts.runtime.clone());
        let work = work(scripts);
        runtime
            .spawn(ended.run_until_cancelled_owned(async move { drop(sender.send(work.await)) }));
        let is_on_runtime = Handle::try_current()
            .is_ok_and(|own| own.runtime_flavor() == RuntimeFlavor::MultiThread);
        let result = if is_on_runtime {
            tokio::task::block_in_place(|| result.recv())
        } else {
            result.recv()
        };
        result.map_err(|_| Interrupted)?.map_err(|stop| self.note(stop))
    }
}

impl RequestHost for ScriptHost {
    fn explain(&self, stop: Stop) -> Stop {
        match (stop, lock(&self.state).failure.take()) {
            (Stop::Failed(_), Some(failed)) => Stop::Failed(failed),
            (stop, _) => stop,
        }
    }
}

impl Host for ScriptHost {
    fn session_id(&self) -> i32 {
        self.client.upgrade().map_or(0, |client| client.id)
    }

    fn sessions(&self) -> Vec<Activity> {
        self.scripts
            .upgrade()
            .map_or_default(|scripts| scripts.sessions.activities(self.user.as_ref()))
    }

    fn statements(&self, resets: bool) -> Vec<ListedStatement> {
        let shapes = self.scripts.upgrade().map(|scripts| scripts.statistics.list(resets));
        let owner = self.user.as_ref().and_then(User::as_owner);
        let listed = shapes.into_iter().flatten().filter_map(|((user, text), totals)| {
            owner.is_none_or(|owner| user.as_deref() == Some(owner)).then_some(())?;
            Some(ListedStatement { user: user.map(|user| name_of(&user).to_owned()), text, totals })
        });
        listed.collect()
    }

    fn stored_bytes(
        &self,
        relation: &Arc<Definition>,
        index: Option<&[usize]>,
    ) -> HostResult<Option<u64>> {
        let relation = Arc::clone(relation);
        let index = index.map(<[_]>::to_vec);
        self.wait(|scripts| async move {
            let timeline = scripts.timeline().await?;
            let Some(columns) = index else {
                // A view that is being built has no rows yet.
                let rows = newest(&timeline, relation).await.ok().flatten();
                return Ok(rows.as_ref().map(stored_bytes));
            };
            Ok(timeline.index_bytes(&relation, &columns).await.ok())
        })
    }

    fn signal(&self, session_id: i64, terminates: bool) -> HostResult<bool> {
        let user = self.user.clone();
        let is_found = self.wait(|scripts| async move {
            scripts.sessions.signal(session_id, user.as_ref(), terminates).await
        })?;
        if !is_found {
            self.warn(format!("there is no session {session_id}"));
        }
        Ok(is_found)
    }

    fn set_config(&self, name: &str, value: &str, is_local: bool) {
        let change = SettingChange { name: name.to_owned(), value: value.to_owned(), is_local };
        if let Some(client) = self.client.upgrade() {
            lock(&client.setting_changes).push(change);
        }
    }

    fn lock(&self, wanted: AdvisoryLock, for_transaction: bool, waits: bool) -> HostResult<bool> {
        let RunningStep { locks, lock_timeout, .. } =
            lock(&self.state).step.clone().ok_or(Interrupted)?;

        // The leader does not learn when another kind of client is gone.
        let client = self
            .client
            .upgrade()
            .filter(|client| client.protocol == Protocol::Postgres && !for_transaction);
        if client.is_none() && !for_transaction {
            let message = "advisory locks of a session are supported only on the PostgreSQL port; use pg_advisory_xact_lock";
            return Err(self.note(with_state(sql_state::FEATURE_NOT_SUPPORTED, message.to_owned())));
        }
        self.wait(|scripts| async move {
            let (name, wanted) = (wanted.key.0.to_string(), lock_of(wanted));
            let was_held = locks.holds(wanted);
            if waits {
                locks.acquire(wanted, &name, &scripts.node.clock, lock_timeout).await?;
            } else if !locks.try_acquire(wanted) {
                return Ok(false);
            }
            if let Some(client) = client {
                client.keep_lock(&locks, wanted);
                (!was_held).then(|| locks.release_one(wanted));
            }
            Ok(true)
        })
    }

    fn unlock(&self, held: Option<AdvisoryLock>) -> bool {
        self.client.upgrade().is_some_and(|client| client.unlock(held.map(lock_of)))
    }

    fn next_value(&self, sequence: &SequenceFile) -> HostResult<i64> {
        lock(&self.state).taken += 1;
        let (sequence, client) = (sequence.clone(), self.client.upgrade());
        self.wait(|scripts| async move {
            Ok(scripts.writes.sequences.take(&sequence, 1, client.as_deref()).await?[0])
        })
    }

    fn set_value(&self, sequence: &SequenceFile, value: i64, is_called: bool) -> HostResult<()> {
        let own = sequence.clone();
        self.wait(|scripts| async move {
            scripts.writes.sequences.set(&own, Position { value, is_called }).await
        })?;
        self.client
            .upgrade()
            .filter(|_| is_called)
            .inspect(|client| client.note_value(&sequence.url, value, false));
        Ok(())
    }

    fn state(&self, sequence: &SequenceFile) -> HostResult<(i64, bool)> {
        let sequence = sequence.clone();
        let position =
            self.wait(
                |scripts| async move { Ok(scripts.writes.sequences.position(&sequence).await?) },
            )?;
        Ok((position.value, position.is_called))
    }

    fn current_value(&self, sequence: Option<&SequenceFile>) -> HostResult<i64> {
        // A function is evaluated for all rows at once, so each row would get the value of the last.
        if lock(&self.state).taken > 1 {
            let message = "currval and lastval are not supported in a statement that calls nextval several times";
            return Err(self.note(with_state(sql_state::FEATURE_NOT_SUPPORTED, message.to_owned())));
        }
        let value = self
            .client
            .upgrade()
            .and_then(|client| client.last_value(sequence.map(|own| own.url.as_str())));
        value.ok_or_else(|| {
            let name = sequence
                .map_or("any sequence".to_owned(), |own| format!("sequence '{}'", own.name));
            self.note(
                Error::Invalid(format!("this session has not taken a value from {name} yet"))
                    .into(),
            )
        })
    }

    fn sleep(&self, duration: Duration) -> HostResult<()> {
        self.wait(|scripts| async move {
            scripts.node.clock.sleep(duration).await;
            Ok(())
        })
    }

    fn warn(&self, message: String) {
        lock(&self.state).warnings.push(message);
    }

    fn fail(&self, error: SqlError) {
        self.note(SqlErrors::from(error).into());
    }
}

impl ScriptRun {
    /// Runs a step whose functions may call the host, and reports their warnings and errors.
    pub(super) async fn hosting(
        &self,
        step: impl Future<Output = Result<(), Stop>>,
        events: &Events,
    ) -> Result<(), Stop> {
        let Some(host) = &self.host else { return step.await };
        let (locks, lock_timeout) = (self.session.lock_owner(), self.session.limits.lock_timeout);
        lock(&host.state).step =
            Some(RunningStep { locks, lock_timeout, ended: CancellationToken::new() });
        lock(&host.state).taken = 0;
        let ending = Ending(host);
        let outcome = step.await.map_err(|stop| host.explain(stop));
        drop(ending);
        let warnings = std::mem::take(&mut lock(&host.state).warnings);
        for warning in warnings {
            send(events, Event::Warning(warning)).await?;
        }
        outcome
    }
}
