//! Prints definitions as CREATE statements.

use std::collections::BTreeMap;
use std::fmt::Write;

use arrow::datatypes::DataType;
use rainstorm_core::connector::DIALECT;
use rainstorm_core::python::PythonFunction;
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_core::sql_type::SqlType;
use rainstorm_core::wording::{identifier_sql, type_sql};

use super::{
    Column, ColumnKind, FunctionDefinition, MaterializedView, Metadata, Relation, RelationKind,
    Sink, SinkTarget, StoredForm, TableDefinition, ViewDefinition,
};
use super::{Index, Uniqueness};
use crate::syntax::pin::Pin;
use crate::syntax::print::expression_sql;

/// Returns a string literal.
pub fn text_sql(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

impl Relation {
    /// Returns the CREATE statement of its [stored form](Self::stored_form).
    #[must_use]
    pub fn to_sql(&self) -> String {
        match self.stored_form() {
            StoredForm::Table(table, _) => table.to_sql(),
            StoredForm::View(view) => view.to_sql(),
        }
    }

    /// Returns a CREATE statement that has the object's meaning in a session with these semantics.
    pub fn to_sql_in(&self, session: Semantics) -> String {
        match self.kind() {
            RelationKind::MaterializedView(view) => view.to_sql(),
            RelationKind::Table(table) => {
                let mut table = (**table).clone();
                if (table.dialect() == Dialect::Flink) != session.is_flink() {
                    table.options.insert(DIALECT.to_owned(), table.dialect().name().to_owned());
                }
                table.sql_without_options() + &table.options_sql()
            }
            RelationKind::View(view) if view.pin() != Pin::of(session) => {
                let mut query = (*view.query).clone();
                view.pin().attach(&mut query);
                ViewDefinition { query: query.into(), ..(**view).clone() }.to_sql()
            }
            RelationKind::View(view) => view.to_sql(),
            RelationKind::Sink(sink) => sink.to_sql(),
            RelationKind::Sequence(sequence) => sequence.to_sql(),
            RelationKind::Enum(of) => of.to_sql(),
            RelationKind::Source(_) | RelationKind::Errors(_) => self.to_sql(),
        }
    }
}

impl MaterializedView {
    fn to_sql(&self) -> String {
        let Self { table, query, record } = self;
        let names: Vec<_> = table.columns.iter().map(|column| column.name.clone()).collect();
        let (name, names) = (identifier_sql(&table.name), names_sql(&names));
        let comment = table.comment.as_deref().map(text_sql);
        let comment = comment.map_or_else(String::new, |it| format!(" COMMENT {it}"));
        let seconds = record.freshness().as_secs_f64();
        format!(
            "CREATE MATERIALIZED VIEW {name} ({names}){comment}\n\
             FRESHNESS = INTERVAL '{seconds}' SECOND{} AS\n{query}",
            record.on_error_sql()
        )
    }
}

impl Sink {
    fn to_sql(&self) -> String {
        let SinkTarget { input, connector, options, key, is_key_declared, .. } =
            SinkTarget::clone(&self.target);
        let (name, from) = (identifier_sql(&self.view.table.name), crate::relation_sql(&input));
        let key = if is_key_declared {
            format!(" PRIMARY KEY ({})", names_sql(&key))
        } else {
            String::new()
        };
        let options = [("connector".to_owned(), connector)].into_iter().chain(options);
        let options: Vec<_> = options
            .map(|(key, value)| format!("  {} = {}", text_sql(&key), text_sql(&value)))
            .collect();
        let (seconds, options) = (self.view.record.freshness().as_secs_f64(), options.join(",\n"));
        format!(
            "CREATE SINK {name} FROM {from}{key} FRESHNESS = INTERVAL '{seconds}' SECOND WITH (\n{options}\n)"
        )
    }
}

impl TableDefinition {
    /// Returns the CREATE TABLE statement that creates it, with absolute paths.
    #[must_use]
    pub fn to_sql(&self) -> String {
        self.sql_with(Vec::new()) + &self.options_sql()
    }

    /// Returns the statement that declares its columns and all its constraints, up to WITH.
    pub fn sql_without_options(&self) -> String {
        let clauses = self.added_constraints().into_iter().map(|(_, clause)| clause);
        self.as_declared().sql_with(clauses.collect())
    }

    /// Returns the clauses of its UNIQUE constraints, its added key and its foreign keys, each after its name.
    pub fn added_constraints(&self) -> Vec<(String, String)> {
        self.unique_clauses().into_iter().chain(self.foreign_key_clauses()).collect()
    }

    /// Returns the clause that declares a column.
    pub fn column_sql(&self, name: &str) -> Option<String> {
        let table = self.as_declared();
        let column = table.columns.iter().find(|column| column.name == name)?;
        Some(column_sql(column, default_clauses(self).get(name)))
    }

    /// Returns its WATERMARK clause.
    pub fn watermark_sql(&self) -> Option<String> {
        let (_, expr) = self.watermark.as_ref()?;
        let path: Vec<_> = self.event_time_path().into_iter().map(identifier_sql).collect();
        Some(format!("WATERMARK FOR {} AS {}", path.join("."), expression_sql(expr)))
    }

    /// Returns the constraints that are indexes. They are stored as attributes, and not in the statement.
    fn unique_clauses(&self) -> Vec<(String, String)> {
        let clause = |index: &Index| {
            let kind = match index.unique? {
                Uniqueness::Index => return None,
                Uniqueness::Constraint => "UNIQUE",
                Uniqueness::PrimaryKey => "PRIMARY KEY",
            };
            let name = identifier_sql(&index.name);
            let clause = format!("CONSTRAINT {name} {kind} ({})", names_sql(&index.columns));
            Some((index.name.clone(), clause))
        };
        self.unique_indexes().filter_map(clause).collect()
    }

    fn foreign_key_clauses(&self) -> Vec<(String, String)> {
        let clause = |key: &super::ForeignKey| {
            let definition = key.sql(&identifier_sql(&key.table), identifier_sql);
            let name = identifier_sql(&key.name);
            (key.name.clone(), format!("CONSTRAINT {name} {definition} NOT ENFORCED"))
        };
        self.attributes.declarations.foreign_keys.iter().map(clause).collect()
    }

    /// Returns the table with the types and the NOT NULL that only its declarations have.
    fn as_declared(&self) -> Self {
        let mut table = self.clone();
        for column in &mut table.columns {
            let Some(declared) = self.declaration(&column.name) else { continue };
            column.nullable &= !declared.is_required;
            if let Some(name) = &declared.enum_type {
                column.sql_type = SqlType::of_enum(name);
            }
        }
        table
    }

    fn sql_with(&self, constraints: Vec<String>) -> String {
        let defaults = default_clauses(self);
        let mut lines: Vec<String> =
            self.columns.iter().map(|it| column_sql(it, defaults.get(&it.name))).collect();
        lines.extend(self.watermark_sql());
        if !self.primary_key.is_empty() {
            let enforcement = if self.has_enforced_key() { "" } else { " NOT ENFORCED" };
            lines.push(format!("PRIMARY KEY ({}){enforcement}", names_sql(&self.primary_key)));
        }
        for (name, condition) in self.constraints.checks.clone() {
            lines.push(format!("CONSTRAINT {} CHECK ({condition})", identifier_sql(&name)));
        }
        lines.extend(constraints);
        let mut sql = format!(
            "CREATE {}TABLE {} (\n  {}\n)",
            temporary(self.temporary),
            identifier_sql(&self.name),
            lines.join(",\n  ")
        );
        if self.constraints.is_append_only {
            sql += " APPEND ONLY";
        }
        if let Some(comment) = &self.comment {
            let _ = write!(sql, " COMMENT {}", text_sql(comment));
        }
        if !self.partitioned_by.is_empty() {
            let _ = write!(sql, "\nPARTITIONED BY ({})", names_sql(&self.partitioned_by));
        }
        sql
    }

    fn options_sql(&self) -> String {
        let connector = std::iter::once(("connector", self.connector.as_str()));
        let others = self.options.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let options: Vec<String> = connector
            .chain(others)
            .map(|(key, value)| format!("{} = {}", text_sql(key), text_sql(value)))
            .collect();
        format!("\nWITH (\n  {}\n)", options.join(",\n  "))
    }
}

/// Returns the DEFAULT or the GENERATED clause of each column that has one.
pub fn default_clauses(table: &TableDefinition) -> BTreeMap<String, String> {
    let defaults = table
        .constraints
        .defaults
        .clone()
        .into_iter()
        .map(|(name, sql)| (name, format!("DEFAULT {sql}")));
    let identities = table
        .constraints
        .identities
        .clone()
        .into_iter()
        .map(|(name, it)| (name, it.sql().to_owned()));
    defaults.chain(identities).collect()
}

fn column_sql(column: &Column, default: Option<&String>) -> String {
    let name = identifier_sql(&column.name);
    let type_sql = match &column.sql_type {
        SqlType::Enum(of) if of.labels.is_none() => identifier_sql(&of.name),
        _ => column.exact_type_sql(),
    };
    let typed = format!("{name} {type_sql}{}", if column.nullable { "" } else { " NOT NULL" });
    let mut sql = match &column.kind {
        ColumnKind::Computed(expr) => format!("{name} AS {}", expression_sql(expr)),
        ColumnKind::Physical => typed,
        ColumnKind::Metadata(metadata) => format!("{typed} {}", metadata_sql(metadata)),
    };
    if let Some(default) = default {
        let _ = write!(sql, " {default}");
    }
    if let Some(comment) = &column.comment {
        let _ = write!(sql, " COMMENT {}", text_sql(comment));
    }
    sql
}

/// Returns the METADATA clause of a column.
pub fn metadata_sql(Metadata { from, is_virtual }: &Metadata) -> String {
    let from = from.as_ref().map_or_else(String::new, |key| format!(" FROM {}", text_sql(key)));
    format!("METADATA{from}{}", if *is_virtual { " VIRTUAL" } else { "" })
}

impl ViewDefinition {
    /// Returns the CREATE VIEW statement that creates it.
    #[must_use]
    pub fn to_sql(&self) -> String {
        let mut sql =
            format!("CREATE {}VIEW {}", temporary(self.temporary), identifier_sql(&self.name));
        if !self.columns.is_empty() {
            let _ = write!(sql, " ({})", names_sql(&self.columns));
        }
        if let Some(comment) = &self.comment {
            let _ = write!(sql, " COMMENT {}", text_sql(comment));
        }
        if let Some(pin) = Pin::of_query(&self.query) {
            let option = |(key, value)| format!("'{key}' = '{value}'");
            let options: Vec<String> = pin.options().map(option).collect();
            let _ = write!(sql, " WITH ({})", options.join(", "));
        }
        let _ = write!(sql, " AS\n{}", self.query_sql);
        sql
    }
}

impl FunctionDefinition {
    /// Returns the CREATE FUNCTION statement that creates it.
    #[must_use]
    pub fn to_sql(&self) -> String {
        let args: Vec<String> = self
            .args
            .iter()
            .map(|(name, data_type)| format!("{} {}", identifier_sql(name), type_sql(data_type)))
            .collect();
        let rest = match &self.python {
            Some(function) => python_sql(function, &self.return_type),
            None => {
                format!("{}\nRETURN {}", type_sql(&self.return_type), expression_sql(&self.body))
            }
        };
        let (temporary, name) = (temporary(self.temporary), identifier_sql(&self.name));
        format!("CREATE {temporary}FUNCTION {name}({}) RETURNS {rest}", args.join(", "))
    }
}

/// Returns what follows RETURNS in the definition of a Python function.
fn python_sql(function: &PythonFunction, result: &DataType) -> String {
    let column =
        |(name, kind): (&String, &DataType)| format!("{} {}", identifier_sql(name), type_sql(kind));
    let mut clauses = vec![match (result, &function.columns[..]) {
        (DataType::List(row), [only]) => format!("TABLE ({})", column((only, row.data_type()))),
        (DataType::List(row), [_, ..]) if let DataType::Struct(fields) = row.data_type() => {
            let columns = fields.iter().map(|field| column((field.name(), field.data_type())));
            format!("TABLE ({})", columns.collect::<Vec<_>>().join(", "))
        }
        _ => type_sql(result),
    }];
    let flags = [
        ("LANGUAGE PYTHON", true),
        ("DETERMINISTIC", function.is_deterministic),
        ("STRICT", function.is_strict),
    ];
    clauses.extend(flags.into_iter().filter(|flag| flag.1).map(|flag| flag.0.to_owned()));
    let text = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let options: Vec<_> = function
        .options
        .iter()
        .map(|(key, value)| format!("{} = {}", text(key), text(value)))
        .collect();
    clauses.extend((!options.is_empty()).then(|| format!("WITH ({})", options.join(", "))));
    format!("{}\nAS {}", clauses.join(" "), text(&function.code))
}

fn temporary(temporary: bool) -> &'static str {
    if temporary { "TEMPORARY " } else { "" }
}

fn names_sql(names: &[String]) -> String {
    names.iter().map(|name| identifier_sql(name)).collect::<Vec<_>>().join(", ")
}
