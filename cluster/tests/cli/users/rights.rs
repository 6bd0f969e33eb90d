//! What only admins may name and do.

use tokio_postgres::error::SqlState;
use tokio_postgres::types::Type;

use super::{TICKS, config_of, connect, denied, error_of, log_in, rows, with_users};

/// Objects of the admins, which use what others may not name.
const SHARED: &str = "CREATE TABLE staff WITH ('path' = 'staff.csv');
    CREATE VIEW names AS SELECT name FROM 'staff.csv';
    CREATE FUNCTION twice(x BIGINT) RETURNS BIGINT RETURN 2 * x;";

#[tokio::test]
async fn a_reader_queries_the_catalog_and_changes_nothing() {
    let cluster = with_users(&format!("{TICKS}{SHARED}")).await;
    let rae = log_in(&cluster, "rae").await;
    assert_eq!(
        rows(&rae, "SELECT twice(salary) FROM staff; SELECT * FROM names").await,
        ["14", "ann"]
    );
    let row = rae.query_one("SELECT name FROM staff WHERE salary = $1", &[&7_i64]).await.unwrap();
    assert_eq!(row.get::<_, &str>(0), "ann");
    let allowed = "SHOW TABLES; SHOW JOBS; DESCRIBE staff; SHOW CREATE VIEW names;
        EXPLAIN SELECT * FROM ticks /*+ OPTIONS('scan.parallelism' = '1') */;
        SET 'parallelism.default' = '1'; RESET 'parallelism.default';
        SELECT count(*) FROM rainstorm.jobs; SELECT count(*) FROM information_schema.columns";
    rows(&rae, allowed).await;
    let writes = [
        "CREATE TABLE t (n INT) WITH ('connector' = 'blackhole')",
        "CREATE TABLE t AS SELECT 1 AS n",
        "CREATE TEMPORARY VIEW v AS SELECT 1 AS n",
        "CREATE FUNCTION f(x INT) RETURNS INT RETURN x",
        "INSERT INTO staff VALUES ('bo', 1)",
        "EXPLAIN ANALYZE INSERT INTO staff VALUES ('bo', 1)",
        "BEGIN STATEMENT SET; INSERT INTO staff VALUES ('bo', 1); END",
        "ALTER TABLE staff RENAME TO mine",
        "TRUNCATE TABLE staff",
        "DROP TABLE staff",
        "DROP FUNCTION twice",
        "SET 'pipeline.name' = 'mine'",
        "STOP JOB 'any'",
        "DROP JOB IF EXISTS 'any'",
        "DISCARD ALL; DROP VIEW names",
    ];
    denied(&rae, "user 'rae' is a reader", &writes).await;
}

#[tokio::test]
async fn only_admins_name_paths() {
    let cluster = with_users(&format!("{TICKS}{SHARED}")).await;
    let (ada, wes) = (log_in(&cluster, "ada").await, log_in(&cluster, "wes").await);
    rows(&wes, "CREATE TABLE own AS SELECT 1 AS n").await;
    let file = cluster.here().canonicalize().unwrap().join("staff.csv").display().to_string();
    let statements = [
        "SELECT * FROM 'staff.csv'",
        "SELECT * FROM 'missing.csv'",
        "SELECT * FROM 'sdfs:///tables'",
        "SELECT (SELECT max(salary) FROM 'staff.csv')",
        "WITH s AS (SELECT * FROM 'staff.csv') SELECT 1",
        &format!("SELECT salary FROM names, `{file}`"),
        "SELECT * FROM TABLE(TUMBLE(TABLE 'staff.csv', DESCRIPTOR(t), INTERVAL '1' SECOND))",
        "SELECT * FROM TUMBLE(TABLE staff /*+ OPTIONS('path' = 'x') */, DESCRIPTOR(t), INTERVAL '1' DAY)",
        "SELECT * FROM own /*+ OPTIONS('path' = 'staff.csv') */",
        "EXPLAIN SELECT * FROM 'staff.csv'",
        "DESCRIBE 'staff.csv'",
        "COPY (SELECT * FROM 'staff.csv') TO STDOUT",
        "BEGIN; DECLARE c CURSOR FOR SELECT * FROM 'staff.csv'",
        "ROLLBACK; COPY own TO 'out.csv'",
        "INSERT INTO own SELECT salary FROM 'staff.csv'",
        "INSERT INTO own /*+ OPTIONS('path' = 'out') */ VALUES (1)",
        "CREATE VIEW v AS SELECT * FROM 'staff.csv'",
        "CREATE VIEW v AS SELECT * FROM 'own'",
        "CREATE FUNCTION f() RETURNS BIGINT RETURN (SELECT max(salary) FROM 'staff.csv')",
        "CREATE TABLE t WITH ('path' = 'staff.csv')",
        "CREATE TABLE t WITH ('path' = 'out') AS SELECT 1 AS n",
        "CREATE TABLE t AS SELECT * FROM 'staff.csv'",
        "CREATE TABLE t WITH ('value.protobuf.descriptor-file' = 'staff.csv') AS SELECT 1 AS n",
        "CREATE TABLE t LIKE own",
        "ALTER TABLE own SET ('path' = 'sdfs:///tables')",
        "ALTER TABLE own SET ('sink.partition-commit.success-file.name' = 'x')",
    ];
    denied(&wes, "only admins may name a path", &statements).await;
    assert!(!cluster.path("out.csv").exists() && !cluster.path("out").exists());
    assert_eq!(rows(&ada, "SELECT salary FROM 'staff.csv'").await, ["7"]);

    // Preparing a statement reveals neither the columns of a file nor whether it exists.
    for name in ["staff.csv", "missing.csv"] {
        let sql = format!("SELECT * FROM '{name}' WHERE salary = $1");
        let error = error_of(wes.prepare(&sql).await, &sql);
        assert_eq!(*error.code(), SqlState::INSUFFICIENT_PRIVILEGE, "{error}");
    }
    let prepared = ada.prepare("SELECT * FROM 'staff.csv' WHERE salary = $1").await.unwrap();
    assert_eq!(prepared.params(), [Type::INT8]);
}

/// No statement here connects to the broker.
#[cfg(feature = "kafka")]
#[tokio::test]
async fn only_admins_use_the_credentials_and_files_of_the_nodes() {
    let kafka = |name: &str, option: &str| {
        format!(
            "CREATE TABLE {name} (n INT) WITH ('connector' = 'kafka', 'topic' = 't', 'format' = 'json',
             'scan.startup.mode' = 'earliest-offset', 'properties.bootstrap.servers' = 'broker.invalid:1',
             {option});"
        )
    };
    let cluster = with_users(&kafka("theirs", "'properties.group.id' = 'g'")).await;
    let wes = log_in(&cluster, "wes").await;
    rows(&wes, &kafka("own", "'properties.group.id' = 'g'")).await;
    rows(&wes, "ALTER TABLE own SET ('topic' = 'u'); CREATE TABLE copy LIKE own").await;
    for option in [
        "'properties.sasl.password' = '{{secret:theirs}}'",
        "'properties.client.id' = 'a{{ env: HOME }}'",
        "'properties.client.id' = '{{file:staff.csv}}'",
        "'properties.sasl.jaas.config' = 'M required;'",
        "'properties.sasl.mechanism' = 'aws_msk_iam'",
        "'properties.ssl.ca.location' = 'staff.csv'",
        "'properties.sasl.kerberos.kinit.cmd' = 'true'",
        "'properties.plugin.library.paths' = 'x'",
        "'avro-confluent.url' = 'http://registry.invalid'",
        "'avro-confluent.ssl.keystore.location' = 'staff.csv'",
        "'s3.instance-credentials' = 'true'",
        "'azure.instance-credentials' = 'true'",
        "'gcs.instance-credentials' = 'true'",
        "'sslrootcert' = 'staff.csv'",
        "'debezium.database.sslrootcert' = 'staff.csv'",
        "'url' = 'jdbc:postgresql://database.invalid/d'",
        "'dead-letter.table' = 'theirs'",
        "'materialized.query' = 'SELECT 1'",
    ] {
        let hinted = format!("EXPLAIN SELECT * FROM own /*+ OPTIONS({option}) */");
        let altered = format!("ALTER TABLE own SET ({option})");
        denied(&wes, "only admins may", &[&kafka("new", option), &altered, &hinted]).await;
    }
    let redirected = "EXPLAIN SELECT * FROM theirs /*+ OPTIONS('topic' = 'other') */";
    denied(&wes, "only admins may change 'topic' with a hint", &[redirected]).await;
    denied(&wes, "does not own 'theirs'", &["CREATE TABLE new LIKE theirs"]).await;
    rows(&wes, "CREATE TABLE new WITH ('connector' = 'blackhole') LIKE theirs (EXCLUDING OPTIONS)")
        .await;

    cluster.csv("ALTER TABLE own SET ('properties.client.id' = '{{secret:theirs}}')").await;
    let moved = ["ALTER TABLE own SET ('topic' = 'v')", "CREATE TABLE second LIKE own"];
    denied(&wes, "only admins may refer to a secret", &moved).await;
}

#[tokio::test]
async fn only_admins_see_logs_and_files_and_manage_the_cluster() {
    let cluster = with_users("CREATE VIEW lines AS SELECT level FROM rainstorm.logs").await;
    let wes = log_in(&cluster, "wes").await;
    let statements = [
        "SELECT * FROM rainstorm.logs",
        "SELECT * FROM `Rainstorm.Files`",
        "SELECT * FROM rainstorm.chunks",
        "SELECT * FROM rainstorm.members",
        "SELECT * FROM TUMBLE(TABLE rainstorm.logs, DESCRIPTOR(ts), INTERVAL '1' DAY)",
        "SELECT * FROM rainstorm.jobs /*+ OPTIONS('table' = 'files') */",
        "CREATE VIEW v AS SELECT * FROM rainstorm.logs",
        "CREATE TABLE t (path STRING) WITH ('connector' = 'system', 'table' = 'files')",
        "CREATE VIEW `information_schema.tables` AS SELECT 1 AS n",
        "ALTER SYSTEM SET dropped_table_retention = '1 s'",
        "SELECT * FROM rainstorm.dropped_tables",
        "SHOW MEMBERS",
        "SHOW SECRETS",
        "CREATE SECRET s AS 'value'",
        "DROP SECRET s",
        "CREATE USER bo PASSWORD 'other' ROLE admin",
        "DROP USER ada",
        "SET 'execution.checkpointing.dir' = 's3://bucket/checkpoints'",
        "SET 'S3.Instance-Credentials' = 'true'",
        "SET 'table.exec.late-rows.table' = 'theirs'",
    ];
    denied(&wes, "only admins may", &statements).await;
    rows(&wes, "SELECT count(*) FROM lines").await;

    let mut config = config_of(&cluster, "wes");
    let wes = connect(config.options("-c s3.instance-credentials=true")).await.unwrap();
    denied(&wes, "only admins may set 's3.instance-credentials'", &["SELECT 1"]).await;
    assert_eq!(rows(&wes, "RESET 's3.instance-credentials'; SELECT 1").await, ["1"]);
}
