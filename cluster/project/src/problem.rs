//! Errors, in the form in which the client gets them.

use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_proto::client::Failed;
use rainstorm_proto::current::projects::Problem;

pub(crate) type Result<T> = std::result::Result<T, Problems>;

/// A list of errors that is not empty.
#[derive(Debug, Clone)]
pub(crate) struct Problems(pub(crate) Vec<Problem>);

impl Problems {
    /// Returns an error that has no place yet.
    pub(crate) fn new(message: impl Into<String>) -> Self {
        let code = SqlErrorCode::InvalidStatement.as_str().to_owned();
        Self(vec![Problem { code, message: message.into(), ..Problem::default() }])
    }

    pub(crate) fn with_help(mut self, help: &str) -> Self {
        self.0.iter_mut().for_each(|problem| help.clone_into(&mut problem.help));
        self
    }

    /// Fails with all of these errors, if there are any.
    pub(crate) fn check(all: impl IntoIterator<Item = Self>) -> Result<()> {
        let problems: Vec<_> = all.into_iter().flat_map(|problems| problems.0).collect();
        if problems.is_empty() { Ok(()) } else { Err(Self(problems)) }
    }

    pub(crate) fn message(&self) -> &str {
        self.0.first().map_or("", |problem| &problem.message)
    }
}

impl From<SqlErrors> for Problems {
    fn from(errors: SqlErrors) -> Self {
        let problem = |error: SqlError| Problem {
            code: error.code.as_str().to_owned(),
            message: error.message,
            help: error.help.unwrap_or_default(),
            file: String::new(),
            line: error.line as u32,
            column: error.column as u32,
            length: error.length as u32,
        };
        Self(errors.0.into_iter().map(problem).collect())
    }
}

impl From<SqlError> for Problems {
    fn from(error: SqlError) -> Self {
        SqlErrors::from(error).into()
    }
}

impl From<Failed> for Problems {
    fn from(failed: Failed) -> Self {
        if failed.sql_errors.is_empty() {
            let mut message = failed.message;
            for cause in failed.causes {
                if !message.ends_with(&cause) {
                    message.extend([": ", &cause]);
                }
            }
            return Self(vec![Problem { message, ..Problem::default() }]);
        }
        let problems = failed.sql_errors.into_iter().map(|error| Problem {
            code: error.code,
            message: error.message,
            help: error.help,
            file: String::new(),
            line: error.line,
            column: error.column,
            length: error.length,
        });
        Self(problems.collect())
    }
}
