//! The session of one statement, as the catalog's tables and functions see it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use datafusion::logical_expr::{LogicalPlan, ScalarUDF};
use rainstorm_binder::context::client::{Client, Introspection};
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::privileges::{Accounts, Holder};
use rainstorm_catalog::{Namespace, PUBLIC};
use rainstorm_parser::error::{SqlError, unsupported};
use rainstorm_parser::pg_schema::host::Host;
use rainstorm_parser::users::{Role, SUBMITTER, User, name_of};
use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::Span;

use super::objects::Objects;
use super::privileges::Login;
use super::settings;

/// The variable that is set in the scripts of a PostgreSQL connection.
pub const POSTGRES_PORT: &str = "client of the PostgreSQL port";
/// The variable with the name under which it has connected. Until there are users, any name is an admin's.
pub const CONNECTED_AS: &str = "name of the client";
/// The name of the role that stands for the admins as an owner.
pub(super) const ADMINS: &str = "rainstorm";

impl Introspection for Snapshot {
    fn user(&self) -> &str {
        &self.user
    }

    fn function(self: Arc<Self>, name: &str) -> Option<Arc<ScalarUDF>> {
        self.bound(name)
    }

    fn evaluate(&self, name: &str, arguments: &[&Value]) -> Result<Expr, SqlError> {
        self.value_of(name, arguments)
    }

    fn with_rows(
        &self,
        plan: LogicalPlan,
        context: QueryContext<'_>,
    ) -> datafusion::common::Result<LogicalPlan> {
        super::scan::with_rows(self, plan, context)
    }
}

/// The definitions, the user and the settings with which a statement begins.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(super) session: Session,
    /// The privileges of the current user.
    pub(super) holder: Holder,
    pub(super) accounts: Accounts,
    /// The name of the current user, which SET ROLE changes.
    pub(super) user: String,
    pub(super) session_user: String,
    pub(super) is_on_postgres_port: bool,
    pub(super) stored_settings: BTreeMap<&'static str, String>,
    host: Option<Arc<dyn Host>>,
    objects: OnceLock<Objects>,
    pub(super) roles: OnceLock<BTreeMap<String, Login>>,
}

impl Snapshot {
    /// `user` is the current user. Without one, the script has the rights of an admin.
    pub(crate) fn new(
        session: &Session,
        user: Option<&User>,
        accounts: &Accounts,
        variables: &BTreeMap<String, String>,
        host: Option<Arc<dyn Host>>,
    ) -> Self {
        let names = [rainstorm_parser::users::USER, SUBMITTER, CONNECTED_AS]
            .map(|name| variables.get(name));
        let session_user =
            names.into_iter().flatten().next().map_or(ADMINS, |login| name_of(login));
        let (identity, role) = user.map_or(("", Role::Admin), |user| (&user.identity, user.role));
        let stored = variables.iter().filter_map(|(name, value)| {
            Some((settings::find(name.strip_prefix(settings::VARIABLE_PREFIX)?)?.0, value.clone()))
        });
        Self {
            session: Session { client: Client::default(), ..session.clone() },
            holder: Holder::new(identity, role, &session.catalog, accounts),
            accounts: accounts.clone(),
            user: user.map_or(session_user, User::name).to_owned(),
            session_user: session_user.to_owned(),
            is_on_postgres_port: variables.contains_key(POSTGRES_PORT),
            stored_settings: stored.collect(),
            host,
            objects: OnceLock::new(),
            roles: OnceLock::new(),
        }
    }

    /// Returns the objects that the user sees.
    pub(super) fn objects(&self) -> &Objects {
        self.objects.get_or_init(|| Objects::of(self))
    }

    pub(super) fn host(&self) -> Result<&dyn Host, SqlError> {
        let missing = || unsupported(Span::empty(), "this function needs the session of a client");
        self.host.as_deref().ok_or_else(missing)
    }

    pub(super) fn is_dump(&self) -> bool {
        settings::is_dump(&self.stored_settings)
    }

    /// Returns the value of one of PostgreSQL's settings.
    pub(super) fn setting(&self, known: settings::Known) -> String {
        let of_session = |key: &str| {
            self.session.settings.changed().find(|(own, _)| *own == key).map(|(_, value)| value)
        };
        settings::value(known, &self.stored_settings, &of_session).into_owned()
    }

    /// Returns the schemas of the search path that exist, and that the user may use.
    pub(super) fn path(&self) -> Vec<&str> {
        let Session { catalog, settings, .. } = &self.session;
        let names =
            settings.search_path().map(|name| if name == "$user" { &self.user } else { name });
        let schemas = names.filter_map(|name| catalog.schema(name));
        let mut path: Vec<_> =
            schemas.filter(|name| self.holder.sees(Namespace::Schema, name)).collect();
        let has_names = settings.search_path().any(|name| !name.is_empty());
        if path.is_empty() && has_names && !settings.is_postgres() {
            path.push(PUBLIC);
        }
        path
    }

    /// Returns the name of an owner or a grantee. `None` is the admins.
    pub(super) fn role_name<'a>(&self, identity: Option<&'a str>) -> &'a str {
        let exists =
            |identity: &&str| !identity.contains(':') || self.accounts.role(identity).is_some();
        identity.filter(exists).map_or(ADMINS, name_of)
    }
}
