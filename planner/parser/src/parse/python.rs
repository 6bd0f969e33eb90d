//! Parsing of CREATE FUNCTION … LANGUAGE PYTHON.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use rainstorm_core::python::PythonFunction;
use sqlparser::ast::{Expr, Ident, Value};
use sqlparser::tokenizer::Token;

use super::StatementParser;
use super::tokens::is_word;
use super::types::parse_type;
use crate::error::{SqlError, SqlErrorCode};
use crate::syntax::{CreateFunction, CreateMode, Statement};

impl StatementParser<'_> {
    /// Returns whether the rest of the statement has LANGUAGE PYTHON.
    pub(super) fn has_language_python(&self) -> bool {
        let tokens = (self.parser.index()..).map(|index| self.parser.token_at(index));
        let tokens = tokens.take_while(|it| it.token != Token::EOF);
        let tokens: Vec<_> =
            tokens.filter(|it| !matches!(it.token, Token::Whitespace(_))).collect();
        tokens.windows(2).any(|pair| is_word(pair[0], "LANGUAGE") && is_word(pair[1], "PYTHON"))
    }

    /// Parses what follows RETURNS.
    pub(super) fn parse_python_function(
        &mut self,
        name: Ident,
        mode: CreateMode,
        args: Vec<(Ident, DataType)>,
    ) -> Result<Statement, SqlError> {
        let (return_type, columns) = self.parse_python_result()?;
        let mut function = PythonFunction {
            name: name.value.clone(),
            parameters: args.iter().map(|(name, _)| name.value.clone()).collect(),
            columns,
            code: String::new(),
            is_deterministic: false,
            is_strict: false,
            options: [].into(),
        };
        while !self.at_end() {
            self.parse_python_clause(&mut function)?;
        }
        if function.code.trim().is_empty() {
            let error = SqlError::at(SqlErrorCode::Parse, name.span, "the function has no code");
            return Err(error.with_help("add AS $$ code $$, or AS 'module.function'"));
        }
        let (body, python) = (Expr::value(Value::Null), Some(Arc::new(function)));
        Ok(Statement::CreateFunction(CreateFunction {
            name,
            mode,
            args,
            return_type,
            body,
            python,
        }))
    }

    /// Parses a type or `TABLE (columns)`, which is an array of its rows. Also returns those columns.
    fn parse_python_result(&mut self) -> Result<(DataType, Vec<String>), SqlError> {
        let span = self.parser.peek_token_ref().span;
        if !self.accept("TABLE") {
            return Ok((parse_type(&mut self.parser)?, Vec::new()));
        }
        let columns = self.parse_parameters()?.into_iter();
        let fields: Vec<_> = columns.map(|(name, it)| Field::new(name.value, it, true)).collect();
        let names: Vec<_> = fields.iter().map(|field| field.name().clone()).collect();
        if names.is_empty() || (1..names.len()).any(|index| names[..index].contains(&names[index]))
        {
            let message = "a table function needs columns with distinct names";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message));
        }
        let row = match &fields[..] {
            [only] => only.data_type().clone(),
            _ => DataType::Struct(fields.into()),
        };
        Ok((DataType::new_list(row, true), names))
    }

    fn parse_python_clause(&mut self, function: &mut PythonFunction) -> Result<(), SqlError> {
        if self.accept("LANGUAGE") {
            self.expect("PYTHON")?;
        } else if self.accept("AS") {
            let token = self.parser.next_token();
            function.code = match &token.token {
                Token::DollarQuotedString(text) => text.value.clone(),
                Token::SingleQuotedString(text) => text.clone(),
                _ => self.parser.expected("the code, as a string", token)?,
            };
        } else if self.accept("DETERMINISTIC") || self.accept("IMMUTABLE") {
            function.is_deterministic = true;
        } else if self.accept("NOT") {
            self.expect("DETERMINISTIC")?;
        } else if self.accept("STRICT") {
            function.is_strict = true;
        } else if self.accept("RETURNS") {
            ["NULL", "ON", "NULL", "INPUT"].into_iter().try_for_each(|word| self.expect(word))?;
            function.is_strict = true;
        } else if self.accept("WITH") {
            for option in self.parse_options()? {
                PythonFunction::check_option(&option.key, &option.value).map_err(|error| {
                    SqlError::at(SqlErrorCode::InvalidOption, option.key_span, error.message)
                        .with_suggestion(error.suggestion.as_deref())
                })?;
                function.options.insert(option.key, option.value);
            }
        } else if !self.accept("STABLE") && !self.accept("VOLATILE") {
            let expected = "LANGUAGE, DETERMINISTIC, STRICT, WITH or AS";
            return Ok(self.parser.expected(expected, self.parser.peek_token())?);
        }
        Ok(())
    }
}
