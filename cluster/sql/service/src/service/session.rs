//! A client's session: its settings and temporary objects, and the statements that it runs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use arrow::datatypes::{DataType, Field};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use object_store::ObjectStore;
use rainstorm_base::ids::unique_id;
use rainstorm_base::sync::lock;
use rainstorm_core::semantics::Dialect;
use rainstorm_macros::boxed;
use rainstorm_net::deadline::Connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_planner::error::{SqlError, SqlErrors};
use rainstorm_planner::prepared::{BoundText, StatementText, Value};
use rainstorm_planner::settings::Settings;
use rainstorm_planner::steps::WHOLE_RESULT;
use rainstorm_planner::transaction::{self, Transaction};
use rainstorm_planner::users::{Role, STAGED_FILE};
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::{ExecuteEvent, ExecuteRequest};
use rainstorm_proto::session::sessions_client::SessionsClient;
use rainstorm_proto::session::statements_client::StatementsClient;
use rainstorm_proto::session::{
    CloseSessionRequest, Description, GetSessionRequest, OpenSessionRequest, SessionState,
};
use sqlparser::keywords::Keyword;
use tokio::runtime::Handle;
use tonic::Status;

use super::client_state::Reported;
use super::error::{Result, StatementError};
use super::leader::{Leader, Leaders};
use super::login::login_of;
use super::rows::{Columns, Execution, Reading, schema_of};
use super::statement_kinds::{has_keyword, is_control, may_be_unbounded, may_change_session};
pub use crate::dialects::DIALECT;
use crate::planning::JOB_NAME;
use crate::script::Scripts;
use crate::session::clients::Protocol;
use crate::session::state;
use crate::{job_names, sql_state};

/// How long a statement waits for a leader.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(20);
/// The pause between two attempts to reach one.
pub(super) const LEADER_INTERVAL: Duration = Duration::from_millis(100);
/// The column in which an unbounded INSERT returns the id of its job.
const JOB_ID: &str = "job_id";
/// The setting that has the search path.
pub const SEARCH_PATH: &str = "search_path";

/// A session on the shared catalog. It is closed when it is dropped.
pub struct Session {
    pub(super) leaders: Arc<Leaders>,
    pub(super) name: String,
    /// Names its reads and writes, also those of its scripts and after it has been recreated.
    pub(super) client: String,
    pub(super) protocol: Protocol,
    /// The copy from which a new leader restores the session.
    pub(super) saved: SessionState,
    /// The saved state as a replica plans with it, once it has been needed. It is `None` if only the leader can.
    pub(super) replicated: OnceLock<Option<Arc<state::SessionState>>>,
    /// Whether a statement may have changed the session since the copy was made.
    pub(super) is_unsaved: bool,
    /// The leader that has the session, if any.
    opened_at: Option<Leader>,
    /// The id of its implicit transaction, and the request that keeps that open.
    pub(super) implicit: Option<(String, Execution)>,
    /// What a PostgreSQL connection tells the planner about itself.
    pub(super) variables: BTreeMap<String, String>,
    pub(super) reported: Arc<Mutex<Reported>>,
}

impl Session {
    pub fn open(leaders: &Arc<Leaders>) -> Self {
        let (leaders, name) = (Arc::clone(leaders), unique_id().simple().to_string());
        Self {
            leaders,
            client: name.clone(),
            name,
            protocol: Protocol::Http,
            saved: SessionState::default(),
            replicated: OnceLock::new(),
            is_unsaved: false,
            opened_at: None,
            implicit: None,
            variables: BTreeMap::new(),
            reported: Arc::default(),
        }
    }

    /// Returns SDFS, and the current time in milliseconds.
    pub fn files(&self) -> Result<(Arc<dyn ObjectStore>, i64)> {
        let missing = || StatementError::unsupported("storing the rows of a client");
        Ok((self.leaders.files.clone().ok_or_else(missing)?, self.leaders.clock.now_ms()))
    }

    /// Returns whether the session has the rights of an admin now.
    #[boxed]
    pub async fn is_admin(&self) -> Result<bool> {
        let Some(user) = &self.leaders.user else { return Ok(true) };
        Ok(Role::named(&login_of(&self.leaders, user.name()).await?.role) == Some(Role::Admin))
    }

    /// Returns the value of a setting, unless it has its default.
    pub fn setting(&self, key: &str) -> Option<&str> {
        self.saved.settings.get(key).map(String::as_str)
    }

    /// Changes a setting, or resets it if `value` is `None`.
    #[boxed]
    pub async fn set(&mut self, key: &str, value: Option<&str>) -> Result<()> {
        if self.is_unsaved {
            self.leader().await?;
        }
        if self.transaction().is_some() {
            // Closing the session would roll the transaction back.
            let sql = match value {
                Some(value) => format!("SET '{key}' = '{}'", value.replace('\'', "''")),
                None => format!("RESET '{key}'"),
            };
            for statement in StatementText::split(&sql)? {
                self.execute(&statement, &[]).await?;
            }
            return Ok(());
        }
        let mut saved = self.saved.clone();
        if let Some(value) = value {
            let checked = Settings::default().set(key, value);
            checked.map_err(|invalid| SqlErrors::from(SqlError::from(invalid)))?;
            saved.settings.insert(key.to_owned(), value.to_owned());
        } else {
            saved.settings.remove(key);
        }
        self.replace(saved);
        Ok(())
    }

    /// Closes the session on the leader. The next statement recreates it from a copy.
    fn replace(&mut self, saved: SessionState) {
        let new = Self::open(&self.leaders);
        let mut old = std::mem::replace(self, new);
        self.client = std::mem::take(&mut old.client);
        self.protocol = old.protocol;
        self.variables = std::mem::take(&mut old.variables);
        self.reported = Arc::clone(&old.reported);
        self.implicit = old.implicit.take();
        self.saved = saved;
    }

    /// Discards its settings and its temporary objects. It keeps its id.
    pub fn discard(&mut self) {
        self.implicit = None;
        self.replace(SessionState::default());
    }

    /// Returns whether its statements are in PostgreSQL's dialect.
    pub fn is_postgres(&self) -> bool {
        self.setting(DIALECT).and_then(Dialect::named) == Some(Dialect::Postgres)
    }

    /// Returns its open transaction.
    pub fn transaction(&self) -> Option<Transaction> {
        Transaction::parse(self.setting(transaction::SETTING)?)
    }

    /// Leaves a transaction whose COMMIT or ROLLBACK has failed. A leader that still has the transaction
    /// rolls it back.
    pub fn abandon_transaction(&mut self) {
        let mut saved = self.saved.clone();
        if saved.settings.remove(transaction::SETTING).is_some() {
            self.replace(saved);
        }
    }

    /// Returns the types of the parameters that their context determines, by their numbers.
    #[boxed]
    pub async fn parameter_types(
        &mut self,
        statement: &StatementText,
    ) -> Result<BTreeMap<usize, Field>> {
        let leader = self.leader().await?;
        let mut client = statements(&leader);
        let reply =
            leader.call(client.infer_parameters(self.request_to_plan(statement.text()))).await?;
        let schema = schema_of(&reply.into_inner().schema)?;
        let fields = schema.fields().iter();
        let known = fields.filter_map(|it| Some((it.name().parse().ok()?, Field::clone(it))));
        Ok(known
            .chain(
                statement
                    .row_counts()
                    .map(|number| (number, Field::new("", DataType::Int64, true))),
            )
            .collect())
    }

    /// Returns the columns that a statement would return, without running it.
    #[boxed]
    pub async fn describe(
        &mut self,
        statement: &StatementText,
        values: &[Value],
    ) -> Result<Option<Columns>> {
        let is_token = statement
            .tokens()
            .nth(1)
            .is_some_and(|it| it.to_string().eq_ignore_ascii_case("token"));
        if matches!(
            statement.keyword(0),
            Keyword::CREATE | Keyword::DROP | Keyword::ALTER | Keyword::DO
        ) && !is_token
        {
            return Ok(None);
        }
        let leader = self.leader().await?;
        let description = self.plan(&leader, &statement.bind(values)?).await?;
        if description.writes_unbounded {
            return Ok(Some(Columns::of_string(JOB_ID)));
        }
        description.rows.as_ref().map(Columns::announced).transpose()
    }

    /// Returns whether a statement changes rows and certainly returns none, so that it need not be
    /// planned to be described.
    pub fn is_write_without_result(statement: &StatementText) -> bool {
        statement.write_verb().is_some()
            && !may_be_unbounded(statement)
            && !has_keyword(statement, Keyword::RETURNING)
    }

    /// Starts a statement. An unbounded INSERT is submitted as a durable job, and returns its id.
    #[boxed]
    pub async fn execute(
        &mut self,
        statement: &StatementText,
        values: &[Value],
    ) -> Result<Execution> {
        self.execute_for(Reading::Stream, statement, values).await
    }

    /// Starts a statement that has no cached answer.
    pub(super) async fn execute_other(
        &mut self,
        reading: Reading,
        statement: &StatementText,
        values: &[Value],
    ) -> Result<Execution> {
        let (text, first) = (statement.bind(values)?, statement.keyword(0));
        let leader = self.leader().await?;
        if may_be_unbounded(statement) && self.plan(&leader, &text).await?.writes_unbounded {
            if first == Keyword::CREATE {
                return Err(StatementError::unsupported("CREATE TABLE AS of an unbounded query")
                    .with_hint("create the table, and then INSERT INTO it, which starts a job"));
            }
            return self.submit(leader, text).await;
        }
        let changes_session = may_change_session(statement);
        self.is_unsaved = changes_session;
        let mut request = self.request_to_run(&text.text);
        if reading == Reading::Whole {
            request.variables.insert(WHOLE_RESULT.to_owned(), String::new());
        }
        let number = lock(&self.reported).last_request();
        let offer = Box::pin(self.offer_subscription(statement, &mut request)).await;
        let mut execution = if let Some(scripts) =
            self.leaders.local().filter(|_| changes_session && is_control(statement))
        {
            start_here(scripts, leader.clone(), request, text)
        } else {
            let mut events = call(&leader, request).await?;
            if let Some(offer) = offer {
                events = offer.start(events, lock(&self.reported).floor.clone());
            }
            Execution::new(events.into(), leader.clone(), text)
        };
        execution.reported = Some((Arc::clone(&self.reported), number));
        if changes_session {
            let finished = execution.finish().await;
            let saved = self.save(&leader).await;
            finished.and(saved)?;
        }
        Ok(execution)
    }

    /// Submits a statement as a script of its own, which has the session's settings and temporary
    /// objects. Later leaders resume it with the definitions that it has now.
    async fn submit(&self, leader: Leader, text: BoundText) -> Result<Execution> {
        let name = self.setting(JOB_NAME).map(str::to_owned);
        let name = name.unwrap_or_else(|| format!("insert-{}", job_names::short_id()));
        let request = ExecuteRequest {
            job_name: name.clone(),
            detached: true,
            ..self.own_script(&text.text)
        };
        let mut execution = start(leader, request, text).await?;
        execution.finish().await.map_err(|error| StatementError { position: None, ..error })?;
        execution.with_string(JOB_ID, &name)
    }

    /// Submits a script with the session's rights, as `rainstorm submit` does.
    #[boxed]
    pub async fn submit_script(&mut self, mut script: ExecuteRequest) -> Result<Execution> {
        let leader = self.leader().await?;
        let ExecuteRequest { base_directory, variables, .. } = self.request("");
        lock(&self.reported).begin_request();
        // SQL cannot name the variables that have a space. They are the cluster's own.
        script.variables.retain(|name, _| !name.contains(' '));
        script.variables.extend(variables);
        let text = BoundText::verbatim(&script.text);
        let session = String::new();
        start(leader, ExecuteRequest { session, base_directory, detached: true, ..script }, text)
            .await
    }

    /// Starts a script of its own, which has the session's settings and temporary objects. Its job
    /// takes only the final checkpoint, so it commits once. It may read the file `staged` whatever
    /// its user's role is.
    #[boxed]
    pub async fn write_atomically(
        &mut self,
        script: &str,
        staged: Option<&str>,
    ) -> Result<Execution> {
        let leader = self.leader().await?;
        let mut request = self.own_script(script);
        request.settings.remove(JOB_NAME);
        request.settings.insert("execution.checkpointing.interval".to_owned(), "0".to_owned());
        request.variables.extend(staged.map(|url| (STAGED_FILE.to_owned(), url.to_owned())));
        start(leader, request, BoundText::default()).await
    }

    /// Returns a script without a session that has the settings and temporary objects of this one.
    fn own_script(&self, text: &str) -> ExecuteRequest {
        let (mut settings, mut head) =
            (self.saved.settings.clone(), self.saved.temporary_objects.clone());
        // The definitions of those objects use neither the search path nor PostgreSQL's dialect.
        if let Some(path) = settings.remove(SEARCH_PATH) {
            head = format!("{head}\nSET '{SEARCH_PATH}' = '{}';", path.replace('\'', "''"));
        }
        if self.is_postgres() {
            settings.insert(DIALECT.to_owned(), Dialect::Default.name().to_owned());
            head = format!("{head}\nSET '{DIALECT}' = 'postgres';");
        }
        ExecuteRequest {
            session: String::new(),
            settings,
            ..self.request_to_run(&format!("{head}\n{text}"))
        }
    }

    async fn plan(&self, leader: &Leader, text: &BoundText) -> Result<Description> {
        let mut client = statements(leader);
        let reply = leader.call(client.describe(self.request_to_plan(&text.text))).await?;
        let mut description = reply.into_inner();
        match description.failed.take() {
            Some(failed) => Err(StatementError::of_statement(failed, text)),
            None => Ok(description),
        }
    }

    /// Waits for a leader and makes sure that it has the session. Only this call is retried, so no
    /// statement runs twice.
    pub(super) async fn leader(&mut self) -> Result<Leader> {
        if let Some(leader) = self.local_leader() {
            return Ok(leader);
        }
        let clock = Arc::clone(&self.leaders.clock);
        let attempts = async {
            loop {
                let leader = self.leaders.current()?;
                let (session, state) = (self.name.clone(), Some(self.saved.clone()));
                let mut client = sessions(&leader);
                self.opened_at = Some(leader.clone());
                match leader.call(client.open_session(OpenSessionRequest { session, state })).await
                {
                    Ok(reply) => return Ok::<_, StatementError>((leader, reply.into_inner())),
                    Err(_) => clock.sleep(LEADER_INTERVAL).await,
                }
            }
        };
        let (leader, mut reply) = tokio::select! {
            biased;
            opened = attempts => opened?,
            () = clock.sleep(LEADER_TIMEOUT) => {
                return Err(not_run(&format!("no leader answered within {LEADER_TIMEOUT:?}")));
            }
        };
        if reply.created && std::mem::take(&mut self.is_unsaved) {
            reply.lost.push("any change by its last statement".to_owned());
        }
        if self.is_unsaved {
            self.save(&leader).await?;
        }
        if !reply.lost.is_empty() {
            let lost = reply.lost.join("; ");
            return Err(not_run(&format!("the session was restored, but it lost {lost}")));
        }
        Ok(leader)
    }

    /// Returns the leader without a call, if it is this process and has the session as it was saved.
    fn local_leader(&self) -> Option<Leader> {
        self.leaders.local().filter(|scripts| self.is_open_at(scripts)).and(self.opened_at.clone())
    }

    /// Returns whether the leader in this process has the session as it was saved.
    pub(super) fn is_open_at(&self, scripts: &Scripts) -> bool {
        !self.is_unsaved
            && self.opened_at.as_ref().is_some_and(Leader::is_current)
            && scripts.planner.sessions.get(&self.name).is_some()
    }

    async fn save(&mut self, leader: &Leader) -> Result<()> {
        self.replicated = OnceLock::new();
        if let Some(state) =
            self.leaders.local().and_then(|scripts| scripts.planner.sessions.get(&self.name))
        {
            (self.saved, self.is_unsaved) = (state.copy(), false);
            return Ok(());
        }
        let (mut client, session) = (sessions(leader), self.name.clone());
        let reply = leader.call(client.get_session(GetSessionRequest { session })).await?;
        (self.saved, self.is_unsaved) = (reply.into_inner(), false);
        Ok(())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let (Some(leader), Ok(runtime)) = (self.opened_at.take(), Handle::try_current()) else {
            return;
        };
        let session = std::mem::take(&mut self.name);
        // A leader that misses the call evicts the session in time.
        rainstorm_base::spawn_on(&runtime, async move {
            drop(sessions(&leader).close_session(CloseSessionRequest { session }).await);
        });
    }
}

pub(super) async fn start(
    leader: Leader,
    request: ExecuteRequest,
    text: BoundText,
) -> Result<Execution> {
    Ok(Execution::new(call(&leader, request).await?.into(), leader, text))
}

/// Sends a request to the leader, and returns its events.
async fn call(
    leader: &Leader,
    request: ExecuteRequest,
) -> Result<BoxStream<'static, Result<ExecuteEvent, Status>>> {
    let mut client =
        ClientClient::new(leader.connection.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES);
    Ok(leader.call(client.execute(request)).await?.into_inner().boxed())
}

/// Like [`start`], without a call, for a short statement while this process leads.
pub(super) fn start_here(
    scripts: Arc<Scripts>,
    leader: Leader,
    request: ExecuteRequest,
    text: BoundText,
) -> Execution {
    let runtime = scripts.runtime.clone();
    let _entered = runtime.enter();
    Execution::new(scripts.start_request(request).into(), leader, text)
}

fn not_run(reason: &str) -> StatementError {
    let message = format!("the statement was not run: {reason}");
    StatementError::new(sql_state::CANNOT_CONNECT_NOW, message)
}

fn sessions(leader: &Leader) -> SessionsClient<Connection> {
    SessionsClient::new(leader.connection.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES)
}

fn statements(leader: &Leader) -> StatementsClient<Connection> {
    StatementsClient::new(leader.connection.clone()).max_decoding_message_size(MAX_MESSAGE_BYTES)
}
