//! Operator ids are the same in every release. `tests/compat/operator-ids.sql` has the queries and their ids.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::sync::Arc;

use rainstorm_core::graph::{JobGraph, Node, hash_of, structural_ids};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::{ClockRef, SystemClock};
use rainstorm_core::{OperatorId, connector};
// It links the connectors that the queries name.
use rainstorm_engine as _;
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;
use rainstorm_runtime::migration::{release_0_1_0, single_node};
use rainstorm_runtime::operator;

const PINNED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/compat/operator-ids.sql");
/// Names the label whose empty lines are filled in.
const RECORD: &str = "COMPAT_RECORD";
const MODE: &str = "execution.runtime-mode";
/// Planning recurses.
const STACK_BYTES: usize = 256 << 20;

/// Plans the statements of a script as those of a restored job.
struct Scripts {
    planner: Planner,
    session: Session,
    version: SemanticsVersion,
}

impl Scripts {
    fn new(version: SemanticsVersion) -> Self {
        connector::register(&rainstorm_postgres::Jdbc);
        connector::register(&rainstorm_postgres::PostgresCdc);
        let clock: ClockRef = Arc::new(SystemClock);
        Self { planner: Planner::new(&clock), session: Session::default(), version }
    }

    /// Returns the jobs of the statements, and those of the materialized views that they create.
    fn plan(&mut self, text: &str, mode: &str) -> Result<Vec<JobGraph>, String> {
        let mut session = self.session.clone();
        session.settings.set(MODE, mode).expect("a mode");
        session.settings.set("parallelism.default", "2").expect("a parallelism");
        let mut graphs = self.jobs(&mut session, text)?;
        let earlier = std::mem::replace(&mut self.session, session);
        for (view, record) in self.session.catalog.materialized_views() {
            if earlier.catalog.exact_table(&view.name).is_none() {
                let (catalog, insert) = record.job(view, &self.session.catalog, &BTreeMap::new());
                let mut session = Session { catalog, ..Session::default() };
                for (key, value) in &record.settings {
                    session.settings.set(key, value).expect("a setting");
                }
                graphs.extend(self.jobs(&mut session, &insert)?);
            }
        }
        Ok(graphs)
    }

    fn jobs(&self, session: &mut Session, text: &str) -> Result<Vec<JobGraph>, String> {
        session.settings.fix_semantics_version(self.version);
        let script = Script { text: text.into(), base_directory: "/".into(), variables: [].into() };
        let steps = self.planner.plan(session, &script).map_err(|error| error.to_string())?;
        let graph = |step| if let Step::Job(job) = step { Some(job.graph) } else { None };
        let graphs: Vec<_> = steps.into_iter().filter_map(graph).collect();
        // EXPLAIN takes this from the spec, which must agree with the operator.
        for node in graphs.iter().flat_map(|graph| &graph.stages).flat_map(|stage| &stage.chain) {
            assert_eq!(node.spec.can_spill(), operator::can_spill(node), "{text}: {:?}", node.spec);
        }
        Ok(graphs)
    }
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

/// Returns the ids that today's program matches with those of a line `--> LABEL: PINNED`.
fn ids_for(label: &str, pinned: &str, graphs: &[JobGraph]) -> String {
    if label.starts_with("0.1.0") {
        let id = |id| OperatorId(u64::from_str_radix(id, 16).expect("an id"));
        let stored = pinned.split_whitespace().map(id).collect();
        return written(graphs, |nodes| release_0_1_0::ids(nodes, &stored));
    }
    let assigned = written(graphs, |nodes| nodes.iter().map(Node::id).collect());
    assert_eq!(assigned, written(graphs, structural_ids));
    assigned
}

/// Plans all queries with one version of SQL semantics, and checks the lines that have these labels.
fn check(version: SemanticsVersion, labels: &[&str]) {
    let text = fs::read_to_string(PINNED).expect("the pinned ids");
    let recorded = std::env::var(RECORD).ok().filter(|label| labels.contains(&label.as_str()));
    let (mut scripts, mut lines) = (Scripts::new(version), Vec::new());
    let (mut sql, mut planned, mut graphs) = (String::new(), String::new(), Ok(Vec::new()));
    let (mut checked, mut wrong) = (0, Vec::new());
    for line in text.lines() {
        lines.push(line.to_owned());
        let Some(note) = line.strip_prefix("--> ") else {
            let _ = writeln!(sql, "{line}");
            continue;
        };
        let Some((label, pinned)) = note.split_once(':') else {
            assert!(note.starts_with("script "), "{line}");
            scripts.session = Session::default();
            continue;
        };
        if !sql.is_empty() {
            let mode = if label.ends_with("(automatic mode)") { "automatic" } else { "streaming" };
            planned = std::mem::take(&mut sql);
            graphs = scripts.plan(&planned, mode);
        }
        match &graphs {
            _ if !labels.contains(&label) => {}
            Err(error) => wrong.push(format!("{planned}{error}")),
            Ok(graphs) => {
                let found = ids_for(label, pinned, graphs);
                checked += found.len() / 17;
                if pinned.is_empty() && recorded.as_deref() == Some(label) {
                    lines.last_mut().expect("this line").push_str(&found);
                } else if found != pinned {
                    wrong.push(format!("{planned}--> {label}:{found}"));
                }
            }
        }
    }
    if recorded.is_some() {
        fs::write(PINNED, lines.join("\n") + "\n").expect("a writable file");
    }
    let wrong = wrong.join("\n");
    assert!(wrong.is_empty(), "stopped jobs of these queries would not resume:\n{wrong}");
    assert!(checked > 2000, "only {checked} ids are pinned");
}

fn check_on_large_stack(version: SemanticsVersion, labels: &'static [&'static str]) {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let thread = thread.spawn(move || check(version, labels)).expect("a thread");
    thread.join().expect("the ids are the pinned ones");
}

#[test]
fn jobs_that_began_under_0_1_0_keep_their_ids() {
    check_on_large_stack(SemanticsVersion::V1, &["0.1.0", "0.1.0 (automatic mode)", "0.2.0"]);
}

#[test]
fn jobs_and_views_that_began_under_0_2_0_keep_their_ids() {
    check_on_large_stack(SemanticsVersion::V2, &["6becdf2b"]);
}

/// Version 3 changes none of the ids that release 0.2.0 recorded.
#[test]
fn jobs_and_views_that_began_under_0_3_0_keep_their_ids() {
    check_on_large_stack(SemanticsVersion::V3, &["6becdf2b"]);
}

#[test]
fn jobs_and_views_that_began_under_0_4_0_keep_their_ids() {
    check_on_large_stack(SemanticsVersion::V4, &["a452bad0"]);
}

/// The single-node release hashed an operator's line of EXPLAIN. The expressions here are as it printed them.
#[test]
fn queries_that_the_single_node_release_planned_differently_have_its_ids() {
    const TABLE: &str = "CREATE TABLE a (id BIGINT, i AS CAST(id % 11 AS INT), k STRING)
        WITH ('connector' = 'datagen', 'number-of-rows' = '9');";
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
        let graphs = Scripts::new(SemanticsVersion::V1).plan(&text, "streaming").expect("a plan");
        let source = hash_of("source a ", []);
        let stored = OperatorId(hash_of(&format!("GroupAggregate: {explained}"), [source]));
        let found = single_node::ids(&graphs[0].dataflow(), &[stored].into());
        assert!(found.contains(&stored), "{query}");
    }
}
