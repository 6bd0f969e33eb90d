//! Checks a script without running it: plans as many statements as possible, and collects errors
//! and warnings.

use std::collections::BTreeMap;

use rainstorm_binder::context::Session;
use rainstorm_optimizer::differences::{Place, differences};
use rainstorm_optimizer::query;
use rainstorm_optimizer::steps::{JobPlan, Script, Step};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse::names::Qualified;
use rainstorm_parser::parse::{self, ParseAttempt, Template};
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::settings::TimelineUse;
use rainstorm_parser::syntax::{DEFAULT_CATALOG, DEFAULT_DATABASE, ParsedStatement, Statement};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::{Planner, ScriptPlanner, advice};
use crate::finding::{Finding, FindingKind};

impl Planner {
    /// Does the work of [`check`](Self::check), with the planner's own types.
    pub(crate) fn findings(&self, session: &Session, script: &Script) -> Vec<Finding> {
        let template = match Template::new(&script.text, &script.variables) {
            Ok(template) => template,
            Err(errors) => return errors.0.into_iter().map(Finding::from).collect(),
        };
        let mut session = session.clone();
        session.settings.use_timeline(TimelineUse::Reads);
        let mut checker = Checker {
            planner: ScriptPlanner::new(self, session, &script.base_directory),
            text: template.text(),
            undefined: Vec::new(),
            tables: BTreeMap::new(),
            findings: Vec::new(),
        };
        let mut findings = checker.script();
        let passwords = Passwords::find(template.text());
        for finding in &mut findings {
            finding.message =
                passwords.mask_message(&finding.message, finding.line, finding.column);
            (finding.line, finding.column) = template.original(finding.line, finding.column);
        }
        findings
            .sort_by(|a, b| (a.line, a.column, &a.message).cmp(&(b.line, b.column, &b.message)));
        findings.dedup();
        findings
    }
}

struct Checker<'a> {
    planner: ScriptPlanner<'a>,
    text: &'a str,
    /// The names whose CREATE has failed. Their uses are not reported again.
    undefined: Vec<String>,
    /// The position of each table's definition.
    tables: BTreeMap<String, Span>,
    findings: Vec<Finding>,
}

impl Checker<'_> {
    fn script(&mut self) -> Vec<Finding> {
        let attempts =
            match parse::parse_each(self.text, self.planner.session.settings.is_postgres()) {
                Ok(attempts) => attempts,
                Err(errors) => return errors.0.into_iter().map(Finding::from).collect(),
            };
        for attempt in &attempts {
            let checked = match &attempt.parsed {
                Ok(parsed) => {
                    self.advise(parsed, &attempt.tokens);
                    let qualified = Qualified::among(&attempt.tokens);
                    self.planner
                        .search_path()
                        .apply(parsed, &qualified)
                        .and_then(|it| self.statement(&it))
                }
                Err(error) => Err(error.clone().into()),
            };
            if let Err(errors) = checked {
                self.fail(attempt, errors);
            }
        }
        if let (Err(errors), Some(last)) = (self.planner.flush(), attempts.last()) {
            self.fail(last, errors);
        }
        std::mem::take(&mut self.findings)
    }

    fn advise(&mut self, parsed: &ParsedStatement, tokens: &[TokenWithSpan]) {
        let settings = &self.planner.session.settings;
        for message in advice::warnings(parsed, parse::has_bare_decimal(tokens), settings) {
            self.warn(FindingKind::Meaning, parsed.span, message);
        }
    }

    fn statement(&mut self, parsed: &ParsedStatement) -> Result<(), SqlErrors> {
        let ParsedStatement { statement, span, .. } = parsed;
        if let Statement::Insert(inserts) = statement
            && !self.planner.needs_write(statement)
        {
            // INSERTs are grouped into jobs later. Planning each alone finds its own warnings.
            for insert in self.planner.bind(inserts)? {
                let place = insert.span();
                let job = query::plan_inserts(&self.planner.session.settings, &[insert])?;
                self.warn_of(&job, place);
            }
        }
        self.planner.statement(parsed)?;
        for timed in std::mem::take(&mut self.planner.steps) {
            match timed.step {
                Step::Job(job) if job.query.is_some() => self.warn_of(&job, *span),
                Step::Warning { message } => self.warn(FindingKind::Setting, *span, message),
                _ => {}
            }
        }
        if let Statement::CreateTable(create) = statement {
            self.tables.insert(create.name.value.clone(), create.name.span);
        }
        for difference in differences(self.planner.context(), statement) {
            let place = match difference.place {
                Place::Here(place) => Some(place).filter(|place| place.start.line > 0),
                Place::Table(name) => self.tables.get(&name).copied(),
            };
            self.warn(FindingKind::Dialect, place.unwrap_or(*span), difference.message);
        }
        Ok(())
    }

    fn warn_of(&mut self, job: &JobPlan, span: Span) {
        for warning in &job.warnings {
            // A bounded job warns only of its input.
            let kind = if job.bounded { FindingKind::Job } else { FindingKind::UnboundedState };
            self.warn(kind, span, warning.clone());
        }
    }

    fn warn(&mut self, kind: FindingKind, span: Span, message: String) {
        let placed = SqlError::at(SqlErrorCode::InvalidStatement, span, message);
        self.findings.push(Finding { kind, ..placed.into() });
    }

    fn fail(&mut self, attempt: &ParseAttempt<'_>, errors: SqlErrors) {
        let span = attempt.parsed.as_ref().map_or_else(|_| Span::empty(), |parsed| parsed.span);
        for error in errors.0 {
            let error = parse::placed(error, self.text, span);
            if !self.follows_from_earlier(&error, &attempt.tokens) {
                self.findings.push(error.into());
            }
        }
        self.undefined.extend(created_name(&attempt.tokens));
    }

    /// Returns whether an error is only the use of a name whose CREATE has failed.
    fn follows_from_earlier(&self, error: &SqlError, tokens: &[TokenWithSpan]) -> bool {
        let is_undefined = |token: &TokenWithSpan| {
            let start = token.span.start;
            (start.line as usize, start.column as usize) == (error.line, error.column)
                && matches!(&token.token, Token::Word(word)
                    if self.undefined.iter().any(|name| name.eq_ignore_ascii_case(&word.value)))
        };
        matches!(error.code, SqlErrorCode::UnknownTable | SqlErrorCode::UnknownFunction)
            && tokens.iter().any(is_undefined)
    }
}

/// Returns the name that a CREATE statement defines, even if the statement does not parse.
fn created_name(tokens: &[TokenWithSpan]) -> Option<String> {
    let words = tokens.iter().filter(|token| token.token != Token::Period);
    let mut words = words.map_while(|token| match &token.token {
        Token::Word(word) => Some(word.value.as_str()),
        _ => None,
    });
    let is_any = |word: &str, all: &[&str]| all.iter().any(|it| it.eq_ignore_ascii_case(word));
    words.next().filter(|word| is_any(word, &["CREATE"]))?;
    words.find(|word| is_any(word, &["TABLE", "VIEW", "FUNCTION"]))?;
    let before_name = ["IF", "NOT", "EXISTS", DEFAULT_CATALOG, DEFAULT_DATABASE];
    words.find(|word| !is_any(word, &before_name)).map(str::to_owned)
}
