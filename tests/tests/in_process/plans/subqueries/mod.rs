//! Random queries with subqueries in any position, which may refer to enclosing queries.
//!
//! The batch engine runs each over Parquet files, and the streaming engine over unbounded tables.
//! The reference evaluates each subquery again for each outer row.

mod expression;
mod query;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::File;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use parquet::arrow::ArrowWriter;

use super::case::said;
use super::engine::{Changes, plan, run, run_batch};
use super::random::Random;
use super::value::Value;
use super::{case_count, first_seed, on_thread};

const REFUSED_PERCENT_MAX: u64 = 2;
const TABLES: [&str; 3] = ["a", "b", "c"];
/// The columns of every table and derived table. Equal names are easily confused.
const COLUMNS: [&str; 2] = ["k", "v"];

type Row = Vec<Option<i64>>;

/// The current rows of the tables that an expression can see, from the outermost one.
type Scope = [Row];

/// A part of a query: its text, and how its value is computed.
struct Part<T> {
    sql: String,
    value: Rc<dyn Fn(&Scope) -> T>,
}

impl<T> Part<T> {
    fn new(sql: String, value: impl Fn(&Scope) -> T + 'static) -> Self {
        Self { sql, value: Rc::new(value) }
    }

    fn of(&self, scope: &Scope) -> T {
        (self.value)(scope)
    }
}

/// Where an expression stands. The table at index `n` of its scope has the alias `tn`.
#[derive(Clone, Copy)]
struct Place {
    /// The number of tables of enclosing queries.
    outer: usize,
    /// The number of tables, with those of its own query.
    all: usize,
    /// How many more levels of queries may be nested.
    depth: usize,
}

struct Generator {
    random: Random,
    tables: Vec<Vec<Row>>,
    /// Is added to each constant.
    shift: i64,
    /// How many more subqueries the statement may get.
    subqueries: usize,
    /// Whether the current subquery reads no enclosing query.
    is_closed: bool,
    /// Whether the statement keeps to common forms: equalities, and `SELECT *` in derived tables.
    /// Rare forms are planned in another way, and would hide faults in the planning of common ones.
    is_simple: bool,
}

impl Generator {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed.wrapping_mul(0x1000_0001));
        let tables = TABLES.iter().map(|_| table(&mut random)).collect();
        let is_simple = random.percent(50);
        let subqueries = if is_simple { 1 } else { 3 };
        Self { random, tables, shift: 0, subqueries, is_closed: false, is_simple }
    }
}

fn table(random: &mut Random) -> Vec<Row> {
    let rows = random.between(2, 6);
    let mut value = || (!random.percent(12)).then(|| random.between(0, 3));
    (0..rows).map(|_| vec![value(), value()]).collect()
}

/// Writes the tables as Parquet files, and returns their definitions.
fn parquet_tables(tables: &[Vec<Row>], directory: &Path) -> String {
    let define = |(name, rows): (&&str, &Vec<Row>)| {
        let column = |(index, name): (usize, &str)| {
            let values: Int64Array = rows.iter().map(|row| row[index]).collect();
            (name.to_owned(), Arc::new(values) as ArrayRef, true)
        };
        let columns = COLUMNS.into_iter().enumerate().map(column);
        let rows = RecordBatch::try_from_iter_with_nullable(columns).expect("equal lengths");
        let file = File::create(directory.join(format!("{name}.parquet"))).expect("a file");
        let mut writer = ArrowWriter::try_new(file, rows.schema(), None).expect("a writer");
        writer.write(&rows).expect("written rows");
        writer.close().expect("a complete file");
        format!(
            "CREATE TABLE {name} (k BIGINT, v BIGINT) WITH ('connector' = 'filesystem', \
             'path' = '/{name}.parquet', 'format' = 'parquet');\n"
        )
    };
    TABLES.iter().zip(tables).map(define).collect::<Vec<_>>().concat()
}

/// Returns the definitions of unbounded tables whose rows arrive one by one.
fn streamed_tables(tables: &[Vec<Row>]) -> String {
    let define = |(name, rows): (&&str, &Vec<Row>)| {
        let json = |row: &Row| serde_json::json!({"k": row[0], "v": row[1]}).to_string();
        format!(
            "CREATE TABLE {name} (k BIGINT, v BIGINT) WITH ('connector' = 'values', \
             'bounded' = 'false', 'batch-interval-ms' = '1000', 'stays-open-ms' = '1000', \
             'rows' = '{}');\n",
            rows.iter().map(json).collect::<Vec<_>>().join("\n\n")
        )
    };
    TABLES.iter().zip(tables).map(define).collect::<Vec<_>>().concat()
}

/// Returns the number of copies of each row.
fn copies(changes: impl IntoIterator<Item = (Row, i64)>) -> BTreeMap<Row, i64> {
    let mut copies = BTreeMap::new();
    for (row, weight) in changes {
        *copies.entry(row).or_default() += weight;
    }
    copies.retain(|_, count| *count != 0);
    copies
}

fn integers(changes: Changes) -> impl Iterator<Item = (Row, i64)> {
    let integer = |value| if let Value::Int(number) = value { Some(number) } else { None };
    changes.into_iter().map(move |(row, weight)| (row.into_iter().map(integer).collect(), weight))
}

/// The findings of a run.
#[derive(Default)]
struct Found {
    refused: BTreeMap<String, u64>,
    differences: String,
}

fn check(seed: u64, found: &mut Found) {
    let mut generator = Generator::new(seed);
    let query = generator.statement();
    let expected = copies(query.of(&[]).into_iter().map(|row| (row, 1)));
    let directory = tempfile::tempdir().expect("a directory");
    let files = parquet_tables(&generator.tables, directory.path());
    let streamed = plan(&(streamed_tables(&generator.tables) + &query.sql), 2).and_then(run);
    for (engine, answer) in [
        ("batch", run_batch(&(files + &query.sql), directory.path())),
        ("streaming", streamed.map(|it| [it.before_end, it.at_end].concat())),
    ] {
        let detail = match answer.map(|changes| copies(integers(changes))) {
            Ok(rows) if rows == expected => continue,
            Ok(rows) => format!("expected {expected:?}, found {rows:?}"),
            Err(detail) if detail.contains("code: Unsupported") => {
                *found.refused.entry(said(&detail)).or_default() += 1;
                continue;
            }
            Err(detail) => detail,
        };
        let (sql, tables) = (&query.sql, &generator.tables);
        // Writing into a string does not fail.
        let _ =
            writeln!(found.differences, "== seed {seed}, {engine}: {detail}\n{sql}\n{tables:?}");
    }
}

#[test]
fn subqueries_in_any_position_are_evaluated_for_each_outer_row() {
    let seed = first_seed();
    let cases = case_count(200);
    let checked = on_thread(move || {
        let mut found = Found::default();
        (seed..seed + cases).for_each(|seed| check(seed, &mut found));
        found
    });
    let Found { refused, differences } = checked.join().expect("a thread that ends");
    let (count, runs) = (refused.values().sum::<u64>(), 2 * cases);
    println!("seed {seed}: {count} of {runs} refused: {refused:#?}");
    assert!(differences.is_empty(), "{differences}");
    assert!(count * 100 <= runs * REFUSED_PERCENT_MAX, "{count} of {runs} were refused");
}
