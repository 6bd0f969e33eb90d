//! The leader consolidates bounded results, and the command line prints them.

use std::fs::File;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::ipc::reader::StreamReader;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, RowsStarted};
use rainstorm_proto::session::statements_client::StatementsClient;
use rainstorm_proto::session::{RunEvent, RunRequest};
use rainstorm_testing::eventually;
use tonic::transport::Endpoint;

use crate::clusters::local;
use crate::{Ran, rainstorm, run, serving};

/// Defines `numbers`, which has the integers from 1, and makes queries run as jobs.
fn numbers(last: u64) -> String {
    format!(
        "CREATE TEMPORARY TABLE numbers (x BIGINT) WITH ('connector' = 'datagen',
           'fields.x.kind' = 'sequence', 'fields.x.start' = '1', 'fields.x.end' = '{last}',
           'rows-per-second' = '100000000');
         SET 'execution.runtime-mode' = 'streaming';"
    )
}

/// Calls `Statements.Run`, and returns whether the result was consolidated, its start and its
/// batches.
async fn call(address: &str, query: &str, changes: bool) -> (bool, RowsStarted, Vec<RecordBatch>) {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let mut client = StatementsClient::new(endpoint.connect().await.unwrap());
    let script = Some(ExecuteRequest { text: numbers(10) + query, ..ExecuteRequest::default() });
    let request = RunRequest { script, changes, pipe_changes: false };
    let mut events = client.run(request).await.unwrap().into_inner();
    let (mut start, mut batches) = (None, Vec::new());
    loop {
        let RunEvent { event, is_folded } = events.message().await.unwrap().unwrap();
        match event.unwrap().event.unwrap() {
            Event::RowsStarted(started) => start = Some((is_folded, started)),
            Event::Rows(rows) => {
                let read = StreamReader::try_new(&*rows.batches, None).unwrap();
                batches.extend(read.map(Result::unwrap));
            }
            Event::Failed(failed) => panic!("{failed:?}"),
            Event::Finished(_) => return start.map(|it| (it.0, it.1, batches)).unwrap(),
            _ => {}
        }
    }
}

#[tokio::test]
async fn the_leader_applies_retractions_order_and_limit_unless_changes_are_wanted() {
    let directory = tempfile::tempdir().unwrap();
    let (_cluster, address, _) = local(directory.path()).await;
    let sorted = "SELECT SUM(x) FROM numbers GROUP BY x % 4 ORDER BY MIN(x) DESC";
    let limited = &*format!("{sorted} LIMIT 2 OFFSET 1");
    for (query, changes, sums) in [
        (sorted, false, &[12, 10, 18, 15][..]),
        (limited, false, &[10, 18]),
        (limited, true, &[10, 18]),
    ] {
        let (is_folded, started, batches) = call(&address, query, changes).await;
        let schema = started.schema.clone();
        assert_eq!(StreamReader::try_new(&*schema, None).unwrap().schema().fields().len(), 1);
        let plain = RowsStarted { schema, visible: 1, bounded: true, ..RowsStarted::default() };
        assert_eq!((is_folded, started), (true, plain), "{query}");
        let [batch] = &batches[..] else { panic!("{batches:?}") };
        assert_eq!(batch.num_columns(), 1);
        assert_eq!(batch.column(0).as_primitive::<Int64Type>().values(), sums, "{query}");
    }
    let (is_folded, started, _) = call(&address, sorted, true).await;
    assert!(!is_folded && started.order_by.len() == 1, "{started:?}");
    assert!(!call(&address, "SELECT x FROM numbers", false).await.0);
}

/// The command line itself consolidates the result of a pipe.
#[tokio::test]
async fn the_leader_and_the_command_line_consolidate_a_result_alike() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    // The widest value is in the last batch of the result.
    let mut lines: Vec<_> = (0..20_000).map(|n| format!("{n},k{}\n", n % 7)).collect();
    lines.push("20000,a much longer value than all the others\n".to_owned());
    std::fs::write(here.join("in.csv"), lines.concat()).unwrap();
    let output = async |path: &str, format: &str| {
        let sql = format!(
            "SET 'execution.runtime-mode' = 'streaming';
             CREATE TEMPORARY TABLE t (n INT, k STRING)
             WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv');
             SELECT MAX(k) AS k, COUNT(*) AS c FROM t GROUP BY n ORDER BY n LIMIT 30000 OFFSET 1"
        );
        let mut command = rainstorm(here, &["sql", "--format", format, "-c", &sql]);
        let child = command.stdin(File::open(here.join("in.csv")).unwrap()).spawn().unwrap();
        let ran = Ran::from(child.wait_with_output().await.unwrap());
        assert!(ran.code == Some(0) && ran.stdout.lines().count() >= 20_000, "{}", ran.stderr);
        ran.stdout
    };
    for format in ["table", "csv", "json", "changelog"] {
        assert!(output("in.csv", format).await == output("-", format).await, "{format}");
    }
}

#[tokio::test]
async fn a_result_beyond_the_memory_of_the_leader_fails_and_stops_its_job() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let master = ["master", "--listen", "127.0.0.1:0", "--memory-limit", "4 mb"];
    let (_master, address) = serving(here, &master).await;
    let (_worker, _) = serving(here, &["worker", "--slots", "1", "--master", &address]).await;
    let sorted = async |last| {
        let sql = numbers(last) + "SELECT x FROM numbers ORDER BY x DESC";
        run(here, &["sql", "--format", "csv", "--master", &address, "-c", &sql]).await
    };
    let Ran { code, stdout, stderr } = sorted(1 << 40).await;
    assert_eq!((code, &*stdout), (Some(1), ""), "{stderr}");
    assert!(stderr.contains("the result of the query") && stderr.contains("--memory-limit"));
    eventually("the job is cancelled", async || {
        let jobs = run(here, &["jobs", "--format", "csv", "--master", &address]).await.stdout;
        jobs.contains(",cancelled,").then_some(())
    })
    .await;
    assert_eq!(sorted(3).await.stdout, "x\n3\n2\n1\n");
}
