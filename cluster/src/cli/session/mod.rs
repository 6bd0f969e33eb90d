//! A client session: runs statements and backslash commands from the prompt, `-c` or standard
//! input.

mod manual;
mod meta;
mod names;
mod pending;
mod recovery;

use std::path::{Path, PathBuf};
use std::time::Instant;

use rainstorm_planner::steps::FOR_DISPLAY;
use rainstorm_proto::client::ExecuteRequest;

pub(crate) use self::meta::Input;
pub(crate) use self::names::{KnownNames, NameCache};
pub(crate) use self::pending::StatementBuffer;
use self::recovery::SavedSession;
use super::args::Sql;
use super::connect::{ClusterClient, connect_or_start};
use super::context::Context;
use super::error::{CliError, Result};
use super::execute::{Outcome, ResultView, execute};
use super::input_buffer::InputBuffer;
use super::output::{Destination, Expanded, Format};
use super::request::{resume_command, session_request};
use super::stderr::write_stderr;

/// A session on a cluster. Its methods block, so they must not be called on a runtime thread.
pub(crate) struct Session<'a> {
    sql: Sql,
    context: &'a Context,
    connection: ClusterClient,
    /// The template of every request.
    request: ExecuteRequest,
    saved: SavedSession,
    timing: bool,
    records: Expanded,
    /// The destination of results.
    out: Destination,
    /// Whether messages such as `CREATE TABLE` are shown.
    verbose: bool,
    /// Keys typed while statements run; `None` if the session is not interactive.
    keys: Option<InputBuffer>,
}

/// The result of handling one input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handled {
    Done(Outcome),
    /// The user wants to edit the last statement.
    Edit,
    /// The user wants to leave.
    Quit,
}

impl<'a> Session<'a> {
    /// Connects to the cluster, or starts an embedded one.
    ///
    /// # Errors
    /// If neither is possible.
    pub(crate) fn start(sql: Sql, context: &'a Context, verbose: bool) -> Result<Self> {
        let request = session_request(&sql)?;
        // Without -c and -f, standard input carries the statements, so queries cannot read it.
        let standard_input = !sql.texts.is_empty() || !sql.files.is_empty();
        let connection = connect_or_start(&sql.target, standard_input, context);
        let connection = context.runtime.block_on(connection)?;
        let (records, out) = (Expanded::Auto, Destination::default());
        Ok(Self {
            sql,
            context,
            connection,
            saved: SavedSession::new(request.session.clone()),
            request,
            timing: false,
            records,
            out,
            verbose,
            keys: None,
        })
    }

    /// Starts buffering the keys that are typed while statements run.
    pub(crate) fn listen(&mut self) {
        self.keys = Some(InputBuffer::new(self.context.interrupt.clone()));
    }

    /// Returns the buffered keys, if the session is interactive.
    pub(crate) fn keys(&mut self) -> Option<&mut InputBuffer> {
        self.keys.as_mut()
    }

    /// Handles a command, or runs statements.
    pub(crate) fn handle(&mut self, text: &str) -> Handled {
        let done = match Input::parse(text) {
            Input::Sql("") => Outcome::Finished,
            Input::Sql(_) => self.execute(text.trim_end(), "<sql>", None),
            Input::List(statement) => self.list(statement),
            Input::Files(path) => self.execute(&names::listing_sql(path), "<sql>", None),
            Input::Explain(statement) => manual::show(statement),
            Input::Describe { name, with_definition } => self.describe(name, with_definition),
            Input::Include(file) => self.include(&file),
            Input::Output(file) => self.redirect(file.as_deref()),
            Input::Expanded(records) => self.show_records(records),
            Input::Timing(on) => {
                self.timing = on.unwrap_or(!self.timing);
                write_stderr(if self.timing { "timing is on\n" } else { "timing is off\n" });
                Outcome::Finished
            }
            Input::Edit if self.keys.is_some() => return Handled::Edit,
            Input::Edit => {
                write_stderr("error: \\e is only available at the interactive prompt\n");
                Outcome::Failed
            }
            Input::Help => {
                write_stderr(meta::HELP);
                Outcome::Finished
            }
            Input::Unknown(message) => {
                write_stderr(&format!("error: {message}; type \\? for help\n"));
                Outcome::Failed
            }
            Input::Quit => return Handled::Quit,
        };
        Handled::Done(done)
    }

    /// Runs the statement of a command such as `\d`. The formats for programs keep its exact rows.
    fn list(&mut self, statement: &str) -> Outcome {
        if self.sql.format == Format::Table {
            self.request.variables.insert(FOR_DISPLAY.to_owned(), String::new());
        }
        let outcome = self.execute(statement, "<sql>", None);
        self.request.variables.remove(FOR_DISPLAY);
        outcome
    }

    fn describe(&mut self, name: &str, with_definition: bool) -> Outcome {
        let text = if with_definition {
            format!("DESCRIBE {name}; SHOW CREATE TABLE {name};")
        } else {
            format!("DESCRIBE {name};")
        };
        self.execute(&text, "<sql>", None)
    }

    fn redirect(&mut self, file: Option<&Path>) -> Outcome {
        match self.out.redirect(file) {
            Ok(()) => Outcome::Finished,
            Err(error) => {
                let file = file.unwrap_or(Path::new("")).display();
                write_stderr(&format!("error: cannot write {file}: {error}\n"));
                Outcome::Failed
            }
        }
    }

    fn show_records(&mut self, records: Option<Expanded>) -> Outcome {
        let toggled = if self.records == Expanded::On { Expanded::Auto } else { Expanded::On };
        self.records = records.unwrap_or(toggled);
        write_stderr(match self.records {
            Expanded::On => "expanded display is on\n",
            Expanded::Off => "expanded display is off\n",
            Expanded::Auto => "expanded display is used automatically\n",
        });
        Outcome::Finished
    }

    /// Runs the statements of a file, whose paths are relative to its directory.
    pub(crate) fn include(&mut self, file: &Path) -> Outcome {
        match std::fs::read_to_string(file) {
            Ok(text) => {
                let absolute = std::path::absolute(file).unwrap_or_else(|_| file.to_path_buf());
                let directory = absolute.parent().map(Path::to_path_buf);
                self.execute(&text, &file.display().to_string(), directory)
            }
            Err(error) => {
                write_stderr(&format!("error: cannot read {}: {error}\n", file.display()));
                Outcome::Failed
            }
        }
    }

    fn execute(&mut self, text: &str, name: &str, directory: Option<PathBuf>) -> Outcome {
        let mut operation = self.context.interrupt.begin();
        let resume =
            operation.or_interrupted(self.saved.resume(&mut self.connection, self.context));
        match wait(self.context, &mut self.keys, resume) {
            Ok(()) => {}
            Err(CliError::Interrupted) => return Outcome::Cancelled,
            Err(error) => {
                let _ = error.report();
                return Outcome::Failed;
            }
        }
        let mut request = self.request_of(text);
        if let Some(directory) = directory {
            request.base_directory = directory.display().to_string();
        }
        let mut view = ResultView::new(self.sql.format, name, self.verbose)
            .with(std::mem::take(&mut self.out), self.records)
            .interactive(self.keys.is_some());
        let is_typed = self.sql.texts.is_empty() && self.sql.files.is_empty();
        let again = if is_typed { ", and the same statements" } else { "" };
        view.set_resume_command(resume_command(std::env::args(), &request.text) + again);
        let started = Instant::now();
        let work = execute(&mut self.connection, request, &mut view, &self.context.interrupt);
        let outcome = wait(self.context, &mut self.keys, work);
        self.out = view.into_destination();
        if self.timing {
            write_stderr(&format!("time: {:.1} ms\n", started.elapsed().as_secs_f64() * 1000.0));
        }
        let answered =
            wait(self.context, &mut self.keys, self.saved.save(&mut self.connection, text));
        if answered {
            // The flags' settings are now part of the session, and last until SET changes them.
            self.request.settings.clear();
        } else if outcome == Outcome::Failed {
            write_stderr("note: the statement is not retried; it may have taken effect\n");
        }
        outcome
    }

    /// Builds a request for `text` in this session.
    fn request_of(&self, text: &str) -> ExecuteRequest {
        ExecuteRequest { text: text.to_owned(), ..self.request.clone() }
    }

    /// Fetches the names for tab completion.
    pub(crate) fn refresh(&mut self, names: &NameCache) {
        let request = self.request_of("SHOW TABLES;");
        let mut operation = self.context.interrupt.begin();
        let statements = self.connection.statements.clone();
        let refresh = async {
            names.refresh(statements, request).await;
            Ok(())
        };
        // Completion is optional, so a failure must not block the prompt.
        let _ = wait(self.context, &mut self.keys, operation.or_interrupted(refresh));
    }

    /// Closes the session, and stops the cluster if it is in this process.
    pub(crate) fn close(mut self) {
        self.context.runtime.block_on(self.saved.close(&mut self.connection));
        self.context.runtime.block_on(self.connection.close());
    }
}

/// Blocks on `work`, and buffers the keys that are typed meanwhile.
fn wait<T>(context: &Context, keys: &mut Option<InputBuffer>, work: impl Future<Output = T>) -> T {
    match keys {
        Some(keys) => context.runtime.block_on(keys.during(work)),
        None => context.runtime.block_on(work),
    }
}
