//! Relates the base of an INSERT OVERWRITE to files that were compacted while its job ran.

use std::collections::{BTreeSet, HashMap, HashSet};

use rainstorm_core::Result;

use super::Committer;
use crate::commit::log::{CommitLog, Entry};
use crate::commit::overwrite::Base;
use crate::commit::provenance::{self, Provenance, in_folder, stretches};
use crate::commit::record::{Change, folder_of};
use crate::commit::snapshot::{Edit, Snapshot, missing_file};
use crate::commit::splice::{self, Input};

/// When a run entered the table, relative to the base.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Arrival {
    InBase,
    Later(Change),
}

impl Committer<'_> {
    /// Returns the table's files and the base as if the compacted files had been there all along.
    ///
    /// A file with both rows of the base and later rows is split first. The result is then `None`,
    /// and the caller reads the log again.
    pub(super) async fn rebase<'a>(
        &self,
        log: &'a CommitLog,
        base: Option<&Base>,
    ) -> Result<Option<(Vec<Entry<'a>>, Option<Base>)>> {
        let mut table = log.entries();
        let Some(base) = base else { return Ok(Some((table, None))) };
        let mut rebased = base.clone();
        let mut unseen: HashMap<String, u64> = HashMap::new();
        for entry in table.iter_mut().filter(|it| it.is_spliced() && !base.files.contains(it.name))
        {
            let Some(provenance) = Provenance::read(self.root, entry.name).await? else {
                return self.check_left(entry.name, &provenance::name_of(entry.name)).await;
            };
            match arrivals(entry.folder(), &provenance, &base.files).as_slice() {
                [(Arrival::InBase, _)] => drop(rebased.files.insert(entry.name.to_owned())),
                [(Arrival::Later(change), _)] => entry.change = *change,
                mixed => {
                    let runs = mixed.iter().map(|(_, runs)| runs.clone()).collect();
                    return self.split(*entry, &provenance, runs).await;
                }
            }
            for span in provenance.spans() {
                let name = in_folder(entry.folder(), &span.file);
                if base.files.contains(&name) {
                    let length = span.file_end.saturating_sub(provenance.header);
                    let left = unseen.entry(name).or_insert(length);
                    *left = left.saturating_sub(span.length);
                }
            }
        }
        // A file of the base that has lost rows stays in it, and counts as removed.
        rebased.files.retain(|name| unseen.get(name) != Some(&0));
        let present: HashSet<&str> = table.iter().map(|entry| entry.name).collect();
        let gone = rebased.files.iter().filter(|name| !present.contains(name.as_str()));
        let reduced: HashSet<&str> = gone.map(|name| folder_of(name)).collect();
        for entry in &mut table {
            // A base file has only later rows if no file of the base has left its partition.
            if entry.is_adopted
                || (entry.is_compacted_by_key() && !reduced.contains(entry.folder()))
            {
                entry.change = Change::Append;
            }
        }
        Ok(Some((table, Some(rebased))))
    }

    /// Replaces a file by one for each range of runs.
    async fn split<T>(
        &self,
        entry: Entry<'_>,
        provenance: &Provenance,
        ranges: Vec<std::ops::Range<usize>>,
    ) -> Result<Option<T>> {
        let mut parts = Vec::new();
        for runs in ranges {
            let input = Input::runs_of(entry, provenance.clone(), vec![runs]);
            match splice::splice(self.root, vec![input], entry.level(), None).await? {
                Ok(part) => parts.push(part),
                Err(name) => return self.check_left(entry.name, &name).await,
            }
        }
        let edit = Edit::compact(vec![entry.name.to_owned()], parts);
        Snapshot::read(self.root, self.format).await?.publish(edit, self.now_ms).await?;
        Ok(None)
    }

    /// Fails for the file `missing` unless `name`, which needs it, has left the table.
    async fn check_left<T>(&self, name: &str, missing: &str) -> Result<Option<T>> {
        let snapshot = Snapshot::read(self.root, self.format).await?;
        if snapshot.log.visible().contains(&name) {
            return Err(missing_file(self.root, missing));
        }
        Ok(None)
    }
}

/// Divides the runs of a file by their arrival.
fn arrivals(
    folder: &str,
    provenance: &Provenance,
    base: &BTreeSet<String>,
) -> Vec<(Arrival, std::ops::Range<usize>)> {
    let is_base = |file: &str| base.contains(&in_folder(folder, file));
    let formers = provenance.formers.iter().filter(|span| is_base(&span.file));
    let formers: Vec<_> = formers.map(provenance::Span::range).collect();
    stretches(provenance.runs.iter().map(|run| {
        if is_base(&run.span.file) || formers.iter().any(|range| range.contains(&run.span.at)) {
            Arrival::InBase
        } else {
            Arrival::Later(if run.replaces { Change::Replace } else { Change::Append })
        }
    }))
}
