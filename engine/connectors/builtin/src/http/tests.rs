use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::AsArray as _;
use arrow::datatypes::{DataType, Field, Int64Type, Schema};
use futures::TryStreamExt as _;
use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_core::connector::{JobPositions, PositionStore, Read, Split};
use rainstorm_core::storage::Storage;
use rainstorm_core::time::SimulatedClock;
use rainstorm_formats::json_text;

use super::*;

const HOUR_MS: i64 = 3_600_000;

struct Table {
    definition: TableOptions,
    context: ConnectorContext,
    store: Arc<dyn ObjectStore>,
    clock: Arc<SimulatedClock>,
    writer: LogWriter,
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
        let context = ConnectorContext { storage, clock: clock.clone() };
        Self { definition, writer: LogWriter::new(context.clone()), context, store, clock }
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
