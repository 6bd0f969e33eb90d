//! The messages about the first and the last rows of CSV files.

use std::fs;

use crate::inference::sql;

#[tokio::test]
async fn separator_rows_are_counted_for_each_file_and_are_not_malformed() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    for n in 0..30 {
        fs::write(here.join(format!("{n}.csv")), "a,b\n1,x\n,\n,\n").unwrap();
    }
    for mode in ["batch", "streaming"] {
        let query = format!("SET 'execution.runtime-mode' = '{mode}'; SELECT a FROM '*.csv'");
        let ran = sql(here, &query).await;
        assert_eq!(ran.stdout, format!("a\n{}", "1\n".repeat(30)));
        let count = |text: &str| ran.stderr.matches(text).count();
        let counts = [".csv: dropped 2 rows of only delimiters", "in more files", "malformed"];
        assert_eq!(counts.map(count), [20, 1, 0], "{}", ran.stderr);
    }
}

#[tokio::test]
async fn the_last_row_of_a_copy_is_not_lost_silently() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let copy = "COPY (SELECT * FROM (VALUES (1, 'x'), (NULL, NULL)) AS v(a, b)) TO 'x.csv'";
    let all = "a,b\n1,x\n,\n";
    assert_eq!(sql(here, &format!("{copy}; SELECT * FROM 'x.csv'")).await.stdout, all);
    let option = "'csv.keep-separator-rows' = 'true'";
    let stderr = sql(here, "SELECT * FROM 'x.csv'").await.stderr;
    assert!(stderr.contains("dropped 1 row") && stderr.contains(option), "{stderr}");
    let ran = sql(here, &format!("SELECT * FROM 'x.csv' /*+ OPTIONS({option}) */")).await;
    assert_eq!((&*ran.stdout, &*ran.stderr), (all, ""));
}

#[tokio::test]
async fn a_title_is_not_silently_read_as_data() {
    let directory = tempfile::tempdir().unwrap();
    let read = async |title: &str, b: &str, options: &str| {
        fs::write(directory.path().join("t.csv"), format!("{title}\na,b\nx,1\n")).unwrap();
        let text = format!(
            "CREATE TEMPORARY TABLE t (a STRING, b {b}) WITH ('connector' = 'filesystem',
                'path' = 't.csv', 'format' = 'csv', 'on-error' = 'skip' {options});
            SELECT * FROM t"
        );
        sql(directory.path(), &text).await
    };
    let option = "'csv.skip-rows' = '1'";
    for (title, b, code) in [
        ("Report", "STRING", 1),
        ("Report,", "STRING", 1),
        ("Report,", "INT", 1),
        // This may be a row of a file without a header.
        ("Report,May", "STRING", 0),
    ] {
        let ran = read(title, b, "").await;
        assert!(ran.code == Some(code) && ran.stderr.contains(option), "{title}: {}", ran.stderr);
        assert_eq!(read(title, b, &format!(", {option}")).await.stdout, "a,b\nx,1\n");
    }
    let ran = read("Report", "INT", "").await;
    assert_eq!(ran.stdout, "a,b\nx,1\n");
    assert!(ran.stderr.contains("2 malformed rows were skipped"), "{}", ran.stderr);
}
