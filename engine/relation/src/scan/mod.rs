//! Reads a snapshot: its files, plus its changes.
//!
//! A scan first finds the rows that have been retracted or replaced. It reads for that only the
//! changes, the deltas of a relation with a key, and the files that may have a retracted row. All
//! other files are then read as in any table. `source` divides a scan into splits, and `pieces` into streams.

mod bounds;
pub(super) mod pieces;
mod readers;
mod sample;
pub(super) mod source;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::{collect_columns, split_conjunction};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::{Error, Result};
use rainstorm_functions::holds_floats;
use tokio::sync::OnceCell;

use super::change::retractions_first;
use super::part::Part;
use super::rows::columns::{columns_where, conform, has_column, nullable, union};
use super::rows::filter::{Filter, Selector};
use super::rows::input::{Batches, Input};
use super::rows::{Limits, cancel, keep_last};
use super::snapshot::Snapshot;
use super::stored::file_table::FileTable;
use super::stored::files::{Files, Role, StoredFile};

/// The most rows of a small snapshot, and its most bytes as a multiple of the inline limit.
const SMALL_ROWS: u64 = 64 << 10;
const SMALL_INLINE_LIMITS: u64 = 4;
/// How many files of a small snapshot are read at once. They are fewer under a low memory limit.
const READS_AT_ONCE: usize = 8;

/// What a reader wants of a relation.
#[derive(Debug, Clone)]
pub(super) struct ScanSpec {
    options: BTreeMap<String, String>,
    /// Columns that the reader declares. Its filters have their types.
    declared: SchemaRef,
    output: SchemaRef,
    filters: Vec<Arc<dyn PhysicalExpr>>,
    limit: Option<u64>,
}

impl ScanSpec {
    fn of_source(spec: &SourceSpec) -> Self {
        Self {
            options: spec.options.clone(),
            declared: Arc::clone(&spec.table_schema),
            output: Arc::clone(&spec.schema),
            filters: spec.filters.iter().flat_map(split_conjunction).cloned().collect(),
            limit: spec.limit,
        }
    }

    /// Asks for these columns of all rows.
    pub(super) fn of_columns(relation: &Definition, columns: &SchemaRef) -> Self {
        Self {
            options: relation.options.clone(),
            declared: columns_where(columns, |field| !has_column(&relation.schema, field.name())),
            output: Arc::clone(columns),
            filters: Vec::new(),
            limit: None,
        }
    }

    /// Leaves out rows that fail a filter over the wanted columns. Conditions on nested values are ignored.
    pub(super) fn filtered(self, filter: &Arc<dyn PhysicalExpr>) -> Self {
        let plain = columns_where(&self.output, |field| !field.data_type().is_nested());
        let mut filters: Vec<_> = split_conjunction(filter).into_iter().cloned().collect();
        filters.retain(|filter| {
            let columns = collect_columns(filter);
            !columns.is_empty() && columns.iter().all(|column| has_column(&plain, column.name()))
        });
        Self { declared: union(&self.declared, &plain), filters, ..self }
    }
}

/// The rows that a scan returns from one file or part.
pub(super) struct Step {
    pub(super) rows: Input,
    /// Whether no mask applies, so that any range of it can be read by itself.
    pub(super) is_whole: bool,
}

/// The result of a scan's first pass.
pub(super) struct Plan {
    /// One for each file, followed by one for each part.
    pub(super) steps: Vec<Step>,
    /// Selects the rows of whole files whose keys have no later line.
    current: Option<Selector>,
}

/// One read of a snapshot.
pub(super) struct Scan {
    relation: Arc<Definition>,
    files: Arc<Files>,
    pub(super) parts: Vec<Part>,
    table: Arc<FileTable>,
    output: SchemaRef,
    filter: Option<Filter>,
    /// The conditions that all lines of a key pass or fail together.
    key_filter: Option<Filter>,
    limit: Option<u64>,
    context: ConnectorContext,
    plan: OnceCell<Plan>,
}

impl std::fmt::Debug for Scan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Scan").field(&self.relation.url()).finish()
    }
}

impl Scan {
    /// Creates a scan without any I/O.
    pub(super) fn new(
        spec: &ScanSpec,
        snapshot: &Snapshot,
        context: &ConnectorContext,
    ) -> Result<Self> {
        let table = FileTable::new(&snapshot.relation, &spec.options, &spec.declared, context);
        // A comparison tells -0.0 from 0.0, which are one key.
        let key = columns_where(&table.key(), |field| !holds_floats(field.data_type()));
        let mut on_key = spec.filters.clone();
        on_key.retain(|it| collect_columns(it).iter().all(|it| has_column(&key, it.name())));
        Ok(Self {
            relation: Arc::clone(&snapshot.relation),
            files: Arc::clone(&snapshot.files),
            parts: Part::coalesce(snapshot.parts().cloned().collect()),
            output: Arc::clone(&spec.output),
            filter: Filter::all(spec.filters.clone(), &table.columns)?,
            key_filter: Filter::all(on_key, &table.columns)?,
            table: Arc::new(table),
            limit: spec.limit,
            context: context.clone(),
            plan: OnceCell::new(),
        })
    }

    /// Returns whether one reader takes no longer than several.
    fn is_small(&self) -> bool {
        let rows = self.files.list.iter().map(StoredFile::rows_or_bytes);
        let bytes = self.files.bytes() + self.parts.iter().map(Part::bytes).sum::<u64>();
        rows.chain(self.parts.iter().map(Part::rows)).sum::<u64>() <= SMALL_ROWS
            && bytes <= SMALL_INLINE_LIMITS * Limits::of(&self.context).inline_bytes as u64
    }

    /// Reads all rows in their order.
    pub(super) fn read(self: Arc<Self>) -> BoxStream<'static, Result<RecordBatch>> {
        let output = Arc::clone(&self.output);
        let batches = async move {
            let (inputs, columns) = (self.inputs().await?, nullable(&self.output));
            if !self.is_small() {
                return Ok::<_, Error>(Input::read_all(inputs, &columns));
            }
            // Small files may have large rows, so only the first batch of each is read ahead.
            let start = move |input: Input| input.read(&columns).into_future();
            let started = stream::iter(inputs).map(start).buffered(buffer_bytes(READS_AT_ONCE));
            let batches = |(first, rest): (Option<Result<Batch>>, Batches)| {
                let has_rest = first.is_some();
                stream::iter(first).chain(stream::iter(has_rest.then_some(rest)).flatten())
            };
            Ok(started.flat_map(batches).boxed())
        };
        let rows = move |batch: Result<Batch>| conform(batch?.rows(), &output);
        stream::once(batches).try_flatten().map(rows).boxed()
    }

    /// Returns the rows of all steps. They are valid for the scan's columns.
    pub(super) async fn inputs(&self) -> Result<Vec<Input>> {
        Ok(self.plan().await?.steps.iter().map(|step| step.rows.clone()).collect())
    }

    /// Runs the first pass, unless that has been done.
    pub(super) async fn plan(&self) -> Result<&Plan> {
        let plan = || async {
            if self.relation.key.is_empty() {
                Box::pin(self.plan_without_key()).await
            } else {
                Box::pin(self.plan_by_key()).await
            }
        };
        self.plan.get_or_try_init(plan).await
    }

    /// Returns the sum of the changes that pass a filter, with one input for each part.
    async fn net_changes(
        &self,
        filter: Option<&Filter>,
        columns: &SchemaRef,
    ) -> Result<Vec<Input>> {
        let parts = self.parts.iter().map(|part| part.input(filter, &self.context)).collect();
        cancel(parts, columns, Limits::of(&self.context)).await
    }

    async fn plan_without_key(&self) -> Result<Plan> {
        let (filter, row) = (self.filter.as_ref(), nullable(&self.relation.schema));
        let changes = self.net_changes(filter, &row).await?;
        let mut files: Vec<Input> =
            self.files.list.iter().map(|file| self.table.input(file, filter)).collect();
        let mut inputs: Vec<Input> = changes.iter().map(Input::retractions).collect();
        if !files.is_empty() && inputs.iter().any(|input| input.counts.retractions > 0) {
            let candidates = bounds::candidates(&self.table, &self.files, &inputs, filter).await?;
            inputs.extend(candidates.iter().map(|index| files[*index].clone()));
            let masked = cancel(inputs, &row, Limits::of(&self.context)).await?;
            for (index, file) in candidates.into_iter().zip(masked.into_iter().skip(changes.len()))
            {
                files[index] = file;
            }
        }
        let step = |input: &Input| Step { rows: input.insertions(), is_whole: !input.is_masked };
        Ok(Plan { steps: files.iter().chain(&changes).map(step).collect(), current: None })
    }

    /// Returns the upserts that the changes amount to: first the retractions of each part, and then
    /// the insertions of each. An update of other columns than the scan's is left out.
    async fn upserts(&self) -> Result<Vec<Input>> {
        let mut compared = union(&nullable(&self.output), &self.table.key());
        if let Some(filter) = &self.filter {
            compared = union(&compared, &filter.columns);
        }
        Ok(retractions_first(&self.net_changes(self.key_filter.as_ref(), &compared).await?))
    }

    /// Returns the last line of each key that the files or the changes have, including deletions.
    pub(super) async fn last_lines(&self) -> Result<Vec<Input>> {
        let mut lines: Vec<Input> =
            self.files.list.iter().map(|file| self.table.input(file, None)).collect();
        lines.extend(self.upserts().await?);
        let (key, limits) = (self.table.key(), Limits::of(&self.context));
        Ok(keep_last(lines, &[], &key, limits).await?.0)
    }

    async fn plan_by_key(&self) -> Result<Plan> {
        let roles = self.files.roles();
        // The lines of a base replace no others, so every filter can be pushed down to it.
        let lines = |(file, role): (&StoredFile, &Role)| match role {
            Role::Base => self.table.input(file, self.filter.as_ref()),
            Role::Delta => self.table.input(file, self.key_filter.as_ref()),
            Role::Needless => Input::empty(),
        };
        let mut inputs: Vec<Input> = self.files.list.iter().zip(&roles).map(lines).collect();
        inputs.extend(self.upserts().await?);
        let is_base: Vec<bool> = roles.iter().map(|role| *role == Role::Base).collect();
        let (key, limits) = (self.table.key(), Limits::of(&self.context));
        let (mut inputs, current) = keep_last(inputs, &is_base, &key, limits).await?;
        let current = current.filter(|_| is_base.contains(&true));
        inputs.drain(roles.len()..roles.len() + self.parts.len());
        let step = |(index, input): (usize, &Input)| {
            let is_base = is_base.get(index) == Some(&true);
            let selector =
                if is_base { current.clone() } else { self.filter.as_ref().map(Filter::selector) };
            let rows = input.insertions().selected(selector);
            Step { rows, is_whole: is_base && !input.is_masked }
        };
        let steps = inputs.iter().enumerate().map(step).collect();
        Ok(Plan { steps, current })
    }
}
