//! Tests of text files as people save them, read whole, in pieces, and with restores.

use std::io::Write;

use rainstorm_core::connector::{Divisible, PieceSize, Read, Source};

use super::pieces::read_with_restores;
use crate::source::testing::{CSV, Files, JSON, lines, read};

const COLUMNS: &str = "order_id INT, city STRING";
/// Enough rows for several fetches and batches.
const ROWS: usize = 12_000;

type Options<'a> = &'a [(&'a str, &'a str)];

fn csv(header: &str, row: impl Fn(usize) -> String) -> String {
    format!("{header}{}", lines(ROWS, row))
}

fn clean_csv() -> String {
    csv("order_id,city\n", |n| format!("{n},\"Malmö, {n}\"\n"))
}

fn clean_json() -> String {
    lines(ROWS, |n| format!("{{\"order_id\":{n},\"city\":\"Malmö, {n}\"}}\n"))
}

fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn latin(text: &str) -> Vec<u8> {
    text.chars().map(|character| u8::try_from(character).unwrap()).collect()
}

/// Checks that a file has the rows of the clean one, compressed or not.
async fn check(format: Options<'_>, options: Options<'_>, content: &[u8]) {
    let expected: Vec<_> = (0..ROWS).map(|n| format!("{n}|Malmö, {n}")).collect();
    let mut zipped = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    zipped.write_all(content).unwrap();
    for (name, content) in [("t/x", content), ("t/x.gz", &zipped.finish().unwrap())] {
        let files = Files::new(&[(name, content)]);
        let source = files.source(&[format, options].concat(), COLUMNS, COLUMNS);
        assert!(read(&source).await.unwrap() == expected, "{name}");
        assert!(read_with_restores(&source, 1 << 20).await.unwrap() == expected, "{name}");
    }
}

async fn error(options: Options<'_>, content: &[u8], columns: &str) -> String {
    Files::new(&[("t/x.csv", content)]).error(&[CSV, options].concat(), columns).await
}

#[tokio::test]
async fn encodings_and_line_ends_do_not_change_the_rows() {
    for (format, text) in [(CSV, clean_csv()), (JSON, clean_json())] {
        let returns = text.replace('\n', "\r");
        check(format, &[], &utf_16(&format!("\u{feff}{text}"), u16::to_le_bytes)).await;
        check(format, &[], &utf_16(&returns, u16::to_be_bytes)).await;
        check(format, &[], returns.as_bytes()).await;
        check(format, &[("encoding", "latin1")], &latin(&text)).await;
    }
}

#[tokio::test]
async fn the_layouts_of_spreadsheets_do_not_change_the_rows() {
    let spaced = csv("Order ID, City\n", |n| format!("{n}.0, \"Malmö, {n}\"\n \n"));
    check(CSV, &[], spaced.as_bytes()).await;
    let titled = format!("Report \"1,\r\n\r\n{}{}", clean_csv(), ",\r\n".repeat(100_000));
    check(CSV, &[("csv.skip-rows", "2")], titled.as_bytes()).await;
}

#[tokio::test]
async fn separator_rows_are_dropped_and_counted_only_at_the_end() {
    let files = Files::new(&[("t/x.csv", b"a,b\n,\n1,2\n,\n\n,")]);
    let source = files.source(CSV, "a INT, b INT", "a INT, b INT");
    assert_eq!(read(&source).await.unwrap(), ["NULL|NULL", "1|2"]);
    let split = source.splits(1).await.unwrap().remove(0);
    let mut pieces = source.pieces(&split, PieceSize { readers: 2, bytes: 1..=1 }).await.unwrap();
    let mut warnings = Vec::new();
    while pieces.has_more() {
        let (_, mut reader) = pieces.next().await.unwrap();
        while let Read::Rows(_) = reader.read().await.unwrap() {}
        assert_eq!(reader.skipped_rows(), 0);
        warnings.extend(reader.take_notes().take_warnings(true));
    }
    assert!(matches!(&warnings[..], [only] if only.contains("dropped 2 rows")), "{warnings:?}");
}

#[tokio::test]
async fn a_file_of_the_sink_is_read_literally() {
    let files = Files::new(&[("t/part-j-1-1-00000000000000af-0-0.csv", b"a, b\nx, y\n,\n")]);
    let options = [CSV, &[("csv.skip-rows", "2")]].concat();
    assert_eq!(files.rows(&options, "a STRING, b STRING").await.unwrap(), ["x| y", "NULL|NULL"]);
}

#[tokio::test]
async fn blanks_are_kept_unless_the_header_has_them_everywhere() {
    let columns = "a STRING, b STRING, c STRING";
    let files = Files::new(&[("t/1.csv", b"a, b,c\nx, y, z\n"), ("t/2.csv", b"x, y, z\n")]);
    assert_eq!(files.rows(CSV, columns).await.unwrap(), ["x| y| z", "x| y| z"]);
    let options = [CSV, &[("csv.trim-blanks", "true")]].concat();
    assert_eq!(files.rows(&options, columns).await.unwrap(), ["x|y|z", "x|y|z"]);
}

#[tokio::test]
async fn decimal_commas_exclude_points() {
    let options = [("csv.field-delimiter", ";"), ("csv.decimal-separator", ",")];
    let files = Files::new(&[("t/x.csv", b"1,5;2,0;a,b.\n")]);
    let rows = files.rows(&[CSV, &options].concat(), "a DOUBLE, b INT, c STRING").await;
    assert_eq!(rows.unwrap(), ["1.5|2|a,b."]);
    let message = error(&options, b"1.234\n", "a DOUBLE").await;
    assert!(message.contains("found '1.234'; 'csv.decimal-separator' is ','"), "{message}");
}

#[tokio::test]
async fn ambiguous_files_name_their_option() {
    let cases: [(&[u8], &str, &str); 9] = [
        (b"Report,\n,\na,b\nx,y\n", "a STRING, b STRING", "'csv.skip-rows' = '2'"),
        (b"sep=;\na;b\nx;y\n", "a STRING, b STRING", "'csv.field-delimiter' = ';'"),
        (b"a\tb\nx\ty\n", "a STRING", "'csv.field-delimiter' = '\\t'"),
        (b"a,b\nMalm\xf6,y\n", "a STRING, b STRING", "'encoding' = 'windows-1252'"),
        (b"a,b\n\"1,5\",y\n", "a DOUBLE, b STRING", "'csv.decimal-separator' = ','"),
        (b"a\n1.000\n", "a INT", "'csv.decimal-separator' = '.'"),
        (b"a\nNaN\n", "a INT", "'csv.null-literal' = 'NaN'"),
        (b"a\n1.5\n", "a INT", "expected INT, found '1.5'"),
        (b"a\r1\rx\r", "a INT", "x.csv:3:"),
    ];
    for (content, columns, expected) in cases {
        let message = error(&[], content, columns).await;
        assert!(message.contains(expected), "{message}");
    }
}

#[tokio::test]
async fn older_files_read_added_columns_as_null() {
    let columns = "a INT, b INT, c INT";
    let files = Files::new(&[("t/1.csv", b"more,a\n?,1\n"), ("t/2.csv", b"2\n\n3,4\n5,6,7\n")]);
    let rows = files.rows(&[CSV, &[("added-columns", "b;c")]].concat(), columns).await;
    assert_eq!(
        rows.unwrap(),
        ["1|NULL|NULL", "2|NULL|NULL", "NULL|NULL|NULL", "3|4|NULL", "5|6|7"]
    );
    let options = [CSV, &[("added-columns", "c"), ("csv.header", "true")]].concat();
    let files = Files::new(&[("t/1.csv", b"b,a\n2,1\n")]);
    assert_eq!(files.rows(&options, columns).await.unwrap(), ["1|2|NULL"]);
}
