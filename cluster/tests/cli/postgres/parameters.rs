//! The parameters of prepared statements.

use tokio_postgres::types::Type;

use super::raw::once;
use super::server::{Server as _, start};
use super::{TICKS, stored};

const AWKWARD: [&str; 9] =
    ["it's", "''", "\\", "\\'; SELECT 1 --", "${X}", "$2", "/* \"é\" `", "a\r\nb\0", "NULL"];

#[tokio::test]
async fn a_value_is_never_read_as_sql() {
    let server = start(&[]).await;
    let client = server.driver().await;
    client.batch_execute(&stored("t", "id INT, s STRING")).await.unwrap();
    let insert = "INSERT INTO t SELECT 1, s FROM UNNEST(CAST($1 AS ARRAY<STRING>)) AS u (s)";
    assert_eq!(client.execute(insert, &[&&AWKWARD[..]]).await.unwrap(), 9);
    let select = client.prepare("SELECT s, $1, '$1' FROM t WHERE s = $1").await.unwrap();
    assert_eq!(select.columns()[1].name(), "?column?");
    for text in AWKWARD {
        let row = client.query_one(&select, &[&text]).await.expect(text);
        assert_eq!([0, 1, 2].map(|index| row.get::<_, &str>(index)), [text, text, "$1"]);
    }
    assert!(client.query(&select, &[&None::<&str>]).await.unwrap().is_empty());

    client.execute("CREATE VIEW v AS SELECT $1 AS s", &[&"'${X}"]).await.unwrap();
    let row = server.driver().await.query_one("SELECT s FROM v", &[]).await.unwrap();
    assert_eq!(row.get::<_, &str>(0), "'${X}");

    let mut raw = server.raw().await;
    let replies = raw.sync(&once("SELECT s FROM t WHERE id = $1", &[], &[Some("1 OR TRUE")])).await;
    assert_eq!(replies, ["1", "2", "error 42804", "ready I"]);
    assert_eq!(raw.state("SELECT $1").await, "42P02");
}

#[tokio::test]
async fn the_types_of_parameters_follow_from_their_context() {
    let server = start(&[]).await;
    let client = server.driver().await;
    let columns = "id INT NOT NULL, b BOOLEAN, f DOUBLE, ts TIMESTAMP(3), z TIMESTAMP_LTZ(3)";
    client.batch_execute(&stored("t", columns)).await.unwrap();
    for (sql, types) in [
        (
            "INSERT INTO t VALUES ($1, $2, $3, $4, $5)",
            &[Type::INT4, Type::BOOL, Type::FLOAT8, Type::TIMESTAMP, Type::TIMESTAMPTZ][..],
        ),
        ("INSERT INTO t (f, id) VALUES ($1, $2)", &[Type::FLOAT8, Type::INT4]),
        ("SELECT id + $1 FROM t WHERE f > $2", &[Type::INT4, Type::FLOAT8]),
        ("SELECT 1 FROM t WHERE id IN ($1, $2)", &[Type::INT4, Type::INT4]),
        ("SELECT 1 FROM t WHERE id = ANY(CAST($1 AS ARRAY<INT>))", &[Type::INT4_ARRAY]),
        (
            "SELECT 1 FROM t WHERE id = ANY($1) AND f <> ALL($2)",
            &[Type::INT4_ARRAY, Type::FLOAT8_ARRAY],
        ),
        ("SELECT 1 FROM t WHERE z BETWEEN $1 AND $2", &[Type::TIMESTAMPTZ, Type::TIMESTAMPTZ]),
        ("SELECT $1::BIGINT, DATE_TRUNC($2, ts) FROM t", &[Type::INT8, Type::TEXT]),
    ] {
        assert_eq!(client.prepare(sql).await.expect(sql).params(), types, "{sql}");
    }
    let insert = "INSERT INTO t (id, f) VALUES ($1, $2), ($3, $4)";
    assert_eq!(client.execute(insert, &[&1, &0.1, &2, &None::<f64>]).await.unwrap(), 2);
    let any = "SELECT f FROM t WHERE id = ANY($1)";
    let any = &client.prepare_typed(any, &[Type::INT4_ARRAY]).await.unwrap();
    let row = client.query_one(any, &[&vec![1, 3]]).await.unwrap();
    assert_eq!(row.get::<_, f64>(0).to_bits(), 0.1_f64.to_bits());
    assert!(client.query(any, &[&Vec::<i32>::new()]).await.unwrap().is_empty());
}

#[tokio::test]
async fn limit_and_offset_take_parameters_and_null() {
    let server = start(&[]).await;
    let client = server.driver().await;
    let sql = "SELECT n FROM (VALUES (1), (2), (3)) AS t (n) ORDER BY n LIMIT $1 OFFSET $2";
    for mode in ["streaming", "batch"] {
        client.batch_execute(&format!("SET 'execution.runtime-mode' = '{mode}'")).await.unwrap();
        let statement = client.prepare(sql).await.unwrap();
        for (limit, offset, expected) in [
            (Some(1_i64), Some(1_i64), &[2][..]),
            (None, Some(1), &[2, 3]),
            (Some(2), None, &[1, 2]),
            (Some(0), None, &[]),
        ] {
            let rows = client.query(&statement, &[&limit, &offset]).await.expect(mode);
            assert_eq!(rows.iter().map(|row| row.get(0)).collect::<Vec<i32>>(), expected);
        }
        assert!(client.query(&statement, &[&-1_i64, &0_i64]).await.is_err());
    }
}

#[tokio::test]
async fn a_parameter_does_not_hide_that_a_statement_is_unbounded() {
    let server = start(&[]).await;
    let mut client = server.driver().await;
    client.batch_execute(&format!("{TICKS}; {}", stored("t", "n BIGINT"))).await.unwrap();
    let job = client.query_one("INSERT INTO t SELECT n FROM ticks WHERE n > $1", &[&1_i64]).await;
    assert_eq!(job.unwrap().columns()[0].name(), "job_id");
    let transaction = client.transaction().await.unwrap();
    let count = "SELECT COUNT(*) FROM ticks WHERE n = $1 GROUP BY n";
    let portal = transaction.bind(count, &[&2_i64]).await.unwrap();
    let rows = transaction.query_portal(&portal, 1).await.unwrap();
    assert_eq!((rows[0].get(0), rows[0].get(1)), ("+I", 1_i64));
}
