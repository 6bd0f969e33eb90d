//! Plans the statements about sinks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_binder::privileges::is_visible;
use rainstorm_catalog::{
    CATALOG_TABLE, Catalog, Materialization, MaterializedView, Namespace, Relation, SinkTarget,
    TableDefinition, relation_sql,
};
use rainstorm_core::connector::{SINK_DEAD_LETTER_TABLE, named};
use rainstorm_core::sql_type::{SqlType, stored_digits};
use rainstorm_optimizer::steps::{JobPlan, PipelineStep, Step, ViewAction};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::parse;
use rainstorm_parser::settings::{Settings, TimelineUse};
use rainstorm_parser::syntax::{
    ColumnClause, ColumnClauseKind, CreateMode, CreateSink, CreateTable, CreateView, Statement,
    TableOption,
};
use sqlparser::ast::Ident;

use super::ScriptPlanner;
use super::added_keys::reads_added_key;
use crate::define;

/// The option of a table that a sink has as its freshness.
const COMMIT_INTERVAL: &str = "sink.commit-interval";

impl ScriptPlanner<'_> {
    pub(super) fn create_sink(&mut self, create: &CreateSink) -> Result<(), SqlErrors> {
        let CreateSink { name, mode, .. } = create;
        self.check_timeline("CREATE SINK", name.span)?;
        let old = match self.session.relation(&name.value) {
            Some(_) if mode.or_replace => Some(self.view_of_kind(name, "sink", true)?),
            _ => None,
        };
        if old.is_none()
            && let Some(message) = define::relation_exists(&self.session, name, *mode, "sink")?
        {
            self.push(Step::Done { message });
            return Ok(());
        }
        let (sink, job) = self.define_sink(&with_table_of(create, old.as_ref()))?;
        if let Some(old) = old {
            if let Some(kept) = continued(&old, &sink) {
                let change = if kept.table == old.table { "is unchanged" } else { "altered" };
                self.push(Step::Done { message: format!("sink {} {change}", old.table.name) });
                if address_of(&kept) != address_of(&old) && !kept.table.notifies() {
                    let message = format!(
                        "{old} continues with the next changes; if the new options lead to another \
                         table, drop the sink and create it again"
                    );
                    self.push(Step::Warning { message });
                }
                if !self.unbuilt.contains_key(&old.record.id) {
                    self.session.catalog.put_table(kept.table);
                }
                return Ok(());
            }
            self.push_view_step(&old, ViewAction::Remove);
            let mut message = format!(
                "{old} starts again with all rows; what it has written so far is not removed"
            );
            if sink.table.is_sink_into_catalog() {
                message += ", not even the rows that were deleted since its last commit, unless it \
                            has 'sink.replace-rows' = 'true'";
            }
            self.push(Step::Warning { message });
        }
        self.build(&sink, 1, false);
        self.confirm_created(&sink);
        match self.warning_of_overlap(&sink) {
            Some(message) => self.push(Step::Warning { message }),
            None => self.warn_of_other_rows(&sink, &job.graph),
        }
        if sink.table.sink_target().is_some_and(|target| target.has_millis) {
            let message = format!(
                "{sink} writes times with only milliseconds, because its format has no more"
            );
            self.push(Step::Warning { message });
        }
        self.warn_of_job(&sink.table, job);
        Ok(())
    }

    /// Defines a sink with the most capable target that its connector accepts.
    fn define_sink(&self, create: &CreateSink) -> Result<(MaterializedView, JobPlan), SqlErrors> {
        let view = self.view_of_rows(create)?;
        let names = |key: &[Ident]| key.iter().map(|it| it.value.clone()).collect::<Vec<_>>();
        let is_key_declared = !create.key.is_empty();
        let mut keys = vec![if is_key_declared {
            names(&create.key)
        } else {
            self.key_of_documents(create).unwrap_or_else(|| view.table.primary_key.clone())
        }];
        if keys[0].is_empty() && reads_added_key(&self.session.catalog, &view) {
            keys[0] = self.key_after_updates(&self.session.catalog, &view);
        }
        keys.extend((!is_key_declared && !keys[0].is_empty()).then(Vec::new));
        // A target that needs a key is written by the identifier fields of the input, as by an INSERT.
        if let Some(Relation::Table(input)) = self.session.relation(&create.from.value)
            && input.has_identifier_key()
            && !is_key_declared
        {
            keys.push(input.primary_key.clone());
        }
        let (mut record, mut first_error) = (view.record.clone(), None);
        let letters = create.options.iter().filter(|it| it.key == SINK_DEAD_LETTER_TABLE.key);
        let letters = letters.filter_map(|option| self.session.catalog.relation(&option.value));
        record.relations.extend(letters.map(|table| table.name().to_owned()));
        let has_micros = view.table.columns.iter().any(|column| {
            matches!(column.sql_type.leaf(), SqlType::Time(_))
                && stored_digits(&column.data_type) > Some(3)
        });
        let forms = [(true, false), (true, true), (false, false), (false, true)].into_iter();
        let forms = forms.filter(|(_, has_millis)| has_micros || !has_millis);
        for ((takes_changes, has_millis), key) in
            forms.flat_map(|form| keys.iter().map(move |key| (form, key)))
        {
            let attempt = self.target_of(create, &view.table, key, has_millis).and_then(|target| {
                let mut table = TableDefinition::clone(&view.table);
                table.set_sink_target(&SinkTarget {
                    is_key_declared,
                    takes_changes,
                    has_millis,
                    ..target
                });
                let sink = MaterializedView { table: Arc::new(table), ..view.clone() }
                    .with_record(&record);
                self.checked_job(&sink, create.name.span).map(|job| (sink, job))
            });
            match attempt {
                Ok(found) => return Ok(found),
                // The error without the assumption of changes is about the relation as it is.
                Err(errors) if !takes_changes => drop(first_error.get_or_insert(errors)),
                Err(_) => {}
            }
        }
        Err(first_error.unwrap_or(SqlErrors(Vec::new())))
    }

    /// Returns the exact name of the relation whose rows a sink gets.
    fn input_name(&self, create: &CreateSink) -> Result<String, SqlErrors> {
        Ok(match self.session.external_table(&create.from.value) {
            Some((_, table)) => table.name,
            None => self.relation(&create.from)?.name().to_owned(),
        })
    }

    /// Defines the view that has the rows of a sink's relation.
    fn view_of_rows(&self, create: &CreateSink) -> Result<MaterializedView, SqlErrors> {
        let from = relation_sql(&self.input_name(create)?);
        let options = create.options.iter().map(|it| (it.key.clone(), it.value.clone()));
        let options: BTreeMap<_, _> = options.collect();
        let interval = options.get("connector").and_then(|name| commit_interval(name, &options));
        let query_sql = format!("SELECT * FROM {from}");
        let parsed = parse::parse_script(&query_sql)?.pop().map(|parsed| parsed.statement);
        let Some(Statement::Query(query)) = parsed else {
            return Err(SqlError::at(
                SqlErrorCode::Internal,
                create.from.span,
                "a sink has no query",
            )
            .into());
        };
        let (name, mode, columns) = (create.name.clone(), CreateMode::default(), Vec::new());
        let view =
            CreateView { name, mode, columns, query, query_sql: query_sql.clone(), comment: None };
        let view = self
            .definer(true)
            .define_materialized(&self.session, &view, create.freshness.or(interval))
            .map_err(|mut errors| {
                errors
                    .0
                    .iter_mut()
                    .for_each(|it| *it = SqlError::at(it.code, create.from.span, &it.message));
                errors
            })?;
        let mut record = Materialization { select: query_sql, ..view.record.clone() };
        if interval.is_some() {
            Settings::commit_every(&mut record.settings, record.freshness_ms);
        }
        Ok(view.with_record(&record))
    }

    /// Checks the external table of a sink with these columns and this key.
    fn target_of(
        &self,
        create: &CreateSink,
        sink: &TableDefinition,
        key: &[String],
        has_millis: bool,
    ) -> Result<SinkTarget, SqlErrors> {
        let ident = |name: &String| Ident::with_span(create.name.span, name);
        let column = |column: &rainstorm_catalog::Column| {
            let mut column = column.clone();
            rainstorm_catalog::convert_for_target(&mut column, has_millis);
            let declared = column.exact_type_sql();
            let kind = ColumnClauseKind::Physical {
                data_type: column.data_type,
                declared,
                nullable: true,
            };
            ColumnClause { name: ident(&column.name), kind, comment: None }
        };
        let table = CreateTable {
            name: create.name.clone(),
            mode: CreateMode::default(),
            columns: sink.columns.iter().map(column).collect(),
            watermark: None,
            primary_key: key.iter().map(ident).collect(),
            partitioned_by: Vec::new(),
            options: create.options.clone(),
            like: None,
            comment: None,
        };
        let refused =
            |message: &str| SqlError::at(SqlErrorCode::InvalidOption, create.name.span, message);
        if define::is_managed(&table) {
            return Err(refused("a sink needs the 'connector' of an external table").into());
        }
        let table = self.definer(true).define_table(self.context(), &table)?;
        if table.managed().is_some() {
            return Err(refused("a sink cannot write to the directory of a table or view").into());
        }
        // The key of a view may be NULL, as that of a group can.
        let input = self.session.table(&create.from.value);
        let is_required = |name: &String| {
            input.is_some_and(|it| {
                it.has_enforced_key()
                    || it.added_key().contains(name)
                    || it.columns.iter().any(|column| column.name == *name && !column.nullable)
            })
        };
        let is_key_required = table.table_catalog().is_some()
            && (!create.key.is_empty() || key.iter().all(is_required));
        let TableDefinition { connector, mut options, primary_key: key, .. } = table;
        let input = self.input_name(create)?;
        options.remove(COMMIT_INTERVAL);
        Ok(SinkTarget { input, connector, options, key, is_key_required, ..SinkTarget::default() })
    }

    /// Warns of the sinks that skip the new columns of a table or view, or replace their rows for them.
    pub(super) fn warn_of_sinks(&mut self, input: &str) {
        for sink in self.session.catalog.views_using(Namespace::Relation, input) {
            if let Some(message) = self.session.catalog.warning_about_columns(&sink.table) {
                self.push(Step::Warning { message });
            }
        }
    }

    /// Warns of the sinks that cannot follow a replaced view if its new version lacks an old row.
    pub(super) fn warn_of_append_only_sinks(&mut self, old: &TableDefinition) {
        let dependents = self.session.catalog.views_using(Namespace::Relation, &old.name);
        for sink in dependents.iter().filter(|it| it.table.is_sink() && !old.is_mutable()) {
            let message = format!(
                "sink '{}' follows only insertions, so it stops if the new version of '{}' removes \
                 or changes a row; see SHOW SINKS",
                sink.table.name, old.name
            );
            self.push(Step::Warning { message });
        }
    }

    pub(super) fn suspend_sink(&mut self, name: &Ident, suspends: bool) -> Result<(), SqlErrors> {
        let sink = self.view_of_kind(name, "sink", true)?;
        let (action, verb) = if suspends {
            (ViewAction::Suspend, "suspended")
        } else {
            (ViewAction::Resume, "resumed")
        };
        self.push_view_step(&sink, action);
        self.push(Step::Done { message: format!("sink {} {verb}", sink.table.name) });
        Ok(())
    }

    pub(super) fn show_sinks(&mut self) {
        let id_of = |relation: &Relation| match relation {
            Relation::Sink(sink) if is_visible(Namespace::Relation, relation.name()) => {
                Some(sink.view.record.id.clone())
            }
            _ => None,
        };
        let ids = self.session.layers().flat_map(Catalog::relations).filter_map(id_of).collect();
        self.push(Step::Pipeline(PipelineStep::ShowSinks(ids)));
    }
}

/// Gives a statement the table of the sink that it replaces, unless it names one. The default would be
/// another table if the sink has been renamed.
fn with_table_of(create: &CreateSink, old: Option<&MaterializedView>) -> CreateSink {
    let mut create = create.clone();
    let given = |key: &str| create.options.iter().find(|it| it.key == key).map(|it| &it.value);
    if let Some(mut target) = old.and_then(|old| old.table.sink_target())
        && given("connector") == Some(&target.connector)
        && given(CATALOG_TABLE).is_none()
        && let Some((key, value)) = target.options.remove_entry(CATALOG_TABLE)
    {
        let span = create.name.span;
        create.options.push(TableOption { key, value, key_span: span, value_span: span });
    }
    create
}

/// Returns the default freshness of a sink whose connector commits rarely.
fn commit_interval(connector: &str, options: &BTreeMap<String, String>) -> Option<Duration> {
    Some(named(connector)?.delivery().commit_interval(options)?.max(Duration::from_millis(100)))
}

/// Returns a running sink with the freshness and the connection options of a new definition, if that
/// differs in nothing else.
fn continued(old: &MaterializedView, new: &MaterializedView) -> Option<MaterializedView> {
    let (target, wanted) = (old.table.sink_target()?, new.table.sink_target()?);
    let connector = named(&target.connector)?;
    let identity = |target: &SinkTarget| {
        let options = target.options.iter().filter(|(key, _)| !connector.is_for_connection(key));
        let options: BTreeMap<_, _> =
            options.map(|(key, value)| (key.clone(), value.clone())).collect();
        (target.connector.clone(), options, target.is_key_declared.then(|| target.key.clone()))
    };
    // A job can gain a dead-letter table, but not lose one.
    let [letters, wanted_letters] =
        [&target, &wanted].map(|it| it.options.get(SINK_DEAD_LETTER_TABLE.key));
    let loses_letters = letters.is_some() && letters != wanted_letters;
    if target.input != wanted.input || identity(&target) != identity(&wanted) || loses_letters {
        return None;
    }
    let mut table = TableDefinition::clone(&old.table);
    table.set_sink_target(&SinkTarget { options: wanted.options, ..target });
    let mut record =
        Materialization { relations: new.record.relations.clone(), ..old.record.clone() };
    if record.freshness_ms != new.record.freshness_ms {
        let settings = Settings::of_view(&record.settings, TimelineUse::Reads).ok()?;
        record.freshness_ms = new.record.freshness_ms;
        record.settings = settings.for_view(record.freshness_ms);
        if commit_interval(&wanted.connector, &BTreeMap::new()).is_some() {
            Settings::commit_every(&mut record.settings, record.freshness_ms);
        }
    }
    Some(MaterializedView { table: Arc::new(table), ..old.clone() }.with_record(&record))
}

/// Returns the options that say where the table of a sink is.
fn address_of(sink: &MaterializedView) -> Vec<String> {
    let options = sink.table.sink_target().into_iter().flat_map(|target| target.options);
    let is_address = |key: &str| {
        ["url", "uri", "servers", "endpoint", "hosts"].iter().any(|it| key.ends_with(it))
    };
    options.filter(|(key, _)| is_address(key)).map(|(_, value)| value).collect()
}
