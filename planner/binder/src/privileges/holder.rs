//! Decides whether a user or a role has a privilege.
//!
//! A privilege comes from the user's role, from owning the object, or from a grant to the user, to
//! one of its roles or to everyone.

use std::collections::BTreeSet;

use rainstorm_catalog::{
    Access, Catalog, EVERYONE, Materialization, Mention, Namespace, PUBLIC, Privilege, Relation,
    in_syntax,
};
use rainstorm_core::connector::view_errors;
use rainstorm_parser::parse::parse_script_in;
use rainstorm_parser::syntax::{ParsedStatement, Statement};
use rainstorm_parser::users::{Role, name_of};
use sqlparser::tokenizer::Span;

use super::{Accounts, Checked, denied};
use crate::system_tables::system_tables;

/// A user or a role, with the catalog in which it has its privileges.
#[derive(Debug, Clone)]
pub struct Holder {
    pub identity: String,
    pub role: Role,
    /// Its identity, the roles that it belongs to, and [`EVERYONE`].
    grantees: BTreeSet<String>,
    catalog: Catalog,
    accounts: Accounts,
}

impl Holder {
    pub fn new(identity: &str, role: Role, catalog: &Catalog, accounts: &Accounts) -> Self {
        let mut grantees = roles_of(identity, catalog.shared());
        grantees.extend([identity, EVERYONE].map(str::to_owned));
        let (catalog, accounts) = (catalog.clone(), accounts.clone());
        Self { identity: identity.to_owned(), role, grantees, catalog, accounts }
    }

    /// Returns the holder that an owner or a grantee is, or `None` if it is a dropped user.
    pub fn of(identity: &str, catalog: &Catalog, accounts: &Accounts) -> Option<Self> {
        let role = if identity.contains(':') { accounts.role(identity)? } else { Role::None };
        Some(Self::new(identity, role, catalog, accounts))
    }

    pub fn name(&self) -> &str {
        name_of(&self.identity)
    }

    /// Returns whether it is this grantee, or belongs to it.
    pub fn is(&self, grantee: &str) -> bool {
        self.role == Role::Admin || self.grantees.contains(grantee)
    }

    /// Returns the catalog that has an object with exactly this name, and who may use that object.
    fn access(&self, namespace: Namespace, name: &str) -> Option<(&Catalog, &Access)> {
        // A script's own catalog has `public` too, but not its grants.
        let has_own = (namespace, name) != (Namespace::Schema, PUBLIC);
        let layers = has_own.then_some(&self.catalog).into_iter().chain([self.catalog.shared()]);
        layers.into_iter().find_map(|layer| Some((layer, layer.access(namespace, name)?)))
    }

    /// Returns whether it may alter and drop an object. A writer who becomes a reader loses that right.
    pub fn owns(&self, namespace: Namespace, name: &str) -> bool {
        let owner = self.access(namespace, name).and_then(|(_, access)| access.owner.as_deref());
        let is_demoted = |owner: &str| {
            let may_create =
                || self.has(Namespace::Schema, self.catalog.split(name).0, Privilege::Create);
            self.role == Role::Reader
                && owner == self.identity
                && namespace != Namespace::Schema
                && !may_create()
        };
        self.role == Role::Admin || owner.is_some_and(|owner| self.is(owner) && !is_demoted(owner))
    }

    /// Returns whether it has a privilege on the object with exactly this name.
    pub fn has(&self, namespace: Namespace, name: &str, privilege: Privilege) -> bool {
        let implying = match privilege {
            Privilege::Select | Privilege::Usage => Role::Reader,
            Privilege::Create => Role::Writer,
            _ => Role::Admin,
        };
        let is_granted =
            |access: &Access| self.grantees.iter().any(|it| access.grants.allows(it, privilege));
        self.role >= implying
            || self.access(namespace, name).is_some_and(|(_, access)| is_granted(access))
            || self.owns(namespace, name)
    }

    /// Returns whether it may know of an object, because it has some privilege on it.
    pub fn sees(&self, namespace: Namespace, name: &str) -> bool {
        let in_schema =
            || self.has(Namespace::Schema, self.catalog.split(name).0, Privilege::Usage);
        self.access(namespace, name).is_none()
            || Privilege::all_of(namespace).iter().any(|it| self.has(namespace, name, *it))
                && (namespace != Namespace::Relation || in_schema())
    }

    /// Returns whether it may create objects in some schema.
    pub fn creates(&self) -> bool {
        let may_create = |schema: &&str| self.has(Namespace::Schema, schema, Privilege::Create);
        self.role >= Role::Writer || self.catalog.schema_names().iter().any(may_create)
    }

    /// Returns whether it may create objects or add rows, and so may have jobs.
    pub fn writes(&self) -> bool {
        let may_insert = |name: &&str| self.has(Namespace::Relation, name, Privilege::Insert);
        self.creates() || self.catalog.shared().names_in(Namespace::Relation).iter().any(may_insert)
    }

    /// Checks a privilege on a schema.
    pub fn check_schema(&self, schema: &str, privilege: Privilege) -> Checked {
        if self.has(Namespace::Schema, schema, privilege) {
            return Ok(());
        }
        Err(self.lacking(&format!("has no {} privilege on schema '{schema}'", privilege.name())))
    }

    /// Checks a privilege on the table or view with exactly this name, unless it is a temporary one.
    pub fn check(&self, name: &str, privilege: Privilege) -> Checked {
        if let Some(view) = view_errors::view_name(name) {
            return self.check(view, privilege).and_then(|()| self.check_inputs(view));
        }
        self.check_below(name, privilege, false, &mut BTreeSet::new())
    }

    /// Checks that it may take values from the sequence with exactly this name, or from the identities of such a
    /// table. That needs INSERT or UPDATE on it, or INSERT on a table whose default uses the sequence.
    pub fn check_nextval(&self, name: &str) -> Checked {
        let catalog = self.catalog.shared();
        let may_insert = |table: &str| self.check(table, Privilege::Insert).is_ok();
        let has_default = |table: &str| {
            let declarations =
                catalog.exact_table(table).map(|table| &table.attributes.declarations);
            declarations.is_some_and(|own| own.default_sequences().any(|sequence| sequence == name))
        };
        let mut tables = catalog.mentioning(Namespace::Relation, name).into_iter();
        if tables.any(|table| has_default(table) && may_insert(table)) {
            return Ok(());
        }
        self.check_sequence(name)
    }

    /// Checks that it has INSERT or UPDATE on the sequence with exactly this name.
    pub fn check_sequence(&self, name: &str) -> Checked {
        self.check(name, Privilege::Insert).or_else(|_| self.check(name, Privilege::Update))
    }

    /// Checks that it may name the type with exactly this name.
    pub fn check_type(&self, name: &str) -> Checked {
        self.check_schema(self.catalog.split(name).0, Privilege::Usage)
    }

    /// Checks that it may read all inputs of a materialized view, whose errors show their values.
    fn check_inputs(&self, view: &str) -> Checked {
        let record = self
            .access(Namespace::Relation, view)
            .and_then(|(catalog, _)| catalog.exact_table(view)?.materialization());
        if self.role >= Role::Reader
            || record.is_some_and(|record| self.may_read_inputs(view, &record))
        {
            return Ok(());
        }
        let error = self.lacking(&format!("may not read the inputs of '{view}'"));
        Err(error.with_help("a SELECT from ERRORS(view) shows the errors without their values"))
    }

    /// Returns whether it may read everything that a materialized view reads.
    pub(super) fn may_read_inputs(&self, view: &str, record: &Materialization) -> bool {
        let may_read = |name: &String| {
            self.check(name, Privilege::Select).is_ok() && !self.reads_beyond_catalog(name)
        };
        !self.reads_beyond_catalog(view) && record.inputs().iter().all(may_read)
    }

    /// `is_stored` is true below a materialized view, where the values of errors cannot be hidden. `checked`
    /// has the views that have been checked, each with its reader and that flag.
    fn check_below(
        &self,
        name: &str,
        privilege: Privilege,
        is_stored: bool,
        checked: &mut BTreeSet<(String, String, bool)>,
    ) -> Checked {
        if privilege == Privilege::Select && self.role >= Role::Reader {
            return Ok(());
        }
        let Some((catalog, _)) = self.access(Namespace::Relation, name) else {
            return match system_tables().exact_table(name) {
                Some(table)
                    if table.is_system()
                        && !crate::system_tables::lists_sessions(table)
                        && self.role == Role::None =>
                {
                    Err(self.lacking(&format!("needs the role reader for {name}")))
                }
                _ => Ok(()),
            };
        };
        self.check_schema(self.catalog.split(name).0, Privilege::Usage)?;
        if !self.has(Namespace::Relation, name, privilege) {
            let missing = format!("no {} privilege on", privilege.name());
            return Err(match self.role {
                Role::None => self.lacking(&format!("has {missing} '{name}'")),
                Role::Reader => {
                    self.lacking("is a reader").with_help(format!("it has {missing} '{name}'"))
                }
                Role::Writer | Role::Admin => self
                    .lacking(&format!("does not own '{name}'"))
                    .with_help(format!("it has {missing} that table")),
            });
        }
        let is_new = privilege == Privilege::Select
            && checked.insert((self.identity.clone(), name.to_owned(), is_stored));
        let Some(owner) = is_new.then(|| self.reader_for(name)).flatten() else { return Ok(()) };
        let inputs = catalog.exact_relation(name).map_or_default(|it| self.inputs_of(it));
        let is_stored = is_stored || catalog.exact_table(name).is_some();
        let check = |(input, reads_errors): &(String, bool)| {
            owner.check_below(input, privilege, is_stored, checked)?;
            if is_stored && *reads_errors { owner.check_inputs(input) } else { Ok(()) }
        };
        inputs.iter().try_for_each(check).map_err(|error| {
            let help = format!("view '{name}' reads with the rights of its owner");
            let help = error.help.clone().unwrap_or(help);
            error.with_help(help)
        })
    }

    /// Returns who reads the inputs of a view for this holder, or `None` if that one may read all.
    /// The view of a dropped user lends no rights.
    pub(crate) fn reader_for(&self, view: &str) -> Option<Self> {
        let owner = self.access(Namespace::Relation, view)?.1.owner.as_deref()?;
        let owner = Self::of(owner, &self.catalog, &self.accounts).unwrap_or_else(|| self.clone());
        (owner.role == Role::None).then_some(owner)
    }

    /// Returns whether a view of the shared catalog belongs to the admins, or to one of them.
    pub(crate) fn is_owned_by_admin(&self, view: &str) -> bool {
        self.access(Namespace::Relation, view).is_some_and(|(layer, access)| {
            let is_admin = |owner: &str| self.accounts.role(owner) == Some(Role::Admin);
            std::ptr::eq(layer, self.catalog.shared())
                && access.owner.as_deref().is_none_or(is_admin)
        })
    }

    /// Returns whether the query of a view names a path, or a table of an external catalog.
    pub(super) fn reads_beyond_catalog(&self, view: &str) -> bool {
        let catalog = self.catalog.shared();
        let is_outside = |mention: &Mention| {
            mention.name.contains(['/', '.']) && mention.find(catalog).is_none()
        };
        let mentions = catalog.exact_relation(view).map_or_default(mentions_of);
        mentions.iter().filter(|mention| mention.namespace == Namespace::Relation).any(is_outside)
    }

    /// Returns the exact names of what a view reads itself, or in the functions that it calls. Each comes
    /// with whether its errors are read.
    fn inputs_of(&self, relation: &Relation) -> Vec<(String, bool)> {
        let layers = [&self.catalog, self.catalog.shared(), system_tables()];
        let mut mentions = mentions_of(relation);
        let functions =
            mentions.extract_if(.., |it| it.namespace == Namespace::Function).collect::<Vec<_>>();
        for (function, layer) in functions.iter().flat_map(|it| layers.map(|layer| (it, layer))) {
            let body = function.find(layer).map(|name| layer.mentions(Namespace::Function, name));
            mentions.extend(
                body.into_iter()
                    .flatten()
                    .filter(|it| it.namespace == Namespace::Relation)
                    .cloned(),
            );
        }
        let input = |mention: &Mention| {
            let name = layers.iter().find_map(|layer| mention.find(layer))?;
            Some((name.to_owned(), mention.reads_errors))
        };
        mentions.iter().filter_map(input).collect()
    }

    /// Returns the error that says of this holder what it lacks.
    pub fn lacking(&self, predicate: &str) -> rainstorm_parser::error::SqlError {
        let kind = if self.identity.contains(':') { "user" } else { "role" };
        denied(Span::empty(), &format!("{kind} '{}' {predicate}", self.name()))
    }
}

/// Returns the names in the query of a view.
fn mentions_of(relation: &Relation) -> Vec<Mention> {
    if let Relation::View(view) = relation {
        return in_syntax(&*view.query);
    }
    match relation.kind().maintained() {
        None => Vec::new(),
        Some(view) => {
            match parse_script_in(
                &view.query,
                rainstorm_parser::settings::Settings::is_postgres_view(&view.record.settings),
            )
            .unwrap_or_default()
            .pop()
            {
                Some(ParsedStatement { statement: Statement::Query(query), .. }) => {
                    in_syntax(&*query)
                }
                _ => view
                    .record
                    .relations
                    .iter()
                    .map(|name| Mention::of(Namespace::Relation, name))
                    .collect(),
            }
        }
    }
}

/// Returns the roles that a user or a role belongs to, also through other roles.
pub fn roles_of(identity: &str, catalog: &Catalog) -> BTreeSet<String> {
    let (all, mut roles, mut pending) =
        (catalog.names_in(Namespace::Role), BTreeSet::new(), vec![identity]);
    while let Some(member) = pending.pop() {
        let has_member = |role: &&str| {
            catalog
                .access(Namespace::Role, role)
                .is_some_and(|it| it.grants.allows(member, Privilege::Member))
        };
        pending.extend(
            all.iter().copied().filter(has_member).filter(|role| roles.insert((*role).to_owned())),
        );
    }
    roles
}
