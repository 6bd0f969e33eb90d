//! The operators of job graphs, and their ids.

use std::collections::BTreeMap;

use rainstorm_core::OperatorId;
use rainstorm_core::graph::{OperatorNode, OperatorSpec, Stage};
use rainstorm_optimizer::steps::Step;

use super::explain::{SOURCE, graphs, plan};

#[test]
fn ids_do_not_depend_on_parallelism() {
    let ids = |parallelism| {
        let query = include_str!("../../../../sql-examples/nexmark/q5.sql");
        let steps = plan(&format!("{SOURCE}{query}"), parallelism).unwrap();
        let Some(Step::Job(job)) = steps.into_iter().find(|step| matches!(step, Step::Job(_)))
        else {
            panic!("a job")
        };
        let stages = job.graph.stages;
        let mut ids: Vec<u64> = stages
            .iter()
            .flat_map(|stage| stage.chain.iter().map(|operator| operator.id.0))
            .collect();
        ids.sort_unstable();
        ids
    };
    // A partial aggregation may precede an exchange. It has no checkpointed state.
    let (one, three) = (ids(1), ids(3));
    assert!(one.iter().all(|id| three.contains(id)), "{one:?} {three:?}");
}

#[test]
fn inserts_that_change_places_keep_their_states() {
    let tables = ["some", "others"].map(|name| {
        format!("CREATE TABLE {name} (auction BIGINT, n BIGINT) WITH ('connector' = 'print');")
    });
    let count = |into: &str, of: &str| {
        format!(
            "INSERT INTO {into} SELECT auction, COUNT(*) FROM bid WHERE price {of} GROUP BY auction;"
        )
    };
    // The ids, keyed by the table that each count is written to.
    let ids = |inserts: [String; 2]| -> BTreeMap<String, OperatorId> {
        let text = [SOURCE, &tables.concat(), &inserts.concat()].concat();
        let steps = plan(&text, 1).unwrap();
        let Some(Step::Job(job)) = steps.into_iter().find(|step| matches!(step, Step::Job(_)))
        else {
            panic!("a job")
        };
        let is_count = |it: &&OperatorNode| matches!(it.spec, OperatorSpec::GroupAggregate(_));
        let of_table = |stage: &Stage| {
            let count = stage.chain.iter().find(is_count)?;
            Some((stage.sink.as_ref()?.table.clone(), count.id))
        };
        job.graph.stages.iter().filter_map(of_table).collect()
    };
    let (some, others) = (count("some", "> 7"), count("others", "<= 7"));
    let before = ids([some.clone(), others.clone()]);
    assert_eq!(before.len(), 2);
    assert_ne!(before["some"], before["others"]);
    assert_eq!(ids([others, some]), before);
    // Stateless operators may change.
    assert_eq!(ids([count("some", "> 8"), count("others", "<= 8")]), before);
}

#[test]
fn what_is_done_to_changelogs_has_the_names_that_flink_gives_it() {
    let table = |name: &str, key: &str, mode: &str| {
        format!(
            "CREATE TABLE {name} (k INT, v INT, PRIMARY KEY ({key}) NOT ENFORCED) WITH (
               'connector' = 'filesystem', 'path' = 'file:///{name}', 'format' = 'csv',
               'source.monitor-interval' = '1 s', 'changelog.column' = 'op', 'changelog.mode' = '{mode}');"
        )
    };
    for mode in ["all", "upsert"] {
        let tables = table("a", "k", mode) + &table("b", "v", "upsert");
        let steps = plan(&format!("{tables} EXPLAIN INSERT INTO b SELECT * FROM a;"), 1).unwrap();
        let Some(Step::Rows(rows)) = steps.last() else { panic!("rows") };
        let text =
            arrow::util::pretty::pretty_format_batches(&[(*rows).clone()]).unwrap().to_string();
        for name in ["ChangelogNormalize", "UpsertMaterialize"] {
            assert_eq!(text.matches(name).count(), 1, "{text}");
        }
        assert_eq!(text.contains("-- upserts"), mode == "upsert", "{text}");
        assert!(text.contains("Sink: b (filesystem); upserts"), "{text}");
    }
}

#[test]
fn windows_are_warned_of_only_where_the_watermark_is_lost() {
    let warns = |rows: &str| {
        let query = format!(
            "WITH t AS ({rows}) SELECT window_start FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '4' SECOND));"
        );
        let table = "CREATE TABLE a (k INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts) WITH ('connector' = 'datagen');";
        graphs(&plan(&format!("{table}{query}"), 1).unwrap()).contains("no watermark advances")
    };
    assert!(!warns("SELECT ts FROM a"));
    assert!(warns("SELECT a.ts FROM a JOIN a AS b ON a.k = b.k"));
}

#[test]
fn a_changelog_source_has_state_only_where_a_retraction_needs_it() {
    let graph = |statements: &str| {
        let table = |name: &str, key: &str| {
            format!(
                "CREATE TABLE {name} (k INT, v INT, PRIMARY KEY ({key}) NOT ENFORCED, p AS PROCTIME(),
                   origin STRING METADATA FROM 'source.table' VIRTUAL,
                   seen TIMESTAMP_LTZ(3) METADATA FROM 'source.timestamp' VIRTUAL)
                 WITH ('connector' = 'filesystem', 'path' = 'file:///{name}',
                   'format' = 'debezium-json', 'source.monitor-interval' = '1 s');"
            )
        };
        let tables = table("a", "k") + &table("b", "k") + &table("c", "v");
        graphs(&plan(&format!("{tables} {statements};"), 2).unwrap())
    };
    for stateless in
        ["SELECT k, v + 1 FROM a WHERE v > 1", "INSERT INTO b SELECT k, v FROM a WHERE v > 1"]
    {
        assert!(!graph(stateless).contains("state:"), "{}", graph(stateless));
    }
    assert!(graph("SELECT k, p FROM a").contains("Materialize"));
    assert!(graph("SELECT k, seen FROM a").contains("ChangelogNormalize: key [k, v"));
    assert!(graph("SELECT k FROM a WHERE origin = 't'").contains("ChangelogNormalize: key [k, v]"));
    assert!(graph("INSERT INTO c SELECT k, v FROM a").contains("UpsertMaterialize"));
    let repeated = graph(
        "SET 'table.exec.source.cdc-events-duplicate' = 'true'; SELECT v FROM a WHERE k > 1 AND v > 2",
    );
    let place = |text| repeated.find(text).unwrap_or_else(|| panic!("{text} in {repeated}"));
    assert!(place("k > 1") < place("ChangelogNormalize: key [k]"));
    assert!(place("ChangelogNormalize: key [k]") < place("v > 2"));
}
