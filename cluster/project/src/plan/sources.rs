//! Compares a source with its declaration. That needs its database only if it gains tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_catalog::{
    Mirror, Namespace, SourceDefinition, TableDefinition, short_name, text_sql,
};
use rainstorm_core::wording::identifier_sql;
use rainstorm_parser::syntax::{
    PipelineCommand, RemoteTable, SourceCommand, Statement, TableOption, ViewCommand,
};
use rainstorm_planner::configure_mirror;

use super::comparison::Comparison;
use super::{Action, Change, Step};
use crate::declaration::Declaration;
use crate::problem::Result;
use crate::statement::Located;

/// The options of a mirrored table. An empty value resets one.
const TABLE_OPTIONS: [&str; 3] = ["exclude-columns", "column-types", "on-error"];

fn options_sql<'a>(options: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let options: Vec<_> =
        options.map(|(key, value)| format!("{} = {}", text_sql(key), text_sql(value))).collect();
    options.join(", ")
}

/// Returns a table as it stands in FOR TABLES.
fn table_sql(table: &RemoteTable) -> String {
    let parts = table.schema.iter().chain([&table.name]).map(|part| identifier_sql(&part.value));
    let mut sql = parts.collect::<Vec<_>>().join(".");
    if let Some(alias) = &table.alias {
        sql.extend([" AS ", &identifier_sql(&alias.value)]);
    }
    if !table.options.is_empty() {
        let options = table.options.iter().map(|option| (&*option.key, &*option.value));
        sql.extend([" WITH (", &options_sql(options), ")"]);
    }
    sql
}

impl Comparison<'_> {
    pub(super) fn compare_source(&mut self, declaration: &Declaration) -> Result<()> {
        let Declaration { object, place, statement } = declaration;
        let mut change = Change::new(Action::Created);
        let mut dropped = Vec::new();
        if let Some(present) = self.actual.source_named(&object.name).cloned()
            && let Statement::Materialized(command) = statement
            && let ViewCommand::Pipeline(command) = &**command
            && let PipelineCommand::Source(_, SourceCommand::Create { options, tables, .. }) =
                &**command
        {
            let mut reasons =
                Vec::from_iter(self.alter_source_options(declaration, &present, options)?);
            if let Some(tables) = tables {
                dropped = self.alter_source_tables(declaration, &present, tables, &mut reasons)?;
            }
            let loss =
                (!dropped.is_empty()).then(|| format!("its copies of {}", dropped.join(", ")));
            change = Change { loss, ..Change::altered(reasons) };
        } else {
            self.run_before(object, place.sql())?;
            "copies its tables".clone_into(&mut change.cost);
        }
        if let Some(source) = self.actual.source_named(&object.name) {
            self.staged.put_schema(source.name());
            self.staged.put_source(source.clone());
            let tables = self.actual.tables_of_source(&source.record.id);
            for table in tables.filter(|table| !dropped.contains(&table.name)) {
                self.staged.put_table(Arc::clone(table));
            }
        }
        self.plan.changes.insert(object.clone(), change);
        Ok(())
    }

    fn alter_source_options(
        &mut self,
        Declaration { object, place, .. }: &Declaration,
        present: &SourceDefinition,
        options: &[TableOption],
    ) -> Result<Option<String>> {
        let mut stored = present.record.options.clone();
        stored.insert("connector".to_owned(), present.record.connector.clone());
        let wanted: BTreeMap<_, _> =
            options.iter().map(|option| (&*option.key, &*option.value)).collect();
        if let Some(key) = stored.keys().find(|key| !wanted.contains_key(key.as_str())) {
            let problem = place.problem(format!("{object} cannot lose its option '{key}'"));
            return Err(problem.with_help("give the option its default value"));
        }
        let changed = wanted
            .into_iter()
            .filter(|(key, value)| stored.get(*key).is_none_or(|own| own != value));
        let changed: Vec<_> = changed.collect();
        if changed.is_empty() {
            return Ok(None);
        }
        let sql = format!(
            "ALTER SOURCE {} SET ({})",
            identifier_sql(&object.name),
            options_sql(changed.iter().copied())
        );
        self.run_before(object, place.derived(sql))?;
        let keys: Vec<_> = changed.iter().map(|(key, _)| text_sql(key)).collect();
        Ok(Some(format!("its options change: {}", keys.join(", "))))
    }

    /// Refuses to exclude or retype a column that a view reads. Its new copy would come before the switch.
    fn check_columns_unread(
        &self,
        place: &Located,
        name: &str,
        mirrors: [&Mirror; 2],
    ) -> Result<()> {
        let [old, new] = mirrors.map(|mirror| &mirror.selection);
        let Some(table) = self.actual.exact_table(name).filter(|_| old != new) else {
            return Ok(());
        };
        let changes = |column: &String| {
            new.excluded.iter().any(|excluded| excluded.eq_ignore_ascii_case(column))
                || old.types.get(column) != new.types.get(column)
        };
        for view in self.actual.views_using(Namespace::Relation, name) {
            let read = self.planner.columns_read_by(&self.actual, &view, table);
            if let Some(column) = read.into_iter().find(changes) {
                let reader = &view.table.name;
                let problem = place.problem(format!(
                    "column '{column}' of '{name}' cannot change while '{reader}' reads it"
                ));
                return Err(problem.with_help(
                    "first apply views that do not read it, or run ALTER SOURCE yourself",
                ));
            }
        }
        Ok(())
    }

    /// Returns the names of the tables that the source loses.
    fn alter_source_tables(
        &mut self,
        Declaration { object, place, .. }: &Declaration,
        present: &SourceDefinition,
        tables: &[RemoteTable],
        reasons: &mut Vec<String>,
    ) -> Result<Vec<String>> {
        let source = identifier_sql(&object.name);
        let mut unmatched: Vec<Arc<TableDefinition>> =
            self.actual.tables_of_source(&present.record.id).cloned().collect();
        for table in tables {
            let own = &table.alias.as_ref().unwrap_or(&table.name).value;
            let options = || table.options.iter().map(|option| (&*option.key, &*option.value));
            let position = unmatched
                .iter()
                .position(|known| short_name(&known.name).eq_ignore_ascii_case(own));
            let Some((known, mirror)) = position
                .map(|index| unmatched.remove(index))
                .and_then(|known| Some((known.name.clone(), known.mirror()?)))
            else {
                let sql = format!("ALTER SOURCE {source} ADD TABLE {}", table_sql(table));
                self.run_before(object, place.derived(sql))?;
                reasons.push(format!("table '{own}' is added and copied"));
                continue;
            };
            if !mirror.remote.table.eq_ignore_ascii_case(&table.name.value)
                || table
                    .schema
                    .as_ref()
                    .is_some_and(|schema| !mirror.remote.schema.eq_ignore_ascii_case(&schema.value))
            {
                let problem = place.problem(format!(
                    "table '{known}' mirrors {}, and cannot mirror another",
                    mirror.remote
                ));
                return Err(problem.with_help("give the new table another name with AS"));
            }
            let mut wanted = Mirror::new(mirror.remote.clone());
            configure_mirror(&mut wanted, &table.options)
                .map_err(|error| place.place(error, true))?;
            self.check_columns_unread(place, &known, [&mirror, &wanted])?;
            if wanted.selection != mirror.selection || wanted.on_error != mirror.on_error {
                let all: BTreeMap<_, _> =
                    TABLE_OPTIONS.map(|key| (key, "")).into_iter().chain(options()).collect();
                let sql = format!(
                    "ALTER SOURCE {source} ALTER TABLE {} SET ({})",
                    identifier_sql(own),
                    options_sql(all.into_iter())
                );
                self.run_before(object, place.derived(sql))?;
                reasons.push(format!("the options of table '{own}' change, so it is copied again"));
            }
        }
        for table in &unmatched {
            let sql = format!(
                "ALTER SOURCE {source} DROP TABLE {}",
                identifier_sql(short_name(&table.name))
            );
            self.later.push(Step { object: object.clone(), sql: place.derived(sql) });
            reasons.push(format!("table '{}' is dropped", short_name(&table.name)));
        }
        Ok(unmatched.iter().map(|table| table.name.clone()).collect())
    }
}
