//! Performs the steps of one test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit, TimestampMillisecondType};
use chrono::DateTime;
use rainstorm_base::time::{Clock as _, TimestampMs};
use rainstorm_catalog::{
    Catalog, Column, Materialization, MaterializedView, Namespace, TableDefinition, text_sql,
};
use rainstorm_core::connector::options::WATERMARK_MINIMUM;
use rainstorm_core::wording::identifier_sql;
use rainstorm_planner::Switch;
use rainstorm_sql_service::{Answer, NewVersion, ProjectHost};

use super::clock::TestClock;
use super::model::{JobInsert, Model};
use super::rows::differences;
use super::syntax::{Rows, Step, Subject, TestCase};
use crate::object::Kind;
use crate::problem::{Problems, Result};
use crate::statement::{FOLLOWING, Located, Sql};

/// The settings that every view has, but a job only if it sets them.
const VIEW_SETTINGS: [&str; 2] = ["table.exec.time-predicates", "table.exec.emit-empty-aggregates"];
/// The settings with which a test reads.
const READ_SETTINGS: [(&str, &str); 3] = [
    ("execution.runtime-mode", "batch"),
    ("read.consistency", "strict"),
    ("read.on-timeout", "error"),
];

pub(super) struct TestRun<'a> {
    pub(super) host: &'a ProjectHost,
    pub(super) model: &'a Model,
    pub(super) case: &'a TestCase,
    pub(super) clock: &'a TestClock,
}

fn list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    names.into_iter().map(|name| identifier_sql(name.as_ref())).collect::<Vec<_>>().join(", ")
}

impl TestRun<'_> {
    /// Stops at the first step that fails.
    pub(super) async fn perform(self) -> Result<()> {
        if !self.case.steps.iter().any(|(_, step)| matches!(step, Step::Expect(..))) {
            let mut problems = Problems::new("the test has no EXPECT");
            problems.0[0].file.clone_from(&self.case.file);
            problems.0[0].line = self.case.line as u32;
            problems.0[0].column = 1;
            return Err(problems);
        }
        let targets = Box::pin(self.create_objects()).await?;
        for (place, step) in &self.case.steps {
            match step {
                Step::Given(subject, rows) => self.give(place, subject, rows).await?,
                Step::Write(_) => drop(self.execute(place.sql()).await?),
                Step::Clock(time) => self.advance_clock(place, time).await?,
                Step::Watermark(table, time) => self.advance_watermark(place, table, time).await?,
                Step::Expect(subject, rows) => {
                    self.expect(place, subject, rows, &targets).await?;
                    continue;
                }
            }
            // The views see each step by itself.
            self.execute(place.derived("FLUSH".to_owned())).await?;
        }
        Ok(())
    }

    async fn execute(&self, sql: Sql) -> Result<Answer> {
        self.host.execute(sql.request()).await.map_err(|failed| sql.place(failed))
    }

    async fn query(&self, place: &Located, text: String) -> Result<Answer> {
        let sql = READ_SETTINGS
            .iter()
            .try_fold(place.derived(text), |sql, (key, value)| sql.with_setting(key, value));
        self.execute(sql?).await
    }

    fn relation(&self, place: &Located, name: &str) -> Result<&str> {
        let source = name.split_once('.').and_then(|(schema, _)| {
            self.model
                .failures
                .iter()
                .find(|(object, _)| object.kind == Kind::Source && object.name == schema)
        });
        self.model.relation_named(name).ok_or_else(|| match source {
            Some((_, problems)) => problems.clone(),
            None => place.problem(format!("the project has no table or view '{name}'")),
        })
    }

    /// Creates the objects that the test needs. Returns a query for the rows of each job's target that it reads.
    async fn create_objects(&self) -> Result<BTreeMap<&str, String>> {
        let mut given = BTreeSet::new();
        let mut inserts = BTreeMap::new();
        for (place, step) in &self.case.steps {
            match step {
                Step::Given(Subject { name, .. }, _) | Step::Write(name) => {
                    given.insert(self.relation(place, name)?);
                }
                Step::Watermark(name, _) => drop(self.relation(place, name)?),
                Step::Expect(Subject { name, .. }, _) => {
                    let name = self.relation(place, name)?;
                    inserts.insert(name, self.model.inserts_into(name));
                }
                Step::Clock(_) => {}
            }
        }
        inserts.retain(|_, own| !own.is_empty());
        self.check_targets(&inserts, &given)?;
        let places = self.case.steps.iter().map(|(place, _)| place);
        let places = places.chain(inserts.values().flatten().map(|insert| insert.place));
        let needed = self.model.needed_by(places.collect(), &given);
        let failures = || {
            needed
                .iter()
                .filter_map(|object| Some((object.kind, self.model.failures.get(object)?.clone())))
        };
        Problems::check(
            failures().filter(|(kind, _)| *kind == Kind::Source).map(|(_, problems)| problems),
        )?;
        Problems::check(failures().map(|(_, problems)| problems))?;
        for (object, sql) in self.model.order.iter().filter(|(object, _)| needed.contains(object)) {
            let is_stub = matches!(object.kind, Kind::View | Kind::MaterializedView)
                && given.contains(&*object.name);
            let stub = self
                .model
                .project
                .declaration(object)
                .filter(|_| is_stub)
                .map(|view| self.model.stub_of(view));
            self.execute(stub.unwrap_or_else(|| Ok(sql.clone()))?).await?;
        }
        let mut targets = BTreeMap::new();
        for (name, own) in inserts {
            let mut queries = Vec::new();
            for (number, insert) in own.iter().enumerate() {
                queries.push(Box::pin(self.start_insert(name, number, insert)).await?);
            }
            targets.insert(name, queries.join(" UNION ALL "));
        }
        self.check_inputs_given(&given).await?;
        Ok(targets)
    }

    /// Refuses a test in which the target of a job would have other rows than on a cluster.
    fn check_targets(
        &self,
        inserts: &BTreeMap<&str, Vec<JobInsert<'_>>>,
        given: &BTreeSet<&str>,
    ) -> Result<()> {
        let (mut has_begun, mut has_later_input) = (BTreeSet::new(), BTreeSet::new());
        for (place, step) in &self.case.steps {
            let Step::Expect(subject, _) = step else {
                has_later_input.clone_from(&has_begun);
                continue;
            };
            let name = self.relation(place, &subject.name)?;
            let Some(own) = inserts.get(name) else { continue };
            if given.contains(name) {
                let problem = place.problem(format!("both this test and a job write to '{name}'"));
                return Err(
                    problem.with_help("test the job and the readers of its target separately")
                );
            }
            if has_later_input.contains(name)
                && own.iter().any(|job| self.model.runs_once(job.place))
            {
                let problem = place
                    .problem(format!("the job that writes to '{name}' runs once, and has ended"));
                return Err(problem.with_help(FOLLOWING));
            }
            has_begun.insert(name);
        }
        Ok(())
    }

    /// Refuses a test in which a view would silently lack the rows that a job writes.
    async fn check_inputs_given(&self, given: &BTreeSet<&str>) -> Result<()> {
        let catalog = self.host.catalog().await?;
        let mut read = catalog
            .relations()
            .flat_map(|relation| catalog.mentions(Namespace::Relation, relation.name()));
        let unfed = read.find_map(|mention| {
            let name = mention.find(&catalog).filter(|name| !given.contains(name))?;
            Some((name, self.model.inserts_into(name).pop()?))
        });
        let Some((name, JobInsert { place, .. })) = unfed else { return Ok(()) };
        let problem = place.problem(format!(
            "a test does not pass the rows of this job on to the readers of '{name}'"
        ));
        Err(problem.with_help(&format!(
            "give them their rows with GIVEN {name}, and test the job by itself"
        )))
    }

    /// Creates a view with the query and the settings of an INSERT.
    async fn build_view(&self, name: &str, job: &JobInsert<'_>) -> Result<MaterializedView> {
        let JobInsert { place, query, .. } = job;
        let base = self.host.catalog().await?;
        let sql = place.derived(format!(
            "CREATE MATERIALIZED VIEW {} AS SELECT * FROM ({query}) AS q",
            identifier_sql(name)
        ));
        let planned = base.clone();
        let planned = self.host.plan(move |planner| sql.planned_on(&planned, planner)).await??;
        let view = planned.exact_table(name).and_then(MaterializedView::of);
        let view = view.ok_or_else(|| place.problem("the job has no view"))?;
        let mut record = view.record.clone();
        for key in VIEW_SETTINGS {
            record.settings.remove(key);
            let own = place.settings.changed().find(|(own, _)| *own == key);
            record.settings.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
        }
        let served = view.with_record(&Materialization { served: Some(1), ..record.clone() }).table;
        let version = NewVersion {
            view: view.with_record(&record).table,
            original: None,
            keeps_state: false,
        };
        let switch = Switch { built: vec![served], ..Switch::default() };
        self.host
            .switch(&base, &base, &switch, &[version])
            .await
            .map_err(|failed| place.place(failed, false))?;
        Ok(view)
    }

    /// Runs an INSERT as a view, and returns a query for the rows that its target would have.
    async fn start_insert(
        &self,
        target: &str,
        number: usize,
        job: &JobInsert<'_>,
    ) -> Result<String> {
        let JobInsert { place, insert, .. } = job;
        let table = self.table(place, target).await?;
        let name = format!("insert {} into {}", number + 1, target.replace('.', " "));
        let view = Box::pin(self.build_view(&name, job)).await?;
        let is_partition = |column: &Column| {
            insert.partition.iter().find(|(own, _)| own.value.eq_ignore_ascii_case(&column.name))
        };
        let written: Vec<_> = if insert.columns.is_empty() {
            table
                .physical_columns()
                .filter(|column| is_partition(column).is_none())
                .map(|column| &column.name)
                .collect()
        } else {
            insert.columns.iter().map(|column| &column.value).collect()
        };
        let value_of = |column: &Column| {
            let position = written.iter().position(|name| name.eq_ignore_ascii_case(&column.name));
            let own = position
                .and_then(|position| view.table.columns.get(position))
                .map(|own| identifier_sql(&own.name));
            let default = || table.constraints.defaults.get(&column.name).cloned();
            own.or_else(|| Some(is_partition(column)?.1.to_string()))
                .or_else(default)
                .unwrap_or_else(|| "NULL".to_owned())
        };
        let mut rows = identifier_sql(&name);
        if !table.primary_key.is_empty() && !view.table.is_mutable() {
            // A later row replaces an earlier one with its key.
            let key =
                table.physical_columns().filter(|column| table.primary_key.contains(&column.name));
            let key = key.map(value_of).collect::<Vec<_>>().join(", ");
            let last = identifier_sql(&format!("last of {name}"));
            let ranked = format!(
                "SELECT *, ROW_NUMBER() OVER (PARTITION BY {key} ORDER BY PROCTIME() DESC) AS `row rank` FROM {rows}"
            );
            let sql = format!(
                "CREATE MATERIALIZED VIEW {last} AS SELECT * FROM ({ranked}) AS q WHERE `row rank` = 1"
            );
            self.execute(place.derived(sql)).await?;
            rows = last;
        }
        let item = |column: &Column| {
            format!(
                "CAST({} AS {}) AS {}",
                value_of(column),
                column.exact_type_sql(),
                identifier_sql(&column.name)
            )
        };
        Ok(format!(
            "SELECT {} FROM {rows}",
            table.physical_columns().map(item).collect::<Vec<_>>().join(", ")
        ))
    }

    async fn table(&self, place: &Located, name: &str) -> Result<Arc<TableDefinition>> {
        let name = self.relation(place, name)?;
        let table = self.host.catalog().await?.exact_table(name).cloned();
        table.ok_or_else(|| place.problem(format!("'{name}' is not a table")))
    }

    /// Returns the temporary table with the columns and the options that are inferred for a file.
    async fn table_of_file(&self, place: &Located, path: &str) -> Result<TableDefinition> {
        const NAME: &str = "given file";
        let sql =
            place.derived(format!("CREATE TABLE `{NAME}` WITH ('path' = {})", text_sql(path)));
        let planned =
            self.host.plan(move |planner| sql.planned_on(&Catalog::default(), planner)).await??;
        let table = planned.exact_table(NAME).map_or_default(|table| TableDefinition::clone(table));
        Ok(TableDefinition { temporary: true, ..table })
    }

    async fn give(&self, place: &Located, subject: &Subject, rows: &Rows) -> Result<()> {
        let table = self.table(place, &subject.name).await?;
        let insert = |columns: &[String]| {
            let columns =
                if columns.is_empty() { String::new() } else { format!(" ({})", list(columns)) };
            format!("INSERT INTO {}{columns}", identifier_sql(&table.name))
        };
        let sql = match rows {
            Rows::Empty => return Ok(()),
            Rows::Query(query) => format!("{} {query}", insert(&subject.columns)),
            Rows::File(path) => {
                // The file is read with the types of the table, which inferred ones may not be cast to.
                let mut file = self.table_of_file(place, path).await?;
                for own in &mut file.columns {
                    let mut columns = table.columns.iter();
                    if let Some(column) =
                        columns.find(|column| column.name.eq_ignore_ascii_case(&own.name))
                    {
                        own.data_type = column.data_type.clone();
                        own.sql_type = column.sql_type.clone();
                    }
                }
                let names: Vec<_> = file.columns.iter().map(|column| column.name.clone()).collect();
                let columns = if subject.columns.is_empty() { &names } else { &subject.columns };
                let from = identifier_sql(&file.name);
                format!(
                    "{}; {} SELECT {} FROM {from}",
                    file.to_sql(),
                    insert(columns),
                    list(columns)
                )
            }
        };
        self.execute(place.derived(sql)).await.map(drop)
    }

    async fn expect(
        &self,
        place: &Located,
        subject: &Subject,
        rows: &Rows,
        targets: &BTreeMap<&str, String>,
    ) -> Result<()> {
        let name = self.relation(place, &subject.name)?;
        let mut columns = subject.columns.clone();
        let expected = match rows {
            Rows::Empty => "SELECT 1 WHERE FALSE".to_owned(),
            Rows::Query(query) => query.clone(),
            Rows::File(path) => {
                if columns.is_empty() {
                    let file = self.table_of_file(place, path).await?;
                    columns = file.columns.into_iter().map(|column| column.name).collect();
                }
                format!("SELECT {} FROM {}", list(&columns), text_sql(path))
            }
        };
        let expected = self.query(place, expected).await?;
        let from = targets
            .get(name)
            .map_or_else(|| identifier_sql(name), |query| format!("({query}) AS target"));
        let items = if columns.is_empty() { "*".to_owned() } else { list(&columns) };
        let actual = self.query(place, format!("SELECT {items} FROM {from}")).await?;
        let [wanted, width] = [&expected, &actual].map(|answer| answer.schema.fields().len());
        if wanted != width && !matches!(rows, Rows::Empty) {
            let problem = place.problem(format!(
                "the expected rows have {wanted} columns, but '{name}' has {width}"
            ));
            return Err(
                problem.with_help("list the columns to compare in parentheses after its name")
            );
        }
        let Some(rows) =
            differences(&expected, &actual).map_err(|error| place.problem(error.to_string()))?
        else {
            return Ok(());
        };
        let mut problems = place.problem(format!("'{name}' has other rows than expected{rows}"));
        "expectation".clone_into(&mut problems.0[0].code);
        Err(problems)
    }

    /// Evaluates an expression as a timestamp of this type.
    async fn time_of(&self, place: &Located, time: &str, type_sql: &str) -> Result<TimestampMs> {
        let answer = self.query(place, format!("SELECT CAST({time} AS {type_sql})")).await?;
        let values = answer.rows.iter().find(|rows| rows.num_rows() > 0).map(|rows| rows.column(0));
        let value = values.and_then(|values| {
            let DataType::Timestamp(_, zone) = values.data_type() else { return None };
            let values =
                cast(values, &DataType::Timestamp(TimeUnit::Millisecond, zone.clone())).ok()?;
            values.is_valid(0).then(|| values.as_primitive::<TimestampMillisecondType>().value(0))
        });
        value.ok_or_else(|| place.problem("expected a time"))
    }

    async fn advance_clock(&self, place: &Located, time: &str) -> Result<()> {
        let time = self.time_of(place, time, "TIMESTAMP_LTZ(3)").await?;
        if time < self.clock.now_ms() {
            let problem = place.problem("the clock cannot go back");
            return Err(problem.with_help("begin the test with SET CLOCK TO TIMESTAMP '…'"));
        }
        self.clock.advance_to(time);
        Ok(self.host.tick_views().await?)
    }

    async fn advance_watermark(&self, place: &Located, name: &str, time: &str) -> Result<()> {
        let table = self.table(place, name).await?;
        let Some(event_time) = table.event_time_path().first().copied() else {
            return Err(place.problem(format!("'{}' has no WATERMARK", table.name)));
        };
        let column = table.columns.iter().find(|column| column.name == event_time);
        let is_instant = column
            .is_some_and(|column| matches!(column.data_type, DataType::Timestamp(_, Some(_))));
        let time = self
            .time_of(place, time, if is_instant { "TIMESTAMP_LTZ(3)" } else { "TIMESTAMP(3)" })
            .await?;
        let time = DateTime::from_timestamp_millis(time).unwrap_or_default().naive_utc();
        let readers = self.host.catalog().await?.views_using(Namespace::Relation, &table.name);
        let each = |verb: &str| -> Vec<String> {
            let names = readers.iter().map(|view| identifier_sql(&view.table.name));
            names.map(|name| format!("ALTER MATERIALIZED VIEW {name} {verb}")).collect()
        };
        let set = format!(
            "ALTER TABLE {} SET ('{}' = '{time}')",
            identifier_sql(&table.name),
            WATERMARK_MINIMUM.key
        );
        // A running view would adopt the option at some later time.
        for sql in [each("SUSPEND"), vec![set], each("RESUME")].concat() {
            self.execute(place.derived(sql)).await?;
        }
        Ok(self.host.tick_views().await?)
    }
}
