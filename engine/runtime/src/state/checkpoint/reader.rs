//! Hands the state tables of a checkpoint to the operator that restores from them.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use rainstorm_core::{OperatorId, Result};

use super::merge::Merger;
use super::takeover::{self, Takeover};
use super::{StateKind, StateTable, narrow};
use crate::state::StateSpool;
use crate::state::table::slots;

/// Converts the state tables of one operator from the layouts of earlier releases.
pub(crate) trait StateUpgrade: Debug + Send + Sync {
    /// Returns whether `table` can be converted from version `versions.start` to `versions.end`.
    fn upgrades(&self, table: &str, versions: Range<u16>) -> bool;

    /// Converts rows of `table` from version `versions.start` to `versions.end`.
    fn upgrade(&self, table: &str, versions: Range<u16>, rows: RecordBatch) -> Result<RecordBatch>;
}

/// The checkpointed state of one operator, as seen by one subtask.
#[derive(Debug, Clone, Default)]
pub struct StateReader {
    tables: Vec<StateTable>,
    /// Further tables, on disk, which only [`divert`](Self::divert) reads.
    spool: Option<(Arc<StateSpool>, OperatorId)>,
    key_groups: Range<u16>,
    upgrader: Option<Arc<dyn StateUpgrade>>,
    takeover: Option<Arc<Takeover>>,
    /// The columns that a takeover adds to its selection, each with its index and its one value.
    constants: Vec<(usize, ArrayRef)>,
}

impl StateReader {
    /// Creates a reader over the tables that all subtasks of an operator wrote, with deltas in the
    /// order of writing. Keyed rows outside `key_groups` are skipped.
    #[must_use]
    pub fn new(tables: Vec<StateTable>, key_groups: Range<u16>) -> Self {
        Self {
            tables,
            key_groups,
            spool: None,
            upgrader: None,
            takeover: None,
            constants: Vec::new(),
        }
    }

    /// Adds the tables that a spool has for an operator.
    pub(crate) fn with_spool(self, spool: &Arc<StateSpool>, operator: OperatorId) -> Self {
        Self { spool: Some((Arc::clone(spool), operator)), ..self }
    }

    /// Returns the decoded size of this subtask's rows; `None` if they are in a spool.
    pub(crate) fn own_bytes(&self) -> Option<usize> {
        let of_table = |table: &StateTable| {
            let Some(groups) = &table.key_groups else { return table.row_bytes() };
            let own = groups.iter().filter(|group| self.key_groups.contains(group)).count();
            table.row_bytes() * own / groups.len().max(1)
        };
        self.spool.is_none().then(|| self.tables.iter().map(of_table).sum())
    }

    /// Passes the tables that `choose` maps to a number to `take`, oldest first, each as a reader of
    /// one piece. Those whose number `is_last` follow all others. Returns a reader of the other
    /// tables, which are all in memory.
    pub(crate) fn divert(
        &self,
        choose: impl Fn(&str) -> Option<usize>,
        is_last: impl Fn(usize) -> bool,
        mut take: impl FnMut(usize, Self) -> Result<()>,
    ) -> Result<Self> {
        let mut rest = Vec::new();
        let mut has_last = false;
        for table in self.live_tables()? {
            let table = table?;
            match choose(&table.name) {
                Some(number) if is_last(number) => has_last = true,
                Some(number) => take(number, self.with_tables(vec![table]))?,
                None => rest.push(table.of_key_groups(|group| self.key_groups.contains(&group))?),
            }
        }
        if has_last {
            for table in self.live_tables()? {
                let table = table?;
                if let Some(number) = choose(&table.name).filter(|number| is_last(*number)) {
                    take(number, self.with_tables(vec![table]))?;
                }
            }
        }
        Ok(self.with_tables(rest))
    }

    /// Returns a reader for each piece of a table, oldest first. No two have the same row.
    pub(crate) fn pieces(&self) -> Result<impl Iterator<Item = Result<Self>> + Send> {
        Ok(self.live_tables()?.map(|table| Ok(self.with_tables(vec![table?]))))
    }

    fn live_tables(&self) -> Result<impl Iterator<Item = Result<StateTable>> + Send> {
        let in_memory = self.tables.iter().map(|table| (OperatorId(0), table.clone()));
        let in_memory = Merger::default().older(in_memory.collect())?;
        let spooled = self.spool.iter().flat_map(|(spool, operator)| spool.read(*operator));
        Ok(spooled.chain(in_memory.into_iter().map(|(_, table)| Ok(table))))
    }

    fn with_tables(&self, tables: Vec<StateTable>) -> Self {
        Self {
            tables,
            spool: None,
            key_groups: self.key_groups.clone(),
            upgrader: self.upgrader.clone(),
            takeover: self.takeover.clone(),
            constants: self.constants.clone(),
        }
    }

    /// Looks for the instruction to take the state over from another operator. From then on, the reader
    /// returns the columns that it selects.
    pub(crate) fn begin_takeover(&mut self) -> Result<Option<Arc<Takeover>>> {
        let spooled =
            self.spool.iter().flat_map(|(spool, id)| spool.read_named(*id, takeover::TABLE));
        let in_memory = self.tables.iter().filter(|table| table.name == takeover::TABLE);
        let tables = spooled.chain(in_memory.cloned().map(Ok)).collect::<Result<_>>()?;
        let found = self.with_tables(tables).list(takeover::TABLE, takeover::VERSION)?;
        self.takeover = found.first().map(Takeover::of_rows).transpose()?.map(Arc::new);
        Ok(self.takeover.clone())
    }

    /// Adds columns to the selection of a takeover, in ascending order of their indices.
    pub(crate) fn add_constants(&mut self, columns: impl Iterator<Item = (usize, ArrayRef)>) {
        self.constants.extend(columns);
    }

    /// Returns the state of a [nested](super::StateWriter::nested) operator. All tables must be in memory.
    pub(crate) fn nested(&self, prefix: &str) -> Self {
        let own = |table: &StateTable| {
            Some(StateTable { name: table.name.strip_prefix(prefix)?.to_owned(), ..table.clone() })
        };
        Self::new(self.tables.iter().filter_map(own).collect(), self.key_groups.clone())
    }

    /// Converts tables of earlier versions while they are read.
    pub(crate) fn upgraded_by(self, upgrader: impl StateUpgrade + 'static) -> Self {
        Self { upgrader: Some(Arc::new(upgrader)), ..self }
    }

    /// Returns whether the checkpoint has no state for the operator.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty() && self.spool.is_none()
    }

    /// Returns the rows of a keyed table that belong to this subtask's key groups.
    ///
    /// # Errors
    /// `Restore` if the table has a newer version, or an older one that cannot be upgraded.
    pub fn keyed(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        self.read(name, version)
    }

    /// Returns the rows that all subtasks wrote into a list.
    ///
    /// # Errors
    /// `Restore` if the table has a newer version, or an older one that cannot be upgraded.
    pub fn list(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        self.read(name, version)
    }

    fn read(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        let mut found = Vec::new();
        let named = self.tables.iter().filter(|table| table.name == name);
        let named = named.map(|table| (OperatorId(0), table.clone())).collect();
        for (_, mut table) in Merger::default().older(named)? {
            let stored = table.version;
            let upgrader = self.upgrader.as_ref().filter(|_| self.takeover.is_none());
            let upgrader = upgrader.filter(|it| it.upgrades(name, stored..version));
            if stored != version && upgrader.is_none() {
                return Err(rainstorm_core::Error::Restore {
                    what: format!("state table {name}"),
                    reason: format!("it has version {stored}, but this build reads {version}"),
                });
            }
            if table.kind != StateKind::Full {
                slots::numbers(table.rows.columns().last())?;
                table.rows.remove_column(table.rows.num_columns() - 1);
            }
            let rows = table.of_key_groups(|group| self.key_groups.contains(&group))?.rows;
            if rows.num_rows() > 0 {
                let rows = narrow::widen(&rows);
                let rows =
                    rows.map_err(|error| rainstorm_core::Error::compute("widen state", error))?;
                let selection = self.takeover.as_ref().and_then(|it| it.selections.get(name));
                found.push(match (upgrader, selection) {
                    (Some(upgrader), _) => upgrader.upgrade(name, stored..version, rows)?,
                    (None, Some(selection)) => selection.apply(&rows, &self.constants)?,
                    (None, None) => rows,
                });
            }
        }
        Ok(found)
    }
}
