//! Parses the posted values that files write differently from PostgreSQL or from the HTTP API.
//!
//! Their columns are read as text. Times in the dialect `postgres`, UUIDs and JSON are then parsed as by COPY.
//! Any other text is rewritten for the JSON decoder.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringArray};
use arrow::compute::concat_batches;
use arrow::datatypes::{DataType, Schema};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use rainstorm_builtin::http::BodyError;
use rainstorm_catalog::Column;
use rainstorm_core::Error;
use rainstorm_core::json::scan::{Kind, elements, validated};
use rainstorm_core::postgres::array;
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_core::sql_type::SqlType;
use rainstorm_formats::{Extent, JsonDecoder, JsonFile, RowDecoder as _, ValueRules};
use rainstorm_functions::values::{TextColumn, assign};
use rainstorm_planner::prepared::parse_boolean;
use serde::de::IgnoredAny;
use serde_json::Value;

/// Parses the values of one column.
pub(super) struct ValueParser<'a> {
    pub(super) column: &'a Column,
    pub(super) dialect: Dialect,
}

impl ValueParser<'_> {
    /// Returns whether the column must be read as text, and passed to [`Self::parse`].
    pub(super) fn needs_text(&self, is_csv: bool) -> bool {
        match &self.column.data_type {
            DataType::Boolean | DataType::Binary => true,
            DataType::List(element) if !element.data_type().is_nested() => true,
            other => self.is_parsed() || is_csv && other.is_nested(),
        }
    }

    /// Converts texts to the column's type. `lines` has the line of each text.
    pub(super) fn parse(&self, texts: &StringArray, lines: &[u64]) -> Result<ArrayRef, BodyError> {
        let Column { name, data_type, .. } = self.column;
        let invalid = |row: usize| {
            let (expected, text) = (self.expected(), texts.value(row));
            let reason = format!("column '{name}': expected {expected}, found '{text:.100}'");
            BodyError::Malformed { line: lines[row], reason }
        };
        let semantics = Semantics { dialect: self.dialect, ..Semantics::default() };
        let sql_type = &self.column.sql_type;
        if self.is_parsed()
            && let Some(mut values) = TextColumn::new(sql_type, data_type, semantics)
        {
            for (row, text) in texts.iter().enumerate() {
                let elements =
                    text.filter(|_| data_type.is_nested()).and_then(|text| self.elements(text));
                let pushed = match elements {
                    Some(elements) => values.push_elements(&elements),
                    None => values.push(text),
                };
                pushed.ok_or_else(|| invalid(row))?;
            }
            let assigned = assign(&values.finish(), sql_type, data_type, semantics);
            return Ok(assigned
                .map_err(|error| Error::compute("convert the values of a request", error))?);
        }
        let mut objects = String::new();
        for (row, text) in texts.iter().enumerate() {
            let value = Self::to_json(data_type, text).ok_or_else(|| invalid(row))?;
            objects.extend(["{\"v\":", &value, "}\n"]);
        }
        let schema = Arc::new(Schema::new(vec![self.column.field().with_name("v")]));
        // The repairs match the keys of a ROW in any letter case, as in a JSON body.
        let rules = ValueRules { repairs: true, ..ValueRules::default() };
        let file = JsonFile { declared: schema.fields().clone(), ..JsonFile::default() };
        let extent = Extent { line: 1, byte: 0, is_first: true, is_last: true };
        let mut decoder = JsonDecoder::of_file(&file, &schema, rules, extent);
        let mut rest = objects.as_bytes();
        let mut batches = Vec::new();
        while !rest.is_empty() {
            rest = &rest[decoder.push(rest)..];
            let batch = decoder.take()?;
            if let Some(malformed) = batch.malformed.first() {
                return Err(invalid(malformed.line as usize - 1));
            }
            batches.push(batch.rows);
        }
        let rows = concat_batches(&schema, &batches)
            .map_err(|error| Error::compute("convert the values of a request", error))?;
        Ok(Arc::clone(rows.column(0)))
    }

    fn is_json(&self) -> bool {
        self.column.sql_type.leaf().is_json()
    }

    /// Returns whether its values have PostgreSQL's spellings.
    fn is_parsed(&self) -> bool {
        let leaf = self.column.sql_type.leaf();
        let is_time = matches!(leaf, SqlType::Date | SqlType::Time(_)) || leaf.is_timestamp();
        self.is_json()
            || self.column.sql_type == SqlType::Uuid.array()
            || self.dialect == Dialect::Postgres && (is_time || leaf.is_float())
    }

    /// Returns the texts of the elements of a JSON array. An element of a `json[]` may be any JSON value.
    fn elements(&self, text: &str) -> Option<Vec<Option<String>>> {
        let array = validated(text).filter(|value| Kind::of(value) == Kind::Array)?;
        let takes_any = self.is_json() || self.column.sql_type.leaf().is_float();
        let text = |element: &str| {
            serde_json::from_str(element)
                .ok()
                .or_else(|| takes_any.then(|| Some(element.to_owned())))
        };
        elements(array).map(text).collect()
    }

    fn expected(&self) -> String {
        let form = match &self.column.data_type {
            DataType::Binary => " in base64 or as \\x6162",
            DataType::List(_) => " as a JSON array or as {a,b}",
            other if other.is_nested() => " as a JSON object",
            other if other.is_temporal() => " in ISO 8601 format",
            _ if self.is_json() => " text, in which a string has its own double quotes",
            _ => "",
        };
        format!("{}{form}", self.column.type_sql())
    }

    /// Returns one line of JSON for a value or an array element, or `None` if it is invalid.
    fn to_json(data_type: &DataType, text: Option<&str>) -> Option<String> {
        let Some(text) = text else { return Some("null".to_owned()) };
        let is_valid_json = || serde_json::from_str::<IgnoredAny>(text).is_ok();
        let value: Value = match data_type {
            DataType::List(element)
                if let Some(texts) =
                    serde_json::from_str(text).ok().or_else(|| array::parse(text)) =>
            {
                let values =
                    texts.iter().map(|text| Self::to_json(element.data_type(), text.as_deref()));
                return Some(format!("[{}]", values.collect::<Option<Vec<_>>>()?.join(",")));
            }
            // The text itself is kept, because parsing would round decimals.
            _ if data_type.is_nested() => {
                return is_valid_json().then(|| text.replace(['\n', '\r'], " "));
            }
            DataType::Boolean => parse_boolean(text.trim())?.into(),
            DataType::Binary if let Some(digits) = text.strip_prefix("\\x") => {
                BASE64_STANDARD.encode(hex::decode(digits).ok()?).into()
            }
            _ => text.into(),
        };
        Some(value.to_string())
    }
}
