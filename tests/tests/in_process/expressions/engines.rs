//! Runs a query in this process, with or without simplification, and prints its values.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use async_trait::async_trait;
use futures::TryStreamExt;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::{ClockRef, QuietClock, SimulatedClock, TimestampMs};
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;
use rainstorm_runtime::batch_query;
use rainstorm_runtime::task::ClientSink;
use tokio::runtime::Runtime;

use crate::plans::attempt::{Attempt, Checkpoint};

const MEMORY_BYTES: usize = 1 << 30;

/// How a query runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// In the streaming engine, without simplification.
    Unoptimized,
    Streaming,
    Batch,
}

/// The values of a query's only column, in the order of its rows.
pub(super) type Outcome = Result<Vec<String>, Failure>;

#[derive(Debug, Clone)]
pub(super) struct Failure {
    /// Whether the query failed before it read a row.
    pub(super) is_planning: bool,
    /// Whether it is a panic, or an internal error of ours or of DataFusion.
    pub(super) is_internal: bool,
    pub(super) message: String,
}

impl Failure {
    fn of(error: &(impl Debug + Display), is_planning: bool) -> Self {
        // Errors are wrapped in many ways, but each calls this variant `Internal`.
        let is_internal = format!("{error:?}").contains("Internal");
        Self { is_planning, is_internal, message: error.to_string() }
    }
}

/// The planner and both engines, for one dialect.
pub(super) struct Engines {
    planner: Planner,
    session: Session,
    connectors: ConnectorContext,
    runtime: Runtime,
}

impl Engines {
    pub(super) fn new(dialect: Dialect) -> Self {
        let clock: ClockRef = Arc::new(SimulatedClock::new(0));
        let planner = Planner::new(&clock);
        let mut session = Session::default();
        let settings = format!(
            "SET 'parallelism.default' = '1'; SET 'table.sql-dialect' = '{}'",
            dialect.name()
        );
        planner.plan(&mut session, &script(settings)).expect("valid settings");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let connectors = ConnectorContext { storage: Storage::default(), clock };
        Self { planner, session, connectors, runtime: runtime.expect("a runtime") }
    }

    pub(super) fn run(&self, query: &str, mode: Mode) -> Outcome {
        let batches = catch_unwind(AssertUnwindSafe(|| self.batches(query, mode)));
        let batches = batches.unwrap_or_else(|_| {
            Err(Failure { is_planning: false, is_internal: true, message: "panic".to_owned() })
        })?;
        Ok(batches.iter().flat_map(|batch| texts(batch.column(0))).collect())
    }

    fn batches(&self, query: &str, mode: Mode) -> Result<Vec<RecordBatch>, Failure> {
        let mut session = self.session.clone();
        if mode == Mode::Unoptimized {
            session.settings.skip_simplification();
        }
        let engine = if mode == Mode::Batch { "batch" } else { "streaming" };
        let script = script(format!("SET 'execution.runtime-mode' = '{engine}'; {query}"));
        let steps = self.planner.plan(&mut session, &script);
        let steps = steps.map_err(|errors| Failure::of(&errors.0[0], true))?;
        match steps.into_iter().last() {
            Some(Step::Batch { query, .. }) => {
                let (skipped, memory) = (Arc::default(), Arc::new(MemoryBudget::new(MEMORY_BYTES)));
                let batches = self.runtime.block_on(async {
                    let rows =
                        batch_query::run(&query, &self.connectors, &skipped, &memory).await?;
                    rows.try_collect().await
                });
                batches.map_err(|error| Failure::of(&error, false))
            }
            Some(Step::Job(job)) => {
                let (graph, client) = (Arc::new(job.graph), Client::default());
                let clock = Arc::new(QuietClock::new(0));
                let connectors =
                    ConnectorContext { storage: Storage::default(), clock: clock.clone() };
                let run = async {
                    let (from, sink) = (Checkpoint::default(), client.clone());
                    Attempt::start(&graph, from, &connectors, sink, MEMORY_BYTES)
                        .await?
                        .reports()
                        .await
                };
                let ended = self.runtime.block_on(async {
                    tokio::select! {
                        ended = run => ended,
                        () = clock.go_until(TimestampMs::MAX) => panic!("the job does not end"),
                    }
                });
                ended.map_err(|error| Failure::of(&error, false))?;
                Ok(std::mem::take(&mut client.0.lock().expect("a lock")))
            }
            _ => panic!("no query: {query}"),
        }
    }
}

fn script(text: String) -> Script {
    Script { text, base_directory: "/".to_owned(), variables: BTreeMap::new() }
}

#[derive(Clone, Default)]
struct Client(Arc<Mutex<Vec<RecordBatch>>>);

#[async_trait]
impl ClientSink for Client {
    async fn send(&mut self, batch: Batch) -> rainstorm_core::Result<()> {
        self.0.lock().expect("a lock").push(batch.rows().clone());
        Ok(())
    }
}

/// Prints values. The scale of a decimal is left out, because a constant may have a narrower type.
fn texts(array: &ArrayRef) -> Vec<String> {
    let nulls = array.logical_nulls();
    let text = |row| {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return "NULL".to_owned();
        }
        let text = array_value_to_string(array, row).unwrap_or_else(|error| error.to_string());
        match array.data_type() {
            DataType::List(_) => {
                format!("[{}]", texts(&array.as_list::<i32>().value(row)).join(", "))
            }
            DataType::Decimal128(_, 1..) => text.trim_end_matches('0').trim_end_matches('.').into(),
            string if string.is_string() => format!("'{text}'"),
            _ => text,
        }
    };
    (0..array.len()).map(text).collect()
}
