//! Sends a small side of a join to every subtask, so that the rows of the large side stay where they are.
//!
//! The small side must be a bounded table of files, whose rows the join does not preserve. The join is then a
//! `LookupJoin`, which stores no row of the other side.

use datafusion::common::{JoinType, NullEquality};
use datafusion::error::Result;
use datafusion::logical_expr::Join;
use rainstorm_binder::infer::{self, choose};
use rainstorm_binder::stream::{Derived, StateTtl, conditions};
use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::graph::{ChangelogMode, LookupJoinSpec, OperatorSpec};
use rainstorm_core::semantics::SemanticsVersion;

use super::join::{Sides, joined_columns};
use crate::lower::Lowering;
use crate::lower::flow::{Distribution, Port};
use crate::lower::relation::Relation;
use crate::lower::scan_site::ScanSite;
use crate::rewrite::estimated_rows;

/// Every subtask holds all rows of the small side, and cannot spill them.
const SMALL_ROWS_MAX: u64 = 100_000;
/// The other side has at least this many times as many rows.
const LARGER_FACTOR: f64 = 10.0;
/// The exchange of fewer rows takes no noticeable time.
const LARGE_ROWS_MIN: f64 = 100_000.0;

impl Lowering<'_> {
    /// Returns the side of a regular join that is broadcast, if one is.
    pub(super) fn broadcast_side(&self, join: &Join, sides: [&Derived<'_>; 2]) -> Option<usize> {
        let is_plain = |side: &&Derived<'_>| {
            side.properties.changes == ChangelogMode::AppendOnly
                && StateTtl::of(side.plan).is_none()
        };
        let may_broadcast = self.version >= SemanticsVersion::V5
            && !self.is_view
            && !join.on.is_empty()
            && join.null_equality == NullEquality::NullEqualsNothing
            && self.settings.state_ttl.or(self.longer_ttl).is_none()
            && self.settings.stays_open.is_none()
            && sides.iter().all(is_plain);
        let candidates: &[usize] = match join.join_type {
            JoinType::Inner if may_broadcast => &[1, 0],
            JoinType::Left if may_broadcast => &[1],
            _ => &[],
        };
        candidates.iter().copied().find(|small| self.is_broadcast(sides[*small], sides[1 - small]))
    }

    fn is_broadcast(&self, small: &Derived<'_>, large: &Derived<'_>) -> bool {
        let Some(ScanSite { table, .. }) = ScanSite::of(small.plan) else { return false };
        let is_small = |rows: &u64| {
            *rows <= SMALL_ROWS_MAX
                && estimated_rows(large) >= LARGE_ROWS_MIN.max(*rows as f64 * LARGER_FACTOR)
        };
        // The large side waits until the small one has ended, so a shared source would deadlock.
        small.properties.bounded
            && table.connector == DEFAULT_CONNECTOR
            && self.sites.is_scanned_once(&table)
            && choose(&format!("the join with {}", table.name), &|| {
                infer::rows(&table).filter(is_small).map(|_| "broadcast".to_owned())
            })
            .is_some()
    }

    /// Joins two sides, of which the one with the index `small` is broadcast.
    pub(super) fn broadcast_join(
        &mut self,
        join: &Join,
        Sides { left, right, mut on }: Sides,
        small: usize,
        changelog: ChangelogMode,
    ) -> Result<Relation> {
        let mut schemas = [join.left.schema(), join.right.schema()];
        let sides = if small == 1 {
            Sides { left, right, on }
        } else {
            schemas.reverse();
            on = on.into_iter().map(|(left, right)| (right, left)).collect();
            Sides { left: right, right: left, on }
        };
        let filter = self.condition(schemas, &sides, conditions(join))?;
        let spec = LookupJoinSpec { join_type: join.join_type, on: sides.on.clone(), filter };
        let table = Port { from: sides.right.nodes.clone(), distribution: Distribution::Broadcast };
        let ports = (sides.left.nodes.clone(), Some(table));
        let node = self.add_lookup(
            OperatorSpec::LookupJoin(spec),
            &sides,
            ports,
            (join.join_type, changelog),
        )?;
        let mut columns = joined_columns(&sides, join.join_type, &self.flow)?;
        if small == 0 {
            columns.rotate_left(sides.left.columns.len());
        }
        Ok(Relation { nodes: vec![node], columns, pending: None })
    }
}
