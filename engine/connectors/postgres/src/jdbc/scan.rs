//! Scans a table in ranges of an integer column.
//!
//! A range is one statement, whose rows have no order. So barriers pass only between ranges, and an
//! interrupted range is read again.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_base::format::Format;
use rainstorm_core::connector::{
    ConnectorContext, ErrorPolicy, Fetch, RowDetails, SourceReader, Split, SplitEnumerator,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::{Error, Result};
use serde_json::json;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::options::{PARTITION_COLUMN, PARTITION_COUNT, PARTITION_LOWER, PARTITION_UPPER};
use super::predicate::Parameters;
use super::selection::{OpenSelection, Selection};
use crate::error::{Context, of_client, permanent};
use crate::types::Family;

const FORMAT: Format = Format::new("JDBC position", 1);
/// The size and the greatest number of the ranges of a primary key.
const RANGE_ROWS: f64 = 200_000.0;
const RANGES_MAX: i128 = 256;

/// The values of a column from `lower` to `upper`, in `count` ranges.
#[derive(Debug, Clone)]
pub(super) struct Partitions {
    column: String,
    count: i128,
    lower: i64,
    upper: i64,
}

impl Partitions {
    pub(super) fn parse(options: &Options) -> OptionResult<Option<Self>> {
        let bounds = (options.integer(&PARTITION_LOWER)?, options.integer(&PARTITION_UPPER)?);
        match (options.string(&PARTITION_COLUMN), options.integer::<u16>(&PARTITION_COUNT)?, bounds)
        {
            (None, None, (None, None)) => Ok(None),
            (Some(column), Some(count @ 1..), (Some(lower), Some(upper))) if lower <= upper => {
                Ok(Some(Self { column: column.to_owned(), count: count.into(), lower, upper }))
            }
            _ => Err(options.error(
                &PARTITION_COLUMN,
                "goes with a positive 'scan.partition.num', a 'scan.partition.lower-bound' and a \
                 'scan.partition.upper-bound' that is not below it",
            )),
        }
    }

    /// Returns the first and the last value of each range.
    fn ranges(&self) -> Vec<(i64, i64)> {
        let size = i128::from(self.upper) - i128::from(self.lower) + 1;
        let count = self.count.min(size);
        let start = |index: i128| i128::from(self.lower) + size * index / count;
        (0..count).map(|index| (start(index) as i64, (start(index + 1) - 1) as i64)).collect()
    }
}

/// The part of a table that a split reads: a column with its first and last value, or else all.
type Part = Option<(String, i64, i64)>;

#[derive(Debug)]
pub(super) struct Scan {
    selection: Arc<Selection>,
    partitions: Option<Partitions>,
}

impl Scan {
    pub(super) fn new(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        let partitions = Partitions::parse(&Options::new(&spec.options))?;
        Ok(Self {
            selection: Selection::new(spec, ErrorPolicy::of(&spec.options)?, context)?,
            partitions,
        })
    }

    async fn parts(&self) -> Result<Vec<Part>> {
        let database = &self.selection.table.database;
        let OpenSelection { connection, remote, .. } =
            self.selection.open(database.connect().await?).await?;
        let parts = |column: &str, ranges: Vec<(i64, i64)>| {
            ranges.into_iter().map(|(first, last)| Some((column.to_owned(), first, last))).collect()
        };
        if let Some(partitions) = &self.partitions {
            if remote.column(&partitions.column)?.remote_type.family() != Family::Integer {
                return Err(permanent("'scan.partition.column' must name an integer column"));
            }
            return Ok(parts(&partitions.column, partitions.ranges()));
        }
        let count = ((remote.estimated_rows / RANGE_ROWS) as i128).min(RANGES_MAX);
        let key: Vec<_> = remote.columns.iter().filter(|column| column.is_key).collect();
        let ([key], 2..) = (key.as_slice(), count) else { return Ok(vec![None]) };
        if key.remote_type.family() != Family::Integer {
            return Ok(vec![None]);
        }
        let bounds = format!(
            "SELECT coalesce(min({0}), 0)::int8, coalesce(max({0}), 0)::int8 FROM {1}",
            key.quoted(),
            remote.name
        );
        database.begin_reading(&connection).await?;
        let row = connection.query_typed_one(&bounds, &[]).await.map_err(of_client)?;
        connection.run("COMMIT").await?;
        let mut ranges =
            Partitions { column: key.name.clone(), count, lower: row.get(0), upper: row.get(1) }
                .ranges();
        let last = ranges.len() - 1;
        ranges[0].0 = i64::MIN;
        ranges[last].1 = i64::MAX;
        Ok(parts(&key.name, ranges))
    }
}

fn action(selection: &Selection) -> String {
    format!("read table '{}'", selection.table.declared)
}

#[async_trait]
impl SplitEnumerator for Scan {
    fn bounded(&self) -> bool {
        true
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let split = |part: Part| Split {
            id: part.as_ref().map_or("all rows".to_owned(), |(column, first, last)| {
                format!("{column} from {first} to {last}")
            }),
            position: json!({ "version": FORMAT.version(), "range": part }).to_string(),
        };
        Ok(self.parts().await.during(action(&self.selection))?.into_iter().map(split).collect())
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        let ((requests, requested), (fetched, fetches)) =
            (mpsc::unbounded_channel(), mpsc::channel(2));
        let selection = Arc::clone(&self.selection);
        let task = rainstorm_base::spawn(async move {
            if let Err(error) =
                fetch(&selection, requested, &fetched).await.during(action(&selection))
            {
                drop(fetched.send(Err(error)).await);
            }
        });
        let task = AbortOnDropHandle::new(task);
        Ok(Box::new(ScanReader {
            splits: Vec::new(),
            requests,
            fetches,
            is_requested: false,
            is_within_split: false,
            batch_bytes: 0,
            _task: task,
        }))
    }
}

/// Reads the requested splits, one after the other.
async fn fetch(
    selection: &Arc<Selection>,
    mut requested: mpsc::UnboundedReceiver<(usize, Part)>,
    fetched: &mpsc::Sender<Result<Fetch>>,
) -> Result<()> {
    let mut open = None;
    while let Some((split, part)) = requested.recv().await {
        let open = match &open {
            Some(open) => open,
            None => open.insert(selection.connect().await?),
        };
        let (mut conditions, mut parameters) = (Vec::new(), Parameters::default());
        if let Some((column, first, last)) = part {
            let [first, last] = [first, last].map(|it| parameters.add(it.to_string(), "int8"));
            conditions.push(format!(
                "{} BETWEEN {first} AND {last}",
                open.remote.column(&column)?.quoted()
            ));
        }
        let mut result = open.query(conditions, parameters).await?;
        while !result.has_ended() {
            let rows = result.next().await?;
            let details = RowDetails { rejected: result.take_rejected(), ..RowDetails::default() };
            let fetch = Fetch { split, rows, details, is_last: result.has_ended() };
            fetched.send(Ok(fetch)).await.map_err(|_| Error::Cancelled)?;
        }
    }
    Ok(())
}

struct ScanReader {
    /// The position and the part of each split.
    splits: Vec<(String, Part)>,
    requests: mpsc::UnboundedSender<(usize, Part)>,
    fetches: mpsc::Receiver<Result<Fetch>>,
    is_requested: bool,
    is_within_split: bool,
    batch_bytes: usize,
    _task: AbortOnDropHandle<()>,
}

#[async_trait]
impl SourceReader for ScanReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let what = format!("split '{}'", split.id);
        let position =
            FORMAT.parse(&split.position).map_err(|newer| Error::restore(&what, newer))?;
        let part = position.get("range").and_then(|it| serde_json::from_value(it.clone()).ok());
        let part = part.ok_or_else(|| Error::restore(what, "its position is malformed"))?;
        self.splits.push((split.position.clone(), part));
        Ok(())
    }

    async fn read(&mut self, wanted: &[usize]) -> Result<Fetch> {
        if let Some(split) = wanted.first().filter(|_| !self.is_requested) {
            // If the task has ended, its error follows.
            drop(self.requests.send((*split, self.splits[*split].1.clone())));
            self.is_requested = true;
        }
        let fetch = self.fetches.recv().await.ok_or(Error::Cancelled)??;
        (self.is_requested, self.is_within_split) = (!fetch.is_last, !fetch.is_last);
        self.batch_bytes = fetch.rows.get_array_memory_size();
        Ok(fetch)
    }

    fn position(&self, split: usize) -> String {
        self.splits[split].0.clone()
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        None
    }

    fn can_checkpoint(&self) -> bool {
        !self.is_within_split
    }

    fn memory_bytes(&self) -> usize {
        self.batch_bytes * (self.fetches.max_capacity() + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_cover_each_value_once() {
        let ranges = |count, lower, upper| {
            Partitions { column: String::new(), count, lower, upper }.ranges()
        };
        assert_eq!(ranges(3, 1, 10), [(1, 3), (4, 6), (7, 10)]);
        assert_eq!(ranges(5, 7, 8), [(7, 7), (8, 8)]);
        assert_eq!(ranges(2, i64::MIN, i64::MAX), [(i64::MIN, -1), (0, i64::MAX)]);
    }
}
