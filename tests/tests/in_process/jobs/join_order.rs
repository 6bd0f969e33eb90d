//! The order of joins: it saves work, changes no result, and is kept by a restore.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use arrow::array::AsArray;
use arrow::datatypes::Int8Type;
use arrow::util::display::array_value_to_string;
use rainstorm_base::test_size;
use rainstorm_proto::client::{ExecuteRequest, Restore};

use super::testbed::{Testbed, script, with};
use crate::plans::random::Random;

const MODE: &str = "execution.runtime-mode";
const REORDERS: &str = "table.optimizer.join-reorder-enabled";

/// Returns the number of copies of each of a query's final rows.
pub(super) async fn rows(testbed: &Testbed, mode: &str, sql: &str) -> BTreeMap<Vec<String>, i64> {
    let answer = testbed.run(with(script(sql), &[(MODE, mode)])).await;
    assert!(answer.finished, "{sql}\n{:?}", answer.failed);
    let mut copies = BTreeMap::new();
    for batch in &answer.batches {
        // A changelog has its weights after the three columns.
        let weights = batch.columns().get(3).map(AsArray::as_primitive::<Int8Type>);
        for row in 0..batch.num_rows() {
            let values = batch.columns()[..3].iter().map(|it| array_value_to_string(it, row));
            let values = values.collect::<Result<_, _>>().expect("integers");
            *copies.entry(values).or_default() += weights.map_or(1, |it| i64::from(it.value(row)));
        }
    }
    copies.retain(|_, copies| *copies != 0);
    copies
}

/// Returns the joins of a streaming plan, each without its properties.
async fn joins(testbed: &Testbed, sql: &str) -> Vec<String> {
    let answer = testbed.run(with(script(sql), &[(MODE, "streaming")])).await;
    assert!(answer.finished, "{sql}\n{:?}", answer.failed);
    let text = answer.rows() + &answer.messages.join("\n");
    let joins = text.lines().filter_map(|line| line.split_once("ChangelogJoin: "));
    joins.map(|(_, join)| join.split(';').next().unwrap_or_default().to_owned()).collect()
}

fn random_tables(random: &mut Random) -> String {
    let mut tables = String::new();
    for table in 0..6 {
        let rows = *random.pick(&[2, 5, 12, 30]);
        let rows = (0..rows).map(|row| {
            let mut value = || match random.between(-1, 5) {
                -1 => "NULL".to_owned(),
                value => value.to_string(),
            };
            format!("({}, {}, {})", row + 1, value(), value())
        });
        let rows = rows.collect::<Vec<_>>().join(", ");
        let _ = writeln!(
            tables,
            "CREATE TEMPORARY VIEW t{table} AS SELECT * FROM (VALUES (0, 1, 2), {rows}) AS v (a, b, c);"
        );
    }
    tables
}

/// Returns the FROM and WHERE clauses of a join of some of the tables.
fn random_join(random: &mut Random) -> String {
    let count = random.between(3, 5) as usize;
    let column =
        |random: &mut Random, table: usize| format!("t{table}.{}", random.pick(&["a", "b", "c"]));
    let mut predicates = Vec::new();
    for table in (1..count).chain([count - 1]) {
        let other = random.below(table);
        let (one, other) = (column(random, table), column(random, other));
        predicates.push(match random.below(10) {
            0 => format!("{one} IS NOT DISTINCT FROM {other}"),
            1 => format!("{one} + 1 = {other}"),
            2 if predicates.len() + 1 == count => format!("{one} < {other}"),
            _ => format!("{one} = {other}"),
        });
    }
    for _ in 0..random.between(1, 2) {
        let tables = [random.below(count), random.below(count)];
        let [one, other] = tables.map(|table| column(random, table));
        predicates.push(match random.below(8) {
            0 => format!("{one} IN (SELECT b FROM t5 WHERE c < 4)"),
            1 => format!("NOT EXISTS (SELECT 1 FROM t5 WHERE t5.b = {one} AND t5.c > {other})"),
            2 => format!("{one} NOT IN (SELECT a FROM t5 WHERE a < 2)"),
            3 => format!("{one} >= (SELECT AVG(b) FROM t5)"),
            5 => format!("{one} >= (SELECT AVG(b) FROM t5 WHERE t5.c = {other})"),
            4 => format!("({one} = 1 OR {other} > 2)"),
            _ => format!("{one} IN (1, 2)"),
        });
    }
    let mut tables: Vec<_> = (0..count).map(|table| format!("t{table}")).collect();
    tables.rotate_left(random.below(count));
    format!("FROM {} WHERE {}", tables.join(", "), predicates.join(" AND "))
}

#[tokio::test(flavor = "multi_thread")]
async fn random_joins_give_the_rows_of_their_written_order() {
    let (testbed, mut reordered) = (Testbed::start().await, 0);
    let cases = test_size::count("RAINSTORM_PLANS_CASES", 12, 60);
    for seed in 0..cases {
        let mut random = Random::new(seed);
        let (tables, from) = (random_tables(&mut random), random_join(&mut random));
        let select = |hint| format!("SELECT {hint} t0.a, t1.b, t2.c {from}");
        let (written, free) = (select("/*+ ORDERED */"), select(""));
        let expected = rows(&testbed, "batch", &format!("{tables} {written}")).await;
        for mode in ["batch", "streaming"] {
            let sql = format!("{tables} {free}");
            assert_eq!(rows(&testbed, mode, &sql).await, expected, "seed {seed}, {mode}: {sql}");
        }
        let connected = format!("{tables} SET '{REORDERS}' = 'false'; EXPLAIN {free}");
        let cheapest = format!("{tables} EXPLAIN {free}");
        reordered +=
            u64::from(joins(&testbed, &connected).await != joins(&testbed, &cheapest).await);
    }
    assert!(reordered > cases / 4, "only {reordered} queries were reordered");
    testbed.stop().await;
}

/// Declares three tables with these numbers of rows. A table without a number is unbounded.
fn tables(rows: [Option<u64>; 3]) -> String {
    let table = |(name, rows): (&str, Option<u64>)| {
        let rows = rows.map_or_default(|rows| format!(", 'number-of-rows' = '{rows}'"));
        format!(
            "CREATE TABLE {name} ({name}1 INT, {name}2 INT)
             WITH ('connector' = 'datagen', 'rows-per-second' = '10'{rows});"
        )
    };
    ["a", "b", "c"].into_iter().zip(rows).map(table).collect()
}

const CHAIN: &str = "FROM a JOIN b ON a1 = b1 JOIN c ON b2 = c2";

#[tokio::test(flavor = "multi_thread")]
async fn filters_sizes_and_keys_decide_the_first_join() {
    let testbed = Testbed::start().await;
    let first = async |rows, query: &str| {
        joins(&testbed, &format!("{} EXPLAIN {query}", tables(rows))).await.swap_remove(0)
    };
    let (streams, filtered) = ([None; 3], format!("* {CHAIN} WHERE c1 = 7"));
    assert_eq!(first(streams, &format!("SELECT * {CHAIN}")).await, "Inner on a1 = b1");
    assert_eq!(first(streams, &format!("SELECT {filtered}")).await, "Inner on b2 = c2");
    for hint in ["ORDERED", "STATE_TTL('a' = '1 d')", "ORDERED, STATE_TTL('a' = '1 d')"] {
        let query = format!("SELECT /*+ {hint} */ {filtered}");
        assert_eq!(first(streams, &query).await, "Inner on a1 = b1", "{hint}");
    }
    let sizes = [Some(100_000), Some(100), Some(100)];
    assert_eq!(first(sizes, &format!("SELECT * {CHAIN}")).await, "Inner on b2 = c2");
    let list = "* FROM a, c, b WHERE a1 = b1 AND b2 = c2 AND a2 IS NOT DISTINCT FROM 3";
    assert_eq!(first(streams, &format!("SELECT {list}")).await, "Inner on a1 = b1");
    assert_eq!(first(streams, &format!("SELECT /*+ ORDERED */ {list}")).await, "Inner on true");
    // A predicate that can fail sees no more rows than it would as written.
    for (on, first_key) in [("b1 > c1", "b2"), ("b1 / c1 > 0", "a1"), ("10 / b1 = c1", "a1")] {
        let found =
            first(streams, &format!("SELECT * {CHAIN} AND {on} WHERE c2 < 7 AND c1 = c2")).await;
        assert!(found.starts_with(&format!("Inner on {first_key}")), "{on}: {found}");
    }
    let expiring = format!("SELECT /*+ STATE_TTL('a' = '1 d') */ {list}");
    assert_eq!(first(streams, &expiring).await, "Inner on a1 = b1");
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_comparison_with_an_aggregate_is_a_semi_join() {
    let testbed = Testbed::start().await;
    let filters = [
        ("a1 > (SELECT AVG(b1) FROM b)", "LeftSemi"),
        ("a1 > (SELECT 0.5 * AVG(b1) FROM b WHERE b2 = a2)", "LeftSemi"),
        ("a1 BETWEEN (SELECT MIN(b1) FROM b) AND (SELECT MAX(b1) FROM b)", "LeftSemi LeftSemi"),
        ("a1 > (SELECT MIN(b1) FROM b) + (SELECT MAX(c1) FROM c)", "Inner LeftSemi"),
        ("a1 > (SELECT AVG(b1) FROM b WHERE b2 = a2) OR a2 = 0", "Left"),
        ("a1 > (SELECT COUNT(*) FROM b WHERE b2 = a2)", "Left"),
    ];
    for (filter, expected) in filters {
        let sql = format!("{} EXPLAIN SELECT a1 FROM a WHERE {filter}", tables([None; 3]));
        let joins = joins(&testbed, &sql).await;
        let kinds: Vec<_> = joins.iter().filter_map(|join| join.split(' ').next()).collect();
        assert_eq!(kinds.join(" "), expected, "{filter}");
    }
    testbed.stop().await;
}

/// Runs a job until it has taken another checkpoint. Returns the error if it is refused.
async fn run(testbed: &Testbed, request: ExecuteRequest) -> Option<String> {
    let name = request.job_name.clone();
    let request = with(request, &[("execution.checkpointing.interval", "50 ms")]);
    let answer = testbed
        .run_until(request, |answer, progress| {
            answer.restored.first().is_some_and(|restored| progress.epoch > *restored)
        })
        .await;
    if answer.failed.is_none() {
        testbed.wait_for(&name, &["cancelled"]).await;
    }
    answer.failed.map(|failed| failed.message)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_job_keeps_its_order() {
    let testbed = Testbed::start().await;
    let job = |name: &str, restores: bool, hint: &str, filter: &str| {
        let sql = format!(
            "{} CREATE TABLE o (n INT) WITH ('connector' = 'blackhole');
             INSERT INTO o SELECT {hint} a1 {CHAIN} WHERE {filter}",
            tables([None; 3])
        );
        let restore = restores.then_some(Restore { epoch: 0 });
        ExecuteRequest { job_name: name.into(), restore, ..script(&sql) }
    };
    // Each filter would choose the order that begins with its table.
    for (name, before, after) in [("chosen", "c1 = 7", "a2 = 7"), ("written", "a2 = 7", "c1 = 7")] {
        assert_eq!(run(&testbed, job(name, false, "", before)).await, None);
        assert_eq!(run(&testbed, job(name, true, "", after)).await, None, "{name}");
    }
    let refused = run(&testbed, job("chosen", true, "/*+ ORDERED */", "c1 = 7")).await;
    assert!(refused.expect("another order").contains("it does not fit the query"));
    testbed.stop().await;
}
