//! `rainstorm test`.

use std::fs;

use rainstorm_testing::Cluster;

use super::write_project;
use crate::program;

const STREAMS: &str = "
CREATE TABLE readings (
  sensor STRING, level INT, at TIMESTAMP(3) METADATA FROM 'timestamp', arrived AS PROCTIME(),
  WATERMARK FOR at AS at
) WITH ('connector' = 'kafka', 'topic' = 'readings', 'properties.bootstrap.servers' = '127.0.0.1:1', 'format' = 'json');
CREATE TABLE latest (sensor STRING, level BIGINT, PRIMARY KEY (sensor) NOT ENFORCED)
WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://127.0.0.1:1/db', 'table-name' = 'latest', 'username' = 'u');
CREATE VIEW high AS SELECT sensor, level FROM readings WHERE level > ${limit};
CREATE MATERIALIZED VIEW alarms AS SELECT sensor, COUNT(*) AS times FROM high GROUP BY sensor;
CREATE MATERIALIZED VIEW per_minute AS
SELECT COUNT(*) AS readings FROM TUMBLE(readings, arrived, INTERVAL '1' MINUTE) GROUP BY window_start, window_end;
SET 'pipeline.name' = 'keep_latest';
INSERT INTO latest SELECT sensor, level FROM readings;
";

#[tokio::test]
async fn the_tests_of_the_example_pass() {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../sql-examples/project");
    let output = Cluster::new(program).output(&["test", example]).await;
    assert!(output.ends_with("5 passed, 0 failed\n"), "{output}");
}

#[tokio::test]
async fn external_tables_views_and_jobs_are_tested_without_their_systems() {
    let cluster = Cluster::new(program);
    let tests = "
        TEST 'a plain view takes rows';
        GIVEN high VALUES ('a', 1), ('a', 2);
        EXPECT alarms VALUES ('a', 2);
        TEST 'a target with a key has the last row';
        GIVEN readings (sensor, level) VALUES ('a', 1), ('b', 5);
        GIVEN readings (sensor, level) VALUES ('a', 20);
        EXPECT latest VALUES ('a', 20), ('b', 5);
        EXPECT alarms VALUES ('a', 1);
        TEST 'processing time follows the clock';
        GIVEN readings (sensor, level) VALUES ('a', 1), ('b', 5);
        ADVANCE CLOCK BY INTERVAL '59' SECOND;
        EXPECT per_minute EMPTY;
        ADVANCE CLOCK BY INTERVAL '1' SECOND;
        EXPECT per_minute VALUES (2);";
    write_project(&cluster, "p", &[("a.sql", STREAMS), ("a.test.sql", tests)]);
    let ran = cluster.run(["test", "p", "-D", "limit=10"]).await;
    assert!(ran.stdout.ends_with("3 passed, 0 failed\n"), "{}{}", ran.stdout, ran.stderr);
}

#[tokio::test]
async fn a_failure_shows_its_place_and_the_rows() {
    let cluster = Cluster::new(program);
    let tests = "TEST 'a < b';\nGIVEN high VALUES ('a', 1), ('b', 1);\n\
                 EXPECT alarms VALUES ('a', 1.5), ('b', 1), ('b', 1), (NULL, 1);\nTEST 'empty';";
    write_project(&cluster, "p", &[("a.sql", STREAMS), ("a.test.sql", tests)]);
    let ran = cluster.run(["test", "p", "-D", "limit=10", "--junit", "report.xml"]).await;
    assert_eq!(ran.code, Some(1));
    let rows =
        "  missing ('a', 1.5)\n  missing ('b', 1)\n  missing (NULL, 1)\n  extra   ('a', 1)\n";
    for part in [rows, "--> p/a.test.sql:3:1", "the test has no EXPECT", "0 passed, 2 failed"] {
        assert!(ran.stdout.contains(part), "{part}: {}", ran.stdout);
    }
    let report = fs::read_to_string(cluster.path("report.xml")).unwrap();
    for part in [r#"tests="2" failures="2""#, r#"name="a &lt; b""#, "missing (NULL, 1)"] {
        assert!(report.contains(part), "{part}: {report}");
    }
}

#[tokio::test]
async fn a_test_that_would_differ_from_a_cluster_fails() {
    let cluster = Cluster::new(program);
    let project = "CREATE TABLE a (at TIMESTAMP(3)); CREATE TABLE b (at TIMESTAMP(3));
        SET 'pipeline.name' = 'copy'; INSERT INTO b SELECT at FROM a;";
    let tests = "GIVEN a VALUES (TIMESTAMP '2026-01-01 00:00:00');
        TEST 'passes'; EXPECT b VALUES ('2026-01-01 00:00:00');
        TEST 'digits'; EXPECT b VALUES ('2026-01-01 00:00:00.0004');
        TEST 'later'; EXPECT b VALUES ('2026-01-01'); DELETE FROM a; EXPECT b EMPTY;
        TEST 'both'; GIVEN b VALUES (NULL); EXPECT b VALUES (NULL);";
    write_project(&cluster, "p", &[("a.sql", project), ("a.test.sql", tests)]);
    let ran = cluster.run(["test", "p", "--junit", "report.xml"]).await;
    for part in ["missing ('2026-01-01 00:00:00.0004')", "runs once", "and a job", "1 passed"] {
        assert!(ran.stdout.contains(part), "{part}: {}{}", ran.stdout, ran.stderr);
    }
    write_project(&cluster, "p", &[("a.sql", "garbage")]);
    assert_eq!(cluster.run(["test", "p", "--junit", "report.xml"]).await.code, Some(1));
    assert!(!cluster.path("report.xml").exists());
}

#[tokio::test]
async fn an_expected_value_is_not_rounded_to_the_type_of_its_column() {
    let cluster = Cluster::new(program);
    let project =
        "CREATE TABLE t (price DECIMAL(6, 2), day DATE, at TIME(3), ts TIMESTAMP(6), n INT);";
    let tests = "GIVEN t VALUES (1.25, '2020-01-01', '10:00:00', '2020-01-01 10:00:00.123456', 1);
        TEST 'equal'; EXPECT t VALUES ('1.250', '2020-01-01 00:00:00', '10:00:00.0000', '2020-01-01 10:00:00.1234560', 1);
        TEST 'price'; EXPECT t (price) VALUES ('1.254');
        TEST 'day'; EXPECT t (day) VALUES ('2020-01-01 10:00:00');
        TEST 'at'; EXPECT t (at) VALUES ('10:00:00.0004');
        TEST 'ts'; EXPECT t (ts) VALUES ('2020-01-01 10:00:00.1234561');
        TEST 'n'; EXPECT t (n) VALUES (TRUE);";
    write_project(&cluster, "p", &[("a.sql", project), ("a.test.sql", tests)]);
    let ran = cluster.run(["test", "p"]).await;
    for part in ["('1.254')", "('2020-01-01 10:00:00')", "('10:00:00.0004')"] {
        assert!(ran.stdout.contains(&format!("missing {part}")), "{}{}", ran.stdout, ran.stderr);
    }
    assert!(ran.stdout.ends_with("1 passed, 5 failed\n"), "{}", ran.stdout);
}
