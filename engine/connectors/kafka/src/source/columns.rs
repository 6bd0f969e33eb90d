//! The columns that hold the metadata of messages.

use std::iter::repeat_n;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, Int32Array, Int64Array, StringViewArray, StringViewBuilder,
    TimestampMillisecondArray, UInt32Array,
};
use arrow::compute::take;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;

use crate::client::{Contents, MessageTime, Messages, PartitionId};
use crate::metadata;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Metadata {
    Topic,
    Partition,
    Offset,
    Timestamp,
    TimestampType,
    Headers,
    LeaderEpoch,
}

impl Metadata {
    pub(super) fn named(key: &str) -> Option<Self> {
        Some(match key {
            metadata::TOPIC => Self::Topic,
            metadata::PARTITION => Self::Partition,
            metadata::OFFSET => Self::Offset,
            metadata::TIMESTAMP => Self::Timestamp,
            metadata::TIMESTAMP_TYPE => Self::TimestampType,
            metadata::HEADERS => Self::Headers,
            metadata::LEADER_EPOCH => Self::LeaderEpoch,
            _ => return None,
        })
    }

    /// Asks for the parts of messages that the column needs.
    pub(super) fn request(self, contents: &mut Contents) {
        contents.times |= matches!(self, Self::Timestamp | Self::TimestampType);
        contents.headers |= self == Self::Headers;
    }

    /// Returns the column for rows, given the index of each row's message.
    pub(super) fn column(
        self,
        data_type: &DataType,
        partition: &PartitionId,
        messages: &Messages,
        rows: &UInt32Array,
    ) -> Result<ArrayRef, ArrowError> {
        let indices = rows.values().iter().map(|index| *index as usize);
        Ok(match self {
            Self::Topic => {
                let mut name = StringViewBuilder::new().with_fixed_block_size(256);
                name.append_value(&partition.topic);
                take(&name.finish(), &UInt32Array::from(vec![0; rows.len()]), None)?
            }
            Self::Partition => Arc::new(Int32Array::from_value(partition.number, rows.len())),
            Self::Offset => {
                Arc::new(Int64Array::from_iter_values(indices.map(|it| messages.offsets[it])))
            }
            Self::Timestamp => {
                let millis = indices.map(|index| match messages.times[index] {
                    MessageTime::Missing => None,
                    MessageTime::Created(millis) | MessageTime::Appended(millis) => Some(millis),
                });
                let times: TimestampMillisecondArray = millis.collect();
                Arc::new(times.with_data_type(data_type.clone()))
            }
            Self::TimestampType => {
                let names = indices.map(|index| match messages.times[index] {
                    MessageTime::Missing => "NoTimestampType",
                    MessageTime::Created(_) => "CreateTime",
                    MessageTime::Appended(_) => "LogAppendTime",
                });
                Arc::new(StringViewArray::from_iter_values(names))
            }
            Self::Headers => {
                let missing = || ArrowError::ComputeError("headers were not fetched".to_owned());
                take(messages.headers.as_ref().ok_or_else(missing)?, rows, None)?
            }
            // Flink has it "if available". `rdkafka` has no safe way to read it.
            Self::LeaderEpoch => Arc::new(repeat_n(None, rows.len()).collect::<Int32Array>()),
        })
    }
}
