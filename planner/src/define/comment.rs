//! Applies COMMENT ON.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::Relation;
use rainstorm_parser::error::{SqlError, SqlErrorCode, unsupported};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::{is_own, layer};

/// Sets or removes the comment of a relation of the session, or of one of its columns.
pub(crate) fn set_comment(
    session: &mut Session,
    relation: Relation,
    column: Option<&Ident>,
    text: Option<String>,
) -> Result<(), SqlError> {
    let name = relation.name().to_owned();
    if !is_own(session, &name) {
        let message = format!("a script cannot change the comments of '{name}'");
        return Err(SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message));
    }
    let is_temporary = session.temporary.relation(&name).is_some();
    // A sink has the comments of its view.
    let mut relation = relation.table().cloned().map_or(relation, Relation::Table);
    let comment = match (&mut relation, column) {
        (Relation::Table(table), None) => &mut Arc::make_mut(table).comment,
        (Relation::View(view), None) => &mut Arc::make_mut(view).comment,
        (Relation::Sequence(sequence), None) => &mut Arc::make_mut(sequence).comment,
        (Relation::Enum(of), None) => &mut Arc::make_mut(of).comment,
        (Relation::Table(table), Some(Ident { value, span, .. })) => {
            let columns = &mut Arc::make_mut(table).columns;
            let similar = || columns.iter().position(|it| it.name.eq_ignore_ascii_case(value));
            let Some(index) = columns.iter().position(|it| it.name == *value).or_else(similar)
            else {
                let message = format!("table '{name}' has no column '{value}'");
                return Err(SqlError::at(SqlErrorCode::UnknownColumn, *span, message));
            };
            &mut columns[index].comment
        }
        (other, column) => {
            let part = if column.is_some() { "a column of " } else { "" };
            let message = format!("a comment on {part}a {} is not supported", other.kind().name());
            return Err(unsupported(column.map_or(Span::empty(), |column| column.span), message));
        }
    };
    *comment = text;
    let relation = relation.table().cloned().map_or(relation, Relation::from);
    layer(session, is_temporary).replace_relation(&name, relation);
    Ok(())
}
