//! Tests of splits that are shared by several subtasks.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::{AsArray, Int64Array, RecordBatch, TimestampMillisecondArray};
use arrow::datatypes::{
    DataType, Field, Int64Type, Schema, SchemaRef, TimeUnit, TimestampMillisecondType,
};
use async_trait::async_trait;
use datafusion::physical_expr::expressions::col;
use futures::FutureExt;
use proptest::prelude::*;
use rainstorm_core::OperatorId;
use rainstorm_core::connector::Read;
use rainstorm_core::graph::{SourceSpec, WatermarkSpec};
use rainstorm_core::time::SimulatedClock;

use super::*;
use crate::operator::testing::context;
use crate::task::chain::Chain;
use crate::task::source::indexed::VISITS;
use crate::task::source::prepare::Preparer;
use crate::task::source::tests::align;
use crate::task::source::{SourceDriver, SourceEvent};
use crate::task::{SplitWatermark, TaskMetrics};

const BY_TIME: Reading = Reading { by_time: true, in_order: false };

/// Files with the event times of their rows. A row is identified by its file and index.
#[derive(Debug, Clone)]
struct Files {
    times: Arc<Vec<Vec<TimestampMs>>>,
    /// The number of rows per piece and per batch.
    piece: usize,
    batch: usize,
}

/// A range of rows of a file, encoded as `begin..end`.
struct Rows {
    files: Files,
    file: usize,
    begin: usize,
    end: usize,
}

impl Rows {
    fn of(files: &Files, split: &Split) -> Self {
        let file: usize = split.id.parse().expect("a number");
        let (begin, end) = split.position.split_once("..").expect("a range");
        let end = end.parse().unwrap_or_else(|_| files.times[file].len());
        Self { files: files.clone(), file, begin: begin.parse().expect("a number"), end }
    }

    fn split(&self) -> Split {
        let position = format!("{}..{}", self.begin, self.end);
        Split { id: self.file.to_string(), position }
    }
}

#[async_trait]
impl Source for Files {
    fn bounded(&self) -> bool {
        true
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        let split = |file: usize| Split { id: file.to_string(), position: "0..".to_owned() };
        Ok((0..self.times.len()).map(split).collect())
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        Ok(Box::new(Rows::of(self, split)))
    }
}

#[async_trait]
impl Divisible for Files {
    async fn pieces(&self, split: &Split, _size: PieceSize) -> Result<Box<dyn Pieces>> {
        Ok(Box::new(Rows::of(self, split)))
    }

    fn watch(&self, splits: &mut Vec<SplitState>) -> Result<Option<Arc<dyn Watch>>> {
        let is_watched = splits.iter().any(|state| state.split.id == NEW);
        splits.retain(|state| state.split.id != NEW);
        let added = Added { files: self.clone(), looks: AtomicUsize::new(0) };
        Ok(is_watched.then(|| Arc::new(added) as _))
    }
}

/// The placeholder split for files that have not been discovered yet.
const NEW: &str = "new";

/// Finds nothing, then all files at once, then nothing more.
#[derive(Debug)]
struct Added {
    files: Files,
    looks: AtomicUsize,
}

#[async_trait]
impl Watch for Added {
    async fn look(&self) -> Result<Vec<Split>> {
        match self.looks.fetch_add(1, Relaxed) {
            0 => Ok(Vec::new()),
            1 => self.files.splits(1).await,
            _ => std::future::pending().await,
        }
    }

    fn add(&self, _found: &[Split]) {}

    fn follows(&self) -> bool {
        false
    }

    fn cut(&self, _id: &str, _position: &str, _has_more: bool) {}

    fn sequence(&self, _split: &Split) -> String {
        "all files".to_owned()
    }

    fn splits(&self) -> Vec<Split> {
        Vec::new()
    }
}

#[async_trait]
impl Pieces for Rows {
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)> {
        tokio::task::yield_now().await;
        let end = self.end.min(self.begin + self.files.piece);
        let piece = Rows { files: self.files.clone(), end, ..*self };
        self.begin = end;
        Ok((piece.split(), Box::new(piece)))
    }

    fn has_more(&self) -> bool {
        self.begin < self.end
    }

    fn position(&self) -> String {
        self.split().position
    }
}

#[async_trait]
impl SplitReader for Rows {
    async fn read(&mut self) -> Result<Read> {
        tokio::task::yield_now().await;
        if self.begin == self.end {
            return Ok(Read::End);
        }
        let end = self.end.min(self.begin + self.files.batch);
        let times = self.files.times[self.file][self.begin..end].to_vec();
        let names = (self.begin..end).map(|row| (self.file * 1000 + row) as i64);
        let names = Int64Array::from_iter_values(names);
        self.begin = end;
        let times = TimestampMillisecondArray::from(times);
        let rows = RecordBatch::try_new(schema(), vec![Arc::new(times), Arc::new(names)]);
        Ok(Read::Rows(rows.expect("two columns")))
    }

    fn position(&self) -> String {
        self.split().position
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}

fn schema() -> SchemaRef {
    let time = DataType::Timestamp(TimeUnit::Millisecond, None);
    let name = Field::new("name", DataType::Int64, false);
    Arc::new(Schema::new(vec![Field::new("ts", time, false), name]))
}

fn spec() -> SourceSpec {
    SourceSpec {
        id: OperatorId(1),
        table: "t".to_owned(),
        connector: "files".to_owned(),
        options: BTreeMap::new(),
        table_schema: schema(),
        schema: schema(),
        filters: Vec::new(),
        limit: None,
        prepare: Vec::new(),
        watermark: Some(WatermarkSpec { time: 0, expr: col("ts", &schema()).expect("a column") }),
        query: None,
    }
}

/// Subtasks that read files together, each a step at a time.
struct Readers {
    drivers: Vec<SourceDriver>,
    watermarks: Vec<TimestampMs>,
    ended: Vec<bool>,
    /// The subtasks that are idle.
    idle: Vec<bool>,
    /// The watermark downstream of all subtasks.
    reached: TimestampMs,
    /// The rows received, each with the minimum watermark at that time.
    rows: Vec<(i64, TimestampMs, TimestampMs)>,
}

impl Readers {
    fn new(files: &Files, splits: Vec<SplitState>, readers: usize) -> Self {
        let pool = SplitPool::new(Arc::new(files.clone()), splits, readers, BY_TIME);
        Self::of_pool(files, &Arc::new(pool.expect("a pool")), readers)
    }

    fn of_pool(files: &Files, pool: &Arc<SplitPool>, readers: usize) -> Self {
        let shared = |reader| TaskSplits::Shared(Arc::clone(pool), reader);
        Self::of_splits(files, (0..readers).map(shared).collect())
    }

    fn of_splits(files: &Files, splits: Vec<TaskSplits>) -> Self {
        let (source, readers) = (Arc::new(files.clone()), splits.len());
        let memory = Arc::new(MemoryBudget::new(usize::MAX));
        let driver = |splits| {
            let prepare = Chain::build(&[], &context(0, 1), &mut BTreeMap::new(), &memory);
            let clock = Arc::new(SimulatedClock::new(0));
            let prepare = Preparer::new(&spec(), prepare.expect("no operator")).expect("no option");
            SourceDriver::new(Arc::clone(&source) as _, clock, splits, prepare, &spec(), None)
        };
        Self {
            drivers: splits.into_iter().map(driver).collect(),
            watermarks: vec![TimestampMs::MIN; readers],
            ended: vec![false; readers],
            idle: vec![false; readers],
            reached: TimestampMs::MIN,
            rows: Vec::new(),
        }
    }

    fn step(&mut self, reader: usize) {
        if self.ended[reader] {
            return;
        }
        let Some(event) = self.drivers[reader].next().now_or_never() else { return };
        let risen = match event.expect("no error") {
            SourceEvent::Rows(batch, risen) => {
                self.idle[reader] = false;
                let least = self.reached;
                let times = batch.rows().column(0).as_primitive::<TimestampMillisecondType>();
                let names = batch.rows().column(1).as_primitive::<Int64Type>();
                let rows = names.values().iter().zip(times.values());
                self.rows.extend(rows.map(|(name, time)| (*name, *time, least)));
                risen
            }
            SourceEvent::NoRows { watermark, idle } => {
                self.idle[reader] |= idle;
                watermark
            }
            SourceEvent::Ended => {
                self.ended[reader] = true;
                Some(rainstorm_core::time::Watermark::MAX)
            }
        };
        if let Some(risen) = risen {
            assert!(risen.0 > self.watermarks[reader], "watermarks rise");
            self.watermarks[reader] = risen.0;
        }
        let all = self.watermarks.iter().zip(&self.idle);
        let active = all.filter(|(_, idle)| !**idle).map(|(watermark, _)| *watermark);
        self.reached = self.reached.max(active.min().unwrap_or(TimestampMs::MIN));
    }

    fn run(&mut self) {
        for turn in 0.. {
            if self.ended.iter().all(|ended| *ended) {
                break;
            }
            assert!(turn < 100_000, "no reader waits forever");
            self.step(turn % self.drivers.len());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn rows_come_once_over_a_restore_and_are_late_only_where_one_reader_would_call_them_so(
        files in prop::collection::vec(prop::collection::vec(0_i64..40, 0..30), 1..4),
        (piece, batch) in (1_usize..8, 1_usize..4),
        readers in (1_usize..4, 1_usize..4),
        turns in prop::collection::vec(any::<prop::sample::Index>(), 0..120),
        barrier in prop::collection::vec(0_usize..120, 3),
    ) {
        // Each file is in time order, with slight disorder.
        let files = files.into_iter().map(|file| {
            let times = file.iter().enumerate();
            times.map(|(row, time)| 10 * row as TimestampMs + time).collect::<Vec<_>>()
        });
        let files = Files { times: Arc::new(files.collect()), piece, batch };
        let splits = files.splits(1).now_or_never().expect("at once").expect("splits");
        let splits = splits.into_iter().map(SplitState::unread).collect();
        let mut first = Readers::new(&files, splits, readers.0);
        let mut passed = vec![false; readers.0];
        let mut saved = Vec::new();
        let mut before = BTreeSet::new();
        for (turn, reader) in turns.iter().enumerate() {
            let reader = reader.index(readers.0);
            if !passed[reader] && barrier[reader] <= turn {
                passed[reader] = true;
                saved.extend(first.drivers[reader].pass(Epoch(1)));
            }
            let known = first.rows.len();
            first.step(reader);
            if !passed[reader] {
                before.extend(first.rows[known..].iter().map(|(name, ..)| *name));
            }
        }
        for (driver, _) in first.drivers.iter_mut().zip(passed).filter(|(_, passed)| !passed) {
            saved.extend(driver.pass(Epoch(1)));
        }
        first.run();
        let mut second = Readers::new(&files, saved, readers.1);
        second.run();

        let all: Vec<i64> = files.times.iter().enumerate()
            .flat_map(|(file, rows)| (0..rows.len()).map(move |row| (file * 1000 + row) as i64))
            .collect();
        let mut found: Vec<i64> = first.rows.iter().map(|(name, ..)| *name).collect();
        found.sort_unstable();
        prop_assert_eq!(&found, &all);
        let after = second.rows.iter().map(|(name, ..)| *name);
        let mut found: Vec<i64> = before.into_iter().chain(after).collect();
        found.sort_unstable();
        prop_assert_eq!(&found, &all, "after a restore");

        for (name, time, watermark) in first.rows.iter().chain(&second.rows) {
            let (file, row) = (*name as usize / 1000, *name as usize % 1000);
            let highest = files.times[file][..row].iter().max();
            if highest.is_none_or(|highest| time >= highest) {
                prop_assert!(time > watermark, "row {name} at {time} is late at {watermark}");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    #[test]
    fn files_that_are_found_together_do_not_make_each_others_rows_late(
        files in 1_usize..12,
        readers in 1_usize..4,
        turns in prop::collection::vec(any::<prop::sample::Index>(), 0..400),
    ) {
        let times = |file: usize| (0..10).map(move |row| (100 * file + 10 * row) as TimestampMs);
        let files = (0..files).map(|file| times(file).collect()).collect();
        let files = Files { times: Arc::new(files), piece: 5, batch: 5 };
        let new = Split { id: NEW.to_owned(), position: String::new() };
        let mut all = Readers::new(&files, vec![SplitState::unread(new)], readers);
        let rest = (0..3000).map(|turn| turn % readers);
        for reader in turns.iter().map(|reader| reader.index(readers)).chain(rest) {
            all.step(reader);
        }
        prop_assert_eq!(all.rows.len(), 10 * files.times.len());
        for (name, time, watermark) in &all.rows {
            prop_assert!(time > watermark, "row {name} at {time} is late at {watermark}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn aligned_subtasks_read_all_pieces_in_any_order_of_turns(
        files in prop::collection::vec(prop::collection::vec(0_i64..1000, 0..20), 1..8),
        (piece, batch) in (1_usize..6, 1_usize..3),
        readers in 1_usize..4,
        turns in prop::collection::vec(any::<prop::sample::Index>(), 0..200),
    ) {
        let files = Files { times: Arc::new(files), piece, batch };
        let splits = files.splits(1).now_or_never().expect("at once").expect("splits");
        let splits = splits.into_iter().map(SplitState::unread).collect();
        let mut all = Readers::new(&files, splits, readers);
        align(&mut all.drivers.iter_mut().collect::<Vec<_>>(), readers, "0 ms");
        for reader in turns {
            all.step(reader.index(readers));
        }
        all.run();
        prop_assert_eq!(all.rows.len(), files.times.iter().map(Vec::len).sum::<usize>());
    }
}

#[test]
fn one_file_is_read_by_all() {
    let files = Files { times: Arc::new(vec![(0..100).collect()]), piece: 10, batch: 5 };
    let splits = files.splits(1).now_or_never().expect("at once").expect("splits");
    let splits = splits.into_iter().map(SplitState::unread).collect();
    let mut readers = Readers::new(&files, splits, 3);
    let mut rows = [0; 3];
    for turn in 0..200 {
        let known = readers.rows.len();
        readers.step(turn % 3);
        rows[turn % 3] += readers.rows.len() - known;
    }
    assert_eq!(rows.iter().sum::<usize>(), 100);
    assert!(rows.iter().all(|rows| *rows >= 20), "{rows:?}");
}

#[test]
fn a_subtask_that_waits_for_a_piece_and_has_no_time_holds_nobody_up() {
    let files = Files { times: Arc::new(vec![(0..100).collect()]), piece: 10, batch: 5 };
    let splits = files.splits(1).now_or_never().expect("at once").expect("splits");
    let splits = splits.into_iter().map(SplitState::unread).collect();
    let pool = SplitPool::new(Arc::new(files.clone()), splits, 3, BY_TIME).expect("a pool");
    let pool = Arc::new(pool);
    let taken = pool.take(0, Epoch::default(), None).expect("no error");
    let Taken::Cut(mut waiting) = taken else { panic!("no piece has been made") };
    assert!((&mut waiting).now_or_never().is_none(), "it has begun");
    let mut readers = Readers::of_pool(&files, &pool, 2);
    readers.run();
    assert_eq!(readers.rows.len(), 100);
}

/// Reads files whose times overlap and returns how often a split was accessed.
fn visits(files: usize, readers: Option<usize>) -> u64 {
    let times = |file: usize| (0..4).map(|row| (row * files + file) as TimestampMs).collect();
    let files = Files { times: Arc::new((0..files).map(times).collect()), piece: 2, batch: 1 };
    let splits = files.splits(1).now_or_never().expect("at once").expect("splits");
    let splits: Vec<_> = splits.into_iter().map(SplitState::unread).collect();
    let mut all = match readers {
        Some(readers) => Readers::new(&files, splits, readers),
        None => Readers::of_splits(&files, vec![TaskSplits::Own(splits)]),
    };
    let before = VISITS.get();
    for turn in (0..all.drivers.len()).cycle() {
        all.step(turn);
        // The task asks for these sums between events.
        assert_eq!((all.drivers[turn].memory_bytes(), all.drivers[turn].skipped_rows()), (0, 0));
        if all.ended.iter().all(|ended| *ended) {
            break;
        }
    }
    assert_eq!(all.rows.len(), 4 * files.times.len());
    assert!(all.rows.iter().all(|(_, time, watermark)| time > watermark));
    VISITS.get() - before
}

#[test]
fn ten_times_the_files_take_about_ten_times_the_work() {
    for readers in [None, Some(1), Some(3)] {
        let (few, many) = (visits(100, readers), visits(1000, readers));
        assert!(few >= 400 && many <= 15 * few, "{readers:?} readers: {few} and {many}");
    }
}

#[test]
fn the_splits_that_advance_and_hold_the_watermark_are_named() {
    let times = vec![vec![10, 9000, 20], vec![5, 15]];
    let files = Files { times: Arc::new(times), piece: 1, batch: 1 };
    let new = Split { id: NEW.to_owned(), position: String::new() };
    let mut all = Readers::new(&files, vec![SplitState::unread(new)], 1);
    let metrics = Arc::new(TaskMetrics::default());
    let driver = all.drivers.remove(0).reporting_to(Arc::clone(&metrics));
    all.drivers.push(driver);
    let named = |split: Option<SplitWatermark>| split.map(|it| (it.split, it.watermark));
    let mut held = Vec::new();
    for _ in 0..200 {
        all.step(0);
        held.extend(named(metrics.watermark_splits().held_by));
    }
    assert!(held.contains(&("1".to_owned(), 14)), "{held:?}");
    let splits = metrics.watermark_splits();
    assert_eq!(named(splits.advanced_by), Some(("0".to_owned(), 8999)));
    assert_eq!(splits.held_by, None, "both files have ended");
}

#[test]
fn the_splits_of_a_sequence_are_read_in_order_by_one_subtask() {
    let files = (0..8).map(|_| vec![0; 6]).collect();
    let files = Files { times: Arc::new(files), piece: 2, batch: 1 };
    let new = SplitState::unread(Split { id: NEW.to_owned(), position: String::new() });
    let reading = Reading { by_time: false, in_order: true };
    let pool = SplitPool::new(Arc::new(files.clone()), vec![new], 3, reading).expect("a pool");
    let mut all = Readers::of_pool(&files, &Arc::new(pool), 3);
    (0..3000).for_each(|turn| all.step(turn % 3));
    let rows: Vec<_> = all.rows.iter().map(|(name, ..)| *name).collect();
    assert!(rows.len() == 48 && rows.is_sorted(), "{rows:?}");
}
