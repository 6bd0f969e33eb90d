//! Tables under operating-system limits and clock changes.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use parquet::file::reader::{FileReader as _, SerializedFileReader};
use tokio::process::Command;

use crate::{Ran, run};

#[tokio::test]
async fn many_partitions_get_one_row_group_each_within_a_small_budget() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let sql = "SET 'state.memory-budget' = '24 mb'; SET 'parallelism.default' = '1';
        SET 'execution.checkpointing.interval' = '1 h';
        CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100000000',
            'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '200000');
        CREATE TABLE t (n BIGINT, s STRING, p BIGINT) PARTITIONED BY (p)
            WITH ('connector' = 'filesystem', 'path' = 'out', 'format' = 'parquet');
        INSERT INTO t SELECT n, REPEAT(CAST(n AS STRING), 30), n % 200 FROM numbers;
        SELECT count(*) AS c, sum(n) AS s FROM t WHERE n % 200 = p";
    let ran = run(here, &["sql", "--format", "csv", "-c", sql]).await;
    assert_eq!(ran.stdout, "c,s\n200000,20000100000\n", "{}", ran.stderr);
    let files = fs::read_dir(here.join("out/p=7"))
        .unwrap()
        .map(|it| File::open(it.unwrap().path()).unwrap());
    let groups = files.map(|file| SerializedFileReader::new(file).unwrap().num_row_groups());
    assert_eq!(groups.collect::<Vec<_>>(), [1]);
}

#[tokio::test]
async fn a_file_without_rights_fails_the_query_that_finds_it_by_name() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("secret.csv");
    fs::write(&file, "1\n").unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o000)).unwrap();
    let mut command = Command::new("env");
    if File::open(&file).is_ok() {
        // Root reads anything, unless it gives that up.
        let rights = "-dac_override,-dac_read_search";
        command.args(["setpriv", "--bounding-set", rights, "--inh-caps", rights]);
    }
    let sql = "CREATE TABLE t (n INT) WITH ('connector' = 'filesystem', 'path' = '*.csv', 'format' = 'csv',
        'source.monitor-interval' = '50 ms'); SELECT * FROM t LIMIT 1";
    command.args([env!("CARGO_BIN_EXE_rainstorm"), "sql", "-c", sql]).current_dir(&directory);
    let ran = Ran::from(command.output().await.unwrap());
    assert!(ran.stderr.contains("secret.csv") && ran.stderr.contains("denied"), "{}", ran.stderr);
    assert_eq!(ran.code, Some(1));
}

#[tokio::test]
async fn a_hint_gives_one_input_its_time_to_live() {
    let directory = tempfile::tempdir().unwrap();
    // Each row meets the one before it, for which the left side has to remember that.
    for (hint, rows) in [("'a' = '1 d'", 10..11), ("'a' = '1 ms', 'b' = '1 d'", 0..10)] {
        let sql = format!("SET 'parallelism.default' = '1';
            CREATE TEMPORARY TABLE t (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '4',
                'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '10');
            SELECT /*+ STATE_TTL({hint}) */ a.n FROM t AS a JOIN t AS b ON a.n + 1 = b.n");
        let ran = run(directory.path(), &["sql", "--format", "csv", "-c", &sql]).await;
        assert!(
            rows.contains(&(ran.stdout.lines().count() - 1)),
            "{hint}: {}{}",
            ran.stdout,
            ran.stderr
        );
    }
}

#[tokio::test]
async fn a_script_reports_the_loss_that_a_repair_accepts() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let sql = "CREATE TABLE t (n INT, p INT) PARTITIONED BY (p)
            WITH ('connector' = 'filesystem', 'path' = 't', 'format' = 'json');
        INSERT INTO t VALUES (1, 1), (2, 2)";
    assert_eq!(run(here, &["sql", "-c", sql]).await.code, Some(0));
    fs::remove_dir_all(here.join("t/p=1")).unwrap();
    fs::write(here.join("a.sql"), "ALTER TABLE t REPAIR; SELECT n FROM t").unwrap();
    let ran = run(here, &["run", "a.sql", "--format", "csv"]).await;
    let report = "warning: REPAIR t: removed 1 missing file, adopted 0 files\n";
    assert_eq!((&*ran.stdout, &*ran.stderr), ("n\n2\n", report));
}
