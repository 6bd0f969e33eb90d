//! Lowers Top-N.

use std::sync::Arc;

use arrow::datatypes::FieldRef;
use datafusion::common::DFSchemaRef;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_core::graph::{ChangelogMode, Emit, OperatorSpec, TopNSpec};
use rainstorm_core::wording::with_sql_types;

use super::keyed::Ordered;
use crate::lower::relation::{Relation, field_of};
use crate::lower::{EXPIRED_KEYS, Lowering};
use crate::stream::{Derived, State, TopN, unaliased};

impl Lowering<'_> {
    pub(in crate::lower) fn top_n(
        &mut self,
        top: &TopN,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let Ordered { input, keys, order_by } = self.ordered(below, &top.keys, &top.order_by)?;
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
