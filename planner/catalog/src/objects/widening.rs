//! Gives a sink the wider types of its input, and the new columns if its external table can gain them too.
//!
//! A sink with a key writes all rows again, in a new build whose first commit replaces the rows of the
//! table. That needs an input which keeps its rows. The sink of an append-only table continues from its
//! position, because the earlier rows have NULL in a new column.

use std::sync::Arc;

use rainstorm_core::connector::capabilities;

use super::{Catalog, Change, Namespace};
use crate::definition::{AddedColumn, Column, ColumnKind, MaterializedView, TableDefinition};

impl AddedColumn {
    fn of(column: &Column) -> Self {
        Self {
            name: column.name.clone(),
            declared: column.exact_type_sql(),
            data_type: column.data_type.clone(),
        }
    }
}

impl Catalog {
    /// Returns the table or materialized view that a sink names after FROM.
    pub(crate) fn input_of(&self, sink: &TableDefinition) -> Option<&Arc<TableDefinition>> {
        self.exact_table(sink.sink_input()?)
    }

    /// Returns the columns of its input that a sink lacks, although its table can gain columns.
    fn columns_missing_from(&self, sink: &TableDefinition) -> Option<Vec<&Column>> {
        let target = sink.sink_target()?;
        let table = target.table_of(sink);
        table.table_catalog()?;
        let is_missing = |new: &&Column| {
            table.columns.iter().all(|old| target.input_column(&old.name) != new.name)
        };
        let missing: Vec<_> = self.input_of(sink)?.columns.iter().filter(is_missing).collect();
        (!missing.is_empty()).then_some(missing)
    }

    /// Returns the sink with the columns that it lacks, if it lacks any. The error says why it cannot.
    fn widened(&self, sink: &Arc<TableDefinition>) -> Option<Result<TableDefinition, String>> {
        let (missing, input) = (self.columns_missing_from(sink)?, self.input_of(sink)?);
        let (mut target, mut record) = (sink.sink_target()?, sink.materialization()?);
        target.added.extend(missing.iter().copied().map(AddedColumn::of));
        if let Some(column) =
            missing.iter().find(|column| target.renamed.contains_key(&column.name))
        {
            return Some(Err(format!("its table already has a column '{}'", column.name)));
        }
        let table = target.table_of(sink);
        if let Err(error) = capabilities(&table.connector, &table.connector_options()) {
            return Some(Err(error.message));
        }
        let is_append_only_table = !(input.is_materialized_view()
            || input.is_mutable()
            || input.emits_changes()
            || input.lines().is_some());
        if !target.key.is_empty() && input.managed().is_some_and(|relation| !relation.is_log) {
            target.replaces_rows = true;
            record.build += 1;
        } else if !is_append_only_table || missing.iter().any(|it| it.kind != ColumnKind::Physical)
        {
            return Some(Err("it cannot update the rows that it has written".to_owned()));
        }
        let mut sink = sink.with_materialization(&record);
        sink.set_sink_target(&target);
        Some(Ok(sink))
    }

    /// Returns the sink with the types of its input, if any of them has become wider.
    fn with_wider_types(&self, sink: &TableDefinition) -> Option<TableDefinition> {
        let input = self.input_of(sink)?;
        let mut target = sink.sink_target()?;
        let wider = |own: &Column| {
            let name = target.input_column(&own.name);
            let column = input
                .columns
                .iter()
                .find(|column| column.name == name && own.is_narrower_than(column))?;
            Some(Column {
                data_type: column.data_type.clone(),
                sql_type: column.sql_type.clone(),
                ..own.clone()
            })
        };
        let mut table = sink.clone();
        for column in &mut table.columns {
            *column = wider(column).unwrap_or_else(|| column.clone());
        }
        let added = target.added.iter().map(|added| {
            let own = Column::declared_as(&added.name, &added.declared, added.data_type.clone());
            wider(&own).map_or_else(|| added.clone(), |column| AddedColumn::of(&column))
        });
        target.added = added.collect();
        table.set_sink_target(&target);
        (table != *sink).then_some(table)
    }

    /// Returns a warning if a sink cannot gain a new column of its input, or replaces its rows for it.
    #[must_use]
    pub fn warning_about_columns(&self, sink: &Arc<TableDefinition>) -> Option<String> {
        let (widened, missing) = (self.widened(sink)?, self.columns_missing_from(sink)?);
        let names: Vec<_> = missing.iter().map(|column| format!("'{}'", column.name)).collect();
        let (sink, names) = (&sink.name, names.join(", "));
        match widened {
            Ok(table) => table.sink_target()?.replaces_rows.then(|| format!(
                "sink '{sink}' gains {names} and replaces all rows of its table, including any that \
                 it has not written"
            )),
            Err(why) => Some(format!(
                "sink '{sink}' continues without {names}: {why}; for all columns, create a sink into \
                 a new table"
            )),
        }
    }

    /// Widens the sinks that these changes affect. Returns the URLs of the builds that continue, whose
    /// present jobs would write later rows without the new columns.
    pub fn widen_sinks(&mut self, changes: &[(Namespace, String, Change)]) -> Vec<String> {
        let mut outdated = Vec::new();
        for (_, name, _) in changes.iter().filter(|change| change.0 == Namespace::Relation) {
            // A new sink is widened once it has been built.
            let own = self.exact_table(name).and_then(MaterializedView::of);
            let views = self.views_using(Namespace::Relation, name).into_iter().chain(own);
            for sink in views.filter(|view| view.record.served.is_some()) {
                let retyped = self.with_wider_types(&sink.table).map(Arc::new);
                let widened =
                    self.widened(retyped.as_ref().unwrap_or(&sink.table)).and_then(Result::ok);
                let is_rebuilt = widened
                    .iter()
                    .filter_map(TableDefinition::sink_target)
                    .any(|target| target.replaces_rows);
                let Some(table) = widened.or(retyped.map(Arc::unwrap_or_clone)) else { continue };
                let continues = !is_rebuilt;
                outdated.extend(table.options.get("path").filter(|_| continues).cloned());
                self.put_table(table);
            }
        }
        outdated
    }
}
