//! Literals and patterns of the engine's types, as a program for 0.2.0 writes them. They name every
//! field, so a new one would not compile.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_engine::JobId;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::graph::{JobGraph, JobSettings, RestartStrategy};
use rainstorm_engine::state::{Counts, TaskSnapshot};
use rainstorm_engine::storage::Storage;
use rainstorm_engine::task::run_local;
use rainstorm_engine::time::{ClockRef, SystemClock};
use rainstorm_jobs::codec::{decode_graph, encode_graph, functions};
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;
use rainstorm_planner::user::{Role, TokenAction, UserCommand};

#[tokio::test]
async fn a_graph_with_a_literal_of_job_settings_is_sent_and_runs() {
    let settings = JobSettings {
        checkpoint_interval: None,
        idle_timeout: Some(Duration::from_secs(45)),
        stays_open: None,
        buffer_timeout: Duration::from_millis(5),
        memory_budget_bytes: 1 << 26,
        state_ttl: None,
        key_groups: 128,
        restarts: RestartStrategy::default(),
        failed_checkpoints_max: Some(3),
    };
    let clock: ClockRef = Arc::new(SystemClock);
    let text = "CREATE TABLE t (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '7');
        SELECT n FROM t";
    let script = Script { text: text.to_owned(), ..Script::default() };
    let mut steps = Planner::new(&clock).plan(&mut Session::default(), &script).unwrap();
    let Some(Step::Job(job)) = steps.pop() else { panic!("the last step is no job") };
    let JobGraph { stages, edges, settings: _ } = job.graph;
    let sent = encode_graph(&JobGraph { stages, edges, settings: settings.clone() }).unwrap();

    let graph = decode_graph(&sent, &functions(&clock)).unwrap();
    assert_eq!(graph.settings, settings);
    let context = ConnectorContext { storage: Storage::default(), clock };
    let run = run_local(JobId::new("literal"), Arc::new(graph), context);
    let rows = Box::pin(run).await.unwrap().into_iter().map(|batch| batch.num_rows());
    assert_eq!(rows.sum::<usize>(), 7);
}

#[test]
fn a_literal_of_an_empty_task_snapshot_is_the_default() {
    let empty = TaskSnapshot {
        operators: BTreeMap::new(),
        spilled: Vec::new(),
        splits: Vec::new(),
        holds: Vec::new(),
        held_bytes: 0,
        counts: Counts::default(),
        alignment: Duration::ZERO,
    };
    assert_eq!(format!("{empty:?}"), format!("{:?}", TaskSnapshot::default()));
}

#[test]
fn matches_of_roles_and_token_actions_are_exhaustive() {
    let clock: ClockRef = Arc::new(SystemClock);
    let text = "CREATE USER ada PASSWORD 'a long password' ROLE writer; SHOW TOKENS";
    let script = Script { text: text.to_owned(), ..Script::default() };
    let describe = |step| match step {
        Step::User(UserCommand::Create { role, .. }) => match role {
            Role::Reader => "reader",
            Role::Writer => "writer",
            Role::Admin => "admin",
        },
        Step::User(UserCommand::Token { action, .. }) => match action {
            TokenAction::Create { .. } => "create",
            TokenAction::Drop { .. } => "drop",
            TokenAction::Show => "show",
        },
        other => panic!("{other:?}"),
    };
    let steps = Planner::new(&clock).plan(&mut Session::default(), &script).unwrap();
    assert_eq!(steps.into_iter().map(describe).collect::<Vec<_>>(), ["writer", "show"]);
}
