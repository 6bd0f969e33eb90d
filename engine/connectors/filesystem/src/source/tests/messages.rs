//! Files of message formats, and files that are read as one sequence.

use std::sync::Arc;

use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::connector::{Read, Source, Split};

use crate::source::sequence::FileSequence;
use crate::source::testing::{Files, lines};
use rainstorm_core::testing::rows_as_text;

const RAW: &[(&str, &str)] = &[("path", "file:///t"), ("format", "raw")];

/// Reads the only split of a source, and opens it again from its position after each batch.
async fn read_with_restores(source: &dyn Source) -> Vec<String> {
    let [mut split] = <[Split; 1]>::try_from(source.splits(4).await.unwrap()).unwrap();
    let mut rows = Vec::new();
    loop {
        let mut reader = source.open(&split).await.unwrap();
        let Read::Rows(batch) = reader.read().await.unwrap() else { return rows };
        rows.extend(rows_as_text(&batch));
        split.position = reader.position();
    }
}

fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

#[tokio::test]
async fn a_file_of_messages_resumes_after_each_batch() {
    let count = 2 * TARGET_BATCH_ROWS + 7;
    let files = Files::new(&[("t", lines(count, |number| format!("{number}\r\n")).as_bytes())]);
    let source = files.source(RAW, "s STRING", "s STRING");
    assert_eq!(read_with_restores(&source).await, numbers(count));
}

#[tokio::test]
async fn a_sequence_resumes_in_the_order_of_its_files() {
    let count = TARGET_BATCH_ROWS + 1;
    let (first, last) = (lines(count, |number| format!("{number}\n")), count.to_string());
    let files = Files::new(&[("t/c", last.as_bytes()), ("t/a", first.as_bytes()), ("t/b", b"")]);
    let source = FileSequence::new(Arc::new(files.source(RAW, "s STRING", "s STRING")));
    assert_eq!(read_with_restores(&source).await, numbers(count + 1));
}

#[tokio::test]
async fn a_sequence_of_a_newer_release_is_refused() {
    let files = Files::new(&[]);
    let source = FileSequence::new(Arc::new(files.source(RAW, "s STRING", "s STRING")));
    let split = Split { id: String::new(), position: r#"{"version":2}"#.to_owned() };
    let error = source.open(&split).await.err().unwrap().to_string();
    assert!(error.contains("it has version 2"), "{error}");
}
