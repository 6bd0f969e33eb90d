//! Tells the user at the prompt why a stream has no output.

use std::time::Duration;

use arrow::array::AsArray as _;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::execute_event::Event;
use tokio::time::Instant;

use super::batches::read_ipc;
use super::connect::ClusterClient;

/// How long a stream is silent before its status is first shown.
const FIRST_DELAY: Duration = Duration::from_secs(5);
/// How long the rows of a stream may wait for its status.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Watches the events of a statement for a stream that has fallen silent.
pub(super) struct Silence {
    /// The SQL that follows EXPLAIN STATUS.
    subject: Option<String>,
    /// Whether the subject is the relation of a SUBSCRIBE, and not a job.
    is_subscription: bool,
    /// The time of the last output. `None` once this silence has been explained.
    since: Option<Instant>,
    /// Grows with each explanation, so that the pauses between windows are not explained again and again.
    delay: Duration,
    is_stream: bool,
}

impl Silence {
    pub(super) fn new(statement: &str) -> Self {
        let mut words = statement.split([' ', '\n', ';', '(']).filter(|word| !word.is_empty());
        let is_subscription =
            words.next().is_some_and(|word| word.eq_ignore_ascii_case("SUBSCRIBE"));
        let subject = words
            .find(|word| is_subscription && !word.eq_ignore_ascii_case("TO"))
            .map(str::to_owned);
        Self { subject, is_subscription, since: None, delay: FIRST_DELAY, is_stream: false }
    }

    pub(super) fn observe(&mut self, event: &Event) {
        match event {
            Event::JobStarted(started) if !self.is_subscription => {
                self.subject = Some(format!("JOB '{}'", started.job_id.replace('\'', "''")));
            }
            Event::RowsStarted(started) => self.is_stream = !started.bounded,
            Event::RowsFinished(_) => self.is_stream = false,
            Event::Rows(_) => {}
            _ => return,
        }
        self.since = Some(Instant::now());
    }

    /// Waits until the stream has been silent for long enough.
    pub(super) async fn elapsed(&self) {
        match self.since.filter(|_| self.is_stream) {
            Some(since) => tokio::time::sleep_until(since + self.delay).await,
            None => std::future::pending().await,
        }
    }

    /// Returns the note about this silence. There is none if the user may not see the status.
    pub(super) async fn explain(&mut self, connection: &ClusterClient) -> Option<String> {
        let mut note = format!("note: no output for {} s", self.delay.as_secs());
        self.since = None;
        self.delay *= 12;
        let request = ExecuteRequest {
            text: format!("EXPLAIN STATUS {}", self.subject.as_ref()?),
            ..ExecuteRequest::default()
        };
        let fetch = async {
            let mut events = connection.client.clone().execute(request).await.ok()?.into_inner();
            loop {
                if let Event::Rows(rows) = events.message().await.ok()??.event? {
                    return read_ipc(&rows.batches).ok()?.1.pop();
                }
            }
        };
        let rows = tokio::time::timeout(TIMEOUT, fetch).await.ok()??;
        for line in rows.column(0).as_string_view_opt()?.iter().flatten().skip(1) {
            note.extend(["\n  ", line]);
        }
        Some(note)
    }
}
