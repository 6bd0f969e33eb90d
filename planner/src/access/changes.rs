//! Checks what a statement has done to the catalog, and records the owners of its objects.
//!
//! The catalogs are compared, so no kind of statement can change the object of another user.

use sqlparser::tokenizer::Span;

use super::queries::{check_columns, check_tables};
use super::{Checked, Rights, denied, only_admins};
use crate::catalog::{Catalog, Change, Namespace, Relation};
use crate::error::SqlError;
use crate::parse::parse_script;
use crate::resolve::is_built_in;
use crate::session::Session;
use crate::statement::{Statement, TableCommand, TableOption, ViewCommand};
use crate::user::User;

impl<'a> Rights<'a> {
    /// Checks the differences between the session before a statement and the one `after` it.
    pub(crate) fn check_changes(self, after: &Session) -> Checked {
        let before = &self.session.catalog;
        if after.catalog.unreadable().count() != before.unreadable().count() {
            return Err(only_admins(Span::empty(), "replace a definition that cannot be loaded"));
        }
        for (space, name, change) in after.catalog.changes_since(before) {
            self.check_writer()?;
            match change {
                Change::Created => self.check_free(space, &name)?,
                Change::Altered | Change::Dropped => self.check_owner(before, space, &name)?,
            }
            if change != Change::Dropped {
                stored(&after.catalog, space, &name)?;
            }
        }
        let temporary = after.temporary.changes_since(&self.session.temporary);
        let mut defined = temporary.iter().filter(|(.., change)| *change != Change::Dropped);
        defined.try_for_each(|(space, name, _)| {
            self.check_free(*space, name)?;
            stored(&after.temporary, *space, name).map(drop)
        })
    }

    /// Returns the catalogs that other users see too.
    pub(super) fn shared(self) -> impl Iterator<Item = &'a Catalog> {
        let catalog = &self.session.catalog;
        std::iter::once(catalog).chain(catalog.inherited().catalog())
    }

    pub(super) fn check_owner(self, catalog: &Catalog, space: Namespace, name: &str) -> Checked {
        if catalog.owner(space, name) == Some(self.user.identity.as_str()) {
            return Ok(());
        }
        Err(denied(Span::empty(), &format!("user '{}' does not own '{name}'", self.user.name())))
    }

    /// Checks that a name hides nothing of others. Their views would read the user's object instead.
    pub(super) fn check_free(self, space: Namespace, name: &str) -> Checked {
        if name.contains(['.', '/']) {
            return Err(only_admins(Span::empty(), "give an object a name with '.' or '/'"));
        }
        if space == Namespace::Function && is_built_in(self.functions, name) {
            return Err(only_admins(Span::empty(), "hide a built-in function"));
        }
        self.shared().try_for_each(|catalog| {
            let is_alike =
                |it: &(Namespace, &str)| it.0 == space && it.1.eq_ignore_ascii_case(name);
            let mut alike = catalog.names().filter(is_alike);
            alike.try_for_each(|(_, other)| self.check_owner(catalog, space, other))
        })
    }
}

/// Returns the statement that a new leader would load for an object. Expressions are stored as they
/// print, so this refuses one whose text would add a statement, an option or a table.
pub(super) fn stored(
    catalog: &Catalog,
    space: Namespace,
    name: &str,
) -> Result<Statement, SqlError> {
    let relation = catalog.relation(name).filter(|_| space == Namespace::Relation);
    let sql = relation.map(Relation::to_sql).or_else(|| Some(catalog.function(name)?.to_sql()));
    // The last statement shows that the text leaves no string or comment open.
    let parsed = parse_script(&format!("{};\nRESET", sql.unwrap_or_default())).unwrap_or_default();
    let is_faithful = |statement: &Statement| match (statement, relation) {
        (Statement::CreateTable(create), Some(Relation::Table(table))) => {
            let options = create.options.iter().filter(|it| !it.is_constraint());
            let options = options.map(|it| (it.key.as_str(), &it.value));
            let defaults = table.defaults();
            let own = table.printed_options().map(|(key, value)| (key.as_str(), value));
            let is_same = |it: &TableOption| {
                it.defaulted_column().is_none_or(|column| defaults.get(column) == Some(&it.value))
            };
            let check = |it: &TableOption| Some((it.check_name(&table.name)?, it.value.clone()));
            let checks = create.options.iter().filter_map(check);
            options.eq([("connector", &table.connector)].into_iter().chain(own))
                && create.columns.len() == table.columns.len()
                && create.options.iter().all(is_same)
                && checks.eq(table.checks())
                && create.like.is_none()
                && check_columns(&create.columns, create.watermark.as_ref()).is_ok()
        }
        (Statement::CreateView(view), Some(Relation::View(own))) => view.query_sql == own.query_sql,
        (Statement::CreateFunction(function), None) => check_tables(&function.body).is_ok(),
        _ => false,
    };
    match &parsed[..] {
        [one, last] if last.statement == Statement::Reset(None) && is_faithful(&one.statement) => {
            Ok(one.statement.clone())
        }
        _ => Err(denied(
            Span::empty(),
            &format!("the definition of '{name}' cannot be stored as SQL"),
        )),
    }
}

/// Gives the objects that a statement has created or replaced to its user. ALTER keeps the owner.
pub(crate) fn record_owners(
    before: &Catalog,
    after: &mut Catalog,
    user: Option<&User>,
    statement: &Statement,
) {
    let alters = match statement {
        Statement::Table(it) => matches!(**it, TableCommand::Alter(..)),
        Statement::Materialized(it) => {
            matches!(**it, ViewCommand::Alter(..) | ViewCommand::Index(_))
        }
        _ => false,
    };
    let changes = after.changes_since(before);
    // A table that is renamed is dropped under its old name.
    let altered = changes.iter().find(|(.., change)| alters && *change != Change::Created);
    let owner = match altered {
        Some((space, name, _)) => before.owner(*space, name),
        None => user.and_then(User::as_owner),
    };
    for (space, name, change) in &changes {
        after.set_owner(*space, name, owner.filter(|_| *change != Change::Dropped));
    }
}
