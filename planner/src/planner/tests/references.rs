//! What the names in a stored definition refer to.

use rainstorm_catalog::{Catalog, MaterializedView};
use rainstorm_parser::settings::TimelineUse;
use serde_json::Value;

use super::timeline::{run, session_with};
use super::*;
use crate::{to_document, to_script};

const SHOP: &str = "
    CREATE SCHEMA s;
    CREATE TABLE orders (id INT, net INT, tax INT);
    CREATE TABLE refunds (id INT, net INT);
    CREATE VIEW gross AS SELECT orders.id, net + tax AS gross FROM orders;
    CREATE VIEW repaid AS SELECT gross.id, net FROM gross JOIN refunds ON gross.id = refunds.id;
    CREATE MATERIALIZED VIEW taxes AS SELECT SUM(tax) AS tax FROM orders";

fn session_after(statements: &[&str]) -> Session {
    let mut session = session_with(TimelineUse::Writes, SHOP);
    for statement in statements {
        run(&mut session, statement);
    }
    session
}

fn texts(catalog: &Catalog, names: &[&str]) -> Vec<String> {
    let text = |name: &&str| match catalog.exact_relation(name).unwrap() {
        Relation::View(view) => view.query_sql.clone(),
        other => MaterializedView::of(other.table().unwrap()).unwrap().query,
    };
    names.iter().map(text).collect()
}

/// Loads a catalog with the views from before some statements, and the other objects from after them.
fn with_former_texts(statements: &[&str]) -> Catalog {
    let mut session = session_after(&[]);
    let parsed = |catalog: &Catalog| -> Value {
        let (_, files) = StoredCatalog::default().next(catalog, catalog);
        serde_json::from_str(files.head.split_once('\n').unwrap().1).unwrap()
    };
    let before = parsed(&session.catalog);
    for statement in statements {
        run(&mut session, statement);
    }
    let mut after = parsed(&session.catalog);
    let pairs = after["objects"].as_array_mut().unwrap().iter_mut();
    for (object, former) in pairs.zip(before["objects"].as_array().unwrap()) {
        if former["kind"].as_str().unwrap().ends_with("view") {
            object.clone_from(former);
        }
    }
    planner().stored_catalog(&format!("-- rainstorm catalog 9\n{after}"), &[]).unwrap().0
}

#[test]
fn a_stored_text_follows_the_ids_of_its_relations() {
    let catalog = with_former_texts(&[
        "ALTER TABLE orders RENAME TO sales",
        "ALTER TABLE refunds RENAME TO orders",
        "ALTER TABLE sales SET SCHEMA s",
        "CREATE TABLE refunds (id INT, net INT)",
    ]);
    assert_eq!(
        texts(&catalog, &["gross", "repaid", "taxes"]),
        [
            "SELECT orders.id, net + tax AS gross FROM s.sales AS orders",
            "SELECT gross.id, net FROM gross JOIN orders AS refunds ON gross.id = refunds.id",
            "SELECT SUM(tax) AS tax FROM s.sales",
        ]
    );
    assert!(catalog.exact_table("refunds").is_some());
}

#[test]
fn a_stored_text_follows_the_ids_of_its_columns() {
    let catalog = with_former_texts(&[
        "ALTER TABLE orders RENAME COLUMN net TO swapped",
        "ALTER TABLE orders RENAME COLUMN tax TO net",
        "ALTER TABLE orders RENAME COLUMN swapped TO tax",
        "ALTER TABLE orders RENAME TO sales",
    ]);
    let [gross, taxes] = &texts(&catalog, &["gross", "taxes"])[..] else { unreachable!() };
    assert_eq!(gross.replace("orders.", ""), "SELECT id, tax + net AS gross FROM sales AS orders");
    assert!(taxes.ends_with("net) AS tax FROM sales"), "{taxes}");
    assert_eq!(catalog.exact_table("sales").unwrap().id_of("tax"), "net");
}

#[test]
fn a_relation_in_another_case_takes_no_name_from_a_view() {
    let views = "CREATE VIEW v AS SELECT Refunds.id FROM Refunds;
        CREATE MATERIALIZED VIEW m AS SELECT id FROM REFUNDS; CREATE MATERIALIZED VIEW n AS SELECT * FROM v";
    for statement in [
        "CREATE TABLE Refunds (id INT)",
        "CREATE VIEW refundS AS SELECT 1 AS id",
        "ALTER TABLE orders RENAME TO Refunds",
    ] {
        let session = session_after(&[views, statement]);
        assert_eq!(
            texts(&session.catalog, &["v", "m"]),
            ["SELECT Refunds.id FROM refunds", "SELECT id FROM refunds"],
            "{statement}"
        );
    }
}

#[test]
fn a_change_is_refused_if_a_name_would_mean_something_else() {
    for (definitions, statement, name) in [
        ("CREATE TABLE Refunds (id INT)", "DROP TABLE refunds", "refunds"),
        (
            "CREATE FUNCTION f(x INT) RETURNS INT RETURN x; CREATE VIEW v AS SELECT F(1) AS n",
            "CREATE FUNCTION F(x INT) RETURNS INT RETURN 0",
            "F",
        ),
        (
            "CREATE VIEW v AS WITH Later AS (SELECT 1 AS n) SELECT n FROM later",
            "CREATE TABLE later (n INT)",
            "later",
        ),
        (
            "CREATE VIEW one AS SELECT 1 AS n; CREATE VIEW v AS SELECT (SELECT MAX(n + net) FROM one) FROM orders",
            "CREATE OR REPLACE VIEW one AS SELECT 1 AS n, 7 AS net",
            "net",
        ),
        (
            "CREATE VIEW v AS SELECT (SELECT MAX(tax + net) FROM taxes) FROM refunds",
            "CREATE OR REPLACE MATERIALIZED VIEW taxes AS SELECT SUM(tax) AS tax, 7 AS net FROM orders",
            "net",
        ),
        (
            "CREATE VIEW v AS WITH c AS (SELECT *, net * 2 AS z FROM orders) SELECT z FROM c",
            "ALTER TABLE orders ADD z INT",
            "z",
        ),
        (
            "CREATE VIEW v AS SELECT * FROM refunds CROSS JOIN orders",
            "ALTER TABLE refunds ADD tax INT",
            "tax",
        ),
        (
            "CREATE VIEW v AS SELECT *, -net AS z FROM refunds ORDER BY 3 LIMIT 1",
            "ALTER TABLE refunds ADD later INT",
            "z",
        ),
        (
            "CREATE VIEW two AS SELECT 1 AS a, 2 AS b; CREATE VIEW v AS SELECT p FROM two AS t (p, q)",
            "CREATE OR REPLACE VIEW two AS SELECT 2 AS b, 1 AS a",
            "a",
        ),
        (
            "SET 'table.sql-dialect' = 'postgres'; CREATE VIEW v AS SELECT r FROM refunds r",
            "ALTER TABLE refunds ADD COLUMN r int",
            "r",
        ),
        (
            "SET 'table.sql-dialect' = 'postgres'; CREATE VIEW v AS SELECT count(*) FROM pg_class",
            "CREATE TABLE pg_class (n int)",
            "pg_class",
        ),
    ] {
        let errors = plan(&mut session_after(&[definitions]), statement).unwrap_err().to_string();
        assert!(errors.contains(&format!("'{name}' would mean something else")), "{errors}");
    }
}

#[test]
fn a_later_column_takes_the_place_of_no_alias() {
    for dialect in ["default", "postgres"] {
        let session = session_after(&[
            &format!("SET 'table.sql-dialect' = '{dialect}'"),
            "CREATE VIEW v AS SELECT id, SUM(net) AS total FROM orders GROUP BY id ORDER BY total LIMIT 1",
            "CREATE VIEW w AS SELECT id, id % 2 AS total FROM orders GROUP BY total, id",
            "ALTER TABLE orders ADD COLUMN total INT",
        ]);
        assert_eq!(
            texts(&session.catalog, &["v", "w"]),
            [
                "SELECT id, SUM(net) AS total FROM orders GROUP BY id ORDER BY total LIMIT 1",
                "SELECT id, id % 2 AS total FROM orders GROUP BY 2, id",
            ]
        );
    }
}

#[test]
fn the_text_of_a_materialized_view_is_qualified_only_if_a_later_column_would_take_a_name() {
    let session = session_after(&[
        "CREATE MATERIALIZED VIEW v AS SELECT id FROM orders WHERE EXISTS (SELECT 1 FROM refunds WHERE net = tax)",
        "CREATE MATERIALIZED VIEW w AS SELECT tax FROM orders UNION ALL SELECT net FROM refunds",
        "ALTER TABLE refunds ADD tax INT",
    ]);
    assert_eq!(
        texts(&session.catalog, &["v", "w"]),
        [
            "SELECT id FROM orders WHERE EXISTS (SELECT 1 FROM refunds WHERE net = orders.tax)",
            "SELECT tax FROM orders UNION ALL SELECT net FROM refunds",
        ]
    );
}

#[test]
fn the_text_of_a_materialized_view_hides_a_later_column_from_a_star_that_it_would_change() {
    let session = session_after(&[
        "CREATE MATERIALIZED VIEW v AS WITH c AS (SELECT *, net * 2 AS z FROM refunds) SELECT z FROM c",
        "ALTER TABLE refunds ADD z INT",
    ]);
    assert_eq!(
        texts(&session.catalog, &["v"]),
        [
            "WITH c AS (SELECT *, net * 2 AS z FROM (SELECT \"id\", net FROM refunds) AS refunds) SELECT z FROM c"
        ]
    );
}

#[test]
fn a_view_in_the_default_dialect_follows_its_sequence_until_that_is_dropped() {
    let mut session = session_after(&[
        "CREATE SEQUENCE q; CREATE VIEW v AS SELECT nextval('q') AS n",
        "ALTER SEQUENCE q RENAME TO r",
    ]);
    assert_eq!(texts(&session.catalog, &["v"]), ["SELECT nextval('public.r') AS n"]);
    run(&mut session, "DROP SEQUENCE r; CREATE SEQUENCE r; DESCRIBE v");
}

#[test]
fn a_view_reads_a_table_that_is_created_again() {
    let mut session =
        session_after(&["DROP TABLE refunds", "CREATE TABLE Refunds (id INT, net INT)"]);
    run(&mut session, "SELECT * FROM repaid");
    assert!(session.catalog.references("repaid").contains_key("Refunds"));
}

#[test]
fn a_view_of_an_earlier_release_is_bound_to_its_types_and_sequences() {
    let mut session = session_after(&[
        "SET 'table.sql-dialect' = 'postgres'; CREATE SCHEMA other;
         CREATE TYPE mood AS ENUM ('a'); CREATE TYPE s.mood AS ENUM ('a'); CREATE SEQUENCE other.turn",
        "CREATE VIEW v AS SELECT 'a'::mood AS m, nextval('other.turn') AS n, 1::int8 AS i",
        "CREATE VIEW s.v AS SELECT 'a'::s.mood AS m",
    ]);
    let bound = texts(&session.catalog, &["v", "s.v"]);
    for name in ["taxes", "orders", "refunds"] {
        session.catalog.remove_exact_relation(name);
    }
    let stored = to_document(&session.catalog);
    let stored = stored.replace("::public.", "::").replace("::s.", "::").replace("'other.", "'");
    assert!(stored.contains("'a'::mood AS m, nextval('turn')"), "{stored}");
    let (catalog, _) = planner().stored_catalog(&stored, &[]).unwrap();
    assert_eq!(texts(&catalog, &["v", "s.v"]), bound);
    assert_eq!(to_script(&catalog), to_script(&session.catalog));
}

#[test]
fn references_are_stored_only_once_release_0_4_has_left() {
    let catalog = session_after(&[]).catalog;
    let (mixed, files) = StoredCatalog::default().next_with(&catalog, &catalog, false);
    assert!(!files.head.contains("references"), "{}", files.head);
    let (_, files) = mixed.next(&catalog, &catalog);
    assert_eq!(files.head.matches(r#""references""#).count(), 3, "{}", files.head);
}
