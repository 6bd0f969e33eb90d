//! Decides which files an INSERT OVERWRITE replaces.
//!
//! The overwrite replaces the files in its *scope* (the whole table, or some partitions) that were
//! in the table when the job started, its *base*. Rows that other jobs append later stay. If the
//! query reads the table, the overwrite fails unless it is certain that the query read just the
//! base.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::{FieldRef, Schema};
use rainstorm_core::graph::{OverwriteClause, SinkRequest, TargetRead};
use rainstorm_core::option::{OptionResult, Options, dialect_of};
use rainstorm_core::semantics::Dialect;
use rainstorm_core::{Error, Result};

use super::log::Entry;
use super::record::Change;
use crate::partition::partitioner::folders_of;
use crate::specs::OVERWRITE_MODE;
use crate::table_root::parts;

/// Classifies a source that overlaps the target of an overwrite, given the options of both.
pub fn target_read(
    source: &BTreeMap<String, String>,
    target: &BTreeMap<String, String>,
    is_batch: bool,
) -> TargetRead {
    let directory = |options: &BTreeMap<String, String>| {
        let (_, path, pattern) = parts(options.get("path")?);
        pattern.is_none().then(|| path.trim_matches('/').to_owned())
    };
    let lists_once = crate::options::Options::parse(source).is_ok_and(|it| it.monitor.is_none());
    if !is_batch && lists_once && directory(source) == directory(target) {
        TargetRead::Snapshot
    } else {
        TargetRead::Untracked
    }
}

/// Returns whether a table's options ask for dynamic overwrites, which are Flink's default.
pub(crate) fn is_dynamic(options: &Options) -> OptionResult<bool> {
    if !options.is_set(&OVERWRITE_MODE) {
        return Ok(dialect_of(options.of_table()) == Dialect::Flink);
    }
    let invalid = |_| options.invalid(&OVERWRITE_MODE, "static or dynamic");
    Ok(options.choice(&OVERWRITE_MODE).map_err(invalid)? == Some("dynamic"))
}

/// The files of the table when an overwriting job started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Base {
    pub files: BTreeSet<String>,
    /// Whether the table did not change while the job's sources listed their files.
    pub is_exact: bool,
}

/// The effect of an overwrite on the files that are in the table.
#[derive(Debug, Default)]
pub(crate) struct Replacement {
    pub(crate) removes: Vec<String>,
    /// The position of the first commit that added files to the scope after the base.
    pub(crate) position: Option<u64>,
    /// The number of removed partitions that the statement neither names nor writes.
    pub(crate) other_partitions: usize,
}

/// The folder of each partition column, spelled as a writer spells it.
type Partition = Vec<String>;

/// The INSERT OVERWRITE of one sink.
#[derive(Debug)]
pub struct Overwrite {
    /// The table's name.
    table: String,
    /// The partition columns.
    columns: Vec<FieldRef>,
    clause: OverwriteClause,
    /// Whether the scope has only partitions that the job writes.
    is_dynamic: bool,
}

impl Overwrite {
    pub fn new(
        table: &str,
        schema: &Schema,
        partition_by: &[usize],
        options: &BTreeMap<String, String>,
    ) -> Result<Self> {
        let clause = SinkRequest::of(options).overwrite;
        // A fully specified partition is replaced even if the query returns no rows.
        let is_dynamic =
            is_dynamic(&Options::new(options))? && clause.partition.len() < partition_by.len();
        let columns = partition_by.iter().map(|index| schema.fields()[*index].clone()).collect();
        Ok(Self { table: table.to_owned(), columns, clause, is_dynamic })
    }

    /// Checks that each file is clearly inside or outside the scope.
    pub fn check(&self, files: &[String]) -> Result<()> {
        let written = BTreeSet::new();
        files.iter().try_for_each(|file| self.covers(file, &written).map(drop))
    }

    /// Decides what to remove from the files that are in the `table` now, given the names of the
    /// new files. A job that an earlier release started has no `base` and replaces its whole scope.
    ///
    /// # Errors
    /// `Invalid` if a commit after the base conflicts with the overwrite.
    pub(crate) fn replacement<'a>(
        &self,
        table: &[Entry<'_>],
        base: Option<&Base>,
        new_files: impl Iterator<Item = &'a str>,
    ) -> Result<Replacement> {
        let written: BTreeSet<Partition> = new_files.filter_map(|it| self.partition(it)).collect();
        let mut replacement = Replacement::default();
        for entry in table {
            if !self.covers(entry.name, &written)? {
                continue;
            }
            let Some(base) = base.filter(|base| !base.files.contains(entry.name)) else {
                replacement.removes.push(entry.name.to_owned());
                continue;
            };
            match (self.clause.read, entry.change, base.is_exact) {
                (TargetRead::None, Change::Append, _)
                | (TargetRead::Snapshot, Change::Append, true) => {
                    replacement.position.get_or_insert(entry.origin.position);
                }
                // A base file with both replaced and later rows cannot be taken apart.
                (_, Change::Compact, _) => {
                    return Err(self.conflict("merged rows into", entry.name));
                }
                // Of two overwrites that do not read the table, the last to commit wins.
                (TargetRead::None, ..) => replacement.removes.push(entry.name.to_owned()),
                _ => return Err(self.conflict("added", entry.name)),
            }
        }
        if let Some(base) = base.filter(|_| self.clause.read != TargetRead::None) {
            let present: BTreeSet<&str> = table.iter().map(|entry| entry.name).collect();
            for gone in base.files.iter().filter(|file| !present.contains(file.as_str())) {
                if self.covers(gone, &written)? {
                    return Err(self.conflict("removed", gone));
                }
            }
        }
        if self.clause.partition.len() < self.columns.len() {
            let removed = replacement.removes.iter().filter_map(|file| self.partition(file));
            replacement.other_partitions =
                removed.collect::<BTreeSet<_>>().difference(&written).count();
        }
        Ok(replacement)
    }

    /// Returns the warning about partitions that were removed although no rows were written to
    /// them.
    pub(crate) fn warning(&self, replacement: &Replacement) -> Option<String> {
        let count = Some(replacement.other_partitions).filter(|count| *count > 0)?;
        let plural = if count == 1 { "" } else { "s" };
        Some(format!(
            "INSERT OVERWRITE removed {count} other partition{plural} of table '{}'; to replace \
             only some partitions, name them with PARTITION (…) or set 'sink.partition-overwrite-mode' = 'dynamic'",
            self.table
        ))
    }

    /// Returns whether a file is in the scope.
    fn covers(&self, file: &str, written: &BTreeSet<Partition>) -> Result<bool> {
        if self.clause.partition.is_empty() && !self.is_dynamic {
            return Ok(true);
        }
        let partition = self.partition(file).ok_or_else(|| {
            Error::Invalid(format!(
                "cannot overwrite single partitions of table '{}': its file '{file}' is not in a \
                 partition directory; overwrite the whole table once to partition all rows",
                self.table
            ))
        })?;
        Ok(self.clause.partition.iter().all(|folder| partition.contains(folder))
            && (!self.is_dynamic || written.contains(&partition)))
    }

    fn partition(&self, file: &str) -> Option<Partition> {
        folders_of(file, &self.columns)
    }

    fn conflict(&self, verb: &str, file: &str) -> Error {
        Error::Invalid(format!(
            "INSERT OVERWRITE of table '{}' conflicts with another job, which {verb} the file \
             '{file}' while the query was reading the table. Nothing was replaced: run the \
             statement again from the start when no other job writes to the table",
            self.table
        ))
    }
}
