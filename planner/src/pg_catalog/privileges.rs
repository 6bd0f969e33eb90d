//! The roles that a session sees, and grants as PostgreSQL's access control lists.

use std::collections::BTreeMap;

use rainstorm_catalog::{EVERYONE, Namespace, Privilege};
use rainstorm_parser::pg_schema::names::{hashed_oid, quote};
use rainstorm_parser::users::Role;

use super::snapshot::{ADMINS, Snapshot};
use super::value::Value;

/// The privileges with their letters, in PostgreSQL's order.
pub(super) const LETTERS: [(Privilege, char); 7] = [
    (Privilege::Insert, 'a'),
    (Privilege::Select, 'r'),
    (Privilege::Update, 'w'),
    (Privilege::Delete, 'd'),
    (Privilege::Truncate, 'D'),
    (Privilege::Usage, 'U'),
    (Privilege::Create, 'C'),
];
pub(super) const ADMINS_OID: i64 = 10;

/// A row of `pg_roles`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Login {
    pub(super) can_log_in: bool,
    pub(super) is_admin: bool,
}

pub(super) fn role_oid(name: &str) -> i64 {
    if name == ADMINS { ADMINS_OID } else { hashed_oid(0, name) }
}

/// Returns the item with which the list of an object begins, given the letter for its kind.
pub(super) fn of_owner(kind: &str, owner: &str) -> Option<String> {
    let letters = match kind {
        "r" => "arwdDxt",
        "n" => "UC",
        "s" => "rwU",
        _ => return None,
    };
    Some(format!("{0}={letters}/{0}", quote(owner)))
}

impl Snapshot {
    /// Returns all roles if the user is an admin. Another user sees itself, its groups and the owners of the
    /// objects that it sees.
    pub(super) fn roles(&self) -> &BTreeMap<String, Login> {
        self.roles.get_or_init(|| {
            self.seen_roles().into_iter().map(|(name, login)| (name.to_owned(), login)).collect()
        })
    }

    fn seen_roles(&self) -> BTreeMap<&str, Login> {
        let objects = self.objects();
        let owners = objects
            .all
            .iter()
            .map(|object| &object.owner)
            .chain(objects.schemas.iter().map(|schema| &schema.owner));
        let groups = self.session.catalog.shared().names_in(Namespace::Role).into_iter();
        let others = owners.map(String::as_str).chain(groups.filter(|group| self.holder.is(group)));
        let mut roles: BTreeMap<_, _> = others.map(|name| (name, Login::default())).collect();
        let login = |role| Login { can_log_in: true, is_admin: role == Role::Admin };
        // Until there are users, a client is an admin under any name.
        roles.insert(&self.session_user, login(Role::Admin));
        let is_seen = |name: &str| {
            self.holder.role == Role::Admin || name == self.session_user || name == self.user
        };
        roles.extend(
            self.accounts
                .all()
                .filter(|(name, _)| is_seen(name))
                .map(|(name, role)| (name, login(role))),
        );
        roles
    }

    /// Returns the grants on an object that concern the user, by the names of their grantees.
    pub(super) fn grants(
        &self,
        namespace: Namespace,
        name: &str,
    ) -> BTreeMap<&str, Vec<Privilege>> {
        let access = self.session.catalog.shared().access(namespace, name);
        let mut grants = BTreeMap::<_, Vec<_>>::new();
        for (grantee, privilege) in access.iter().flat_map(|access| access.grants.iter()) {
            let is_dropped = self.role_name(Some(grantee)) == ADMINS;
            if !is_dropped && (self.holder.is(grantee) || self.holder.owns(namespace, name)) {
                grants.entry(self.role_name(Some(grantee))).or_default().push(privilege);
            }
        }
        grants
    }

    /// Returns the list of a relation or a schema, which is NULL if nothing has been granted.
    pub(super) fn access_list(&self, kind: &str, name: &str, owner: &str) -> Value {
        let grants =
            self.grants(if kind == "n" { Namespace::Schema } else { Namespace::Relation }, name);
        if grants.is_empty() {
            return Value::Null;
        }
        let item = |(grantee, held): (&str, Vec<Privilege>)| {
            let letters = LETTERS.iter().filter(|(privilege, _)| held.contains(privilege));
            let letters: String = letters.map(|(_, letter)| letter).collect();
            let grantee = if grantee == EVERYONE { String::new() } else { quote(grantee) };
            format!("{grantee}={letters}/{}", quote(owner))
        };
        let others = grants.into_iter().filter(|(grantee, _)| *grantee != owner).map(item);
        of_owner(kind, owner).into_iter().chain(others).collect()
    }
}
