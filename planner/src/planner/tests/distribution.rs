//! The check that rows with equal keys meet in one subtask.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_core::graph::{JobGraph, Partitioning};
use rainstorm_core::time::{ClockRef, SimulatedClock};
use rainstorm_optimizer::lower::distribution::check;
use rainstorm_optimizer::steps::{Script, Step};

use crate::Planner;

fn graph(sql: &str) -> JobGraph {
    let clock: ClockRef = Arc::new(SimulatedClock::new(0));
    let text = format!(
        "CREATE TABLE t (k BIGINT, v BIGINT, ts TIMESTAMP(3), p AS PROCTIME(), WATERMARK FOR ts AS ts)
           WITH ('connector' = 'datagen');
         SET 'parallelism.default' = '3'; {sql};"
    );
    let script = Script { text, base_directory: "/".into(), ..Script::default() };
    let steps = Planner::new(&clock).plan_steps(&mut Session::default(), &script);
    let mut jobs = steps.expect("plans").into_iter().filter_map(|step| match step {
        Step::Job(job) => Some(job.graph),
        _ => None,
    });
    jobs.next_back().expect("a job")
}

#[test]
fn whatever_is_not_together_is_found() {
    let window = "TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE))";
    let queries = [
        "SELECT k, COUNT(*) FROM t GROUP BY k".to_owned(),
        "SELECT COUNT(*) FROM t".to_owned(),
        format!("SELECT k, SUM(v) FROM {window} GROUP BY k, window_start, window_end"),
        "SELECT a.k FROM t a JOIN t b ON a.k = b.v AND a.ts BETWEEN b.ts - INTERVAL '1' SECOND AND b.ts"
            .to_owned(),
        format!(
            "SELECT a.k, b.v FROM {window} a JOIN {window} b
             ON a.k = b.v AND a.window_start = b.window_start AND a.window_end = b.window_end"
        ),
        "SELECT * FROM t LIMIT 3".to_owned(),
    ];
    for query in queries {
        let sound = graph(&query);
        check(&sound).expect("is sound");
        let mut broken = 0;
        for edge in 0..sound.edges.len() {
            let mut graph = sound.clone();
            graph.edges[edge].partitioning = Partitioning::RoundRobin;
            for stage in &mut graph.stages {
                stage.parallelism = 3;
            }
            broken += usize::from(check(&graph).is_err());
        }
        assert!(broken > 0, "{query}");
    }
}
