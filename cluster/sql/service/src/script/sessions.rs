//! Runs the requests of clients so that they can be terminated, and builds `rainstorm.sessions`.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use futures::stream::{self, BoxStream, StreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::storage::{SystemRows, SystemScan, SystemTables};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};
use rainstorm_planner::passwords::Passwords;
use rainstorm_planner::pg_catalog;
use rainstorm_planner::users::{User, name_of};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteEvent, ExecuteRequest};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::transaction::Transactions;
use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send, with_state};
use crate::session::clients::{ATTACH_VARIABLE, Activity, Client, Clients, Protocol};
use crate::session::floors::Floors;
use crate::session::locks::ADVISORY;
use crate::session::locks::LockWait;
use crate::sql_state;
use crate::users::{denied, logged_name};

/// The capacity of the queue of events for a client.
const QUEUED_EVENTS: usize = 16;
/// How long an idle command line is listed. It may have been killed without closing its session.
const IDLE_MS_MAX: i64 = 60 * 60 * 1000;

type Reply = Result<ExecuteEvent, Status>;

/// The sessions that are connected to one leader.
pub(crate) struct Sessions {
    pub(super) clock: ClockRef,
    pub(crate) clients: Clients,
    pub(crate) floors: Floors,
    pub(crate) transactions: Transactions,
}

impl Sessions {
    pub(crate) fn new(clock: &ClockRef) -> Arc<Self> {
        Arc::new(Self {
            clock: Arc::clone(clock),
            clients: Clients::new(clock),
            floors: Floors::default(),
            transactions: Transactions::default(),
        })
    }

    /// Returns the sessions that a user may see.
    fn list(&self, user: Option<&User>) -> Vec<ListedSession> {
        let clients = self.clients.list().into_iter().map(|client| {
            let activity = lock(&client.activity).clone();
            (client, activity)
        });
        let (clients, mut session_of) = (clients.collect::<Vec<_>>(), HashMap::new());
        for (client, activity) in &clients {
            let owners = activity.lock_owners.iter().chain([&client.lock_owner]);
            session_of.extend(owners.map(|owner| (*owner, client.id)));
        }
        let (mut waits, transactions) =
            (self.transactions.lock_waits(), self.transactions.open_owners());
        let visible = clients.into_iter().filter(|(client, _)| client.is_managed_by(user));
        let listed = visible.map(|(client, activity)| {
            let owners = &activity.lock_owners;
            let wait = owners.iter().find_map(|owner| waits.remove(owner));
            let mut holders = wait.iter().flat_map(|wait| &wait.holders);
            let blocked_by = holders.find_map(|holder| session_of.get(holder)).copied();
            let is_in_transaction = owners.iter().any(|owner| transactions.contains(owner));
            ListedSession { client, activity, is_in_transaction, wait, blocked_by }
        });
        let now_ms = self.clock.now_ms();
        listed.filter(|session| !session.has_ended(now_ms)).collect()
    }

    /// Counts the sessions of each protocol in each state.
    pub(crate) fn counts(&self) -> Vec<(&'static str, &'static str, usize)> {
        let sessions = self.list(None);
        let mut counts = Vec::new();
        for protocol in [Protocol::CommandLine, Protocol::Http, Protocol::Postgres] {
            for state in ["active", "waiting", "idle", "idle in transaction"] {
                let own = sessions.iter().filter(|session| session.client.protocol == protocol);
                counts.push((
                    protocol.name(),
                    state,
                    own.filter(|session| session.state() == state).count(),
                ));
            }
        }
        counts
    }

    /// Returns the rows of `pg_stat_activity` for a user.
    pub(super) fn activities(&self, user: Option<&User>) -> Vec<pg_catalog::Activity> {
        let activity = |session: ListedSession| pg_catalog::Activity {
            id: session.client.id,
            user: session.client.user.as_deref().map(|user| name_of(user).to_owned()),
            state: if session.wait.is_some() { "active" } else { session.state() },
            awaited: session.wait.as_ref().map(|wait| match wait.mode {
                ADVISORY => "advisory",
                "ROW" => "tuple",
                _ => "relation",
            }),
            blocked_by: session.blocked_by,
            statement: session.statement().unwrap_or_default(),
            started_ms: session.client.started_ms,
            statement_ms: session.activity.statement_ms,
            changed_ms: session.activity.changed_ms,
            application: session.activity.application,
        };
        self.list(user).into_iter().map(activity).collect()
    }

    /// Cancels the statements of a session for a user, or ends it and rolls its transactions back. Returns
    /// whether there is such a session.
    pub(super) async fn signal(
        &self,
        id: i64,
        user: Option<&User>,
        terminates: bool,
    ) -> Result<bool, Stop> {
        let mut clients = self.clients.list();
        clients.retain(|client| i64::from(client.id) == id && !client.terminated.is_cancelled());
        if clients.is_empty() {
            return Ok(false);
        }
        let verb = if terminates { "terminate" } else { "cancel the statements of" };
        let client = clients.iter().find(|client| client.is_managed_by(user));
        let client = client
            .ok_or_else(|| denied(&format!("only admins can {verb} another user's session")))?;
        if terminates {
            tracing::info!(user = logged_name(user), session = id, "a session is terminated");
            client.terminated.cancel();
            self.transactions.roll_back_all(client).await;
        } else {
            client.cancel();
        }
        Ok(true)
    }
}

impl Scripts {
    /// Discards a session, and rolls its transaction back.
    pub(crate) fn close_session(&self, session: &str) {
        let sessions = &self.planner.sessions;
        if let Some(open) = sessions.get(session).and_then(|state| state.settings.transaction()) {
            self.sessions.transactions.close(&open.id);
        }
        sessions.close(session);
        self.sessions.clients.close(session);
    }

    /// Starts a client's request, and returns its events. Dropping them cancels it.
    pub(crate) fn start_request(
        self: Arc<Self>,
        mut request: ExecuteRequest,
    ) -> BoxStream<'static, Reply> {
        let client = self.sessions.clients.sender_of(&mut request);
        let (events, receiver) = mpsc::channel(QUEUED_EVENTS);
        let receiver = Arc::new(Mutex::new(receiver));
        let stopped =
            if request.text.is_empty() { client.terminated.clone() } else { client.interruption() };

        // It is taken once the request has reported its outcome.
        let mut unreported = Some((stopped.clone(), Arc::clone(&client)));
        rainstorm_base::spawn(self.until_stopped(
            client,
            stopped,
            request,
            events,
            Arc::downgrade(&receiver),
        ));
        let mut with_outcome = move |reply: Option<Reply>| {
            if let Some(Ok(ExecuteEvent { event: Some(Event::Finished(_) | Event::Failed(_)) })) =
                reply
            {
                unreported = None;
            }
            reply.or_else(|| {
                let (stopped, client) = unreported.take()?;
                let failed = stopped.is_cancelled().then(|| client.interrupted())?;
                Some(Ok(ExecuteEvent { event: Some(Event::Failed(failed)) }))
            })
        };
        stream::poll_fn(move |context| lock(&receiver).poll_recv(context).map(&mut with_outcome))
            .boxed()
    }

    /// Runs a request. If it is cancelled or its session is terminated, it stops as if its client had disconnected,
    /// so a commit is never interrupted.
    async fn until_stopped(
        self: Arc<Self>,
        client: Arc<Client>,
        stopped: CancellationToken,
        request: ExecuteRequest,
        events: Events,
        receiver: Weak<Mutex<mpsc::Receiver<Reply>>>,
    ) {
        if client.terminated.is_cancelled() {
            return;
        }
        if request.variables.contains_key(ATTACH_VARIABLE) {
            return tokio::select! {
                () = events.closed() => {}
                () = client.terminated.cancelled() => {}
                () = self.pipelines.stopped.cancelled() => {}
            };
        }
        let _running = (!request.text.is_empty()).then(|| client.begin_statement(&request.text));
        let mut script = Box::pin(Arc::clone(&self).execute(request, None, events));
        if stopped.run_until_cancelled(&mut script).await.is_none() {
            if let Some(receiver) = receiver.upgrade() {
                lock(&receiver).close();
            }
            script.await;
            // The script may have begun a transaction meanwhile.
            if client.terminated.is_cancelled() {
                self.sessions.transactions.roll_back_all(&client).await;
            }
        }
    }
}

impl ScriptRun {
    /// Runs TERMINATE SESSION.
    pub(super) async fn terminate_session(&self, id: i64, events: &Events) -> Result<(), Stop> {
        if self.detached {
            let message = "a submitted script cannot terminate a session; use `rainstorm sql`";
            return Err(Error::Invalid(message.to_owned()).into());
        }
        if !self.scripts.sessions.signal(id, self.session.user.as_ref(), true).await? {
            let message = format!("there is no session {id}; rainstorm.sessions lists them");
            return Err(with_state(sql_state::UNDEFINED_OBJECT, message));
        }
        send(events, Event::Message(format!("session {id} terminated"))).await
    }

    /// Returns the context for these scans. If one reads `rainstorm.sessions`, it has the sessions that
    /// the script's user may see. No other context has that table, so no job can reveal more.
    pub(super) fn context_with_sessions(&self, scans: &[SourceSpec]) -> Result<ConnectorContext> {
        let mut context = self.scripts.node.connectors.clone();
        // A resumed script has no user.
        if !self.detached && scans.iter().any(|scan| scan.table == "rainstorm.sessions") {
            let rows = session_rows(&self.scripts.sessions.list(self.session.user.as_ref()))?;
            let others = Arc::clone(context.storage.system()?);
            context.storage = context.storage.with_system(Arc::new(WithSessions { rows, others }));
        }
        Ok(context)
    }
}

/// A row of `rainstorm.sessions`.
struct ListedSession {
    client: Arc<Client>,
    activity: Activity,
    is_in_transaction: bool,
    wait: Option<LockWait>,
    blocked_by: Option<i32>,
}

impl ListedSession {
    fn state(&self) -> &'static str {
        match (&self.wait, self.activity.running, self.is_in_transaction) {
            (Some(_), ..) => "waiting",
            (None, 1.., _) => "active",
            (None, 0, true) => "idle in transaction",
            (None, 0, false) => "idle",
        }
    }

    fn has_ended(&self, now_ms: i64) -> bool {
        let is_abandoned = self.client.protocol == Protocol::CommandLine
            && now_ms - self.activity.changed_ms > IDLE_MS_MAX;
        self.activity.running == 0
            && !self.is_in_transaction
            && (is_abandoned || self.client.terminated.is_cancelled())
    }

    fn statement(&self) -> Option<String> {
        let text = self.activity.statement.trim();
        (!text.is_empty()).then(|| Passwords::find(text).masked())
    }
}

fn session_rows(sessions: &[ListedSession]) -> Result<RecordBatch> {
    let text = |value: fn(&ListedSession) -> Option<&str>| {
        Arc::new(sessions.iter().map(value).collect::<StringArray>()) as ArrayRef
    };
    let number = |value: fn(&ListedSession) -> Option<i64>| {
        Arc::new(sessions.iter().map(value).collect::<Int64Array>()) as ArrayRef
    };
    let statements: StringArray = sessions.iter().map(ListedSession::statement).collect();
    RecordBatch::try_from_iter([
        ("session_id", number(|session| Some(session.client.id.into()))),
        ("user_name", text(|session| session.client.user.as_deref().map(name_of))),
        ("protocol", text(|session| Some(session.client.protocol.name()))),
        ("started", number(|session| Some(session.client.started_ms))),
        ("state", text(|session| Some(session.state()))),
        ("since", number(|session| Some(session.activity.changed_ms))),
        ("statement", Arc::new(statements)),
        ("lock_mode", text(|session| Some(session.wait.as_ref()?.mode))),
        ("lock_table", text(|session| Some(session.wait.as_ref()?.table.as_str()))),
        ("blocked_by", number(|session| session.blocked_by.map(i64::from))),
    ])
    .map_err(|error| Error::compute("list sessions", error))
}

/// The system tables of one statement.
#[derive(Debug)]
struct WithSessions {
    rows: RecordBatch,
    others: Arc<dyn SystemTables>,
}

impl SystemTables for WithSessions {
    fn read(&self, scan: SystemScan) -> BoxStream<'static, Result<SystemRows>> {
        if scan.table != "sessions" {
            return self.others.read(scan);
        }
        let rows = self.rows.clone();
        stream::iter([Ok(SystemRows { rows, position: None, watermark: None, skipped: 0 })]).boxed()
    }
}
