//! Writes the difference between a relation and the table of its sink to that table.

use std::sync::Arc;

use arrow::array::{AsArray as _, Int8Array, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::{Field, Schema, SchemaRef};
use rainstorm_base::ids::unique_id;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::capability::Documents;
use rainstorm_core::connector::{
    self, CommitId, ConnectorContext, REPAIR_RUN, SinkRef, SinkWriter,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::{Epoch, Error, Generation, JobId, Result};
use rainstorm_relation::conform;

use super::merge::RowRef;
use crate::script::differences::Side;

/// How many rows are written at a time.
const BATCH_ROWS: usize = 1000;

/// What one comparison of a sink writes to its table.
///
/// The table may take two keys as equal, as with a collation. A deletion could then remove a row that was
/// just inserted, so keys are added in a second comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pass {
    Nothing,
    /// Corrects rows, and deletes some. Without a key, it adds them.
    PresentKeys(Deletions),
    MissingKeys,
}

/// Which rows are deleted if the relation lacks their key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Deletions {
    None,
    /// All but the documents with fields that the sink does not write.
    Own,
    All,
}

/// The findings of a comparison about the keys of a sink.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Keys {
    /// Whether the relation has several rows with one key.
    pub(super) is_repeated: bool,
    /// Whether the table lacks a key.
    pub(super) is_missing: bool,
    /// The number of extra rows that were not deleted.
    pub(super) left_rows: u64,
}

/// The rows of both sides that have one key.
struct Group {
    first: RowRef,
    /// The row that the table should have.
    expected: Option<RowRef>,
    differs: bool,
    /// The number of rows that the table has.
    stored_rows: u64,
}

/// Looks at the rows of a sink by key, and corrects those that differ if it has a writer.
pub(super) struct Repair {
    key: Vec<usize>,
    group: Option<Group>,
    found: Keys,
    pass: Pass,
    target: Option<Target>,
}

struct Target {
    sink: SinkRef,
    documents: Option<Arc<dyn Documents>>,
    writer: Box<dyn SinkWriter>,
    run: String,
    schema: SchemaRef,
    /// The next rows, and their weights.
    rows: Vec<RecordBatch>,
    weights: Vec<i8>,
    has_rows: bool,
}

/// Opens the table of a sink.
pub(super) fn sink_of(spec: &SinkSpec, context: &ConnectorContext) -> Result<SinkRef> {
    let SinkTarget::Connector { options, .. } = &spec.target else {
        return Err(Error::Internal("a sink has no connector".to_owned()));
    };
    let sink = connector::sink(spec, &context.for_table(options))?;
    Ok(sink)
}

/// Opens the table of a sink, if it holds documents.
pub(super) fn documents_of(
    spec: &SinkSpec,
    context: &ConnectorContext,
) -> Result<Option<Arc<dyn Documents>>> {
    let SinkTarget::Connector { connector: name, .. } = &spec.target else { return Ok(None) };
    let store = connector::named(name).and_then(|connector| connector.document_store());
    Ok(store.map(|store| store.documents(spec, context)).transpose()?)
}

impl Repair {
    /// Begins with the columns of a sink's key, which may be none. The rows will have the `compared` columns.
    pub(super) async fn new(
        key: Vec<usize>,
        spec: Option<&SinkSpec>,
        compared: SchemaRef,
        pass: Pass,
        context: &ConnectorContext,
    ) -> Result<Self> {
        let target = match spec.filter(|_| pass != Pass::Nothing) {
            Some(spec) => Some(Target::open(spec, compared, context).await?),
            None => None,
        };
        Ok(Self { key, group: None, found: Keys::default(), pass, target })
    }

    /// Takes the next row of the comparison.
    pub(super) async fn push(&mut self, side: Option<Side>, row: RowRef) -> Result<()> {
        if self.key.is_empty() {
            // Without a key, a row cannot be deleted.
            self.found.left_rows += u64::from(side == Some(Side::Extra));
            return if side == Some(Side::Missing) { self.write(&row, 1).await } else { Ok(()) };
        }
        let value = |row: &RowRef, column: usize| row.rows().column(column).slice(row.index, 1);
        let has_key = |group: &Group| {
            self.key.iter().all(|column| *value(&group.first, *column) == *value(&row, *column))
        };
        if !self.group.as_ref().is_some_and(has_key) {
            self.end_group().await?;
        }
        let group = self.group.get_or_insert_with(|| Group {
            first: row.clone(),
            expected: None,
            differs: false,
            stored_rows: 0,
        });
        group.differs |= side.is_some();
        group.stored_rows += u64::from(side != Some(Side::Missing));
        if side != Some(Side::Extra) {
            self.found.is_repeated |= group.expected.replace(row).is_some();
        }
        Ok(())
    }

    async fn end_group(&mut self) -> Result<()> {
        let group = self.group.take().filter(|group| group.differs && !self.found.is_repeated);
        let Some(group) = group else { return Ok(()) };
        let is_in_table = group.stored_rows > 0;
        self.found.is_missing |= !is_in_table;
        match group.expected {
            _ if is_in_table == (self.pass == Pass::MissingKeys) => Ok(()),
            Some(row) => self.write(&row, 1).await,
            None if self.may_delete(&group.first) => self.write(&group.first, -1).await,
            None => {
                self.found.left_rows += group.stored_rows;
                Ok(())
            }
        }
    }

    fn may_delete(&self, row: &RowRef) -> bool {
        let documents = self.target.as_ref().and_then(|target| target.documents.as_ref());
        match self.pass {
            Pass::PresentKeys(Deletions::All) => true,
            Pass::PresentKeys(Deletions::Own) => documents.is_none_or(|documents| {
                !documents.has_other_fields(row.rows().column(1).as_string_view().value(row.index))
            }),
            _ => false,
        }
    }

    async fn write(&mut self, row: &RowRef, weight: i8) -> Result<()> {
        let Some(target) = &mut self.target else { return Ok(()) };
        target.rows.push(conform(&row.rows().slice(row.index, 1), &target.schema)?);
        target.weights.push(weight);
        if target.rows.len() == BATCH_ROWS { target.flush().await } else { Ok(()) }
    }

    /// Commits the corrections.
    pub(super) async fn finish(mut self) -> Result<Keys> {
        self.end_group().await?;
        if let Some(target) = self.target {
            target.commit().await?;
        }
        Ok(self.found)
    }
}

impl Target {
    async fn open(
        spec: &SinkSpec,
        compared: SchemaRef,
        context: &ConnectorContext,
    ) -> Result<Self> {
        let run = format!("{REPAIR_RUN}{}", unique_id().simple());
        let documents = documents_of(spec, context)?;
        let mut spec = spec.clone();
        if documents.is_none() {
            // In its declared type, the key of an extra row could be rounded to the key of another row.
            let fields = spec.schema.fields().iter().zip(compared.fields());
            let fields = fields.map(|(declared, compared)| {
                Field::clone(declared).with_data_type(compared.data_type().clone())
            });
            spec.schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        }
        let sink = sink_of(&spec, context)?;
        let writer = match &documents {
            Some(documents) => documents.repairer().await?,
            None => sink.writer(0, &run).await?,
        };
        Ok(Self {
            sink,
            documents,
            writer,
            run,
            schema: compared,
            rows: Vec::new(),
            weights: Vec::new(),
            has_rows: false,
        })
    }

    async fn commit(mut self) -> Result<()> {
        self.flush().await?;
        if !self.has_rows {
            return Ok(());
        }
        let committables = self.writer.prepare(Epoch(1), None).await?;
        let id = CommitId {
            job: JobId::new(&self.run),
            generation: Generation(0),
            epoch: Epoch(1),
            last: true,
            ancestors: Vec::new(),
        };
        self.sink.commit(&id, &committables).await
    }

    async fn flush(&mut self) -> Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let rows = concat_batches(&self.schema, &std::mem::take(&mut self.rows));
        let rows = rows.map_err(|error| Error::compute("repair a table", error))?;
        let weights = std::mem::take(&mut self.weights);
        self.has_rows = true;
        let batch = if weights.contains(&-1) {
            Batch::changes(rows, Int8Array::from(weights))?
        } else {
            Batch::insert(rows)
        };
        self.writer.write(batch).await
    }
}
