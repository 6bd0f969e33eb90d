//! Reads a file of tests.

use chrono::NaiveDateTime;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::full_name;
use rainstorm_proto::current::projects::{ProjectFile, ProjectRequest};
use sqlparser::tokenizer::Token;

use crate::TEST_SUFFIX;
use crate::problem::Result;
use crate::statement::{Located, is_word, statements_of};

/// A test, with the steps that its file has before its first TEST.
#[derive(Clone)]
pub struct TestCase {
    pub name: String,
    pub file: String,
    pub line: usize,
    /// The time of SET CLOCK.
    pub(super) start_ms: Option<TimestampMs>,
    pub(super) steps: Vec<(Located, Step)>,
}

#[derive(Clone)]
pub(super) enum Step {
    Given(Subject, Rows),
    Expect(Subject, Rows),
    /// ADVANCE CLOCK, with the SQL of the new time.
    Clock(String),
    /// ADVANCE WATERMARK, with the table and the SQL of the time.
    Watermark(String, String),
    /// INSERT, UPDATE or DELETE, with its table.
    Write(String),
}

/// A relation with some of its columns, or with none for all.
#[derive(Clone)]
pub(super) struct Subject {
    pub(super) name: String,
    pub(super) columns: Vec<String>,
}

#[derive(Clone)]
pub(super) enum Rows {
    Empty,
    Query(String),
    File(String),
}

pub(super) fn cases_of(request: &ProjectRequest, file: &ProjectFile) -> Result<Vec<TestCase>> {
    let name = file.name.trim_end_matches(TEST_SUFFIX).to_owned();
    let mut shared =
        TestCase { name, file: file.name.clone(), line: 1, start_ms: None, steps: Vec::new() };
    let mut cases: Vec<TestCase> = Vec::new();
    for place in statements_of(request, file)? {
        let mut reader = Reader { place: &place, tokens: place.tokens(), next: 0 };
        if reader.accept(&["TEST"]) {
            let name = reader.last_string("the name of the test in quotes")?;
            cases.push(TestCase { name, line: place.line(), ..shared.clone() });
            continue;
        }
        let case = cases.last_mut().unwrap_or(&mut shared);
        if reader.accept(&["SET", "CLOCK"]) {
            if !case.steps.iter().all(|(_, step)| matches!(step, Step::Given(..) | Step::Write(_)))
            {
                let problem =
                    place.problem("SET CLOCK says when a test starts, so it must come first");
                return Err(problem.with_help("use ADVANCE CLOCK TO"));
            }
            case.start_ms = Some(reader.start()?);
        } else {
            case.steps.push((place.clone(), reader.step()?));
        }
    }
    Ok(if cases.is_empty() { vec![shared] } else { cases })
}

struct Reader<'a> {
    place: &'a Located,
    tokens: Vec<&'a Token>,
    next: usize,
}

impl Reader<'_> {
    fn step(&mut self) -> Result<Step> {
        Ok(if self.accept(&["GIVEN"]) {
            Step::Given(self.subject()?, self.rows()?)
        } else if self.accept(&["EXPECT"]) {
            Step::Expect(self.subject()?, self.rows()?)
        } else if self.accept(&["ADVANCE", "CLOCK", "BY"]) {
            Step::Clock(format!("NOW() + {}", self.rest("an interval")?))
        } else if self.accept(&["ADVANCE", "CLOCK", "TO"]) {
            Step::Clock(self.rest("a time")?)
        } else if self.accept(&["ADVANCE", "WATERMARK", "OF"]) {
            let table = self.name()?;
            if !self.accept(&["TO"]) {
                return self.expected("TO");
            }
            Step::Watermark(table, self.rest("a time")?)
        } else if self.accept(&["INSERT", "INTO"])
            || self.accept(&["UPDATE"])
            || self.accept(&["DELETE", "FROM"])
        {
            Step::Write(self.name()?)
        } else {
            return self.expected(
                "TEST, GIVEN, EXPECT, ADVANCE CLOCK BY or TO, ADVANCE WATERMARK OF, SET, INSERT, UPDATE or DELETE",
            );
        })
    }

    fn start(&mut self) -> Result<TimestampMs> {
        let expected = "TO TIMESTAMP 'YYYY-MM-DD HH:MM:SS'";
        if !self.accept(&["TO", "TIMESTAMP"]) {
            return self.expected(expected);
        }
        match NaiveDateTime::parse_from_str(&self.last_string(expected)?, "%Y-%m-%d %H:%M:%S%.f") {
            Ok(time) if time.and_utc().timestamp() > 0 => Ok(time.and_utc().timestamp_millis()),
            _ => Err(self.place.problem(format!("expected {expected}, after 1970"))),
        }
    }

    fn subject(&mut self) -> Result<Subject> {
        let mut subject = Subject { name: self.name()?, columns: Vec::new() };
        let is_query = self.tokens.get(self.next + 1).is_some_and(|token| begins_query(token));
        if is_query || !self.accept_token(&Token::LParen) {
            return Ok(subject);
        }
        loop {
            subject.columns.push(self.identifier()?);
            if self.accept_token(&Token::RParen) {
                return Ok(subject);
            } else if !self.accept_token(&Token::Comma) {
                return self.expected("a comma or a closing parenthesis");
            }
        }
    }

    fn rows(&mut self) -> Result<Rows> {
        if self.accept(&["FROM"]) {
            let path = self.last_string("the path of a file in quotes")?;
            if path.contains("://") {
                return Err(self.place.problem("a test reads only the files of this machine"));
            }
            return Ok(Rows::File(path));
        }
        match &self.tokens[self.next..] {
            [only] if is_word(only, "EMPTY") => Ok(Rows::Empty),
            [first, ..] if begins_query(first) || **first == Token::LParen => {
                Ok(Rows::Query(self.place.rest(self.next)))
            }
            _ => self.expected("VALUES, a query, FROM 'file' or EMPTY"),
        }
    }

    fn name(&mut self) -> Result<String> {
        let first = self.identifier()?;
        Ok(if self.accept_token(&Token::Period) {
            full_name(&first, &self.identifier()?)
        } else {
            first
        })
    }

    fn identifier(&mut self) -> Result<String> {
        let Some(Token::Word(word)) = self.tokens.get(self.next) else {
            return self.expected("a name");
        };
        self.next += 1;
        Ok(word.value.clone())
    }

    fn last_string(&self, expected: &str) -> Result<String> {
        match &self.tokens[self.next..] {
            [Token::SingleQuotedString(text)] => Ok(text.clone()),
            _ => self.expected(&format!("{expected}, and then a semicolon")),
        }
    }

    fn rest(&self, expected: &str) -> Result<String> {
        if self.next == self.tokens.len() {
            self.expected(expected)
        } else {
            Ok(self.place.rest(self.next))
        }
    }

    fn accept(&mut self, words: &[&str]) -> bool {
        let found =
            words.iter().zip(self.next..).all(|(word, index)| self.place.is_word(index, word));
        self.next += if found { words.len() } else { 0 };
        found
    }

    fn accept_token(&mut self, token: &Token) -> bool {
        let found = self.tokens.get(self.next) == Some(&token);
        self.next += usize::from(found);
        found
    }

    fn expected<T>(&self, what: &str) -> Result<T> {
        let found = self
            .tokens
            .get(self.next)
            .map_or("the end of the statement".to_owned(), ToString::to_string);
        Err(self.place.problem(format!("expected {what}, found: {found}")))
    }
}

pub(super) fn begins_query(token: &Token) -> bool {
    ["VALUES", "SELECT", "WITH"].iter().any(|word| is_word(token, word))
}
