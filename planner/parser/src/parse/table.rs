//! Parsing of CREATE TABLE.

use arrow::datatypes::DataType;
use sqlparser::ast::Ident;
use sqlparser::dialect::{Dialect as _, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::{Span, Token, Word};

use super::tokens::is_word;
use super::types::{parse_column_type, parse_nullable};
use super::{RainstormDialect, StatementParser, external};
use crate::error::{SqlError, SqlErrorCode};
use crate::syntax::{
    ColumnClause, ColumnClauseKind, CreateMode, CreateTable, ExternalCommand, Identity, Metadata,
    Statement, TableCommand, TableOption,
};
use crate::syntax::{Elements, SequenceClauses};
use crate::types::type_sql;

/// Column constraints of other databases.
const UNSUPPORTED: &[&str] = &["AUTO_INCREMENT", "COLLATE", "GENERATED"];

/// The types whose columns are identities, with the types of their values.
const SERIALS: [(&str, DataType); 6] = [
    ("SMALLSERIAL", DataType::Int16),
    ("SERIAL2", DataType::Int16),
    ("SERIAL", DataType::Int32),
    ("SERIAL4", DataType::Int32),
    ("BIGSERIAL", DataType::Int64),
    ("SERIAL8", DataType::Int64),
];

impl StatementParser<'_> {
    pub(super) fn parse_create_table(&mut self, mode: CreateMode) -> Result<Statement, SqlError> {
        let mode = self.parse_if_not_exists(mode);
        let catalog = self.peek_catalog(3);
        let name = self.parse_any_name()?;
        let order = self.parse_column_order()?;
        let Elements { columns, watermark, primary_key, mut constraints } =
            if order.is_empty() { self.parse_elements()? } else { Elements::default() };
        let span = self.parser.peek_token_ref().span;
        if self.accept("APPEND") {
            self.expect("ONLY")?;
            constraints.push(TableOption::append_only(span));
        }
        let comment = self.parse_comment()?;
        let (mut partitioned_by, mut options) = (Vec::new(), Vec::new());
        if self.accept("PARTITIONED") {
            self.expect("BY")?;
            if self.has_transforms() {
                options.push(self.parse_transforms()?);
            } else {
                partitioned_by = self.parse_names_in_parentheses()?;
            }
        }
        if self.parser.parse_keyword(Keyword::WITH) {
            options.extend(self.parse_options()?);
        }
        let like = if self.accept("LIKE") { Some(self.parse_like(&mut options)?) } else { None };
        options.extend(constraints);
        let table = CreateTable {
            name,
            mode,
            columns,
            watermark,
            primary_key,
            partitioned_by,
            options,
            like,
            comment,
        };
        if let Some(catalog) = catalog {
            let query = self.accept("AS").then(|| self.parser.parse_query()).transpose()?;
            let command = ExternalCommand::CreateTable { table: Box::new(table), order, query };
            return Ok(external::statement(catalog, command));
        }
        if order.is_empty() && !self.next_is("AS") {
            return Ok(Statement::CreateTable(table));
        }
        if table.like.is_some() {
            let help = "create the table, then INSERT INTO it";
            return Err(self.refusal("CREATE TABLE with both LIKE and AS", help));
        }
        self.expect("AS")?;
        let (table, query) = (Box::new(table), self.parser.parse_query()?);
        Ok(Statement::Table(Box::new(TableCommand::CreateAs { table, order, query })))
    }

    /// Parses a list of columns without types, which is valid only before AS.
    fn parse_column_order(&mut self) -> Result<Vec<Ident>, SqlError> {
        let rest = (self.parser.index()..).map(|index| self.parser.token_at(index));
        let mut rest = rest.take_while(|token| token.token != Token::EOF);
        let has_no_type =
            matches!(self.parser.peek_tokens(), [Token::LParen, _, Token::Comma | Token::RParen]);
        if has_no_type && rest.any(|token| is_word(token, "AS")) {
            return self.parse_names_in_parentheses();
        }
        Ok(Vec::new())
    }

    fn parse_elements(&mut self) -> Result<Elements, SqlError> {
        let mut elements = Elements::default();
        if !self.parser.consume_token(&Token::LParen) {
            return Ok(elements);
        }
        loop {
            self.parse_element(&mut elements)?;
            if self.parser.consume_token(&Token::RParen) {
                return Ok(elements);
            }
            if !self.parser.consume_token(&Token::Comma) {
                let found = self.parser.peek_token();
                return Ok(self.parser.expected("',' or ')' after a column", found)?);
            }
        }
    }

    pub(super) fn parse_element(&mut self, elements: &mut Elements) -> Result<(), SqlError> {
        let [_, second] = self.parser.peek_tokens();
        let second_is = |wanted: &str| matches!(&second, Token::Word(word) if word.value.eq_ignore_ascii_case(wanted));
        if self.next_is("WATERMARK") && second_is("FOR") {
            return self.parse_watermark(elements);
        }
        if self.next_is("LIKE") && matches!(second, Token::Word(_)) {
            let span = self.parser.peek_token_ref().span;
            let message = "LIKE between the parentheses of CREATE TABLE is not supported";
            return Err(SqlError::at(SqlErrorCode::Unsupported, span, message)
                .with_help(format!("write LIKE {second} after them")));
        }
        let name = self.accept("CONSTRAINT").then(|| self.parser.parse_identifier()).transpose()?;
        if self.next_is("CHECK") && self.parser.peek_nth_token_ref(1).token == Token::LParen {
            elements.constraints.push(self.parse_check(name.as_ref(), None)?);
            return Ok(());
        }
        let next = self.parser.peek_nth_token_ref(1);
        if self.next_is("UNIQUE") && (next.token == Token::LParen || is_word(next, "NULLS")) {
            let span = self.parser.next_token().span;
            self.parse_nulls_distinct()?;
            let columns = self.parse_names_in_parentheses()?;
            elements.constraints.push(TableOption::unique(name.as_ref(), &columns, span));
            return Ok(());
        }
        if self.next_is("FOREIGN") && is_word(self.parser.peek_nth_token_ref(1), "KEY") {
            self.parser.advance_token();
            self.parser.advance_token();
            let columns = self.parse_names_in_parentheses()?;
            elements.constraints.push(self.parse_references(name.as_ref(), &columns)?);
            return Ok(());
        }
        if self.next_is("PRIMARY") && (second_is("KEY") || elements.primary_key.is_empty()) {
            self.parser.next_token();
            self.expect("KEY")?;
            let names = self.parse_names_in_parentheses()?;
            elements.constraints.extend(name.as_ref().map(TableOption::key_name));
            return self.set_primary_key(elements, names);
        }
        self.parse_column(elements)
    }

    pub(super) fn parse_watermark(&mut self, elements: &mut Elements) -> Result<(), SqlError> {
        let span = self.parser.next_token().span;
        self.expect("FOR")?;
        let mut time = self.parser.parse_identifier()?;
        // The path of a nested field becomes one name with dots.
        while self.parser.consume_token(&Token::Period) {
            let field = self.parser.parse_identifier()?;
            let path = format!("{}.{}", time.value, field.value);
            time = Ident::with_span(time.span.union(&field.span), path);
        }
        self.expect("AS")?;
        let expr = self.parser.parse_expr()?;
        if elements.watermark.replace((time, expr)).is_some() {
            let message = "a table can have only one WATERMARK";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message));
        }
        Ok(())
    }

    fn set_primary_key(
        &mut self,
        elements: &mut Elements,
        names: Vec<Ident>,
    ) -> Result<(), SqlError> {
        let span = self.parser.get_current_token().span;
        if self.next_is("NOT") && !is_word(self.parser.peek_nth_token_ref(1), "NULL") {
            self.parser.next_token();
            self.expect("ENFORCED")?;
        } else {
            self.accept("ENFORCED");
            elements.constraints.push(TableOption::enforced_key(span));
        }
        if !elements.primary_key.is_empty() {
            let message = "a table can have only one PRIMARY KEY";
            return Err(SqlError::at(SqlErrorCode::InvalidDefinition, span, message));
        }
        elements.primary_key = names;
        Ok(())
    }

    fn parse_column(&mut self, elements: &mut Elements) -> Result<(), SqlError> {
        let name = self.parser.parse_identifier()?;
        if self.accept("AS") {
            let kind = ColumnClauseKind::Computed(self.parser.parse_expr()?);
            let comment = self.parse_comment()?;
            elements.columns.push(ColumnClause { name, kind, comment });
            return Ok(());
        }
        let serial = SERIALS.into_iter().find(|(word, _)| self.next_is(word));
        let mut nullable = serial.is_none();
        let (data_type, declared) = if let Some((_, data_type)) = serial {
            let span = self.parser.next_token().span;
            elements.constraints.push(TableOption::identity(
                &name.value,
                Identity::ByDefault,
                span,
            ));
            let clauses = SequenceClauses { is_serial: true, ..SequenceClauses::default() };
            elements.constraints.push(TableOption::sequence(&name.value, &clauses, span));
            (data_type.clone(), type_sql(&data_type))
        } else {
            let (data_type, declared, written) = self.parse_type_of(&name)?;
            elements.constraints.extend(written);
            (data_type, declared)
        };
        nullable &= parse_nullable(&mut self.parser);
        let metadata = self.parse_metadata()?;
        nullable &= self.parse_constraints(elements, &name)?;

        if let Some(word) = UNSUPPORTED.iter().find(|word| self.next_is(word)) {
            let span = self.parser.peek_token_ref().span;
            let message = format!("{word} in a column definition is not supported");
            return Err(SqlError::at(SqlErrorCode::Unsupported, span, message));
        }
        let comment = self.parse_comment()?;
        let kind = match metadata {
            Some(metadata) => {
                ColumnClauseKind::Metadata { data_type, declared, nullable, metadata }
            }
            None => ColumnClauseKind::Physical { data_type, declared, nullable },
        };
        elements.columns.push(ColumnClause { name, kind, comment });
        Ok(())
    }

    /// Parses the type of a column. In PostgreSQL's dialect, it also returns the type as written, and takes
    /// any other name for that of an enum.
    pub(super) fn parse_type_of(
        &mut self,
        column: &Ident,
    ) -> Result<(DataType, String, Option<TableOption>), SqlError> {
        let first = self.parser.peek_token();
        let is_named = self.is_postgres
            && matches!(&first.token, Token::Word(word) if self.parser.peek_nth_token_ref(1).token == Token::Period || !super::types::is_type_name(&word.value));
        let (data_type, declared) = if is_named {
            self.parse_parts()?;
            if self.parser.peek_token_ref().token == Token::LBracket {
                return Err(self.refusal("an array of a type that is not built in", "use text[]"));
            }
            (DataType::Utf8View, type_sql(&DataType::Utf8View))
        } else {
            let (data_type, sql_type) = parse_column_type(&mut self.parser)?;
            let declared = sql_type.exact_sql(&data_type);
            (data_type, declared)
        };
        let span = Span::new(first.span.start, self.parser.get_current_token().span.end);
        let written = self.is_postgres.then(|| {
            TableOption::written_type(&column.value, self.source.slice(span), !is_named, span)
        });
        Ok((data_type, declared, written))
    }

    /// Parses the constraints of a column, in any order. Returns whether they allow NULL.
    fn parse_constraints(
        &mut self,
        elements: &mut Elements,
        name: &Ident,
    ) -> Result<bool, SqlError> {
        let (mut nullable, mut has_default) = (true, false);
        loop {
            let own =
                self.accept("CONSTRAINT").then(|| self.parser.parse_identifier()).transpose()?;
            if self.accept("PRIMARY") {
                self.expect("KEY")?;
                self.set_primary_key(elements, vec![name.clone()])?;
                elements.constraints.extend(own.as_ref().map(TableOption::key_name));
                nullable = false;
            } else if !has_default && self.accept("DEFAULT") {
                elements.constraints.push(self.parse_default(name)?);
                has_default = true;
            } else if self.next_is("UNIQUE") {
                let span = self.parser.next_token().span;
                self.parse_nulls_distinct()?;
                elements.constraints.push(TableOption::unique(
                    own.as_ref(),
                    std::slice::from_ref(name),
                    span,
                ));
            } else if self.next_is("CHECK") {
                elements.constraints.push(self.parse_check(own.as_ref(), Some(name))?);
            } else if self.next_is("REFERENCES") {
                elements
                    .constraints
                    .push(self.parse_references(own.as_ref(), std::slice::from_ref(name))?);
            } else if let Some(options) = self.parse_identity(name)? {
                elements.constraints.extend(options);
                nullable = false;
            } else if !(own.is_some() && (self.next_is("NOT") || self.next_is("NULL"))) {
                return Ok(nullable);
            }
            nullable &= parse_nullable(&mut self.parser);
        }
    }

    /// Parses `CHECK (condition)`, which may have a name or belong to a column.
    fn parse_check(
        &mut self,
        name: Option<&Ident>,
        column: Option<&Ident>,
    ) -> Result<TableOption, SqlError> {
        let keyword = self.parser.next_token().span;
        self.parser.expect_token(&Token::LParen)?;
        let start = self.parser.peek_token_ref().span.start;
        self.parser.parse_expr()?;
        let span = Span::new(start, self.parser.get_current_token().span.end);
        self.parser.expect_token(&Token::RParen)?;
        Ok(TableOption::check([name, column], self.source.slice(span), keyword, span))
    }

    /// Parses `GENERATED {ALWAYS | BY DEFAULT} AS IDENTITY`, if that is next.
    pub(super) fn parse_identity(
        &mut self,
        column: &Ident,
    ) -> Result<Option<Vec<TableOption>>, SqlError> {
        use Keyword::{ALWAYS, AS, BY, DEFAULT, GENERATED, IDENTITY};
        let identity = if self.parser.parse_keywords(&[GENERATED, ALWAYS, AS, IDENTITY]) {
            Identity::Always
        } else if self.parser.parse_keywords(&[GENERATED, BY, DEFAULT, AS, IDENTITY]) {
            Identity::ByDefault
        } else {
            return Ok(None);
        };
        let mut options = vec![TableOption::identity(&column.value, identity, column.span)];
        if self.parser.consume_token(&Token::LParen) {
            options.push(TableOption::sequence(
                &column.value,
                &self.parse_sequence_clauses()?,
                column.span,
            ));
            self.parser.expect_token(&Token::RParen)?;
        }
        Ok(Some(options))
    }

    /// Parses what follows DEFAULT.
    pub(super) fn parse_default(&mut self, column: &Ident) -> Result<TableOption, SqlError> {
        let keyword = self.parser.get_current_token().span;
        let start = self.parser.peek_token_ref().span.start;
        // NOT NULL after it is a constraint, and not an operator.
        self.parser.parse_subexpr(RainstormDialect.prec_value(Precedence::Is))?;
        let span = Span::new(start, self.parser.get_current_token().span.end);
        Ok(TableOption::default_of(&column.value, self.source.slice(span), keyword, span))
    }

    fn parse_metadata(&mut self) -> Result<Option<Metadata>, SqlError> {
        if !self.accept("METADATA") {
            return Ok(None);
        }
        let mut from = None;
        if self.accept("FROM") {
            let key = self.parser.next_token();
            let Token::SingleQuotedString(text) = key.token else {
                return Ok(self.parser.expected("a metadata key in single quotes", key)?);
            };
            from = Some(text);
        }
        Ok(Some(Metadata::new(from, self.accept("VIRTUAL"))))
    }

    pub(super) fn parse_names_in_parentheses(&mut self) -> Result<Vec<Ident>, SqlError> {
        self.parser.expect_token(&Token::LParen)?;
        let names = self.parser.parse_comma_separated(Parser::parse_identifier)?;
        self.parser.expect_token(&Token::RParen)?;
        Ok(names)
    }

    pub(super) fn parse_options(&mut self) -> Result<Vec<TableOption>, SqlError> {
        self.parser.expect_token(&Token::LParen)?;
        let mut options: Vec<TableOption> = Vec::new();
        while !self.parser.consume_token(&Token::RParen) {
            if !options.is_empty() {
                self.parser.expect_token(&Token::Comma)?;
            }
            let Ident { value: key, span: key_span, .. } = self.parse_option_key()?;
            self.parser.expect_token(&Token::Eq)?;
            let value_span = self.parser.peek_token_ref().span;
            // It tunes PostgreSQL's pages.
            if key == "fillfactor"
                && matches!(self.parser.peek_token_ref().token, Token::Number(..))
            {
                self.parser.parse_literal_uint()?;
                continue;
            }
            let value = self.parser.parse_literal_string()?;
            if options.iter().any(|option| option.key == key) {
                let message = format!("option '{key}' is given twice");
                return Err(SqlError::at(SqlErrorCode::InvalidOption, key_span, message));
            }
            options.push(TableOption { key, value, key_span, value_span });
        }
        Ok(options)
    }

    /// Parses an option's key: a string literal, or unquoted words, dots and hyphens.
    pub(super) fn parse_option_key(&mut self) -> Result<Ident, SqlError> {
        let first = self.parser.peek_token();
        if let Token::Word(Word { value, quote_style: Some(_), .. }) = &first.token {
            self.parser.next_token();
            return Ok(Ident::with_span(first.span, value));
        }
        if !matches!(first.token, Token::Word(_)) {
            return Ok(Ident::with_span(first.span, self.parser.parse_literal_string()?));
        }
        let mut end = first.span.end;
        while matches!(
            self.parser.peek_token_ref().token,
            Token::Word(_) | Token::Period | Token::Minus
        ) {
            end = self.parser.next_token().span.end;
        }
        let span = Span::new(first.span.start, end);
        Ok(Ident::with_span(span, self.source.slice(span)))
    }
}
