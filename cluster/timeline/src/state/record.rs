//! The records of the timeline, and what they add up to for one relation.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::timeline::{Definition, Following, Timestamp};
use rainstorm_core::connector::view_errors;
use rainstorm_core::hash::hash_bytes;
use rainstorm_relation::{Change, Files, Part};
use serde::{Deserialize, Serialize};

/// The version with binary rows, and with several timestamps in a record.
pub(crate) const VERSION_4: u32 = 4;

/// Entries, each with the URL of its relation.
pub(crate) type Entries = Vec<(String, Entry)>;

/// One group commit.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Record {
    pub(crate) version: u32,
    /// The term of the leader that wrote it.
    pub(crate) term: u64,
    /// Its last timestamp, which is that of `entries`.
    pub(crate) at: Timestamp,
    /// Whether it is a leader's first record, which has no entries and fences the leader before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_fence: bool,
    /// Since version 4: its other timestamps with their entries, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) earlier: Vec<(Timestamp, Entries)>,
    pub(crate) entries: Entries,
}

impl Record {
    pub(crate) fn first_at(&self) -> Timestamp {
        self.earlier.first().map_or(self.at, |(at, _)| *at)
    }

    pub(crate) fn all_entries(&self) -> impl Iterator<Item = &Entry> {
        let earlier = self.earlier.iter().flat_map(|(_, entries)| entries);
        earlier.chain(&self.entries).map(|(_, entry)| entry)
    }

    /// Removes its entries, and returns them in order, each with its timestamp and its URL.
    pub(super) fn take_entries(
        &mut self,
    ) -> impl Iterator<Item = (Timestamp, String, Entry)> + use<> {
        let last = (self.at, std::mem::take(&mut self.entries));
        let steps = std::mem::take(&mut self.earlier).into_iter().chain([last]);
        steps
            .flat_map(|(at, entries)| entries.into_iter().map(move |(url, entry)| (at, url, entry)))
    }
}

/// What a record does to one relation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Entry {
    /// Creates the relation, or gives it another definition.
    Define {
        definition: Arc<Definition>,
        /// The values of [`Stored::foreign`] and [`Stored::rows`], if it is created.
        foreign: u64,
        rows: u64,
    },
    /// Changes a table.
    Write {
        parts: Vec<Part>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_update: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        notes: Vec<String>,
    },
    /// Enters what foreign commits have changed in the files of a table.
    Absorb {
        /// `None` if the changes are not known, so that no reader can follow them.
        parts: Option<Vec<Part>>,
        foreign: u64,
        /// The files after those commits. The next leader lists them itself.
        #[serde(skip)]
        files: Option<Arc<Files>>,
    },
    /// Makes the relation a view. It has a checkpoint if an earlier release has built it.
    View { spec: ViewSpec, checkpoint: Option<Checkpoint> },
    /// Gives a view another period.
    Period { period_ms: u64 },
    /// Sets for how long each change is kept apart. Zero keeps none.
    History { length_ms: u64 },
    /// Since version 4: starts [the default history](super::default_history), unless there is a history.
    StartDefaultHistory { since: Timestamp },
    /// Since version 4: removes the history if it is the default history.
    EndDefaultHistory,
    /// Commits a checkpoint of a view, with its output.
    Checkpoint {
        /// `None` for the record's timestamp: the view has no managed inputs, or has finished.
        tick: Option<Timestamp>,
        number: u64,
        manifest: Arc<str>,
        parts: Vec<Part>,
        is_restless: bool,
    },
    /// Drops the changes up to a timestamp, although a view has yet to read them.
    Lose { until: Timestamp },
    /// Ends the relation. It keeps its rows and changes, but is not exact from now on.
    End,
    /// Makes the relation the successor of one that has ended. The views of that one follow it.
    Succeed {
        predecessor: String,
        /// Those of the predecessor's own predecessors that are still needed.
        earlier: Vec<Predecessor>,
        /// Since version 4: the [`Stored::identity`] of the predecessor.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        identity: Option<u64>,
    },
    /// Since version 4: sets [`Stored::switched`] of a view that was behind when it became a successor.
    Switch { at: Timestamp },
    /// Since version 4: sets [`Stored::takes_each_refresh`].
    EachRefresh,
    /// Since version 4: opens one of [`Stored::cursors`], and adds positions to it.
    Hold { cursor: String, positions: Vec<Timestamp> },
    /// Since version 4: removes positions from a cursor. Without any, it closes the cursor.
    Release { cursor: String, positions: Option<Vec<Timestamp>> },
    /// Removes the relation.
    Drop,
    /// Since version 4: changes the catalog. It belongs to no relation, so its URL is empty.
    Catalog { head: CatalogHead, frees_space: bool },
}

/// A version of the catalog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogHead {
    /// The text of its head.
    pub text: Arc<str>,
    /// The entity tag of the snapshot that it replaces. A snapshot with another tag is not older.
    pub replaces: Option<String>,
}

impl Entry {
    pub(crate) fn parts_mut(&mut self) -> Option<&mut Vec<Part>> {
        match self {
            Self::Write { parts, .. } | Self::Checkpoint { parts, .. } => Some(parts),
            Self::Absorb { parts, .. } => parts.as_mut(),
            _ => None,
        }
    }
}

/// A relation that another has replaced, directly or not.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Predecessor {
    pub(crate) url: String,
    /// The timestamp of its replacement. A reader from before it has the rows of this relation.
    pub(crate) until: Timestamp,
}

/// The changes that a relation keeps for `AS OF`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct History {
    pub(crate) length_ms: u64,
    /// It lacks the changes up to this timestamp, whatever its length.
    pub(crate) since: Timestamp,
    /// Since version 4: whether it is kept only because the relation has had subscribers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_default: bool,
}

impl History {
    /// The length of the default history, and how long that outlasts the last subscriber.
    pub(crate) const DEFAULT_LENGTH: Duration = Duration::from_mins(1);

    /// Returns the timestamp after which it has every change.
    pub(crate) fn start(self, now: Timestamp) -> Timestamp {
        self.since.max(self.expired(now))
    }

    /// Returns the timestamp up to which changes are too old for it.
    pub(crate) fn expired(self, now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_sub(self.length_ms.saturating_mul(1000)))
    }
}

/// A managed input of a view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Input {
    /// The relation.
    pub relation: Arc<Definition>,
    /// What the view accepts from it.
    pub following: Following,
}

/// What the timeline knows of a view's query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ViewSpec {
    /// Its managed inputs. Without any, its job chooses when to take checkpoints.
    pub inputs: Vec<Input>,
    /// How long a change of an input may wait for a tick.
    pub period_ms: u64,
    /// Whether it has a time predicate.
    pub uses_clock: bool,
}

/// The last committed checkpoint of a view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Checkpoint {
    /// It has the changes of the managed inputs up to this timestamp.
    pub at: Timestamp,
    /// The checkpoint's number.
    pub number: u64,
    /// Its manifest, which the timeline does not read.
    pub manifest: Arc<str>,
}

/// The durable state of a relation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Stored {
    pub(crate) definition: Arc<Definition>,
    /// The changes that its files lack or that a reader needs, oldest first.
    pub(crate) changes: VecDeque<Arc<Change>>,
    /// The timestamp of its last change.
    pub(crate) changed: Timestamp,
    /// The timestamp of its last change with a retraction.
    pub(crate) retracted: Timestamp,
    /// A reader that lacks the changes up to this timestamp cannot get them.
    pub(crate) lost_until: Timestamp,
    /// The [`Files::foreign`] that it has absorbed.
    pub(crate) foreign: u64,
    /// For an `http` table, the offset after its last row.
    pub(crate) rows: u64,
    pub(crate) view: Option<ViewSpec>,
    /// A table has one if a shared source writes it.
    pub(crate) checkpoint: Option<Checkpoint>,
    /// The timestamp from which on it is not exact.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ended: Option<Timestamp>,
    /// The relations that it has replaced, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) predecessors: Vec<Predecessor>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) history: Option<History>,
    /// Since version 4: the first timestamp of a view with rows, or of a table of a source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) created: Option<Timestamp>,
    /// Since version 4: see [`identity`](Self::identity).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) identity: Option<u64>,
    /// Since version 4: see [`switched`](Self::switched).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) switched: Option<Timestamp>,
    /// Since version 4: whether it is a view that takes [each refresh](super::refreshes) of its input.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) takes_each_refresh: bool,
    /// Since version 4: the positions from which jobs may continue, by the names of their cursors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) cursors: BTreeMap<String, BTreeSet<Timestamp>>,
}

impl Stored {
    pub(crate) fn new(definition: Arc<Definition>) -> Self {
        Self {
            definition,
            changes: VecDeque::new(),
            changed: Timestamp::default(),
            retracted: Timestamp::default(),
            lost_until: Timestamp::default(),
            foreign: 0,
            rows: 0,
            view: None,
            checkpoint: None,
            ended: None,
            predecessors: Vec::new(),
            history: None,
            created: None,
            identity: None,
            switched: None,
            takes_each_refresh: false,
            cursors: BTreeMap::new(),
        }
    }

    /// Returns the number that it shares with its predecessors and successors: the hash of the first URL.
    pub(crate) fn identity(&self) -> u64 {
        self.identity.unwrap_or_else(|| hash_bytes(self.definition.url().as_bytes()))
    }

    /// Returns the timestamp from which on a history has its rows instead of its predecessor's, or zero.
    /// For a view that was behind at [`since`](Self::since), that is its next tick.
    pub(crate) fn switched(&self) -> Timestamp {
        self.switched.unwrap_or_else(|| self.since())
    }

    /// Returns the first timestamp for which it may know its own rows.
    pub(crate) fn known_from(&self) -> Timestamp {
        self.lost_until.max(self.switched()).max(self.created.unwrap_or_default())
    }

    /// Returns the history that SET HISTORY has asked for.
    pub(crate) fn explicit_history(&self) -> Option<History> {
        self.history.filter(|history| !history.is_default)
    }

    pub(crate) fn has_default_history(&self) -> bool {
        self.history.is_some_and(|history| history.is_default)
    }

    /// Returns whether only the job of a view, or a shared source, may change it.
    pub(crate) fn has_owner(&self) -> bool {
        self.view.is_some() || self.checkpoint.is_some()
    }

    /// Returns the timestamp at which it has replaced another relation, or zero.
    pub(crate) fn since(&self) -> Timestamp {
        self.predecessors.last().map_or_default(|last| last.until)
    }

    /// Returns the predecessor whose rows a reader has at a timestamp, if it has not passed them all.
    pub(crate) fn predecessor_at(&self, at: Timestamp) -> Option<&Predecessor> {
        self.predecessors.iter().find(|predecessor| at < predecessor.until)
    }

    /// Returns whether an entry has no effect, because another entry has come first.
    pub(super) fn ignores(&self, entry: &Entry) -> bool {
        match entry {
            // A statement and a job may both define the errors of a view.
            Entry::View { .. } if view_errors::view_url(self.definition.url()).is_some() => {
                self.view.is_some()
            }
            Entry::Checkpoint { .. } | Entry::View { .. } | Entry::Switch { .. } => {
                self.ended.is_some() && self.view.is_some()
            }
            Entry::End => self.ended.is_some(),
            Entry::StartDefaultHistory { .. } => self.history.is_some(),
            Entry::EndDefaultHistory => !self.has_default_history(),
            Entry::Succeed { .. } => !self.predecessors.is_empty(),
            _ => false,
        }
    }

    /// Applies an entry of the record with this timestamp. The caller creates and removes relations.
    pub(super) fn apply(&mut self, entry: Entry, at: Timestamp) {
        let change = Change { first_at: at, at, ..Change::default() };
        match entry {
            _ if self.ignores(&entry) => {}
            Entry::Period { period_ms } => {
                self.view.iter_mut().for_each(|view| view.period_ms = period_ms);
            }
            Entry::History { length_ms } => self.set_history(length_ms, at),
            Entry::StartDefaultHistory { since } => self.start_default_history(since),
            Entry::EndDefaultHistory => self.history = None,
            Entry::End => {
                self.ended = Some(at);
                self.view.iter_mut().for_each(|view| view.inputs.clear());
            }
            Entry::EachRefresh => self.takes_each_refresh = true,
            Entry::Hold { cursor, positions } => {
                self.cursors.entry(cursor).or_default().extend(positions);
            }
            Entry::Release { cursor, positions: Some(positions) } => {
                self.cursors.entry(cursor).and_modify(|it| it.retain(|at| !positions.contains(at)));
            }
            Entry::Release { cursor, positions: None } => drop(self.cursors.remove(&cursor)),
            Entry::Switch { at } => self.switched = Some(at),
            Entry::Succeed { predecessor, earlier, identity } => {
                self.identity = identity;
                self.predecessors = earlier;
                self.predecessors.push(Predecessor { url: predecessor, until: at });
            }
            Entry::Define { definition, foreign, rows } => {
                self.definition = definition;
                (self.foreign, self.rows) = (self.foreign.max(foreign), self.rows.max(rows));
            }
            Entry::Write { parts, is_update, notes } => {
                self.push(Change { parts, is_update, notes, ..change });
            }
            Entry::Absorb { parts, foreign, .. } => {
                if parts.is_none() {
                    self.lost_until = at;
                }
                (self.foreign, self.changed) = (foreign, at);
                self.push(Change { parts: parts.unwrap_or_default(), is_stored: true, ..change });
            }
            Entry::View { spec, checkpoint } => {
                (self.view, self.checkpoint) = (Some(spec), checkpoint);
                self.created.get_or_insert(at);
            }
            Entry::Checkpoint { tick, number, manifest, parts, .. } => {
                if let Some(view) = self.view.as_mut().filter(|_| tick.is_none()) {
                    view.inputs.clear();
                }
                let at = tick.unwrap_or(at);
                if self.checkpoint.is_none() {
                    self.created = self.created.max(Some(at));
                }
                self.checkpoint = Some(Checkpoint { at, number, manifest });
                if !parts.is_empty() {
                    self.push(Change { first_at: at, at, parts, ..change });
                }
            }
            Entry::Lose { until } => {
                self.changes.retain(|change| change.at > until);
                self.lost_until = self.lost_until.max(until);
            }
            Entry::Drop | Entry::Catalog { .. } => {}
        }
    }

    fn set_history(&mut self, length_ms: u64, at: Timestamp) {
        let since = self.history.map_or(at, |history| history.start(at));
        self.history = (length_ms > 0).then_some(History { length_ms, since, is_default: false });
    }

    fn start_default_history(&mut self, since: Timestamp) {
        self.history = Some(History {
            length_ms: History::DEFAULT_LENGTH.as_millis() as u64,
            // The changes that were committed while the entry waited may have been merged.
            since: since.max(self.changed),
            is_default: true,
        });
    }

    fn push(&mut self, change: Change) {
        self.changed = change.at;
        if change.parts.iter().any(Part::has_retractions) {
            self.retracted = change.at;
        }
        let first_row = self.rows;
        if self.definition.is_log {
            self.rows += change.parts.iter().map(Part::rows).sum::<u64>();
        }
        self.changes.push_back(Arc::new(Change { first_row, ..change }));
    }

    /// Returns the changes with timestamps after the first one, up to the second.
    pub(crate) fn between(
        &self,
        after: Timestamp,
        until: Timestamp,
    ) -> impl Iterator<Item = &Arc<Change>> {
        let start = self.changes.partition_point(|change| change.at <= after);
        self.changes.range(start..).take_while(move |change| change.at <= until)
    }

    /// Returns whether it has exactly the changes after a timestamp.
    pub(crate) fn can_follow(&self, after: Timestamp) -> bool {
        let next = self.between(after, Timestamp::MAX).next();
        after >= self.lost_until && next.is_none_or(|change| change.first_at > after)
    }
}
