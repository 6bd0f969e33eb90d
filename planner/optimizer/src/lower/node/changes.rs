//! Lowers the nodes above a source that emits changes.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use rainstorm_binder::stream::{ChangelogNormalize, Derived, Normalization};
use rainstorm_core::graph::{ChangelogMode, ChangelogNormalizeSpec, OperatorSpec};

use crate::lower::Lowering;
use crate::lower::flow::{Distribution, FlowKind, FlowNode, Port, schema_of};
use crate::lower::node::keyed::Ordered;
use crate::lower::relation::{Relation, Slot};

impl Lowering<'_> {
    pub(in crate::lower) fn normalize(
        &mut self,
        normalize: &ChangelogNormalize,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let columns = below.plan.schema().columns().into_iter();
        let origins = columns.filter(|column| normalize.origins.contains(&column.name));
        let compared: Vec<_> =
            normalize.keys.iter().cloned().chain(origins.map(Expr::Column)).collect();
        let Ordered { mut input, mut keys, .. } = self.ordered(below, &compared, &[])?;
        let preferred = keys.split_off(normalize.keys.len());
        if normalize.purpose == Normalization::Duplicates {
            input.nodes = self.upserts(&input.nodes, &keys);
        }
        let spec = ChangelogNormalizeSpec {
            partition_by: keys[..normalize.partition_keys].to_vec(),
            keys,
            preferred,
            replaces: normalize.purpose != Normalization::Metadata,
            ttl: self.longer_ttl,
        };
        if !below.properties.bounded && self.settings.state_ttl.is_none() {
            let what = if spec.replaces {
                "the last row of every key"
            } else {
                "every row, for its metadata columns,"
            };
            self.warn_of_growth(
                &format!("ChangelogNormalize keeps {what}"),
                "idle keys, but a change of an expired key then no longer retracts its old row",
            );
        }
        let partition_by = spec.partition_by.clone();
        let spec = OperatorSpec::ChangelogNormalize(spec);
        self.append_by_keys(input, &partition_by, spec, &[], ChangelogMode::Retract)
    }

    /// Lowers [`ChangelogLines`](rainstorm_binder::stream::ChangelogLines). The operator puts the row kind
    /// first, and the plan has it last.
    pub(in crate::lower) fn changelog_lines(
        &mut self,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let input = self.lower(below)?.assign_windows(&mut self.flow)?;
        let rows = self.laid_out(&input, below.plan.schema())?;
        let columns = below.plan.schema().fields().len();
        let kind = &node.plan.schema().fields()[columns];
        let encode = |rows| {
            let FlowNode { schema, parallelism, .. } = self.flow.node(rows);
            let fields = [Arc::clone(kind)].into_iter().chain(schema.fields().iter().cloned());
            let node = FlowNode {
                kind: FlowKind::Operator(OperatorSpec::ChangelogEncode(Vec::new())),
                ports: vec![Port { from: vec![rows], distribution: Distribution::Forward }],
                schema: schema_of(fields.collect()),
                changelog: ChangelogMode::AppendOnly,
                parallelism: *parallelism,
                partitioned: None,
            };
            self.flow.add(node)
        };
        let nodes = rows.into_iter().map(encode).collect();
        let columns = (1..=columns).chain([0]).map(Slot::Node).collect();
        Ok(Relation { nodes, columns, pending: None })
    }
}
