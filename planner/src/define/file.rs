//! Describes the file that COPY writes as a table.

use arrow::datatypes::Schema;
use rainstorm_binder::context::Session;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::format::Compression;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest};
use rainstorm_parser::syntax::{CreateMode, CreateTable, TableOption};
use sqlparser::ast::Ident;

use super::Definer;
use super::from_query::{Storage, column_for};

/// The options of COPY, with the table options that they stand for.
const OPTIONS: [(&str, &str); 10] = [
    ("FORMAT", "format"),
    ("COMPRESSION", "compression"),
    ("HEADER", "csv.header"),
    ("DELIMITER", "csv.field-delimiter"),
    ("DELIM", "csv.field-delimiter"),
    ("SEP", "csv.field-delimiter"),
    ("QUOTE", "csv.quote-character"),
    ("ESCAPE", "csv.escape-character"),
    ("NULL", "csv.null-literal"),
    ("NULLSTR", "csv.null-literal"),
];

impl Definer<'_> {
    /// Returns the table that consists of the file of a COPY. The format and the compression follow
    /// from the file's extension, unless options name them.
    pub(crate) fn define_file(
        &self,
        path: &Ident,
        given: &[TableOption],
        schema: &Schema,
    ) -> Result<TableDefinition, SqlErrors> {
        let mut options = given.iter().map(table_option).collect::<Result<Vec<_>, _>>()?;
        options.retain(|option| option.key != "compression" || option.value != "auto");
        let mut value_or = |key: &str, default: &str| {
            if let Some(option) = options.iter().find(|option| option.key == key) {
                return option.value.clone();
            }
            let (key, value) = (key.to_owned(), default.to_owned());
            options.push(TableOption { key, value, key_span: path.span, value_span: path.span });
            default.to_owned()
        };
        let name = path.value.to_lowercase();
        let (compression, stem) = match (Compression::of_file_name(&name), name.rsplit_once('.')) {
            (Compression::Gzip, Some((stem, _))) => ("gzip", stem),
            (Compression::Zstd, Some((stem, _))) => ("zstd", stem),
            _ => ("none", name.as_str()),
        };
        let extension = stem.rsplit_once('.').map_or("", |(_, extension)| extension);
        let format = match extension {
            "parquet" | "parq" | "pq" => "parquet",
            "avro" => "avro",
            "json" | "jsonl" | "ndjson" => "json",
            _ => "csv",
        };
        value_or("connector", DEFAULT_CONNECTOR);
        value_or("path", &path.value);
        value_or("compression", compression);
        let format = value_or("format", format);
        if format == "csv" {
            value_or("csv.header", "true");
            // A later statement of the script reads the file with these options.
            value_or("csv.keep-separator-rows", "true");
            value_or("csv.field-delimiter", if extension == "tsv" { "\t" } else { "," });
        }
        if format == "parquet" && compression == "none" {
            // The pages of a Parquet file always have this compression.
            options.retain(|option| option.key != "compression" || option.value != "zstd");
        }
        let columns = schema
            .fields()
            .iter()
            .map(|field| column_for(field, Storage::External, true, path.span));
        let create = CreateTable {
            name: path.clone(),
            mode: CreateMode::default(),
            columns: columns.collect::<Result<_, _>>()?,
            watermark: None,
            primary_key: Vec::new(),
            partitioned_by: Vec::new(),
            options,
            like: None,
            comment: None,
        };
        // The file is the same in both dialects.
        self.define_table(self.context(&Session::default()), &create)
    }
}

/// Converts an option of COPY to that of a table. One in quotes already is.
fn table_option(option: &TableOption) -> Result<TableOption, SqlError> {
    let TableOption { key, value, key_span, .. } = option;
    let Some((_, key)) = OPTIONS.iter().find(|(name, _)| name == key) else {
        if key.contains('.') {
            return Ok(option.clone());
        }
        let names = OPTIONS.map(|(name, _)| name);
        let message = format!("COPY has no option {key}");
        return Err(SqlError::at(SqlErrorCode::InvalidOption, *key_span, message)
            .with_help(format!("its options are {}", names.join(", ")))
            .with_suggestion(suggest(key, names)));
    };
    let word = value.to_lowercase();
    let value = match (*key, word.as_str()) {
        ("csv.header", "1" | "on") => "true",
        ("csv.header", "0" | "off") => "false",
        ("compression", "uncompressed") => "none",
        ("format" | "compression" | "csv.header", word) => word,
        _ => value,
    };
    Ok(TableOption { key: (*key).to_owned(), value: value.to_owned(), ..option.clone() })
}
