//! Joins that find their candidates in an ordered index.

use std::sync::Arc;

use datafusion::logical_expr::Operator::Or;
use datafusion::physical_expr::expressions::{BinaryExpr, lit};
use datafusion::physical_expr::{PhysicalExprRef, conjunction};

use super::*;

const COLUMNS: &str = "k:int n:int m:int";

/// The left `n` exceeds the right `n`.
fn above() -> PhysicalExprRef {
    greater("n", 1, "n", 4)
}

/// The left `n` lies between the right `n` and `m`.
fn between() -> PhysicalExprRef {
    conjunction([above(), greater("m", 5, "n", 1)])
}

fn join(
    join_type: JoinType,
    left: ChangelogMode,
    has_key: bool,
    filter: PhysicalExprRef,
) -> Harness {
    let on = if has_key { vec![(0, 0)] } else { Vec::new() };
    let spec = ChangelogJoinSpec { on, filter: Some(filter), ..spec(join_type, [left, RETRACT]) };
    let has_pairs = !matches!(join_type, JoinType::LeftSemi | JoinType::LeftAnti);
    let output = if has_pairs { "k:int n:int m:int rk:int rn:int rm:int" } else { COLUMNS };
    Harness::new(OperatorSpec::ChangelogJoin(spec), &[COLUMNS; 2], output)
}

#[test]
fn ranges_emit_what_all_pairs_would() {
    use JoinType::{Full, Inner, LeftAnti, LeftSemi};
    let cases = [(LeftSemi, above()), (LeftAnti, above()), (Inner, between()), (Full, between())];
    for (seed, (join_type, filter)) in (0..24).zip(cases.iter().cycle()) {
        let mut random = Random(seed);
        let unindexed = Arc::new(BinaryExpr::new(filter.clone(), Or, lit(false)));
        let mut tests =
            [filter.clone(), unindexed].map(|filter| join(*join_type, RETRACT, seed >= 12, filter));
        let mut present: [Vec<String>; 2] = Default::default();
        for step in 0..300 {
            let side = if step < 80 { 0 } else { random.below(2) };
            let (rows, mut lines) = (&mut present[side], Vec::new());
            if step >= 80 && !rows.is_empty() && random.below(4) < 1 + 2 * side {
                lines.push(format!("- {}", rows.swap_remove(random.below(rows.len()))));
            }
            if lines.is_empty() || random.below(3) > 0 {
                let [n, m] = [(); 2].map(|()| match random.below(20) {
                    0 => "~".to_owned(),
                    value => (value as i64 - 9).to_string(),
                });
                rows.push(format!("{} {n} {m}", random.below(2)));
                lines.push(format!("+ {}", rows[rows.len() - 1]));
            }
            let [found, expected] = tests.each_mut().map(|test| {
                test.rows_at(side, &lines.join("\n"));
                let mut lines = test.lines();
                lines.sort();
                lines
            });
            assert_eq!(found, expected, "seed {seed}, step {step}");
            if step == 200 {
                let state = tests[0].snapshot();
                tests[0] = tests[0].restored(&state, 0, 1);
            }
        }
    }
}

#[test]
fn the_work_of_a_moving_bound_follows_the_rows_that_cross_it() {
    for (left, has_key) in [(APPEND, false), (RETRACT, false), (RETRACT, true)] {
        work::assert_near_linear(100, |count| {
            let mut test = join(JoinType::LeftSemi, left, has_key, above());
            test.rows_at(1, "+ 0 0 0");
            for n in 0..count {
                test.rows_at(0, &format!("+ 0 {} 0", 2 * n + 2));
                test.rows_at(1, &format!("- 0 {n} 0\n + 0 {} 0", n + 1));
            }
            assert_eq!(standing(&mut test), count.div_ceil(2) as i64);
        });
    }
}

#[test]
fn the_work_of_a_range_follows_the_rows_within_it() {
    work::assert_near_linear(100, |count| {
        let mut test = join(JoinType::Inner, RETRACT, false, between());
        test.rows_at(0, &(1..=count).map(|n| format!("+ 0 {n} 0")).collect::<Vec<_>>().join("\n"));
        for n in 0..count {
            test.rows_at(1, &format!("+ 0 {n} {}", n + 2));
        }
        assert_eq!(standing(&mut test), count as i64);
    });
}
