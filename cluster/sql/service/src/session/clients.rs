//! The clients of the leader, as `rainstorm.sessions` lists them.
//!
//! A client exists while a request, a lock or a transaction refers to it. A PostgreSQL connection keeps one
//! request open for that purpose. The command line keeps none, so its session is retained until it is closed.

use std::collections::HashMap;
use std::num::NonZero;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, Weak};

use lru::LruCache;
use rainstorm_base::ids::unique_id;
use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, TimestampMs};
use rainstorm_core::hash::hash_bytes;
use rainstorm_planner::pg_catalog::POSTGRES_PORT;
use rainstorm_planner::pg_catalog::settings::{APPLICATION, VARIABLE_PREFIX};
use rainstorm_planner::users::{USER, User};
use rainstorm_proto::client::SettingChange;
use rainstorm_proto::client::{ExecuteRequest, Failed};
use tokio_util::sync::CancellationToken;

use super::floors::CLIENT_VARIABLE;
use crate::dialects::Difference;
use crate::session::advisory::SessionLocks;
use crate::sql_state;

/// The variable of a request that has no statement, and stays open as long as its client is connected.
pub(crate) const ATTACH_VARIABLE: &str = "attachment of the client";

/// The most sessions of the command line that are retained.
const RETAINED_MAX: NonZero<usize> = NonZero::new(10_000).expect("not zero");
/// How much of a statement's text is kept.
const TEXT_BYTES_MAX: usize = 4096;

/// Returns the number by which users know a client. It is the same under every leader.
pub(crate) fn session_id(client: &str) -> i32 {
    ((hash_bytes(client.as_bytes()) >> 33) as i32).max(1)
}

/// How a client is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    CommandLine,
    Http,
    Postgres,
}

impl Protocol {
    pub(crate) fn of(request: &ExecuteRequest) -> Self {
        if request.variables.contains_key(POSTGRES_PORT) {
            Self::Postgres
        } else if request.variables.contains_key(CLIENT_VARIABLE) {
            Self::Http
        } else {
            Self::CommandLine
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::CommandLine => "cli",
            Self::Http => "http",
            Self::Postgres => "postgres",
        }
    }
}

type ClientsByName = Mutex<HashMap<String, Weak<Client>>>;

/// One client.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) name: String,
    pub(crate) id: i32,
    /// The identity of its user. Without one, it has the rights of an admin.
    pub(crate) user: Option<String>,
    pub(crate) protocol: Protocol,
    pub(crate) started_ms: TimestampMs,
    pub(crate) terminated: CancellationToken,
    /// Stops the statements that are running now. It is a child of `terminated`.
    interruption: Mutex<CancellationToken>,
    pub(crate) activity: Mutex<Activity>,
    /// The id under which it holds `advisory_locks`.
    pub(crate) lock_owner: u64,
    pub(crate) advisory_locks: Mutex<Option<SessionLocks>>,
    /// The calls of `set_config` by its running statement.
    pub(crate) setting_changes: Mutex<Vec<SettingChange>>,
    /// The differences from the PostgreSQL port of which it has been told.
    pub(crate) known_differences: Mutex<Vec<Difference>>,
    sequence_values: Mutex<SequenceValues>,
    clock: ClockRef,
    all: Weak<ClientsByName>,
}

/// The values that a client has last taken: from each sequence, by the URL of its file, and from any.
#[derive(Debug, Default)]
struct SequenceValues {
    of_each: HashMap<String, i64>,
    last: Option<i64>,
}

/// What a client is doing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Activity {
    /// The number of its running statements, which includes open cursors.
    pub(crate) running: usize,
    /// The beginning of its last statement. It may have passwords.
    pub(crate) statement: String,
    /// When that began.
    pub(crate) statement_ms: TimestampMs,
    /// The session of its last statement that had one.
    pub(crate) session: String,
    /// Its `application_name`.
    pub(crate) application: String,
    /// When a statement last began or ended.
    pub(crate) changed_ms: TimestampMs,
    /// The ids under which it holds locks and waits for them.
    pub(crate) lock_owners: Vec<u64>,
}

/// Counts a statement as running until it is dropped.
pub(crate) struct RunningStatement<'a>(&'a Client);

impl Drop for RunningStatement<'_> {
    fn drop(&mut self) {
        let mut activity = lock(&self.0.activity);
        activity.running -= 1;
        activity.changed_ms = self.0.clock.now_ms();
    }
}

impl Client {
    pub(crate) fn begin_statement(&self, text: &str) -> RunningStatement<'_> {
        let mut activity = lock(&self.activity);
        activity.running += 1;
        activity.changed_ms = self.clock.now_ms();
        activity.statement_ms = activity.changed_ms;
        text[..text.floor_char_boundary(TEXT_BYTES_MAX)].clone_into(&mut activity.statement);
        RunningStatement(self)
    }

    /// Returns the token that stops a statement which begins now.
    pub(crate) fn interruption(&self) -> CancellationToken {
        lock(&self.interruption).clone()
    }

    /// Cancels its running statements.
    pub(crate) fn cancel(&self) {
        std::mem::replace(&mut *lock(&self.interruption), self.terminated.child_token()).cancel();
    }

    /// Returns the error of a statement that has been stopped by that token.
    pub(crate) fn interrupted(&self) -> Failed {
        let (state, message) = if self.terminated.is_cancelled() {
            (sql_state::ADMIN_SHUTDOWN, "the session has been terminated; connect again")
        } else {
            (sql_state::QUERY_CANCELED, "the statement was cancelled by pg_cancel_backend")
        };
        Failed { message: message.to_owned(), sql_state: state.to_owned(), ..Failed::default() }
    }

    /// Notes a value of the sequence with this file. It `is_taken` unless it has only been set.
    pub(crate) fn note_value(&self, url: &str, value: i64, is_taken: bool) {
        let mut values = lock(&self.sequence_values);
        values.of_each.insert(url.to_owned(), value);
        values.last = is_taken.then_some(value).or(values.last);
    }

    /// Returns its last value of the sequence with this file, or of any.
    pub(crate) fn last_value(&self, url: Option<&str>) -> Option<i64> {
        let values = lock(&self.sequence_values);
        url.map_or(values.last, |url| values.of_each.get(url).copied())
    }

    /// Returns whether a user may see and terminate it. `None` has the rights of an admin.
    pub(crate) fn is_managed_by(&self, user: Option<&User>) -> bool {
        user.and_then(User::as_owner).is_none_or(|owner| self.user.as_deref() == Some(owner))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let Some(all) = self.all.upgrade() else { return };
        let mut all = lock(&all);
        // A later request may already have taken the name.
        if all.get(&self.name).is_some_and(|client| client.strong_count() == 0) {
            all.remove(&self.name);
        }
    }
}

/// All clients of a leader.
#[derive(Debug)]
pub(crate) struct Clients {
    all: Arc<ClientsByName>,
    retained: Mutex<LruCache<String, Arc<Client>>>,
    count: AtomicU32,
    clock: ClockRef,
}

impl Clients {
    pub(crate) fn new(clock: &ClockRef) -> Self {
        let retained = Mutex::new(LruCache::sparse(RETAINED_MAX));
        Self { all: Arc::default(), retained, count: AtomicU32::new(0), clock: Arc::clone(clock) }
    }

    /// Returns the client that has sent a request. A script without a session is a client of its own.
    pub(crate) fn sender_of(&self, request: &mut ExecuteRequest) -> Arc<Client> {
        let (protocol, user) = (Protocol::of(request), request.variables.get(USER).cloned());
        if let Some(name) = name_of(request) {
            let client = self.named(name, user.as_deref(), protocol);
            if let Some(name) = request.variables.get(&format!("{VARIABLE_PREFIX}{APPLICATION}")) {
                lock(&client.activity).application.clone_from(name);
            }
            if !request.session.is_empty() {
                lock(&client.activity).session.clone_from(&request.session);
            }
            if protocol == Protocol::CommandLine {
                lock(&self.retained).put(name.to_owned(), Arc::clone(&client));
            }
            return client;
        }
        let name = unique_id().to_string();
        if !request.detached {
            request.variables.insert(CLIENT_VARIABLE.to_owned(), name.clone());
        }
        self.named(&name, user.as_deref(), protocol)
    }

    /// Returns the client with this name, which is added if it is new.
    pub(crate) fn named(&self, name: &str, user: Option<&str>, protocol: Protocol) -> Arc<Client> {
        let mut all = lock(&self.all);
        if let Some(client) = all.get(name).and_then(Weak::upgrade) {
            return client;
        }
        let (now_ms, terminated) = (self.clock.now_ms(), CancellationToken::new());
        let number = self.count.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        let client = Arc::new(Client {
            name: name.to_owned(),
            id: session_id(name),
            user: user.map(str::to_owned),
            protocol,
            started_ms: now_ms,
            interruption: Mutex::new(terminated.child_token()),
            terminated,
            lock_owner: u64::from(number) << 32,
            known_differences: Mutex::default(),
            advisory_locks: Mutex::default(),
            setting_changes: Mutex::default(),
            sequence_values: Mutex::default(),
            activity: Mutex::new(Activity {
                changed_ms: now_ms,
                statement_ms: now_ms,
                ..Activity::default()
            }),
            clock: Arc::clone(&self.clock),
            all: Arc::downgrade(&self.all),
        });
        all.insert(name.to_owned(), Arc::downgrade(&client));
        client
    }

    /// Returns the client that waits for a request. A submitted script has none.
    pub(crate) fn of(&self, request: &ExecuteRequest) -> Option<Arc<Client>> {
        self.find(name_of(request).filter(|_| !request.detached)?)
    }

    pub(crate) fn find(&self, name: &str) -> Option<Arc<Client>> {
        lock(&self.all).get(name)?.upgrade()
    }

    /// Returns all clients, oldest first.
    pub(crate) fn list(&self) -> Vec<Arc<Client>> {
        let mut clients: Vec<_> = lock(&self.all).values().filter_map(Weak::upgrade).collect();
        clients.sort_by_key(|client| (client.started_ms, client.id));
        clients
    }

    /// Stops retaining a session of the command line.
    pub(crate) fn close(&self, session: &str) {
        lock(&self.retained).pop(session);
    }
}

fn name_of(request: &ExecuteRequest) -> Option<&str> {
    let name = request.variables.get(CLIENT_VARIABLE).unwrap_or(&request.session);
    Some(name.as_str()).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use rainstorm_base::time::SimulatedClock;

    use super::*;

    #[test]
    fn only_the_command_line_outlives_its_requests_and_only_until_it_closes() {
        let clients = Clients::new(&(Arc::new(SimulatedClock::new(0)) as ClockRef));
        let mut prompt = ExecuteRequest { session: "prompt".into(), ..ExecuteRequest::default() };
        let id = clients.sender_of(&mut prompt).id;
        let mut script = ExecuteRequest::default();
        let running = clients.sender_of(&mut script);
        assert_eq!(clients.of(&script).map(|client| client.id), Some(running.id));
        drop((running, clients.named("request", None, Protocol::Http)));
        assert_eq!(clients.list().iter().map(|client| client.id).collect::<Vec<_>>(), [id]);
        clients.close("prompt");
        assert!(lock(&clients.all).is_empty());
    }
}
