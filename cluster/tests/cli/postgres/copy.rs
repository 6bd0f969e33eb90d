//! COPY from and to the client.

use std::pin::pin;

use bytes::Bytes;
use futures::{SinkExt as _, TryStreamExt as _};
use rainstorm_testing::pause;
use tokio_postgres::binary_copy::{BinaryCopyInWriter, BinaryCopyOutStream};
use tokio_postgres::types::Type;

use super::raw::{Raw, message};
use super::server::{Server as _, start, start_postgres};
use super::stored;

/// Sends the data of a COPY in pieces that split its lines and characters.
pub(super) async fn copy_in(raw: &mut Raw, sql: &str, data: &[u8]) -> Vec<String> {
    let pieces = data.chunks(3 + data.len() / 100).flat_map(|piece| message(b'd', piece));
    raw.start(sql).await;
    raw.write(&pieces.chain(message(b'c', b"")).collect::<Vec<_>>()).await;
    raw.replies().await
}

async fn copy_out(raw: &mut Raw, sql: &str) -> String {
    raw.query(sql).await.iter().filter_map(|reply| reply.strip_prefix("data ")).collect()
}

#[tokio::test]
async fn each_format_reads_what_it_writes() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(&stored("t", "id INT, s STRING")).await;
    let rows = ["1|∅", "2|", "3|a,\"b\"\t\\\r\n'é${X}", "4|\\N"];
    for (options, data) in [
        ("", "1\t\\N\n2\t\n3\ta,\"b\"\\t\\\\\\r\\n'é${X}\n4\t\\\\N\n"),
        ("CSV HEADER", "id,s\n1,\n2,\"\"\n3,\"a,\"\"b\"\"\t\\\r\n'é${X}\"\n4,\\N\n"),
        (
            r"WITH (FORMAT csv, HEADER false, DELIMITER E'\t', NULL '\N', QUOTE '''', ESCAPE '\')",
            "1\t\\N\n2\t\n3\t'a,\"b\"\t\\\\\r\n\\'é${X}'\n4\t'\\\\N'\n",
        ),
    ] {
        let sql = format!("TRUNCATE t; COPY t FROM STDIN {options}; SELECT * FROM t ORDER BY id");
        let replies = copy_in(&mut raw, &sql, data.as_bytes()).await;
        assert_eq!(replies[1..3], ["G", "COPY 4"], "{options}: {:?}", raw.error);
        assert_eq!(replies[4..8], rows.map(|row| format!("row {row}")), "{options}");
        let sql = format!("COPY (SELECT * FROM t ORDER BY id) TO STDOUT {options}");
        assert_eq!(copy_out(&mut raw, &sql).await, data);
    }
    for (options, state) in [("BINARY HEADER", "22023"), ("QUOTE '|'", "22023"), ("NULL", "42601")]
    {
        assert_eq!(raw.state(&format!("COPY t FROM STDIN {options}")).await, state);
    }
}

#[tokio::test]
async fn copy_takes_the_text_of_every_type() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    let columns = "b BOOLEAN, i TINYINT, l BIGINT, next AS i + 1, f FLOAT, d DECIMAL(38, 2), \
        y BYTES, dt DATE, tm TIME, ts TIMESTAMP(6), z TIMESTAMP_LTZ(3), a ARRAY<STRING>, \
        r ROW<x DECIMAL(30, 1)>, m MAP<STRING, INT>";
    raw.rows(&format!("SET TIME ZONE 'Europe/Berlin'; {}", stored("t", columns))).await;
    let line = r#"t|-128|9007199254740993|-Infinity|123456789012345678901234567890123456.78|\\x00ff|2024-02-29|23:59:59.5|1969-12-31 23:59:59.999999|2024-07-01 12:00:00.5+02|{"a,b",NULL,"NULL"}|{"x":12345678901234567890.5}|{"k":1}"#;
    let sql = "COPY t FROM STDIN (DELIMITER '|')";
    let replies = copy_in(&mut raw, sql, format!("{line}\r\n\\.\r\n").as_bytes()).await;
    assert_eq!(replies, ["G", "COPY 1", "ready I"], "{:?}", raw.error);
    let sql = "COPY t (b, i, l, f, d, y, dt, tm, ts, z, a, r, m) TO STDOUT (DELIMITER '|')";
    assert_eq!(copy_out(&mut raw, sql).await, format!("{line}\n"));

    copy_in(&mut raw, r#"COPY t ("z", I) FROM STDIN CSV"#, b"2024-01-01 12:00:00, 5").await;
    let rows = raw.rows("SELECT z, next, b FROM t WHERE i = 5").await;
    assert_eq!(rows, ["2024-01-01 12:00:00+01|6|∅"]);
}

#[tokio::test]
async fn a_driver_copies_binary_rows_in_both_directions() {
    let server = start_postgres().await;
    let (client, mut raw) = (server.driver().await, server.raw().await);
    raw.rows("CREATE TABLE t (id int, s text, tags text[], b bytea, f float)").await;
    let types = [Type::INT4, Type::TEXT, Type::TEXT_ARRAY, Type::BYTEA, Type::FLOAT8];
    let (text, tags, bytes) =
        ("é\t\\N\n", vec![Some("a,\"b\""), None, Some("NULL")], vec![0_u8, 255]);
    let sink = client.copy_in("COPY t FROM STDIN (FORMAT binary)").await.unwrap();
    let mut writer = pin!(BinaryCopyInWriter::new(sink, &types));
    // They exceed what is converted at once.
    for id in 0..20_000 {
        writer
            .as_mut()
            .write(&[&id, &(id > 0).then_some(text), &tags, &bytes, &0.1])
            .await
            .unwrap();
    }
    assert_eq!(writer.finish().await.unwrap(), 20_000);
    assert_eq!(raw.rows("SELECT count(s), sum(id) FROM t").await, ["19999|199990000"]);

    let stream =
        client.copy_out("COPY (SELECT * FROM t WHERE id < 2 ORDER BY id) TO STDOUT BINARY");
    let rows = BinaryCopyOutStream::new(stream.await.unwrap(), &types);
    let rows: Vec<_> = rows.try_collect().await.unwrap();
    assert_eq!(
        rows.iter().map(|row| row.get(1)).collect::<Vec<Option<&str>>>(),
        [None, Some(text)]
    );
    assert_eq!((rows[1].get(2), rows[1].get(3), rows[1].get(4)), (tags, bytes, 0.1));

    let header = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
    let row = b"\0\x01\0\0\0\x04\0\0\0\x07";
    for (data, state) in [
        (b"1\n".to_vec(), "22P04"),
        ([&header[..], row, &row[..8]].concat(), "22P04"),
        ([&header[..], row, b"\0\x02"].concat(), "22P04"),
        ([&header[..], row, b"\0\x01\0\0\0\x01\x07"].concat(), "22P03"),
        ([&header[..], row, b"\xff\xff", row].concat(), "22P04"),
    ] {
        let replies = copy_in(&mut raw, "COPY t (id) FROM STDIN BINARY", &data).await;
        assert_eq!(replies[1], format!("error {state}"), "{:?}", raw.error);
    }
    assert_eq!(raw.rows("SELECT count(*) FROM t").await, ["20000"]);
}

#[tokio::test]
async fn a_bad_line_is_named_and_nothing_is_written() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows(&stored("t", "id TINYINT NOT NULL, s STRING, r ROW<x INT>")).await;
    for (line, state, message) in [
        (&b"x,a,"[..], "22P02", ", column id: 'x' is not a valid TINYINT"),
        (b"128,a,", "22P02", ", column id: '128' is not a valid TINYINT"),
        (
            b"1,a,\"{},\"\"1\"\":2\"",
            "22P02",
            r#", column r: '{},"1":2' is not a valid ROW<`x` INT>"#,
        ),
        (b",a,", "23502", ", column id: the value cannot be NULL"),
        (b"1,a", "22P04", ", column r: the value is missing"),
        (b"1,a,,", "22P04", ": there are more values than columns"),
        (b"1,\"a", "22P04", ": a quoted value is not closed"),
        (b"1,\xff,", "22P04", ": a value is not valid UTF-8"),
        (b"1,a,\r2,b,", "22P04", ": a carriage return must be escaped or quoted"),
        (b"\\.\n1,a,", "22P04", ": data follows the end marker \\."),
    ] {
        let data = [b"id,s,r\n1,\"two\nlines\",\n", line].concat();
        let replies = copy_in(&mut raw, "COPY t FROM STDIN CSV HEADER; SELECT 1", &data).await;
        assert_eq!(replies, ["G", &format!("error {state}"), "ready I"]);
        assert_eq!(raw.error[&'M'], format!("COPY t, line 4{message}"));
    }
    copy_in(&mut raw, "COPY t FROM STDIN", b"1\ta\t{}\n2\tb\t{\"x\": true}\n").await;
    assert!(raw.error[&'M'].contains("line 2"), "{:?}", raw.error);

    for (last, error) in
        [(message(b'f', b"no\0"), "error 57014"), (message(b'Q', b"\0"), "error 08P01")]
    {
        raw.start("COPY t FROM STDIN CSV").await;
        raw.write(&[message(b'd', b"1,a,\n"), last].concat()).await;
        assert_eq!(raw.replies().await, ["G", error, "ready I"]);
    }
    let oversized = copy_in(&mut raw, "COPY t FROM STDIN CSV", &vec![b'1'; 16 << 20]).await;
    assert_eq!(oversized, ["G", "error 54000", "ready I"]);
    assert_eq!(copy_in(&mut raw, "COPY t FROM STDIN", b"").await, ["G", "COPY 0", "ready I"]);
    raw.rows("INSERT INTO t (id) VALUES (7)").await;
    assert_eq!(raw.rows("SELECT id FROM t").await, ["7"]);

    raw.rows("CREATE VIEW v AS SELECT 1 AS a").await;
    for (target, state) in [("nowhere", "42P01"), ("t (nope)", "42703"), ("v", "42809")] {
        let replies = raw.query(&format!("COPY {target} FROM STDIN")).await;
        assert_eq!(replies, [&format!("error {state}"), "ready I"]);
    }
}

#[tokio::test]
async fn a_driver_copies_through_the_extended_protocol_with_one_commit() {
    let server = start(&[]).await;
    let client = server.driver().await;
    let table = stored("t", "n INT").replace("TABLE", "TEMPORARY TABLE");
    let often = "SET 'execution.checkpointing.interval' = '10 ms'";
    client.batch_execute(&format!("{table}; {often}")).await.unwrap();
    let copy = async |data: String| {
        let mut sink = Box::pin(client.copy_in("COPY t FROM STDIN").await?);
        sink.send(Bytes::from(data)).await?;
        sink.as_mut().finish().await
    };
    let lines = (1..=30_000).map(|n| n.to_string()).collect::<Vec<_>>().join("\n");
    let error = copy(format!("{lines}\nx")).await.unwrap_err();
    assert!(error.as_db_error().unwrap().message().contains("line 30001,"), "{error:?}");
    assert_eq!(copy(lines).await.unwrap(), 30_000);
    let row = client.query_one("SELECT COUNT(*) FROM t", &[]).await.unwrap();
    assert_eq!(row.get::<_, i64>(0), 30_000);
    let commits = server.output(&["fs", "ls", "-r", "/t/_commits"]).await;
    // The first entry creates the log.
    assert_eq!(commits.matches("/_commits/0").count(), 2, "{commits}");
}

#[tokio::test]
async fn a_large_copy_keeps_the_records_that_span_its_parts_and_writes_all_or_nothing() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (id INT, s STRING)").await;
    let text = "é\n".repeat(400);
    let escaped = text.replace('\n', "\\\n");
    let total = "SELECT COUNT(*), SUM(id), MIN(s) = MAX(s), MAX(CHAR_LENGTH(s)) FROM t";
    for (options, header, rest) in
        [("CSV HEADER", "id,s\r\n", format!(",\"{text}\"\r\n")), ("", "", format!("\t{escaped}\n"))]
    {
        let data = (1..=3000).fold(header.to_owned(), |data, id| data + &id.to_string() + &rest);
        let sql = format!("COPY t FROM STDIN {options}");
        raw.rows("TRUNCATE t").await;
        let replies = copy_in(&mut raw, &sql, format!("{data}x{rest}").as_bytes()).await;
        assert_eq!(replies, ["G", "error 22P02", "ready I"]);
        let line = 3000 * 401 + 1 + header.lines().count();
        assert!(raw.error[&'M'].contains(&format!("line {line},")), "{:?}", raw.error);
        let replies = copy_in(&mut raw, &sql, format!("{data}\\.\n").as_bytes()).await;
        assert_eq!(replies, ["G", "COPY 3000", "ready I"], "{:?}", raw.error);
        assert_eq!(raw.rows(total).await, ["3000|4501500|t|800"]);
    }
    let staged = "SELECT COUNT(*) FROM 'sdfs:///tables/copy-from-stdin/*.json'";
    while !raw.query(staged).await[0].starts_with("error") {
        pause(20).await;
    }
}

#[tokio::test]
async fn a_saved_file_is_read_by_its_header_and_other_data_by_position() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows("CREATE TABLE t (first_name STRING, city STRING)").await;
    let utf_16 = "\u{feff}First Name,City\nAnn,Oslo\n".encode_utf16().flat_map(u16::to_le_bytes);
    let cases: [(&str, &[u8], &[&str], &str); 11] = [
        ("t FROM STDIN CSV", b"Ann,\"a\nb\"\rBo,c\r", &["Ann|a\nb", "Bo|c"], ""),
        ("t FROM STDIN CSV", b"First Name,City\nAnn,Oslo\n", &["Ann|Oslo"], "read as a header"),
        ("t FROM STDIN CSV", b"\xef\xbb\xbfAnn,Oslo\r,\r", &["Ann|Oslo", "∅|∅"], ""),
        ("t FROM STDIN CSV HEADER", &utf_16.collect::<Vec<_>>(), &["Ann|Oslo"], ""),
        (
            "t FROM STDIN CSV HEADER",
            b"CITY, x, First Name\nOslo, 1, Ann",
            &["Ann|Oslo"],
            "fields: x",
        ),
        ("t FROM STDIN CSV HEADER", b"a,b\nAnn,Oslo\n\n,\n,\n", &["Ann|Oslo"], "dropped 2 rows"),
        ("t FROM STDIN CSV ENCODING 'WIN1252'", b"Ren\xe9,Oslo\n", &["René|Oslo"], ""),
        ("t FROM STDIN (FORMAT csv, HEADER false)", b"first_name,city", &["first_name|city"], ""),
        ("t FROM STDIN", b"first_name\tcity\n", &["first_name|city"], "was read as a row"),
        ("t (city) FROM STDIN CSV", b"city\n", &["∅|city"], "was read as a row"),
        (
            "t (city, first_name) FROM STDIN CSV HEADER",
            b"first_name,city\na,b",
            &["b|a"],
            "position",
        ),
    ];
    for (rest, data, rows, warning) in cases {
        let replies = copy_in(&mut raw, &format!("COPY {rest}"), data).await;
        let found = replies.iter().find(|it| it.starts_with("warning")).map_or("", |it| it);
        assert!(
            found.contains(warning) && found.is_empty() == warning.is_empty(),
            "{rest}: {found}"
        );
        assert_eq!(
            raw.rows("SELECT * FROM t ORDER BY 1 NULLS LAST; TRUNCATE t").await,
            rows,
            "{rest}"
        );
    }
    for (data, hint) in [
        (&b"First Name;City\nAnn;Oslo, Norway\n"[..], "add DELIMITER ';'"),
        (b"a;b\nAnn;Oslo\n", "add DELIMITER ';'"),
        (b"People,\nfirst_name,city\nAnn,Oslo\n", "line 2 looks like the header"),
        (b"a,b\nRen\xe9,Oslo\n", "add ENCODING 'WIN1252'"),
    ] {
        let replies = copy_in(&mut raw, "COPY t FROM STDIN CSV HEADER", data).await;
        assert_eq!(replies, ["G", "error 22P04", "ready I"]);
        assert!(raw.error[&'H'].contains(hint), "{:?}", raw.error);
    }
    raw.rows("CREATE TABLE numbers (n INT, t TIMESTAMP(0))").await;
    copy_in(&mut raw, "COPY numbers FROM STDIN CSV HEADER", b"n,t\n1.0,2026-03-02 10:30\n").await;
    assert_eq!(raw.rows("SELECT * FROM numbers").await, ["1|2026-03-02 10:30:00"]);
}
