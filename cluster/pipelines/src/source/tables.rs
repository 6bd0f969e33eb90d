//! Decides which generations of a source's tables are subscribed, copied and deleted.
//!
//! ```text
//! missing ─ requested ─┬─ copying ─ consistent ─ served ─ replaced ─ deleted
//!    └─── paused ──────┤     └──────────┴──────────┴─ stopped
//!                      └─ refused
//! ```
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
    /// The generation gets no subscription, for this cause.
    Refused(String),
}

/// The decisions about the tables of one source, during one attempt to follow its log.
#[derive(Debug)]
pub struct Tables<Remote> {
    /// The generations that had a subscription at the last reconciliation.
    stages: BTreeMap<Key, Stage>,
    /// The generations to which the database has refused a subscription, with the cause.
    refused: BTreeMap<Key, String>,
    /// The generations that wait after a transient error, until this time.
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
        !self.paused.is_empty() || !self.replaced.is_empty()
    }

    /// Adds the errors of the database to the progress of the generations that have a subscription.
    pub fn progress(&self, mut all: BTreeMap<Key, Progress>) -> BTreeMap<Key, Progress> {
        for (key, cause) in &self.delayed {
            if !matches!(all.get(key), Some(Progress::Stopped(_))) {
                all.insert(*key, Progress::Waiting(cause.clone()));
            }
        }
        all.extend(
            self.refused.iter().map(|(key, cause)| (*key, Progress::Stopped(cause.clone()))),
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
        match answer {
            Answer::Settled => {}
            Answer::Delayed(cause) => {
                self.paused.insert(key, now + RETRY_PAUSE);
                self.delayed.insert(key, cause);
            }
            Answer::Refused(cause) => drop(self.refused.insert(key, cause)),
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

    /// Returns the newest generations that have yet to get their subscriptions.
    fn missing<'a>(&self, facts: &'a Facts<Remote>) -> impl Iterator<Item = (Key, &'a Remote)> {
        let newest =
            facts.wanted.iter().map(|(table, wanted)| ((*table, wanted.newest), &wanted.remote));
        newest.filter(|(key, _)| {
            !facts.subscribed.contains_key(key) && !self.refused.contains_key(key)
        })
    }

    /// Returns the published tables that no generation needs.
    fn needless(&self, facts: &Facts<Remote>) -> Vec<Remote> {
        let followed = facts.subscribed.values().filter(|(stage, _)| *stage != Stage::Stopped);
        let followed = followed.map(|(_, table)| table);
        let needed: BTreeSet<_> =
            followed.chain(self.missing(facts).map(|(_, table)| table)).collect();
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
        let requests: Vec<_> = (self.missing(facts))
            .filter(|(key, table)| !self.paused.contains_key(key) && !self.leaving.contains(table))
            .map(|(key, table)| (key, table.clone()))
            .collect();
        self.requested.extend(requests.iter().map(|(_, table)| table.clone()));
        self.published.extend(self.requested.iter().cloned());
        (!requests.is_empty()).then_some(Effect::Subscribe(requests))
    }
}
