//! Keeps foreign keys and owned sequences in step with the tables and columns that they name.

use rainstorm_catalog::{Catalog, Change, Namespace, TableDefinition};
use rainstorm_optimizer::steps::Step;

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    /// Removes the foreign keys and the sequences that depend on the tables which a statement has dropped.
    pub(super) fn follow_dropped(&mut self, before: &Catalog) {
        for (namespace, name, change) in self.session.catalog.changes_since(before) {
            if (namespace, change) == (Namespace::Relation, Change::Dropped) {
                self.follow_references(&name, &|_| None);
            }
        }
    }

    /// Gives the foreign keys and the sequences that name columns of a table their new names, and removes
    /// those of a column that has none.
    pub(super) fn follow_references(
        &mut self,
        name: &str,
        renamed: &dyn Fn(&String) -> Option<String>,
    ) {
        for user in self.users_of(name) {
            let (mut table, mut lost) = (TableDefinition::clone(&user), Vec::new());
            table.attributes.declarations.foreign_keys.retain_mut(|key| {
                let columns: Option<Vec<_>> = key.referenced.iter().map(renamed).collect();
                match columns {
                    _ if key.table != name => {}
                    Some(columns) => key.referenced = columns,
                    None => lost.push(key.name.clone()),
                }
                !lost.contains(&key.name)
            });
            for key in lost {
                self.push(Step::Warning {
                    message: format!("the foreign key '{key}' of '{}' is dropped too", user.name),
                });
            }
            if table != *user {
                self.put_table(table);
            }
        }
        for mut own in self.sequences_of(name) {
            let Some((owner, column)) = own.sequence.owned_by.take() else { continue };
            let new = renamed(&column);
            if new.is_none() && self.users_of(&own.name).is_empty() && !own.temporary {
                self.session.catalog.remove_exact_relation(&own.name);
            } else if new.as_ref() != Some(&column) {
                own.sequence.owned_by = new.map(|column| (owner, column));
                self.put_sequence(own);
            }
        }
    }
}
