//! The round of maintenance that follows a commit.

use std::collections::BTreeSet;
use std::time::Duration;

use rainstorm_core::Result;

use super::Committer;
use crate::catalog::Table;
use crate::commit::progress::Progress;
use crate::maintenance::{cleanup, compaction, expiry};
use crate::sink::target::check_writable;
use crate::spec::update::Update;
use crate::write::names::Owner;

/// The shortest time between two searches for uncommitted files. A search lists the table's files.
const SEARCH_INTERVAL: Duration = Duration::from_mins(10);
/// The user is warned of a follower that keeps more snapshots from expiring.
const SPARED_SNAPSHOTS_MAX: usize = 1000;

impl Committer {
    pub(in crate::sink) async fn maintain(&mut self, owner: &Owner) -> Result<()> {
        if self.maintenance == Some(false) {
            return Ok(());
        }
        let mut table = self.handle.load().await?;
        if self.maintenance_of(&table) != Some(true) {
            return Ok(());
        }
        check_writable(&table)?;
        let now = self.context.clock.instant();
        // It stays set if the round fails or is dropped.
        let had_orphans = std::mem::replace(&mut self.has_orphans, true);
        let searches = had_orphans && now >= self.next_search;
        let Self { handle, manifests, context, .. } = self;
        let has_left_files =
            compaction::compact(handle, &mut table, owner, manifests, &context.clock).await?;
        if table.metadata.property("gc.enabled") == Some(false) {
            return Ok(());
        }
        let mut candidates = self.expire(&mut table, owner).await?;
        if searches {
            self.next_search = now + SEARCH_INTERVAL;
            match cleanup::settled(&table, owner).await {
                Ok(urls) => candidates.extend(urls),
                Err(error) => {
                    self.warn_once(format!("uncommitted files are not deleted: {error}"));
                }
            }
        }
        cleanup::delete_unused(&table, &candidates).await?;
        self.has_orphans = has_left_files || (had_orphans && !searches);
        Ok(())
    }

    /// Expires snapshots, and sets `table` to the result. Returns the files that they needed.
    async fn expire(&mut self, table: &mut Table, owner: &Owner) -> Result<BTreeSet<String>> {
        let metadata = &table.metadata;
        let mut expired = expiry::unretained(metadata, self.context.clock.now_ms());
        // The next upsert checks the snapshots that follow the sink's last.
        let own = Progress::of(metadata, owner)?.sequence_number;
        expired.retain(|snapshot| snapshot.sequence_number <= own);
        if expiry::is_worthwhile(expired.len(), metadata)
            && let Some((needed, job)) = expiry::slowest_follower(metadata, &self.context).await?
            && expired.extract_if(.., |it| it.sequence_number >= needed).count()
                > SPARED_SNAPSHOTS_MAX
        {
            self.warnings.push(format!(
                "job '{job}' keeps more than {SPARED_SNAPSHOTS_MAX} snapshots from expiring; resume or remove it"
            ));
        }
        if !expiry::is_worthwhile(expired.len(), metadata) {
            return Ok(BTreeSet::new());
        }
        // Some servers accept only one snapshot in an update.
        let updates = expired
            .iter()
            .map(|it| Update::RemoveSnapshots { snapshot_ids: vec![it.id] })
            .collect();
        let files = cleanup::reachable(table, expired).await?;
        let committed = self.handle.commit(table, updates).await;
        *table = match committed {
            Ok(Some(latest)) => latest,
            // The snapshots may be gone all the same. If not, they still protect their files.
            _ => match self.handle.load().await? {
                latest if latest.url != table.url => latest,
                same => committed.map(|_| same)?,
            },
        };
        Ok(files)
    }
}
