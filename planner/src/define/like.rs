//! Copies the parts of a table that CREATE TABLE … LIKE includes.

use rainstorm_binder::context::QueryContext;
use rainstorm_catalog::syntax::pin::{Pin, needs_no_pin};
use rainstorm_catalog::{Attributes, Column, ColumnKind, TableDefinition, TableKind};
use rainstorm_core::connector::DIALECT;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use rainstorm_parser::syntax::{
    ColumnClause, ColumnClauseKind, CreateTable, LikeFeature, LikeStrategy,
};
use sqlparser::ast::Ident;

use super::indexes::default_name;
use rainstorm_catalog::{Index, Uniqueness};

/// Returns a copy of the LIKE table under the new name, or an empty table without LIKE.
pub(super) fn template(
    context: QueryContext<'_>,
    create: &CreateTable,
) -> Result<TableDefinition, SqlErrors> {
    let name = create.name.value.clone();
    let (temporary, comment) = (create.mode.temporary, create.comment.clone());
    let Some(like) = &create.like else {
        return Ok(TableDefinition { name, temporary, comment, ..TableDefinition::default() });
    };
    let Some(table) = context.session.table(&like.value) else {
        let message = format!("there is no table '{}'", like.value);
        let error = SqlError::at(SqlErrorCode::UnknownTable, like.span, message);
        let suggestion = suggest(&like.value, context.session.relation_names());
        return Err(error.with_suggestion(suggestion).into());
    };
    if table.is_materialized_view() {
        let message = format!("LIKE of the materialized view '{}' is not supported", table.name);
        let error = SqlError::at(SqlErrorCode::Unsupported, like.span, message);
        return Err(error.with_help("use CREATE TABLE … AS SELECT").into());
    }
    let mut copy = TableDefinition { name, temporary, comment, ..(**table).clone() };
    if copy.name != table.name {
        copy.detach();
        // The copy of a constraint gets a name of its own.
        let constraints =
            table.unique_indexes().filter(|index| index.unique != Some(Uniqueness::Index));
        let renamed = |index: &Index| Index {
            name: default_name(&copy.name, index, |_| false),
            ..index.clone()
        };
        copy.attributes.indexes = constraints.map(renamed).collect();
    }
    let own_path = create.options.iter().find(|option| option.key == "path");
    if let Some((own, directory)) = own_path.zip(table.options.get("path"))
        && !format!("{}/", own.value).starts_with(&format!("{directory}/"))
    {
        copy.forget_ids();
    }
    check_conflicts(table, create)?;
    apply_strategies(&mut copy, create);
    if table.dialect() != context.semantics().dialect {
        pin_expressions(&mut copy);
    }
    Ok(copy)
}

/// Refuses a part that both tables have if the statement says INCLUDING, as Flink does. Without
/// that word the new part replaces the copied one, as in release 0.1.0.
fn check_conflicts(table: &TableDefinition, create: &CreateTable) -> Result<(), SqlError> {
    let is_copied = |key: &str| key == "connector" || table.options.contains_key(key);
    let option = create.with_options().find(|option| is_copied(&option.key));
    let named = |what: &str, name: Option<&Ident>, is_copied: bool| {
        name.filter(|_| is_copied).map(|name| (what.to_owned(), name.span))
    };
    let time = create.watermark.as_ref().map(|(time, _)| time);
    let (key, partition) = (create.primary_key.first(), create.partitioned_by.first());
    let conflicts = [
        (LikeFeature::Options, option.map(|it| (format!("the option '{}'", it.key), it.key_span))),
        (LikeFeature::Watermarks, named("a watermark", time, table.watermark.is_some())),
        (LikeFeature::Constraints, named("a primary key", key, !table.primary_key.is_empty())),
        (LikeFeature::Partitions, named("partitions", partition, !table.partitioned_by.is_empty())),
    ];
    for (feature, conflict) in conflicts {
        let is_included = create.written_like_strategy(feature) == Some(LikeStrategy::Including);
        let Some((what, span)) = conflict.filter(|_| is_included) else { continue };
        let can_overwrite = feature.allows(LikeStrategy::Overwriting);
        let other = if can_overwrite { LikeStrategy::Overwriting } else { LikeStrategy::Excluding };
        let message = format!("table '{}' already has {what}, which LIKE includes", table.name);
        return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message)
            .with_help(format!("use {} {}", other.word(), feature.word())));
    }
    Ok(())
}

/// Removes from a copy what LIKE excludes.
fn apply_strategies(table: &mut TableDefinition, create: &CreateTable) {
    let excludes = |feature| create.like_strategy(feature) == LikeStrategy::Excluding;
    table.columns.retain(|column| {
        let feature = match column.kind {
            ColumnKind::Physical => return true,
            ColumnKind::Computed(_) => LikeFeature::Generated,
            ColumnKind::Metadata(_) => LikeFeature::Metadata,
        };
        !excludes(feature)
    });
    if excludes(LikeFeature::Constraints) {
        table.primary_key.clear();
        table.constraints.checks.clear();
        table.attributes.indexes.retain(|index| index.unique.is_none());
        table.constraints.is_append_only = false;
    }
    if excludes(LikeFeature::Partitions) {
        table.partitioned_by.clear();
    }
    if excludes(LikeFeature::Watermarks) {
        table.watermark = None;
    }
    if excludes(LikeFeature::Options) {
        table.connector.clear();
        let dialect = table.options.remove_entry(DIALECT);
        forget_options(table);
        table.options.extend(dialect);
    }
}

/// Removes from a copy the options of its original, and what has been recorded about those rows.
pub(super) fn forget_options(table: &mut TableDefinition) {
    table.options.clear();
    // Unique indexes are constraints, and not a property of the files.
    let indexes = table.unique_indexes().cloned().collect();
    let declarations = std::mem::take(&mut table.attributes.declarations);
    table.attributes = Attributes { indexes, ..Attributes::default() };
    // The defaults stay, so the copy uses their sequences too.
    for (column, original) in declarations.columns {
        if !original.default_sequences.is_empty() {
            table.declare(&column, |copy| {
                copy.default = original.default;
                copy.default_sequences = original.default_sequences;
            });
        }
    }
    table.kind = TableKind::Plain;
}

/// Returns whether a column of the statement replaces a copied column that has its name.
pub(super) fn overwrites(create: &CreateTable, clause: &ColumnClause, copied: &Column) -> bool {
    let feature = match (&clause.kind, &copied.kind) {
        (ColumnClauseKind::Computed(_), ColumnKind::Computed(_)) => LikeFeature::Generated,
        (ColumnClauseKind::Metadata { .. }, ColumnKind::Metadata(_)) => LikeFeature::Metadata,
        _ => return false,
    };
    create.like_strategy(feature) == LikeStrategy::Overwriting
}

/// Makes the expressions of a table keep their meaning in a copy that has another dialect.
fn pin_expressions(table: &mut TableDefinition) {
    let pin = Pin { dialect: Some(table.dialect()), zone: None };
    let computed = table.columns.iter_mut().filter_map(|column| match &mut column.kind {
        ColumnKind::Computed(expr) => Some(expr),
        ColumnKind::Physical | ColumnKind::Metadata(_) => None,
    });
    for expr in computed.chain(table.watermark.iter_mut().map(|(_, expr)| expr)) {
        if !needs_no_pin(expr) {
            *expr = pin.wrap((**expr).clone()).into();
        }
    }
}
