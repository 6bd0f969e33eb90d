//! What reaches a user's terminal: escaped control characters, and results over an open pipe.

use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use rainstorm_proto::client::RowsStarted;
use rainstorm_proto::client::execute_event::Event;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;

use crate::master::{Then, job_started, rows, rows_started, start};
use crate::prompt::Prompt;
use crate::{Ran, interrupt, rainstorm, run};

const PROGRAM: &str = env!("CARGO_BIN_EXE_rainstorm");
const HOSTILE: &str = "\x1b[31m\u{9b}\u{202e}";
const ESCAPED: &str = r"\u{1b}[31m\u{9b}\u{202e}";

fn check_escaped(text: &str, times: usize) {
    assert!(!text.contains(['\x1b', '\u{9b}', '\u{202e}']), "{text:?}");
    assert_eq!(text.matches(ESCAPED).count(), times, "{text}");
}

#[tokio::test]
async fn values_names_and_errors_are_escaped_and_csv_is_exact() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let table = format!("SELECT 1 AS `{HOSTILE}`, '{HOSTILE}' AS v");
    let sql = format!("{table}; SELECT 1 AS `{HOSTILE}`, '{HOSTILE}' || CHR(10) || 'x' AS v");
    let shown = run(here, &["sql", "-c", &sql]).await.stdout;
    assert!(shown.contains("-[ record 1 ]-"), "{shown}");
    check_escaped(&shown, 4);
    let ran = run(here, &["sql", "--format", "csv", "-c", &table]).await;
    assert_eq!(ran.stdout, format!("{HOSTILE},v\n1,{HOSTILE}\n"));
    check_escaped(&run(here, &["sql", "-c", &format!("SELECT `{HOSTILE}`")]).await.stderr, 2);
}

#[tokio::test]
async fn the_log_on_standard_error_is_escaped() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("t.csv"), format!("n\n1\n{HOSTILE}\n")).unwrap();
    let sql = "CREATE TABLE t (n INT) WITH ('connector' = 'filesystem', 'path' = 't.csv',
        'format' = 'csv', 'csv.ignore-parse-errors' = 'true'); SELECT * FROM t";
    let stderr = run(directory.path(), &["sql", "-c", sql]).await.stderr;
    assert!(stderr.contains(r"[31m\u{9b}\u{202e}"), "{stderr}");
    assert!(!stderr.contains(['\x1b', '\u{9b}', '\u{202e}']), "{stderr:?}");
}

#[tokio::test]
async fn file_names_are_escaped_and_content_only_for_a_terminal() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    std::fs::write(here.join("x"), HOSTILE).unwrap();
    run(here, &["fs", "put", "x", "/a\u{9b}\u{202e}/x"]).await;
    for command in [&["ls"][..], &["ls", "-r"], &["tree"], &["du"], &["stat", "/*/x"]] {
        let shown = run(here, &[&["fs"], command].concat()).await.stdout;
        assert!(shown.contains(r"a\u{9b}\u{202e}"), "{command:?}: {shown:?}");
    }
    assert_eq!(run(here, &["fs", "cat", "/*/x"]).await.stdout, HOSTILE);
    let shown = Prompt::of_shell(here, &format!("'{PROGRAM}' fs cat '/*/x'")).ends().await;
    assert!(shown.starts_with(r"\u001b[31m\u009b\u202e"), "{shown:?}");
}

fn write_query(here: &Path, query: &str) {
    let table = "CREATE TEMPORARY TABLE t (k STRING)
        WITH ('connector' = 'filesystem', 'path' = '-', 'format' = 'csv')";
    std::fs::write(here.join("q.sql"), format!("{table}; {query}")).unwrap();
}

/// Runs a query at a terminal, and returns the pipe that is its standard input.
async fn over_open_pipe(here: &Path, query: &str) -> (Prompt, std::fs::File) {
    write_query(here, query);
    assert!(Command::new("mkfifo").arg(here.join("pipe")).status().await.unwrap().success());
    let terminal = Prompt::of_shell(here, &format!("'{PROGRAM}' run q.sql --format csv <pipe"));
    (terminal, std::fs::File::options().write(true).open(here.join("pipe")).unwrap())
}

#[tokio::test]
async fn a_terminal_shows_changes_while_the_pipe_is_open_and_then_the_final_rows() {
    let directory = tempfile::tempdir().unwrap();
    let query = "SELECT k, COUNT(*) AS n FROM t GROUP BY k";
    let (mut terminal, mut pipe) = over_open_pipe(directory.path(), query).await;
    pipe.write_all(b"a\na\n").unwrap();
    terminal.shows("op,k,n\r\n+I,a,2\r\n").await;
    pipe.write_all(b"a\n").unwrap();
    terminal.shows("+U,a,3\r\n").await;
    drop(pipe);
    let shown = terminal.ends().await;
    assert!(shown.contains("final rows\r\nk,n\r\na,3\r\n"), "{shown}");
}

#[tokio::test]
async fn a_terminal_shows_a_limited_result_whenever_it_changes() {
    let directory = tempfile::tempdir().unwrap();
    let query = "SELECT k, COUNT(*) AS n FROM t GROUP BY ROLLUP (k) ORDER BY n DESC, k LIMIT 2";
    let (mut terminal, mut pipe) = over_open_pipe(directory.path(), query).await;
    pipe.write_all(b"a\na\nb\n").unwrap();
    terminal.shows("so far\r\nk,n\r\n,3\r\na,2\r\n").await;
    pipe.write_all(b"b\nb\n").unwrap();
    terminal.shows("so far\r\nk,n\r\n,5\r\nb,3\r\n").await;
    drop(pipe);
    terminal.ends().await;
}

#[tokio::test]
async fn a_pipe_that_ends_gives_only_final_rows() {
    let directory = tempfile::tempdir().unwrap();
    write_query(directory.path(), "SELECT k, COUNT(*) AS __weight FROM t GROUP BY k");
    let mut command = rainstorm(directory.path(), &["run", "q.sql", "--format", "csv"]);
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(b"a\na\n").await.unwrap();
    let ran = Ran::from(child.wait_with_output().await.unwrap());
    assert_eq!((ran.code, &*ran.stdout, &*ran.stderr), (Some(0), "k,__weight\na,2\n", ""));
}

#[tokio::test]
async fn a_last_column_may_have_the_name_of_the_weights() {
    let directory = tempfile::tempdir().unwrap();
    let sql = "SELECT 1 AS a, 2 AS __weight";
    let ran = run(directory.path(), &["sql", "--format", "csv", "-c", sql]).await;
    assert_eq!(ran.stdout, "a,__weight\n1,2\n");
}

#[tokio::test]
async fn an_interrupt_prints_the_rows_so_far_only_of_a_pipe() {
    let directory = tempfile::tempdir().unwrap();
    let counts = std::sync::Arc::new(arrow::array::Int64Array::from(vec![1, 1, 2]));
    let changes = arrow::array::RecordBatch::try_from_iter([("n", counts as _)]).unwrap();
    for (reads_pipe, expected) in [(true, "n\n2\n"), (false, "")] {
        let events = vec![
            job_started(),
            Event::RowsStarted(RowsStarted { reads_pipe, ..rows_started(&changes, true, true) }),
            rows(&changes, Some(vec![1, -1, 1])),
            Event::Warning("the rows have arrived".to_owned()),
        ];
        let (address, _) = start(events, Then::Wait, false).await;
        write_query(directory.path(), "");
        let arguments = ["run", "q.sql", "--master", &address, "--format", "csv"];
        let mut child = rainstorm(directory.path(), &arguments).spawn().unwrap();
        let (mut stderr, mut notes) = (BufReader::new(child.stderr.take().unwrap()), String::new());
        stderr.read_line(&mut notes).await.unwrap();
        interrupt(&child).await;
        stderr.read_to_string(&mut notes).await.unwrap();
        let ran = Ran::from(child.wait_with_output().await.unwrap());
        assert_eq!((ran.code, &*ran.stdout), (Some(130), expected));
        assert_eq!(notes.contains("partial result"), reads_pipe, "{notes}");
    }
}
