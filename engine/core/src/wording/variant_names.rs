//! Shows the variants of functions, such as `flink_concat`, under their names in SQL.
//!
//! `function` lists the variants and depends on this module, so it passes its lookup in. It does so
//! when it builds a registry, which precedes every call of a variant.

use std::sync::OnceLock;

/// Maps the name of a registered function to its name in SQL.
type Lookup = fn(&str) -> &str;

static LOOKUP: OnceLock<Lookup> = OnceLock::new();

/// Sets the lookup, unless that has been done.
#[doc(hidden)]
pub fn use_sql_names(lookup: Lookup) {
    LOOKUP.get_or_init(|| lookup);
}

/// Returns the name in SQL of a registered function.
pub(super) fn sql_name(function: &str) -> &str {
    LOOKUP.get().map_or(function, |lookup| lookup(function))
}

/// Replaces the registered names of the calls in a plan or a message with their names in SQL.
pub(super) fn with_sql_names(text: &str) -> String {
    let is_of_name = |character: char| character.is_alphanumeric() || character == '_';
    let mut out = String::with_capacity(text.len());
    for piece in text.split_inclusive('(') {
        let Some(call) = piece.strip_suffix('(') else {
            out.push_str(piece);
            break;
        };
        let (before, written) = call.split_at(call.trim_end_matches(is_of_name).len());
        let function = written.to_lowercase();
        out.push_str(before);
        match sql_name(&function) {
            name if name == function => out.push_str(written),
            name if written == function => out.push_str(name),
            name => out.push_str(&name.to_uppercase()),
        }
        out.push('(');
    }
    out
}
