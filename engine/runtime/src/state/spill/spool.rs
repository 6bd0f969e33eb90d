//! A downloaded checkpoint on local disk.

use std::sync::Arc;

use bytes::Bytes;
use rainstorm_core::memory::{Extent, SpillDisk, SpillFile};
use rainstorm_core::{OperatorId, Result};

use crate::state::file::{self, Selection};
use crate::state::{StateTable, StateTables};

/// The live tables of a checkpoint that is too large to be restored from memory. It is filled from
/// the newest tables to the oldest, in the order in which a [`Merger`](crate::state::Merger) finds
/// them.
#[derive(Debug)]
pub struct StateSpool {
    file: SpillFile,
    /// One state file for each table, with its name, newest first.
    tables: Vec<(OperatorId, String, Extent)>,
}

impl StateSpool {
    /// Creates an empty spool.
    ///
    /// # Errors
    /// `External` if the disk fails.
    pub fn new(disk: &Arc<SpillDisk>) -> Result<Self> {
        Ok(Self { file: SpillFile::create(disk)?, tables: Vec::new() })
    }

    /// Adds tables that are older than all previous ones. It blocks the thread.
    ///
    /// # Errors
    /// `External` if the disk fails.
    pub fn push_older(&mut self, tables: StateTables) -> Result<()> {
        for (operator, table) in tables.into_iter().rev() {
            let encoded = file::encode([(operator, &table)])?.concat();
            self.tables.push((operator, table.name, self.file.append(&encoded)?));
        }
        Ok(())
    }

    /// Returns whether there are tables of an operator.
    pub(crate) fn has(&self, operator: OperatorId) -> bool {
        self.tables.iter().any(|(of, ..)| *of == operator)
    }

    /// Reads the tables of an operator, oldest first.
    pub(crate) fn read(&self, operator: OperatorId) -> impl Iterator<Item = Result<StateTable>> {
        self.read_where(move |of, _| of == operator)
    }

    /// Reads the pieces of one table of an operator, oldest first.
    pub(crate) fn read_named(
        &self,
        operator: OperatorId,
        name: &'static str,
    ) -> impl Iterator<Item = Result<StateTable>> {
        self.read_where(move |of, table| of == operator && table == name)
    }

    fn read_where(
        &self,
        is_wanted: impl Fn(OperatorId, &str) -> bool,
    ) -> impl Iterator<Item = Result<StateTable>> {
        let extents = self.tables.iter().rev().filter(move |(of, name, _)| is_wanted(*of, name));
        extents.flat_map(|(.., extent)| match self.read_table(*extent) {
            Ok(pieces) => pieces.into_iter().map(|(_, table)| Ok(table)).collect(),
            Err(error) => vec![Err(error)],
        })
    }

    fn read_table(&self, extent: Extent) -> Result<StateTables> {
        file::decode("spilled state", &Bytes::from(self.file.read(extent)?), &Selection::all())
    }
}
