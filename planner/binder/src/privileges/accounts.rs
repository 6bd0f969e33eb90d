//! The users of a cluster, as far as the planner must know them.

use imbl::OrdMap;
use rainstorm_base::ids::unique_id;
use rainstorm_parser::users::{Role, UserCommand, name_of};

/// The identity and the role of each user. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Accounts {
    by_name: OrdMap<String, (String, Role)>,
    /// The id of the users that a script creates. Its later statements may grant them privileges.
    new_id: String,
}

impl FromIterator<(String, Role)> for Accounts {
    fn from_iter<I: IntoIterator<Item = (String, Role)>>(users: I) -> Self {
        let named =
            |(identity, role): (String, Role)| (name_of(&identity).to_owned(), (identity, role));
        Self { by_name: users.into_iter().map(named).collect(), new_id: String::new() }
    }
}

impl Accounts {
    /// Returns a copy for planning one script.
    #[must_use]
    pub fn for_script(&self) -> Self {
        Self { new_id: unique_id().simple().to_string(), ..self.clone() }
    }

    /// Returns the identity of a user that the script creates.
    #[must_use]
    pub fn new_identity(&self, name: &str) -> String {
        format!("{name}:{}", self.new_id)
    }

    /// Returns the name and the role of each user.
    pub fn all(&self) -> impl Iterator<Item = (&str, Role)> {
        self.by_name.iter().map(|(name, (_, role))| (name.as_str(), *role))
    }

    /// Returns the identity of the user with this name.
    pub fn identity(&self, name: &str) -> Option<&str> {
        self.by_name.get(name).map(|(identity, _)| identity.as_str())
    }

    /// Returns the role of a user, or `None` if the user has been dropped.
    #[must_use]
    pub fn role(&self, identity: &str) -> Option<Role> {
        self.by_name.get(name_of(identity)).filter(|it| it.0 == identity).map(|(_, role)| *role)
    }

    /// Notes what a statement of the script will do.
    pub fn assume(&mut self, command: &UserCommand) {
        match command {
            UserCommand::Create { name, role, .. } => {
                let identity = self.new_identity(name);
                self.by_name.entry(name.clone()).or_insert((identity, *role));
            }
            UserCommand::Alter { name, role: Some(role), .. } => {
                self.by_name.get_mut(name).into_iter().for_each(|account| account.1 = *role);
            }
            UserCommand::Drop { name, .. } => drop(self.by_name.remove(name)),
            UserCommand::Alter { .. } | UserCommand::Show | UserCommand::Token { .. } => {}
        }
    }
}
