//! Follows the changes of a relation in the process of its timeline.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_macros::boxed;
use rainstorm_relation::{Change, Snapshot};
use tokio::sync::watch;

use crate::files::dropped;
use crate::log::superseded;
use crate::state::relation::Position;
use crate::timeline::{Shared, Timeline};

/// A subscriber or a cache. The timeline keeps the changes that it has yet to take.
#[derive(Debug)]
pub struct Follower {
    timeline: Arc<Timeline>,
    url: String,
    number: u64,
    changed: watch::Receiver<Timestamp>,
    checkpoint: Option<u64>,
    frontier: Timestamp,
}

impl Timeline {
    /// Returns the newest rows of a relation, and the follower of their changes. If it `is_eager`, a
    /// view ticks as soon as one of its inputs changes.
    ///
    /// # Errors
    /// `Storage` if the relation's files cannot be listed.
    #[boxed]
    pub async fn follow(
        self: &Arc<Self>,
        relation: &Arc<Definition>,
        is_eager: bool,
    ) -> Result<(Snapshot, Follower)> {
        let handle = self.load(relation).await?;
        let followed = self.change(|shared| {
            let snapshot = shared.state.relations.get(&handle.url)?.snapshot(Timestamp::MAX)?;
            let position = Position { changed: snapshot.changed, is_eager, is_exact: false };
            Some((snapshot, Follower::at(self, shared, &handle.url, position)?))
        });
        followed.ok_or_else(|| dropped(&handle.url))
    }
}

impl Follower {
    /// Registers a follower at a position of a relation, which keeps its changes from there on.
    pub(crate) fn at(
        timeline: &Arc<Timeline>,
        shared: &mut Shared,
        url: &str,
        position: Position,
    ) -> Option<Self> {
        shared.last_number += 1;
        let (number, relation) = (shared.last_number, shared.state.relations.get_mut(url)?);
        relation.followers.insert(number, position);
        let checkpoint = relation.stored.checkpoint.as_ref().map(|it| it.number);
        let changed = relation.handle.changed.subscribe();
        let is_current = position.changed >= relation.stored.changed;
        let frontier = shared.state.schedule.frontier(relation.id).filter(|_| is_current);
        // An earlier timestamp would stand for the rows of its predecessor.
        let switched = is_current.then_some(relation.stored.switched());
        shared.state.count_subscribers(url);
        Some(Self {
            timeline: Arc::clone(timeline),
            url: url.to_owned(),
            number,
            changed,
            checkpoint,
            frontier: frontier.max(switched).unwrap_or_default().max(position.changed),
        })
    }

    /// Returns the key of its position in its relation.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Counts it as a subscriber, for which the relation keeps the default history.
    pub fn mark_subscriber(&self) {
        if let Some(relation) = self.timeline.shared().state.relations.get_mut(&self.url) {
            relation.subscribers.insert(self.number);
            relation.unsubscribed_since.set(None);
        }
        self.timeline.maintenance.notify_one();
    }

    /// Makes the timeline keep the changes of each timestamp apart for it.
    pub fn keep_apart(&self) {
        let mut shared = self.timeline.shared();
        let relation = shared.state.relations.get_mut(&self.url);
        if let Some(position) = relation.and_then(|it| it.followers.get_mut(&self.number)) {
            position.is_exact = true;
        }
    }

    /// Takes the changes up to a timestamp that it has not taken yet, oldest first. Returns `None` if
    /// it cannot follow them any more.
    ///
    /// # Errors
    /// `Invalid` if the relation has been dropped.
    pub fn take(&mut self, until: Timestamp) -> Result<Option<Vec<Arc<Change>>>> {
        let state = &mut self.timeline.shared().state;
        let relation = state.relations.get_mut(&self.url).ok_or_else(|| dropped(&self.url))?;
        let stored = &relation.stored;
        let Some(position) = relation.followers.get_mut(&self.number) else { return Ok(None) };
        let changes: Vec<_> = stored.between(position.changed, until).cloned().collect();
        // A follower that resumes may begin among the steps of a merged change.
        let is_among_steps = position.is_exact
            && position.changed >= stored.lost_until
            && changes.first().is_some_and(|first| !first.steps.is_empty());
        if !stored.can_follow(position.changed) && !is_among_steps {
            return Ok(None);
        }
        position.changed = changes.last().map_or(position.changed, |change| change.at);
        let checkpoint = stored.checkpoint.as_ref().filter(|it| it.at <= until);
        self.checkpoint = checkpoint.map(|it| it.number);
        let frontier = state.schedule.frontier(relation.id).unwrap_or_default().min(until);
        self.frontier = self.frontier.max(frontier).max(position.changed);
        Ok(Some(changes))
    }

    /// Returns the timestamp up to which it has taken every change that the relation will ever have.
    pub fn frontier(&self) -> Timestamp {
        self.frontier
    }

    /// Returns the number of a view's checkpoint that has exactly the changes taken so far, if it is
    /// known.
    pub fn checkpoint(&self) -> Option<u64> {
        self.checkpoint
    }

    /// Waits until there is a change to [take](Self::take), or the relation has been dropped. It is
    /// cancel safe.
    ///
    /// # Errors
    /// If the master no longer leads, or the relation has been dropped.
    #[boxed]
    pub async fn changed(&mut self) -> Result<()> {
        let position = |relation: &mut crate::state::relation::Relation| {
            relation.followers.get(&self.number).map(|position| position.changed)
        };
        let taken = self.timeline.with(&self.url, position)?.unwrap_or_default();
        tokio::select! {
            _ = self.changed.wait_for(|changed| *changed > taken) => Ok(()),
            () = self.timeline.stopped.cancelled() => Err(superseded()),
        }
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let mut shared = self.timeline.shared();
        if let Some(relation) = shared.state.relations.get_mut(&self.url) {
            relation.followers.remove(&self.number);
            if relation.subscribers.remove(&self.number) {
                self.timeline.maintenance.notify_one();
            }
        }
        shared.state.count_subscribers(&self.url);
    }
}
