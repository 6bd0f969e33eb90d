//! Parsing of the statements about indexes.

use rainstorm_catalog::Uniqueness;
use sqlparser::ast::Ident;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::StatementParser;
use crate::error::SqlError;
use crate::syntax::{CreateMode, IndexClause, IndexCommand, Statement, TableName, ViewCommand};

fn statement(command: IndexCommand) -> Statement {
    Statement::Materialized(Box::new(ViewCommand::Index(command)))
}

impl StatementParser<'_> {
    /// Parses what follows CREATE, which is INDEX or UNIQUE.
    pub(super) fn parse_create_index(&mut self) -> Result<Statement, SqlError> {
        let unique = self.accept("UNIQUE").then_some(Uniqueness::Index);
        self.expect("INDEX")?;
        // Writers wait only while the rows are checked for a unique index.
        self.accept("CONCURRENTLY");
        let if_not_exists = self.parse_if_not_exists(CreateMode::default()).if_not_exists;
        let name = if self.next_is("ON") { None } else { Some(self.parse_name()?) };
        self.expect("ON")?;
        let relation = self.parse_name()?;
        self.parse_index_method()?;
        self.parser.expect_token(&Token::LParen)?;
        let mut columns = vec![self.parse_index_column()?];
        while self.parser.consume_token(&Token::Comma) {
            columns.push(self.parse_index_column()?);
        }
        self.parser.expect_token(&Token::RParen)?;
        self.parse_index_method()?;
        let included =
            self.accept("INCLUDE").then(|| self.parse_names_in_parentheses()).transpose()?;
        self.parse_nulls_distinct()?;
        if let Some(word) =
            ["WHERE", "WITH", "TABLESPACE"].into_iter().find(|word| self.next_is(word))
        {
            return Err(self.refusal(&format!("{word} on an index"), "remove the clause"));
        }
        let index = IndexClause {
            name,
            if_not_exists,
            columns,
            included: included.unwrap_or_default(),
            unique,
        };
        Ok(statement(IndexCommand::Create { relation, index }))
    }

    /// Parses an optional NULLS DISTINCT, which is the default.
    pub(super) fn parse_nulls_distinct(&mut self) -> Result<(), SqlError> {
        if !self.parser.parse_keywords(&[Keyword::NULLS, Keyword::DISTINCT])
            && self.next_is("NULLS")
        {
            return Err(self.refusal("NULLS NOT DISTINCT", "declare the columns NOT NULL"));
        }
        Ok(())
    }

    /// Parses what follows ALTER TABLE and its name, if that adds UNIQUE or PRIMARY KEY, or drops a constraint.
    pub(super) fn parse_constraint_change(
        &mut self,
        table: &TableName,
    ) -> Result<Option<Statement>, SqlError> {
        use Keyword::{ADD, CONSTRAINT, DROP, EXISTS, IF, KEY, PRIMARY, UNIQUE};
        let words =
            [0, 1, 2, 3, 4].map(|ahead| match &self.parser.peek_nth_token_ref(ahead).token {
                Token::Word(word) => word.keyword,
                _ => Keyword::NoKeyword,
            });
        let opens_list = self.parser.peek_nth_token_ref(2).token == Token::LParen;
        let unique = match words {
            [ADD, PRIMARY, KEY, ..] | [ADD, CONSTRAINT, _, PRIMARY, KEY] => {
                Some(Uniqueness::PrimaryKey)
            }
            [ADD, UNIQUE, ..] if opens_list => Some(Uniqueness::Constraint),
            [ADD, CONSTRAINT, _, UNIQUE, _] => Some(Uniqueness::Constraint),
            [DROP, CONSTRAINT, ..] => None,
            _ => return Ok(None),
        };
        if table.if_exists {
            return Err(
                self.refusal("ALTER TABLE IF EXISTS with a constraint", "leave out IF EXISTS")
            );
        }
        self.parser.next_token();
        let (relation, is_named) = (table.name.clone(), self.accept("CONSTRAINT"));
        if unique.is_none() {
            let if_exists = self.parser.parse_keywords(&[IF, EXISTS]);
            let name = self.parser.parse_identifier()?;
            self.parse_cascade();
            return Ok(Some(statement(IndexCommand::DropConstraint { relation, name, if_exists })));
        }
        let name = is_named.then(|| self.parser.parse_identifier()).transpose()?;
        let _ = self.accept("UNIQUE") || self.parser.parse_keywords(&[PRIMARY, KEY]);
        self.parse_nulls_distinct()?;
        let columns = self.parse_names_in_parentheses()?;
        if self.next_is("NOT") {
            let help = "leave it out, or create another table and copy the rows";
            return Err(self.refusal("ALTER TABLE … ADD PRIMARY KEY with NOT ENFORCED", help));
        }
        let index = IndexClause { name, columns, unique, ..IndexClause::default() };
        Ok(Some(statement(IndexCommand::Create { relation, index })))
    }

    /// Parses an optional USING. Both of its methods give an ordered index.
    fn parse_index_method(&mut self) -> Result<(), SqlError> {
        if !self.accept("USING") || self.accept("BTREE") || self.accept("HASH") {
            return Ok(());
        }
        let what = format!("the index method {}", self.parser.peek_token_ref().token);
        Err(self.refusal(&what, "remove USING; an index is ordered, as a B-tree is"))
    }

    fn parse_index_column(&mut self) -> Result<Ident, SqlError> {
        let [first, second] = self.parser.peek_tokens();
        let is_column =
            matches!(second, Token::Comma | Token::RParen | Token::Word(_) | Token::EOF);
        if first != Token::RParen && !(matches!(first, Token::Word(_)) && is_column) {
            let help = "index a column; a materialized view can store the value of an expression";
            return Err(self.refusal("an index on an expression", help));
        }
        let column = self.parser.parse_identifier()?;
        // An index is read in both directions.
        let _ = self.parser.parse_one_of_keywords(&[Keyword::ASC, Keyword::DESC]);
        if self.accept("NULLS") && !self.accept("FIRST") {
            self.expect("LAST")?;
        }
        Ok(column)
    }

    pub(super) fn parse_drop_index(&mut self) -> Result<Statement, SqlError> {
        self.accept("CONCURRENTLY");
        let if_exists = self.parser.parse_keywords(&[Keyword::IF, Keyword::EXISTS]);
        let name = self.parse_name()?;
        // Nothing depends on an index.
        self.parse_cascade();
        Ok(statement(IndexCommand::Drop { name, if_exists }))
    }

    pub(super) fn parse_show_indexes(&mut self) -> Result<Statement, SqlError> {
        let has_relation = self.accept("FROM") || self.accept("IN") || self.accept("ON");
        let relation = has_relation.then(|| self.parse_name()).transpose()?;
        self.parse_name_filter(statement(IndexCommand::Show(relation)))
    }
}
