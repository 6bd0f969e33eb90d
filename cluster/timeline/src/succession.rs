//! Replaces one relation by another, so that its views and subscribers continue with the difference.
//!
//! The replacement copies no rows. The predecessor is kept as it is until each of its readers has
//! compared it with the successor, and for as long as the history of the successor reaches the switch.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Following, Timestamp};
use rainstorm_core::connector::view_errors::{self, ErrorCounts};
use rainstorm_macros::boxed;
use rainstorm_relation::Snapshot;

use crate::follow::Follower;
use crate::state::State;
use crate::state::record::{Checkpoint, Entry, Predecessor};
use crate::state::relation::{Position, Relation};
use crate::timeline::Timeline;

/// How often a subscriber looks whether a successor that is behind has ended or failed.
const SWITCH_INTERVAL: Duration = Duration::from_secs(1);

/// A view at one of its checkpoints. Another view can start from there while this value exists.
#[derive(Debug)]
pub struct HeldView {
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// The view's rows at the checkpoint.
    pub rows: Snapshot,
    /// The numbers of its errors at the checkpoint.
    #[doc(hidden)]
    pub errors: ErrorCounts,
    /// They keep the later changes of its inputs.
    _inputs: Vec<Follower>,
}

impl Timeline {
    /// Holds a view at its last checkpoint. Returns `None` if it has none that could be continued.
    ///
    /// # Errors
    /// `Storage` if its files cannot be listed.
    #[boxed]
    pub async fn hold_view(self: &Arc<Self>, view: &Arc<Definition>) -> Result<Option<HeldView>> {
        let handle = self.load(view).await?;
        let held = self.change(|shared| {
            let state = &shared.state;
            let relation = state.relations.get(&handle.url)?;
            let checkpoint = relation.stored.checkpoint.clone()?;
            let (rows, at) = (relation.snapshot(Timestamp::MAX)?, checkpoint.at);
            // An `http` table keeps its rows for every view that has no checkpoint.
            let inputs = relation.stored.view.iter().flat_map(|view| &view.inputs);
            let inputs = inputs.filter(|it| it.following != Following::Offsets);
            let mut urls = Vec::new();
            for url in inputs.map(|input| input.relation.url()) {
                let Some(read) = state.read_at(url, at) else { continue };
                // The new view names the present relation, so that must lead to the same rows.
                let present = &state.current(url)?.handle.url;
                urls.push(
                    state.read_at(present, at).filter(|it| it.id == read.id)?.handle.url.clone(),
                );
            }
            let errors = state.error_counts(&handle.url);
            let position = Position { changed: at, is_eager: true, is_exact: false };
            let inputs = urls.iter().filter_map(|url| Follower::at(self, shared, url, position));
            Some(HeldView { checkpoint, rows, errors, _inputs: inputs.collect() })
        });
        Ok(held.filter(|_| handle.broken.borrow().is_none()))
    }

    /// Replaces a view or a table of a shared source, unless that has been done. Returns at once if the
    /// timeline lacks either relation.
    ///
    /// # Errors
    /// If the record cannot be stored.
    #[boxed]
    pub async fn succeed(&self, predecessor: &str, successor: &str) -> Result<()> {
        let entries = self.succession(predecessor, successor);
        if entries.is_empty() { Ok(()) } else { self.commit(entries, ()).await.map(drop) }
    }

    /// Returns the entries of [`succeed`](Self::succeed).
    pub(crate) fn succession(&self, predecessor: &str, successor: &str) -> Vec<(String, Entry)> {
        let state = &self.shared().state;
        // The errors of a view are replaced together with the view.
        let [predecessor, successor] = &[predecessor, successor]
            .map(|url| view_errors::view_url(url).unwrap_or_else(|| url.to_owned()));
        let owned = |url| state.relations.get(url).filter(|it| it.stored.has_owner());
        let Some((old, new)) = owned(predecessor).zip(owned(successor)) else {
            return Vec::new();
        };
        if !new.stored.predecessors.is_empty() || state.successor(predecessor).is_some() {
            return Vec::new();
        }
        let mut entries = Vec::new();
        if let Some((old, new)) = state.errors_of(predecessor).zip(view_errors::url_for(successor))
        {
            entries.extend(
                [predecessor, successor]
                    .into_iter()
                    .flat_map(|view| state.entries_to_define_errors(view)),
            );
            entries.extend(replacement(state, old, &new));
        }
        entries.extend(replacement(state, old, successor));
        entries
    }

    /// Returns the relation that the views of a URL follow: its last successor, or else its own.
    pub fn current(&self, url: &str) -> Option<Arc<Definition>> {
        Some(Arc::clone(&self.shared().state.current(url)?.stored.definition))
    }

    /// Returns whether another relation has replaced the one with this URL.
    pub fn is_replaced(&self, url: &str) -> bool {
        self.shared().state.successor(url).is_some()
    }

    /// Returns the relation whose rows a view that names a URL has at a timestamp.
    pub(crate) fn read_at(&self, url: &str, at: Timestamp) -> Option<Arc<Definition>> {
        Some(Arc::clone(&self.shared().state.read_at(url, at)?.stored.definition))
    }

    /// Returns whether a relation has been replaced, and a view, a job, a subscriber, a snapshot or a history
    /// still needs it.
    pub fn is_still_read(&self, url: &str) -> bool {
        if view_errors::url_for(url).is_some_and(|errors| self.is_still_read(&errors)) {
            return true;
        }
        let state = &self.shared().state;
        let both = state.relations.get(url).zip(state.successor(url).and(state.current(url)));
        let Some((old, new)) = both else { return false };
        let reads_old = |at| new.stored.predecessor_at(at).is_some_and(|it| it.url == url);
        old.followers.values().any(|follower| follower.is_eager)
            || old.leased().next().is_some()
            || self.followers.lease_all_files_of(url)
            || !old.stored.cursors.is_empty()
            || state.readers(new.id).into_iter().any(|(_, at)| reads_old(at))
            || self.versions(state, new).iter().any(|version| version.relation.id == old.id)
    }

    /// Waits until a view that was behind when it replaced another has caught up, or is down. Its later
    /// changes are then after its switch.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    #[boxed]
    pub async fn await_switch(self: &Arc<Self>, view: &Arc<Definition>) -> Result<()> {
        while self.shared().state.is_switching(view.url()) {
            let since = self.with(view.url(), |known| known.stored.since())?;
            let moment = self.read(std::slice::from_ref(view), since, SWITCH_INTERVAL).await?;
            if moment.behind.iter().any(|behind| behind.is_blocked) {
                self.with(view.url(), |known| known.may_switch_later = false)?;
            }
        }
        Ok(())
    }

    /// Returns an input from which a view accepts only insertions, and which has been replaced since its
    /// checkpoint.
    pub fn replaced_append_only_input(&self, url: &str) -> Option<String> {
        let state = &self.shared().state;
        let stored = &state.relations.get(url)?.stored;
        let (inputs, at) = (&stored.view.as_ref()?.inputs, stored.checkpoint.as_ref()?.at);
        let mut inputs = inputs.iter().filter(|input| input.following == Following::Insertions);
        inputs.find_map(|input| {
            let url = input.relation.url();
            let current = state.current(url)?;
            let is_replaced = state.read_at(url, at).is_none_or(|read| read.id != current.id);
            is_replaced.then(|| current.stored.definition.name.clone())
        })
    }
}

/// Returns the predecessors of a relation that still exist, or by whose URLs its views read it.
fn needed_predecessors(state: &State, relation: &Relation) -> Vec<Predecessor> {
    let views = state.schedule.dependents(relation.id).filter_map(|id| state.by_id(id));
    let inputs: Vec<_> = views.flat_map(|it| &it.stored.view).flat_map(|it| &it.inputs).collect();
    let is_needed = |predecessor: &&Predecessor| {
        state.relations.contains_key(&predecessor.url)
            || inputs.iter().any(|input| input.relation.url() == predecessor.url)
    };
    relation.stored.predecessors.iter().filter(is_needed).cloned().collect()
}

/// Returns the entries that end a relation and name its successor.
fn replacement(state: &State, old: &Relation, successor: &str) -> Vec<(String, Entry)> {
    let predecessor = old.handle.url.clone();
    let mut entries = vec![(predecessor.clone(), Entry::End)];
    let identity = Some(old.stored.identity());
    let succeed =
        Entry::Succeed { predecessor, earlier: needed_predecessors(state, old), identity };
    // The default history is bounded in size, so it does not keep the rows of a predecessor.
    let history = old
        .stored
        .explicit_history()
        .map(|history| Entry::History { length_ms: history.length_ms });
    entries.extend([succeed].into_iter().chain(history).map(|entry| (successor.to_owned(), entry)));
    entries
}
