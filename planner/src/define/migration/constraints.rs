//! DROP, RENAME and VALIDATE of a constraint.

use rainstorm_parser::error::{SqlError, SqlErrorCode};
use sqlparser::ast::Ident;

use super::Migration;
use crate::define::declarations::{constraint_name, constraint_names};
use crate::define::from_query::UPSERTS;
use crate::define::indexes::rename_index;

impl Migration<'_> {
    /// Returns the declared name of a constraint.
    pub(super) fn constraint(&self, name: &Ident) -> Result<String, SqlError> {
        let all = constraint_names(&self.table);
        let exact = all.iter().find(|known| **known == name.value);
        let found =
            exact.or_else(|| all.iter().find(|known| known.eq_ignore_ascii_case(&name.value)));
        found.cloned().ok_or_else(|| {
            let message = format!("table '{}' has no constraint '{}'", self.table.name, name.value);
            SqlError::at(SqlErrorCode::UnknownObject, name.span, message)
        })
    }

    pub(super) fn drop_constraint(&mut self, name: &str) -> Result<(), SqlError> {
        if !self.table.primary_key.is_empty() && self.table.key_name() == name {
            self.needs_rewrite("dropping the primary key")?;
            self.table.primary_key.clear();
            self.table.constraints.is_key_enforced = false;
            self.table.options.retain(|key, _| UPSERTS.iter().all(|(option, _)| option != key));
        }
        let table = &mut self.table;
        table.attributes.indexes.retain(|index| index.unique.is_none() || index.name != name);
        table.attributes.declarations.foreign_keys.retain(|key| key.name != name);
        table.constraints.checks.remove(name);
        Ok(())
    }

    pub(super) fn rename_constraint(&mut self, name: &Ident, to: &Ident) -> Result<(), SqlError> {
        let (from, to) =
            (self.constraint(name)?, constraint_name(&self.table, &to.value, true, to.span)?);
        rename_index(&mut self.table, &from, &to);
        let (table, declarations) =
            (&mut self.table.constraints, &mut self.table.attributes.declarations);
        for checks in [&mut table.checks, &mut declarations.checks] {
            if let Some(sql) = checks.remove(&from) {
                checks.insert(to.clone(), sql);
            }
        }
        declarations
            .foreign_keys
            .iter_mut()
            .filter(|key| key.name == from)
            .for_each(|key| key.name.clone_from(&to));
        Ok(())
    }

    /// All other constraints were validated when they were added.
    pub(super) fn validate_constraint(&mut self, name: &Ident) -> Result<(), SqlError> {
        let name = self.constraint(name)?;
        if self.table.attributes.declarations.foreign_keys.iter().any(|key| key.name == name) {
            self.warnings.push(format!(
                "the foreign key '{name}' is not enforced, and has not been validated"
            ));
        }
        Ok(())
    }
}
