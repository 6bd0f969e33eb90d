//! Lowers table scans to sources, including the projections that precede their watermarks.

use std::sync::Arc;

use arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, internal_datafusion_err};
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::utils::conjunction;
use rainstorm_binder::inspect::{can_fail, check_source, describe, narrowed, source_options};
use rainstorm_core::OperatorId;
use rainstorm_core::connector::TableLayout;
use rainstorm_core::graph::{
    ChangelogMode, OperatorNode, OperatorSpec, ScanRequest, SourceSpec, WatermarkSpec,
};
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::visit::Rewrite;

use super::shared_source::{shared_log, watermark_rule};
use crate::lower::expr::physical;
use crate::lower::flow::{Flow, FlowId, FlowKind, FlowNode, schema_of};
use crate::lower::relation::{Layout, Relation, Slot, field_of};
use crate::lower::scan_site::ScanSite;
use crate::lower::subexpression::{self, free_name, part_name};
use crate::lower::{Lowering, add_checks};

impl Lowering<'_> {
    /// Lowers a scan site.
    pub(in crate::lower) fn site(&mut self, site: &ScanSite) -> Result<Relation> {
        let index = self
            .sites
            .find(site)
            .ok_or_else(|| internal_datafusion_err!("a table that was not collected"))?;
        let node = if let Some(node) = self.sources.get(&index) {
            *node
        } else {
            let merged = self.sites.merged[index].clone();
            let node = match shared_log(&merged.table) {
                Some(log) => self.shared_table(index, &merged, &log)?,
                None => self.source(&merged)?,
            };
            self.sources.insert(index, node);
            node
        };
        let merged = &self.sites.merged[index];
        let place = |expr| {
            let place = merged.columns.iter().position(|known| known == expr);
            place.ok_or_else(|| internal_datafusion_err!("a column was not collected"))
        };
        let (node, places) = if site.later_filters.is_empty() {
            (node, site.columns.iter().map(place).collect::<Result<Vec<_>>>()?)
        } else {
            let steps = later_steps(site, merged, self.flow.schema(node))?;
            (chain(&mut self.flow, node, steps), (0..site.columns.len()).collect())
        };
        let columns = places.into_iter().map(Slot::Node).collect();
        Ok(Relation { nodes: vec![node], columns, pending: None })
    }

    fn source(&mut self, site: &ScanSite) -> Result<FlowId> {
        let info = describe(&site.table)?;
        if !info.source {
            return Err(fail(unsupported(
                self.span,
                format!(
                    "table '{}' cannot be read: connector '{}' is write-only",
                    site.table.name, site.table.connector
                ),
            )));
        }
        let checks = self.rejects.checks(&site.table, site.watermark.is_some())?;
        let schema = read_schema(site, checks.iter().map(|check| &check.expr))?;
        let steps = steps(&[], outputs(&site.columns), &schema)?;
        let mut spec = source_spec(site, Arc::clone(&schema))?;
        if site.lookups > 0 && !info.bounded {
            ScanRequest::update(&mut spec.options, |scan| scan.feeds_lookups = true);
        }
        if site.watermark.is_some() && self.holds_watermark.is_some() {
            ScanRequest::update(&mut spec.options, |scan| {
                scan.holds_watermark = self.holds_watermark;
            });
        }
        check_source(&spec)?;
        let output = steps.last().map_or(&schema, |(_, output)| output).clone();
        let watermark = watermark(site, &output)?;
        let prepared_at_source = watermark.is_some();
        if prepared_at_source {
            let mut input = Arc::clone(&schema);
            for (step, output) in steps.iter().cloned() {
                let inputs = vec![std::mem::replace(&mut input, Arc::clone(&output))];
                spec.prepare.push(OperatorNode { id: OperatorId(0), spec: step, inputs, output });
            }
            spec.watermark = watermark;
        }
        add_checks(&mut spec, &checks)?;
        let node_schema = if prepared_at_source { output } else { schema };
        let changelog =
            if spec.emits_changes() { ChangelogMode::Retract } else { ChangelogMode::AppendOnly };
        let node = self.flow.add(FlowNode {
            kind: FlowKind::Source(Box::new(spec)),
            ports: Vec::new(),
            schema: node_schema,
            changelog,
            parallelism: self.readers_of(&site.table)?,
            partitioned: None,
        });
        Ok(if prepared_at_source { node } else { chain(&mut self.flow, node, steps) })
    }

    /// Lowers a table that is in the source of a shared log.
    fn shared_table(&mut self, index: usize, site: &ScanSite, log: &str) -> Result<FlowId> {
        let node = self.shared_changes(index, log)?;
        let steps = steps(&[], outputs(&site.columns), self.flow.schema(node))?;
        let node = chain(&mut self.flow, node, steps);
        let schema = Arc::clone(self.flow.schema(node));
        Ok(match watermark_rule(site, &schema)? {
            Some(rule) => self.flow.chain(node, OperatorSpec::ReplaceWatermark(rule), schema, Some),
            None => node,
        })
    }
}

/// Returns the columns that a source reads for a site, and for the `checks` of its rows.
pub(super) fn read_schema<'e>(
    site: &'e ScanSite,
    checks: impl Iterator<Item = &'e Expr>,
) -> Result<SchemaRef> {
    let table_schema = site.table.physical_schema();
    let schema = match narrowed(&table_schema, site.columns.iter().chain(checks))? {
        _ if site.table.has_dead_letters() => Arc::clone(&table_schema),
        none if none.fields().is_empty() => cheapest(&TableLayout::of(&table_schema).physical),
        schema => schema,
    };
    Ok(with_whole_rows(schema, &table_schema, site))
}

/// Returns the source of a site that reads these columns.
pub(super) fn source_spec(site: &ScanSite, schema: SchemaRef) -> Result<SourceSpec> {
    let table_schema = site.table.physical_schema();
    let declared = DFSchema::try_from(Arc::clone(&table_schema))?;
    Ok(SourceSpec {
        id: OperatorId(0),
        table: site.table.name.clone(),
        connector: site.table.connector.clone(),
        options: source_options(&site.table),
        table_schema,
        schema,
        filters: site
            .filters
            .iter()
            .map(|filter| physical(filter, &declared))
            .collect::<Result<_>>()?,
        limit: None,
        prepare: Vec::new(),
        watermark: None,
        query: None,
    })
}

fn chain(flow: &mut Flow, node: FlowId, steps: Vec<(OperatorSpec, SchemaRef)>) -> FlowId {
    let chained = |node, (step, output)| flow.chain(node, step, output, |_| None);
    steps.into_iter().fold(node, chained)
}

/// Returns the cheapest column to read if only the row count matters.
fn cheapest(schema: &SchemaRef) -> SchemaRef {
    let width = |field: &&FieldRef| field.data_type().primitive_width().unwrap_or(usize::MAX);
    schema_of(schema.fields().iter().min_by_key(width).into_iter().cloned().collect())
}

/// Returns the operators that follow a source for one of its sites.
fn later_steps(
    site: &ScanSite,
    source: &ScanSite,
    schema: &SchemaRef,
) -> Result<Vec<(OperatorSpec, SchemaRef)>> {
    let over_source = |expr: Expr| over_columns(expr, &source.columns, schema);
    let filters: Vec<Expr> =
        site.later_filters.iter().cloned().map(over_source).collect::<Result<_>>()?;
    let outputs = outputs(&site.columns)
        .into_iter()
        .map(|(expr, name)| Ok((over_source(expr)?, name)))
        .collect::<Result<_>>()?;
    steps(&filters, outputs, schema)
}

/// Returns the filter and projection that follow a source. Common subexpressions are computed in a
/// projection before them.
fn steps(
    filters: &[Expr],
    outputs: Vec<(Expr, String)>,
    schema: &SchemaRef,
) -> Result<Vec<(OperatorSpec, SchemaRef)>> {
    let mut steps = Steps { steps: Vec::new(), schema: Arc::clone(schema) };
    // Use one conjunction, so that earlier predicates guard later ones.
    let declared = DFSchema::try_from(Arc::clone(schema))?;
    let (may_fail, first): (Vec<Expr>, Vec<Expr>) =
        filters.iter().cloned().partition(|filter| can_fail(filter, &declared));
    let mut conditions: Vec<Expr> = conjunction([first, may_fail].concat()).into_iter().collect();
    let (mut columns, names): (Vec<Expr>, Vec<String>) = outputs.into_iter().unzip();
    steps.widen(&mut conditions, &mut columns, &[])?;
    for condition in conditions {
        steps.push(
            OperatorSpec::Filter(crate::lower::expr::condition(&condition, &steps.read()?)?),
            None,
        );
    }
    steps.widen(&mut columns, &mut [], &[])?;
    let outputs: Vec<(Expr, String)> = columns.into_iter().zip(names).collect();
    if !outputs.is_empty() {
        steps.project(&outputs)?;
    }
    Ok(steps.steps)
}

/// A chain of operators, each over the output columns of the previous one.
struct Steps {
    steps: Vec<(OperatorSpec, SchemaRef)>,
    schema: SchemaRef,
}

impl Steps {
    fn push(&mut self, spec: OperatorSpec, output: Option<SchemaRef>) {
        self.schema = output.unwrap_or_else(|| Arc::clone(&self.schema));
        self.steps.push((spec, Arc::clone(&self.schema)));
    }

    /// Returns the input columns of the next step, which looks them up by name.
    fn read(&self) -> Result<DFSchema> {
        let read = DFSchema::try_from(Arc::clone(&self.schema))?;
        read.check_names()?;
        Ok(read)
    }

    /// Adds columns for the common subexpressions of `exprs` and `later`. Their own common
    /// subexpressions come first, and avoid the `reserved` names.
    fn widen(&mut self, exprs: &mut [Expr], later: &mut [Expr], reserved: &[String]) -> Result<()> {
        let parts = subexpression::extract(exprs, later, |part, before| {
            Ok(free_name(part_name(part, &self.read()?)?, |name| {
                let mut planned = before.iter().map(|(_, known)| known).chain(reserved);
                self.schema.column_with_name(name).is_some() || planned.any(|known| known == name)
            }))
        })?;
        if parts.is_empty() {
            return Ok(());
        }
        let (mut parts, names): (Vec<Expr>, Vec<String>) = parts.into_iter().unzip();
        self.widen(&mut parts, &mut [], &[reserved, &names].concat())?;
        let kept = self.schema.fields().iter().map(|field| {
            (Expr::Column(Column::new_unqualified(field.name())), field.name().clone())
        });
        let outputs: Vec<(Expr, String)> = kept.chain(parts.into_iter().zip(names)).collect();
        self.project(&outputs)
    }

    fn project(&mut self, outputs: &[(Expr, String)]) -> Result<()> {
        let read = self.read()?;
        let mut layout = Layout::default();
        for (expr, name) in outputs {
            let expr = physical(expr, &read)?;
            let field = field_of(name, &expr, &self.schema)?;
            layout.outputs.push((expr, field));
        }
        if !layout.is_identity(&self.schema) {
            let (exprs, fields) = layout.outputs.into_iter().unzip();
            self.push(OperatorSpec::Project(exprs), Some(schema_of(fields)));
        }
        Ok(())
    }
}

/// Undoes the pruning of row fields for a CSV table, which finds them by position.
fn with_whole_rows(schema: SchemaRef, declared: &SchemaRef, site: &ScanSite) -> SchemaRef {
    if site.table.options.get("format").is_none_or(|format| format != "csv") {
        return schema;
    }
    let is_read = |field: &&FieldRef| schema.fields().find(field.name()).is_some();
    schema_of(declared.fields().iter().filter(is_read).cloned().collect())
}

/// Gives columns readable names. A nested field gets its own name, with a number if that is taken.
fn outputs(columns: &[Expr]) -> Vec<(Expr, String)> {
    let mut outputs: Vec<(Expr, String)> = Vec::with_capacity(columns.len());
    for column in columns {
        let is_taken = |tried: &str| outputs.iter().any(|(_, known)| known == tried);
        let name = free_name(name_of(column), is_taken);
        outputs.push((column.clone(), name));
    }
    outputs
}

fn name_of(expr: &Expr) -> String {
    match expr {
        Expr::Column(column) => column.name.clone(),
        Expr::ScalarFunction(call) if call.func.name() == "get_field" => match call.args.last() {
            Some(Expr::Literal(value, _)) => {
                value.try_as_str().flatten().unwrap_or("field").to_owned()
            }
            _ => expr.schema_name().to_string(),
        },
        other => other.schema_name().to_string(),
    }
}

/// Rewrites the watermark expression over the prepared columns.
pub(super) fn watermark(site: &ScanSite, prepared: &SchemaRef) -> Result<Option<WatermarkSpec>> {
    let Some((time, expr)) = &site.watermark else { return Ok(None) };
    let place = |expr: &Expr| site.columns.iter().position(|column| column == expr);
    let time = place(time).ok_or_else(|| internal_datafusion_err!("the event time is not read"))?;
    let expr = over_columns(expr.clone(), &site.columns, prepared)?;
    let expr = physical(&expr, &DFSchema::try_from(Arc::clone(prepared))?)?;
    Ok(Some(WatermarkSpec { time, expr }))
}

/// Rewrites an expression over a table's columns to one over `schema`, which holds `columns`.
fn over_columns(expr: Expr, columns: &[Expr], schema: &SchemaRef) -> Result<Expr> {
    let over = expr.rewrite_down(|expr| {
        Ok(match columns.iter().position(|column| *column == expr) {
            Some(index) => Transformed::new(
                Expr::Column(Column::new_unqualified(schema.field(index).name())),
                true,
                TreeNodeRecursion::Jump,
            ),
            None => Transformed::no(expr),
        })
    })?;
    Ok(over.data)
}
