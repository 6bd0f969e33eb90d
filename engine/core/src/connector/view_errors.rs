//! The relation `ERRORS(view)`. Each build of a view has one, in a directory beside its own.

use serde::{Deserialize, Serialize};

use super::files::{ALLOW_EMPTY, DEFAULT_CONNECTOR};
use super::options::CHANGELOG_MODE;
use super::timeline::{DIRECTORY, Definition, ManagedSink, is_managed_directory};
use crate::graph::{ChangelogMode, CollectErrorsSpec, SinkSpec, SinkTarget};
use crate::ids::OperatorId;

/// Ends the name of the relation. It has a no-break space, and the parser refuses it in identifiers.
const SUFFIX: &str = "\u{a0}(errors)";

/// Returns the name under which the errors of a view are planned.
pub fn name_for(view: &str) -> String {
    format!("{view}{SUFFIX}")
}

/// The inverse of [`name_for`].
pub fn view_name(errors: &str) -> Option<&str> {
    errors.strip_suffix(SUFFIX)
}

/// Returns the name of the object in the catalog to which a relation belongs.
pub fn object_name(relation: &str) -> &str {
    view_name(relation).unwrap_or(relation)
}

/// Returns the URL of the errors of a view's build, or `None` for any other relation.
pub fn url_for(view: &str) -> Option<String> {
    sibling(view, "view", "errors")
}

/// The inverse of [`url_for`].
pub fn view_url(errors: &str) -> Option<String> {
    sibling(errors, "errors", "view")
}

fn sibling(url: &str, from: &str, to: &str) -> Option<String> {
    let build =
        url.strip_prefix(DIRECTORY)?.strip_prefix('/')?.strip_prefix(from)?.strip_prefix('-')?;
    // A table of that name has a line number where a build has its id.
    let is_build = build.split('-').nth(1)?.len() >= 12 && is_managed_directory(url);
    is_build.then(|| format!("{DIRECTORY}/{to}-{build}"))
}

/// Describes the errors of the build at a URL.
pub fn relation_for(view: &str, url: &str) -> Option<Definition> {
    let path = url_for(url)?;
    let options = [
        ("path", &*path),
        ("format", "parquet"),
        (CHANGELOG_MODE, "upsert"),
        (ALLOW_EMPTY, "true"),
    ];
    Some(Definition {
        name: name_for(view),
        options: options.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        schema: CollectErrorsSpec::output(),
        key: vec![CollectErrorsSpec::ID],
        partition_by: Vec::new(),
        kind_column: Some("_change".to_owned()),
        is_log: false,
    })
}

/// Returns the sink that writes the errors of a view.
pub fn sink_for(view: &Definition) -> Option<SinkSpec> {
    let relation = relation_for(&view.name, view.url())?;
    let mut options = relation.options.clone();
    let key = relation.key.clone();
    ManagedSink { relation: relation.into(), has_upserts: false, is_external: false }
        .add_to(&mut options);
    Some(SinkSpec {
        id: OperatorId(0),
        table: "ERRORS".to_owned(),
        target: SinkTarget::Connector {
            connector: DEFAULT_CONNECTOR.to_owned(),
            options,
            overwrite: false,
            partition_by: Vec::new(),
            primary_key: key.clone(),
        },
        schema: CollectErrorsSpec::output(),
        changelog: ChangelogMode::Retract,
        upsert_key: Some(key),
    })
}

/// The numbers of a view's errors, or their change at one checkpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ErrorCounts {
    /// The errors that stay until their input is corrected.
    pub correctable: i64,
    /// The errors that stay until they expire.
    pub expiring: i64,
    /// The errors that have expired.
    pub expired: i64,
}

impl ErrorCounts {
    /// Returns the number of rows in `ERRORS(view)`.
    pub fn rows(self) -> i64 {
        self.correctable + self.expiring
    }

    /// Returns the counts after a change.
    pub fn after(self, change: Self) -> Self {
        Self {
            correctable: self.correctable + change.correctable,
            expiring: self.expiring + change.expiring,
            expired: self.expired + change.expired,
        }
    }
}
