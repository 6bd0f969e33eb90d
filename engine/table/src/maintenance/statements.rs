//! Runs the statements that maintain a table.

use std::collections::BTreeSet;

use rainstorm_core::connector::maintenance::{Maintenance, Outcome, PartitionSpec};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use super::partitions::Partition;
use super::{Maintainer, Modified, repair};
use crate::commit::ownership::deletable;
use crate::commit::record::Reason;
use crate::commit::snapshot::Snapshot;
use crate::compaction::Policy;
use crate::selection::table_above;
use crate::table_root::{TableRoot, is_hidden};

/// How many times a statement starts again because other commits have replaced its files.
pub(super) const ATTEMPTS_MAX: usize = 100;

impl Maintainer {
    /// Runs a statement.
    #[boxed]
    pub async fn execute(&self, operation: &Maintenance) -> Result<Outcome> {
        let mut snapshot = Snapshot::read(&self.directory().await?, self.options.format).await?;
        let (snapshot, table) = (&mut snapshot, &self.spec.table);
        if snapshot.is_empty() && snapshot.root().is_system_directory() {
            return Err(self.refusal("is where the cluster keeps system data"));
        }
        let done = match operation {
            Maintenance::ShowPartitions(spec) => return self.show(snapshot, spec).await,
            Maintenance::Compact => {
                format!("COMPACT {table}: {}", self.compact_now(snapshot).await?)
            }
            Maintenance::Repair => {
                format!("REPAIR {table}: {}", repair::run(self, snapshot).await?)
            }
            Maintenance::Truncate => {
                let all = |names: Vec<String>| Ok(names);
                let removed = self.remove_chosen(snapshot, Reason::Truncate, all).await?;
                // With a log, a table without files is empty and not missing.
                snapshot.begin(self.now_ms()).await?;
                format!("TRUNCATE {table}: removed {}", count(removed.len(), "file"))
            }
            Maintenance::DropPartitions { partitions, if_exists } => {
                let removed = self.drop_partitions(snapshot, partitions, *if_exists).await?;
                format!("DROP PARTITION {table}: removed {removed}")
            }
            other => return Err(Error::Internal(format!("unknown table statement {other:?}"))),
        };
        // The statement has taken effect, and the next sweep does what this one does not.
        if let Err(error) = self.sweep(snapshot).await {
            tracing::warn!(table, %error, "cannot delete the retired files of a table");
        }
        Ok(Outcome::Done(done))
    }

    /// Runs a TRUNCATE whose commit also discards the timeline's changes up to a timestamp.
    #[boxed]
    pub async fn truncate_until(mut self, timestamp: u64) -> Result<Outcome> {
        self.discarded_until = Some(timestamp);
        let mut snapshot = Snapshot::read(&self.directory().await?, self.options.format).await?;
        snapshot.begin(self.now_ms()).await?;
        self.execute(&Maintenance::Truncate).await
    }

    /// Resolves the table's path and checks that it is a directory.
    async fn directory(&self) -> Result<TableRoot> {
        let root = self.root()?;
        if root.is_pattern() {
            return Err(self.refusal(&format!("is {}", root.wildcard())));
        }
        if root.is_taken_by_file().await? {
            return Err(self.refusal("is a single file"));
        }
        if let Some(table) = table_above(&root).await? {
            return Err(self.refusal(&format!("is a partition of the table at '{}'", table.url())));
        }
        Ok(root)
    }

    fn refusal(&self, problem: &str) -> Error {
        let (table, path) = (&self.spec.table, &self.options.path);
        Error::Invalid(format!(
            "this statement needs a table with a directory of its own, but the path '{path}' of \
             table '{table}' {problem}"
        ))
    }

    pub(super) fn kept_changing(&self) -> Error {
        Error::Invalid(format!(
            "other jobs keep replacing the files of table '{}': run the statement again",
            self.spec.table
        ))
    }

    async fn compact_now(&self, snapshot: &mut Snapshot) -> Result<String> {
        if snapshot.is_empty() {
            return Ok("nothing to do, because no job has written the table".to_owned());
        }
        let before = snapshot.entries().len();
        let expired = self.expire(snapshot, &mut Modified::new()).await?;
        self.compact(snapshot, Policy::Now).await?;
        let outdated = Box::pin(self.rewrite_outdated(snapshot)).await?;
        let mut done =
            format!("{} before, {} after", count(before, "file"), snapshot.entries().len());
        if outdated > 0 {
            done =
                format!("{done}; could not give {} the present columns", count(outdated, "file"));
        }
        Ok(if expired == 0 { done } else { format!("{done}; retention removed {expired}") })
    }

    async fn show(&self, snapshot: &Snapshot, spec: &PartitionSpec) -> Result<Outcome> {
        let wanted = self.columns.of_spec(spec)?;
        let files = files(snapshot).await?;
        let found = self.partitions_of(&files).into_iter().filter(|it| wanted.selects(it));
        let mut names: Vec<_> = found.map(|partition| partition.name()).collect();
        names.sort_unstable();
        Ok(Outcome::Partitions(names))
    }

    fn partitions_of(&self, files: &[String]) -> BTreeSet<Partition> {
        files.iter().filter_map(|file| self.columns.of_file(file)).collect()
    }

    async fn drop_partitions(
        &self,
        snapshot: &mut Snapshot,
        specs: &[PartitionSpec],
        if_exists: bool,
    ) -> Result<String> {
        let table = &self.spec.table;
        let wanted = specs.iter().map(|spec| self.columns.of_spec(spec));
        let wanted = wanted.collect::<Result<Vec<_>>>()?;
        let choose = |mut files: Vec<String>| {
            if let Some(file) = files.iter().find(|file| self.columns.of_file(file).is_none()) {
                return Err(Error::Invalid(format!(
                    "cannot drop partitions of table '{table}': its file '{file}' is not in a \
                     partition directory; overwrite the whole table once to partition all rows"
                )));
            }
            let present = self.partitions_of(&files);
            let is_absent = |spec: &&Partition| !present.iter().any(|it| spec.selects(it));
            if let Some(absent) = wanted.iter().find(is_absent).filter(|_| !if_exists) {
                return Err(Error::Invalid(format!(
                    "table '{table}' has no partition {}, so nothing was dropped; use DROP IF \
                     EXISTS PARTITION to ignore this",
                    absent.name()
                )));
            }
            let is_wanted = |it: Partition| wanted.iter().any(|spec| spec.selects(&it));
            files.retain(|file| self.columns.of_file(file).is_some_and(is_wanted));
            Ok(files)
        };
        let removed = self.remove_chosen(snapshot, Reason::DropPartition, choose).await?;
        let partitions = count(self.partitions_of(&removed).len(), "partition");
        Ok(format!("{partitions} with {}", count(removed.len(), "file")))
    }

    /// Removes the files that `choose` selects among the table's in one commit, and returns them.
    async fn remove_chosen(
        &self,
        snapshot: &mut Snapshot,
        reason: Reason,
        choose: impl Fn(Vec<String>) -> Result<Vec<String>> + Send + Sync,
    ) -> Result<Vec<String>> {
        if snapshot.is_empty() {
            let chosen = choose(files(snapshot).await?)?;
            if chosen.is_empty() {
                return Ok(chosen);
            }
            self.check_own(snapshot.root(), &chosen).await?;
            snapshot.begin(self.now_ms()).await?;
        }
        for _ in 0..ATTEMPTS_MAX {
            let chosen = choose(files(snapshot).await?)?;
            if self.remove(snapshot, chosen.clone(), reason).await? {
                return Ok(chosen);
            }
        }
        Err(self.kept_changing())
    }

    /// Refuses to remove files from a directory without a log unless they are clearly the table's.
    async fn check_own(&self, root: &TableRoot, names: &[String]) -> Result<()> {
        let all = names.iter().map(String::as_str);
        let own = deletable(root, self.options.format, all.clone().collect()).await?;
        let own: BTreeSet<&str> = own.into_iter().collect();
        let Some(other) = all.into_iter().find(|name| !own.contains(name)) else { return Ok(()) };
        let extension = self.options.format.name();
        Err(self.refusal(&format!(
            "contains '{other}', which is not a .{extension} file or belongs to another table"
        )))
    }
}

/// Returns the names of the table's files. Without a log, they are those in its directory.
async fn files(snapshot: &Snapshot) -> Result<Vec<String>> {
    if snapshot.is_empty() {
        let listed = snapshot.root().list(&snapshot.root().path).await?;
        return Ok(listed.into_keys().filter(|name| !is_hidden(name)).collect());
    }
    Ok(snapshot.entries().iter().map(|entry| entry.name.to_owned()).collect())
}

/// Formats a number with a noun, such as `1 file`.
pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
