//! Tests of predicate pushdown into Parquet files.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray, Int64Array, RecordBatch, StringArray, TimestampMicrosecondArray,
};
use arrow::compute::filter_record_batch;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::execution::context::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{Expr, lit};
use datafusion::physical_expr::create_physical_expr;
use datafusion::prelude::col;
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use proptest::prelude::*;
use rainstorm_core::connector::{ConnectorContext, Read, Source, Split, TableOptions};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::SimulatedClock;

use super::parquet_times::long_times;
use crate::FilesystemSource;
use crate::source::testing::{CSV, Files, PARQUET, read, spec};
use rainstorm_core::testing::{rows_as_text, schema};

const COLUMNS: &str = "n INT, s STRING, t TIMESTAMP";

/// Creates a source for some columns, with a pushed-down predicate.
fn source(files: &Files, columns: &str, wanted: &str, filter: &Expr) -> FilesystemSource {
    let table = schema(columns);
    let declared = DFSchema::try_from(Arc::clone(&table)).unwrap();
    let (properties, planning) = (ExecutionProps::new(), PhysicalPlanningContext::default());
    let filter = create_physical_expr(filter, &declared, &properties, &planning).unwrap();
    let spec = SourceSpec { filters: vec![filter], ..spec(PARQUET, table, schema(wanted)) };
    let storage = Storage::local(files.directory.path()).unwrap();
    let context = ConnectorContext { storage, clock: Arc::new(SimulatedClock::new(0)) };
    FilesystemSource::new(&spec, &context).unwrap()
}

/// A row of a file: an integer, a string, and a timestamp in microseconds.
type Row = (Option<i64>, Option<String>, Option<i64>);

fn batch(rows: &[Row]) -> RecordBatch {
    let columns: [(&str, ArrayRef); 3] = [
        ("n", Arc::new(rows.iter().map(|row| row.0).collect::<Int64Array>())),
        ("s", Arc::new(rows.iter().map(|row| row.1.as_deref()).collect::<StringArray>())),
        ("t", Arc::new(rows.iter().map(|row| row.2).collect::<TimestampMicrosecondArray>())),
    ];
    RecordBatch::try_from_iter_with_nullable(columns.map(|(name, it)| (name, it, true))).unwrap()
}

/// Writes a file with the given numbers of rows per row group and per page.
fn file(rows: &RecordBatch, group: usize, page: usize) -> Vec<u8> {
    let properties = WriterProperties::builder()
        .set_max_row_group_row_count(Some(group))
        .set_data_page_row_count_limit(page)
        .set_write_batch_size(page)
        .set_bloom_filter_enabled(true);
    let mut writer =
        ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties.build())).unwrap();
    writer.write(rows).unwrap();
    writer.into_inner().unwrap()
}

/// Reads a table, reopening it at its position after each batch.
async fn read_with_restores(source: &FilesystemSource) -> Vec<String> {
    let mut rows = Vec::new();
    for split in source.splits(1).await.unwrap() {
        let mut position = split.position;
        loop {
            let split = Split { id: split.id.clone(), position };
            let mut reader = source.open(&split).await.unwrap();
            let Read::Rows(batch) = reader.read().await.unwrap() else { break };
            rows.extend(rows_as_text(&batch));
            position = reader.position();
        }
    }
    rows
}

fn predicate() -> impl Strategy<Value = Expr> {
    let time = |ms| lit(ScalarValue::TimestampMillisecond(Some(ms), None));
    let number = (0..3_usize, -5..25_i32).prop_map(|(op, n)| match op {
        0 => col("n").eq(lit(n)),
        1 => col("n").gt(lit(n)),
        _ => col("n").not_eq(lit(n)),
    });
    let text = ("[ab]{0,2}", any::<bool>()).prop_map(|(one, negated)| {
        let text = |text: &str| lit(ScalarValue::Utf8View(Some(text.to_owned())));
        col("s").in_list(vec![text(&one), text("b")], negated)
    });
    let time = (-2..12_i64).prop_map(move |ms| col("t").lt_eq(time(ms)));
    let null = prop::sample::select(vec![col("n").is_null(), col("s").is_not_null()]);
    let one = prop_oneof![number, text, time, null];
    (one.clone(), one, 0..3_usize).prop_map(|(one, other, op)| match op {
        0 => one.and(other),
        1 => one.or(other),
        _ => one,
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn the_rows_are_those_that_meet_the_condition(
        rows in prop::collection::vec(
            (prop::option::of(-5..25_i64), prop::option::of("[ab]{0,2}"), prop::option::of(-2000..12_000_i64)),
            0..200,
        ),
        sorted in any::<bool>(),
        group in 1..80_usize,
        page in 1..20_usize,
        predicate in predicate(),
    ) {
        let mut rows = rows;
        if sorted {
            rows.sort();
        }
        let rows = batch(&rows);
        let files = Files::new(&[("t/x.parquet", &file(&rows, group, page))]);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let all = source(&files, COLUMNS, COLUMNS, &lit(true));
            let mut expected = Vec::new();
            for split in all.splits(1).await.unwrap() {
                let mut reader = all.open(&split).await.unwrap();
                while let Read::Rows(batch) = reader.read().await.unwrap() {
                    let declared = DFSchema::try_from(batch.schema()).unwrap();
                    let (properties, planning) =
                        (ExecutionProps::new(), PhysicalPlanningContext::default());
                    let predicate =
                        create_physical_expr(&predicate, &declared, &properties, &planning);
                    let met = predicate.unwrap().evaluate(&batch).unwrap();
                    let met = met.into_array(batch.num_rows()).unwrap();
                    let batch = filter_record_batch(&batch, met.as_boolean()).unwrap();
                    expected.extend(rows_as_text(&batch));
                }
            }
            let chosen = source(&files, COLUMNS, COLUMNS, &predicate);
            prop_assert_eq!(&read(&chosen).await.unwrap(), &expected);
            prop_assert_eq!(&read_with_restores(&chosen).await, &expected);
            let texts = source(&files, COLUMNS, "s STRING", &predicate);
            let expected = expected.iter().map(|row| row.split('|').nth(1).unwrap().to_owned());
            prop_assert_eq!(read(&texts).await.unwrap(), expected.collect::<Vec<_>>());
            Ok(())
        })?;
    }
}

#[tokio::test]
async fn large_files_resume_where_they_were() {
    let rows: Vec<Row> = (0..100_000).map(|n| (Some(n), None, Some(n))).collect();
    let files = Files::new(&[("t/x.parquet", &file(&batch(&rows), 40_000, 1000))]);
    let predicate = col("n").gt(lit(12_345)).and(col("n").not_eq(lit(60_000)));
    let chosen = source(&files, COLUMNS, "n INT", &predicate);
    let expected: Vec<_> = (12_346..100_000).filter(|n| *n != 60_000).collect();
    let expected: Vec<_> = expected.iter().map(i32::to_string).collect();
    assert_eq!(read(&chosen).await.unwrap(), expected);
    assert_eq!(read_with_restores(&chosen).await, expected);
}

#[tokio::test]
async fn folders_tell_which_files_have_no_such_rows() {
    let one = file(&batch(&[(Some(1), None, None), (Some(2), None, None)]), 10, 10);
    let files = Files::new(&[
        ("t/day=1/x.parquet", &one),
        ("t/day=2/x.parquet", &one),
        ("t/day=3/x.parquet", b"not looked into"),
    ]);
    let columns = "n INT, day INT";
    let predicate = col("day").lt(lit(3)).and(col("day").eq(lit(1)).or(col("n").eq(lit(2))));
    let predicates = source(&files, columns, columns, &predicate);
    assert_eq!(read(&predicates).await.unwrap(), ["1|1", "2|1", "2|2"]);
}

#[tokio::test]
async fn times_of_twelve_bytes_are_compared_in_full() {
    let files = Files::new(&[("t/x.parquet", &long_times(&[(0, 1), (0, 2), (1, 0)]))]);
    let time = |nanos| lit(ScalarValue::TimestampNanosecond(Some(nanos), None));
    let predicate = col("t").gt(time(1));
    let later = source(&files, "t TIMESTAMP9", "t TIMESTAMP9", &predicate);
    let expected = ["1970-01-01T00:00:00.000000002", "1970-01-02T00:00:00"];
    assert_eq!(read(&later).await.unwrap(), expected);
    assert_eq!(read_with_restores(&later).await, expected);
}

#[test]
fn what_compares_columns_of_parquet_files_with_constants_is_enforced() {
    let table = |options: &[(&str, &str)]| TableOptions {
        table: "t".to_owned(),
        options: options.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        table_schema: schema(COLUMNS),
        partition_by: Vec::new(),
        primary_key: Vec::new(),
    };
    let predicate = col("n").eq(lit(1)).or(col("s").is_null());
    let enforces =
        |options: &[(&str, &str)], predicate: &Expr| crate::enforces(&table(options), predicate);
    assert!(enforces(PARQUET, &predicate));
    assert!(!enforces(PARQUET, &(col("n") + lit(1)).eq(lit(1))), "a sum may fail");
    assert!(!enforces(PARQUET, &lit(true)));
    assert!(!enforces(CSV, &predicate));
    let unbounded = [PARQUET, &[("source.monitor-interval", "1 s")]].concat();
    assert!(!enforces(&unbounded, &predicate), "what is left out shows how far time is");
}
