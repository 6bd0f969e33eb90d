//! Spells definitions as PostgreSQL prints them, because tools compare that text with their models.

use std::sync::LazyLock;

use rainstorm_catalog::syntax::visit::change_expressions;
use rainstorm_catalog::{IndexOrder, Uniqueness, text_sql};
use rainstorm_parser::pg_schema::names::{quote, quote_all};
use rainstorm_parser::pg_schema::types::Type;
use regex::{Captures, Regex};
use sqlparser::ast::{Expr, FunctionArguments, Ident, SelectItem, Statement, UnaryOperator, Value};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;

use super::objects::{Constraint, ConstraintKind, Index, Object, Objects};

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

/// Returns a DEFAULT or a CHECK that was written in another dialect, or by release 0.3. Other internal functions stay, so that PostgreSQL reports them.
pub(super) fn of_stored(stored: &str) -> String {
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
    // A `*` in the query may have gained columns since.
    format!("SELECT {0} FROM ({query}) AS q ({0})", names.join(", "))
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

fn parse(sql: &str) -> Option<Expr> {
    Parser::new(&PostgreSqlDialect {}).try_with_sql(sql).ok()?.parse_expr().ok()
}

/// Prints names and calls as PostgreSQL does.
fn normalize(part: &mut Expr) {
    let folded = |name: &Ident| {
        Ident::new(quote(
            &name.quote_style.map_or_else(|| name.value.to_lowercase(), |_| name.value.clone()),
        ))
    };
    match part {
        Expr::Identifier(name) => *name = folded(name),
        Expr::CompoundIdentifier(names) if let Some(name) = names.last() => {
            *part = Expr::Identifier(folded(name));
        }
        Expr::Value(literal) if let Value::HexStringLiteral(digits) = &literal.value => {
            *part = Expr::Identifier(Ident::new(format!("'\\x{digits}'::bytea")));
        }
        Expr::Function(call) => {
            let name = call.name.to_string().to_lowercase();
            let is_keyword = call.args == FunctionArguments::None
                || name.starts_with("current_")
                || name.starts_with("localtime");
            call.name = Ident::new(if is_keyword { name.to_uppercase() } else { name }).into();
        }
        _ => {}
    }
}

fn without_parentheses(mut expr: Expr) -> Expr {
    while let Expr::Nested(inner) = expr {
        expr = *inner;
    }
    expr
}

/// Returns a DEFAULT for a column of a type. `sequences` has the arguments of its calls of `nextval`.
pub(super) fn default(written: &str, type_name: &str, sequences: Vec<String>) -> String {
    let Some(mut expr) = parse(written).map(without_parentheses) else { return written.to_owned() };
    let mut sequences = sequences.into_iter();
    change_expressions(&mut expr, |part| {
        normalize(part);
        if matches!(part, Expr::Function(call) if call.name.to_string().ends_with("nextval"))
            && let Some(sequence) = sequences.next()
        {
            *part = Expr::Identifier(Ident::new(format!("nextval({sequence})")));
        }
    });
    let (value, cast) = match &expr {
        Expr::Cast { expr, data_type, .. } => (&**expr, Type::parse(&data_type.to_string())),
        other => (other, None),
    };
    match value {
        Expr::Value(literal) if let Value::SingleQuotedString(text) = &literal.value => {
            string_literal(text, &cast.and_then(Type::sql).unwrap_or_else(|| type_name.to_owned()))
        }
        Expr::UnaryOp { op: UnaryOperator::Minus, expr: number }
            if matches!(**number, Expr::Value(_)) =>
        {
            let of = if number.to_string().parse::<i32>().is_ok() { "integer" } else { "numeric" };
            format!("'-{number}'::{of}")
        }
        Expr::BinaryOp { .. } | Expr::AtTimeZone { .. } => format!("({expr})"),
        _ => expr.to_string(),
    }
}

/// Returns the constant that a string literal of a type is.
fn string_literal(text: &str, type_name: &str) -> String {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    match type_name {
        "integer" if is_digits(text) => text.to_owned(),
        "numeric"
            if text
                .split_once('.')
                .is_some_and(|(whole, places)| is_digits(whole) && is_digits(places)) =>
        {
            text.to_owned()
        }
        "boolean" if let Some(value) = rainstorm_parser::prepared::parse_boolean(text) => {
            value.to_string()
        }
        "character" => format!("{}::bpchar", text_sql(text)),
        _ => format!("{}::{type_name}", text_sql(text)),
    }
}

/// Returns the condition of a CHECK in parentheses, and the names in it.
pub(super) fn check(object: &Object, name: &str) -> Option<(String, Vec<String>)> {
    let table = object.table()?;
    let written = table.attributes.declarations.checks.get(name).cloned();
    let written =
        written.or_else(|| table.constraints.checks.get(name).map(|sql| of_stored(sql)))?;
    let Some(mut expr) = parse(&written).map(without_parentheses) else {
        return Some((format!("({written})"), Vec::new()));
    };
    let mut names = Vec::new();
    change_expressions(&mut expr, |part| {
        normalize(part);
        if let Expr::Identifier(name) = part {
            names.extend(super::parse_name(&name.value).into_iter().flatten());
        }
    });
    Some((format!("({expr})"), names))
}

impl Objects {
    /// Returns the definition of a constraint.
    pub(super) fn constraint_sql(
        &self,
        object: &Object,
        constraint: &Constraint,
        is_pretty: bool,
    ) -> Option<String> {
        Some(match &constraint.kind {
            ConstraintKind::Key(index) => {
                let index = &object.indexes[*index].definition;
                let kind = if index.unique == Some(Uniqueness::PrimaryKey) {
                    "PRIMARY KEY"
                } else {
                    "UNIQUE"
                };
                format!("{kind} ({})", quote_all(&index.columns))
            }
            ConstraintKind::Check if is_pretty => {
                format!("CHECK {}", check(object, &constraint.name)?.0)
            }
            ConstraintKind::Check => format!("CHECK ({})", check(object, &constraint.name)?.0),
            ConstraintKind::Foreign(key) => {
                let table = self.declared(&key.table).and_then(|table| self.shown_name(table.oid));
                key.sql(&table.unwrap_or_else(|| quote(&key.table)), quote)
            }
        })
    }

    /// Returns the CREATE statement of an index.
    pub(super) fn index_sql(&self, object: &Object, index: &Index, is_pretty: bool) -> String {
        let definition = &index.definition;
        let column = |(position, name): (usize, &String)| {
            let IndexOrder { operator_class, is_descending, has_nulls_first } =
                index.order(object, position);
            let nulls = if has_nulls_first { "NULLS FIRST" } else { "NULLS LAST" };
            let clauses = [
                Some(quote(name)),
                operator_class,
                is_descending.then(|| "DESC".to_owned()),
                (has_nulls_first != is_descending).then(|| nulls.to_owned()),
            ];
            clauses.into_iter().flatten().collect::<Vec<_>>().join(" ")
        };
        let columns: Vec<_> = definition.columns.iter().enumerate().map(column).collect();
        let table = self.shown_name(object.oid).filter(|_| is_pretty);
        let included = (!definition.included.is_empty())
            .then(|| format!(" INCLUDE ({})", quote_all(&definition.included)));
        format!(
            "CREATE {}INDEX {} ON {} USING {} ({}){}",
            if definition.unique.is_some() { "UNIQUE " } else { "" },
            quote(&definition.name),
            table.unwrap_or_else(|| object.qualified(&object.name)),
            if index.is_hash(object) { "hash" } else { "btree" },
            columns.join(", "),
            included.unwrap_or_default(),
        )
    }
}

impl Index {
    fn declaration<'a>(
        &self,
        object: &'a Object,
    ) -> Option<&'a rainstorm_catalog::IndexDeclaration> {
        object.table()?.attributes.declarations.indexes.get(&self.definition.name)
    }

    pub(super) fn is_hash(&self, object: &Object) -> bool {
        self.declaration(object).is_some_and(|declared| declared.is_hash)
    }

    /// Returns the clauses after one of its columns.
    pub(super) fn order(&self, object: &Object, position: usize) -> IndexOrder {
        self.declaration(object)
            .and_then(|declared| declared.columns.get(position))
            .cloned()
            .unwrap_or_default()
    }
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
            assert_eq!(of_stored(stored), expected);
        }
    }

    #[test]
    fn a_view_keeps_the_names_of_its_columns() {
        let query = "SELECT A, t.b FROM t";
        assert_eq!(view_query(query, &["a", "b"]), query);
        assert_eq!(
            view_query(query, &["b", "a"]),
            format!("SELECT b, a FROM ({query}) AS q (b, a)")
        );
    }
}
