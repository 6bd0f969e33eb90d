//! Lowers the joins that give each row one version of its key.

use std::sync::Arc;

use datafusion::common::{JoinType, NullEquality};
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_expr::expressions::{Column, is_not_null};
use rainstorm_binder::stream::{Derived, TemporalJoin, VersionChoice};
use rainstorm_core::connector::SourceMode;
use rainstorm_core::graph::{
    ChangelogMode, ChangelogNormalizeSpec, OperatorSpec, ReplaceWatermarkSpec, SortKey,
    TemporalJoinSpec,
};
use rainstorm_core::option::metadata_key;
use rainstorm_core::time::Zone;
use rainstorm_parser::types::type_sql;

use super::join::Sides;
use crate::lower::Lowering;
use crate::lower::relation::Relation;
use crate::lower::scan_site::ScanSite;

impl Lowering<'_> {
    pub(in crate::lower) fn temporal_join(
        &mut self,
        join: &TemporalJoin,
        known: [&Derived<'_>; 2],
    ) -> Result<Relation> {
        let timed = join.timed_sides(known.map(|side| &side.properties));
        self.check_temporal_join(join, known, timed)?;
        let VersionChoice { on, left_time, right_time, order_by, exists, filter, .. } =
            &join.choice;
        let mut keys = on.iter().cloned().unzip::<_, _, Vec<_>, Vec<_>>().into();
        let schemas = [&**join.left.schema(), join.right.schema()];
        let nulls = NullEquality::NullEqualsNothing;
        self.mark_outer_keys(&mut keys, schemas, join.choice.join_type, nulls)?;
        let [left_keys, right_keys] = keys;
        let ordering = order_by.iter().map(|sort| &sort.expr);
        let of_left: Vec<_> = left_keys.iter().chain(left_time).cloned().collect();
        let of_right: Vec<_> =
            right_keys.iter().chain(right_time).chain(exists).chain(ordering).cloned().collect();

        let left = self.ordered(known[0], &of_left, &[])?;
        self.lookups += usize::from(join.is_lookup());
        let right = self.ordered(known[1], &of_right, &[]);
        self.lookups -= usize::from(join.is_lookup());
        let right = right?;
        let (mut left_columns, mut right_columns) = (left.keys.into_iter(), right.keys.into_iter());
        let on = left_columns.by_ref().zip(right_columns.by_ref()).take(on.len()).collect();
        let [left, right] =
            [(left.input, timed[0]), (right.input, timed[1])].map(|(side, is_timed)| {
                if is_timed || join.is_lookup() { side } else { self.without_watermark(side) }
            });
        let mut sides =
            Sides { left: self.with_a_column(left)?, right: self.with_a_column(right)?, on };

        if hides_versions(known[1]) {
            let keys: Vec<_> = sides.on.iter().map(|(_, key)| *key).collect();
            sides.right.nodes = self.upserts(&sides.right.nodes, &keys);
        }

        let changelog = known[0].properties.changes;
        let join_type = if changelog == ChangelogMode::Retract {
            JoinType::Left
        } else {
            join.choice.join_type
        };
        let schemas = [join.left.schema(), join.right.schema()];
        let spec = TemporalJoinSpec {
            join_type,
            on: sides.on.clone(),
            left_time: left_columns.next(),
            right_time: right_time.as_ref().and_then(|_| right_columns.next()),
            nearest: join.choice.nearest,
            exists: exists.as_ref().and_then(|_| right_columns.next()),
            order_by: (order_by.iter().zip(right_columns))
                .map(|(sort, column)| SortKey {
                    column,
                    descending: !sort.asc,
                    nulls_first: sort.nulls_first,
                })
                .collect(),
            filter: self.condition(schemas, &sides, filter.iter().cloned().collect())?,
        };
        let joined = self.add_temporal_join(spec, &sides, changelog)?;
        match changelog {
            ChangelogMode::Retract => self.remembering(joined, &sides, join.choice.join_type),
            ChangelogMode::AppendOnly if timed[0] || join.is_lookup() => Ok(joined),
            ChangelogMode::AppendOnly => Ok(self.without_watermark(joined)),
        }
    }

    fn add_temporal_join(
        &mut self,
        spec: TemporalJoinSpec,
        sides: &Sides,
        changelog: ChangelogMode,
    ) -> Result<Relation> {
        if let Some(time) = spec.right_time {
            let time = sides.right.schema(&self.flow)?.field(time).data_type();
            if !TemporalJoinSpec::can_compare(time) {
                return self
                    .unsupported(format!("a streaming join as of a {}", type_sql(time)), "");
            }
        }
        let join_type = spec.join_type;
        self.add_join(OperatorSpec::TemporalJoin(spec), join_type, sides, changelog, Zone::UTC)
    }

    fn check_temporal_join(
        &self,
        join: &TemporalJoin,
        known: [&Derived<'_>; 2],
        timed: [bool; 2],
    ) -> Result<()> {
        let [left, right] = known.map(|side| &side.properties);
        if join.is_lookup() {
            if !is_plain_table(known[1]) {
                return self.unsupported(
                    "a lookup in a query over more than one changing table",
                    "use a regular join",
                );
            }
            if left.changes == ChangelogMode::Retract && join.choice.on.is_empty() {
                return self.unsupported(
                    "a lookup without a key for an updating input",
                    "use a regular join",
                );
            }
            return Ok(());
        }
        if left.changes == ChangelogMode::Retract
            || (join.choice.is_as_of && right.changes == ChangelogMode::Retract)
        {
            return self.unsupported(
                "a join as of an event time over an updating input",
                "use a regular join, or FOR SYSTEM_TIME AS OF PROCTIME()",
            );
        }
        match [("left", left, timed[0]), ("right", right, timed[1])]
            .iter()
            .find(|it| !it.1.bounded && !it.2)
        {
            None => Ok(()),
            Some(_) if !join.choice.nearest.looks_back() => self.unsupported(
                "ASOF JOIN with a later row of an unbounded input",
                "no watermark shows that such a row will not come: compare with >= or >",
            ),
            Some((side, ..)) => self.unsupported(
                format!(
                    "a join as of a time that is not the event time of its unbounded {side} side"
                ),
                "declare WATERMARK FOR that column",
            ),
        }
    }

    /// Holds the watermark of rows back until their end.
    pub(in crate::lower) fn without_watermark(&mut self, mut rows: Relation) -> Relation {
        for node in &mut rows.nodes {
            let spec = OperatorSpec::ReplaceWatermark(ReplaceWatermarkSpec::Held);
            *node = self.flow.chain(*node, spec, Arc::clone(self.flow.schema(*node)), Some);
        }
        rows
    }

    /// Gives each retraction the columns that its row has found, which may have changed since.
    /// `joined` is a left join in which no row has two matches, and the result is a `join_type` join.
    pub(super) fn remembering(
        &mut self,
        joined: Relation,
        sides: &Sides,
        join_type: JoinType,
    ) -> Result<Relation> {
        let width = sides.left.schema(&self.flow)?.fields().len();
        let partition_by: Vec<_> = sides.on.iter().map(|(left, _)| *left).collect();
        let spec = OperatorSpec::ChangelogNormalize(ChangelogNormalizeSpec {
            keys: (0..width).collect(),
            partition_by: partition_by.clone(),
            preferred: Vec::new(),
            replaces: false,
            ttl: self.longer_ttl,
        });
        let mut rows =
            self.append_by_keys(joined, &partition_by, spec, &[], ChangelogMode::Retract)?;
        if let (JoinType::Inner, [(_, key), ..]) = (join_type, sides.on.as_slice()) {
            let schema = Arc::clone(rows.schema(&self.flow)?);
            let found =
                is_not_null(Arc::new(Column::new(schema.field(width + key).name(), width + key)))?;
            rows.nodes =
                vec![self.flow.chain(rows.nodes[0], OperatorSpec::Filter(found), schema, Some)];
        }
        Ok(rows)
    }
}

/// Returns whether the old rows of a table's updates would look like deletions. They do not if the
/// time of a change comes from its metadata, and is thus the same for both rows.
fn hides_versions(table: &Derived<'_>) -> bool {
    let Some(site) = ScanSite::of(table.plan) else {
        return table.inputs.iter().any(hides_versions);
    };
    let fields = site.table.physical_schema();
    let is_metadata = |column: &datafusion::common::Column| {
        fields.field_with_name(&column.name).is_ok_and(|field| metadata_key(field).is_some())
    };
    let has_own_time =
        site.watermark.is_some_and(|(time, _)| time.column_refs().into_iter().any(is_metadata));
    site.table.source_mode() == Some(SourceMode::Changelog) && !has_own_time
}

/// Returns whether only stateless nodes lie between a plan and its one table, so that the source
/// can say when the existing rows have been read.
fn is_plain_table(node: &Derived<'_>) -> bool {
    match (node.plan, node.inputs.as_slice()) {
        (LogicalPlan::TableScan(_) | LogicalPlan::EmptyRelation(_), _) => true,
        (
            LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_),
            [input],
        ) => is_plain_table(input),
        _ => false,
    }
}
