//! Compares grants. Each privilege of one grantee on one object is an object of the project.

use std::collections::BTreeMap;

use rainstorm_catalog::{Catalog, EVERYONE, Grants, Namespace, PUBLIC};
use rainstorm_core::wording::identifier_sql;
use rainstorm_planner::users::name_of;

use super::comparison::Comparison;
use super::{Action, Change};
use crate::object::{Kind, Object};
use crate::problem::Result;
use crate::statement::Sql;

/// Returns the objects that can have grants.
fn holders(catalog: &Catalog) -> Vec<(Namespace, String)> {
    let all = catalog.names().chain([(Namespace::Schema, PUBLIC)]);
    all.map(|(namespace, name)| (namespace, name.to_owned())).collect()
}

/// Returns all grants, each with the statement that revokes it.
fn grants_in(catalog: &Catalog) -> BTreeMap<Object, String> {
    let mut grants = BTreeMap::new();
    for (namespace, name) in holders(catalog) {
        let access = catalog.access(namespace, &name).into_iter();
        for (grantee, privilege) in access.flat_map(|access| access.grants.iter()) {
            let granted = |name: &str| match namespace {
                Namespace::Role => name.to_owned(),
                Namespace::Relation => format!("{} ON {name}", privilege.name()),
                Namespace::Schema => format!("{} ON SCHEMA {name}", privilege.name()),
                Namespace::Function => format!("{} ON FUNCTION {name}", privilege.name()),
            };
            let user = name_of(grantee);
            let quoted =
                if grantee == EVERYONE { "PUBLIC".to_owned() } else { identifier_sql(user) };
            let object =
                Object { kind: Kind::Grant, name: format!("{} TO {user}", granted(&name)) };
            grants.insert(
                object,
                format!("REVOKE {} FROM {quoted}", granted(&identifier_sql(&name))),
            );
        }
    }
    grants
}

impl Comparison<'_> {
    pub(super) fn compare_grants(&mut self) -> Result<()> {
        // The staged catalog lacks the objects that are to be dropped, which ALL TABLES would include.
        let mut bare = self.staged.clone();
        for (namespace, name) in holders(&bare) {
            bare.change_access(namespace, &name, |access| access.grants = Grants::default());
        }
        let initial = grants_in(self.initial);
        for declaration in self.project.of_kind(Kind::Grant) {
            let sql = declaration.place.sql();
            let present = grants_in(&self.actual);
            let wanted = grants_in(&sql.planned_on(&bare, self.planner)?);
            if let Some(missing) = wanted.keys().find(|grant| !present.contains_key(grant)) {
                self.run_after(missing, sql)?;
            }
            for grant in wanted.into_keys() {
                let is_new = !initial.contains_key(&grant) || !present.contains_key(&grant);
                // A grant that existed before the project declared it stays when the declaration goes.
                if is_new || self.owners.own.contains(&grant) || self.project.request.adopts {
                    self.plan.objects.insert(grant.clone());
                }
                let action = if is_new { Action::Created } else { Action::Unchanged };
                self.plan.changes.entry(grant).or_insert(Change::new(action));
            }
        }
        let present = grants_in(&self.actual);
        for grant in initial.keys().filter(|grant| self.owners.own.contains(grant)) {
            if self.plan.objects.contains(grant) || self.owners.is_foreign(grant) {
                continue;
            }
            if let Some(revoke) = present.get(grant) {
                self.run_after(grant, Sql::new(revoke.clone(), &self.project.settings))?;
            }
            self.plan.changes.insert(grant.clone(), Change::new(Action::Dropped));
        }
        Ok(())
    }
}
