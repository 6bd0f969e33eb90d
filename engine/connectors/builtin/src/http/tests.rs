use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arrow::array::AsArray as _;
use arrow::datatypes::{DataType, Field, Int64Type, Schema};
use futures::{FutureExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_core::connector::timeline::{Following, ManagedScan, Reads, Timestamp};
use rainstorm_core::connector::{JobPositions, PositionStore, Read, SourceReader, Split};
use rainstorm_core::storage::Storage;
use rainstorm_core::time::SimulatedClock;
use rainstorm_formats::json_text;
use rainstorm_relation::{Change, Part, Reply, Request, TimelineClient, TimelineLink};

use super::*;

const HOUR_MS: i64 = 3_600_000;

struct Table {
    definition: TableOptions,
    context: ConnectorContext,
    store: Arc<dyn ObjectStore>,
    clock: Arc<SimulatedClock>,
    writer: LogWriter,
    leader: Arc<Leader>,
}

/// The timeline of one log.
#[derive(Debug, Default)]
struct Leader(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    changes: Vec<Arc<Change>>,
    /// The end of the log at each timestamp, from 0.
    ends: Vec<u64>,
    calls: usize,
}

#[async_trait::async_trait]
impl TimelineClient for Leader {
    async fn call(&self, request: Request) -> rainstorm_core::Result<Reply> {
        let Request::Tail { next_row, until, .. } = request else { panic!("{request:?}") };
        let mut recent = self.0.lock().unwrap();
        recent.calls += 1;
        let end_row = recent.ends[until.map_or(recent.ends.len() - 1, |at| at.0 as usize)];
        let is_wanted = |change: &&Arc<Change>| {
            change.first_row < end_row && recent.ends[change.at.0 as usize] > next_row
        };
        let changes = recent.changes.iter().filter(is_wanted).cloned().collect();
        Ok(Reply::Tail { changes, end_row })
    }
}

impl Table {
    fn new(options: &[(&str, &str)]) -> Self {
        let path = format!("{DIRECTORY}/t");
        let fixed = [("path", &*path), ("scan.bounded.mode", "latest-offset")];
        let options = fixed.iter().chain(options).map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        let fields =
            [Field::new("n", DataType::Int64, false), Field::new("s", DataType::Utf8View, true)];
        let definition = TableOptions {
            table: "t".to_owned(),
            options: options.collect(),
            table_schema: Arc::new(Schema::new(fields.to_vec())),
            partition_by: Vec::new(),
            primary_key: Vec::new(),
        };
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let clock = Arc::new(SimulatedClock::new(0));
        let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store))]);
        let leader = Arc::new(Leader::default());
        let storage = storage.with_extension(TimelineLink(leader.clone()));
        let context = ConnectorContext { storage, clock: clock.clone() };
        Self { definition, writer: LogWriter::new(context.clone()), context, store, clock, leader }
    }

    fn settings(&self) -> LogSettings {
        LogSettings::of("http", &self.definition.options).unwrap()
    }

    async fn request(&self, numbers: std::ops::Range<i64>, key: Option<u128>) -> Append {
        let key = key.map(|key| IdempotencyKey { key, body: numbers.start as u64 });
        let body = numbers.map(|n| format!("{n},{n:0>100}\n")).collect::<Vec<_>>().concat();
        let rows = decode_body(&self.definition, Some(BodyFormat::Csv), body.as_bytes()).await;
        Append { rows: rows.unwrap(), key }
    }

    async fn post(&mut self, numbers: std::ops::Range<i64>, key: Option<u128>) -> Outcome {
        let (settings, request) = (self.settings(), self.request(numbers, key).await);
        self.writer.append(&settings, &[request]).await.unwrap().remove(0)
    }

    async fn expire_at(&mut self, time_ms: i64) {
        self.clock.advance_to(time_ms);
        self.writer.expire(&self.settings()).await.unwrap();
    }

    async fn hold(&self, job: &str, offset: u64) {
        let offsets = BTreeMap::from([(self.settings().url, offset)]);
        let positions =
            JobPositions { script: job.into(), job: job.into(), is_named: true, offsets };
        PositionStore::open(&self.context).unwrap().write(&positions).await.unwrap();
    }

    async fn read_from(&self, next: Option<u64>) -> rainstorm_core::Result<Vec<i64>> {
        let source = Http.source(&self.definition.source_spec("http"), &self.context).unwrap();
        let Split { id, position } = source.splits(1).await?.remove(0);
        let position = position.replace("null", &serde_json::json!(next).to_string());
        let (mut reader, mut numbers) = (source.open(&Split { id, position }).await?, Vec::new());
        while let Read::Rows(rows) = reader.read().await? {
            numbers.extend(rows.column(0).as_primitive::<Int64Type>().values());
        }
        Ok(numbers)
    }

    async fn read(&self) -> Vec<i64> {
        self.read_from(None).await.unwrap()
    }

    async fn files(&self) -> usize {
        self.store.list(None).try_collect::<Vec<_>>().await.unwrap().len()
    }

    async fn decoded(&self, format: BodyFormat, body: &str) -> Result<String, u64> {
        match decode_body(&self.definition, Some(format), body.as_bytes()).await {
            Ok(rows) => Ok(String::from_utf8(json_text(&rows).unwrap()).unwrap().replace('\n', "")),
            Err(BodyError::Malformed { line, .. }) => Err(line),
            Err(other) => panic!("{other:?}"),
        }
    }
}

/// What the leader does once the timeline is on.
impl Table {
    async fn join_timeline(&self) -> StoredLog {
        let mut files = StoredLog::new(&self.settings().url, &self.context);
        let end = files.open().await.unwrap();
        self.leader.0.lock().unwrap().ends = vec![end];
        files
    }

    async fn commit(&self, numbers: std::ops::Range<i64>, key: Option<u128>) -> Timestamp {
        let admitted = self.admit(&Keys::default(), numbers, key).await;
        let (parts, notes) = admitted.to_change(&self.settings().url, &self.context).await.unwrap();
        let mut recent = self.leader.0.lock().unwrap();
        let (at, first_row) = (Timestamp(recent.ends.len() as u64), *recent.ends.last().unwrap());
        recent.ends.push(first_row + parts.iter().map(Part::rows).sum::<u64>());
        recent.changes.push(Arc::new(Change { at, first_row, parts, notes, ..Change::default() }));
        at
    }

    async fn admit(
        &self,
        keys: &Keys,
        numbers: std::ops::Range<i64>,
        key: Option<u128>,
    ) -> Admitted {
        let requests = Requests::new(&[self.request(numbers, key).await], 0).unwrap();
        keys.admit(requests, &Space { used: 0, limit: u64::MAX, slowest: None }).unwrap()
    }

    fn changes(&self) -> Vec<Arc<Change>> {
        self.leader.0.lock().unwrap().changes.clone()
    }

    async fn flush(&self, files: &mut StoredLog) {
        let changes = std::mem::take(&mut self.leader.0.lock().unwrap().changes);
        files.store(&changes, self.settings().size_limit).await.unwrap();
        for part in changes.iter().flat_map(|change| &change.parts) {
            if let Part::File(file) = part {
                let (store, path) = self.context.storage.resolve(&file.url).unwrap();
                store.delete(&path).await.unwrap();
            }
        }
    }

    /// Opens an unbounded reader, with a mark if it `reads` through the timeline.
    async fn reader(&self, reads: Option<Reads>) -> Box<dyn SourceReader> {
        let mut spec = self.definition.source_spec("http");
        spec.options.remove("scan.bounded.mode");
        if let Some(reads) = reads {
            let relation = Arc::new(log_definition("t", &self.settings().url));
            ManagedScan { relation, reads, indexes: Vec::new(), files: None }
                .add_to(&mut spec.options);
        }
        let log = Http.source(&spec, &self.context).unwrap().enumerator().unwrap();
        let mut reader = log.reader().await.unwrap();
        reader.add(&log.initial_splits().await.unwrap()[0]).unwrap();
        reader
    }
}

async fn fetch(reader: &mut dyn SourceReader) -> Vec<i64> {
    let rows = reader.read(&[0]).await.unwrap().rows;
    rows.column(0).as_primitive::<Int64Type>().values().to_vec()
}

async fn read_tick(reader: &mut dyn SourceReader, at: Timestamp) -> Vec<i64> {
    let mut numbers = Vec::new();
    reader.tick(at);
    while !reader.can_checkpoint() {
        numbers.extend(fetch(reader).await);
    }
    numbers
}

fn range(numbers: std::ops::Range<i64>) -> Vec<i64> {
    numbers.collect()
}

#[tokio::test]
async fn bodies_are_decoded_whole_or_refused_with_a_line() {
    use BodyFormat::{Csv, Json};
    let table = Table::new(&[("on-error", "null")]);
    let both = r#"{"n":1,"s":"a"}{"n":2,"s":null}"#;
    for (format, body, expected) in [
        (Json, "{\"n\":1,\"s\":\"a\"}\r\n\n{\"n\":2}", Ok(both)),
        (Json, "[\n {\"n\": 1, \"s\": \"a\"},\n {\"n\": 2}\n]\n", Ok(both)),
        (Json, "", Ok("")),
        (Json, "{\"n\":1}\n\n{\"n\":\"x\"}\n{", Err(3)),
        (Json, "{\"n\":1}\n{\"s\":\"a\"}", Err(2)),
        (Json, "{\"n\":1}\n{\"n\":2", Err(2)),
        (Json, &("{\"n\":1}\n".repeat(3000) + "x"), Err(3001)),
        (Json, "{\"N\":1,\"S\":\"a\"}\n\u{feff}[{\"n\":2}]", Ok(both)),
        (Json, "[\n {\"n\": 1},\n {\"n\": \"x\"}\n]", Err(3)),
        (Csv, "1,a\n2,", Ok(both)),
        (Csv, "n, s\r1, a\r2,\r,\r", Ok(both)),
        (Csv, "Report,\nn,s\n1,a\n", Err(1)),
        (Csv, "\u{feff}S,N\r\na,1\r\n,2\r\n", Ok(both)),
        (Csv, "n\n2\n", Ok(r#"{"n":2,"s":null}"#)),
        (Csv, "n,s\n", Ok("")),
        (Csv, "s\na\n", Err(1)),
        (Csv, "n,s\n1,\"a\nb\"\nx,c\n", Err(4)),
        (Csv, "1,a\n2,\"b", Err(2)),
        (Csv, "1,a\n2,b,c\n", Err(2)),
        (Csv, &("1,a\n".repeat(20_000) + "x,a"), Err(20_001)),
    ] {
        let expected = expected.map(str::to_owned);
        assert_eq!(table.decoded(format, body).await, expected, "{body:.80}");
    }
}

#[tokio::test]
async fn rows_are_read_in_order_from_any_offset() {
    let mut table = Table::new(&[]);
    assert_eq!(table.read().await, range(0..0));
    for start in (0..2000).step_by(50) {
        assert_eq!(table.post(start..start + 50, None).await, Outcome::Stored(50));
    }
    assert!((4..12).contains(&table.files().await), "small requests share segments");
    for next in [0, 1, 299, 300, 301, 1999, 2000] {
        assert_eq!(table.read_from(Some(next)).await.unwrap(), range(next as i64..2000));
    }
}

#[tokio::test]
async fn a_key_outlasts_its_rows_and_its_writer_and_expires_after_a_day() {
    let mut table = Table::new(&[("retention", "1 h")]);
    for n in 0..600 {
        assert_eq!(table.post(n..n + 1, Some(n as u128)).await, Outcome::Stored(1));
    }
    table.expire_at(23 * HOUR_MS).await;
    assert_eq!(table.read().await, range(0..0));
    table.writer = LogWriter::new(table.context.clone());
    for n in [0, 300, 599] {
        assert_eq!(table.post(n..n + 1, Some(n as u128)).await, Outcome::Repeated(1));
    }
    assert_eq!(table.post(7..8, Some(0)).await, Outcome::KeyReused);
    table.expire_at(24 * HOUR_MS).await;
    assert_eq!(table.files().await, 1);
    assert_eq!(table.post(599..600, Some(599)).await, Outcome::Stored(1));
}

#[tokio::test]
async fn a_repetition_within_one_commit_is_stored_once() {
    let mut table = Table::new(&[]);
    let request = table.request(0..3, Some(1)).await;
    let outcomes = table.writer.append(&table.settings(), &[request.clone(), request]).await;
    assert_eq!(outcomes.unwrap(), [Outcome::Stored(3), Outcome::Repeated(3)]);
    assert_eq!(table.read().await, range(0..3));
}

#[tokio::test]
async fn writers_that_are_out_of_date_lose_and_repeat_nothing() {
    let mut table = Table::new(&[]);
    let mut other = LogWriter::new(table.context.clone());
    for start in (0..3000).step_by(200) {
        let key = Some(start as u128);
        assert_eq!(table.post(start..start + 200, key).await, Outcome::Stored(200));
        std::mem::swap(&mut table.writer, &mut other);
        assert_eq!(table.post(start..start + 200, key).await, Outcome::Repeated(200));
    }
    assert_eq!(table.read().await, range(0..3000));
}

#[tokio::test]
async fn a_full_log_removes_only_rows_that_every_job_has_read() {
    let mut table = Table::new(&[("size-limit", "150 kb")]);
    assert_eq!(table.post(0..2000, None).await, Outcome::TooLarge);
    for start in [0, 400, 800] {
        assert_eq!(table.post(start..start + 400, None).await, Outcome::Stored(400));
    }
    assert_eq!(table.post(1200..1600, Some(1)).await, Outcome::Full(None));
    table.hold("fast", 1200).await;
    table.hold("slow", 399).await;
    assert_eq!(table.post(1200..1600, Some(1)).await, Outcome::Full(Some("slow".into())));
    table.hold("slow", 400).await;
    assert_eq!(table.post(1200..1600, Some(1)).await, Outcome::Stored(400));
    assert_eq!(table.read().await, range(400..1600));
    let error = table.read_from(Some(399)).await.unwrap_err().to_string();
    assert!(error.contains("has removed the rows at offsets 399 to 399"), "{error}");
}

#[tokio::test]
async fn retention_waits_for_the_slowest_job() {
    let mut table = Table::new(&[("retention", "1 h")]);
    table.hold("job", 0).await;
    table.post(0..400, None).await;
    table.post(400..410, None).await;
    table.expire_at(2 * HOUR_MS).await;
    assert_eq!(table.read().await, range(0..410));
    table.hold("job", 405).await;
    table.expire_at(3 * HOUR_MS).await;
    assert_eq!(table.read().await, range(400..410));
    PositionStore::open(&table.context).unwrap().remove(|it| it.script == "job").await.unwrap();
    table.expire_at(4 * HOUR_MS).await;
    table.post(410..411, None).await;
    assert_eq!((table.read_from(Some(410)).await.unwrap(), table.files().await), (vec![410], 1));
}

#[tokio::test]
async fn a_newer_log_is_refused_by_name() {
    let table = Table::new(&[]);
    table.store.put(&"catalog/_http/t/head".into(), "{\"version\":3}\n".into()).await.unwrap();
    let error = table.read_from(None).await.unwrap_err().to_string();
    assert!(error.contains("version 3") && error.contains("http log"), "{error}");
}

#[tokio::test]
async fn the_timeline_continues_a_log_and_stops_its_earlier_writer() {
    let mut table = Table::new(&[]);
    let url = table.settings().url;
    assert_eq!(StoredLog::take_over(&url, &table.context).await.unwrap(), 0);
    assert_eq!(table.files().await, 0);
    table.post(0..400, Some(1)).await;
    table.post(400..410, Some(2)).await;
    let mut polling = table.reader(None).await;
    assert_eq!([fetch(&mut *polling).await, fetch(&mut *polling).await].concat(), range(0..410));

    assert_eq!(StoredLog::take_over(&url, &table.context).await.unwrap(), 410);
    let (settings, late) = (table.settings(), table.request(0..1, None).await);
    assert_eq!(table.writer.try_append(&settings, &[late]).await.unwrap(), None);
    let mut files = table.join_timeline().await;
    table.commit(410..420, Some(3)).await;
    assert!(polling.read(&[0]).now_or_never().is_none());
    table.clock.advance_to(1000);
    assert_eq!(fetch(&mut *polling).await, range(410..420));

    table.flush(&mut files).await;
    let keys = StoredLog::new(&url, &table.context).keys().await.unwrap();
    for (key, numbers, rows) in [(1, 0..400, 400), (2, 400..410, 10), (3, 410..420, 10)] {
        assert_eq!(
            table.admit(&keys, numbers, Some(key)).await.outcomes,
            [Outcome::Repeated(rows)]
        );
    }
}

#[tokio::test]
async fn leaders_that_store_the_same_changes_lose_and_repeat_nothing() {
    let table = Table::new(&[("size-limit", "1 mb")]);
    let (mut former, mut later) = (table.join_timeline().await, table.join_timeline().await);
    for start in (0..3000).step_by(100) {
        table.commit(start..start + 100, None).await;
    }
    let (changes, limit) = (table.changes(), table.settings().size_limit);
    later.store(&changes[..5], limit).await.unwrap();
    // Its first attempt leaves segments that overlap the committed one.
    former.store(&changes[..20], limit).await.unwrap();
    later.store(&changes[..10], limit).await.unwrap();
    table.flush(&mut later).await;
    for next in [0, 499, 500, 799, 800, 1999, 2000, 2999] {
        assert_eq!(table.read_from(Some(next)).await.unwrap(), range(next as i64..3000));
    }
    let reopened = table.join_timeline().await.bytes().unwrap();
    assert!((3000 * 120..3000 * 125).contains(&reopened), "each row counts once: {reopened}");
}

#[tokio::test]
async fn a_reader_finds_rows_that_move_from_the_leader_to_the_files() {
    let table = Table::new(&[]);
    let mut files = table.join_timeline().await;
    table.commit(0..10, None).await;
    table.commit(10..3000, None).await;
    assert!(matches!(table.changes()[1].parts[..], [Part::File(_)]));
    assert_eq!(table.read().await, range(0..3000));
    let mut reader = table.reader(Some(Reads::Rows)).await;
    assert_eq!((fetch(&mut *reader).await, reader.lag(0)), (range(0..10), Some(2990)));
    table.flush(&mut files).await;
    assert_eq!(fetch(&mut *reader).await, range(10..3000));
}

#[tokio::test]
async fn a_view_reads_exactly_to_each_tick_and_asks_nothing_in_between() {
    let table = Table::new(&[]);
    let mut files = table.join_timeline().await;
    let mut reader = table.reader(Some(Reads::Ticks(Following::Offsets))).await;
    let first = table.commit(0..5, None).await;
    let second = table.commit(5..9, None).await;
    table.flush(&mut files).await;
    let third = table.commit(9..12, None).await;
    table.commit(12..20, None).await;
    assert_eq!(reader.lag(0), None);
    assert_eq!(read_tick(&mut *reader, first).await, range(0..5));

    let calls = table.leader.0.lock().unwrap().calls;
    assert!(reader.read(&[0]).now_or_never().is_none());
    assert_eq!((table.leader.0.lock().unwrap().calls, reader.lag(0)), (calls, Some(0)));
    assert_eq!(read_tick(&mut *reader, second).await, range(5..9));
    assert_eq!(read_tick(&mut *reader, third).await, range(9..12));
    assert_eq!(read_tick(&mut *reader, third).await, range(0..0));

    let split = |position: &str| Split { id: "t".to_owned(), position: position.to_owned() };
    let (own, old) = (split(&reader.position(0)), split(r#"{"version":1,"next":3,"end":null}"#));
    let other = split(r#"{"version":1,"next":1,"end":null,"log":"other"}"#);
    assert_eq!(offset_in_log(&table.settings().url, &[&other, &own]), 12);
    assert_eq!(offset_in_log(&table.settings().url, &[&other, &old]), 3);
}

#[tokio::test]
async fn a_bounded_scan_ends_at_the_timestamp_of_its_statement() {
    let mut table = Table::new(&[]);
    table.join_timeline().await;
    table.commit(0..5, None).await;
    table.commit(5..9, None).await;
    let (url, relation) = (table.settings().url, log_definition("t", &table.settings().url));
    let (relation, reads) = (Arc::new(relation), Reads::Rows);
    ManagedScan { relation, reads, indexes: Vec::new(), files: None }
        .add_to(&mut table.definition.options);
    table.context.storage =
        table.context.storage.clone().with_extension(LogEnds([(url, 5)].into()));
    assert_eq!(table.read().await, range(0..5));
}
