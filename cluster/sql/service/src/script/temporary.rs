//! Deletes the directories of temporary tables once no session has them.
//!
//! A session outlives its leader, because its client restores it. So each directory has a stored record of
//! its owner, and a new leader gives that owner some time to return. A session that returns later is told
//! that it has lost the table.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::Catalog;
use rainstorm_core::Result;
use rainstorm_planner::is_temporary_directory;
use rainstorm_planner::steps::RUN_ID;
use rainstorm_proto::client::ExecuteRequest;
use tokio::sync::{Notify, OnceCell};

use super::{ScriptRun, Scripts};
use crate::directory_records::{self, MARKS, Record as _, TemporaryOwner, name_of, url_of};
use crate::session::clients::Protocol;

/// How often the sessions are examined while there are temporary tables.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a directory stays after its table was dropped or its session was closed.
const ENDED_MS: i64 = 1000;
/// How long a PostgreSQL client may be out of reach: if no other master can have its connection, and if one can.
const DISCONNECTED_MS: i64 = 5 * 1000;
const UNREACHABLE_MS: i64 = 2 * 60 * 1000;
/// How long any other client may be idle. The leader cannot tell whether it still runs.
const IDLE_MS: i64 = 24 * 60 * 60 * 1000;
/// The time until a directory that a job needs is considered again.
const RETRY_MS: i64 = 60 * 1000;

/// Keeps a directory while the script that has created it runs.
pub(super) type Pin = Arc<()>;

/// The directories of temporary tables, by their URLs.
#[derive(Debug, Default)]
pub(crate) struct Temporaries {
    /// Read from the stored records when it is first needed.
    directories: OnceCell<Mutex<BTreeMap<String, Directory>>>,
    added: Notify,
}

#[derive(Debug)]
struct Directory {
    owner: TemporaryOwner,
    /// The last known session of its owner.
    session: String,
    /// Whether an earlier leader has recorded it, and this one has not seen its session yet.
    is_inherited: bool,
    pin: Pin,
    /// How long it stays if nothing changes, and since when that has been so.
    wait: Option<(i64, TimestampMs)>,
    retry_ms: TimestampMs,
}

/// A directory's owner, as far as the leader knows.
#[derive(Debug, Clone, Copy)]
struct Owner {
    /// Whether its session has the table, or `None` if that session is not here.
    has_table: Option<bool>,
    is_connected: bool,
    /// How long it may take to return if it keeps a request open, and if it does not.
    return_ms: [i64; 2],
}

impl Directory {
    fn new(owner: TemporaryOwner, session: String, is_inherited: bool) -> Self {
        Self { owner, session, is_inherited, pin: Pin::default(), wait: None, retry_ms: 0 }
    }

    /// Returns how long the directory stays, or `None` if it is in use.
    fn lifetime_ms(&self, owner: Owner) -> Option<i64> {
        match (owner.has_table, self.owner.is_attached) {
            (Some(false), _) => Some(ENDED_MS),
            (_, true) if owner.is_connected => None,
            (None, _) if !self.is_inherited => Some(ENDED_MS),
            (_, true) => Some(owner.return_ms[0]),
            (Some(true), false) => Some(IDLE_MS),
            (None, false) => Some(owner.return_ms[1]),
        }
    }
}

impl Scripts {
    async fn temporary_directories(&self) -> Result<&Mutex<BTreeMap<String, Directory>>> {
        let load = async || {
            let store = &*self.node.files;
            let mut directories = BTreeMap::new();
            for (name, _) in directory_records::list(store, TemporaryOwner::FOLDER).await? {
                if let Some(owner) = directory_records::read::<TemporaryOwner>(store, &name).await?
                {
                    let session = owner.client.clone();
                    directories.insert(url_of(&name), Directory::new(owner, session, true));
                }
            }
            for (name, _) in directory_records::list(store, MARKS).await? {
                directories.remove(&url_of(&name));
            }
            Ok(Mutex::new(directories))
        };
        self.temporaries.directories.get_or_try_init(|| Box::pin(load())).await
    }

    /// Removes the tables whose files have been deleted from a session that is being restored. Returns
    /// their names.
    pub(crate) async fn remove_lost_tables(&self, temporary: &mut Catalog) -> Result<Vec<String>> {
        let tables = temporary.tables().filter_map(|table| {
            let url = table.options.get("path").filter(|url| is_temporary_directory(url))?;
            Some((table.name.clone(), url.clone()))
        });
        let tables: Vec<_> = tables.collect();
        let mut lost = Vec::new();
        for (name, url) in tables {
            if let Some(directory) = lock(self.temporary_directories().await?).get_mut(&url) {
                directory.wait = None;
            } else {
                temporary.remove_exact_relation(&name);
                lost.push(name);
            }
        }
        Ok(lost)
    }

    /// Deletes the directories as their sessions end, until the future is dropped. No session returns to a
    /// cluster that `is_embedded`.
    pub(crate) async fn delete_temporary_tables(self: Arc<Self>, is_embedded: bool) {
        let mut is_failing = false;
        loop {
            let has_any = self.delete_ended(is_embedded).await;
            if let Some(error) = has_any.as_ref().err().filter(|_| !is_failing) {
                tracing::warn!(%error, "cannot delete the files of temporary tables; retrying");
            }
            is_failing = has_any.is_err();
            if !has_any.unwrap_or(true) {
                self.temporaries.added.notified().await;
            }
            self.node.clock.sleep(INTERVAL).await;
        }
    }

    /// Returns whether any directory is left.
    async fn delete_ended(&self, is_embedded: bool) -> Result<bool> {
        let directories = self.temporary_directories().await?;
        let members = self.node.members.list();
        let has_other_masters = members
            .iter()
            .filter(|member| member.roles.iter().any(|role| role == "master"))
            .count()
            > 1;
        let attached_ms = if has_other_masters { UNREACHABLE_MS } else { DISCONNECTED_MS };
        let return_ms = if is_embedded { [0, 0] } else { [attached_ms, IDLE_MS] };
        let mut due = Vec::new();
        for (url, directory) in &mut *lock(directories) {
            if self.is_due(url, directory, return_ms) {
                directory.retry_ms = self.node.clock.now_ms() + RETRY_MS;
                due.push((url.clone(), directory.owner.job.clone(), directory.session.clone()));
            }
        }
        if !due.is_empty() {
            let jobs = self.purges.restorable_jobs().await?;
            for (url, job, session) in due {
                // The session of a vanished client is still here. If the client returns, it restores the rest.
                let state = self.planner.sessions.get(&session);
                if state.is_some_and(|state| state.temporary.user_of(&url).is_some()) {
                    self.planner.sessions.close(&session);
                }
                if job.is_some_and(|job| jobs.has(&job))
                    || self.purges.user(&url, &jobs).await?.is_some()
                {
                    continue;
                }
                let is_claimed = lock(directories).get(&url).is_some_and(|own| own.wait.is_none());
                if let Some(directory) =
                    (!is_claimed).then(|| lock(directories).remove(&url)).flatten()
                    && let Err(error) =
                        self.purges.delete_directory(&url, &self.purges.turn().await).await
                {
                    lock(directories).insert(url, directory);
                    return Err(error);
                }
            }
        }
        Ok(!lock(directories).is_empty())
    }

    /// Brings a directory's wait up to date, and returns whether that is over.
    fn is_due(&self, url: &str, directory: &mut Directory, return_ms: [i64; 2]) -> bool {
        let now_ms = self.node.clock.now_ms();
        let client = self.sessions.clients.find(&directory.owner.client);
        let activity = client.as_ref().map_or_default(|client| lock(&client.activity).clone());
        if !activity.session.is_empty() {
            directory.session = activity.session;
        }
        let state = self.planner.sessions.get(&directory.session);
        let has_table = state.map(|state| {
            state.temporary.user_of(url).is_some() || self.sessions.transactions.may_restore(url)
        });
        directory.is_inherited &= has_table.is_none();
        let owner = Owner { has_table, is_connected: client.is_some(), return_ms };
        let lifetime_ms =
            directory.lifetime_ms(owner).filter(|_| Arc::strong_count(&directory.pin) == 1);
        let earlier = directory.wait.filter(|(before, _)| Some(*before) == lifetime_ms);
        directory.wait = earlier.or(lifetime_ms.map(|lifetime_ms| (lifetime_ms, now_ms)));
        let Some((lifetime_ms, mut since_ms)) = directory.wait else { return false };
        if lifetime_ms == IDLE_MS {
            since_ms = since_ms.max(activity.changed_ms);
        }
        // A statement that began earlier may still read the table.
        let is_read = activity.running > usize::from(activity.statement_ms > since_ms);
        !is_read && now_ms >= directory.retry_ms.max(since_ms + lifetime_ms)
    }
}

impl ScriptRun {
    /// Records the owner of the temporary tables that the script creates, before they get files.
    pub(super) async fn record_temporary_tables(&mut self, request: &ExecuteRequest) -> Result<()> {
        let scripts = &self.scripts;
        let urls = self.created.iter().filter_map(|created| created.table.options.get("path"));
        let run = request.variables.get(RUN_ID).filter(|run| !run.is_empty());
        // A statement that names an existing directory does not own it.
        let is_new =
            |url: &&String| is_temporary_directory(url) && run.is_some_and(|run| url.contains(run));
        for url in urls.filter(is_new) {
            let directories = scripts.temporary_directories().await?;
            let client = scripts.sessions.clients.of(request);
            let owner = TemporaryOwner {
                client: client.as_ref().map_or_default(|client| client.name.clone()),
                is_attached: client.is_some_and(|client| client.protocol == Protocol::Postgres),
                job: self.named.then(|| self.name.clone()),
            };
            let directory = Directory::new(owner.clone(), request.session.clone(), false);
            self.temporary_pins.push(Arc::clone(&directory.pin));
            lock(directories).insert(url.clone(), directory);
            scripts.temporaries.added.notify_one();
            directory_records::write(&*scripts.node.files, name_of(url), &owner).await?;
        }
        Ok(())
    }
}
