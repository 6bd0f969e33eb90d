//! What the planner asks of a scan or a sink, beyond the options that the user wrote.
//!
//! A request is encoded among the options of its table. Stored graphs and nodes of release 0.2 have
//! it there, and [`SourceSpec`] and [`SinkSpec`](super::SinkSpec) cannot get a field without breaking
//! the programs that construct them. Only this file reads or writes that encoding.

use std::collections::BTreeMap;

use self::keys::{
    AS_UPSERTS, CHANGES_BY_KEY, COMPUTED_FROM, DATA_IDENTITY, EMITS_CHANGES, FEEDS_LOOKUPS,
    IS_NORMALIZED, IS_TEMPORARY, LAST_REMOVAL, NULLABLE_KEY, OVERWRITE_PARTITION, OVERWRITE_READ,
    POSITIONS, PRIMARY_KEY, SHARED_TABLES,
};
use super::SourceSpec;

type Values = BTreeMap<String, String>;

/// The encoding of requests. A key is public only if an earlier release exported it.
pub(crate) mod keys {
    /// Encodes [`ScanRequest::wants_positions`](crate::graph::ScanRequest::wants_positions).
    pub const POSITIONS: &str = "order columns";
    /// Encodes [`ScanRequest::last_removal`](crate::graph::ScanRequest::last_removal).
    pub const LAST_REMOVAL: &str = "last removal";
    /// Encodes [`ScanRequest::has_nullable_key`](crate::graph::ScanRequest::has_nullable_key).
    pub const NULLABLE_KEY: &str = "nullable key";
    /// Encodes [`ScanRequest::upsert_kind_column`](crate::graph::ScanRequest::upsert_kind_column).
    pub const AS_UPSERTS: &str = "lines as upserts";
    /// Encodes [`ScanRequest::changes`](crate::graph::ScanRequest::changes).
    pub const EMITS_CHANGES: &str = "emits changes";
    /// Encodes [`ScanChanges::ByKey`](crate::graph::ScanChanges::ByKey).
    pub const CHANGES_BY_KEY: &str = "by key";
    /// Encodes [`ScanRequest::primary_key`](crate::graph::ScanRequest::primary_key).
    pub const PRIMARY_KEY: &str = "primary key columns";
    /// Encodes [`ScanRequest::feeds_lookups`](crate::graph::ScanRequest::feeds_lookups).
    pub const FEEDS_LOOKUPS: &str = "feeds lookups";
    /// Encodes [`ScanRequest::is_temporary`](crate::graph::ScanRequest::is_temporary).
    pub const IS_TEMPORARY: &str = "is temporary";
    /// Encodes [`ScanRequest::data_identity`](crate::graph::ScanRequest::data_identity).
    pub const DATA_IDENTITY: &str = "data identity";
    pub(super) const HOLDS_WATERMARK: &str = "holds watermark";
    pub(super) const IS_NORMALIZED: &str = "is normalized";
    pub(super) const COMPUTED_FROM: &str = "computed from";
    pub(super) const JSON_COLUMNS: &str = "json columns";
    pub(super) const DESCRIPTION: &str = "described as";
    pub(super) const SHARED_TABLES: &str = "shared tables";
    pub(super) const OVERWRITE_PARTITION: &str = "sink.overwrite.partition";
    pub(super) const OVERWRITE_READ: &str = "sink.overwrite.reads";
}

/// What the planner asks of the scan of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct ScanRequest {
    /// Which data the table has, such as a topic. The id of a source depends on it, so that its
    /// positions are never restored for other data.
    pub data_identity: Option<String>,
    /// How retractions are applied, if the rows have weights.
    pub changes: Option<ScanChanges>,
    /// The PRIMARY KEY of an upsert source, of messages that are applied by key, or of a managed relation
    /// that is stored without it, as indices into [`SourceSpec::table_schema`].
    pub primary_key: Vec<usize>,
    /// Whether the primary key may be NULL, as in the table of a materialized view.
    pub has_nullable_key: bool,
    /// If set, the lines of a changelog table are read as upserts, in their order. It names the
    /// column with the row kinds, and replaces the option `changelog.column`.
    pub upsert_kind_column: Option<String>,
    /// Whether the table's last three columns are the position of each row.
    pub wants_positions: bool,
    /// The commit that last removed rows when a materialized view began to follow the table. The
    /// source fails after another removal.
    pub last_removal: Option<u64>,
    /// Whether a lookup join waits for the existing rows. The source has no watermark until it has
    /// read them, and then has the final one.
    pub feeds_lookups: bool,
    /// Whether the scan belongs to a SELECT, which is never resumed.
    pub is_temporary: bool,
    /// Whether all rows go to a `ChangelogNormalize` that replaces them by key. The source may then
    /// emit truncations and partial rows.
    #[doc(hidden)]
    pub is_normalized: bool,
    /// The columns from which others are computed before they are normalized.
    #[doc(hidden)]
    pub computed_from: Vec<String>,
    /// Whether the watermark waits until the stored rows are read. By default it does in a view.
    #[doc(hidden)]
    pub holds_watermark: Option<bool>,
    /// The tables of a shared source.
    pub(crate) shared_tables: Option<Vec<SharedEntry>>,
}

/// The name of a shared table, its options, the name and nullability of each column, and whether
/// lookups wait for it.
pub(crate) type SharedEntry = (String, Values, Vec<(String, bool)>, bool);

/// How the retractions of a scan are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ScanChanges {
    /// A retraction has all values of its row.
    WholeRows,
    /// Only the primary key of a retraction is used. Its other values may be NULL or stale.
    ByKey,
}

impl ScanRequest {
    /// Returns the request in the options of a table.
    #[must_use]
    pub fn of(options: &Values) -> Self {
        let changes = |value: &String| {
            if value == CHANGES_BY_KEY { ScanChanges::ByKey } else { ScanChanges::WholeRows }
        };
        let key = options.get(PRIMARY_KEY).into_iter().flat_map(|list| list.split(';'));
        let shared_tables = options.get(SHARED_TABLES);
        let computed_from = options.get(COMPUTED_FROM).and_then(|it| serde_json::from_str(it).ok());
        Self {
            data_identity: options.get(DATA_IDENTITY).cloned(),
            changes: options.get(EMITS_CHANGES).map(changes),
            primary_key: key.filter_map(|index| index.parse().ok()).collect(),
            has_nullable_key: options.contains_key(NULLABLE_KEY),
            upsert_kind_column: options.get(AS_UPSERTS).cloned(),
            wants_positions: options.contains_key(POSITIONS),
            last_removal: options.get(LAST_REMOVAL).and_then(|number| number.parse().ok()),
            feeds_lookups: options.contains_key(FEEDS_LOOKUPS),
            is_temporary: options.contains_key(IS_TEMPORARY),
            is_normalized: options.contains_key(IS_NORMALIZED),
            holds_watermark: options
                .get(keys::HOLDS_WATERMARK)
                .and_then(|value| value.parse().ok()),
            computed_from: computed_from.unwrap_or_default(),
            shared_tables: shared_tables.and_then(|json| serde_json::from_str(json).ok()),
        }
    }

    /// Changes the request in the options of a table, and returns the result of `change`.
    pub fn update<T>(options: &mut Values, change: impl FnOnce(&mut Self) -> T) -> T {
        let mut request = Self::of(options);
        let result = change(&mut request);
        request.write(options);
        result
    }

    fn write(self, options: &mut Values) {
        let flag = |is_set: bool| is_set.then(String::new);
        let changes = self.changes.map(|changes| match changes {
            ScanChanges::WholeRows => String::new(),
            ScanChanges::ByKey => CHANGES_BY_KEY.to_owned(),
        });
        let key: Vec<String> = self.primary_key.iter().map(ToString::to_string).collect();
        let shared_tables = self.shared_tables.map(|tables| serde_json::json!(tables).to_string());
        set(options, DATA_IDENTITY, self.data_identity);
        set(options, EMITS_CHANGES, changes);
        set(options, PRIMARY_KEY, joined(&key, ";"));
        set(options, NULLABLE_KEY, flag(self.has_nullable_key));
        set(options, AS_UPSERTS, self.upsert_kind_column);
        set(options, POSITIONS, flag(self.wants_positions));
        set(options, LAST_REMOVAL, self.last_removal.map(|number| number.to_string()));
        set(options, FEEDS_LOOKUPS, flag(self.feeds_lookups));
        set(options, IS_TEMPORARY, flag(self.is_temporary));
        set(options, IS_NORMALIZED, flag(self.is_normalized));
        let computed_from = Some(self.computed_from).filter(|names| !names.is_empty());
        set(options, COMPUTED_FROM, computed_from.map(|it| serde_json::json!(it).to_string()));
        set(options, keys::HOLDS_WATERMARK, self.holds_watermark.map(|holds| holds.to_string()));
        set(options, SHARED_TABLES, shared_tables);
    }

    /// Returns whether an option encodes a part of a request that a table's definition may have.
    pub(crate) fn is_in_definitions(key: &str) -> bool {
        [POSITIONS, PRIMARY_KEY, EMITS_CHANGES, LAST_REMOVAL, NULLABLE_KEY, AS_UPSERTS]
            .contains(&key)
            || [IS_NORMALIZED, COMPUTED_FROM].contains(&key)
    }

    /// Returns whether an option only adds columns to a scan, and so leaves its rows as they are.
    pub(crate) fn only_adds_columns(key: &str) -> bool {
        key == POSITIONS
    }

    /// Returns whether an option may encode a part of a request, also of a later release. No option
    /// that a connector declares has a space.
    pub(crate) fn may_have(key: &str) -> bool {
        key.contains(' ')
    }
}

impl SourceSpec {
    /// Returns what the planner asks of this source.
    #[must_use]
    pub fn request(&self) -> ScanRequest {
        ScanRequest::of(&self.options)
    }
}

/// What the planner asks of the sink of a table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SinkRequest {
    /// Which data the table has, such as a topic.
    pub data_identity: Option<String>,
    /// The clause of an INSERT OVERWRITE. Other statements have the default.
    pub overwrite: OverwriteClause,
    /// The indices of the columns whose strings are JSON, if the table holds documents.
    #[doc(hidden)]
    pub json_columns: Vec<usize>,
    /// The JSON of the description that a directory of files records.
    #[doc(hidden)]
    pub description: Option<String>,
}

/// The parts of an INSERT OVERWRITE statement that its sink needs, beyond the table's options.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OverwriteClause {
    /// The values of the PARTITION clause, each as the connector names its folder.
    pub partition: Vec<String>,
    /// How the query reads the table.
    pub read: TargetRead,
}

/// How the query of an overwrite reads the table that it replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum TargetRead {
    /// The query does not read the table.
    #[default]
    None,
    /// It reads the committed files that are listed when the job starts.
    Snapshot,
    /// It lists files at some later time, or not through the table's commit log.
    Untracked,
}

impl SinkRequest {
    /// Returns the request in the options of a sink.
    #[must_use]
    pub fn of(options: &Values) -> Self {
        let folders = options.get(OVERWRITE_PARTITION).into_iter().flat_map(|all| all.split('/'));
        let read = match options.get(OVERWRITE_READ).map(String::as_str) {
            None => TargetRead::None,
            Some("snapshot") => TargetRead::Snapshot,
            Some(_) => TargetRead::Untracked,
        };
        let overwrite = OverwriteClause { partition: folders.map(str::to_owned).collect(), read };
        let json_columns =
            options.get(keys::JSON_COLUMNS).into_iter().flat_map(|list| list.split(';'));
        let json_columns = json_columns.filter_map(|index| index.parse().ok()).collect();
        Self {
            data_identity: options.get(DATA_IDENTITY).cloned(),
            overwrite,
            json_columns,
            description: options.get(keys::DESCRIPTION).cloned(),
        }
    }

    /// Changes the request in the options of a sink.
    pub fn update(options: &mut Values, change: impl FnOnce(&mut Self)) {
        let mut request = Self::of(options);
        change(&mut request);
        set(options, DATA_IDENTITY, request.data_identity);
        let json_columns: Vec<_> = request.json_columns.iter().map(ToString::to_string).collect();
        set(options, keys::JSON_COLUMNS, joined(&json_columns, ";"));
        set(options, keys::DESCRIPTION, request.description);
        request.overwrite.add_to(options);
    }
}

impl OverwriteClause {
    /// Adds the clause to the options of a sink.
    pub fn add_to(&self, options: &mut Values) {
        let read = match self.read {
            TargetRead::None => None,
            TargetRead::Snapshot => Some("snapshot"),
            TargetRead::Untracked => Some("untracked"),
        };
        set(options, OVERWRITE_PARTITION, joined(&self.partition, "/"));
        set(options, OVERWRITE_READ, read.map(str::to_owned));
    }
}

fn joined(parts: &[String], separator: &str) -> Option<String> {
    (!parts.is_empty()).then(|| parts.join(separator))
}

fn set(options: &mut Values, key: &str, value: Option<String>) {
    match value {
        Some(value) => options.insert(key.to_owned(), value),
        None => options.remove(key),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn a_scan_request_has_the_encoding_of_release_0_2() {
        let shared = ("t".to_owned(), options(&[("a", "b")]), vec![("n".to_owned(), true)], false);
        let request = ScanRequest {
            data_identity: Some("'topic' = 't'".to_owned()),
            changes: Some(ScanChanges::ByKey),
            primary_key: vec![2, 0],
            has_nullable_key: true,
            upsert_kind_column: Some("op".to_owned()),
            wants_positions: true,
            last_removal: Some(7),
            feeds_lookups: true,
            is_temporary: true,
            shared_tables: Some(vec![shared]),
            ..ScanRequest::default()
        };
        let encoded = options(&[
            ("data identity", "'topic' = 't'"),
            ("emits changes", "by key"),
            ("primary key columns", "2;0"),
            ("nullable key", ""),
            ("lines as upserts", "op"),
            ("order columns", ""),
            ("last removal", "7"),
            ("feeds lookups", ""),
            ("is temporary", ""),
            ("shared tables", r#"[["t",{"a":"b"},[["n",true]],false]]"#),
            ("path", "p"),
        ]);
        let mut table = options(&[("path", "p")]);
        ScanRequest::update(&mut table, |scan| scan.clone_from(&request));
        assert_eq!(table, encoded);
        assert_eq!(ScanRequest::update(&mut table, std::mem::take), request);
        assert_eq!(table, options(&[("path", "p")]));
    }
}
