//! Generates typed expressions, and compares each without optimization, as a folded constant, optimized
//! over columns, with some columns and some constants, and as a filter.
//!
//! `RAINSTORM_EXPRESSIONS_SEED` and `RAINSTORM_EXPRESSIONS_CASES` set the first seed and the number of
//! expressions in each dialect. A failure prints its seed and the smallest expression found that fails
//! in the same way.

mod engines;
mod expression;
mod forms;
mod grammar;

use std::collections::BTreeMap;

use rainstorm_base::test_size;
use rainstorm_core::semantics::Dialect;

use self::engines::Engines;
use self::expression::Expression;
use self::forms::{Agreement, Fault, check};
use self::grammar::Grammar;
use crate::plans::on_thread;

const SEED: u64 = 1;
/// The most variants of an expression that are tried to make it smaller.
const MAX_SHRINKING_STEPS: usize = 60;

#[test]
fn optimized_expressions_keep_their_values_in_the_default_dialect() {
    check_all(Dialect::Default);
}

#[test]
fn optimized_expressions_keep_their_values_in_the_flink_dialect() {
    check_all(Dialect::Flink);
}

#[test]
fn optimized_expressions_keep_their_values_in_the_postgres_dialect() {
    check_all(Dialect::Postgres);
}

fn check_all(dialect: Dialect) {
    let first = test_size::variable("RAINSTORM_EXPRESSIONS_SEED").unwrap_or(SEED);
    let cases = test_size::count("RAINSTORM_EXPRESSIONS_CASES", 80, 400);
    let checked = on_thread(move || {
        let (grammar, engines) = (Grammar::read(dialect), Engines::new(dialect));
        let mut agreements = BTreeMap::<Agreement, u64>::new();
        let mut failed_seeds = Vec::new();
        for seed in first..first + cases {
            let expression = grammar.expression(seed);
            let check = |expression: &Expression| check(expression, seed, &grammar, &engines);
            match check(&expression) {
                Ok(agreement) => *agreements.entry(agreement).or_default() += 1,
                Err(fault) => {
                    let Fault { kind, detail } = smallest(&expression, fault, &grammar, &check);
                    println!("== seed {seed}, dialect {}: {kind}\n{detail}", dialect.name());
                    failed_seeds.push(seed);
                }
            }
        }
        (agreements, failed_seeds)
    });
    let (agreements, failed_seeds) = checked.join().expect("a thread that ends");
    println!("{cases} expressions from seed {first}: {agreements:?}");
    assert!(failed_seeds.is_empty(), "failed seeds: {failed_seeds:?}");
    let values = agreements.get(&Agreement::Value).copied().unwrap_or_default();
    assert!(values >= cases / 2, "only {values} of {cases} expressions had a value");
}

/// Returns the fault of the smallest variant found that fails in the same way.
fn smallest(
    expression: &Expression,
    mut fault: Fault,
    grammar: &Grammar,
    check: &dyn Fn(&Expression) -> Result<Agreement, Fault>,
) -> Fault {
    let mut variants = expression.smaller(grammar).into_iter();
    for _ in 0..MAX_SHRINKING_STEPS {
        let Some(variant) = variants.next() else { break };
        if let Some(smaller) = check(&variant).err().filter(|other| other.kind == fault.kind) {
            fault = smaller;
            variants = variant.smaller(grammar).into_iter();
        }
    }
    fault
}
