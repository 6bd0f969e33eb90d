//! A node's figures, named by the conventions of Prometheus: base units, and `_total` for counters.

use rainstorm_logs::Queue;
use rainstorm_proto::client::Job;
use rainstorm_proto::monitor::{OperatorMeasures, TaskMeasures};
use rainstorm_worker::Worker;

use super::Monitor;

type Labels = Vec<(&'static str, String)>;

/// One figure at one moment.
#[derive(Debug)]
pub(super) struct Sample {
    /// Without the `rainstorm_` that all begin with.
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    pub(super) labels: Labels,
    pub(super) value: f64,
}

impl Sample {
    /// Returns the name of the counter, if it is one.
    pub(super) fn counter(&self) -> Option<&'static str> {
        self.name.strip_suffix("_total")
    }
}

/// Adds figures that have the same labels.
struct Labelled<'a>(&'a mut Vec<Sample>, Labels);

impl Labelled<'_> {
    fn add(&mut self, name: &'static str, value: f64, help: &'static str) {
        self.0.push(Sample { name, help, labels: self.1.clone(), value });
    }

    fn count(&mut self, name: &'static str, value: u64, help: &'static str) {
        self.add(name, value as f64, help);
    }

    fn time(&mut self, name: &'static str, ns: u64, help: &'static str) {
        self.add(name, ns as f64 / 1e9, help);
    }

    fn with(&mut self, labels: &[(&'static str, &dyn ToString)]) -> Labelled<'_> {
        let more = labels.iter().map(|(key, value)| (*key, value.to_string()));
        Labelled(self.0, self.1.iter().cloned().chain(more).collect())
    }
}

impl Monitor {
    /// Returns all figures of this node, by name.
    pub(super) async fn samples(&self) -> Vec<Sample> {
        let mut samples = Vec::new();
        let all = &mut Labelled(&mut samples, Labels::new());
        self.of_node(all);
        self.of_files(all).await;
        if let Some(master) = self.leader() {
            of_jobs(&master.jobs(), all);
        }
        for (job, task) in self.worker.iter().flat_map(Worker::measures) {
            let TaskMeasures { stage, subtask, .. } = &task;
            of_task(
                &task,
                &mut all.with(&[("job_id", &job), ("stage", stage), ("subtask", subtask)]),
            );
        }
        samples.sort_by_key(|sample| sample.name);
        samples
    }

    fn of_node(&self, all: &mut Labelled<'_>) {
        let mut own =
            all.with(&[("node", &self.node.name), ("version", &self.node.caller.version())]);
        own.count("build_info", 1, "Name and version of the node");
        let members = self.node.members.list();
        for state in ["alive", "suspect", "unreachable", "dead", "left"] {
            let count = members.iter().filter(|member| member.state == state).count() as u64;
            all.with(&[("state", &state)]).count(
                "gossip_members",
                count,
                "Nodes that this one knows",
            );
        }
        let (packets, lines) = (self.gossip.dropped_packets(), Queue::of_process().dropped());
        all.count("gossip_dropped_packets_total", packets, "Damaged, forged or foreign packets");
        all.count("logs_dropped_lines_total", lines, "Lines for which the log had no room");
    }

    async fn of_files(&self, all: &mut Labelled<'_>) {
        if let Ok((chunks, bytes, space)) = self.chunks.stock().await {
            all.count("sdfs_chunks", chunks as u64, "Chunks on this disk");
            all.count("sdfs_stored_bytes", bytes, "Bytes of the chunks on this disk");
            all.count("sdfs_available_bytes", space.available_bytes, "Room on this disk");
        }
        let cache = self.chunks.holders().cache_figures();
        all.count("cache_hits_total", cache.hits, "Chunks that were found in memory");
        all.count("cache_misses_total", cache.misses, "Chunks read from a disk or a node");
        all.count("cache_bytes", cache.held_bytes, "Bytes of chunks in memory");
        let layout = self.chunks.layout();
        all.count("ring_epoch", layout.epoch.number, "Number of the ring's layout");
        all.count("ring_nodes", layout.epoch.nodes.len() as u64, "Nodes on the ring");
        let Some(files) = &self.files else { return };
        all.count("raft_leader", self.leader().is_some().into(), "Whether this master leads");
        if let Ok(progress) = files.replica().progress().await {
            all.count("raft_term", progress.term, "Term of the masters' log");
            all.count("raft_last_index", progress.last, "Last entry that this master has");
        }
    }
}

fn of_jobs(jobs: &[Job], all: &mut Labelled<'_>) {
    for state in
        ["scheduling", "restoring", "running", "restarting", "finished", "failed", "suspended"]
    {
        let count = jobs.iter().filter(|job| job.state == state).count() as u64;
        all.with(&[("state", &state)]).count("jobs", count, "Jobs that the master knows");
    }
    for job in jobs.iter().filter(|job| job.ended_ms == 0) {
        let own = &mut all.with(&[("job_id", &job.id)]);
        own.count("job_restarts_total", job.restarts.into(), "Attempts after the first");
        own.count("checkpoint_epoch", job.epoch, "Number of the last committed checkpoint");
        let later = job.checkpoints.iter().filter(|it| it.epoch > job.epoch);
        let failed = later.filter(|it| !it.error.is_empty()).count() as u64;
        own.count("checkpoint_failures", failed, "Checkpoints that have failed since the last");
        let Some(last) = job.checkpoints.iter().find(|it| it.epoch == job.epoch) else { continue };
        let [began, took, aligned] =
            [last.triggered_ms as u64, last.duration_ms, last.alignment_ms]
                .map(|ms| ms as f64 / 1e3);
        own.add("checkpoint_timestamp_seconds", began, "When the last checkpoint began");
        own.add("checkpoint_duration_seconds", took, "How long the last checkpoint took");
        own.add("checkpoint_alignment_seconds", aligned, "Its longest wait for barriers");
        own.count("checkpoint_size_bytes", last.state_bytes, "State in the last checkpoint");
    }
}

fn of_task(task: &TaskMeasures, own: &mut Labelled<'_>) {
    let TaskMeasures { busy_ns, idle_ns, back_pressured_ns, .. } = *task;
    own.time("task_busy_seconds_total", busy_ns, "Time computed");
    own.time("task_idle_seconds_total", idle_ns, "Time waited for input");
    own.time("task_back_pressured_seconds_total", back_pressured_ns, "Time waited for output");
    for (place, operator) in task.operators.iter().enumerate() {
        of_operator(operator, &mut own.with(&[("ordinal", &place), ("operator", &operator.name)]));
    }
}

fn of_operator(operator: &OperatorMeasures, own: &mut Labelled<'_>) {
    own.count("operator_rows_in_total", operator.rows_in, "Rows taken");
    own.count("operator_rows_out_total", operator.rows_out, "Rows handed on");
    own.count("operator_output_bytes_total", operator.bytes_out, "Bytes of the rows handed on");
    own.count("operator_late_rows_total", operator.late_rows, "Rows dropped for being late");
    own.time("operator_busy_seconds_total", operator.busy_ns, "Time computed");
    own.count("operator_state_bytes", operator.state_bytes, "Memory held");
    if let Some(ms) = operator.watermark_ms {
        own.add("operator_watermark_seconds", ms as f64 / 1e3, "Watermark, since 1970");
    }
}
