//! Plans a statement with the search path and the rights of its user.

use std::collections::BTreeMap;

use super::ScriptPlanner;
use super::prepared::is_named;
use super::writes::is_write;
use crate::access::{self, Rights, record_owners};
use crate::context::{SearchPath, Session};
use crate::error::SqlErrors;
use crate::privileges::{self, Holder};
use crate::syntax::{ParsedStatement, Statement};
use crate::users::{Role, SUBMITTER, User};

impl ScriptPlanner<'_> {
    /// Takes the user from the variables of the script.
    pub(super) fn set_user(&mut self, variables: &BTreeMap<String, String>) {
        self.user = User::of(variables);
        let name = self.user.as_ref().map(|user| user.name().to_owned());
        self.user_schema = name.or_else(|| variables.get(SUBMITTER).cloned());
    }

    pub(super) fn search_path(&self) -> SearchPath<'_> {
        SearchPath::of(&self.session, self.user_schema.as_deref())
    }

    /// Returns the user with its privileges, or `None` if nothing is restricted.
    pub(super) fn holder(&self) -> Option<Holder> {
        let user = self.user.as_ref().filter(|user| user.role != Role::Admin)?;
        Some(Holder::new(&user.identity, user.role, &self.session.catalog, &self.accounts))
    }

    fn rights<'r>(
        &'r self,
        holder: Option<&'r Holder>,
        session: &'r Session,
    ) -> Option<Rights<'r>> {
        let (needs, functions) = (&self.planner.needs, &*self.planner.functions);
        Some(Rights { user: self.user.as_ref()?, holder: holder?, needs, session, functions })
    }

    /// Refuses a statement that the user may not run. Until the result is dropped, what is planned can
    /// read only what the user may.
    pub(super) fn authorize(
        &self,
        holder: Option<&Holder>,
        statement: &Statement,
    ) -> Result<impl Sized + use<>, SqlErrors> {
        self.rights(holder, &self.session).map_or(Ok(()), |rights| rights.check(statement))?;
        Ok(privileges::as_user(holder, &self.session.catalog, &self.planner.needs))
    }

    /// Plans a statement if the user may run it, and records the owners of what it defines.
    pub(super) fn authorized_statement(
        &mut self,
        parsed: &ParsedStatement,
    ) -> Result<(), SqlErrors> {
        let (statement, holder) = (&parsed.statement, self.holder());
        let _reading = self.authorize(holder.as_ref(), statement)?;
        let _blind = access::reads_no_rows(statement).then(privileges::unrestricted);
        // The first UPDATE of a table may redefine the views of others, who keep them.
        if matches!(statement, Statement::Query(_) | Statement::Insert(_))
            || is_write(statement)
            || is_named(statement)
            || access::reads_no_rows(statement)
        {
            return self.statement(parsed);
        }
        let before = self.session.clone();
        self.statement(parsed)?;
        self.check_external_names(&before)?;
        if let Some(rights) = self.rights(holder.as_ref(), &before) {
            rights.check_changes(statement, &self.session)?;
        }
        record_owners(&before.catalog, &mut self.session.catalog, self.user.as_ref(), statement);
        Ok(())
    }
}
