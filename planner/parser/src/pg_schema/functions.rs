//! The signatures of PostgreSQL's functions: those that are translated, and those of the catalog.

use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use datafusion::logical_expr::Expr;

/// The functions that are called without parentheses.
pub const BARE_FUNCTIONS: [&str; 6] =
    ["current_catalog", "current_schema", "current_user", "current_role", "session_user", "user"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behavior {
    /// With literal arguments, the planner replaces a call with its value, so that a job can have it too.
    Constant,
    Stable,
    /// Like `Stable`, but it is also called if an argument after the first is NULL.
    Lenient,
    Volatile,
}

/// A function that reads the catalog or the session, or that asks the leader for an effect.
#[derive(Debug)]
pub struct Declared {
    pub name: &'static str,
    /// The lists of its parameters, separated by `|`, as in `signatures.txt`.
    parameters: &'static str,
    pub result: &'static str,
    pub behavior: Behavior,
}

impl Declared {
    fn parse(line: &'static str) -> Option<Self> {
        let (behavior, rest) = line.split_once(' ')?;
        let behavior = match behavior {
            "constant" => Behavior::Constant,
            "stable" => Behavior::Stable,
            "lenient" => Behavior::Lenient,
            "volatile" => Behavior::Volatile,
            _ => return None,
        };
        let (name, rest) = rest.split_once('(')?;
        let (parameters, result) = rest.split_once(") ")?;
        Some(Self { name, parameters, result, behavior })
    }
}

pub static DECLARED: LazyLock<BTreeMap<&str, Declared>> = LazyLock::new(|| {
    include_str!("functions.txt")
        .lines()
        .filter_map(Declared::parse)
        .map(|own| (own.name, own))
        .collect()
});

/// Returns whether a name in lower case is that of a function of the catalog.
pub fn is_function(name: &str) -> bool {
    DECLARED.contains_key(name)
}

/// Returns whether such a function has one value in a statement, given literal arguments.
pub fn is_constant(name: &str) -> bool {
    DECLARED.get(name).is_some_and(|function| function.behavior == Behavior::Constant)
}

/// Returns whether a name in lower case is that of a function with an [effect](is_effect).
pub fn has_effect(name: &str) -> bool {
    DECLARED.get(name).is_some_and(|function| function.behavior == Behavior::Volatile)
}

/// Returns whether an expression calls such a function. In a plan, these have their schema as an alias.
pub fn is_call(part: &Expr) -> bool {
    matches!(part, Expr::ScalarFunction(call) if call.func.aliases() == [super::PG_CATALOG])
}

/// Returns whether an expression calls such a function that has an effect or observes one, as `nextval` does.
pub fn is_effect(part: &Expr) -> bool {
    is_call(part) && part.is_volatile_node()
}

/// Returns the lines of `signatures.txt`, and the functions of the catalog in that form.
pub fn signature_lines() -> impl Iterator<Item = &'static str> {
    static OF_CATALOG: LazyLock<Vec<String>> = LazyLock::new(|| {
        let lines = |Declared { name, parameters, result, .. }: &'static Declared| {
            parameters.split('|').map(move |list| format!("{name}({list}) -> {result}"))
        };
        DECLARED.values().flat_map(lines).collect()
    });
    let lines = include_str!("signatures.txt").lines().chain(OF_CATALOG.iter().map(String::as_str));
    lines.filter(|line| !["", "#"].contains(line) && !line.starts_with("# "))
}

/// Returns whether a function in lower case has a signature.
pub(crate) fn has_signature(name: &str) -> bool {
    static NAMES: LazyLock<HashSet<&str>> = LazyLock::new(|| {
        signature_lines().filter_map(|line| line.split('(').next()?.rsplit(' ').next()).collect()
    });
    NAMES.contains(name)
}
