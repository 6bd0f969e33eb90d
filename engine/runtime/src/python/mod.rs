//! Runs a Python function in a child process, which `runner.py` serves.
//!
//! Both sides send *frames*: a kind, a length of four bytes, and a body. The parent sends the function as
//! JSON, the type of its result, and then the arguments of each request as an Arrow stream. The child
//! answers in order.
//!
//! - `child`: starts, watches and ends the process
//! - `types`: the types that the two sides exchange

mod child;
mod types;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::python::PythonFunction;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use tokio::sync::mpsc;

use self::child::{Child, Frame, Purpose};

/// The calls of one function in one task.
pub(crate) struct Calls {
    pub(crate) function: Arc<PythonFunction>,
    pub(crate) result: DataType,
    /// Whether the first exception fails the task, so that the later rows need no calls.
    pub(crate) stops_at_error: bool,
    /// Receives the number of calls that may be open at once.
    pub(crate) concurrency: Arc<AtomicUsize>,
    pub(crate) context: ConnectorContext,
}

/// Checks that this node can start the interpreter with pyarrow, and that the code compiles and has the
/// callable. It runs none of that code.
///
/// # Errors
/// `Invalid`, with the reason.
#[boxed]
pub async fn check(function: &PythonFunction, context: &ConnectorContext) -> Result<()> {
    let (mut child, _requests) = Child::start(function, Purpose::Check, context).await?;
    child.next_frame().await.map(drop).map_err(|error| Error::Invalid(error.to_string()))
}

/// Answers each request with a batch of results and errors, until the requests end. The process starts
/// with the first one.
///
/// # Errors
/// `Invalid` if the function cannot be loaded. A crash, a hang and the memory limit are transient.
pub(crate) async fn serve(
    calls: Calls,
    mut requests: mpsc::UnboundedReceiver<RecordBatch>,
    answer: impl Fn(RecordBatch),
) -> Result<()> {
    let mut next = requests.recv().await;
    let Calls { function, result, stops_at_error, concurrency, context } = &calls;
    let purpose = Purpose::Run { stops_at_error: *stops_at_error };
    let (mut child, mut sender) = Child::start(function, purpose, context).await?;
    // It is bounded by the queue of the task.
    let (sent, mut awaited) = mpsc::unbounded_channel();
    let send = async {
        sender.send(&types::encode(&types::empty_result(result))?).await;
        while let Some(rows) = next.take() {
            let _ = sent.send(());
            sender.send(&types::encode(&rows)?).await;
            next = requests.recv().await;
        }
        Ok(())
    };
    let receive = async {
        while child.while_idle(awaited.recv()).await?.is_some() {
            loop {
                match child.next_frame().await? {
                    Frame::Ready(open_calls) => concurrency.store(open_calls, Relaxed),
                    Frame::Answer(stream) => {
                        break answer(types::decode(&stream, result, |it| child.redact(it))?);
                    }
                }
            }
        }
        Ok(())
    };
    tokio::select! {
        ended = send => ended,
        ended = receive => ended,
    }
}
