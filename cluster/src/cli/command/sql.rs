//! `rainstorm sql`: statements from the prompt, from -c, from files, or from standard input.

use std::io::{self, BufRead, IsTerminal};

use tokio::sync::mpsc;

use crate::cli::args::Sql;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::execute::Outcome;
use crate::cli::repl;
use crate::cli::session::{Handled, Session, StatementBuffer};

/// The number of lines of standard input that are read ahead.
const QUEUED_LINES: usize = 16;

/// Runs statements in a new session on the shared catalog. Blocks, so it must not be called on a
/// runtime thread.
pub(crate) fn sql(sql: Sql, context: &Context) -> Result<()> {
    if sql.texts.is_empty() && sql.files.is_empty() && io::stdin().is_terminal() {
        return repl::run(sql, context);
    }
    let texts = sql.texts.clone();
    let files = sql.files.clone();
    let mut session = Session::start(sql, context, false)?;
    let result = if !files.is_empty() {
        files.iter().try_for_each(|file| session.include(file).into_result())
    } else if texts.is_empty() {
        run_stdin(&mut session, context)
    } else {
        texts.iter().try_for_each(|text| handle(&mut session, text).map(drop))
    };
    session.close();
    result
}

/// Runs `text` and returns whether to continue.
fn handle(session: &mut Session<'_>, text: &str) -> Result<bool> {
    match session.handle(text) {
        Handled::Quit | Handled::Edit => Ok(false),
        Handled::Done(outcome) => Outcome::into_result(outcome).map(|()| true),
    }
}

/// Runs each statement of standard input once it is complete.
fn run_stdin(session: &mut Session<'_>, context: &Context) -> Result<()> {
    let mut lines = read_lines();
    let mut pending = StatementBuffer::with_line_numbers();
    // An interrupt between two statements must not be lost.
    let mut operation = context.interrupt.begin();
    loop {
        let next = operation.or_interrupted(async { Ok(lines.recv().await) });
        let (text, last) = match context.runtime.block_on(next)? {
            Some(line) => {
                let line =
                    line.map_err(|error| CliError::io("cannot read standard input", error))?;
                (pending.push(&line), false)
            }
            None => (pending.take(), true),
        };
        let continues = match text {
            Some(text) => handle(session, &text)?,
            None => true,
        };
        if last || !continues {
            return Ok(());
        }
    }
}

/// Reads lines on a thread of its own, since reading standard input cannot be cancelled.
fn read_lines() -> mpsc::Receiver<io::Result<String>> {
    let (sender, lines) = mpsc::channel(QUEUED_LINES);
    std::thread::spawn(move || {
        let mut stdin = io::stdin().lock();
        loop {
            let mut line = String::new();
            let read = match stdin.read_line(&mut line) {
                Ok(0) => return,
                Ok(_) => Ok(line),
                Err(error) => Err(error),
            };
            if sender.blocking_send(read).is_err() {
                return;
            }
        }
    });
    lines
}
