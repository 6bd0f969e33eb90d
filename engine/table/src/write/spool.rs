//! Buffers pending output on local disk, so that a writer needs little memory per partition.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::sync::{Arc, Mutex};

use arrow::array::RecordBatch;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use rainstorm_core::batch::views;
use rainstorm_core::sync::lock;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

/// An anonymous temporary file. It is created on first use and deleted when it is dropped.
#[derive(Default)]
pub struct Spool {
    file: Arc<Mutex<Option<File>>>,
    /// The offset of the next extent.
    end: u64,
}

/// A byte range of a [`Spool`].
#[derive(Debug, Clone, Copy)]
pub struct Extent {
    start: u64,
    pub bytes: usize,
}

impl Spool {
    /// Appends content as one extent.
    #[boxed]
    pub async fn put(&mut self, content: Vec<Bytes>) -> Result<Extent> {
        let start = self.end;
        let bytes = content.iter().map(Bytes::len).sum();
        self.with_file(move |file| {
            if start == 0 {
                // The old content is no longer needed.
                file.set_len(0)?;
            }
            file.seek(SeekFrom::Start(start))?;
            content.iter().try_for_each(|part| file.write_all(part))
        })
        .await?;
        self.end += bytes as u64;
        Ok(Extent { start, bytes })
    }

    /// Appends batches, one extent each.
    pub(crate) async fn put_rows(&mut self, batches: &[RecordBatch]) -> Result<Vec<Extent>> {
        let encode = |rows: &RecordBatch| {
            let mut writer = StreamWriter::try_new(Vec::new(), rows.schema_ref())?;
            writer.write(&views::compact(rows))?;
            writer.into_inner().map(Bytes::from)
        };
        let content: Vec<Bytes> =
            batches.iter().map(encode).collect::<Result<_, _>>().map_err(unfit)?;
        let lengths: Vec<usize> = content.iter().map(Bytes::len).collect();
        let mut end = self.put(content).await?.start;
        let next = |bytes: usize| {
            let start = end;
            end += bytes as u64;
            Extent { start, bytes }
        };
        Ok(lengths.into_iter().map(next).collect())
    }

    /// Reads batches that [`put_rows`](Self::put_rows) wrote.
    pub(crate) async fn get_rows(&self, extents: Vec<Extent>) -> Result<Vec<RecordBatch>> {
        let mut batches = Vec::new();
        for content in self.get(extents).await? {
            batches.extend(StreamReader::try_new(&*content, None).map_err(unfit)?);
        }
        batches.into_iter().collect::<Result<_, _>>().map_err(unfit)
    }

    /// Reads the content of extents.
    #[boxed]
    pub async fn get(&self, extents: Vec<Extent>) -> Result<Vec<Bytes>> {
        if extents.is_empty() {
            return Ok(Vec::new());
        }
        self.with_file(move |file| {
            let read = |Extent { start, bytes }| {
                let mut content = vec![0; bytes];
                file.seek(SeekFrom::Start(start))?;
                file.read_exact(&mut content)?;
                Ok(content.into())
            };
            extents.into_iter().map(read).collect()
        })
        .await
    }

    /// Discards all extents.
    pub fn clear(&mut self) {
        self.end = 0;
    }

    async fn with_file<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut File) -> std::io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let file = Arc::clone(&self.file);
        let done = rainstorm_core::spawn_blocking(&tokio::runtime::Handle::current(), move || {
            // The file is still usable if a holder of the lock panicked.
            let mut file = lock(&file);
            let file = match &mut *file {
                Some(file) => file,
                none => none.insert(tempfile::tempfile()?),
            };
            work(file)
        });
        let done = done.await.unwrap_or_else(|error| Err(error.into()));
        let directory = std::env::temp_dir();
        done.map_err(|error| {
            Error::io(format!("spill partition rows to '{}'", directory.display()), error)
        })
    }
}

fn unfit(error: ArrowError) -> Error {
    Error::compute("spill partition rows", error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn stretches_come_back_in_any_order() {
        let mut spool = Spool::default();
        let first = spool.put(vec!["ab".into(), "c".into()]).await.unwrap();
        let second = spool.put(vec!["defg".into()]).await.unwrap();
        assert_eq!(spool.get(vec![second, first]).await.unwrap(), ["defg", "abc"]);
        spool.clear();
        let third = spool.put(vec!["x".into()]).await.unwrap();
        assert_eq!(spool.get(vec![third]).await.unwrap(), ["x"]);
    }
}
