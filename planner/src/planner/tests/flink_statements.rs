//! Flink's SHOW statements, and the refusal of its unsupported features by name.

use super::*;

const TABLE: &str = "CREATE TABLE Orders (id INT, s STRING, ts TIMESTAMP(3))
    WITH ('connector' = 'datagen'); CREATE VIEW old AS SELECT 1 AS x;
    CREATE FUNCTION upper_half(x INT) RETURNS INT RETURN x / 2;";

fn planned(sql: &str) -> Result<Vec<Step>, SqlErrors> {
    let script = Script { text: format!("{TABLE}{sql}"), ..Script::default() };
    planner().plan_steps(&mut Session::default(), &script)
}

#[test]
fn show_filters_by_name() {
    for (sql, expected) in [
        ("SHOW TABLES LIKE 'o%'", "old"),
        ("SHOW TABLES FROM default_catalog.default_database ILIKE 'o%'", "Orders old"),
        ("SHOW TABLES IN default_database NOT LIKE 'ol_'", "Orders"),
        ("SHOW VIEWS NOT ILIKE 'OLD'", ""),
        ("SHOW FUNCTIONS LIKE 'upper%'", "UPPER upper_half"),
        ("SHOW USER FUNCTIONS", "upper_half"),
        ("SHOW COLUMNS FROM default_database.orders LIKE '%s'", "s ts"),
        ("SHOW COLUMNS IN old", "x"),
        ("SHOW CATALOGS", "default_catalog"),
        ("SHOW DATABASES FROM default_catalog LIKE 'def%'", "default_database"),
        ("SHOW CURRENT DATABASE", "default_database"),
    ] {
        let Some(Step::Rows(rows)) = planned(sql).unwrap().pop() else { panic!("{sql}") };
        let names: Vec<&str> = rows.column(0).as_string_view().iter().flatten().collect();
        assert_eq!(names.join(" "), expected, "{sql}");
    }
}

#[test]
fn unsupported_features_are_refused_by_name() {
    for (sql, name) in [
        ("ALTER TEMPORARY SYSTEM FUNCTION f AS 'a.B'", "ALTER FUNCTION"),
        ("CREATE TEMPORARY MODEL m WITH ('a' = 'b')", "CREATE MODEL"),
        ("DESCRIBE CATALOG c", "DESCRIBE CATALOG"),
        ("CREATE CATALOG c WITH ('type' = 'hive')", "a catalog without 'type'"),
        ("USE CATALOG c", "USE of another catalog"),
        ("DROP TABLE c.db.t", "another catalog"),
        ("DELETE FROM c.db.t", "another catalog"),
        ("CREATE VIEW c.db.v AS SELECT 1", "another catalog"),
        ("SELECT * FROM orders FOR VERSION AS OF 'tag' AS o", "no snapshots"),
        ("DESC JOB 'a'", "DESCRIBE JOB"),
        ("ADD JAR 'a.jar'", "ADD JAR"),
        ("COMPILE AND EXECUTE PLAN 'p' FOR INSERT INTO t SELECT 1", "EXECUTE PLAN"),
        ("EXPLAIN CHANGELOG_MODE, ESTIMATED_COST SELECT 1", "ESTIMATED_COST"),
        ("CREATE TABLE t LIKE orders AS SELECT 1", "both LIKE and AS"),
        ("ALTER TABLE orders MODIFY s INT", "MODIFY of a column"),
        ("ALTER TABLE orders RENAME s TO t", "renaming a column"),
        ("ALTER TABLE orders ADD n INT AFTER id", "FIRST or AFTER"),
        ("ALTER TABLE orders ADD PRIMARY KEY (id) NOT ENFORCED", "ADD PRIMARY KEY"),
        ("ALTER TABLE orders ADD PARTITION (s = 'a')", "ADD PARTITION"),
        ("COPY orders FROM 'a.csv'", "COPY … FROM"),
        ("CREATE TABLE t (a INT) DISTRIBUTED BY (a)", "DISTRIBUTED BY"),
        ("CREATE TABLE t (a INT NOT NULL MULTISET)", "MULTISET"),
        ("CREATE TABLE t (a STRUCTURED<'a.B', x INT>)", "STRUCTURED"),
        ("INSERT INTO orders SELECT * FROM orders ON CONFLICT DO NOTHING", "ON CONFLICT"),
        ("SELECT * FROM (SELECT CAST(s AS VARIANT) FROM orders)", "VARIANT"),
        ("SELECT bitmap_cardinality(id) FROM orders", "BITMAP_CARDINALITY"),
        ("SELECT PARSE_JSON(s) FROM orders", "PARSE_JSON"),
        ("SELECT * FROM ML_PREDICT(TABLE orders, MODEL m, DESCRIPTOR(s))", "ML_PREDICT"),
        ("SELECT * FROM TO_CHANGELOG(input => TABLE orders)", "TO_CHANGELOG"),
        ("SELECT * FROM TABLE(f(TABLE orders, 1))", "process table function F"),
        ("SELECT * FROM f(r => TABLE orders PARTITION BY id ORDER BY ts)", "table function F"),
        ("SELECT * FROM t MATCH_RECOGNIZE (PATTERN (a) SUBSET u = (a))", "SUBSET"),
    ] {
        let errors = planned(sql).unwrap_err().0;
        let [error] = errors.as_slice() else { panic!("{sql}: {errors:?}") };
        assert_eq!(error.code, SqlErrorCode::Unsupported, "{sql}: {error}");
        assert!(error.message.contains(name), "{sql}: {error}");
    }
}
