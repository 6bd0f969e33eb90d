//! Chooses the snapshots that expire.

use std::collections::HashSet;

use rainstorm_core::Result;
use rainstorm_core::connector::{ConnectorContext, PositionStore};
use rainstorm_core::time::{DAY_MS, TimestampMs};

use crate::source::log_name;
use crate::spec::metadata::{Metadata, ReferenceKind, Snapshot};

pub(crate) const SNAPSHOTS_MIN: &str = "history.expire.min-snapshots-to-keep";
pub(crate) const AGE_MAX: &str = "history.expire.max-snapshot-age-ms";

/// Returns the snapshots that neither the table's policy nor a branch or a tag retains.
pub(crate) fn unretained(table: &Metadata, now: TimestampMs) -> Vec<&Snapshot> {
    let is_young = |snapshot: &Snapshot, age_max: Option<i64>| {
        now.saturating_sub(snapshot.timestamp_ms)
            < age_max.or(table.property(AGE_MAX)).unwrap_or(5 * DAY_MS)
    };
    let mut retained = HashSet::new();
    for (name, reference) in &table.refs {
        retained.insert(reference.snapshot_id);
        if reference.kind == ReferenceKind::Branch {
            let count =
                reference.min_snapshots_to_keep.or(table.property(SNAPSHOTS_MIN)).unwrap_or(1);
            let history = table.history(name).into_iter().enumerate();
            let kept = history.take_while(|(index, it)| {
                *index < count || is_young(it, reference.max_snapshot_age_ms)
            });
            retained.extend(kept.map(|(_, snapshot)| snapshot.id));
        }
    }
    table.snapshots.iter().filter(|it| !retained.contains(&it.id) && !is_young(it, None)).collect()
}

/// Returns whether so many snapshots are worth an expiry, which reads the manifests of all others.
pub(crate) fn is_worthwhile(count: usize, table: &Metadata) -> bool {
    count > table.snapshots.len() / 12
}

/// Returns the lowest sequence number that a follower in this cluster needs, and the name of its job.
pub(crate) async fn slowest_follower(
    table: &Metadata,
    context: &ConnectorContext,
) -> Result<Option<(i64, String)>> {
    // Outside a cluster there is no SDFS, and no follower is recorded.
    let Ok(store) = PositionStore::open(context) else { return Ok(None) };
    let log = log_name(&table.table_uuid);
    let jobs = store.read().await?.into_iter();
    Ok(jobs.filter_map(|job| Some((*job.offsets.get(&log)? as i64, job.script))).min())
}
