//! Plans SHOW. A user who is not an admin sees only its own roles and the grants that concern it.

use rainstorm_binder::privileges::Holder;
use rainstorm_catalog::{Access, DefaultGrants, Namespace, PUBLIC, Privilege};
use rainstorm_optimizer::steps::{FOR_DISPLAY, Step};
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::syntax::{Listing, Show};
use rainstorm_parser::types::identifier_sql;
use rainstorm_parser::users::{Role, name_of};
use sqlparser::ast::Ident;

use super::ScriptPlanner;
use crate::show::{self, text_rows};

impl ScriptPlanner<'_> {
    /// Lists the objects of one schema, or else those on the search path.
    pub(super) fn show(&mut self, what: Show, schema: Option<&Ident>) -> Result<(), SqlErrors> {
        let (named, path) = (schema.map(|name| self.schema(name)).transpose()?, self.search_path());
        let schemas = named.as_deref().map_or_else(|| path.schemas().to_vec(), |it| vec![it]);
        let is_for_display = self.variables.contains_key(FOR_DISPLAY);
        let rows =
            show::show(&self.session, &self.planner.functions, what, &schemas, is_for_display);
        self.push(Step::Rows(rows));
        Ok(())
    }

    pub(super) fn show_create(&mut self, name: &Ident) -> Result<(), SqlErrors> {
        let relation = self.relation(name)?;
        let mut sql = relation.to_sql_in(self.session.settings.semantics());
        let (schema, short) = self.session.catalog.split(relation.name());
        if schema != PUBLIC {
            let qualified = [schema, short].map(identifier_sql).join(".");
            sql = sql.replacen(&identifier_sql(relation.name()), &qualified, 1);
        }
        if self.holder().is_some_and(|user| !user.owns(Namespace::Relation, relation.name())) {
            sql = rainstorm_parser::passwords::without_url_path(&sql);
        }
        self.push(Step::Rows(text_rows(["sql"], [[Passwords::find(&sql).masked()]])));
        Ok(())
    }

    pub(super) fn list(&mut self, listing: &Listing) -> Result<(), SqlErrors> {
        let catalog = &self.session.catalog;
        let user =
            self.holder().unwrap_or_else(|| Holder::new("", Role::Admin, catalog, &self.accounts));
        let rows = match listing {
            Listing::Schemas => {
                let row = |name: &str| {
                    let owner = self
                        .session
                        .layers()
                        .skip(1)
                        .find_map(|it| it.owner(Namespace::Schema, name));
                    [name, owner.and_then(|it| self.shown(it)).unwrap_or_default()]
                        .map(str::to_owned)
                };
                text_rows(["name", "owner"], self.session.schema_names().into_iter().map(row))
            }
            Listing::Roles => text_rows(["name", "members"], self.roles(&user)),
            Listing::Grants => {
                text_rows(["name", "kind", "grantee", "privilege", "owner"], self.grants(&user))
            }
            Listing::Privileges(name) => {
                let named = name.as_ref().map(|name| self.grantee(name)).transpose()?;
                let holder = named.and_then(|grantee| self.holder_of(&grantee)).unwrap_or(user);
                text_rows(["name", "kind", "privileges"], self.privileges(&holder))
            }
        };
        self.push(Step::Rows(rows));
        Ok(())
    }

    /// Returns the name of an owner or a grantee, unless it is a user who has been dropped.
    fn shown<'n>(&self, grantee: &'n str) -> Option<&'n str> {
        (!grantee.contains(':') || self.accounts.role(grantee).is_some()).then(|| name_of(grantee))
    }

    fn roles(&self, user: &Holder) -> Vec<[String; 2]> {
        let catalog = self.session.catalog.shared();
        let row = |role: &str| {
            let members =
                catalog.access(Namespace::Role, role).into_iter().flat_map(|it| it.grants.iter());
            let members =
                members.filter(|(member, _)| user.is(member)).filter_map(|it| self.shown(it.0));
            [role.to_owned(), members.collect::<Vec<_>>().join(", ")]
        };
        catalog
            .names_in(Namespace::Role)
            .into_iter()
            .filter(|role| user.is(role))
            .map(row)
            .collect()
    }

    /// Returns the grants on schemas, relations and functions, and then the default privileges.
    fn grants(&self, user: &Holder) -> Vec<[String; 5]> {
        let (catalog, mut rows, mut future) =
            (self.session.catalog.shared(), Vec::new(), Vec::new());
        let row = |name: &str, kind: &str, owner: &str, (grantee, privilege): (&str, Privilege)| {
            let is_shown = user.is(grantee) || user.is(owner);
            let (grantee, owner) =
                (self.shown(grantee).filter(|_| is_shown)?, self.shown(owner).unwrap_or_default());
            Some([name, kind, grantee, &privilege.name(), owner].map(str::to_owned))
        };
        let mut add_defaults = |schema: &str, defaults: &DefaultGrants| {
            for (owner, grants) in defaults.iter().filter(|(owner, _)| self.shown(owner).is_some())
            {
                future.extend(grants.iter().filter_map(|it| row(schema, "default", owner, it)));
            }
        };
        add_defaults("", &catalog.default_grants);
        let schemas = catalog.schema_names().into_iter().map(|name| (Namespace::Schema, name));
        let relations =
            catalog.names_in(Namespace::Relation).into_iter().map(|it| (Namespace::Relation, it));
        for (space, name) in schemas.chain(relations).chain(self.python_functions()) {
            let Some(Access { owner, grants, defaults }) = catalog.access(space, name) else {
                continue;
            };
            let owner = owner.as_deref().unwrap_or_default();
            rows.extend(grants.iter().filter_map(|it| row(name, kind_of(space), owner, it)));
            add_defaults(name, defaults);
        }
        rows.extend(future);
        rows
    }

    fn privileges(&self, holder: &Holder) -> Vec<[String; 3]> {
        let schemas = self.session.schema_names().into_iter().map(|name| (Namespace::Schema, name));
        let relations =
            self.session.relation_names().into_iter().map(|it| (Namespace::Relation, it));
        let row = |(space, name): (Namespace, &str)| {
            let is_temporary = space == Namespace::Relation
                && self.session.temporary.exact_relation(name).is_some();
            let held = Privilege::all_of(space)
                .iter()
                .filter(|it| is_temporary || holder.has(space, name, **it));
            let held: Vec<_> = held.map(|privilege| privilege.name()).collect();
            (!held.is_empty()).then(|| [name, kind_of(space), &held.join(", ")].map(str::to_owned))
        };
        schemas.chain(relations).chain(self.python_functions()).filter_map(row).collect()
    }

    /// Returns the functions whose calls need a privilege.
    fn python_functions(&self) -> impl Iterator<Item = (Namespace, &str)> {
        let all = self.session.catalog.shared().functions();
        all.filter(|it| it.python.is_some()).map(|it| (Namespace::Function, it.name.as_str()))
    }
}

/// Returns the word that GRANT has for the objects of a namespace.
fn kind_of(namespace: Namespace) -> &'static str {
    if namespace == Namespace::Relation { "table" } else { namespace.name() }
}
