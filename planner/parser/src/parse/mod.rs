//! The parser: from the text of a script to [`Statement`]s.
//!
//! Rainstorm parses DDL and session statements itself. Queries and expressions are parsed by
//! sqlparser, with [`RainstormDialect`].

mod actions;
mod alter;
mod comparison;
mod copy;
mod create;
mod depth;
mod dialect;
mod drop;
mod error;
mod escape;
mod external;
mod failures;
mod flatten;
mod foreign_key;
mod function;
mod grant;
mod hint;
mod index;
mod instant_literal;
pub mod interval;
pub mod json;
mod like;
mod locking;
mod materialized;
mod named;
pub mod names;
mod objects;
mod operators;
mod paths;
pub mod pattern;
pub mod pin;
mod pipeline;
mod python;
mod qualified;
mod query;
mod schema;
mod secret;
mod set;
mod show;
pub mod snippet;
mod source;
mod split;
mod strings;
mod subscribe;
mod table;
mod table_argument;
mod template;
mod tokens;
mod transaction;
pub mod tree;
mod types;
mod user;
mod with;
mod write;

use rainstorm_core::semantics::Dialect;
use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

pub use self::instant_literal::is_instant_literal;
pub(crate) use self::tokens::is_catalog_query;
pub use self::types::parse_declared;
use crate::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use crate::parse::names::{each_name, is_external, joined};
use crate::settings::DIALECT;
use crate::syntax::{CatalogCommand, ParsedStatement, SecretCommand, Statement};
use crate::users::UserCommand;
pub use comparison::{SYMMETRIC, WHEN_IN};
pub use dialect::RainstormDialect;
pub use escape::unescape;
pub(crate) use flatten::flatten;
pub(crate) use named::named_verb;
pub use source::Source;
pub(crate) use split::estimated_tokens;
pub use split::{is_complete, split};
pub use table_argument::PARTITION;
pub use template::Template;
pub(crate) use template::{next_place, variable};
pub use tokens::has_bare_decimal;
pub use tree::{call, cast, custom_type, named_type};
pub use types::{FlinkTypePlanner, INTERVAL};
pub use types::{sql_type_from_text, type_from_text};
pub(crate) use with::has_writing_with;
pub(crate) use write::write_verb;

/// Parses a script.
///
/// # Errors
/// One error for each statement that has a syntax error.
pub fn parse_script(text: &str) -> Result<Vec<ParsedStatement>, SqlErrors> {
    parse_script_in(text, false)
}

/// Parses a script that may be in PostgreSQL's dialect.
///
/// # Errors
/// One error for each statement that has a syntax error.
pub fn parse_script_in(text: &str, is_postgres: bool) -> Result<Vec<ParsedStatement>, SqlErrors> {
    Ok(parse_annotated(text, is_postgres, false, |_| ())?
        .into_iter()
        .map(|(parsed, ())| parsed)
        .collect())
}

/// Parses a script, and returns each statement with what `annotate` finds in its tokens.
///
/// # Errors
/// One error for each statement that has a syntax error.
pub fn parse_annotated<T>(
    text: &str,
    mut is_postgres: bool,
    is_on_postgres_port: bool,
    annotate: fn(&[TokenWithSpan]) -> T,
) -> Result<Vec<(ParsedStatement, T)>, SqlErrors> {
    let source = Source::new(text);
    let mut errors = Vec::new();
    let mut statements = Vec::new();
    for tokens in split(text)?.into_iter().flat_map(tokens::for_each_object) {
        let annotation = annotate(&tokens);
        let changes_dialect =
            !is_postgres && tokens::is_catalog_query(&tokens, is_on_postgres_port);
        match parse_tokens(&source, tokens, is_postgres || changes_dialect) {
            Ok(mut parsed) => {
                if let (Statement::Query(query), true) = (&mut parsed.statement, changes_dialect) {
                    rainstorm_catalog::syntax::pin::Pin {
                        dialect: Some(Dialect::Postgres),
                        zone: None,
                    }
                    .attach(query);
                }
                is_postgres = selects_postgres(&parsed.statement).unwrap_or(is_postgres);
                statements.push((parsed, annotation));
            }
            Err(error) => errors.push(error),
        }
    }
    SqlErrors::check(errors)?;
    Ok(statements)
}

/// Parses each statement of a script separately, so that one error does not hide the others.
///
/// # Errors
/// If the text cannot be tokenized.
pub fn parse_each(text: &str, mut is_postgres: bool) -> Result<Vec<ParseAttempt<'_>>, SqlErrors> {
    let source = Source::new(text);
    let statements = split(text)?.into_iter().flat_map(tokens::for_each_object).map(|tokens| {
        let parsed = parse_tokens(&source, tokens.clone(), is_postgres);
        let selected = parsed.as_ref().ok().and_then(|it| selects_postgres(&it.statement));
        is_postgres = selected.unwrap_or(is_postgres);
        ParseAttempt { sql: source.slice(span_of(&tokens)), parsed, tokens }
    });
    Ok(statements.collect())
}

/// Returns whether the later statements are in PostgreSQL's dialect, if a statement sets the dialect.
fn selects_postgres(statement: &Statement) -> Option<bool> {
    let is_dialect = |key: &Ident| key.value.eq_ignore_ascii_case(DIALECT);
    match statement {
        Statement::Set { key, value } if is_dialect(key) => {
            Some(Dialect::named(value.trim()) == Some(Dialect::Postgres))
        }
        Statement::Reset(key) if key.as_ref().is_none_or(is_dialect) => Some(false),
        _ => None,
    }
}

/// The text and tokens of one statement, with the result of parsing it.
pub struct ParseAttempt<'a> {
    pub sql: &'a str,
    pub tokens: Vec<TokenWithSpan>,
    pub parsed: Result<ParsedStatement, SqlError>,
}

fn span_of(tokens: &[TokenWithSpan]) -> Span {
    let start = tokens.first().map_or_else(Span::empty, |token| token.span).start;
    Span::new(start, tokens.last().map_or_else(Span::empty, |token| token.span).end)
}

fn parse_tokens(
    source: &Source,
    tokens: Vec<TokenWithSpan>,
    is_postgres: bool,
) -> Result<ParsedStatement, SqlError> {
    let span = span_of(&tokens);
    if named_verb(tokens.iter().map(|token| &token.token)).is_some() {
        let statement = CatalogCommand::Named(source.slice(span).to_owned()).into();
        return Ok(ParsedStatement { statement, span, as_of: None });
    }
    let (tokens, comments) = hint::take(tokens);
    let mut tokens = tokens::without_catalog_schema(tokens);
    depth::check(&tokens)?;
    if let Some(start) = tokens::postgres_start(&tokens, is_postgres) {
        let rest = tokens.split_off(start);
        tokens.extend(tokens::in_postgres(rest));
    }
    let mut hints = hint::parse(source, comments)?;
    hint::rewrite_current_rows(&mut tokens, &mut hints)?;
    tokens::rewrite_versions(&mut tokens);
    let as_of = subscribe::take_as_of(&mut tokens)?;
    let keeps_state = materialized::take_keep_state(&mut tokens);
    let is_shortened = keeps_state | materialized::take_with_data(&mut tokens);
    let end = if is_shortened { span_of(&tokens).end } else { span.end };
    let parse = |tokens| {
        let parser = Parser::new(&RainstormDialect).with_recursion_limit(depth::RECURSION_MAX);
        let parser = parser.with_tokens_with_locations(tokens);
        let mut parser = StatementParser { parser, source, end, is_postgres, keeps_state };
        let place = Span::new(span.end, span.end);
        let parsed = failures::remembered(|| parser.parse_statement())
            .and_then(|statement| parser.expect_end().map(|()| statement))
            .map_err(|error| parser.at_what_was_found(error).or_at(place));
        (parsed, parser.parser.into_tokens())
    };
    let parse = |tokens| {
        let (mut parsed, mut tokens) = parse(tokens);
        if parsed.is_err()
            && let Some(rewritten) = tokens::with_emit_clauses(&tokens)?
        {
            (parsed, tokens) = parse(rewritten);
        }
        let statement = parsed.or_else(|error| {
            let retried =
                tokens::with_parenthesized_values(&tokens).and_then(|it| parse(it).0.ok());
            retried.ok_or_else(|| tokens::name_unsupported(&tokens, error))
        });
        statement.map(|statement| (statement, tokens))
    };
    let inner_names = qualified::inner_names(&tokens);
    let (mut statement, mut tokens) = parse(tokens::without_redundant(tokens)?)?;
    if let Some(shorter) = qualified::join_names(&mut statement, &tokens, &inner_names)? {
        (statement, tokens) = parse(shorter)?;
        each_name(&mut statement, &mut |_, _| ());
    }
    hint::attach(&mut statement, hints, &tokens)?;
    Ok(ParsedStatement { statement, span, as_of })
}

/// Gives an error without a position that of the literal which it quotes, or else of its statement.
pub fn placed(error: SqlError, script: &str, statement: Span) -> SqlError {
    let span = if error.line == 0 { quoted_text(script, statement, &error.message) } else { None };
    error.or_at(span.unwrap_or(statement))
}

/// Finds the string literal that a message quotes, if the statement has exactly one such literal.
/// sqlparser records no position for a name such as that in `DESCRIBE 'file.csv'`.
fn quoted_text(script: &str, statement: Span, message: &str) -> Option<Span> {
    let tokens = split(script).ok()?.into_iter().flatten().filter(|token| {
        let is_inside = statement.start <= token.span.start && token.span.end <= statement.end;
        let is_quoted = matches!(&token.token, Token::SingleQuotedString(text)
            if message.contains(&format!("'{text}'")));
        is_inside && is_quoted
    });
    let spans: Vec<Span> = tokens.map(|token| token.span).collect();
    if let [span] = spans.as_slice() { Some(*span) } else { None }
}

fn in_other_database(parts: &[Ident]) -> SqlError {
    let span = Span::union_iter(parts.iter().map(|part| part.span));
    let message = "names in another catalog or database are not supported here";
    SqlError::at(SqlErrorCode::Unsupported, span, message).with_help(
        "SELECT, INSERT, DESCRIBE and CREATE TABLE accept catalog.database.table; alter or drop \
         such a table with the tools of its catalog",
    )
}

/// Joins the parts of a name that must not be in an external catalog.
fn own_name(parts: &[Ident]) -> Result<Ident, SqlError> {
    joined(parts).filter(|_| !is_external(parts)).ok_or_else(|| in_other_database(parts))
}

/// Statements whose first word is known but that are not supported.
const UNSUPPORTED: &[&str] = &["ANALYZE", "CALL", "LOAD", "MERGE", "UNLOAD"];

/// Statements' first words, for suggestions.
const FIRST_WORDS: &str = "ALTER BEGIN COPY CREATE DELETE DESCRIBE DROP EXECUTE EXPLAIN FLUSH GRANT INSERT \
    RESET REVOKE SELECT SET SHOW STOP SUBSCRIBE TERMINATE TRUNCATE UNDROP UPDATE VALUES WITH";

/// Parses one statement, and delegates its queries and expressions to sqlparser.
struct StatementParser<'a> {
    parser: Parser<'a>,
    source: &'a Source<'a>,
    /// The end of the statement's last token.
    end: Location,
    is_postgres: bool,
    /// Whether KEEP STATE has been removed from the end of the statement.
    keeps_state: bool,
}

impl StatementParser<'_> {
    fn parse_statement(&mut self) -> Result<Statement, SqlError> {
        let token = self.parser.peek_token();
        if token.token == Token::LParen {
            return Ok(Statement::Query(self.parser.parse_query()?));
        }
        let Token::Word(word) = &token.token else {
            return Ok(self.parser.expected("a statement", token)?);
        };
        let word = word.value.to_uppercase();
        match word.as_str() {
            _ if self.writing_with_follows() => return self.parse_writing_with(),
            _ if self.write_follows() => return self.parse_write(),
            "SELECT" | "WITH" | "VALUES" => return self.parse_select(),
            _ => self.parser.next_token(),
        };
        if let Some(command) = self.parse_transaction(&word)? {
            return Ok(Statement::Transaction(command));
        }
        match word.as_str() {
            "CREATE" if self.next_is("INDEX") => self.parse_create_index(),
            "CREATE" if self.next_is("UNIQUE") => self.parse_create_index(),
            "CREATE" => self.parse_create(),
            "DROP" => self.parse_any_drop(),
            "EXECUTE" | "BEGIN" => self.parse_statement_set(&word),
            "EXPLAIN" => self.parse_explain(),
            "DESCRIBE" | "DESC" => self.parse_describe(&word),
            "SHOW" if self.accept("SECRETS") => Ok(Statement::Secret(SecretCommand::Show)),
            "SHOW" if self.accept("USERS") => Ok(Statement::User(UserCommand::Show)),
            "SHOW" if self.accept("TOKENS") => self.parse_show_tokens(),
            "SHOW" if self.accept("PARTITIONS") => self.parse_show_partitions(),
            "SHOW" if self.accept("INDEXES") || self.accept("INDEX") => self.parse_show_indexes(),
            "SHOW" => self.parse_show_pipeline()?.map_or_else(|| self.parse_show(), Ok),
            "FLUSH" => self.parse_flush(),
            "VERIFY" => self.parse_verify(),
            "USE" => self.parse_use(),
            "ALTER" => self.parse_alter(token.span),
            "UNDROP" => self.parse_undrop(),
            "DO" => self.parse_block(),
            "GRANT" | "REVOKE" => self.parse_grant(word == "GRANT"),
            "REFRESH" => self.parse_refresh(),
            "SUBSCRIBE" => self.parse_subscribe(),
            "STOP" => self.parse_stop_job(),
            "TERMINATE" => self.parse_terminate(),
            "TRUNCATE" => self.parse_truncate(),
            "COPY" => self.parse_copy(),
            "COMMENT" => self.parse_comment_on(),
            "SET" => self.parse_set(),
            "RESET" if self.at_end() => Ok(Statement::Reset(None)),
            "RESET" => Ok(Statement::Reset(Some(self.parse_key(self.end)?))),
            _ if UNSUPPORTED.contains(&word.as_str()) => {
                Err(crate::error::unsupported(token.span, format!("{word} is not supported")))
            }
            _ => {
                let message = format!("expected a statement, found: {}", token.token);
                Err(SqlError::at(SqlErrorCode::Parse, token.span, message)
                    .with_suggestion(suggest(&word, FIRST_WORDS.split(' '))))
            }
        }
    }

    /// Parses what follows the word ALTER, which is at `span`.
    fn parse_alter(&mut self, span: Span) -> Result<Statement, SqlError> {
        match () {
            () if self.accept("JOB") => self.parse_alter_job(),
            () if self.accept("TABLE") => self.parse_alter_table(),
            () if self.accept("VIEW") => self.parse_alter_view(),
            () if self.accept("SEQUENCE") => self.parse_alter_sequence(),
            () if self.accept("TYPE") => self.parse_alter_type(),
            () if self.accept("INDEX") => self.parse_alter_index(),
            () if self.accept("SYSTEM") => self.parse_alter_system(),
            () if self.accept_schema() => self.parse_alter_schema(),
            () if self.accept("DEFAULT") => self.parse_default_privileges(),
            () if self.accept("USER") => self.parse_alter_user(),
            () if self.accept("MATERIALIZED") => self.parse_alter_materialized(),
            () if self.accept("SINK") => self.parse_alter_sink(),
            () if self.accept("SOURCE") => self.parse_alter_source(),
            () if self.accept("CATALOG") => self.parse_alter_catalog(),
            () => Err(crate::error::unsupported(span, "ALTER is not supported")),
        }
    }

    /// Parses `[[database.]schema.]name`.
    fn parse_name(&mut self) -> Result<Ident, SqlError> {
        own_name(&self.parse_parts()?)
    }

    /// Parses `[database.]schema`.
    fn parse_schema_name(&mut self) -> Result<Ident, SqlError> {
        let mut parts = self.parse_parts()?;
        own_name(&[&parts[..], &[Ident::new("")]].concat())?;
        Ok(parts.swap_remove(parts.len() - 1))
    }

    fn parse_parts(&mut self) -> Result<Vec<Ident>, SqlError> {
        let mut parts = vec![self.parser.parse_identifier()?];
        while self.parser.consume_token(&Token::Period) {
            parts.push(self.parser.parse_identifier()?);
        }
        Ok(parts)
    }

    /// Consumes the next token if it is this word, ignoring case.
    fn accept(&mut self, wanted: &str) -> bool {
        let found = self.next_is(wanted);
        if found {
            self.parser.next_token();
        }
        found
    }

    fn expect(&mut self, wanted: &str) -> Result<(), SqlError> {
        if self.accept(wanted) {
            return Ok(());
        }
        let found = self.parser.peek_token();
        Ok(self.parser.expected(wanted, found)?)
    }

    fn next_is(&self, wanted: &str) -> bool {
        tokens::is_word(self.parser.peek_token_ref(), wanted)
    }

    fn at_end(&self) -> bool {
        self.parser.peek_token_ref().token == Token::EOF
    }

    fn expect_end(&mut self) -> Result<(), SqlError> {
        if self.at_end() {
            return Ok(());
        }
        let found = self.parser.peek_token();
        Ok(self.parser.expected("end of statement", found)?)
    }

    /// Moves an error to the token that its message names. If an expression is expected, sqlparser
    /// reports the position of the next token instead.
    fn at_what_was_found(&self, mut error: SqlError) -> SqlError {
        let Some((_, found)) = error.message.split_once(", found: ") else { return error };
        let token = |index: usize| self.parser.token_at(index);
        let is_last = |token: &TokenWithSpan| {
            let start = token.span.start;
            token.token == Token::EOF
                || (start.line as usize, start.column as usize) == (error.line, error.column)
        };
        let is_found = |index: usize| token(index).token.to_string() == found;
        let mut place = 0;
        while !is_last(token(place)) {
            place += 1;
        }
        if place > 0 && !is_found(place) && is_found(place - 1) {
            place -= 1;
            let start = token(place).span.start;
            (error.line, error.column) = (start.line as usize, start.column as usize);
        }
        let is_after_comma = place > 0 && token(place - 1).token == Token::Comma;
        if is_after_comma && error.message.starts_with("expected an expression") {
            error.help = Some("remove the extra comma before it".to_owned());
        }
        error
    }

    /// Fails at the next token: as unsupported if it is a SQL keyword, else as a syntax error.
    fn unsupported_or_expected<T>(&mut self, expected: &str) -> Result<T, SqlError> {
        let found = self.parser.peek_token();
        if let Token::Word(word) = &found.token
            && word.keyword != Keyword::NoKeyword
        {
            let before = self.parser.get_current_token().to_string();
            return Err(SqlError::at(
                SqlErrorCode::Unsupported,
                found.span,
                format!("{before} {} is not supported", word.value),
            )
            .with_help(format!("expected {expected}")));
        }
        Ok(self.parser.expected(expected, found)?)
    }
}

#[cfg(test)]
mod tests;
