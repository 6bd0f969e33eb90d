//! Reads a posted body. A table without a connector has no options that describe it.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, BooleanArray, RecordBatch, new_null_array};
use arrow::compute::{is_not_null, or};
use arrow::datatypes::{DataType, Fields, Schema};
use arrow::error::ArrowError;
use bytes::Bytes;
use rainstorm_builtin::http::{Body, BodyError, BodyFormat, read_body};
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::Error;
use rainstorm_core::connector::TableOptions;
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_formats::{CsvStyle, CsvSyntax, adapt_fields, first_record, names, names_in_words};
use rainstorm_functions::values::assign;
use rainstorm_planner::write::{given_columns, posted_columns};

use super::values::ValueParser;

/// Decodes a body. Its rows have the [`posted_columns`], and then the [`given_columns`].
pub(super) async fn read(
    table: Arc<TableDefinition>,
    dialect: Dialect,
    format: Option<BodyFormat>,
    bytes: Bytes,
) -> Result<Body, BodyError> {
    let is_csv = format == Some(BodyFormat::Csv);
    let mut columns = posted_columns(&table);
    let mut options = BTreeMap::new();
    if is_csv && let Some(header) = Header::find(&bytes, &columns) {
        header.check(&columns)?;
        options.insert("csv.field-delimiter".to_owned(), char::from(header.delimiter).into());
        // The reader takes a line for a header if it names all columns.
        columns.retain(|column| header.known.contains(&column.name));
    }
    let field = |column: &Column| {
        let is_text = ValueParser { column, dialect }.needs_text(is_csv);
        if is_text { column.field().with_data_type(DataType::Utf8View) } else { column.field() }
    };
    let table_schema = Arc::new(Schema::new(columns.iter().map(field).collect::<Fields>()));
    let options = TableOptions { options, table_schema, ..table.connector_options() };
    let mut body = read_body(&options, format, bytes).await.map_err(|error| match error {
        BodyError::Malformed { line, reason } => {
            BodyError::Malformed { line, reason: without_options(&reason) }
        }
        other => other,
    })?;
    body.warnings = body.warnings.iter().map(|warning| without_options(warning)).collect();
    body.rows = with_flags(&table, &body, dialect, is_csv)?;
    Ok(body)
}

/// Decodes a body for an `http` table, whose options describe it.
pub(in crate::ingest) async fn read_for_log(
    table: &TableDefinition,
    dialect: Dialect,
    format: Option<BodyFormat>,
    bytes: Bytes,
) -> Result<Body, BodyError> {
    let Some(unrounded) = table.with_unrounded_times().filter(|_| dialect == Dialect::Postgres)
    else {
        return read_body(&table.connector_options(), format, bytes).await;
    };
    let mut body = read_body(&unrounded.connector_options(), format, bytes).await?;
    let semantics = Semantics { dialect, ..Semantics::default() };
    let mut columns = body.rows.columns().to_vec();
    let mut fields = body.rows.schema_ref().fields().to_vec();
    for ((values, field), column) in
        columns.iter_mut().zip(&mut fields).zip(table.physical_columns())
    {
        if column.sql_type.is_timestamp() {
            *values = assign(values, &column.sql_type, &column.data_type, semantics)
                .map_err(|error| Error::compute("round the times of a request", error))?;
            *field = Arc::new(field.as_ref().clone().with_data_type(column.data_type.clone()));
        }
    }
    body.rows =
        RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(not_converted)?;
    Ok(body)
}

/// A first line of CSV that names at least one column.
struct Header {
    line: u64,
    delimiter: u8,
    known: Vec<String>,
    unknown: Vec<String>,
}

impl Header {
    fn find(body: &[u8], columns: &[Column]) -> Option<Self> {
        let columns: Vec<_> = columns.iter().map(|column| column.name.clone()).collect();
        let split = |delimiter: u8| {
            let style = CsvStyle { delimiter, ..CsvStyle::default() };
            let syntax = CsvSyntax { skips_blanks: true, ..CsvSyntax::default() };
            Some((delimiter, first_record(body, true, &style, syntax)?))
        };
        let mut splits = b",;\t|".iter().copied().filter_map(split);
        let (delimiter, first) = splits
            .find(|(_, first)| first.fields.len() > 1 || columns.len() == 1)
            .or_else(|| split(b','))?;
        let (known, unknown): (Vec<_>, _) =
            names_in_words(names(&first.fields, &columns), &columns)
                .into_iter()
                .filter(|name| !name.is_empty())
                .partition(|name| columns.contains(name));
        (!known.is_empty()).then_some(Self { line: first.line, delimiter, known, unknown })
    }

    /// Refuses a line that could also be a row, or that lacks a required column.
    fn check(&self, columns: &[Column]) -> Result<(), BodyError> {
        let mut lacking = columns.iter().filter(|column| !self.known.contains(&column.name));
        let reason = if self.known.len() <= self.unknown.len() && self.known.len() < columns.len() {
            format!(
                "this line may be a header or a row, because '{}' is a column and '{:.100}' is not; \
                 begin with a header that names only columns",
                self.known[0], self.unknown[0]
            )
        } else if let Some(column) = lacking.find(|column| !column.nullable) {
            format!("the header lacks column '{}', which is NOT NULL", column.name)
        } else {
            return Ok(());
        };
        Err(BodyError::Malformed { line: self.line, reason })
    }
}

/// Replaces the file reader's advice to set an option with a description of the accepted input.
fn without_options(message: &str) -> String {
    const ADVICE: [(&str, &str); 6] = [
        ("'csv.keep-separator-rows'", "send a row of only NULLs as JSON"),
        ("'csv.null-literal'", "write NULL as an empty field"),
        ("'csv.decimal-separator'", "write numbers as 1234 or 1234.5"),
        ("'csv.", "begin with a header that names the columns"),
        ("'json.", "send one object per line, with the column names as keys"),
        ("'encoding'", "send UTF-8"),
    ];
    let mut clauses: Vec<&str> = message.split("; ").collect();
    for clause in &mut clauses {
        if let Some((_, advice)) = ADVICE.iter().find(|(option, _)| clause.contains(option)) {
            *clause = advice;
        }
    }
    clauses.dedup();
    clauses.join("; ")
}

/// Returns the values of all columns, followed by the flags that tell which values the body has given.
fn with_flags(
    table: &TableDefinition,
    body: &Body,
    dialect: Dialect,
    is_csv: bool,
) -> Result<RecordBatch, BodyError> {
    let columns = posted_columns(table);
    let count = body.rows.num_rows();
    let field = |column: &Column| Arc::new(column.field().with_nullable(true));
    let mut values = Vec::new();
    let mut flags: Vec<ArrayRef> = Vec::new();
    for column in &columns {
        let Some((index, decoded)) = body.rows.schema_ref().fields().find(&column.name) else {
            values.push(new_null_array(&column.data_type, count));
            flags.push(Arc::new(BooleanArray::from(vec![false; count])));
            continue;
        };
        let array = body.rows.column(index);
        let parser = ValueParser { column, dialect };
        if parser.needs_text(is_csv) {
            values.push(parser.parse(array.as_string(), &body.lines)?);
        } else {
            let (from, to) = (Fields::from([Arc::clone(decoded)]), Fields::from([field(column)]));
            let adapted = adapt_fields(std::slice::from_ref(array), &from, &to);
            values.extend(adapted.map_err(not_converted)?);
        }
        let is_given = is_not_null(array).and_then(|has_value| or(&body.given[index], &has_value));
        flags.push(Arc::new(is_given.map_err(not_converted)?));
    }
    let fields: Fields = columns.iter().chain(&given_columns(table)).map(field).collect();
    values.append(&mut flags);
    Ok(RecordBatch::try_new(Arc::new(Schema::new(fields)), values).map_err(not_converted)?)
}

pub(super) fn not_converted(error: ArrowError) -> Error {
    Error::compute("convert the rows of a request", error)
}
