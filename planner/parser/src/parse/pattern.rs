//! The parts of MATCH_RECOGNIZE in the syntax tree that resolving and binding share.

use sqlparser::ast::{Ident, MatchRecognizePattern, MatchRecognizeSymbol};

/// The name of the definition that holds the length of WITHIN.
pub const WITHIN: &str = "\0within";
/// The name of the table function whose argument is the subquery that the clause follows.
pub const SUBQUERY_INPUT: &str = "\0rows";
/// The functions that exist only in DEFINE and MEASURES.
pub const PATTERN_FUNCTIONS: [&str; 8] = [
    "FIRST",
    "LAST",
    "PREV",
    "NEXT",
    "CLASSIFIER",
    "MATCH_NUMBER",
    "MATCH_ROWTIME",
    "MATCH_PROCTIME",
];

/// Returns the names of a pattern's variables, in the order in which they first appear.
pub fn variables_of(pattern: &MatchRecognizePattern) -> Vec<String> {
    use MatchRecognizePattern::{Alternation, Concat, Exclude, Group, Permute, Repetition, Symbol};
    let name = |symbol: &MatchRecognizeSymbol| match symbol {
        MatchRecognizeSymbol::Named(Ident { value, .. }) => Some(value.clone()),
        MatchRecognizeSymbol::Start | MatchRecognizeSymbol::End => None,
    };
    let all: Vec<String> = match pattern {
        Symbol(symbol) | Exclude(symbol) => name(symbol).into_iter().collect(),
        Permute(symbols) => symbols.iter().filter_map(name).collect(),
        Concat(parts) | Alternation(parts) => parts.iter().flat_map(variables_of).collect(),
        Group(inner) | Repetition(inner, _) => variables_of(inner),
    };
    let is_first = |(index, name): &(usize, &String)| !all[..*index].contains(name);
    all.iter().enumerate().filter(is_first).map(|(_, name)| name.clone()).collect()
}
