//! Tests of INSERT OVERWRITE with concurrent jobs, foreign files and system data.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;
use rainstorm_core::connector::{Committable, ConnectorContext, Sink};
use rainstorm_core::storage::Storage;
use rainstorm_core::{ErrorKind, Generation, JobId, Result};
use rainstorm_table::table_root::TableRoot;

use crate::testing::{Table, after, id, last};
use crate::{FilesystemSink, OverwriteClause, TargetRead};

/// An overwriting job that has started.
struct Running<'a> {
    table: &'a Table,
    sink: FilesystemSink,
    job: &'a str,
}

impl<'a> Running<'a> {
    async fn start(table: &'a Table, job: &'a str, clause: &OverwriteClause) -> Result<Self> {
        let mut options = BTreeMap::new();
        clause.add_to(&mut options);
        let sink = table.sink_with(&table.context(), 1, true, options);
        let snapshot = sink.snapshot().await?.unwrap();
        sink.start(&JobId::new(job), Generation(1), snapshot, true).await?;
        Ok(Self { table, sink, job })
    }

    /// Ends the job with these rows, and returns its warnings.
    async fn finish(&self, rows: &[&str]) -> Result<Vec<String>> {
        let ready = self.table.stage(&self.sink, &format!("{}-1-1-0", self.job), rows).await;
        self.sink.commit(&last(self.job, 1), &ready).await?;
        Ok(self.sink.take_warnings().await)
    }
}

fn reading(read: TargetRead) -> OverwriteClause {
    OverwriteClause { partition: Vec::new(), read }
}

async fn overwrite(
    table: &Table,
    job: &str,
    partition: &[&str],
    rows: &[&str],
) -> Result<Vec<String>> {
    let partition = partition.iter().map(|folder| (*folder).to_owned()).collect();
    let clause = OverwriteClause { partition, read: TargetRead::None };
    Running::start(table, job, &clause).await?.finish(rows).await
}

fn partitioned(mode: &str) -> Table {
    let options = [("format", "csv"), ("sink.partition-overwrite-mode", mode)];
    Table { partition_by: vec![0, 1], ..Table::new("p STRING, h INT, a INT", &options) }
}

fn put(table: &Table, name: &str, content: &str) {
    let path = table.directory.path().join("t").join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, content).unwrap();
}

fn data_files(table: &Table) -> Vec<String> {
    table.names().into_iter().filter(|name| !name.starts_with("_commits/")).collect()
}

#[tokio::test]
async fn rows_appended_after_the_read_stay_and_come_after_the_new_rows() {
    for read in [TargetRead::None, TargetRead::Snapshot] {
        let table = Table::csv();
        table.append("old", &["1"]).await;
        let writer = table.sink();
        let staged_before = table.stage(&writer, "w-1-1-0", &["3"]).await;
        let job = Running::start(&table, "z", &reading(read)).await.unwrap();
        table.append("later", &["2"]).await;
        job.finish(&["10"]).await.unwrap();
        writer.commit(&id("w", 1, 1, false), &staged_before).await.unwrap();
        assert_eq!(table.rows().await, ["10", "2", "3"]);
        let root = TableRoot::resolve("file:///t", &table.context().storage).unwrap();
        let files = root.files().await.unwrap();
        let jobs = files.iter().map(|file| file.location.as_ref().split('-').nth(1).unwrap());
        assert_eq!(jobs.collect::<Vec<_>>(), ["z", "later", "w"]);
        assert_eq!(data_files(&table).len(), 3);
    }
}

#[tokio::test]
async fn an_overwrite_fails_if_it_may_have_read_later_rows() {
    let table = Table::csv();
    table.append("old", &["1"]).await;
    let job = Running::start(&table, "o", &reading(TargetRead::Untracked)).await.unwrap();
    table.append("later", &["2"]).await;
    let error = job.finish(&["10"]).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Invalid);
    assert!(error.to_string().contains("added the file 'part-later-"), "{error}");
    job.sink.commit(&last("o", 1), &[]).await.unwrap_err();
    assert_eq!(table.rows().await, ["1", "2"]);
    assert_eq!(data_files(&table).len(), 2, "nothing staged is left");
}

#[tokio::test]
async fn a_second_listing_that_differs_makes_the_base_inexact() {
    let table = Table::csv();
    table.append("old", &["1"]).await;
    let clause = reading(TargetRead::Snapshot);
    Running::start(&table, "o", &clause).await.unwrap();
    table.append("later", &["2"]).await;
    let adopted = Running::start(&table, "o", &clause).await.unwrap();
    adopted.finish(&["10"]).await.unwrap_err();
    assert_eq!(table.rows().await, ["1", "2"]);
}

#[tokio::test]
async fn a_restored_overwrite_keeps_the_base_of_its_first_generation() {
    let table = Table::csv();
    table.append("old", &["1"]).await;
    let job = Running::start(&table, "o", &reading(TargetRead::Snapshot)).await.unwrap();
    let first = table.stage(&job.sink, "o-1-1-0", &["10"]).await;
    job.sink.commit(&id("o", 1, 1, false), &first).await.unwrap();
    table.append("later", &["2"]).await;
    let rest = table.stage(&job.sink, "o-2-1-0", &["11"]).await;
    for _ in 0..2 {
        job.sink.commit(&after("o", 2, 2, true, &[(1, 1)]), &rest).await.unwrap();
        assert_eq!(table.rows().await, ["10", "11", "2"]);
    }
    assert!(!table.names().iter().any(|name| name.contains("_held")));
}

#[tokio::test]
async fn of_two_overwrites_the_later_fails_if_it_reads_and_wins_otherwise() {
    for (read, first_rows, expected) in [
        (TargetRead::Snapshot, &["10"][..], &["10"][..]),
        (TargetRead::Snapshot, &[][..], &[][..]),
        (TargetRead::None, &["10"][..], &["20"][..]),
    ] {
        let table = Table::csv();
        table.append("old", &["1"]).await;
        let first = Running::start(&table, "a", &reading(read)).await.unwrap();
        let second = Running::start(&table, "b", &reading(read)).await.unwrap();
        first.finish(first_rows).await.unwrap();
        assert_eq!(second.finish(&["20"]).await.is_ok(), read == TargetRead::None);
        assert_eq!(table.rows().await, expected);
    }
}

#[tokio::test]
async fn appends_that_race_with_the_commit_stay() {
    let table = Table::csv();
    table.append("old", &["1"]).await;
    let job = Running::start(&table, "o", &reading(TargetRead::Snapshot)).await.unwrap();
    let rows: Vec<String> = (20..40).map(|row| row.to_string()).collect();
    let appends = rows.iter().map(|row| {
        let table = &table;
        async move { table.append(&format!("w{row}"), &[row.as_str()]).await }
    });
    futures::future::join(job.finish(&["10"]), futures::future::join_all(appends)).await.0.unwrap();
    assert_eq!(table.rows().await, [vec!["10".to_owned()], rows.clone()].concat());
}

#[tokio::test]
async fn rows_that_an_overwrite_kept_can_still_be_rolled_back() {
    let table = partitioned("dynamic");
    let writer = table.sink();
    for (epoch, row) in [(1, "a|1|1"), (2, "b|1|2")] {
        let ready = table.stage(&writer, &format!("w-1-1-{epoch}"), &[row]).await;
        writer.commit(&id("w", 1, epoch, false), &ready).await.unwrap();
    }
    overwrite(&table, "o", &[], &["c|1|3"]).await.unwrap();
    writer.roll_back(&id("w", 2, 1, false)).await.unwrap();
    assert_eq!(table.rows().await, ["a|1|1", "c|1|3"]);
}

#[tokio::test]
async fn the_clause_and_the_mode_choose_the_partitions() {
    let check = async |mode, partition: &[&str], rows: &[&str], expected: &[&str], others: &str| {
        let table = partitioned(mode);
        table.append("old", &["a|1|1", "a|2|2", "b|1|3"]).await;
        let warnings = overwrite(&table, "o", partition, rows).await.unwrap().concat();
        assert_eq!(table.rows().await, expected, "{mode} {partition:?}");
        assert_eq!(data_files(&table).len(), expected.len());
        assert!(
            warnings.contains(others) && warnings.is_empty() == others.is_empty(),
            "{warnings}"
        );
    };
    let new = ["a|1|9"];
    check("static", &[], &new, &new, "removed 2 other partitions of table 't'").await;
    check("static", &["p=a"], &new, &["a|1|9", "b|1|3"], "removed 1 other partition of").await;
    check("static", &["h=1"], &new, &["a|1|9", "a|2|2"], "removed 1 other partition of").await;
    check("static", &["p=a", "h=1"], &new, &["a|1|9", "a|2|2", "b|1|3"], "").await;
    check("dynamic", &[], &new, &["a|1|9", "a|2|2", "b|1|3"], "").await;
    check("dynamic", &["p=a"], &[], &["a|1|1", "a|2|2", "b|1|3"], "").await;
    check("dynamic", &["p=a", "h=1"], &[], &["a|2|2", "b|1|3"], "").await;
}

#[tokio::test]
async fn commits_to_other_partitions_are_no_conflict() {
    let table = partitioned("dynamic");
    table.append("old", &["a|1|1", "b|1|2"]).await;
    let job = Running::start(&table, "o", &reading(TargetRead::Untracked)).await.unwrap();
    overwrite(&table, "other", &[], &["b|1|3"]).await.unwrap();
    job.finish(&["a|1|9"]).await.unwrap();
    assert_eq!(table.rows().await, ["a|1|9", "b|1|3"]);
}

#[tokio::test]
async fn replaced_partitions_do_not_return_with_a_pack() {
    let table = partitioned("dynamic");
    table.append("old", &["a|1|0", "b|1|0", "c|1|0"]).await;
    for turn in 1..22 {
        let row = format!("{}|1|{turn}", if turn == 12 { "b" } else { "a" });
        overwrite(&table, &format!("o{turn}"), &[], &[&row]).await.unwrap();
    }
    assert_eq!(table.rows().await, ["a|1|21", "b|1|12", "c|1|0"]);
    assert_eq!(data_files(&table).len(), 3);
}

#[tokio::test]
async fn partitions_of_other_programs_are_matched_by_value() {
    let table = partitioned("static");
    put(&table, "p=a/h=07/x.csv", "a\n1\n");
    put(&table, "h=8/p=a/x.csv", "a\n2\n");
    overwrite(&table, "o", &["p=a", "h=7"], &["a|7|9"]).await.unwrap();
    assert_eq!(table.rows().await, ["a|7|9", "a|8|2"]);

    let table = partitioned("dynamic");
    put(&table, "flat.csv", "p,h,a\na,7,1\n");
    let error = overwrite(&table, "o", &[], &["a|7|9"]).await.unwrap_err().to_string();
    assert!(error.contains("'flat.csv' is not in a partition directory"), "{error}");
}

#[tokio::test]
async fn without_a_log_only_files_of_the_format_are_replaced() {
    let table = Table::csv();
    for name in ["old.csv", "sub/old.csv.gz", ".hidden", "_notes/a.csv", "sub/photo.jpg"] {
        put(&table, name, "a\n1\n");
    }
    let before = table.files();
    let error = overwrite(&table, "o", &[], &["2"]).await.unwrap_err().to_string();
    assert!(error.contains("'/t/sub/photo.jpg', which is not a .csv file"), "{error}");
    assert_eq!(table.files(), before);
    std::fs::remove_file(table.directory.path().join("t/sub/photo.jpg")).unwrap();
    overwrite(&table, "o", &[], &["2"]).await.unwrap();
    assert_eq!(data_files(&table), [".hidden", "_notes/a.csv", "part-o-1-1-0-0-0.csv"]);
}

#[tokio::test]
async fn with_a_log_unnamed_and_adopted_foreign_files_stay() {
    let table = Table::csv();
    put(&table, "old.csv", "a\n1\n");
    put(&table, "thesis.docx", "words");
    table.append("j", &["1"]).await;
    put(&table, "later.csv", "a\n1\n");
    overwrite(&table, "o", &[], &["2"]).await.unwrap();
    put(&table, "old.csv", "a\n1\n");
    overwrite(&table, "p", &[], &["3"]).await.unwrap();
    assert_eq!(table.rows().await, ["3"]);
    assert_eq!(data_files(&table), ["later.csv", "old.csv", "part-p-1-1-0-0-0.csv", "thesis.docx"]);
}

#[tokio::test]
async fn files_of_other_tables_are_never_deleted() {
    let mut table = Table::csv();
    table.options[0].1 = "file:///t/outer/inner".to_owned();
    table.append("inner", &["1"]).await;
    table.options[0].1 = "file:///t/outer".to_owned();
    let error = overwrite(&table, "o", &[], &["2"]).await.unwrap_err().to_string();
    assert!(error.contains("belongs to the table at '/t/outer/inner'"), "{error}");
    table.append("adopts", &[]).await;
    overwrite(&table, "o", &[], &["2"]).await.unwrap();
    table.options[0].1 = "file:///t/outer/inner".to_owned();
    assert_eq!(table.rows().await, ["1"]);

    let mut table = partitioned("static");
    table.append("old", &["a|1|1"]).await;
    table.options[0].1 = "file:///t/p=a".to_owned();
    let error = overwrite(&table, "o", &[], &[]).await.unwrap_err().to_string();
    assert!(error.contains("is a partition of the table at '/t'"), "{error}");
}

#[tokio::test]
async fn a_table_of_the_first_release_at_the_root_is_read_without_system_data() {
    let store = Arc::new(InMemory::new());
    let first = r#"{"author":null,"change":"append","files":[
        {"bytes":1,"file":"catalog/default","rows":null},
        {"bytes":1,"file":"jobs/gone/run","rows":null},
        {"bytes":1,"file":"jobs/ads.csv","rows":null}]}"#;
    let commit = "_commits/00000000000000000000";
    for (name, content) in [(commit, first), ("catalog/default", "x"), ("jobs/ads.csv", "1")] {
        store.put(&name.into(), content.into()).await.unwrap();
    }
    let storage = Storage::new([("sdfs".to_owned(), store as _)]);
    for url in ["sdfs:///", "sdfs:///**", "sdfs:///*/*", "sdfs:///jobs"] {
        let files = TableRoot::resolve(url, &storage).unwrap().files().await.unwrap();
        let names: Vec<&str> = files.iter().map(|file| file.location.as_ref()).collect();
        assert_eq!(names, ["jobs/ads.csv"], "{url}");
    }
    let mut table = Table::csv();
    table.options[0].1 = "sdfs:///".to_owned();
    let context = ConnectorContext { storage, ..table.context() };
    assert_eq!(table.sink_in(&context, 1, false).snapshot().await.unwrap(), None);
    table.sink_in(&context, 1, true).snapshot().await.unwrap_err();
}

#[tokio::test]
async fn documents_without_a_version_are_read_and_later_versions_are_refused() {
    let table = Table::csv();
    let author = r#"{"epoch":1,"generation":1,"job":"j","sink":"0000000000000001"}"#;
    let files = r#"[{"bytes":4,"file":"a.csv","rows":1}]"#;
    let pack = format!(
        r#"{{"commits":[{{"author":{author},"change":"append","files":{files},"number":9}}]}}"#
    );
    put(&table, "_commits/00000000000000000000-00000000000000000009", &pack);
    put(&table, "a.csv", "a\n1\n");
    put(&table, "_staging/b.csv", "a\n2\n");
    let old = r#"{"becomes":{"bytes":4,"file":"b.csv","rows":1},"staged":"_staging/b.csv"}"#;
    table.sink().commit(&id("j", 1, 2, false), &[Committable(old.to_owned())]).await.unwrap();
    assert_eq!(table.rows().await, ["1", "2"]);

    let newer = Committable(r#"{"version":2}"#.to_owned());
    let error = table.sink().commit(&id("j", 1, 3, false), &[newer]).await.unwrap_err();
    assert!(error.to_string().contains("staged file: it has version 2"), "{error}");
    put(&table, "_commits/00000000000000000011", r#"{"version":4}"#);
    let error = table.overwriting().snapshot().await.unwrap_err().to_string();
    assert!(error.contains("00000000000000000011': it has version 4"), "{error}");
}

#[tokio::test]
async fn an_overwrite_of_an_earlier_release_finishes_without_a_base() {
    let table = Table::csv();
    table.append("old", &["1"]).await;
    put(&table, "_staging/b.csv", "a\n2\n");
    let held = r#"{"staged":[{"becomes":{"bytes":4,"file":"b.csv"},"staged":"_staging/b.csv"}]}"#;
    put(&table, "_commits/_held/0000000000000001/j/00000000000000000001", held);
    table.overwriting().commit(&after("j", 2, 3, true, &[(0, 1)]), &[]).await.unwrap();
    assert_eq!(table.rows().await, ["2"]);
}

#[tokio::test]
async fn a_row_whose_partition_cannot_be_stored_fails_before_the_checkpoint() {
    let check = async |table: &Table, row: String, expected: &str| {
        let mut writer = table.sink().writer(0, "j-1-1-0").await.unwrap();
        let error = writer.write(table.batch(&[&row])).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Data);
        assert!(error.to_string().contains(expected), "{error}");
    };
    let table = partitioned("static");
    check(&table, format!("{}|1|1", "x".repeat(254)), "takes 256 bytes and the limit is 255").await;
    check(&table, format!("{}|1|1", "/".repeat(100)), "takes 302 bytes").await;
    check(&table, format!("{}|1|1", "é".repeat(127)), "takes 256 bytes").await;
    put(&table, "p=a/h=1", "");
    check(&table, "a|1|1".to_owned(), "'/t/p=a/h=1' has the name of a partition directory").await;

    let columns: Vec<String> = (0..20).map(|column| format!("c{column} STRING")).collect();
    let deep = Table::new(&columns.join(", "), &[("format", "csv")]);
    let deep = Table { partition_by: (0..19).collect(), ..deep };
    check(&deep, vec!["x".repeat(240); 20].join("|"), "the path of").await;

    let (table, longest) = (partitioned("static"), format!("{}|1|1", "x".repeat(253)));
    table.append("j", &[&longest]).await;
    assert_eq!(table.rows().await, [longest]);
}
