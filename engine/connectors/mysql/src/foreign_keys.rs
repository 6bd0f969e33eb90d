//! The foreign keys whose actions MySQL's log omits.

use rainstorm_core::Result;
use rainstorm_core::connector::upstream::{Action, ForeignKey, RemoteName};
use serde::{Deserialize, Serialize};

use crate::connection::Connection;
use crate::types::Column;

const KEYS: &str = "SELECT TABLE_NAME, CONSTRAINT_NAME, DELETE_RULE, UPDATE_RULE, COLUMN_NAME, \
    k.REFERENCED_TABLE_SCHEMA, k.REFERENCED_TABLE_NAME, REFERENCED_COLUMN_NAME \
    FROM information_schema.REFERENTIAL_CONSTRAINTS r \
    JOIN information_schema.KEY_COLUMN_USAGE k USING (CONSTRAINT_SCHEMA, CONSTRAINT_NAME, TABLE_NAME) \
    WHERE REFERENCED_COLUMN_NAME IS NOT NULL \
    AND (DELETE_RULE IN ('CASCADE', 'SET NULL') OR UPDATE_RULE IN ('CASCADE', 'SET NULL')) \
    AND CONSTRAINT_SCHEMA";

/// The remedy for a foreign key whose actions cannot be followed.
pub(crate) const CASCADE_REMEDY: &str = "use RESTRICT and change these rows explicitly, or MySQL 9.6 \
    or later with innodb_native_foreign_keys = OFF";

type KeyRow = (String, String, String, String, String, String, String, String);

/// A foreign key with an action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reference {
    pub(crate) key: ForeignKey,
    /// The referenced columns.
    pub(crate) parent_columns: Vec<Column>,
}

/// Returns the foreign keys with actions of some tables, each with the name of its table. They are
/// neither exact nor chained.
pub(crate) async fn read(
    connection: &mut Connection,
    filter: &str,
) -> Result<Vec<(String, ForeignKey)>> {
    let action = |rule: String| match rule.as_str() {
        "CASCADE" => Some(Action::Cascade),
        "SET NULL" => Some(Action::SetNull),
        _ => None,
    };
    let query = format!("{KEYS} {filter} ORDER BY TABLE_NAME, CONSTRAINT_NAME, ORDINAL_POSITION");
    let mut keys = Vec::<(String, ForeignKey)>::new();
    for row in connection.rows::<KeyRow>(&query).await? {
        let (child, name, on_delete, on_update, column, schema, table, parent_column) = row;
        if let Some((_, key)) =
            keys.last_mut().filter(|(known, key)| *known == child && key.name == name)
        {
            key.columns.push(column);
            key.parent_columns.push(parent_column);
            continue;
        }
        let key = ForeignKey {
            name,
            columns: vec![column],
            parent: RemoteName { schema, table },
            parent_columns: vec![parent_column],
            on_delete: action(on_delete),
            on_update: action(on_update),
            is_exact: false,
            is_chained: false,
        };
        keys.push((child, key));
    }
    Ok(keys)
}

/// Returns whether the action of a parent's own foreign key can set off that of its child.
pub(crate) fn sets_off(of_parent: &ForeignKey, of_child: &ForeignKey) -> bool {
    let deletes = of_parent.on_delete == Some(Action::Cascade);
    let updates = (of_parent.on_update.is_some() || of_parent.on_delete == Some(Action::SetNull))
        && of_parent.columns.iter().any(|column| of_child.parent_columns.contains(column));
    deletes && of_child.on_delete.is_some() || updates && of_child.on_update.is_some()
}

/// Explains why a job cannot read a table with this foreign key.
pub(crate) fn refusal(key: &ForeignKey) -> String {
    let (event, action) =
        key.on_delete.map_or(("UPDATE", key.on_update), |action| ("DELETE", Some(action)));
    let action = if action == Some(Action::Cascade) { "CASCADE" } else { "SET NULL" };
    format!(
        "its foreign key '{}' has ON {event} {action}, whose changes MySQL's log omits; mirror it with \
         CREATE SOURCE, or {CASCADE_REMEDY}",
        key.name
    )
}
