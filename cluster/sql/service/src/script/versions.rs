//! Warns a temporal join if a compaction has merged earlier versions of its table.

use std::time::Duration;

use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::graph::{JobGraph, OperatorSpec};
use rainstorm_timeline::Timestamp;

use super::Scripts;
use crate::events::Stop;

impl Scripts {
    /// Returns a warning for each compacted table whose versions a new job is about to read.
    pub(super) async fn warnings_about_versions(
        &self,
        graph: &JobGraph,
    ) -> Result<Vec<String>, Stop> {
        let mut operators = graph.stages.iter().flat_map(|stage| &stage.chain);
        let joins_by_time = operators.any(|operator| {
            matches!(&operator.spec, OperatorSpec::TemporalJoin(join) if join.left_time.is_some())
        });
        let mut warnings = Vec::new();
        let scans = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        for scan in scans.filter(|scan| joins_by_time && scan.watermark.is_some()) {
            let Some(mark) = ManagedScan::of(&scan.options)? else { continue };
            if !mark.reads.has_lines() || mark.relation.key.is_empty() {
                continue;
            }
            let (timeline, relations) = (self.timeline().await?, [mark.relation]);
            let moment = timeline.read(&relations, Timestamp::default(), Duration::ZERO).await?;
            if moment.snapshots.values().any(|rows| rows.files.is_compacted_by_key()) {
                warnings.push(format!(
                    "table '{}' has been compacted, which kept only the last version of each row, so \
                     the temporal join may find no version for an earlier time; to keep all \
                     versions, give the table 'auto-compaction' = 'false'",
                    relations[0].name
                ));
            }
        }
        Ok(warnings)
    }
}
