//! What the records of the timeline add up to, in the leader's memory. It does no I/O.
//!
//! - `record`: the records, and the durable state of a relation
//! - `summary`: the durable state of all relations
//! - `relation`: a relation with its files and its readers
//! - `replicated`: the updates that a replica gets
//! - `versions`: how far back a history reaches
//! - `default_history`: when a relation keeps a history for its subscribers
//! - `refreshes`: which changes a webhook gets apart

mod default_history;
pub(crate) mod record;
pub(crate) mod refreshes;
pub(crate) mod relation;
pub(crate) mod replicated;
pub(crate) mod summary;
pub(crate) mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::timeline::{Definition, Following, Timestamp};
use rainstorm_relation::{Change, Part};

use self::record::{CatalogHead, Entry, Record, Stored};
use self::relation::{Relation, Run};
use self::summary::{Discarded, Summary};
use crate::schedule::{Outcome, RelationId, Schedule, ViewShape};

/// All relations of the timeline.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) schedule: Schedule,
    pub(crate) relations: BTreeMap<String, Relation>,
    urls: BTreeMap<RelationId, String>,
    /// For each relation that has been replaced, the one that its views follow now.
    successors: BTreeMap<String, String>,
    /// The summary of the applied records, without its relations.
    log: Summary,
    /// The timestamp of this leader's first record.
    pub(crate) opened: Timestamp,
    /// Changes that nobody needs any more, and whose files have yet to be deleted.
    pub(crate) garbage: Vec<Arc<Change>>,
}

impl State {
    /// Creates the state of a leader whose fence is the last record of the summary.
    pub(crate) fn new(mut log: Summary) -> Self {
        let stored = std::mem::take(&mut log.relations);
        let mut state = Self {
            schedule: Schedule::new(log.at),
            relations: BTreeMap::new(),
            urls: BTreeMap::new(),
            successors: BTreeMap::new(),
            opened: log.at,
            garbage: Vec::new(),
            log,
        };
        let mut views: BTreeSet<String> = stored.keys().cloned().collect();
        for stored in stored.into_values() {
            state.insert(stored, true);
        }
        // A relation that has been replaced lists predecessors too. The later successor counts.
        let mut successors: Vec<_> = state.relations.values().collect();
        successors.sort_by_key(|relation| relation.stored.since());
        let successors: Vec<_> = successors.iter().map(|it| it.handle.url.clone()).collect();
        for url in successors {
            state.note_predecessors(&url);
        }
        while let Some(url) = views.first().cloned() {
            state.restore_view(&url, &mut views);
        }
        state
    }

    fn note_predecessors(&mut self, url: &str) {
        let predecessors =
            self.relations.get(url).into_iter().flat_map(|it| &it.stored.predecessors);
        self.successors.extend(predecessors.map(|it| (it.url.clone(), url.to_owned())));
    }

    /// Returns the relation that the views of a URL follow: the last successor, or else its own.
    pub(crate) fn current(&self, url: &str) -> Option<&Relation> {
        self.relations.get(self.successor(url).unwrap_or(url))
    }

    /// Returns the relation whose rows a view that names a URL has at a timestamp.
    pub(crate) fn read_at(&self, url: &str, at: Timestamp) -> Option<&Relation> {
        self.read_before_switch(url, at).or_else(|| {
            let current = self.current(url)?;
            let predecessor = current.stored.predecessor_at(at);
            predecessor.map_or(Some(current), |it| self.relations.get(&it.url))
        })
    }

    /// Returns a successor if the timestamp is before its switch, and a view has read it since before then.
    /// Such a view has never had the rows of its predecessor.
    pub(crate) fn read_before_switch(&self, url: &str, at: Timestamp) -> Option<&Relation> {
        let relation = self.relations.get(url).filter(|it| at < it.stored.since())?;
        let mut views =
            self.schedule.dependents(self.current(url)?.id).filter_map(|id| self.by_id(id));
        let is_early = |view: &Relation| {
            let mut inputs = view.stored.view.iter().flat_map(|spec| &spec.inputs);
            view.stored.created.is_some_and(|created| created < relation.stored.since())
                && inputs.any(|input| input.relation.url() == url)
        };
        views.any(is_early).then_some(relation)
    }

    /// Returns the URL of the relation that has replaced another, directly or not.
    pub(crate) fn successor(&self, url: &str) -> Option<&str> {
        self.successors.get(url).map(String::as_str)
    }

    /// Tells the schedule of a view, after the views that it reads.
    fn restore_view(&mut self, url: &str, remaining: &mut BTreeSet<String>) {
        if !remaining.remove(url) {
            return;
        }
        let view = self.relations.get(url).and_then(|relation| relation.stored.view.clone());
        for input in view.iter().flat_map(|view| &view.inputs) {
            let successor = self.successors.get(input.relation.url()).cloned();
            self.restore_view(successor.as_deref().unwrap_or(input.relation.url()), remaining);
        }
        self.schedule_view(url);
    }

    fn schedule_view(&mut self, url: &str) {
        let Some(Relation { id, stored, .. }) = self.relations.get(url) else { return };
        let Some(view) = stored.view.as_ref().filter(|view| !view.inputs.is_empty()) else {
            return;
        };
        let is_companion = view.inputs.iter().any(|input| input.following == Following::Ticks);
        let inputs = view.inputs.iter().map(|input| self.current(input.relation.url()));
        let inputs: Option<Vec<_>> = inputs.map(|input| Some(input?.id)).collect();
        let (id, at) = (*id, stored.checkpoint.as_ref().map(|checkpoint| checkpoint.at));
        let (period, uses_clock) = (Duration::from_millis(view.period_ms), view.uses_clock);
        let inputs = inputs.unwrap_or_else(|| vec![self.missing_input()]);
        self.schedule.make_view(id, ViewShape { inputs, period, uses_clock }, at);
        if is_companion {
            self.schedule.make_companion(id);
        }
        self.count_subscribers(url);
        self.check_inputs(id);
    }

    /// Tells the schedule who wants each change of a view at once. A history stands for absent subscribers.
    pub(crate) fn count_subscribers(&mut self, url: &str) {
        let Some(Relation { id, followers, stored, .. }) = self.relations.get(url) else { return };
        let count = followers.values().filter(|position| position.is_eager).count();
        self.schedule.set_subscribers(*id, count + usize::from(stored.history.is_some()));
    }

    /// Returns an id that no relation has.
    fn missing_input(&mut self) -> RelationId {
        let id = self.schedule.add_table(Timestamp::default());
        self.schedule.remove(id);
        id
    }

    fn insert(&mut self, stored: Stored, is_recorded: bool) {
        let (url, id) =
            (stored.definition.url().to_owned(), self.schedule.add_table(stored.changed));
        self.schedule.restore_bounds(id, stored.since(), stored.ended);
        self.urls.insert(id, url.clone());
        self.relations.insert(url, Relation::new(id, stored, is_recorded, self.schedule.now()));
    }

    /// Returns a relation, which is added as a table if it is new.
    pub(crate) fn register(&mut self, definition: &Arc<Definition>) -> &mut Relation {
        if !self.relations.contains_key(definition.url()) {
            self.insert(Stored::new(Arc::clone(definition)), false);
        }
        self.relations.get_mut(definition.url()).expect("it has been inserted")
    }

    /// Adds an `http` table whose files have the rows before an offset, unless it has the table.
    pub(crate) fn register_log(&mut self, definition: &Arc<Definition>, rows: u64) {
        if !self.relations.contains_key(definition.url()) {
            self.insert(Stored { rows, ..Stored::new(Arc::clone(definition)) }, false);
        }
    }

    /// Removes a relation from memory.
    pub(crate) fn remove(&mut self, url: &str) {
        let Some(relation) = self.relations.remove(url) else { return };
        let dependents: Vec<_> = self.schedule.dependents(relation.id).collect();
        self.schedule.remove(relation.id);
        self.urls.remove(&relation.id);
        if !relation.stored.predecessors.is_empty() {
            self.successors.retain(|_, successor| successor != url);
        }
        relation.handle.changed.send_replace(Timestamp::MAX);
        for dependent in dependents {
            self.check_inputs(dependent);
        }
    }

    pub(crate) fn by_id(&self, id: RelationId) -> Option<&Relation> {
        self.relations.get(self.urls.get(&id)?)
    }

    /// Returns the number of the record that follows the applied ones.
    pub(crate) fn next_record(&self) -> u64 {
        self.log.next_record
    }

    /// Returns the timestamp of the last applied record.
    pub(crate) fn recorded(&self) -> Timestamp {
        self.log.at
    }

    /// Returns how many leaders have opened the log, as far as it remembers.
    pub(crate) fn fences(&self) -> usize {
        self.log.fences.len()
    }

    /// Returns the last change of the catalog.
    pub(crate) fn catalog(&self) -> Option<&CatalogHead> {
        self.log.catalog.as_ref()
    }

    /// Returns what each restore has discarded, oldest first.
    pub(crate) fn discarded(&self) -> &[Discarded] {
        &self.log.discarded
    }

    /// Returns whether a view has replaced another while it was behind, and has had no tick since.
    pub(crate) fn is_switching(&self, url: &str) -> bool {
        self.relations.get(url).is_some_and(|view| {
            view.may_switch_later
                && view.stored.ended.is_none()
                && self.schedule.frontier(view.id).is_none()
        })
    }

    /// Returns the durable state.
    pub(crate) fn summary(&self) -> Summary {
        let recorded = self.relations.iter().filter(|(_, relation)| relation.is_recorded);
        let relations = recorded.map(|(url, relation)| (url.clone(), relation.stored.clone()));
        Summary { relations: relations.collect(), ..self.log.clone() }
    }

    /// Applies the record that the schedule has begun, once it is durable.
    pub(crate) fn apply(&mut self, mut record: Record) {
        for (at, url, entry) in record.take_entries() {
            self.apply_entry(&url, entry, at);
        }
        self.log.apply(record);
        self.schedule.end_record();
    }

    fn apply_entry(&mut self, url: &str, entry: Entry, at: Timestamp) {
        match &entry {
            Entry::Define { definition, .. } => self.register(definition).note_recorded(at),
            Entry::Drop => return self.remove(url),
            Entry::Catalog { head, .. } => self.log.catalog = Some(head.clone()),
            _ => {}
        }
        let relation = self.relations.get_mut(url).filter(|it| !it.stored.ignores(&entry));
        let Some(relation) = relation else { return };
        let (id, stored) = (relation.id, &mut relation.stored);
        let had_inputs = stored.view.as_ref().is_some_and(|view| !view.inputs.is_empty());
        let before = (stored.retracted, stored.lost_until);
        stored.apply(entry.clone(), at);
        let may_break_views = before != (stored.retracted, stored.lost_until);
        relation.publish(&entry, at);
        match entry {
            Entry::Write { .. } => self.schedule.change_table(id, at),
            Entry::Absorb { files, .. } => {
                if let Some(files) = files {
                    relation.rebase(files);
                }
                self.schedule.change_table(id, at);
            }
            Entry::View { .. } => self.schedule_view(url),
            Entry::Checkpoint { tick: Some(tick), parts, is_restless, .. } => {
                let outcome = Outcome { has_output: !parts.is_empty(), is_restless };
                self.schedule.complete(id, tick, outcome);
                self.check_inputs(id);
            }
            Entry::Checkpoint { tick: None, parts, .. } => {
                if had_inputs {
                    self.schedule.make_table(id, at);
                }
                if !parts.is_empty() {
                    self.schedule.change_table(id, at);
                }
            }
            Entry::Lose { until } => relation.drop_bases_before(until),
            Entry::Period { period_ms } => {
                self.schedule.set_period(id, Duration::from_millis(period_ms));
            }
            Entry::End => self.schedule.end(id, at),
            Entry::Succeed { predecessor, .. } => self.hand_over(&predecessor, url, at),
            Entry::History { .. }
            | Entry::StartDefaultHistory { .. }
            | Entry::EndDefaultHistory => {
                relation.is_history_full = false;
                self.count_subscribers(url);
            }
            Entry::Define { .. }
            | Entry::Switch { .. }
            | Entry::EachRefresh
            | Entry::Hold { .. }
            | Entry::Release { .. }
            | Entry::Drop
            | Entry::Catalog { .. } => {}
        }
        if may_break_views {
            let dependents: Vec<_> = self.schedule.dependents(id).collect();
            for dependent in dependents {
                self.check_inputs(dependent);
            }
        }
    }

    /// Gives the views of a relation to its successor.
    fn hand_over(&mut self, predecessor: &str, url: &str, at: Timestamp) {
        self.successors.retain(|_, successor| successor != predecessor);
        self.note_predecessors(url);
        if let Some(successor) = self.relations.get_mut(url) {
            successor.may_switch_later = true;
        }
        let id = |url| self.relations.get(url).map(|relation| relation.id);
        if let Some(successor) = id(url) {
            self.schedule.succeed(id(predecessor), successor, at);
        }
    }

    /// Marks a view as broken if it cannot follow an input from its checkpoint.
    fn check_inputs(&mut self, id: RelationId) {
        let Some(Relation { stored, handle, .. }) = self.by_id(id) else { return };
        let at = stored.checkpoint.as_ref().map_or(Timestamp::MAX, |checkpoint| checkpoint.at);
        let inputs = stored.view.iter().flat_map(|view| &view.inputs);
        let lost = inputs.filter(|input| input.following != Following::Ticks).find(|input| {
            let known = self.read_at(input.relation.url(), at).map(|relation| &relation.stored);
            known.is_none_or(|known| match input.following {
                Following::Offsets | Following::Versions => false,
                Following::Insertions => known.lost_until.max(known.retracted) > at,
                _ => known.lost_until > at,
            })
        });
        if let Some(input) = lost {
            let cause = format!("the changes of '{}' cannot be followed", input.relation.name);
            handle.broken.send_replace(Some(cause));
            self.schedule.set_down(id, true);
        }
    }

    /// Returns the views that need the changes of a relation, each with the timestamp of its checkpoint,
    /// or else of the tick at which its job has read the relation's rows.
    pub(crate) fn readers(&self, id: RelationId) -> Vec<(RelationId, Timestamp)> {
        let views = self.schedule.dependents(id).filter_map(|dependent| self.by_id(dependent));
        let views = views.filter(|view| view.handle.broken.borrow().is_none());
        let position = |view: &Relation| {
            let checkpoint = view.stored.checkpoint.as_ref().map(|checkpoint| checkpoint.at);
            Some((view.id, checkpoint.or_else(|| self.schedule.uncommitted(view.id).next())?))
        };
        views.filter_map(position).collect()
    }

    /// Returns whether a view, a job, a subscriber, a cache or its history follows a relation.
    pub(crate) fn is_followed(&self, relation: &Relation) -> bool {
        !relation.followers.is_empty()
            || !relation.stored.cursors.is_empty()
            || relation.stored.history.is_some()
            || self.schedule.dependents(relation.id).next().is_some()
    }

    /// Drops the history of a relation that nobody needs. Returns the timestamps at which it is still
    /// read or followed. The changes between two of them may be merged.
    pub(crate) fn trim(&mut self, url: &str) -> BTreeSet<Timestamp> {
        // The views that have yet to leave a replaced relation are those of its successor.
        let relation = self.relations.get(url).filter(|_| self.successor(url).is_none());
        let Some(id) = relation.map(|relation| relation.id) else {
            return BTreeSet::new();
        };
        let mut positions: BTreeSet<_> = self.readers(id).into_iter().map(|(_, at)| at).collect();
        let held = self.schedule.trim(id);
        if let Some(relation) = self.relations.get_mut(url) {
            self.garbage.extend(relation.trim(&held, &positions, self.schedule.now()));
            positions.extend(relation.followed_at().chain(relation.attempts.iter().copied()));
            positions.extend(relation.bases.iter().flat_map(|(from, files)| [*from, files.at]));
        }
        positions
            .extend(self.schedule.dependents(id).flat_map(|view| self.schedule.uncommitted(view)));
        positions.extend(held);
        positions
    }

    /// Trims a relation, and returns the runs of its changes in memory that nobody reads apart.
    pub(crate) fn mergeable_runs(&mut self, url: &str) -> Vec<Run> {
        let mut boundaries = self.trim(url);
        let relation = self.relations.get(url).filter(|it| !it.stored.definition.is_log);
        let relation = relation.filter(|_| self.successor(url).is_none());
        boundaries.extend(relation.into_iter().flat_map(|input| self.kept_cuts(input)));
        let changes: Vec<_> =
            relation.iter().flat_map(|it| it.stored.changes.iter().cloned()).collect();
        let stored_until = relation.and_then(Relation::files).map_or_default(|it| it.at);
        let apart = relation.map_or(Timestamp::MAX, |it| it.kept_apart_after(self.schedule.now()));
        // A former leader may yet store the changes up to any of its timestamps.
        let is_free = |change: &Change| {
            (change.at > self.opened || change.at <= stored_until)
                && change.parts.iter().all(|part| matches!(part, Part::Rows(_)))
        };
        let runs = changes.chunk_by(|one, next| {
            is_free(one)
                && is_free(next)
                && (one.is_stored, one.at > apart) == (next.is_stored, next.at > apart)
                && boundaries.range(one.at..next.at).next().is_none()
                && !relation.is_some_and(|known| known.may_be_flushed_apart(one, next))
        });
        let run =
            |run: &[Arc<Change>]| Run { changes: run.to_vec(), is_kept_apart: run[0].at > apart };
        runs.filter(|run| run.len() > 1).map(run).collect()
    }

    /// Replaces a run of changes by one with these parts, unless a view has stopped within it meanwhile.
    pub(crate) fn replace_run(&mut self, url: &str, run: &Run, parts: Vec<Part>) {
        let Some(id) = self.relations.get(url).map(|relation| relation.id) else { return };
        let Some((first, last)) = run.changes.first().zip(run.changes.last()) else { return };
        let committed = self.readers(id).into_iter().map(|(_, at)| at);
        let running = self.schedule.dependents(id).flat_map(|view| self.schedule.uncommitted(view));
        let is_cut = committed.chain(running).any(|at| (first.at..last.at).contains(&at));
        if let Some(relation) = self.relations.get_mut(url).filter(|_| !is_cut) {
            relation.replace(run, parts);
        }
    }

    /// Returns the ids of relations, and the first timestamp from `floor` on for which all of them have
    /// files. The error is the URL of one that has been removed.
    pub(crate) fn readable<'a>(
        &self,
        urls: &'a [String],
        mut floor: Timestamp,
    ) -> Result<(Vec<RelationId>, Timestamp), &'a str> {
        let mut ids = Vec::with_capacity(urls.len());
        for url in urls {
            let relation = self.relations.get(url).ok_or(url.as_str())?;
            floor = floor.max(relation.readable_from());
            ids.push(relation.id);
        }
        Ok((ids, floor))
    }
}
