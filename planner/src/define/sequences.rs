//! Gives a sequence its options.

use rainstorm_base::ids::unique_id;
use rainstorm_catalog::{Sequence, SequenceOptions};
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::syntax::{Given, SequenceClauses};
use sqlparser::tokenizer::Span;

/// Returns a name for the file of a sequence that has had no value yet.
pub(crate) fn new_file() -> String {
    unique_id().simple().to_string()
}

/// Applies the clauses of a statement to a sequence, which that statement may create.
///
/// # Errors
/// If its options then contradict each other.
pub(crate) fn configure(
    sequence: &mut Sequence,
    clauses: &SequenceClauses,
    is_new: bool,
    span: Span,
) -> Result<(), SqlError> {
    let old = sequence.options;
    let (bits, increment) =
        (clauses.bits.unwrap_or(old.bits), clauses.increment.unwrap_or(old.increment));
    let ((least, greatest), (old_least, old_greatest)) =
        (SequenceOptions::range_of(bits), SequenceOptions::range_of(old.bits));
    let (default_min, default_max) = if increment > 0 { (1, greatest) } else { (least, -1) };
    // A bound that was that of the old type follows the new one.
    let bound = |given: Given, default: i64, old: i64, (old_limit, limit): (i64, i64)| match given {
        Given::Value(value) => value,
        Given::Absent if !is_new => {
            if old == old_limit {
                limit
            } else {
                old
            }
        }
        Given::Absent | Given::Default => default,
    };
    let min = bound(clauses.min, default_min, old.min, (old_least, least));
    let max = bound(clauses.max, default_max, old.max, (old_greatest, greatest));
    let start = clauses.start.unwrap_or(match (is_new, increment > 0) {
        (false, _) => old.start,
        (true, true) => min,
        (true, false) => max,
    });
    let first = match clauses.restart {
        Given::Value(value) => value,
        Given::Absent if !is_new => old.first,
        Given::Absent | Given::Default => start,
    };
    let (cache, cycles) =
        (clauses.cache.unwrap_or(old.cache), clauses.cycles.unwrap_or(old.cycles));
    let is_outside = |value: i64| value < min || value > max;
    let problems = [
        (increment == 0, "INCREMENT must not be zero".to_owned()),
        (
            min < least || max > greatest,
            format!("MINVALUE and MAXVALUE must fit an integer of {bits} bits"),
        ),
        (min >= max, format!("MINVALUE ({min}) must be less than MAXVALUE ({max})")),
        (is_outside(start), format!("START ({start}) must be between {min} and {max}")),
        (
            clauses.restart != Given::Absent && is_outside(first),
            format!("RESTART ({first}) must be between {min} and {max}"),
        ),
        (cache < 1, "CACHE must be at least 1".to_owned()),
    ];
    if let Some((_, message)) = problems.into_iter().find(|(is_wrong, _)| *is_wrong) {
        return Err(SqlError::at(SqlErrorCode::InvalidOption, span, message));
    }
    sequence.options = SequenceOptions { bits, start, first, increment, min, max, cache, cycles };
    sequence.is_serial |= clauses.is_serial;
    if clauses.restart != Given::Absent {
        sequence.file = new_file();
    }
    Ok(())
}
