//! Merging the definitions of a transaction with those that others have committed meanwhile.

use rainstorm_catalog::Namespace;
use rainstorm_parser::settings::TimelineUse;

use super::timeline::{run, session_with};
use super::*;

const BASE: &str = "CREATE TABLE a (n INT); CREATE TABLE b (n INT); CREATE SCHEMA s; CREATE ROLE r";

fn merged(own: &str, other: &str) -> Result<Catalog, String> {
    let base = session_with(TimelineUse::Writes, BASE);
    let [own, other] = [own, other].map(|sql| {
        let mut session = base.clone();
        run(&mut session, sql);
        session.catalog
    });
    own.rebased(&base.catalog, &other).map_err(|conflict| conflict.to_string())
}

#[test]
fn changes_of_different_objects_are_merged_with_distinct_ids() {
    let own = "CREATE TABLE c (n INT); DROP TABLE a; ALTER TABLE c RENAME TO a";
    let catalog = merged(own, "CREATE TABLE d (n INT); ALTER TABLE b ADD m INT").unwrap();
    assert_eq!(catalog.names_in(Namespace::Relation), ["a", "b", "d"]);
    assert_eq!(catalog.exact_table("b").unwrap().columns.len(), 2);
    let ids = ["b", "d", "a"].map(|name| catalog.id(Namespace::Relation, name).unwrap());
    assert!(ids[0] < ids[1] && ids[1] < ids[2] && ids[2] < catalog.next_id(), "{ids:?}");
}

#[test]
fn changes_that_meet_in_an_object_conflict_in_either_order() {
    for (one, other, object) in [
        ("ALTER TABLE a ADD m INT", "DROP TABLE a", "relation 'a'"),
        ("CREATE TABLE c (n INT)", "CREATE VIEW c AS SELECT 1 AS n", "relation 'c'"),
        ("DROP TABLE a", "CREATE MATERIALIZED VIEW v AS SELECT * FROM a", "relation 'a'"),
        ("DROP SCHEMA s", "CREATE TABLE s.t (n INT)", "schema 's'"),
        ("DROP ROLE r", "GRANT SELECT ON a TO r", "role 'r'"),
    ] {
        assert_eq!(merged(one, other).unwrap_err(), object, "{one}");
        assert_eq!(merged(other, one).unwrap_err(), object, "{other}");
    }
}
