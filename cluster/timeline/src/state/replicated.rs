//! What the leader tells a replica about its relations, and how that changes the replica's state.
//!
//! A replica knows no views. Each of its relations is a table whose spans the leader sets.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_relation::{Change, Files, Part};
use serde::{Deserialize, Serialize};

use super::State;
use super::record::{CatalogHead, Checkpoint};
use super::relation::Relation;
use super::summary::Discarded;
use crate::schedule::Span;

/// The changes of the followed relations up to one moment of the leader.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Update {
    pub(crate) version: u32,
    /// The timestamp up to which all tables are complete.
    pub(crate) now: Timestamp,
    pub(crate) opened: Timestamp,
    /// No later leader has a change up to this timestamp.
    pub(crate) confirmed: Timestamp,
    pub(crate) discarded: Vec<Discarded>,
    /// The last change of the catalog, if it is new.
    pub catalog: Option<CatalogHead>,
    /// By their URLs. `None` removes a relation.
    pub(crate) relations: BTreeMap<String, Option<RelationUpdate>>,
}

/// The changes of one relation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RelationUpdate {
    /// Whether it replaces all that the replica has, so that no follower there can continue.
    pub(crate) is_start: bool,
    /// Present if it is new.
    pub(crate) definition: Option<Arc<Definition>>,
    /// The files, and the timestamp from which on they are read. Present if they are new.
    pub(crate) base: Option<(Timestamp, Arc<Files>)>,
    pub(crate) changes: Vec<Arc<Change>>,
    /// The first and the last timestamp of each change that the leader has merged.
    pub(crate) merged: Vec<(Timestamp, Timestamp)>,
    pub(crate) status: Status,
}

/// The facts about a relation that each of its updates repeats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    changed: Timestamp,
    last_span: Option<Span>,
    /// The timestamp and the number of its last checkpoint.
    checkpoint: Option<(Timestamp, u64)>,
    since: Timestamp,
    switched: Timestamp,
    ended: Option<Timestamp>,
    identity: u64,
}

impl Update {
    /// Returns whether it has no news but the time.
    pub fn is_empty(&self) -> bool {
        self.relations.is_empty() && self.catalog.is_none()
    }

    /// Returns what refers to files. The leader and the replica number these *leases* in the same order.
    pub(crate) fn leases(&self) -> Vec<Arc<dyn Any + Send + Sync>> {
        let has_files =
            |change: &&Arc<Change>| change.parts.iter().any(|part| matches!(part, Part::File(_)));
        let mut leases: Vec<Arc<dyn Any + Send + Sync>> = Vec::new();
        for relation in self.relations.values().flatten() {
            leases.extend(relation.base.iter().map(|(_, files)| Arc::clone(files) as _));
            leases.extend(
                relation.changes.iter().filter(has_files).map(|change| Arc::clone(change) as _),
            );
        }
        leases
    }
}

impl State {
    /// Describes a relation of the leader.
    pub(crate) fn status_of(&self, Relation { id, stored, .. }: &Relation) -> Status {
        Status {
            changed: stored.changed,
            last_span: self.schedule.last_span(*id),
            checkpoint: stored.checkpoint.as_ref().map(|last| (last.at, last.number)),
            since: stored.since(),
            switched: stored.switched(),
            ended: stored.ended,
            identity: stored.identity(),
        }
    }

    /// Applies an update to the state of a replica.
    pub(crate) fn replicate(&mut self, update: Update) {
        for (url, relation) in update.relations {
            match relation {
                Some(relation) => self.replicate_relation(&url, relation),
                None => self.remove(&url),
            }
        }
        self.schedule.advance_to(update.now);
    }

    fn replicate_relation(&mut self, url: &str, update: RelationUpdate) {
        let RelationUpdate { is_start, definition, base, changes, merged, status } = update;
        if let Some(definition) = definition {
            self.register(&definition).stored.definition = Arc::clone(&definition);
        }
        let Some(relation) = self.relations.get_mut(url) else { return };
        let stored = &mut relation.stored;
        if is_start {
            relation.followers.clear();
            relation.bases.clear();
            stored.changes.clear();
            stored.lost_until = Timestamp::default();
        }
        if let Some((from, files)) = base {
            relation.bases.retain(|(earlier, _)| *earlier < from);
            relation.bases.push((from, files));
        }
        relation.merged_by_leader = Some(merged);
        let has_changed = is_start || !changes.is_empty();
        stored.changes.extend(changes);
        stored.changed = status.changed;
        stored.checkpoint =
            status.checkpoint.map(|(at, number)| Checkpoint { at, number, manifest: "".into() });
        stored.switched = Some(status.switched);
        stored.ended = status.ended;
        stored.identity = Some(status.identity);
        if has_changed {
            relation.handle.changed.send_replace(status.changed);
        }
        let exact_from = if is_start { Timestamp::MAX } else { status.since };
        self.schedule.replicate(relation.id, exact_from, status.last_span);
    }
}
