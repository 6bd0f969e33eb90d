//! The past of a relation: its rows at an earlier timestamp, and its changes since then.
//!
//! The past before a replacement is that of the predecessor, which may have other columns.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::Int8Array;
use futures::TryStreamExt as _;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{Change, Part, Snapshot, net};

use crate::caching::with_uncommitted;
use crate::files::dropped;
use crate::follow::Follower;
use crate::state::State;
use crate::state::record::Entry;
use crate::state::relation::{Position, Relation};
use crate::state::versions::Version;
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
    #[boxed]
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

    /// Starts the default history of a relation that has none, so that a new subscriber can resume from
    /// its first position. If that fails, the subscription still works, and maintenance tries again.
    #[boxed]
    pub async fn prepare_subscription(&self, relation: &Definition) {
        if let Err(error) = self.start_default_history(relation.url()).await {
            tracing::debug!(table = relation.name, %error, "cannot start the default history");
        }
    }

    /// Records a relation that has never been written. The timestamps that its subscribers get are then
    /// later than those of an earlier relation with its name, which AS OF thus refuses.
    ///
    /// # Errors
    /// If its files cannot be listed, or the record cannot be stored.
    #[boxed]
    pub async fn record(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<()> {
        let url = &self.load(relation).await?.url;
        let entries = self.with(url, |relation| relation.definition_entries())?;
        if entries.is_empty() { Ok(()) } else { self.commit(entries, ()).await.map(drop) }
    }

    /// Returns whether SET HISTORY has asked a relation to keep each of its changes.
    #[doc(hidden)]
    pub fn has_history(&self, url: &str) -> bool {
        let history = self.with(url, |relation| relation.stored.explicit_history());
        history.ok().flatten().is_some_and(|history| history.length_ms > 0)
    }

    /// Describes the history of a relation.
    ///
    /// # Errors
    /// If its files cannot be listed.
    #[boxed]
    pub async fn history(self: &Arc<Self>, relation: &Arc<Definition>) -> Result<HistoryStatus> {
        let url = &self.load(relation).await?.url;
        let state = &self.shared().state;
        let relation = state.relations.get(url).ok_or_else(|| dropped(url))?;
        let (stored, versions) = (&relation.stored, self.versions(state, relation));
        let changes = versions
            .iter()
            .flat_map(|version| version.relation.stored.between(version.earliest, Timestamp::MAX));
        let parts = changes.flat_map(|change| &change.parts);
        Ok(HistoryStatus {
            length: Duration::from_millis(stored.history.map_or(0, |history| history.length_ms)),
            earliest: earliest_of(&versions),
            changed: stored.changed.max(stored.switched()),
            frontier: state.schedule.frontier(relation.id).unwrap_or(stored.changed),
            bytes: parts.map(Part::bytes).sum(),
        })
    }

    /// Returns a relation, followed by the predecessors that its history reaches now.
    pub(crate) fn versions<'a>(
        &self,
        state: &'a State,
        relation: &'a Relation,
    ) -> Vec<Version<'a>> {
        state.versions(relation, Timestamp::from_ms(self.context.clock.now_ms()))
    }

    /// Returns the relation or the predecessor that has the rows at a timestamp.
    fn version_at<'a>(
        &self,
        state: &'a State,
        relation: &Definition,
        at: Timestamp,
    ) -> Result<&'a Relation> {
        let (url, name) = (relation.url(), &relation.name);
        let newest = state.relations.get(url).ok_or_else(|| dropped(url))?;
        if state.discarded().iter().any(|period| period.after < at && at < period.until) {
            return Err(Error::Invalid(format!(
                "timestamp {at} is beyond the history of '{name}': the restore of a backup has discarded it"
            )));
        }
        let versions = self.versions(state, newest);
        let found = versions.iter().find(|version| at >= version.earliest);
        found.map(|version| version.relation).ok_or_else(|| {
            let (earliest, cause) = (earliest_of(&versions), cause_of_start(name, newest, &versions));
            Error::Invalid(format!(
                "timestamp {at} is beyond the history of '{name}', which begins at {earliest}; {cause}"
            ))
        })
    }

    /// Lists the files of the version that has the rows at a timestamp, and returns its definition.
    async fn load_version(
        self: &Arc<Self>,
        relation: &Definition,
        at: Timestamp,
    ) -> Result<Arc<Definition>> {
        let version =
            Arc::clone(&self.version_at(&self.shared().state, relation, at)?.stored.definition);
        self.load(&version).await.map(|_| version)
    }

    /// Returns the timestamp at which the history of a relation passes from this predecessor to the next
    /// version, if it reaches that far.
    pub fn switch_after(&self, relation: &Definition, predecessor: &str) -> Option<Timestamp> {
        let state = &self.shared().state;
        let versions = self.versions(state, state.relations.get(relation.url())?);
        let pair = versions.windows(2).find(|pair| pair[1].relation.handle.url == predecessor)?;
        Some(pair[0].earliest)
    }

    /// Returns an exact follower of the changes after a timestamp, which the relation must have reached.
    /// Also returns the version that it follows, which is a predecessor if the timestamp is before a switch.
    ///
    /// # Errors
    /// `Invalid` if the timestamp is beyond the history; `Storage`.
    #[boxed]
    pub async fn follow_after(
        self: &Arc<Self>,
        relation: &Definition,
        at: Timestamp,
    ) -> Result<(Arc<Definition>, Follower)> {
        let version = self.load_version(relation, at).await?;
        let follower = self.change(|shared| {
            self.version_at(&shared.state, relation, at)?;
            let position = Position { changed: at, is_eager: true, is_exact: true };
            Follower::at(self, shared, version.url(), position)
                .ok_or_else(|| dropped(version.url()))
        })?;
        Ok((version, follower))
    }

    /// Returns the rows of a relation at a timestamp that it has reached: the newest rows of its version of
    /// that time, with the later changes undone. Also returns whether it has changed at exactly that timestamp.
    ///
    /// # Errors
    /// `Invalid` if the timestamp is beyond the history; `Storage`; `Memory`.
    #[boxed]
    pub async fn rows_at(
        self: &Arc<Self>,
        relation: &Definition,
        at: Timestamp,
    ) -> Result<(Snapshot, bool)> {
        self.load_version(relation, at).await?;
        let (snapshot, changes, has_changed) = {
            let state = &self.shared().state;
            let version = self.version_at(state, relation, at)?;
            let (stored, snapshot) = (&version.stored, version.snapshot(Timestamp::MAX));
            let changes: Vec<Arc<Change>> = stored.between(at, Timestamp::MAX).cloned().collect();
            let first = stored.between(at.previous(), Timestamp::MAX).next();
            let has_changed = at == stored.switched()
                || first.is_some_and(|change| change.each_step().any(|step| step.0 == at));
            (snapshot.ok_or_else(|| dropped(relation.url()))?, changes, has_changed)
        };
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

fn earliest_of(versions: &[Version<'_>]) -> Timestamp {
    versions.last().map_or_default(|oldest| oldest.earliest)
}

/// Says why a history does not reach further back.
fn cause_of_start(name: &str, newest: &Relation, versions: &[Version<'_>]) -> String {
    let oldest = versions.last().map_or(newest, |oldest| oldest.relation);
    let (stored, earliest) = (&oldest.stored, earliest_of(versions));
    let kind = if stored.view.is_some() { "MATERIALIZED VIEW" } else { "TABLE" };
    let advice =
        format!("keep more with ALTER {kind} {name} SET HISTORY = INTERVAL '1' HOUR, for example");
    if oldest.is_history_full && stored.explicit_history().is_some() {
        "its history has reached the limit of its size".to_owned()
    } else if earliest == stored.switched() && stored.view.is_none() {
        format!("its source copied it again then; {advice}")
    } else if earliest == stored.switched() {
        format!("it was rebuilt or replaced then; {advice}")
    } else if Some(earliest) == stored.created {
        "it was created then".to_owned()
    } else {
        advice
    }
}

fn negated(batch: Batch) -> Result<Batch> {
    let (rows, weights) = batch.into_parts();
    let weights = weights.unwrap_or_else(|| Int8Array::from_value(1, rows.num_rows()));
    Batch::changes(rows, weights.unary(|weight| -weight))
}
