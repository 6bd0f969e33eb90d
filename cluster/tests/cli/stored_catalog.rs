//! The file that holds the catalog. Each command starts a cluster, which reads that file.

use rainstorm_testing::eventually;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{Ran, interrupt, run, serving};

const HEADER: &str = "-- rainstorm catalog 3\n";

struct Data(TempDir);

impl Data {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    async fn attempt(&self, sql: &str) -> Ran {
        run(self.0.path(), &["sql", "--format", "csv", "-c", sql]).await
    }

    async fn sql(&self, sql: &str) -> String {
        let ran = self.attempt(sql).await;
        assert_eq!(ran.code, Some(0), "{sql}: {}", ran.stderr);
        ran.stdout
    }

    async fn put(&self, text: &str) {
        std::fs::write(self.0.path().join("stored"), text).unwrap();
        let ran = run(self.0.path(), &["fs", "put", "--force", "stored", "/catalog/default"]).await;
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    }

    async fn text(&self) -> String {
        run(self.0.path(), &["fs", "cat", "/catalog/default"]).await.stdout
    }

    async fn objects(&self) -> Vec<Value> {
        let text = self.text().await;
        let (header, json) = text.split_once('\n').unwrap();
        let document: Value = serde_json::from_str(json).unwrap();
        assert_eq!(header, "-- rainstorm catalog 9");
        document["objects"].as_array().unwrap().clone()
    }
}

/// Describes each object by its kind, its name and the names of its dependencies.
fn outline(objects: &[Value]) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let name = |id: &Value| text(&objects.iter().find(|it| it["id"] == *id).unwrap()["name"]);
    let line = |object: &Value| {
        let mut words = vec![text(&object["kind"]), text(&object["name"])];
        words.extend(object["dependencies"].as_array().unwrap().iter().map(name));
        words.join(" ")
    };
    objects.iter().map(line).collect()
}

#[tokio::test]
async fn objects_are_stored_with_their_kinds_and_dependencies() {
    let data = Data::new();
    data.sql(
        "CREATE TABLE t (n INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts); CREATE TABLE u (n INT);
         CREATE FUNCTION twice(x INT) RETURNS INT RETURN 2 * x;
         CREATE VIEW plain AS SELECT TWICE(n) AS n FROM T WHERE n IN (SELECT n FROM u);
         CREATE VIEW hiding AS WITH t AS (SELECT n FROM u) SELECT n FROM t;
         CREATE VIEW reading AS WITH t AS (SELECT n FROM t) SELECT n FROM t;
         CREATE VIEW windows AS
         SELECT n FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR));
         CREATE MATERIALIZED VIEW kept AS SELECT n FROM plain",
    )
    .await;
    let expected = [
        "table t",
        "table u",
        "function twice",
        "view plain t u twice",
        "view hiding u",
        "view reading t",
        "view windows t",
        "materialized_view kept t u twice plain",
    ];
    assert_eq!(outline(&data.objects().await), expected);
}

#[tokio::test]
async fn an_object_keeps_its_id_and_no_id_is_used_again() {
    let data = Data::new();
    data.sql("CREATE TABLE t (n INT); CREATE VIEW v AS SELECT 1 AS n; CREATE TABLE last (n INT)")
        .await;
    let ids = |objects: &[Value]| objects.iter().map(|it| it["id"].as_u64().unwrap()).collect();
    let before: Vec<_> = ids(&data.objects().await);
    data.sql(
        "ALTER TABLE t ADD m INT; ALTER TABLE t RENAME TO renamed;
         CREATE OR REPLACE VIEW v AS SELECT n FROM renamed; DROP TABLE last",
    )
    .await;
    data.sql("CREATE TABLE last (n INT)").await;
    let objects = data.objects().await;
    assert_eq!(outline(&objects), ["table renamed", "view v renamed", "table last"]);
    let after: Vec<_> = ids(&objects);
    assert!(after[..2] == before[..2] && after[2] > before[2], "{before:?} {after:?}");
}

#[tokio::test]
async fn a_script_opens_whole_and_is_migrated_by_the_first_write() {
    let definitions = [
        // Earlier releases printed the literal 'a\''b' like this.
        "CREATE FUNCTION `misprinted`() RETURNS STRING\nRETURN 'a\\'b'",
        "CREATE VIEW `first` AS\nSELECT 'x;\n\nCREATE y' AS s",
        "CREATE TABLE `unknown` (\n  `a` INTT\n)\nWITH (\n  'connector' = 'print'\n)",
        "CREATE VIEW `second` AS\nSELECT CHAR_LENGTH(s) AS n FROM `first`",
    ];
    for header in ["", "-- rainstorm catalog 2\n"] {
        let (data, script) = (Data::new(), format!("{header}{};\n\n", definitions.join(";\n\n")));
        data.put(&script).await;
        assert_eq!(data.sql("SELECT n FROM `second`").await, "n\n12\n");
        assert_eq!(data.text().await, script);

        data.sql("CREATE VIEW third AS SELECT n + 1 AS n FROM `second`").await;
        let objects = data.objects().await;
        let expected = [
            "function misprinted",
            "view first",
            "table unknown",
            "view second first",
            "view third second",
        ];
        assert_eq!(outline(&objects), expected);
        assert!(objects.iter().zip(definitions).all(|(it, sql)| it["definition"] == sql));
        let errors = data.attempt("SELECT misprinted() FROM `unknown`").await.stderr;
        assert_eq!(errors.matches("its stored definition could not be").count(), 2, "{errors}");
        assert_eq!(data.sql("DROP FUNCTION misprinted; SELECT n FROM third").await, "n\n13\n");
        assert_eq!(data.objects().await, objects[1..]);
    }
}

fn view(id: u64, name: &str, query: &str) -> Value {
    let definition = format!("CREATE VIEW `{name}` AS\n{query}");
    json!({"id": id, "kind": "view", "name": name, "owner": "wes:1", "dependencies": [],
        "definition": definition})
}

#[tokio::test]
async fn a_definition_that_cannot_be_loaded_keeps_its_id_and_its_owner() {
    let data = Data::new();
    let objects = [
        view(3, "open", "SELECT 'a"),
        view(5, "two", "SELECT 1; CREATE VIEW other AS SELECT 2"),
        view(8, "intact", "SELECT 1 AS n"),
    ];
    data.put(&format!("{HEADER}{}", json!({"next_id": 20, "objects": objects}))).await;
    data.sql("CREATE VIEW other AS SELECT n FROM intact").await;
    let stored = data.objects().await;
    assert_eq!((&stored[..3], &stored[3]["id"]), (&objects[..], &json!(20)));
}

#[tokio::test]
async fn a_damaged_or_newer_document_is_refused_and_left_as_it_is() {
    let data = Data::new();
    let twice = [view(1, "a", "SELECT 1"), view(1, "b", "SELECT 1")];
    for (text, cause) in [
        (format!("{HEADER}{{\"next_id\": 1,"), "malformed document: EOF"),
        (format!("{HEADER}{}", json!({"next_id": 2, "objects": twice})), "1 is not less than 1"),
        ("-- rainstorm catalog 10\n{}".to_owned(), "version 10 of the format 'catalog'"),
    ] {
        data.put(&text).await;
        let ran = data.attempt("CREATE VIEW v AS SELECT 1 AS n").await;
        assert!(ran.code == Some(1) && ran.stderr.contains(cause), "{}", ran.stderr);
        assert_eq!(data.text().await, text);
    }
}

#[tokio::test]
async fn quotes_in_stored_expressions_read_back() {
    let data = Data::new();
    data.sql(
        r#"CREATE FUNCTION f(`a``b\``` STRING) RETURNS STRING RETURN 'a\''b' || `a``b\```;
           CREATE TABLE t (n INT, c AS 'a\''b', d AS 'c''''d' || '\' || '''' || '', e AS f('\'''))
           WITH ('connector' = 'values', 'rows' = '{"n": 1}')"#,
    )
    .await;
    let rows = data.sql("SELECT c, d, e, f('!') AS f FROM t").await;
    assert_eq!(rows, "c,d,e,f\na\\'b,c''d\\',a\\'b\\',a\\'b!\n");
}

#[tokio::test]
async fn a_view_whose_record_cannot_be_read_keeps_its_rows() {
    let data = Data::new();
    let create = "CREATE MATERIALIZED VIEW IF NOT EXISTS v AS SELECT SUM(n) AS s FROM t";
    data.sql(&format!("CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2); {create}")).await;
    data.put(&data.text().await.replace("is_suspended", r#"later":1,"is_suspended"#)).await;
    for refused in ["SELECT * FROM v", create, "CREATE OR REPLACE TABLE v (n INT)"] {
        let ran = data.attempt(refused).await;
        assert!(ran.code == Some(1) && ran.stderr.contains("`later`"), "{refused}: {}", ran.stderr);
    }
    let state = "SELECT state FROM rainstorm.materialized_views WHERE error LIKE '%newer release%'";
    assert_eq!(data.sql(state).await, "state\nfailed\n");
    // A master looks for the jobs of dropped views when it starts.
    let (mut master, address) = serving(data.0.path(), &["local", "--listen", "127.0.0.1:0"]).await;
    for other in ["CREATE MATERIALIZED VIEW w AS SELECT n FROM t", "DROP MATERIALIZED VIEW w"] {
        let ran = run(data.0.path(), &["sql", "--master", &address, "-c", other]).await;
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    }
    interrupt(&master).await;
    master.wait().await.unwrap();

    data.put(&data.text().await.replace(r#""later": 1,"#, "")).await;
    assert_eq!(data.sql("SELECT * FROM v").await, "s\n3\n");
}

#[tokio::test]
async fn only_a_drop_deletes_the_rows_of_a_view() {
    let data = Data::new();
    data.sql(
        "CREATE TABLE t (n INT); INSERT INTO t VALUES (1), (2);
         CREATE TABLE h (n INT) WITH ('connector' = 'http');
         CREATE MATERIALIZED VIEW v AS SELECT SUM(n) AS s FROM t;
         CREATE MATERIALIZED VIEW posted AS SELECT COUNT(*) AS c FROM h",
    )
    .await;
    let start = async || serving(data.0.path(), &["local", "--listen", "127.0.0.1:0"]).await;
    let sql = async |address: &str, text: &str| {
        let arguments = ["sql", "--master", address, "--format", "csv", "-c", text];
        let ran = run(data.0.path(), &arguments).await;
        assert_eq!(ran.code, Some(0), "{text}: {}", ran.stderr);
        ran.stdout
    };
    let whole = data.text().await;
    data.put("").await;

    let (mut master, address) = start().await;
    sql(&address, "CREATE MATERIALIZED VIEW w AS SELECT 1 AS n").await;
    sql(&address, "DROP MATERIALIZED VIEW w").await;
    let kept = "SELECT COUNT(*) AS n FROM rainstorm.logs WHERE message LIKE '%its rows are kept'";
    let are_reported = async || (sql(&address, kept).await == "n\n2\n").then_some(());
    eventually("the views are reported", are_reported).await;
    interrupt(&master).await;
    master.wait().await.unwrap();

    data.put(&whole).await;
    assert_eq!(data.sql("SELECT * FROM v").await, "s\n3\n");
    let builds = "SELECT RIGHT(job_id, 1) AS build FROM rainstorm.materialized_views";
    assert_eq!(data.sql(builds).await, "build\n1\n1\n");
    data.put(&whole.replace("is_suspended", r#"later":1,"is_suspended"#)).await;
    let (_master, address) = start().await;
    sql(&address, "DROP TABLE v").await;
    let files = "SELECT COUNT(*) AS n FROM rainstorm.files WHERE path LIKE '/tables/view-v-%'";
    let is_deleted = async || (sql(&address, files).await == "n\n0\n").then_some(());
    eventually("an unreadable view is deleted by DROP", is_deleted).await;
}

#[tokio::test]
async fn a_large_catalog_is_stored_in_pages_and_a_missing_page_is_named() {
    let data = Data::new();
    let views: Vec<_> =
        (0..300).map(|it| format!("CREATE VIEW v{it} AS SELECT {it} AS a")).collect();
    data.sql(&views.join(";")).await;
    data.sql("DROP VIEW v1; ALTER VIEW v2 RENAME TO w").await;
    assert!(data.text().await.len() < 1000);
    assert_eq!(data.sql("SELECT * FROM w, v299 AS t (b)").await, "a,b\n2,299\n");
    assert_eq!(data.sql("SHOW VIEWS").await.lines().count(), 300);
    let ran = run(data.0.path(), &["fs", "rm", "-r", "--force", "/catalog/_pages"]).await;
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    let ran = data.attempt("SHOW VIEWS").await;
    assert!(ran.stderr.contains("its page /catalog/_pages/"), "{}", ran.stderr);
}

#[tokio::test]
async fn a_sink_can_read_a_table_that_is_named_like_its_output_and_a_newer_one_is_refused() {
    let data = Data::new();
    let out = data.0.path().join("out");
    data.sql(&format!(
        "CREATE TABLE `sink s` (k INT); CREATE TABLE `materialized view v` (k INT);
         INSERT INTO `sink s` VALUES (1); INSERT INTO `materialized view v` VALUES (2);
         CREATE MATERIALIZED VIEW v AS SELECT k FROM `materialized view v`;
         CREATE SINK s FROM `sink s` WITH ('connector' = 'filesystem', 'path' = '{0}', 'format' = 'csv');
         CREATE TABLE written (k INT) WITH ('connector' = 'filesystem', 'path' = '{0}', 'format' = 'csv')",
        out.display()
    ))
    .await;
    assert_eq!(data.sql("SELECT v.k + written.k AS n FROM v, written").await, "n\n3\n");
    let text = data.text().await;
    assert!(!text.contains("attribute ") && !text.contains("materialized."), "{text}");
    data.put(&text.replace("takes_changes", r#"later":1,"takes_changes"#)).await;
    let ran = data.attempt("SHOW CREATE SINK s").await;
    assert!(ran.code == Some(1) && ran.stderr.contains("newer release"), "{}", ran.stderr);
}
