//! The interactive SQL prompt.

mod complete;
mod edit;
mod editor;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use reedline::{EditCommand, HistoryItem, Reedline, Signal};

use self::editor::{Prompt, echo, editor};
use super::args::Sql;
use super::context::Context;
use super::error::{CliError, Result};
use super::execute::Outcome;
use super::input_buffer::{Next, TypeAhead};
use super::session::{Handled, Meta, Names, Pending, Session};
use super::stderr::complain;
use super::terminal::Quiet;

/// Reads and runs statements until the user quits.
///
/// # Errors
/// If the cluster is unreachable, or the terminal fails.
pub(super) fn run(sql: Sql, context: &Context) -> Result<()> {
    let mut session = Session::start(sql, context, true)?;
    context.interrupt.stay(true);
    complain("Rainstorm. End statements with ; and type \\? for help.\n");
    let quiet = Quiet::begin();
    session.listen();
    let names = Names::default();
    let ended = context.interrupt.ended();
    let editor = editor(names.clone()).with_break_signal(Arc::clone(&ended));
    let (pending, last) = (Pending::default(), String::new());
    let result = Repl { session: &mut session, editor, names, pending, last, ended }.run();
    drop(quiet);
    context.interrupt.stay(false);
    session.close();
    result
}

struct Repl<'s, 'c> {
    session: &'s mut Session<'c>,
    editor: Reedline,
    names: Names,
    /// The incomplete statement.
    pending: Pending,
    /// The previous statement, for `\e`.
    last: String,
    /// Set by SIGTERM.
    ended: Arc<AtomicBool>,
}

/// What the prompt does after a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flow {
    GoesOn,
    /// Discard the rest of the text that was entered with it.
    Stops,
    Leaves,
}

impl Repl<'_, '_> {
    fn run(&mut self) -> Result<()> {
        loop {
            // After SIGTERM, buffered input does not run.
            if self.ended.load(Ordering::Relaxed) {
                return Err(CliError::Interrupted);
            }
            let keys = self.session.keys();
            let next = keys.and_then(|keys| {
                keys.take_keys();
                keys.next()
            });
            let flow = match next {
                Some(Next::Line(line)) => {
                    echo(&line, !self.pending.is_empty());
                    self.line(&line, true)
                }
                Some(Next::End) => Flow::Leaves,
                None => self.edit()?,
            };
            if flow == Flow::Leaves {
                return Ok(());
            }
        }
    }

    /// Opens the line editor on the incomplete statement, and runs the result.
    fn edit(&mut self) -> Result<Flow> {
        self.session.refresh(&self.names);
        if self.session.keys().is_some_and(|keys| keys.has_next()) {
            // A line arrived while the names were being fetched.
            return Ok(Flow::GoesOn);
        }
        let begun = self.pending.take().unwrap_or_default();
        let rest = self.session.keys().map(TypeAhead::rest).unwrap_or_default();
        self.editor.run_edit_commands(&[EditCommand::InsertString(begun + &rest)]);
        loop {
            match self.editor.read_line(&Prompt) {
                Ok(Signal::Success(text)) => return Ok(self.text(&text)),
                Ok(Signal::ExternalBreak(_)) => {
                    complain("\n");
                    return Err(CliError::Interrupted);
                }
                // Ctrl-D.
                Ok(Signal::HostCommand(_)) if self.is_at_new_line() => {
                    complain("\n");
                    return Ok(Flow::Leaves);
                }
                Ok(Signal::HostCommand(_)) => {
                    self.editor.run_edit_commands(&[EditCommand::Delete]);
                }
                Ok(_) => return Ok(Flow::GoesOn),
                Err(error) => return Err(CliError::io("cannot read from the terminal", error)),
            }
        }
    }

    /// Returns whether the cursor is on an empty last line.
    fn is_at_new_line(&self) -> bool {
        let text = self.editor.current_buffer_contents();
        let at_end = self.editor.current_insertion_point() == text.len();
        at_end && text.rsplit('\n').next().is_none_or(|line| line.trim().is_empty())
    }

    /// Runs the statements of `text` in order.
    fn text(&mut self, text: &str) -> Flow {
        for line in text.split_inclusive('\n') {
            let flow = self.line(line, false);
            if flow != Flow::GoesOn {
                return flow;
            }
        }
        // What remains is a trailing comment, which has no semicolon.
        match self.pending.take() {
            Some(rest) => self.handle(&rest),
            None => Flow::GoesOn,
        }
    }

    /// Adds a line, and runs the statement if the line completes it.
    fn line(&mut self, line: &str, remember: bool) -> Flow {
        // `\q` quits even in the middle of a statement.
        if line.trim() == "\\q" {
            return Flow::Leaves;
        }
        let Some(text) = self.pending.push(line) else { return Flow::GoesOn };
        if remember {
            let item = HistoryItem::from_command_line(text.trim());
            // A failure to save the history is ignored.
            let _ = self.editor.history_mut().save(item);
        }
        self.handle(&text)
    }

    fn handle(&mut self, text: &str) -> Flow {
        // Save now, because closing the terminal kills the process without warning.
        let _ = self.editor.sync_history();
        if !Meta::is_one_line(text) {
            text.trim().clone_into(&mut self.last);
        }
        self.names.may_change(text);
        let handled = self.session.handle(text);
        let dropped = self.session.keys().map_or(0, TypeAhead::dropped);
        if dropped > 0 {
            let lines = if dropped == 1 { "line was" } else { "lines were" };
            complain(&format!("note: {dropped} pending input {lines} discarded\n"));
        }
        match handled {
            Handled::Quit => Flow::Leaves,
            Handled::Edit => self.edit_last(),
            Handled::Done(Outcome::Cancelled) => Flow::Stops,
            Handled::Done(_) => Flow::GoesOn,
        }
    }

    /// Opens the last statement in the user's editor and runs the result. An incomplete statement
    /// continues at the prompt.
    fn edit_last(&mut self) -> Flow {
        let text = match edit::edit(&self.last) {
            Ok(text) => text,
            Err(error) => {
                error.report();
                return Flow::GoesOn;
            }
        };
        for (index, line) in text.trim().lines().enumerate() {
            echo(line, index > 0);
        }
        for line in text.trim_end().split_inclusive('\n') {
            let flow = self.line(&format!("{}\n", line.trim_end()), true);
            if flow != Flow::GoesOn {
                return flow;
            }
        }
        Flow::GoesOn
    }
}
