//! The interactive SQL prompt.

mod complete;
mod edit;
mod editor;
mod history;
mod table_options;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use reedline::{EditCommand, HistoryItem, Reedline, Signal};

use self::editor::{Prompt, echo, editor};
use super::args::Sql;
use super::context::Context;
use super::error::{CliError, Result};
use super::execute::Outcome;
use super::input_buffer::{InputBuffer, Next};
use super::interrupt::exit_on_hangup;
use super::session::{Handled, Input, NameCache, Session, StatementBuffer};
use super::stderr::write_stderr;
use super::terminal::RawModeGuard;

/// Reads and runs statements until the user quits.
///
/// # Errors
/// If the cluster is unreachable, or the terminal fails.
pub(super) fn run(sql: Sql, context: &Context) -> Result<()> {
    let mut session = Session::start(sql, context, true)?;
    context.interrupt.set_interactive(true);
    context.runtime.spawn(exit_on_hangup());
    write_stderr("Rainstorm. End statements with ; and type \\? for help.\n");
    let raw_mode = RawModeGuard::begin();
    session.listen();
    let names = NameCache::default();
    let ended = context.interrupt.ended();
    let editor = editor(names.clone()).with_break_signal(Arc::clone(&ended));
    let (pending, last) = (StatementBuffer::default(), String::new());
    let result = Repl { session: &mut session, editor, names, pending, last, ended }.run();
    drop(raw_mode);
    context.interrupt.set_interactive(false);
    session.close();
    result
}

struct Repl<'s, 'c> {
    session: &'s mut Session<'c>,
    editor: Reedline,
    names: NameCache,
    /// The incomplete statement.
    pending: StatementBuffer,
    /// The previous statement, for `\e`.
    last: String,
    /// Set by SIGTERM.
    ended: Arc<AtomicBool>,
}

/// What the prompt does after a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flow {
    Continue,
    /// Discard the rest of the text that was entered with it.
    DiscardRest,
    Quit,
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
                Some(Next::End) => Flow::Quit,
                None => self.edit()?,
            };
            if flow == Flow::Quit {
                return Ok(());
            }
        }
    }

    /// Opens the line editor on the incomplete statement, and runs the result.
    fn edit(&mut self) -> Result<Flow> {
        self.session.refresh(&self.names);
        if self.session.keys().is_some_and(|keys| keys.has_next()) {
            // A line arrived while the names were being fetched.
            return Ok(Flow::Continue);
        }
        let begun = self.pending.take().unwrap_or_default();
        let rest = self.session.keys().map_or_default(InputBuffer::rest);
        self.editor.run_edit_commands(&[EditCommand::InsertString(begun + &rest)]);
        loop {
            match self.editor.read_line(&Prompt) {
                Ok(Signal::Success(text)) => return Ok(self.text(&text)),
                Ok(Signal::ExternalBreak(_)) => {
                    write_stderr("\n");
                    return Err(CliError::Interrupted);
                }
                // Ctrl-D.
                Ok(Signal::HostCommand(_)) if self.is_at_new_line() => {
                    write_stderr("\n");
                    return Ok(Flow::Quit);
                }
                Ok(Signal::HostCommand(_)) => {
                    self.editor.run_edit_commands(&[EditCommand::Delete]);
                }
                Ok(_) => return Ok(Flow::Continue),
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
            if flow != Flow::Continue {
                return flow;
            }
        }
        // What remains is a trailing comment, which has no semicolon.
        match self.pending.take() {
            Some(rest) => self.handle(&rest),
            None => Flow::Continue,
        }
    }

    /// Adds a line, and runs the statement if the line completes it.
    fn line(&mut self, line: &str, remember: bool) -> Flow {
        // `\q` quits even in the middle of a statement.
        if line.trim() == "\\q" {
            return Flow::Quit;
        }
        let Some(text) = self.pending.push(line) else { return Flow::Continue };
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
        if !Input::is_command(text) {
            text.trim().clone_into(&mut self.last);
        }
        self.names.may_change(text);
        let handled = self.session.handle(text);
        let dropped = self.session.keys().map_or(0, InputBuffer::dropped);
        if dropped > 0 {
            let lines = if dropped == 1 { "line was" } else { "lines were" };
            write_stderr(&format!("note: {dropped} pending input {lines} discarded\n"));
        }
        match handled {
            Handled::Quit => Flow::Quit,
            Handled::Edit => self.edit_last(),
            Handled::Done(Outcome::Cancelled) => Flow::DiscardRest,
            Handled::Done(_) => Flow::Continue,
        }
    }

    /// Opens the last statement in the user's editor and runs the result. An incomplete statement
    /// continues at the prompt.
    fn edit_last(&mut self) -> Flow {
        let text = match edit::edit(&self.last) {
            Ok(text) => text,
            Err(error) => {
                let _ = error.report();
                return Flow::Continue;
            }
        };
        for (index, line) in text.trim().lines().enumerate() {
            echo(line, index > 0);
        }
        for line in text.trim_end().split_inclusive('\n') {
            let flow = self.line(&format!("{}\n", line.trim_end()), true);
            if flow != Flow::Continue {
                return flow;
            }
        }
        Flow::Continue
    }
}
