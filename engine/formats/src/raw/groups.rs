//! Decodes lines into the named groups of a pattern.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, BinaryArray};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use async_trait::async_trait;
use chrono::Datelike as _;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::format::notes::{InputNotes, Note, SAMPLE_HINT};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionSubject, OptionType};
use rainstorm_core::time::ClockRef;
use rainstorm_core::wording::{shortened, type_sql};
use rainstorm_core::{Error, Result};

use super::charset::Charset;
use super::log_time::{self, LogTime};
use super::pattern::{LINE_COLUMN, LinePattern};
use crate::field::{check_type, parse_repaired_column};
use crate::kind::Kind;
use crate::message::{CodecSpec, DecodedMessages, MessageDecoder};

pub(super) const YEAR: OptionSpec = OptionSpec::new(
    "year",
    OptionType::Integer,
    "The year of times such as `Mar  2 09:00:01`. By default each is the latest that has passed.",
);

/// A column that is decoded.
struct Column {
    field: FieldRef,
    /// The number of its group, or `None` for the whole line.
    group: Option<usize>,
}

/// The decoder of the format `raw` with a pattern.
pub(super) struct GroupDecoder {
    pattern: LinePattern,
    charset: Charset,
    /// The columns of the output, and then those that are only validated.
    columns: Vec<Column>,
    output: SchemaRef,
    /// Whether a value that its column's type would change is malformed.
    is_inferred: bool,
    /// Follows the reason for a line that does not match.
    remedy: &'static str,
    year: Option<i32>,
    clock: ClockRef,
    notes: InputNotes,
}

impl GroupDecoder {
    pub(super) fn new(
        pattern: LinePattern,
        charset: Charset,
        spec: &CodecSpec,
    ) -> OptionResult<Self> {
        for field in spec.columns.fields() {
            check_type("raw", field)
                .map_err(|error| OptionError::of_column(field.name(), error))?;
            group_of(&pattern, field)?;
        }
        let validated = spec.validated_columns();
        let column = |field: &FieldRef| {
            group_of(&pattern, field).map(|group| Column { field: Arc::clone(field), group })
        };
        let is_year =
            |text: &str| text.trim().parse().ok().filter(|year| (1..=9999).contains(year));
        let strict = spec.options.of_table().get("inference.strict");
        Ok(Self {
            columns: validated.fields().iter().map(column).collect::<OptionResult<_>>()?,
            pattern,
            charset,
            output: spec.physical_output(),
            is_inferred: strict.is_some_and(|value| value.eq_ignore_ascii_case("true")),
            remedy: if spec.tolerates_errors() {
                ""
            } else {
                "; set 'on-error' = 'skip' to drop such lines"
            },
            year: spec.options.parsed(&YEAR, "a year such as 2026", is_year)?,
            clock: Arc::clone(&spec.clock),
            notes: InputNotes::default(),
        })
    }

    /// Rewrites a time in a notation of logs to ISO 8601.
    fn standard_time<'a>(&mut self, text: &'a str) -> Cow<'a, str> {
        let dated = match (log_time::parse(text), self.year) {
            (None, _) => None,
            (Some(LogTime::Complete(standard)), _) => return standard.into(),
            (Some(LogTime::WithoutYear(time)), Some(year)) => time.with_year(year),
            (Some(LogTime::WithoutYear(time)), None) => {
                let warning = "its times have no year, so each is read as the latest such time \
                               that has passed; set 'raw.year' for an older log";
                self.notes.add("year".to_owned(), Note::Warning(warning.to_owned()));
                log_time::latest_past(time, self.clock.now_ms())
            }
        };
        dated.map_or(text.into(), |time| time.to_string().into())
    }

    /// Parses the values of a column, and passes each invalid row to `reject` with the reason.
    fn parse(
        &mut self,
        field: &Field,
        texts: &[Option<&str>],
        mut reject: impl FnMut(usize, String),
    ) -> Result<ArrayRef> {
        let (name, data_type) = (field.name(), field.data_type());
        let is_time = matches!(data_type, DataType::Timestamp(..));
        let values = texts.iter().map(|text| {
            let text = text.filter(|text| data_type.is_string() || !text.is_empty())?;
            Some(if is_time { self.standard_time(text) } else { text.into() })
        });
        let values: Vec<Option<Cow<'_, str>>> = values.collect();
        let mut invalid = Vec::new();
        let fields = values.iter().map(Option::as_deref);
        let array = parse_repaired_column(data_type, fields, &mut |row, _: &str| invalid.push(row));
        let kind = Kind::of_column(data_type).filter(|_| self.is_inferred);
        for (row, value) in values.iter().enumerate() {
            match (value, kind) {
                (None, _) if !field.is_nullable() => {
                    reject(row, format!("group '{name}' has no value, but its column is NOT NULL"));
                }
                (Some(value), Some(kind)) if !kind.keeps(value, '.') => invalid.push(row),
                _ => {}
            }
        }
        let hint = if self.is_inferred { format!("; {SAMPLE_HINT}") } else { String::new() };
        for row in invalid {
            let found = shortened(texts[row].unwrap_or_default());
            reject(
                row,
                format!("group '{name}': expected {}, found '{found}'{hint}", type_sql(data_type)),
            );
        }
        array.ok_or_else(|| Error::Internal(format!("column '{name}' cannot be parsed")))
    }
}

/// Returns the number of a column's group, or `None` if the column has the whole line.
fn group_of(pattern: &LinePattern, field: &Field) -> OptionResult<Option<usize>> {
    let name = field.name();
    let groups = || pattern.regex.capture_names();
    let exact = groups().position(|group| group == Some(name));
    let is_alike =
        |group: Option<&str>| group.is_some_and(|group| group.eq_ignore_ascii_case(name));
    let found = exact.or_else(|| groups().position(is_alike));
    if found.is_some() || name.eq_ignore_ascii_case(LINE_COLUMN) {
        return Ok(found);
    }
    let names = groups().flatten().collect::<Vec<_>>().join(", ");
    let message = format!("the pattern has no group for column '{name}'; its groups are {names}");
    Err(OptionError::new(OptionSubject::Column(name.clone()), message))
}

#[async_trait]
impl MessageDecoder for GroupDecoder {
    async fn decode(&mut self, messages: &BinaryArray) -> Result<DecodedMessages> {
        let mut owners = Vec::with_capacity(messages.len());
        let mut malformed = Vec::new();
        // The matching lines are concatenated. Each column has the range of its value in each.
        let mut lines = String::new();
        let mut ranges = vec![Vec::with_capacity(messages.len()); self.columns.len()];
        let mut groups = self.pattern.regex.capture_locations();
        let mut buffer = String::new();
        for (message, index) in messages.iter().zip(0_u32..) {
            let Some(message) = message else { continue };
            let Some(line) = self.charset.decode(message, &mut buffer) else {
                malformed.push((index as usize, "invalid in its 'raw.charset'".to_owned()));
                continue;
            };
            if self.pattern.regex.captures_read(&mut groups, line).is_none() {
                if line.trim().is_empty() {
                    continue;
                }
                let reason =
                    format!("'{}' does not match the pattern{}", shortened(line), self.remedy);
                malformed.push((index as usize, reason));
                continue;
            }
            for (column, ranges) in self.columns.iter().zip(&mut ranges) {
                let found = column.group.map_or(Some((0, line.len())), |group| groups.get(group));
                ranges.push(found.map(|(start, end)| lines.len() + start..lines.len() + end));
            }
            lines.push_str(line);
            owners.push(index);
        }
        let mut arrays = Vec::new();
        for (index, ranges) in ranges.into_iter().enumerate() {
            let texts: Vec<_> = ranges.into_iter().map(|range| Some(&lines[range?])).collect();
            let field = Arc::clone(&self.columns[index].field);
            let reject = |row: usize, reason| malformed.push((owners[row] as usize, reason));
            arrays.push(self.parse(&field, &texts, reject)?);
        }
        arrays.truncate(self.output.fields().len());
        // A NOT NULL column has NULLs until the malformed rows are removed.
        let failed = |error| Error::compute("read the groups of a pattern", error);
        let nullable =
            self.output.fields().iter().map(|field| Field::clone(field).with_nullable(true));
        let nullable = Arc::new(Schema::new(nullable.collect::<Vec<_>>()));
        let rows = record_batch(nullable, arrays, owners.len()).map_err(failed)?;
        let mut decoded = DecodedMessages::of_rows(rows, owners, malformed)?;
        let rows = decoded.batch.rows();
        let rows = record_batch(Arc::clone(&self.output), rows.columns().to_vec(), rows.num_rows());
        decoded.batch = Batch::insert(rows.map_err(failed)?);
        Ok(decoded)
    }

    fn take_notes(&mut self) -> InputNotes {
        std::mem::take(&mut self.notes)
    }
}

#[cfg(test)]
mod tests {
    use crate::raw::RawFormat;
    use crate::testing::{decode, spec};

    #[test]
    fn a_line_that_does_not_match_or_fit_is_malformed() {
        let spec = spec("n INT, line STRING", &[("pattern", r"n=(?<n>\w*)")]);
        let expected = [
            "0: 1|a n=1",
            "3: NULL|n=",
            "1! 'b' does not match the pattern; set 'on-error' = 'skip' to drop such lines",
            "2! group 'n': expected INT, found 'x'",
        ];
        let lines: [&[u8]; 6] = [b"a n=1", b"b", b"n=x", b"n=", b"", b"  "];
        assert_eq!(decode(&RawFormat, &spec, &lines), expected);
    }

    #[test]
    fn syslog_has_a_program_if_a_colon_follows() {
        let columns = "host STRING, program STRING, pid INT, message STRING";
        let lines: [&[u8]; 3] = [
            b"Mar  2 09:00:01 gate door[7]: opened: twice",
            b"<34>2024-03-01T09:00:12+00:00 gate kernel: up",
            b"Mar 12 09:00:01 gate last message repeated",
        ];
        let expected = [
            "0: gate|door|7|opened: twice",
            "1: gate|kernel|NULL|up",
            "2: gate|NULL|NULL|last message repeated",
        ];
        assert_eq!(decode(&RawFormat, &spec(columns, &[("pattern", "syslog")]), &lines), expected);
    }

    #[test]
    fn the_combined_log_keeps_requests_that_are_not_http() {
        let columns = "username STRING, request STRING, path STRING, size INT, agent STRING";
        let lines: [&[u8]; 3] = [
            br#"::1 - ann [10/Oct/2000:13:55:36 -0700] "GET /a HTTP/1.0" 200 23 "-" "b \"c\"" 0.1"#,
            br#"::1 - - [10/Oct/2000:13:55:36 -0700] "\x16\x03" 400 - "-" "-""#,
            br#"::1 - - [10/Oct/2000:13:55:36 -0700] "GET /a b HTTP/1.0" 400 5"#,
        ];
        let expected = [
            r#"0: ann|GET /a HTTP/1.0|/a|23|b \"c\""#,
            r"1: NULL|\x16\x03|NULL|NULL|NULL",
            "2: NULL|GET /a b HTTP/1.0|NULL|5|NULL",
        ];
        assert_eq!(decode(&RawFormat, &spec(columns, &[("pattern", "nginx")]), &lines), expected);
    }
}
