//! Defines declarations in an order in which each finds the objects that it uses.

use crate::declaration::Declaration;
use crate::problem::{Problems, Result};

/// The outcome of an attempt to define an object.
pub(crate) enum Attempt {
    Defined,
    /// The statement is not valid, perhaps because it uses an object that is defined later.
    Invalid(Problems),
}

/// Tries each declaration until no further one succeeds. Returns the others with their errors.
pub(crate) fn define_all<'a>(
    declarations: impl Iterator<Item = &'a Declaration>,
    define: &mut dyn FnMut(&'a Declaration) -> Result<Attempt>,
) -> Result<Vec<(&'a Declaration, Problems)>> {
    let mut pending: Vec<_> = declarations.collect();
    loop {
        let mut failed = Vec::new();
        for declaration in &pending {
            if let Attempt::Invalid(problems) = define(declaration)? {
                failed.push((*declaration, problems));
            }
        }
        if failed.len() == pending.len() {
            return Ok(failed);
        }
        pending = failed.iter().map(|(declaration, _)| *declaration).collect();
    }
}

/// Fails with the errors of declarations, except those that only follow from another.
pub(crate) fn report(failed: &[(&Declaration, Problems)]) -> Result<()> {
    let follows = |problems: &Problems| {
        let names =
            |other: &Declaration| problems.message().contains(&format!("'{}'", other.object.name));
        problems
            .0
            .iter()
            .any(|problem| problem.code.starts_with("unknown_") && problem.code != "unknown_column")
            && failed.iter().any(|(other, _)| names(other))
    };
    let all = || failed.iter().map(|(_, problems)| problems.clone());
    Problems::check(all().filter(|problems| !follows(problems)))?;
    Problems::check(
        all().map(|problems| problems.with_help("these objects use each other in a cycle")),
    )
}
