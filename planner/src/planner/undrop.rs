//! Plans the statements that take over the files of a dropped table, and the setting that says how long those stay.

use std::sync::Arc;

use rainstorm_base::units::parse_duration;
use rainstorm_binder::infer;
use rainstorm_catalog::{Access, DroppedTable, EVERYONE, Namespace, TableDefinition};
use rainstorm_core::connector::timeline::DIRECTORY;
use rainstorm_optimizer::steps::{DROPPED_TABLE_RETENTION, PipelineStep, Purge, Step};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::syntax::CreateMode;
use rainstorm_parser::syntax::{CreateTable, TableOption};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use crate::define::{self, indexes};
use crate::stored;

/// The only setting of the cluster.
const RETENTION: &str = "dropped_table_retention";

impl ScriptPlanner<'_> {
    /// Puts the table that was last dropped under a name back into the catalog.
    pub(super) fn undrop(&mut self, name: &Ident, span: Span) -> Result<(), SqlErrors> {
        self.check_no_transaction("UNDROP TABLE", span)?;
        define::relation_exists(&self.session, name, CreateMode::default(), "table").map_err(
            |SqlErrors(errors)| {
                let with_help = |error: SqlError| error.with_help("rename that object first");
                SqlErrors(errors.into_iter().map(with_help).collect())
            },
        )?;
        let is_just_dropped = self.steps.iter().any(|earlier| {
            matches!(&earlier.step, Step::Pipeline(PipelineStep::Dropped(table))
                if table.name.eq_ignore_ascii_case(&name.value))
        });
        if is_just_dropped {
            let message = "UNDROP TABLE is not supported in the script that drops the table";
            return Err(unsupported(span, message).with_help("run it on its own").into());
        }
        let dropped = self.last_dropped(name)?;
        let alone = stored::catalog(&self.planner.functions, &dropped.definition)?;
        let Some(table) = alone.exact_table(&dropped.name) else {
            let message = format!("the definition of '{}' could not be loaded", dropped.name);
            return Err(SqlError::at(SqlErrorCode::InvalidStatement, name.span, message).into());
        };
        let table = self.fitted(TableDefinition::clone(table), name.span)?;
        let access = alone.access(Namespace::Relation, &dropped.name).cloned().unwrap_or_default();
        let access = self.without_dropped_users(access);
        self.session.catalog.put_table(table);
        self.session.catalog.change_access(Namespace::Relation, &dropped.name, |own| *own = access);
        let restored = Purge { table: dropped.name, directory: dropped.directory };
        self.after_inserts(Step::Pipeline(PipelineStep::Undrop(restored)), span)
    }

    /// Creates a table. If it names the files of a present or a dropped table, it gets the ids of their columns.
    pub(super) fn create_over_files(
        &mut self,
        create: &CreateTable,
        checked: bool,
    ) -> Result<String, SqlErrors> {
        let is_written =
            |option: &TableOption| option.key == "path" && option.key_span != create.name.span;
        let before =
            (checked && create.options.iter().any(is_written)).then(|| self.session.clone());
        let message = self.definer(checked).create_table(&mut self.session, create)?;
        let own = define::layer(&mut self.session, create.mode.temporary);
        let (Some(before), Some(mut table)) =
            (before, own.exact_table(&create.name.value).cloned())
        else {
            return Ok(message);
        };
        let Some(path) = table.options.get("path").filter(|path| path.starts_with(DIRECTORY))
        else {
            return Ok(message);
        };
        let mut owner = infer::owner_of_files(&before, &table).cloned();
        if owner.is_none()
            && let Some(dropped) = infer::dropped_table(&|dropped| dropped.directory == *path)?
        {
            owner = stored::catalog(&self.planner.functions, &dropped.definition)?
                .exact_table(&dropped.name)
                .cloned();
        }
        if let Some(owner) =
            owner.filter(|owner| !owner.attributes.stored.is_empty() && *owner != table)
        {
            Arc::make_mut(&mut table).adopt_ids(&owner);
            own.put_table(table);
        }
        Ok(message)
    }

    /// Plans ALTER SYSTEM SET, or without a value RESET.
    pub(super) fn alter_system(
        &mut self,
        key: &Ident,
        value: Option<&Ident>,
        span: Span,
    ) -> Result<(), SqlErrors> {
        self.check_no_transaction("ALTER SYSTEM", span)?;
        if !key.value.eq_ignore_ascii_case(RETENTION) {
            let message = format!("the cluster has no setting '{}'", key.value);
            let error = SqlError::at(SqlErrorCode::InvalidSetting, key.span, message);
            return Err(error.with_help(format!("its only setting is {RETENTION}")).into());
        }
        let retention = match value {
            None => Some(DROPPED_TABLE_RETENTION),
            Some(value) if value.value.eq_ignore_ascii_case("never") => None,
            Some(Ident { value, span, .. }) => {
                // A bare number would be milliseconds, and delete all dropped tables at once.
                let has_unit = value.trim().parse::<u64>().is_err();
                let message = format!("expected a duration such as '7 days', or 'never': {value}");
                let invalid = SqlError::at(SqlErrorCode::InvalidSetting, *span, message);
                Some(parse_duration(value).filter(|_| has_unit).ok_or(invalid)?)
            }
        };
        self.after_inserts(Step::Pipeline(PipelineStep::SetRetention(retention)), span)
    }

    fn check_no_transaction(&self, statement: &str, span: Span) -> Result<(), SqlError> {
        if !self.is_in_transaction() {
            return Ok(());
        }
        Err(unsupported(span, format!("{statement} is not supported in a transaction"))
            .with_help("run it outside a transaction; in a driver, turn on autocommit"))
    }

    /// Finds the newest dropped table of this name that the user owned.
    fn last_dropped(&self, name: &Ident) -> Result<DroppedTable, SqlError> {
        let holder = self.holder();
        let is_wanted = |table: &DroppedTable| {
            let owner = table.owner.as_deref();
            let is_owner = holder.as_ref().is_none_or(|user| owner.is_some_and(|id| user.is(id)));
            is_owner
                && table.name.eq_ignore_ascii_case(&name.value)
                && self.session.catalog.user_of(&table.directory).is_none()
                && self.session.catalog.exact_relation(&table.name).is_none()
        };
        let found = infer::dropped_table(&is_wanted).map_err(|error| error.or_at(name.span))?;
        found.ok_or_else(|| {
            let whose = if holder.is_some() { " of yours" } else { "" };
            let message = format!("there is no dropped table '{}'{whose}", name.value);
            SqlError::at(SqlErrorCode::UnknownTable, name.span, message)
                .with_help("rainstorm.dropped_tables lists those whose files are kept")
        })
    }

    /// Adapts a former definition to the objects that have been dropped or created since.
    fn fitted(
        &mut self,
        mut table: TableDefinition,
        span: Span,
    ) -> Result<TableDefinition, SqlError> {
        let catalog = self.session.catalog.clone();
        let name = table.name.clone();
        let is_missing = |other: &String| *other != name && catalog.exact_relation(other).is_none();
        let keys = &mut table.attributes.declarations.foreign_keys;
        for key in keys.extract_if(.., |key| is_missing(&key.table)) {
            let message =
                format!("the foreign key '{}' is lost, because '{}' is gone", key.name, key.table);
            self.push(Step::Warning { message });
        }
        if let Some(missing) =
            table.attributes.declarations.mentioned().find(|name| is_missing(name))
        {
            let message = format!("table '{name}' needs the type or sequence '{missing}'");
            let error = SqlError::at(SqlErrorCode::UnknownObject, span, message);
            return Err(error.with_help("create that again first"));
        }
        let is_beside = |other: &str| catalog.split(other).0 == catalog.split(&name).0;
        let beside = indexes::indexes_of(&catalog).filter(|(other, _)| is_beside(&other.name));
        let taken: Vec<_> = beside.map(|(_, index)| index.name).collect();
        for index in table.attributes.indexes.clone() {
            if taken.iter().any(|other| other.eq_ignore_ascii_case(&index.name)) {
                let is_taken = |new: &str| {
                    let own = table.attributes.indexes.iter().map(|index| &index.name);
                    taken.iter().chain(own).any(|other| other.eq_ignore_ascii_case(new))
                };
                let new = indexes::default_name(&name, &index, is_taken);
                indexes::rename_index(&mut table, &index.name, &new);
                let message = format!("index '{}' exists, so this one is now '{new}'", index.name);
                self.push(Step::Warning { message });
            }
        }
        Ok(table)
    }

    fn without_dropped_users(&self, mut access: Access) -> Access {
        let exists = |identity: &str| {
            identity == EVERYONE
                || self.accounts.role(identity).is_some()
                || self.session.catalog.id(Namespace::Role, identity).is_some()
        };
        access.owner.take_if(|owner| !exists(owner));
        for (grantee, _) in access.grants.clone().iter().filter(|(grantee, _)| !exists(grantee)) {
            access.grants.remove(grantee);
        }
        access
    }
}
