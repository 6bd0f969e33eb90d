//! Commands, their exit codes and their error messages.

use std::process::Stdio;
use std::time::Duration;

use libtest_mimic::{Failed, Trial};
use rainstorm_testing::{Cluster, ended};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::program::{expect_contains, expect_equal, program, trial};

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial("cli::a_statement_prints_its_rows", a_statement_prints_its_rows),
        trial("cli::formats_are_written_as_documented", formats_are_written_as_documented),
        trial(
            "cli::all_unknown_names_are_reported_at_once",
            all_unknown_names_are_reported_at_once,
        ),
        trial(
            "cli::nothing_runs_where_a_later_statement_is_wrong",
            nothing_runs_where_a_later_is_wrong,
        ),
        trial(
            "cli::an_unknown_setting_is_refused_with_a_suggestion",
            an_unknown_setting_is_refused,
        ),
        trial(
            "cli::a_failure_at_run_time_is_told_in_sqls_words",
            a_failure_at_run_time_is_told_in_sqls_words,
        ),
        trial("cli::a_missing_file_is_named", a_missing_file_is_named),
        trial(
            "cli::the_standard_input_is_read_as_it_comes",
            the_standard_input_is_read_as_it_comes,
        ),
        trial("cli::a_malformed_row_is_named_by_file_and_line", a_malformed_row_is_named),
        trial("cli::a_malformed_row_is_skipped_where_asked_for", a_malformed_row_is_skipped),
        trial("cli::tables_live_on_in_the_catalog", tables_live_on_in_the_catalog),
        trial("cli::a_second_engine_on_a_data_directory_is_refused", a_second_engine_is_refused),
        trial("cli::a_closed_output_ends_the_program_silently", a_closed_output_ends_silently),
        trial(
            "cli::a_print_table_whose_output_is_closed_ends_silently",
            a_print_table_whose_output_is_closed_ends_silently,
        ),
        trial(
            "cli::partitions_are_marked_when_their_time_has_passed",
            partitions_are_marked_when_their_time_has_passed,
        ),
        trial(
            "cli::a_table_gets_the_rows_of_every_job_of_one_name",
            a_table_gets_the_rows_of_every_job_of_one_name,
        ),
        trial("cli::files_go_into_sdfs_and_come_back", files_go_into_sdfs_and_come_back),
        trial("cli::local_starts_workers_and_ends_with_its_terminal", local_starts_workers),
    ]
}

async fn a_statement_prints_its_rows() -> Result<(), Failed> {
    let printed =
        Cluster::new(program).run(["sql", "-c", "SELECT 1 + 1 AS two"]).await.success()?;
    expect_equal(&printed, " two\n-----\n   2\n(1 row)\n")
}

async fn formats_are_written_as_documented() -> Result<(), Failed> {
    let sql = "SELECT CAST('2001-01-01 00:00:00' AS TIMESTAMP(3)) AS at, CAST(NULL AS BIGINT) AS n";
    let cluster = Cluster::new(program);
    let csv = cluster.run(["sql", "-c", sql, "--format", "csv"]).await.success()?;
    expect_equal(&csv, "at,n\n2001-01-01 00:00:00.000,\n")?;
    let json = cluster.run(["sql", "-c", sql, "--format", "json"]).await.success()?;
    expect_equal(&json, "{\"at\":\"2001-01-01 00:00:00.000\",\"n\":null}\n")?;
    let changes = cluster.run(["sql", "-c", "SELECT 1 AS a", "--format", "changelog"]).await;
    expect_equal(&changes.success()?, "op,a\n+I,1\n")
}

const FLIGHTS: &str = "CREATE TABLE flights (at TIMESTAMP(3), origin STRING, delay INT)
  WITH ('connector' = 'filesystem', 'path' = 'flights.csv', 'format' = 'csv');\n";

async fn all_unknown_names_are_reported_at_once() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    cluster.write("a.sql", &format!("{FLIGHTS}SELECT orign, dely FROM flights;"));
    let errors = cluster.run(["run", "a.sql"]).await.failure()?;
    expect_contains(&errors, "did you mean 'origin'")?;
    expect_contains(&errors, "did you mean 'delay'")?;
    expect_contains(&errors, "SELECT orign, dely FROM flights;")?;
    expect_contains(&errors, "^^^^^")
}

async fn nothing_runs_where_a_later_is_wrong() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    cluster.write("a.sql", "SELECT 1 AS one;\nSELEC 2;");
    let ended = cluster.run(["run", "a.sql"]).await;
    expect_equal(&ended.stdout, "")?;
    expect_contains(&ended.failure()?, "a.sql:2:1")?;
    cluster.write("b.sql", "SELECT 1 AS one;\nSELECT CAST('x' AS INT);");
    let ended = cluster.run(["run", "b.sql"]).await;
    expect_equal(&ended.stdout, "")?;
    let errors = ended.failure()?;
    expect_contains(&errors, "error[type]: cannot cast 'x' to INT")?;
    expect_contains(&errors, "b.sql:2:13")
}

async fn a_failure_at_run_time_is_told_in_sqls_words() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    cluster.write("flights.csv", "at,origin,delay\n2001-01-01 00:00:00,BOS,0\n");
    // Plain tables are DataFusion's, those with a watermark a job's.
    let streamed = FLIGHTS.replace("delay INT", "delay INT, WATERMARK FOR at AS at");
    for tables in [FLIGHTS, streamed.as_str()] {
        cluster.write("a.sql", &format!("{tables}SELECT 1 / delay FROM flights;"));
        let errors = cluster.run(["run", "a.sql"]).await.failure()?;
        expect_contains(&errors, "error: cannot compute 1 / delay\n")?;
        expect_contains(&errors, "caused by: division by zero\n")?;
        cluster.write("a.sql", &format!("{tables}SELECT CAST(origin AS INT) FROM flights;"));
        let errors = cluster.run(["run", "a.sql"]).await.failure()?;
        expect_contains(&errors, "error: cannot compute CAST(origin AS INT)\n")?;
        expect_contains(&errors, "caused by: cannot cast 'BOS' to INT\n")?;
    }
    let errors = cluster.run(["run", "a.sql"]).await.failure()?;
    expect_contains(&errors, "error: cannot compute CAST(origin AS INT)\n")
}

async fn an_unknown_setting_is_refused() -> Result<(), Failed> {
    let setting = "SET 'parallelism.defalt' = '2'";
    let errors = Cluster::new(program).run(["sql", "-c", setting]).await.failure()?;
    expect_contains(&errors, "help: did you mean 'parallelism.default'?")?;
    let given = ["sql", "-c", "SELECT 1", "--set", "parallelism.defalt=2"];
    let errors = Cluster::new(program).run(given).await.failure()?;
    expect_contains(&errors, "help: did you mean 'parallelism.default'?")
}

async fn a_missing_file_is_named() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    cluster.write("a.sql", &format!("{FLIGHTS}SELECT * FROM flights;"));
    let errors = cluster.run(["run", "a.sql"]).await.failure()?;
    expect_contains(&errors, "flights.csv")
}

async fn a_malformed_row_is_named() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    cluster.write(
        "flights.csv",
        "at,origin,delay\n2001-01-01 00:00:00,ATL,5\n2001-01-01 00:01:00,BOS,late\n",
    );
    cluster.write("a.sql", &format!("{FLIGHTS}SELECT * FROM flights;"));
    let errors = cluster.run(["run", "a.sql"]).await.failure()?;
    expect_contains(&errors, "flights.csv:3")?;
    expect_contains(&errors, "delay")
}

async fn a_malformed_row_is_skipped() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    cluster.write(
        "flights.csv",
        "at,origin,delay\n2001-01-01 00:00:00,ATL,5\nnonsense\n2001-01-01 00:01:00,BOS,7\n",
    );
    let table = FLIGHTS.replace("'format' = 'csv'", "'format' = 'csv', 'on-error' = 'skip'");
    let sql = format!("{table}SELECT origin, delay FROM flights ORDER BY delay;");
    expect_equal(&cluster.script(&sql, &["--format", "csv"]).await?, "origin,delay\nATL,5\nBOS,7\n")
}

async fn tables_live_on_in_the_catalog() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let view = "CREATE VIEW answer AS SELECT 42 AS n";
    cluster.run(["sql", "-c", view]).await.success()?;
    let rows = cluster.run(["sql", "-c", "SELECT n FROM answer", "--format", "csv"]).await;
    expect_equal(&rows.success()?, "n\n42\n")?;
    let text = "CREATE VIEW hidden AS SELECT n FROM answer; SELECT n FROM hidden;";
    expect_equal(&cluster.script(text, &["--format", "csv"]).await?, "n\n42\n")?;
    expect_contains(&cluster.script("SHOW VIEWS;", &["--format", "csv"]).await?, "answer")?;
    let views = cluster.run(["sql", "-c", "SHOW VIEWS", "--format", "csv"]).await.success()?;
    if views.contains("hidden") {
        return Err(format!("the prompt sees a script's views:\n{views}").into());
    }
    Ok(())
}

/// Jobs of one name that know nothing of each other: in another cluster, and after one was removed.
async fn a_table_gets_the_rows_of_every_job_of_one_name() -> Result<(), Failed> {
    let mut cluster = Cluster::new(program);
    let table = "CREATE TABLE kept (n INT) WITH (
      'connector' = 'filesystem', 'path' = 'kept', 'format' = 'csv');\n";
    let file = "copy.sql";
    cluster.write(file, &format!("{table}INSERT INTO kept VALUES (1), (2);"));
    for data in ["one", "other"] {
        cluster.run(["run", file, "--data", data]).await.success()?;
    }
    cluster.start_with("local", &["--workers", "1"]).await;
    for command in [["run", file].as_slice(), &["jobs", "remove", "copy"], &["run", file]] {
        cluster.run(command).await.success()?;
    }
    cluster.kill("local").await;
    let count = format!("{table}SELECT COUNT(*), SUM(n) FROM kept;");
    expect_equal(&cluster.script(&count, &["--format", "csv"]).await?, "COUNT(*),SUM(n)\n8,12\n")
}

const UNBOUNDED: &str =
    "CREATE TEMPORARY TABLE t (a BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
SELECT a FROM t;";

async fn a_second_engine_is_refused() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let mut first = cluster.spawn(["sql", "-c", UNBOUNDED, "--format", "csv"]);
    // Its first row says that it is up.
    let mut rows = BufReader::new(first.stdout.take().expect("a pipe")).lines();
    rows.next_line().await?;
    let errors = cluster.run(["sql", "-c", "SELECT 1"]).await.failure()?;
    expect_contains(&errors, "in use")?;
    let jobs = cluster.run(["jobs"]).await.success()?;
    expect_contains(&jobs, "running")?;
    first.kill().await?;
    Ok(())
}

async fn a_closed_output_ends_silently() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let mut child = cluster.spawn(["sql", "-c", UNBOUNDED, "--format", "csv"]);
    let mut stdout = child.stdout.take().expect("a pipe");
    stdout.read_exact(&mut [0; 2]).await?;
    drop(stdout);
    let ended = ended(child).await;
    expect_equal(&ended.stderr, "")
}

async fn a_print_table_whose_output_is_closed_ends_silently() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let sql =
        "CREATE TABLE ticks (n BIGINT) WITH ('connector' = 'datagen', 'rows-per-second' = '100');
      CREATE TABLE shown (n BIGINT) WITH ('connector' = 'print');
      INSERT INTO shown SELECT n FROM ticks;";
    let mut child = cluster.spawn(["sql", "-c", sql]);
    let mut stdout = child.stdout.take().expect("a pipe");
    stdout.read_exact(&mut [0; 2]).await?;
    drop(stdout);
    let ended = ended(child).await;
    expect_equal(&ended.stderr, "")
}

/// Writes a partition a day, each marked once the watermark is a day further.
const MARKED: &str = "CREATE TABLE readings (at TIMESTAMP(3), n INT, WATERMARK FOR at AS at)
  WITH ('connector' = 'filesystem', 'path' = 'readings.csv', 'format' = 'csv');
CREATE TABLE days (day STRING, n INT) PARTITIONED BY (day) WITH (
  'connector' = 'filesystem', 'path' = 'days', 'format' = 'csv',
  'sink.partition-commit.policy.kind' = 'success-file',
  'sink.partition-commit.trigger' = 'partition-time', 'sink.partition-commit.delay' = '1 d',
  'partition.time-extractor.timestamp-pattern' = '$day 00:00:00');
SET 'execution.checkpointing.interval' = '50 ms';
SET 'table.exec.source.stays-open' = '1 h';
INSERT INTO days SELECT DATE_FORMAT(at, 'yyyy-MM-dd'), n FROM readings;";

async fn partitions_are_marked_when_their_time_has_passed() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let readings = "2024-01-01 10:00:00,1\n2024-01-02 10:00:00,2\n2024-01-03 00:30:00,3\n";
    cluster.write("readings.csv", readings);
    cluster.write("days.sql", MARKED);
    let mut running = cluster.spawn(["run", "days.sql"]);
    let is_marked = |day: &str| cluster.here().join(format!("days/day={day}/_SUCCESS")).exists();
    let mut looks = tokio::time::interval(Duration::from_millis(20));
    while !is_marked("2024-01-02") {
        looks.tick().await;
        if let Some(status) = running.try_wait()? {
            return Err(format!("it ended with {status}").into());
        }
    }
    let marked = ["2024-01-01", "2024-01-02", "2024-01-03"].map(is_marked);
    running.kill().await?;
    expect_equal(&format!("{marked:?}"), "[true, true, false]")
}

async fn files_go_into_sdfs_and_come_back() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let text = "rain\n".repeat(20_000);
    let file = "rain.txt";
    cluster.write(file, &text);
    cluster.run(["fs", "put", file, "/weather/rain.txt"]).await.success()?;
    expect_equal(&cluster.run(["fs", "cat", "/weather/rain.txt"]).await.success()?, &text)?;
    expect_contains(&cluster.run(["fs", "ls", "/weather"]).await.success()?, "rain.txt")?;
    cluster.run(["fs", "rm", "/weather/rain.txt"]).await.success()?;
    cluster.run(["fs", "cat", "/weather/rain.txt"]).await.failure()?;
    Ok(())
}

async fn local_starts_workers() -> Result<(), Failed> {
    let local = Cluster::local(program, &["--workers", "2"]).await;
    let client = Cluster::new(program);
    let sql = "SELECT 1 AS one";
    let rows =
        client.run(["sql", "-c", sql, "--format", "csv", "--master", local.address("local")]).await;
    expect_equal(&rows.success()?, "one\n1\n")
}

async fn the_standard_input_is_read_as_it_comes() -> Result<(), Failed> {
    let cluster = Cluster::new(program);
    let text = "CREATE TABLE lines (n INT, s STRING) WITH (
          'connector' = 'filesystem', 'path' = '-', 'format' = 'csv');
        SELECT s, n FROM lines;";
    let mut command = cluster.command(["sql", "--format", "csv", "-c", text]);
    let mut child = command.stdin(Stdio::piped()).spawn()?;
    let mut stdin = child.stdin.take().expect("a pipe");
    let mut stdout = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    stdin.write_all(b"n,s\n1,one\n").await?;
    expect_equal(&stdout.next_line().await?.unwrap_or_default(), "s,n")?;
    for (row, line) in [("one,1", "2,two\n3,thr"), ("two,2", "ee\n"), ("three,3", "4,four")] {
        expect_equal(&stdout.next_line().await?.unwrap_or_default(), row)?;
        stdin.write_all(line.as_bytes()).await?;
    }
    drop(stdin);
    expect_equal(&stdout.next_line().await?.unwrap_or_default(), "four,4")
}
