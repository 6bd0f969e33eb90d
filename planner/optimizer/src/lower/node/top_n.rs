//! Lowers Top-N.
//!
//! A ranking of updating rows stores all of them, and state spills only by whole keys. So a view ranks the rows
//! of a large group twice: first within buckets of their hashes, and then the first rows of all buckets.

use std::sync::Arc;

use arrow::datatypes::FieldRef;
use datafusion::common::DFSchemaRef;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_binder::infer::{RANKED_BUCKETS, choose};
use rainstorm_binder::stream::{Derived, State, TopN, is_arrival, unaliased};
use rainstorm_core::graph::{ChangelogMode, Emit, OperatorSpec, TopNSpec};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::wording::with_sql_types;
use rainstorm_functions::bucket_of;

use super::keyed::Ordered;
use crate::lower::relation::{Relation, field_of};
use crate::lower::{EXPIRED_KEYS, Lowering};
use crate::rewrite::samples::names;

/// About how many rows the first ranking passes on, at most.
const CANDIDATES_MAX: u64 = 1 << 15;
/// With fewer buckets, the first ranking is not worth its cost.
const BUCKETS_MIN: u64 = 16;
const BUCKETS_MAX: u64 = 4096;

impl Lowering<'_> {
    pub(in crate::lower) fn top_n(
        &mut self,
        top: &TopN,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let Ordered { input, keys, order_by } = match self.bucket(top, below) {
            Some(bucket) => self.first_of_buckets(top, below, bucket)?,
            None => self.ordered(below, &top.keys, &top.order_by)?,
        };
        let changelog = node.properties.changes;
        let spec = TopNSpec {
            keys: keys.clone(),
            order_by,
            ranking: top.ranking,
            offset: top.offset,
            last: top.last,
            numbered: top.number.is_some(),
            input: below.properties.changes,
            emit: if changelog == ChangelogMode::Retract { Emit::Changes } else { Emit::Final },
            window: top.window(&below.properties).map(|(key, after_ms, window)| {
                let lateness_ms =
                    window.kind.firing.updates().map_or(0, |updates| updates.lateness_ms);
                (keys[key], after_ms.saturating_add(lateness_ms))
            }),
            expects_one: false,
            ttl: self.longer_ttl,
        };
        self.warn_of_rows(&spec, node, &input)?;
        let is_updating = spec.window.is_some() && spec.emit == Emit::Changes;
        let rows = self.append_in(
            top.zone(&below.properties),
            input,
            &keys,
            OperatorSpec::TopN(spec),
            top.number.as_slice(),
            changelog,
        )?;
        Ok(if is_updating { self.without_watermark(rows) } else { rows })
    }

    /// Returns the bucket of an input row, if the rows are ranked in buckets first.
    fn bucket(&self, top: &TopN, below: &Derived<'_>) -> Option<Expr> {
        let (known, schema) = (&below.properties, below.plan.schema());
        let count = (CANDIDATES_MAX / top.last.max(1)).min(BUCKETS_MAX);
        // All versions of a key are in one bucket, so that they stay in order.
        let key = known.upsert_keys.iter().min_by_key(|key| key.len()).cloned();
        let key = key.unwrap_or_else(|| (0..schema.fields().len()).collect());
        let is_useful = self.is_view
            && self.version >= SemanticsVersion::V5
            && known.changes == ChangelogMode::Retract
            && !known.bounded
            && !key.is_empty()
            && count >= BUCKETS_MIN;
        // A TTL would expire buckets, and each ranking would see another order of arrival.
        let is_same = self.settings.state_ttl.or(self.longer_ttl).is_none()
            && top.window(known).is_none()
            && !top.order_by.iter().any(|sort| is_arrival(&sort.expr, schema, known));
        let is_chosen = || {
            if top.keys.is_empty() {
                let [subject, value] = RANKED_BUCKETS;
                return choose(subject, &|| Some(value.to_owned())).is_some();
            }
            let subject = format!("the ranking by {}", names(&top.keys));
            self.divides(&subject, below, &top.keys, None)
        };
        if !(is_useful && is_same && is_chosen()) {
            return None;
        }
        let columns = key.into_iter().map(|column| Expr::from(schema.qualified_field(column)));
        Some(bucket_of(count as u16, columns))
    }

    /// Keeps the rows that are within the last rank of their bucket. No other can be within it among all rows.
    fn first_of_buckets(
        &mut self,
        top: &TopN,
        below: &Derived<'_>,
        bucket: Expr,
    ) -> Result<Ordered> {
        let keys = [&top.keys[..], &[bucket]].concat();
        let Ordered { input, mut keys, order_by } = self.ordered(below, &keys, &top.order_by)?;
        let spec = TopNSpec {
            keys: keys.clone(),
            order_by: order_by.clone(),
            ranking: top.ranking,
            offset: 0,
            last: top.last,
            numbered: false,
            input: ChangelogMode::Retract,
            emit: Emit::Changes,
            window: None,
            expects_one: false,
            ttl: None,
        };
        let spec = OperatorSpec::TopN(spec);
        let input = self.append_by_keys(input, &keys, spec, &[], ChangelogMode::Retract)?;
        keys.pop();
        Ok(Ordered { input, keys, order_by })
    }

    /// Builds the column for a partition key or sort key.
    pub(in crate::lower) fn ordering_column(
        &self,
        input: &Relation,
        schema: &DFSchemaRef,
        expr: &Expr,
    ) -> Result<(Arc<dyn PhysicalExpr>, FieldRef)> {
        let nodes = input.schema(&self.flow)?;
        let column = input.expr(&self.flow, expr, schema)?;
        let field = match unaliased(expr) {
            Expr::Column(column) => {
                let place = input.node_column(schema.index_of_column(column)?);
                Arc::clone(&nodes.fields()[place.unwrap_or_default()])
            }
            other => field_of(&other.schema_name().to_string(), &column, nodes)?,
        };
        Ok((column, field))
    }

    fn warn_of_rows(
        &mut self,
        spec: &TopNSpec,
        node: &Derived<'_>,
        input: &Relation,
    ) -> Result<()> {
        let is_short = node.properties.state == State::FirstRows;
        if node.properties.bounded
            || spec.window.is_some()
            || self.settings.state_ttl.is_some()
            || (is_short && spec.keys.is_empty())
        {
            return Ok(());
        }
        let schema = input.schema(&self.flow)?;
        let names: Vec<&str> =
            spec.keys.iter().map(|key| schema.field(*key).name().as_str()).collect();
        let by = format!(" by {}", names.join(", "));
        let what = if is_short { "the first rows of every key" } else { "every row" };
        if names.is_empty() {
            self.warn_if_unbounded(
                "TopN keeps every row indefinitely, because any row can enter the top N later"
                    .to_owned(),
            );
            return Ok(());
        }
        self.warn_of_growth(&format!("TopN{} keeps {what}", with_sql_types(&by)), EXPIRED_KEYS);
        Ok(())
    }
}
