//! Input that the sample of inference did not foresee.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, Time64MicrosecondArray};
use parquet::arrow::ArrowWriter;

use crate::{Ran, run};

/// Makes the sample end before the last line of a [`long`] file.
const SMALL: &str = "/*+ OPTIONS('inference.sample-size' = '1 kb') */";
const HINT: &str = "a larger 'inference.sample-size'";

pub(crate) async fn sql(directory: &Path, text: &str) -> Ran {
    run(directory, &["sql", "--format", "csv", "-c", text]).await
}

/// Returns a file with the columns `n` and `v`. `n` is 1 only in the last row.
fn long(format: &str, usual: &str, last: &str) -> String {
    let row = |n, value| match format {
        "csv" => format!("{n},{value}\n"),
        _ => format!("{{\"n\":{n},\"v\":{value}}}\n"),
    };
    let header = if format == "csv" { "n,v\n" } else { "" };
    format!("{header}{}{}", row(0, usual).repeat(400), row(1, last))
}

#[tokio::test]
async fn a_later_value_is_never_changed_to_fit_its_column() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let mut script = String::new();
    let cases = [
        ("csv", "1", "007", "007"),
        ("csv", "1", "+49", "+49"),
        ("csv", "1", "1.5", "1.5"),
        ("csv", "0.5", "9007199254740993", "9007199254740993"),
        ("csv", "2024-01-31", "2024-01-31 12:30:00", "2024-01-31 12:30:00"),
        ("csv", "12:30:00", "12:30:00.123456", "12:30:00.123456"),
        ("csv", "2024-01-31 12:30:00", "2024-01-31 12:30:00+02:00", "12:30:00+02:00"),
        ("csv", "2024-01-31 12:30:00", "2024-01-31 12:30:00.123456789", ".123456789"),
        ("json", "1", "007", "007"),
        ("json", "1", "\"007\"", "007"),
        ("json", "\"2024-01-31\"", "20240131", "20240131"),
        ("json", "{\"a\":[0.5]}", "{\"a\":[1, 1e999]}", "1e999"),
    ];
    for (index, (format, usual, last, _)) in cases.into_iter().enumerate() {
        let name = format!("{index}.{format}");
        fs::write(here.join(&name), long(format, usual, last)).unwrap();
        let stderr = sql(here, &format!("SELECT v FROM '{name}' {SMALL}")).await.stderr;
        let line = if format == "csv" { 402 } else { 401 };
        assert!(stderr.contains(&format!("{name}:{line}: ")) && stderr.contains(HINT), "{stderr}");
        script.extend(["SELECT v FROM '", &name, "' WHERE n = 1;"]);
    }
    let ran = sql(here, &script).await;
    let values: Vec<_> = ran.stdout.lines().filter(|line| *line != "v").collect();
    assert_eq!(values.len(), cases.len(), "{}", ran.stderr);
    for (value, (.., expected)) in values.into_iter().zip(cases) {
        assert!(value.contains(expected), "{value} is not {expected}");
    }
}

#[tokio::test]
async fn other_tables_and_policies_read_a_later_value_in_their_way() {
    let directory = tempfile::tempdir().unwrap();
    for format in ["csv", "json"] {
        fs::write(directory.path().join(format), long(format, "1", "007")).unwrap();
        let small = "'inference.sample-size' = '1 kb'";
        for (columns, options, expected) in [
            ("(n INT, v BIGINT)", "'connector' = 'filesystem'".to_owned(), "n,v\n1,7\n"),
            ("", format!("{small}, 'inference.strict' = 'false'"), "n,v\n1,7\n"),
            ("", format!("{small}, 'on-error' = 'null'"), "n,v\n1,\n"),
            ("", format!("{small}, 'on-error' = 'skip'"), "n,v\n"),
        ] {
            let text = format!(
                "CREATE TEMPORARY TABLE t {columns}
                WITH ('path' = '{format}', 'format' = '{format}', {options});
                SELECT * FROM t WHERE n = 1"
            );
            let ran = sql(directory.path(), &text).await;
            assert_eq!(ran.stdout, expected, "{text}: {}", ran.stderr);
        }
    }
}

#[tokio::test]
async fn a_later_key_gets_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    for last in [r#"{"a":2},"late":3"#, r#"{"a":2,"late":3}"#] {
        fs::write(here.join("t.json"), long("json", r#"{"a":1}"#, last)).unwrap();
        let ran = sql(here, &format!("SELECT t.v.a FROM 't.json' {SMALL} WHERE n = 1")).await;
        assert!(ran.stdout.ends_with("\n2\n"), "{}", ran.stderr);
        let warning = "t.json:401: 'late' is not in the table and is ignored";
        assert!(ran.stderr.contains(warning) && ran.stderr.contains(HINT), "{}", ran.stderr);
        assert_eq!(sql(here, "SELECT t.v.a FROM 't.json'").await.stderr, "");
    }
}

#[tokio::test]
async fn a_larger_sample_has_more_files() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    for n in 10..50 {
        let content = if n == 11 { "n,late\n11,x\n".to_owned() } else { format!("n\n{n}\n") };
        fs::write(here.join(format!("{n}.csv")), content).unwrap();
    }
    let ran = sql(here, "SELECT * FROM '*.csv' WHERE n = 11").await;
    assert!(ran.stderr.contains("11.csv: 'late' is not in the table"), "{}", ran.stderr);
    let query = "SELECT * FROM '*.csv' /*+ OPTIONS('inference.sample-size' = '16 mb') */";
    let ran = sql(here, &format!("{query} WHERE n = 11")).await;
    assert_eq!((&*ran.stdout, &*ran.stderr), ("n,late\n11,x\n", ""));
}

#[tokio::test]
async fn a_later_file_or_directory_is_not_cast_with_loss() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let copy = async |columns: &str, path: &str| {
        let ran = sql(here, &format!("COPY (SELECT {columns}) TO 't/{path}.parquet'")).await;
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    };
    copy("CAST(1 AS INT) AS v", "k=1/a").await;
    sql(here, "CREATE TABLE t WITH ('path' = 't')").await;
    copy("CAST(2 AS SMALLINT) AS v, 'x' AS late", "k=1/b").await;
    let ran = sql(here, "SELECT * FROM t ORDER BY v").await;
    assert_eq!(ran.stdout, "v,k\n1,1\n2,1\n");
    assert!(ran.stderr.contains("b.parquet: 'late' is not in the table"), "{}", ran.stderr);
    copy("CAST(2.5 AS DOUBLE) AS v", "k=1/c").await;
    let stderr = sql(here, "SELECT v FROM t").await.stderr;
    assert!(stderr.contains("column 'v' is DOUBLE, but the table has INT"), "{stderr}");
    copy("CAST(3 AS INT) AS v", "k=007/a").await;
    let stderr = sql(here, "SELECT k FROM t").await.stderr;
    assert!(stderr.contains("k=007 does not fit the inferred type BIGINT"), "{stderr}");
    let ran = sql(here, "SELECT * FROM './t' ORDER BY v").await;
    assert_eq!(ran.stdout, "v,late,k\n1.0,,1\n2.0,x,1\n2.5,,1\n3.0,,007\n", "{}", ran.stderr);
}

#[tokio::test]
async fn a_parquet_time_in_microseconds_is_a_time_unless_that_cuts_it_off() {
    let directory = tempfile::tempdir().unwrap();
    let read = async |micros: &[i64], query: &str| {
        let times: ArrayRef = Arc::new(Time64MicrosecondArray::from(micros.to_vec()));
        let rows = RecordBatch::try_from_iter([("v", times)]).unwrap();
        let file = fs::File::create(directory.path().join("t.parquet")).unwrap();
        let mut writer = ArrowWriter::try_new(file, rows.schema(), None).unwrap();
        writer.write(&rows).unwrap();
        writer.close().unwrap();
        sql(directory.path(), query).await
    };
    let query = "DESCRIBE 't.parquet'; SELECT v FROM 't.parquet' WHERE v > TIME '00:00:01'";
    let stdout = read(&[0, 1_500_000], query).await.stdout;
    assert!(stdout.contains("v,TIME,") && stdout.ends_with("v\n00:00:01.500\n"), "{stdout}");
    let query = "SELECT v FROM 't.parquet'";
    assert_eq!(read(&[1_500_001], query).await.stdout, "v\n00:00:01.500001\n");
    let stderr = read(&[0, 1_500_001, 2_000_000], query).await.stderr;
    assert!(stderr.contains("has fractions of a millisecond"), "{stderr}");
}

#[tokio::test]
async fn a_later_file_without_the_header_or_in_utf_8_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    fs::create_dir(here.join("t")).unwrap();
    fs::write(here.join("t/a.csv"), b"id,v\n1,\xe9\n").unwrap();
    assert_eq!(sql(here, "CREATE TABLE t WITH ('path' = 't')").await.code, Some(0));
    for (content, expected) in [("2,b\n3,c\n", "names none of"), ("id,v\n2,é\n", "is in UTF-8")] {
        fs::write(here.join("t/b.csv"), content).unwrap();
        let ran = sql(here, "SELECT COUNT(*) FROM t").await;
        assert!(ran.code == Some(1) && ran.stderr.contains(expected), "{}", ran.stderr);
    }
}

#[tokio::test]
async fn a_doubtful_first_line_gets_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    fs::write(here.join("title.csv"), "name,,\nbob,NA,x\ncy,1,y\n").unwrap();
    let ran = sql(here, "SELECT * FROM 'title.csv'").await;
    assert!(ran.stderr.contains("set 'csv.skip-rows' = '0'"), "{}", ran.stderr);
    fs::write(here.join("header.csv"), "name,zip\nAl,x1\n").unwrap();
    let script = "CREATE TABLE t (name STRING, zipcode STRING)
        WITH ('connector' = 'filesystem', 'path' = 'header.csv', 'format' = 'csv'); SELECT * FROM t";
    let ran = sql(here, script).await;
    assert!(ran.stderr.contains("line 1 was read as a row"), "{}", ran.stderr);
}

#[tokio::test]
async fn other_spellings_of_a_name_count_for_one_column() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    fs::write(here.join("k.json"), "{\"id\":1}\n{\"ID\":2}\n").unwrap();
    fs::write(here.join("a.csv"), "Order ID,v\n1,x\n").unwrap();
    fs::write(here.join("b.csv"), "order_id,V\n2,y\n").unwrap();
    let script = "SELECT SUM(id) AS s FROM 'k.json'; SELECT SUM(`Order ID`) AS s FROM '*.csv'";
    let ran = sql(here, script).await;
    assert_eq!(ran.stdout, "s\n3\ns\n3\n", "{}", ran.stderr);
}
