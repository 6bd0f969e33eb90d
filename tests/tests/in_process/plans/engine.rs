//! Runs a query in this process on a simulated clock, and records its output before the end of
//! input.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type, TimeUnit, TimestampMicrosecondType};
use async_trait::async_trait;
use futures::TryStreamExt;
use rainstorm_core::Epoch;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::{ClockRef, QuietClock, SimulatedClock, TimestampMs};
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;
use rainstorm_runtime::batch_query;
use rainstorm_runtime::task::ClientSink;

use super::attempt::{Attempt, Checkpoint};
use super::table::OPEN_MS;
use super::value::{START_MS, Value};

/// A budget in which nothing spills.
pub(crate) const AMPLE_BYTES: usize = 1 << 30;

/// Rows with their weights.
pub(crate) type Changes = Vec<(Vec<Value>, i64)>;

/// The output of a run.
#[derive(Debug, Default)]
pub(crate) struct Emitted {
    pub(crate) before_end: Changes,
    pub(crate) at_end: Changes,
}

/// Plans the last statement of a script.
///
/// # Errors
/// What the planner says, or how it panicked.
pub(crate) fn plan(script: &str, parallelism: usize) -> Result<JobGraph, String> {
    let job = steps(script, parallelism)?.into_iter().find_map(|step| match step {
        Step::Job(job) => Some(job.graph),
        _ => None,
    });
    job.ok_or_else(|| "the query is no job".to_owned())
}

/// Runs the last statement of a script with the batch engine, over the files in a directory.
///
/// # Errors
/// What the planner says, or what the query failed with.
pub(crate) fn run_batch(script: &str, directory: &Path) -> Result<Changes, String> {
    let steps = steps(&format!("SET 'execution.runtime-mode' = 'batch';\n{script}"), 2)?;
    let Some(Step::Batch { query, .. }) = steps.last() else {
        return Err("the query is not for the batch engine".to_owned());
    };
    let storage = Storage::local(directory).expect("a directory");
    let connectors = ConnectorContext { storage, clock: Arc::new(SimulatedClock::new(START_MS)) };
    let (skipped, memory) = (Arc::default(), Arc::new(MemoryBudget::new(AMPLE_BYTES)));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let batches = runtime.expect("a runtime").block_on(async {
        batch_query::run(query, &connectors, &skipped, &memory).await?.try_collect::<Vec<_>>().await
    });
    let batches = batches.map_err(|error| error.to_string())?;
    Ok(batches.into_iter().flat_map(|rows| changes(&Batch::insert(rows))).collect())
}

fn steps(script: &str, parallelism: usize) -> Result<Vec<Step>, String> {
    let clock: ClockRef = Arc::new(SimulatedClock::new(START_MS));
    let text = format!("SET 'parallelism.default' = '{parallelism}';\n{script}");
    let script = Script { text, base_directory: "/".to_owned(), variables: BTreeMap::default() };
    let planned = catch_unwind(AssertUnwindSafe(|| {
        Planner::new(&clock).plan(&mut Session::default(), &script)
    }));
    let steps = planned.map_err(|_| "the planner panicked".to_owned())?;
    steps.map_err(|errors| format!("{errors:?}"))
}

/// Runs a job to its end.
///
/// # Errors
/// What it failed with, or that it does not end.
pub(crate) fn run(graph: JobGraph) -> Result<Emitted, String> {
    run_within(graph, AMPLE_BYTES)
}

/// Like [`run`], but operators spill as if the budget were `spill_bytes`.
///
/// # Errors
/// As [`run`].
pub(crate) fn run_within(graph: JobGraph, spill_bytes: usize) -> Result<Emitted, String> {
    let emitted = Arc::default();
    attempt((graph, spill_bytes), Checkpoint::default(), 0, &emitted, async |tasks, _| {
        tasks.reports().await
    })?;
    Ok(taken(&emitted))
}

/// Runs a job for some seconds, with a checkpoint at the end of each, and resumes from the last
/// with another graph. Batches come once a second, so that they do at the same times as without
/// that.
///
/// # Errors
/// As [`run`].
pub(crate) fn run_restored(
    [first, second]: [(JobGraph, usize); 2],
    seconds: u64,
) -> Result<Emitted, String> {
    let emitted = Arc::default();
    let last = attempt(first, Checkpoint::default(), 0, &emitted, async |tasks, clock| {
        let mut last = Checkpoint::default();
        for epoch in 1..=seconds {
            // Windows of processing time end at whole seconds.
            clock.sleep_until(clock.instant_at(START_MS + epoch as i64 * 1000 - 100)).await;
            last = tasks.checkpoint(Epoch(epoch)).await?;
        }
        Ok(last)
    })?;
    attempt(second, last, seconds, &emitted, async |tasks, _| tasks.reports().await)?;
    Ok(taken(&emitted))
}

/// Runs tasks from a second on, until a script has ended.
fn attempt<T>(
    (graph, spill_bytes): (JobGraph, usize),
    from: Checkpoint,
    second: u64,
    emitted: &Arc<Mutex<Emitted>>,
    script: impl AsyncFnOnce(&mut Attempt, &ClockRef) -> rainstorm_core::Result<T>,
) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let clock = Arc::new(QuietClock::new(START_MS + second as i64 * 1000));
    let connectors = ConnectorContext { storage: Storage::default(), clock: clock.clone() };
    let client = Client { emitted: Arc::clone(emitted), clock: Arc::clone(&clock) };
    let run = async {
        let mut tasks =
            Attempt::start(&Arc::new(graph), from, &connectors, client, spill_bytes).await?;
        script(&mut tasks, &connectors.clock).await
    };
    runtime.expect("a runtime").block_on(async {
        tokio::select! {
        ended = run => ended.map_err(|error| error.to_string()),
        () = clock.go_until(TimestampMs::MAX) => Err("the job does not end".to_owned()),
        }
    })
}

fn taken(emitted: &Mutex<Emitted>) -> Emitted {
    std::mem::take(&mut emitted.lock().unwrap_or_else(PoisonError::into_inner))
}

#[derive(Clone)]
struct Client {
    emitted: Arc<Mutex<Emitted>>,
    clock: Arc<QuietClock>,
}

#[async_trait]
impl ClientSink for Client {
    async fn send(&mut self, batch: Batch) -> rainstorm_core::Result<()> {
        let mut emitted = self.emitted.lock().unwrap_or_else(PoisonError::into_inner);
        let before = self.clock.shown_ms() < START_MS + OPEN_MS;
        let Emitted { before_end, at_end } = &mut *emitted;
        if before { before_end } else { at_end }.extend(changes(&batch));
        Ok(())
    }
}

fn changes(batch: &Batch) -> Changes {
    let columns = batch.rows().columns().iter().map(values).collect::<Vec<_>>();
    let weight = |row: usize| batch.weights().map_or(1, |weights| i64::from(weights.value(row)));
    let row = |row: usize| columns.iter().map(|column| column[row].clone()).collect();
    (0..batch.num_rows()).map(|index| (row(index), weight(index))).collect()
}

/// Returns the values of an array. A list or a row stands for the one value in it.
pub(crate) fn values(array: &ArrayRef) -> Vec<Value> {
    let unwrapped = |inner: &dyn Fn(usize) -> ArrayRef| {
        let value =
            |row| if array.is_null(row) { Value::Null } else { values(&inner(row)).remove(0) };
        (0..array.len()).map(value).collect()
    };
    let of = match array.data_type() {
        DataType::List(_) => return unwrapped(&|row| array.as_list::<i32>().value(row)),
        DataType::Struct(_) => return unwrapped(&|row| array.as_struct().column(0).slice(row, 1)),
        DataType::Decimal128(..) => DataType::Float64,
        DataType::Boolean => DataType::Boolean,
        DataType::Float64 | DataType::Float32 => DataType::Float64,
        DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Microsecond, zone.clone()),
        DataType::Utf8 | DataType::Utf8View | DataType::LargeUtf8 => DataType::Utf8,
        _ => DataType::Int64,
    };
    let array = cast(array, &of).expect("a type that queries have");
    let value = |row: usize| match &of {
        _ if array.is_null(row) => Value::Null,
        DataType::Boolean => Value::Bool(array.as_boolean().value(row)),
        DataType::Float64 => Value::Float(array.as_primitive::<Float64Type>().value(row)),
        DataType::Utf8 => Value::Text(array.as_string::<i32>().value(row).to_owned()),
        DataType::Int64 => Value::Int(array.as_primitive::<Int64Type>().value(row)),
        DataType::Timestamp(_, Some(_)) => {
            Value::Instant(array.as_primitive::<TimestampMicrosecondType>().value(row))
        }
        _ => Value::Time(array.as_primitive::<TimestampMicrosecondType>().value(row)),
    };
    (0..array.len()).map(value).collect()
}
