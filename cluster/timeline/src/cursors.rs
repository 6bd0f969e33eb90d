//! The cursors of the jobs that follow relations.
//!
//! Any position that a job is given may enter one of its checkpoints. So it is *held*, in a record, before
//! the job learns of it: no merge crosses it, and the changes after it are kept. It is released once the
//! job can no longer continue from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::timeline::{Cursor, Definition, Timestamp};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{Part, Reply, Snapshot};

use crate::follow::Follower;
use crate::log::superseded;
use crate::state::State;
use crate::state::record::{Entries, Entry};
use crate::state::relation::{Position, Relation};
use crate::timeline::Timeline;

/// How long a request waits for a change.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How many positions a job without checkpoints needs: the one before its last reply, and the two of that.
const RECENT_POSITIONS: usize = 3;

/// The positions that are held under one name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HeldCursor {
    /// Whether its job runs under this leader.
    pub is_running: bool,
    /// By the URLs of their relations.
    positions: BTreeMap<String, BTreeSet<Timestamp>>,
}

/// The positions from which a job may continue.
#[derive(Debug, Clone)]
pub enum Needed {
    /// It takes no checkpoints, and so continues only from its last reply.
    Recent,
    /// Those of its checkpoints, and all that it has been given since the latest.
    Checkpoints {
        /// The cursors in its latest checkpoint.
        latest: Vec<Cursor>,
        /// Those in its other checkpoints and its savepoints.
        earlier: Vec<Cursor>,
    },
}

impl Timeline {
    /// Opens a cursor, so that the relation can be found by its URL until the job has read its rows.
    ///
    /// # Errors
    /// `Storage` if the relation cannot be loaded, or the cursor cannot be stored.
    #[boxed]
    pub async fn open_cursor(
        self: &Arc<Self>,
        name: &str,
        relation: &Arc<Definition>,
    ) -> Result<Cursor> {
        let handle = self.load(relation).await?;
        self.hold(name, &handle.url, Vec::new(), Vec::new()).await?;
        Ok(Cursor { name: name.to_owned(), url: handle.url.clone(), changed: None })
    }

    /// Returns what a job lacks after its cursor, and holds its next position under `name`.
    pub(crate) async fn advance(self: &Arc<Self>, after: &Cursor, name: &str) -> Result<Reply> {
        self.await_change(after).await?;
        let current = self.current(&after.url).ok_or_else(|| {
            Error::Invalid(format!(
                "the table or view that the job follows has been dropped: {}",
                after.url
            ))
        })?;
        self.load(&current).await?;
        if after.changed.is_some() && current.url() != after.url {
            let own = self.with(&after.url, |it| Arc::clone(&it.stored.definition));
            self.load(&own.map_err(|_| fallen_off(&current))?).await?;
            self.await_switch(&current).await?;
        }
        let next = self.change(|shared| {
            let (reply, url, positions) = next_reply(&shared.state, after)?;
            // They keep the changes until the record holds the positions.
            let pins = positions.iter().filter_map(|changed| {
                let position = Position { changed: *changed, is_eager: false, is_exact: false };
                Follower::at(self, shared, &url, position)
            });
            let pins = pins.collect();
            Some((reply, url, positions, pins))
        });
        let (mut reply, url, positions, pins) = next.ok_or_else(|| fallen_off(&current))?;
        self.hold(name, &url, positions, pins).await?;
        if let Reply::Changes { parts, .. } = &mut reply {
            *parts = Part::coalesce(std::mem::take(parts));
        }
        Ok(reply)
    }

    /// Waits some time for a change or a replacement after a cursor.
    async fn await_change(&self, after: &Cursor) -> Result<()> {
        let changed = self.with(&after.url, |relation| relation.handle.changed.subscribe());
        let Some((mut changed, position)) = changed.ok().zip(after.changed) else { return Ok(()) };
        let last = *changed.borrow_and_update();
        if last <= position && !self.is_replaced(&after.url) {
            tokio::select! {
                _ = changed.changed() => {}
                () = self.context.clock.sleep(WAIT_TIMEOUT) => {}
                () = self.stopped.cancelled() => {}
            }
        }
        if self.stopped.is_cancelled() { Err(superseded()) } else { Ok(()) }
    }

    async fn hold(
        &self,
        name: &str,
        url: &str,
        positions: Vec<Timestamp>,
        pins: Vec<Follower>,
    ) -> Result<()> {
        let (is_held, mut entries) = self.with(url, |relation| {
            let held = relation.stored.cursors.get(name);
            let has_all = |held: &BTreeSet<_>| positions.iter().all(|at| held.contains(at));
            (held.is_some_and(has_all), relation.definition_entries())
        })?;
        if is_held {
            return Ok(());
        }
        entries.push((url.to_owned(), Entry::Hold { cursor: name.to_owned(), positions }));
        self.commit(entries, pins).await.map(drop)
    }

    /// Returns the cursors by their names.
    pub fn cursors(&self) -> BTreeMap<String, HeldCursor> {
        let mut cursors = BTreeMap::<String, HeldCursor>::new();
        for (url, relation) in &self.shared().state.relations {
            for (name, positions) in &relation.stored.cursors {
                let held = cursors.entry(name.clone()).or_default();
                held.positions.insert(url.clone(), positions.clone());
            }
        }
        for name in self.followers.cursors.names() {
            cursors.entry(name).and_modify(|held| held.is_running = true);
        }
        cursors
    }

    /// Returns whether a relation has a history, a recent subscriber, or the cursor of a job that may be stopped.
    #[doc(hidden)]
    pub fn is_followed(&self, url: &str) -> bool {
        self.with(url, |relation| relation.stored.history.is_some()).unwrap_or(false)
            || self.cursors().values().any(|cursor| cursor.positions.contains_key(url))
    }

    /// Releases those of the `held` positions that are not needed. `needed` must have been determined after
    /// `held`.
    ///
    /// # Errors
    /// If the record cannot be stored.
    #[boxed]
    pub async fn release(&self, name: &str, held: &HeldCursor, needed: &Needed) -> Result<()> {
        let is_running = held.is_running || self.followers.cursors.names().contains(name);
        let entries = releases(&self.shared().state, name, held, needed, is_running);
        if entries.is_empty() {
            return Ok(());
        }
        self.commit(entries.clone(), ()).await?;
        self.change(|shared| entries.iter().for_each(|(url, _)| drop(shared.state.trim(url))));
        self.maintenance.notify_one();
        Ok(())
    }
}

/// Returns the reply after a cursor, the URL of the relation that it leads to, and the positions to hold
/// there. Returns `None` if the changes are no longer kept.
fn next_reply(state: &State, after: &Cursor) -> Option<(Reply, String, Vec<Timestamp>)> {
    let new = state.current(&after.url)?;
    let url = new.handle.url.clone();
    // The job needs the changes that the files lack while it reads the rows.
    let positions = |rows: &Snapshot| vec![rows.files.at.max(new.stored.lost_until), rows.changed];
    let Some(position) = after.changed else {
        let rows = new.snapshot(Timestamp::MAX)?;
        let positions = positions(&rows);
        return Some((Reply::Snapshot(rows), url, positions));
    };
    let old = state.relations.get(&after.url)?;
    if !old.stored.cursors.get(&after.name)?.contains(&position) || !old.stored.can_follow(position)
    {
        return None;
    }
    let changes = || old.stored.between(position, Timestamp::MAX);
    let parts = changes().flat_map(|change| change.parts.iter().cloned()).collect();
    if old.id == new.id {
        let changed = changes().last().map_or(position, |change| change.at);
        return Some((Reply::Changes { parts, changed }, url, vec![changed]));
    }
    let (before, after) = (old.snapshot(Timestamp::MAX)?, new.snapshot(Timestamp::MAX)?);
    let positions = positions(&after);
    Some((Reply::Replaced { parts, before, after }, url, positions))
}

fn releases(
    state: &State,
    name: &str,
    held: &HeldCursor,
    needed: &Needed,
    is_running: bool,
) -> Entries {
    let relations = held.positions.iter();
    let relations: Vec<_> =
        relations.filter_map(|(url, held)| Some((state.relations.get(url)?, held))).collect();
    let places = relations.iter().flat_map(|(it, held)| held.iter().map(|at| place(it, *at)));
    let places: BTreeSet<_> = places.collect();
    let mut entries = Entries::new();
    for (relation, positions) in &relations {
        let url = &relation.handle.url;
        // The first place that is needed with all later ones, and the single positions before it.
        let (first, single) = match needed {
            Needed::Recent => {
                let first = places.iter().nth_back(RECENT_POSITIONS - 1).copied();
                (is_running.then(|| first.unwrap_or_default()), Vec::new())
            }
            Needed::Checkpoints { latest, earlier } => {
                let first = first_place(state, relation, latest);
                let own = earlier.iter().filter(|it| it.url == *url && it.name == name);
                (
                    first.or(is_running.then(Place::default)),
                    own.filter_map(|cursor| cursor.changed).collect(),
                )
            }
        };
        let is_needed = |at: &Timestamp| {
            first.is_some_and(|first| place(relation, *at) >= first) || single.contains(at)
        };
        let needless: Vec<_> = positions.iter().copied().filter(|at| !is_needed(at)).collect();
        let may_be_read = first.is_some_and(|first| place(relation, Timestamp::MAX) >= first);
        let closes = needless.len() == positions.len() && !may_be_read;
        if closes || !needless.is_empty() {
            let positions = (!closes).then_some(needless);
            entries.push((url.clone(), Entry::Release { cursor: name.to_owned(), positions }));
        }
    }
    entries
}

/// Orders the positions in relations that replace each other.
type Place = (Timestamp, Timestamp);

fn place(relation: &Relation, position: Timestamp) -> Place {
    (relation.stored.since(), position)
}

/// Returns the first place of the cursors that follow a relation, or one of its predecessors or successors.
fn first_place(state: &State, relation: &Relation, cursors: &[Cursor]) -> Option<Place> {
    let last = |url: &str| state.current(url).map(|it| it.id);
    let cursors = cursors.iter().filter(|it| last(&it.url) == last(&relation.handle.url));
    let place = |cursor: &Cursor| Some(place(state.relations.get(&cursor.url)?, cursor.changed?));
    cursors.map(|cursor| place(cursor).unwrap_or_default()).min()
}

fn fallen_off(relation: &Definition) -> Error {
    Error::Invalid(format!(
        "cannot follow '{}' any further: the changes that the job has not read are no longer kept; \
         start the job again with --fresh",
        relation.name
    ))
}
