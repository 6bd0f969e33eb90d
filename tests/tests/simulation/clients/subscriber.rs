//! Follows a random relation, and resumes from its last position after a failure.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use rainstorm_sql_service::service::rows::Output;

use super::{Client, Result};
use crate::connector::integers;
use crate::model::{Moment, Row, Seen, apply, columns_of, later};

/// What is left out to tolerate a lost position in a view.
#[derive(Debug)]
struct ResumeView;

struct Subscriber<'a> {
    client: &'a mut Client,
    relation: String,
    /// The rows at `position`.
    rows: Vec<Row>,
    /// The timestamp up to which all changes have arrived.
    position: Option<u64>,
    /// The later changes, which all have the same timestamp.
    pending: Vec<(Row, bool)>,
    pending_at: u64,
}

/// Subscribes until `writes_have_ended` and the last change has arrived.
pub(crate) async fn follow(client: &mut Client, writes_have_ended: &AtomicBool) {
    let world = client.world;
    loop {
        let relations = world.model().relations();
        let relation = world.pick(&relations).expect("there are tables");
        client.floor = Moment::default();
        let mut subscriber = Subscriber {
            client,
            relation,
            rows: Vec::new(),
            position: None,
            pending: Vec::new(),
            pending_at: 0,
        };
        loop {
            let Err(error) = Box::pin(subscriber.receive(writes_have_ended)).await else { return };
            subscriber.client.trace_error(&error);
            if !world.model().exists(&subscriber.relation) {
                break;
            }
            let is_view = world.model().views.contains(&subscriber.relation);
            subscriber.client.tolerate(&error);
            world.pause(200..1000).await;
            if is_view && !world.settings.includes(ResumeView) {
                break;
            }
        }
    }
}

impl Subscriber<'_> {
    async fn receive(&mut self, writes_have_ended: &AtomicBool) -> Result<()> {
        let world = self.client.world;
        self.pending.clear();
        let clauses = match self.position {
            Some(position) => format!("WITH (SNAPSHOT = false, PROGRESS) AS OF {position}"),
            None => "WITH (PROGRESS)".to_owned(),
        };
        let sql = format!("SUBSCRIBE {} ({}) {clauses}", self.relation, columns_of(&self.relation));
        let mut execution = self.client.start(&sql).await?;
        loop {
            tokio::select! {
                biased;
                output = execution.next() => match output? {
                    Some(Output::Rows(batch)) => self.accept(&batch),
                    Some(_) => {}
                    None => self.client.fail("the subscription has ended without an error"),
                },
                () = world.pause(200..300) => {}
            }
            if writes_have_ended.load(Relaxed)
                && self.position.is_some()
                && world.model().is_newest(&self.relation, &self.rows)
            {
                return Ok(());
            }
        }
    }

    fn accept(&mut self, batch: &RecordBatch) {
        let kinds = cast(batch.column(0), &DataType::Utf8).expect("the column op has text");
        for (kind, values) in
            kinds.as_string::<i32>().iter().flatten().zip(integers(&batch.columns()[1..]))
        {
            let timestamp = values[0] as u64;
            if timestamp != self.pending_at && !self.pending.is_empty() {
                self.complete(self.pending_at);
            }
            if kind == "progress" {
                self.complete(timestamp);
            } else if self.position.is_some_and(|position| timestamp <= position) {
                self.client
                    .fail(format_args!("a change at {timestamp} follows {:?}", self.position));
            } else {
                self.pending_at = timestamp;
                self.pending.push((Row::of(&values[1..]), kind.starts_with('-')));
            }
        }
    }

    /// Checks the rows at a timestamp whose changes have all arrived.
    fn complete(&mut self, timestamp: u64) {
        if self.position > Some(timestamp) {
            self.client.fail(format_args!("{timestamp} follows {:?}", self.position));
        }
        self.position = Some(timestamp);
        if let Err(violation) = apply(&mut self.rows, &std::mem::take(&mut self.pending)) {
            self.client.fail(violation);
        }
        let due = self.client.world.model().acknowledged_until(timestamp);
        self.client.floor = later(self.client.floor, due);
        self.client.check(&mut [Seen::all_of(&self.relation, self.rows.clone())]);
    }
}
