//! Operator ids are the same in every release. `tests/compat/operator-ids.sql` has the queries and their ids.

use std::fmt::Write as _;
use std::sync::Arc;

use rainstorm_engine::OperatorId;
use rainstorm_engine::graph::{JobGraph, Node, hash_of, structural_ids};
use rainstorm_engine::migration::{release_0_1_0, single_node};
use rainstorm_engine::semantics::SemanticsVersion;
use rainstorm_engine::time::{ClockRef, SystemClock};
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;

const PINNED: &str = include_str!("../../tests/compat/operator-ids.sql");
const MODE: &str = "execution.runtime-mode";
/// Planning recurses.
const STACK_BYTES: usize = 256 << 20;

/// Plans statements in a session, as streams unless they are marked otherwise. The ids were recorded
/// under version 1 of SQL semantics, with which a job that has them is restored.
fn plan(planner: &Planner, session: &mut Session, text: &str, mode: &str) -> Vec<JobGraph> {
    session.settings.fix_semantics_version(SemanticsVersion::V1);
    session.settings.set(MODE, mode).expect("a mode");
    session.settings.set("parallelism.default", "2").expect("a parallelism");
    let script = Script { text: text.into(), base_directory: "/".into(), variables: [].into() };
    let steps = planner.plan(session, &script).unwrap_or_else(|error| panic!("{text}{error}"));
    let graph = |step| if let Step::Job(job) = step { Some(job.graph) } else { None };
    steps.into_iter().filter_map(graph).collect()
}

/// Writes the ids of all sources, stateful operators and sinks in ascending order.
fn written(graphs: &[JobGraph], ids_of: impl Fn(&[Node<'_>]) -> Vec<OperatorId>) -> String {
    let mut ids = Vec::new();
    for nodes in graphs.iter().map(JobGraph::dataflow) {
        let all = nodes.iter().zip(ids_of(&nodes));
        ids.extend(all.filter(|(node, _)| node.is_checkpointed()).map(|(_, id)| id));
    }
    ids.sort();
    ids.iter().fold(String::new(), |mut text, id| {
        let _ = write!(text, " {id}");
        text
    })
}

fn check_all() {
    let clock: ClockRef = Arc::new(SystemClock);
    let (planner, mut session) = (Planner::new(&clock), Session::default());
    let (mut sql, mut graphs, mut checked, mut wrong) = (String::new(), Vec::new(), 0, Vec::new());
    let mut planned = String::new();
    for line in PINNED.lines() {
        let Some(note) = line.strip_prefix("--> ") else {
            let _ = writeln!(sql, "{line}");
            continue;
        };
        let (label, pinned) = note.split_once(':').unwrap_or((note, ""));
        let found = match label {
            "0.1.0" | "0.1.0 (automatic mode)" => {
                let mode = if label == "0.1.0" { "streaming" } else { "automatic" };
                planned = std::mem::take(&mut sql);
                graphs = plan(&planner, &mut session, &planned, mode);
                let id = |id| OperatorId(u64::from_str_radix(id, 16).expect("an id"));
                let stored = pinned.split_whitespace().map(id).collect();
                written(&graphs, |nodes| release_0_1_0::ids(nodes, &stored))
            }
            "0.2.0" => {
                let assigned = written(&graphs, |nodes| nodes.iter().map(Node::id).collect());
                assert_eq!(assigned, written(&graphs, structural_ids), "{planned}");
                assigned
            }
            _ => {
                assert!(label.starts_with("script "), "{line}");
                session = Session::default();
                continue;
            }
        };
        checked += found.len() / 17;
        if found != pinned {
            wrong.push(format!("{planned}--> {label}:{found}"));
        }
    }
    assert!(
        wrong.is_empty(),
        "stopped jobs of these queries would not resume:\n{}",
        wrong.join("\n")
    );
    assert!(checked > 2000, "only {checked} ids are pinned");
}

#[test]
fn every_pinned_query_has_the_ids_that_each_release_gave_it() {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(check_all);
    thread.expect("a thread").join().expect("the ids are the pinned ones");
}

/// The single-node release hashed an operator's line of EXPLAIN. The expressions here are as it printed them.
#[test]
fn queries_that_the_single_node_release_planned_differently_have_its_ids() {
    const TABLE: &str = "CREATE TABLE a (id BIGINT, i AS CAST(id % 11 AS INT), k STRING)
        WITH ('connector' = 'datagen', 'number-of-rows' = '9');";
    let clock: ClockRef = Arc::new(SystemClock);
    for (query, explained) in [
        (
            "SELECT k, SUM(id - (i - 1)) FROM a GROUP BY k",
            "keys [k], [sum(id - CAST(id % 11 AS BIGINT) - 1)]",
        ),
        (
            "SELECT k, SUM(COALESCE(i, 0)) FROM a GROUP BY k",
            "keys [k], [sum(CASE WHEN CAST(id % 11 AS BIGINT) IS NOT NULL \
             THEN CAST(id % 11 AS BIGINT) ELSE 0 END)]",
        ),
        (
            "SELECT k, SUM(id / 2) FILTER (WHERE i > 3 AND i < 9) FROM a GROUP BY k",
            "keys [k], [sum(id / 2) FILTER (WHERE id % 11 > 3 AND id % 11 < 9)]",
        ),
        ("SELECT DISTINCT k FROM a", "keys [k], []; at the end"),
    ] {
        let text = format!("{TABLE}{query}");
        let graphs = plan(&Planner::new(&clock), &mut Session::default(), &text, "streaming");
        let source = hash_of("source a ", []);
        let stored = OperatorId(hash_of(&format!("GroupAggregate: {explained}"), [source]));
        let found = single_node::ids(&graphs[0].dataflow(), &[stored].into());
        assert!(found.contains(&stored), "{query}");
    }
}
