//! Tells the phases before the optimizer that some literals of a statement will become parameters.
//!
//! A rule that tests the value of such a literal must be conservative while [`are_wanted`] holds, or leave
//! the test to [`require_one_of`], unless the literal's form decides it.

use std::cell::RefCell;

thread_local! {
    static SAMPLES: RefCell<Option<Samples>> = const { RefCell::new(None) };
}

/// The values that stand in for the parameters of a statement.
#[derive(Default)]
pub struct Samples {
    /// The sample of each hole. The list is empty while the statement has its own values.
    pub values: Vec<String>,
    /// The holes that accept only some values, with those values.
    pub allowed: Vec<(usize, Vec<String>)>,
}

/// Sets or clears the samples of this thread, and returns the former ones.
pub fn replace(samples: Option<Samples>) -> Option<Samples> {
    SAMPLES.replace(samples)
}

/// Returns whether the statement is planned for other values than those that it has.
pub(crate) fn are_wanted() -> bool {
    SAMPLES.with_borrow(Option::is_some)
}

/// Returns whether a string literal is one of the allowed values. A sample passes, and each statement that
/// uses the plan must then have an allowed value in that hole.
pub(crate) fn require_one_of(literal: &str, allowed: &[String]) -> bool {
    let is_sample = SAMPLES.with_borrow_mut(|samples| {
        let samples = samples.as_mut()?;
        let hole = samples.values.iter().position(|sample| sample == literal)?;
        samples.allowed.push((hole, allowed.to_vec()));
        Some(())
    });
    is_sample.is_some() || allowed.iter().any(|value| value == literal)
}
