//! Compares estimates from samples with the figures of all rows.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use datafusion::common::JoinType;
use datafusion::functions_aggregate::count::count_udaf;
use rainstorm_core::graph::{ChangelogJoinSpec, Emit, SourceSpec};
use rainstorm_core::hash::hash_bytes;

use super::*;
use crate::operator::testing::{call, schema};

const COLUMNS: &str = "a:int b:int";
const BLOCK_ROWS: usize = 256;

fn table(rows: i64, row: impl Fn(i64) -> (i64, i64)) -> RecordBatch {
    let (a, b): (Vec<_>, Vec<_>) = (0..rows).map(row).unzip();
    let columns = [a, b].map(|values| Arc::new(Int64Array::from(values)) as ArrayRef);
    RecordBatch::try_new(schema(COLUMNS), columns.to_vec()).unwrap()
}

fn random(row: i64, values: u64) -> i64 {
    (hash_bytes(&row.to_le_bytes()) % values) as i64
}

/// Returns the flow of a source from every `stride`th block.
fn input(node: usize, rows: &RecordBatch, stride: usize) -> Flow {
    let block = |first: usize| rows.slice(first, BLOCK_ROWS.min(rows.num_rows() - first));
    let blocks = (0..rows.num_rows()).step_by(stride * BLOCK_ROWS).map(block).collect();
    Flow::of_input(node, &rows.schema(), &Sample { blocks, rows: rows.num_rows() as u64 }).unwrap()
}

fn node(spec: OperatorSpec, ports: usize, output: &str) -> OperatorNode {
    let (inputs, output) = (vec![schema(COLUMNS); ports], schema(output));
    OperatorNode { id: OperatorId(1), spec, inputs, output }
}

fn count_by(key: usize) -> OperatorNode {
    let spec = GroupAggregateSpec {
        keys: vec![key],
        aggregates: vec![call("n:int", count_udaf(), &[])],
        input: ChangelogMode::AppendOnly,
        emit: Emit::Always,
        ttl: None,
        weights: None,
    };
    node(OperatorSpec::GroupAggregate(spec), 1, "k:int n:int")
}

fn join(join_type: JoinType, output: &str) -> OperatorNode {
    let spec = ChangelogJoinSpec {
        join_type,
        on: vec![(0, 1)],
        equal_nulls: false,
        filter: None,
        inputs: [ChangelogMode::AppendOnly; 2],
        ttl: [None; 2],
        horizon: None,
    };
    node(OperatorSpec::ChangelogJoin(spec), 2, output)
}

#[track_caller]
fn assert_near(estimate: f64, exact: f64, factor: f64) {
    assert!((1.0 / factor..=factor).contains(&(estimate / exact)), "{estimate} for {exact}");
}

#[test]
fn groups_and_their_state_are_estimated_for_clustered_and_scattered_keys() {
    for values in [7, 20_000] {
        let rows = table(200_000, |row| (row / 4, random(row, values)));
        for key in 0..2 {
            let node = count_by(key);
            let exact = Trial::run(&node, &[(0, &rows)]).unwrap();
            let (flow, bytes) =
                outcome(&node, &[vec![&input(0, &rows, 16)]], true).unwrap().unwrap();
            assert_near(flow.rows, exact.output.num_rows() as f64, 1.2);
            assert_near(bytes, exact.state_bytes, 2.0);
        }
    }
}

#[test]
fn joins_are_estimated_from_samples_and_exact_for_whole_inputs() {
    // Half of the customers have orders.
    let customers = table(20_000, |row| (row, 0));
    let orders = table(60_000, |row| (row, random(row, 10_000)));
    for (kind, output) in [
        (JoinType::Inner, "a:int b:int c:int d:int"),
        (JoinType::Left, "a:int b:int c:int d:int"),
        (JoinType::LeftSemi, COLUMNS),
        (JoinType::LeftAnti, COLUMNS),
    ] {
        let node = join(kind, output);
        // In this order, an outer join retracts rows.
        let exact = Trial::run(&node, &[(0, &customers), (1, &orders)]).unwrap();
        for (stride, factor) in [(8, 1.2), (1, 1.0)] {
            let sides = [input(0, &customers, stride), input(1, &orders, stride)];
            let ports = [vec![&sides[0]], vec![&sides[1]]];
            let (flow, bytes) = outcome(&node, &ports, true).unwrap().unwrap();
            assert_near(flow.rows, exact.output.num_rows() as f64, factor);
            assert_near(bytes, exact.state_bytes, 2.0);
        }
    }
}

#[test]
fn the_sample_of_an_outer_join_has_its_share_of_rows_without_a_partner() {
    let node = join(JoinType::Left, "a:int b:int c:int d:int");
    let left = input(0, &table(20_000, |row| (row, 0)), 8);
    for (partners, share) in [(0, 1.0), (15_000, 0.25)] {
        let right = input(1, &table(partners, |row| (0, row)), 1);
        let (flow, _) = outcome(&node, &[vec![&left], vec![&right]], false).unwrap().unwrap();
        assert_near(flow.rows, 20_000.0, 1.1);
        let nulls = flow.sample.column(2).null_count() as f64;
        assert_near(nulls / flow.sample.num_rows() as f64, share, 1.1);
    }
}

#[test]
fn an_expression_of_a_clustered_column_has_few_values() {
    let days = input(0, &table(100_000, |row| (row, row / 10_000)), 2);
    let days = days.with_output(days.sample.clone(), &[vec![0], vec![0]]);
    assert_near(days.distinct(&[1]).unwrap(), 10.0, 2.1);
}

#[test]
fn an_input_without_a_sample_leaves_the_state_unknown() {
    let source = SourceSpec {
        id: OperatorId(0),
        table: "t".to_owned(),
        connector: String::new(),
        options: BTreeMap::new(),
        table_schema: schema(COLUMNS),
        schema: schema(COLUMNS),
        filters: Vec::new(),
        limit: None,
        prepare: Vec::new(),
        watermark: None,
        query: None,
    };
    let nodes = [
        Node { kind: NodeKind::Source(&source), ports: Vec::new() },
        Node { kind: NodeKind::Operator(Cow::Owned(count_by(0))), ports: vec![vec![0]] },
    ];
    assert_eq!(estimate(&nodes, &BTreeMap::new()).states, [("GROUP BY a".to_owned(), None)]);
    let empty = [(source.id, Sample { blocks: Vec::new(), rows: 0 })].into();
    assert_eq!(estimate(&nodes, &empty).states, [("GROUP BY a".to_owned(), Some(0))]);
}
