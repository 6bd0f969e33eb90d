//! Tests of ticks, and of errors that wait for a barrier.

use std::sync::Arc;

use datafusion::common::JoinType;
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, lit};
use datafusion::physical_expr::{PhysicalExprRef, ScalarFunctionExpr};
use rainstorm_core::Epoch;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::graph::ChangelogMode::{AppendOnly, Retract};
use rainstorm_core::graph::{
    Emit, GroupAggregateSpec, JobGraph, Nearest, OperatorSpec, ScanRequest, SortKey, SourceSpec,
    TemporalJoinSpec, TemporalSortSpec, TimeFilterSpec, WatermarkSpec,
};
use rainstorm_core::time::{Clock as _, ClockRef, SimulatedClock};

use crate::operator::testing::{call, schema};
use crate::task::run::testing::{Job, columns, settle, table, view};

fn column(name: &str, index: usize) -> PhysicalExprRef {
    Arc::new(Column::new(name, index))
}

fn with_watermark(table: SourceSpec) -> SourceSpec {
    SourceSpec { watermark: Some(WatermarkSpec { time: 0, expr: column("ts", 0) }), ..table }
}

fn sum_of(changes: &str) -> JobGraph {
    let spec = GroupAggregateSpec {
        keys: Vec::new(),
        aggregates: vec![call("s:int", sum_udaf(), &[("n", 1)])],
        input: Retract,
        weights: None,
        emit: Emit::Always,
        ttl: None,
    };
    view(
        vec![table(1, changes)],
        Retract,
        vec![(OperatorSpec::GroupAggregate(spec), schema("s:int"))],
    )
}

fn quotients_of(changes: &str) -> JobGraph {
    let quotient = Arc::new(BinaryExpr::new(lit(6_i64), Operator::Divide, column("n", 1)));
    let project = (OperatorSpec::Project(vec![quotient]), schema("q:int"));
    view(vec![table(1, changes)], Retract, vec![project])
}

#[tokio::test]
async fn a_barrier_follows_the_whole_result_of_the_changes_up_to_its_tick() {
    let mut job = Job::start(&sum_of("20: + 0 1\n 20: + 0 2\n 40: - 0 1"), &[]);
    assert_eq!(job.tick(1, 10).await, "+ ~");
    assert_eq!(job.tick(2, 20).await, "- ~, + 3");
    assert_eq!(job.tick(3, 30).await, "");
    assert_eq!(job.tick(4, 40).await, "- 3, + 2");
}

#[tokio::test]
async fn a_superseded_barrier_is_dropped() {
    let mut job = Job::start(&sum_of("10: + 0 1\n 20: + 0 2"), &[]);
    job.trigger(1, 10);
    assert_eq!(job.tick(2, 20).await, "+ 3");
}

#[tokio::test]
async fn a_split_that_a_limit_ends_within_a_tick_holds_no_barrier_back() {
    let table = SourceSpec { limit: Some(1), ..table(1, "10: + 0 1\n 10: + 0 2\n 20: + 0 3") };
    let mut job = Job::start(&view(vec![table], AppendOnly, Vec::new()), &[]);
    assert_eq!(job.tick(1, 10).await, "+ 0 1");
    assert_eq!(job.tick(2, 20).await, "");
}

#[tokio::test]
async fn alignment_does_not_pause_a_tick() {
    let aligned = |id, changes| {
        let mut table = with_watermark(table(id, changes));
        for (key, value) in [("group", "g"), ("max-drift", "1 ms")] {
            table.options.insert(format!("scan.watermark.alignment.{key}"), value.to_owned());
        }
        table
    };
    let tables = vec![aligned(1, "10: + 5000 1\n 10: + 9000 1"), aligned(2, "10: + 1 1")];
    let mut job = Job::start(&view(tables, AppendOnly, Vec::new()), &[]);
    assert_eq!(job.tick(1, 10).await.matches('+').count(), 3);
}

#[tokio::test]
async fn a_subtask_without_a_split_does_not_delay_the_watermark_of_a_tick() {
    let sort = TemporalSortSpec {
        keys: vec![SortKey { column: 0, descending: false, nulls_first: false }],
    };
    let table = with_watermark(table(1, "10: + 1 1\n 10: + 5 2"));
    let graph = view(vec![table], AppendOnly, vec![(OperatorSpec::TemporalSort(sort), columns())]);
    let mut job = Job::start(&graph, &[]);
    assert_eq!(job.tick(1, 10).await, "+ 1 1");
    assert_eq!(job.tick(2, 9000).await, "", "a tick advances no watermark");
}

#[tokio::test]
async fn a_lookup_sees_its_table_at_the_tick() {
    let mut looked_up = table(2, "10: + 7 1\n 20: + 0 8\n 20: + 0 9\n 20: + 7 2");
    ScanRequest::update(&mut looked_up.options, |scan| scan.feeds_lookups = true);
    let join = OperatorSpec::TemporalJoin(TemporalJoinSpec {
        join_type: JoinType::Inner,
        on: vec![(1, 1)],
        filter: None,
        left_time: None,
        right_time: None,
        nearest: Nearest::AtOrBefore,
        order_by: Vec::new(),
        exists: None,
    });
    let tables = vec![table(1, "10: + 0 1\n 20: + 0 2"), looked_up];
    let graph = view(tables, AppendOnly, vec![(join, schema("a:ts b:int c:ts d:int"))]);
    let mut job = Job::start(&graph, &[]);
    assert_eq!(job.tick(1, 5).await, "");
    assert_eq!(job.tick(2, 10).await, "+ 0 1 7 1");
    assert_eq!(job.tick(3, 20).await, "+ 0 2 7 2");
}

/// A view of the rows whose time is after the current time.
fn unexpired(changes: &str) -> JobGraph {
    let clock: ClockRef = Arc::new(SimulatedClock::new(0));
    let now = rainstorm_functions::registry(&clock).scalar("localtimestamp").unwrap();
    let now = ScalarFunctionExpr::try_new(now, Vec::new(), &columns(), Arc::default());
    let bound: PhysicalExprRef = Arc::new(now.unwrap());
    let value = column("ts", 0);
    let spec = TimeFilterSpec { keys: vec![1], value, bound, expires: true, is_inclusive: true };
    view(vec![table(1, changes)], AppendOnly, vec![(OperatorSpec::TimeFilter(spec), columns())])
}

#[tokio::test]
async fn a_time_predicate_follows_the_ticks_also_after_a_restore() {
    let graph = unexpired("10: + 5 1\n 10: + 15 2\n 10: + 25 3\n 20: + 18 4");
    let mut job = Job::start(&graph, &[]);
    assert_eq!(job.tick(1, 10).await, "+ 15 2, + 25 3");
    let mut restored = Job::start(&graph, &job.snapshots);
    for job in [&mut job, &mut restored] {
        job.clock.advance_to(job.clock.now_ms() + 1000);
        settle().await;
        assert_eq!(job.tick(2, 20).await, "- 15 2");
        assert_eq!(job.tick(3, 25).await, "- 25 3");
    }
}

#[tokio::test]
async fn a_barrier_that_precedes_its_trigger_waits_for_the_tick() {
    let mut job = Job::start(&unexpired("10: + 15 1"), &[]);
    assert_eq!(job.tick(1, 10).await, "+ 15 1");
    job.command(2);
    settle().await;
    job.sources.checkpoint_triggered(Epoch(2), Some(Timestamp::from_ms(20)));
    assert_eq!(job.passed(2).await, "- 15 1");
}

#[tokio::test]
async fn only_a_row_that_fails_at_the_barrier_fails_the_job() {
    let mut job = Job::start(&quotients_of("10: + 1 0\n 10: + 2 3\n 10: - 1 0\n 20: + 3 0"), &[]);
    assert_eq!(job.tick(1, 10).await, "+ 2");
    let error = "cannot compute 6 / n for the row (ts = 1970-01-01T00:00:00.003, n = 0)";
    assert_eq!(job.tick(2, 20).await, error);
}

#[tokio::test]
async fn an_error_fails_a_query_without_barriers_after_five_seconds() {
    let mut graph = quotients_of("");
    let rows = r#"{"ts": null, "n": 0}"#;
    let source = graph.stages[0].source.as_mut().unwrap();
    source.connector = "values".to_owned();
    source.options =
        [("rows", rows), ("bounded", "false")].map(|(k, v)| (k.into(), v.into())).into();
    let mut job = Job::start_as(&graph, &[], false);
    for step in 1..=10 {
        settle().await;
        assert_eq!(job.failure(), None, "before check {step}");
        job.clock.advance_to(job.clock.now_ms() + 500);
    }
    settle().await;
    assert_eq!(job.failure().unwrap(), "cannot compute 6 / n for the row (ts = NULL, n = 0)");
}
