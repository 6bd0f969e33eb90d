//! Generates the aliases that relations in FROM need for binding.

use arrow::datatypes::DataType;
use sqlparser::ast::{Ident, TableAlias, TableAliasColumnDef, TableFactor};

use super::scope::Columns;
use crate::inspect::free_name;

/// Gives an unnamed subquery in a join a generated alias. The names of its tables are not visible
/// outside it, and could collide with those of the other side.
pub(super) fn name_subquery(factor: &mut TableFactor, number: usize) {
    if let TableFactor::Derived { alias: alias @ None, .. }
    | TableFactor::MatchRecognize { alias: alias @ None, .. } = factor
    {
        let name = Ident::with_quote('"', format!("({number})"));
        *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
    }
}

/// Numbers the columns of a function that have the same name, as those of `unnest(a, b)` do.
pub(super) fn name_apart(columns: &mut Columns, alias: &mut TableAlias) {
    for (index, column) in columns.list.iter_mut().enumerate() {
        let (earlier, rest) = alias.columns.split_at_mut(index);
        let is_taken = |name: &str| earlier.iter().any(|other| other.name.value == name);
        if is_taken(&column.name) {
            column.repeated_name = Some(column.name.clone());
            rest[0].name.value = free_name(format!("{}0", column.name), is_taken);
        }
    }
}

/// Names the column of an unnested array after the relation by default, as PostgreSQL does.
/// Those of a map are `key` and `value`. `types` has the type of each argument, where it is known.
pub(super) fn name_elements(
    types: &[Option<DataType>],
    is_numbered: bool,
    alias: &mut Option<TableAlias>,
) {
    if types.len() > 1 && !is_numbered {
        return;
    }
    let alias = alias.get_or_insert_with(|| TableAlias {
        explicit: true,
        name: Ident::new("unnest"),
        columns: Vec::new(),
        at: None,
    });
    if let ([data_type], true) = (types, alias.columns.is_empty()) {
        let names = match data_type {
            Some(DataType::Map(..)) => vec![Ident::new("key"), Ident::new("value")],
            _ => vec![alias.name.clone()],
        };
        let column = |name| TableAliasColumnDef { name, data_type: None };
        alias.columns.extend(names.into_iter().map(column));
    }
}
