//! Parses PREPARE, EXECUTE and DEALLOCATE, for the planner and for the PostgreSQL protocol.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token};

use super::StatementText;
use crate::error::{SqlError, SqlErrorCode, counted};
use crate::parse::named_verb;

/// A statement about a prepared statement.
#[derive(Debug, Clone)]
pub enum NamedCommand {
    /// PREPARE.
    Prepare(Prepare),
    /// EXECUTE.
    Execute(Execute),
    /// DEALLOCATE of one statement, or of all.
    Deallocate(Option<String>),
}

/// `PREPARE name [(type, …)] AS statement`.
#[derive(Debug, Clone)]
pub struct Prepare {
    /// The name. Without quotes, it is in lower case.
    pub name: String,
    /// The SQL of the types of the first parameters.
    pub types: Vec<String>,
    /// A query, INSERT, UPDATE or DELETE.
    pub statement: StatementText,
}

/// `[EXPLAIN] EXECUTE name [(argument, …)]`.
#[derive(Debug, Clone)]
pub struct Execute {
    /// The name. Without quotes, it is in lower case.
    pub name: String,
    /// The SQL of the arguments.
    pub arguments: Vec<String>,
    /// EXPLAIN with its options.
    pub explain: Option<String>,
}

impl NamedCommand {
    /// Parses a statement. Returns `None` if it is of another kind.
    ///
    /// # Errors
    /// If its syntax is invalid. The error has no position.
    pub fn parse(sql: &StatementText) -> Result<Option<Self>, SqlError> {
        let Some(verb) = named_verb(sql.tokens()) else { return Ok(None) };
        let mut parser = Parser { sql, tokens: sql.tokens().collect(), next: verb + 1 };
        let command = match sql.keyword(verb) {
            Keyword::PREPARE => Self::Prepare(parser.prepare()?),
            Keyword::EXECUTE => Self::Execute(parser.execute(verb)?),
            _ => Self::Deallocate(parser.deallocate()?),
        };
        if parser.next < parser.tokens.len() {
            return Err(parser.expected("end of statement"));
        }
        Ok(Some(command))
    }
}

impl Execute {
    /// Checks that it has an argument for each parameter.
    ///
    /// # Errors
    /// If it has more or fewer.
    pub fn check_count(&self, parameters: usize) -> Result<(), SqlError> {
        if self.arguments.len() == parameters {
            return Ok(());
        }
        Err(syntax_error(format!(
            "wrong number of parameters for prepared statement \"{}\": it takes {}, not {}",
            self.name,
            counted(parameters, "argument"),
            self.arguments.len()
        )))
    }
}

struct Parser<'a> {
    sql: &'a StatementText,
    tokens: Vec<&'a Token>,
    next: usize,
}

impl Parser<'_> {
    fn prepare(&mut self) -> Result<Prepare, SqlError> {
        let name = self.name()?;
        let types = self.list("a type")?;
        if !self.accept(Keyword::AS) {
            return Err(self.expected("AS"));
        }
        let statement = self
            .sql
            .part(self.next..self.tokens.len())
            .filter(|statement| statement.is_query() || statement.changes_rows())
            .ok_or_else(|| self.expected("SELECT, INSERT, UPDATE, DELETE or VALUES"))?;
        self.next = self.tokens.len();
        Ok(Prepare { name, types, statement })
    }

    fn execute(&mut self, verb: usize) -> Result<Execute, SqlError> {
        let name = self.name()?;
        let arguments = self.list("an expression")?;
        if (verb..self.next).any(|index| self.sql.keyword(index) == Keyword::SELECT) {
            let message = "a subquery in an argument of EXECUTE is not supported";
            return Err(SqlError::at(SqlErrorCode::Unsupported, Span::empty(), message));
        }
        let explain = self.sql.part(0..verb).map(|words| words.text().to_owned());
        Ok(Execute { name, arguments, explain })
    }

    fn deallocate(&mut self) -> Result<Option<String>, SqlError> {
        if self.tokens.len() > 2 {
            self.accept(Keyword::PREPARE);
        }
        if self.accept(Keyword::ALL) { Ok(None) } else { self.name().map(Some) }
    }

    fn name(&mut self) -> Result<String, SqlError> {
        match self.tokens.get(self.next) {
            Some(Token::Word(word)) if !word.value.is_empty() => {
                self.next += 1;
                let is_quoted = word.quote_style.is_some();
                Ok(if is_quoted { word.value.clone() } else { word.value.to_lowercase() })
            }
            _ => Err(self.expected("a name")),
        }
    }

    /// Returns the SQL of each item of a list in parentheses, if one is next.
    fn list(&mut self, item: &str) -> Result<Vec<String>, SqlError> {
        let mut items = Vec::new();
        if self.tokens.get(self.next) != Some(&&Token::LParen) {
            return Ok(items);
        }
        let mut start = self.next + 1;
        let mut depth = 0_usize;
        loop {
            self.next += 1;
            match self.tokens.get(self.next).ok_or_else(|| self.expected(")"))? {
                Token::LParen | Token::LBracket => depth += 1,
                Token::RParen | Token::RBracket if depth > 0 => depth -= 1,
                end @ (Token::Comma | Token::RParen) if depth == 0 => {
                    let part =
                        self.sql.part(start..self.next).ok_or_else(|| self.expected(item))?;
                    items.push(part.text().to_owned());
                    start = self.next + 1;
                    if **end == Token::RParen {
                        self.next = start;
                        return Ok(items);
                    }
                }
                _ => {}
            }
        }
    }

    fn accept(&mut self, keyword: Keyword) -> bool {
        let is_next = self.sql.keyword(self.next) == keyword;
        self.next += usize::from(is_next);
        is_next
    }

    fn expected(&self, what: &str) -> SqlError {
        let found =
            self.tokens.get(self.next).map_or("end of input".to_owned(), ToString::to_string);
        syntax_error(format!("expected {what}, found: {found}"))
    }
}

fn syntax_error(message: String) -> SqlError {
    SqlError::at(SqlErrorCode::Parse, Span::empty(), message)
}
