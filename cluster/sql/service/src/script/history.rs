//! Reads relations AS OF an earlier timestamp, and describes their history.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use rainstorm_core::Error;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::{Definition, Timeline, Timestamp};

use super::reading::{Read, Reader, Relations};
use crate::events::{Events, Stop, send};

/// Returns the columns of SHOW HISTORY.
pub(super) fn history_columns() -> SchemaRef {
    let names = ["history_ms", "earliest", "last_change", "latest", "bytes"];
    Arc::new(Schema::new(names.map(|name| Field::new(name, DataType::Int64, false)).to_vec()))
}

impl Relations {
    /// Returns the row of SHOW HISTORY.
    pub(super) async fn history_row(
        &self,
        relation: &Arc<Definition>,
    ) -> Result<RecordBatch, Error> {
        let it = self.timeline.open().await?.history(relation).await?;
        let values =
            [it.length.as_millis() as u64, it.earliest.0, it.changed.0, it.frontier.0, it.bytes];
        let column = |value: u64| Arc::new(Int64Array::from(vec![value as i64])) as ArrayRef;
        RecordBatch::try_new(history_columns(), values.map(column).to_vec())
            .map_err(|error| Error::compute("describe a history", error))
    }

    /// Returns the timestamp that stands for an AS OF. That is the newest one if nothing has been
    /// written since that time.
    pub(super) async fn reached(
        &self,
        timeline: &Timeline,
        at: Timestamp,
    ) -> Result<Timestamp, Error> {
        if at <= timeline.now() || at.ms() > self.clock.now_ms() {
            return Ok(at);
        }
        Ok(at.min(timeline.confirmed_now().await?))
    }

    /// Warns if an AS OF names a time of the clock, and the timeline is ahead of that.
    pub(super) async fn warn_of_lead(
        &self,
        timeline: &Timeline,
        as_of: Option<Timestamp>,
        events: &Events,
    ) -> Result<(), Stop> {
        let time = as_of.filter(|at| at.lead(self.clock.now_ms()).is_none());
        let Some(lead) = time.and_then(|_| timeline.lead()) else { return Ok(()) };
        let warning = format!(
            "the timeline is {} s ahead of the clock, which has been set back; AS OF a time lacks the \
             writes since the clock was ahead, so use a timestamp from SHOW HISTORY or SUBSCRIBE",
            lead.as_secs()
        );
        send(events, Event::Warning(warning)).await
    }

    /// Reads relations as they were at a timestamp.
    pub(super) async fn read_as_of(
        &self,
        timeline: &Arc<Timeline>,
        relations: &[Arc<Definition>],
        mut reader: Reader,
        at: Timestamp,
    ) -> Result<Read, Stop> {
        reader.settings.min_timestamp = self.reached(timeline, at).await?;
        let mut read = self.read(timeline, relations, &reader, false).await?;
        let is_alone = read.snapshots.len() == 1;
        for snapshot in read.snapshots.values_mut() {
            let relation = Arc::clone(&snapshot.relation);
            let has_changed;
            (*snapshot, has_changed) = timeline.rows_at(&relation, at).await?;
            if !is_alone && !has_changed && timeline.is_view(relation.url()) {
                read.warning.get_or_insert(format!(
                    "materialized view '{}' has the rows of its last refresh before {at}, and may lack \
                     changes that other tables and views had by then",
                    relation.name
                ));
            }
        }
        Ok(read)
    }
}
