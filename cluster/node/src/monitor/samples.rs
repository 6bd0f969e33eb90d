//! Collects the current values of a node's metrics.

use std::time::Duration;

use rainstorm_base::time::TimestampMs;
use rainstorm_core::memory::ProcessBudget;
use rainstorm_logs::Queue;
use rainstorm_proto::client::Job;
use rainstorm_proto::monitor::{OperatorMeasures, TaskMeasures};
use rainstorm_proto::state::{JobState, MemberState};
use rainstorm_sql_service::{Master, SourceHealth, Verdict, Verification, ViewStatus};
use rainstorm_worker::{SentTraffic, Worker};
use tokio::time::timeout;

use super::Monitor;
use super::families::{self, MetricFamily};

/// How long a scrape waits for the states of the views, sinks and sources.
const VIEWS_TIMEOUT: Duration = Duration::from_secs(1);

type Labels = Vec<(&'static str, String)>;

/// The current value of a metric, for one set of label values.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) family: &'static MetricFamily,
    pub(super) labels: Labels,
    pub(super) value: f64,
}

/// Appends samples that share their labels.
struct Labelled<'a>(&'a mut Vec<Sample>, Labels);

impl Labelled<'_> {
    fn add(&mut self, family: &'static MetricFamily, value: f64) {
        let names = self.1.iter().map(|(name, _)| name);
        assert!(names.eq(family.labels), "wrong labels for {}", family.name);
        self.0.push(Sample { family, labels: self.1.clone(), value });
    }

    fn count(&mut self, family: &'static MetricFamily, value: u64) {
        self.add(family, value as f64);
    }

    fn time(&mut self, family: &'static MetricFamily, ns: u64) {
        self.add(family, ns as f64 / 1e9);
    }

    /// Adds a sample for each state, which is 1 for the `current` one.
    fn state(&mut self, family: &'static MetricFamily, states: &[&str], current: &str) {
        for state in states {
            self.with(&[("state", state)]).count(family, u64::from(*state == current));
        }
    }

    fn lag(&mut self, family: &'static MetricFamily, ms: Option<i64>) {
        if let Some(ms) = ms {
            self.add(family, ms as f64 / 1e3);
        }
    }

    fn with(&mut self, labels: &[(&'static str, &dyn ToString)]) -> Labelled<'_> {
        let more = labels.iter().map(|(key, value)| (*key, value.to_string()));
        Labelled(self.0, self.1.iter().cloned().chain(more).collect())
    }
}

impl Monitor {
    /// Returns all samples of this node, sorted by metric name.
    pub(super) async fn samples(&self) -> Vec<Sample> {
        let mut samples = Vec::new();
        let all = &mut Labelled(&mut samples, Labels::new());
        self.sample_node(all);
        sample_process(all);
        self.sample_storage(all).await;
        if let Some(master) = self.leader() {
            sample_jobs(&master.jobs(), all);
            sample_load(&master, all);
            // The other metrics must not depend on the catalog.
            let of_catalog = async {
                tokio::try_join!(
                    master.materialized_views(),
                    master.sinks(),
                    master.sources(),
                    master.verifications()
                )
            };
            if let Ok(Ok((views, sinks, sources, verifications))) =
                timeout(VIEWS_TIMEOUT, Box::pin(of_catalog)).await
            {
                let now_ms = self.node.clock.now_ms();
                sample_views(&views, now_ms, all);
                sample_sinks(&sinks, now_ms, all);
                sample_sources(&sources, now_ms, all);
                sample_verifications(&verifications, all);
            }
            for (node, skew_ms) in self.skews.list() {
                all.with(&[("node", &node)])
                    .add(&families::CLOCK_SKEW_SECONDS, skew_ms as f64 / 1e3);
            }
        }
        for (job, task) in self.worker.iter().flat_map(Worker::measures) {
            let TaskMeasures { stage, subtask, .. } = &task;
            sample_task(
                &task,
                &mut all.with(&[("job_id", &job), ("stage", stage), ("subtask", subtask)]),
            );
        }
        samples.sort_by_key(|sample| sample.family.name);
        samples
    }

    fn sample_node(&self, all: &mut Labelled<'_>) {
        let mut own =
            all.with(&[("node", &self.node.name), ("version", &self.node.caller.version())]);
        own.count(&families::BUILD_INFO, 1);
        let members = self.node.members.list();
        for &state in MemberState::ALL {
            let count =
                members.iter().filter(|member| member.state() == Some(state)).count() as u64;
            all.with(&[("state", &state)]).count(&families::GOSSIP_MEMBERS, count);
        }
        let (packets, lines) = (self.gossip.dropped_packets(), Queue::global().dropped());
        all.count(&families::GOSSIP_DROPPED_PACKETS, packets);
        all.count(&families::LOGS_DROPPED_LINES, lines);
    }

    async fn sample_storage(&self, all: &mut Labelled<'_>) {
        if let Ok((chunks, bytes, space)) = self.chunks.usage().await {
            all.count(&families::SDFS_CHUNKS, chunks as u64);
            all.count(&families::SDFS_STORED_BYTES, bytes);
            all.count(&families::SDFS_AVAILABLE_BYTES, space.available_bytes);
        }
        let cache = self.chunks.replicas().cache_stats();
        all.count(&families::CACHE_HITS, cache.hits);
        all.count(&families::CACHE_MISSES, cache.misses);
        all.count(&families::CACHE_BYTES, cache.held_bytes);
        let topology = self.chunks.topology();
        all.count(&families::RING_EPOCH, topology.layout.number);
        all.count(&families::RING_NODES, topology.layout.nodes.len() as u64);
        let Some(files) = &self.files else { return };
        all.count(&families::RAFT_LEADER, self.leader().is_some().into());
        if let Ok(progress) = files.replica().progress().await {
            all.count(&families::RAFT_TERM, progress.term);
            all.count(&families::RAFT_LAST_INDEX, progress.last);
        }
    }
}

fn sample_process(all: &mut Labelled<'_>) {
    /// Linux reports CPU time in hundredths of a second.
    const TICKS_PER_SECOND: f64 = 100.0;
    let read = |name| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
    // The times in user and in kernel mode are the fields 14 and 15. The second field is a name.
    if let Some((_, fields)) = read("stat").rsplit_once(')') {
        let ticks = fields.split_whitespace().skip(11).take(2).flat_map(str::parse::<f64>);
        all.add(&families::PROCESS_CPU, ticks.sum::<f64>() / TICKS_PER_SECOND);
    }
    let kibibytes =
        |line: &str| line.strip_prefix("VmRSS:")?.strip_suffix("kB")?.trim().parse::<u64>().ok();
    if let Some(kibibytes) = read("status").lines().find_map(kibibytes) {
        all.count(&families::PROCESS_RESIDENT, kibibytes << 10);
    }
    let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    all.count(&families::PROCESS_CPUS, cpus as u64);
    all.count(&families::MEMORY_HELD, ProcessBudget::global().held_bytes() as u64);
    all.count(&families::MEMORY_LIMIT, ProcessBudget::global().limit_bytes() as u64);
    let sent = SentTraffic::now();
    all.count(&families::EXCHANGE_SENT_MESSAGES, sent.messages);
    all.count(&families::EXCHANGE_SENT_ROWS, sent.rows);
    all.count(&families::EXCHANGE_SENT_BYTES, sent.bytes);
}

fn sample_load(master: &Master, all: &mut Labelled<'_>) {
    let statements = master.statement_counts();
    all.with(&[("outcome", &"succeeded")]).count(&families::STATEMENTS, statements.succeeded);
    all.with(&[("outcome", &"failed")]).count(&families::STATEMENTS, statements.failed);
    all.add(&families::STATEMENT_SECONDS, statements.time.as_secs_f64());
    for (protocol, state, count) in master.connection_counts() {
        all.with(&[("protocol", &protocol), ("state", &state)])
            .count(&families::CONNECTIONS, count as u64);
    }
    let (relations, flushes) = master.compaction_backlog();
    all.count(&families::COMPACTION_PENDING_RELATIONS, relations as u64);
    all.count(&families::COMPACTION_PENDING_FLUSHES, flushes);
}

fn sample_jobs(jobs: &[Job], all: &mut Labelled<'_>) {
    use JobState::{Failed, Finished, Restarting, Restoring, Running, Scheduling, Suspended};
    for state in [Scheduling, Restoring, Running, Restarting, Finished, Failed, Suspended] {
        let count = jobs.iter().filter(|job| job.is(state)).count() as u64;
        all.with(&[("state", &state)]).count(&families::JOBS, count);
    }
    for job in jobs {
        for source in &job.sources {
            let Some(bytes) = source.retained_bytes else { continue };
            let own = &mut all.with(&[("job_id", &job.id), ("source", &source.table)]);
            own.count(&families::SOURCE_RETAINED_BYTES, bytes);
        }
    }
    for job in jobs.iter().filter(|job| job.ended_ms == 0) {
        let own = &mut all.with(&[("job_id", &job.id)]);
        own.count(&families::JOB_RESTARTS, job.restarts.into());
        own.count(&families::CHECKPOINT_EPOCH, job.epoch);
        for source in &job.sources {
            let own = &mut own.with(&[("source", &source.table)]);
            own.count(&families::SOURCE_ROWS_READ, source.read_rows());
            own.count(&families::SOURCE_ROWS_ACCEPTED, source.accepted_rows);
            own.count(&families::SOURCE_ROWS_REJECTED, source.rejected_rows);
            if let Some(records) = source.lag_records {
                own.count(&families::SOURCE_LAG_RECORDS, records);
            }
            own.count(&families::SOURCE_BLOCKED, source.is_blocked.into());
        }
        let later = job.checkpoints.iter().filter(|it| it.epoch > job.epoch);
        let failed = later.filter(|it| !it.error.is_empty()).count() as u64;
        own.count(&families::CHECKPOINT_FAILURES, failed);
        let Some(last) = job.checkpoints.iter().find(|it| it.epoch == job.epoch) else { continue };
        let [began, took, aligned] =
            [last.triggered_ms as u64, last.duration_ms, last.alignment_ms]
                .map(|ms| ms as f64 / 1e3);
        own.add(&families::CHECKPOINT_TIMESTAMP_SECONDS, began);
        own.add(&families::CHECKPOINT_DURATION_SECONDS, took);
        own.add(&families::CHECKPOINT_ALIGNMENT_SECONDS, aligned);
        own.count(&families::CHECKPOINT_SIZE_BYTES, last.state_bytes);
    }
}

fn sample_views(views: &[ViewStatus], now_ms: TimestampMs, all: &mut Labelled<'_>) {
    for view in views {
        let own = &mut all.with(&[("view", &view.name)]);
        own.state(&families::MATERIALIZED_VIEW_STATE, &ViewStatus::STATES, view.state);
        own.lag(&families::MATERIALIZED_VIEW_LAG_SECONDS, view.lag_ms(now_ms));
        own.count(&families::MATERIALIZED_VIEW_ERRORS, view.error_count);
    }
}

fn sample_sinks(sinks: &[ViewStatus], now_ms: TimestampMs, all: &mut Labelled<'_>) {
    for sink in sinks {
        let own = &mut all.with(&[("sink", &sink.name)]);
        own.state(&families::SINK_STATE, &ViewStatus::STATES, sink.state);
        own.lag(&families::SINK_LAG_SECONDS, sink.lag_ms(now_ms));
    }
}

fn sample_sources(sources: &[SourceHealth], now_ms: TimestampMs, all: &mut Labelled<'_>) {
    for source in sources {
        let own = &mut all.with(&[("source", &source.name)]);
        own.state(&families::SOURCE_STATE, &SourceHealth::STATES, source.state);
        let lag_ms = source.complete_until_ms.map(|until_ms| (now_ms - until_ms).max(0));
        own.lag(&families::SOURCE_LAG_SECONDS, lag_ms);
    }
}

fn sample_verifications(verifications: &[(String, &str, Verification)], all: &mut Labelled<'_>) {
    for (name, kind, last) in verifications {
        let own = &mut all.with(&[("name", name), ("kind", kind)]);
        own.state(&families::VERIFY_RESULT, &Verdict::NAMES, last.verdict.name());
        own.count(&families::VERIFY_DIFFERING_ROWS, last.differing_rows);
        own.add(&families::VERIFY_TIMESTAMP_SECONDS, last.at_ms as f64 / 1e3);
    }
}

fn sample_task(task: &TaskMeasures, own: &mut Labelled<'_>) {
    let TaskMeasures { busy_ns, idle_ns, back_pressured_ns, .. } = *task;
    own.time(&families::TASK_BUSY_SECONDS, busy_ns);
    own.time(&families::TASK_IDLE_SECONDS, idle_ns);
    own.time(&families::TASK_BACK_PRESSURED_SECONDS, back_pressured_ns);
    for (ordinal, operator) in task.operators.iter().enumerate() {
        sample_operator(
            operator,
            &mut own.with(&[("ordinal", &ordinal), ("operator", &operator.name)]),
        );
    }
}

fn sample_operator(operator: &OperatorMeasures, own: &mut Labelled<'_>) {
    own.count(&families::OPERATOR_ROWS_IN, operator.rows_in);
    own.count(&families::OPERATOR_ROWS_OUT, operator.rows_out);
    own.count(&families::OPERATOR_OUTPUT_BYTES, operator.bytes_out);
    own.count(&families::OPERATOR_LATE_ROWS, operator.late_rows);
    own.time(&families::OPERATOR_BUSY_SECONDS, operator.busy_ns);
    own.count(&families::OPERATOR_STATE_BYTES, operator.state_bytes);
    own.count(&families::OPERATOR_SPILLED_BYTES, operator.spilled_bytes);
    if let Some(ms) = operator.watermark_ms {
        own.add(&families::OPERATOR_WATERMARK_SECONDS, ms as f64 / 1e3);
    }
}
