//! Runs a query on a simulated clock.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::{Clock, ClockRef, QuietClock, TimestampMs};
use rainstorm_core::{JobId, Result};
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;
use rainstorm_runtime::task::{ClientSink, run_local_to};

/// The time at which the first row arrives. A ten-second window ends 3,995 ms later, between two
/// ticks.
pub(crate) const START_MS: TimestampMs = 1_704_067_206_005;

/// Records each batch with its arrival time.
#[derive(Debug, Clone)]
struct Watch {
    clock: Arc<QuietClock>,
    rows: Arc<Mutex<Vec<(TimestampMs, Batch)>>>,
}

#[async_trait]
impl ClientSink for Watch {
    async fn send(&mut self, batch: Batch) -> Result<()> {
        self.rows.lock().unwrap().push((self.clock.now_ms(), batch));
        Ok(())
    }
}

/// Runs a script's last query until its input ends or the clock reaches `until`. Returns the
/// batches with their arrival times.
pub(crate) async fn run(
    script: &str,
    events: u64,
    parallelism: usize,
    until: TimestampMs,
) -> Vec<(TimestampMs, Batch)> {
    let clock = Arc::new(QuietClock::new(START_MS));
    let shared: ClockRef = Arc::clone(&clock) as _;
    let text = format!("SET 'parallelism.default' = '{parallelism}';\n{script}");
    let variables = [("EVENTS".to_owned(), events.to_string())];
    let script = Script { text, base_directory: "/".to_owned(), variables: variables.into() };
    let steps = Planner::new(&shared).plan(&mut Session::default(), &script).unwrap();
    let job = steps.into_iter().find_map(|step| match step {
        Step::Job(job) => Some(*job),
        _ => None,
    });
    let connectors = ConnectorContext { storage: Storage::default(), clock: shared };
    let graph = Arc::new(job.unwrap().graph);
    let watch = Watch { clock: Arc::clone(&clock), rows: Arc::default() };
    tokio::select! {
        ended = run_local_to(JobId::new("test"), graph, connectors, watch.clone()) => ended.unwrap(),
        () = clock.go_until(until) => {}
    }
    std::mem::take(&mut watch.rows.lock().unwrap())
}
