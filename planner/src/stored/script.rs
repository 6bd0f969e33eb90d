//! A catalog as a script of CREATE statements, without ids and owners.
//!
//! Version 2 adds dialects and time zones. The lowest version that suffices is written.

use rainstorm_binder::context::Session;
use rainstorm_binder::hidden_options;
use rainstorm_catalog::syntax::pin::{Pin, has_pin};
use rainstorm_catalog::{Access, Catalog, Relation, StoredForm, Unreadable};
use rainstorm_core::semantics::Dialect;
use rainstorm_functions::Registry;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse::{self, ParseAttempt};
use rainstorm_parser::syntax::ObjectKind;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::{HEADER, load};

/// What follows each statement.
const END: &str = ";\n\n";
/// How many times a string of a definition may look like the start of the next definition.
const FALSE_STARTS_MAX: usize = 8;

/// Returns a script that recreates the definitions of a catalog. It has the CREATE statements in
/// creation order, with absolute paths and [hidden options](hidden_options).
#[doc(hidden)]
#[must_use]
pub fn to_script(catalog: &Catalog) -> String {
    let relations =
        catalog.ordered_relations().map(|(id, relation)| match relation.stored_form() {
            StoredForm::Table(table, record) => {
                let table = hidden_options::with_record(&table, record.as_ref());
                (id, hidden_options::encode(&table).to_sql())
            }
            StoredForm::View(view) => (id, view.to_sql()),
        });
    let mut texts: Vec<(u64, String)> = relations.collect();
    texts.extend(catalog.ordered_functions().map(|(id, function)| (id, function.to_sql())));
    texts.extend(catalog.ordered_unreadable().iter().map(|(id, kept, _)| (*id, kept.sql.clone())));
    texts.sort_unstable();
    let header = if has_pins(catalog) { format!("{HEADER}2\n") } else { String::new() };
    texts.into_iter().fold(header, |script, (_, text)| script + &text + END)
}

/// Returns whether any definition names a dialect or a time zone.
fn has_pins(catalog: &Catalog) -> bool {
    let is_pinned = |relation: &Relation| match relation {
        Relation::View(view) => view.pin() != Pin::IMPLICIT,
        other => other.table().is_some_and(|table| {
            table.dialect() != Dialect::Default || table.expressions().any(has_pin)
        }),
    };
    catalog.relations().any(is_pinned)
        || catalog.functions().any(|function| has_pin(&function.body))
}

/// Builds a catalog from its script. The objects get their ids in the order of the statements.
pub(super) fn read(functions: &Registry, script: &str) -> Result<Catalog, SqlErrors> {
    let mut session = Session::default();
    for attempt in statements(script)? {
        let Some(kind) = created_kind(&attempt.tokens) else {
            let span = attempt.tokens.first().map_or_else(Span::empty, |token| token.span);
            let message = "a stored catalog can contain only CREATE statements";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message).into());
        };
        let parsed = attempt.parsed.as_ref().map_err(|error| SqlErrors::from(error.clone()));
        let defined = parsed.and_then(|it| load::define(functions, &mut session, &it.statement));
        if let Err(errors) = defined {
            session.catalog.put_unreadable(unreadable(kind, &attempt, &errors), Access::default());
        }
    }
    Ok(session.catalog)
}

/// Parses the statements of a script.
///
/// Earlier releases stored the literal `'a\''b'` as `'a\'b'`, whose last quote opens a string that
/// hides the following statements. Such a script is split where its layout shows a new statement.
fn statements(script: &str) -> Result<Vec<ParseAttempt<'_>>, SqlErrors> {
    if !script.contains("\\'") || is_valid(script) {
        return parse::parse_each(script, false);
    }
    let separator = format!("{END}CREATE ");
    let starts = script.match_indices(&separator).map(|(index, _)| index + END.len());
    let ends: Vec<usize> = starts.chain([script.len()]).collect();
    let (mut statements, mut start, mut next) = (Vec::new(), 0, 0);
    while next < ends.len() {
        let mut candidates = ends[next..].iter().take(FALSE_STARTS_MAX + 1);
        next += candidates.position(|end| is_valid(&script[start..*end])).unwrap_or(0);
        statements.extend(parse_part(&script[start..ends[next]])?);
        (start, next) = (ends[next], next + 1);
    }
    Ok(statements)
}

fn is_valid(text: &str) -> bool {
    parse::parse_script(text).is_ok()
}

/// Parses a part of a script. If it is invalid, it counts as one statement.
fn parse_part(text: &str) -> Result<Vec<ParseAttempt<'_>>, SqlErrors> {
    let Some(error) = parse::parse_script(text).err().and_then(|it| it.0.into_iter().next()) else {
        return parse::parse_each(text, false);
    };
    // The kind and the name precede the first string.
    let head = text.split('\'').next().unwrap_or_default();
    let tokens = parse::split(head)?.into_iter().next().unwrap_or_default();
    let sql = text.strip_prefix(HEADER).and_then(|it| it.split_once('\n')).map_or(text, |it| it.1);
    Ok(vec![ParseAttempt { sql: sql.strip_suffix(END).unwrap_or(sql), tokens, parsed: Err(error) }])
}

/// Returns the kind of object that a CREATE statement defines, or `None` for other statements.
fn created_kind(tokens: &[TokenWithSpan]) -> Option<ObjectKind> {
    let mut words = tokens.iter().map_while(|token| match &token.token {
        Token::Word(word) if word.quote_style.is_none() => Some(word.value.to_uppercase()),
        _ => None,
    });
    if words.next()? != "CREATE" {
        return None;
    }
    words.find_map(|word| match word.as_str() {
        "TABLE" => Some(ObjectKind::Table),
        "VIEW" => Some(ObjectKind::View),
        "FUNCTION" => Some(ObjectKind::Function),
        _ => None,
    })
}

fn unreadable(kind: ObjectKind, attempt: &ParseAttempt<'_>, errors: &SqlErrors) -> Unreadable {
    // Stored definitions have their names in backquotes.
    let name = attempt.tokens.iter().find_map(|token| match &token.token {
        Token::Word(word) if word.quote_style.is_some() => Some(word.value.clone()),
        _ => None,
    });
    let (name, sql) = (name.unwrap_or_default(), attempt.sql.to_owned());
    load::unreadable(kind, name, sql, errors)
}
