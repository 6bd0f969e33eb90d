//! The tables of shared sources.
//!
//! Each *generation* of a mirrored table is one copy of it, with a directory of its own. Generation 0 stands
//! for a table that has no consistent copy yet.

use arrow::datatypes::{DataType, Field};
use rainstorm_core::connector::files::{ALLOW_EMPTY, DEFAULT_CONNECTOR};
use rainstorm_core::connector::timeline::DIRECTORY;
use rainstorm_core::connector::upstream::{ColumnDetails, RemoteName, Selection, Shape};
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, Connector};
use rainstorm_core::wording::type_sql;
use serde::{Deserialize, Serialize};

use super::{Column, TableDefinition, TableKind, undeclared};

/// The columns that the files of a table may have beside its own.
const RESERVED: [&str; 2] = ["_change", "_sequence"];

/// What makes a table the mirror of one in another database.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mirror {
    /// The table there.
    pub remote: RemoteName,
    /// The newest generation, which is served once it is consistent.
    pub newest: u64,
    /// The columns that new generations get.
    #[serde(default, skip_serializing_if = "is_default")]
    pub selection: Selection,
    /// What new generations do with a value that does not fit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub on_error: OnError,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Mirror {
    /// Creates the mirror of a table that has no copy yet.
    pub fn new(remote: RemoteName) -> Self {
        Self { remote, newest: 1, selection: Selection::default(), on_error: OnError::default() }
    }
}

/// What becomes of a value that does not fit the type of its mirrored column.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OnError {
    /// It is stored as NULL. Views that read the column wait, and statements that read it are warned.
    #[default]
    Isolate,
    /// It is NULL.
    Null,
    /// Its row is left out.
    Skip,
    /// The table stops.
    Fail,
}

impl OnError {
    /// The values of the option `on-error`.
    pub const NAMES: [(&str, Self); 4] = [
        ("isolate", Self::Isolate),
        ("null", Self::Null),
        ("skip", Self::Skip),
        ("fail", Self::Fail),
    ];

    pub fn is_default(&self) -> bool {
        is_default(self)
    }
}

/// Identifies one generation of a mirrored table, or with table 0 the source's own relation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GenerationId {
    /// The id of the source.
    pub source: String,
    /// The number of the table within it.
    pub table: u64,
    /// The number of the generation.
    pub number: u64,
}

impl GenerationId {
    /// Reads the URL of its directory.
    #[must_use]
    pub fn of_url(url: &str) -> Option<Self> {
        let mut parts = url.strip_prefix(DIRECTORY)?.strip_prefix("/_source-")?.split('-');
        let (source, table, number) = (parts.next()?, parts.next()?, parts.next()?);
        Some(Self {
            source: source.to_owned(),
            table: table.parse().ok()?,
            number: number.parse().ok()?,
        })
    }

    /// Returns the URL of its directory.
    #[must_use]
    pub fn url(&self) -> String {
        format!("{DIRECTORY}/_source-{}-{}-{}", self.source, self.table, self.number)
    }
}

impl TableDefinition {
    /// Creates an empty table of Parquet files in the directory of a generation.
    pub(super) fn in_directory(name: String, id: &GenerationId) -> Self {
        let options = [("path", &*id.url()), ("format", "parquet"), (ALLOW_EMPTY, "true")];
        Self {
            name,
            columns: vec![undeclared("position", DataType::Utf8View)],
            connector: DEFAULT_CONNECTOR.to_owned(),
            options: options.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
            ..Self::default()
        }
    }

    /// Returns the table that it mirrors, if it belongs to a source.
    #[must_use]
    pub fn mirror(&self) -> Option<Mirror> {
        if let TableKind::Mirror(mirror) = &self.kind { Some(mirror.clone()) } else { None }
    }

    /// Makes it the mirror of a table.
    pub fn set_mirror(&mut self, mirror: &Mirror) {
        self.kind = TableKind::Mirror(mirror.clone());
    }

    /// Returns its served generation, if it belongs to a source.
    #[must_use]
    pub fn generation(&self) -> Option<GenerationId> {
        let is_own = matches!(self.kind, TableKind::Mirror(_));
        GenerationId::of_url(self.options.get("path").filter(|_| is_own)?)
    }

    /// Creates the table of a generation. The error says why Rainstorm cannot store such rows.
    ///
    /// # Errors
    /// If the name or the type of a column is not supported.
    pub fn of_generation(
        name: &str,
        id: &GenerationId,
        shape: &Shape,
        parse_type: impl Fn(&str) -> Option<DataType>,
    ) -> Result<Self, String> {
        let mut table = Self::in_directory(name.to_owned(), id);
        table.columns.clear();
        for (index, field) in shape.columns.fields().iter().enumerate() {
            table.push_mirrored(field, shape, !shape.key.contains(&index), &parse_type)?;
        }
        if table.columns.is_empty() {
            return Err("it has no columns".to_owned());
        }
        table.primary_key =
            shape.key.iter().map(|index| table.columns[*index].name.clone()).collect();
        if shape.key.is_empty() {
            table.attributes.is_mutable = true;
        } else {
            table.options.insert(CHANGELOG_COLUMN.to_owned(), RESERVED[0].to_owned());
            table.options.insert(CHANGELOG_MODE.to_owned(), "upsert".to_owned());
        }
        // A referenced key changes so rarely that a scan finds its rows.
        let indexed = shape
            .foreign_keys
            .iter()
            .filter(|key| shape.can_look_up(key) && key.on_delete.is_some());
        let indexed =
            indexed.map(|key| key.columns.clone()).filter(|columns| *columns != table.primary_key);
        table.attributes.foreign_keys = indexed.collect();
        table.attributes.dropped_columns.clone_from(&shape.dropped_ids);
        // Any of these may have been added after a file was written.
        let added: Vec<_> = table
            .columns
            .iter()
            .filter(|column| column.nullable)
            .map(|column| shape.id_of(&column.name))
            .collect();
        let option = table.implementation().and_then(Connector::added_columns_option);
        if let Some(option) = option.filter(|_| !added.is_empty()) {
            table.options.insert(option.to_owned(), added.join(";"));
        }
        Ok(table)
    }

    /// Adds a column of a shape.
    fn push_mirrored(
        &mut self,
        field: &Field,
        shape: &Shape,
        nullable: bool,
        parse_type: impl Fn(&str) -> Option<DataType>,
    ) -> Result<(), String> {
        let name = field.name().clone();
        let details = shape.details.get(&name).cloned().unwrap_or_default();
        let declared = details.declared.unwrap_or_else(|| type_sql(field.data_type()));
        let for_queries = ColumnDetails {
            id: None,
            fill: None,
            collation: None,
            declared: None,
            is_virtual: false,
            ..details
        };
        if !is_default(&for_queries) {
            self.attributes.details.insert(name.clone(), for_queries);
        }
        self.set_id(&name, shape.id_of(&name));
        self.set_fill(&name, shape.details.get(&name).and_then(|details| details.fill.clone()));
        let others = self.columns.iter().map(|column| column.name.as_str());
        if name.contains(';') || others.chain(RESERVED).any(|it| it.eq_ignore_ascii_case(&name)) {
            return Err(format!("the name of its column '{name}' cannot be used here; rename it"));
        }
        let data_type = parse_type(&declared).ok_or_else(|| {
            format!("its column '{name}' has type {declared}, which cannot be stored")
        })?;
        self.columns.push(Column { nullable, ..Column::declared_as(&name, &declared, data_type) });
        Ok(())
    }
}
