//! Checks what a statement has done to the catalog, and records the owners of its objects.
//!
//! The catalogs are compared, so no kind of statement can change the object of another user.

use rainstorm_binder::context::Session;
use rainstorm_binder::resolve::is_built_in;
use rainstorm_catalog::{Catalog, Change, Grants, Namespace, Privilege, Relation, StoredForm};
use rainstorm_parser::error::SqlError;
use rainstorm_parser::parse::parse_script;
use rainstorm_parser::syntax::{
    CatalogCommand, ObjectCommand, Statement, TableCommand, TableOption, ViewCommand,
};
use rainstorm_parser::users::{Role, User};
use sqlparser::tokenizer::Span;

use super::queries::{check_columns, check_tables};
use super::{Checked, Rights, denied, only_admins};

impl Rights<'_> {
    /// Checks the differences between the session before a statement and the one `after` it.
    pub(crate) fn check_changes(self, statement: &Statement, after: &Session) -> Checked {
        let before = &self.session.catalog;
        if after.catalog.unreadable().count() != before.unreadable().count() {
            return Err(only_admins(Span::empty(), "replace a definition that cannot be loaded"));
        }
        let command =
            if let Statement::Catalog(command) = statement { Some(&**command) } else { None };
        for (space, name, change) in after.catalog.changes_since(before) {
            // The owner of a schema drops its objects with it.
            let lost_schema = || after.catalog.schema(before.split(&name).0).is_none();
            match (change, command) {
                (Change::Created, None | Some(CatalogCommand::Move { .. })) => {
                    self.holder.check_schema(before.split(&name).0, Privilege::Create)?;
                    self.check_free(space, &name)?;
                }
                (Change::Dropped, Some(CatalogCommand::DropSchema { .. })) if !lost_schema() => {
                    self.check_owner(space, &name)?;
                }
                (_, None) => self.check_owner(space, &name)?,
                // A new name is written into the views of others.
                (_, Some(_)) => continue,
            }
            if change != Change::Dropped && command.is_none() {
                stored(&after.catalog, space, &name)?;
                self.check_references(before, &after.catalog, &name)?;
            }
        }
        let temporary = after.temporary.changes_since(&self.session.temporary);
        let mut defined = temporary.iter().filter(|(.., change)| *change != Change::Dropped);
        defined.try_for_each(|(space, name, _)| {
            self.check_free(*space, name)?;
            self.check_references(&self.session.temporary, &after.temporary, name)?;
            stored(&after.temporary, *space, name).map(drop)
        })
    }

    /// Checks what a statement has added to an object: the table in the OWNED BY of a sequence, and the sequences
    /// in the defaults of a table. Whoever may insert into that table can then take their values.
    fn check_references(self, before: &Catalog, after: &Catalog, name: &str) -> Checked {
        let owned_by = |catalog: &Catalog| {
            catalog.exact_relation(name)?.as_sequence()?.sequence.owned_by.clone()
        };
        if let Some((owner, _)) = owned_by(after)
            && owned_by(after) != owned_by(before)
            && self.session.table(&owner).is_some_and(|owner| !owner.temporary)
        {
            self.check_owner(Namespace::Relation, &owner)?;
        }
        let Some(table) = after.exact_table(name) else { return Ok(()) };
        let earlier = before.exact_table(name);
        let earlier =
            earlier.iter().flat_map(|table| table.attributes.declarations.default_sequences());
        let earlier: Vec<_> = earlier.collect();
        let sequences = table.attributes.declarations.default_sequences();
        sequences
            .filter(|sequence| !earlier.contains(sequence))
            .try_for_each(|sequence| self.holder.check_sequence(sequence))
    }

    pub(super) fn check_owner(self, space: Namespace, name: &str) -> Checked {
        match self.user.role {
            _ if self.holder.owns(space, name) => Ok(()),
            Role::Reader => Err(self.holder.lacking("is a reader")),
            _ => Err(self.holder.lacking(&format!("does not own '{name}'"))),
        }
    }

    /// Checks that a name hides nothing of others. Their views would read the user's object instead.
    pub(super) fn check_free(self, space: Namespace, name: &str) -> Checked {
        let catalog = &self.session.catalog;
        if catalog.split(name).1.contains(['.', '/']) {
            return Err(only_admins(Span::empty(), "give an object a name with '.' or '/'"));
        }
        if space == Namespace::Function && is_built_in(self.functions, name) {
            return Err(only_admins(Span::empty(), "hide a built-in function"));
        }
        let mut alike =
            [catalog, catalog.shared()].into_iter().flat_map(|it| it.spellings(space, name));
        alike.try_for_each(|other| self.check_owner(space, other))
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
    let form = relation.map(Relation::stored_form);
    let is_faithful = |statement: &Statement| match (statement, &form) {
        (Statement::CreateTable(create), Some(StoredForm::Table(table, _))) => {
            let options = create.options.iter().filter(|it| !it.is_constraint());
            let options = options.map(|it| (it.key.as_str(), &it.value));
            let defaults = table.constraints.defaults.clone();
            let own = table.options.iter().map(|(key, value)| (key.as_str(), value));
            let is_same = |it: &TableOption| {
                it.defaulted_column().is_none_or(|column| defaults.get(column) == Some(&it.value))
            };
            let check = |it: &TableOption| Some((it.check_name(&table.name)?, it.value.clone()));
            let checks = create.options.iter().filter_map(check);
            options.eq([("connector", &table.connector)].into_iter().chain(own))
                && create.columns.len() == table.columns.len()
                && create.options.iter().all(is_same)
                && checks.eq(table.constraints.checks.clone())
                && create.like.is_none()
                && check_columns(&create.columns, create.watermark.as_ref()).is_ok()
        }
        (Statement::CreateView(view), Some(StoredForm::View(own))) => {
            view.query_sql == own.query_sql
        }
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

/// Gives the objects that a statement has created to its user, with that user's default privileges. An
/// object that an admin replaces belongs to the admins, and keeps its grants.
pub(crate) fn record_owners(
    before: &Catalog,
    after: &mut Catalog,
    user: Option<&User>,
    statement: &Statement,
) {
    let creates = match statement {
        Statement::CreateTable(_) | Statement::CreateView(_) | Statement::CreateFunction(_) => true,
        Statement::Table(command) => match &**command {
            // The table gets its former owner and grants.
            TableCommand::Object(it) if matches!(**it, ObjectCommand::Undrop(_)) => return,
            other => matches!(other, TableCommand::CreateAs { .. }),
        },
        Statement::Materialized(it) => {
            matches!(**it, ViewCommand::Create(..) | ViewCommand::CreateOnError(..))
        }
        Statement::Catalog(_) => return,
        _ => false,
    };
    let owner = user.and_then(User::as_owner);
    for (space, name, change) in after.changes_since(before) {
        let in_schema =
            before.access(Namespace::Schema, before.split(&name).0).map(|it| &it.defaults);
        let defaults = [Some(&*before.default_grants), in_schema].into_iter().flatten();
        let defaults = defaults.filter_map(|it| it.get(owner.unwrap_or_default()));
        after.change_access(space, &name, |access| match change {
            Change::Created => {
                access.owner = owner.map(str::to_owned);
                for (grantee, privilege) in
                    defaults.filter(|_| space == Namespace::Relation).flat_map(Grants::iter)
                {
                    access.grants.set(grantee, privilege, true);
                }
            }
            Change::Altered if creates && owner.is_none() => access.owner = None,
            Change::Altered | Change::Dropped => {}
        });
    }
}
