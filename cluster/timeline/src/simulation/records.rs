//! Group commits, summaries and changes of leader.

use std::collections::BTreeSet;
use std::time::Duration;

use rainstorm_core::connector::timeline::Timestamp;

use super::{Planted, Simulation};
use crate::state::State;
use crate::state::record::{Entry, Record};
use crate::state::summary::Summary;

/// What a writer does with the timestamp of its record, which is `None` if the disks are full.
type Done = Box<dyn FnOnce(&mut Simulation, Option<Timestamp>)>;

/// Entries that concern one relation.
struct Commit {
    relation: usize,
    entries: Vec<(String, Entry)>,
    done: Done,
}

/// The memory of a leader.
pub(super) struct Leader {
    pub(super) term: u64,
    pub(super) state: State,
    pub(super) started_ms: u64,
    /// When the ticker wakes, and whether it has been notified.
    pub(super) due: Option<Duration>,
    pub(super) has_changed: bool,
    /// The relations whose files are locked, and the tables whose writers are.
    pub(super) locked_files: BTreeSet<usize>,
    pub(super) locked_tables: BTreeSet<usize>,
    /// The highest timestamp at which a statement has read each relation.
    pub(super) shown: Vec<(usize, Timestamp)>,
    waiting: Vec<Commit>,
    writing: Option<(Timestamp, Vec<Commit>)>,
}

impl Leader {
    pub(super) fn is_committing(&self, relation: usize) -> bool {
        let writing = self.writing.iter().flat_map(|(_, commits)| commits);
        self.waiting.iter().chain(writing).any(|commit| commit.relation == relation)
    }
}

/// The stored records, and the stored summary.
#[derive(Default)]
pub(super) struct Log {
    summary: Summary,
    pub(super) records: Vec<Record>,
}

impl Log {
    /// Appends a fence, and returns the leader that has written it.
    pub(super) fn open(&mut self, now_ms: u64, wall_ms: i64) -> Leader {
        let (term, last) = self.records.last().map_or((1, 0), |last| (last.term + 1, last.at.0));
        let at = Timestamp::from_ms(wall_ms).max(Timestamp(last + 1));
        self.records.push(Record { version: 1, term, at, is_fence: true, ..Record::default() });
        let mut summary = self.summary.clone();
        for record in &self.records[summary.next_record as usize..] {
            summary.apply(record.clone());
        }
        Leader {
            term,
            state: State::new(summary),
            started_ms: now_ms,
            due: None,
            has_changed: true,
            locked_files: BTreeSet::new(),
            locked_tables: BTreeSet::new(),
            shown: Vec::new(),
            waiting: Vec::new(),
            writing: None,
        }
    }
}

impl Simulation {
    /// Commits an entry of a relation, after the definitions that it needs.
    pub(super) fn commit(
        &mut self,
        relation: usize,
        entry: Entry,
        done: impl FnOnce(&mut Self, Option<Timestamp>) + 'static,
    ) {
        let node = &self.graph.0[relation];
        let defined = node.inputs.iter().chain([&relation]);
        let mut entries: Vec<_> =
            defined.flat_map(|index| self.relation(*index).definition_entries()).collect();
        entries.push((node.url(), entry));
        self.leader.waiting.push(Commit { relation, entries, done: Box::new(done) });
    }

    pub(super) fn begin_record(&mut self) {
        if self.leader.writing.is_none() && !self.leader.waiting.is_empty() {
            let wall_ms = self.wall_ms();
            let at = self.leader.state.schedule.begin_record(wall_ms);
            self.leader.writing = Some((at, std::mem::take(&mut self.leader.waiting)));
            self.soon_in_term(Self::end_record);
        }
    }

    fn end_record(&mut self) {
        let (at, commits) = self.leader.writing.take().unwrap();
        let is_full = self.fault(0.02);
        if is_full {
            self.change().schedule.end_record();
        } else {
            let record = self.store_record(at, &commits);
            self.change().apply(record);
        }
        for commit in commits {
            (commit.done)(self, (!is_full).then_some(at));
        }
    }

    /// Makes a record durable, which changes the model.
    fn store_record(&mut self, at: Timestamp, commits: &[Commit]) -> Record {
        for Commit { relation, entries, .. } in commits {
            let node = &mut self.graph.0[*relation];
            let (at, parts) = match &entries.last().unwrap().1 {
                Entry::Write { parts, .. } | Entry::Absorb { parts: Some(parts), .. } => {
                    (at, parts)
                }
                Entry::Checkpoint { tick, parts, .. } => {
                    if tick.is_none() && node.is_ticked() {
                        node.finished = Some(at);
                    }
                    (tick.unwrap_or(at), parts)
                }
                _ => {
                    node.is_defined = true;
                    continue;
                }
            };
            let is_shown = |(index, shown): &(usize, Timestamp)| index == relation && *shown >= at;
            assert!(!self.leader.shown.iter().any(is_shown), "rolled back: r{relation} at {at}");
            if !parts.is_empty() {
                assert!(node.at(Timestamp::MAX).0 <= at, "rolled back: r{relation} at {at}");
                let mut rows = node.latest().clone();
                rows.add_parts(parts);
                node.history.push((at, rows));
            }
        }
        let entries = commits.iter().flat_map(|commit| commit.entries.clone()).collect();
        let record =
            Record { version: 1, term: self.leader.term, at, entries, ..Record::default() };
        self.log.records.push(record.clone());
        record
    }

    /// Stores a summary, which may arrive after another leader has taken over.
    pub(super) fn summarize(&mut self) {
        let summary = self.leader.state.summary();
        self.soon(move |simulation| {
            if summary.next_record > simulation.log.summary.next_record {
                simulation.log.summary = summary;
            }
        });
    }

    pub(super) fn change_leader(&mut self) {
        if let Some((at, commits)) = self.leader.writing.take()
            && self.fault(0.5)
        {
            self.note("a record of a former leader precedes the fence");
            self.store_record(at, &commits);
        }
        if self.planted == Some(Planted::LosesTheLastRecord) {
            self.log
                .records
                .last_mut()
                .unwrap()
                .entries
                .retain(|(_, entry)| !matches!(entry, Entry::Write { .. }));
        }
        if self.fault(0.5) {
            self.wall_offset_ms -= 2000;
        }
        self.leader = self.log.open(self.now_ms, self.wall_ms());
        self.load_all();
        self.detach_all();
        self.clients.disconnect();
    }
}
