use std::sync::Arc;

use object_store::memory::InMemory;
use object_store::{ObjectStore, ObjectStoreExt};

use super::*;

async fn inferred(files: &[(&str, &[u8])]) -> Result<InferredTable> {
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    for (name, content) in files {
        store.put(&format!("t/{name}").into(), content.to_vec().into()).await.unwrap();
    }
    let options = Values::from([("path".to_owned(), "sdfs:///t".to_owned())]);
    infer(&Storage::new([("sdfs".to_owned(), store)]), &options).await
}

/// Returns the columns and then the options other than those of every table, or the error.
async fn described(files: &[(&str, &[u8])]) -> String {
    let table = match inferred(files).await {
        Ok(table) => table,
        Err(error) => return error.to_string(),
    };
    let columns = table.columns.iter().map(|(name, sql)| format!("{name} {sql}"));
    let options =
        table.options.iter().filter(|(key, _)| !["format", STRICT.key].contains(&key.as_str()));
    let options = options.map(|(key, value)| format!("{}={value}", key.replace("csv.", "")));
    columns.chain(options).collect::<Vec<_>>().join(", ")
}

#[tokio::test]
async fn the_layout_of_csv_is_detected() {
    let cases: &[(&[u8], &str)] = &[
        (b"a,b\n1,x\n", "a BIGINT, b STRING, header=true"),
        (b"1,x\n2,y", "column0 BIGINT, column1 STRING, header=false"),
        (b"007,x\n2,y", "column0 STRING, column1 STRING, header=false"),
        (b",a,a\n0,x,y\n", "column0 BIGINT, a STRING, a_1 STRING, header=true"),
        (b"a\tb\r1\t1,234\r", "a BIGINT, b STRING, field-delimiter=\\t, header=true"),
        (
            b"a;b\n1,5;1.234\n",
            "a DOUBLE, b STRING, decimal-separator=,, field-delimiter=;, header=true",
        ),
        (
            b"A;1,5\nB;2,5\n",
            "column0 STRING, column1 DOUBLE, decimal-separator=,, field-delimiter=;, header=false",
        ),
        (b"Sales\nof May\n\na,b\n1,2\n", "a BIGINT, b BIGINT, header=true, skip-rows=3"),
        (b"Sales,\n,\na,b\nx,y\n", "a STRING, b STRING, header=true, skip-rows=2"),
        (b"caf\xe9\n1\n", "café BIGINT, header=true, encoding=windows-1252"),
    ];
    for (content, expected) in cases {
        assert_eq!(described(&[("a.csv", content)]).await, *expected);
    }
}

#[tokio::test]
async fn ambiguous_files_are_refused_with_the_option_that_decides() {
    let message = described(&[("a.csv", b"name\nDoe, Jane\nRoe, John\n")]).await;
    assert!(message.contains("'csv.skip-rows' = '1'"), "{message}");
    let message = described(&[("a.csv", b"a,b\n1,2\n"), ("b.csv", b"3,4\n")]).await;
    assert!(message.contains("set 'csv.header'"), "{message}");
    for content in ["Sales,,\ncity,name,zone\nOslo,a,b\n", "ann,,,\nbob,NA,NA,NA\ncy,1,2,3\n"] {
        let message = described(&[("a.csv", content.as_bytes())]).await;
        assert!(message.contains("'csv.skip-rows' = '1', and otherwise '0'"), "{message}");
    }
    let message = described(&[("a.csv", b"a;b,c\nd;e,f\n")]).await;
    assert!(message.contains("set 'csv.field-delimiter'"), "{message}");
}

#[tokio::test]
async fn json_is_merged_over_records_and_files() {
    let lines = br#"{"z":1,"r":{"a":[]},"m":1}
{"broken
{"z":2.5,"r":{"a":[true],"d":"2024-01-01"},"m":{}}"#;
    let array = b"[\n  {\"big\": 18446744073709551616},\n  {\"cut\": 1";
    assert_eq!(
        described(&[("k=1/a", lines), ("k=2/b", array)]).await,
        "z DOUBLE, r ROW<`a` ARRAY<BOOLEAN>, `d` DATE>, m STRING, big STRING, k BIGINT"
    );
}

#[tokio::test]
async fn recorded_tables_are_versioned() {
    let table = inferred(&[("a.json", b"{\"a\":1}")]).await.unwrap();
    let mut tables = InferredTables::default();
    tables.insert(&Values::from([("path".to_owned(), "sdfs:///t".to_owned())]), &table);
    let stored = r#"{"format":1,"tables":[{"request":{"path":"sdfs:///t"},"table":
        {"columns":[["a","BIGINT"]],"partitioned_by":[],"options":{"format":"json","inference.strict":"true"}}}]}"#;
    assert_eq!(InferredTables::from_json(stored).unwrap(), tables);
    assert_eq!(InferredTables::from_json(&tables.to_json()).unwrap(), tables);
    let newer = InferredTables::from_json(r#"{"format":2}"#).unwrap_err().to_string();
    assert!(newer.contains("inferred tables"), "{newer}");
}

#[tokio::test]
async fn other_spellings_of_a_name_are_one_column() {
    let json = b"{\"id\":1,\"a\":1,\"A\":2}\n{\"ID\":2.5}\n";
    assert_eq!(described(&[("a.json", json)]).await, "id DOUBLE, a BIGINT, A BIGINT");
    let (one, other) = (b"order_id,v\n1,x\n", b"Order ID,V\n2,y\n");
    let columns = described(&[("a.csv", one), ("b.csv", other)]).await;
    assert_eq!(columns, "order_id BIGINT, v STRING, header=true");
}

#[tokio::test]
async fn text_that_is_no_table_is_read_as_lines() {
    let logs: [(&str, &[u8]); 7] = [
        (
            "door.log",
            b"Mar  2 09:00:01 gate door[7]: opened\nMar  2 09:00:05 gate door[7]: closed\n",
        ),
        ("messages", b"Mar  2 09:00:01 gate: opened, twice\nMar  2 09:00:05 gate: closed, once\n"),
        ("app.txt", b"2015-10-18 18:01:47,978 INFO up\n2015-10-18 18:01:48,963 WARN down\n"),
        (
            "app.log.1",
            b"2016-09-28 04:30:30, Info CBS Loaded\n2016-09-28 04:30:31, Info CSI Done\n",
        ),
        (
            "health.log",
            b"20171223-22:15:29:606|Step|3|on step 1\n20171223-22:15:29:615|Step|3|on x\n",
        ),
        ("notes.txt", b"first line\nsecond, and more\nthird; then, another\n"),
        ("words", b"tea\ncups\n"),
    ];
    for log in logs {
        assert_eq!(described(&[log]).await, "line STRING", "{}", log.0);
    }
}

#[tokio::test]
async fn a_table_stays_one_whatever_its_name() {
    let tables: [(&str, &[u8], &str); 5] = [
        ("a.txt", b"first name,n\nann,1\nbob\n", "first name STRING, n BIGINT, header=true"),
        (
            "a.log",
            b"level,message\nINFO,all is well\n",
            "level STRING, message STRING, header=true",
        ),
        (
            "a.log",
            b"2024-01-01 10:00:00,250\n",
            "column0 TIMESTAMP(6), column1 BIGINT, header=false",
        ),
        ("a", b"n\n1\n", "n BIGINT, header=true"),
        ("a.csv", b"tea\ncups\n", "tea STRING, header=true"),
    ];
    for (name, content, expected) in tables {
        assert_eq!(described(&[(name, content)]).await, expected);
    }
}
