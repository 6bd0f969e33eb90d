//! A cluster inside the test's process: one node that is both master and worker.

use std::io::Cursor;
use std::path::{Path, PathBuf};
use std::time::Duration;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::ipc::reader::StreamReader;
use arrow::util::pretty::pretty_format_batches;
use rainstorm_cluster::node::{ClientAccess, Config, Node};
use rainstorm_core::time::{Clock as _, SystemClock};
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{
    ExecuteRequest, Failed, Job, ListJobsRequest, Progress, RowsStarted,
};
use tonic::transport::Channel;

/// The result of a script.
#[derive(Debug, Default)]
pub(crate) struct Answer {
    pub(crate) jobs: Vec<String>,
    /// The checkpoint that each of them resumes from.
    pub(crate) restored: Vec<u64>,
    /// And the checkpoints that stay until they have one of their own.
    pub(crate) kept: Vec<u64>,
    pub(crate) messages: Vec<String>,
    pub(crate) warnings: Vec<String>,
    pub(crate) started: Option<RowsStarted>,
    pub(crate) batches: Vec<RecordBatch>,
    pub(crate) skipped_rows: u64,
    pub(crate) finished: bool,
    pub(crate) failed: Option<Failed>,
}

impl Answer {
    pub(crate) fn rows(&self) -> String {
        pretty_format_batches(&self.batches).expect("rows").to_string()
    }
}

pub(crate) struct Testbed {
    node: Node,
    config: Config,
    pub(crate) data: tempfile::TempDir,
}

impl Testbed {
    pub(crate) async fn start() -> Self {
        Self::with_slots(2).await
    }

    pub(crate) async fn with_slots(slots: usize) -> Self {
        Self::with(|config| config.slots = Some(slots)).await
    }

    /// Starts a node with two slots, unless `configure` changes that.
    pub(crate) async fn with(configure: impl FnOnce(&mut Config)) -> Self {
        let data = tempfile::tempdir().expect("directory");
        let listen = "127.0.0.1:0".parse().expect("address");
        let mut config = Config { slots: Some(2), ..Config::new(data.path().join("data"), listen) };
        configure(&mut config);
        Self { node: Node::start(config.clone()).await.expect("node"), config, data }
    }

    /// Starts a worker with one slot, which is named after its data directory.
    pub(crate) async fn add_worker(&self, data: &Path, pool: &str) -> Node {
        let config = Config {
            name: data.file_name().map(|name| name.to_string_lossy().replace('.', "")),
            master: false,
            join: vec![self.address()],
            slots: Some(1),
            ..Config::new(data.to_owned(), "127.0.0.1:0".parse().expect("address"))
        };
        let mut access = ClientAccess::default();
        access.pool = pool.parse().expect("the name of a pool");
        Node::start_with(config, access).await.expect("worker")
    }

    /// Waits until a job is in some condition, and returns it.
    pub(crate) async fn until(&self, id: &str, is_met: impl Fn(&Job) -> bool) -> Job {
        loop {
            if let Some(job) = self.job(id).await.filter(&is_met) {
                return job;
            }
            SystemClock.sleep(Duration::from_millis(2)).await;
        }
    }

    /// Waits until some job or query is listed in a state.
    pub(crate) async fn until_listed(&self, state: &str) {
        loop {
            let jobs = self.client().list_jobs(ListJobsRequest::default()).await.expect("jobs");
            if jobs.get_ref().jobs.iter().any(|job| job.state == state) {
                return;
            }
            SystemClock.sleep(Duration::from_millis(20)).await;
        }
    }

    pub(crate) async fn restart(self) -> Self {
        self.node.stop().await;
        Self { node: Node::start(self.config.clone()).await.expect("node"), ..self }
    }

    pub(crate) async fn stop(self) {
        self.node.stop().await;
    }

    pub(crate) fn address(&self) -> String {
        self.node.address().to_owned()
    }

    pub(crate) fn client(&self) -> ClientClient<Channel> {
        let endpoint = Channel::from_shared(format!("http://{}", self.address())).expect("address");
        ClientClient::new(endpoint.connect_lazy()).max_decoding_message_size(usize::MAX)
    }

    /// Runs a script until it ends or `until` has seen enough, and drops the stream.
    pub(crate) async fn run_until(
        &self,
        request: ExecuteRequest,
        until: impl Fn(&Answer, &Progress) -> bool,
    ) -> Answer {
        let mut client = self.client();
        let mut events = client.execute(request).await.expect("execute").into_inner();
        let mut answer = Answer::default();
        while let Some(event) = events.message().await.expect("event") {
            match event.event.expect("an event") {
                Event::JobStarted(started) => {
                    answer.restored.push(started.restored_epoch);
                    answer.kept.push(started.kept_epoch);
                    answer.jobs.push(started.job_id);
                }
                Event::Message(message) => answer.messages.push(message),
                Event::Warning(warning) => answer.warnings.push(warning),
                Event::RowsFinished(_) | Event::Complete(_) => {}
                Event::RowsStarted(started) => {
                    answer.batches.clear();
                    answer.started = Some(started);
                }
                Event::Rows(rows) => {
                    let reader = StreamReader::try_new(Cursor::new(rows.batches), None);
                    answer.batches.extend(reader.expect("rows").map(|batch| batch.expect("batch")));
                    if until(&answer, &Progress::default()) {
                        break;
                    }
                }
                Event::Progress(progress) if until(&answer, &progress) => break,
                Event::Progress(progress) => answer.skipped_rows = progress.skipped_rows,
                Event::Finished(_) => answer.finished = true,
                Event::Failed(failed) => answer.failed = Some(failed),
            }
        }
        answer
    }

    pub(crate) async fn run(&self, request: ExecuteRequest) -> Answer {
        self.run_until(request, |_, _| false).await
    }

    /// Checks that the table that [`numbers`] are written into holds each of them once.
    pub(crate) async fn holds_each_once(&self, rows: i64) {
        let answer = self.run(script(COUNT)).await;
        let [batch] = answer.batches.as_slice() else { panic!("one row: {answer:?}") };
        let value = |column: &ArrayRef| column.as_primitive::<Int64Type>().values().to_vec();
        let found: Vec<i64> = batch.columns().iter().flat_map(value).collect();
        assert_eq!(
            found,
            [rows, rows, 1, rows],
            "rows, different ones, the least and the greatest"
        );
    }

    /// Returns the number of rows in that table, none where it is not there yet.
    pub(crate) async fn count(&self) -> i64 {
        let answer = self.run(script(COUNT)).await;
        answer.batches.first().map_or(0, |rows| rows.column(0).as_primitive::<Int64Type>().value(0))
    }

    pub(crate) async fn job(&self, id: &str) -> Option<Job> {
        let mut client = self.client();
        let jobs =
            client.list_jobs(ListJobsRequest::default()).await.expect("jobs").into_inner().jobs;
        jobs.into_iter().find(|job| job.id == id)
    }

    /// Waits until a job has one of these states, and fails where it ends in another one.
    pub(crate) async fn wait_for(&self, id: &str, states: &[&str]) -> Job {
        loop {
            if let Some(job) = self.job(id).await {
                if states.contains(&job.state.as_str()) {
                    return job;
                }
                let ended =
                    ["cancelled", "failed", "finished", "suspended"].contains(&job.state.as_str());
                assert!(!ended, "expected {states:?}: {job:?}");
            }
            // Looking again at once would take the processor from the job.
            SystemClock.sleep(Duration::from_millis(5)).await;
        }
    }
}

pub(crate) fn script(text: &str) -> ExecuteRequest {
    let base_directory = PathBuf::from(env!("CARGO_MANIFEST_DIR")).display().to_string();
    ExecuteRequest { text: text.to_owned(), base_directory, ..ExecuteRequest::default() }
}

pub(crate) fn with(mut request: ExecuteRequest, settings: &[(&str, &str)]) -> ExecuteRequest {
    let settings = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    request.settings.extend(settings);
    request
}

/// Numbers from a source into files, at a rate that leaves time for checkpoints.
pub(crate) fn numbers(rows: u64, rows_per_second: u64) -> String {
    format!(
        "CREATE TABLE numbers (n BIGINT) WITH (
           'connector' = 'datagen', 'number-of-rows' = '{rows}',
           'rows-per-second' = '{rows_per_second}',
           'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{rows}');
         CREATE TABLE copied (n BIGINT) WITH (
           'connector' = 'filesystem', 'path' = 'sdfs:///copied', 'format' = 'csv');
         INSERT INTO copied SELECT n FROM numbers;"
    )
}

const COUNT: &str = "CREATE TABLE copied (n BIGINT) WITH (
      'connector' = 'filesystem', 'path' = 'sdfs:///copied', 'format' = 'csv');
    SELECT count(*) AS c, count(DISTINCT n) AS d, min(n) AS low, max(n) AS high FROM copied;";
