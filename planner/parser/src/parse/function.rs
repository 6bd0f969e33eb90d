//! Parsing of CREATE FUNCTION, in the standard's spelling and in PostgreSQL's.

use arrow::datatypes::DataType;
use sqlparser::ast::{Expr, GroupByExpr, Ident, SelectItem, SetExpr, Value};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::types::parse_type;
use super::{StatementParser, parse_script_in, snippet};
use crate::error::{SqlError, SqlErrorCode, unsupported};
use crate::syntax::{CreateFunction, CreateMode, Statement};
use crate::visit::change_expressions;

/// The options that change nothing, because a body is inlined.
const IGNORED: &[&str] = &["IMMUTABLE", "STABLE", "VOLATILE", "LEAKPROOF"];

impl StatementParser<'_> {
    pub(super) fn parse_create_function(
        &mut self,
        mode: CreateMode,
    ) -> Result<Statement, SqlError> {
        let mode = self.parse_if_not_exists(mode);
        let (name, short) = self.parse_written_table()?;
        if short.is_some() {
            let error = unsupported(name.span, "a function in a schema is not supported");
            return Err(
                error.with_help("functions are in public, and are found on every search path")
            );
        }
        if self.next_is("AS") {
            let message = "functions in languages other than SQL and Python are not supported";
            if self.has_language_python() {
                let message = "a Python function needs the types of its parameters and its result";
                return Err(unsupported(name.span, message).with_help(
                    "write CREATE FUNCTION f(x BIGINT) RETURNS BIGINT LANGUAGE PYTHON AS 'module.f'",
                ));
            }
            return Err(unsupported(self.parser.peek_token_ref().span, message)
                .with_help("write CREATE FUNCTION f(x BIGINT) RETURNS BIGINT RETURN x + 1"));
        }
        let args = self.parse_parameters()?;
        self.expect("RETURNS")?;
        if self.has_language_python() {
            return self.parse_python_function(name, mode, args);
        }
        let return_type = parse_type(&mut self.parser)?;
        let mut is_strict = self.parse_function_options()?;
        let mut body = if self.accept("AS") {
            let body = self.parse_quoted_body()?;
            is_strict |= self.parse_function_options()?;
            body
        } else {
            self.expect("RETURN")?;
            self.parser.parse_expr()?
        };
        let argument = |name: &Ident| Expr::Identifier(Ident::with_quote('`', &name.value));
        change_expressions(&mut body, |part| {
            if let Expr::Value(value) = part
                && let Value::Placeholder(name) = &value.value
                && let Some(index) =
                    name[1..].parse::<usize>().ok().and_then(|number| number.checked_sub(1))
                && let Some((name, _)) = args.get(index)
            {
                *part = argument(name);
            }
        });
        for (name, _) in args.iter().filter(|_| is_strict) {
            body = snippet::expression(
                "CASE WHEN $0 IS NOT NULL THEN $1 END",
                &[argument(name), body],
                None,
            );
        }
        Ok(Statement::CreateFunction(CreateFunction {
            name,
            mode,
            args,
            return_type,
            body,
            python: None,
        }))
    }

    /// Parses `([name] type, …)`. A parameter without a name is named after its number.
    pub(super) fn parse_parameters(&mut self) -> Result<Vec<(Ident, DataType)>, SqlError> {
        self.parser.expect_token(&Token::LParen)?;
        if self.parser.consume_token(&Token::RParen) {
            return Ok(Vec::new());
        }
        let mut number = 0;
        let parameters = self.parser.parse_comma_separated(|parser| {
            number += 1;
            match parser.maybe_parse(parse_unnamed)? {
                Some(data_type) => Ok((Ident::new(format!("parameter{number}")), data_type)),
                None => Ok((parser.parse_identifier()?, parse_type(parser)?)),
            }
        })?;
        self.parser.expect_token(&Token::RParen)?;
        Ok(parameters)
    }

    /// Returns whether the options make the result NULL if any argument is.
    fn parse_function_options(&mut self) -> Result<bool, SqlError> {
        let mut is_strict = false;
        loop {
            if self.accept("LANGUAGE") {
                self.expect("SQL")?;
            } else if self.accept("PARALLEL") {
                self.parser.parse_identifier()?;
            } else if self.accept("STRICT") {
                is_strict = true;
            } else if self.accept("RETURNS") {
                ["NULL", "ON", "NULL", "INPUT"]
                    .into_iter()
                    .try_for_each(|word| self.expect(word))?;
                is_strict = true;
            } else if !IGNORED.iter().any(|word| self.accept(word)) {
                return Ok(is_strict);
            }
        }
    }

    /// Parses a string that holds `SELECT expression`.
    fn parse_quoted_body(&mut self) -> Result<Expr, SqlError> {
        let span = self.parser.peek_token_ref().span;
        let statements = parse_script_in(&self.parser.parse_literal_string()?, self.is_postgres)
            .map_err(|errors| {
                let reason = errors.0.first().map_or("", |error| &error.message);
                SqlError::at(
                    SqlErrorCode::Parse,
                    span,
                    format!("in the body of the function: {reason}"),
                )
            })?;
        if let [only] = &statements[..]
            && let Statement::Query(query) = &only.statement
            && let (SetExpr::Select(select), None, None) =
                (&*query.body, &query.with, &query.limit_clause)
            && let [SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }] =
                &select.projection[..]
            && (select.from.is_empty() && select.selection.is_none() && select.having.is_none())
            && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        {
            return Ok(expr.clone());
        }
        Err(unsupported(span, "a body other than SELECT of one expression is not supported"))
    }
}

fn parse_unnamed(parser: &mut Parser) -> Result<DataType, ParserError> {
    let data_type = parse_type(parser)?;
    match parser.peek_token() {
        next if matches!(next.token, Token::Comma | Token::RParen) => Ok(data_type),
        next => parser.expected("the end of a parameter", next),
    }
}
