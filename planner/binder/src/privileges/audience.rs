//! Decides what errors and warnings may tell a user about the objects of others.

use rainstorm_catalog::{Catalog, Materialization, Namespace, Privilege, TableDefinition};
use rainstorm_core::connector::view_errors;
use rainstorm_core::secret::MASK;
use rainstorm_parser::users::Role;

use super::{Accounts, Holder};

/// The reader of a message. The default one may be told everything.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct Audience(Option<Holder>);

impl Audience {
    /// Returns the audience that a user is now. A dropped user counts as one without a role.
    #[must_use]
    pub fn of(identity: &str, catalog: &Catalog, accounts: &Accounts) -> Self {
        let role = accounts.role(identity).unwrap_or(Role::None);
        Self((role == Role::None).then(|| Holder::new(identity, role, catalog, accounts)))
    }

    /// Returns whether it has only the privileges that were granted to it.
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        self.0.is_some()
    }

    /// Returns whether it may know of the table or view with exactly this name.
    #[must_use]
    pub fn sees(&self, name: &str) -> bool {
        self.0.as_ref().is_none_or(|user| user.sees(Namespace::Relation, name))
    }

    /// Returns whether it may read all rows that the job of a view or a sink reads. The errors of that
    /// job may quote any of them.
    #[must_use]
    pub fn may_read_inputs(&self, view: &str, record: &Materialization) -> bool {
        let Some(user) = &self.0 else { return true };
        self.sees(view) && user.may_read_inputs(view, record)
    }

    /// Masks the names of the hidden objects that a message quotes, unless `statement` has them.
    #[must_use]
    pub fn masked(&self, message: &str, statement: &str) -> String {
        let Some(user) = &self.0 else { return message.to_owned() };
        let is_hidden = |name: &str| {
            let short_name = name.rsplit('.').next().unwrap_or(name);
            let is_seen =
                user.sees(Namespace::Relation, name) && user.sees(Namespace::Schema, name);
            !(is_seen || statement.to_lowercase().contains(&short_name.to_lowercase()))
        };
        // A user or a role may have the name of a hidden table.
        let names_user = |before: &str| before.ends_with("user ") || before.ends_with("role ");
        let parts = message.split('\'');
        let parts = std::iter::once("").chain(parts.clone()).zip(parts);
        let hidden = parts.filter(|(before, part)| !names_user(before) && is_hidden(part));
        // A hint may repeat a name without its quotes.
        hidden.fold(message.to_owned(), |text, (_, name)| {
            let text = text.replace(&format!("'{name}'"), &format!("'{MASK}'"));
            text.replace(&format!(" {name} "), &format!(" {MASK} "))
        })
    }
}

impl Accounts {
    /// Returns why a sink must not write, if its owner may not read its input.
    #[doc(hidden)]
    #[must_use]
    pub fn why_forbidden(&self, sink: &TableDefinition, catalog: &Catalog) -> Option<String> {
        let owner = catalog.owner(Namespace::Relation, &sink.name).filter(|_| sink.is_sink())?;
        let name = rainstorm_parser::users::name_of(owner);
        let Some(holder) = Holder::of(owner, catalog, self) else {
            return Some(format!(
                "its owner '{name}' has been dropped; give it another with ALTER SINK … OWNER TO"
            ));
        };
        let errors = sink.sink_input().filter(|input| view_errors::view_name(input).is_some());
        let mut read = errors.into_iter().chain([&*sink.name]);
        read.find(|name| holder.check(name, Privilege::Select).is_err()).map(|_| {
            format!(
                "its owner '{name}' may not read its input; grant that privilege, or give the sink \
                 another owner with ALTER SINK … OWNER TO"
            )
        })
    }
}
