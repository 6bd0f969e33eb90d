//! The line formats of other services.

use std::str::FromStr;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value};

use super::{level, timestamp};
use crate::record::{Level, Record, Text};

/// The usual names of the time, and then those of Python and journald.
const TIME_FIELDS: [&[&str]; 2] =
    [&["ts", "time", "timestamp", "@timestamp"], &["asctime", "__REALTIME_TIMESTAMP"]];
/// The usual names of the message, and then those of journald and GELF.
const MESSAGE_FIELDS: [&[&str]; 2] = [&["message", "msg"], &["MESSAGE", "short_message"]];

/// RFC 5424, and RFC 3164 as files have it: mostly without a priority, and often with a full date.
/// The first layout that matches counts.
static SYSLOG: LazyLock<[Regex; 5]> = LazyLock::new(|| {
    let priority = r"<(?<priority>\d{1,3})>";
    let ts = r"(?<ts>\w{3} +\d+ [\d:.]+|\d{4}-\S+)";
    let tag = r"(?<program>[^\s:\[]+)(?:\[(?<pid>\d+)\])?:";
    // Without a tag, a word of letters alone may as well be the first word of the message.
    let host = r"(?<host>localhost|[A-Za-z][\w.-]*[\d.-][\w.-]*\w|[A-Za-z]+\d|\d+(?:\.\d+){3})";
    [
        format!(
            r"^{priority}1 (?<ts>\S+) (?:-|(?<host>\S+)) (?:-|(?<program>\S+)) (?:-|(?<pid>\S+)) \S+ (?:-|(?<data>(?:\[(?:[^\]\\]|\\.)*\])+)) ?(?<message>.*)$"
        ),
        format!(r"^(?:{priority} ?)?{ts} (?<host>\S*[^\s:]) {tag} ?(?<message>.*)$"),
        format!(r"^(?:{priority} ?)?{ts} {tag}(?: |$)(?<message>.*)$"),
        format!(r"^{priority} ?{ts}(?: {host})?(?: |$)(?<message>.*)$"),
        format!(r"^{priority} ?(?:{tag} )?(?<message>.*)$"),
    ]
    .map(|text| Regex::new(&text).expect("the pattern is valid"))
});

static LOGFMT_PAIR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"([^\s=]+)(?:=("(?:[^"\\]|\\.)*"|\S*))?"#).expect("the pattern is valid")
});

/// The format of a log line. A line that does not match it is read as plain text.
#[derive(Debug, Clone, Default)]
pub enum LineFormat {
    /// The whole line is the message. A leading timestamp and an upper-case level are recognized.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
    /// `key=value key="a value"`.
    Logfmt,
    /// RFC 3164 or 5424, with the fields `host`, `program` and `pid`.
    Syslog,
    /// A regular expression. Each named group becomes a field.
    Regex(Regex),
}

type Pairs = Vec<(String, String)>;

impl FromStr for LineFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            "logfmt" => Ok(Self::Logfmt),
            "syslog" => Ok(Self::Syslog),
            _ if text.contains("(?<") || text.contains("(?P<") => {
                Regex::new(text).map(Self::Regex).map_err(|error| error.to_string())
            }
            _ => Err(
                "expected text, json, logfmt, syslog, or a regular expression with named groups"
                    .to_owned(),
            ),
        }
    }
}

impl LineFormat {
    /// Parses a line of `file`. Fields with the usual names supply the time, level and message. The
    /// time defaults to `now_us`.
    pub fn record(&self, line: &str, file: &str, now_us: i64) -> Record {
        let mut pairs = self.pairs(line).unwrap_or_default();
        let time = |text: &str| timestamp::parse(text, now_us);
        let time_us = TIME_FIELDS.iter().find_map(|names| take(&mut pairs, names, time));
        let time_us = time_us.or_else(|| timestamp::leading(line, now_us)).unwrap_or(now_us);
        let level = self.take_level(&mut pairs);
        let owned = |text: &str| Some(text.to_owned());
        let message = MESSAGE_FIELDS.iter().find_map(|names| take(&mut pairs, names, owned));
        let message = message.as_deref().unwrap_or(line);
        // In a syslog line without a host, `ERROR:` looks like a tag.
        let tag = pairs.iter().find(|(name, _)| name == "program" && matches!(self, Self::Syslog));
        let level = level.or_else(|| level::in_capitals(&tag?.1));
        let level = level.or_else(|| level::in_words(message)).unwrap_or(Level::Info);
        let mut text = Text::new(format_args!("{message}"));
        for (name, value) in pairs {
            text.add(&name, format_args!("{value}"));
        }
        Record { time_us, level, target: file.to_owned().into(), text }
    }

    /// Removes and returns the level. A name wins over a number, whose scale depends on the library.
    fn take_level(&self, pairs: &mut Pairs) -> Option<Level> {
        let is_level = |name: &str| level::FIELDS.iter().any(|it| it.eq_ignore_ascii_case(name));
        let is_gelf = pairs.iter().any(|(name, _)| name == "short_message");
        let is_severity = |name: &str| {
            matches!(name, "PRIORITY" | "severity" | "syslog.severity")
                || is_gelf && name == "level"
        };
        let priority: &[_] = if matches!(self, Self::Syslog) { &["priority"] } else { &[] };
        let numbers = ["severityNumber", "SeverityNumber", "severity_number"];
        take_if(pairs, is_level, level::named)
            .or_else(|| nested_level(pairs))
            .or_else(|| take(pairs, &["levelno"], level::of_python))
            .or_else(|| take_if(pairs, is_level, level::of_pino))
            .or_else(|| take_if(pairs, is_severity, level::of_severity))
            .or_else(|| take(pairs, &numbers, level::of_open_telemetry))
            .or_else(|| take(pairs, priority, level::of_priority))
    }

    fn pairs(&self, line: &str) -> Option<Pairs> {
        match self {
            Self::Text => None,
            Self::Json => {
                let object: Map<String, Value> = serde_json::from_str(line).ok()?;
                let text = |it: Value| it.as_str().map_or_else(|| it.to_string(), str::to_owned);
                Some(object.into_iter().map(|(name, value)| (name, text(value))).collect())
            }
            Self::Logfmt => line.contains('=').then(|| logfmt(line)),
            Self::Syslog => SYSLOG.iter().find_map(|layout| groups(layout, line)),
            Self::Regex(layout) => groups(layout, line),
        }
    }
}

fn logfmt(line: &str) -> Pairs {
    let pairs = LOGFMT_PAIR.captures_iter(line).map(|pair| {
        let value = pair.get(2).map_or("", |value| value.as_str());
        (pair[1].to_owned(), serde_json::from_str(value).unwrap_or_else(|_| value.to_owned()))
    });
    pairs.collect()
}

fn groups(layout: &Regex, line: &str) -> Option<Pairs> {
    let found = layout.captures(line)?;
    let pair = |name: &str| Some((name.to_owned(), found.name(name)?.as_str().to_owned()));
    Some(layout.capture_names().flatten().filter_map(pair).collect())
}

/// Removes and returns the first field that has one of `names` and a valid value.
fn take<T>(pairs: &mut Pairs, names: &[&str], read: impl Fn(&str) -> Option<T>) -> Option<T> {
    take_if(pairs, |name| names.contains(&name), read)
}

fn take_if<T>(
    pairs: &mut Pairs,
    is_wanted: impl Fn(&str) -> bool,
    read: impl Fn(&str) -> Option<T>,
) -> Option<T> {
    let mut named = pairs.iter().enumerate().filter(|(_, (name, _))| is_wanted(name));
    let (place, value) = named.find_map(|(place, (_, text))| Some((place, read(text)?)))?;
    pairs.remove(place);
    Some(value)
}

/// Returns the level in `"log": {"level": …}`, as the Elastic Common Schema nests it.
fn nested_level(pairs: &Pairs) -> Option<Level> {
    let (_, log) = pairs.iter().find(|(name, text)| name == "log" && text.starts_with('{'))?;
    level::named(serde_json::from_str::<Value>(log).ok()?.get("level")?.as_str()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the Unix time in seconds, the level and the text. The current time is second 7.
    fn check(format: &str, line: &str, expected: &str) {
        let record = format.parse::<LineFormat>().unwrap().record(line, "a.log", 7_000_000);
        let Record { time_us, level, text, .. } = record;
        assert_eq!(format!("{} {} {}", time_us / 1_000_000, level.name(), text.line()), expected);
    }

    #[test]
    fn text_stays_whole() {
        check("text", "an error", "7 INFO an error");
        check("text", "1970-01-01T00:00:03Z ERROR b", "3 ERROR 1970-01-01T00:00:03Z ERROR b");
    }

    #[test]
    fn time_level_and_message_are_found_among_fields() {
        check("json", r#"{"ts":3.5,"level":"warn","msg":"a b","n":[1]}"#, "3 WARN a b n=[1]");
        check(
            "logfmt",
            r#"level=error msg="a \"b\"" ts=x n=1 up"#,
            r#"7 ERROR a "b" ts=x n=1 up="#,
        );
        check(r"^(?<user>\w+): (?<message>.*)", "ann: DEBUG a", "7 DEBUG DEBUG a user=ann");
    }

    #[test]
    fn both_syslog_formats_are_parsed() {
        let expected = |level| format!("3 {level} no host=h program=sshd pid=9");
        check("syslog", "1970-01-01T01:00:03+01:00 h sshd[9]: no", &expected("INFO"));
        check("syslog", "<34>1 1970-01-01T00:00:03Z h sshd 9 ID - no", &expected("ERROR"));
    }

    #[test]
    fn levels_have_many_spellings() {
        for (level, names) in [
            ("ERROR", "emerg EMERGENCY alert crit Critical err Error fatal SEVERE 50 60"),
            ("WARN", "warn Warning WRN 40"),
            ("INFO", "notice info Informational 30"),
            ("DEBUG", "debug dbg FINE 20"),
            ("TRACE", "trace FINEST 10"),
        ] {
            for name in names.split(' ') {
                check("logfmt", &format!("level={name} msg=a"), &format!("7 {level} a"));
            }
        }
        check("text", "[core:crit] a", "7 ERROR [core:crit] a");
        check("text", "kernel EMERG a", "7 ERROR kernel EMERG a");
        check("text", "an alert is FINE", "7 INFO an alert is FINE");
    }

    #[test]
    fn levels_are_found_in_the_fields_of_common_libraries() {
        for (fields, expected) in [
            (r#""log.level":"err""#, "ERROR a"),
            (r#""log":{"level":"warn"}"#, r#"WARN a log={"level":"warn"}"#),
            (r#""levelname":"INFO","level":20"#, "INFO a level=20"),
            (r#""levelno":30"#, "WARN a"),
            (r#""Level":"Error""#, "ERROR a"),
            (r#""severity":4"#, "WARN a"),
            (r#""severityNumber":17"#, "ERROR a"),
            (r#""level":3"#, "INFO a level=3"),
            (r#""priority":1"#, "INFO a priority=1"),
        ] {
            check("json", &format!(r#"{{"msg":"a",{fields}}}"#), &format!("7 {expected}"));
        }
        let journal = r#"{"PRIORITY":"3","MESSAGE":"a","__REALTIME_TIMESTAMP":"981173106000000"}"#;
        check("json", journal, "981173106 ERROR a");
        check("json", r#"{"short_message":"a","level":4}"#, "7 WARN a");
    }

    #[test]
    fn syslog_lines_may_lack_parts() {
        for (rest, expected) in [
            ("su[9]: failed: no", "failed: no program=su pid=9"),
            ("su: failed: no", "failed: no program=su"),
            ("web1 disk is full", "disk is full host=web1"),
            ("disk is full", "disk is full"),
        ] {
            let line = format!("<34>1970-01-01T00:00:03Z {rest}");
            check("syslog", &line, &format!("3 ERROR {expected}"));
        }
        check("syslog", "<12>disk is full", "7 WARN disk is full");
        check("syslog", "1970-01-01T00:00:03Z ERROR: a", "3 ERROR a program=ERROR");
        check("syslog", "<15>su: a", "7 DEBUG a program=su");
    }

    #[test]
    fn a_line_of_another_layout_is_text() {
        for format in ["json", "logfmt", "syslog", "^(?<n>1)"] {
            check(format, "  at Main.java", "7 INFO   at Main.java");
        }
        assert!("xml".parse::<LineFormat>().is_err());
    }
}
