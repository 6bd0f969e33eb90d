//! Scopes: the relations and columns that are visible to an expression.

use std::cell::Cell;

use arrow::datatypes::{DataType, Schema};
use rainstorm_catalog::TableDefinition;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::sql_type::SqlType;
use sqlparser::ast::{Expr, Ident};

use super::star::StarColumn;

/// The database that enforces a primary key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyOwner {
    Cluster,
    /// The source of a mirrored table.
    Source,
}

/// A column of a relation or query.
#[derive(Debug, Clone)]
pub(super) struct OutputColumn {
    pub(super) name: String,
    /// The type, where it is known before binding.
    pub(super) data_type: Option<DataType>,
    pub(super) kind: SqlType,
    /// Present if it belongs to the enforced primary key of a table.
    pub(super) key: Option<KeyOwner>,
    /// Whether it is a BOOLEAN that its database treats as a number.
    pub(super) is_number: bool,
    /// Whether `*` leaves it out.
    pub(super) is_hidden: bool,
    /// Whether it has the name of a table's column that is about to be renamed.
    pub(super) is_renamed: bool,
    /// The name that it had before it was made unique.
    pub(super) repeated_name: Option<String>,
}

impl OutputColumn {
    pub(super) fn named(name: String, data_type: Option<DataType>) -> Self {
        let kind = data_type.as_ref().map_or(SqlType::Other, SqlType::of_arrow);
        Self {
            name,
            data_type,
            kind,
            key: None,
            is_number: false,
            is_hidden: false,
            is_renamed: false,
            repeated_name: None,
        }
    }
}

/// The columns of a relation.
#[derive(Debug, Clone, Default)]
pub(super) struct Columns {
    pub(super) list: Vec<OutputColumn>,
    /// Whether there may be more columns, which only binding knows.
    pub(super) open: bool,
}

/// The result of looking up a column name.
#[derive(Debug)]
pub(super) enum Match<'a> {
    /// No column matches.
    None,
    /// Exactly one column matches.
    One(&'a OutputColumn),
    /// Several columns match. The strings are their relations or spellings.
    Several(Vec<String>),
}

impl<'a> Match<'a> {
    pub(super) fn one(self) -> Option<&'a OutputColumn> {
        match self {
            Self::One(column) => Some(column),
            Self::None | Self::Several(_) => None,
        }
    }
}

impl Columns {
    /// Returns a set of columns that is unknown until binding.
    pub(super) fn open() -> Self {
        Self { list: Vec::new(), open: true }
    }

    pub(super) fn of_schema(schema: &Schema) -> Self {
        let column = |field: &arrow::datatypes::FieldRef| {
            OutputColumn::named(field.name().clone(), Some(field.data_type().clone()))
        };
        Self { list: schema.fields().iter().map(column).collect(), open: false }
    }

    pub(super) fn of_table(table: &TableDefinition) -> Self {
        let mut columns = Self::of_schema(&table.schema());
        for (column, declared) in columns.list.iter_mut().zip(&table.columns) {
            column.kind = table.type_of(declared);
            let is_declared = table.primary_key.contains(&column.name);
            column.key = if is_declared && table.has_enforced_key()
                || table.added_key().contains(&column.name)
            {
                Some(KeyOwner::Cluster)
            } else {
                (is_declared && table.mirror().is_some()).then_some(KeyOwner::Source)
            };
            column.is_number =
                table.attributes.details.get(&column.name).is_some_and(|details| details.is_number);
        }
        if table.hides_columns() {
            let visible = table.visible_columns().into_iter();
            columns.list = visible.filter_map(|it| columns.exact(&it.name).cloned()).collect();
        }
        columns
    }

    /// Applies a version of SQL semantics. Before version 5, the enums of sources are strings.
    pub(super) fn under(mut self, version: SemanticsVersion) -> Self {
        for column in &mut self.list {
            if version < SemanticsVersion::V5
                && matches!(&column.kind, SqlType::Enum(of) if of.labels.is_some())
            {
                column.kind = SqlType::Text;
            }
        }
        self
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.list.iter().map(|column| column.name.as_str())
    }

    /// Returns the names of the columns that `*` expands to.
    pub(super) fn shown_names(&self) -> impl Iterator<Item = &str> {
        self.list.iter().filter(|column| !column.is_hidden).map(|column| column.name.as_str())
    }

    pub(super) fn has_hidden(&self) -> bool {
        self.list.iter().any(|column| column.is_hidden)
    }

    pub(super) fn extend(&mut self, other: &Self) {
        // The rows of a query need not be unique by the key of its table.
        self.list
            .extend(other.list.iter().map(|column| OutputColumn { key: None, ..column.clone() }));
        self.open |= other.open;
    }

    /// Renames the leading columns.
    pub(super) fn renamed<'i>(mut self, names: impl Iterator<Item = &'i Ident>) -> Self {
        for (index, name) in names.enumerate() {
            match self.list.get_mut(index) {
                Some(column) => {
                    column.name.clone_from(&name.value);
                    column.is_renamed = false;
                }
                None => self.list.push(OutputColumn::named(name.value.clone(), None)),
            }
        }
        self
    }

    /// Finds a column by its exact name, or else case-insensitively.
    pub(super) fn find(&self, name: &str) -> Match<'_> {
        if let Some(column) = self.exact(name) {
            return Match::One(column);
        }
        let mut found = self.list.iter().filter(|column| column.name.eq_ignore_ascii_case(name));
        let Some(first) = found.next() else { return Match::None };
        let others: Vec<String> = found
            .filter(|column| column.name != first.name)
            .map(|column| column.name.clone())
            .collect();
        if others.is_empty() {
            return Match::One(first);
        }
        Match::Several(std::iter::once(first.name.clone()).chain(others).collect())
    }

    pub(super) fn exact(&self, name: &str) -> Option<&OutputColumn> {
        self.list.iter().find(|column| column.name == name)
    }
}

/// A relation of a FROM clause.
#[derive(Debug, Clone, Default)]
pub(super) struct RelationScope {
    /// The name by which its columns can be qualified.
    pub(super) qualifier: Option<String>,
    /// The name that the query gave it, if it has been renamed so that it hides no outer relation.
    pub(super) written_name: Option<String>,
    pub(super) columns: Columns,
    /// Whether a function returns its rows. The name of one with a single column stands for that.
    pub(super) is_function: bool,
    /// The id of its table, if that is one of PostgreSQL's catalog.
    pub(super) table_oid: Option<i64>,
    /// Whether an outer join may replace its row with NULLs.
    pub(super) is_padded: bool,
    /// Whether it is the right side of a temporal, lookup or ASOF join.
    pub(super) is_versioned: bool,
    /// Whether an expression reads its [marker](super::desugar::whole_row).
    pub(super) needs_marker: Cell<bool>,
    /// Whether a WITH query in a subquery can read its columns.
    pub(super) is_seen_by_with: Cell<bool>,
}

impl RelationScope {
    /// Returns the name by which the query knows it.
    pub(super) fn name(&self) -> Option<&str> {
        self.written_name.as_deref().or(self.qualifier.as_deref())
    }
}

/// The columns that an expression can name.
#[derive(Debug, Clone, Default)]
pub(super) struct Scope<'a> {
    pub(super) relations: Vec<RelationScope>,
    /// The columns that `*` expands to.
    pub(super) shown: Vec<StarColumn>,
    /// The aliases of the SELECT list, in clauses that can use them.
    pub(super) aliases: Columns,
    /// Whether a join has merged columns with the same name.
    pub(super) merged: bool,
    /// The merged keys of joins that were rewritten to ON, oldest first. DataFusion does not know
    /// them.
    pub(super) keys: Vec<StarColumn>,
    /// The scope of the enclosing query.
    pub(super) outer: Option<&'a Scope<'a>>,
}

impl Scope<'_> {
    pub(super) fn of(relation: RelationScope) -> Self {
        Self { relations: vec![relation], ..Self::default() }
    }

    /// Returns a scope in which any name may be a column.
    pub(super) fn open() -> Self {
        Self::of(RelationScope { columns: Columns::open(), ..RelationScope::default() })
    }

    /// Finds a column here or in an enclosing query. One of the input hides a selected one.
    fn column(&self, qualifier: Option<&str>, name: &str) -> Option<&OutputColumn> {
        self.chain().find_map(|scope| {
            if let Some(qualifier) = qualifier {
                return scope.relation(qualifier)?.columns.find(name).one();
            }
            let exact = scope.relations.iter().find_map(|relation| relation.columns.exact(name));
            exact.or_else(|| scope.find(name).one())
        })
    }

    /// Returns the column that an expression is, if it is one.
    pub(super) fn column_of(&self, expr: &Expr) -> Option<&OutputColumn> {
        match expr {
            Expr::Identifier(name) => self.column(None, &name.value),
            Expr::CompoundIdentifier(names) if let [relation, name] = &names[..] => {
                self.column(Some(&relation.value), &name.value)
            }
            Expr::Nested(inner) => self.column_of(inner),
            _ => None,
        }
    }

    /// Returns whether it or an enclosing scope has a BOOLEAN that is also a number.
    pub(super) fn has_numeric_boolean(&self) -> bool {
        let relations = self.chain().flat_map(|scope| &scope.relations);
        relations.flat_map(|relation| &relation.columns.list).any(|column| column.is_number)
    }

    pub(super) fn kind_of(&self, qualifier: Option<&str>, name: &str) -> Option<SqlType> {
        Some(self.column(qualifier, name)?.kind.clone().settled())
    }

    /// Returns the type of `[relation.]column.field…`.
    pub(super) fn path_kind(&self, names: &[Ident]) -> SqlType {
        let qualified =
            names.get(1).and_then(|name| self.column(Some(&names[0].value), &name.value));
        let (column, fields) = match qualified {
            Some(column) => (Some(column), &names[2..]),
            None => (self.column(None, &names[0].value), &names[1..]),
        };
        let field = |row: Option<DataType>, name: &Ident| match row? {
            DataType::Struct(fields) => Some(super::names::find_field(&fields, &name.value)?.1),
            _ => None,
        };
        let found = fields.iter().fold(column.and_then(|column| column.data_type.clone()), field);
        found.as_ref().map_or(SqlType::Other, SqlType::of_arrow)
    }

    /// Finds a column by its bare name, in this scope only.
    pub(super) fn find(&self, name: &str) -> Match<'_> {
        if let Some(column) = self.aliases.exact(name) {
            return Match::One(column);
        }
        let exact = self
            .relations
            .iter()
            .filter_map(|relation| relation.columns.exact(name).map(|column| (relation, column)));
        match self.single(exact) {
            Match::None => {}
            found => return found,
        }
        let mut several = Vec::new();
        let mut folded = Vec::new();
        for relation in &self.relations {
            match relation.columns.find(name) {
                Match::None => {}
                Match::One(column) => folded.push((relation, column)),
                Match::Several(names) => several.extend(names),
            }
        }
        if !several.is_empty() {
            return Match::Several(several);
        }
        match self.single(folded.into_iter()) {
            Match::None => self.aliases.find(name),
            found => found,
        }
    }

    /// Returns the relation to qualify a name with, if a join has merged several columns of that
    /// name.
    pub(super) fn merged_from(&self, name: &str) -> Option<&str> {
        if !self.merged || self.aliases.exact(name).is_some() {
            return None;
        }
        let mut having = self.relations.iter().filter(|it| it.columns.exact(name).is_some());
        let first = having.next()?;
        having.next().and(first.qualifier.as_deref())
    }

    fn single<'s>(
        &self,
        mut found: impl Iterator<Item = (&'s RelationScope, &'s OutputColumn)>,
    ) -> Match<'s> {
        let Some(first) = found.next() else { return Match::None };
        let others: Vec<_> = found.collect();
        let is_merged =
            || self.merged && self.shown.iter().filter(|it| it.name == first.1.name).count() < 2;
        if others.is_empty() || is_merged() {
            return Match::One(first.1);
        }
        let qualified = |(relation, column): (&RelationScope, &OutputColumn)| {
            let qualifier = relation.name().unwrap_or("?");
            format!("{qualifier}.{}", column.name)
        };
        Match::Several(std::iter::once(first).chain(others).map(qualified).collect())
    }

    /// Finds a relation by its exact qualifier, or else case-insensitively.
    pub(super) fn relation(&self, name: &str) -> Option<&RelationScope> {
        let named = |relation: &&RelationScope| {
            relation.name() == Some(name) || relation.qualifier.as_deref() == Some(name)
        };
        let is_alike = |relation: &&RelationScope| {
            relation.name().is_some_and(|known| known.eq_ignore_ascii_case(name))
        };
        self.relations.iter().find(named).or_else(|| self.relations.iter().find(is_alike))
    }

    /// Returns whether a resolved name is a column of an enclosing query.
    pub(super) fn is_outer(&self, name: &Expr) -> bool {
        let Some(outer) = self.outer else { return false };
        match name {
            Expr::Identifier(name) => {
                let is_known = outer.column(None, &name.value).is_some();
                matches!(self.find(&name.value), Match::None) && (is_known || !self.is_open())
            }
            // An empty first part marks a relation whose name is also that of a column.
            Expr::CompoundIdentifier(names) => {
                let Some(first) = names.iter().find(|name| !name.value.is_empty()) else {
                    return false;
                };
                self.relation(&first.value).is_none()
                    && outer.chain().any(|scope| scope.relation(&first.value).is_some())
            }
            _ => false,
        }
    }

    /// Returns whether every column can be named here.
    pub(super) fn is_known(&self) -> bool {
        !self.is_open() && self.relations.iter().all(|relation| relation.qualifier.is_some())
    }

    /// Returns whether binding may know columns that are not known here.
    pub(super) fn is_open(&self) -> bool {
        self.relations.iter().any(|relation| relation.columns.open)
    }

    /// Returns this scope and the enclosing ones, innermost first.
    pub(super) fn chain(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |scope| scope.outer)
    }

    /// Returns all names of columns, for suggestions.
    pub(super) fn column_names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for scope in self.chain() {
            names.extend(scope.relations.iter().flat_map(|relation| relation.columns.names()));
            names.extend(scope.aliases.names());
        }
        names
    }
}
