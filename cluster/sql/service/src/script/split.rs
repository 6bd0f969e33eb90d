//! Runs a script statement by statement if it changes definitions and controls a transaction.
//!
//! Any other script is planned as a whole. Here the definitions that a statement sees depend on whether the
//! earlier ones have been rolled back. A script that adds a unique index is split too, because that index
//! is checked against the rows of the earlier statements. So is one that drops a materialized view which it
//! builds, because a view is built only while the catalog has it.

use std::sync::Arc;

use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::steps::{Step, ViewAction};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Timestamp;
use sqlparser::keywords::Keyword;

use super::Scripts;
use super::transaction::Current;
use super::transaction::migration::lacks_transaction;
use crate::events::{Events, Stop};
use crate::planning::Planned;

/// Returns the statements of such a script.
pub(super) fn parts(request: &ExecuteRequest) -> Option<Vec<StatementText>> {
    may_control(&request.text).then_some(())?;
    let statements = statements(request)?;
    (statements.iter().any(controls) && statements.iter().any(StatementText::defines)
        || statements.iter().any(adds_unique_index))
    .then_some(statements)
}

/// Returns whether a plan cannot run as it is, because it lacks a transaction or drops a view that it builds.
pub(super) fn is_needed(request: &ExecuteRequest, planned: &Planned, current: &Current) -> bool {
    let builds_dropped_view = |step: &Step| {
        matches!(step, Step::View(step) if matches!(step.action, ViewAction::Build(_))
            && planned.catalog().view_with_id(&step.id).is_none())
    };
    lacks_transaction(planned)
        || planned.steps.iter().any(builds_dropped_view)
            && current.get().is_none()
            && statements(request).is_some()
}

/// Returns the statements of a session's script, if it has several.
pub(super) fn statements(request: &ExecuteRequest) -> Option<Vec<StatementText>> {
    let ExecuteRequest { text, session, detached, job_name, .. } = request;
    (!session.is_empty() && !*detached && job_name.is_empty()).then_some(())?;
    StatementText::split(text).ok().filter(|all| all.len() > 1)
}

/// Returns whether a text is worth tokenizing.
fn may_control(text: &str) -> bool {
    const WORDS: [&str; 9] =
        ["begin", "start", "commit", "end", "rollback", "abort", "savepoint", "unique", "alter"];
    text.trim_end().trim_end_matches(';').contains(';')
        && text
            .split(|character: char| !character.is_ascii_alphabetic())
            .any(|word| WORDS.iter().any(|known| word.eq_ignore_ascii_case(known)))
}

fn adds_unique_index(statement: &StatementText) -> bool {
    use Keyword::{ALTER, CREATE, PRIMARY, UNIQUE};
    let mut words = (0..statement.tokens().count()).map(|position| statement.keyword(position));
    match statement.keyword(0) {
        CREATE => statement.keyword(1) == UNIQUE,
        ALTER => words.any(|word| matches!(word, UNIQUE | PRIMARY)),
        _ => false,
    }
}

fn controls(statement: &StatementText) -> bool {
    use Keyword::{ABORT, BEGIN, COMMIT, END, ROLLBACK, SAVEPOINT, START, STATEMENT};
    matches!(statement.keyword(0), BEGIN | START | COMMIT | END | ROLLBACK | ABORT | SAVEPOINT)
        && statement.keyword(1) != STATEMENT
}

impl Scripts {
    /// Runs the statements until one fails. Returns the timestamp of the last write, or 0.
    pub(super) async fn run_parts(
        self: &Arc<Self>,
        request: &ExecuteRequest,
        parts: Vec<StatementText>,
        events: &Events,
    ) -> Result<Timestamp, Stop> {
        let mut template = ExecuteRequest { text: String::new(), ..request.clone() };
        let (mut characters, mut written) = (request.text.chars(), Timestamp::default());
        let (mut offset, mut lines, mut columns) = (0, 0, 0);
        for statement in parts {
            for character in characters.by_ref().take(statement.start() - offset) {
                lines += usize::from(character == '\n');
                columns = if character == '\n' { 0 } else { columns + 1 };
            }
            offset = statement.start();
            // Errors keep their positions in the script.
            let text = "\n".repeat(lines) + &" ".repeat(columns) + statement.text();
            let part = ExecuteRequest { text, ..template.clone() };
            written = written.max(Arc::clone(self).run_again(part, events).await?);
            // The session has them now, and may change them.
            template.settings.clear();
        }
        Ok(written)
    }
}
