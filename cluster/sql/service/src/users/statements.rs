//! Runs CREATE USER, ALTER USER, DROP USER and SHOW USERS. The planner has authorized them.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use rainstorm_core::{Error, Result};
use rainstorm_planner::users::{Password, Role, User, UserCommand, name_of};
use rainstorm_proto::client::execute_event::Event;

use super::logged_name;
use super::scram::{ITERATIONS_MAX, MECHANISM, Verifier, random};
use super::store::{Account, Accounts, Users, unknown};
use crate::events::{Events, Stop, send, show};
use crate::planning_threads::on_thread;

impl Users {
    /// Runs a statement of the user `by`. `planned` has the identities that its script has assumed.
    pub(crate) async fn execute(
        &self,
        command: UserCommand,
        by: Option<&User>,
        planned: &rainstorm_planner::Accounts,
        events: &Events,
    ) -> Result<(), Stop> {
        // An admin cannot lock itself out by mistake.
        let check_other = |name: &str, action: &str| match by {
            Some(user) if user.name() == name => {
                Err(Error::Invalid(format!("a user cannot {action}; ask another admin")))
            }
            _ => Ok(()),
        };
        let message = match command {
            UserCommand::Create { name, password, role, if_not_exists } => {
                self.create(planned.new_identity(&name), password, role, if_not_exists).await?
            }
            UserCommand::Alter { name, password, role } => {
                role.map_or(Ok(()), |_| check_other(&name, "change its own role"))?;
                self.alter(&name, password, role).await?
            }
            UserCommand::Drop { name, if_exists } => {
                check_other(&name, "drop itself")?;
                match self.update(|users| Ok(users.remove(&name))).await? {
                    Some(_) => format!("user {name} dropped"),
                    None if if_exists => format!("user {name} does not exist"),
                    None => return Err(unknown(&name).into()),
                }
            }
            UserCommand::Token { action, user } => {
                return self.manage_tokens(action, (user, by), self.clock.now_ms(), events).await;
            }
            UserCommand::Show => {
                let accounts = self.accounts().await?;
                let rows = rows_of(accounts.iter().map(|(name, it)| (&**name, &*it.role)))?;
                return show(events, rows.schema(), vec![rows]).await;
            }
        };
        tracing::info!(user = logged_name(by), change = message, "DDL");
        send(events, Event::Message(message)).await
    }

    async fn create(
        &self,
        identity: String,
        password: Password,
        role: Role,
        if_not_exists: bool,
    ) -> Result<String> {
        let name = name_of(&identity);
        let account = Account {
            identity: identity.clone(),
            role: role.name().to_owned(),
            verifier: verifier_of(password).await?,
            tokens: BTreeMap::new(),
        };
        let create = |users: &mut Accounts| {
            if users.contains_key(name) {
                let exists = format!("user '{name}' already exists");
                return if if_not_exists { Ok(exists) } else { Err(Error::Invalid(exists)) };
            }
            users.insert(name.to_owned(), account);
            Ok(format!("user {name} created with the role {}", role.name()))
        };
        self.update(create).await
    }

    async fn alter(
        &self,
        name: &str,
        password: Option<Password>,
        role: Option<Role>,
    ) -> Result<String> {
        let verifier = match password {
            Some(password) => Some(verifier_of(password).await?),
            None => None,
        };
        let alter = |users: &mut Accounts| {
            let account = users.get_mut(name).ok_or_else(|| unknown(name))?;
            let mut changes = Vec::new();
            if let Some(verifier) = verifier {
                account.verifier = verifier;
                changes.push("a new password".to_owned());
            }
            if let Some(role) = role {
                role.name().clone_into(&mut account.role);
                changes.push(format!("the role {}", role.name()));
            }
            Ok(format!("user {name} has {}", changes.join(" and ")))
        };
        self.update(alter).await
    }
}

/// Returns the result of SHOW USERS for these names and roles.
pub(crate) fn rows_of<'a>(
    users: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<RecordBatch> {
    let (names, roles): (Vec<_>, Vec<_>) = users.into_iter().unzip();
    let column = |values: Vec<&str>| Arc::new(StringArray::from(values)) as ArrayRef;
    RecordBatch::try_from_iter([("name", column(names)), ("role", column(roles))])
        .map_err(|error| Error::compute("list the users", error))
}

/// Hashes a password, unless the client has done so.
async fn verifier_of(Password(text): Password) -> Result<String> {
    if text.starts_with(&format!("{MECHANISM}$")) {
        let message = format!("the verifier is malformed, or has over {ITERATIONS_MAX} iterations");
        return Verifier::parse(&text).map(|it| it.to_string()).ok_or(Error::Invalid(message));
    }
    let salt = random()?;
    Ok(on_thread(move || Verifier::of(&text, &salt)).await?.to_string())
}
