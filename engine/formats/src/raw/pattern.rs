//! The regular expression whose named groups are the columns of a line.

use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionType, Options};
use regex::Regex;

use super::log_time::{self, LogTime};
use crate::Kind;

pub(super) const PATTERN: OptionSpec = OptionSpec::new(
    "pattern",
    OptionType::String,
    "A regular expression whose named groups are the columns, or `syslog`, or `combined` for the \
     access logs of Apache and nginx. A line that does not match is malformed.",
);

/// The column that has a whole line, unless a group has this name.
pub const LINE_COLUMN: &str = "line";

/// A pattern that has a name.
struct Preset {
    names: &'static [&'static str],
    expression: &'static str,
    /// The columns whose kind does not depend on a sample. The others are strings.
    integers: &'static [&'static str],
}

/// The column of a preset that has the time. Its type depends on whether the log has offsets.
const TIME_COLUMN: &str = "ts";

const PRESETS: [Preset; 2] = [
    Preset {
        names: &["syslog"],
        expression: concat!(
            r"^(?:<[0-9]+>)?",
            r"(?<ts>[A-Z][a-z]{2} +[0-9]{1,2} [0-9:]{8}(?:\.[0-9]+)?|[0-9-]{10}T[^ ]+)",
            r" (?<host>[^ ]+) +(?:(?<program>[^ :\[]+)(?:\[(?<pid>[0-9]+)\])?:(?: |$))?",
            r"(?<message>.*)$",
        ),
        integers: &["pid"],
    },
    Preset {
        names: &["combined", "apache", "nginx"],
        expression: concat!(
            r"^(?<client>[^ ]+) [^ ]+ (?:-|(?<username>[^\[]+)) \[(?<ts>[^\]]+)\]",
            r#" "(?<request>(?<method>[A-Z]+) (?<path>(?:[^ "\\]|\\.)+)"#,
            r#"(?: (?<protocol>HTTP/[0-9.]+))?|(?:[^"\\]|\\.)*)""#,
            r" (?<status>[0-9]{3}) (?:-|(?<size>[0-9]+))",
            r#"(?: "(?:-|(?<referer>(?:[^"\\]|\\.)*))" "(?:-|(?<agent>(?:[^"\\]|\\.)*))")?(?: |$)"#,
        ),
        integers: &["status", "size"],
    },
];

/// The value of the option `raw.pattern`.
pub struct LinePattern {
    pub(super) regex: Regex,
    preset: Option<&'static Preset>,
}

impl LinePattern {
    /// Compiles the pattern among the options of the format. A table of files may name it `pattern`.
    pub fn of(options: &Options) -> OptionResult<Option<Self>> {
        let short = options.of_table().get(PATTERN.key).map(String::as_str);
        let (key, text) = match (options.string(&PATTERN), short) {
            (Some(own), Some(short)) if own != short => {
                return Err(options.error(&PATTERN, "contradicts 'pattern'"));
            }
            (Some(own), _) => (options.whole_key(PATTERN.key), own),
            (None, Some(short)) => (PATTERN.key.to_owned(), short),
            (None, None) => return Ok(None),
        };
        let is_named =
            |preset: &&Preset| preset.names.iter().any(|name| name.eq_ignore_ascii_case(text));
        let preset = PRESETS.iter().find(is_named);
        let regex =
            Regex::new(preset.map_or(text, |preset| preset.expression)).map_err(|error| {
                let reason = error.to_string();
                let reason =
                    reason.lines().last().unwrap_or_default().trim_start_matches("error: ");
                OptionError::about(&key, format!("is not a valid regular expression: {reason}"))
            })?;
        if regex.capture_names().flatten().next().is_none() {
            let expected = "syslog, combined, or a regular expression with named groups such as \
                            (?<level>\\w+)";
            return Err(OptionError::invalid_value(&key, text, expected));
        }
        Ok(Some(Self { regex, preset }))
    }

    /// Returns the name and the SQL type of each group, given a sample of the lines.
    pub fn columns<'a>(&self, lines: impl Iterator<Item = &'a str>) -> Vec<(String, String)> {
        let groups = self.regex.capture_names().enumerate();
        let mut groups: Vec<_> =
            groups.filter_map(|(index, name)| Some((index, name?, Kind::Null))).collect();
        for captures in lines.filter_map(|line| self.regex.captures(line)) {
            for (index, _, kind) in groups.iter_mut().filter(|(.., kind)| *kind != Kind::Text) {
                let value = captures.get(*index).filter(|value| !value.is_empty());
                *kind = kind.merge(value.map_or(Kind::Null, |value| kind_of(value.as_str())));
            }
        }
        let column = |(_, name, kind): (usize, &str, Kind)| {
            let kind = match self.preset {
                None => kind,
                Some(preset) if preset.integers.contains(&name) => Kind::Integer,
                Some(_) if name != TIME_COLUMN => Kind::Text,
                Some(_) if matches!(kind, Kind::Timestamp { .. }) => kind,
                Some(_) => Kind::Timestamp { has_nanos: false, has_offset: false },
            };
            (name.to_owned(), kind.sql().to_owned())
        };
        groups.into_iter().map(column).collect()
    }
}

/// Returns the kind of a group's value. A time without a year is only a timestamp in a preset.
fn kind_of(text: &str) -> Kind {
    match log_time::parse(text) {
        Some(LogTime::Complete(standard)) => Kind::of_string(&standard),
        Some(LogTime::WithoutYear(_)) => Kind::Text,
        None => Kind::of_field(text, '.'),
    }
}
