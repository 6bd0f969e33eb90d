//! Spells stored definitions as PostgreSQL reads them.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use sqlparser::ast::{Expr, SelectItem, Statement};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;

use super::objects::quote;

/// A string literal or a quoted name.
const QUOTED: &str = r#"(?:'[^']*')+|(?:"[^"]*")+"#;

/// Patterns for what the planner writes, in which `VALUE` is a literal or a column, and their replacements.
const SPELLINGS: [(&str, &str); 15] = [
    (r"postgres_(date|time|timestamp|interval|uuid|jsonb?)\((VALUE)\)", "CAST($2 AS $1)"),
    (r"postgres_bytes\((VALUE)\)", "CAST($1 AS bytea)"),
    (r"postgres_timestamptz\(('[-\d :.T]+[+Z][\d:]*'), VALUE\)", "CAST($1 AS timestamptz)"),
    (
        r"postgres_timestamptz\(('\d+-\d+-\d+(?:[ T][\d:.]+)?'), (VALUE)\)",
        "timezone($2, CAST($1 AS timestamp))",
    ),
    (r"postgres_pattern\((VALUE), ''\)", "$1"),
    (r"uuid\(\)", "gen_random_uuid()"),
    (r"INTERVAL '(\S+ MONTH \S+ DAY) 0 NANOSECOND'", "INTERVAL '$1'"),
    (r"INTERVAL '(\S+ MONTH \S+ DAY -?\d+)000 NANOSECOND'", "INTERVAL '$1 MICROSECOND'"),
    (r"AS ARRAY<([^<>]+)>\)", "AS $1[])"),
    (r"AS STRING([\[)])", "AS text$1"),
    (r"AS BYTES([\[)])", "AS bytea$1"),
    (r"AS FLOAT([\[)])", "AS real$1"),
    (r"AS DOUBLE([\[)])", "AS double precision$1"),
    (r"AS TINYINT([\[)])", "AS smallint$1"),
    (r"AS TIMESTAMP_LTZ\(", "AS timestamptz("),
];

/// Returns a regular expression that matches a pattern at the start of a word, or else quoted text,
/// which is thereby skipped.
fn outside_quotes(pattern: &str) -> Regex {
    let pattern = pattern.replace("VALUE", &format!(r"(?:{QUOTED}|\w+)"));
    Regex::new(&format!(r"\b{pattern}|(?<quoted>{QUOTED})")).expect("the pattern is valid")
}

/// Returns a DEFAULT or a CHECK. Other internal functions stay, so that PostgreSQL reports them.
pub(super) fn expression(stored: &str) -> String {
    static RULES: LazyLock<[(Regex, &str); SPELLINGS.len()]> =
        LazyLock::new(|| SPELLINGS.map(|(pattern, spelling)| (outside_quotes(pattern), spelling)));
    RULES.iter().fold(stored.to_owned(), |sql, (pattern, spelling)| {
        let replace = |found: &Captures<'_>| {
            let mut text = String::new();
            found.expand(if found.name("quoted").is_some() { "$0" } else { spelling }, &mut text);
            text
        };
        pattern.replace_all(&sql, replace).into_owned()
    })
}

/// Returns the query of a view so that its columns have the view's names, which a dump does not list.
pub(super) fn view_query(query: &str, columns: &[&str]) -> String {
    if selected_names(query).is_some_and(|names| names == columns) {
        return query.to_owned();
    }
    let names: Vec<_> = columns.iter().map(|name| quote(name)).collect();
    format!("SELECT * FROM ({query}) AS q ({})", names.join(", "))
}

/// Returns the names that PostgreSQL gives the columns of a SELECT, if it spells them all.
fn selected_names(query: &str) -> Option<Vec<String>> {
    let Statement::Query(query) = Parser::parse_sql(&PostgreSqlDialect {}, query).ok()?.pop()?
    else {
        return None;
    };
    let names = query.body.as_select()?.projection.iter().map(|item| {
        let name = match item {
            SelectItem::ExprWithAlias { alias: name, .. }
            | SelectItem::UnnamedExpr(Expr::Identifier(name)) => name,
            SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.last()?,
            _ => return None,
        };
        Some(name.quote_style.map_or_else(|| name.value.to_lowercase(), |_| name.value.clone()))
    });
    names.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_spellings_are_replaced_outside_quotes() {
        for (stored, expected) in [
            ("\"uuid()\" > postgres_date('2020-01-01')", "\"uuid()\" > CAST('2020-01-01' AS date)"),
            ("'it''s AS STRING)' || uuid()", "'it''s AS STRING)' || gen_random_uuid()"),
            ("CAST(ARRAY[] AS ARRAY<STRING>)", "CAST(ARRAY[] AS text[])"),
            (
                "INTERVAL '0 MONTH 1 DAY -5000 NANOSECOND'",
                "INTERVAL '0 MONTH 1 DAY -5 MICROSECOND'",
            ),
        ] {
            assert_eq!(expression(stored), expected);
        }
    }

    #[test]
    fn a_view_keeps_the_names_of_its_columns() {
        let query = "SELECT A, t.b FROM t";
        assert_eq!(view_query(query, &["a", "b"]), query);
        assert_eq!(view_query(query, &["b", "a"]), format!("SELECT * FROM ({query}) AS q (b, a)"));
    }
}
