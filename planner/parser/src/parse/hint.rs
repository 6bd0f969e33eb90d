//! Parsing of `/*+ … */` hints, and their attachment to tables and SELECTs.

use std::ops::ControlFlow;

use rainstorm_core::results::CURRENT_ROWS;
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Select, Spanned, TableFactor, VisitMut,
    VisitorMut,
};
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan, Tokenizer, Whitespace};

use super::dialect::RainstormDialect;
use super::names::WINDOW_FUNCTIONS;
use super::paths::Paths;
use super::tokens::is_word;
use super::{Source, StatementParser};
use crate::error::{SqlError, SqlErrorCode, suggest};
use crate::hint::{self, ORDERED, TABLE};
use crate::settings::parse_duration;
use crate::syntax::{Statement, TableCommand, TableOption, Verb, Write};
use crate::visit::visit_mut;

const STATE_TTL: &str = "STATE_TTL";

/// A comment that is a hint.
pub(super) struct Comment {
    text: String,
    span: Span,
    /// The end of the preceding token.
    after: Location,
}

/// The options that a hint gives to the table or SELECT before it.
pub(super) struct Hint {
    /// Whether it belongs after SELECT. Its options are then those of STATE_TTL, whose keys are tables.
    is_of_select: bool,
    /// Whether it has ORDERED.
    is_ordered: bool,
    options: Vec<TableOption>,
    span: Span,
    after: Location,
}

pub(super) fn is_hint(token: &Token) -> bool {
    matches!(token, Token::Whitespace(Whitespace::MultiLineComment(text)) if text.starts_with('+'))
}

/// Returns an error if a hint ends inside a string literal, which garbles the text after it.
pub(super) fn cut_short(tokens: &[TokenWithSpan]) -> Option<SqlError> {
    let is_cut = |token: &&TokenWithSpan| {
        is_hint(&token.token) && token.token.to_string().matches('\'').count() % 2 == 1
    };
    tokens.iter().find(is_cut).map(|token| ends_in_text(token.span.start))
}

fn ends_in_text(place: Location) -> SqlError {
    SqlError::at_location(SqlErrorCode::Parse, place, "this hint ends inside a string literal")
        .with_help("a comment ends at the first */, even inside a string")
}

/// Removes the hints from a statement's tokens and returns them.
pub(super) fn take(tokens: Vec<TokenWithSpan>) -> (Vec<TokenWithSpan>, Vec<Comment>) {
    let mut others: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut comments = Vec::new();
    for token in tokens {
        if let Token::Whitespace(Whitespace::MultiLineComment(text)) = token.token {
            let after = others.last().map_or_else(Location::empty, |token| token.span.end);
            comments.push(Comment { text, span: token.span, after });
        } else {
            others.push(token);
        }
    }
    (others, comments)
}

/// Parses the contents of hints.
pub(super) fn parse(source: &Source, comments: Vec<Comment>) -> Result<Vec<Hint>, SqlError> {
    comments.into_iter().map(|comment| parse_comment(source, comment)).collect()
}

/// Replaces `TABLE(CURRENT_ROWS('path'))`, or the call alone, with the path, and gives that the hint which
/// applies its changes.
///
/// # Errors
/// If the call after TABLE has another argument.
pub(super) fn rewrite_current_rows(
    tokens: &mut Vec<TokenWithSpan>,
    hints: &mut Vec<Hint>,
) -> Result<(), SqlError> {
    for at in (1..tokens.len().saturating_sub(1)).rev() {
        let is = |index: usize, wanted: Token| {
            tokens.get(index).is_some_and(|found| found.token == wanted)
        };
        let is_call = tokens.get(at).is_some_and(|name| is_word(name, "CURRENT_ROWS"))
            && is(at + 1, Token::LParen);
        if !is_call {
            continue;
        }
        let is_wrapped = at > 1 && is(at - 1, Token::LParen) && is_word(&tokens[at - 2], "TABLE");
        let is_window = |name| WINDOW_FUNCTIONS.iter().any(|window| is_word(name, window));
        let is_table = is_wrapped
            || ["FROM", "JOIN", "TABLE"].iter().any(|word| is_word(&tokens[at - 1], word))
            || (at > 1 && is(at - 1, Token::LParen) && is_window(&tokens[at - 2]));
        if !is_table {
            continue;
        }
        let (start, end) = if is_wrapped { (at - 2, at + 4) } else { (at, at + 3) };
        let is_closed = is(at + 3, Token::RParen) && is(end, Token::RParen);
        let is_path =
            |path: &&TokenWithSpan| is_closed && matches!(path.token, Token::SingleQuotedString(_));
        let Some(path) = tokens.get(at + 2).filter(is_path).cloned() else {
            let message = "CURRENT_ROWS takes a path in single quotes";
            let error = SqlError::at(SqlErrorCode::InvalidStatement, tokens[at].span, message);
            return Err(error.with_help("a declared table has its current rows by itself"));
        };
        let (span, after) = (tokens[at].span, path.span.end);
        for hint in hints.iter_mut().filter(|hint| hint.after == tokens[end].span.end) {
            hint.after = after;
        }
        let option = TableOption {
            key: CURRENT_ROWS.to_owned(),
            value: true.to_string(),
            key_span: span,
            value_span: span,
        };
        hints.push(Hint {
            is_of_select: false,
            is_ordered: false,
            options: vec![option],
            span,
            after,
        });
        tokens.splice(start..=end, [path]);
    }
    Ok(())
}

fn parse_comment(source: &Source, comment: Comment) -> Result<Hint, SqlError> {
    let Comment { text, span, after } = comment;
    let text = text.strip_prefix('+').unwrap_or_default();
    // Skip the opening `/*+`.
    let start = Location::new(span.start.line, span.start.column + 3);
    let mut tokenizer = Tokenizer::new(&RainstormDialect, text);
    let tokenized = tokenizer.tokenize_with_location();
    let mut tokens = tokenized.map_err(|error| ends_in_text(moved(error.location, start)))?;
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_) | Token::EOF));
    for token in &mut tokens {
        token.span = Span::new(moved(token.span.start, start), moved(token.span.end, start));
    }
    let first = tokens.first().map(|first| first.token.to_string().to_uppercase());
    let is_of_select = first.is_some_and(|first| first == STATE_TTL || first == ORDERED);
    let parser = Parser::new(&RainstormDialect).with_tokens_with_locations(tokens);
    let end = Location::new(span.end.line, span.end.column.saturating_sub(2));
    let mut parser =
        StatementParser { parser, source, end, is_postgres: false, keeps_state: false };
    let (options, is_ordered) = parser
        .parse_hints(if is_of_select { STATE_TTL } else { "OPTIONS" })
        .map_err(|error| error.or_at(Span::new(end, end)))?;
    Ok(Hint { is_of_select, is_ordered, options, span, after })
}

/// Converts a position within a hint that begins at `start` to a position in the script.
fn moved(location: Location, start: Location) -> Location {
    let Location { line, column } = location;
    match line {
        0 | 1 => Location::new(start.line, start.column + column.saturating_sub(1)),
        line => Location::new(start.line + line - 1, column),
    }
}

impl StatementParser<'_> {
    /// Parses `kind('key' = 'value', …)`, and refuses other hints. Also returns whether ORDERED is beside
    /// STATE_TTL.
    fn parse_hints(&mut self, kind: &str) -> Result<(Vec<TableOption>, bool), SqlError> {
        let (mut options, mut is_ordered) = (Vec::<TableOption>::new(), false);
        loop {
            let name = self.parser.peek_token();
            let Token::Word(word) = &name.token else {
                let expected = self.parser.expected("a hint", name).map_err(SqlError::from);
                return expected
                    .map_err(|error| error.with_help("a comment that begins with /*+ is a hint"));
            };
            let has_options = !(kind == STATE_TTL && word.value.eq_ignore_ascii_case(ORDERED));
            if has_options && !word.value.eq_ignore_ascii_case(kind) {
                let message = format!("the hint {} is not supported", word.value.to_uppercase());
                let error = SqlError::at(SqlErrorCode::Unsupported, name.span, message).with_help(
                    "the supported hints are OPTIONS after a table name, and STATE_TTL and ORDERED after SELECT",
                );
                let known = ["OPTIONS", STATE_TTL, ORDERED];
                return Err(error.with_suggestion(suggest(&word.value, known)));
            }
            self.parser.next_token();
            is_ordered |= !has_options;
            for option in if has_options { self.parse_options()? } else { Vec::new() } {
                if options.iter().any(|known| known.key == option.key) {
                    return Err(given_twice(&option));
                }
                options.push(option);
            }
            let more = self.parser.consume_token(&Token::Comma);
            if !more && self.at_end() {
                return Ok((options, is_ordered));
            }
        }
    }
}

fn given_twice(option: &TableOption) -> SqlError {
    let message = format!("option '{}' is given twice", option.key);
    SqlError::at(SqlErrorCode::InvalidOption, option.key_span, message)
}

/// Attaches each hint to the table name or SELECT that it follows.
///
/// # Errors
/// The first misplaced hint.
pub(super) fn attach(
    statement: &mut Statement,
    hints: Vec<Hint>,
    tokens: &[TokenWithSpan],
) -> Result<(), SqlError> {
    let mut attachment = Attachment { hints, paths: Paths::among(tokens) };
    attachment.statement(statement)?;
    let Some(misplaced) = attachment.hints.first() else { return Ok(()) };
    if misplaced.is_of_select {
        let hint = if misplaced.is_ordered { "an ORDERED" } else { "a STATE_TTL" };
        let message = format!("{hint} hint must directly follow SELECT");
        return Err(SqlError::at(SqlErrorCode::InvalidStatement, misplaced.span, message));
    }
    let message =
        "an OPTIONS hint must directly follow the name of a table that is read or written";
    Err(SqlError::at(SqlErrorCode::InvalidStatement, misplaced.span, message)
        .with_help("write FROM t /*+ OPTIONS('key' = 'value') */ AS x"))
}

struct Attachment {
    hints: Vec<Hint>,
    /// A hint is attached by position, which a path does not have yet.
    paths: Paths,
}

impl Attachment {
    fn statement(&mut self, statement: &mut Statement) -> Result<(), SqlError> {
        match statement {
            Statement::Query(query) => self.visit(query.as_mut()),
            Statement::CreateView(view) => self.visit(view.query.as_mut()),
            Statement::Insert(inserts) => inserts.iter_mut().try_for_each(|insert| {
                insert.options = self.behind(insert.table.span)?;
                self.visit(insert.source.as_mut())
            }),
            Statement::Explain(explained) | Statement::Analyze(explained) => {
                self.statement(explained)
            }
            Statement::Materialized(command) => {
                command.definition_mut().map_or(Ok(()), |view| self.visit(view.query.as_mut()))
            }
            Statement::Table(command) => match command.as_mut() {
                TableCommand::CreateAs { query, .. } | TableCommand::Copy { query, .. } => {
                    self.visit(query.as_mut())
                }
                TableCommand::Write(write) => self.write(write),
                TableCommand::With(statement) => {
                    self.visit(&mut statement.with)?;
                    statement.writes.values_mut().try_for_each(|write| self.write(write))?;
                    self.visit(&mut statement.query)
                }
                TableCommand::Alter(..)
                | TableCommand::Maintain(..)
                | TableCommand::Object(_)
                | TableCommand::Comment { .. }
                | TableCommand::Purge { .. } => Ok(()),
            },
            _ => Ok(()),
        }
    }

    fn write(&mut self, write: &mut Write) -> Result<(), SqlError> {
        self.visit(&mut write.with)?;
        if let Verb::Insert(insert, _) = &mut write.verb {
            self.visit(insert.source.as_mut())?;
        }
        if let Some(option) = self.behind(write.table.span)?.first() {
            let message = "a hint on the table that this statement changes is not supported";
            return Err(SqlError::at(SqlErrorCode::Unsupported, option.key_span, message));
        }
        self.visit(&mut write.assignments)?;
        self.visit(&mut write.from)?;
        self.visit(&mut write.filter)?;
        self.visit(&mut write.returning)
    }

    fn visit(&mut self, query: &mut impl VisitMut) -> Result<(), SqlError> {
        self.paths.place(&mut *query);
        match visit_mut(query, self) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(error) => Err(error),
        }
    }

    /// Removes the hints that follow a name, and returns their options.
    fn behind(&mut self, name: Span) -> Result<Vec<TableOption>, SqlError> {
        let mut options: Vec<TableOption> = Vec::new();
        let is_behind =
            |hint: &mut Hint| !hint.is_of_select && name.end.line > 0 && hint.after == name.end;
        for hint in self.hints.extract_if(.., is_behind) {
            let known = |option: &&TableOption| options.iter().any(|known| known.key == option.key);
            if let Some(twice) = hint.options.iter().find(known) {
                return Err(given_twice(twice));
            }
            options.extend(hint.options);
        }
        Ok(options)
    }

    fn select(&mut self, select: &mut Select) -> Result<(), SqlError> {
        let after = select.select_token.0.span.end;
        let is_own = |hint: &mut Hint| hint.is_of_select && hint.after == after;
        let hints: Vec<Hint> = self.hints.extract_if(.., is_own).collect();
        let is_ordered = hints.iter().any(|hint| hint.is_ordered);
        for option in hints.into_iter().flat_map(|hint| hint.options) {
            let place = hint::inputs(select).position(|input| {
                name_of(input).is_some_and(|name| name.eq_ignore_ascii_case(&option.key))
            });
            let Some(place) = place else {
                let error = SqlError::at(
                    SqlErrorCode::UnknownTable,
                    option.key_span,
                    format!("this SELECT reads no table '{}'", option.key),
                );
                return Err(error.with_help("if the table has an alias, use the alias"));
            };
            if parse_duration(&option.value).is_none() {
                return Err(SqlError::at(
                    SqlErrorCode::InvalidOption,
                    option.value_span,
                    "expected a duration, such as '1 d'",
                ));
            }
            let inputs = hint::inputs(select).count();
            select.optimizer_hints.resize(inputs, hint::of_select(""));
            select.optimizer_hints[place].text = option.value;
        }
        select.optimizer_hints.extend(is_ordered.then(|| hint::of_select(ORDERED)));
        Ok(())
    }

    fn table(&mut self, factor: &mut TableFactor) -> Result<(), SqlError> {
        match factor {
            TableFactor::Table { name, with_hints, args: None, .. } => {
                if let Some(hint) = with_hints.first() {
                    let message = "WITH (…) after a table's name is not supported";
                    return Err(SqlError::at(SqlErrorCode::Unsupported, hint.span(), message)
                        .with_help("write /*+ OPTIONS('key' = 'value') */ right after the name"));
                }
                *with_hints = hint::of_options(self.behind(name.span())?);
                Ok(())
            }
            TableFactor::Table { args: Some(args), .. } => self.arguments(&mut args.args),
            TableFactor::Function { args, .. } => self.arguments(args),
            TableFactor::TableFunction { expr: Expr::Function(call), .. } => match &mut call.args {
                FunctionArguments::List(list) => self.arguments(&mut list.args),
                FunctionArguments::None | FunctionArguments::Subquery(_) => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// Finds the table among a table function's arguments.
    fn arguments(&mut self, arguments: &mut [FunctionArg]) -> Result<(), SqlError> {
        for (index, argument) in arguments.iter_mut().enumerate() {
            let (FunctionArg::Unnamed(FunctionArgExpr::Expr(argument))
            | FunctionArg::Named { arg: FunctionArgExpr::Expr(argument), .. }
            | FunctionArg::ExprNamed { arg: FunctionArgExpr::Expr(argument), .. }) = argument
            else {
                continue;
            };
            let table = match argument {
                Expr::Prefixed { prefix, value } if prefix.value.eq_ignore_ascii_case(TABLE) => {
                    value.as_ref().clone()
                }
                Expr::Identifier(_) if index == 0 => argument.clone(),
                _ => continue,
            };
            let hints = hint::of_options(self.behind(table.span())?);
            if !hints.is_empty() {
                *argument = hint::argument(table, hints);
            }
        }
        Ok(())
    }
}

fn name_of(input: &TableFactor) -> Option<&str> {
    match input {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(&alias.name.value),
        TableFactor::Table { name, .. } => Some(&name.0.last()?.as_ident()?.value),
        _ => None,
    }
}

impl VisitorMut for Attachment {
    type Break = SqlError;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<SqlError> {
        self.select(select).map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<SqlError> {
        match self.table(factor) {
            Ok(()) => ControlFlow::Continue(()),
            Err(error) => ControlFlow::Break(error),
        }
    }
}
