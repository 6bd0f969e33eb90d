//! Tests of jobs that read a table while it is compacted.

use rainstorm_core::connector::{Divisible, Read, Source, Split, SplitState};
use rainstorm_core::testing::rows_as_text;
use rainstorm_table::commit::log::{CommitLog, Since};
use rainstorm_table::commit::packs::CommitRange;
use rainstorm_table::commit::record::Reason;
use rainstorm_table::commit::snapshot::Edit;

use super::{commit, compact, numbers, ranked_splits, read, snapshot, source, sweep, tables};
use crate::source::position::Position;
use crate::testing::Table;
use crate::watch::monitor;

pub(super) fn with_option(mut table: Table, key: &str, value: &str) -> Table {
    table.options.push((key.to_owned(), value.to_owned()));
    table
}

/// Resumes a worker from its placeholder splits, and returns the rows of one poll.
pub(super) async fn poll(table: &Table, state: &mut Vec<Split>) -> Vec<String> {
    let mut splits = state.drain(..).map(SplitState::unread).collect();
    let watch = source(table).watch(&mut splits).unwrap().unwrap();
    let found = watch.look().await.unwrap();
    watch.add(&found);
    *state = watch.splits();
    read(table, &found).await
}

#[tokio::test]
async fn a_follower_sees_each_row_once_after_any_pause() {
    for table in tables() {
        let table = with_option(table, "source.monitor-interval", "1 s");
        let mut state = source(&table).splits(1).await.unwrap();
        commit(&table, 1..4).await;
        assert_eq!(poll(&table, &mut state).await, numbers(1..4));
        for (first, end) in [(4, 9), (9, 25)] {
            commit(&table, first..end).await;
            compact(&table).await;
            sweep(&table).await;
        }
        assert_eq!(poll(&table, &mut state).await, numbers(4..25));
        commit(&table, 25..26).await;
        assert_eq!(poll(&table, &mut state).await, numbers(25..26));
        compact(&table).await;
        assert!(poll(&table, &mut state).await.is_empty());
    }
}

#[tokio::test]
async fn workers_that_poll_at_different_times_share_the_rows() {
    // The initial positions of this release, and of version 2 and version 1.
    for initial in [None, Some(r#"{"version":2,"files":""}"#), Some("")] {
        let table = with_option(Table::csv(), "source.monitor-interval", "1 s");
        let mut one = source(&table).splits(1).await.unwrap();
        if let Some(position) = initial {
            let begin = |split| Split { position: position.to_owned(), ..split };
            one = monitor::unknown(false).into_iter().map(begin).collect();
        }
        let mut other = one.split_off(8);
        commit(&table, 1..20).await;
        let mut rows = poll(&table, &mut one).await;
        commit(&table, 20..40).await;
        compact(&table).await;
        sweep(&table).await;
        rows.extend(poll(&table, &mut other).await);
        rows.extend(poll(&table, &mut one).await);
        rows.sort_by_key(|row| row.parse::<u64>().unwrap());
        assert_eq!(rows, numbers(1..40));
    }
}

#[tokio::test]
async fn a_job_that_follows_lines_tracks_the_commits_of_a_new_table() {
    let table = with_option(Table::csv(), "source.follow", "true");
    let mut state = source(&table).splits(1).await.unwrap();
    assert!(poll(&table, &mut state).await.is_empty());
    commit(&table, 1..3).await;
    assert_eq!(poll(&table, &mut state).await, numbers(1..3));
    commit(&table, 3..5).await;
    compact(&table).await;
    assert_eq!(poll(&table, &mut state).await, numbers(3..5));
}

#[tokio::test]
async fn a_stopped_scan_resumes_in_the_files_that_replaced_its_own() {
    for table in tables() {
        commit(&table, 1..4).await;
        let mut splits = ranked_splits(&table).await.split_off(1);
        compact(&table).await;
        assert_eq!(read(&table, &splits).await, numbers(2..4), "from the retired files");
        let whole = ranked_splits(&table).await;
        sweep(&table).await;
        splits[0].position = source(&table).open(&splits[0]).await.unwrap().position();
        assert!(Position::parse(&splits[0].position).unwrap().moved.is_some());
        commit(&table, 4..6).await;
        compact(&table).await;
        sweep(&table).await;
        source(&table).check_restore(&splits).await.unwrap();
        assert_eq!(read(&table, &splits).await, numbers(2..4));
        assert_eq!(read(&table, &whole).await, numbers(1..4));
    }
}

#[tokio::test]
async fn a_position_inside_a_file_moves_with_its_rows() {
    for table in tables() {
        commit(&table, 1..2).await;
        let rows: Vec<_> = (0..40_000).map(|number: u32| number.to_string()).collect();
        table.append("large", &rows.iter().map(String::as_str).collect::<Vec<_>>()).await;
        commit(&table, 2..3).await;
        let mut split = ranked_splits(&table).await.remove(1);
        let mut reader = source(&table).open(&split).await.unwrap();
        let Read::Rows(first) = reader.read().await.unwrap() else { panic!("no rows") };
        split.position = reader.position();
        compact(&table).await;
        let mut by_reader = rows_as_text(&first);
        while let Read::Rows(more) = reader.read().await.unwrap() {
            by_reader.extend(rows_as_text(&more));
        }
        assert_eq!(by_reader, rows, "an open reader follows the rename");
        sweep(&table).await;
        assert_eq!(read(&table, &[split]).await, rows[first.num_rows()..]);
    }
}

#[tokio::test]
async fn a_restore_that_needs_removed_rows_is_refused() {
    let table = Table::csv();
    commit(&table, 1..2).await;
    let splits = ranked_splits(&table).await;
    let table = with_option(table, "source.monitor-interval", "1 s");
    let mut behind = source(&table).splits(1).await.unwrap();
    poll(&table, &mut behind).await;
    commit(&table, 2..3).await;
    let mut current = behind.clone();
    poll(&table, &mut current).await;
    let mut snapshot = snapshot(&table).await;
    let names = snapshot.entries().iter().map(|entry| entry.name.to_owned()).collect();
    assert!(snapshot.publish(Edit::remove(names, Reason::Truncate), 0).await.unwrap());
    sweep(&table).await;
    source(&table).check_restore(&current).await.unwrap();
    for needy in [behind, splits] {
        let error = source(&table).check_restore(&needy).await.unwrap_err().to_string();
        assert!(error.contains("were removed"), "{error}");
    }
}

#[tokio::test]
async fn a_listing_that_misses_a_new_pack_is_repeated() {
    let table = Table::csv();
    commit(&table, 1..13).await;
    sweep(&table).await;
    let root = snapshot(&table).await.root().clone();
    let mut names = table.names();
    names.retain(|name| CommitRange::of_name(name).is_some_and(|it| it.first == it.last));
    let missed = CommitLog::default().read_on(&root, names.iter(), Since::Beginning).await.unwrap();
    assert_eq!(missed, Some(CommitRange::one(0).name()));
}
