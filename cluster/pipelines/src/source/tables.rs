//! Decides which generations of a source's tables are subscribed, copied and deleted.
//!
//! ```text
//! missing ─ requested ─┬─ copying ─ consistent ─ served ─ replaced ─ deleted
//!    └─── paused ──────┤     └──────────┴──────────┴─ stopped
//!    └─── refused ─────┘
//! ```
//!
//! A table whose newest generation has stopped gets another one.
//!
//! The driver discards the machine after an error, so an effect needs no answer unless it says so.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rainstorm_base::time::Instant;

use super::generation::{Key, Progress, Stage, Wanted};

/// How long the files of a replaced generation stay for running queries.
pub(super) const GRACE_PERIOD: Duration = Duration::from_mins(10);
/// The pause before a subscription or a range is requested again after a transient error.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How many new generations in a row are begun without a pause, although the last one has stopped.
pub(super) const COPIES_AT_ONCE: u32 = 3;
/// The longest pauses before a refused subscription is requested again, and before another generation.
pub(super) const REFUSAL_PAUSE_MAX: Duration = Duration::from_secs(8);
const COPY_PAUSE_MAX: Duration = Duration::from_mins(10);
/// How many tables are copied at a time.
const COPIES_MAX: usize = 4;

/// What the catalog and the timeline have of a source.
#[derive(Debug)]
pub struct Facts<Remote> {
    /// Whether the catalog has the source itself.
    pub is_defined: bool,
    /// The tables of the catalog, by number.
    pub wanted: BTreeMap<u64, Wanted<Remote>>,
    /// The wanted generations that have a subscription, with the table of the database.
    pub subscribed: BTreeMap<Key, (Stage, Remote)>,
    /// The generations of the timeline.
    pub stored: Vec<StoredGeneration>,
}

/// A generation that the timeline has.
#[derive(Debug, Clone, Copy)]
pub struct StoredGeneration {
    /// Its table and its number.
    pub key: Key,
    /// Whether another generation has taken its readers over.
    pub is_replaced: bool,
    /// Whether it is replaced, and a view or a subscriber still reads it.
    pub is_still_read: bool,
}

/// What a driver does for the tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect<Remote> {
    /// Begin to end these subscriptions. The answer is [`Tables::unsubscribed`].
    Unsubscribe(Vec<Remote>),
    /// Ask the catalog for the generation after this one, which has stopped.
    CopyAgain(Key),
    /// Remove a generation from the timeline, and delete its files.
    Delete(Key),
    /// Begin to subscribe to these tables. The answers are [`Tables::subscriptions_answered`], and
    /// [`Tables::answered`] for each table before the next [`Tables::reconcile`].
    Subscribe(Vec<(Key, Remote)>),
}

/// How the database has answered a request for a subscription or for a range of rows.
#[derive(Debug, Clone)]
pub enum Answer {
    /// The generation has taken the outcome, which may have stopped it.
    Settled,
    /// A retry may cure this error.
    Delayed(String),
    /// The generation gets no subscription until something is changed in the database.
    Refused(String),
}

/// The decisions about the tables of one source, during one attempt to follow its log.
#[derive(Debug)]
pub struct Tables<Remote> {
    /// The generations that had a subscription at the last reconciliation.
    stages: BTreeMap<Key, Stage>,
    /// The generations to which the database has refused a subscription, with the cause and the next pause.
    refused: BTreeMap<Key, (String, Duration)>,
    /// For each table, how many generations have stopped since one was consistent.
    failures: BTreeMap<u64, u32>,
    /// The stopped generations that are the newest of their tables, with the time of the next one.
    stopped: BTreeMap<Key, Instant>,
    /// The generations that wait after an error, until this time.
    paused: BTreeMap<Key, Instant>,
    /// The last transient error of each generation that has not succeeded since.
    delayed: BTreeMap<Key, String>,
    /// The tables of the database that may have a subscription there.
    published: BTreeSet<Remote>,
    /// The tables of the [`Effect::Subscribe`] that is under way.
    requested: BTreeSet<Remote>,
    /// The tables of the [`Effect::Unsubscribe`] that is under way. It does not wait for the requested
    /// tables, because a published table may block the database's writers.
    leaving: BTreeSet<Remote>,
    /// Since when each replaced generation has been kept for its readers.
    replaced: BTreeMap<Key, Instant>,
}

/// Returns the pause before a new generation, after this many have stopped in a row.
fn copy_pause(failures: u32) -> Duration {
    let Some(doublings) = failures.checked_sub(COPIES_AT_ONCE + 1) else { return Duration::ZERO };
    COPY_PAUSE_MAX.min(RETRY_PAUSE * (2 << doublings.min(10)))
}

impl<Remote> Facts<Remote> {
    fn is_wanted(&self, (table, generation): Key) -> bool {
        self.wanted.get(&table).is_some_and(|wanted| wanted.needs(generation))
    }
}

impl<Remote: Ord + Clone> Tables<Remote> {
    /// Creates the machine, given the tables of all stored generations. An earlier leader may have ended
    /// before it unsubscribed a removed table.
    pub fn new(published: BTreeSet<Remote>) -> Self {
        Self {
            stages: BTreeMap::new(),
            refused: BTreeMap::new(),
            failures: BTreeMap::new(),
            stopped: BTreeMap::new(),
            paused: BTreeMap::new(),
            delayed: BTreeMap::new(),
            published,
            requested: BTreeSet::new(),
            leaving: BTreeSet::new(),
            replaced: BTreeMap::new(),
        }
    }

    /// Returns whether something becomes due as time passes.
    pub fn is_waiting(&self) -> bool {
        !self.paused.is_empty() || !self.replaced.is_empty() || !self.stopped.is_empty()
    }

    /// Adds the errors of the database to the progress of the generations that have a subscription.
    pub fn progress(&self, mut all: BTreeMap<Key, Progress>) -> BTreeMap<Key, Progress> {
        for (key, cause) in &self.delayed {
            if !matches!(all.get(key), Some(Progress::Stopped(_))) {
                all.insert(*key, Progress::Waiting(cause.clone()));
            }
        }
        all.extend(
            self.refused.iter().map(|(key, (cause, _))| (*key, Progress::Stopped(cause.clone()))),
        );
        all
    }

    /// Returns whether a generation may request its next range, while this many `copies` are under way.
    pub fn may_copy(&self, key: Key, is_under_way: bool, copies: usize) -> bool {
        (is_under_way || copies < COPIES_MAX) && !self.paused.contains_key(&key)
    }

    /// Takes the answer to a request of a generation.
    pub fn answered(&mut self, key: Key, answer: Answer, now: Instant) {
        self.delayed.remove(&key);
        let pause = self.refused.remove(&key).map_or(RETRY_PAUSE, |(_, pause)| pause);
        match answer {
            Answer::Settled => {}
            Answer::Delayed(cause) => {
                self.paused.insert(key, now + RETRY_PAUSE);
                self.delayed.insert(key, cause);
            }
            Answer::Refused(cause) => {
                self.paused.insert(key, now + pause);
                self.refused.insert(key, (cause, REFUSAL_PAUSE_MAX.min(pause * 2)));
            }
        }
    }

    /// Notes the end of an [`Effect::Subscribe`].
    pub fn subscriptions_answered(&mut self) {
        self.requested.clear();
    }

    /// Notes the end of an [`Effect::Unsubscribe`], which has ended these subscriptions.
    pub fn unsubscribed(&mut self, ended: &[Remote]) {
        self.published.retain(|table| !ended.contains(table));
        self.leaving.clear();
    }

    /// Returns the effects that bring the database and the timeline into line with the catalog.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn reconcile(&mut self, facts: &Facts<Remote>, now: Instant) -> Vec<Effect<Remote>> {
        self.note_stages(facts);
        self.refused.retain(|key, _| facts.is_wanted(*key));
        self.delayed.retain(|key, _| facts.is_wanted(*key));
        self.paused.retain(|_, until| *until > now);
        let copies = self.copy_again(facts, now);
        // A table stays published for the generation that is about to follow.
        if !copies.is_empty() {
            return copies;
        }
        let needless = self.needless(facts);
        // The stored generations tell the next leader what is left to unsubscribe.
        let may_delete = needless.is_empty() && facts.is_defined;
        let mut effects = Vec::from_iter(self.unsubscribe(needless));
        if may_delete {
            effects.extend(self.delete_unwanted(facts, now));
        }
        effects.extend(self.subscribe(facts));
        assert!(self.requested.is_disjoint(&self.leaving), "a table is both requested and leaving");
        assert!(self.requested.is_subset(&self.published), "a subscription would be forgotten");
        effects
    }

    fn note_stages(&mut self, facts: &Facts<Remote>) {
        let stages = facts.subscribed.iter().map(|(key, (stage, _))| (*key, *stage));
        for (key, earlier) in std::mem::replace(&mut self.stages, stages.collect()) {
            let stage = self.stages.get(&key).copied().unwrap_or(earlier);
            assert!(earlier.may_become(stage), "a generation moves from {earlier:?} to {stage:?}");
        }
    }

    /// Asks for the successors of the stopped generations whose pauses are over.
    fn copy_again(&mut self, facts: &Facts<Remote>, now: Instant) -> Vec<Effect<Remote>> {
        self.failures.retain(|table, _| facts.wanted.contains_key(table));
        let earlier = std::mem::take(&mut self.stopped);
        for (table, wanted) in &facts.wanted {
            let key = (*table, wanted.newest);
            match facts.subscribed.get(&key) {
                Some((Stage::Consistent, _)) => drop(self.failures.remove(table)),
                Some((Stage::Stopped, _)) => {
                    let due = earlier.get(&key).copied().unwrap_or_else(|| {
                        let failures = self.failures.entry(*table).or_default();
                        *failures += 1;
                        now + copy_pause(*failures)
                    });
                    self.stopped.insert(key, due);
                }
                Some((Stage::Copying, _)) | None => {}
            }
        }
        let due = self.stopped.iter().filter(|(_, due)| **due <= now);
        due.map(|(key, _)| Effect::CopyAgain(*key)).collect()
    }

    /// Returns the newest generations that have yet to get their subscriptions.
    fn missing(facts: &Facts<Remote>) -> impl Iterator<Item = (Key, &Remote)> {
        let newest =
            facts.wanted.iter().map(|(table, wanted)| ((*table, wanted.newest), &wanted.remote));
        newest.filter(|(key, _)| !facts.subscribed.contains_key(key))
    }

    /// Returns the published tables that no generation needs.
    fn needless(&self, facts: &Facts<Remote>) -> Vec<Remote> {
        let followed = facts.subscribed.values().filter(|(stage, _)| *stage != Stage::Stopped);
        let followed = followed.map(|(_, table)| table);
        let missing = Self::missing(facts).filter(|(key, _)| !self.refused.contains_key(key));
        let needed: BTreeSet<_> = followed.chain(missing.map(|(_, table)| table)).collect();
        self.published.iter().filter(|table| !needed.contains(table)).cloned().collect()
    }

    fn unsubscribe(&mut self, mut needless: Vec<Remote>) -> Option<Effect<Remote>> {
        needless.retain(|table| !self.requested.contains(table));
        if needless.is_empty() || !self.leaving.is_empty() {
            return None;
        }
        self.leaving.extend(needless.iter().cloned());
        Some(Effect::Unsubscribe(needless))
    }

    /// Deletes the generations that the catalog no longer names, once nobody reads them.
    fn delete_unwanted(&mut self, facts: &Facts<Remote>, now: Instant) -> Vec<Effect<Remote>> {
        let mut effects = Vec::new();
        for &StoredGeneration { key, is_replaced, is_still_read } in &facts.stored {
            let is_read = is_replaced
                && (now < *self.replaced.entry(key).or_insert(now) + GRACE_PERIOD || is_still_read);
            if !facts.is_wanted(key) && !is_read {
                self.replaced.remove(&key);
                effects.push(Effect::Delete(key));
            }
        }
        effects
    }

    fn subscribe(&mut self, facts: &Facts<Remote>) -> Option<Effect<Remote>> {
        if !self.requested.is_empty() {
            return None;
        }
        let requests: Vec<_> = Self::missing(facts)
            .filter(|(key, table)| !self.paused.contains_key(key) && !self.leaving.contains(table))
            .map(|(key, table)| (key, table.clone()))
            .collect();
        self.requested.extend(requests.iter().map(|(_, table)| table.clone()));
        self.published.extend(self.requested.iter().cloned());
        (!requests.is_empty()).then_some(Effect::Subscribe(requests))
    }
}
