//! Lowers joins FOR SYSTEM_TIME AS OF a processing time with a bounded table.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::{JoinType, NullEquality};
use datafusion::error::Result;
use datafusion::logical_expr::Join;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{CastExpr, Column};
use rainstorm_binder::stream::{Derived, conditions};
use rainstorm_core::connector::{self, ConnectorContext};
use rainstorm_core::graph::{
    ChangelogMode, Emit, ExternalLookupSpec, LookupJoinSpec, LookupTable, OperatorSpec, Ranking,
    SourceSpec, TopNSpec,
};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};

use super::join::{Sides, joined_columns, joined_schema};
use super::join_names::join_sql;
use crate::lower::Lowering;
use crate::lower::flow::{Distribution, FlowId, FlowKind, FlowNode, Port};
use crate::lower::relation::Relation;

/// The operators between a source and a join, each with the schema of its input.
type Steps = Vec<(SchemaRef, OperatorSpec)>;

impl Lowering<'_> {
    pub(super) fn lookup_join(
        &mut self,
        join: &Join,
        [left, right]: [&Derived<'_>; 2],
    ) -> Result<Relation> {
        if join.null_equality == NullEquality::NullEqualsNull {
            return self.unsupported("IS NOT DISTINCT FROM with FOR SYSTEM_TIME AS OF", "");
        }
        if !matches!(join.join_type, JoinType::Inner | JoinType::Left) {
            return self.unsupported(
                format!("{} FOR SYSTEM_TIME AS OF", join_sql(join)),
                "use JOIN or LEFT JOIN",
            );
        }
        let (stream, table) = (self.lower(left)?, self.lookup_table(right)?);
        let sides = self.sides(join, stream, table, &[])?;
        let filter =
            self.condition([join.left.schema(), join.right.schema()], &sides, conditions(join))?;
        let spec = LookupJoinSpec { join_type: join.join_type, on: sides.on.clone(), filter };
        let changelog = left.properties.changes;
        if let Some((source, steps)) = self.answering_source(&sides.right) {
            return self.external_lookup(spec, &sides, (&source, steps), changelog);
        }
        let table = Port { from: sides.right.nodes.clone(), distribution: Distribution::Broadcast };
        let stream = sides.left.nodes.clone();
        let node = self.add_lookup(
            OperatorSpec::LookupJoin(spec),
            &sides,
            (stream, Some(table)),
            (join.join_type, changelog),
        )?;
        let columns = joined_columns(&sides, join.join_type, &self.flow)?;
        Ok(Relation { nodes: vec![node], columns, pending: None })
    }

    /// Lowers the table of a lookup join, skipping the node that marks it. If it has changes, the join
    /// gets the rows that remain at their end.
    fn lookup_table(&mut self, right: &Derived<'_>) -> Result<Relation> {
        self.lookups += 1;
        let table = self.lower(right);
        self.lookups -= 1;
        let table = table?.assign_windows(&mut self.flow)?;
        if right.properties.changes == ChangelogMode::AppendOnly {
            return Ok(table);
        }
        let (table, _) = table.compact(&mut self.flow, &[])?;
        let remaining = OperatorSpec::TopN(TopNSpec {
            keys: Vec::new(),
            order_by: Vec::new(),
            ranking: Ranking::RowNumber,
            offset: 0,
            last: u64::MAX,
            numbered: false,
            input: ChangelogMode::Retract,
            emit: Emit::Final,
            window: None,
            expects_one: false,
            ttl: Some(std::time::Duration::ZERO),
        });
        let table = self.with_a_column(table)?;
        self.append_by_keys(table, &[], remaining, &[], ChangelogMode::AppendOnly)
    }

    /// Adds an operator that joins a stream where its rows are.
    pub(super) fn add_lookup(
        &mut self,
        spec: OperatorSpec,
        Sides { left, right, .. }: &Sides,
        (stream, table): (Vec<FlowId>, Option<Port>),
        (join_type, changelog): (JoinType, ChangelogMode),
    ) -> Result<FlowId> {
        let partitioned = match stream[..] {
            [only] => self.flow.node(only).partitioned.clone(),
            _ => None,
        };
        let stream = Port { from: stream, distribution: Distribution::Forward };
        let node = FlowNode {
            kind: FlowKind::Operator(spec),
            ports: [stream].into_iter().chain(table).collect(),
            schema: joined_schema(left.schema(&self.flow)?, right.schema(&self.flow)?, join_type),
            changelog,
            parallelism: left.parallelism(&self.flow),
            partitioned,
        };
        Ok(self.flow.add(node))
    }

    /// Returns the source of a table whose connector answers lookups, and the steps that follow it.
    fn answering_source(&self, table: &Relation) -> Option<(SourceSpec, Steps)> {
        let (&[mut id], mut steps) = (&table.nodes[..], Steps::new()) else { return None };
        loop {
            let FlowNode { kind, ports, .. } = self.flow.node(id);
            match kind {
                FlowKind::Operator(step @ (OperatorSpec::Project(_) | OperatorSpec::Filter(_))) => {
                    id = ports[0].from[0];
                    steps.insert(0, (Arc::clone(self.flow.schema(id)), step.clone()));
                }
                FlowKind::Source(source) => {
                    let answers = connector::named(&source.connector)?
                        .lookups()
                        .answers_lookups(&source.options);
                    return answers.then(|| ((**source).clone(), steps));
                }
                _ => return None,
            }
        }
    }

    fn external_lookup(
        &mut self,
        mut join: LookupJoinSpec,
        sides: &Sides,
        (source, steps): (&SourceSpec, Steps),
        changelog: ChangelogMode,
    ) -> Result<Relation> {
        let keys = join.on.iter().filter_map(|(own, key)| Some((*own, origin(*key, &steps)?)));
        let (keys, wanted): (Vec<_>, _) = (keys.collect(), join.join_type);
        if changelog == ChangelogMode::Retract {
            let is_compared =
                |name: &String| keys.iter().any(|(_, it)| source.schema.field(*it).name() == name);
            let table = self.sites.merged.iter().find(|site| site.table.name == source.table);
            let key = table.map(|site| &site.table.primary_key).filter(|key| !key.is_empty());
            if !key.is_some_and(|key| key.iter().all(is_compared)) {
                return self.unsupported(
                    format!(
                        "a lookup in '{}' for an updating input without its PRIMARY KEY",
                        source.table
                    ),
                    "declare the key, and compare all its columns with =",
                );
            }
            join.join_type = JoinType::Left;
        }
        let (own, rows) =
            (sides.left.schema(&self.flow)?, Arc::clone(sides.right.schema(&self.flow)?));
        let (pairs, kinds) =
            (joined_schema(own, &rows, JoinType::Inner), (join.join_type, changelog));
        let spec =
            ExternalLookupSpec { table: LookupTable::of(source), keys, steps, rows, pairs, join };
        connector::lookup_source(source, &spec.table_keys(), &ConnectorContext::for_planning())
            .map_err(|error| {
                let message = format!("table '{}': {error}", source.table);
                fail(SqlError::at(SqlErrorCode::InvalidOption, self.span, message))
            })?;
        let spec = OperatorSpec::ExternalLookupJoin(spec);
        let node = self.add_lookup(spec, sides, (sides.left.nodes.clone(), None), kinds)?;
        let joined = Relation {
            nodes: vec![node],
            columns: joined_columns(sides, wanted, &self.flow)?,
            pending: None,
        };
        match changelog {
            ChangelogMode::AppendOnly => Ok(joined),
            ChangelogMode::Retract => self.remembering(joined, sides, wanted),
        }
    }
}

/// Returns the source column that a column is after these steps, perhaps as a wider number.
fn origin(column: usize, steps: &Steps) -> Option<usize> {
    fn read(expr: &PhysicalExprRef, input: &Schema) -> Option<usize> {
        let Some(cast) = expr.downcast_ref::<CastExpr>() else {
            return expr.downcast_ref::<Column>().map(Column::index);
        };
        let is_exact = |column: &usize| match (input.field(*column).data_type(), cast.cast_type()) {
            (DataType::Decimal128(_, from), DataType::Decimal128(_, to)) => from <= to,
            (from, to) => from.is_integer() && (to.is_integer() || to.is_decimal()),
        };
        read(cast.expr(), input).filter(is_exact)
    }
    steps.iter().rev().try_fold(column, |column, (input, step)| match step {
        OperatorSpec::Project(exprs) => read(&exprs[column], input),
        _ => Some(column),
    })
}
