//! Plans a statement with the search path and the rights of its user.

use std::collections::BTreeMap;

use rainstorm_binder::context::shadowing::SetAside;
use rainstorm_binder::context::{SearchPath, Session};
use rainstorm_binder::privileges::{self, Holder};
use rainstorm_catalog::Namespace;
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::error::{SqlError, SqlErrorCode, unsupported};
use rainstorm_parser::parse::names::Qualified;
use rainstorm_parser::settings::{ROLE_SETTING, Settings};
use rainstorm_parser::syntax::{ParsedStatement, Statement};
use rainstorm_parser::users::STAGED_FILE;
use rainstorm_parser::users::{Role, SUBMITTER, User};
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use super::prepared::is_named;
use super::writes::is_write;
use crate::access::{self, Rights, record_owners};
use crate::pg_catalog::{CONNECTED_AS, Client, Snapshot};

impl ScriptPlanner<'_> {
    /// Takes the user from the variables of the script.
    pub(super) fn set_user(&mut self, variables: &BTreeMap<String, String>) {
        self.user = User::of(variables);
        self.variables.clone_from(variables);
        let name = self.user.as_ref().map(|user| user.name().to_owned());
        self.user_schema = name.or_else(|| variables.get(SUBMITTER).cloned());
    }

    /// Returns the user of the script, or the role that these settings name.
    pub(super) fn current_user(&self, settings: &Settings) -> Result<Option<User>, SqlError> {
        let (login, catalog) = (User::of(&self.variables), self.session.catalog.shared());
        let name = settings.get(ROLE_SETTING).unwrap_or_default().to_lowercase();
        let own =
            login.as_ref().map(User::name).or(self.variables.get(CONNECTED_AS).map(String::as_str));
        if name == "none" || Some(name.as_str()) == own {
            return Ok(login);
        }
        let identity =
            catalog.declared(Namespace::Role, &name).or_else(|| self.accounts.identity(&name));
        let Some(role) =
            identity.and_then(|identity| Holder::of(identity, catalog, &self.accounts))
        else {
            return Err(SqlError::at(
                SqlErrorCode::InvalidSetting,
                Span::empty(),
                format!("there is no role '{name}'"),
            ));
        };
        if let Some(user) = &login {
            let holder = Holder::new(&user.identity, user.role, catalog, &self.accounts);
            if !holder.is(&role.identity) {
                return Err(holder.lacking(&format!("is not a member of '{name}'")));
            }
        }
        Ok(Some(User {
            identity: role.identity,
            role: role.role,
            staged_file: self.variables.get(STAGED_FILE).cloned(),
        }))
    }

    /// Chooses the current user of the next statement, and shows it the session through the catalog.
    pub(super) fn begin_statement(
        &mut self,
        statement: Option<&Statement>,
    ) -> Result<(), SqlError> {
        // These let a session leave a role that it has lost.
        let is_free = matches!(
            statement,
            Some(Statement::Set { .. } | Statement::Reset(_) | Statement::Transaction(_))
        );
        self.user = match self.current_user(&self.session.settings) {
            Err(_) if is_free => User::of(&self.variables),
            user => user.map_err(|error| error.with_help("use RESET ROLE"))?,
        };
        let login = User::of(&self.variables).map(|login| login.identity);
        let is_role = |user: &&User| !is_free && Some(&user.identity) != login.as_ref();
        self.planner.needs.act_as(self.user.as_ref().filter(is_role));
        let snapshot = Snapshot::new(
            &self.session,
            self.user.as_ref(),
            &self.accounts,
            &self.variables,
            self.planner.host.clone(),
        );
        self.session.client = Client::of(std::sync::Arc::new(snapshot));
        Ok(())
    }

    /// Refuses a statement whose jobs, from this step on, would need what only the leader has.
    pub(super) fn check_runs_on_leader(
        &self,
        first: usize,
        pending: usize,
    ) -> Result<(), SqlError> {
        let has_job = self.pending.len() > pending
            || self.steps.iter().skip(first).any(|timed| matches!(timed.step, Step::Job(_)));
        if !(has_job && self.session.client.needs_leader()) {
            return Ok(());
        }
        let message = "the tables and functions of pg_catalog, and sequences, are not supported in a statement that runs as a job";
        Err(unsupported(Span::empty(), message)
            .with_help("read bounded tables, and write a table without a connector"))
    }

    pub(super) fn search_path(&self) -> SearchPath<'_> {
        SearchPath::of(&self.session, self.user_schema.as_deref())
    }

    /// Plans a statement with `plan`, once its names no longer depend on the search path.
    pub(super) fn with_full_names(
        &mut self,
        parsed: &ParsedStatement,
        qualified: &Qualified,
        plan: impl FnOnce(&mut Self, &ParsedStatement) -> Result<(), SqlErrors>,
    ) -> Result<(), SqlErrors> {
        let mut parsed = self.search_path().apply(parsed, qualified)?;
        rainstorm_binder::resolve::bind_objects(&self.session, &mut parsed)?;
        let Some((aside, parsed)) = SetAside::new(&mut self.session, &parsed, qualified)? else {
            return plan(self, &parsed);
        };
        let planned = plan(self, &parsed);
        aside.restore(&mut self.session);
        planned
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
        let variables = &self.variables;
        Some(Rights {
            user: self.user.as_ref()?,
            holder: holder?,
            needs,
            session,
            functions,
            variables,
        })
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
        if self.skips_other_case(statement)? {
            return Ok(());
        }
        let _blind = access::reads_no_rows(statement).then(privileges::unrestricted);
        // The first UPDATE of a table may redefine the views of others, who keep them.
        if matches!(statement, Statement::Query(_) | Statement::Insert(_))
            || is_write(statement)
            || is_named(statement)
            || access::reads_no_rows(statement)
        {
            return self.statement(parsed);
        }
        self.prepare_new_names(statement)?;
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
