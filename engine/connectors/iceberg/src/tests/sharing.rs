//! Sinks whose tables other engines change or configure.

use arrow::array::{StringViewArray, StructArray};
use arrow::datatypes::{DataType, Field as ArrowField, Schema};
use parquet::basic::Compression;
use parquet::file::metadata::ParquetMetaDataReader;
use serde_json::{Value, json};

use super::*;
use crate::scan::plan::manifests;
use crate::spec::metadata::MAIN;
use crate::spec::name_mapping::NAME_MAPPING;
use crate::spec::schema::{Field, Type};
use crate::spec::update::Update;

async fn insert(job: &mut Job, columns: Vec<ArrayRef>) {
    let rows = RecordBatch::try_new(job.lake.table.table_schema.clone(), columns).unwrap();
    let commit = job.stage_batches(vec![Batch::insert(rows)]).await.unwrap();
    job.publish(&commit).await.unwrap();
}

async fn assert_warns(job: &Job, words: &str) {
    let warnings = job.sink.take_warnings().await;
    assert!(warnings.iter().any(|warning| warning.contains(words)), "{warnings:?}");
}

#[tokio::test]
async fn a_sink_keeps_its_fields_when_their_names_are_swapped() {
    let lake = Lake::keyed();
    let mut job = lake.job("job");
    job.commit(&[(1, Some(10)), (2, Some(20))]).await.unwrap();
    lake.alter(|fields| (fields[0].name, fields[1].name) = ("n".to_owned(), "id".to_owned())).await;
    job.restart();
    job.commit(&[(1, Some(11))]).await.unwrap();
    assert_eq!(
        lake.declaring(schema("n BIGINT, id BIGINT")).rows().await.unwrap(),
        ["1|11", "2|20"]
    );
    assert_warns(&job, "column 'n' was renamed, and is written to 'id'").await;
}

#[tokio::test]
async fn a_new_job_finds_renamed_fields_at_any_depth() {
    let lake = Lake::new().declaring(schema("place ROW"));
    lake.job("first").sink.check_target().await.unwrap();
    lake.alter(|fields| {
        fields[0].name = "spot".to_owned();
        fields[0].kind.children_mut()[0].name = "z".to_owned();
    })
    .await;
    let members = schema("x BIGINT, y STRING").fields().clone();
    let values: Vec<ArrayRef> =
        vec![Arc::new(Int64Array::from(vec![1])), Arc::new(StringViewArray::from(vec!["a"]))];
    insert(&mut lake.job("second"), vec![Arc::new(StructArray::new(members, values, None))]).await;
    assert_eq!(lake.column_names().await, ["spot", "spot.z", "spot.y"]);
    let spot = DataType::Struct(schema("z BIGINT, y STRING").fields().clone());
    let renamed = lake.declaring(Arc::new(Schema::new(vec![ArrowField::new("spot", spot, true)])));
    assert_eq!(renamed.rows().await.unwrap(), ["{z: 1, y: a}"]);
}

#[tokio::test]
async fn a_dropped_column_is_omitted_and_a_dropped_key_stops_the_sink() {
    let lake = Lake::keyed();
    let mut job = lake.job("job");
    job.sink.check_target().await.unwrap();
    lake.alter(|fields| drop(fields.pop())).await;
    job.restart();
    job.commit(&[(1, Some(1))]).await.unwrap();
    assert_warns(&job, "column 'n' was dropped").await;
    lake.with("sink.replace-rows", "true").job("next build").sink.check_target().await.unwrap();
    assert_eq!(lake.column_names().await, ["id"]);

    lake.alter(|fields| fields.push(Field::new(3, "n", Type::Long, false))).await;
    job.restart();
    job.commit(&[(2, Some(2))]).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1|", "2|"]);

    let commit = job.stage(&[(3, Some(3))]).await;
    lake.alter(|fields| drop(fields.remove(0))).await;
    assert_fails(job.publish(&commit).await, "column 'id' of the sink's key was dropped");
    assert_fails(job.sink.check_target().await, "column 'id' of the sink's key was dropped");
}

#[tokio::test]
async fn a_schema_that_java_would_refuse_is_not_committed() {
    let lake = Lake::new().with("format-version", "3").with("partitioning", "bucket(2, id)");
    let check = async |columns: &str| {
        lake.declaring(schema(columns)).job(columns).sink.check_target().await
    };
    assert_fails(check("id BIGINT, _row_id BIGINT").await, "format 3 reserves");
    check("id BIGINT, place ROW").await.unwrap();
    for (column, words) in [
        ("id_bucket", "the name of a partition field"),
        ("_last_updated_sequence_number", "format 3 reserves"),
        ("place.x", "the full name 'place.x'"),
    ] {
        assert_fails(check(&format!("id BIGINT, {column} BIGINT")).await, words);
    }
    let map = |key| {
        let entries = schema(&format!("key {key} NOT NULL, value INT")).fields().clone();
        let entries = ArrowField::new("entries", DataType::Struct(entries), false);
        let column = ArrowField::new("id", DataType::Map(Arc::new(entries), false), true);
        Arc::new(Schema::new(vec![column]))
    };
    let lake = Lake::new();
    lake.declaring(map("INT")).job("narrow").sink.check_target().await.unwrap();
    assert_fails(lake.declaring(map("BIGINT")).job("wide").sink.check_target().await, "map's key");
}

#[tokio::test]
async fn new_fields_are_added_to_the_name_mapping() {
    let lake = Lake::new();
    lake.declaring(schema("place ROWY, n BIGINT")).job("first").sink.check_target().await.unwrap();
    lake.alter(|fields| drop(fields.pop())).await;
    let entry = |id: i32, names: &[&str]| json!({ "field-id": id, "names": names });
    let place = |fields: &[Value]| json!({ "field-id": 1, "names": ["place"], "fields": fields });
    let mapping = json!([place(&[entry(3, &["y"])]), entry(2, &["n", "alias"])]);
    lake.set_property(NAME_MAPPING, &mapping.to_string()).await;
    lake.declaring(schema("place ROW, n BIGINT")).job("second").sink.check_target().await.unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(&lake.load().await.metadata.properties[NAME_MAPPING])
            .unwrap(),
        json!([
            place(&[entry(3, &["y"]), entry(4, &["x"])]),
            entry(2, &["alias"]),
            entry(5, &["n"])
        ])
    );
}

#[tokio::test]
async fn a_file_that_was_deleted_while_it_waited_is_not_committed() {
    let lake = Lake::new();
    let mut job = lake.job("job");
    job.commit(&[(1, Some(1))]).await.unwrap();
    let before = lake.files().await;
    let waiting = TableCommit { is_due: false, ..job.stage(&[(2, Some(2))]).await };
    assert!(!job.publish(&waiting).await.unwrap());
    let orphan = lake.files().await.into_keys().find(|url| !before.contains_key(url)).unwrap();
    let files = lake.load().await.files;
    let content = files.read(&orphan).await.unwrap();
    files.delete(vec![orphan.clone()]).await.unwrap();
    assert_fails(job.commit(&[]).await, "was deleted while it waited");
    assert_eq!(lake.rows().await.unwrap(), ["1|1"]);
    files.write(&orphan, content.to_vec()).await.unwrap();
    job.commit(&[]).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1|1", "2|2"]);
}

#[tokio::test]
async fn a_sink_stops_until_its_progress_is_back() {
    let lake = Lake::new().keeping("1").with("sink.replace-rows", "true");
    let mut job = lake.job("job");
    job.commit(&[(1, Some(1))]).await.unwrap();
    let mut other = lake.with("sink.replace-rows", "false").job("other");
    other.commit(&[(2, Some(2))]).await.unwrap();
    other.maintain().await;
    let properties = lake.load().await.metadata.properties.clone();
    lake.update(vec![Update::RemoveProperties { removals: properties.keys().cloned().collect() }])
        .await;
    job.restart();
    let commit = job.stage(&[(3, Some(3))]).await;
    assert_fails(job.publish(&commit).await, "'rainstorm.progress.");
    // The snapshot of this job is evidence enough, without its checkpoint store.
    let mut forgetful = Job { run: other.run, ..lake.job("elsewhere") };
    assert_fails(forgetful.commit(&[(4, Some(4))]).await, "'rainstorm.progress.");
    lake.update(vec![Update::SetProperties { updates: properties }]).await;
    job.publish(&commit).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1|1", "2|2", "3|3"]);
}

#[tokio::test]
async fn a_null_key_has_one_row() {
    let lake = Lake::keyed();
    let mut job = lake.job("job");
    for (n, weight, expected) in
        [(1, 1, &["0|0", "|1"][..]), (2, 1, &["0|0", "|2"]), (2, -1, &["0|0"])]
    {
        let ids = Arc::new(Int64Array::from(vec![Some(0), None]));
        let rows = RecordBatch::try_new(
            schema("id BIGINT, n BIGINT"),
            vec![ids, Arc::new(Int64Array::from(vec![0, n]))],
        );
        let batch = Batch::changes(rows.unwrap(), Int8Array::from(vec![1, weight])).unwrap();
        let commit = job.stage_batches(vec![batch]).await.unwrap();
        job.publish(&commit).await.unwrap();
        assert_eq!(lake.rows().await.unwrap(), expected);
        job.restart();
    }
}

#[tokio::test]
async fn files_have_the_compression_of_the_table_or_a_warning() {
    let lake = Lake::keyed()
        .with("write.parquet.compression-codec", "snappy")
        .with("write.delete.parquet.compression-codec", "uncompressed");
    let mut job = lake.job("job");
    job.commit(&[(1, Some(1)), (2, Some(2))]).await.unwrap();
    job.commit(&[(1, None)]).await.unwrap();
    let mut codecs = Vec::new();
    for file in lake.live_files().await {
        let content = lake.load().await.files.read(&file.path).await.unwrap();
        let footer = ParquetMetaDataReader::new().parse_and_finish(&content).unwrap();
        codecs.push(footer.row_group(0).column(0).compression());
    }
    assert_eq!(codecs, [Compression::SNAPPY, Compression::UNCOMPRESSED]);
    assert_eq!(job.sink.take_warnings().await, [""; 0]);
    for (key, value) in
        [("write.parquet.compression-codec", "lzo"), ("write.metadata.metrics.default", "some")]
    {
        lake.set_property(key, value).await;
        job.commit(&[(3, Some(3))]).await.unwrap();
        assert_warns(&job, &format!("'{key}' = '{value}' is not supported")).await;
    }
}

#[tokio::test]
async fn manifests_have_the_metrics_that_the_table_asks_for() {
    let lake = Lake::new()
        .declaring(schema("a STRING, b STRING, c STRING, d STRING"))
        .with("write.metadata.metrics.default", "none")
        .with("write.metadata.metrics.column.b", "counts")
        .with("write.metadata.metrics.column.c", "truncate(2)")
        .with("write.metadata.metrics.column.d", "Full");
    let text = "x".repeat(100);
    let column: ArrayRef = Arc::new(StringViewArray::from(vec![text.as_str()]));
    insert(&mut lake.job("job"), vec![column; 4]).await;
    let statistics = &lake.live_files().await[0].statistics;
    for counts in [&statistics.sizes, &statistics.values, &statistics.nulls] {
        assert_eq!(counts.keys().copied().collect::<Vec<_>>(), [2, 3, 4]);
    }
    assert_eq!(statistics.lower, [(3, "xx".into()), (4, text.clone().into())].into());
    assert_eq!(statistics.upper, [(3, "xy".into()), (4, text.into())].into());
}

#[tokio::test]
async fn the_manifests_of_any_table_are_merged_as_its_properties_say() {
    for (key, value, expected) in [
        ("comment", "none", 2),
        ("commit.manifest.min-count-to-merge", "6", 4),
        ("commit.manifest-merge.enabled", "false", 10),
    ] {
        let lake = Lake::new();
        let mut job = lake.job("job");
        job.sink.check_target().await.unwrap();
        lake.update(vec![Update::RemoveProperties {
            removals: vec!["rainstorm.maintenance".to_owned()],
        }])
        .await;
        lake.set_property(key, value).await;
        for id in 0..10 {
            job.commit(&[(id, Some(id))]).await.unwrap();
        }
        let table = lake.load().await;
        let count = manifests(&table, table.metadata.head(MAIN).unwrap()).await.unwrap().len();
        assert_eq!(count, expected, "{key}");
        assert_eq!(lake.rows().await.unwrap().len(), 10);
    }
}
