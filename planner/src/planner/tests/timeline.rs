//! The scans of managed relations, and the jobs of views on the timeline.

use std::fmt::Write as _;

use rainstorm_core::connector::timeline::{Following, ManagedScan, ManagedSink, Reads};
use rainstorm_core::graph::{JobGraph, QueryTable, SourceSpec};
use rainstorm_optimizer::explain::graph_text;
use rainstorm_parser::settings::TimelineUse;

use super::*;

const MANAGED: &str = "
    CREATE TABLE events (id INT, v BIGINT, ts TIMESTAMP(3), pt AS PROCTIME(),
      WATERMARK FOR ts AS ts);
    CREATE TABLE keyed (id INT, v BIGINT, ts TIMESTAMP(3), twice AS v * 2, pt AS PROCTIME(),
      WATERMARK FOR ts AS ts, PRIMARY KEY (id) NOT ENFORCED);
    CREATE TABLE named (id INT, file STRING METADATA FROM 'file.name' VIRTUAL);
    CREATE TABLE posted (id INT, n BIGINT METADATA FROM 'offset' VIRTUAL)
      WITH ('connector' = 'http');
    CREATE TABLE cdc (id INT, v BIGINT, PRIMARY KEY (id) NOT ENFORCED) WITH (
      'connector' = 'filesystem', 'path' = '/cdc', 'format' = 'debezium-json',
      'source.monitor-interval' = '1 s');
    CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole');
    CREATE MATERIALIZED VIEW total AS SELECT SUM(v) AS v FROM events;
    CREATE MATERIALIZED VIEW sums AS SELECT id, SUM(v) AS v FROM events GROUP BY id;";

/// Plans a script, and serves the views that it creates or rebuilds, as the master would.
pub(super) fn run(session: &mut Session, text: &str) -> Vec<Step> {
    let steps = plan(session, text).unwrap_or_else(|errors| panic!("{text}: {errors}"));
    for step in &steps {
        if let Step::View(step) = step
            && let rainstorm_optimizer::steps::ViewAction::Build(build) = step.action
        {
            let view = session.catalog.exact_table(&step.name).unwrap();
            let mut record = view.materialization().unwrap();
            (record.build, record.served, record.is_suspended) = (build, Some(build), false);
            session.catalog.put_table(view.with_materialization(&record));
        }
    }
    steps
}

pub(super) fn session_with(timeline: TimelineUse, definitions: &str) -> Session {
    let mut session = Session::default();
    session.settings.use_timeline(timeline);
    run(&mut session, definitions);
    session
}

fn sources_in(graph: &JobGraph) -> Vec<SourceSpec> {
    graph.stages.iter().filter_map(|stage| stage.source.clone()).collect()
}

/// Returns the mark of each scan of the last step.
pub(super) fn marks(session: &Session, text: &str) -> Vec<Option<ManagedScan>> {
    let sources = match run(&mut session.clone(), text).pop() {
        Some(Step::Job(job)) => sources_in(&job.graph),
        Some(Step::Batch { query, .. }) => {
            let mut sources = Vec::new();
            let visit = |node: &datafusion::logical_expr::LogicalPlan| {
                if let datafusion::logical_expr::LogicalPlan::TableScan(scan) = node {
                    sources.extend(QueryTable::spec_of(&scan.source).cloned());
                }
                Ok(false)
            };
            rainstorm_binder::walk::any_node(&query.plan, visit).unwrap();
            sources
        }
        other => panic!("{text}: {other:?}"),
    };
    sources.iter().map(|source| ManagedScan::of(&source.options).unwrap()).collect()
}

/// Plans the job of a view from its stored definitions.
pub(super) fn job_of(session: &Session, name: &str) -> JobGraph {
    let view = session.table(name).unwrap();
    let record = view.materialization().unwrap();
    let (catalog, insert) = record.ticked_job(view, &session.catalog, &BTreeMap::new());
    let catalog = planner().definitions(&crate::to_script(&catalog)).unwrap();
    let settings =
        rainstorm_parser::settings::Settings::of_view(&record.settings, TimelineUse::Reads);
    let mut session = Session { catalog, settings: settings.unwrap(), ..Session::default() };
    let Some(Step::Job(job)) = run(&mut session, &insert).pop() else { panic!("no job") };
    job.graph
}

pub(super) fn followings(graph: &JobGraph) -> Vec<Option<Reads>> {
    let reads = |source: &SourceSpec| Some(ManagedScan::of(&source.options).unwrap()?.reads);
    sources_in(graph).iter().map(reads).collect()
}

pub(super) fn sink_of(graph: &JobGraph) -> ManagedSink {
    let sink = graph.stages.iter().find_map(|stage| stage.sink.as_ref()).unwrap();
    let SinkTarget::Connector { options, .. } = &sink.target else { panic!("no connector") };
    let mark = ManagedSink::of(options).unwrap().unwrap();
    assert_eq!(sink.schema, mark.relation.schema);
    mark
}

fn explained(session: &Session, text: &str) -> String {
    let Some(Step::Rows(rows)) = run(&mut session.clone(), text).pop() else { panic!("no rows") };
    pretty_format_batches(&[rows]).unwrap().to_string()
}

#[test]
fn a_scan_reads_rows_unless_it_needs_files() {
    let (session, off) =
        (session_with(TimelineUse::Reads, MANAGED), session_with(TimelineUse::None, MANAGED));
    let (rows, files) = (Some(Reads::Rows), Some(Reads::Files));
    for (text, expected) in [
        ("SELECT id FROM events", vec![rows]),
        ("SELECT twice FROM keyed", vec![rows]),
        ("SELECT * FROM total, sums", vec![rows, rows]),
        ("COPY (SELECT id FROM keyed) TO '/out.csv'", vec![rows]),
        (
            "SET 'execution.runtime-mode' = 'streaming'; SELECT a.v FROM keyed a, keyed b",
            vec![rows],
        ),
        ("SELECT id FROM keyed /*+ OPTIONS('scan.parallelism' = '1') */", vec![rows]),
        ("SELECT n FROM posted /*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */", vec![rows]),
        ("SELECT COUNT(*) FROM keyed GROUP BY TUMBLE(ts, INTERVAL '1' HOUR)", vec![rows]),
        ("SELECT id FROM SESSION(keyed, DESCRIPTOR(ts), INTERVAL '1' HOUR)", vec![rows]),
        ("SELECT file FROM named", vec![files]),
        ("SELECT LAST_VALUE(v) FROM keyed", vec![files]),
        ("INSERT INTO nowhere SELECT id FROM keyed", vec![files]),
        (
            "SELECT k.v FROM events e JOIN keyed FOR SYSTEM_TIME AS OF e.ts k ON k.id = e.id",
            vec![rows, files],
        ),
        (
            "SELECT k.v FROM events e JOIN keyed FOR SYSTEM_TIME AS OF e.pt k ON k.id = e.id",
            vec![rows, rows],
        ),
        (
            "SET 'table.sql-dialect' = 'flink'; SELECT id, LAG(v) OVER (ORDER BY ts) FROM events",
            vec![files],
        ),
        (
            "SELECT id FROM keyed /*+ OPTIONS('source.monitor-interval' = '1 s') */",
            vec![Some(Reads::Cursor)],
        ),
        ("SELECT * FROM sums /*+ OPTIONS('path' = '/copy') */", vec![None]),
        (
            "SELECT window_end FROM TABLE(TUMBLE(
               TABLE events /*+ OPTIONS('source.monitor-interval' = '1 s') */,
               DESCRIPTOR(ts), INTERVAL '1' HOUR))",
            vec![None],
        ),
    ] {
        let found: Vec<_> = marks(&session, text).into_iter().map(|it| Some(it?.reads)).collect();
        assert_eq!(found, expected, "{text}");
        assert!(marks(&off, text).iter().all(Option::is_none), "{text}");
    }
}

#[test]
fn a_query_of_rows_ranks_nothing_and_shows_no_mark() {
    let session = session_with(TimelineUse::Reads, MANAGED);
    let mut text = String::new();
    for mode in ["batch", "streaming"] {
        let query = format!(
            "SET 'execution.runtime-mode' = '{mode}';
             EXPLAIN SELECT s.id, twice FROM sums s JOIN keyed k ON k.id = s.id WHERE s.v > 1"
        );
        writeln!(text, "{}", explained(&session, &query)).unwrap();
    }
    insta::assert_snapshot!(text);
}

#[test]
fn a_job_with_checkpoints_keeps_its_plan() {
    let (mut on, text) = (
        session_with(TimelineUse::Reads, MANAGED),
        "INSERT INTO nowhere SELECT k.id FROM keyed k JOIN sums s ON s.v = k.v, posted",
    );
    let mut off = on.clone();
    off.settings.use_timeline(TimelineUse::None);
    let [on, off] = [&mut on, &mut off].map(|session| {
        let Some(Step::Job(job)) = run(session, text).pop() else { panic!("no job") };
        let ids = rainstorm_core::graph::structural_ids(&job.graph.dataflow());
        (graph_text(&job.graph), ids)
    });
    assert_eq!(on, off);
}

#[test]
fn users_cannot_write_marks_or_attributes() {
    let mut session = session_with(TimelineUse::Reads, MANAGED);
    for key in ["managed scan", "managed sink", "attribute mutable"] {
        for text in [
            format!("CREATE TABLE t (a INT) WITH ('{key}' = 'true')"),
            format!("ALTER TABLE keyed SET ('{key}' = 'true')"),
            format!("SELECT * FROM keyed /*+ OPTIONS('{key}' = 'true') */"),
        ] {
            let errors = plan(&mut session, &text).unwrap_err();
            assert!(errors.0[0].message.ends_with(&format!(" option '{key}'")), "{errors}");
        }
    }
}

#[test]
fn a_table_is_managed_if_it_declares_the_rows_of_a_chosen_directory() {
    let session = session_with(TimelineUse::Reads, MANAGED);
    let at = |name: &str| {
        let path = &session.table(name).unwrap().options["path"];
        format!("'connector' = 'filesystem', 'format' = 'parquet', 'path' = '{path}'")
    };
    let (keyless, keyed) = (Some(vec![]), Some(vec![0]));
    for (text, key) in [
        ("TABLE t (a INT, _change STRING)".to_owned(), keyless.clone()),
        ("TEMPORARY TABLE t (a INT, PRIMARY KEY (a) NOT ENFORCED)".to_owned(), keyed.clone()),
        ("TABLE t (PRIMARY KEY (a) NOT ENFORCED) AS SELECT 1 AS a".to_owned(), keyless.clone()),
        ("TABLE t LIKE keyed".to_owned(), keyed.clone()),
        ("TABLE t LIKE keyed (EXCLUDING OPTIONS)".to_owned(), keyed),
        (format!("TABLE t (id INT) WITH ({})", at("events")), keyless),
        (format!("TABLE t (_change STRING, id INT) WITH ({})", at("keyed")), None),
        (format!("TABLE t (id INT) WITH ({})", at("sums")), None),
        ("TABLE t (a INT) WITH ('changelog.column' = 'op')".to_owned(), None),
        ("TABLE t (a INT) WITH ('format' = 'debezium-json')".to_owned(), None),
        ("TABLE t LIKE cdc".to_owned(), None),
    ] {
        let mut session = session.clone();
        run(&mut session, &format!("CREATE {text}"));
        assert_eq!(session.table("t").unwrap().managed().map(|it| it.key.clone()), key, "{text}");
    }
}

/// Queries of views, each with whether its sink needs the last row of each key to be chosen first.
const VIEWS: &[(&str, bool)] = &[
    ("SELECT id, v FROM events WHERE v > 0", false),
    ("SELECT id, twice FROM keyed", false),
    ("SELECT v FROM keyed", false),
    ("SELECT v FROM total", false),
    ("SELECT COUNT(*) AS n FROM sums", false),
    ("SELECT k.id, s.v FROM keyed k JOIN sums s ON s.id = k.id", false),
    ("SELECT id, v FROM cdc", true),
    ("SELECT v, COUNT(*) AS n FROM cdc GROUP BY v", false),
    ("SELECT id, MAX(n) AS n FROM posted GROUP BY id", false),
    ("SELECT id, file FROM named", false),
    ("SELECT 1 AS a", false),
    (
        "SELECT window_end, SUM(v) AS v FROM TUMBLE(keyed, DESCRIPTOR(ts), INTERVAL '1' HOUR)
         GROUP BY window_start, window_end",
        false,
    ),
    (
        "SELECT window_end, SUM(v) AS v FROM TUMBLE(events, DESCRIPTOR(ts), INTERVAL '1' HOUR)
         GROUP BY window_start, window_end",
        false,
    ),
    ("SELECT k.v FROM events e JOIN keyed FOR SYSTEM_TIME AS OF e.ts k ON k.id = e.id", false),
    ("SELECT s.v FROM events e JOIN sums FOR SYSTEM_TIME AS OF e.pt s ON s.id = e.id", false),
    ("SELECT s.v FROM keyed k JOIN sums FOR SYSTEM_TIME AS OF k.pt s ON s.id = k.id", false),
    (
        "SELECT id, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY id ORDER BY ts DESC) AS n
         FROM events) WHERE n = 1",
        false,
    ),
    (
        "SELECT id, v FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY v ORDER BY ts DESC) AS n
         FROM keyed) WHERE n = 1",
        false,
    ),
    ("SELECT id, v FROM sums ORDER BY v DESC LIMIT 3", false),
    (
        "SELECT * FROM events MATCH_RECOGNIZE (PARTITION BY id ORDER BY ts MEASURES B.v AS v
         PATTERN (A B) DEFINE B AS B.v > A.v)",
        false,
    ),
];

#[test]
fn a_view_has_the_key_that_it_had_without_the_timeline() {
    let sessions = [TimelineUse::None, TimelineUse::Reads].map(|it| session_with(it, MANAGED));
    for (query, needs_ranking) in VIEWS {
        let [off, on] = sessions.clone().map(|mut session| {
            run(&mut session, &format!("CREATE MATERIALIZED VIEW v AS {query}"));
            session
        });
        let relation = on.table("v").unwrap().managed().unwrap();
        assert_eq!(relation.key, off.table("v").unwrap().managed().unwrap().key, "{query}");
        let graph = job_of(&on, "v");
        let sink = sink_of(&graph);
        assert_eq!((sink.relation, sink.has_upserts), (relation, false), "{query}");
        let mut operators = graph.stages.iter().flat_map(|stage| &stage.chain);
        let is_ranked = operators.any(
            |it| matches!(&it.spec, rainstorm_core::graph::OperatorSpec::TopN(it) if it.expects_one),
        );
        assert_eq!(is_ranked, *needs_ranking, "{query}");
    }
}

#[test]
fn a_view_follows_each_input_in_its_own_way() {
    let session = session_with(TimelineUse::Reads, MANAGED);
    for (from, following) in [
        ("events", Some(Following::Insertions)),
        ("events /*+ OPTIONS('source.monitor-interval' = '1 h') */", Some(Following::Insertions)),
        ("keyed", Some(Following::Changes)),
        ("sums", Some(Following::Changes)),
        ("posted", Some(Following::Offsets)),
        ("named", None),
    ] {
        let mut session = session.clone();
        run(&mut session, &format!("CREATE MATERIALIZED VIEW v AS SELECT id FROM {from}"));
        assert_eq!(followings(&job_of(&session, "v")), [following.map(Reads::Ticks)], "{from}");
    }
}

#[test]
fn views_write_weighted_rows() {
    let (mut session, mut text) = (session_with(TimelineUse::Reads, MANAGED), String::new());
    run(
        &mut session,
        "CREATE MATERIALIZED VIEW hidden AS SELECT v FROM sums WHERE v > 1;
         CREATE MATERIALIZED VIEW own AS SELECT a.id, b.v FROM keyed a JOIN keyed b ON a.v = b.id;
         SET 'table.exec.state.ttl' = '1 h';
         CREATE MATERIALIZED VIEW expiring AS SELECT id, SUM(v) AS v FROM events GROUP BY id",
    );
    for name in ["sums", "hidden", "own", "expiring"] {
        let graph = job_of(&session, name);
        let ManagedSink { relation, has_upserts, .. } = sink_of(&graph);
        let key = relation.key_names();
        writeln!(text, "{name}: key {key:?}, upserts {has_upserts}\n{}\n", graph_text(&graph))
            .unwrap();
    }
    insta::assert_snapshot!(text);
}

#[test]
fn the_freshness_goes_down_to_10_ms() {
    let create = |seconds| {
        format!("CREATE MATERIALIZED VIEW v FRESHNESS = INTERVAL '{seconds}' SECOND AS SELECT 1")
    };
    let session = session_with(TimelineUse::Reads, &create("0.01"));
    let record = session.table("v").unwrap().materialization().unwrap();
    assert_eq!(record.freshness_ms, 10);
    assert_eq!(record.settings["execution.checkpointing.interval"], "7 ms");
    assert!(plan(&mut Session::default(), &create("0.009")).is_err());
}
