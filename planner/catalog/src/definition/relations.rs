//! The definitions of views and SQL functions, and the kinds of relations.

use std::sync::Arc;

use arrow::datatypes::DataType;
use rainstorm_core::Opaque;
use rainstorm_core::python::PythonFunction;
use rainstorm_core::semantics::Dialect;
use sqlparser::ast::{Expr, Query};

use super::{MaterializedView, TableDefinition};
use crate::syntax::pin::Pin;

/// The definition of a view.
#[derive(Debug, Clone, PartialEq)]
pub struct ViewDefinition {
    /// The name as declared.
    pub name: String,
    /// The column names. If empty, the query's column names are used.
    pub columns: Vec<String>,
    /// The query as written. Its names are resolved each time the view is used. Its `settings`
    /// hold the view's dialect and time zone, unless these are the default and UTC.
    pub query: Opaque<Query>,
    /// The query's text.
    pub query_sql: String,
    /// Whether the view is dropped when its session ends.
    pub temporary: bool,
    /// COMMENT.
    pub comment: Option<String>,
}

impl ViewDefinition {
    #[doc(hidden)]
    pub fn is_postgres(&self) -> bool {
        self.pin().dialect == Some(Dialect::Postgres)
    }

    /// Returns the dialect and the time zone that it was created with.
    #[doc(hidden)]
    pub fn pin(&self) -> Pin {
        Pin::of_query(&self.query).unwrap_or(Pin::IMPLICIT)
    }
}

/// The definition of a SQL function, which is inlined at each call.
#[derive(Debug, Clone, PartialEq)]
pub struct FunctionDefinition {
    /// The name as declared.
    pub name: String,
    /// Names and types of the arguments.
    pub args: Vec<(String, DataType)>,
    /// The type of the result.
    pub return_type: DataType,
    /// The expression that computes the result. Calls of other SQL functions are already inlined,
    /// so dropping those does not affect this function. A call around it names the function's
    /// dialect and time zone, unless these are the default and UTC.
    pub body: Opaque<Expr>,
    /// Whether the function is dropped when its session ends.
    pub temporary: bool,
    /// Present if it is written in Python. It is then called and not inlined, and its body is NULL.
    pub python: Option<Arc<PythonFunction>>,
}

impl FunctionDefinition {
    /// Returns the dialect and the time zone that it was created with, and its body without them.
    pub fn pinned_body(&self) -> (Pin, &Expr) {
        Pin::of_expr(&self.body).unwrap_or((Pin::IMPLICIT, &self.body))
    }
}

/// A table or a view. They share one namespace.
#[derive(Debug, Clone, PartialEq)]
pub enum Relation {
    /// A table, or a [materialized view](TableDefinition::materialization).
    Table(Arc<TableDefinition>),
    /// A view.
    View(Arc<ViewDefinition>),
}

/// The kind of a relation, with its definition.
#[derive(Debug)]
pub enum RelationKind<'a> {
    Table(&'a Arc<TableDefinition>),
    View(&'a Arc<ViewDefinition>),
    MaterializedView(Box<MaterializedView>),
}

impl RelationKind<'_> {
    /// Returns the name of the kind, for messages.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Table(table) => table.kind_of_holder().unwrap_or("table"),
            Self::View(_) => "view",
            Self::MaterializedView(view) => view.table.kind_of_view(),
        }
    }
}

impl Relation {
    /// Tells tables, views and materialized views apart.
    pub fn kind(&self) -> RelationKind<'_> {
        match self {
            Self::Table(table) => MaterializedView::of(table)
                .map(Box::new)
                .map_or(RelationKind::Table(table), RelationKind::MaterializedView),
            Self::View(view) => RelationKind::View(view),
        }
    }

    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Table(table) => table.temporary,
            Self::View(view) => view.temporary,
        }
    }

    /// Returns the name as declared.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Table(table) => &table.name,
            Self::View(view) => &view.name,
        }
    }
}
