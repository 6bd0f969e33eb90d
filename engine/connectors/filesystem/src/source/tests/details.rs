//! Rejected rows, the origins of rows, and comments.

use rainstorm_core::connector::{Origin, Read, Source};
use rainstorm_formats::{CsvStyle, CsvSyntax, RecordEnds};

use crate::source::FilesystemSource;
use crate::source::testing::Files;

/// Returns the origins of the rows, and those of the rejected rows, as `POSITION BYTES`.
async fn origins(source: &FilesystemSource) -> [Vec<String>; 2] {
    let text = |Origin { position, bytes }| {
        format!("{position} {}", String::from_utf8_lossy(&bytes.unwrap_or_default()))
    };
    let (mut rows, mut rejected) = (Vec::new(), Vec::new());
    let mut reader = source.open(&source.splits(1).await.unwrap()[0]).await.unwrap();
    while let Read::Rows(batch) = reader.read().await.unwrap() {
        let details = reader.take_details();
        let origins = details.origins.unwrap();
        rows.extend((0..batch.num_rows()).map(|row| text(origins.origin(row))));
        rejected.extend(details.rejected.into_iter().map(|row| text(row.origin)));
    }
    [rows, rejected]
}

fn with_dead_letters(format: &str, content: &[u8], columns: &str) -> (Files, FilesystemSource) {
    let files = Files::new(&[("t", content)]);
    let options = [("path", "file:///t"), ("format", format), ("dead-letter.table", "d")];
    let source = files.source(&options, columns, columns);
    (files, source)
}

#[tokio::test]
async fn csv_records_keep_their_lines_and_bytes() {
    let content = b"a,b\r\n1,\"x\ny\"\r\n2\n\nz,\"\"\"\"\n3,w";
    let (_files, source) = with_dead_letters("csv", content, "a INT, b STRING");
    let [rows, rejected] = origins(&source).await;
    assert_eq!(rows, ["/t:2 1,\"x\ny\"", "/t:7 3,w"]);
    assert_eq!(rejected, ["/t:4 2", "/t:6 z,\"\"\"\""]);
}

#[tokio::test]
async fn lines_keep_their_numbers_and_bytes() {
    let (_files, source) = with_dead_letters("json", b"{\n\n{\"a\":1}\r\n", "a INT");
    assert_eq!(origins(&source).await, [["/t:3 {\"a\":1}"], ["/t:1 {"]]);
    let (_files, source) = with_dead_letters("raw", b"\xff\nb", "a STRING");
    assert_eq!(origins(&source).await, [["/t:2 b"], ["/t:1 \u{fffd}"]]);
}

#[tokio::test]
async fn a_batch_of_only_rejected_rows_is_reported() {
    let (_files, source) = with_dead_letters("json", b"x\n", "a INT");
    assert_eq!(origins(&source).await, [vec![], vec!["/t:1 x"]]);
}

#[test]
fn a_quote_in_a_comment_does_not_hide_the_ends_of_records() {
    let content = b"#,\"\n1,\"\n#\"\n2,#\n#";
    let syntax = CsvSyntax { has_comments: true, ..CsvSyntax::default() };
    let mut ends = RecordEnds::csv(&CsvStyle::default()).with_syntax(syntax);
    let found: Vec<_> =
        (0..content.len()).filter(|at| ends.push(&content[*at..=*at]).is_some()).collect();
    assert_eq!(found, [3, 10, 14]);
    assert_eq!(RecordEnds::csv(&CsvStyle::default()).with_syntax(syntax).push(content), Some(15));
}
