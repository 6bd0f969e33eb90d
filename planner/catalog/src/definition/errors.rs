//! `ON ERROR SKIP`, and the table `ERRORS(view)`. That table is derived from its view and is never stored.

use std::sync::Arc;

use rainstorm_core::connector::files::MONITOR_INTERVAL;
use rainstorm_core::connector::options::CHANGELOG_COLUMN;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::connector::view_errors;
use rainstorm_core::wording::identifier_sql;

use crate::{Materialization, TableDefinition};

/// `ERRORS(view)`.
#[derive(Debug, Clone, PartialEq)]
pub struct ViewErrors {
    /// The exact name of the materialized view.
    pub view: String,
    /// The errors of the served build.
    pub table: Arc<TableDefinition>,
}

impl Materialization {
    /// The setting with the number of errors that a view may have. It is 0 once a view has returned to
    /// `ON ERROR FAIL`, because its job must still retract the earlier errors.
    pub const ERROR_LIMIT: &str = "view.errors.limit";
    /// The limit of an `ON ERROR SKIP` that names none.
    pub const DEFAULT_ERROR_LIMIT: u64 = 100_000;

    /// Returns the value of [`ERROR_LIMIT`](Self::ERROR_LIMIT), if the view's job collects errors.
    pub fn error_limit(&self) -> Option<u64> {
        self.settings.get(Self::ERROR_LIMIT)?.parse().ok()
    }

    /// Returns the clause `ON ERROR` with a space before it, unless it is the default.
    pub(crate) fn on_error_sql(&self) -> String {
        match self.error_limit() {
            None | Some(0) => String::new(),
            Some(Self::DEFAULT_ERROR_LIMIT) => " ON ERROR SKIP".to_owned(),
            Some(limit) => format!(" ON ERROR SKIP LIMIT {limit}"),
        }
    }
}

impl TableDefinition {
    /// Returns the errors of the served build, if it is a materialized view.
    pub(crate) fn errors(&self) -> Option<ViewErrors> {
        let path = self.options.get("path").filter(|_| self.is_materialized_view())?;
        let relation = view_errors::relation_for(&self.name, path)?;
        let mut table = Self::declaring(&relation);
        table.options.insert(CHANGELOG_COLUMN.to_owned(), relation.kind_column?);
        // A job that follows the view follows its errors too.
        let interval = self.options.get(MONITOR_INTERVAL).cloned();
        table.options.extend(interval.map(|interval| (MONITOR_INTERVAL.to_owned(), interval)));
        table.attributes.predecessor =
            self.predecessor().and_then(|url| view_errors::url_for(&url));
        Some(ViewErrors { view: self.name.clone(), table: Arc::new(table) })
    }

    /// Returns the name of the view, if this table has its errors.
    pub fn errors_of(&self) -> Option<&str> {
        view_errors::view_name(&self.name)
    }

    /// Describes its storage, if it has the errors of a view.
    pub(crate) fn managed_errors(&self) -> Option<Definition> {
        view_errors::relation_for(
            self.errors_of()?,
            &view_errors::view_url(self.options.get("path")?)?,
        )
    }
}

/// Returns the SQL that reads the relation with this name.
pub fn relation_sql(name: &str) -> String {
    view_errors::view_name(name)
        .map_or_else(|| identifier_sql(name), |view| format!("ERRORS({})", identifier_sql(view)))
}
