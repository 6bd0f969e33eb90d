//! Divides a scan into pieces that can be read side by side, also in different processes.

use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{Read, Source as _, Split, SplitReader};
use rainstorm_core::{Error, Result};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::Scan;
use super::readers::{Envelope, WholeFiles, WholeReader};
use super::source::whole_files;
use crate::rows::columns::{conform, nullable};
use crate::rows::input::Batches;

/// A file with fewer rows is one piece.
const CUT_ROWS_MIN: u64 = 128 << 10;

impl Scan {
    /// Returns pieces for a number of readers. They have each row once, and depend only on the files and the
    /// parts of the snapshot. Nothing is read of a piece that is dropped.
    pub(crate) async fn pieces(self: Arc<Self>, readers: usize) -> Result<Vec<Batches>> {
        if readers == 1 || self.is_small() {
            return Ok(vec![self.read().map_ok(Batch::insert).boxed()]);
        }
        let (plan, mut pieces) = (self.plan().await?, Vec::new());
        for (index, step) in plan.steps.iter().enumerate() {
            let file = self.files.list.get(index).filter(|_| step.is_whole);
            if let Some(file) = file.filter(|file| file.rows_or_bytes() >= CUT_ROWS_MIN) {
                let files = whole_files(&self).await?;
                let split = file.split(&self.table.root()?, index)?;
                let splits = files.scan.source.cut(split, readers).await?;
                pieces.extend(splits.into_iter().map(|split| piece_of(Arc::clone(&files), split)));
            } else if step.rows.counts.insertions > 0 {
                let (rows, output) = (step.rows.clone(), Arc::clone(&self.output));
                let columns = nullable(&output);
                let batches = stream::once(async move { rows.read(&columns) }).flatten();
                let insert = move |batch: Result<Batch>| conform(batch?.rows(), &output);
                pieces.push(batches.map(insert).map_ok(Batch::insert).boxed());
            }
        }
        Ok(pieces)
    }
}

fn piece_of(files: Arc<WholeFiles>, split: Split) -> Batches {
    let next = |mut reader: WholeReader| async move {
        let read = reader.read().await?;
        let rows = if let Read::Rows(rows) = read { Some(Batch::insert(rows)) } else { None };
        Ok::<_, Error>(rows.map(|rows| (rows, reader)))
    };
    let open = async move {
        let lines = files.scan.source.open(&split).await?;
        Ok::<_, Error>(stream::try_unfold(
            WholeReader::new(lines, files, Envelope::default()),
            next,
        ))
    };
    stream::once(open).try_flatten().boxed()
}

/// Reads pieces in up to `readers` tasks, which end when the stream is dropped.
pub(crate) fn side_by_side(mut pieces: Vec<Batches>, readers: usize) -> Batches {
    if pieces.len() <= 1 {
        return pieces.pop().unwrap_or_else(|| stream::empty().boxed());
    }
    let (sender, receiver) = mpsc::channel(readers);
    let mut shares: Vec<_> = (0..readers).map(|_| Vec::new()).collect();
    let mut tasks = JoinSet::new();
    for (index, piece) in pieces.into_iter().enumerate() {
        shares[index % readers].push(piece);
    }
    for share in shares {
        let (sender, mut batches) = (sender.clone(), stream::iter(share).flatten().boxed());
        tasks.spawn(async move {
            while let Some(batch) = batches.next().await
                && sender.send(batch).await.is_ok()
            {
                tokio::task::yield_now().await;
            }
        });
    }
    let next = |(mut receiver, mut tasks): (mpsc::Receiver<Result<Batch>>, JoinSet<()>)| async move {
        if let Some(batch) = receiver.recv().await {
            return Ok(Some((batch?, (receiver, tasks))));
        }
        while let Some(ended) = tasks.join_next().await {
            ended.map_err(|error| Error::Internal(format!("a scan has ended early: {error}")))?;
        }
        Ok(None)
    };
    stream::try_unfold((receiver, tasks), next).boxed()
}
