//! Changes its own rows of the shared tables, by single statements and in transactions.

use std::sync::Arc;

use rainstorm_sql_service::service::error::StatementError;
use rainstorm_sql_service::sql_state::{DEADLOCK, SERIALIZATION_FAILURE, UNDEFINED_TABLE};

use super::{Client, Result, SessionSettings, reader};
use crate::model::{ACCOUNTS, Author, COUNTER, EVENTS, NOTES, Row, Share, WRITERS};

/// The timeout ends a transaction whose client has lost its connection.
const SETTINGS: SessionSettings =
    &[("table.sql-dialect", "postgres"), ("transaction.idle-timeout", "10 s")];
const IDS_PER_WRITER: i64 = 8;

#[derive(Debug, Clone, Copy)]
enum Action {
    Write,
    Transaction,
    /// A transaction that also creates and fills a table.
    TransactionWithDdl,
    Read,
}

const ACTIONS: [(Action, usize); 4] = [
    (Action::Write, 10),
    (Action::Transaction, 3),
    (Action::TransactionWithDdl, 1),
    (Action::Read, 3),
];

#[derive(Debug, Clone, Copy)]
enum Write {
    Upsert,
    Insert,
    InsertSelect,
    Update,
    Delete,
    Increment,
    Truncate,
}

const WRITES: [(Write, usize); 7] = [
    (Write::Upsert, 8),
    (Write::Insert, 6),
    (Write::InsertSelect, 1),
    (Write::Update, 5),
    (Write::Delete, 3),
    (Write::Increment, 4),
    (Write::Truncate, 1),
];

pub(crate) struct Writer {
    client: Client,
    author: Author,
}

impl Writer {
    pub(crate) fn new(mut client: Client, author: Author) -> Self {
        client.reconnect(SETTINGS);
        Self { client, author }
    }

    pub(crate) async fn act(&mut self) {
        match self.client.world.draw(&ACTIONS) {
            Some(Action::Write) => {
                let mut share = self.share();
                let sql = self.random_write(&mut share);
                self.commit(&sql, share).await;
            }
            Some(Action::Transaction) => self.transact(None).await,
            Some(Action::TransactionWithDdl) => {
                let table = format!("extra_{}", self.client.world.number(0..i64::MAX));
                self.transact(Some(&table)).await;
            }
            Some(Action::Read) | None => reader::read_at_random(&mut self.client).await,
        }
    }

    /// Finds out whether the write that was in flight has taken effect.
    pub(crate) async fn resolve_doubt(&mut self) {
        // The write may still be on its way. It does not overtake one that is sent much later.
        self.client.world.pause(3000..4000).await;
        self.client.insist("INSERT INTO barrier VALUES (0)").await;
        self.client.insist_on_reading(&[ACCOUNTS, EVENTS, NOTES, COUNTER]).await;
        self.client.world.model().forget_unseen(self.author);
    }

    fn share(&self) -> Share {
        self.client.world.model().newest_share(self.author).clone()
    }

    /// Runs the statement that commits a change of this writer's share.
    async fn commit(&mut self, sql: &str, share: Share) {
        let world = self.client.world;
        let changes_rows = world.model().begin(self.author, share);
        match self.client.execute(sql).await {
            Ok(answer) if changes_rows => {
                let mut model = world.model();
                model.acknowledge(self.author, answer.timestamp);
                self.client.floor[self.author] = model.acknowledged[self.author];
            }
            Ok(_) => {}
            Err(error) => {
                self.recover_from(&error);
                self.resolve_doubt().await;
            }
        }
    }

    fn recover_from(&mut self, error: &StatementError) {
        if ![DEADLOCK, SERIALIZATION_FAILURE].contains(&error.state.as_str()) {
            self.client.tolerate(error);
        }
        if self.client.session.as_ref().is_some_and(|session| session.transaction().is_some()) {
            self.client.reconnect(SETTINGS);
        }
    }

    async fn transact(&mut self, new_table: Option<&str>) {
        let before = self.client.world.model().acknowledged[self.author];
        match self.prepare_transaction(new_table).await {
            Ok(Some(share)) => self.commit("COMMIT", share).await,
            Ok(None) => {}
            Err(error) => {
                self.recover_from(&error);
                self.client.reconnect(SETTINGS);
            }
        }
        if let Some(table) = new_table {
            let has_committed = self.client.world.model().acknowledged[self.author] > before;
            self.check_new_table(table, has_committed).await;
        }
    }

    /// Runs a transaction up to its end. Returns the share to commit, or `None` after a rollback.
    async fn prepare_transaction(&mut self, new_table: Option<&str>) -> Result<Option<Share>> {
        let world = self.client.world;
        let isolation = if world.chance(0.3) { "REPEATABLE READ" } else { "READ COMMITTED" };
        self.client.execute(&format!("BEGIN ISOLATION LEVEL {isolation}")).await?;
        let mut share = self.share();
        for _ in 0..world.number(1..4) {
            let sql = self.random_write(&mut share);
            self.client.execute(&sql).await?;
            world.pause(0..50).await;
        }
        if world.chance(0.2) {
            let undone = self.random_write(&mut share.clone());
            for sql in ["SAVEPOINT kept", &undone, "ROLLBACK TO kept"] {
                self.client.execute(sql).await?;
            }
        }
        if let Some(table) = new_table {
            self.client.execute(&format!("CREATE TABLE {table} (v BIGINT)")).await?;
            self.client.execute(&format!("INSERT INTO {table} VALUES (7)")).await?;
            // This row tells afterwards whether the transaction has committed.
            let sql = self.insert(EVENTS, &mut share);
            self.client.execute(&sql).await?;
        }
        let sql = format!("SELECT id, k, v FROM {ACCOUNTS} WHERE {} ORDER BY id", self.own_rows());
        let rows: Vec<_> =
            self.client.execute(&sql).await?.rows().iter().map(|row| Row::of(row)).collect();
        if rows != share.rows(ACCOUNTS) {
            self.client.fail(format_args!("the transaction sees {rows:?}, but has {share:?}"));
        }
        if world.chance(0.2) {
            return self.client.execute("ROLLBACK").await.map(|_| None);
        }
        Ok(Some(share))
    }

    /// Checks that a table and its row exist exactly if their transaction has committed.
    async fn check_new_table(&mut self, table: &str, has_committed: bool) {
        let leaders = Arc::clone(&self.client.leaders);
        let mut other = Client::new(self.client.world, &leaders, &self.client.name);
        let rows = match other.execute(&format!("SELECT v FROM {table}")).await {
            Ok(answer) => Some(answer.rows()),
            Err(error) if error.state == UNDEFINED_TABLE => None,
            Err(error) => return other.tolerate(&error),
        };
        if rows != has_committed.then(|| vec![vec![7]]) {
            other.fail(format_args!("{table} has {rows:?}; committed: {has_committed}"));
        }
    }

    fn first_id(&self) -> i64 {
        self.author as i64 * 100
    }

    fn own_rows(&self) -> String {
        format!("id BETWEEN {} AND {}", self.first_id(), self.first_id() + IDS_PER_WRITER)
    }

    fn random_rows(&self) -> (Vec<Row>, String) {
        let world = self.client.world;
        let first = self.first_id() + world.number(0..IDS_PER_WRITER);
        let row = |id| Row { id, k: world.number(0..4), v: world.number(0..10) };
        let rows: Vec<_> = (first..first + world.number(1..3)).map(row).collect();
        let values: Vec<_> = rows.iter().map(|row| format!("{row:?}")).collect();
        (rows, values.join(", "))
    }

    fn insert(&self, table: &'static str, share: &mut Share) -> String {
        let (new, values) = self.random_rows();
        share.change(table, |rows| rows.extend(new));
        format!("INSERT INTO {table} (id, k, v) VALUES {values}")
    }

    /// Returns a random statement, and applies it to `share`.
    fn random_write(&self, share: &mut Share) -> String {
        let world = self.client.world;
        let uses_notes = self.author == WRITERS[0] && world.chance(0.4);
        let table = if uses_notes { NOTES } else { ACCOUNTS };
        let key = world.number(0..4);
        let condition = format!("{} AND k = {key}", self.own_rows());
        match world.draw(&WRITES) {
            Some(Write::Insert) => self.insert(if uses_notes { NOTES } else { EVENTS }, share),
            Some(Write::InsertSelect) => {
                let copied = share.rows(ACCOUNTS).to_vec();
                share.change(EVENTS, |rows| rows.extend(copied.iter().filter(|row| row.k == key)));
                format!(
                    "INSERT INTO {EVENTS} (id, k, v) SELECT id, k, v FROM {ACCOUNTS} WHERE {condition}"
                )
            }
            Some(Write::Update) => {
                share.change(table, |rows| {
                    for row in rows.iter_mut().filter(|row| row.k == key) {
                        *row = Row { id: row.id, k: row.v % 4, v: (row.v + 3) % 10 };
                    }
                });
                format!("UPDATE {table} SET k = v % 4, v = (v + 3) % 10 WHERE {condition}")
            }
            Some(Write::Delete) => {
                share.change(table, |rows| rows.retain(|row| row.k != key));
                format!("DELETE FROM {table} WHERE {condition}")
            }
            Some(Write::Increment) => {
                // The sum tells how often each writer has added its step.
                let step = 1000_i64.pow(self.author as u32);
                share.increments += step;
                format!("UPDATE {COUNTER} SET v = v + {step}")
            }
            Some(Write::Truncate) if uses_notes => {
                share.change(NOTES, Vec::clear);
                format!("TRUNCATE TABLE {NOTES}")
            }
            Some(Write::Upsert | Write::Truncate) | None => {
                let (new, values) = self.random_rows();
                share.change(ACCOUNTS, |rows| {
                    rows.retain(|row| new.iter().all(|other| other.id != row.id));
                    rows.extend(new);
                });
                format!(
                    "INSERT INTO {ACCOUNTS} (id, k, v) VALUES {values} \
                     ON CONFLICT (id) DO UPDATE SET k = excluded.k, v = excluded.v"
                )
            }
        }
    }
}
