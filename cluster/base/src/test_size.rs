//! Chooses between the quick and the long form of a test.

/// Returns whether `RAINSTORM_LONG_TESTS=1` selects the long form.
pub fn is_long() -> bool {
    variable("RAINSTORM_LONG_TESTS").is_some_and(|value| value > 0)
}

/// Returns a number of seeds, cases or faults. The environment variable `name` overrides both forms.
pub fn count(name: &str, quick: u64, long: u64) -> u64 {
    variable(name).unwrap_or(if is_long() { long } else { quick })
}

/// Returns the number in an environment variable.
///
/// # Panics
/// If the variable is set to anything else.
pub fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a whole number, not '{text}'")))
}
