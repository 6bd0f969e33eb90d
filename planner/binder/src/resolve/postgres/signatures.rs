//! Reads `pg_schema/signatures.txt`, and finds the line that a call means.

use std::collections::HashMap;
use std::sync::LazyLock;

use rainstorm_core::semantics::SemanticsVersion;

use rainstorm_core::sql_type::SqlType;

use crate::resolve::types::named_type;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Parameter {
    Of(SqlType),
    /// `T`, or `T[]`.
    Shared {
        is_array: bool,
    },
    /// `V[]`: like `T[]`, for a vector.
    Vector,
    Any,
    String,
    Output,
    Outputs,
    ToJson,
    Record,
}

#[derive(Debug)]
pub(super) struct Signature {
    pub(super) name: &'static str,
    parameters: Vec<Parameter>,
    is_variadic: bool,
    /// The columns of the result, each with its name if it has one.
    columns: Vec<(Option<&'static str>, &'static str)>,
    pub(super) returns_set: bool,
    pub(super) template: Option<&'static str>,
    pub(super) is_in_all_dialects: bool,
    /// The first version of SQL semantics that has it.
    pub(super) since: SemanticsVersion,
}

static SIGNATURES: LazyLock<HashMap<&str, Vec<Signature>>> = LazyLock::new(|| {
    let mut all: HashMap<_, Vec<_>> = HashMap::new();
    for line in rainstorm_parser::pg_schema::signature_lines() {
        let (name, signature) = Signature::parse(line).expect("our own signatures are right");
        all.entry(name).or_default().push(signature);
    }
    all
});

/// Returns the signatures of a function in lower case, or of an operator.
pub(super) fn signatures(name: &str) -> &'static [Signature] {
    SIGNATURES.get(name).map_or(&[], Vec::as_slice)
}

/// A signature that fits the arguments of a call.
pub(super) struct Match {
    pub(super) signature: &'static Signature,
    /// The type of `T`.
    shared: SqlType,
    has_bare_numeric: bool,
}

impl Parameter {
    fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "T" | "T[]" => Self::Shared { is_array: name != "T" },
            "V[]" => Self::Vector,
            "any" => Self::Any,
            "string" => Self::String,
            "output" => Self::Output,
            "outputs" => Self::Outputs,
            "tojson" => Self::ToJson,
            "record" => Self::Record,
            _ => Self::Of(Some(named_type(name)).filter(|kind| *kind != SqlType::Other)?),
        })
    }
}

impl Signature {
    fn parse(line: &'static str) -> Option<(&'static str, Self)> {
        let versioned = line.strip_prefix('v').and_then(|rest| {
            let (version, rest) = rest.split_once(' ')?;
            Some((SemanticsVersion(version.parse().ok()?), rest))
        });
        let (since, line) = versioned.unwrap_or((SemanticsVersion::V1, line));
        let (name, rest) = line.strip_prefix("+ ").unwrap_or(line).split_once('(')?;
        let (parameters, rest) = rest.split_once(") -> ")?;
        let (result, template) =
            rest.split_once(" = ").map_or((rest, None), |it| (it.0, Some(it.1)));
        let named = parameters.trim_end_matches("...").split(", ").filter(|name| !name.is_empty());
        let column = |column: &'static str| {
            column.split_once(' ').map_or((None, column), |it| (Some(it.0), it.1))
        };
        let signature = Self {
            name,
            parameters: named.map(Parameter::parse).collect::<Option<_>>()?,
            is_variadic: parameters.ends_with("..."),
            columns: result.trim_start_matches("setof ").split(", ").map(column).collect(),
            returns_set: result.starts_with("setof "),
            template,
            is_in_all_dialects: line.starts_with("+ "),
            since,
        };
        Some((name, signature))
    }

    /// Returns the number of arguments before `$rest`.
    pub(super) fn fixed_count(&self) -> usize {
        self.parameters.len() - usize::from(self.is_variadic)
    }

    pub(super) fn parameter(&self, index: usize) -> &Parameter {
        &self.parameters[index.min(self.parameters.len() - 1)]
    }

    /// Returns the match and its rank, if the arguments fit.
    fn fit(&'static self, arguments: &[SqlType]) -> Option<(Match, usize)> {
        if arguments.len() < self.fixed_count()
            || (!self.is_variadic && arguments.len() > self.fixed_count())
        {
            return None;
        }
        let pairs =
            || arguments.iter().enumerate().map(|(index, kind)| (self.parameter(index), kind));
        let mut shared = Vec::new();
        for (parameter, kind) in pairs() {
            match (parameter, kind) {
                (Parameter::Shared { is_array: true }, SqlType::Array(element))
                | (
                    Parameter::Shared { is_array: true } | Parameter::Vector,
                    SqlType::Vector { element, .. },
                ) => shared.push(&**element),
                (Parameter::Shared { is_array: true }, SqlType::Untyped)
                    if arguments.iter().any(|kind| kind.element().is_some()) => {}
                (Parameter::Shared { is_array: true } | Parameter::Vector, _) => return None,
                (Parameter::Shared { .. }, kind) => shared.push(kind),
                _ => {}
            }
        }
        let (shared, has_bare_numeric) =
            (SqlType::common(shared), arguments.iter().any(|it| *it.leaf() == SqlType::Numeric));
        let found =
            Match { signature: self, shared: shared.settled().without_limits(), has_bare_numeric };
        let mut rank = 0;
        for (index, (parameter, kind)) in pairs().enumerate() {
            rank += match (found.wanted(index), kind) {
                (Some(wanted), SqlType::Untyped)
                    if arguments.iter().any(|it| it.is_like(&wanted)) =>
                {
                    2
                }
                (Some(wanted), SqlType::Untyped) => usize::from(wanted.is_text()),
                (Some(wanted), kind) if kind.is_like(&wanted) => 4,
                (Some(_), _) if matches!(parameter, Parameter::Shared { .. }) => 0,
                (Some(wanted), kind) => kind.widens_to(&wanted).then_some(0)?,
                (None, SqlType::Record(_) | SqlType::Array(_))
                    if *parameter == Parameter::Record =>
                {
                    0
                }
                (None, _) if *parameter == Parameter::Record => return None,
                (None, _) => 0,
            };
        }
        Some((found, rank))
    }
}

impl Match {
    /// Finds the signature that fits best: the one that takes most arguments as they are, then the
    /// one that gives an untyped argument the type of another, and then the one that makes it text.
    pub(super) fn best(
        name: &str,
        arguments: &[SqlType],
        version: SemanticsVersion,
    ) -> Option<Self> {
        let known = signatures(name).iter().filter(|signature| signature.since <= version);
        let fitting = known.rev().filter_map(|signature| signature.fit(arguments));
        fitting.max_by_key(|(_, rank)| *rank).map(|(found, _)| found)
    }

    /// Returns the type that an argument must have, unless its parameter takes any.
    pub(super) fn wanted(&self, index: usize) -> Option<SqlType> {
        match self.signature.parameter(index) {
            Parameter::Of(kind) => Some(kind.clone()),
            Parameter::Shared { is_array: true } | Parameter::Vector => {
                Some(self.shared.clone().array())
            }
            Parameter::Shared { .. } => Some(self.shared.clone()),
            _ => None,
        }
    }

    /// Returns the name, if any, and the type of each column of the result.
    pub(super) fn columns(&self) -> impl Iterator<Item = (Option<&'static str>, SqlType)> {
        self.signature.columns.iter().map(|(name, kind)| {
            let kind = match *kind {
                "T" => self.shared.clone(),
                "T[]" => self.shared.clone().array(),
                "bare" => SqlType::Numeric,
                "numeric" if self.has_bare_numeric => SqlType::Numeric,
                "numeric" | "decimal" => SqlType::Decimal,
                other => named_type(other),
            };
            (*name, kind)
        })
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_parser::parse::snippet;

    use super::*;

    #[test]
    fn every_template_parses_and_every_result_is_known() {
        for (name, signature) in
            SIGNATURES.iter().flat_map(|(name, all)| all.iter().map(move |it| (name, it)))
        {
            signature.template.map(snippet::parse_expression);
            let found = Match { signature, shared: SqlType::Int, has_bare_numeric: false };
            assert!(found.columns().all(|(_, kind)| kind != SqlType::Other), "{name}");
        }
    }
}
