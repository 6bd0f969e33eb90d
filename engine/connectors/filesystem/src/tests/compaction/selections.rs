//! Tests of jobs that read a compacted table through a pattern or the directory of a partition.

use std::os::unix::fs::symlink;

use rainstorm_core::connector::Source;
use rainstorm_core::testing::schema;

use super::readers::{poll, with_option};
use super::{
    commit, compact, data_files, numbers, ranked_splits, read, rows_in_order, source, sweep, tables,
};
use crate::testing::Table;

/// Returns a table that reads `path` below the directory of another table.
fn part_of(table: &Table, path: &str) -> Table {
    let mut part = Table::csv();
    part.options.clone_from(&table.options);
    symlink(table.directory.path().join("t"), part.directory.path().join("t")).unwrap();
    with_option(part, "path", &format!("file:///t/{path}"))
}

fn write(table: &Table, name: &str, content: &str) {
    std::fs::write(table.directory.path().join("t").join(name), content).unwrap();
}

#[tokio::test]
async fn a_pattern_has_each_row_once_while_replaced_files_are_still_there() {
    let table = Table::csv();
    commit(&table, 1..13).await;
    let originals = table.files();
    compact(&table).await;
    for (name, content) in originals.iter().filter(|(name, _)| name.starts_with("part-")) {
        write(&table, name, content);
    }
    assert_eq!(rows_in_order(&part_of(&table, "*.csv")).await, numbers(1..13));
}

#[tokio::test]
async fn a_pattern_selects_rows_by_the_names_of_their_original_files() {
    for table in tables() {
        commit(&table, 1..3).await;
        table.append("other", &["7"]).await;
        commit(&table, 3..4).await;
        compact(&table).await;
        assert_eq!(rows_in_order(&part_of(&table, "part-j-*")).await, numbers(1..4));
        assert_eq!(rows_in_order(&part_of(&table, "part-other-*")).await, ["7"]);
    }
}

#[tokio::test]
async fn a_pattern_has_the_files_of_other_programs_and_not_those_deleted_by_hand() {
    let table = Table::csv();
    commit(&table, 1..3).await;
    let first = data_files(&table).remove(0);
    std::fs::remove_file(table.directory.path().join("t").join(first)).unwrap();
    write(&table, "added.csv", "a\n1\n");
    write(&table, "part-copied-1-1-0-0-0.csv", "a\n2\n");
    assert_eq!(rows_in_order(&part_of(&table, "*.csv")).await, ["1", "2", "20", "21"]);
}

#[tokio::test]
async fn a_monitor_of_a_pattern_sees_each_row_once() {
    let watches = [("source.monitor-interval", "1 s"), ("source.follow", "true")];
    for (pattern, (option, value)) in ["*.csv", "part-*"].into_iter().zip(watches) {
        let table = Table::csv();
        let part = with_option(part_of(&table, pattern), option, value);
        let mut state = source(&part).splits(1).await.unwrap();
        commit(&table, 1..4).await;
        assert_eq!(poll(&part, &mut state).await, numbers(1..4));
        commit(&table, 4..9).await;
        compact(&table).await;
        sweep(&table).await;
        assert_eq!(poll(&part, &mut state).await, numbers(4..9));
        commit(&table, 9..10).await;
        assert_eq!(poll(&part, &mut state).await, numbers(9..10));
        compact(&table).await;
        assert!(poll(&part, &mut state).await.is_empty());
    }
}

#[tokio::test]
async fn a_monitor_of_a_partition_sees_each_of_its_rows_once() {
    let mut table = Table::csv();
    (table.schema, table.partition_by) = (schema("a INT, p INT"), vec![1]);
    let part = with_option(part_of(&table, "p=1"), "source.monitor-interval", "1 s");
    let mut state = source(&part).splits(1).await.unwrap();
    table.append("one", &["1|1", "2|2"]).await;
    assert_eq!(poll(&part, &mut state).await, ["1"]);
    table.append("two", &["3|1", "4|2"]).await;
    compact(&table).await;
    assert_eq!(poll(&part, &mut state).await, ["3"]);
}

#[tokio::test]
async fn a_stopped_scan_of_a_pattern_resumes_in_the_compacted_file() {
    let table = Table::csv();
    commit(&table, 1..4).await;
    let part = part_of(&table, "*.csv");
    let splits = ranked_splits(&part).await.split_off(1);
    compact(&table).await;
    sweep(&table).await;
    source(&part).check_restore(&splits).await.unwrap();
    assert_eq!(read(&part, &splits).await, numbers(2..4));
}
