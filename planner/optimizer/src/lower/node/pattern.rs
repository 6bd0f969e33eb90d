//! Lowers MATCH_RECOGNIZE.

use std::sync::Arc;

use datafusion::common::internal_err;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, lit};
use rainstorm_binder::stream::{Derived, Navigation, Recognize, unaliased};
use rainstorm_core::graph::{
    ChangelogMode, MatchRecognizeSpec, OperatorSpec, PatternTime, Reference,
};

use super::keyed::Ordered;
use crate::lower::Lowering;
use crate::lower::expr::condition;
use crate::lower::flow::{Distribution, FlowKind, FlowNode, Port};
use crate::lower::relation::Relation;

impl Lowering<'_> {
    pub(in crate::lower) fn recognize(
        &mut self,
        node: &Recognize,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let (time, rule) = (node.time(&below.properties), &node.rule);
        self.check_pattern(node, below, time)?;
        let order_by = if time == PatternTime::Processing { &[][..] } else { &node.order_by };
        let of_rows = node.values.iter().filter(|it| matches!(it.navigation, Navigation::Row(_)));
        let read: Vec<_> =
            node.keys.iter().chain(of_rows.flat_map(|it| &it.expr)).cloned().collect();
        let Ordered { mut input, mut keys, order_by } = self.ordered(below, &read, order_by)?;
        let references = self.references(node, &input, keys.split_off(node.keys.len()))?;
        if time == PatternTime::Event && !node.follows_watermark(&below.properties) {
            input = self.without_watermark(input);
        }
        let Some(conditions) = &node.conditions else {
            return internal_err!("a pattern lacks its conditions");
        };
        let condition =
            |it: &Expr| (*it != lit(true)).then(|| condition(it, &node.columns)).transpose();
        let columns = Arc::clone(node.columns.inner());
        let spec = MatchRecognizeSpec {
            keys: keys.clone(),
            order_by,
            time,
            variables: rule.variables.clone(),
            pattern: rule.pattern.clone(),
            within_ms: rule.within_ms,
            skip: rule.skip,
            references,
            outputs: (0..rule.measured).collect(),
            conditions: conditions.iter().map(condition).collect::<Result<_>>()?,
            columns: Arc::clone(&columns),
        };
        let parallelism = self.tasks_for(&keys);
        let distribution =
            if keys.is_empty() { Distribution::Single } else { Distribution::Keys(keys) };
        let found = self.flow.add(FlowNode {
            schema: Arc::new(columns.project(&spec.outputs)?),
            kind: FlowKind::Operator(OperatorSpec::MatchRecognize(spec)),
            ports: vec![Port { from: input.nodes, distribution }],
            changelog: ChangelogMode::AppendOnly,
            parallelism,
            partitioned: None,
        });
        Ok(Relation::of_node(found, rule.measured))
    }

    fn check_pattern(
        &mut self,
        node: &Recognize,
        below: &Derived<'_>,
        time: PatternTime,
    ) -> Result<()> {
        let input = &below.properties;
        let has_match_time = node.values.iter().any(|it| it.navigation == Navigation::MatchTime);
        if input.changes == ChangelogMode::Retract {
            return self.unsupported("MATCH_RECOGNIZE over an updating input", "");
        }
        if !input.bounded && time != PatternTime::Processing && !node.follows_watermark(input) {
            return self.unsupported(
                "MATCH_RECOGNIZE over an unbounded input in this order",
                "begin its ORDER BY with the event time or the processing time, ascending",
            );
        }
        if time == PatternTime::Processing && node.order_by.len() > 1 {
            return self
                .unsupported("MATCH_RECOGNIZE with a sort key after the processing time", "");
        }
        if time == PatternTime::End && (node.rule.within_ms.is_some() || has_match_time) {
            let what = if has_match_time { "MATCH_ROWTIME" } else { "WITHIN" };
            return self.unsupported(
                format!("{what} in this order"),
                "begin ORDER BY with an ascending timestamp",
            );
        }
        if !input.bounded && node.rule.within_ms.is_none() {
            self.warn_if_unbounded(
                "MatchRecognize keeps the rows of a partial match indefinitely; add WITHIN"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Converts the values of a node. `columns` has the input column of each that reads one row.
    fn references(
        &self,
        node: &Recognize,
        input: &Relation,
        columns: Vec<usize>,
    ) -> Result<Vec<Reference>> {
        let mut columns = columns.into_iter();
        let values = node.values.iter().zip(node.columns.fields());
        let references = values.map(|(value, field)| {
            match (value.navigation, value.expr.as_ref().map(unaliased)) {
                (Navigation::Row(row), _) => {
                    Ok(Reference::Column { row, column: columns.next().unwrap_or_default() })
                }
                (Navigation::Aggregate(variable), Some(Expr::AggregateFunction(call))) => {
                    let call = self.call(call, Arc::clone(field), input, node.input.schema())?;
                    Ok(Reference::Aggregate { variable, call })
                }
                (Navigation::Aggregate(_), _) => {
                    self.unsupported(format!("{} in MATCH_RECOGNIZE", value.name), "")
                }
                (Navigation::Classifier, _) => Ok(Reference::Classifier),
                (Navigation::MatchTime, _) => Ok(Reference::MatchTime),
            }
        });
        references.collect()
    }
}
