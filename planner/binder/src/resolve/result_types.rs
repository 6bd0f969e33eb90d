//! The dialect of a query, and the SQL types of its columns.

use std::borrow::Cow;

use rainstorm_catalog::ViewDefinition;
use rainstorm_catalog::syntax::pin::Pin;
use sqlparser::ast::Query;

use super::Resolver;
use super::scope::Columns;
use crate::context::{QueryContext, Session};
use rainstorm_core::sql_type::SqlType;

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
pub fn query_types(context: QueryContext<'_>, query: &Query) -> Vec<SqlType> {
    types(Resolver::new(context).query(&mut query.clone(), None))
}

/// Like [`query_types`], for a view.
pub fn view_types(context: QueryContext<'_>, view: &ViewDefinition) -> Vec<SqlType> {
    types(Resolver::new(context).view_columns(view))
}

fn types(columns: Columns) -> Vec<SqlType> {
    columns.list.into_iter().filter(|_| !columns.open).map(|column| column.kind).collect()
}
