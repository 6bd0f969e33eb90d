//! Values of every type, in text and in binary.

use bytes::BytesMut;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

use super::raw::once;
use super::server::{Server as _, start};

/// An expression, with the id, the text and the binary form in hexadecimal that PostgreSQL has for
/// its value.
const VALUES: &[(&str, u32, &str, &str)] = &[
    ("TRUE", 16, "t", "01"),
    ("CAST(-128 AS TINYINT)", 21, "-128", "ff80"),
    ("CAST(300 AS SMALLINT)", 21, "300", "012c"),
    ("-2", 23, "-2", "fffffffe"),
    ("CAST(-9223372036854775808 AS BIGINT)", 20, "-9223372036854775808", "8000000000000000"),
    ("CAST(0.1 AS FLOAT)", 700, "0.1", "3dcccccd"),
    ("-1.5e0", 701, "-1.5", "bff8000000000000"),
    ("-1e0 / 0", 701, "-Infinity", "fff0000000000000"),
    ("-12345.678", 1700, "-12345.678", "0003000140000003000109291a7c"),
    ("0.00", 1700, "0.00", "0000000000000002"),
    ("'é''\\'", 25, "é'\\", "c3a9275c"),
    ("''", 25, "", ""),
    ("X'00ff'", 17, "\\x00ff", "00ff"),
    ("DATE '1999-12-31'", 1082, "1999-12-31", "ffffffff"),
    ("TIME '00:00:01.5'", 1083, "00:00:01.5", "000000000016e360"),
    (
        "TIMESTAMP '1999-12-31 23:59:59.999999'",
        1114,
        "1999-12-31 23:59:59.999999",
        "ffffffffffffffff",
    ),
    (
        "TIMESTAMP '2000-01-01 00:00:00.000001999'",
        1114,
        "2000-01-01 00:00:00.000001",
        "0000000000000001",
    ),
    ("TIMESTAMP_LTZ '2000-01-01 00:00:01Z'", 1184, "2000-01-01 01:00:01+01", "00000000000f4240"),
    (
        "INTERVAL '14 months 2 days -1 second'",
        1186,
        "1 year 2 mons 2 days -00:00:01",
        "fffffffffff0bdc0000000020000000e",
    ),
    (
        "ARRAY[1, NULL]",
        1007,
        "{1,NULL}",
        "00000001000000010000001700000002000000010000000400000001ffffffff",
    ),
    ("CAST(ARRAY[] AS ARRAY<INT>)", 1007, "{}", "000000000000000000000017"),
    ("ARRAY['\",']", 1009, "{\"\\\",\"}", "000000010000000000000019000000010000000100000002222c"),
    ("MAP['a', 1]", 114, "{\"a\":1}", "7b2261223a317d"),
    ("MAP[1, 2]", 114, "{\"1\":2}", "7b2231223a327d"),
    ("CAST(ROW(1) AS ROW<a INT>)", 114, "{\"a\":1}", "7b2261223a317d"),
    ("ARRAY[ARRAY[1]]", 114, "[[1]]", "5b5b315d5d"),
];

/// The binary form of any value.
#[derive(Debug, PartialEq)]
struct Binary(Vec<u8>);

type Failure = Box<dyn std::error::Error + Sync + Send>;

impl Binary {
    fn of(digits: &str) -> Self {
        let byte = |start| u8::from_str_radix(&digits[start..start + 2], 16).unwrap();
        Self((0..digits.len()).step_by(2).map(byte).collect())
    }
}

impl FromSql<'_> for Binary {
    fn from_sql(_: &Type, bytes: &[u8]) -> Result<Self, Failure> {
        Ok(Self(bytes.to_vec()))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

impl ToSql for Binary {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Failure> {
        out.extend_from_slice(&self.0);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

#[tokio::test]
async fn values_have_the_forms_of_postgresql() {
    let server = start(&[]).await;
    let (mut raw, client) = (server.raw().await, server.driver().await);
    raw.rows("SET TIME ZONE 'Europe/Berlin'").await;
    for (value, oid, text, binary) in VALUES {
        let sql = format!(
            "SELECT CASE WHEN n = 1 THEN {value} END AS v FROM (VALUES (1), (2)) AS t (n) ORDER BY n"
        );
        let expected = [format!("columns v:{oid}"), format!("row {text}"), "row ∅".to_owned()];
        let replies = raw.query(&sql).await;
        assert!(replies.starts_with(&expected), "{value}: {replies:?} {:?}", raw.error);
        let rows = client.query(&sql, &[]).await.expect(value);
        let values: Vec<Option<Binary>> = rows.iter().map(|row| row.get(0)).collect();
        assert_eq!(values, [Some(Binary::of(binary)), None], "{value}");
    }
    assert_eq!(raw.rows("SELECT NULL, 1e300, 0e0 / 0").await, ["∅|1e+300|NaN"]);
}

#[tokio::test]
async fn a_parameter_of_any_type_comes_back_unchanged() {
    let server = start(&[]).await;
    let (mut raw, client) = (server.raw().await, server.driver().await);
    raw.rows("SET TIME ZONE 'Europe/Berlin'").await;
    let intervals = ("", 1187, "{}", "0000000000000000000004a2");
    for (_, oid, text, binary) in VALUES.iter().chain([&intervals]) {
        let replies = raw.sync(&once("SELECT $1, $2", &[*oid; 2], &[Some(text), None])).await;
        assert_eq!(replies[2], format!("row {text}|∅"), "{:?}", raw.error);
        let types = [(); 2].map(|()| Type::from_oid(*oid).unwrap());
        let statement = client.prepare_typed("SELECT $1, $2", &types).await.expect(text);
        let value = Binary::of(binary);
        let row = client.query_one(&statement, &[&value, &None::<Binary>]).await.expect(text);
        assert_eq!((row.get(0), row.get(1)), (value, None::<Binary>), "{text}");
    }
}

#[tokio::test]
async fn the_other_forms_that_drivers_send_are_understood() {
    let server = start(&[]).await;
    let mut raw = server.raw().await;
    raw.rows("SET TIME ZONE 'Europe/Berlin'").await;
    for (oid, sent, returned) in [
        (1082, "2024-01-31 -08", "2024-01-31"),
        (1083, "10:00:00+05:30", "10:00:00"),
        (1114, "2024-01-31 10:00:00.5+01", "2024-01-31 10:00:00.5"),
        (1184, "2024-01-31T10:00:00Z", "2024-01-31 11:00:00+01"),
        (1184, "2024-07-31 10:00:00", "2024-07-31 10:00:00+02"),
        (1186, "-1 day +23:59:59.5", "-1 days +23:59:59.5"),
        (1186, "-00:30", "-00:30:00"),
        (1700, "1.5E+3", "1500"),
    ] {
        let replies = raw.sync(&once("SELECT $1", &[oid], &[Some(sent)])).await;
        assert_eq!(replies[2], format!("row {returned}"), "{:?}", raw.error);
    }
    let era = raw.sync(&once("SELECT $1", &[1114], &[Some("0044-03-15 12:00:00+00 BC")])).await;
    assert_eq!(era, ["1", "error 22P02", "ready I"]);
    let literals = r"SELECT E'a\\b\t''\x41\101', '\x00ff'::bytea, E'\\x01'::BYTEA, '\x01', 'E'";
    assert_eq!(raw.rows(literals).await, ["a\\b\t'AA|\\x00ff|\\x01|\\x01|E"]);
    assert_eq!(raw.rows(r"SELECT E'\u00e4\''").await, ["ä'"]);
}
