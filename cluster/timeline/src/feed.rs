//! The leader's side of a replica: collects the changes of the relations that it follows.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_macros::boxed;
use rainstorm_relation::Files;
use tokio::sync::watch;

use crate::follow::Follower;
use crate::log::superseded;
use crate::state::State;
use crate::state::record::VERSION_4;
use crate::state::replicated::{RelationUpdate, Status, Update};
use crate::timeline::Timeline;

/// Makes the updates for one replica, and keeps the files that the replica may still read.
pub struct Feed {
    timeline: Arc<Timeline>,
    relations: BTreeMap<String, Followed>,
    /// The URLs that the next update removes.
    removed: Vec<String>,
    catalog: Option<Arc<str>>,
    /// By their numbers.
    leases: BTreeMap<u64, Arc<dyn Any + Send + Sync>>,
    next_lease: u64,
    polled: watch::Receiver<()>,
}

/// The part of a relation that the replica has.
struct Followed {
    follower: Follower,
    definition: Weak<Definition>,
    files: Weak<Files>,
    /// `None` before the first update.
    status: Option<Status>,
}

impl Feed {
    /// Creates a feed without relations.
    pub fn new(timeline: &Arc<Timeline>) -> Self {
        Self {
            timeline: Arc::clone(timeline),
            relations: BTreeMap::new(),
            removed: Vec::new(),
            catalog: None,
            leases: BTreeMap::new(),
            next_lease: 0,
            polled: timeline.polled.subscribe(),
        }
    }

    /// Adds a relation to the next update, unless it is an `http` table.
    ///
    /// # Errors
    /// `Storage` if its files cannot be listed.
    #[boxed]
    pub async fn follow(&mut self, relation: &Arc<Definition>) -> Result<()> {
        if !relation.is_log && !self.relations.contains_key(relation.url()) {
            let (_, follower) = self.timeline.follow(relation, false).await?;
            let followed =
                Followed { follower, definition: Weak::new(), files: Weak::new(), status: None };
            self.relations.insert(relation.url().to_owned(), followed);
        }
        Ok(())
    }

    /// Removes a relation with the next update.
    pub fn unfollow(&mut self, url: &str) {
        self.removed.extend(self.relations.remove_entry(url).map(|(url, _)| url));
    }

    /// Returns whether the replica has a relation, or gets it with the next update.
    pub fn follows(&self, url: &str) -> bool {
        self.relations.contains_key(url)
    }

    /// Ends the leases with these numbers.
    pub fn release(&mut self, numbers: &[u64]) {
        for number in numbers {
            self.leases.remove(number);
        }
        if !numbers.is_empty() {
            self.timeline.maintenance.notify_one();
        }
    }

    /// Waits until there may be news. It is cancel safe.
    ///
    /// # Errors
    /// If the master no longer leads.
    #[boxed]
    pub async fn changed(&mut self) -> Result<()> {
        tokio::select! {
            biased;
            () = self.timeline.stopped.cancelled() => Err(superseded()),
            _ = self.polled.changed() => Ok(()),
        }
    }

    /// Returns all news since the last update. The replica must get it, unless it is empty.
    pub fn update(&mut self) -> Update {
        self.polled.mark_unchanged();
        let mut relations: BTreeMap<_, _> = self.removed.drain(..).map(|url| (url, None)).collect();
        let mut shared = self.timeline.shared();
        let confirmed = shared.confirmed.max(shared.state.recorded());
        let state = &mut shared.state;
        let mut lost = Vec::new();
        for (url, followed) in &mut self.relations {
            match followed.update(url, state) {
                Some(news) => relations.extend(news.map(|news| (url.clone(), Some(news)))),
                None => lost.push(url.clone()),
            }
        }
        relations.extend(lost.iter().map(|url| (url.clone(), None)));
        let is_sent = |text| self.catalog.as_ref().is_some_and(|sent| Arc::ptr_eq(sent, text));
        let update = Update {
            version: VERSION_4,
            now: state.schedule.now(),
            opened: state.opened,
            confirmed,
            discarded: state.discarded().to_vec(),
            catalog: state.catalog().filter(|head| !is_sent(&head.text)).cloned(),
            relations,
        };
        // A follower locks the state when it is dropped.
        drop(shared);
        self.relations.retain(|url, _| !lost.contains(url));
        if let Some(head) = &update.catalog {
            self.catalog = Some(Arc::clone(&head.text));
        }
        for lease in update.leases() {
            self.leases.insert(self.next_lease, lease);
            self.next_lease += 1;
        }
        update
    }
}

impl Followed {
    /// Returns the news of its relation, if any. The outer value is `None` if the relation has been removed.
    #[expect(clippy::option_option, reason = "each level has its meaning")]
    fn update(&mut self, url: &str, state: &mut State) -> Option<Option<RelationUpdate>> {
        let status = state.status_of(state.relations.get(url)?);
        let relation = state.relations.get_mut(url)?;
        let position = relation.followers.get_mut(&self.follower.number())?;
        let after = std::mem::replace(&mut position.changed, relation.stored.changed);
        position.is_exact = !relation.subscribers.is_empty();
        let (from, files) = relation.bases.last()?;
        let stored = &relation.stored;
        let is_start = self.status.is_none() || !stored.can_follow(after);
        let is_redefined = is_start || self.definition.as_ptr() != Arc::as_ptr(&stored.definition);
        let has_new_files = is_start || self.files.as_ptr() != Arc::as_ptr(files);
        if !is_redefined && !has_new_files && self.status == Some(status) {
            return Some(None);
        }
        self.definition = Arc::downgrade(&stored.definition);
        self.files = Arc::downgrade(files);
        self.status = Some(status);
        let merged = stored.changes.iter().filter(|change| change.first_at < change.at);
        Some(Some(RelationUpdate {
            is_start,
            definition: is_redefined.then(|| Arc::clone(&stored.definition)),
            base: has_new_files.then(|| (*from, Arc::clone(files))),
            changes: if is_start {
                relation.unstored().cloned().collect()
            } else {
                stored.between(after, Timestamp::MAX).cloned().collect()
            },
            merged: merged.map(|change| (change.first_at, change.at)).collect(),
            status,
        }))
    }
}
