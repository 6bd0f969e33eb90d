//! The state of one client, and the commands that change it.

mod implicit;
mod named;
mod notices;
mod statements;
mod transaction;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use arrow::datatypes::{Field, Schema};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{EmptyQueryResponse, ReadyForQuery};
use rainstorm_base::sync::lock;
use rainstorm_planner::prepared::{NamedCommand, StatementText, Value};
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::service::rows::{Columns, Execution, Reading};
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

pub(super) use self::implicit::Following;
use self::notices::Notices;
use self::transaction::Block;
use super::command::{Command, Fetch};
use super::copy::{self, Import};
use super::cursor::{Cursor, Opened, Wait, deadline_after};
use super::settings::Settings;
use super::value::Type;
use super::wire::Writer;

/// The most cursors of a session. Each holds a running query.
const CURSORS_MAX: usize = 16;

/// One client's session, and what the protocol adds to it.
pub(super) struct Client {
    pub(super) session: Session,
    pub(super) settings: Settings,
    pub(super) out: Writer,
    /// The prepared statements. The unnamed one has an empty name.
    pub(super) statements: HashMap<String, Arc<Prepared>>,
    /// The bytes that named statements may still take.
    room: Arc<Semaphore>,
    /// Each cursor, and whether it outlives its transaction.
    cursors: HashMap<String, (Cursor, bool)>,
    block: Block,
    notices: Notices,
    /// How the current message reads the result of the query that it starts.
    pub(super) reading: Reading,
    /// The COPY that the next messages belong to.
    pub(super) import: Option<Import>,
}

/// A prepared statement.
pub(super) struct Prepared {
    pub(super) command: Command,
    pub(super) parameters: Vec<Type>,
    /// Its share of the memory for statements.
    _room: Option<OwnedSemaphorePermit>,
    /// The types of the columns that the client was last told.
    described: Mutex<Option<Vec<Type>>>,
}

/// A command that has started.
pub(super) enum Started {
    Empty,
    /// It has finished, with this tag.
    Done(String),
    Rows(Box<Cursor>),
    /// It waits for the data of COPY FROM STDIN.
    Importing,
    /// The rest of a FETCH, and the end of its timeout once that has begun.
    Fetch(Fetch, Option<Instant>),
}

impl Client {
    pub(super) fn new(leaders: &Arc<Leaders>, out: Writer) -> Self {
        Self {
            session: Session::open(leaders),
            settings: Settings::default(),
            out,
            statements: HashMap::new(),
            room: Arc::new(Semaphore::new(statements::STATEMENT_BYTES_MAX)),
            cursors: HashMap::new(),
            block: Block::default(),
            notices: Notices::default(),
            reading: Reading::Stream,
            import: None,
        }
    }

    fn close_cursors_of_transaction(&mut self) {
        self.cursors.retain(|_, (_, is_held)| *is_held);
    }

    /// Makes it get notices where PostgreSQL would differ.
    pub(super) fn enable_notices(&mut self) {
        self.notices.are_enabled = true;
    }

    /// Reports the settings that have changed, and that the next query may come.
    pub(super) async fn ready(&mut self) -> Result<()> {
        self.settings.report(&self.session, &mut self.out)?;
        self.out.send(&ReadyForQuery::new(self.status()))?;
        self.out.flush().await.map(|()| self.out.shrink())
    }

    pub(super) fn statement(&self, name: &str) -> Result<Arc<Prepared>> {
        self.statements.get(name).cloned().ok_or_else(|| {
            let message = format!("prepared statement \"{name}\" does not exist");
            StatementError::new(sql_state::INVALID_STATEMENT_NAME, message)
        })
    }

    pub(super) fn cursor_columns(&self, name: &str) -> Result<Columns> {
        let (cursor, _) = self.cursors.get(name).ok_or_else(|| no_cursor(name))?;
        Ok(cursor.columns.clone())
    }

    /// Returns the columns of a command's result without running it.
    pub(super) async fn describe(
        &mut self,
        command: &Command,
        values: &[Value],
    ) -> Result<Option<Columns>> {
        match command {
            Command::Sql(sql) => {
                let columns = self.session.describe(sql, values).await?;
                columns.map(|columns| without_values(columns, sql, values)).transpose()
            }
            Command::Named(NamedCommand::Execute(execute)) => {
                Box::pin(self.describe_execute(execute, values)).await
            }
            Command::Fetch(fetch) => self.cursor_columns(&fetch.cursor).map(Some),
            Command::Show(name) => Ok(Some(Columns::of_string(name))),
            _ => Ok(None),
        }
    }

    pub(super) fn columns_of(&self, started: &Started) -> Result<Option<Columns>> {
        match started {
            Started::Rows(cursor) => Ok(Some(cursor.columns.clone())),
            Started::Fetch(fetch, _) => self.cursor_columns(&fetch.cursor).map(Some),
            Started::Empty | Started::Done(_) | Started::Importing => Ok(None),
        }
    }

    /// Runs a command up to its first row, or to its end if it returns none.
    pub(super) async fn start(
        &mut self,
        command: &Command,
        values: &[Value],
        following: Following<'_>,
    ) -> Result<Started> {
        self.check_not_aborted(command)?;
        self.prepare_implicit(command, following).await?;
        self.notices.about_command(command, &self.session, &mut self.out)?;
        let tag = match command {
            Command::Empty => return Ok(Started::Empty),
            Command::Sql(sql) => return self.start_sql(sql, values).await,
            Command::Fetch(fetch) => return Ok(Started::Fetch(fetch.clone(), None)),
            Command::Show(name) => {
                let value = self.settings.get(&self.session, name);
                let execution = Execution::default().with_string(name, &value)?;
                return Ok(Started::Rows(self.rows_of(execution).await?.into()));
            }
            Command::CopyOut(query, format) => {
                let execution = self.session.execute(query, values).await?;
                let cursor = self.rows_of(execution).await?;
                if !cursor.columns.is_bounded {
                    self.settings.check_unbounded_copy()?;
                }
                let rows = Box::pin(copy::send(cursor, format, &mut self.out)).await?;
                return Ok(Started::Done(format!("COPY {rows}")));
            }
            Command::CopyIn(table, format) => {
                self.block.has_written = true;
                let zone = Settings::zone(&self.session);
                let import = Import::start((table, format), zone, &mut self.session, &mut self.out);
                self.import = Some(Box::pin(import).await?);
                return Ok(Started::Importing);
            }
            Command::Declare { name, is_held, query } => {
                Box::pin(self.declare(name, *is_held, query, values))
                    .await
                    .map(|()| "DECLARE CURSOR")?
            }
            Command::Close(name) => {
                // A cursor that has failed is closed already, and drivers close it again.
                self.cursors.retain(|open, _| name.as_ref().is_some_and(|name| name != open));
                "CLOSE CURSOR"
            }
            Command::Control(control, sql) => Box::pin(self.control(*control, sql)).await?,
            Command::Set(name, value) | Command::SetLocal(name, value) => {
                let is_local = matches!(command, Command::SetLocal(..));
                Box::pin(self.set(name, value.as_deref(), is_local)).await?;
                if value.is_some() || is_local { "SET" } else { "RESET" }
            }
            Command::Named(named) => {
                return Box::pin(self.start_named(named, values, following)).await;
            }
            Command::ResetAll => Box::pin(self.reset_all()).await.map(|()| "RESET")?,
            Command::DiscardAll => Box::pin(self.discard_all()).await.map(|()| "DISCARD ALL")?,
            Command::Accepted(tag) => tag,
        };
        Ok(Started::Done(tag.to_owned()))
    }

    /// Sends the rest of a command's answer, or `limit` rows of it.
    pub(super) async fn finish(
        &mut self,
        started: &mut Started,
        formats: &[i16],
        limit: Option<u64>,
    ) -> Result<()> {
        match started {
            Started::Importing => {}
            Started::Empty => self.out.send(&EmptyQueryResponse::new())?,
            Started::Done(tag) => {
                self.change_settings().await?;
                self.out.complete(tag.clone())?;
            }
            Started::Rows(cursor) => {
                let streams = !cursor.columns.is_bounded && self.settings.streams_results();
                if !streams {
                    cursor.check(limit)?;
                }
                let wait = if streams && limit.is_some() { Wait::ForFirst } else { Wait::ForAll };
                let rows = cursor.send(formats, limit, wait, &mut self.out).await?;
                if !cursor.has_ended {
                    return self.out.send(&PortalSuspended::new());
                }
                self.change_settings().await?;
                self.out.complete(format!("{} {rows}", cursor.verb))?;
            }
            Started::Fetch(fetch, deadline) => self.fetch(fetch, deadline, formats, limit).await?,
        }
        Ok(())
    }

    /// Sends the remaining rows of a FETCH, or `limit` of them.
    async fn fetch(
        &mut self,
        Fetch { cursor: name, count, timeout }: &mut Fetch,
        deadline: &mut Option<Instant>,
        formats: &[i16],
        limit: Option<u64>,
    ) -> Result<()> {
        let wanted = limit.filter(|limit| count.is_none_or(|count| *limit < count));
        if timeout.is_none() && !self.settings.streams_results() {
            self.cursors.get(name).ok_or_else(|| no_cursor(name))?.0.check(wanted.or(*count))?;
        }
        // The cursor is dropped if it fails or is cancelled, because rows may be lost.
        let (mut cursor, is_held) = self.cursors.remove(name).ok_or_else(|| no_cursor(name))?;
        if let Some((query, values)) = &cursor.query {
            self.session.check_privileges(query, values).await?;
        }
        *deadline = deadline.or_else(|| timeout.map(deadline_after));
        let wait = deadline.map_or(Wait::ForAll, Wait::Until);
        let rows = cursor.send(formats, wanted.or(*count), wait, &mut self.out).await?;
        self.cursors.insert(name.clone(), (cursor, is_held));
        *count = count.map(|count| count - rows);
        if wanted == Some(rows) {
            return self.out.send(&PortalSuspended::new());
        }
        self.out.complete(format!("FETCH {rows}"))
    }

    /// Makes the changes that `set_config` has asked for.
    async fn change_settings(&mut self) -> Result<()> {
        for change in self.session.take_setting_changes() {
            if let Some(name) = super::settings::known(&change.name) {
                Box::pin(self.set(name, Some(&change.value), change.is_local)).await?;
            }
        }
        Ok(())
    }

    async fn start_sql(&mut self, sql: &StatementText, values: &[Value]) -> Result<Started> {
        use Keyword::{DESC, DESCRIBE, EXPLAIN, FLUSH, RESET, SET, SHOW, USE};
        let reads =
            matches!(sql.keyword(0), SHOW | DESC | DESCRIBE | EXPLAIN | SET | RESET | USE | FLUSH);
        let reading = if self.settings.streams_results() { Reading::Stream } else { self.reading };
        let execution = self.session.execute_for(reading, sql, values).await?;
        self.block.has_written |= !reads && !sql.is_query();
        Ok(match Cursor::open(execution, &mut self.out).await? {
            Opened::Rows(mut cursor) => {
                cursor.has_iso_intervals = Settings::has_iso_intervals(&self.session);
                cursor.columns = without_values(cursor.columns, sql, values)?;
                self.notices.about_names(sql, &cursor.columns, &self.session, &mut self.out)?;
                // An unbounded INSERT returns the id of its job, as a query would.
                let is_returning = |it: &Token| it.to_string().eq_ignore_ascii_case("RETURNING");
                let verb = write_tag(sql).filter(|_| sql.tokens().any(is_returning));
                cursor.verb = verb.unwrap_or(cursor.verb);
                Started::Rows(cursor)
            }
            Opened::Finished { rows_written } => {
                Started::Done(tag_of(sql, rows_written, self.session.is_postgres()))
            }
        })
    }

    async fn rows_of(&mut self, execution: Execution) -> Result<Cursor> {
        match Cursor::open(execution, &mut self.out).await? {
            Opened::Rows(cursor) => Ok(*cursor),
            Opened::Finished { .. } => {
                Err(StatementError::new(sql_state::INTERNAL_ERROR, "the query has no result"))
            }
        }
    }

    async fn declare(
        &mut self,
        name: &str,
        is_held: bool,
        query: &StatementText,
        values: &[Value],
    ) -> Result<()> {
        if self.cursors.contains_key(name) {
            let message = format!("cursor \"{name}\" already exists");
            return Err(StatementError::new(sql_state::DUPLICATE_CURSOR, message));
        }
        if self.cursors.len() >= CURSORS_MAX {
            let message = format!("a session can have at most {CURSORS_MAX} open cursors");
            return Err(StatementError::new(sql_state::LIMIT_EXCEEDED, message));
        }
        let execution = self.session.execute(query, values).await?;
        let mut cursor = self.rows_of(execution).await?;
        if cursor.columns.is_bounded && self.session.is_restricted().await? {
            cursor.query = Some((query.clone(), values.to_vec()));
        }
        self.cursors.insert(name.to_owned(), (cursor, is_held || !self.is_in_transaction()));
        Ok(())
    }

    async fn reset_all(&mut self) -> Result<()> {
        for reset in StatementText::split("RESET")? {
            self.session.execute(&reset, &[]).await?;
        }
        self.settings.reset_all(&mut self.session, true).await
    }

    async fn discard_all(&mut self) -> Result<()> {
        if self.session.transaction().is_some() {
            let message = "DISCARD ALL cannot run inside a transaction";
            return Err(StatementError::new(sql_state::ACTIVE_TRANSACTION, message));
        }
        (self.cursors, self.statements) = Default::default();
        Box::pin(self.session.unlock_all()).await?;
        self.session.discard();
        self.settings.reset_all(&mut self.session, false).await
    }
}

impl Prepared {
    /// Notes the columns that the client is told.
    pub(super) fn remember(&self, columns: Option<&Columns>) {
        *lock(&self.described) = Some(types_of(columns));
    }

    /// Refuses a result that the client would decode as other types.
    pub(super) fn check(&self, columns: Option<&Columns>) -> Result<()> {
        let described = lock(&self.described);
        if described.as_ref().is_none_or(|described| *described == types_of(columns)) {
            return Ok(());
        }
        // Drivers prepare the statement again if they see this message, or this reason.
        let message = "cached plan must not change result type";
        let reason = Some(sql_state::Reason::StalePlan);
        Err(StatementError {
            reason,
            ..StatementError::new(sql_state::FEATURE_NOT_SUPPORTED, message)
        })
    }
}

fn types_of(columns: Option<&Columns>) -> Vec<Type> {
    let fields = columns.into_iter().flat_map(|columns| columns.schema.fields());
    fields.map(|field| Type::of_field(field)).collect()
}

/// Renames the columns that are named after the value of a parameter, as PostgreSQL names them.
fn without_values(columns: Columns, sql: &StatementText, values: &[Value]) -> Result<Columns> {
    let fields = columns.schema.fields();
    if values.is_empty() || !fields.iter().any(|field| field.name().contains(['\'', '('])) {
        return Ok(columns);
    }
    let text = sql.bind(values)?;
    let renamed = fields.iter().map(|field| {
        let name = if text.is_in_name(field.name()) { "?column?" } else { field.name() };
        Field::clone(field).with_name(name)
    });
    Ok(Columns { schema: Arc::new(Schema::new(renamed.collect::<Vec<_>>())), ..columns })
}

fn no_cursor(name: &str) -> StatementError {
    StatementError::new(sql_state::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"))
}

/// Returns the words before the number of rows in the tag of INSERT, UPDATE or DELETE.
fn write_tag(sql: &StatementText) -> Option<&'static str> {
    sql.write_verb().map(|verb| match verb {
        Keyword::UPDATE => "UPDATE",
        Keyword::DELETE => "DELETE",
        _ => "INSERT 0",
    })
}

/// Returns the tag of a statement without a result, such as `CREATE TABLE`.
fn tag_of(sql: &StatementText, rows_written: u64, is_postgres: bool) -> String {
    if let Some(words) = write_tag(sql) {
        return format!("{words} {rows_written}");
    }
    let words: Vec<_> = sql.tokens().take(6).map(|it| it.to_string().to_uppercase()).collect();
    let kind = words.iter().find_map(|word| match word.as_str() {
        kind @ ("TABLE" | "VIEW" | "FUNCTION" | "SECRET" | "JOB" | "INDEX" | "SCHEMA" | "ROLE"
        | "DATABASE" | "SINK" | "SOURCE" | "SEQUENCE" | "TYPE" | "EXTENSION") => Some(kind),
        "MATERIALIZED" => Some("MATERIALIZED VIEW"),
        "USER" => Some("ROLE"),
        "DEFAULT" => Some("DEFAULT PRIVILEGES"),
        _ => None,
    });
    match (words.first().map_or("", String::as_str), kind) {
        ("EXECUTE" | "BEGIN", _) => format!("INSERT 0 {rows_written}"),
        ("CREATE", Some("TABLE")) if is_postgres && rows_written > 0 => {
            format!("SELECT {rows_written}")
        }
        ("REFRESH", Some(kind)) if is_postgres => format!("REFRESH {kind}"),
        ("ALTER", None) if words.get(1).is_some_and(|word| word == "SYSTEM") => {
            "ALTER SYSTEM".to_owned()
        }
        (verb @ ("TRUNCATE" | "LOCK" | "UNDROP"), _) => format!("{verb} TABLE"),
        (verb @ ("CREATE" | "DROP" | "ALTER" | "STOP"), Some(kind)) => format!("{verb} {kind}"),
        (verb, _) => verb.to_owned(),
    }
}
