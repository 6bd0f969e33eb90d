//! Scan sites: the columns to read from a table, and the predicates to push into its source.
//!
//! A site is a scan with the filters, projections and watermark directly above it. Sites with the
//! same table, options and pushed-down predicates share one source, which produces the columns of
//! all of them. Two sources would read the stream twice and have two watermarks.

use std::sync::Arc;

use arrow::datatypes::{DataType, Schema};
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use rainstorm_binder::inspect::{Measure, enforces, leaf};
use rainstorm_binder::stream::{
    TemporalJoin, TemporalTable, Watermark, is_lookup, node_of, reads_watermark, unaliased,
};
use rainstorm_binder::walk::is_subquery;
use rainstorm_catalog::{CatalogTable, TableDefinition};
use rainstorm_core::connector::reads_same_rows;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::visit::Rewrite;

use crate::rewrite::Inlined;

/// A scan with the filters, projections and watermark directly above it.
#[derive(Debug, Clone)]
pub(super) struct ScanSite {
    pub(super) table: Arc<TableDefinition>,
    /// The number of lookup tables that enclose the site. A lookup table is read completely before
    /// the stream, so one source for both would deadlock.
    pub(super) lookups: usize,
    /// The predicates that are pushed down into the source, over the table's columns.
    pub(super) filters: Vec<Expr>,
    /// The event time and the watermark, over the table's columns.
    pub(super) watermark: Option<(Expr, Expr)>,
    /// The other predicates, over the table's columns. They always run after the watermark, even
    /// though DataFusion pushes those without columns, such as `NOW() > …`, below it.
    pub(super) later_filters: Vec<Expr>,
    /// The columns of the plan, over the table's columns.
    pub(super) columns: Vec<Expr>,
}

impl ScanSite {
    /// Converts a plan to a site, or returns `None` if it has other nodes.
    pub(super) fn of(plan: &LogicalPlan) -> Option<Self> {
        match plan {
            LogicalPlan::TableScan(scan) => {
                let table = Arc::clone(CatalogTable::definition_of(&scan.source)?);
                let columns = scan.projected_schema.columns();
                let bare = |column: Column| Expr::Column(Column::new_unqualified(column.name));
                let plain = scan.filters.is_empty() && scan.fetch.is_none();
                plain.then(|| Self {
                    table,
                    lookups: 0,
                    filters: Vec::new(),
                    watermark: None,
                    later_filters: Vec::new(),
                    columns: columns.into_iter().map(bare).collect(),
                })
            }
            LogicalPlan::SubqueryAlias(alias) => Self::of(&alias.input),
            LogicalPlan::Filter(filter) => Self::of_filter(filter),
            LogicalPlan::Projection(projection) => {
                let mut site = Self::of(&projection.input)?;
                let schema = projection.input.schema();
                // The source computes a site's columns before it has a watermark.
                if reads_watermark(plan)
                    || projection.expr.iter().any(|expr| site.needs_operator(expr))
                    || site.repeats_work(&projection.expr, schema)
                    || projection.expr.iter().any(|expr| site.inlines_too_much(expr, schema))
                {
                    return None;
                }
                let columns = projection.expr.iter();
                site.columns = columns
                    .map(|expr| site.substitute(unaliased(expr), schema))
                    .collect::<Option<_>>()?;
                Some(site)
            }
            plan => {
                if let Some(table) = node_of::<TemporalTable>(plan) {
                    return Self::of(&table.input);
                }
                let watermark = node_of::<Watermark>(plan)?;
                let mut site = Self::of(&watermark.input)?;
                let schema = watermark.input.schema();
                let time = site.substitute(&watermark.time, schema)?;
                let expr = site.substitute(&watermark.expr, schema)?;
                let first = site.watermark.is_none();
                site.watermark = Some((time, expr));
                first.then_some(site)
            }
        }
    }

    fn of_filter(filter: &Filter) -> Option<Self> {
        let mut site = Self::of(&filter.input)?;
        for condition in split_conjunction(&filter.predicate) {
            let schema = filter.input.schema();
            // A volatile column must not be evaluated a second time.
            let is_volatile = |column: &Column| {
                let index = schema.index_of_column(column);
                index.is_ok_and(|index| site.columns[index].is_volatile())
            };
            if holds_subquery(condition)
                || site.needs_operator(condition)
                || site.inlines_too_much(condition, schema)
                || condition.column_refs().into_iter().any(is_volatile)
            {
                return None;
            }
            let condition = site.substitute(condition, schema)?;
            let at_source = site.watermark.is_none() && enforces(&site.table, &condition);
            let filters = if at_source { &mut site.filters } else { &mut site.later_filters };
            filters.push(condition);
        }
        Some(site)
    }

    /// Returns whether the value of an expression must be stored for the retraction of its row, or
    /// comes from Python.
    fn needs_operator(&self, expr: &Expr) -> bool {
        expr.is_volatile()
            && (self.table.emits_changes() || rainstorm_binder::python::first_call(expr).is_some())
    }

    /// Replaces the plan's columns with their definitions over the table's columns.
    fn substitute(&self, expr: &Expr, schema: &DFSchema) -> Option<Expr> {
        let substituted = expr.clone().rewrite_up(|expr| match &expr {
            Expr::Column(column) => {
                let index = schema.index_of_column(column)?;
                Ok(Transformed::yes(self.columns[index].clone()))
            }
            _ => Ok(Transformed::no(expr)),
        });
        // Nested aliases, such as those of inlined functions, would make equal expressions differ.
        substituted.ok().map(|expr| expr.data.unalias_nested().data)
    }

    /// Returns whether an expression would be too deep if it were written over the table's columns.
    fn inlines_too_much(&self, expr: &Expr, schema: &DFSchema) -> bool {
        let definition = |column: &Column| {
            let defined = schema.maybe_index_of_column(column).map(|index| &self.columns[index]);
            defined.map_or_default(|it| Inlined::of_definition(it, &|_| Inlined::default()))
        };
        Inlined::of(expr, &definition).is_excessive()
    }

    /// Returns whether inlining the plan's columns into these expressions would evaluate a costly
    /// expression more than once.
    fn repeats_work(&self, exprs: &[Expr], schema: &DFSchema) -> bool {
        let mut uses = vec![0_usize; self.columns.len()];
        for expr in exprs {
            let counted = expr.apply(|expr| {
                if let Expr::Column(column) = expr {
                    uses[schema.index_of_column(column)?] += 1;
                }
                Ok(TreeNodeRecursion::Continue)
            });
            if counted.is_err() {
                return true;
            }
        }
        self.columns.iter().zip(uses).any(|(column, uses)| uses > 1 && !is_cheap(column))
    }

    /// Returns the columns that the source must produce. If a later filter drops rows, computed
    /// columns are evaluated after it.
    fn source_columns(&self) -> Vec<Expr> {
        let time = self.watermark.as_ref().map(|(time, _)| time);
        let read = |exprs: &[Expr]| -> Vec<Expr> {
            exprs.iter().flat_map(|expr| leaves(expr, time)).collect()
        };
        let mut columns = if self.later_filters.is_empty() {
            self.columns.clone()
        } else {
            [read(&self.columns), read(&self.later_filters)].concat()
        };
        if let Some((time, expr)) = &self.watermark {
            columns.push(time.clone());
            columns.extend(leaves(expr, Some(time)));
        }
        columns
    }

    /// Returns whether two sites can share one source.
    fn reads_same_rows(&self, other: &Self) -> bool {
        self.table.has_same_rows(&other.table)
            && self.lookups == other.lookups
            && self.filters.len() == other.filters.len()
            && self.filters.iter().all(|filter| other.filters.contains(filter))
    }
}

/// Returns whether two scans are of one table, and differ at most in options that change no row.
fn rejects_same_rows(one: &TableDefinition, other: &TableDefinition) -> bool {
    one.name == other.name && reads_same_rows(&one.connector, &one.options, &other.options)
}

fn holds_subquery(expr: &Expr) -> bool {
    expr.exists(|expr| Ok(is_subquery(expr))).unwrap_or(true)
}

/// Returns whether an expression costs nothing: a column, a literal or a field of a struct.
pub(super) fn is_cheap(expr: &Expr) -> bool {
    matches!(expr, Expr::Column(_) | Expr::Literal(..)) || leaf(expr).is_some()
}

/// Returns the table's columns, nested fields and event time that an expression reads.
fn leaves(expr: &Expr, time: Option<&Expr>) -> Vec<Expr> {
    let mut columns = Vec::new();
    // The visitor does not fail.
    let _ = expr.apply(|expr| {
        if Some(expr) == time || leaf(expr).is_some() {
            columns.push(expr.clone());
            return Ok(TreeNodeRecursion::Jump);
        }
        Ok(TreeNodeRecursion::Continue)
    });
    columns
}

/// The sources of one job graph. Each has the columns that any of its sites needs.
#[derive(Debug, Default)]
pub(super) struct ScanSites {
    pub(super) merged: Vec<ScanSite>,
    /// The tables into whose sources no predicate is pushed.
    unfiltered: Vec<Arc<TableDefinition>>,
    /// The name of the table of each scan.
    scanned: Vec<String>,
}

impl ScanSites {
    /// Collects the sites of these plans.
    pub(super) fn of(plans: &[&LogicalPlan]) -> Self {
        let collected = |unfiltered| {
            let mut sites = Self { merged: Vec::new(), unfiltered, scanned: Vec::new() };
            for plan in plans {
                sites.collect(plan, 0);
            }
            sites
        };
        let sites = collected(Vec::new());
        // Sources with different predicates would reject some of the same rows.
        let is_repeated = |site: &&ScanSite| {
            let has_same_table = |other: &&ScanSite| rejects_same_rows(&other.table, &site.table);
            site.table.has_dead_letters() && sites.merged.iter().filter(has_same_table).count() > 1
        };
        let repeated = sites.merged.iter().filter(is_repeated);
        let repeated: Vec<_> = repeated.map(|site| Arc::clone(&site.table)).collect();
        if repeated.is_empty() { sites } else { collected(repeated) }
    }

    /// Returns a site as it is read, if `lookups` lookup tables enclose it.
    pub(super) fn placed(&self, mut site: ScanSite, lookups: usize) -> ScanSite {
        if self.unfiltered.iter().any(|table| rejects_same_rows(table, &site.table)) {
            site.later_filters.splice(..0, std::mem::take(&mut site.filters));
        }
        ScanSite { lookups, ..site }
    }

    /// Collects the sites of a plan that is enclosed by `lookups` lookup tables.
    fn collect(&mut self, plan: &LogicalPlan, lookups: usize) {
        if let Some(site) = ScanSite::of(plan) {
            self.add(self.placed(site, lookups));
            return;
        }
        let is_lookup = matches!(plan, LogicalPlan::Join(join) if is_lookup(join))
            || node_of(plan).is_some_and(TemporalJoin::is_lookup);
        for (place, input) in plan.inputs().into_iter().enumerate() {
            self.collect(input, lookups + usize::from(is_lookup && place == 1));
        }
    }

    /// Returns whether the plans have only one scan of a table.
    pub(super) fn is_scanned_once(&self, table: &TableDefinition) -> bool {
        self.scanned.iter().filter(|name| **name == table.name).count() == 1
    }

    fn add(&mut self, site: ScanSite) {
        self.scanned.push(site.table.name.clone());
        let index = self.find(&site).unwrap_or_else(|| {
            self.merged.push(ScanSite {
                columns: Vec::new(),
                watermark: None,
                later_filters: Vec::new(),
                ..site.clone()
            });
            self.merged.len() - 1
        });
        let known = &mut self.merged[index];
        if site.table.columns.len() > known.table.columns.len() {
            known.table = Arc::clone(&site.table);
        }
        for column in site.source_columns() {
            if !known.columns.contains(&column) {
                known.columns.push(column);
            }
        }
        sort(&mut known.columns, &known.table);
        known.watermark = known.watermark.take().or(site.watermark);
    }

    /// Returns the index of the source that a site has become part of.
    pub(super) fn find(&self, site: &ScanSite) -> Option<usize> {
        self.merged.iter().position(|merged| merged.reads_same_rows(site))
    }
}

/// Sorts columns in table order, with computed columns last.
fn sort(columns: &mut [Expr], table: &TableDefinition) {
    let schema = table.physical_schema();
    columns.sort_by_key(|column| match leaf(column) {
        Some(path) => {
            let place = schema.index_of(&path[0]).unwrap_or(usize::MAX);
            (0, place, field_places(&schema, &path))
        }
        None => (1, 0, Vec::new()),
    });
}

fn field_places(schema: &Schema, path: &[String]) -> Vec<usize> {
    let mut fields = schema.fields();
    let mut places = Vec::new();
    for name in path {
        let Some((place, field)) = fields.find(name) else { break };
        places.push(place);
        match field.data_type() {
            DataType::Struct(inner) => fields = inner,
            _ => break,
        }
    }
    places
}
