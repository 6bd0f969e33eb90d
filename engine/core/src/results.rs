//! The record of a result directory's files, with which its path suffices to read them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};

use serde::{Deserialize, Serialize};

use crate::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, dialect_of};
use crate::format::message::MessageFormat;
use crate::format::message_format;
use crate::graph::SinkRequest;
use crate::option::{OptionSpec, OptionType};
use crate::semantics::Dialect;
use crate::sync::lock;

type Values = BTreeMap<String, String>;

/// The option by which `CURRENT_ROWS` asks inference to apply the changes of a result.
pub const CURRENT_ROWS: &str = "inference.current-rows";
/// Whether CSV files have a header. A description has `true`, `false` or `auto`.
pub const CSV_HEADER: &str = "csv.header";
/// Whether an empty CSV field is NULL. A description has it in every dialect.
pub const CSV_EMPTY_AS_NULL: &str = "csv.empty-string-as-null";
const FORMAT: &str = "format";

/// The options of formats that only say how to read the files of other programs.
const READING_OPTIONS: [&str; 5] =
    ["ignore-parse-errors", "fail-on-missing-field", "layout", "case-sensitive-keys", "pattern"];

/// The parts of a table's definition that are needed to read its files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Description {
    /// The name and the SQL type of each column, without the column of row kinds.
    pub columns: Vec<(String, String)>,
    /// The columns whose values are the names of directories.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partitioned_by: Vec<String>,
    /// The columns of the primary key, in an upsert table.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub key: Vec<String>,
    /// The column that has the row kinds, in a changelog or an upsert table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind_column: Option<String>,
    /// The format, and those of its options that differ from their defaults.
    pub options: Values,
}

impl Description {
    /// Describes the files of a table with these options. Only an upsert table keeps its key.
    #[must_use]
    pub fn new(
        columns: Vec<(String, String)>,
        partitioned_by: &[String],
        key: &[String],
        options: &Values,
    ) -> Self {
        let has_upserts =
            options.get(CHANGELOG_MODE).is_some_and(|mode| mode.eq_ignore_ascii_case("upsert"));
        let mut recorded = recordable(options);
        if recorded.get(FORMAT).is_some_and(|format| format == "csv") {
            let is_nested = |(_, sql): &(String, String)| sql.contains('<');
            resolve_csv(&mut recorded, options, columns.iter().any(is_nested));
        }
        Self {
            columns,
            partitioned_by: partitioned_by.to_vec(),
            key: if has_upserts { key.to_vec() } else { Vec::new() },
            kind_column: options.get(CHANGELOG_COLUMN).cloned(),
            options: recorded,
        }
    }

    /// Returns the description that the planner has given a sink with these options.
    #[must_use]
    pub fn of_sink(options: &Values) -> Option<Self> {
        serde_json::from_str(&SinkRequest::of(options).description?).ok()
    }

    /// Returns the text that a [`SinkRequest`] carries.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Returns the name of the format.
    #[must_use]
    pub fn format(&self) -> &str {
        self.options.get(FORMAT).map_or("", String::as_str)
    }

    /// Returns the options with which a reader reads the files. Other programs can write to the
    /// directory, so an option that names a file or a server is never among them.
    #[must_use]
    pub fn format_options(&self) -> Values {
        let mut options = recordable(&self.options);
        let resolved = [CSV_HEADER, CSV_EMPTY_AS_NULL].into_iter();
        let resolved = resolved.filter_map(|key| self.options.get_key_value(key));
        options.extend(resolved.map(|(key, value)| (key.clone(), value.clone())));
        options
    }

    /// Returns whether the format's own messages are changes.
    #[must_use]
    pub fn has_change_format(&self) -> bool {
        message_format(FORMAT, self.format()).is_ok_and(MessageFormat::has_changes)
    }

    /// Returns what the lines of the files are, for messages.
    #[must_use]
    pub fn change_mode(&self) -> String {
        match &self.kind_column {
            Some(_) if !self.key.is_empty() => format!("upserts by ({})", self.key.join(", ")),
            None if !self.has_change_format() => "plain rows".to_owned(),
            _ => "a changelog".to_owned(),
        }
    }

    /// Returns the SQL type of a column.
    #[must_use]
    pub fn type_of(&self, column: &str) -> Option<&str> {
        self.columns.iter().find(|(name, _)| name == column).map(|(_, sql)| sql.as_str())
    }

    /// Returns the names of the columns.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().map(|(name, _)| name.as_str())
    }

    /// Returns whether the files name their columns.
    #[must_use]
    pub fn has_names(&self) -> bool {
        self.format() != "csv" || self.options.get(CSV_HEADER).is_some_and(|has| has == "true")
    }

    /// Returns the first difference in how `self` and `other` store rows, apart from their columns
    /// and options. The first phrase is about `self`.
    #[must_use]
    pub fn layout_difference(&self, other: &Self) -> Option<(String, String)> {
        let sorted = |key: &[String]| key.iter().cloned().collect::<BTreeSet<_>>();
        let phrase: fn(&Self) -> String = if self.format() != other.format() {
            |one| format!("the format '{}'", one.format())
        } else if self.kind_column.is_some() != other.kind_column.is_some()
            || sorted(&self.key) != sorted(&other.key)
        {
            Self::change_mode
        } else if self.kind_column != other.kind_column {
            |one| format!("row kinds in column '{}'", one.kind_column.as_deref().unwrap_or(""))
        } else {
            return None;
        };
        Some((phrase(self), phrase(other)))
    }

    /// Like [`layout_difference`](Self::layout_difference), for the options that are not `ignored`.
    #[must_use]
    pub fn option_difference(&self, other: &Self, ignored: &[&str]) -> Option<(String, String)> {
        let mut keys = self.options.keys().chain(other.options.keys());
        let key = keys.find(|key| {
            self.options.get(*key) != other.options.get(*key) && !ignored.contains(&key.as_str())
        })?;
        let phrase = |one: &Self| match one.options.get(key) {
            Some(value) => format!("'{key}' = '{value}'"),
            None => format!("the default of '{key}'"),
        };
        Some((phrase(self), phrase(other)))
    }

    /// Returns the first difference because of which no single definition reads the files of both.
    /// Files that name their columns may have different ones.
    #[must_use]
    pub fn conflict(&self, other: &Self) -> Option<(String, String)> {
        let both = |phrase: &dyn Fn(&Self) -> String| Some((phrase(self), phrase(other)));
        let types = || {
            let differs = |name: &&str| {
                other.type_of(name).is_some_and(|sql| Some(sql) != self.type_of(name))
            };
            let name = self.names().find(differs)?;
            both(&|one| format!("column '{name}' as {}", one.type_of(name).unwrap_or_default()))
        };
        let columns = || {
            if self.partitioned_by != other.partitioned_by {
                return both(&|one| format!("partitions by ({})", one.partitioned_by.join(", ")));
            }
            self.column_difference(other).filter(|_| !self.has_names())
        };
        (self.layout_difference(other))
            .or_else(|| self.option_difference(other, &[CSV_EMPTY_AS_NULL]))
            .or_else(types)
            .or_else(columns)
    }

    /// Lists the columns of both, if they differ in their names or their order.
    #[must_use]
    pub fn column_difference(&self, other: &Self) -> Option<(String, String)> {
        let phrase =
            |one: &Self| format!("the columns ({})", one.names().collect::<Vec<_>>().join(", "));
        self.names().ne(other.names()).then(|| (phrase(self), phrase(other)))
    }
}

/// Returns the format, and those of its options that are set to other values than their defaults.
fn recordable(options: &Values) -> Values {
    let Some(name) = options.get(FORMAT) else { return Values::new() };
    // The options of a schema registry name a server, and may have credentials.
    let format = message_format(FORMAT, name).ok().filter(|_| !name.ends_with("confluent"));
    let is_recorded = |spec: &&OptionSpec| {
        spec.kind != OptionType::Path && !spec.is_secret && !READING_OPTIONS.contains(&spec.key)
    };
    let specs = format.into_iter().flat_map(MessageFormat::options).filter(is_recorded);
    let set = specs.filter_map(|spec| {
        let key = format!("{name}.{}", spec.key);
        let value = options.get(&key)?.replace('\t', "\\t");
        let is_default = spec.default.is_some_and(|default| default.eq_ignore_ascii_case(&value));
        (!is_default).then_some((key, value))
    });
    set.chain([(FORMAT.to_owned(), name.clone())]).collect()
}

/// Adds the options of CSV whose defaults depend on the dialect of the table.
fn resolve_csv(recorded: &mut Values, options: &Values, has_nested_columns: bool) {
    let is_flink = dialect_of(options) == Dialect::Flink;
    let flag = |key: &str| options.get(key)?.trim().to_ascii_lowercase().parse::<bool>().ok();
    let header = match flag(CSV_HEADER) {
        Some(has_header) => has_header.to_string(),
        None if flag("csv.write-header").unwrap_or(!is_flink) => "true".to_owned(),
        // A file then gets a header only if its first row looks like one.
        None => "auto".to_owned(),
    };
    recorded.insert(CSV_HEADER.to_owned(), header);
    let keeps_empty = is_flink && !options.contains_key("csv.null-literal");
    let is_null = flag(CSV_EMPTY_AS_NULL).unwrap_or(!keeps_empty);
    recorded.insert(CSV_EMPTY_AS_NULL.to_owned(), is_null.to_string());
    if is_flink && has_nested_columns {
        recorded.entry("csv.array-element-delimiter".to_owned()).or_insert_with(|| ";".to_owned());
    }
}

/// The contents of a result directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Contents {
    /// The job that has committed last.
    pub job: String,
    /// The definition of that job, with the other columns that earlier jobs have written.
    pub description: Description,
    /// The columns that some files lack.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub added_columns: BTreeSet<String>,
    /// Set if the description may not fit all files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_files: Option<OtherFiles>,
}

/// Files that the description of their directory may not fit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OtherFiles {
    /// Another program or an earlier release wrote them.
    Undescribed,
    /// An earlier job wrote them differently. Holds a phrase for its definition and for the next.
    Conflicting(String, String),
}

impl Contents {
    /// Describes the files of one job.
    #[must_use]
    pub fn new(job: &str, description: Description) -> Self {
        Self { job: job.to_owned(), description, ..Self::default() }
    }

    /// Includes the files that were in the directory before.
    pub fn add_earlier(&mut self, earlier: &Self) {
        self.other_files = earlier.other_files.clone().max(self.other_files.take());
        self.added_columns.clone_from(&earlier.added_columns);
        if let Some((before, now)) = earlier.description.conflict(&self.description) {
            self.other_files = Some(OtherFiles::Conflicting(before, now));
            return;
        }
        let own =
            std::mem::replace(&mut self.description.columns, earlier.description.columns.clone());
        let dropped = earlier.description.columns.iter().filter(|column| !own.contains(column));
        self.added_columns.extend(dropped.map(|(name, _)| name.clone()));
        for column in own {
            if !self.description.columns.contains(&column) {
                self.added_columns.insert(column.0.clone());
                self.description.columns.push(column);
            }
        }
    }
}

/// The results that the running scripts of a leader write. Before its first checkpoint, a result has
/// no commit log that could describe it.
#[derive(Debug, Default)]
pub struct Announcements(Mutex<Vec<Weak<Announcement>>>);

/// A result of a running script. It is known until this is dropped.
#[derive(Debug)]
pub struct Announcement {
    url: String,
    /// The description of the coming files.
    pub contents: Contents,
}

impl Announcements {
    /// Announces that a job is about to write a directory.
    #[must_use]
    pub fn announce(&self, url: &str, contents: Contents) -> Arc<Announcement> {
        let url = url.trim_end_matches('/').to_owned();
        let announcement = Arc::new(Announcement { url, contents });
        let mut all = lock(&self.0);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&announcement));
        announcement
    }

    /// Returns the newest announcement of a directory.
    #[must_use]
    pub fn find(&self, url: &str) -> Option<Arc<Announcement>> {
        let url = url.trim_end_matches('/');
        lock(&self.0).iter().rev().filter_map(Weak::upgrade).find(|result| result.url == url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(columns: &[(&str, &str)], options: &[(&str, &str)]) -> Description {
        let owned = |(one, other): &(&str, &str)| ((*one).to_owned(), (*other).to_owned());
        let options = options.iter().map(owned).collect();
        Description::new(columns.iter().map(owned).collect(), &[], &[], &options)
    }

    fn after(earlier: Description, later: Description) -> Contents {
        let mut contents = Contents::new("later", later);
        contents.add_earlier(&Contents::new("earlier", earlier));
        contents
    }

    #[test]
    fn files_with_names_may_have_different_columns() {
        let csv = [("format", "csv")];
        let earlier = described(&[("a", "INT"), ("b", "INT")], &csv);
        let contents = after(earlier, described(&[("c", "DATE"), ("a", "INT")], &csv));
        assert_eq!(contents.description.names().collect::<Vec<_>>(), ["a", "b", "c"]);
        assert_eq!(contents.added_columns, ["b".to_owned(), "c".to_owned()].into());
        assert_eq!(contents.other_files, None);
    }

    #[test]
    fn a_conflict_names_both_definitions() {
        let conflict = |one, other| match after(one, other).other_files {
            Some(OtherFiles::Conflicting(before, now)) => format!("{before} / {now}"),
            other => format!("{other:?}"),
        };
        let json = [("format", "json")];
        let headless = [("format", "csv"), ("csv.header", "false")];
        let plain = |options| described(&[("a", "INT")], options);
        assert_eq!(
            conflict(plain(&json), plain(&headless)),
            "the format 'json' / the format 'csv'"
        );
        assert_eq!(
            conflict(plain(&json), described(&[("a", "STRING")], &json)),
            "column 'a' as INT / column 'a' as STRING"
        );
        assert_eq!(
            conflict(plain(&headless), described(&[("b", "INT")], &headless)),
            "the columns (a) / the columns (b)"
        );
        assert_eq!(
            conflict(plain(&headless), plain(&[("format", "csv")])),
            "'csv.header' = 'false' / 'csv.header' = 'true'"
        );
    }

    #[test]
    fn an_announcement_ends_when_it_is_dropped() {
        let announcements = Announcements::default();
        let announcement = announcements.announce("sdfs:///out/", Contents::default());
        assert!(announcements.find("sdfs:///out").is_some());
        drop(announcement);
        assert!(announcements.find("sdfs:///out").is_none());
    }
}
