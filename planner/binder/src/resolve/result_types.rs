//! The dialect of a query, and the types of its columns that Arrow cannot tell.

use std::borrow::Cow;

use rainstorm_catalog::ViewDefinition;
use rainstorm_catalog::syntax::pin::Pin;
use sqlparser::ast::Query;

use super::Resolver;
use super::kind::Kind;
use super::scope::Columns;
use crate::context::{QueryContext, Session};

/// The type of a column, where its Arrow type does not tell it.
#[derive(Debug)]
pub struct ColumnType {
    /// The exact name of its enum type.
    pub enum_type: Option<String>,
    /// The name of its type in PostgreSQL.
    pub built_in: Option<String>,
}

/// Returns the session in which a query is planned, and the query without its pin. Only a query of
/// PostgreSQL's catalog has one.
pub fn in_own_dialect<'a>(
    session: &'a Session,
    query: &'a Query,
) -> (Cow<'a, Session>, Cow<'a, Query>) {
    let Some(pin) = Pin::of_query(query) else {
        return (Cow::Borrowed(session), Cow::Borrowed(query));
    };
    let session = session.with_semantics(pin.within(session.settings.semantics()));
    (Cow::Owned(session), Cow::Owned(Query { settings: None, ..query.clone() }))
}

/// Returns the types of the columns of a query that is not resolved, if name resolution knows them all.
pub fn query_types(context: QueryContext<'_>, query: &Query) -> Vec<ColumnType> {
    types(Resolver::new(context).query(&mut query.clone(), None))
}

/// Like [`query_types`], for a view.
pub fn view_types(context: QueryContext<'_>, view: &ViewDefinition) -> Vec<ColumnType> {
    types(Resolver::new(context).view_columns(view))
}

fn types(columns: Columns) -> Vec<ColumnType> {
    let of = |kind: Kind| ColumnType {
        built_in: kind.labelled().map(|_| kind.to_string()),
        enum_type: if let Kind::Enum(name) = kind { Some(name.to_string()) } else { None },
    };
    columns.list.into_iter().filter(|_| !columns.open).map(|column| of(column.kind)).collect()
}
