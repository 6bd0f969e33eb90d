//! The subscription of a shared source to a table, and the changes of columns that it follows without a copy.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use rainstorm_base::format::Format;
use rainstorm_core::connector::upstream::{Revision, Subscription};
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

/// Returns the revision for the columns that one statement renames, or without a new name drops. There is none if
/// it concerns no mirrored column, a key loses a column, or a column takes the name of another.
///
/// The log is then read again from before the statement, which no longer finds those columns.
pub(crate) fn with_names(table: &Table, names: &[(&str, Option<&str>)]) -> Option<Revision> {
    let Usage::Mirrored(subscription) = &table.usage else { return None };
    let mut subscription = Subscription::clone(subscription);
    let mut definition = table.definition.clone();
    if names.iter().filter_map(|(_, to)| *to).any(|to| definition.index_of(to).is_some()) {
        return None;
    }
    for (from, to) in names {
        let Some(index) = definition.index_of(from) else { continue };
        let from = definition.columns[index].name.clone();
        let mut key =
            definition.primary_key.iter_mut().filter(|part| is_same_column(&part.column, &from));
        let mut references = definition.references.iter_mut().map(|reference| &mut reference.key);
        if let Some(to) = to {
            key.for_each(|part| part.column = to.to_lowercase());
            references.for_each(|key| key.rename_column(&from, to));
            (*to).clone_into(&mut definition.columns[index].name);
            subscription.shape.rename_column(&from, to);
            subscription.selection.rename_column(&from, to);
        } else if key.next().is_some() || references.any(|key| key.columns.contains(&from)) {
            return None;
        } else {
            definition.columns.remove(index);
            subscription.shape.remove_column(index);
        }
    }
    if definition == table.definition || definition.columns.is_empty() {
        return None;
    }
    subscription.state = State { since: table.since.clone(), definition }.encode();
    let values = RecordBatch::new_empty(Arc::new(Schema::empty()));
    Some(Revision::Extended { subscription: Box::new(subscription), values })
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
