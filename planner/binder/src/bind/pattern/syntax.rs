//! Converts the PATTERN and AFTER MATCH clauses.

use datafusion::error::Result;
use rainstorm_core::graph::{AfterMatch, RowPattern};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::ast::{
    AfterMatchSkip, Ident, MatchRecognizePattern, MatchRecognizeSymbol, RepetitionQuantifier,
};
use sqlparser::tokenizer::Span;

use super::invalid;

/// The variables of a pattern.
pub(super) struct Variables(pub(super) Vec<String>);

impl Variables {
    /// Finds a variable by its exact name, or else case-insensitively.
    pub(super) fn find(&self, name: &Ident) -> Option<usize> {
        let exact = self.0.iter().position(|it| *it == name.value);
        exact.or_else(|| self.0.iter().position(|it| it.eq_ignore_ascii_case(&name.value)))
    }

    pub(super) fn require(&self, name: &Ident) -> Result<usize> {
        let missing = || format!("the PATTERN has no variable '{}'", name.value);
        self.find(name).ok_or_else(|| invalid(name.span, missing()))
    }

    /// Converts a whole pattern. `span` is the position for errors.
    pub(super) fn pattern(
        &self,
        pattern: &MatchRecognizePattern,
        span: Span,
    ) -> Result<Vec<RowPattern>> {
        let sequence = self.sequence(pattern, span)?;
        if RowPattern::can_be_empty(&sequence) {
            let error = unsupported(span, "a PATTERN that can match zero rows is not supported");
            return Err(fail(error.with_help("require at least one row, as in A+ instead of A*")));
        }
        if RowPattern::size_of(&sequence) > RowPattern::SIZE_MAX {
            let message = format!(
                "a PATTERN of more than {} variables, counting repetitions, is not supported",
                RowPattern::SIZE_MAX
            );
            return Err(fail(unsupported(span, message).with_help("use + and COUNT in DEFINE")));
        }
        Ok(sequence)
    }

    fn sequence(&self, pattern: &MatchRecognizePattern, span: Span) -> Result<Vec<RowPattern>> {
        use MatchRecognizePattern::{
            Alternation, Concat, Exclude, Group, Permute, Repetition, Symbol,
        };
        let all = |parts: &[MatchRecognizePattern]| -> Result<Vec<_>> {
            parts.iter().map(|part| self.sequence(part, span)).collect()
        };
        let refuse = |what: &str| Err(fail(unsupported(span, format!("{what} is not supported"))));
        Ok(match pattern {
            Symbol(MatchRecognizeSymbol::Named(name)) => {
                vec![RowPattern::Variable { index: self.require(name)? }]
            }
            Concat(parts) => all(parts)?.concat(),
            Group(inner) => self.sequence(inner, span)?,
            Alternation(parts) => vec![RowPattern::Choice { alternatives: all(parts)? }],
            // sqlparser takes the mark of a reluctant quantifier for a second quantifier.
            Repetition(inner, RepetitionQuantifier::AtMostOne)
                if let Repetition(body, times) = &**inner =>
            {
                vec![self.repeat(body, times, false, span)?]
            }
            Repetition(body, times) => vec![self.repeat(body, times, true, span)?],
            Symbol(_) => return refuse("an anchor (^ or $) in a PATTERN"),
            Exclude(_) => return refuse("an exclusion {- … -} in a PATTERN"),
            Permute(_) => return refuse("PERMUTE"),
        })
    }

    fn repeat(
        &self,
        body: &MatchRecognizePattern,
        times: &RepetitionQuantifier,
        is_greedy: bool,
        span: Span,
    ) -> Result<RowPattern> {
        let (min, max) = match *times {
            RepetitionQuantifier::ZeroOrMore => (0, None),
            RepetitionQuantifier::OneOrMore => (1, None),
            RepetitionQuantifier::AtMostOne => (0, Some(1)),
            RepetitionQuantifier::Exactly(count) => (count, Some(count)),
            RepetitionQuantifier::AtLeast(min) => (min, None),
            RepetitionQuantifier::AtMost(max) => (0, Some(max)),
            RepetitionQuantifier::Range(min, max) => (min, Some(max)),
        };
        if max.is_some_and(|max| max < min) || matches!(body, MatchRecognizePattern::Repetition(..))
        {
            return Err(invalid(span, format!("invalid quantifier in {body}{times}")));
        }
        let (min, max) = (min as usize, max.map(|max| max as usize));
        Ok(RowPattern::Repeat { body: self.sequence(body, span)?, min, max, is_greedy })
    }

    /// Converts AFTER MATCH SKIP. The default is Flink's.
    pub(super) fn skip(&self, skip: Option<&AfterMatchSkip>) -> Result<AfterMatch> {
        let to =
            |name, is_first| Ok(AfterMatch::ToVariable { variable: self.require(name)?, is_first });
        match skip {
            None | Some(AfterMatchSkip::ToNextRow) => Ok(AfterMatch::ToNextRow),
            Some(AfterMatchSkip::PastLastRow) => Ok(AfterMatch::PastLastRow),
            Some(AfterMatchSkip::ToFirst(name)) => to(name, true),
            Some(AfterMatchSkip::ToLast(name)) => to(name, false),
        }
    }
}
