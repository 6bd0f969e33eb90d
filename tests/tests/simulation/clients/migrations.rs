//! Migrates a table with columns of mixed types while it is written, and compares its views and its sink with a model.
//!
//! A row's `n` decides its other first values, and an added column has its default in every row. The first
//! letter of a name says which column it is, so the model survives a statement with an unknown outcome.

use arrow::array::AsArray as _;
use arrow::compute::cast;
use arrow::datatypes::DataType;

use super::Client;
use crate::connector::NAME;
use crate::model::Row;

/// The sink of a view of the table, and its target.
pub(crate) const SINK: &str = "mixed_sink";

/// For the first letter of a column: its types, each wider than the last.
const TYPES: [(char, &[&str]); 4] = [
    ('n', &["SMALLINT", "INT", "BIGINT"]),
    ('d', &["DECIMAL(5, 1)", "DECIMAL(9, 1)", "DECIMAL(12, 3)"]),
    ('r', &["FLOAT", "DOUBLE"]),
    ('t', &["TIMESTAMP(3)", "TIMESTAMP(6)"]),
];
/// For the first letter of an added column: its type and its default.
const ADDED: [(char, &str, &str); 4] = [
    ('a', "INT", "7"),
    ('b', "DECIMAL(4, 2)", "1.25"),
    ('c', "STRING", "'old'"),
    ('e', "DATE", "DATE '2020-02-03'"),
];
/// The values of a row as integers, in terms of the columns' first names.
const VALUES: &str =
    "id, n, CAST(d * 2 AS BIGINT), CAST(r * 4 AS BIGINT), SECOND(t), CHAR_LENGTH(s)";

pub(super) async fn set_up(client: &mut Client) {
    let columns = TYPES.map(|(name, types)| format!("{name} {}", types[0])).join(", ");
    let adds_key = client.world.chance(0.5);
    let key = if adds_key { "" } else { "PRIMARY KEY" };
    for sql in [
        &format!("CREATE TABLE mixed (id BIGINT {key}, {columns}, s STRING)"),
        "CREATE VIEW mixed_now AS SELECT id, n, d, r, t, s FROM mixed",
        "CREATE MATERIALIZED VIEW mixed_rows AS SELECT * FROM mixed",
        "CREATE MATERIALIZED VIEW mixed_sums AS SELECT s, SUM(n) AS n, MAX(d) AS d FROM mixed GROUP BY s",
    ] {
        client.insist(sql).await;
    }
    if adds_key {
        client.insist("ALTER TABLE mixed ADD PRIMARY KEY (id)").await;
    }
    client
        .insist("CREATE MATERIALIZED VIEW mixed_out AS SELECT id, n AS k, d AS v FROM mixed")
        .await;
    let options = format!("'connector' = '{NAME}', 'target' = '{SINK}'");
    client.insist(&format!("CREATE SINK {SINK} FROM mixed_out WITH ({options})")).await;
}

/// Returns the present names of the columns, apart from the key.
async fn names(client: &mut Client) -> Vec<String> {
    let query = "SELECT column_name FROM information_schema.columns \
        WHERE table_name = 'mixed' AND column_name <> 'id' ORDER BY ordinal_position";
    first_column(client, query).await
}

async fn first_column(client: &mut Client, query: &str) -> Vec<String> {
    let mut names = Vec::new();
    for batch in client.insist(query).await.batches {
        let texts = cast(batch.column(0), &DataType::Utf8).expect("a column of names");
        names.extend(texts.as_string::<i32>().iter().flatten().map(str::to_owned));
    }
    names
}

/// Writes a row, and then renames, widens, adds or drops a column. It may then rewrite the files.
pub(super) async fn migrate_at_random(client: &mut Client) {
    let world = client.world;
    let names = names(client).await;
    let id = world.number(0..6);
    let n = world.number(1..60);
    let values = format!(
        "{n}, {n} * 0.5, {n} * 0.25, TIMESTAMP '2020-01-01 00:00:{n:02}', REPEAT('x', {n} % 3)"
    );
    let name = world.pick(&names).expect("a column");
    let letter = name.chars().next().expect("a letter");
    let suffix = world.number(1 << 20..1 << 30);
    let (added, added_type, default) = world.pick(&ADDED).expect("a type");
    let action = match TYPES.iter().find(|(own, _)| *own == letter) {
        _ if world.chance(0.3) => format!("RENAME COLUMN {name} TO {letter}{suffix}"),
        Some((_, types)) if world.chance(0.7) => {
            format!("ALTER COLUMN {name} TYPE {}", world.pick(&types[1..]).expect("a type"))
        }
        None if letter != 's' => format!("DROP COLUMN {name}"),
        _ => format!("ADD COLUMN {added}{suffix} {added_type} DEFAULT {default}"),
    };
    let statements = [
        format!("DELETE FROM mixed WHERE id = {id}"),
        format!("INSERT INTO mixed (id, {}) VALUES ({id}, {values})", names[..5].join(", ")),
        format!("ALTER TABLE mixed {action}"),
    ];
    let compaction = world.chance(0.3).then(|| "ALTER TABLE mixed COMPACT".to_owned());
    for sql in statements.into_iter().chain(compaction) {
        // The column may have an even wider type already, and narrowing it would rewrite the table.
        if let Err(error) = client.execute(&sql).await
            && !error.message.contains("rewrites the table")
        {
            client.tolerate(&error);
            return world.pause(3000..4000).await;
        }
    }
}

/// Checks the views. Returns the rows that the target of the sink must get, unless a restore has dropped that sink.
pub(super) async fn check(client: &mut Client) -> Option<Vec<Row>> {
    client.reconnect(&[]);
    let names = names(client).await;
    let mut rows = client.insist(&format!("SELECT id, {} FROM mixed", names[0])).await.rows();
    rows.sort();
    let expected: Vec<_> =
        rows.iter().map(|row| vec![row[0], row[1], row[1], row[1], row[1], row[1] % 3]).collect();
    let sums = (0..3).filter_map(|length| {
        let own = || rows.iter().map(|row| row[1]).filter(move |n| n % 3 == length);
        Some(vec![length, own().sum(), own().max()?])
    });
    let mut queries = vec![
        (format!("SELECT {VALUES} FROM mixed_now"), expected.clone()),
        (format!("SELECT {VALUES} FROM mixed_rows"), expected),
        (
            "SELECT CHAR_LENGTH(s), n, CAST(d * 2 AS BIGINT) FROM mixed_sums".to_owned(),
            sums.collect(),
        ),
    ];
    for name in &names[5..] {
        let (.., default) =
            ADDED.iter().find(|(letter, ..)| name.starts_with(*letter)).expect("an added column");
        queries.push((
            format!("SELECT id, {} FROM mixed WHERE {name} = {default}", names[0]),
            rows.clone(),
        ));
    }
    client.insist("FLUSH").await;
    for (query, expected) in queries {
        let mut found = client.insist(&query).await.rows();
        found.sort();
        if found != expected {
            client.fail(format_args!("{query} has {found:?}, and the model has {expected:?}"));
        }
    }
    let has_sink = first_column(client, "SHOW SINKS").await.iter().any(|name| name == SINK);
    let written = rows.iter().map(|row| Row { id: row[0], k: row[1], v: row[1] / 2 });
    has_sink.then(|| written.collect())
}
