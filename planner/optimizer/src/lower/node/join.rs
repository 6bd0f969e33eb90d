//! Lowers window joins, interval joins and regular joins.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, SchemaRef};
use datafusion::common::{DFSchemaRef, JoinType, NullEquality, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, Join};
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_binder::stream::{
    Bounds, Derived, JoinMethod, RowWindow, StateTtl, WindowPairs, conditions, unaliased,
};
use rainstorm_core::graph::{
    ChangelogJoinSpec, ChangelogMode, IntervalJoinSpec, OneSidedBound, OperatorSpec, WindowJoinSpec,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::Zone;
use rainstorm_core::wording::with_sql_types;

use super::join_names::join_sql;
use crate::lower::expr::renumber;
use crate::lower::flow::{Distribution, Flow, FlowKind, FlowNode, Port, schema_of};
use crate::lower::relation::{Layout, Relation, Slot, field_of};
use crate::lower::{Coverage, Lowering};
use crate::rewrite::is_delta_join;

/// Both sides of a join, projected to the columns that it needs.
pub(super) struct Sides {
    pub(super) left: Relation,
    pub(super) right: Relation,
    /// The equi-join keys, as (left, right) column indices of the nodes.
    pub(super) on: Vec<(usize, usize)>,
}

impl Lowering<'_> {
    pub(in crate::lower) fn join(
        &mut self,
        join: &Join,
        node: &Derived<'_>,
        [left, right]: [&Derived<'_>; 2],
    ) -> Result<Relation> {
        let method = JoinMethod::of(join, &left.properties, &right.properties)?;
        if matches!(method, JoinMethod::Lookup) {
            return self.lookup_join(join, [left, right]);
        }
        if join.join_type == JoinType::LeftMark && self.share == Coverage::Preferred {
            // The batch engine does not keep the marked rows.
            return self.unsupported(join_sql(join), "use a join");
        }
        let inputs = (self.lower(left)?, self.lower(right)?);
        match method {
            JoinMethod::Window(pairs) => self.window_join(join, [left, right], inputs, &pairs),
            JoinMethod::Interval(bounds) => {
                let zone = left.properties.zone_of(bounds.left_time);
                self.interval_join(join, inputs, bounds, zone)
            }
            JoinMethod::Unbounded(bound) => {
                self.changelog_join(join, node, [left, right], inputs, bound)
            }
            JoinMethod::Lookup => internal_err!("a lookup join of two streams"),
        }
    }

    /// Projects both sides, and adds columns for the join keys. `leave_out` lists the equalities
    /// that are handled elsewhere.
    pub(super) fn sides(
        &mut self,
        join: &Join,
        left: Relation,
        right: Relation,
        leave_out: &[usize],
    ) -> Result<Sides> {
        let left = left.assign_windows(&mut self.flow)?;
        let right = right.assign_windows(&mut self.flow)?;
        let kept = join.on.iter().enumerate().filter(|(index, _)| !leave_out.contains(index));
        let pairs =
            kept.map(|(_, (left, right))| (unaliased(left).clone(), unaliased(right).clone()));
        let mut exprs = pairs.unzip::<_, _, Vec<_>, Vec<_>>().into();
        let schemas = [&**join.left.schema(), join.right.schema()];
        self.mark_outer_keys(&mut exprs, schemas, join.join_type, join.null_equality)?;
        let left_keys = self.keys(&left, &exprs[0], join.left.schema())?;
        let right_keys = self.keys(&right, &exprs[1], join.right.schema())?;
        let (left, left_on) = left.compact(&mut self.flow, &left_keys)?;
        let (right, right_on) = right.compact(&mut self.flow, &right_keys)?;
        let (left, right) = (self.with_a_column(left)?, self.with_a_column(right)?);
        Ok(Sides { left, right, on: left_on.into_iter().zip(right_on).collect() })
    }

    /// Adds a dummy column to rows that have none, so that their count survives an exchange.
    pub(super) fn with_a_column(&mut self, mut side: Relation) -> Result<Relation> {
        let schema = Arc::clone(side.schema(&self.flow)?);
        if schema.fields().is_empty() {
            let one = datafusion::physical_expr::expressions::lit(true);
            let field = field_of("row", &one, &schema)?;
            side.nodes = side.project(&mut self.flow, &[(one, field)]);
        }
        Ok(side)
    }

    fn keys(
        &self,
        side: &Relation,
        exprs: &[Expr],
        schema: &DFSchemaRef,
    ) -> Result<Vec<(Arc<dyn PhysicalExpr>, FieldRef)>> {
        let nodes = side.schema(&self.flow)?;
        let key = |expr: &Expr| {
            let key = side.expr(&self.flow, expr, schema)?;
            let field = match expr {
                Expr::Column(column) => {
                    let place = side.node_column(schema.index_of_column(column)?);
                    Arc::clone(&nodes.fields()[place.unwrap_or_default()])
                }
                other => field_of(&other.schema_name().to_string(), &key, nodes)?,
            };
            Ok((key, field))
        };
        exprs.iter().map(key).collect()
    }

    /// Converts a join's predicates to an expression over the left and then the right physical
    /// columns.
    pub(super) fn condition(
        &self,
        schemas: [&DFSchemaRef; 2],
        sides: &Sides,
        conditions: Vec<Expr>,
    ) -> Result<Option<Arc<dyn PhysicalExpr>>> {
        let Some(condition) = conjunction(conditions) else { return Ok(None) };
        let both = schemas[0].join(schemas[1])?;
        let (left, right) = (sides.left.schema(&self.flow)?, sides.right.schema(&self.flow)?);
        let left_columns = schemas[0].fields().len();
        renumber(crate::lower::expr::condition(&condition, &both)?, |column| {
            if column < left_columns {
                let index = sides.left.node_column(column)?;
                Some((left.field(index).name().clone(), index))
            } else {
                let index = sides.right.node_column(column - left_columns)?;
                Some((right.field(index).name().clone(), left.fields().len() + index))
            }
        })
        .map(Some)
    }

    fn window_join(
        &mut self,
        join: &Join,
        known: [&Derived<'_>; 2],
        (left, right): (Relation, Relation),
        pairs: &WindowPairs,
    ) -> Result<Relation> {
        let mut sides = self.sides(join, left, right, &pairs.on)?;
        let left_window = self.with_bounds(&mut sides.left, known[0], pairs.left)?;
        let right_window = self.with_bounds(&mut sides.right, known[1], pairs.right)?;
        let filter =
            self.condition([join.left.schema(), join.right.schema()], &sides, conditions(join))?;
        let spec = OperatorSpec::WindowJoin(WindowJoinSpec {
            join_type: join.join_type,
            on: sides.on.clone(),
            left_window,
            right_window,
            filter,
        });
        self.add_join(spec, join.join_type, &sides, ChangelogMode::AppendOnly, pairs.left.kind.zone)
    }

    /// Returns the columns with the start and end of a side's window, and adds any that is missing.
    fn with_bounds(
        &mut self,
        side: &mut Relation,
        known: &Derived<'_>,
        window: RowWindow,
    ) -> Result<(usize, usize)> {
        let schema = Arc::clone(side.schema(&self.flow)?);
        let mut layout = Layout::identity(&schema);
        let bounds = side.window_bounds(&known.properties, window, &mut layout, &schema)?;
        if !layout.is_identity(&schema) {
            side.nodes = side.project(&mut self.flow, &layout.outputs);
        }
        Ok(bounds)
    }

    fn interval_join(
        &mut self,
        join: &Join,
        (left, right): (Relation, Relation),
        bounds: Bounds,
        zone: Zone,
    ) -> Result<Relation> {
        let Bounds { left_time, right_time, lower_ms, upper_ms, rest } = bounds;
        let mut sides = self.sides(join, left, right, &[])?;
        let filter = self.condition([join.left.schema(), join.right.schema()], &sides, rest)?;
        let place = |side: &Relation, column| side.node_column(column).unwrap_or_default();
        let spec = IntervalJoinSpec {
            join_type: join.join_type,
            on: sides.on.clone(),
            left_time: place(&sides.left, left_time),
            right_time: place(&sides.right, right_time),
            lower_ms,
            upper_ms,
            filter,
        };
        self.filter_by_extremes(&spec, &mut sides)?;
        let spec = OperatorSpec::IntervalJoin(spec);
        self.add_join(spec, join.join_type, &sides, ChangelogMode::AppendOnly, zone)
    }

    fn changelog_join(
        &mut self,
        join: &Join,
        node: &Derived<'_>,
        known: [&Derived<'_>; 2],
        (left, right): (Relation, Relation),
        bound: Option<OneSidedBound>,
    ) -> Result<Relation> {
        let sides = self.sides(join, left, right, &[])?;
        if let Some(small) = bound.is_none().then(|| self.broadcast_side(join, known)).flatten() {
            return self.broadcast_join(join, sides, small, node.properties.changes);
        }
        let horizon = bound.and_then(|it| {
            let times =
                [sides.left.node_column(it.times[0])?, sides.right.node_column(it.times[1])?];
            Some(OneSidedBound { times, ..it })
        });
        let filter =
            self.condition([join.left.schema(), join.right.schema()], &sides, conditions(join))?;
        let inputs = known.map(|side| side.properties.changes);
        let spec = ChangelogJoinSpec {
            join_type: join.join_type,
            on: sides.on.clone(),
            equal_nulls: join.null_equality == NullEquality::NullEqualsNull,
            filter,
            inputs,
            ttl: known.map(|side| StateTtl::of(side.plan).or(self.longer_ttl)),
            horizon,
        };
        self.warn_of_state(&spec, known, &sides)?;
        let (spec, changelog) = (OperatorSpec::ChangelogJoin(spec), node.properties.changes);
        let mut joined = self.join_node(spec, join.join_type, &sides, changelog)?;
        if is_delta_join(node.plan) {
            joined.partitioned = None;
            if self.version < SemanticsVersion::V5 {
                joined.parallelism = 1;
            }
            // Only barriers arrive.
            for port in &mut joined.ports {
                port.distribution = Distribution::Forward;
            }
        }
        let columns = joined_columns(&sides, join.join_type, &self.flow)?;
        Ok(Relation { nodes: vec![self.flow.add(joined)], columns, pending: None })
    }

    /// Warns if the join keeps rows indefinitely. An append-only side is not kept once the other
    /// side has ended.
    fn warn_of_state(
        &mut self,
        spec: &ChangelogJoinSpec,
        known: [&Derived<'_>; 2],
        sides: &Sides,
    ) -> Result<()> {
        let is_one_row =
            |side: &&Derived<'_>| side.properties.upsert_keys.iter().any(Vec::is_empty);
        let is_unbounded = known.iter().any(|side| !side.properties.bounded);
        if spec.on.is_empty() && is_unbounded && !known.iter().any(is_one_row) {
            self.warn(
                "a join without an equality compares each row with every row of the \
                other side, in a single task"
                    .to_owned(),
            );
        }
        let grows = |side: usize| {
            let (own, other) = (&known[side].properties, &known[1 - side].properties);
            spec.ttl[side].is_none()
                && spec.horizon.is_none_or(|bound| bound.side != side)
                && !own.bounded
                && (!other.bounded || own.changes == ChangelogMode::Retract)
        };
        let which = match (grows(0), grows(1)) {
            _ if self.settings.state_ttl.is_some() => return Ok(()),
            (false, false) => return Ok(()),
            (true, true) => "both sides",
            (true, false) => "its left side",
            (false, true) => "its right side",
        };
        let (left, right) = (sides.left.schema(&self.flow)?, sides.right.schema(&self.flow)?);
        let equal = spec.on.iter().map(|(one, other)| {
            format!("{} = {}", left.field(*one).name(), right.field(*other).name())
        });
        let on = if spec.on.is_empty() {
            "without an equality".to_owned()
        } else {
            format!("on {}", equal.collect::<Vec<_>>().join(" AND "))
        };
        self.warn_of_growth(
            &format!("ChangelogJoin {} keeps every row of {which}", with_sql_types(&on)),
            "old rows, but later rows then miss their matches with them",
        );
        Ok(())
    }

    pub(super) fn add_join(
        &mut self,
        spec: OperatorSpec,
        join_type: JoinType,
        sides: &Sides,
        changelog: ChangelogMode,
        zone: Zone,
    ) -> Result<Relation> {
        let node = self.join_node(spec, join_type, sides, changelog)?;
        let columns = joined_columns(sides, join_type, &self.flow)?;
        Ok(Relation { nodes: vec![self.flow.add_in(zone, node)], columns, pending: None })
    }

    fn join_node(
        &self,
        spec: OperatorSpec,
        join_type: JoinType,
        sides: &Sides,
        changelog: ChangelogMode,
    ) -> Result<FlowNode> {
        let Sides { left, right, on } = sides;
        let (left_keys, right_keys): (Vec<_>, Vec<_>) = on.iter().copied().unzip();
        let keyed = !on.is_empty();
        let distribution =
            |keys| if keyed { Distribution::Keys(keys) } else { Distribution::Single };
        // Unmatched rows of the right side have no left keys.
        let keeps_keys = !matches!(
            join_type,
            JoinType::Right | JoinType::Full | JoinType::RightSemi | JoinType::RightAnti
        );
        Ok(FlowNode {
            kind: FlowKind::Operator(spec),
            ports: vec![
                Port { from: left.nodes.clone(), distribution: distribution(left_keys.clone()) },
                Port { from: right.nodes.clone(), distribution: distribution(right_keys) },
            ],
            schema: joined_schema(left.schema(&self.flow)?, right.schema(&self.flow)?, join_type),
            changelog,
            parallelism: self.tasks_for(&sides.on),
            partitioned: (keyed && keeps_keys).then_some(left_keys),
        })
    }
}

/// Returns whether a join's output has the left and the right columns.
fn outputs(join_type: JoinType) -> (bool, bool) {
    match join_type {
        JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark => (true, false),
        JoinType::RightSemi | JoinType::RightAnti | JoinType::RightMark => (false, true),
        JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full => (true, true),
    }
}

fn fills_left_with_nulls(join_type: JoinType) -> bool {
    matches!(join_type, JoinType::Right | JoinType::Full)
}

fn fills_right_with_nulls(join_type: JoinType) -> bool {
    matches!(join_type, JoinType::Left | JoinType::Full)
}

pub(super) fn joined_schema(left: &SchemaRef, right: &SchemaRef, join_type: JoinType) -> SchemaRef {
    let side = |schema: &SchemaRef, output: bool, nulls: bool| -> Vec<FieldRef> {
        let fields = schema.fields().iter().filter(|_| output);
        fields
            .map(|field| {
                let nullable = nulls || field.is_nullable();
                Arc::new(field.as_ref().clone().with_nullable(nullable))
            })
            .collect()
    };
    let (has_left, has_right) = outputs(join_type);
    let mut fields = side(left, has_left, fills_left_with_nulls(join_type));
    fields.extend(side(right, has_right, fills_right_with_nulls(join_type)));
    if join_type == JoinType::LeftMark {
        fields.push(Arc::new(Field::new("mark", DataType::Boolean, false)));
    }
    schema_of(fields)
}

/// Returns the columns of a join's output.
pub(super) fn joined_columns(sides: &Sides, join_type: JoinType, flow: &Flow) -> Result<Vec<Slot>> {
    let (has_left, has_right) = outputs(join_type);
    let shift = if has_left { sides.left.schema(flow)?.fields().len() } else { 0 };
    let shifted = |column: &Slot| match *column {
        Slot::Node(index) => Slot::Node(index + shift),
        window @ Slot::Window(_) => window,
    };
    let mut columns = Vec::new();
    if has_left {
        columns.extend(&sides.left.columns);
    }
    if has_right {
        columns.extend(sides.right.columns.iter().map(shifted));
    }
    if join_type == JoinType::LeftMark {
        columns.push(Slot::Node(shift));
    }
    Ok(columns)
}
