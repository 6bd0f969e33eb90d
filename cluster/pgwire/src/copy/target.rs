//! The table that COPY … FROM STDIN writes, and the script that writes it.

use arrow::array::{AsArray as _, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::sql_type::SqlType;
use rainstorm_functions::values::TextColumn;
use rainstorm_planner::error::SqlErrorCode;
use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::types::identifier_sql;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::rows::Output;
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;

/// The table of the script that holds the client's rows.
const ROWS_TABLE: &str = "`COPY FROM STDIN`";

/// `table [(column, …)]`.
#[derive(Debug, Clone)]
pub(crate) struct TableColumns {
    /// The SQL of the table's name.
    pub(crate) table: String,
    /// The names without their quotes. None stands for all.
    pub(crate) columns: Vec<String>,
}

/// A table, and the columns that the client sends.
pub(super) struct Target {
    pub(super) table: String,
    pub(super) columns: Vec<Column>,
    /// Whether the statement lists the columns.
    pub(super) is_listed: bool,
}

#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) sql_type: SqlType,
    pub(super) data_type: DataType,
    pub(super) is_nullable: bool,
    pub(super) has_default: bool,
    is_always_generated: bool,
}

impl Column {
    /// Returns the type in which its values reach the INSERT, which applies the modifiers of its own type.
    /// Neither JSON nor Parquet has our intervals.
    fn staged_type(&self) -> String {
        let parsed = TextColumn::parsed_type(&self.data_type);
        match SqlType::of_arrow(&parsed) {
            SqlType::Interval => "STRING".to_owned(),
            _ if self.sql_type.is_logical() => self.sql_type.sql(&parsed),
            plain => plain.exact_sql(&parsed),
        }
    }
}

impl Target {
    /// Looks up the columns that an INSERT can write.
    pub(super) async fn resolve(named: &TableColumns, session: &mut Session) -> Result<Self> {
        let table = named.table.clone();
        let described = describe(&table, session).await?;
        let names = list(described.iter().map(|column| identifier_sql(&column.name)));
        let values = list((1..=described.len()).map(|number| format!("${number}")));
        let insert = statement(&format!("INSERT INTO {table} ({names}) VALUES ({values})"))?;
        let mut types = session.parameter_types(&insert).await?;
        let writable = (1..).zip(described).filter_map(|(number, column)| {
            let field = types.remove(&number)?;
            Some(Column {
                sql_type: Label::type_of(&field),
                data_type: field.data_type().clone(),
                ..column
            })
        });
        let all = Self { table, columns: writable.collect(), is_listed: false };
        if all.columns.is_empty() {
            let any = statement(&format!("INSERT INTO {} VALUES (NULL)", all.table))?;
            let refusal = session.describe(&any, &[]).await.err();
            refusal.filter(|it| it.state == sql_state::PERMISSION_DENIED).map_or(Ok(()), Err)?;
            let message = format!("cannot copy to {}: it is not a writable table", all.table);
            return Err(StatementError::new(sql_state::WRONG_OBJECT_TYPE, message));
        }
        if named.columns.is_empty() {
            return Ok(all);
        }
        let columns = named.columns.iter().map(|name| all.column(name)).collect::<Result<_>>()?;
        Ok(Self { columns, is_listed: true, ..all })
    }

    /// Returns the place of a line of the data, for messages.
    pub(super) fn place(&self, line: usize) -> String {
        format!("COPY {}, line {line}", self.table)
    }

    fn column(&self, name: &str) -> Result<Column> {
        let similar = || self.columns.iter().find(|it| it.name.eq_ignore_ascii_case(name));
        self.columns.iter().find(|it| it.name == name).or_else(similar).cloned().ok_or_else(|| {
            let message = format!("table {} has no writable column '{name}'", self.table);
            StatementError::new(sql_state::of_code(SqlErrorCode::UnknownColumn), message)
        })
    }

    /// Returns the script that inserts JSON lines whose keys are the numbers of the columns, from 1.
    pub(super) fn insert_lines(&self, rows: &str) -> String {
        self.script(&format!("'connector' = 'values', 'rows' = '{}'", rows.replace('\'', "''")))
    }

    /// Returns the script that inserts a Parquet file with such columns. One task keeps them in order.
    pub(super) fn insert_file(&self, url: &str) -> String {
        let options = format!("'connector' = 'filesystem', 'path' = '{url}', 'format' = 'parquet'");
        format!("SET 'parallelism.default' = '1'; {}", self.script(&options))
    }

    fn script(&self, options: &str) -> String {
        let column = |(key, column): (usize, &Column)| {
            let is_interval = column.sql_type == SqlType::Interval;
            let value =
                if is_interval { format!("CAST(`{key}` AS INTERVAL)") } else { format!("`{key}`") };
            (format!("`{key}` {}", column.staged_type()), value)
        };
        let is_given = self.columns.iter().any(|column| column.is_always_generated);
        let overriding = if is_given { " OVERRIDING SYSTEM VALUE" } else { "" };
        let (fields, values): (Vec<_>, Vec<_>) = (1..).zip(&self.columns).map(column).unzip();
        format!(
            "CREATE TEMPORARY TABLE {ROWS_TABLE} ({}) WITH ({options});
             INSERT INTO {} ({}){overriding} SELECT {} FROM {ROWS_TABLE}",
            fields.join(", "),
            self.table,
            list(self.columns.iter().map(|column| identifier_sql(&column.name))),
            values.join(", "),
        )
    }
}

/// Returns all columns of a table, without their types.
async fn describe(table: &str, session: &mut Session) -> Result<Vec<Column>> {
    let mut execution = session.execute(&statement(&format!("DESCRIBE {table}"))?, &[]).await?;
    let mut columns = Vec::new();
    while let Some(output) = execution.next().await? {
        if let Output::Rows(rows) = output {
            columns.extend(columns_of(&rows)?);
        }
    }
    Ok(columns)
}

fn columns_of(rows: &RecordBatch) -> Result<Vec<Column>> {
    let values = |name, to| cast(rows.column(rows.schema_ref().index_of(name)?), to);
    let names = values("name", &DataType::Utf8)?;
    let nullable = values("null", &DataType::Boolean)?;
    // DESCRIBE leaves out a column that is empty.
    let extras = values("extras", &DataType::Utf8).ok();
    let column = |row| Column {
        name: names.as_string::<i32>().value(row).to_owned(),
        sql_type: SqlType::Other,
        data_type: DataType::Null,
        is_nullable: nullable.as_boolean().value(row),
        is_always_generated: extras.iter().any(|extras| {
            extras.as_string::<i32>().value(row).starts_with("GENERATED ALWAYS AS IDENTITY")
        }),
        has_default: extras.iter().any(|it| {
            ["DEFAULT ", "GENERATED "]
                .iter()
                .any(|word| it.as_string::<i32>().value(row).starts_with(word))
        }),
    };
    Ok((0..rows.num_rows()).map(column).collect())
}

fn statement(text: &str) -> Result<StatementText> {
    let empty = || StatementError::new(sql_state::INTERNAL_ERROR, "the statement is empty");
    StatementText::split(text)?.pop().ok_or_else(empty)
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
