//! Differential tests of random queries over random rows, before and at the end of input. The
//! references are our own interpreter and, for standard SQL, DataFusion's batch engine.
//!
//! `RAINSTORM_PLANS_SEED` and `RAINSTORM_PLANS_CASES` set the seed and the number of cases. A
//! failure prints its seed and the smallest script found that fails in the same way.

pub(crate) mod attempt;
mod batch;
mod case;
mod decimals;
mod engine;
mod expression;
mod generate;
mod interpret;
mod named;
mod ordered;
pub(crate) mod random;
mod shrink;
mod subqueries;
mod table;
mod text;
mod tree;
mod types;
mod value;
mod zoned_windows;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use rainstorm_base::test_size;

use self::case::{Case, Difference, Outcome};
use self::random::Random;

const SEED: u64 = 20_240_101;
const THREADS: u64 = 2;
/// Differences of one kind that are made small.
const SHRUNK: usize = 20;
/// Of a hundred queries so many may be refused as not supported.
const REFUSED_PERCENT_MAX: u64 = 20;

/// The findings of a run.
#[derive(Default)]
struct Found {
    refused: BTreeMap<String, u64>,
    differences: BTreeMap<String, Vec<(u64, Case, Difference)>>,
    count: u64,
}

fn first_seed() -> u64 {
    test_size::variable("RAINSTORM_PLANS_SEED").unwrap_or(SEED)
}

fn case_count(long: u64) -> u64 {
    test_size::count("RAINSTORM_PLANS_CASES", 30, long)
}

fn check(seeds: impl Iterator<Item = u64>, make: fn(&mut Random) -> Case) -> Found {
    let mut found = Found::default();
    for seed in seeds {
        let case = make(&mut Random::new(seed.wrapping_mul(0x1000_0001)));
        found.count += 1;
        match case.check() {
            Ok(Outcome::Right) => {}
            Ok(Outcome::Refused(message)) => *found.refused.entry(message).or_default() += 1,
            Err(difference) => {
                let alike = found.differences.entry(difference.kind.clone()).or_default();
                alike.push((seed, case, difference));
            }
        }
    }
    found
}

/// Describes differences, the first of each kind and of the same parts made small.
fn report(found: &Found) -> String {
    let mut text = String::new();
    for (kind, alike) in &found.differences {
        let mut shown = BTreeSet::new();
        for (seed, case, _) in alike.iter().take(SHRUNK) {
            let same = |case: &Case| case.check().err().filter(|found| found.kind == *kind);
            let small = shrink::smallest(case, |case| same(case).is_some());
            let parts = tree::parts(&small.root);
            if !shown.insert(parts.clone()) {
                continue;
            }
            let detail = same(&small).map_or_default(|difference| difference.detail);
            let script = small.script();
            // Writing into a string does not fail.
            let _ = writeln!(text, "== seed {seed}: {kind}: {parts:?}\n{script}{detail}");
        }
        let _ = writeln!(text, "== {} cases: {kind}", alike.len());
    }
    text
}

/// Runs a function on a thread whose stack is deep enough for planning.
pub(crate) fn on_thread<T: Send + 'static>(
    function: impl FnOnce() -> T + Send + 'static,
) -> std::thread::JoinHandle<T> {
    let builder = std::thread::Builder::new().stack_size(rainstorm_planner::STACK_BYTES);
    builder.spawn(function).expect("a thread")
}

#[test]
fn random_queries_answer_as_they_have_to() {
    check_all(Case::by_time, 700);
}

#[test]
fn random_queries_of_updates_answer_as_they_have_to() {
    check_all(Case::of_updates, 700);
}

#[test]
fn random_queries_work_with_decimals_nested_types_and_time_zones() {
    check_all(Case::with_other_types, 600);
}

fn check_all(make: fn(&mut Random) -> Case, cases: u64) {
    let seed = first_seed();
    let cases = case_count(cases);
    println!("seed {seed}, {cases} cases");
    let threads = (0..THREADS).map(|thread| {
        let seeds = (seed..seed + cases).filter(move |seed| seed % THREADS == thread);
        on_thread(move || check(seeds, make))
    });
    let mut all = Found::default();
    for thread in threads.collect::<Vec<_>>() {
        let found = thread.join().expect("a thread that ends");
        all.count += found.count;
        for (message, count) in found.refused {
            *all.refused.entry(message).or_default() += count;
        }
        for (kind, alike) in found.differences {
            all.differences.entry(kind).or_default().extend(alike);
        }
    }
    let refused = all.refused.values().sum::<u64>();
    println!("{refused} of {} refused: {:#?}", all.count, all.refused);
    let text = on_thread(move || report(&all)).join().expect("a thread that ends");
    assert!(text.is_empty(), "seed {seed}\n{text}");
    assert!(refused * 100 <= cases * REFUSED_PERCENT_MAX, "{refused} of {cases} were refused");
}
