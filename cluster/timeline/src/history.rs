//! The past of a relation: its rows at an earlier timestamp, and its changes since then.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::Int8Array;
use futures::TryStreamExt as _;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT};
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Change, Part, Snapshot, net};

use crate::caching::with_uncommitted;
use crate::files::dropped;
use crate::follow::Follower;
use crate::state::record::Entry;
use crate::state::relation::{Position, Relation};
use crate::timeline::{Timeline, on_thread};

/// What a relation has kept of its past.
#[derive(Debug, Clone, Copy)]
pub struct HistoryStatus {
    /// How long it keeps a change.
    pub length: Duration,
    /// The earliest timestamp that `AS OF` accepts.
    pub earliest: Timestamp,
    /// The timestamp of its last change.
    pub changed: Timestamp,
    /// The timestamp up to which it is complete.
    pub frontier: Timestamp,
    /// The size of the changes after `earliest`.
    pub bytes: u64,
}

impl Timeline {
    /// Sets for how long a relation keeps each of its later changes.
    ///
    /// # Errors
    /// If its files cannot be listed, or the record cannot be stored.
    pub async fn set_history(
        self: &Arc<Self>,
        relation: &Arc<Definition>,
        length: Duration,
    ) -> Result<()> {
        let url = self.load(relation).await?.url.clone();
        let mut entries = self.with(&url, |relation| relation.definition_entries())?;
        entries.push((url, Entry::History { length_ms: length.as_millis() as u64 }));
        self.commit(entries, ()).await.map(drop)
    }

    /// Records a relation that has never been written. The timestamps that its subscribers get are then
    /// later than those of an earlier relation with its name, which AS OF thus refuses.
    ///
    /// # Errors
    /// If its files cannot be listed, or the record cannot be stored.
    pub async fn record(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<()> {
        let url = &self.load(relation).await?.url;
        let entries = self.with(url, |relation| relation.definition_entries())?;
        if entries.is_empty() { Ok(()) } else { self.commit(entries, ()).await.map(drop) }
    }

    /// Returns whether a relation keeps each of its changes.
    #[doc(hidden)]
    pub fn has_history(&self, url: &str) -> bool {
        let history = self.with(url, |relation| relation.stored.history);
        history.ok().flatten().is_some_and(|history| history.length_ms > 0)
    }

    /// Describes the history of a relation.
    ///
    /// # Errors
    /// If its files cannot be listed.
    pub async fn history(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<HistoryStatus> {
        let url = &self.load(relation).await?.url;
        let state = &self.shared().state;
        let relation = state.relations.get(url).ok_or_else(|| dropped(url))?;
        let (stored, earliest) = (&relation.stored, self.earliest(relation));
        let parts = stored.between(earliest, Timestamp::MAX).flat_map(|change| &change.parts);
        Ok(HistoryStatus {
            length: Duration::from_millis(stored.history.map_or(0, |history| history.length_ms)),
            earliest,
            changed: stored.changed,
            frontier: state.schedule.frontier(relation.id).unwrap_or(stored.changed),
            bytes: parts.map(Part::bytes).sum(),
        })
    }

    /// Returns the earliest timestamp whose later changes are all in the history. That does not depend
    /// on what else happens to keep changes.
    fn earliest(&self, relation: &Relation) -> Timestamp {
        let stored = &relation.stored;
        let known = stored.lost_until.max(stored.switched());
        let Some(history) = stored.history else {
            let since = if stored.has_owner() { known } else { relation.known_since };
            return known.max(since).max(stored.changed);
        };
        let start =
            history.start(Timestamp::from_ms(self.context.clock.now_ms()).max(stored.changed));
        let older = stored.changes.iter().rev().filter(|change| change.first_at <= start);
        // Changes that were merged into their sum end with that sum.
        let expired =
            older.flat_map(|change| change.each_step().rev().map(move |(at, _)| (at, change)));
        let mut expired = expired.filter(|(at, change)| *at <= start || change.steps.is_empty());
        known.max(history.since).max(expired.next().map(|(at, _)| at).unwrap_or_default())
    }

    fn check_history(&self, relation: &Relation, name: &str, at: Timestamp) -> Result<()> {
        let (stored, earliest) = (&relation.stored, self.earliest(relation));
        if at >= earliest {
            return Ok(());
        }
        let kind = if stored.view.is_some() { "MATERIALIZED VIEW" } else { "TABLE" };
        let cause = match stored.history {
            _ if earliest == stored.switched() && stored.view.is_none() => {
                "its source copied it again then".to_owned()
            }
            _ if earliest == stored.switched() => "it was rebuilt or replaced then".to_owned(),
            Some(_) if relation.is_history_full => {
                "its history has reached the limit of its size".to_owned()
            }
            _ => format!(
                "keep more with ALTER {kind} {name} SET HISTORY = INTERVAL '1' HOUR, for example"
            ),
        };
        Err(Error::Invalid(format!(
            "timestamp {at} is beyond the history of '{name}', which begins at {earliest}; {cause}"
        )))
    }

    /// Returns an exact follower of the changes after a timestamp, which the relation must have reached.
    ///
    /// # Errors
    /// `Invalid` if the timestamp is beyond the history.
    pub fn follow_after(
        self: &Arc<Self>,
        relation: &Definition,
        at: Timestamp,
    ) -> Result<Follower> {
        let url = relation.url();
        self.change(|shared| {
            let known = shared.state.relations.get(url).ok_or_else(|| dropped(url))?;
            self.check_history(known, &relation.name, at)?;
            let position = Position { changed: at, is_eager: true, is_exact: true };
            Follower::at(self, shared, url, position).ok_or_else(|| dropped(url))
        })
    }

    /// Returns the rows of a relation at a timestamp that it has reached: its newest rows, with the later
    /// changes undone. Also returns whether it has changed at exactly that timestamp.
    ///
    /// # Errors
    /// `Invalid` if the timestamp is beyond the history; `Storage`; `Memory`.
    pub async fn rows_at(&self, relation: &Definition, at: Timestamp) -> Result<(Snapshot, bool)> {
        let url = relation.url();
        let (snapshot, changes, has_changed) = self.with(url, |known| {
            self.check_history(known, &relation.name, at)?;
            let (stored, snapshot) = (&known.stored, known.snapshot(Timestamp::MAX));
            let changes: Vec<Arc<Change>> = stored.between(at, Timestamp::MAX).cloned().collect();
            let first = stored.between(at.previous(), Timestamp::MAX).next();
            let has_changed = first.is_some_and(|it| it.each_step().any(|step| step.0 == at));
            Ok::<_, Error>((snapshot.ok_or_else(|| dropped(url))?, changes, has_changed))
        })??;
        if snapshot.relation.is_log || changes.is_empty() {
            let end_row = changes.first().map_or(snapshot.end_row, |change| change.first_row);
            return Ok((Snapshot { end_row, ..snapshot }, has_changed));
        }
        let (schema, context) = (Arc::clone(&snapshot.relation.schema), self.context.clone());
        let undone = on_thread(async move {
            let mut parts = changes[0]
                .split(at, &schema, &context)
                .await?
                .into_iter()
                .flat_map(|it| it.1)
                .collect::<Vec<_>>();
            parts.extend(changes[1..].iter().flat_map(|change| change.parts.iter().cloned()));
            let mut memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("AS OF", 0)?;
            let (mut batches, mut undone) = (net(parts, &schema, &context), Vec::new());
            while let Some(batch) = batches.try_next().await? {
                memory.grow(batch.memory_bytes())?;
                undone.push(Part::Rows(negated(batch)?));
            }
            // The retraction of a row must precede the earlier row of its key.
            undone.reverse();
            Ok(undone)
        });
        Ok((with_uncommitted(snapshot, undone.await?), has_changed))
    }
}

fn negated(batch: Batch) -> Result<Batch> {
    let (rows, weights) = batch.into_parts();
    let weights = weights.unwrap_or_else(|| Int8Array::from_value(1, rows.num_rows()));
    Batch::changes(rows, weights.unary(|weight| -weight))
}
