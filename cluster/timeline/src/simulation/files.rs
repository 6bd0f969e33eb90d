//! Flushes, merges and foreign commits.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_relation::{Files, Snapshot};
use rand::RngExt as _;

use super::model::{Kind, Rows};
use super::{Planted, Simulation};
use crate::state::record::Entry;

/// The files of a relation: their rows after each commit, by [`Files::foreign`] and [`Files::at`].
pub(super) struct Directory(BTreeMap<(u64, Timestamp), Rows>);

impl Directory {
    pub(super) fn new() -> Self {
        Self(BTreeMap::from([Default::default()]))
    }

    fn files(&self) -> Arc<Files> {
        let (foreign, at) = *self.0.keys().next_back().unwrap();
        let mut files = Files::empty_at(at);
        files.foreign = foreign;
        Arc::new(files)
    }

    pub(super) fn read(&self, snapshot: &Snapshot) -> Rows {
        let mut rows = self.0[&(snapshot.files.foreign, snapshot.files.at)].clone();
        rows.add_parts(snapshot.changes.iter().flat_map(|change| &change.parts));
        rows
    }

    /// Writes the changes of a snapshot, unless the files have changed since.
    fn store(&mut self, snapshot: &Snapshot) {
        let files = self.files();
        if (files.foreign, files.at) == (snapshot.files.foreign, snapshot.files.at) {
            let at = snapshot.changes.last().unwrap().at;
            self.0.insert((files.foreign, at), self.read(snapshot));
        }
    }
}

impl Simulation {
    /// Lists the files of all relations for a new leader.
    pub(super) fn load_all(&mut self) {
        for index in 0..self.graph.0.len() {
            let files = self.directories[index].files();
            let stored = &mut self.relation_mut(index).stored;
            if stored.foreign == files.foreign {
                self.relation_mut(index).rebase(files);
            } else {
                self.note("a foreign commit is left to the next leader");
                self.absorb(index);
            }
        }
    }

    pub(super) fn is_loaded(&self, index: usize) -> bool {
        self.relation(index).files().is_some()
    }

    pub(super) fn maintain(&mut self, index: usize) {
        if self.leader.locked_files.contains(&index) {
            return;
        }
        if self.random.random_bool(0.01) {
            self.flush(index);
        } else if self.random.random_bool(0.05) {
            self.merge(index);
        } else if self.fault(0.02)
            && self.graph.0[index].kind == Kind::Table
            && !self.leader.is_committing(index)
        {
            self.commit_foreign(index);
        }
    }

    /// The commit to the files may outlive its leader, or a flush that has given up.
    fn flush(&mut self, index: usize) {
        let is_forgetful = self.planted == Some(Planted::ForgetsFlushAttempts);
        let relation = self.relation_mut(index);
        let snapshot = if is_forgetful {
            relation.snapshot(Timestamp::MAX).filter(|snapshot| !snapshot.changes.is_empty())
        } else {
            relation.begin_flush(Timestamp::MAX)
        };
        let Some(snapshot) = snapshot else { return };
        let (term, gives_up) = (self.leader.term, self.fault(0.3));
        if !gives_up {
            self.leader.locked_files.insert(index);
        }
        let store = move |simulation: &mut Self| {
            simulation.directories[index].store(&snapshot);
            if simulation.leader.term != term {
                simulation.note("a former leader flushes");
            } else if !gives_up {
                simulation.rebase(index);
                simulation.leader.locked_files.remove(&index);
            }
        };
        let longest_ms = if self.fault(0.5) { 100 } else { 2 };
        self.within(longest_ms, store);
    }

    fn rebase(&mut self, index: usize) {
        let files = self.directories[index].files();
        self.relation_mut(index).rebase(files);
    }

    pub(super) fn flush_at_once(&mut self, index: usize) {
        self.rebase(index);
        if let Some(snapshot) = self.relation_mut(index).begin_flush(Timestamp::MAX) {
            self.directories[index].store(&snapshot);
            self.rebase(index);
        }
    }

    pub(super) fn merge(&mut self, index: usize) {
        if self.planted == Some(Planted::NeverTrims) {
            return;
        }
        let url = self.graph.0[index].url();
        let runs = self.change().mergeable_runs(&url);
        self.leader.state.garbage.clear();
        self.leader.locked_files.insert(index);
        self.soon_in_term(move |simulation| {
            for run in runs {
                simulation.note("changes are merged");
                let mut sum = Rows::default();
                sum.add_parts(run.changes.iter().flat_map(|change| &change.parts));
                simulation.relation_mut(index).replace(&run, sum.parts());
            }
            simulation.leader.locked_files.remove(&index);
        });
    }

    /// Overwrites a table, as a job does.
    fn commit_foreign(&mut self, index: usize) {
        self.flush_at_once(index);
        let (files, value) =
            (self.directories[index].files(), self.random.random_range(0..1 << 20));
        self.directories[index].0.insert((files.foreign + 1, files.at), Rows::of(&[value]));
        self.absorb(index);
    }

    fn absorb(&mut self, index: usize) {
        self.leader.locked_files.insert(index);
        self.leader.locked_tables.insert(index);
        let (directory, files) = (&self.directories[index], self.directories[index].files());
        let rows = &directory.0[&(files.foreign, files.at)];
        let parts = Some(rows.minus(self.graph.0[index].latest()).parts());
        let entry = Entry::Absorb { parts, foreign: files.foreign, files: Some(files) };
        self.commit(index, entry, move |simulation, at| {
            if at.is_none() {
                return simulation.absorb(index);
            }
            simulation.leader.locked_files.remove(&index);
            simulation.leader.locked_tables.remove(&index);
        });
    }
}
