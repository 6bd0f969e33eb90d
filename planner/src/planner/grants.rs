//! Plans the statements about roles, owners and privileges. They have been authorized.

use std::sync::Arc;

use rainstorm_binder::privileges::{Holder, roles_of};
use rainstorm_catalog::{DefaultGrants, EVERYONE, Grants, Namespace};
use rainstorm_optimizer::steps::Step;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::syntax::{Grant, Granted, Object};
use rainstorm_parser::users::{Role, User, UserCommand, name_of};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::access::CURRENT_USER;

/// The name under which PostgreSQL's catalog shows the admins as an owner.
const ADMINS: &str = "rainstorm";

impl ScriptPlanner<'_> {
    pub(super) fn user_command(
        &mut self,
        command: &UserCommand,
        span: Span,
    ) -> Result<(), SqlErrors> {
        if let UserCommand::Create { name, .. } = command
            && self.session.catalog.shared().id(Namespace::Role, name).is_some()
        {
            let message = format!("role '{name}' already exists");
            return Err(SqlError::at(SqlErrorCode::RoleExists, span, message).into());
        }
        self.accounts.assume(command);
        self.after_inserts(Step::User(command.clone()), span)
    }

    /// Refuses a statement whose effect would end with its script.
    fn check_lasts(&self) -> Result<(), SqlError> {
        if self.session.catalog.inherited().catalog().is_none() {
            return Ok(());
        }
        let message = "a script cannot change roles, owners or privileges";
        let error = SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message);
        Err(error.with_help("a script changes only its own definitions: use `rainstorm sql`"))
    }

    /// Returns the identity of a user, or the name of a role or of PUBLIC.
    pub(super) fn grantee(&self, name: &Ident) -> Result<String, SqlError> {
        let current = self.user.as_ref().filter(|_| CURRENT_USER.contains(&name.value.as_str()));
        let found = (current.map(|user| user.identity.as_str()))
            .or((name.value == EVERYONE).then_some(EVERYONE))
            .or_else(|| self.session.catalog.shared().declared(Namespace::Role, &name.value))
            .or_else(|| self.accounts.identity(&name.value));
        found.map(str::to_owned).ok_or_else(|| {
            let message = format!("there is no user or role '{}'", name.value);
            SqlError::at(SqlErrorCode::UnknownRole, name.span, message)
        })
    }

    /// Returns the owner that a name stands for, which is `None` for the admins.
    pub(super) fn owner(&self, name: &Ident) -> Result<Option<String>, SqlError> {
        match self.grantee(name) {
            Ok(owner) if owner == EVERYONE => {
                Err(unsupported(name.span, "PUBLIC cannot be an owner"))
            }
            Ok(owner) => Ok(Some(owner).filter(|it| self.accounts.role(it) != Some(Role::Admin))),
            Err(_) if name.value == ADMINS || CURRENT_USER.contains(&name.value.as_str()) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the exact name of a table or view of the shared catalog.
    fn shared_relation(&self, name: &Ident) -> Result<String, SqlErrors> {
        let relation = self.relation(name)?;
        if relation.is_temporary() || self.session.catalog.exact_relation(relation.name()).is_none()
        {
            let message = "a temporary or system table has no owner and no privileges";
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, name.span, message).into());
        }
        Ok(relation.name().to_owned())
    }

    pub(super) fn set_owner(&mut self, object: &Object, to: &Ident) -> Result<(), SqlErrors> {
        self.check_lasts()?;
        let (space, name) = match object {
            Object::Relation(it)
                if it.if_exists && self.session.relation(&it.name.value).is_none() =>
            {
                self.push(Step::Done { message: format!("{} does not exist", it.name.value) });
                return Ok(());
            }
            Object::Relation(relation) => {
                (Namespace::Relation, self.shared_relation(&relation.name)?)
            }
            Object::Schema(schema) => (Namespace::Schema, self.schema(schema)?),
        };
        let owner = self.owner(to)?;
        self.session.catalog.change_access(space, &name, |access| access.owner.clone_from(&owner));
        let shown = owner.as_deref().map_or("the admins", name_of);
        self.push(Step::Done { message: format!("{name} now belongs to {shown}") });
        if owner
            .as_deref()
            .and_then(|it| self.holder_of(it))
            .is_some_and(|it| !it.owns(space, &name))
        {
            let message = format!(
                "{shown} is a reader, and can change '{name}' only with CREATE on its schema"
            );
            self.push(Step::Warning { message });
        }
        Ok(())
    }

    pub(super) fn holder_of(&self, grantee: &str) -> Option<Holder> {
        Holder::of(grantee, &self.session.catalog, &self.accounts)
    }

    pub(super) fn create_role(
        &mut self,
        name: &Ident,
        if_not_exists: bool,
    ) -> Result<String, SqlErrors> {
        self.check_lasts()?;
        if self.grantee(name).is_ok() || CURRENT_USER.contains(&name.value.as_str()) {
            let message = format!("a user or role '{}' already exists", name.value);
            if if_not_exists {
                return Ok(message);
            }
            return Err(SqlError::at(SqlErrorCode::RoleExists, name.span, message).into());
        }
        self.session.catalog.put_role(&name.value);
        Ok(format!("role {} created", name.value))
    }

    /// Drops a role with its grants, so that a later role of its name has none.
    pub(super) fn drop_role(&mut self, name: &Ident, if_exists: bool) -> Result<String, SqlErrors> {
        self.check_lasts()?;
        let (catalog, role) = (&mut self.session.catalog, name.value.as_str());
        if catalog.id(Namespace::Role, role).is_none() {
            let is_user = self.accounts.identity(role).is_some();
            if if_exists && !is_user {
                return Ok(format!("role {role} does not exist"));
            }
            let error = SqlError::at(
                SqlErrorCode::UnknownRole,
                name.span,
                format!("there is no role '{role}'"),
            );
            return Err(error.with_better_help(is_user.then(|| "use DROP USER".to_owned())).into());
        }
        let before = catalog.clone();
        let forget = |defaults: &mut DefaultGrants| {
            for grants in defaults.values_mut() {
                grants.remove(role);
            }
            defaults.retain(|owner, grants| owner != role && !grants.is_empty());
        };
        for (space, object) in before.names() {
            if before.owner(space, object) == Some(role) {
                let message = format!("cannot drop role '{role}': it owns '{object}'");
                let error = SqlError::at(SqlErrorCode::HasDependents, name.span, message);
                return Err(error.with_help("change the owner with ALTER … OWNER TO").into());
            }
            catalog.change_access(space, object, |access| {
                access.grants.remove(role);
                forget(&mut access.defaults);
            });
        }
        forget(Arc::make_mut(&mut catalog.default_grants));
        catalog.remove_exact(Namespace::Role, role);
        Ok(format!("role {role} dropped"))
    }

    pub(super) fn grant(&mut self, grant: &Grant) -> Result<(), SqlErrors> {
        self.check_lasts()?;
        let grantees =
            grant.grantees.iter().map(|it| self.grantee(it)).collect::<Result<Vec<_>, _>>()?;
        let apply = |grants: &mut Grants| {
            for (grantee, privilege) in
                grantees.iter().flat_map(|it| grant.privileges.iter().map(move |p| (it, p)))
            {
                grants.set(grantee, *privilege, grant.is_granted);
            }
        };
        let (space, names) = self.objects_of(grant, &grantees)?;
        if let Granted::Future { owners, .. } = &grant.on {
            self.change_defaults(owners, &names, &apply)?;
        } else {
            for name in &names {
                self.session.catalog.change_access(space, name, |access| apply(&mut access.grants));
            }
        }
        let message = if grant.is_granted { "granted" } else { "revoked" }.to_owned();
        self.push(Step::Done { message });
        let warning = match &grant.on {
            Granted::Unrestricted(reason) => Some(format!("this has no effect: {reason}")),
            Granted::Future { .. } => None,
            _ if grant.is_granted => None,
            _ => self.kept_privilege(grant, &grantees, space, &names),
        };
        if let Some(message) = warning {
            self.push(Step::Warning { message });
        }
        Ok(())
    }

    /// Returns the exact names of the objects of a grant, or of the schemas of default privileges.
    fn objects_of(
        &self,
        grant: &Grant,
        grantees: &[String],
    ) -> Result<(Namespace, Vec<String>), SqlErrors> {
        let schemas =
            |names: &[Ident]| names.iter().map(|it| self.schema(it)).collect::<Result<Vec<_>, _>>();
        Ok(match &grant.on {
            Granted::Relations(names) => (
                Namespace::Relation,
                names.iter().map(|it| self.shared_relation(it)).collect::<Result<_, _>>()?,
            ),
            Granted::RelationsIn(names) => {
                let catalog = &self.session.catalog;
                let is_type = |name: &String| {
                    catalog.exact_relation(name).is_some_and(|found| found.as_enum().is_some())
                };
                let relations = |schema: &String| {
                    catalog.relations_in(schema).into_iter().filter(|name| !is_type(name))
                };
                (Namespace::Relation, schemas(names)?.iter().flat_map(relations).collect())
            }
            Granted::Schemas(names) | Granted::Future { schemas: names, .. } => {
                (Namespace::Schema, schemas(names)?)
            }
            Granted::Roles(names) => {
                let roles =
                    names.iter().map(|name| self.granted_role(name, grantees, grant.is_granted));
                (Namespace::Role, roles.collect::<Result<_, _>>()?)
            }
            Granted::Functions(names) => (
                Namespace::Function,
                names.iter().map(|it| self.python_function(it)).collect::<Result<_, _>>()?,
            ),
            Granted::Unrestricted(_) => (Namespace::Relation, Vec::new()),
        })
    }

    /// Returns the exact name of a Python function of the shared catalog.
    fn python_function(&self, name: &Ident) -> Result<String, SqlError> {
        let Some(function) = self.session.catalog.function(&name.value) else {
            let message = format!("there is no function '{}'", name.value);
            return Err(SqlError::at(SqlErrorCode::UnknownFunction, name.span, message));
        };
        function.python.as_ref().map(|_| function.name.clone()).ok_or_else(|| {
            unsupported(name.span, "a privilege on a SQL function is not supported")
                .with_help("every user may call every SQL function")
        })
    }

    fn granted_role(
        &self,
        name: &Ident,
        members: &[String],
        is_granted: bool,
    ) -> Result<String, SqlError> {
        let (catalog, role) = (&self.session.catalog, &name.value);
        if catalog.id(Namespace::Role, role).is_none() {
            let error = SqlError::at(
                SqlErrorCode::UnknownRole,
                name.span,
                format!("there is no role '{role}'"),
            );
            return Err(error.with_better_help(
                Role::named(role).map(|_| format!("use ALTER USER … ROLE {role}")),
            ));
        }
        let above = roles_of(role, catalog);
        match members.iter().find(|it| *it == role || *it == EVERYONE || above.contains(*it)) {
            Some(member) if is_granted => {
                let message =
                    format!("'{member}' cannot become a member of '{role}', which belongs to it");
                Err(SqlError::at(SqlErrorCode::InvalidStatement, name.span, message))
            }
            _ => Ok(role.clone()),
        }
    }

    fn change_defaults(
        &mut self,
        owners: &[Ident],
        schemas: &[String],
        apply: &dyn Fn(&mut Grants),
    ) -> Result<(), SqlError> {
        let mut owners =
            owners.iter().map(|name| self.owner(name)).collect::<Result<Vec<_>, _>>()?;
        if owners.is_empty() {
            owners.push(self.user.as_ref().and_then(User::as_owner).map(str::to_owned));
        }
        let change = |defaults: &mut DefaultGrants| {
            for owner in &owners {
                apply(defaults.entry(owner.clone().unwrap_or_default()).or_default());
            }
            defaults.retain(|_, grants| !grants.is_empty());
        };
        let catalog = &mut self.session.catalog;
        if schemas.is_empty() {
            change(Arc::make_mut(&mut catalog.default_grants));
        }
        for schema in schemas {
            catalog.change_access(Namespace::Schema, schema, |access| change(&mut access.defaults));
        }
        Ok(())
    }

    /// Returns a warning if a grantee still has a privilege that has been revoked.
    fn kept_privilege(
        &self,
        grant: &Grant,
        grantees: &[String],
        space: Namespace,
        names: &[String],
    ) -> Option<String> {
        grantees.iter().filter_map(|grantee| self.holder_of(grantee)).find_map(|holder| {
            let mut pairs =
                names.iter().flat_map(|name| grant.privileges.iter().map(move |it| (name, *it)));
            let (name, privilege) =
                pairs.find(|(name, privilege)| holder.has(space, name, *privilege))?;
            let cause = match holder.role {
                _ if holder.role != Role::Admin && holder.owns(space, name) => {
                    "it is the owner".to_owned()
                }
                Role::None => "that is granted to PUBLIC or to one of its roles".to_owned(),
                role => format!("it has the role {}, or another grant", role.name()),
            };
            Some(format!("{} still has {} on '{name}': {cause}", holder.name(), privilege.name()))
        })
    }
}
