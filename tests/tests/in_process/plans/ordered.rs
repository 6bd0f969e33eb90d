//! Random temporal joins, ASOF joins and patterns, compared with a search through all rows.
//!
//! Rows arrive out of order but never late. Each case also runs with a restore at another
//! parallelism, and with spilling.

use std::fmt::Write as _;

use super::engine::{AMPLE_BYTES, Emitted, plan, run_restored, run_within};
use super::random::Random;
use super::table::OPEN_MS;
use super::value::{START_MS, Value};
use super::{case_count, first_seed, on_thread};

/// A row. Its `id` is also its time in milliseconds, and is unique within its key and table.
#[derive(Debug, Clone, Copy)]
struct Row {
    key: i64,
    id: i64,
    value: i64,
}

/// A row that is later than all others, so that the watermark decides them before the end.
const LAST: Row = Row { key: 9, id: 50_000, value: 9 };

/// The expected rows, as text.
type Lines = Vec<String>;

fn rows(random: &mut Random, percent: usize) -> Vec<Row> {
    let mut rows = Vec::new();
    for (id, key) in (0..60).flat_map(|id| (0..3).map(move |key| (id, key))) {
        let row = Row { key, id, value: random.between(0, 3) };
        rows.extend(random.percent(percent).then_some(row));
    }
    rows
}

/// Defines a stream of these rows. If it `is_changelog`, a row with the value 0 deletes its key.
fn table(name: &str, rows: &[Row], is_changelog: bool, random: &mut Random) -> String {
    let mut batches = vec![String::new(); 8];
    for Row { key, id, value } in rows.iter().chain([&LAST]) {
        let delay = if is_changelog { 0 } else { random.between(0, 9) };
        let op = if *value == 0 { "-D" } else { "+U" };
        let batch = &mut batches[((id + delay) / 10).min(7) as usize];
        let _ = writeln!(batch, r#"{{"k": {key}, "id": {id}, "v": {value}, "op": "{op}"}}"#);
    }
    batches.retain(|batch| !batch.is_empty());
    let (key, changes) = if is_changelog {
        ("PRIMARY KEY (k) NOT ENFORCED,", "'changelog.column' = 'op', 'changelog.mode' = 'upsert',")
    } else {
        ("", "")
    };
    format!(
        "CREATE TABLE {name} (k BIGINT, id BIGINT, v BIGINT, ts AS TO_TIMESTAMP_LTZ({START_MS} + id, 3), {key}
  WATERMARK FOR ts AS ts - INTERVAL '0.02' SECOND) WITH ('connector' = 'values', {changes}
  'bounded' = 'false', 'first-batch-after-ms' = '{}', 'batch-interval-ms' = '1000',
  'stays-open-ms' = '{OPEN_MS}', 'rows' = '\n{}');\n",
        random.between(0, 3) * 1000 + 300,
        batches.join("\n")
    )
}

fn join(random: &mut Random) -> (String, Lines) {
    let (left, right) = (rows(random, 30), rows(random, 15));
    let (kind, is_outer, excluded) = (random.below(4), random.percent(50), random.between(1, 5));
    let outer = if is_outer { "LEFT" } else { "" };
    let mut script = table("a", &left, false, random) + &table("b", &right, kind == 3, random);
    script += "CREATE VIEW newest AS SELECT * FROM b QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) = 1;\n";
    let joined = match kind {
        0 => format!("ASOF {outer} JOIN b ON a.k = b.k AND a.ts > b.ts"),
        1 => format!("ASOF {outer} JOIN b MATCH_CONDITION (b.ts <= a.ts) ON a.k = b.k"),
        2 => format!(
            "{outer} JOIN newest FOR SYSTEM_TIME AS OF a.ts AS b ON a.k = b.k AND b.v <> {excluded}"
        ),
        _ => {
            format!("{outer} JOIN b FOR SYSTEM_TIME AS OF a.ts ON a.k = b.k AND b.v <> {excluded}")
        }
    };
    let _ = write!(script, "SELECT a.k, a.id, b.id FROM a {joined} WHERE a.v < 9;");
    let pair = |row: &Row| {
        let version =
            right.iter().rfind(|it| it.key == row.key && it.id + i64::from(kind == 0) <= row.id);
        let version =
            version.filter(|it| kind < 2 || (it.value != excluded && (kind, it.value) != (3, 0)));
        let id = version.map_or(Value::Null, |it| Value::Int(it.id));
        (is_outer || version.is_some()).then(|| format!("{} {} {id}", row.key, row.id))
    };
    (script, left.iter().filter_map(pair).collect())
}

/// One of some variables, repeated from `min` to `max` times.
struct Term {
    variables: Vec<usize>,
    min: usize,
    max: usize,
    is_greedy: bool,
}

/// The variables, each with the lowest and the highest value that it accepts.
type Definitions = [(char, i64, i64); 4];

/// Extends `trail`, which has the variable of each matched row, by the preferred match of `terms`.
fn search(
    terms: &[Term],
    count: usize,
    rows: &[Row],
    defined: &Definitions,
    trail: &mut Vec<usize>,
) -> bool {
    let Some((term, rest)) = terms.split_first() else { return true };
    let leave = |trail: &mut Vec<usize>| count >= term.min && search(rest, 0, rows, defined, trail);
    if !term.is_greedy && leave(trail) {
        return true;
    }
    for variable in term.variables.iter().filter(|_| count < term.max) {
        let (_, low, high) = defined[*variable];
        if rows.get(trail.len()).is_some_and(|row| (low..=high).contains(&row.value)) {
            trail.push(*variable);
            if search(terms, count + 1, rows, defined, trail) {
                return true;
            }
            trail.pop();
        }
    }
    term.is_greedy && leave(trail)
}

fn pattern(random: &mut Random) -> (String, Lines) {
    // With alternation the rules are the standard's. Without, they are Flink's, which give the same
    // matches if no row satisfies two variables.
    let has_choice = random.percent(50);
    let defined = [('A', 0), ('B', 1), ('C', 2), ('D', 3)].map(|(name, value)| {
        if has_choice {
            (name, value - random.between(0, 2), value + random.between(0, 1))
        } else {
            (name, value, value)
        }
    });
    let variables = if has_choice {
        vec![vec![0], vec![1, 2], vec![3]]
    } else {
        vec![vec![0], vec![1], vec![2]]
    };
    let (mut terms, mut text) = (Vec::new(), String::new());
    for (place, variables) in variables.into_iter().enumerate() {
        let (min, max) = match place {
            2 if !has_choice => (1, 1),
            2 => *random.pick(&[(1, 1), (1, 99)]),
            _ => *random.pick(&[(1, 1), (0, 1), (0, 99), (1, 99), (2, 3)]),
        };
        let is_greedy = min == max || random.percent(60);
        let names: Vec<_> = variables.iter().map(|it| defined[*it].0.to_string()).collect();
        let body =
            if names.len() == 1 { names.concat() } else { format!("({})", names.join(" | ")) };
        let times = match (min, max) {
            (1, 1) => String::new(),
            (min, 99) => format!("{{{min},}}"),
            (min, max) => format!("{{{min},{max}}}"),
        };
        let _ = write!(text, "{body}{times}{} ", if is_greedy { "" } else { "?" });
        terms.push(Term { variables, min, max, is_greedy });
    }
    let (all, within, skips_match) = (rows(random, 80), random.between(3, 30), random.percent(50));
    let used = &defined[..if has_choice { 4 } else { 3 }];
    let define =
        used.iter().map(|(name, low, high)| format!("{name} AS v BETWEEN {low} AND {high}"));
    let script = format!(
        "{}SELECT * FROM a MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts
  MEASURES FIRST(id) AS head, COUNT(*) AS n, COUNT(B.id) AS b, PREV(id) AS before_last
  AFTER MATCH SKIP {} PATTERN ({text}) WITHIN INTERVAL '0.{within:03}' SECOND DEFINE {});",
        table("a", &all, false, random),
        if skips_match { "PAST LAST ROW" } else { "TO NEXT ROW" },
        define.collect::<Vec<_>>().join(", ")
    );
    let mut lines = Vec::new();
    for key in 0..3 {
        let (rows, mut start): (Vec<_>, _) =
            (all.iter().copied().filter(|it| it.key == key).collect(), 0);
        while let Some(first) = rows.get(start) {
            let (end, mut trail) =
                (rows.partition_point(|it| it.id < first.id + within), Vec::new());
            if search(&terms, 0, &rows[start..end], &defined, &mut trail) {
                let of_b = trail.iter().filter(|variable| **variable == 1).count();
                let before = (start + trail.len())
                    .checked_sub(2)
                    .map_or(Value::Null, |it| Value::Int(rows[it].id));
                lines.push(format!("{key} {} {} {of_b} {before}", first.id, trail.len()));
            }
            start += if skips_match { trail.len().max(1) } else { 1 };
        }
    }
    (script, lines)
}

fn check(seed: u64, make: fn(&mut Random) -> (String, Lines)) -> usize {
    let mut random = Random::new(seed.wrapping_mul(0x1000_0001));
    let (script, mut expected) = make(&mut random);
    expected.sort();
    let context = format!("seed {seed}\n{script}");
    let mut graphs = [1, 3].map(|tasks| {
        (plan(&script, tasks).expect(&context), *random.pick(&[1, 4 << 10, AMPLE_BYTES]))
    });
    graphs.rotate_left(random.below(2));
    let whole = run_within(graphs[0].0.clone(), graphs[0].1);
    for emitted in [whole, run_restored(graphs, 1 + random.below(9) as u64)] {
        let Emitted { before_end, at_end } = emitted.expect(&context);
        assert!(
            at_end.is_empty() && before_end.iter().all(|it| it.1 == 1),
            "{at_end:?}; {context}"
        );
        let line = |(row, _): &(Vec<Value>, i64)| {
            row.iter().map(Value::to_string).collect::<Vec<_>>().join(" ")
        };
        let mut found: Lines = before_end.iter().map(line).collect();
        found.sort();
        assert_eq!(found, expected, "{context}");
    }
    expected.len()
}

fn check_all(make: fn(&mut Random) -> (String, Lines)) {
    let seed = first_seed();
    let cases = case_count(150);
    let rows = on_thread(move || (seed..seed + cases).map(|seed| check(seed, make)).sum::<usize>());
    assert!(rows.join().expect("no difference") > 0);
}

#[test]
fn temporal_and_as_of_joins_find_the_version_of_each_row() {
    check_all(join);
}

#[test]
fn patterns_find_the_preferred_matches() {
    check_all(pattern);
}
