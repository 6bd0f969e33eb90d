//! The regular expression in the PATTERN clause.

use std::fmt::Write;

use crate::graph::fields::variants;

/// A regular expression over pattern variables, which are given by their indices.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub enum RowPattern {
    /// One row that satisfies the variable's condition.
    Variable {
        /// The variable.
        index: usize,
    },
    /// One of several sequences. Earlier ones are preferred.
    Choice {
        /// The sequences.
        alternatives: Vec<Vec<RowPattern>>,
    },
    /// A repeated sequence.
    Repeat {
        /// The sequence.
        body: Vec<RowPattern>,
        /// The least number of repetitions.
        min: usize,
        /// The greatest number, if there is one.
        max: Option<usize>,
        /// Whether more repetitions are preferred.
        is_greedy: bool,
    },
}

variants!(RowPattern {
    Variable { index },
    Choice { alternatives },
    Repeat { body, min, max, is_greedy },
});

impl RowPattern {
    /// The greatest [size](Self::size_of) of a pattern.
    pub const SIZE_MAX: usize = 10_000;

    /// Returns whether a sequence matches zero rows.
    #[must_use]
    pub fn can_be_empty(sequence: &[Self]) -> bool {
        sequence.iter().all(|part| match part {
            Self::Variable { .. } => false,
            Self::Choice { alternatives } => alternatives.iter().any(|it| Self::can_be_empty(it)),
            Self::Repeat { body, min, .. } => *min == 0 || Self::can_be_empty(body),
        })
    }

    /// Returns the number of variables in a sequence once its counted repetitions are written out.
    #[must_use]
    pub fn size_of(sequence: &[Self]) -> usize {
        let size = |part: &Self| match part {
            Self::Variable { .. } => 1,
            Self::Choice { alternatives } => {
                alternatives.iter().map(|it| Self::size_of(it)).fold(0, usize::saturating_add)
            }
            Self::Repeat { body, min, max, .. } => {
                Self::size_of(body).max(1).saturating_mul(max.unwrap_or(min.saturating_add(1)))
            }
        };
        sequence.iter().map(size).fold(0, usize::saturating_add)
    }

    /// Returns whether all variables of a sequence are below `count`.
    pub(super) fn has_variables_below(sequence: &[Self], count: usize) -> bool {
        sequence.iter().all(|part| match part {
            Self::Variable { index } => *index < count,
            Self::Choice { alternatives } => {
                alternatives.iter().all(|it| Self::has_variables_below(it, count))
            }
            Self::Repeat { body, .. } => Self::has_variables_below(body, count),
        })
    }

    /// Formats a sequence. Operator ids depend on this text.
    #[must_use]
    pub fn text_of(sequence: &[Self], names: &[String]) -> String {
        sequence.iter().map(|part| part.text(names)).collect::<Vec<_>>().join(" ")
    }

    fn text(&self, names: &[String]) -> String {
        match self {
            Self::Variable { index } => names[*index].clone(),
            Self::Choice { alternatives } => {
                let all: Vec<_> = alternatives.iter().map(|it| Self::text_of(it, names)).collect();
                format!("({})", all.join(" | "))
            }
            Self::Repeat { body, min, max, is_greedy } => {
                let mut text = match body.as_slice() {
                    [only @ (Self::Variable { .. } | Self::Choice { .. })] => only.text(names),
                    _ => format!("({})", Self::text_of(body, names)),
                };
                let _ = match (min, max) {
                    (0, None) => write!(text, "*"),
                    (1, None) => write!(text, "+"),
                    (0, Some(1)) => write!(text, "?"),
                    (_, None) => write!(text, "{{{min},}}"),
                    (_, Some(max)) => write!(text, "{{{min},{max}}}"),
                };
                if *is_greedy { text } else { text + "?" }
            }
        }
    }
}
