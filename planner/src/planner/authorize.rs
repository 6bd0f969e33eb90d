//! Plans a statement with the rights of its user.

use super::ScriptPlanner;
use super::writes::is_write;
use crate::access::{Rights, record_owners};
use crate::error::SqlErrors;
use crate::statement::{ParsedStatement, Statement};
use crate::user::User;

impl ScriptPlanner<'_> {
    /// Refuses a statement that the user may not run.
    pub(super) fn authorize(
        &self,
        user: Option<&User>,
        statement: &Statement,
    ) -> Result<(), SqlErrors> {
        let rights = Rights::of(user, &self.session, &self.planner.functions);
        Ok(rights.map_or(Ok(()), |rights| rights.check(statement))?)
    }

    /// Plans a statement if the user may run it, and records the owners of what it defines.
    pub(super) fn statement_of(
        &mut self,
        user: Option<&User>,
        parsed: &ParsedStatement,
    ) -> Result<(), SqlErrors> {
        self.authorize(user, &parsed.statement)?;
        let has_owners =
            user.and_then(User::as_owner).is_some() || self.session.catalog.has_owners();
        // The first UPDATE of a table may redefine the views of others, who keep them.
        let defines = !matches!(parsed.statement, Statement::Query(_) | Statement::Insert(_))
            && !is_write(&parsed.statement);
        if !has_owners || !defines {
            return self.statement(parsed);
        }
        let before = self.session.clone();
        self.statement(parsed)?;
        if let Some(rights) = Rights::of(user, &before, &self.planner.functions) {
            rights.check_changes(&self.session)?;
        }
        record_owners(&before.catalog, &mut self.session.catalog, user, &parsed.statement);
        Ok(())
    }
}
