//! The first UPDATE or DELETE of a table without a key.

use rainstorm_core::connector::timeline::{Following, Reads};
use rainstorm_optimizer::steps::{ViewAction, ViewStep};
use rainstorm_parser::settings::TimelineUse;

use super::timeline::{followings, job_of, marks, run, session_with, sink_of};
use super::*;

const DEFINITIONS: &str = "
    CREATE TABLE t (id INT, v BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
    CREATE TABLE other (id INT);
    CREATE VIEW plain AS SELECT id, v FROM t WHERE v > 0;
    CREATE MATERIALIZED VIEW positive AS SELECT * FROM plain;
    CREATE MATERIALIZED VIEW sums AS SELECT id, SUM(v) AS v FROM positive GROUP BY id;
    CREATE MATERIALIZED VIEW apart AS SELECT id FROM other;";

fn rebuilds(steps: &[Step]) -> Vec<(&str, u64)> {
    let builds = steps.iter().filter_map(|step| match step {
        Step::View(ViewStep {
            name, action: ViewAction::Build(build), is_implied: true, ..
        }) => Some((name.as_str(), *build)),
        _ => None,
    });
    builds.collect()
}

fn served_key(session: &Session, view: &str) -> Vec<usize> {
    session.table(view).unwrap().managed().unwrap().key.clone()
}

#[test]
fn views_are_rebuilt_once_and_after_the_change() {
    let mut session = session_with(TimelineUse::Writes, DEFINITIONS);
    let steps = run(&mut session, "DELETE FROM t WHERE id = 1");
    assert_eq!(rebuilds(&steps[steps.len() - 2..]), [("positive", 2), ("sums", 2)]);
    assert_eq!(served_key(&session, "positive"), [2]);
    for view in ["positive", "sums"] {
        assert_eq!(followings(&job_of(&session, view)), [Some(Reads::Ticks(Following::Changes))]);
    }
    assert_eq!(rebuilds(&run(&mut session, "UPDATE t SET v = 1")), []);
}

#[test]
fn a_view_describes_its_served_build_until_the_new_one_is_served() {
    let mut session = session_with(TimelineUse::Writes, DEFINITIONS);
    let before = session.table("positive").unwrap().managed();
    plan(&mut session, "UPDATE t SET v = 1").unwrap();
    session.catalog = planner().definitions(&crate::to_document(&session.catalog)).unwrap();
    assert!(session.table("t").unwrap().is_mutable());
    assert_eq!(session.table("positive").unwrap().managed(), before);
    let next = sink_of(&job_of(&session, "positive")).relation;
    assert!(next.url().ends_with("-2") && next.key == [2], "{next:?}");
}

#[test]
fn later_statements_of_the_script_read_the_new_build() {
    let session = session_with(TimelineUse::Writes, DEFINITIONS);
    let scan = marks(&session, "UPDATE t SET v = 1; SELECT * FROM positive").remove(0).unwrap();
    assert!(scan.relation.url().ends_with("-2") && scan.relation.key == [2], "{scan:?}");
}

#[test]
fn a_view_of_the_same_script_is_built_once() {
    let mut session = session_with(TimelineUse::Writes, "SET");
    let steps = run(&mut session, &format!("{DEFINITIONS} UPDATE t SET v = 1; DELETE FROM other"));
    assert_eq!(rebuilds(&steps), []);
    for (view, key) in [("positive", 2), ("sums", 0), ("apart", 1)] {
        assert_eq!(served_key(&session, view), [key]);
        let relation = sink_of(&job_of(&session, view)).relation;
        assert!(relation.url().ends_with("-1") && relation.key == [key], "{relation:?}");
    }
}

#[test]
fn a_table_with_the_same_directory_changes_too() {
    let mut session = session_with(TimelineUse::Writes, DEFINITIONS);
    let steps = run(&mut session, "CREATE TEMPORARY TABLE same LIKE other; DELETE FROM same");
    assert_eq!(rebuilds(&steps), [("apart", 2)]);
}

#[test]
fn a_view_that_needs_insertions_is_named() {
    let mut session = session_with(TimelineUse::Writes, DEFINITIONS);
    run(
        &mut session,
        "CREATE MATERIALIZED VIEW rises AS SELECT * FROM t MATCH_RECOGNIZE (
           PARTITION BY id ORDER BY ts MEASURES B.v AS v PATTERN (A B) DEFINE B AS B.v > A.v)",
    );
    let message = plan(&mut session, "DELETE FROM t").unwrap_err().0.remove(0).message;
    let expected =
        "cannot update or delete rows of 't': materialized view 'rises' needs append-only";
    assert!(message.starts_with(expected), "{message}");
    assert!(!session.table("t").unwrap().is_mutable());
}

#[test]
fn a_script_cannot_rebuild_the_views_that_it_inherits() {
    let shared = session_with(TimelineUse::Writes, DEFINITIONS);
    let mut session = session_with(TimelineUse::Writes, "SET");
    session.catalog.inherit(&shared.catalog);
    let message = plan(&mut session, "DELETE FROM other").unwrap_err().0.remove(0).message;
    assert!(message.contains("rebuilds materialized view 'apart'"), "{message}");
}
