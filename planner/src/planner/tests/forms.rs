//! The stored forms of typed objects, and their released facades.

use rainstorm_binder::hidden_options::{self, QUERY, RECORD};
use rainstorm_parser::settings::TimelineUse;
use serde_json::{Value, json};

use super::timeline::{run, session_with};
use super::*;
use crate::{to_document, to_script};

const OBJECTS: &str = "
    CREATE TABLE t (id INT PRIMARY KEY, v INT DEFAULT 1 CHECK (v > 0), gone INT);
    CREATE TABLE plain (n INT); CREATE INDEX by_v ON t (v);
    CREATE MATERIALIZED VIEW total AS SELECT SUM(v) AS v FROM t;
    CREATE SINK out FROM plain WITH ('connector' = 'print');";

fn objects() -> Session {
    let mut session = session_with(TimelineUse::Writes, OBJECTS);
    for change in ["ALTER TABLE t DROP COLUMN gone", "ALTER TABLE plain RENAME TO renamed"] {
        run(&mut session, change);
    }
    session
}

/// Returns a catalog of tables as release 0.3 stored it, with hidden options.
fn in_version_8(catalog: &rainstorm_catalog::Catalog) -> String {
    let typed = to_document(catalog);
    let mut document: Value = serde_json::from_str(typed.split_once('\n').unwrap().1).unwrap();
    for object in document["objects"].as_array_mut().unwrap() {
        let name = object["name"].as_str().unwrap().to_owned();
        let table = catalog.exact_table(&name).unwrap();
        let mut encoded = hidden_options::encode(table);
        if let Some(view) = table.view() {
            encoded.options.retain(|key, _| key != QUERY && key != RECORD);
            object["kind"] = json!("materialized_view");
            object["materialized"] = json!({ "query": view.query, "record": view.record });
        }
        object["definition"] = json!(encoded.to_sql());
        object.as_object_mut().unwrap().remove("details");
    }
    format!("-- rainstorm catalog 8\n{document:#}\n")
}

#[test]
fn every_form_reads_back_as_the_same_objects() {
    let catalog = objects().catalog;
    let typed = to_document(&catalog);
    assert!(!typed.contains("attribute ") && !typed.contains("materialized."), "{typed}");
    let hidden = in_version_8(&catalog);
    assert!(hidden.contains("'attribute sink'") && !hidden.contains("details"), "{hidden}");
    for text in [typed, hidden, to_script(&catalog)] {
        let loaded = planner().definitions(&text).unwrap();
        assert_eq!(loaded.relations().collect::<Vec<_>>(), catalog.relations().collect::<Vec<_>>());
    }
    assert_eq!(catalog.exact_table("out").unwrap().sink_input(), Some("renamed"));
}

#[test]
fn an_unknown_field_makes_only_its_object_unreadable_and_is_kept() {
    let catalog = objects().catalog;
    let edits = [
        (to_document(&catalog), r#"later":1,"takes_changes"#),
        (in_version_8(&catalog), r#"later\":1,\"takes_changes"#),
    ];
    for (document, field) in edits {
        let text = document.replace("takes_changes", field);
        let stored_again = to_document(&planner().definitions(&text).unwrap());
        let loaded = planner().definitions(&stored_again).unwrap();
        let [sink] = loaded.unreadable().collect::<Vec<_>>()[..] else { panic!("{stored_again}") };
        assert!(sink.name == "out" && sink.is_materialized_view, "{sink:?}");
        assert!(
            sink.reason.contains("newer release") && sink.reason.contains("`later`"),
            "{sink:?}"
        );
    }
}

#[test]
fn a_copy_through_the_released_types_loses_nothing() {
    let mut session = objects();
    run(&mut session, "CREATE TABLE log (n INT) APPEND ONLY");
    let released = crate::catalog::Catalog::from(session.catalog.clone());
    let mut copy = crate::session::Session::default();
    released.relations().for_each(|relation| copy.catalog.put_relation(relation.clone()));
    assert!(copy.table("TOTAL").unwrap().materialization().is_some());
    assert!(Session::from(&copy).catalog.relations().eq(session.catalog.relations()));
}

#[test]
fn append_only_refuses_changes_of_existing_rows() {
    let create = "CREATE TABLE t (id INT PRIMARY KEY, v INT) APPEND ONLY; CREATE TABLE same LIKE t";
    let mut session = session_with(TimelineUse::Writes, create);
    run(&mut session, "INSERT INTO t VALUES (1, 1) ON CONFLICT DO NOTHING");
    for sql in [
        "UPDATE t SET v = 1",
        "DELETE FROM same",
        "INSERT INTO t VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET v = 2",
        "WITH gone AS (DELETE FROM t RETURNING id) SELECT * FROM gone",
        "CREATE TABLE p (n INT) APPEND ONLY WITH ('connector' = 'print')",
        "CREATE TABLE k (n INT PRIMARY KEY NOT ENFORCED) APPEND ONLY",
    ] {
        let error = plan(&mut session, sql).unwrap_err().to_string();
        assert!(error.contains("APPEND ONLY"), "{sql}: {error}");
    }
}
