//! Streams of rows between processes. A stream that stops without its end marker is an error, so a lost
//! task can never look like one that has finished.

use std::io::Cursor;

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use rainstorm_core::Error;
use rainstorm_jobs::codec::encode_streams;
use rainstorm_proto::current::queries::RowsEvent;
use rainstorm_proto::current::queries::rows_event::{End, Event};
use rainstorm_runtime::batch_query::QueryPart;
use tokio::sync::mpsc;
use tonic::{Response, Status, Streaming};

use crate::connections::Remote;
use crate::error::QueryError;

/// The messages of one stream that wait for the network.
const QUEUED_MESSAGES: usize = 1;

pub(crate) type Events = BoxStream<'static, Result<RowsEvent, Status>>;
pub(crate) type Rows = BoxStream<'static, Result<RecordBatch, QueryError>>;

/// Computes and encodes rows on the threads of a query, for as long as the returned stream lives.
pub(crate) fn send(
    part: &QueryPart,
    rows: BoxFuture<'static, Result<SendableRecordBatchStream>>,
) -> Events {
    let (sender, mut receiver) = mpsc::channel(QUEUED_MESSAGES);
    let forward = async move {
        let last = match forward(rows, &sender).await {
            Ok(()) => Event::End(End {}),
            Err(error) => Event::Failed(error.into_report()),
        };
        // The reader may have enough rows.
        let _ = sender.send(last).await;
    };
    let task = part.spawn(forward.boxed());
    let events = stream::poll_fn(move |context| {
        let _running = &task;
        receiver.poll_recv(context)
    });
    events.map(|event| Ok(RowsEvent { event: Some(event) })).boxed()
}

async fn forward(
    rows: BoxFuture<'static, Result<SendableRecordBatchStream>>,
    sender: &mpsc::Sender<Event>,
) -> Result<(), QueryError> {
    let mut rows = rows.await?;
    let mut is_empty = true;
    while let Some(batch) = rows.try_next().await? {
        if batch.num_rows() > 0 {
            is_empty = false;
            send_batch(&batch, sender).await?;
        }
    }
    if is_empty { send_batch(&RecordBatch::new_empty(rows.schema()), sender).await } else { Ok(()) }
}

async fn send_batch(batch: &RecordBatch, sender: &mpsc::Sender<Event>) -> Result<(), QueryError> {
    for piece in encode_streams(batch)? {
        sender.send(Event::Rows(piece)).await.map_err(|_| Error::Closed)?;
    }
    Ok(())
}

/// Decodes the reply of a call. There is at least one batch, which may be empty.
pub(crate) fn receive(
    from: Remote,
    call: BoxFuture<'static, Result<Response<Streaming<RowsEvent>>, Status>>,
) -> Rows {
    let next = |(mut events, from): (Streaming<RowsEvent>, Remote)| async move {
        let event = events.message().await.map_err(|status| from.lost(&status))?;
        match event.and_then(|event| event.event) {
            Some(Event::Rows(bytes)) => Ok(Some((decode(&bytes)?, (events, from)))),
            Some(Event::End(_)) => Ok(None),
            Some(Event::Failed(report)) => Err(QueryError::of_report(report)),
            None => Err(QueryError::lost(&from.name, "its rows have ended early")),
        }
    };
    let opened = async move {
        let events = call.await.map_err(|status| from.lost(&status))?.into_inner();
        Ok::<_, QueryError>(stream::try_unfold((events, from), next))
    };
    stream::once(opened).try_flatten().boxed()
}

fn decode(bytes: &[u8]) -> Result<RecordBatch, Error> {
    let failed = |error| Error::compute("decode the rows of a worker", error);
    let batch = StreamReader::try_new(Cursor::new(bytes), None).map_err(failed)?.next();
    batch
        .ok_or_else(|| Error::Internal("a message of rows has no batch".to_owned()))?
        .map_err(failed)
}
