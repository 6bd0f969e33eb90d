//! Tests of what scans read, and in which order.

use object_store::ObjectStoreExt as _;
use rainstorm_core::connector::PieceSize;

use super::last;
use super::*;
use crate::RowSource as _;

fn numbered(keys: std::ops::Range<u32>, v: u32) -> Vec<String> {
    keys.map(|k| format!("{k}|a|{v}")).collect()
}

#[tokio::test]
async fn rows_without_a_key_keep_their_order_through_deletions_and_compactions() {
    for is_tiny in [false, true] {
        let mut relation = Relation::new(Layout { is_tiny, ..Layout::default() });
        for rows in [["3|a|1", "1|a|2", "3|a|3"], ["2|a|4", "2|a|4", "0|a|5"]] {
            relation.change(&rows).await;
            relation.flush().await;
        }
        relation.change(&["9|a|6", "-3|a|3", "-2|a|4", "-7|no such row|7"]).await;
        let keys = ["3", "1", "2", "0", "9"];
        for round in 0..3 {
            let snapshot = relation.snapshot().await;
            assert_eq!(relation.read(&snapshot, "k INT").await, keys);
            let source = snapshot.source(&relation.spec("k INT"), &relation.context).unwrap();
            assert_eq!(read_restoring(&source, source.splits(1).await.unwrap()).await, keys);
            match round {
                0 => relation.flush().await,
                _ => relation.execute(Maintenance::Compact).await,
            }
        }
    }
}

#[tokio::test]
async fn a_deletion_rewrites_only_the_files_that_have_its_rows() {
    let mut relation = Relation::new(Layout::default());
    for first in [0, 10, 20] {
        relation.change(&numbered(first..first + 10, 0)).await;
        relation.flush().await;
    }
    let before = relation.snapshot().await.files;
    relation.change(&["-15|a|0"]).await;
    relation.flush().await;
    let after = relation.snapshot().await.files;
    let kept = before.list.iter().zip(&after.list).map(|(old, new)| old.name == new.name);
    assert_eq!(kept.collect::<Vec<_>>(), [true, false, true]);
    assert!(after.has_removal_since(&before));
}

#[tokio::test]
async fn a_large_scan_by_key_has_pieces_and_survives_a_restore_in_any_split() {
    let mut relation = Relation::new(Layout { has_key: true, ..Layout::default() });
    let limits = Limits { inline_bytes: 0, buffer_bytes: 1 << 20, matching_bytes: 1 << 20 };
    relation.context.storage = relation.context.storage.clone().with_extension(limits);
    relation.commit(&last("one", 1), &numbered(0..10_000, 1), false).await;
    relation.execute(Maintenance::Compact).await;
    relation.commit(&last("two", 1), &numbered(1000..10_000, 2), false).await;
    relation.change(&["-0|a|1"]).await;
    let expected = sorted([numbered(1..1000, 1), numbered(1000..10_000, 2)].concat());
    let source = relation.snapshot().await.source(&relation.spec(COLUMNS), &relation.context);
    let source = source.unwrap();
    let (divisible, mut splits) = (Arc::clone(&source).divisible().unwrap(), Vec::new());
    for split in source.splits(2).await.unwrap() {
        let size = PieceSize { readers: 2, bytes: PieceSize::BYTES };
        let mut pieces = divisible.pieces(&split, size).await.unwrap();
        while pieces.has_more() {
            splits.push(pieces.next().await.unwrap().0);
        }
    }
    assert_eq!(splits.len(), 3);
    assert_eq!(sorted(read_restoring(&source, splits).await), expected);
}

#[tokio::test]
async fn a_reader_may_declare_a_column_that_only_some_files_have() {
    for (has_key, is_csv) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut relation = Relation::new(Layout { has_key, is_csv, ..Layout::default() });
        relation.change(&["1|a|1"]).await;
        relation.flush().await;
        let (old, columns) = (Arc::clone(&relation.definition), format!("{COLUMNS}, new INT"));
        Arc::make_mut(&mut relation.definition).schema = schema(&columns);
        relation.commit(&last("job", 1), &["2|a|2|7"], false).await;
        relation.definition = old;
        relation.change(&["3|a|3"]).await;
        let rows = relation.read(&relation.snapshot().await, "k INT, new INT").await;
        assert_eq!(rows, ["1|NULL", "2|7", "3|NULL"]);
    }
}

#[tokio::test]
async fn a_job_reads_the_files_that_its_graph_names_also_after_an_overwrite() {
    let mut relation = Relation::new(Layout::default());
    let spec = relation.spec(COLUMNS);
    let empty = relation.job_source(&spec, Reads::Files, None);
    assert!(empty.splits(1).await.unwrap().is_empty());
    relation.change(&["1|a|1"]).await;
    relation.flush().await;
    let pinned = relation.snapshot().await;
    relation.commit(&last("job", 1), &["2|a|2"], true).await;
    for reads in [Reads::Rows, Reads::Files] {
        for (files, expected) in [(Some(&pinned), "1|a|1"), (None, "2|a|2")] {
            let source = relation.job_source(&spec, reads, files);
            assert_eq!(read_restoring(&source, source.splits(1).await.unwrap()).await, [expected]);
        }
    }
}

#[tokio::test]
async fn files_of_changes_are_invisible_and_a_flush_copies_them() {
    let mut relation = Relation::new(Layout { is_tiny: true, ..Layout::default() });
    relation.change(&numbered(0..10, 0)).await;
    let [Part::File(change)] = &relation.changes[0].parts[..] else { panic!("no file") };
    for path in [URL.to_owned(), format!("{URL}/**/*"), format!("{URL}/**/*.parquet")] {
        let root = TableRoot::resolve(&path, &relation.context.storage).unwrap();
        assert!(root.files().await.is_err(), "{path}");
    }
    assert!(relation.names().await.iter().all(|name| !name.contains(".parquet")));

    relation.flush().await;
    let root = TableRoot::resolve(URL, &relation.context.storage).unwrap();
    let [file] = &root.files().await.unwrap()[..] else { panic!("not one file") };
    let (store, path) = relation.context.storage.resolve(&change.url).unwrap();
    let original = store.get(&path).await.unwrap().bytes().await.unwrap();
    assert_eq!(root.get(&file.location).await.unwrap(), Some(original));
}
