//! The result of lowering a logical node: flow nodes, a column mapping, and any window not yet
//! assigned.

use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, IntervalMonthDayNano, SchemaRef};
use datafusion::common::{DFSchema, ScalarValue, internal_datafusion_err, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Operator, ident};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, binary, lit};
use rainstorm_binder::stream::{Properties, RowWindow, WindowPart, window_fields};
use rainstorm_core::graph::{OperatorSpec, Window, WindowSpec};
use rainstorm_core::time::{Zone, is_instant};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::at_time_zone;

use super::expr::{condition, physical, renumber};
use super::flow::{Flow, FlowId, schema_of};

/// The physical location of a logical column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Slot {
    /// In a column of the nodes.
    Node(usize),
    /// In a window that is not assigned yet.
    Window(WindowPart),
}

/// A window that is not assigned yet. A window aggregation assigns it without a separate operator.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingWindow {
    pub(super) window: Window,
    /// The index of the time column in the nodes, or `None` for processing time. In a time zone
    /// that column holds local times.
    pub(super) time: Option<usize>,
    /// The zone of windows over instants.
    pub(super) zone: Option<Zone>,
}

impl PendingWindow {
    /// Returns the window's specification, with the time column at this index.
    pub(super) fn spec(self, time: Option<usize>) -> WindowSpec {
        let window = self.window;
        match time {
            Some(time) => WindowSpec::EventTime { window, time },
            None => WindowSpec::ProcessingTime { window },
        }
    }
}

/// The rows of a logical node. Projections that only rename or drop columns are free: they change
/// `columns` and add no operator.
#[derive(Debug, Clone)]
pub(super) struct Relation {
    /// Nodes of equal schemas; several are a UNION ALL.
    pub(super) nodes: Vec<FlowId>,
    /// The location of each column of the logical node.
    pub(super) columns: Vec<Slot>,
    pub(super) pending: Option<PendingWindow>,
}

impl Relation {
    /// Creates a relation with all columns of a node.
    pub(super) fn of_node(node: FlowId, columns: usize) -> Self {
        Self { nodes: vec![node], columns: (0..columns).map(Slot::Node).collect(), pending: None }
    }

    pub(super) fn parallelism(&self, flow: &Flow) -> usize {
        self.nodes.iter().map(|node| flow.node(*node).parallelism).max().unwrap_or(1)
    }

    pub(super) fn schema<'a>(&self, flow: &'a Flow) -> Result<&'a SchemaRef> {
        let first = self.nodes.first().ok_or_else(|| internal_datafusion_err!("an empty union"))?;
        Ok(flow.schema(*first))
    }

    /// Maps a logical column to its physical index.
    pub(super) fn node_column(&self, column: usize) -> Option<usize> {
        match self.columns.get(column)? {
            Slot::Node(index) => Some(*index),
            Slot::Window(_) => None,
        }
    }

    /// Converts an expression over a logical schema to one over the nodes' columns.
    pub(super) fn expr(
        &self,
        flow: &Flow,
        expr: &Expr,
        schema: &DFSchema,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        self.over_nodes(flow, physical(expr, schema)?)
    }

    /// Converts a predicate over a logical schema to one over the nodes' columns.
    pub(super) fn condition(
        &self,
        flow: &Flow,
        expr: &Expr,
        schema: &DFSchema,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        self.over_nodes(flow, condition(expr, schema)?)
    }

    fn over_nodes(
        &self,
        flow: &Flow,
        expr: Arc<dyn PhysicalExpr>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        let nodes = self.schema(flow)?;
        renumber(expr, |column| {
            let index = self.node_column(column)?;
            Some((nodes.field(index).name().clone(), index))
        })
    }

    /// Returns whether an expression reads a window that is not assigned yet.
    pub(super) fn reads_pending(&self, expr: &Expr, schema: &DFSchema) -> Result<bool> {
        expr.exists(|part| match part {
            Expr::Column(column) => Ok(self.node_column(schema.index_of_column(column)?).is_none()),
            _ => Ok(false),
        })
    }

    /// Assigns rows to the pending window, if there is one.
    pub(super) fn assign_windows(mut self, flow: &mut Flow) -> Result<Self> {
        let Some(pending) = self.pending.take() else { return Ok(self) };
        let spec = pending.spec(pending.time);
        let first = self.schema(flow)?.fields().len();
        self.nodes = self
            .nodes
            .into_iter()
            .map(|node| {
                let node = flow.with_watermark_in(pending.zone.unwrap_or(Zone::UTC), node);
                let fields = flow.schema(node).fields().iter().cloned();
                let schema = schema_of(fields.chain(operator_fields(pending.zone)).collect());
                flow.chain(node, OperatorSpec::WindowAssign(spec), schema, Some)
            })
            .collect();
        for column in &mut self.columns {
            if let Slot::Window(part) = *column {
                *column = Slot::Node(first + part as usize);
            }
        }
        self.with_instant(flow, first + WindowPart::Time as usize, pending.zone)
    }

    /// Returns the column that windows in `zone` go by: the column `time` itself, or a new one with
    /// its local times.
    pub(super) fn local_time(
        &mut self,
        flow: &mut Flow,
        time: usize,
        zone: Option<Zone>,
    ) -> Result<usize> {
        let Some(zone) = zone.filter(|zone| *zone != Zone::UTC) else { return Ok(time) };
        let schema = Arc::clone(self.schema(flow)?);
        let local = converted(&schema, time, zone)?;
        let name = format!("local {}", schema.field(time).name());
        let mut layout = Layout::identity(&schema);
        let column = layout.add(&local, &field_of(&name, &local, &schema)?);
        self.nodes = self.project(flow, &layout.outputs);
        Ok(column)
    }

    /// Converts the `window_time` of windows in `zone` to an instant, if that column is used.
    pub(super) fn with_instant(
        mut self,
        flow: &mut Flow,
        time: usize,
        zone: Option<Zone>,
    ) -> Result<Self> {
        let is_used = self.columns.contains(&Slot::Node(time));
        let Some(zone) = zone.filter(|zone| is_used && *zone != Zone::UTC) else { return Ok(self) };
        let schema = Arc::clone(self.schema(flow)?);
        let instant = converted(&schema, time, zone)?;
        let [.., field] = window_fields(true);
        let mut layout = Layout::identity(&schema);
        layout.outputs[time] = (instant, field);
        self.nodes = self.project(flow, &layout.outputs);
        Ok(self)
    }

    /// Adds the start and end of an assigned window to a layout, and returns their indices. A bound
    /// that is missing is computed from another column of the window.
    pub(super) fn window_bounds(
        &self,
        known: &Properties,
        window: RowWindow,
        layout: &mut Layout,
        schema: &SchemaRef,
    ) -> Result<(usize, usize)> {
        let find = |part| Some((part, self.node_column(known.window_column(part, window)?)?));
        let Some(named) = WindowPart::ALL.into_iter().find_map(find) else {
            return internal_err!("all columns of a window were pruned");
        };
        let mut place = |part| match (find(part), window.kind.length_ms()) {
            (Some((_, column)), _) => Ok(layout.keep(column, schema)),
            (None, Some(length_ms)) => {
                let (of, column) = named;
                let distance_ms = part.after_start_ms(length_ms) - of.after_start_ms(length_ms);
                let distance = IntervalMonthDayNano::new(0, 0, distance_ms * 1_000_000);
                let distance = ScalarValue::IntervalMonthDayNano(Some(distance));
                let column = Column::new(schema.field(column).name(), column);
                let end = binary(Arc::new(column), Operator::Plus, lit(distance), schema)?;
                let field = field_of("end of window", &end, schema)?;
                Ok(layout.add(&end, &field))
            }
            (None, None) => internal_err!("a variable-length window lacks its start or end column"),
        };
        Ok((place(WindowPart::Start)?, place(WindowPart::End)?))
    }

    /// Adds a projection to every node. The caller must update the column mapping.
    pub(super) fn project(
        &self,
        flow: &mut Flow,
        outputs: &[(Arc<dyn PhysicalExpr>, FieldRef)],
    ) -> Vec<FlowId> {
        let exprs: Vec<_> = outputs.iter().map(|(expr, _)| Arc::clone(expr)).collect();
        let schema = schema_of(outputs.iter().map(|(_, field)| Arc::clone(field)).collect());
        let place_of = |wanted: usize| {
            exprs.iter().position(|expr| {
                expr.downcast_ref::<Column>().is_some_and(|column| column.index() == wanted)
            })
        };
        let nodes = self.nodes.clone();
        nodes
            .into_iter()
            .map(|node| {
                let spec = OperatorSpec::Project(exprs.clone());
                flow.chain(node, spec, Arc::clone(&schema), place_of)
            })
            .collect()
    }

    /// Projects the nodes to the distinct logical columns, followed by the `extra` expressions.
    /// Returns the indices of the extra columns.
    pub(super) fn compact(
        mut self,
        flow: &mut Flow,
        extra: &[(Arc<dyn PhysicalExpr>, FieldRef)],
    ) -> Result<(Self, Vec<usize>)> {
        self = self.assign_windows(flow)?;
        let schema = Arc::clone(self.schema(flow)?);
        let mut layout = Layout::default();
        for column in &mut self.columns {
            if let Slot::Node(index) = *column {
                *column = Slot::Node(layout.keep(index, &schema));
            }
        }
        let places = extra.iter().map(|(expr, field)| layout.add(expr, field)).collect();
        if !layout.is_identity(&schema) {
            self.nodes = self.project(flow, &layout.outputs);
        }
        Ok((self, places))
    }
}

/// The output columns of a projection that is being built.
#[derive(Debug, Default)]
pub(super) struct Layout {
    pub(super) outputs: Vec<(Arc<dyn PhysicalExpr>, FieldRef)>,
}

impl Layout {
    /// Creates a layout that keeps all columns.
    pub(super) fn identity(schema: &SchemaRef) -> Self {
        let mut layout = Self::default();
        for index in 0..schema.fields().len() {
            layout.keep(index, schema);
        }
        layout
    }

    /// Keeps an input column and returns its new index.
    pub(super) fn keep(&mut self, index: usize, schema: &SchemaRef) -> usize {
        let field = &schema.fields()[index];
        let expr: Arc<dyn PhysicalExpr> = Arc::new(Column::new(field.name(), index));
        self.add(&expr, field)
    }

    /// Adds an expression unless it is already present, and returns its index.
    pub(super) fn add(&mut self, expr: &Arc<dyn PhysicalExpr>, field: &FieldRef) -> usize {
        // DataFusion takes two constant timestamps for equal even if only one has a time zone.
        let found = self.outputs.iter().position(|(known, own)| {
            known == expr && is_instant(own.data_type()) == is_instant(field.data_type())
        });
        found.unwrap_or_else(|| {
            self.outputs.push((Arc::clone(expr), Arc::clone(field)));
            self.outputs.len() - 1
        })
    }

    /// Returns the output index of an input column.
    pub(super) fn place(&self, index: usize) -> Option<usize> {
        self.outputs.iter().position(|(expr, _)| {
            expr.downcast_ref::<Column>().is_some_and(|column| column.index() == index)
        })
    }

    /// Returns whether the layout keeps all columns with their order, names and nullability.
    pub(super) fn is_identity(&self, schema: &SchemaRef) -> bool {
        let columns = schema.fields();
        self.outputs.len() == columns.len()
            && self.outputs.iter().enumerate().all(|(place, (expr, field))| {
                expr.downcast_ref::<Column>().is_some_and(|column| column.index() == place)
                    && field.name() == columns[place].name()
                    && field.is_nullable() == columns[place].is_nullable()
            })
    }
}

/// Returns the columns that a window operator adds. Outside UTC, its `window_time` is a local time.
pub(super) fn operator_fields(zone: Option<Zone>) -> [FieldRef; 3] {
    window_fields(zone == Some(Zone::UTC))
}

/// Converts a column of instants to local times, or the reverse.
fn converted(schema: &SchemaRef, index: usize, zone: Zone) -> Result<Arc<dyn PhysicalExpr>> {
    let name = schema.field(index).name();
    let alone = DFSchema::try_from(schema.project(&[index])?)?;
    renumber(physical(&at_time_zone(ident(name), zone), &alone)?, |_| Some((name.clone(), index)))
}

/// Returns the field of a computed column.
pub(super) fn field_of(
    name: &str,
    expr: &Arc<dyn PhysicalExpr>,
    schema: &SchemaRef,
) -> Result<FieldRef> {
    Ok(Arc::new(Field::new(name, expr.data_type(schema)?, expr.nullable(schema)?)))
}
