//! The conditions by which programs tell errors apart, with PostgreSQL's names and SQLSTATEs.
//!
//! An error gets its condition where it arises, and keeps it on the way to the client.

use arrow::error::ArrowError;
use datafusion::error::DataFusionError;

/// What has gone wrong, more precisely than an error's kind says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Condition {
    /// A divisor is zero.
    DivisionByZero,
    /// A string is longer than its type allows.
    TooLong,
    /// A number does not fit its type.
    OutOfRange,
    /// A date, a time or an interval does not fit its type.
    TimeOutOfRange,
    /// A text is not a value of its type.
    InvalidText,
    /// A text is not a date, a time or an interval.
    InvalidTime,
    /// A pattern is not a regular expression.
    InvalidPattern,
    /// A sequence has no further value.
    SequenceExhausted,
    /// A type does not exist.
    UnknownType,
    /// A memory limit is reached.
    OutOfMemory,
    /// A scalar subquery has several rows.
    SeveralRows,
    /// Bytes are not text in their encoding.
    InvalidEncoding,
}

/// Each condition with its name and its SQLSTATE.
const CONDITIONS: [(Condition, &str, &str); 12] = [
    (Condition::DivisionByZero, "division_by_zero", "22012"),
    (Condition::TooLong, "string_data_right_truncation", "22001"),
    (Condition::OutOfRange, "numeric_value_out_of_range", "22003"),
    (Condition::TimeOutOfRange, "datetime_field_overflow", "22008"),
    (Condition::InvalidText, "invalid_text_representation", "22P02"),
    (Condition::InvalidTime, "invalid_datetime_format", "22007"),
    (Condition::InvalidPattern, "invalid_regular_expression", "2201B"),
    (Condition::SequenceExhausted, "sequence_generator_limit_exceeded", "2200H"),
    (Condition::UnknownType, "undefined_object", "42704"),
    (Condition::OutOfMemory, "out_of_memory", "53200"),
    (Condition::SeveralRows, "cardinality_violation", "21000"),
    (Condition::InvalidEncoding, "character_not_in_repertoire", "22021"),
];

/// A message with its condition, which passes through DataFusion and Arrow unchanged.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct Conditioned {
    pub(crate) condition: Condition,
    message: String,
}

impl Condition {
    /// Returns the name by which nodes exchange it.
    #[must_use]
    pub fn name(self) -> &'static str {
        CONDITIONS[self as usize].1
    }

    /// Returns its SQLSTATE.
    #[must_use]
    pub fn sql_state(self) -> &'static str {
        CONDITIONS[self as usize].2
    }

    /// Returns the condition with this name, unless only a later release knows it.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        CONDITIONS.iter().find(|known| known.1 == name).map(|known| known.0)
    }

    /// Returns the error of a function that has met this condition.
    pub fn error(self, message: impl Into<String>) -> DataFusionError {
        DataFusionError::External(Box::new(Conditioned {
            condition: self,
            message: message.into(),
        }))
    }

    /// Returns the error of a kernel that has met this condition.
    pub fn arrow_error(self, message: impl Into<String>) -> ArrowError {
        ArrowError::ExternalError(Box::new(self.error(message)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_condition_has_its_own_name() {
        for (condition, name, _) in CONDITIONS {
            assert_eq!((condition.name(), Condition::named(name)), (name, Some(condition)));
        }
    }
}
