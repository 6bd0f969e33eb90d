//! Tests of stored runs. The model test compares their rows.

use std::ops::Bound;

use arrow::array::Int32Array;
use object_store::ObjectStoreExt as _;

use super::*;
use crate::index::{Indexes, KeyRange, Sizes, encode};

/// Stores every run, with one or two entries in a block and a few in a section.
pub(super) const TINY_RUNS: Sizes = Sizes {
    block_bytes: 40,
    section_bytes: 2000,
    stored_bytes: 0,
    cache_bytes: 1 << 20,
    gap_entries: 0,
};

/// Returns the range of the integers from `least` on.
pub(super) fn from(least: i32) -> KeyRange {
    let least = encode(&[Arc::new(Int32Array::from(vec![least]))]).unwrap();
    KeyRange::default().then_between(Bound::Included(least.row(0).data()), Bound::Unbounded)
}

/// Reads up to `limit` rows in steps of two.
pub(super) async fn read(
    indexes: &Arc<Indexes>,
    snapshot: &Snapshot,
    (columns, ranges): (&[usize], Vec<KeyRange>),
    is_descending: bool,
    limit: usize,
) -> Vec<String> {
    let mut reader = indexes.read(snapshot, columns, ranges, is_descending).await.unwrap();
    let mut rows = Vec::new();
    while rows.len() < limit
        && let Some(batch) = reader.next(2).await.unwrap()
    {
        rows.extend(rows_as_text(&batch));
    }
    rows.truncate(limit);
    rows
}

async fn numbered(count: i32) -> Relation {
    let mut relation = Relation::new(Layout { has_key: true, ..Layout::default() });
    let rows: Vec<_> = (0..count).map(|number| format!("{number}|a|{}", number % 7)).collect();
    let parts = vec![Part::Rows(batch(&relation.definition.schema, &rows))];
    relation.changes.push(Arc::new(Change { at: Timestamp(1), parts, ..Change::default() }));
    relation.flush().await;
    relation
}

async fn runs_of(relation: &Relation) -> (Arc<dyn ObjectStore>, Vec<object_store::ObjectMeta>) {
    let (store, path) = relation.context.storage.resolve("sdfs:///catalog").unwrap();
    let runs = store.list(Some(&path)).try_collect().await.unwrap();
    (store, runs)
}

#[tokio::test]
async fn a_cold_search_reads_as_many_blocks_of_a_large_table_as_of_a_small_one() {
    let sizes =
        Sizes { block_bytes: 1000, section_bytes: 100_000, cache_bytes: 64 << 20, ..TINY_RUNS };
    let mut counts = Vec::new();
    for count in [9_000, 60_000] {
        let relation = numbered(count).await;
        let snapshot = relation.snapshot().await;
        Indexes::with_sizes(&relation.context, sizes).build(&snapshot, &[0, 1]).await.unwrap();
        let cold = Indexes::with_sizes(&relation.context, sizes);
        let found = read(&cold, &snapshot, (&[0], vec![from(700)]), false, 1).await;
        assert_eq!(found, ["700|a|0"]);
        let last = read(&cold, &snapshot, (&[0], vec![KeyRange::default()]), true, 1).await;
        assert_eq!(last, [format!("{}|a|{}", count - 1, (count - 1) % 7)]);
        counts.push(cold.cached_entries());
    }
    // The footer, and for each search the fences and one or two blocks.
    assert!(counts.iter().all(|count| (5..=7).contains(count)), "{counts:?}");
}

#[tokio::test]
async fn a_reader_counts_the_blocks_that_the_cache_lacks() {
    let relation = numbered(200).await;
    let snapshot = relation.snapshot().await;
    let indexes =
        Indexes::with_sizes(&relation.context, Sizes { cache_bytes: 64 << 20, ..TINY_RUNS });
    let mut counts = Vec::new();
    for _ in 0..2 {
        let all = vec![KeyRange::default()];
        let mut reader = indexes.read(&snapshot, &[2], all, false).await.unwrap();
        while reader.next(usize::MAX).await.unwrap().is_some() {}
        counts.push(reader.fetched_blocks());
    }
    assert!(counts[0] >= 100 && counts[1] == 0, "{counts:?}");
}

#[tokio::test]
async fn a_reader_knows_whether_it_would_flood_the_cache() {
    let relation = numbered(9_000).await;
    let snapshot = relation.snapshot().await;
    let sizes = Sizes { block_bytes: 1000, section_bytes: 1 << 20, ..TINY_RUNS };
    let floods = async |cache_bytes, keys: Vec<i32>| {
        let indexes = Indexes::with_sizes(&relation.context, Sizes { cache_bytes, ..sizes });
        let ranges = KeyRange::of_values(&[Arc::new(Int32Array::from(keys))]).unwrap();
        let reader = indexes.read(&snapshot, &[0], ranges, false).await.unwrap();
        let floods = reader.would_flood_cache(50).await.unwrap();
        assert!(reader.fetched_blocks() < 50, "it has read the blocks");
        floods
    };
    let (small, large) = (200_000, 64 << 20);
    let scattered = || (0..9_000).step_by(90).collect();
    assert!(floods(small, scattered()).await);
    assert!(!floods(large, scattered()).await, "the cache can keep the whole index");
    assert!(!floods(small, (4_000..4_100).collect()).await, "these keys share their blocks");
}

#[tokio::test]
async fn a_damaged_run_is_an_error_and_a_deleted_one_is_built_again() {
    let relation = numbered(20).await;
    let snapshot = relation.snapshot().await;
    let new = || Indexes::with_sizes(&relation.context, TINY_RUNS);
    new().build(&snapshot, &[0, 1]).await.unwrap();
    let (store, runs) = runs_of(&relation).await;
    let mut bytes = store.get(&runs[0].location).await.unwrap().bytes().await.unwrap().to_vec();
    bytes[20] ^= 1;
    store.put(&runs[0].location, bytes.into()).await.unwrap();
    let mut reader = new().read(&snapshot, &[0], vec![from(0)], false).await.unwrap();
    assert!(reader.next(1).await.unwrap_err().to_string().contains("it is damaged"));
    store.delete(&runs[0].location).await.unwrap();
    assert_eq!(read(&new(), &snapshot, (&[0], vec![from(0)]), false, 1).await, ["0|a|0"]);
}

#[tokio::test]
async fn a_sweep_deletes_the_runs_of_dropped_indexes_and_of_removed_files() {
    let relation = numbered(20).await;
    let (snapshot, indexes) =
        (relation.snapshot().await, Indexes::with_sizes(&relation.context, TINY_RUNS));
    for columns in [&[0, 1][..], &[1], &[2]] {
        indexes.build(&snapshot, columns).await.unwrap();
    }
    indexes.sweep(&snapshot, None).await.unwrap();
    assert_eq!(runs_of(&relation).await.1.len(), 3);
    indexes.sweep(&snapshot, Some(&[vec![2]])).await.unwrap();
    assert_eq!(runs_of(&relation).await.1.len(), 2);
    indexes.build(&snapshot, &[1]).await.unwrap();
    assert_eq!(runs_of(&relation).await.1.len(), 3, "a dropped index can be built again");
    relation.execute(Maintenance::Truncate).await;
    indexes.sweep(&relation.snapshot().await, None).await.unwrap();
    assert_eq!(runs_of(&relation).await.1.len(), 0);
}

/// Reads all rows in the order of `v`, as a view that wants some columns.
pub(super) async fn read_wanted(
    indexes: &Arc<Indexes>,
    snapshot: &Snapshot,
    columns: &str,
) -> Vec<String> {
    let columns = schema(columns);
    indexes.want(&snapshot.relation, &columns);
    let all = vec![KeyRange::default()];
    let mut reader = indexes.read_wanted(snapshot, &[2], all, &columns).await.unwrap();
    let mut rows = Vec::new();
    while let Some(batch) = reader.next(usize::MAX).await.unwrap() {
        rows.extend(rows_as_text(&batch));
    }
    rows
}

#[tokio::test]
async fn views_on_all_nodes_share_one_run_with_only_their_columns() {
    let mut relation = Relation::new(Layout::default());
    let rows: Vec<_> = (0..100).map(|number| format!("{number}|{number:x>50}|7")).collect();
    let parts = vec![Part::Rows(batch(&relation.definition.schema, &rows))];
    relation.changes.push(Arc::new(Change { at: Timestamp(1), parts, ..Change::default() }));
    relation.flush().await;
    let snapshot = relation.snapshot().await;
    let mut stored = Vec::new();
    for (columns, first) in [("v INT", "7"), ("k INT, v INT", "0|7"), ("v INT", "7")] {
        let node = Indexes::with_sizes(&relation.context, TINY_RUNS);
        let found = sorted(read_wanted(&node, &snapshot, columns).await);
        assert_eq!((found.len(), found[0].as_str()), (100, first));
        let [run] = &runs_of(&relation).await.1[..] else { panic!("a run has not been replaced") };
        assert_eq!(node.stored_bytes(&relation.definition, &[2]).await.unwrap(), run.size);
        stored.push(run.location.filename().unwrap().rsplit('-').next().unwrap().to_owned());
    }
    // The names end with the bits of the omitted columns.
    assert_eq!(stored, ["6.run", "4.run", "4.run"]);
    Indexes::new(&relation.context).sweep(&snapshot, Some(&[])).await.unwrap();
    assert!(runs_of(&relation).await.1.is_empty());
}

/// Returns the first row of an index, and the number of entries that were passed to find it.
async fn first_row(
    indexes: &Arc<Indexes>,
    relation: &Relation,
    columns: &[usize],
    is_descending: bool,
) -> (String, u64) {
    let snapshot = relation.snapshot().await;
    let mut reader = indexes.read(&snapshot, columns, vec![from(0)], is_descending).await.unwrap();
    loop {
        if let Some(row) = rows_as_text(&reader.next(1).await.unwrap().unwrap()).first() {
            return (row.clone(), reader.passed_entries());
        }
    }
}

#[tokio::test]
async fn outdated_entries_are_passed_once_and_hide_no_later_row() {
    let row = |number: i32| format!("{number}|a|{}", number % 7);
    for (columns, is_descending, ends) in
        [(&[0][..], false, [0, 600]), (&[0], true, [1999, 1399]), (&[2], false, [0, 602])]
    {
        let mut relation = numbered(2000).await;
        let indexes = Indexes::new(&relation.context);
        let removed = if is_descending { 1400..2000 } else { 0..600 };
        relation
            .change(&removed.map(|number| format!("-{}", row(number))).collect::<Vec<_>>())
            .await;
        let (first, passed) = first_row(&indexes, &relation, columns, is_descending).await;
        assert!(first == row(ends[1]) && passed > 80, "{first} after {passed}");
        let (first, passed) = first_row(&indexes, &relation, columns, is_descending).await;
        assert!(first == row(ends[1]) && passed <= 16, "{first} after {passed}");
        // The flush cancels this insertion against the deletion, so no new run has the row.
        relation.change(&[row(ends[0])]).await;
        for _ in 0..2 {
            assert_eq!(
                first_row(&indexes, &relation, columns, is_descending).await.0,
                row(ends[0])
            );
            relation.flush().await;
        }
    }
}

#[tokio::test]
async fn wasted_reads_ask_for_a_compaction_that_removes_the_outdated_entries() {
    let mut relation = numbered(30_000).await;
    let indexes = Indexes::new(&relation.context);
    relation
        .change(&(0..6000).map(|number| format!("-{number}|a|{}", number % 7)).collect::<Vec<_>>())
        .await;
    relation.flush().await;
    let (_, passed) = first_row(&indexes, &relation, &[0], false).await;
    assert!(passed >= 10_000, "{passed}");
    assert_eq!(Vec::from_iter(indexes.take_wasteful()), [URL]);
    relation.table().compact_fully().await.unwrap();
    assert_eq!(first_row(&indexes, &relation, &[0], false).await, ("6000|a|1".to_owned(), 1));
}
