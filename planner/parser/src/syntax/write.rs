//! The syntax of the statements that change rows, and of the constraints that they obey.

use rainstorm_catalog::{Identity, Uniqueness};
use sqlparser::ast::{
    Assignment, Expr, GroupByExpr, Ident, ObjectNamePart, Query, SelectItem, SetExpr, TableFactor,
    TableWithJoins, With,
};
use sqlparser::tokenizer::Span;

use super::{CreateTable, IndexClause, Insert, TableOption};
use super::{ForeignKeyClause, SequenceClauses};
use crate::syntax::short_name;

/// The keys under which constraints are among [`CreateTable::options`], because that struct can get
/// no new field. The name of a column follows `DEFAULT_OF` and `IDENTITY_OF`.
const ENFORCED_KEY: &str = "the enforced PRIMARY KEY";
const APPEND_ONLY: &str = "the clause APPEND ONLY";
const DEFAULT_OF: &str = "the DEFAULT of ";
const IDENTITY_OF: &str = "the IDENTITY of ";
/// The name of the constraint follows, or else a period and the name of its column, if any.
const CHECK: &str = "the CHECK ";
/// The name of the constraint follows, if it has one. The value has its columns, each followed by NUL.
const UNIQUE: &str = "the UNIQUE ";
/// The name of a column follows. The value is its type as written, in PostgreSQL's dialect.
const TYPE_OF: &str = "the TYPE of ";
const ENUM_OF: &str = "the ENUM of ";
/// The name of a column follows. The value is the JSON of its [`SequenceClauses`].
const SEQUENCE_OF: &str = "the SEQUENCE of ";
const KEY_NAME: &str = "the name of the PRIMARY KEY";
/// The value is the JSON of a [`ForeignKeyClause`].
const FOREIGN_KEY: &str = "the FOREIGN KEY";

/// UPDATE, DELETE, SELECT … FOR UPDATE, or an INSERT with ON CONFLICT or RETURNING.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct Write {
    pub verb: Verb,
    pub with: Option<With>,
    pub table: Ident,
    pub alias: Option<Ident>,
    /// The SET clause of UPDATE or of DO UPDATE.
    pub assignments: Vec<Assignment>,
    /// FROM of UPDATE, or USING of DELETE.
    pub from: Vec<TableWithJoins>,
    /// The WHERE clause of UPDATE, DELETE or DO UPDATE.
    pub filter: Option<Expr>,
    pub returning: Vec<SelectItem>,
    /// A query with FOR UPDATE. It is planned as a DELETE … RETURNING that only locks its rows.
    pub locked: Option<Box<Query>>,
    /// OVERRIDING SYSTEM VALUE.
    pub overrides_identity: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Verb {
    Insert(Box<Insert>, Option<Box<OnConflict>>),
    Update,
    Delete,
}

/// ON CONFLICT. Its action is DO NOTHING if the statement has no assignments.
#[derive(Debug, Clone, PartialEq)]
pub struct OnConflict {
    pub span: Span,
    pub columns: Vec<Ident>,
    /// The name after ON CONSTRAINT.
    pub constraint: Option<Ident>,
}

impl Write {
    /// Returns whether it updates or deletes rows.
    pub fn changes_existing_rows(&self) -> bool {
        self.locked.is_none()
            && (!matches!(self.verb, Verb::Insert(..)) || !self.assignments.is_empty())
    }

    /// Creates a statement without clauses.
    pub fn new(verb: Verb, table: Ident) -> Self {
        Self {
            verb,
            with: None,
            table,
            alias: None,
            assignments: Vec::new(),
            from: Vec::new(),
            filter: None,
            returning: Vec::new(),
            locked: None,
            overrides_identity: false,
        }
    }

    /// Returns the statement for a plain query of one table with FOR UPDATE or FOR SHARE.
    pub(crate) fn locking(query: &Query) -> Option<Self> {
        let ([_], SetExpr::Select(select)) = (&query.locks[..], &*query.body) else {
            return None;
        };
        let [TableWithJoins { relation, joins }] = &select.from[..] else { return None };
        let TableFactor::Table { name, alias, args: None, version: None, .. } = relation else {
            return None;
        };
        let [ObjectNamePart::Identifier(table)] = &name.0[..] else { return None };
        let is_plain = joins.is_empty()
            && alias.as_ref().is_none_or(|alias| alias.columns.is_empty())
            && select.distinct.is_none()
            && select.having.is_none()
            && select.qualify.is_none()
            && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
        is_plain.then(|| Self {
            with: query.with.clone(),
            alias: alias.as_ref().map(|alias| alias.name.clone()),
            filter: select.selection.clone(),
            returning: select.projection.clone(),
            locked: Some(Box::new(query.clone())),
            ..Self::new(Verb::Delete, table.clone())
        })
    }

    pub fn of_insert(insert: &Insert) -> Self {
        Self::new(Verb::Insert(Box::new(insert.clone()), None), insert.table.clone())
    }

    /// Returns the INSERT, whose query includes the WITH clause of the statement.
    pub fn insert(&self) -> Option<Insert> {
        let Verb::Insert(insert, _) = &self.verb else { return None };
        let mut insert = Insert::clone(insert);
        if let Some(mut with) = self.with.clone() {
            with.cte_tables
                .extend(insert.source.with.take().into_iter().flat_map(|it| it.cte_tables));
            insert.source.with = Some(with);
        }
        Some(insert)
    }

    /// Returns the name that qualifies the columns of its table.
    pub fn qualifier(&self) -> &Ident {
        self.alias.as_ref().unwrap_or(&self.table)
    }
}

/// Returns whether an expression is the keyword DEFAULT, which sqlparser takes for a column.
pub fn is_default(expr: &Expr) -> bool {
    matches!(expr, Expr::Identifier(name)
        if name.quote_style.is_none() && name.value.eq_ignore_ascii_case("DEFAULT"))
}

/// Returns whether a query is VALUES without further clauses.
pub fn is_plain_values(query: &Query) -> bool {
    let Query { with, body, order_by, limit_clause, fetch, .. } = query;
    let has_clause =
        with.is_some() || order_by.is_some() || limit_clause.is_some() || fetch.is_some();
    matches!(**body, SetExpr::Values(_)) && !has_clause
}

impl TableOption {
    /// Encodes that a PRIMARY KEY lacks NOT ENFORCED.
    pub(crate) fn enforced_key(span: Span) -> Self {
        Self {
            key: ENFORCED_KEY.to_owned(),
            value: String::new(),
            key_span: span,
            value_span: span,
        }
    }

    /// Encodes APPEND ONLY.
    pub(crate) fn append_only(span: Span) -> Self {
        Self { key: APPEND_ONLY.to_owned(), value: String::new(), key_span: span, value_span: span }
    }

    /// Encodes the DEFAULT of a column.
    pub fn default_of(column: &str, sql: &str, key_span: Span, value_span: Span) -> Self {
        Self { key: format!("{DEFAULT_OF}{column}"), value: sql.to_owned(), key_span, value_span }
    }

    /// Returns the column whose DEFAULT it encodes, if any.
    pub fn defaulted_column(&self) -> Option<&str> {
        self.key.strip_prefix(DEFAULT_OF)
    }

    /// Encodes that a column is an identity.
    pub(crate) fn identity(column: &str, identity: Identity, span: Span) -> Self {
        let (key, value) = (format!("{IDENTITY_OF}{column}"), identity.sql().to_owned());
        Self { key, value, key_span: span, value_span: span }
    }

    /// Returns the identity that it encodes, if any, and its column.
    pub fn identity_column(&self) -> Option<(&str, Identity)> {
        let is_always = self.value == Identity::Always.sql();
        let identity = if is_always { Identity::Always } else { Identity::ByDefault };
        Some((self.key.strip_prefix(IDENTITY_OF)?, identity))
    }

    /// Encodes a CHECK, which may have a name or belong to a column.
    pub(crate) fn check(
        [name, column]: [Option<&Ident>; 2],
        sql: &str,
        key_span: Span,
        value_span: Span,
    ) -> Self {
        let unnamed = || format!(".{}", column.map_or("", |column| &column.value));
        let key = format!("{CHECK}{}", name.map_or_else(unnamed, |name| name.value.clone()));
        Self { key, value: sql.to_owned(), key_span, value_span }
    }

    /// Returns the name of the CHECK that it encodes, if any. The default is PostgreSQL's.
    pub fn check_name(&self, table: &str) -> Option<String> {
        let name = self.key.strip_prefix(CHECK)?;
        Some(match name.strip_prefix('.') {
            Some("") => format!("{}_check", short_name(table)),
            Some(column) => format!("{}_{column}_check", short_name(table)),
            None => name.to_owned(),
        })
    }

    /// Encodes a UNIQUE constraint.
    pub(crate) fn unique(name: Option<&Ident>, columns: &[Ident], span: Span) -> Self {
        let key = format!("{UNIQUE}{}", name.map_or("", |name| &name.value));
        let value = columns.iter().flat_map(|column| [&column.value, "\0"]).collect();
        Self { key, value, key_span: span, value_span: span }
    }

    /// Returns the UNIQUE constraint that it encodes, if any.
    pub fn unique_constraint(&self) -> Option<IndexClause> {
        let ident = |name: &str| Ident::with_span(self.key_span, name);
        let name = Some(self.key.strip_prefix(UNIQUE)?).filter(|name| !name.is_empty()).map(ident);
        let columns = self.value.split_terminator('\0').map(ident).collect();
        Some(IndexClause {
            name,
            columns,
            unique: Some(Uniqueness::Constraint),
            ..IndexClause::default()
        })
    }

    fn encoding(key: String, value: String, span: Span) -> Self {
        Self { key, value, key_span: span, value_span: span }
    }

    /// Encodes the type of a column as it was written. One that is not built in must be an enum.
    pub fn written_type(column: &str, sql: &str, is_built_in: bool, span: Span) -> Self {
        Self::encoding(
            format!("{}{column}", if is_built_in { TYPE_OF } else { ENUM_OF }),
            sql.to_owned(),
            span,
        )
    }

    /// Returns the column whose type it encodes, if any, and whether that type is built in.
    pub fn typed_column(&self) -> Option<(&str, bool)> {
        let built_in = self.key.strip_prefix(TYPE_OF);
        Some((built_in.or_else(|| self.key.strip_prefix(ENUM_OF))?, built_in.is_some()))
    }

    /// Encodes the options of an identity.
    pub(crate) fn sequence(column: &str, clauses: &SequenceClauses, span: Span) -> Self {
        Self::encoding(
            format!("{SEQUENCE_OF}{column}"),
            serde_json::json!(clauses).to_string(),
            span,
        )
    }

    /// Returns the options of an identity that it encodes, if any, and their column.
    pub fn sequence_clauses(&self) -> Option<(&str, SequenceClauses)> {
        Some((self.key.strip_prefix(SEQUENCE_OF)?, serde_json::from_str(&self.value).ok()?))
    }

    /// Encodes the name of the PRIMARY KEY.
    pub(crate) fn key_name(name: &Ident) -> Self {
        Self::encoding(KEY_NAME.to_owned(), name.value.clone(), name.span)
    }

    pub fn declared_key_name(&self) -> Option<&str> {
        (self.key == KEY_NAME).then_some(&self.value)
    }

    pub fn is_enforced_key(&self) -> bool {
        self.key == ENFORCED_KEY
    }

    pub fn is_about_key(&self) -> bool {
        self.key == ENFORCED_KEY || self.key == KEY_NAME
    }

    pub(crate) fn foreign_key(clause: &ForeignKeyClause, span: Span) -> Self {
        Self::encoding(FOREIGN_KEY.to_owned(), serde_json::json!(clause).to_string(), span)
    }

    pub fn foreign_key_clause(&self) -> Option<ForeignKeyClause> {
        (self.key == FOREIGN_KEY).then(|| serde_json::from_str(&self.value).ok())?
    }

    /// Returns the option of a column with the declared spelling of that column's name.
    pub fn for_column(&self, written: &str, declared: &str) -> Self {
        let prefix = self.key.strip_suffix(written).unwrap_or(&self.key);
        Self { key: format!("{prefix}{declared}"), ..self.clone() }
    }

    /// Returns whether the CHECK that it encodes has a name.
    pub fn is_named_check(&self) -> bool {
        self.key.strip_prefix(CHECK).is_some_and(|name| !name.starts_with('.'))
    }

    /// Returns whether it encodes a clause, and is no option of WITH.
    pub fn is_constraint(&self) -> bool {
        [
            ENFORCED_KEY,
            APPEND_ONLY,
            DEFAULT_OF,
            IDENTITY_OF,
            CHECK,
            UNIQUE,
            TYPE_OF,
            ENUM_OF,
            SEQUENCE_OF,
            KEY_NAME,
            FOREIGN_KEY,
        ]
        .iter()
        .any(|it| self.key.starts_with(it))
    }
}

impl CreateTable {
    /// Returns a statement that defines a table again, with no changes.
    pub fn like(table: &rainstorm_catalog::TableDefinition, span: Span) -> Self {
        let name = Ident::with_span(span, &table.name);
        Self {
            name: name.clone(),
            mode: super::CreateMode { temporary: table.temporary, ..super::CreateMode::default() },
            columns: Vec::new(),
            watermark: None,
            primary_key: Vec::new(),
            partitioned_by: Vec::new(),
            options: Vec::new(),
            like: Some(name),
            comment: table.comment.clone(),
        }
    }

    /// Returns the position of its APPEND ONLY, if it has one.
    pub fn append_only(&self) -> Option<Span> {
        self.options.iter().find(|option| option.key == APPEND_ONLY).map(|option| option.key_span)
    }

    /// Returns the position of its PRIMARY KEY, if that is enforced.
    pub fn enforced_key(&self) -> Option<Span> {
        self.options.iter().find(|it| it.key == ENFORCED_KEY).map(|it| it.key_span)
    }
}
