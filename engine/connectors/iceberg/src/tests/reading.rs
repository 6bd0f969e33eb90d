use arrow::array::{AsArray, TimestampMicrosecondArray};
use arrow::compute::filter_record_batch;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{binary, col, lit};
use rainstorm_formats::adapt;

use super::*;

fn filtered(lake: &Lake, column: &str, op: Operator, value: ScalarValue) -> SourceSpec {
    let spec = lake.table.source_spec(NAME);
    let filter = binary(col(column, &spec.schema).unwrap(), op, lit(value), &spec.schema).unwrap();
    SourceSpec { filters: vec![filter], ..spec }
}

#[tokio::test]
async fn pruning_loses_no_row_with_any_transform_or_a_coarser_timestamp() {
    let times = [-86_400_000_001, -1, 0, 999, 1000, 3_599_999_999, 86_400_000_500].map(Some);
    let ids = [i64::MIN, -11, -10, 0, 9, 10, i64::MAX].map(Some);
    let ids: ArrayRef = Arc::new(Int64Array::from([&ids[..], &[None]].concat()));
    let times: ArrayRef = Arc::new(TimestampMicrosecondArray::from([&times[..], &[None]].concat()));
    let declared = schema("id BIGINT, at TIMESTAMP");
    let coarse = adapt(&times, declared.field(1).data_type()).unwrap();
    let seen = RecordBatch::try_new(declared, vec![Arc::clone(&ids), coarse]).unwrap();
    let written =
        RecordBatch::try_new(schema("id BIGINT, at TIMESTAMP6"), vec![ids, times]).unwrap();
    for partitioning in
        ["id, at", "truncate(10, id), hour(at)", "bucket(4, id), bucket(4, at)", "months(at)"]
    {
        let lake = Lake::new().with("partitioning", partitioning);
        let mut job = lake.declaring(written.schema()).job("job");
        let commit = job.stage_batches(vec![Batch::insert(written.clone())]).await.unwrap();
        job.publish(&commit).await.unwrap();
        let lake = lake.declaring(seen.schema());
        for (name, row) in
            ["id", "at"].into_iter().flat_map(|name| [0, 2, 3, 6].map(|row| (name, row)))
        {
            for op in [Operator::Eq, Operator::Lt, Operator::LtEq, Operator::Gt, Operator::GtEq] {
                let spec = filtered(
                    &lake,
                    name,
                    op,
                    ScalarValue::try_from_array(&seen[name], row).unwrap(),
                );
                let matches = spec.filters[0].evaluate(&seen).unwrap().into_array(8).unwrap();
                let mut expected =
                    texts(&filter_record_batch(&seen, matches.as_boolean()).unwrap());
                expected.sort();
                assert_eq!(
                    lake.scan(&spec).await.unwrap(),
                    expected,
                    "{partitioning}: {}",
                    spec.filters[0]
                );
            }
        }
    }
}

#[tokio::test]
async fn manifests_and_files_that_cannot_match_are_not_read() {
    for (column, skipped) in [("n", "parquet"), ("id", "avro")] {
        let lake = Lake::new().with("partitioning", "bucket(100, id)");
        let mut job = lake.job("job");
        job.commit(&[(1, Some(1))]).await.unwrap();
        let first = lake.files().await.into_keys().filter(|url| url.ends_with(skipped)).collect();
        job.commit(&[(2, Some(2))]).await.unwrap();
        lake.load().await.files.delete(first).await.unwrap();
        assert_eq!(
            lake.scan(&filtered(&lake, column, Operator::Eq, 2_i64.into())).await.unwrap(),
            ["2|2"]
        );
        assert_fails(lake.rows().await, skipped);
    }
}

#[tokio::test]
async fn deletes_and_a_filter_apply_together_across_row_groups() {
    let lake = Lake::new();
    let rows: Vec<_> = (0..110_000).map(|id| (id, Some(id * 2_654_435_761 % 1_000_003))).collect();
    lake.job("load").commit(&rows).await.unwrap();
    let is_deleted = |id: i64| id % 97 == 0 || (16_000..26_000).contains(&id);
    let deletes: Vec<_> =
        rows.iter().filter(|row| is_deleted(row.0)).map(|row| (row.0, None)).collect();
    Lake { table: Lake::keyed().table, ..lake.clone() }
        .job("delete")
        .commit(&deletes)
        .await
        .unwrap();
    let left = rows.iter().filter(|(id, n)| !is_deleted(*id) && *n < Some(200_000));
    let mut expected: Vec<_> = left.map(|(id, n)| format!("{id}|{}", n.unwrap())).collect();
    expected.sort();
    assert_eq!(
        lake.scan(&filtered(&lake, "n", Operator::Lt, 200_000_i64.into())).await.unwrap(),
        expected
    );
    let count = SourceSpec { schema: schema(""), ..lake.table.source_spec(NAME) };
    assert_eq!(lake.scan(&count).await.unwrap().len(), rows.len() - deletes.len());
}

#[tokio::test]
async fn a_truncated_file_of_any_kind_is_named() {
    for version in ["2", "3"] {
        let lake = Lake::keyed().keeping("1").with("format-version", version);
        let mut job = lake.job("job");
        job.commit(&[(1, Some(1)), (2, Some(2))]).await.unwrap();
        job.commit(&[(1, None)]).await.unwrap();
        let table = lake.load().await;
        let needed =
            crate::maintenance::cleanup::reachable(&table, vec![&table.metadata.snapshots[1]]);
        for url in needed.await.unwrap().iter().chain([&table.url]) {
            let content = table.files.read(url).await.unwrap();
            // An Avro file is well-formed if it ends at an earlier copy of its last 16 bytes.
            let marker =
                content.windows(16).position(|bytes| content.ends_with(bytes)).unwrap() + 16;
            for length in [0, 20, marker].into_iter().filter(|length| *length < content.len()) {
                table.files.write(url, content[..length].to_vec()).await.unwrap();
                assert_fails(lake.rows().await, url);
            }
            table.files.write(url, content.to_vec()).await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_stream_gets_only_the_rows_that_differ_and_may_refuse_retractions() {
    let lake = Lake::new();
    lake.job("first").commit(&[(1, Some(1)), (1, Some(1)), (2, Some(2))]).await.unwrap();
    let append_only = lake.with("streaming.append-only", "true");
    let (mut changes, mut insertions) = (Replica::default(), Replica::default());
    assert_eq!(changes.catch_up(&lake).await.unwrap(), 3);
    assert_eq!(insertions.catch_up(&append_only).await.unwrap(), 3);
    let rewritten = [(1, Some(1)), (2, Some(2)), (3, Some(3))];
    lake.with("sink.replace-rows", "true").job("second").commit(&rewritten).await.unwrap();
    assert_eq!(changes.catch_up(&lake).await.unwrap(), 2);
    assert_eq!(changes.rows, ["1|1", "2|2", "3|3"]);
    assert_fails(insertions.catch_up(&append_only).await, "were removed");
}

#[tokio::test]
async fn a_stream_can_start_after_a_snapshot() {
    let lake = Lake::new();
    let mut job = lake.job("job");
    job.commit(&[(1, Some(1))]).await.unwrap();
    let start = lake.load().await.metadata.snapshots[0].id.to_string();
    job.commit(&[(2, Some(2))]).await.unwrap();
    let mut replica = Replica::default();
    replica.catch_up(&lake.with("start-snapshot-id", &start)).await.unwrap();
    assert_eq!(replica.rows, ["2|2"]);
}
