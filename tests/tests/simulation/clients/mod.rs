//! The clients, which know the cluster only through SQL.

pub(crate) mod guest;
mod jobs;
pub(crate) mod migrations;
pub(crate) mod reader;
pub(crate) mod schema;
pub(crate) mod source;
pub(crate) mod subscriber;
pub(crate) mod windows;
pub(crate) mod writer;

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::RecordBatch;
use rainstorm_planner::prepared::StatementText;
use rainstorm_sql_service::service::error::StatementError;
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::service::rows::{Execution, Output};
use rainstorm_sql_service::service::session::Session;

use crate::connector::integers;
use crate::model::{Moment, Row, Seen, TABLES, columns_of, later};
use crate::world::World;

pub(crate) type Result<T> = std::result::Result<T, StatementError>;
type SessionSettings = &'static [(&'static str, &'static str)];

/// The result of a statement.
pub(crate) struct Answer {
    batches: Vec<RecordBatch>,
    timestamp: Option<u64>,
}

impl Answer {
    pub(crate) fn rows(&self) -> Vec<Vec<i64>> {
        self.batches.iter().flat_map(|batch| integers(batch.columns())).collect()
    }
}

/// A session, and what it is owed.
pub(crate) struct Client {
    world: &'static World,
    name: String,
    leaders: Arc<Leaders>,
    settings: SessionSettings,
    session: Option<Session>,
    /// The session must see nothing older.
    floor: Moment,
}

impl Client {
    pub(crate) fn new(world: &'static World, leaders: &Arc<Leaders>, name: &str) -> Self {
        let leaders = Arc::clone(leaders);
        let name = name.to_owned();
        Self { world, name, leaders, settings: &[], session: None, floor: Moment::default() }
    }

    /// Continues in a new session with these settings.
    fn reconnect(&mut self, settings: SessionSettings) {
        self.settings = settings;
        self.session = None;
        self.floor = Moment::default();
    }

    fn fail(&self, violation: impl Display) -> ! {
        self.world.fail(&self.name, violation)
    }

    /// Fails the run unless a fault can have caused the error, or a removal of rows that overtakes a new build.
    fn tolerate(&self, error: &StatementError) {
        let is_overtaken = error.message.contains("rows were removed from one of its tables");
        if !self.world.has_faults.load(Relaxed) && !is_overtaken {
            self.fail(format_args!("a statement has failed without a fault: {error:?}"));
        }
    }

    fn trace_error(&self, error: &StatementError) {
        let StatementError { state, message, detail, .. } = error;
        let detail = detail.as_deref().unwrap_or_default();
        self.world.trace(&self.name, format_args!("error {state}: {message} {detail:?}"));
    }

    async fn start(&mut self, sql: &str) -> Result<Execution> {
        self.world.trace(&self.name, sql);
        if self.session.is_none() {
            let mut session = Session::open(&self.leaders);
            let worker_rows = self.world.pick(&["0", "1000", "1000"]).expect("a value");
            let own = [("read.on-timeout", "error"), ("table.exec.batch.worker-rows", worker_rows)];
            for (key, value) in own.iter().chain(self.settings) {
                session.set(key, Some(value)).await.expect("a valid setting");
            }
            self.session = Some(session);
        }
        let statements = StatementText::split(sql).expect("valid SQL");
        let session = self.session.as_mut().expect("the session has been opened");
        Box::pin(session.execute(&statements[0], &[])).await
    }

    async fn execute(&mut self, sql: &str) -> Result<Answer> {
        let answer = async {
            let mut execution = self.start(sql).await?;
            let mut batches = Vec::new();
            while let Some(output) = execution.next().await? {
                match output {
                    Output::Rows(batch) => batches.push(batch),
                    Output::Warning(warning) => self.world.trace(&self.name, warning),
                    _ => {}
                }
            }
            self.world.trace(&self.name, "ok");
            Ok(Answer { batches, timestamp: execution.timestamp() })
        };
        Box::pin(answer).await.inspect_err(|error| self.trace_error(error))
    }

    /// Repeats a statement until it succeeds.
    pub(crate) async fn insist(&mut self, sql: &str) -> Answer {
        loop {
            match self.execute(sql).await {
                Ok(answer) => return answer,
                Err(error) => self.tolerate(&error),
            }
            self.world.pause(200..1000).await;
        }
    }

    /// Reads relations in one statement, and checks their rows. Returns false if the statement fails.
    async fn read(&mut self, relations: &[String], key: Option<i64>) -> bool {
        let acknowledged = self.world.model().acknowledged;
        let flushed = self.world.model().flushed;
        let rows = match self.execute(&select(relations, key)).await {
            Ok(answer) => answer.rows(),
            Err(error) => {
                if relations.iter().all(|relation| self.world.model().exists(relation)) {
                    self.tolerate(&error);
                }
                return false;
            }
        };
        let part = |(index, relation): (usize, &String)| {
            let own = rows.iter().filter_map(|row| match relations {
                [_] => Some(&row[..]),
                _ => row.strip_prefix(&[index as i64]),
            });
            Seen { relation: relation.clone(), key, rows: own.map(Row::of).collect() }
        };
        let mut seen: Vec<_> = relations.iter().enumerate().map(part).collect();
        let has_only_tables = relations.iter().all(|relation| TABLES.contains(&relation.as_str()));
        if has_only_tables || relations.len() == 1 {
            // It must see these writes, but that does not oblige the session's later reads of views.
            let due = if has_only_tables { acknowledged } else { flushed };
            let checked = self.world.model().check(&mut seen, later(self.floor, due));
            checked.unwrap_or_else(|violation| self.fail(violation));
        }
        self.check(&mut seen);
        true
    }

    /// Repeats a read of tables until it succeeds.
    async fn insist_on_reading(&mut self, tables: &[&str]) {
        let tables: Vec<_> = tables.iter().map(|table| (*table).to_owned()).collect();
        while !self.read(&tables, None).await {
            self.world.pause(200..1000).await;
        }
    }

    fn check(&mut self, seen: &mut [Seen]) {
        let checked = self.world.model().check(seen, self.floor);
        self.floor = checked.unwrap_or_else(|violation| self.fail(violation));
        self.world.trace(&self.name, format_args!("saw {:?}", self.floor));
    }
}

/// Returns a query of relations. If there are several, its first column has their index.
fn select(relations: &[String], key: Option<i64>) -> String {
    let filter = key.map_or_default(|key| format!(" WHERE k = {key}"));
    if let [relation] = relations {
        return format!("SELECT {} FROM {relation}{filter}", columns_of(relation));
    }
    let part = |(index, relation): (usize, &String)| {
        let id = if TABLES.contains(&relation.as_str()) { "id" } else { "0 AS id" };
        format!("SELECT {index} AS part, {id}, k, v FROM {relation}{filter}")
    };
    relations.iter().enumerate().map(part).collect::<Vec<_>>().join(" UNION ALL ")
}
