//! Lowers the tables that one source reads together, such as those in the log of one database.
//!
//! ```text
//! Source: all tables
//!   Filter, Project: the rows and the columns of one table
//!     ChangelogComplete
//!       the table's computed columns
//!         ReplaceWatermark
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{Field, FieldRef, SchemaRef};
use datafusion::common::{DFSchema, internal_datafusion_err, plan_err};
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{Column, is_not_null};
use rainstorm_binder::inspect::{check_source, source_options};
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::options::WatermarkOptions;
use rainstorm_core::connector::{
    CONTROL_COLUMNS, DEAD_LETTER_TABLE, ErrorPolicy, ON_ERROR, SharedTable, TableLayout,
    accepted_options,
};
use rainstorm_core::graph::{
    ChangelogCompleteSpec, ChangelogMode, OperatorSpec, ReplaceWatermarkSpec, ScanRequest,
    SourceSpec,
};
use rainstorm_core::option::metadata_field_name;
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use super::scan::{read_schema, source_spec, watermark};
use crate::lower::flow::{Distribution, FlowId, FlowKind, FlowNode, Port, schema_of};
use crate::lower::scan_site::ScanSite;
use crate::lower::{Lowering, free_name, physical};

/// A source in the flow, and its tables, each with the index of its site.
#[derive(Debug, Clone)]
pub(in crate::lower) struct SharedSource {
    node: FlowId,
    tables: Vec<(usize, SharedTable)>,
}

/// Returns the name of the log that a table shares with others, if it does.
pub(super) fn shared_log(table: &TableDefinition) -> Option<String> {
    let log = table.implementation()?.log().shared_log(&table.options)?;
    Some(format!("{} {log}", table.connector))
}

impl Lowering<'_> {
    /// Returns the changes of the site with this index, with the columns that it reads.
    pub(super) fn shared_changes(&mut self, site: usize, log: &str) -> Result<FlowId> {
        if !self.shared.contains_key(log) {
            let source = self.shared_source(log)?;
            self.shared.insert(log.to_owned(), source);
        }
        let SharedSource { node, tables } = self.shared[log].clone();
        let place = tables.iter().position(|(known, _)| *known == site);
        let place =
            place.ok_or_else(|| internal_datafusion_err!("a table is not in its source"))?;
        let first: usize = tables[..place].iter().map(|(_, it)| it.source_fields().len()).sum();
        let (all, own) = (Arc::clone(self.flow.schema(node)), &tables[place].1.schema);
        let column = |index: usize| -> PhysicalExprRef {
            Arc::new(Column::new(all.field(first + index).name(), first + index))
        };
        let is_own = OperatorSpec::Filter(is_not_null(column(own.fields().len()))?);
        let node = self.flow.chain(node, is_own, Arc::clone(&all), Some);

        let fields = own.fields().iter().map(|field| (**field).clone().with_nullable(true));
        let control = CONTROL_COLUMNS.map(|(name, data_type)| Field::new(name, data_type, true));
        let fields: Vec<FieldRef> = fields.chain(control).map(Arc::new).collect();
        let columns = OperatorSpec::Project((0..fields.len()).map(column).collect());
        let node = self.flow.chain(node, columns, schema_of(fields), |_| None);
        let spec = ChangelogCompleteSpec { stored: TableLayout::of(own).physical.fields().len() };
        Ok(self.flow.add(FlowNode {
            kind: FlowKind::Operator(OperatorSpec::ChangelogComplete(spec)),
            ports: vec![Port { from: vec![node], distribution: Distribution::Single }],
            schema: Arc::clone(own),
            changelog: ChangelogMode::Retract,
            parallelism: 1,
            partitioned: None,
        }))
    }

    fn shared_source(&mut self, log: &str) -> Result<SharedSource> {
        let sites = self.sites.merged.iter().enumerate();
        let mut sites: Vec<_> =
            sites.filter(|(_, it)| shared_log(&it.table).as_deref() == Some(log)).collect();
        sites.sort_by_key(|(_, site)| (&site.table.name, site.lookups));
        let (mut tables, mut identities) = (Vec::<(usize, SharedTable)>::new(), Vec::new());
        for (index, site) in &sites {
            let (mut options, is_lookup) = (source_options(&site.table), site.lookups > 0);
            let declared = accepted_options(&site.table.connector, &options);
            options
                .retain(|key, _| !declared.iter().any(|it| it.spec.is_secret && it.matches(key)));
            identities.extend(ScanRequest::of(&options).data_identity);
            let is_taken = |name: &str| {
                tables.iter().any(|(_, it)| it.name == name && it.is_lookup == is_lookup)
            };
            let name = free_name(site.table.name.clone(), is_taken);
            // Any column can make the connector reject a row.
            let schema = if rejects_rows(&options) {
                site.table.physical_schema()
            } else {
                read_schema(site, std::iter::empty())?
            };
            tables.push((*index, SharedTable { name, options, schema, is_lookup }));
        }
        let (_, first) =
            sites.first().ok_or_else(|| internal_datafusion_err!("a log has no table"))?;
        let mut spec = source_spec(first, Arc::clone(&tables[0].1.schema))?;
        let shared: Vec<_> = tables.iter().map(|(_, table)| table.clone()).collect();
        SharedTable::assign(&shared, &mut spec);
        accept_rejected_rows(&shared, &mut spec)?;
        spec.table = shared.iter().map(|table| table.name.as_str()).collect::<Vec<_>>().join(", ");
        ScanRequest::update(&mut spec.options, |scan| {
            scan.data_identity = Some(identities.join("; "));
            scan.is_temporary = self.is_temporary;
        });
        check_source(&spec)?;
        let node = self.flow.add(FlowNode {
            schema: Arc::clone(&spec.schema),
            kind: FlowKind::Source(Box::new(spec)),
            ports: Vec::new(),
            changelog: ChangelogMode::Retract,
            parallelism: 1,
            partitioned: None,
        });
        Ok(SharedSource { node, tables })
    }
}

fn rejects_rows(options: &BTreeMap<String, String>) -> bool {
    ErrorPolicy::of(options).is_ok_and(|policy| !policy.fails())
}

/// Makes a source, which has the options of its first table, accept the rejected rows of all. The
/// connector applies each table's own policy, and rejects no row of a table that must fail.
fn accept_rejected_rows(tables: &[SharedTable], source: &mut SourceSpec) -> Result<()> {
    let mut targets = tables.iter().filter_map(|table| table.options.get(DEAD_LETTER_TABLE.key));
    if let Some(target) = targets.next() {
        if let Some(other) = targets.find(|other| *other != target) {
            return plan_err!(
                "the tables that a job reads from one database cannot have different dead-letter \
                 tables, such as '{target}' and '{other}'"
            );
        }
        source.options.insert(DEAD_LETTER_TABLE.key.to_owned(), target.clone());
    }
    if tables.iter().any(|table| rejects_rows(&table.options)) {
        source.options.insert(ON_ERROR.key.to_owned(), "skip".to_owned());
    }
    Ok(())
}

/// Returns how the rows of a site, which have the columns `prepared`, get their watermark.
pub(super) fn watermark_rule(
    site: &ScanSite,
    prepared: &SchemaRef,
) -> Result<Option<ReplaceWatermarkSpec>> {
    if site.lookups > 0 {
        return Ok(Some(ReplaceWatermarkSpec::CaughtUp));
    }
    if site.watermark.is_some()
        && let Ok(options) = WatermarkOptions::of(&site.table.options)
        && let Some(option) = options.advancing_option()
    {
        let message = format!(
            "{option} is not supported for table '{}', which reads a database's log",
            site.table.name
        );
        let help = "declare the watermark on the commit time, which advances with the log";
        return Err(fail(unsupported(Span::empty(), message).with_help(help)));
    }
    let key = site.table.implementation().and_then(|connector| connector.log().progress_metadata());
    let field = key.and_then(|key| {
        site.table
            .physical_schema()
            .fields()
            .find(&metadata_field_name(key))
            .map(|it| Arc::clone(it.1))
    });
    match (&site.watermark, field) {
        (Some((_, expr)), Some(field))
            if expr.column_refs().iter().all(|it| it.name == *field.name()) =>
        {
            let progress = schema_of(vec![field]);
            let expr = physical(expr, &DFSchema::try_from(Arc::clone(&progress))?)?;
            Ok(Some(ReplaceWatermarkSpec::FromProgress { progress, expr }))
        }
        _ => {
            Ok(watermark(site, prepared)?
                .map(|it| ReplaceWatermarkSpec::FromRows { expr: it.expr }))
        }
    }
}
