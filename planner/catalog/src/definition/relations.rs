//! The definitions of views and SQL functions, and the kinds of relations.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::DataType;
use rainstorm_core::Opaque;
use rainstorm_core::python::PythonFunction;
use rainstorm_core::semantics::Dialect;
use sqlparser::ast::{Expr, Query};

use super::{
    EnumDefinition, MaterializedView, SequenceDefinition, Sink, SourceDefinition, TableDefinition,
    TableKind, ViewErrors,
};
use crate::syntax::objects::each_object;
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

    /// Returns the full names of the types and sequences that it is bound to, and of some built-in types.
    #[doc(hidden)]
    pub fn objects(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        each_object(&mut Query::clone(&self.query), self.is_postgres(), &mut |used| {
            names.extend(used.full_name());
            None
        });
        names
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

/// An object in the namespace of tables.
#[derive(Debug, Clone, PartialEq)]
pub enum Relation {
    /// A table, or a [materialized view](TableDefinition::materialization).
    Table(Arc<TableDefinition>),
    View(Arc<ViewDefinition>),
    Sink(Arc<Sink>),
    Source(Arc<SourceDefinition>),
    Sequence(Arc<SequenceDefinition>),
    Enum(Arc<EnumDefinition>),
    /// Derived from its view, and never stored.
    Errors(Arc<ViewErrors>),
}

/// A [`Relation`], with materialized views apart from tables.
#[derive(Debug)]
pub enum RelationKind<'a> {
    Table(&'a Arc<TableDefinition>),
    View(&'a Arc<ViewDefinition>),
    MaterializedView(Box<MaterializedView>),
    Sink(&'a Sink),
    Source(&'a SourceDefinition),
    Sequence(&'a SequenceDefinition),
    Enum(&'a EnumDefinition),
    Errors(&'a ViewErrors),
}

impl RelationKind<'_> {
    /// Returns the name of the kind, for messages.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Table(_) | Self::Errors(_) => "table",
            Self::View(_) => "view",
            Self::MaterializedView(_) => "materialized view",
            Self::Sink(_) => "sink",
            Self::Source(_) => "source",
            Self::Sequence(_) => "sequence",
            Self::Enum(_) => "type",
        }
    }

    /// Returns the view that a job maintains, if it is a materialized view or a sink.
    pub fn maintained(self) -> Option<MaterializedView> {
        match self {
            Self::MaterializedView(view) => Some(*view),
            Self::Sink(sink) => Some(sink.view.clone()),
            _ => None,
        }
    }
}

impl From<Arc<TableDefinition>> for Relation {
    /// Returns the object that a table belongs to.
    fn from(table: Arc<TableDefinition>) -> Self {
        if let TableKind::Sink { target, .. } = &table.kind
            && let Some(view) = MaterializedView::of(&table)
        {
            return Self::Sink(Arc::new(Sink { target: Arc::clone(target), view }));
        }
        Self::Table(table)
    }
}

impl Relation {
    pub fn kind(&self) -> RelationKind<'_> {
        match self {
            Self::Table(table) => MaterializedView::of(table)
                .map(Box::new)
                .map_or(RelationKind::Table(table), RelationKind::MaterializedView),
            Self::View(view) => RelationKind::View(view),
            Self::Sink(sink) => RelationKind::Sink(sink),
            Self::Source(source) => RelationKind::Source(source),
            Self::Sequence(sequence) => RelationKind::Sequence(sequence),
            Self::Enum(of) => RelationKind::Enum(of),
            Self::Errors(errors) => RelationKind::Errors(errors),
        }
    }

    /// Returns the table that has its rows, or for a sink its checkpoints.
    pub fn table(&self) -> Option<&Arc<TableDefinition>> {
        match self {
            Self::Table(table) => Some(table),
            Self::Sink(sink) => Some(&sink.view.table),
            Self::Errors(errors) => Some(&errors.table),
            Self::View(_) | Self::Source(_) | Self::Sequence(_) | Self::Enum(_) => None,
        }
    }

    pub fn as_sequence(&self) -> Option<&SequenceDefinition> {
        if let Self::Sequence(sequence) = self { Some(sequence) } else { None }
    }

    pub fn as_enum(&self) -> Option<&EnumDefinition> {
        if let Self::Enum(of) = self { Some(of) } else { None }
    }

    pub fn as_source(&self) -> Option<&SourceDefinition> {
        if let Self::Source(source) = self { Some(source) } else { None }
    }

    /// Returns whether users see it among the tables and views.
    pub fn is_listed(&self) -> bool {
        match self {
            Self::Table(table) => !table.holds_catalog(),
            other => matches!(other, Self::View(_)),
        }
    }

    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Table(table) => table.temporary,
            Self::View(view) => view.temporary,
            Self::Sequence(sequence) => sequence.temporary,
            Self::Sink(_) | Self::Source(_) | Self::Enum(_) | Self::Errors(_) => false,
        }
    }

    /// Returns the name under which the catalog has it.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Table(table) => &table.name,
            Self::View(view) => &view.name,
            Self::Sink(sink) => &sink.view.table.name,
            Self::Source(source) => source.entry(),
            Self::Sequence(sequence) => &sequence.name,
            Self::Enum(of) => &of.name,
            Self::Errors(errors) => &errors.table.name,
        }
    }

    /// Returns a copy with another [name](Self::name).
    #[must_use]
    pub fn with_name(&self, name: String) -> Self {
        match self {
            Self::View(view) => Self::View(ViewDefinition { name, ..(**view).clone() }.into()),
            Self::Source(source) => {
                Self::Source(SourceDefinition::of_entry(name, source.record.clone()).into())
            }
            Self::Sequence(own) => {
                Self::Sequence(SequenceDefinition { name, ..(**own).clone() }.into())
            }
            Self::Enum(of) => Self::Enum(EnumDefinition { name, ..(**of).clone() }.into()),
            Self::Table(table) => Self::Table(TableDefinition { name, ..(**table).clone() }.into()),
            Self::Sink(sink) => {
                Arc::new(TableDefinition { name, ..(*sink.view.table).clone() }).into()
            }
            // Its name follows from that of its view.
            Self::Errors(_) => self.clone(),
        }
    }
}
