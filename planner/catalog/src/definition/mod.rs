//! The definitions of tables and their columns.

mod attributes;
mod column_ids;
mod declarations;
pub(crate) mod dropped;
mod enums;
pub(crate) mod errors;
mod external;
mod layout;
mod managed;
mod materialized;
mod metadata;
mod mirrors;
mod obstacles;
mod pins;
mod relations;
mod sequences;
mod sink_spec;
mod sinks;
mod sources;
mod sql;
mod stored_form;
mod table_source;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use rainstorm_core::Opaque;
use rainstorm_core::connector::stored_columns::is_widening;
use rainstorm_core::connector::timeline::{ManagedScan, Reads, is_managed_directory};
use rainstorm_core::connector::{
    CHANGELOG_COLUMN, CHANGELOG_MODE, Connector, DEAD_LETTER_TABLE, ErrorPolicy, ORDER_COLUMNS,
    SourceMode, TableOptions, capabilities, dialect_of, supplies_positions,
};
use rainstorm_core::graph::ScanRequest;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::semantics::{Dialect, Semantics, SemanticsVersion};
use rainstorm_core::sql_type::{SqlType, stored_digits};
use rainstorm_core::time::{Zone, instant_type, without_instants};
use sqlparser::ast::Expr;

pub use self::attributes::{Attributes, Constraints, Identity, Index, TableKind, Uniqueness};
pub use self::column_ids::{NewNames, StoredColumn, rename_columns_in};
pub use self::declarations::{
    ColumnDeclaration, Declarations, Deferral, ForeignKey, IndexDeclaration, IndexOrder,
    ReferentialAction,
};
pub use self::dropped::DroppedTable;
pub use self::enums::EnumDefinition;
pub use self::errors::ViewErrors;
pub use self::external::{CATALOG_NAME, CATALOG_TABLE, ExternalCatalog, ExternalTables};
pub use self::layout::{Layout, NextLayout};
pub use self::materialized::{
    Materialization, MaterializedView, ROW_ID, RenamedInput, ViewDetails,
};
pub use self::metadata::Metadata;
pub use self::mirrors::{GenerationId, Mirror, OnError};
pub use self::obstacles::{Obstacles, Waiting};
pub use self::pins::PinnedColumns;
pub use self::relations::{FunctionDefinition, Relation, RelationKind, ViewDefinition};
pub use self::sequences::{Sequence, SequenceDefinition, SequenceOptions};
pub use self::sink_spec::{lines_sink_of, sink_of, stored_sink_of};
pub use self::sinks::{AddedColumn, Sink, SinkTarget, TargetInstance, convert_for_target};
pub use self::sources::{SharedSource, SourceDefinition};
pub use self::sql::{default_clauses, metadata_sql, text_sql};
pub use self::stored_form::{ObjectRecord, StoredForm};
pub use self::table_source::CatalogTable;
pub use self::versions::Draft;

/// The definition of a table: its columns, its connector and the connector's options.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TableDefinition {
    /// The name as declared.
    pub name: String,
    /// The columns in declaration order.
    pub columns: Vec<Column>,
    /// WATERMARK FOR: the event time and the watermark expression, which may use any column. The
    /// event time is a column's name, or else the path of a nested field, with dots.
    pub watermark: Option<(String, Opaque<Expr>)>,
    /// PRIMARY KEY … NOT ENFORCED columns.
    pub primary_key: Vec<String>,
    /// PARTITIONED BY columns.
    pub partitioned_by: Vec<String>,
    /// The connector's name, as in `'connector' = 'nexmark'`.
    pub connector: String,
    /// The other WITH options; a `path` is an absolute URL.
    pub options: BTreeMap<String, String>,
    /// Whether the table is dropped when its session ends.
    pub temporary: bool,
    /// COMMENT.
    pub comment: Option<String>,
    /// The rules that the leader enforces for its rows.
    pub constraints: Constraints,
    /// What later statements have recorded about it.
    pub attributes: Attributes,
    /// The kind of object whose rows or options it holds.
    pub kind: TableKind,
}

/// A column of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct Column {
    /// The name as declared.
    pub name: String,
    /// The Arrow type. For a computed column, it is the type of the expression.
    pub data_type: DataType,
    /// The SQL type. [`TableDefinition::type_of`] also knows the enums of stored tables.
    pub sql_type: SqlType,
    /// Whether the column is nullable.
    pub nullable: bool,
    /// Whether the column is physical, computed or metadata.
    pub kind: ColumnKind,
    /// COMMENT.
    pub comment: Option<String>,
}

/// The origin of a column's values.
#[derive(Debug, Clone, PartialEq)]
pub enum ColumnKind {
    /// The connector reads and writes the column.
    Physical,
    /// The column is computed from the physical and metadata columns and cannot be written.
    Computed(Opaque<Expr>),
    /// The connector has the value beside the row, as it has the offset of a message.
    Metadata(Metadata),
}

/// An option as a statement has written it.
pub trait KeyValue {
    /// Returns its key and its value.
    fn to_pair(&self) -> (String, String);
}

/// Returns whether the options describe an upsert table.
pub fn has_upserts(options: &BTreeMap<String, String>) -> bool {
    options.get(CHANGELOG_MODE).is_some_and(|mode| mode.eq_ignore_ascii_case("upsert"))
}

/// Creates an internal column that changelog lines have in addition to the row.
pub fn undeclared(name: &str, data_type: DataType) -> Column {
    Column {
        name: name.to_owned(),
        sql_type: SqlType::of_arrow(&data_type),
        data_type,
        nullable: true,
        kind: ColumnKind::Physical,
        comment: None,
    }
}

impl TableDefinition {
    /// Returns the dialect that decides its computed columns and the defaults of its format.
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        dialect_of(&self.options)
    }

    /// Returns the expressions of its computed columns and of its watermark.
    pub fn expressions(&self) -> impl Iterator<Item = &Expr> {
        let computed = self.columns.iter().filter_map(|column| match &column.kind {
            ColumnKind::Computed(expr) => Some(&**expr),
            ColumnKind::Physical | ColumnKind::Metadata(_) => None,
        });
        computed.chain(self.watermark.iter().map(|(_, expr)| &**expr))
    }

    /// Returns the columns that the connector reads or writes.
    pub fn physical_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.kind == ColumnKind::Physical)
    }

    /// Returns the names that lead to the event time: its column, and any nested fields.
    pub fn event_time_path(&self) -> Vec<&str> {
        match &self.watermark {
            Some((time, _)) if self.columns.iter().any(|column| column.name == *time) => vec![time],
            Some((time, _)) => time.split('.').collect(),
            None => Vec::new(),
        }
    }

    /// Returns the schema of the columns that the connector reads or writes.
    #[must_use]
    pub fn physical_schema(&self) -> SchemaRef {
        let fields = self.physical_columns().map(|column| self.field_of(column));
        Arc::new(Schema::new(fields.collect::<Vec<_>>()))
    }

    /// Returns the schema that queries see: all columns.
    #[must_use]
    pub fn schema(&self) -> SchemaRef {
        Arc::new(Schema::new(self.columns.iter().map(Column::field).collect::<Vec<_>>()))
    }

    /// Returns the table as its connector sees it.
    #[must_use]
    pub fn connector_options(&self) -> TableOptions {
        TableOptions {
            table: self.name.clone(),
            options: self.options.clone(),
            table_schema: self.physical_schema(),
            partition_by: self.physical_indices(&self.partitioned_by),
            primary_key: self.physical_indices(&self.primary_key),
        }
    }

    /// Returns the changes that the table's source emits, or `None` if the table cannot be read.
    pub fn source_mode(&self) -> Option<SourceMode> {
        capabilities(&self.connector, &self.connector_options()).ok()?.source
    }

    /// Returns whether the table's source emits retractions or deletions.
    pub fn emits_changes(&self) -> bool {
        self.source_mode().is_some_and(|mode| mode != SourceMode::Insert)
    }

    /// Returns a changelog table as a plain table of its lines: the row kind, then the physical
    /// columns. Returns `None` for other tables.
    pub fn lines(&self) -> Option<Self> {
        let kind = undeclared(self.options.get(CHANGELOG_COLUMN)?, DataType::Utf8View);
        let columns = [kind].into_iter().chain(self.physical_columns().cloned()).collect();
        let mut lines = Self { columns, watermark: None, primary_key: Vec::new(), ..self.clone() };
        lines.options.remove(CHANGELOG_COLUMN);
        let has_nullable_key = ScanRequest::of(&self.options).has_nullable_key;
        for column in lines.columns.iter_mut().filter(|_| self.has_upserts()) {
            // A deletion needs nothing but its key.
            column.nullable = !self.primary_key.contains(&column.name) || has_nullable_key;
        }
        Some(lines)
    }

    /// Like [`lines`](Self::lines), but an upsert table also gets the columns that order its lines.
    pub fn ordered_lines(&self) -> Option<Self> {
        let mut lines = self.lines()?;
        if self.has_upserts() {
            lines.append_order_columns();
        }
        Some(lines)
    }

    /// Appends the columns that order the lines. Sources find them by position, so a name that the
    /// table already has is changed.
    pub fn append_order_columns(&mut self) {
        let types = [DataType::Int64, DataType::Utf8View, DataType::Int64];
        for (name, data_type) in ORDER_COLUMNS.into_iter().zip(types) {
            let mut name = name.to_owned();
            while self.columns.iter().any(|column| column.name.eq_ignore_ascii_case(&name)) {
                name.push('_');
            }
            self.columns.push(undeclared(&name, data_type));
        }
    }

    /// Returns the mark of its scan, if it is scanned as a managed relation.
    pub fn scan_mark(&self) -> Option<ManagedScan> {
        ManagedScan::of(&self.options).ok().flatten()
    }

    /// Returns whether it is scanned as the rows of a managed relation with a key.
    pub fn has_keyed_rows(&self) -> bool {
        self.scan_mark().is_some_and(|it| it.reads == Reads::Rows && !it.relation.key.is_empty())
    }

    /// Returns whether its scan follows the timeline, by ticks or with a cursor.
    pub fn follows_timeline(&self) -> bool {
        self.scan_mark().is_some_and(|mark| mark.reads.follows_timeline())
    }

    /// Returns the table with the columns that order its rows, if its connector supplies them.
    pub fn with_positions(&self) -> Option<Self> {
        let is_plain = !self.options.contains_key(CHANGELOG_MODE) && !self.has_keyed_rows();
        if !is_plain || !supplies_positions(&self.connector) || self.emits_changes() {
            return None;
        }
        let mut table = self.clone();
        if let Some(mark) = self.scan_mark().filter(|mark| mark.reads == Reads::Rows) {
            // Only a row in a file has a position.
            ManagedScan { reads: Reads::Files, ..mark }.add_to(&mut table.options);
        }
        if !ScanRequest::of(&table.options).wants_positions {
            ScanRequest::update(&mut table.options, |scan| scan.wants_positions = true);
            table.append_order_columns();
        }
        Some(table)
    }

    /// Returns whether two tables differ at most in [their positions](Self::with_positions).
    pub fn has_same_rows(&self, other: &Self) -> bool {
        self == other
            || (self.name == other.name
                && self.with_positions().is_some_and(|table| Some(table) == other.with_positions()))
    }

    /// Returns whether the table sends its rejected rows to another. All its columns are then read
    /// and checked, so that the rejected rows do not depend on the query.
    pub fn has_dead_letters(&self) -> bool {
        self.options.contains_key(DEAD_LETTER_TABLE.key)
    }

    /// Returns whether a field that a query does not use can decide that a row is rejected.
    pub fn checks_unused_fields(&self) -> bool {
        let computes = self.columns.iter().any(Column::is_computed);
        let skips = ErrorPolicy::of(&self.options).is_ok_and(|it| it.skips_failing_rows());
        self.has_dead_letters() || (computes && skips)
    }

    /// Returns whether the table describes the cluster itself.
    pub fn is_system(&self) -> bool {
        self.implementation().is_some_and(Connector::is_system)
    }

    /// Returns whether this is an upsert table, whose lines replace earlier lines with the same
    /// key.
    pub fn has_upserts(&self) -> bool {
        has_upserts(&self.options)
    }

    /// Returns the table as a query with these semantics sees it. The first version reads and writes
    /// `TIMESTAMP_LTZ` as `TIMESTAMP`. The times of system tables are UTC, so other zones read them
    /// as instants.
    pub fn seen_with(self: &Arc<Self>, semantics: Semantics) -> Arc<Self> {
        let mut table = Arc::clone(self);
        if semantics.version < SemanticsVersion::V2 {
            for column in &mut Arc::make_mut(&mut table).columns {
                column.data_type = without_instants(&column.data_type);
            }
        } else if self.is_system() && semantics.zone != Zone::UTC {
            for column in &mut Arc::make_mut(&mut table).columns {
                if let DataType::Timestamp(unit, None) = column.data_type {
                    column.data_type = instant_type(unit);
                }
            }
        }
        table
    }

    /// Returns the table with microseconds in the timestamps that it reads from text, if it reads text.
    /// Decoders truncate, but the dialect `postgres` rounds.
    pub fn with_unrounded_times(&self) -> Option<Self> {
        let is_text = |format: &String| ["csv", "json"].iter().any(|name| format.ends_with(name));
        let mut formats = self.options.iter().filter(|(key, _)| key.ends_with("format"));
        let is_managed = self.options.get("path").is_some_and(|path| is_managed_directory(path));
        (self.is_log() || !is_managed && formats.any(|(_, format)| is_text(format)))
            .then_some(())?;
        let mut table = self.clone();
        for column in table.columns.iter_mut().filter(|column| column.kind == ColumnKind::Physical)
        {
            let is_key = self.primary_key.contains(&column.name)
                || self.partitioned_by.contains(&column.name);
            if let DataType::Timestamp(unit @ (TimeUnit::Second | TimeUnit::Millisecond), _) =
                &mut column.data_type
                && !is_key
            {
                *unit = TimeUnit::Microsecond;
            }
        }
        Some(table)
    }

    /// Returns a copy of the table in which the options of a hint override its own.
    pub fn with_options(&self, hint: &[impl KeyValue]) -> Self {
        let mut table = self.clone();
        table.options.extend(hint.iter().map(KeyValue::to_pair));
        table
    }

    /// Returns the indices of the named columns among the physical columns. Unknown names are
    /// skipped.
    #[must_use]
    pub fn physical_indices(&self, names: &[String]) -> Vec<usize> {
        names
            .iter()
            .filter_map(|name| self.physical_columns().position(|column| column.name == *name))
            .collect()
    }
}

impl Column {
    #[doc(hidden)]
    pub fn is_computed(&self) -> bool {
        matches!(self.kind, ColumnKind::Computed(_))
    }

    /// Creates a nullable physical column from the [exact SQL](SqlType::exact_sql) of its type.
    pub fn declared_as(name: &str, sql: &str, data_type: DataType) -> Self {
        Self { sql_type: SqlType::of_exact_sql(sql, &data_type), ..undeclared(name, data_type) }
    }

    /// Returns whether another column has a different type that holds all values of this one.
    pub fn is_narrower_than(&self, other: &Self) -> bool {
        let digits = |column: &Self| column.sql_type.digits().or(stored_digits(&column.data_type));
        let has_more_digits = self.sql_type.is_timestamp() && digits(self) < digits(other);
        is_widening(&self.data_type, &other.data_type)
            || self.data_type == other.data_type && has_more_digits
    }

    /// Returns whether each of its stored values is one of the type of `new` too, with the same meaning.
    #[doc(hidden)]
    pub fn keeps_values_as(&self, new: &Self) -> bool {
        let length = |column: &Self| column.sql_type.length();
        let is_wider = length(new).is_none_or(|new| length(self).is_some_and(|old| old <= new));
        let keeps_strings = match (&self.sql_type, &new.sql_type) {
            (SqlType::Bpchar(Some(_)), SqlType::Bpchar(Some(_))) => true,
            (SqlType::Bpchar(None), _) | (_, SqlType::Bpchar(_)) => false,
            (old, new) => old.is_text() && new.is_text(),
        };
        self.exact_type_sql() == new.exact_type_sql() || (keeps_strings && is_wider)
    }

    /// Returns its type as DESCRIBE and messages show it.
    pub fn type_sql(&self) -> String {
        self.sql_type.sql(&self.data_type)
    }

    /// Returns the SQL that declares its type in every dialect.
    pub fn exact_type_sql(&self) -> String {
        self.sql_type.exact_sql(&self.data_type)
    }

    /// Returns its field with the label of its SQL type.
    pub fn labelled_field(&self) -> Field {
        Label::new(&self.sql_type).attach(&self.field())
    }

    #[doc(hidden)]
    pub fn field(&self) -> Field {
        Field::new(&self.name, self.data_type.clone(), self.nullable)
    }
}
