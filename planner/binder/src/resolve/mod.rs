//! Name resolution, which runs on the syntax tree before binding.
//!
//! It looks up every table, column and function, and reports all unknown names at once. It also
//! gives names their declared spelling, inlines SQL functions and rewrites syntax that DataFusion
//! cannot bind. Names that it cannot check are left for binding to report.

mod aliases;
mod cte;
mod defaults;
mod desugar;
mod errors;
mod expanded_size;
mod expression;
mod external;
mod file_columns;
mod flink_functions;
mod names;
mod objects;
mod output;
mod pattern;
mod postgres;
mod python;
mod relation;
mod result_types;
mod scope;
mod select;
mod sources;
mod star;
mod table_function;
mod types;
mod unsupported;
mod uses;

use std::collections::BTreeSet;

use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_core::postgres::label::Label;
use rainstorm_core::sql_type::SqlType;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, counted, suggest};
use rainstorm_parser::syntax::{Insert, ObjectKind};
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{Expr, Ident, OrderBy, Query, SetExpr, Values, Visit, VisitMut};

pub use self::defaults::{
    default_of, fill_default, parse_constraint, resolve_check, resolve_default, written_columns,
};
pub(crate) use self::desugar::expansion::{expansion, is_unexpanded};
pub use self::desugar::functions::{RENAMED_FUNCTIONS, REWRITTEN_FUNCTIONS};
pub use self::desugar::json::JSON_CONSTRUCTORS;
pub(crate) use self::desugar::json::rewrite_json;
pub use self::objects::{bind_objects, with_bound_objects};
pub use self::postgres::{enum_position_sql, sequence_name};
pub use self::result_types::{in_own_dialect, query_types, view_types};
pub use self::sources::sources_of;
pub use self::types::Target;
pub use self::uses::{NewName, edits_for};
use crate::context::QueryContext;
use crate::infer;
use crate::table_options::check_hint;
pub(crate) use expanded_size::check_expanded_size;
use expression::ExpressionVisitor;
pub use expression::is_built_in;
pub use relation::constraint;
use scope::{Columns, OutputColumn, RelationScope, Scope};

/// Resolves the names of a query.
///
/// # Errors
/// All unknown and ambiguous names.
pub fn resolve_query(context: QueryContext<'_>, query: &Query) -> Result<Query, SqlErrors> {
    resolve_assigned(context, query, &[])
}

/// Resolves a query whose rows a client or a new table gets, and also returns their labels.
///
/// # Errors
/// All unknown and ambiguous names.
pub fn resolve_result(
    context: QueryContext<'_>,
    query: &Query,
) -> Result<(Query, Vec<Label>), SqlErrors> {
    let (mut resolver, mut node) = (Resolver::over(context, query), query.clone());
    let mut columns = resolver.query(&mut node, None);
    resolver.print_catalog_types(&mut node, &mut columns);
    let label = |column: OutputColumn| {
        let is_shown = context.is_postgres() || column.kind.is_logical();
        let mut label = if is_shown { Label::new(&column.kind) } else { Label::default() };
        label.name = column.repeated_name.filter(|_| context.is_postgres());
        label
    };
    let labels = columns.list.into_iter().filter(|_| !columns.open).map(label).collect();
    resolver.finish((node, labels))
}

/// Resolves a query whose columns are assigned to `targets`.
///
/// # Errors
/// All unknown and ambiguous names.
pub fn resolve_assigned(
    context: QueryContext<'_>,
    query: &Query,
    targets: &[Option<Target>],
) -> Result<Query, SqlErrors> {
    let (mut resolver, mut node) = (Resolver::over(context, query), query.clone());
    resolver.assigned_query(&mut node, targets, None);
    resolver.finish(node)
}

/// Resolves a query that may contain parameters. It does not look for unsupported syntax, so the
/// result must not be run. Also returns the parameters whose types it has found.
///
/// # Errors
/// All unknown and ambiguous names.
pub fn resolve_with_parameters(
    context: QueryContext<'_>,
    query: &Query,
) -> Result<(Query, Vec<Field>), SqlErrors> {
    let (mut resolver, mut node) = (Resolver::new(context), query.clone());
    resolver.query(&mut node, None);
    let parameters = std::mem::take(&mut resolver.parameters);
    resolver.finish((node, parameters))
}

/// Resolves the names of an INSERT: its table, its columns and its query.
///
/// # Errors
/// All unknown and ambiguous names, and columns that cannot be written.
pub fn resolve_insert(context: QueryContext<'_>, insert: &Insert) -> Result<Insert, SqlErrors> {
    let mut resolver = Resolver::over(context, &*insert.source);
    let mut node = insert.clone();
    resolver.insert_target(&mut node);
    let table = context.session.table(&node.table.value);
    if let Some(table) = table {
        defaults::fill_values(context, table, &mut node)?;
    }
    let written = table.map(|table| table.for_insert());
    let targets = written.iter().flat_map(|table| {
        let column = |name| table.columns.iter().find(|column| column.name == name);
        written_columns(table, &node)
            .into_iter()
            .map(move |name| Some(Target::of(table, column(name)?)))
    });
    let targets: Vec<_> = targets.collect();
    resolver.assigned_query(&mut node.source, &targets, None);
    if let Some(table) = table {
        infer::note_written(&table.with_options(&node.options));
    }
    resolver.finish(node)
}

/// Refuses aggregate and window functions in a clause, except within its subqueries.
///
/// # Errors
/// One for each call.
pub fn check_no_aggregates(
    context: QueryContext<'_>,
    node: &impl Visit,
    clause: &str,
) -> Result<(), SqlErrors> {
    SqlErrors::check(unsupported::misplaced_aggregates(node, clause, context.functions))
}

/// Resolves the names of an expression over the columns of a schema.
///
/// # Errors
/// All unknown and ambiguous names.
pub fn resolve_expression(
    context: QueryContext<'_>,
    expr: &Expr,
    schema: &Schema,
) -> Result<Expr, SqlErrors> {
    resolve_returned(context, expr, schema, &DataType::Null)
}

/// Like [`resolve_expression`], for the body of a function that returns this type.
///
/// # Errors
/// All unknown and ambiguous names.
pub fn resolve_returned(
    context: QueryContext<'_>,
    expr: &Expr,
    schema: &Schema,
    returned: &DataType,
) -> Result<Expr, SqlErrors> {
    let mut resolver = Resolver { is_stored: true, ..Resolver::over(context, expr) };
    let mut node = expr.clone();
    let columns = Columns::of_schema(schema);
    let scope = Scope::of(RelationScope { columns, ..RelationScope::default() });
    let kind = resolver.translate(&mut node, &scope);
    if context.is_postgres() && returned.is_integer() && kind.is_number() {
        resolver.convert(&mut node, &kind, &SqlType::of_arrow(returned));
    }
    resolver.round_floats(&mut node, &kind, &SqlType::of_arrow(returned));
    resolver.names(&mut node, &scope);
    resolver.finish(node)
}

/// Views nested more deeply than this are assumed to be recursive.
const MAX_VIEW_DEPTH: usize = 64;

struct Resolver<'a> {
    context: QueryContext<'a>,
    errors: Vec<SqlError>,
    /// WITH queries in scope, inner ones last.
    ctes: Vec<(String, Columns)>,
    view_depth: usize,
    /// Whether the result goes into the catalog, where functions must be expanded.
    is_stored: bool,
    /// Whether the expression is in DEFINE or MEASURES.
    is_in_pattern: bool,
    /// Whether the expression is an argument of a JSON function, which takes whole rows.
    takes_rows: bool,
    /// The parameters whose context has a type, named as in `$1`.
    parameters: Vec<Field>,
    /// The sequences that a stored expression uses.
    sequences: Vec<String>,
    /// Whether the paths of the current FROM clause have the metadata of their files.
    file_columns: infer::FileColumns,
    /// Present if the text of the query is to follow a change of a column.
    edits: Option<uses::Edits>,
    /// Present if the caller asks what the unqualified names mean.
    sources: Option<sources::Sources>,
}

impl<'a> Resolver<'a> {
    fn new(context: QueryContext<'a>) -> Self {
        Self {
            context,
            errors: Vec::new(),
            ctes: Vec::new(),
            view_depth: 0,
            is_stored: false,
            is_in_pattern: false,
            takes_rows: false,
            parameters: Vec::new(),
            sequences: Vec::new(),
            file_columns: infer::FileColumns::Omitted,
            edits: None,
            sources: None,
        }
    }

    /// Creates a resolver that starts with the errors for unsupported syntax in `node`.
    fn over<T: Visit>(context: QueryContext<'a>, node: &T) -> Self {
        let new = Self::new(context);
        let errors = unsupported::unsupported(node, &|it| new.python_rows(it).is_some());
        Self { errors, ..new }
    }

    fn finish<T>(mut self, node: T) -> Result<T, SqlErrors> {
        self.errors.sort_by_key(|error| (error.line, error.column));
        self.errors.dedup();
        SqlErrors::check(self.errors).map(|()| node)
    }

    fn insert_target(&mut self, insert: &mut Insert) {
        let session = self.context.session;
        let Some(relation) = session.relation(&insert.table.value) else {
            self.unknown_table(&insert.table);
            return;
        };
        insert.table.value = relation.name().to_owned();
        let table = session.table(&insert.table.value);
        let is_mirrored = table.is_some_and(|table| table.generation().is_some());
        let is_virtual = relation.as_sequence().is_some()
            || relation.as_enum().is_some()
            || table.is_some_and(|table| rainstorm_parser::pg_schema::table_oid(table).is_some());
        let Some(table) =
            table.filter(|table| !table.is_materialized_view() && !is_mirrored && !is_virtual)
        else {
            let what = match () {
                () if is_mirrored => "belongs to a source",
                () if is_virtual => "has no rows of its own",
                () => "is a view",
            };
            let message = format!("'{}' {what} and cannot be written", insert.table.value);
            let span = insert.table.span;
            self.errors.push(SqlError::at(SqlErrorCode::InvalidStatement, span, message));
            return;
        };
        if !insert.options.is_empty()
            && let Err(errors) = check_hint(self.context, table, &mut insert.options)
        {
            self.errors.extend(errors.0);
        }
        self.insert_partition(insert, &table.partitioned_by);
        let physical = Columns::of_schema(&table.for_insert().physical_schema());
        let all = Columns::of_schema(&table.schema());
        let partition = insert.partition.iter_mut().map(|(name, _)| name);
        let mut given = BTreeSet::new();
        for name in insert.columns.iter_mut().chain(partition) {
            if let Some(column) = physical.find(&name.value).one() {
                name.value.clone_from(&column.name);
                if !given.insert(column.name.clone()) {
                    let message = format!("column '{}' is written twice", column.name);
                    self.errors.push(SqlError::at(SqlErrorCode::Ambiguous, name.span, message));
                }
            } else if let Some(found) = all.find(&name.value).one() {
                let is_virtual =
                    table.columns.iter().any(|it| it.name == found.name && it.is_virtual());
                let kind = if is_virtual { "VIRTUAL" } else { "computed" };
                let message = format!("column '{}' is {kind} and cannot be written", name.value);
                let error = SqlError::at(SqlErrorCode::InvalidStatement, name.span, message);
                self.errors.push(error);
            } else {
                let message = format!("table '{}' has no column '{}'", table.name, name.value);
                let error = SqlError::at(SqlErrorCode::UnknownColumn, name.span, message);
                self.errors.push(error.with_suggestion(suggest(&name.value, physical.names())));
            }
        }
    }

    /// Reports invalid entries in PARTITION (…).
    fn insert_partition(&mut self, insert: &Insert, partitioned_by: &[String]) {
        for (name, _) in &insert.partition {
            let is_known = |known: &String| known.eq_ignore_ascii_case(&name.value);
            if !partitioned_by.iter().any(is_known) {
                let message = format!("the table is not PARTITIONED BY '{}'", name.value);
                let code = SqlErrorCode::InvalidStatement;
                self.errors.push(SqlError::at(code, name.span, message));
            }
        }
    }

    /// Resolves a query and returns its columns.
    fn query(&mut self, query: &mut Query, outer: Option<&Scope<'_>>) -> Columns {
        self.assigned_query(query, &[], outer)
    }

    /// Resolves a query, and converts its columns for `targets`.
    fn assigned_query(
        &mut self,
        query: &mut Query,
        targets: &[Option<Target>],
        outer: Option<&Scope<'_>>,
    ) -> Columns {
        self.errors.extend(cte::repeated_nextval(query));
        let outside = self.ctes.len();
        if let Some(with) = &mut query.with {
            for cte in &mut with.cte_tables {
                let name = &cte.alias.name;
                if self.ctes[outside..].iter().any(|(known, _)| *known == name.value) {
                    let message = format!("WITH query '{}' is defined twice", name.value);
                    self.errors.push(SqlError::at(SqlErrorCode::Ambiguous, name.span, message));
                }
                self.cte(cte, with.recursive, outer);
            }
        }
        output::fetch_as_limit(query);
        self.translate_clauses(query);
        let order_by = query.order_by.as_mut();
        let columns = match &mut *query.body {
            SetExpr::Values(values) => {
                let columns = self.values(values, targets, outer);
                self.order_by(order_by, columns)
            }
            body => self.set_expr(body, order_by, outer),
        };
        if !targets.is_empty() {
            self.assign_columns(query, &columns, targets);
        }
        self.ctes.truncate(outside);
        columns
    }

    fn set_expr(
        &mut self,
        body: &mut SetExpr,
        order_by: Option<&mut OrderBy>,
        outer: Option<&Scope<'_>>,
    ) -> Columns {
        match body {
            SetExpr::Select(select) => self.select(select, order_by, outer),
            SetExpr::Query(query) => {
                let columns = self.query(query, outer);
                self.order_by(order_by, columns)
            }
            SetExpr::SetOperation { left, right, .. } => {
                let mut columns = self.set_expr(left, None, outer);
                let others = self.set_expr(right, None, outer);
                self.unify_sides([left, right], &mut columns, &others);
                self.combine_by_value(body, &columns);
                self.order_by(order_by, columns)
            }
            SetExpr::Values(values) => {
                let columns = self.values(values, &[], outer);
                self.order_by(order_by, columns)
            }
            SetExpr::Table(_)
            | SetExpr::Insert(_)
            | SetExpr::Update(_)
            | SetExpr::Delete(_)
            | SetExpr::Merge(_) => Columns::open(),
        }
    }

    fn values(
        &mut self,
        values: &mut Values,
        targets: &[Option<Target>],
        outer: Option<&Scope<'_>>,
    ) -> Columns {
        let width = values.rows.first().map_or(0, |row| row.content.len());
        self.row_lengths(values, width);
        let scope = Scope { outer, ..Scope::default() };
        let kinds = self.translate_values(values, targets, &scope);
        self.names(values, &scope);
        let column = |(index, kind)| OutputColumn {
            kind,
            ..OutputColumn::named(format!("column{index}"), None)
        };
        Columns { list: (1..=width).zip(kinds).map(column).collect(), open: false }
    }

    /// Reports the first row of VALUES whose length differs from that of the first row.
    fn row_lengths(&mut self, values: &Values, width: usize) {
        let mut rows = values.rows.iter().enumerate();
        let Some((index, row)) = rows.find(|(_, row)| row.content.len() != width) else { return };
        let found = counted(row.content.len(), "value");
        let message =
            format!("row {} of VALUES has {found}, but the first row has {width}", index + 1);
        let span = row.opening_token.0.span.union(&row.closing_token.0.span);
        self.errors.push(SqlError::at(SqlErrorCode::Type, span, message));
    }

    /// Resolves an ORDER BY over a query's own columns.
    fn order_by(&mut self, order_by: Option<&mut OrderBy>, columns: Columns) -> Columns {
        let Some(order_by) = order_by else { return columns };
        let mut scope = Scope::of(RelationScope { columns, ..RelationScope::default() });
        let columns = &scope.relations[0].columns;
        let templates = self.sort_keys(order_by, columns, &scope);
        self.order_by_keys(order_by, &templates, columns, None);
        scope.relations.remove(0).columns
    }

    /// Translates and resolves the expressions anywhere in a part of a statement.
    fn expressions<T: VisitMut>(&mut self, node: &mut T, scope: &Scope<'_>) {
        self.translate_all(node, scope);
        self.names(node, scope);
    }

    /// Resolves expressions that are translated already.
    fn names<T: VisitMut>(&mut self, node: &mut T, scope: &Scope<'_>) {
        let _ = visit_mut(node, &mut ExpressionVisitor::new(self, scope));
    }

    /// Reports aggregates and window functions in a clause that does not allow them.
    fn reject_aggregates<T: Visit>(&mut self, node: &T, clause: &str) {
        self.errors.extend(unsupported::misplaced_aggregates(node, clause, self.context.functions));
    }

    fn unknown_table(&mut self, name: &Ident) {
        let mut known = self.context.session.relation_names();
        known.extend(self.ctes.iter().map(|(name, _)| name.as_str()));
        let message = format!("there is no table or view '{}'", name.value);
        let error = SqlError::at(SqlErrorCode::UnknownTable, name.span, message);
        let unreadable = self.context.session.unreadable(ObjectKind::Table, &name.value);
        let error = if name.quote_style == Some('\'') {
            error.with_help("INSERT writes to a table; to write a file, use COPY (query) TO 'file'")
        } else {
            error.with_suggestion(suggest(&name.value, known))
        };
        self.errors.push(error.with_better_help(unreadable));
    }
}
