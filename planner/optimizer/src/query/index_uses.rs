//! Names the indexes that a batch query uses, for EXPLAIN.

use std::fmt::Write as _;

use rainstorm_binder::context::Session;
use rainstorm_catalog::short_name;
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_core::graph::BatchQuery;

use crate::indexed::indexed_parts;

/// Returns a line for each index, with a line break before it.
pub(super) fn index_lines(session: &Session, query: &BatchQuery) -> String {
    let (mut lines, mut next) = (String::new(), 0);
    for part in indexed_parts(query, false) {
        if part.positions.start < next {
            continue;
        }
        next = part.positions.end;
        for (relation, index, purpose) in part.node.index_uses() {
            let columns: Vec<_> =
                index.iter().map(|it| shown_name(relation.schema.field(*it)).to_owned()).collect();
            let indexes =
                session.table(&relation.name).into_iter().flat_map(|it| &it.attributes.indexes);
            let named =
                indexes.filter(|_| index != relation.key).find(|index| index.columns == columns);
            let name = named.map_or_else(
                || format!("{}_pkey", short_name(&relation.name)),
                |it| it.name.clone(),
            );
            let (table, columns) = (&relation.name, columns.join(", "));
            // A string grows.
            let _ = write!(lines, "\nIndex: {name} on {table} ({columns}), for {purpose}");
        }
    }
    lines
}
