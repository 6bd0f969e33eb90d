//! Tests of reading files in pieces.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use proptest::prelude::*;
use rainstorm_core::Result;
use rainstorm_core::connector::{Divisible, PieceSize, Read, Source, Split};
use rainstorm_formats::Format;

use super::layout::wide_file;
use crate::FilesystemSource;
use crate::source::testing::{CSV, Files, JSON, PARQUET, lines, read, read_split};
use rainstorm_core::testing::rows_as_text;

fn size(bytes: usize) -> PieceSize {
    PieceSize { readers: 2, bytes: 1..=bytes }
}

/// Cuts the only file of a table into pieces of at most the given size.
async fn pieces(source: &FilesystemSource, bytes: usize) -> Result<Vec<(Split, Vec<String>)>> {
    let split = source.splits(1).await?.remove(0);
    let mut pieces = source.pieces(&split, size(bytes)).await?;
    let mut found = Vec::new();
    loop {
        let (piece, mut reader) = pieces.next().await?;
        let mut rows = Vec::new();
        while let Read::Rows(batch) = reader.read().await? {
            rows.extend(rows_as_text(&batch));
        }
        found.push((piece, rows));
        if !pieces.has_more() {
            return Ok(found);
        }
    }
}

/// Reads the only file of a table in pieces, reopening them at their positions after each batch.
pub(super) async fn read_with_restores(
    source: &FilesystemSource,
    bytes: usize,
) -> Result<Vec<String>> {
    let mut left = VecDeque::from(source.splits(1).await?);
    let mut rows = Vec::new();
    while let Some(split) = left.pop_front() {
        let mut pieces = source.pieces(&split, size(bytes)).await?;
        let (piece, mut reader) = pieces.next().await?;
        if pieces.has_more() {
            left.push_front(Split { position: pieces.position(), ..split });
        }
        if let Read::Rows(batch) = reader.read().await? {
            rows.extend(rows_as_text(&batch));
            left.push_front(Split { position: reader.position(), ..piece });
        }
    }
    Ok(rows)
}

/// Returns a Parquet file with row groups of the given size.
pub(crate) fn numbers(rows: i64, group: usize) -> Vec<u8> {
    let numbers = Arc::new(Int64Array::from_iter_values(0..rows)) as ArrayRef;
    let rows = RecordBatch::try_from_iter([("n", numbers)]).unwrap();
    let groups = WriterProperties::builder().set_max_row_group_row_count(Some(group)).build();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(groups)).unwrap();
    writer.write(&rows).unwrap();
    writer.into_inner().unwrap()
}

#[tokio::test]
async fn pieces_of_wide_rows_are_the_file_over_restores() {
    for (options, format, name) in [
        (CSV, Format::Csv, "t/x.csv"),
        (JSON, Format::Json, "t/x.json"),
        (PARQUET, Format::Parquet, "t/x.parquet"),
    ] {
        let files = Files::new(&[(name, &wide_file(format, 100, 100_000))]);
        let source = files.source(options, "s STRING", "s STRING");
        let expected = read(&source).await.unwrap();
        let pieces = pieces(&source, 2_000_000).await.unwrap();
        assert!(pieces.len() > 3 || format == Format::Parquet, "{name}: {}", pieces.len());
        for (piece, rows) in &pieces {
            assert!(read_split(&source, piece).await.unwrap() == *rows, "{name}: {piece:?}");
        }
        let rows = pieces.into_iter().flat_map(|(_, rows)| rows);
        assert!(rows.eq(expected.iter().cloned()), "{name}");
        assert!(read_with_restores(&source, 2_000_000).await.unwrap() == expected, "{name}");
    }
}

#[tokio::test]
async fn pieces_of_parquet_are_whole_row_groups() {
    let files = Files::new(&[("t/x.parquet", &numbers(200_000, 40_000))]);
    let source = files.source(PARQUET, "n BIGINT", "n BIGINT");
    let rows: Vec<_> = pieces(&source, 1).await.unwrap().iter().map(|(_, it)| it.len()).collect();
    assert_eq!(rows, [80_000, 80_000, 40_000]);
    let expected: Vec<_> = (0..200_000).map(|n| n.to_string()).collect();
    assert_eq!(read_with_restores(&source, 1).await.unwrap(), expected);
}

#[tokio::test]
async fn malformed_rows_are_told_by_their_line_in_the_file() {
    let content = "n,s\n".to_owned() + &lines(50, |n| format!("{n},\"a\nb\"\n")) + "x,a\n";
    let files = Files::new(&[("t/x.csv", content.as_bytes())]);
    let columns = "n BIGINT, s STRING";
    let source = files.source(CSV, columns, columns);
    let expected = read(&source).await.unwrap_err().to_string();
    assert!(expected.contains("x.csv:102"), "{expected}");
    assert_eq!(pieces(&source, 100).await.unwrap_err().to_string(), expected);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn pieces_of_small_rows_are_the_file(
        rows in prop::collection::vec("[ab,\"\n\r]{0,9}", 0..60),
        bytes in 1..100_usize,
        compressed in any::<bool>(),
        header in any::<bool>(),
    ) {
        let quote = |row: &String| format!("1,\"{}\"\n", row.replace('"', "\"\""));
        let mut content = if header { "n,s\n" } else { "" }.to_owned();
        content.extend(rows.iter().map(quote));
        let mut content = content.into_bytes();
        let name = if compressed { "t/x.csv.gz" } else { "t/x.csv" };
        if compressed {
            let mut zipped = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            std::io::Write::write_all(&mut zipped, &content).unwrap();
            content = zipped.finish().unwrap();
        }
        let files = Files::new(&[(name, &content)]);
        let source = files.source(CSV, "n BIGINT, s STRING", "n BIGINT, s STRING");
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let expected = read(&source).await.unwrap();
            prop_assert_eq!(expected.len(), rows.len());
            let pieces = pieces(&source, bytes).await.unwrap().into_iter();
            prop_assert_eq!(&pieces.flat_map(|(_, rows)| rows).collect::<Vec<_>>(), &expected);
            prop_assert_eq!(&read_with_restores(&source, bytes).await.unwrap(), &expected);
            Ok(())
        })?;
    }
}

#[tokio::test]
async fn a_parquet_file_is_cut_for_several_workers() {
    for (rows, parts, expected) in
        [(950, 3, &[400, 300, 250][..]), (150, 4, &[100, 50]), (0, 2, &[0])]
    {
        let files = Files::new(&[("t/x.parquet", &numbers(rows, 100))]);
        let source = files.source(PARQUET, "n BIGINT", "n BIGINT");
        let whole = source.splits(1).await.unwrap().remove(0);
        let mut found = Vec::new();
        for part in source.cut(whole, parts).await.unwrap() {
            found.push(read_split(&source, &part).await.unwrap());
        }
        assert_eq!(found.iter().map(Vec::len).collect::<Vec<_>>(), expected);
        assert_eq!(found.concat(), read(&source).await.unwrap());
    }
}
