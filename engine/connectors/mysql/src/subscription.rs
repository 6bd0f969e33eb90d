//! The subscription of a shared source to a table, and the changes of columns that it follows without a copy.

use std::sync::Arc;

use rainstorm_base::format::Format;
use rainstorm_core::connector::upstream::Subscription;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::gtid::GtidSet;
use crate::sql::is_same_column;
use crate::stored::Stored;
use crate::table::{Definition, Table, Usage};

/// A [`Subscription::state`].
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) since: GtidSet,
    pub(crate) definition: Definition,
}

impl Stored for State {
    const FORMAT: Format = Format::new("subscription to a MySQL table", 1);
    const WHAT: &str = "the subscription to a MySQL table";
}

pub(crate) fn table_of(subscription: &Subscription) -> Result<Table> {
    let State { since, definition } = State::decode(&subscription.state)?;
    let schema = Arc::clone(&subscription.shape.columns);
    if definition.columns.len() != schema.fields().len() {
        return Err(Error::restore(State::WHAT, "its columns are not those of its shape"));
    }
    let usage = Usage::Mirrored(Arc::new(subscription.clone()));
    Ok(Table { name: subscription.name.clone(), definition, schema, since, usage })
}

/// Returns the subscription after one statement has renamed columns, or without a new name dropped them. There is
/// none if that concerns no column of the subscription, or a key loses a column.
///
/// The log is then read again from before the statement, which no longer finds those columns. It would if one
/// takes the name of another, and must then be `skipped`.
pub(crate) fn with_names(
    table: &Table,
    names: &[(&str, Option<&str>)],
    skipped: Option<&str>,
) -> Option<Subscription> {
    let Usage::Mirrored(earlier) = &table.usage else { return None };
    let mut subscription = Subscription::clone(earlier);
    let mut state = State { since: table.since.clone(), definition: table.definition.clone() };
    skipped.inspect(|transaction| state.since.insert(transaction));
    let mut renamed = Vec::new();
    for (from, to) in names {
        if let Some(to) =
            to.filter(|_| earlier.selection.excluded.iter().any(|name| is_same_column(name, from)))
        {
            subscription.selection.exclude(to);
        }
        let definition = &mut state.definition;
        let Some(index) = definition.index_of(from) else { continue };
        let from = &definition.columns[index].name;
        let is_in_key = definition
            .primary_key
            .iter()
            .any(|part| is_same_column(&part.column, from))
            || definition.references.iter().any(|reference| reference.key.columns.contains(from));
        if let Some(to) = to {
            // All names change at once. MySQL has no name with this character.
            let aside = format!("\0{to}");
            rename(&mut subscription, definition, index, &aside);
            renamed.push((aside, to));
        } else if is_in_key {
            return None;
        } else {
            definition.columns.remove(index);
            subscription.shape.remove_column(index);
        }
    }
    for (aside, to) in renamed {
        let index = state.definition.index_of(&aside)?;
        rename(&mut subscription, &mut state.definition, index, to);
    }
    let has_changed = subscription != **earlier && !state.definition.columns.is_empty();
    has_changed.then(|| Subscription { state: state.encode(), ..subscription })
}

fn rename(subscription: &mut Subscription, definition: &mut Definition, index: usize, to: &str) {
    let from = std::mem::replace(&mut definition.columns[index].name, to.to_owned());
    let key = definition.primary_key.iter_mut().filter(|part| is_same_column(&part.column, &from));
    key.for_each(|part| part.column = to.to_lowercase());
    definition.references.iter_mut().for_each(|reference| reference.key.rename_column(&from, to));
    subscription.shape.rename_column(&from, to);
    subscription.selection.rename_column(&from, to);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Kind;

    #[test]
    fn version_1_of_a_state_is_read() {
        let stored = r#"{"version":1,"since":"a:1-9","definition":{"columns":[
            {"name":"id","type":{"kind":{"unsigned":8},"length":0},"charset":"binary",
                "is_nullable":false,"is_auto_increment":true},
            {"name":"size","type":{"kind":"enum","length":0,"labels":["s"]},"charset":"utf8",
                "is_nullable":true,"is_auto_increment":false}],
            "primary_key":[{"column":"id","collation":null,"is_descending":false,"is_prefix":false}]}}"#;
        let state = State::decode(stored).unwrap();
        assert_eq!(state.definition.columns[0].sql_type.kind, Kind::Unsigned(8));
        assert_eq!(State::decode(&state.encode()).unwrap(), state);
    }
}
