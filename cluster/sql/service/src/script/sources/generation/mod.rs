//! A copy of a mirrored table, which follows the log. `copy` fills it, and `columns` changes its columns.

mod columns;
mod copy;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rainstorm_base::format::Format;
use rainstorm_catalog::{GenerationId, OnError, TableDefinition};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{RowChanges, Subscription};
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::{Definition, MirrorWrite, Timeline, with_uncommitted};
use serde::{Deserialize, Serialize};

use self::copy::Reading;
use super::changes::{Resolved, TableEvent, by_ids, resolve};
use super::losses::Losses;
use super::misfits::{Misfits, admit};
use super::spellings::Spellings;
use super::status::Progress;

const FORMAT: Format = Format::new("mirrored table", 1);

/// What the timeline stores about a generation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct State {
    version: u32,
    subscription: Subscription,
    phase: Phase,
    #[serde(default, skip_serializing_if = "OnError::is_default")]
    on_error: OnError,
    #[serde(default, skip_serializing_if = "Misfits::is_empty")]
    misfits: Misfits,
    /// Why its copy may lack actions of a foreign key. It stops as soon as it is served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    omission: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    Copying(Copying),
    Consistent,
    Stopped(String),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Copying {
    /// The last key that has been copied.
    after: Option<String>,
    has_all_ranges: bool,
    /// The keys of rows that must be read again, because the log has omitted some of their values.
    doubtful: BTreeSet<String>,
    /// The end of the last range. Before the first, a mark that the log must pass before it is read.
    end: Option<String>,
    rows: u64,
    /// Whether the log has changed the table. Until then, a range has only new keys.
    has_changes: bool,
}

/// One generation of a mirrored table.
pub(super) struct Generation {
    id: GenerationId,
    pub(super) table: TableDefinition,
    pub(super) relation: Arc<Definition>,
    state: State,
    /// Whether the timeline lacks `state`.
    is_changed: bool,
    reading: Option<Reading>,
    /// The changes of the next commit that do not come from the log.
    parts: Vec<Part>,
    /// The losses of the ranges that this leader has copied, which for a twin are all ranges.
    pub(super) losses: Losses,
    pub(super) spellings: Spellings,
    /// Whether all nodes can read a state that has an omission.
    pub(super) may_omit: bool,
}

/// A consistent generation, as a worker gets it.
#[derive(Serialize, Deserialize)]
pub(super) struct SentGeneration {
    name: String,
    url: String,
    state: State,
}

impl SentGeneration {
    pub(super) fn received(self) -> Result<Generation> {
        let id = GenerationId::of_url(&self.url);
        let id = id.ok_or_else(|| Error::Internal(format!("'{}' is no generation", self.url)))?;
        Generation::of_state(&self.name, id, self.state)
    }
}

fn table_of(
    name: &str,
    id: &GenerationId,
    subscription: &Subscription,
) -> Result<(TableDefinition, Arc<Definition>)> {
    let table = rainstorm_planner::table_of_generation(name, id, &subscription.shape)
        .map_err(Error::Invalid)?;
    let relation =
        table.managed().ok_or_else(|| Error::Internal(format!("'{name}' has no rows")))?;
    Ok((table, relation))
}

impl Generation {
    /// Creates a generation whose copy begins once the log has passed `start`, if there is one.
    pub(super) fn new(
        name: &str,
        id: GenerationId,
        (subscription, start): (Subscription, Option<String>),
        on_error: OnError,
    ) -> Result<Self> {
        let phase = Phase::Copying(Copying { end: start, ..Copying::default() });
        let state = State {
            version: FORMAT.version(),
            subscription,
            phase,
            on_error,
            misfits: Misfits::default(),
            omission: None,
        };
        Ok(Self { is_changed: true, ..Self::of_state(name, id, state)? })
    }

    /// Creates another generation with its subscription, which must get the same rows.
    pub(super) fn twin(&self, number: u64) -> Result<Self> {
        let id = GenerationId { number, ..self.id.clone() };
        Self::new(
            &self.table.name,
            id,
            (self.state.subscription.clone(), None),
            self.state.on_error,
        )
    }

    /// Returns the generation as the timeline has it, if it does.
    pub(super) fn stored(
        name: &str,
        id: GenerationId,
        timeline: &Timeline,
    ) -> Result<Option<Self>> {
        let Some(checkpoint) = timeline.checkpoint(&id.url()) else { return Ok(None) };
        let state = FORMAT.decode(checkpoint.manifest.as_bytes());
        Self::of_state(name, id, state.map_err(|it| Error::restore(format!("table '{name}'"), it))?)
            .map(Some)
    }

    fn of_state(name: &str, id: GenerationId, state: State) -> Result<Self> {
        let (table, relation) = table_of(name, &id, &state.subscription)?;
        Ok(Self {
            id,
            table,
            relation,
            state,
            is_changed: false,
            reading: None,
            parts: Vec::new(),
            losses: Losses::default(),
            spellings: Spellings::default(),
            may_omit: false,
        })
    }

    /// Returns it in the form for a worker, unless only the leader can apply its changes.
    pub(super) fn for_worker(&self) -> Option<SentGeneration> {
        let is_plain = self.is_consistent()
            && !self.misfits().has_nulls()
            && self.subscription().shape.foreign_keys.is_empty();
        is_plain.then(|| SentGeneration {
            name: self.table.name.clone(),
            url: self.id.url(),
            state: self.state.clone(),
        })
    }

    pub(super) fn subscription(&self) -> &Subscription {
        &self.state.subscription
    }

    pub(super) fn is_consistent(&self) -> bool {
        matches!(self.state.phase, Phase::Consistent) && !self.is_changed
    }

    pub(super) fn is_stopped(&self) -> bool {
        matches!(self.state.phase, Phase::Stopped(_))
    }

    pub(super) fn is_copying(&self) -> bool {
        matches!(self.state.phase, Phase::Copying(_))
    }

    /// Returns whether it has all rows and follows the log.
    pub(super) fn is_complete(&self) -> bool {
        matches!(self.state.phase, Phase::Consistent) && self.state.omission.is_none()
    }

    pub(super) fn misfits(&self) -> &Misfits {
        &self.state.misfits
    }

    /// Takes changes from the connector, and applies its policy to their misfits. The error is the reason for
    /// which it must stop.
    pub(super) fn admit(&self, mut changes: RowChanges) -> Result<RowChanges> {
        changes.rows = by_ids(changes.rows, &self.relation)?;
        changes.misfits.retain(|misfit| !self.state.misfits.knows(misfit, &self.relation));
        if changes.misfits.is_empty() {
            Ok(changes)
        } else {
            admit(changes, self.state.on_error, &self.relation)
        }
    }

    /// Notes the misfits of an event. If it `is_final`, it will be in the next commit.
    pub(super) fn note_misfits(&mut self, event: &TableEvent, is_final: bool) -> Result<()> {
        // The snapshot of a table without a key may have the event already.
        let is_final = is_final && !(self.is_copying() && self.relation.key.is_empty());
        let earlier = self.state.misfits.clone();
        match event {
            TableEvent::Changes(changes) => {
                self.state.misfits.note(changes, &self.relation, is_final)?;
            }
            TableEvent::Truncation(_) if is_final => self.state.misfits = Misfits::default(),
            TableEvent::Truncation(_) => {}
        }
        self.is_changed |= self.state.misfits != earlier;
        Ok(())
    }

    pub(super) fn lose_track_of_misfits(&mut self) {
        self.is_changed |= !self.state.misfits.is_empty();
        self.state.misfits.lose_track();
    }

    /// Applies events to some version of its rows.
    pub(super) async fn resolve(
        &self,
        timeline: &Arc<Timeline>,
        rows: &Snapshot,
        events: &[TableEvent],
        context: &ConnectorContext,
    ) -> Result<Resolved> {
        let shape = &self.state.subscription.shape;
        let virtual_columns = shape.details.iter().filter(|(_, own)| own.is_virtual);
        let virtual_columns: Vec<_> =
            virtual_columns.map(|(name, _)| shape.id_of(name).to_owned()).collect();
        resolve(timeline, rows, events, &virtual_columns, context).await
    }

    pub(super) fn is_reading(&self) -> bool {
        self.reading.is_some()
    }

    pub(super) fn progress(&self) -> Progress {
        let unstored =
            self.reading.as_ref().map_or(0, |reading| reading.rows.load(Ordering::Relaxed));
        match &self.state.phase {
            Phase::Copying(it) => {
                Progress::Copying(it.rows + unstored, self.state.subscription.estimated_rows)
            }
            Phase::Consistent => Progress::Consistent,
            Phase::Stopped(cause) => Progress::Stopped(cause.clone()),
        }
    }

    /// Notes whether a newer generation will have the columns that are added. Returns whether that is news.
    pub(super) fn set_superseded(&mut self, is_superseded: bool) -> bool {
        std::mem::replace(&mut self.state.subscription.ignores_new_columns, is_superseded)
            != is_superseded
    }

    pub(super) fn set_connector_state(&mut self, state: String) {
        (self.state.subscription.state, self.is_changed) = (state, true);
    }

    pub(super) fn stop(&mut self, cause: String) {
        if !self.is_stopped() {
            tracing::warn!(table = self.table.name, cause, "a table of a source has stopped");
            (self.state.phase, self.is_changed, self.reading) = (Phase::Stopped(cause), true, None);
        }
    }

    /// Stops it if it may lack actions of a foreign key, so that its readers are warned and it is copied again.
    pub(super) fn stop_if_incomplete(&mut self) {
        if let Some(cause) = self.state.omission.clone() {
            self.stop(cause);
        }
    }

    /// Forgets the range that is being read. It is requested again.
    pub(super) fn interrupt(&mut self) {
        self.reading = None;
    }

    pub(super) async fn rows(&self, timeline: &Arc<Timeline>) -> Result<Snapshot> {
        timeline.mirrored_rows(&self.relation).await
    }

    /// Makes its next commit begin with the changes of a transaction that has spilled.
    pub(super) fn add_spilled(&mut self, parts: Vec<Part>) {
        if !self.is_stopped() {
            self.parts.extend(parts);
        }
    }

    /// Returns what it commits with these events of the log, which then has this position.
    pub(super) async fn advance(
        &mut self,
        events: Vec<TableEvent>,
        has_passed: impl Fn(&str) -> bool,
        (timeline, context): (&Arc<Timeline>, &ConnectorContext),
    ) -> Result<Option<MirrorWrite>> {
        let mut parts = std::mem::take(&mut self.parts);
        match &self.state.phase {
            Phase::Consistent if !events.is_empty() => {
                let mut rows = self.rows(timeline).await?;
                if !parts.is_empty() {
                    rows = with_uncommitted(rows, parts.clone());
                }
                let resolved = self.resolve(timeline, &rows, &events, context).await?;
                // A transaction is committed whole, or not at all.
                if resolved.lacks_a_row {
                    parts.clear();
                }
                parts.extend(self.accept(resolved));
            }
            Phase::Copying(_) if self.relation.key.is_empty() => {
                parts.extend(self.copy_at_once(events, has_passed, timeline, context).await?);
            }
            Phase::Copying(copying) => {
                let mut copying = copying.clone();
                parts.extend(self.copy_range(&mut copying, events, timeline, context).await?);
                let is_read = copying.has_all_ranges && copying.doubtful.is_empty();
                self.reading.take_if(|_| is_read);
                let is_consistent = is_read && copying.end.as_deref().is_some_and(has_passed);
                self.is_changed |= is_consistent;
                self.state.phase =
                    if is_consistent { Phase::Consistent } else { Phase::Copying(copying) };
            }
            Phase::Consistent | Phase::Stopped(_) => {}
        }
        let state = std::mem::take(&mut self.is_changed)
            .then(|| serde_json::json!(self.state).to_string().into());
        let (relation, ends) = (Arc::clone(&self.relation), self.is_stopped());
        Ok((state.is_some() || !parts.is_empty()).then_some(MirrorWrite {
            relation,
            parts,
            state,
            ends,
        }))
    }

    /// Returns the changes of a consistent table, or stops it if they are incomplete.
    pub(super) fn accept(&mut self, resolved: Resolved) -> Vec<Part> {
        if resolved.lacks_a_row {
            self.stop("the log has updated a row that the copy lacks".to_owned());
            return Vec::new();
        }
        resolved.parts
    }
}
