//! Resolves the qualified names of system tables.
//!
//! The catalog has no schemas, so `rainstorm.jobs` becomes a single identifier that contains a dot.

use sqlparser::ast::{Expr, Ident, ObjectName, ObjectNamePart, TableAlias};

use crate::catalog::system_tables;

/// Replaces the qualified name of a system table with one quoted identifier. The last part of the
/// name becomes the default alias.
pub(super) fn name_relation(name: &mut ObjectName, alias: &mut Option<TableAlias>) {
    let parts: Vec<_> = name.0.iter().filter_map(ObjectNamePart::as_ident).cloned().collect();
    if let Some(found) = joined(&parts) {
        *name = ObjectName::from(vec![found]);
        let name = parts.last().map_or_else(|| Ident::new(""), Ident::clone);
        alias.get_or_insert(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
    }
}

/// Like [`name_relation`], for the table argument of a windowing function.
pub(super) fn name_argument(table: &mut Expr) {
    if let Expr::CompoundIdentifier(parts) = table
        && let Some(found) = joined(parts)
    {
        *table = Expr::Identifier(found);
    }
}

fn joined(parts: &[Ident]) -> Option<Ident> {
    let [first, _, ..] = parts else { return None };
    let name = parts.iter().map(|part| &*part.value).collect::<Vec<_>>().join(".");
    let found = system_tables().relation(&name)?;
    Some(Ident::with_quote_and_span('"', first.span, found.name()))
}
