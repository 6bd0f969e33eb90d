//! Keeps the columns that a materialized view sees of an input, when that gains or reorders columns.
//!
//! A view's query is planned again for each build. With other columns, `*` would mean something else, and a
//! name could become ambiguous. So the input records the columns that it had for each older view.

use serde::{Deserialize, Serialize};

use super::{Column, TableDefinition};

/// Columns, with the ids of the views that see them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PinnedColumns {
    pub(crate) columns: Vec<String>,
    pub(crate) views: Vec<String>,
}

impl TableDefinition {
    /// Makes these views see the columns that they saw in an earlier definition.
    pub fn pin_columns(&mut self, earlier: &Self, mut views: Vec<String>) {
        let mut pins = earlier.attributes.pins.clone();
        for pin in &mut pins {
            pin.views = views.extract_if(.., |view| pin.views.contains(view)).collect();
        }
        let names =
            |table: &Self| table.columns.iter().map(|it| it.name.clone()).collect::<Vec<_>>();
        let own = names(self);
        pins.push(PinnedColumns { columns: names(earlier), views });
        // A column that is dropped and added again is another column.
        for pin in &mut *pins {
            pin.columns.retain(|name| own.contains(name));
        }
        pins.retain(|pin| !pin.views.is_empty() && pin.columns != own);
        self.attributes.pins = pins;
    }

    /// Returns the columns that a query sees, in their order.
    pub fn visible_columns(&self) -> Vec<&Column> {
        let is_shown = |column: &&Column| {
            self.attributes.details.get(&column.name).is_none_or(|details| !details.is_hidden)
        };
        let Some(names) = &self.attributes.visible_columns else {
            return self.columns.iter().filter(is_shown).collect();
        };
        let named = |name: &String| self.columns.iter().find(|column| column.name == *name);
        names.iter().filter_map(named).filter(is_shown).collect()
    }

    /// Returns whether a query sees other columns than it has.
    pub fn hides_columns(&self) -> bool {
        self.attributes.visible_columns.is_some()
            || self.attributes.details.values().any(|details| details.is_hidden)
    }
}
