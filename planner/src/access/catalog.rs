//! Checks the statements about schemas, roles and privileges.

use rainstorm_catalog::{EVERYONE, Namespace};
use rainstorm_parser::syntax::{CatalogCommand, Granted, Listing, Object};
use rainstorm_parser::users::Role;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::{CURRENT_USER, Checked, Rights, only_admins};

impl Rights<'_> {
    pub(super) fn check_catalog_command(self, command: &CatalogCommand) -> Checked {
        match command {
            CatalogCommand::CreateSchema { owner, .. } if self.user.role >= Role::Writer => {
                owner.iter().try_for_each(|owner| self.check_is(owner))
            }
            CatalogCommand::CreateSchema { .. } => {
                Err(self.holder.lacking("needs the role writer to create a schema"))
            }
            CatalogCommand::DropSchema { name, .. } | CatalogCommand::RenameSchema { name, .. } => {
                self.check_owns_schema(name)
            }
            // The new name is checked afterwards.
            CatalogCommand::Move { relation, .. } => self.check_owns(&relation.name),
            CatalogCommand::SetOwner { object, owner } => {
                match object {
                    Object::Relation(relation) => self.check_owns(&relation.name)?,
                    Object::Schema(name) => self.check_owns_schema(name)?,
                }
                // A view would read with the rights of another user.
                self.check_is(owner)
            }
            CatalogCommand::External(name, _) => {
                Err(only_admins(name.span, "use external catalogs"))
            }
            CatalogCommand::Grant(grant) => self.check_grant(&grant.on),
            CatalogCommand::CreateRole { .. } | CatalogCommand::DropRole { .. } => {
                Err(only_admins(Span::empty(), "manage roles"))
            }
            CatalogCommand::Show(Listing::Privileges(Some(user))) => self.check_is(user),
            // EXECUTE checks the statement that it runs.
            CatalogCommand::Named(_)
            | CatalogCommand::Use(_)
            | CatalogCommand::ShowIn(..)
            | CatalogCommand::Show(_) => Ok(()),
        }
    }

    fn check_grant(self, on: &Granted) -> Checked {
        let catalog = &self.session.catalog;
        match on {
            Granted::Relations(names) => names.iter().try_for_each(|name| self.check_owns(name)),
            Granted::RelationsIn(schemas) => {
                let schemas = schemas.iter().filter_map(|name| catalog.schema(&name.value));
                let mut names = schemas.flat_map(|schema| catalog.relations_in(schema));
                names.try_for_each(|name| self.check_owner(Namespace::Relation, &name))
            }
            Granted::Schemas(names) => {
                names.iter().try_for_each(|name| self.check_owns_schema(name))
            }
            Granted::Functions(_) => {
                Err(only_admins(Span::empty(), "grant the calls of a function"))
            }
            Granted::Roles(_) => Err(only_admins(Span::empty(), "manage roles")),
            Granted::Future { owners, .. } => {
                owners.iter().try_for_each(|owner| self.check_is(owner))
            }
            Granted::Unrestricted(_) => Ok(()),
        }
    }

    /// The planner reports an unknown name.
    fn check_owns_schema(self, name: &Ident) -> Checked {
        let Some(schema) = self.session.catalog.schema(&name.value) else { return Ok(()) };
        self.check_owner(Namespace::Schema, schema).map_err(|error| error.or_at(name.span))
    }

    /// Checks that a name is that of the user, or of one of its roles.
    fn check_is(self, name: &Ident) -> Checked {
        let is_user = name.value == self.user.name() || CURRENT_USER.contains(&name.value.as_str());
        if is_user || (name.value != EVERYONE && self.holder.is(&name.value)) {
            return Ok(());
        }
        Err(self.holder.lacking(&format!("is not a member of '{}'", name.value)).or_at(name.span))
    }
}
