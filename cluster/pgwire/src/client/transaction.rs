//! Runs the statements of a client that control transactions.
//!
//! In PostgreSQL's dialect the leader runs them. In the other dialects each statement takes effect when
//! it ends, and they only decide how long cursors and portals stay open.

use pgwire::messages::response::TransactionStatus;
use rainstorm_planner::prepared::StatementText;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::sql_state;

use super::Client;
use crate::command::{Command, Control};
use crate::cursor::Cursor;

/// What a client knows of the transaction that it has begun.
#[derive(Default)]
pub(super) struct Block {
    /// Whether it has begun in a dialect without transactions.
    is_imitated: bool,
    /// Whether a statement has changed something since then.
    pub(super) has_written: bool,
    /// Whether a statement of a real transaction has failed.
    is_aborted: bool,
    /// The settings that it has changed, oldest first.
    changed: Vec<Changed>,
}

struct Changed {
    name: &'static str,
    before: Option<String>,
    /// Whether the statement was SET LOCAL, which a commit undoes too.
    is_local: bool,
}

impl Client {
    pub(crate) fn is_in_transaction(&self) -> bool {
        self.block.is_imitated || self.session.transaction().is_some()
    }

    pub(super) fn status(&self) -> TransactionStatus {
        match (self.is_in_transaction(), self.block.is_aborted) {
            (false, _) => TransactionStatus::Idle,
            (true, false) => TransactionStatus::Transaction,
            (true, true) => TransactionStatus::Error,
        }
    }

    /// Aborts a real transaction after an error, and rolls back an implicit one.
    pub(crate) async fn fail(&mut self) {
        self.roll_back_implicit().await;
        self.block.is_aborted = self.session.transaction().is_some();
    }

    /// Refuses a command that an aborted transaction does not accept.
    pub(crate) fn check_not_aborted(&self, command: &Command) -> Result<()> {
        use Control::{Commit, Rollback, RollbackTo};
        let is_accepted =
            matches!(command, Command::Empty | Command::Control(Commit | Rollback | RollbackTo, _));
        if is_accepted || !self.block.is_aborted {
            return Ok(());
        }
        let message =
            "current transaction is aborted, commands ignored until end of transaction block";
        Err(StatementError::new(sql_state::IN_FAILED_TRANSACTION, message))
    }

    /// Runs a statement that controls transactions, and returns its tag.
    pub(super) async fn control(
        &mut self,
        mut control: Control,
        sql: &StatementText,
    ) -> Result<&'static str> {
        if self.block.is_imitated || !(self.session.is_postgres() || self.is_in_transaction()) {
            return self.imitate(control);
        }
        let mut statements = vec![sql.clone()];
        if control == Control::Commit && self.block.is_aborted {
            (control, statements) = (Control::Rollback, StatementText::split("ROLLBACK")?);
        }
        let mut outcome = Ok(());
        for statement in &statements {
            outcome = match self.session.execute(statement, &[]).await {
                Ok(execution) => Cursor::open(execution, &mut self.out).await.map(drop),
                Err(error) => Err(error),
            };
        }
        if self.session.transaction().is_some() {
            self.session.forget_implicit();
        }
        if matches!(control, Control::Commit | Control::Rollback) {
            self.session.abandon_transaction();
            self.end_block(control == Control::Commit && outcome.is_ok()).await?;
        }
        self.block.is_aborted &= outcome.is_err();
        outcome.map(|()| control.tag())
    }

    async fn end_block(&mut self, is_committed: bool) -> Result<()> {
        self.close_cursors_of_transaction();
        self.block = Block { changed: std::mem::take(&mut self.block.changed), ..Block::default() };
        self.restore_settings(is_committed).await
    }

    /// Makes the changes of settings permanent.
    pub(super) fn keep_settings(&mut self) {
        self.block.changed.clear();
    }

    /// Undoes the changes of settings that do not outlast their transaction.
    pub(super) async fn restore_settings(&mut self, is_committed: bool) -> Result<()> {
        let (changed, mut kept) = (std::mem::take(&mut self.block.changed), Vec::new());
        for Changed { name, before, is_local } in changed.into_iter().rev() {
            if is_committed && !is_local {
                kept.push(name);
            } else if !kept.contains(&name) {
                self.settings.set(&mut self.session, name, before.as_deref()).await?;
            }
        }
        Ok(())
    }

    fn imitate(&mut self, control: Control) -> Result<&'static str> {
        if self.block.has_written
            && matches!(control, Control::Rollback | Control::RollbackTo)
            && self.block.is_imitated
        {
            let text = "ROLLBACK cannot undo a write: each statement takes effect when it ends";
            self.out.warning(text)?;
        }
        match control {
            Control::Begin | Control::Start if !self.block.is_imitated => {
                self.block = Block { is_imitated: true, ..Block::default() };
            }
            Control::Commit | Control::Rollback => {
                self.block = Block::default();
                self.close_cursors_of_transaction();
            }
            _ => {}
        }
        Ok(if control == Control::Start { Control::Begin } else { control }.tag())
    }

    /// Changes a setting of PostgreSQL, or resets it if `value` is `None`.
    pub(super) async fn set(
        &mut self,
        name: &'static str,
        value: Option<&str>,
        is_local: bool,
    ) -> Result<()> {
        if self.session.transaction().is_some() || (!is_local && self.has_implicit_transactions()) {
            let before = self.settings.explicit(&self.session, name);
            self.block.changed.push(Changed { name, before, is_local });
        } else if is_local && self.session.is_postgres() && !self.block.is_imitated {
            return self.out.warning("SET LOCAL has no effect outside a transaction");
        } else if is_local {
            return Err(StatementError::unsupported("SET LOCAL").with_hint("use SET and RESET"));
        }
        self.settings.set(&mut self.session, name, value).await
    }
}
