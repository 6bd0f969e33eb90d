//! Keeps the recent changes small: merges them, writes them to files, and drops the needless ones.
//!
//! A fixed number of relations is handled at a time, so the rate of this work does not grow with their number.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::ObjectStoreExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::memory::buffer_bytes;
use rainstorm_relation::{Change, Part, PartWriter};

use crate::compaction::Compactions;
use crate::files::Alone;
use crate::state::State;
use crate::state::record::Entry;
use crate::state::relation::{Handle, Relation, Run};
use crate::timeline::{Followers, Timeline, on_thread};

/// The shortest time between two rounds, and that while something is waiting to become due.
const PAUSE: Duration = Duration::from_millis(100);
const WAIT: Duration = Duration::from_secs(1);
/// Changes in memory are merged once there are this many more of them, or this many bytes. Tables keep
/// more, so that they have a timestamp in common with their views.
const MERGE_VIEW_PARTS: usize = 32;
const MERGE_TABLE_PARTS: usize = 1024;
const MERGE_BYTES: u64 = 4 << 20;
/// Changes are written to the files once this many of them have parts in files, or they have this many bytes.
const FLUSH_FILES: usize = 16;
const FLUSH_BYTES: u64 = 32 << 20;
/// The same once all relations together have this many bytes of changes in memory.
const MEMORY_BYTES: usize = 64 << 20;
/// The changes of a table are also written once it has been quiet or unwritten for this long.
const QUIET: Duration = Duration::from_secs(2);
const AGE: Duration = Duration::from_secs(30);
/// How many bytes of changes are kept for a subscriber or a stopped reader, and for a slow view or job.
const STOPPED_BYTES: u64 = 1 << 30;
const SLOW_BYTES: u64 = 16 << 30;
/// How long an unused table without changes stays in memory.
const UNUSED: Duration = Duration::from_mins(10);

/// What maintenance remembers about a relation.
#[derive(Default)]
struct Notes {
    /// Its last change, and when that was first seen.
    changed: (Timestamp, Duration),
    /// Since when it has had changes that its files lack.
    unstored_since: Option<Duration>,
    /// The timestamp of those files.
    files_at: Option<Timestamp>,
    /// The number of parts in memory and of spans that the last merge has left.
    unmerged: usize,
    /// Since when it has kept files that later ones have replaced.
    replaced_since: Option<Duration>,
    /// Whether a job follows its files.
    is_followed: bool,
    /// The earliest position that is held for a running job.
    running_cursor: Option<Timestamp>,
    /// When it may be tried again after an error.
    retry: Duration,
    /// The sizes of all its changes and of the unstored ones, and what they were computed from.
    sizes: (Sizes, Sizes),
    measured: (Timestamp, usize, Option<Timestamp>),
}

impl Notes {
    /// The changes that arrive during a flush are new, although the relation was never without any.
    fn note_unstored(&mut self, relation: &Relation, has_unstored: bool, now: Duration) {
        let files_at = relation.files().map(|files| files.at);
        let has_same_files = std::mem::replace(&mut self.files_at, files_at) == files_at;
        let since = self.unstored_since.filter(|_| has_same_files);
        self.unstored_since = has_unstored.then(|| since.unwrap_or(now));
    }

    fn sizes_of(&mut self, relation: &Relation) -> (Sizes, Sizes) {
        let (stored, files) = (&relation.stored, relation.files().map(|files| files.at));
        let now = (stored.changed, stored.changes.len(), files);
        if std::mem::replace(&mut self.measured, now) != now {
            self.sizes = (Sizes::of(stored.changes.iter()), Sizes::of(relation.unstored()));
        }
        self.sizes
    }
}

/// The work that a relation needs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Work {
    Absorb,
    Flush,
    Merge,
    Lose(Timestamp),
    StartDefaultHistory,
    EndDefaultHistory,
}

/// The sizes of some changes.
#[derive(Clone, Copy, Default)]
struct Sizes {
    inline_bytes: u64,
    files: usize,
    bytes: u64,
}

impl Sizes {
    fn of<'a>(changes: impl Iterator<Item = &'a Arc<Change>>) -> Self {
        let mut sizes = Self::default();
        for change in changes {
            let inline = change.parts.iter().filter(|part| matches!(part, Part::Rows(_)));
            sizes.bytes += change.parts.iter().map(Part::bytes).sum::<u64>();
            sizes.inline_bytes += inline.clone().map(Part::bytes).sum::<u64>();
            // The subtasks of a view write one file each, which must not hasten its flush.
            sizes.files += usize::from(inline.count() < change.parts.len());
        }
        sizes
    }
}

impl Timeline {
    /// Maintains the relations. It sleeps while none has changed.
    pub(crate) async fn maintain(self: Arc<Self>) {
        let mut notes = BTreeMap::<String, Notes>::new();
        let mut compactions = Compactions::default();
        let clock = Arc::clone(&self.context.clock);
        if let Err(error) = Box::pin(self.remove_orphaned_runs()).await {
            tracing::debug!(%error, "cannot delete the indexes of dropped tables");
        }
        loop {
            let started = self.elapsed();
            let plan = plan(&mut self.shared().state, &mut notes, &self.followers, started);
            let mut running = stream::iter(plan.work)
                .map(|work| Box::pin(Arc::clone(&self).perform_owned(work)))
                .buffer_unordered(self.concurrent_tasks());
            while let Some(((handle, relation, _), done)) = running.next().await {
                let notes = notes.entry(handle.url.clone()).or_default();
                (notes.unmerged, notes.replaced_since) = (self.unmerged(&handle.url), None);
                if let Err(error) = done {
                    let (table, cause) = (&relation.name, error.causes().join(": "));
                    tracing::warn!(table, %error, cause, "cannot maintain a table; retrying");
                    notes.retry = self.elapsed() + AGE;
                }
            }
            self.delete_garbage().await;
            let is_compacting = compactions.start_due(&self);
            let is_waiting =
                plan.is_waiting || is_compacting || !self.shared().state.garbage.is_empty();
            clock.sleep(PAUSE.max((self.elapsed().saturating_sub(started) / 4).min(WAIT))).await;
            let pause = if is_waiting { WAIT } else { UNUSED };
            tokio::select! {
                () = self.maintenance.notified() => {}
                () = self.indexes.wasteful_reads() => {}
                () = clock.sleep(pause), if is_waiting || !notes.is_empty() => {}
            }
        }
    }

    fn unmerged(&self, url: &str) -> usize {
        let state = &self.shared().state;
        state.relations.get(url).map_or(0, |relation| history_length(state, relation))
    }

    async fn perform_owned(self: Arc<Self>, planned: Planned) -> (Planned, Result<()>) {
        let (handle, relation, work) = &planned;
        let done = self.perform(handle, relation, *work).await;
        (planned, done)
    }

    async fn perform(
        self: &Arc<Self>,
        handle: &Arc<Handle>,
        relation: &Arc<Definition>,
        work: Work,
    ) -> Result<()> {
        // A relation that is in use waits for a later round.
        if handle.files.try_lock().is_err() {
            return Ok(());
        }
        match work {
            Work::Absorb if handle.writers.try_write().is_err() => return Ok(()),
            Work::Absorb => self.absorb(&Alone::lock(handle).await).await?,
            Work::Flush => self.flush(relation).await?,
            Work::Merge => self.merge(relation).await?,
            Work::StartDefaultHistory => self.start_default_history(&handle.url).await?,
            Work::EndDefaultHistory => self.end_default_history(relation).await?,
            Work::Lose(until) => {
                let lost = |known: &mut Relation| {
                    known.stored.between(Timestamp::default(), until).cloned().collect::<Vec<_>>()
                };
                let lost = self.with(&handle.url, lost)?;
                self.commit(vec![(handle.url.clone(), Entry::Lose { until })], ()).await?;
                self.shared().state.garbage.extend(lost);
            }
        }
        self.change(|shared| shared.state.trim(&handle.url));
        Ok(())
    }

    /// Starts the default history of a relation, unless it has a history.
    pub(crate) async fn start_default_history(&self, url: &str) -> Result<()> {
        let entry = self.with(url, |relation| {
            relation.unsubscribed_since.set(None);
            relation.default_history_entry()
        })?;
        let Some(entry) = entry else { return Ok(()) };
        self.commit(vec![(url.to_owned(), entry)], ()).await.map(drop)
    }

    /// Ends the default history and frees its changes, unless a subscriber has come meanwhile.
    async fn end_default_history(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<()> {
        if self.with(relation.url(), |known| known.unsubscribed_since.get().is_none())? {
            return Ok(());
        }
        self.commit(vec![(relation.url().to_owned(), Entry::EndDefaultHistory)], ()).await?;
        self.merge(relation).await
    }

    /// Replaces each run of changes in memory that nobody reads apart by one change.
    pub(crate) async fn merge(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<()> {
        let handle = self.load(relation).await?;
        let _files = handle.files.lock().await;
        let runs = self.shared().state.mergeable_runs(&handle.url);
        for run in runs {
            let (context, Run { changes, is_kept_apart }) = (self.context.clone(), run.clone());
            let relation = self.with(&handle.url, |it| Arc::clone(&it.stored.definition))?;
            let is_replica = self.upstream.is_some();
            let parts = on_thread(async move {
                let writer = PartWriter::new(&relation, &context).keeping_all(is_kept_apart);
                let mut writer = writer.staying_inline(is_replica);
                for part in changes.iter().flat_map(|change| &change.parts) {
                    let mut rows = part.read(&relation.schema, &context);
                    while let Some(batch) = rows.try_next().await? {
                        writer.push(batch).await?;
                    }
                }
                writer.finish().await
            });
            let parts = parts.await?;
            self.shared().state.replace_run(&handle.url, &run, parts);
        }
        Ok(())
    }

    /// Deletes the files of the changes that no snapshot has any more.
    async fn delete_garbage(&self) {
        let is_unused = |change: &mut Arc<Change>| Arc::strong_count(change) == 1;
        let unused: Vec<_> = self.shared().state.garbage.extract_if(.., is_unused).collect();
        for part in unused.iter().flat_map(|change| &change.parts) {
            if let Part::File(file) = part
                && let Ok((store, path)) = self.context.storage.resolve(&file.url)
            {
                // The sweep of a later compaction deletes what is left.
                let _ = store.delete(&path).await;
            }
        }
    }
}

/// A relation, and the work that it needs.
type Planned = (Arc<Handle>, Arc<Definition>, Work);

/// The work of one round.
#[derive(Default)]
struct Plan {
    work: Vec<Planned>,
    /// Whether work will become due without another change.
    is_waiting: bool,
}

fn plan(
    state: &mut State,
    notes: &mut BTreeMap<String, Notes>,
    followers: &Followers,
    now: Duration,
) -> Plan {
    let (followed, running) = (followers.files.names(), followers.cursors.names());
    notes.retain(|url, _| state.relations.contains_key(url));
    let (mut plan, mut unused, mut in_memory) = (Plan::default(), Vec::new(), Vec::new());
    for (url, relation) in &state.relations {
        if state.successor(url).is_some() {
            continue;
        }
        let notes = notes.entry(url.clone()).or_default();
        if notes.changed.0 != relation.stored.changed || notes.changed.1.is_zero() {
            notes.changed = (relation.stored.changed, now);
        }
        let Relation { stored, handle, .. } = relation;
        let is_table = stored.view.is_none() && !stored.definition.is_log;
        let is_unused = Arc::strong_count(handle) == 1
            && !state.is_followed(relation)
            && relation.leased().next().is_none()
            && stored.checkpoint.is_none();
        if is_table && is_unused && relation.unstored().next().is_none() {
            unused.extend(
                (now >= notes.changed.1 + UNUSED && relation.second_round.is_none())
                    .then(|| url.clone()),
            );
        }
        let sizes = notes.sizes_of(relation);
        notes.is_followed = followed.contains(url);
        let cursors = stored.cursors.iter().filter(|(name, _)| running.contains(*name));
        let positions = cursors.filter_map(|(_, it)| it.range(stored.lost_until..).next());
        notes.running_cursor = positions.min().copied();
        let has_unstored = relation.unstored().next().is_some() && !stored.definition.is_log;
        notes.note_unstored(relation, has_unstored, now);
        let has_replaced = relation.bases.len() > 1;
        notes.replaced_since = has_replaced.then(|| notes.replaced_since.unwrap_or(now));
        let work = default_history_work(relation, now)
            .or_else(|| work_of(state, relation, sizes, notes, now));
        plan.is_waiting |= relation.unsubscribed_since.get().is_some();
        plan.is_waiting |= work.is_some() || has_unstored && is_table || has_replaced;
        let target = |work| (Arc::clone(handle), Arc::clone(&stored.definition), work);
        match work.filter(|_| now >= notes.retry) {
            Some(work) => plan.work.push(target(work)),
            None if has_unstored => in_memory.push((sizes.1.inline_bytes, target(Work::Flush))),
            None => {}
        }
    }
    if in_memory.iter().map(|(bytes, _)| bytes).sum::<u64>() > buffer_bytes(MEMORY_BYTES) as u64 {
        plan.work.extend(in_memory.into_iter().max_by_key(|(bytes, _)| *bytes).map(|(_, it)| it));
        plan.is_waiting = true;
    }
    for url in unused {
        state.trim(&url);
        state.remove(&url);
    }
    plan
}

fn default_history_work(relation: &Relation, now: Duration) -> Option<Work> {
    if relation.default_history_end(now).is_some_and(|end| now >= end) {
        return Some(Work::EndDefaultHistory);
    }
    // Subscribers may already be connected when a history is reset.
    let is_missing = !relation.subscribers.is_empty() && relation.default_history_entry().is_some();
    is_missing.then_some(Work::StartDefaultHistory)
}

fn work_of(
    state: &State,
    relation: &Relation,
    (all, unstored): (Sizes, Sizes),
    notes: &Notes,
    now: Duration,
) -> Option<Work> {
    let stored = &relation.stored;
    let is_view = stored.view.is_some();
    let parts_max = if is_view { MERGE_VIEW_PARTS } else { MERGE_TABLE_PARTS };
    let length = history_length(state, relation);
    let is_long = length >= notes.unmerged.min(length) + parts_max;
    if stored.definition.is_log {
        return is_long.then_some(Work::Merge);
    }
    if relation.is_suspect {
        return Some(Work::Absorb);
    }
    if let Some(since) = notes.unstored_since {
        // A deletion rewrites whole files of a table without a key.
        let is_cheap =
            !stored.definition.key.is_empty() || relation.unstored().all(|it| !it.is_update);
        let is_quiet = is_cheap && now >= notes.changed.1 + QUIET;
        let is_large = unstored.files >= FLUSH_FILES
            || unstored.bytes >= FLUSH_BYTES
            || is_view && relation.is_slowed_by_default_history()
            || notes.unmerged >= 8 * parts_max && relation.unstored().nth(parts_max).is_some();
        if notes.is_followed || is_large || !is_view && (is_quiet || now >= since + AGE) {
            return Some(Work::Flush);
        }
    }
    let is_heavy = all.inline_bytes >= MERGE_BYTES && length > notes.unmerged;
    // Files of changes are deleted as soon as their readers have passed them.
    let positions = || {
        let views = state.readers(relation.id).into_iter().map(|(_, at)| at);
        let cursors = stored.cursors.values().filter_map(|it| it.range(stored.lost_until..).next());
        views.chain(cursors.copied())
    };
    let has_read_files = all.files > unstored.files
        && stored.changes.front().is_some_and(|first| positions().all(|at| at >= first.at));
    // A compaction deletes replaced files in the end, so no new statement may choose them.
    let has_old_files = notes.replaced_since.is_some_and(|since| now >= since + AGE);
    let merge = (is_long || is_heavy || has_read_files || has_old_files).then_some(Work::Merge);
    lost_until(state, relation, notes, all.bytes - unstored.bytes).map(Work::Lose).or(merge)
}

/// Returns the timestamp up to which changes are dropped, if too many are kept for one reader.
fn lost_until(
    state: &State,
    relation: &Relation,
    notes: &Notes,
    kept_bytes: u64,
) -> Option<Timestamp> {
    let readers = (kept_bytes > STOPPED_BYTES).then(|| state.readers(relation.id))?;
    let views = readers.into_iter().map(|(view, at)| (at, state.schedule.has_job(view)));
    let positions = views.chain(relation.followed_at().map(|at| (at, false)));
    let positions = positions.chain(notes.running_cursor.map(|at| (at, true)));
    let positions: Vec<_> = positions.filter(|(at, _)| *at >= relation.stored.lost_until).collect();
    let first = relation.stored.changes.front()?;
    let waiting: Vec<_> = positions.into_iter().filter(|(at, _)| *at < first.at).collect();
    let is_in_files = first.is_stored || first.at <= relation.files()?.at;
    let is_over = kept_bytes > SLOW_BYTES || waiting.iter().all(|(_, has_job)| !has_job);
    (is_in_files && is_over && !waiting.is_empty()).then_some(first.at)
}

/// Returns the number of a relation's changes or of its spans, whichever is greater.
fn history_length(state: &State, relation: &Relation) -> usize {
    relation.stored.changes.len().max(state.schedule.span_count(relation.id))
}

#[cfg(test)]
mod tests {
    use rainstorm_relation::{ChangeFile, Files};

    use super::*;
    use crate::simulation::model::definition;
    use crate::state::record::{History, Record, VERSION_4};
    use crate::state::relation::Position;
    use crate::state::summary::Summary;

    fn apply(state: &mut State, url: &str, entry: Entry) {
        let (at, entries) = (state.schedule.begin_record(0), vec![(url.to_owned(), entry)]);
        state.apply(Record { version: VERSION_4, term: 1, at, entries, ..Record::default() });
    }

    /// Returns a state with a table whose files have got one change of this size.
    fn flushed(table: &Arc<Definition>, bytes: u64) -> State {
        let mut state = State::new(Summary::default());
        state.register(table).rebase(Arc::default());
        let file = ChangeFile { url: String::new(), rows: 1, bytes, has_retractions: false };
        let parts = vec![Part::File(file)];
        apply(&mut state, table.url(), Entry::Write { parts, is_update: false, notes: Vec::new() });
        let files = Files::empty_at(state.schedule.now());
        state.register(table).rebase(Arc::new(files));
        state
    }

    fn work(state: &mut State, notes: &mut BTreeMap<String, Notes>, seconds: u64) -> Option<Work> {
        let plan = plan(state, notes, &Followers::default(), Duration::from_secs(seconds));
        plan.work.first().map(|(_, _, work)| *work)
    }

    #[test]
    fn a_subscriber_that_takes_nothing_loses_its_changes() {
        let table = definition("t");
        let mut state = flushed(&table, STOPPED_BYTES + 1);
        let position = Position { changed: Timestamp::default(), is_eager: true, is_exact: false };
        state.register(&table).followers.insert(1, position);
        let until = state.schedule.now();
        assert!(work(&mut state, &mut BTreeMap::new(), 1) == Some(Work::Lose(until)));

        apply(&mut state, table.url(), Entry::Lose { until });
        let relation = state.register(&table);
        assert!(!relation.stored.can_follow(position.changed));
        assert_eq!((relation.followed_at().count(), relation.readable_from()), (0, until));
    }

    /// Returns a state with a table that has a subscriber and the default history.
    fn subscribed(table: &Arc<Definition>) -> State {
        let mut state = State::new(Summary::default());
        let (url, define) = state.register(table).definition_entry();
        apply(&mut state, &url, define);
        state.register(table).subscribers.insert(1);
        assert!(work(&mut state, &mut BTreeMap::new(), 1) == Some(Work::StartDefaultHistory));
        let start = state.register(table).default_history_entry().unwrap();
        apply(&mut state, &url, start);
        state
    }

    #[test]
    fn the_default_history_ends_a_minute_after_the_last_subscriber_or_leader() {
        let table = definition("t");
        let mut state = subscribed(&table);
        let next_leader = State::new(state.summary());
        assert!(work(&mut state, &mut BTreeMap::new(), 2).is_none());
        state.register(&table).subscribers.clear();
        for mut state in [state, next_leader] {
            let due = [100, 159, 160].map(|now| work(&mut state, &mut BTreeMap::new(), now));
            assert!(due == [None, None, Some(Work::EndDefaultHistory)]);
            apply(&mut state, table.url(), Entry::EndDefaultHistory);
            assert!(!state.is_followed(&state.relations[table.url()]));
            let plan = plan(&mut state, &mut BTreeMap::new(), &Followers::default(), UNUSED);
            assert!(!plan.is_waiting);
        }
    }

    #[test]
    fn late_entries_of_the_default_history_leave_an_explicit_history_alone() {
        let table = definition("t");
        let mut state = subscribed(&table);
        apply(&mut state, table.url(), Entry::History { length_ms: 5 });
        apply(&mut state, table.url(), Entry::StartDefaultHistory { since: Timestamp(0) });
        apply(&mut state, table.url(), Entry::EndDefaultHistory);
        assert_eq!(state.register(&table).stored.explicit_history().unwrap().length_ms, 5);
    }

    #[test]
    fn the_default_history_keeps_fewer_bytes_than_an_explicit_history() {
        let table = definition("t");
        for (is_default, bytes, kept) in [(true, 1, 1), (true, 65 << 20, 0), (false, 65 << 20, 1)] {
            let mut state = flushed(&table, bytes);
            let history = History { length_ms: 60_000, since: Timestamp(0), is_default };
            state.register(&table).stored.history = Some(history);
            state.trim(table.url());
            assert_eq!(state.register(&table).stored.changes.len(), kept);
        }
    }

    #[test]
    fn a_cursor_keeps_more_changes_while_its_job_runs() {
        let (table, followers) = (definition("t"), Followers::default());
        let mut state = flushed(&table, STOPPED_BYTES + 1);
        let until = state.schedule.now();
        let positions = vec![Timestamp::default()];
        apply(&mut state, table.url(), Entry::Hold { cursor: "job".to_owned(), positions });
        let running = followers.cursors.add("job");
        let mut planned = || plan(&mut state, &mut BTreeMap::new(), &followers, WAIT).work;
        assert!(planned().is_empty());
        drop(running);
        assert!(planned()[0].2 == Work::Lose(until));
    }

    #[test]
    fn a_table_that_is_written_during_its_flush_waits_for_the_next() {
        let table = definition("t");
        let mut state = State::new(Summary::default());
        state.register(&table).rebase(Arc::default());
        let mut notes = BTreeMap::new();
        let mut flushes = Vec::new();
        let mut flushed_at = None;
        for second in 0..70 {
            let file = ChangeFile { url: String::new(), rows: 1, bytes: 1, has_retractions: false };
            let parts = Vec::from_iter((second % 10 == 0).then_some(Part::File(file)));
            apply(
                &mut state,
                table.url(),
                Entry::Write { parts, is_update: false, notes: Vec::new() },
            );
            if let Some(at) = flushed_at.take() {
                state.register(&table).rebase(Arc::new(Files::empty_at(at)));
            }
            if work(&mut state, &mut notes, second) == Some(Work::Flush) {
                flushes.push(second);
                flushed_at = Some(state.register(&table).stored.changed);
            }
        }
        assert_eq!(flushes, [30, 61]);
    }

    #[test]
    fn replaced_files_are_forgotten_before_a_compaction_deletes_them() {
        let (table, mut notes) = (definition("t"), BTreeMap::new());
        let mut state = flushed(&table, 1);
        state.register(&table).stored.changes.clear();
        assert!(work(&mut state, &mut notes, 1).is_none());
        assert!(work(&mut state, &mut notes, 60) == Some(Work::Merge));
    }
}
