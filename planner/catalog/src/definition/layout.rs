//! How the rows of a view are identified, which a later build may change.
//!
//! The definition of a view always describes the files of its served build. A layout for later builds
//! waits beside its record, and takes effect when such a build is served.

use rainstorm_core::connector::upstream::ColumnTypes;
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE};
use rainstorm_core::graph::ScanRequest;
use rainstorm_core::sql_type::SqlType;
use serde::{Deserialize, Serialize};

use super::{Materialization, MaterializedView, TableDefinition};

/// The parts of a view's definition that depend on the changes of its inputs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Layout {
    /// The columns of its key, unless that is hidden.
    key: Vec<String>,
    /// The column with the row kinds, if it has any key.
    kind_column: Option<String>,
    has_row_id: bool,
    /// See [`Materialization`].
    select: String,
    /// Present if the types of its columns change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    types: Option<Types>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Types {
    columns: ColumnTypes,
    /// The SQL type of each column.
    declared: Vec<String>,
}

/// The layout of the builds that are not served yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NextLayout {
    first_build: u64,
    layout: Layout,
}

impl MaterializedView {
    /// Returns the layout of the served build.
    pub fn layout(&self) -> Layout {
        Layout {
            key: self.table.primary_key.clone(),
            kind_column: self.table.options.get(CHANGELOG_COLUMN).cloned(),
            has_row_id: self.record.has_row_id,
            select: self.record.select.clone(),
            types: None,
        }
    }

    /// Returns its layout for the builds of an earlier definition, whose columns may have other types.
    pub fn layout_replacing(&self, earlier: &Self) -> Layout {
        let types = |view: &Self| Types {
            columns: ColumnTypes(view.table.schema()),
            declared: view.table.columns.iter().map(super::Column::exact_type_sql).collect(),
        };
        let own = types(self);
        Layout { types: (own.declared != types(earlier).declared).then_some(own), ..self.layout() }
    }

    /// Returns the view with a layout for `first_build` and later builds.
    pub fn with_layout(&self, layout: Layout, first_build: u64) -> Self {
        let next = (layout != self.layout()).then_some(NextLayout { first_build, layout });
        let mut table = TableDefinition::clone(&self.table);
        table.change_view(|view| view.next_layout = next);
        Self { table: table.into(), ..self.clone() }.with_record(&self.record)
    }
}

impl TableDefinition {
    /// Returns whether it is a view that has yet to serve its newest build or its next layout.
    pub fn awaits_build(&self) -> bool {
        self.view().is_some_and(|view| {
            view.next_layout.is_some() || view.record.served != Some(view.record.build)
        })
    }

    /// Changes the query of the waiting layout, if there is one.
    pub(crate) fn rewrite_next_layout<E>(
        &mut self,
        rewrite: impl Fn(&str) -> Result<String, E>,
    ) -> Result<(), E> {
        if let Some(mut next) = self.view().and_then(|view| view.next_layout.clone()) {
            next.layout.select = rewrite(&next.layout.select)?;
            self.change_view(|view| view.next_layout = Some(next));
        }
        Ok(())
    }

    /// Changes a view and its record to the waiting layout, if that belongs to this build.
    pub(crate) fn adopt_layout(&mut self, record: &mut Materialization, build: u64) {
        let next = self.view().and_then(|view| view.next_layout.clone());
        let Some(NextLayout { layout, .. }) = next.filter(|next| next.first_build <= build) else {
            return;
        };
        let Layout { key, kind_column, has_row_id, select, types } = layout;
        if let Some(Types { columns, declared }) = types {
            let types = columns.0.fields().iter().zip(declared);
            for (column, (field, declared)) in self.columns.iter_mut().zip(types) {
                column.data_type = field.data_type().clone();
                column.sql_type = SqlType::of_exact_sql(&declared, &column.data_type);
            }
        }
        (record.has_row_id, record.select) = (has_row_id, select);
        self.primary_key = key;
        self.columns.iter_mut().for_each(|column| column.nullable = true);
        self.change_view(|view| view.next_layout = None);
        let replaced = [CHANGELOG_COLUMN, CHANGELOG_MODE];
        self.options.retain(|key, _| !replaced.contains(&key.as_str()));
        ScanRequest::update(&mut self.options, |it| it.has_nullable_key = kind_column.is_some());
        if let Some(column) = kind_column {
            self.options.insert(CHANGELOG_COLUMN.to_owned(), column);
            self.options.insert(CHANGELOG_MODE.to_owned(), "upsert".to_owned());
        }
    }
}
