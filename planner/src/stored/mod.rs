//! Loads a stored catalog from its script.
//!
//! The objects that a definition refers to may have changed since it was stored. Such a definition
//! is kept as text, because it must neither prevent a start nor be lost.

use rainstorm_engine::function::Registry;
use rainstorm_engine::semantics::SemanticsVersion;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use crate::catalog::{Catalog, Unreadable};
use crate::define::Definer;
use crate::error::{SqlError, SqlErrorCode, SqlErrors};
use crate::parse::{self, ParseAttempt};
use crate::session::Session;
use crate::show::{CATALOG_HEADER, CATALOG_VERSION};
use crate::statement::{ObjectKind, Statement};

/// Builds a catalog from its script.
///
/// # Errors
/// If the script has a newer format, or does not consist of CREATE statements.
pub(crate) fn catalog(functions: &Registry, script: &str) -> Result<Catalog, SqlErrors> {
    check_version(script)?;
    let mut session = Session::default();
    let definer = Definer { functions, base_directory: "/", checked: false };
    for attempt in parse::parse_each(script)? {
        let Some(kind) = created_kind(&attempt.tokens) else {
            let span = attempt.tokens.first().map(|token| token.span);
            let span = span.unwrap_or_else(Span::empty);
            let message = "a stored catalog can contain only CREATE statements";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message).into());
        };
        let defined = define(&definer, &mut session, &attempt).or_else(|errors| {
            // A job of an earlier release may need a definition that only its semantics accept.
            session.settings.fix_semantics_version(SemanticsVersion::V1);
            let defined = define(&definer, &mut session, &attempt);
            session.settings.fix_semantics_version(SemanticsVersion::CURRENT);
            defined.map_err(|_| errors)
        });
        if let Err(errors) = defined {
            session.catalog.put_unreadable(unreadable(kind, &attempt, &errors));
        }
    }
    if let Some(rest) = script.strip_prefix(CATALOG_HEADER) {
        session.catalog.read_owners(rest.lines().nth(1).unwrap_or_default());
    }
    Ok(session.catalog)
}

fn check_version(script: &str) -> Result<(), SqlErrors> {
    let header = script.lines().next().and_then(|line| line.strip_prefix(CATALOG_HEADER));
    let found = header.and_then(|version| version.parse().ok()).unwrap_or(1);
    if found <= CATALOG_VERSION {
        return Ok(());
    }
    let message = format!(
        "it has version {found} of the format 'catalog', and this release reads versions up to \
         {CATALOG_VERSION}; use a newer release"
    );
    Err(SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message).into())
}

fn define(
    definer: &Definer<'_>,
    session: &mut Session,
    attempt: &ParseAttempt<'_>,
) -> Result<(), SqlErrors> {
    let parsed = attempt.parsed.as_ref().map_err(Clone::clone)?;
    match &parsed.statement {
        Statement::CreateTable(table) => definer.create_table(session, table)?,
        Statement::CreateView(view) => definer.create_view(session, view)?,
        Statement::CreateFunction(function) => definer.create_function(session, function)?,
        _ => String::new(),
    };
    Ok(())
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
    let reasons: Vec<&str> = errors.0.iter().map(|error| error.message.as_str()).collect();
    Unreadable {
        kind,
        name: name.unwrap_or_default(),
        sql: attempt.sql.to_owned(),
        reason: reasons.join("; "),
    }
}
