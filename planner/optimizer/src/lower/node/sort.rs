//! Lowers ORDER BY over bounded input or by event time, and LIMIT inside a query.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::logical_expr::{FetchType, Limit, LogicalPlan, SkipType, Sort};
use rainstorm_binder::stream::{Derived, is_temporal_sort};
use rainstorm_core::graph::{
    ChangelogMode, LimitSpec, OperatorSpec, SortKey, SortSpec, TemporalSortSpec,
};

use crate::lower::Lowering;
use crate::lower::flow::{Distribution, FlowKind, FlowNode, Port};
use crate::lower::relation::{Relation, field_of};
use crate::lower::scan_site::ScanSite;

impl Lowering<'_> {
    /// Gathers all rows in one subtask and applies a limit.
    pub(in crate::lower) fn limit(
        &mut self,
        input: Relation,
        limit: LimitSpec,
    ) -> Result<Relation> {
        let (input, _) = input.compact(&mut self.flow, &[])?;
        self.single(input, OperatorSpec::Limit(limit))
    }

    /// Lowers a LIMIT. A sort below it keeps only the rows that the limit needs.
    pub(in crate::lower) fn first(
        &mut self,
        limit: &Limit,
        input: &Derived<'_>,
    ) -> Result<Relation> {
        if input.properties.changes != ChangelogMode::AppendOnly {
            return self.unsupported(
                "LIMIT over an updating input inside a streaming query",
                "LIMIT inside a streaming query requires an append-only input",
            );
        }
        let (SkipType::Literal(offset), FetchType::Literal(count)) =
            (limit.get_skip_type()?, limit.get_fetch_type()?)
        else {
            return self.unsupported("LIMIT of an expression", "");
        };
        let limit = LimitSpec {
            offset: offset as u64,
            count: count.map_or(u64::MAX, |count| count as u64),
        };
        let rows = self.wanted(input, limit.offset.saturating_add(limit.count))?;
        self.limit(rows, limit)
    }

    /// Lowers a plan of which only the first `count` rows are needed, including a projection above
    /// a sort.
    fn wanted(&mut self, input: &Derived<'_>, count: u64) -> Result<Relation> {
        match (input.plan, input.inputs.as_slice()) {
            (LogicalPlan::Sort(sort), [input]) => self.sort(sort, input, count),
            (LogicalPlan::Projection(projection), [input])
                if ScanSite::of(input.plan).is_none() =>
            {
                let rows = self.wanted(input, count)?;
                self.projected(projection, rows)
            }
            _ => self.lower(input),
        }
    }

    /// Lowers an ORDER BY of which only the first `count` rows are needed.
    pub(in crate::lower) fn sort(
        &mut self,
        sort: &Sort,
        input: &Derived<'_>,
        count: u64,
    ) -> Result<Relation> {
        let is_temporal = is_temporal_sort(&sort.expr, sort.input.schema(), &input.properties);
        if !Self::ends(input) && !is_temporal {
            return self.unsupported(
                "ORDER BY inside a streaming query",
                "ORDER BY needs bounded tables, or insertions and their ascending event time first",
            );
        }
        let rows = self.lower(input)?.assign_windows(&mut self.flow)?;
        let schema = Arc::clone(rows.schema(&self.flow)?);
        let mut by = Vec::with_capacity(sort.expr.len());
        for (number, key) in sort.expr.iter().enumerate() {
            let expr = rows.expr(&self.flow, &key.expr, sort.input.schema())?;
            let field = field_of(&format!("order_by_{number}"), &expr, &schema)?;
            by.push((expr, field));
        }
        let (rows, places) = rows.compact(&mut self.flow, &by)?;
        let keys = sort.expr.iter().zip(places).map(|(key, column)| SortKey {
            column,
            descending: !key.asc,
            nulls_first: key.nulls_first,
        });
        let keys = keys.collect();
        if is_temporal {
            return self.single(rows, OperatorSpec::TemporalSort(TemporalSortSpec { keys }));
        }
        self.single(rows, OperatorSpec::Sort(SortSpec { keys, count }))
    }

    /// Returns whether an input is bounded and append-only.
    fn ends(input: &Derived<'_>) -> bool {
        let known = &input.properties;
        known.bounded && known.changes == ChangelogMode::AppendOnly
    }

    /// Adds an operator with parallelism 1 that does not change the columns.
    fn single(&mut self, input: Relation, spec: OperatorSpec) -> Result<Relation> {
        let schema = Arc::clone(input.schema(&self.flow)?);
        let node = self.flow.add(FlowNode {
            kind: FlowKind::Operator(spec),
            ports: vec![Port { from: input.nodes, distribution: Distribution::Single }],
            schema,
            changelog: ChangelogMode::AppendOnly,
            parallelism: 1,
            partitioned: None,
        });
        Ok(Relation { nodes: vec![node], ..input })
    }
}
