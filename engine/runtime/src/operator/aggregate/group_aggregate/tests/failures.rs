//! Tests of results that overflow between two changes.

use std::time::Duration;

use super::{RETRACT, count_and_sum, over};
use crate::operator::failures::OnFailure;
use crate::operator::testing::Harness;

const MAX: i64 = i64::MAX;

/// Returns an aggregate whose sum for the key `a` has overflowed.
fn overflowed() -> Harness {
    let mut test = over(RETRACT, count_and_sum(), "k:text n:int s:int");
    test.failures().policy = OnFailure::Wait;
    test.rows(&format!("+ a {MAX} ~\n + b 1 ~"));
    test.flush();
    test.lines();
    test.rows("+ b 1 ~\n + a 5 ~\n + c 1 ~");
    test.flush();
    test.expect("");
    test
}

#[test]
fn results_are_held_back_until_a_retraction_ends_an_overflow() {
    let mut test = overflowed();
    test.rows(&format!("- a {MAX} ~\n + b 1 ~"));
    test.failures().wait(Duration::ZERO);
    test.flush();
    test.expect(&format!("- a 1 {MAX}\n + a 1 5\n - b 1 1\n + b 3 3\n + c 1 1"));
    assert!(!test.failures().is_pending());
}

#[test]
fn an_overflow_that_stays_names_its_group() {
    let error = overflowed().failures().check(Duration::ZERO).unwrap_err();
    assert_eq!(error.to_string(), "cannot compute SUM(v) for the group (k = 'a')");
}
