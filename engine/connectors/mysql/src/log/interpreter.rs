//! Turns the events of the log into changes of tables and ends of transactions. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mysql_async::binlog::events::{
    Event as LogEvent, EventData, GtidEvent, RowsEventData, TableMapEvent,
};
use mysql_async::binlog::{EventFlags, EventType};
use rainstorm_core::Error;
use rainstorm_core::connector::upstream::{
    HasHistory, ParentChanges, RemoteName, Revision, TransactionId,
};
use rainstorm_core::time::TimestampMs;

use super::changes::{ChangedRows, Changes};
use super::parents::Parent;
use super::position::{LogPosition, START_AGAIN, Witness};
use super::statement::{Effect, Statement};
use super::writes;
use crate::error::permanent;
use crate::gtid::GtidSet;
use crate::settings::Settings;
use crate::sql::SqlMode;
use crate::table::{Definition, Table};

/// Earlier transactions do not wait for one that has more bytes than this.
const LARGE_TRANSACTION_BYTES: u64 = 64 << 10;
/// The code of the second form of a heartbeat, which the client library does not know.
const HEARTBEAT_V2: u8 = 41;

pub(super) const WRITTEN_BY_STATEMENT: &str =
    "a session whose binlog_format is not ROW ran a statement that may have changed it";
const WRITTEN_BY_XA: &str = "an XA transaction may have changed it, which is not supported";
const ROLLED_BACK: &str = "the log has changes of it that may have been rolled back, because their \
    transaction also used a table without transactions or a temporary table";

/// A piece of the log. Tables are indices into those that are followed.
pub(crate) enum Event {
    Rows(usize, ChangedRows),
    Truncation(usize, TransactionId),
    Cascade(usize, ParentChanges),
    End(End),
    /// The last event. Those since the last end are void.
    Revised(usize, Revision),
}

/// Says that the events so far are whole transactions.
pub(crate) struct End {
    pub(crate) position: LogPosition,
    /// The definitions that have changed since the last end.
    pub(crate) definitions: Vec<(usize, Definition)>,
    /// The latest commit time so far.
    pub(crate) time: Option<TimestampMs>,
}

/// Why the log is not read further.
pub(super) enum Stop {
    Failed(Error),
    Revised(usize, Box<Revision>),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

pub(super) fn incompatible(table: usize) -> impl Fn(String) -> Stop {
    move |reason| Stop::Revised(table, Box::new(Revision::Incompatible(reason)))
}

fn malformed(cause: impl std::fmt::Display) -> Stop {
    permanent(format!("the binary log cannot be read: {cause}")).into()
}

#[derive(Default)]
struct Transaction {
    id: TransactionId,
    time: TimestampMs,
    original_time: u64,
    /// Whether it is the position's witness, whose changes have been read before.
    is_repeated: bool,
    /// Whether it has begun with a statement. Otherwise its first statement is its only one.
    has_begun: bool,
    has_savepoint: bool,
    /// The tables and the parents that the number of each table map stands for.
    maps: BTreeMap<u64, [Vec<usize>; 2]>,
    changed: BTreeSet<usize>,
    changed_after_savepoint: BTreeSet<usize>,
    /// The id of an XA transaction, and all tables that it has written.
    xa: Option<(String, BTreeSet<RemoteName>)>,
}

impl Transaction {
    fn note_change(&mut self, table: usize) {
        self.changed.insert(table);
        if self.has_savepoint {
            self.changed_after_savepoint.insert(table);
        }
    }
}

pub(super) struct Interpreter {
    settings: Settings,
    tables: Vec<Changes>,
    parents: Vec<Parent>,
    /// The indices in `parents`, by their folded names.
    parents_by_name: BTreeMap<RemoteName, Vec<usize>>,
    /// Whether a parent has changes. They follow all collected changes of the tables with foreign keys.
    has_cascades: bool,
    has_history: HasHistory,
    /// The indices of the tables, by their folded names.
    by_name: BTreeMap<RemoteName, Vec<usize>>,
    /// The position after the last whole transaction.
    position: LogPosition,
    /// The witness of the first position.
    witness: Option<Witness>,
    time: Option<TimestampMs>,
    /// The transaction that is being read, if `is_in_transaction`.
    transaction: Transaction,
    is_in_transaction: bool,
    /// Whether a transaction has been completed since the last end.
    has_commits: bool,
    /// The tables that statements have defined since the last end.
    pub(super) altered: BTreeSet<usize>,
    /// The targets of the statements since the last end, each with a table that it may have written too.
    pub(super) written: BTreeMap<RemoteName, usize>,
    pub(super) output: Vec<Event>,
}

impl Interpreter {
    pub(super) fn new(
        settings: Settings,
        position: LogPosition,
        tables: Vec<Table>,
        has_history: HasHistory,
    ) -> Self {
        let mut by_name = BTreeMap::<_, Vec<_>>::new();
        let (mut parents, mut parents_by_name) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (index, table) in tables.iter().enumerate() {
            for (number, reference) in table.definition.references.iter().enumerate() {
                parents_by_name
                    .entry(settings.folded_name(&reference.key.parent))
                    .or_default()
                    .push(parents.len());
                parents.push(Parent::new(index, table, number));
            }
            by_name.entry(settings.folded_name(&table.name)).or_default().push(index);
        }
        Self {
            settings,
            tables: tables.into_iter().map(Changes::new).collect(),
            parents,
            parents_by_name,
            has_cascades: false,
            has_history,
            by_name,
            witness: position.witness.clone(),
            position,
            time: None,
            transaction: Transaction::default(),
            is_in_transaction: false,
            has_commits: false,
            altered: BTreeSet::new(),
            written: BTreeMap::new(),
            output: Vec::new(),
        }
    }

    pub(super) fn table(&self, index: usize) -> &Table {
        &self.tables[index].table
    }

    pub(super) fn has_read(&self, transactions: &GtidSet) -> bool {
        self.position.gtids.covers(transactions)
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.is_in_transaction
    }

    /// Returns whether the last transaction may not share its end with later ones.
    pub(super) fn needs_end(&self) -> bool {
        let mut changed = self.transaction.changed.iter().copied();
        !self.altered.is_empty()
            || !self.written.is_empty()
            || (self.has_commits && changed.any(&*self.has_history))
    }

    /// Passes on all changes and the position. It is called between transactions.
    pub(super) fn end(&mut self) -> Result<(), Stop> {
        (0..self.tables.len()).try_for_each(|index| self.flush(index))?;
        self.flush_cascades()?;
        let altered = std::mem::take(&mut self.altered).into_iter();
        let definitions = altered.map(|it| (it, self.table(it).definition.clone())).collect();
        let end = End { position: self.position.clone(), definitions, time: self.time };
        self.output.push(Event::End(end));
        self.has_commits = false;
        Ok(())
    }

    /// Ends the earlier transactions before one that may take long or stop a table.
    fn end_earlier(&mut self) -> Result<(), Stop> {
        if self.has_commits { self.end() } else { Ok(()) }
    }

    fn flush(&mut self, index: usize) -> Result<(), Stop> {
        self.output.extend(self.tables[index].take()?.map(|rows| Event::Rows(index, rows)));
        Ok(())
    }

    fn flush_cascades(&mut self) -> Result<(), Stop> {
        if !std::mem::take(&mut self.has_cascades) {
            return Ok(());
        }
        for index in 0..self.parents.len() {
            self.flush(self.parents[index].child)?;
        }
        for parent in &mut self.parents {
            self.output.extend(parent.take()?.map(|changes| Event::Cascade(parent.child, changes)));
        }
        Ok(())
    }

    pub(super) fn apply(&mut self, event: &LogEvent) -> Result<(), Stop> {
        let header = event.header();
        if header.event_type_raw() == EventType::HEARTBEAT_EVENT as u8 {
            return Ok(());
        }
        match event.read_data().map_err(malformed)? {
            Some(EventData::GtidEvent(gtid)) => self.begin(&gtid),
            Some(EventData::AnonymousGtidEvent(_)) => Err(permanent(format!(
                "the log has a transaction from a time when gtid_mode was not ON; {START_AGAIN}"
            ))
            .into()),
            Some(EventData::IncidentEvent(_)) if !self.is_in_transaction => Err(permanent(
                format!("the server reports that its log lacks changes; {START_AGAIN}"),
            )
            .into()),
            None if header.event_type_raw() != HEARTBEAT_V2
                && !header.flags().contains(EventFlags::LOG_EVENT_IGNORABLE_F) =>
            {
                Err(malformed(format_args!("event type {} is unknown", header.event_type_raw())))
            }
            Some(data) if self.is_in_transaction => self.continue_transaction(&data, event.data()),
            Some(EventData::QueryEvent(_) | EventData::RowsEvent(_)) => {
                Err(malformed("a change is outside any transaction"))
            }
            _ => Ok(()),
        }
    }

    /// The client library supplies the events within a compressed transaction.
    fn continue_transaction(&mut self, data: &EventData<'_>, bytes: &[u8]) -> Result<(), Stop> {
        match data {
            EventData::QueryEvent(query) => {
                return self.statement(&query.query(), &query.schema(), query.status_vars_raw());
            }
            EventData::TableMapEvent(map) => return self.describe(bytes, map),
            EventData::RowsEvent(rows) => return self.change(rows),
            EventData::ExecuteLoadQueryEvent(load) => {
                return self.statement(&load.query(), &load.schema(), load.status_vars_raw());
            }
            EventData::IncidentEvent(_) => {
                self.refuse("the server reports that its log lacks changes", |_| true)?;
                if self.transaction.has_begun {
                    return Ok(());
                }
            }
            // The first byte says whether the transaction commits in one phase.
            EventData::XaPrepareLogEvent(prepare) if prepare.first() == Some(&0) => {
                refuse_first(&self.transaction.changed, WRITTEN_BY_XA)?;
                self.position.prepared.extend(self.transaction.xa.take());
            }
            EventData::XaPrepareLogEvent(_) | EventData::XidEvent(_) => {}
            _ => return Ok(()),
        }
        self.commit();
        Ok(())
    }

    fn begin(&mut self, gtid: &GtidEvent) -> Result<(), Stop> {
        if self.is_in_transaction {
            return Err(malformed(format_args!("transaction {} has no end", self.transaction.id)));
        }
        if gtid.tx_length() > LARGE_TRANSACTION_BYTES {
            self.end_earlier()?;
        }
        let (server, number) = (uuid::Uuid::from_bytes(gtid.sid()), gtid.gno());
        let id = match gtid.tag() {
            Some(tag) => format!("{server}:{}:{number}", tag.as_str()),
            None => format!("{server}:{number}"),
        };
        let original_time = gtid.original_commit_timestamp();
        if self.witness.as_ref().is_some_and(|it| it.gtid == id && it.committed != original_time) {
            return Err(permanent(format!(
                "transaction {id} of the server is not the one that has been read, so the server \
                 was reset or restored from a backup; {START_AGAIN}"
            ))
            .into());
        }
        self.transaction = Transaction {
            is_repeated: self.position.gtids.contains(&id),
            id: id.into(),
            time: (gtid.immediate_commit_timestamp() / 1000) as TimestampMs,
            original_time,
            ..Transaction::default()
        };
        self.is_in_transaction = true;
        Ok(())
    }

    fn commit(&mut self) {
        let Transaction { id, time, original_time, .. } = &self.transaction;
        self.position.gtids.insert(id);
        self.position.witness = Some(Witness { gtid: id.to_string(), committed: *original_time });
        self.time = self.time.max(Some(*time));
        (self.is_in_transaction, self.has_commits) = (false, true);
    }

    /// Returns whether the present transaction is new to a table.
    fn applies_to(&self, index: usize) -> bool {
        !self.transaction.is_repeated && !self.table(index).since.contains(&self.transaction.id)
    }

    /// Returns the tables with this name to which the transaction applies.
    fn named(&self, name: &RemoteName) -> Vec<usize> {
        let indices = self.by_name.get(&self.settings.folded_name(name)).into_iter().flatten();
        indices.copied().filter(|index| self.applies_to(*index)).collect()
    }

    /// Returns the parents with this name to whose children the transaction applies.
    fn parents_named(&self, name: &RemoteName) -> Vec<usize> {
        let indices =
            self.parents_by_name.get(&self.settings.folded_name(name)).into_iter().flatten();
        indices.copied().filter(|index| self.applies_to(self.parents[*index].child)).collect()
    }

    /// Stops at the first table that the transaction applies to, and whose folded name is affected.
    fn refuse(&self, reason: &str, is_affected: impl Fn(&RemoteName) -> bool) -> Result<(), Stop> {
        let affected = self.by_name.iter().filter(|(name, _)| is_affected(name));
        refuse_first(affected.flat_map(|(_, all)| all).filter(|it| self.applies_to(**it)), reason)
    }

    fn describe(&mut self, bytes: &[u8], map: &TableMapEvent<'_>) -> Result<(), Stop> {
        let name =
            RemoteName { schema: map.database_name().into(), table: map.table_name().into() };
        let tables = self.named(&name);
        for index in &tables {
            self.tables[*index].describe(bytes, map).map_err(incompatible(*index))?;
        }
        let parents = self.parents_named(&name);
        for index in &parents {
            let parent = &mut self.parents[*index];
            parent.describe(bytes, map).map_err(incompatible(parent.child))?;
        }
        if let Some((_, written)) = &mut self.transaction.xa {
            written.insert(self.settings.folded_name(&name));
        }
        self.transaction.maps.insert(map.table_id(), [tables, parents]);
        Ok(())
    }

    fn change(&mut self, rows: &RowsEventData<'_>) -> Result<(), Stop> {
        if rows.rows_data().is_empty() {
            return Ok(());
        }
        let mapped = self.transaction.maps.get(&rows.table_id()).cloned();
        let [tables, parents] = mapped.ok_or_else(|| malformed("rows have no table map"))?;
        for index in tables {
            if !self.table(index).definition.references.is_empty() {
                self.flush_cascades()?;
            }
            let transaction = &mut self.transaction;
            let changed = self.tables[index].change(rows, &transaction.id, transaction.time);
            changed.map_err(incompatible(index))?;
            transaction.note_change(index);
            if self.tables[index].is_full() {
                self.flush(index)?;
            }
        }
        for index in parents {
            let parent = &mut self.parents[index];
            if parent.change(rows, &self.transaction.id).map_err(incompatible(parent.child))? {
                self.transaction.note_change(parent.child);
                self.has_cascades = true;
            }
            if parent.is_full() {
                self.flush_cascades()?;
            }
        }
        Ok(())
    }

    /// Takes a statement whose rows the log lacks.
    fn write(&mut self, targets: Option<Vec<RemoteName>>, variables: &[u8]) -> Result<(), Stop> {
        let databases = writes::databases(variables);
        let is_used = |name: &RemoteName| {
            databases
                .as_ref()
                .is_none_or(|used| used.iter().any(|it| self.settings.folded(it) == name.schema))
        };
        let Some(targets) = targets else { return self.refuse(WRITTEN_BY_STATEMENT, is_used) };
        let used = self.by_name.iter().filter(|(name, _)| is_used(name)).flat_map(|(_, all)| all);
        let other = used.copied().find(|index| self.applies_to(*index));
        for target in targets {
            refuse_first(&self.named(&target), WRITTEN_BY_STATEMENT)?;
            self.written.extend(other.map(|other| (target, other)));
        }
        Ok(())
    }

    fn statement(&mut self, text: &str, database: &str, variables: &[u8]) -> Result<(), Stop> {
        // The session's flags are the first status variable, and its SQL mode is the second.
        let mode = match variables {
            [0, _, _, _, _, 1, mode @ ..] => mode.first_chunk().copied().map(u64::from_le_bytes),
            _ => None,
        };
        match Statement::parse(text, database, SqlMode(mode.unwrap_or_default())) {
            Statement::Begin => self.transaction.has_begun = true,
            Statement::Commit => self.transaction.has_begun = false,
            Statement::Savepoint => self.transaction.has_savepoint = true,
            Statement::Rollback => {
                refuse_first(&self.transaction.changed, ROLLED_BACK)?;
                self.transaction.has_begun = false;
            }
            Statement::RollbackToSavepoint => {
                refuse_first(&self.transaction.changed_after_savepoint, ROLLED_BACK)?;
            }
            Statement::XaStart(id) => {
                self.transaction.xa = Some((id, BTreeSet::new()));
                self.transaction.has_begun = true;
            }
            // A transaction that was prepared before the first position may have written any table.
            Statement::XaCommit(id) => {
                let written = self.position.prepared.remove(&id);
                self.refuse(WRITTEN_BY_XA, |name| {
                    written.as_ref().is_none_or(|it| it.contains(name))
                })?;
            }
            Statement::XaRollback(id) => drop(self.position.prepared.remove(&id)),
            Statement::Write(targets) => self.write(targets, variables)?,
            Statement::DropDatabase(database) => {
                self.end_earlier()?;
                let database = self.settings.folded(&database);
                self.refuse("its database was dropped", |name| name.schema == database)?;
            }
            Statement::Define(effects) => self.define(&effects)?,
            Statement::Other => {}
        }
        if !self.transaction.has_begun {
            self.commit();
        }
        Ok(())
    }

    fn define(&mut self, effects: &[(RemoteName, Effect)]) -> Result<(), Stop> {
        if !self.transaction.has_begun {
            self.end_earlier()?;
        }
        for (name, effect) in effects {
            // A statement is in its client's character set. A name that is not UTF-8 may be any
            // name that is not ASCII.
            if name.to_string().contains(char::REPLACEMENT_CHARACTER) {
                let reason = "a statement that is not in UTF-8 may have altered it";
                self.refuse(reason, |name| !name.to_string().is_ascii())?;
            }
            let children: Vec<_> = self
                .parents_named(name)
                .into_iter()
                .map(|index| self.parents[index].child)
                .collect();
            self.altered.extend(children);
            let own = effects.iter().filter(|(table, _)| table == name);
            let own: Vec<_> = own.map(|(_, effect)| effect).collect();
            for index in self.named(name) {
                if let Some(revision) = self.tables[index].follow_names(&own, &self.transaction.id)
                {
                    return Err(Stop::Revised(index, Box::new(revision)));
                } else if *effect == Effect::Truncate {
                    self.transaction.changed.insert(index);
                    self.output.push(Event::Truncation(index, Arc::clone(&self.transaction.id)));
                } else {
                    self.tables[index]
                        .alter(effect, &self.settings)
                        .map_err(incompatible(index))?;
                    self.altered.insert(index);
                }
            }
        }
        Ok(())
    }
}

fn refuse_first<'a>(tables: impl IntoIterator<Item = &'a usize>, reason: &str) -> Result<(), Stop> {
    tables.into_iter().next().map_or(Ok(()), |index| Err(incompatible(*index)(reason.to_owned())))
}
