//! Makes the statements before one Sync, or in one simple query, an implicit transaction.
//!
//! The leader learns of the transaction only at the first statement that may write, and not at all if that
//! statement is the last. A single statement thus runs as it does in the other dialects.

use rainstorm_planner::prepared::StatementText;
use rainstorm_sql_service::service::error::Result;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

use super::Client;
use crate::command::{Command, Control};

/// What follows a command in its message or its batch.
#[derive(Clone, Copy)]
pub(crate) enum Following<'a> {
    /// Sync, or the end of a simple query that has no other command.
    Nothing,
    /// The rest of a simple query that has several commands. It may be empty.
    Commands(&'a [Command]),
    /// Messages that may run more commands.
    Unknown,
}

impl Client {
    /// Begins or ends the implicit transaction as the next command needs it.
    pub(super) async fn prepare_implicit(
        &mut self,
        command: &Command,
        following: Following<'_>,
    ) -> Result<()> {
        if !self.has_implicit_transactions() {
            return self.commit_implicit().await;
        }
        let later = if let Following::Commands(later) = following { later } else { &[] };
        match command {
            // Release 0.3 committed each statement, and a later query must still find those rows.
            Command::Control(Control::Begin | Control::Start | Control::Rollback, _)
                if later.iter().any(may_need_committed_rows) =>
            {
                self.commit_implicit().await
            }
            Command::Control(Control::Begin | Control::Start, _) => {
                self.keep_settings();
                Ok(())
            }
            Command::Control(Control::Rollback, _) => {
                self.keep_settings();
                self.session.roll_back_implicit().await;
                Ok(())
            }
            Command::Control(Control::Commit, _) | Command::DiscardAll => {
                self.commit_implicit().await
            }
            _ if needs_transaction(command, following) => {
                Box::pin(self.session.begin_implicit()).await
            }
            _ => Ok(()),
        }
    }

    pub(super) fn has_implicit_transactions(&self) -> bool {
        self.session.allows_implicit() && !self.is_in_transaction()
    }

    /// Commits the implicit transaction, if there is one.
    pub(crate) async fn commit_implicit(&mut self) -> Result<()> {
        self.session.commit_implicit().await?;
        if !self.is_in_transaction() {
            self.keep_settings();
        }
        Ok(())
    }

    /// Rolls back the implicit transaction after an error, with the settings that it has changed.
    pub(super) async fn roll_back_implicit(&mut self) {
        self.session.roll_back_implicit().await;
        if !self.is_in_transaction() {
            // The client is told the settings that remain.
            drop(self.restore_settings(false).await);
        }
    }
}

fn needs_transaction(command: &Command, following: Following<'_>) -> bool {
    match (command, following) {
        (_, Following::Nothing) => false,
        (Command::Sql(sql), Following::Commands([])) => sql.keyword(0) == Keyword::LOCK,
        (_, Following::Commands([])) => false,
        (Command::CopyIn(..), _) => true,
        _ => command.sql().is_some_and(may_write),
    }
}

/// Returns whether a statement may change or lock rows.
fn may_write(sql: &StatementText) -> bool {
    use Keyword::{DELETE, EXECUTE, INSERT, LOCK, SHARE, TRUNCATE, UPDATE};
    matches!(sql.keyword(0), TRUNCATE | LOCK | EXECUTE)
        || sql.defines()
        || has_any(sql, &[INSERT, UPDATE, DELETE, SHARE]) || sql.tokens().any(|token| matches!(token, Token::Word(word) if word.value.to_lowercase().contains("advisory_xact")))
}

/// Returns whether a command may fail or return other rows if earlier writes are not committed.
fn may_need_committed_rows(command: &Command) -> bool {
    match command {
        Command::Control(control, _) => *control == Control::Set,
        _ => command.sql().is_some_and(|sql| {
            if sql.is_query() {
                return has_any(sql, &[Keyword::FROM]);
            }
            let is_plain_write = sql.write_verb().is_some() && !has_any(sql, &[Keyword::RETURNING]);
            !is_plain_write || has_any(sql, &[Keyword::SELECT])
        }),
    }
}

fn has_any(sql: &StatementText, keywords: &[Keyword]) -> bool {
    sql.tokens().any(|token| matches!(token, Token::Word(word) if keywords.contains(&word.keyword)))
}
