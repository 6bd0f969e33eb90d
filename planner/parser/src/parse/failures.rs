//! Memoization of parse failures.
//!
//! sqlparser tries a keyword such as FLOOR first as special syntax and then as a function name.
//! With a syntax error inside nested calls, each level would parse its argument twice, which takes
//! exponential time.

use std::cell::RefCell;
use std::collections::BTreeMap;

use sqlparser::ast::Expr;
use sqlparser::parser::{Parser, ParserError};

#[derive(Default)]
struct Failures {
    /// The errors, keyed by the index of the operand's first token.
    errors: BTreeMap<usize, ParserError>,
    /// Whether the next call comes from [`parse_operand`] itself.
    is_delegated: bool,
}

thread_local! {
    /// The failures in the statement that this thread is parsing. The dialect has no state.
    static FAILURES: RefCell<Option<Failures>> = const { RefCell::new(None) };
}

/// Parses one statement with one parser, and remembers its failures meanwhile.
pub(super) fn remembered<T>(parse: impl FnOnce() -> T) -> T {
    FAILURES.set(Some(Failures::default()));
    let parsed = parse();
    FAILURES.set(None);
    parsed
}

/// Parses an operand with sqlparser, unless that has failed at this position before. Returns `None`
/// if sqlparser is to continue by itself.
pub(super) fn parse_operand(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    let start = parser.index();
    let known = FAILURES.with_borrow_mut(|failures| {
        let failures = failures.as_mut()?;
        if std::mem::take(&mut failures.is_delegated) {
            return None;
        }
        let known = failures.errors.get(&start).cloned();
        failures.is_delegated = known.is_none();
        Some(known)
    })?;
    if let Some(error) = known {
        return Some(Err(error));
    }
    Some(parser.parse_prefix().inspect_err(|error| {
        FAILURES.with_borrow_mut(|failures| {
            failures.as_mut().map(|failures| failures.errors.insert(start, error.clone()));
        });
    }))
}
