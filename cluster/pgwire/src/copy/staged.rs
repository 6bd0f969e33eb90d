//! The file in SDFS that holds the rows of a large COPY … FROM STDIN until they are complete.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::StreamExt as _;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::ids::unique_id;
use rainstorm_core::Error;
use rainstorm_formats::Encoder;
use rainstorm_sql_service::STAGED_DIRECTORY;
use rainstorm_sql_service::service::error::Result;
use rainstorm_sql_service::service::session::Session;
use tokio::io::AsyncWriteExt as _;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

/// The age at which a file must have been left by a master that died.
const ABANDONED_AFTER_MS: i64 = 24 * 3_600_000;
/// How many parts are uploaded at the same time.
const UPLOADS_MAX: usize = 2;

/// A Parquet file without compression. It is deleted when this is dropped.
pub(super) struct Staged {
    files: Arc<dyn ObjectStore>,
    path: Path,
    writer: BufWriter,
    /// `None` until the first rows tell their types.
    encoder: Option<Encoder>,
}

impl Staged {
    /// Starts a file, and deletes the abandoned ones.
    pub(super) async fn create(session: &Session) -> Result<Self> {
        let (files, now_ms) = session.files()?;
        let mut earlier = files.list(Some(&Path::from(STAGED_DIRECTORY)));
        while let Some(Ok(file)) = earlier.next().await {
            if file.last_modified.timestamp_millis() < now_ms - ABANDONED_AFTER_MS {
                // The next COPY tries again.
                drop(files.delete(&file.location).await);
            }
        }
        let path = Path::from(format!("{STAGED_DIRECTORY}/{}.parquet", unique_id().simple()));
        let writer = BufWriter::new(Arc::clone(&files), path.clone());
        Ok(Self { files, path, writer: writer.with_max_concurrency(UPLOADS_MAX), encoder: None })
    }

    pub(super) async fn append(&mut self, rows: &RecordBatch) -> Result<()> {
        let encoder = match self.encoder.take() {
            Some(encoder) => encoder,
            None => Encoder::plain_parquet(rows.schema_ref())?,
        };
        let bytes = block_in_place(|| self.encoder.insert(encoder).encode(rows))?;
        self.write(bytes).await
    }

    async fn write(&mut self, bytes: Vec<u8>) -> Result<()> {
        let written = self.writer.put(bytes.into()).await;
        Ok(written.map_err(|error| Error::storage("store the rows of COPY", error))?)
    }

    /// Completes the file, and returns its URL.
    pub(super) async fn finish(&mut self) -> Result<String> {
        let end = self.encoder.take().map(Encoder::finish).transpose()?;
        self.write(end.unwrap_or_default()).await?;
        self.writer.shutdown().await.map_err(|error| Error::io("store the rows of COPY", error))?;
        Ok(format!("sdfs:///{}", self.path))
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        let (files, path) = (Arc::clone(&self.files), self.path.clone());
        if let Ok(runtime) = Handle::try_current() {
            rainstorm_base::spawn_on(&runtime, async move { drop(files.delete(&path).await) });
        }
    }
}
