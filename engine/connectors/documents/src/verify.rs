//! Reads and repairs the documents of a table for VERIFY.

use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch, StringViewArray};
use async_trait::async_trait;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use rainstorm_base::ids::unique_id;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::capability::{Documents, document_schema};
use rainstorm_core::connector::{Committable, SinkWriter};
use rainstorm_core::json::scan::{Kind, members};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};

use crate::encoder::{Encoder, is_deletion};
use crate::json::{canonical, content};
use crate::publishing::deliver;
use crate::store::{Connection, Document, failure};
use crate::table::Table;

pub(crate) struct StoredDocuments(pub(crate) Arc<Table>);

impl StoredDocuments {
    async fn connect(&self) -> Result<Box<dyn Connection>> {
        self.0.store.connect(&self.0.context).await
    }
}

#[async_trait]
impl Documents for StoredDocuments {
    async fn of_rows(&self, rows: RecordBatch) -> Result<RecordBatch> {
        let documents = Encoder::new(&self.0)?.encode(&Batch::insert(rows)).await?;
        comparable(&documents, !self.0.key.is_empty())
    }

    fn has_other_fields(&self, document: &str) -> bool {
        let is_other = |key| self.0.columns.fields().find(&content(key)).is_none();
        Kind::of(document) != Kind::Object || members(document).any(|(key, _)| is_other(key))
    }

    async fn count(&self) -> Result<i64> {
        self.connect().await?.count().await
    }

    async fn scan(&self) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let has_key = !self.0.key.is_empty();
        let next = move |mut connection: Box<dyn Connection>| async move {
            let Some(page) = connection.next_page().await? else { return Ok(None) };
            Ok(Some((comparable(&page, has_key)?, connection)))
        };
        Ok(stream::try_unfold(self.connect().await?, next).boxed())
    }

    async fn repairer(&self) -> Result<Box<dyn SinkWriter>> {
        let connection = self.connect().await?;
        Ok(Box::new(Repairer { table: Arc::clone(&self.0), connection, refusal: None }))
    }
}

fn comparable(documents: &[Document], has_key: bool) -> Result<RecordBatch> {
    let ids = documents.iter().map(|document| if has_key { &*document.id } else { "" });
    let bodies: StringViewArray =
        documents.iter().map(|document| document.body.as_deref().map(canonical)).collect();
    let columns =
        [StringViewArray::from_iter_values(ids), bodies].map(|column| Arc::new(column) as _);
    RecordBatch::try_new(document_schema(), columns.to_vec())
        .map_err(|error| Error::compute("compare documents", error))
}

struct Repairer {
    table: Arc<Table>,
    connection: Box<dyn Connection>,
    /// Why a document was refused. The others are repaired before it is reported.
    refusal: Option<String>,
}

#[async_trait]
impl SinkWriter for Repairer {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        let [ids, bodies] = [0, 1].map(|column| batch.rows().column(column).as_string_view());
        let document = |row| Document {
            id: if self.table.key.is_empty() {
                unique_id().simple().to_string()
            } else {
                ids.value(row).to_owned()
            },
            body: (!is_deletion(&batch, row)).then(|| bodies.value(row).to_owned()),
        };
        let documents: Vec<_> = (0..batch.num_rows()).map(document).collect();
        let mut unwritten = deliver(&self.table, &mut *self.connection, None, &documents).await?;
        if let Some((_, reason)) = unwritten.refused.pop() {
            self.refusal = Some(reason);
        } else if let Some(index) = unwritten.superseded.pop() {
            self.refusal = Some(format!(
                "the version of document '{}' cannot be overwritten",
                documents[index].id
            ));
        }
        Ok(())
    }

    async fn prepare(
        &mut self,
        _epoch: Epoch,
        _watermark: Option<Watermark>,
    ) -> Result<Vec<Committable>> {
        match self.refusal.take() {
            Some(reason) => Err(failure(format_args!("the repair is incomplete: {reason}"), false)),
            None => Ok(Vec::new()),
        }
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
