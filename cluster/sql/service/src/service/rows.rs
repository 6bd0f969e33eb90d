//! Turns the events of a statement into its answer.
//!
//! A bounded result consists of its final rows, and an unbounded result of its changes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::ipc::reader::StreamReader;
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use rainstorm_base::sync::lock;
use rainstorm_core::time::{Zone, take_shown_zone};
use rainstorm_core::{Error, row_kinds};
use rainstorm_macros::boxed;
use rainstorm_planner::prepared::BoundText;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteEvent, Progress, Rows, RowsStarted};
use rainstorm_timeline::Timestamp;

use super::client_state::Reported;
use super::dropped_rows::dropped_row_notes;
use super::error::{Result, StatementError};
use super::leader::Leader;
pub(super) use crate::answer::schema_of;
use crate::answer::{FinalRows, ORIGIN, PendingRows, position_text, split_weights};
use crate::script::write::Written;

/// How a client reads a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// It takes rows as they arrive, so the result may be unbounded.
    Stream,
    /// It waits for the last row, so it gets the present rows of an `http` table.
    Whole,
}

/// The columns of a result.
#[derive(Debug, Clone)]
pub struct Columns {
    /// The changes of an updating result begin with the column `op`.
    pub schema: SchemaRef,
    /// The zone in which instants are shown.
    pub zone: Zone,
    pub is_bounded: bool,
}

impl Columns {
    pub(super) fn announced(started: &RowsStarted) -> Result<Self> {
        let mut schema = Arc::unwrap_or_clone(schema_of(&started.schema)?);
        let zone = take_shown_zone(&mut schema).map_err(|it| Error::Invalid(it.to_string()))?;
        let op = has_op(started).then(|| Arc::new(Field::new("op", DataType::Utf8, false)));
        let visible = schema.fields().iter().take(started.visible as usize).cloned();
        let schema = Arc::new(Schema::new(op.into_iter().chain(visible).collect::<Vec<_>>()));
        Ok(Self { schema, zone, is_bounded: started.bounded })
    }

    /// Returns the columns of a result that consists of one string.
    pub fn of_string(name: &str) -> Self {
        let schema = Arc::new(Schema::new(vec![Field::new(name, DataType::Utf8, false)]));
        Self { schema, zone: Zone::UTC, is_bounded: true }
    }
}

fn has_op(started: &RowsStarted) -> bool {
    started.retracts && !started.bounded
}

/// A part of an answer.
pub enum Output {
    /// The statement returns rows, which follow.
    Columns(Columns),
    Rows(RecordBatch),
    Warning(String),
    /// A subscription has sent all changes up to this timestamp.
    Complete(u64),
}

/// A running statement. Dropping it cancels the statement.
#[derive(Default)]
pub struct Execution {
    /// `None` once the statement has finished.
    events: Option<Events>,
    ready: VecDeque<Output>,
    result: Option<OpenResult>,
    /// The last report of its job.
    progress: Progress,
    /// The confirmations that have not been taken, such as `table t created`.
    messages: Vec<String>,
    /// The timestamp of its write, or 0.
    timestamp: u64,
    /// Where its session keeps what it reports at its end, and the number of its request.
    pub(super) reported: Option<(Arc<Mutex<Reported>>, u64)>,
}

/// The events of a statement. The lock only makes a stream of this process `Sync`.
pub(super) type EventStream =
    tokio::sync::Mutex<BoxStream<'static, std::result::Result<ExecuteEvent, tonic::Status>>>;

struct Events {
    stream: EventStream,
    leader: Leader,
    text: BoundText,
}

struct OpenResult {
    started: RowsStarted,
    /// The number of columns, with those that only sort.
    width: usize,
    /// The origin of the positions of a subscription.
    origin: Option<String>,
    pending: Option<PendingRows>,
    /// Keeps the final rows within the memory limit until they have been read.
    finished: Option<FinalRows>,
}

impl Execution {
    pub(super) fn new(stream: EventStream, leader: Leader, text: BoundText) -> Self {
        Self { events: Some(Events { stream, leader, text }), ..Self::default() }
    }

    /// Returns a statement that has finished with these rows.
    pub fn of_rows(columns: Columns, rows: RecordBatch) -> Self {
        Self { ready: [Output::Columns(columns), Output::Rows(rows)].into(), ..Self::default() }
    }

    /// Returns a write that has finished.
    pub(super) fn of_write(Written { count, message, at }: Written) -> Self {
        let progress = Progress { rows_out: count, ..Progress::default() };
        Self { progress, messages: vec![message], timestamp: at.0, ..Self::default() }
    }

    /// Adds warnings before its output.
    #[must_use]
    pub fn after_warnings(mut self, warnings: Vec<String>) -> Self {
        for warning in warnings.into_iter().rev() {
            self.ready.push_front(Output::Warning(warning));
        }
        self
    }

    /// Adds a result that consists of one string.
    pub fn with_string(mut self, column: &str, value: &str) -> Result<Self> {
        let columns = Columns::of_string(column);
        let value: ArrayRef = Arc::new(StringArray::from(vec![value]));
        let rows = RecordBatch::try_new(Arc::clone(&columns.schema), vec![value])?;
        self.ready.extend([Output::Columns(columns), Output::Rows(rows)]);
        Ok(self)
    }

    /// Returns the confirmations since the last call.
    pub fn take_messages(&mut self) -> Vec<String> {
        std::mem::take(&mut self.messages)
    }

    /// Returns how the leader has described the result, while it is read.
    pub fn announcement(&self) -> Option<&RowsStarted> {
        self.result.as_ref().map(|result| &result.started)
    }

    /// Returns the id of its job, once that has started.
    pub fn job_id(&self) -> Option<&str> {
        Some(self.progress.job_id.as_str()).filter(|id| !id.is_empty())
    }

    /// Returns the position that a subscription has at a timestamp.
    pub fn position(&self, at: u64) -> Option<String> {
        Some(position_text(at, self.result.as_ref()?.origin.as_ref()?))
    }

    /// Returns the number of rows that it has written, updated or deleted.
    pub fn rows_written(&self) -> u64 {
        self.progress.rows_out
    }

    /// Returns a timestamp at which its write is visible, if it has finished and has written a table.
    pub fn timestamp(&self) -> Option<u64> {
        Some(self.timestamp).filter(|timestamp| *timestamp > 0)
    }

    /// Waits until the statement has finished, and keeps its output.
    pub(super) async fn finish(&mut self) -> Result<()> {
        while self.events.is_some() {
            self.receive().await?;
        }
        Ok(())
    }

    /// Returns the next part of the answer, or `None` after the statement has finished.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Output>> {
        while self.ready.is_empty() && self.events.is_some() {
            self.receive().await?;
        }
        if self.ready.is_empty() {
            // This releases the memory of the consolidated rows.
            self.result = None;
        }
        Ok(self.ready.pop_front())
    }

    /// Waits until [`next`](Self::next) can return at once. Returns `false` if `expired` completes
    /// first. Unlike a timeout around `next`, this loses no rows.
    pub async fn wait(&mut self, expired: impl Future<Output = ()>) -> Result<bool> {
        let mut expired = std::pin::pin!(expired);
        while self.ready.is_empty() && self.events.is_some() {
            let event = tokio::select! {
                biased;
                event = self.next_event() => event?,
                () = &mut expired => return Ok(false),
            };
            self.apply(event).await?;
        }
        Ok(true)
    }

    /// Waits for the next event, and applies it.
    pub(super) async fn receive(&mut self) -> Result<()> {
        let event = self.next_event().await?;
        self.apply(event).await
    }

    /// Waits for the next event, and returns a failure as an error. It is cancel safe.
    async fn next_event(&mut self) -> Result<Option<Event>> {
        let Some(Events { stream, leader, text }) = &mut self.events else { return Ok(None) };
        let event = leader.call(stream.get_mut().try_next()).await?;
        match event.ok_or_else(|| leader.lost("it closed the result stream".to_owned()))?.event {
            Some(Event::Failed(failed)) => Err(StatementError::of_statement(failed, text)),
            event => Ok(event),
        }
    }

    async fn apply(&mut self, event: Option<Event>) -> Result<()> {
        match event {
            Some(Event::Warning(warning)) => self.ready.push_back(Output::Warning(warning)),
            Some(Event::Progress(progress)) => self.progress = progress,
            Some(Event::RowsStarted(started)) => {
                self.ready.push_back(Output::Columns(Columns::announced(&started)?));
                self.result = Some(OpenResult::new(started)?);
            }
            Some(Event::Rows(rows)) => self.push(&rows)?,
            Some(Event::RowsFinished(_)) => self.finish_rows().await?,
            Some(Event::Finished(finished)) => {
                self.timestamp = finished.timestamp;
                if let Some((reported, _)) = &self.reported {
                    lock(reported).add(finished);
                }
                self.warn(&dropped_row_notes(std::slice::from_ref(&self.progress)));
                self.events = None;
            }
            Some(Event::Message(message)) => self.messages.push(message),
            Some(Event::Complete(at)) if self.is_subscription() => {
                self.ready.push_back(Output::Complete(at));
            }
            Some(Event::Complete(floor)) => {
                if let Some((reported, request)) = &self.reported {
                    lock(reported).note_floor(*request, Timestamp(floor));
                }
            }
            Some(Event::JobStarted(started)) => self.progress.job_id = started.job_id,
            Some(Event::Failed(_)) | None => {}
        }
        Ok(())
    }

    /// Returns whether it is a subscription, which never finishes. Any other statement reports the session's floor.
    fn is_subscription(&self) -> bool {
        self.result.as_ref().is_some_and(|result| result.origin.is_some())
    }

    fn push(&mut self, rows: &Rows) -> Result<()> {
        let Some(result) = &mut self.result else { return Ok(()) };
        if let Some(pending) = &mut result.pending {
            return Ok(pending.push(rows)?);
        }
        for batch in StreamReader::try_new(&*rows.batches, None)? {
            self.ready.push_back(Output::Rows(result.changes(&batch?)?));
        }
        Ok(())
    }

    async fn finish_rows(&mut self) -> Result<()> {
        let Some(result) = &mut self.result else { return Ok(()) };
        let Some(pending) = result.pending.take() else { return Ok(()) };
        let rows = result.finished.insert(pending.finish().await?);
        self.ready.extend(rows.warning.take().map(Output::Warning));
        self.ready.extend(rows.batches().map(Output::Rows));
        Ok(())
    }

    /// Adds a warning for each line of the form `level: message`.
    fn warn(&mut self, lines: &str) {
        let messages = lines.lines().filter_map(|line| line.split_once(": "));
        self.ready.extend(messages.map(|(_, message)| Output::Warning(message.to_owned())));
    }
}

impl OpenResult {
    fn new(started: RowsStarted) -> Result<Self> {
        let schema = schema_of(&started.schema)?;
        let (width, origin) = (schema.fields().len(), schema.metadata().get(ORIGIN).cloned());
        Ok(Self { pending: PendingRows::of(&started)?, finished: None, started, width, origin })
    }

    /// Returns the visible columns of a batch, after the kinds of its changes if it has any.
    fn changes(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let (rows, weights) = split_weights(batch, self.width)?;
        let visible = rows.project(&(0..self.started.visible as usize).collect::<Vec<_>>())?;
        if !has_op(&self.started) {
            return Ok(visible);
        }
        let key = self.started.upsert_key.as_ref();
        let key: Option<Vec<_>> = key.map(|it| it.columns.iter().map(|it| *it as usize).collect());
        let kinds = row_kinds(&rows, weights, key.as_deref())?;
        let op: ArrayRef =
            Arc::new(StringArray::from_iter_values(kinds.iter().map(|it| it.symbol())));
        let names = visible.schema_ref().fields().iter().map(|field| field.name().as_str());
        let columns = names.zip(visible.columns().iter().cloned());
        Ok(RecordBatch::try_from_iter(std::iter::once(("op", op)).chain(columns))?)
    }
}
