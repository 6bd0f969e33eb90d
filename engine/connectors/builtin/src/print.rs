//! The `print` sink, which prints changes as Flink does: `+I[1, abc]`.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{ErrorKind, IsTerminal, Write, stderr, stdout};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::capability::{Delivery, Extensions};
use rainstorm_core::connector::options::{OptionResult, check_keys, keys_of};
use rainstorm_core::connector::{
    Capabilities, CommitId, Committable, Connector, ConnectorContext, Sink, SinkMode, SinkRef,
    SinkWriter, TableOptions,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::option::{OptionSpec, OptionType, Options};
use rainstorm_core::sync::lock;
use rainstorm_core::time::{Watermark, Zone};
use rainstorm_core::{Epoch, Error, Result, RowKind, escape, row_kinds};
use rainstorm_functions::shown_in_zone;

const IDENTIFIER: OptionSpec =
    OptionSpec::new("print-identifier", OptionType::String, "A prefix for each line.");
const STANDARD_ERROR: OptionSpec = OptionSpec::new(
    "standard-error",
    OptionType::Boolean,
    "Write to standard error instead of standard output.",
)
.or("false");
const ZONE: OptionSpec = OptionSpec::new(
    TIME_ZONE,
    OptionType::String,
    "The zone in which TIMESTAMP_LTZ values are printed. By default it is the session's.",
);

const SPECS: &[OptionSpec] = &[IDENTIFIER, STANDARD_ERROR, ZONE];

/// The keys of the connector's options.
pub const OPTIONS: &[&str] = &keys_of::<{ SPECS.len() }>(SPECS);

/// The option for the zone in which instants are printed. The planner defaults it to the session's.
pub const TIME_ZONE: &str = "local-time-zone";

const FORMAT: FormatOptions<'static> = FormatOptions::new()
    .with_null("null")
    .with_timestamp_format(Some("%Y-%m-%dT%H:%M:%S%.f"))
    .with_timestamp_tz_format(Some("%Y-%m-%dT%H:%M:%S%.fZ"));

static IS_OUTPUT_CLOSED: AtomicBool = AtomicBool::new(false);

/// Returns whether printing has failed in this process because the reader closed the pipe, as `|
/// head` does.
pub fn is_output_closed() -> bool {
    IS_OUTPUT_CLOSED.load(Ordering::Relaxed)
}

/// The `print` connector.
#[derive(Debug)]
pub(super) struct Print;

impl Connector for Print {
    fn name(&self) -> &'static str {
        "print"
    }

    fn options(&self) -> &'static [OptionSpec] {
        SPECS
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        PrintSink::from_options(&table.options, None)?;
        Ok(Capabilities { sink: Some(SinkMode::Changelog), ..Capabilities::default() })
    }

    fn sink(&self, spec: &SinkSpec, _context: &ConnectorContext) -> OptionResult<SinkRef> {
        let SinkTarget::Connector { options, .. } = &spec.target else {
            return Err(Error::Internal("the client's sink is not a connector".to_owned()).into());
        };
        Ok(Arc::new(PrintSink::from_options(options, spec.upsert_key.clone())?))
    }

    fn time_zone_option(&self) -> Option<&'static str> {
        Some(TIME_ZONE)
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { delivery: self, ..Extensions::default() }
    }
}

impl Delivery for Print {
    fn discards_rows(&self) -> bool {
        true
    }
}

/// The output stream, shared by the writers of all subtasks.
type Lines = Arc<Mutex<dyn Write + Send>>;

/// Prints one line per row on standard output or standard error.
pub struct PrintSink {
    prefix: String,
    upsert_key: Option<Vec<usize>>,
    lines: Lines,
    zone: Zone,
    /// A prefix that clears the progress line on a terminal.
    start: &'static str,
}

const CLEAR_LINE: &str = "\r\x1b[K";

impl PrintSink {
    /// Creates the sink. The option `print-identifier` prefixes each line, and `standard-error`
    /// selects the stream. `upsert_key` lists the columns by which updates are distinguished from
    /// insertions and deletions.
    ///
    /// # Errors
    /// `Invalid` if an option is unknown or invalid.
    pub fn new(options: &BTreeMap<String, String>, upsert_key: Option<Vec<usize>>) -> Result<Self> {
        Ok(Self::from_options(options, upsert_key)?)
    }

    fn from_options(
        options: &BTreeMap<String, String>,
        upsert_key: Option<Vec<usize>>,
    ) -> OptionResult<Self> {
        let is_for_errors = Options::new(options).value(&STANDARD_ERROR, "true or false")?;
        let (lines, is_terminal): (Lines, bool) = if is_for_errors == Some(true) {
            (Arc::new(Mutex::new(stderr())), true)
        } else {
            (Arc::new(Mutex::new(stdout())), stdout().is_terminal())
        };
        let start = if is_terminal && stderr().is_terminal() { CLEAR_LINE } else { "" };
        Ok(Self { start, ..Self::with_lines(options, upsert_key, lines)? })
    }

    /// Creates a sink that prints to `lines`.
    ///
    /// # Errors
    /// `Invalid` if an option is unknown.
    pub fn with_lines(
        options: &BTreeMap<String, String>,
        upsert_key: Option<Vec<usize>>,
        lines: Lines,
    ) -> Result<Self> {
        check_keys("print", options, OPTIONS)?;
        let options = Options::new(options);
        let identifier = options.string(&IDENTIFIER).filter(|text| !text.is_empty());
        let prefix = identifier.map_or_else(String::new, |text| format!("{text}> "));
        let zone = options.value(&ZONE, "a time zone")?.unwrap_or_default();
        Ok(Self { prefix, upsert_key, lines, zone, start: "" })
    }
}

impl fmt::Debug for PrintSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PrintSink").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

#[async_trait]
impl Sink for PrintSink {
    async fn writer(&self, _subtask: usize, _attempt: &str) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(PrintWriter {
            prefix: self.prefix.clone(),
            upsert_key: self.upsert_key.clone(),
            lines: Arc::clone(&self.lines),
            zone: self.zone,
            start: self.start,
        }))
    }

    async fn commit(&self, _id: &CommitId, _committables: &[Committable]) -> Result<()> {
        Ok(())
    }

    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

struct PrintWriter {
    prefix: String,
    upsert_key: Option<Vec<usize>>,
    lines: Lines,
    zone: Zone,
    start: &'static str,
}

#[async_trait]
impl SinkWriter for PrintWriter {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        let kinds = row_kinds(batch.rows(), batch.weights(), self.upsert_key.as_deref())?;
        let text = self
            .format(batch.rows(), &kinds)
            .map_err(|error| Error::compute("print rows", error))?;
        let mut lines = lock(&self.lines);
        lines
            .write_all(text.as_bytes())
            .and_then(|()| lines.flush())
            .inspect_err(|error| {
                if error.kind() == ErrorKind::BrokenPipe {
                    IS_OUTPUT_CLOSED.store(true, Ordering::Relaxed);
                }
            })
            .map_err(|error| Error::io("print rows", error))
    }

    async fn prepare(&mut self, _: Epoch, _: Option<Watermark>) -> Result<Vec<Committable>> {
        Ok(Vec::new())
    }

    fn memory_bytes(&self) -> usize {
        0
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}

impl PrintWriter {
    fn format(&self, rows: &RecordBatch, kinds: &[RowKind]) -> Result<String, ArrowError> {
        let rows = shown_in_zone(rows, self.zone)?;
        let row_values = Values::of_batch(&rows)?;
        let mut text = String::new();
        for (row, kind) in kinds.iter().enumerate() {
            text.push_str(&self.prefix);
            text.push_str(kind.symbol());
            row_values.write(row, &mut text)?;
            text.push('\n');
        }
        Ok(format!("{}{}", self.start, escape::text(&text)))
    }
}

/// Formats the values of a column.
enum Values<'a> {
    Scalar(ArrayFormatter<'a>),
    Row { array: Option<&'a dyn Array>, fields: Vec<Values<'a>> },
}

impl<'a> Values<'a> {
    fn of_batch(rows: &'a RecordBatch) -> Result<Self, ArrowError> {
        let fields = rows.columns().iter().map(|column| Self::of(column.as_ref()));
        Ok(Self::Row { array: None, fields: fields.collect::<Result<_, _>>()? })
    }

    fn of(array: &'a dyn Array) -> Result<Self, ArrowError> {
        match array.data_type() {
            DataType::Struct(_) => {
                let fields =
                    array.as_struct().columns().iter().map(|column| Self::of(column.as_ref()));
                Ok(Self::Row { array: Some(array), fields: fields.collect::<Result<_, _>>()? })
            }
            _ => ArrayFormatter::try_new(array, &FORMAT).map(Self::Scalar),
        }
    }

    fn write(&self, row: usize, text: &mut String) -> Result<(), ArrowError> {
        match self {
            Self::Scalar(values) => values.value(row).write(text),
            Self::Row { array: Some(array), .. } if array.is_null(row) => {
                text.push_str("null");
                Ok(())
            }
            Self::Row { array, fields } => {
                // Flink also prints the kind of a nested row, which is always +I.
                text.push_str(if array.is_some() { "+I[" } else { "[" });
                for (index, values) in fields.iter().enumerate() {
                    if index > 0 {
                        text.push_str(", ");
                    }
                    values.write(row, text)?;
                }
                text.push(']');
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow::array::{
        ArrayRef, Int8Array, Int32Array, StringViewArray, StructArray, TimestampMillisecondArray,
    };

    async fn printed(options: &[(&str, &str)]) -> String {
        let numbers: ArrayRef = Arc::new(Int32Array::from(vec![Some(1), None]));
        let words: ArrayRef = Arc::new(StringViewArray::from(vec!["abc", "x, y"]));
        let times: ArrayRef = Arc::new(TimestampMillisecondArray::from(vec![0, 1500]));
        let inner: ArrayRef =
            Arc::new(StructArray::try_from(vec![("n", numbers.clone())]).unwrap());
        let rows = [("n", numbers), ("word", words), ("at", times), ("row", inner)];
        let rows = RecordBatch::try_from_iter(rows).unwrap();
        let options = options.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let lines = Arc::new(Mutex::new(Vec::new()));
        let sink = PrintSink::with_lines(&options, None, lines.clone()).unwrap();
        let mut writer = sink.writer(0, "a").await.unwrap();
        let batch = Batch::changes(rows, Int8Array::from(vec![1, -1])).unwrap();
        writer.write(batch).await.unwrap();
        String::from_utf8(lines.lock().unwrap().clone()).unwrap()
    }

    #[tokio::test]
    async fn rows_are_printed_as_flink_prints_them() {
        let expected = "+I[1, abc, 1970-01-01T00:00:00, +I[1]]\n\
                        -D[null, x, y, 1970-01-01T00:00:01.500, +I[null]]\n";
        assert_eq!(printed(&[]).await, expected);
    }

    #[tokio::test]
    async fn an_identifier_begins_each_line() {
        let text = printed(&[("print-identifier", "out")]).await;
        assert!(text.lines().all(|line| line.starts_with("out> ")), "{text}");
    }

    #[tokio::test]
    async fn control_characters_are_escaped() {
        let text = printed(&[("print-identifier", "\x1b[2J")]).await;
        assert!(text.starts_with("\\u{1b}[2J> +I[1, abc"), "{text}");
    }

    #[test]
    fn unknown_options_are_refused() {
        let options = BTreeMap::from([("colour".to_owned(), "red".to_owned())]);
        assert!(PrintSink::new(&options, None).unwrap_err().to_string().contains("'colour'"));
    }
}
