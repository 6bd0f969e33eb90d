//! The statements of a file, each with its place and with the settings that the file has made before it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use rainstorm_catalog::Catalog;
use rainstorm_parser::parse::{Template, parse_script_in};
use rainstorm_parser::settings::{SEARCH_PATH, Settings, TimelineUse};
use rainstorm_parser::syntax::Statement;
use rainstorm_planner::Planner;
use rainstorm_planner::context::Session;
use rainstorm_planner::error::SqlError;
use rainstorm_planner::prepared::{StatementText, literal_variables};
use rainstorm_planner::steps::Script;
use rainstorm_planner::steps::Step;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::current::projects::{ProjectFile, ProjectRequest};
use rainstorm_sql_service::dialects::DIALECT;
use sqlparser::tokenizer::Token;

use crate::problem::{Problems, Result};

/// The advice for a job that runs once.
pub(crate) const FOLLOWING: &str =
    "to follow a table, read it with 'source.monitor-interval' or in a materialized view";

/// A file whose variables have been replaced.
struct File {
    name: String,
    /// The directory that its relative paths begin in.
    directory: String,
    template: Template,
}

/// A statement of a file.
#[derive(Clone)]
pub(crate) struct Located {
    file: Arc<File>,
    pub(crate) text: StatementText,
    /// The position of its first character after the variables have been replaced, from 1.
    line: usize,
    column: usize,
    pub(crate) settings: Settings,
}

/// SQL to plan or to run.
#[derive(Clone)]
pub(crate) struct Sql {
    text: String,
    /// The statement whose settings it has, and at which its errors are reported.
    origin: Option<Located>,
    /// Whether the positions in the text are those of the file.
    is_verbatim: bool,
    settings: Settings,
}

/// Returns the settings of a request.
pub(crate) fn settings_of(request: &ProjectRequest) -> Result<Settings> {
    let mut settings = Settings::default();
    for (key, value) in request.settings.iter().collect::<BTreeMap<_, _>>() {
        settings.set(key, value).map_err(SqlError::from)?;
    }
    Ok(settings)
}

/// Splits a file into its statements. A SET is not among them, and applies to the rest of the file.
pub(crate) fn statements_of(request: &ProjectRequest, file: &ProjectFile) -> Result<Vec<Located>> {
    let in_file = |errors| {
        let mut problems = Problems::from(errors);
        problems.0.iter_mut().for_each(|problem| problem.file.clone_from(&file.name));
        problems
    };
    let variables = request.variables.clone().into_iter().collect();
    let template = Template::new(&file.text, &variables).map_err(in_file)?;
    let texts = StatementText::split(template.text());
    let texts = texts.map_err(|errors| in_file(template.locate(errors)))?;
    let path = Path::new(&request.directory).join(&file.name);
    let directory = path.parent().unwrap_or(&path).display().to_string();
    let file = Arc::new(File { name: file.name.clone(), directory, template });
    let mut settings = settings_of(request)?;
    let mut statements = Vec::new();
    let mut characters = file.template.text().chars();
    let [mut offset, mut line, mut column] = [0, 1, 1];
    for text in texts {
        for character in characters.by_ref().take(text.start() - offset) {
            line += usize::from(character == '\n');
            column = if character == '\n' { 1 } else { column + 1 };
        }
        offset = text.start();
        let statement =
            Located { file: Arc::clone(&file), text, line, column, settings: settings.clone() };
        if statement.is_word(0, "RESET")
            || statement.is_word(0, "SET") && !statement.is_word(1, "CLOCK")
        {
            statement.apply_setting(&mut settings)?;
        } else {
            statements.push(statement);
        }
    }
    Ok(statements)
}

impl Located {
    fn apply_setting(&self, settings: &mut Settings) -> Result<()> {
        let changed = match self.parse()? {
            Statement::Set { key, .. } if key.value.eq_ignore_ascii_case(SEARCH_PATH) => {
                let problem = self.problem("a project cannot set the search path");
                return Err(problem.with_help("write the schema before each name"));
            }
            Statement::Set { key, value } => settings.set(&key.value, &value).map(drop),
            Statement::Reset(Some(key)) => settings.reset(&key.value),
            _ => return Err(self.problem("a project can only set or reset one setting")),
        };
        changed.map_err(|invalid| self.place(SqlError::from(invalid), false))
    }

    pub(crate) fn parse(&self) -> Result<Statement> {
        let parsed = parse_script_in(&self.sql().text, self.settings.is_postgres());
        let first = parsed.map_err(|errors| self.place(errors, true))?.into_iter().next();
        first.map(|parsed| parsed.statement).ok_or_else(|| self.problem("expected a statement"))
    }

    pub(crate) fn file(&self) -> &str {
        &self.file.name
    }

    /// Returns the line of the file in which it begins.
    pub(crate) fn line(&self) -> usize {
        self.file.template.original(self.line, self.column).0
    }

    pub(crate) fn tokens(&self) -> Vec<&Token> {
        self.text.tokens().collect()
    }

    pub(crate) fn is_word(&self, index: usize, wanted: &str) -> bool {
        self.text.tokens().nth(index).is_some_and(|token| is_word(token, wanted))
    }

    /// Returns the text of some of its tokens.
    pub(crate) fn part(&self, tokens: Range<usize>) -> String {
        self.text.part(tokens).map_or_default(|part| part.text().to_owned())
    }

    /// Returns its text from a token on.
    pub(crate) fn rest(&self, from: usize) -> String {
        self.part(from..self.text.tokens().count())
    }

    /// Returns the statement as it was written.
    pub(crate) fn sql(&self) -> Sql {
        let text = "\n".repeat(self.line - 1) + &" ".repeat(self.column - 1) + self.text.text();
        Sql { is_verbatim: true, ..self.derived(text) }
    }

    /// Returns other SQL that stands for the statement.
    pub(crate) fn derived(&self, text: String) -> Sql {
        Sql {
            text,
            origin: Some(self.clone()),
            is_verbatim: false,
            settings: self.settings.clone(),
        }
    }

    /// Returns SQL that stands for the statement, and runs others in one transaction, each in its own dialect.
    pub(crate) fn transaction<'a>(
        &self,
        statements: impl IntoIterator<Item = &'a Sql>,
    ) -> Result<Sql> {
        let mut text = "BEGIN;".to_owned();
        for Sql { text: statement, settings, .. } in statements {
            let dialect = settings.changed().find(|(key, _)| *key == DIALECT);
            let dialect = dialect.map_or("default", |(_, name)| name);
            // A statement may end with a comment. Writing into a string does not fail.
            let _ = write!(text, "SET '{DIALECT}' = '{dialect}'; {statement}\n;");
        }
        // Only this dialect has BEGIN and COMMIT.
        self.derived(format!("{text} SET '{DIALECT}' = 'postgres'; COMMIT"))
            .with_setting(DIALECT, "postgres")
    }

    /// Returns an error at the beginning of the statement.
    pub(crate) fn problem(&self, message: impl Into<String>) -> Problems {
        self.place(Problems::new(message), false)
    }

    /// Gives errors the file. They keep their positions if those are `exact`.
    pub(crate) fn place(&self, problems: impl Into<Problems>, exact: bool) -> Problems {
        let mut problems = problems.into();
        for problem in problems.0.iter_mut().filter(|problem| problem.file.is_empty()) {
            if !exact || problem.line == 0 {
                problem.line = self.line as u32;
                problem.column = self.column as u32;
                problem.length = 1;
            }
            let (line, column) =
                self.file.template.original(problem.line as usize, problem.column as usize);
            problem.line = line as u32;
            problem.column = column as u32;
            problem.file.clone_from(&self.file.name);
        }
        problems
    }
}

impl Sql {
    /// Returns SQL that no file has.
    pub(crate) fn new(text: String, settings: &Settings) -> Self {
        Self { text, origin: None, is_verbatim: false, settings: settings.clone() }
    }

    pub(crate) fn with_setting(mut self, key: &str, value: &str) -> Result<Self> {
        self.settings.set(key, value).map_err(SqlError::from)?;
        Ok(self)
    }

    /// Gives a view the pool and the parallelism in its recorded settings, unless others have been set.
    pub(crate) fn placed_as(mut self, recorded: &BTreeMap<String, String>) -> Result<Self> {
        self.settings.keep_placement(recorded).map_err(SqlError::from)?;
        Ok(self)
    }

    /// Returns the catalog as the statement would leave it.
    pub(crate) fn planned_on(&self, catalog: &Catalog, planner: &Planner) -> Result<Catalog> {
        self.plan(catalog, planner).map(|(catalog, _)| catalog)
    }

    /// Returns whether it is a job whose inputs all end.
    pub(crate) fn runs_once(&self, catalog: &Catalog, planner: &Planner) -> Result<bool> {
        let (_, steps) = self.plan(catalog, planner)?;
        Ok(!steps.iter().any(|step| matches!(step, Step::Job(job) if !job.bounded)))
    }

    /// Also returns the steps of the statement.
    pub(crate) fn plan(
        &self,
        catalog: &Catalog,
        planner: &Planner,
    ) -> Result<(Catalog, Vec<Step>)> {
        let settings = self.settings.clone();
        let mut session = Session { catalog: catalog.clone(), settings, ..Session::default() };
        session.settings.use_timeline(TimelineUse::Writes);
        let script = Script {
            text: self.text.clone(),
            base_directory: self.directory(),
            variables: literal_variables(&self.text),
        };
        let planned = planner.plan_script(&mut session, &script, &Arc::default(), &|_| {});
        planned
            .map(|planned| (session.catalog, planned.into_iter().map(|timed| timed.step).collect()))
            .map_err(|errors| self.place(errors))
    }

    pub(crate) fn request(&self) -> ExecuteRequest {
        let settings =
            self.settings.changed().map(|(key, value)| (key.to_owned(), value.to_owned()));
        ExecuteRequest {
            text: self.text.clone(),
            base_directory: self.directory(),
            variables: literal_variables(&self.text).into_iter().collect(),
            settings: settings.collect(),
            ..ExecuteRequest::default()
        }
    }

    fn directory(&self) -> String {
        self.origin.as_ref().map_or_else(|| "/".to_owned(), |origin| origin.file.directory.clone())
    }

    /// Gives its errors their places in the file.
    pub(crate) fn place(&self, problems: impl Into<Problems>) -> Problems {
        match &self.origin {
            Some(origin) => origin.place(problems, self.is_verbatim),
            None => problems.into(),
        }
    }
}

pub(crate) fn is_word(token: &Token, wanted: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(wanted))
}

/// Returns whether two texts differ only in spaces, comments and the case of words without quotes.
pub(crate) fn is_same_sql(one: &str, other: &str) -> bool {
    let tokens = |text: &str| {
        let statements = StatementText::split(text).ok()?;
        let folded = statements.iter().flat_map(StatementText::tokens).map(|token| match token {
            Token::Word(word) if word.quote_style.is_none() => {
                Token::make_word(&word.value.to_lowercase(), None)
            }
            other => other.clone(),
        });
        Some(folded.collect::<Vec<_>>())
    };
    one == other || tokens(one).is_some_and(|one| Some(one) == tokens(other))
}
