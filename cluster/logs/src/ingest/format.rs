//! The line formats of other services.

use std::str::FromStr;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Map, Value};

use super::timestamp;
use crate::record::{Level, Record, Text};

/// The number of leading words that are searched for a level.
const WORDS_OF_LEVEL: usize = 12;

/// RFC 5424, and RFC 3164 as files have it: mostly without a priority, and often with a full date.
static SYSLOG: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    [
        r"^<(?<priority>\d{1,3})>1 (?<ts>\S+) (?:-|(?<host>\S+)) (?:-|(?<program>\S+)) (?:-|(?<pid>\S+)) \S+ (?:-|(?<data>(?:\[(?:[^\]\\]|\\.)*\])+)) ?(?<message>.*)$",
        r"^(?:<(?<priority>\d{1,3})>)?(?<ts>\w{3} +\d+ [\d:.]+|\d{4}-\S+) (?<host>\S+) (?<program>[^\s:\[]+)(?:\[(?<pid>\d+)\])?: ?(?<message>.*)$",
    ]
    .map(|text| Regex::new(text).expect("the pattern is valid"))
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
        let time_names = ["ts", "time", "timestamp", "@timestamp"];
        let time_us = take(&mut pairs, &time_names, |text| timestamp::parse(text, now_us));
        let time_us = time_us.or_else(|| timestamp::leading(line, now_us)).unwrap_or(now_us);
        let level = take(&mut pairs, &["level", "lvl", "severity"], |it| named(&it.to_uppercase()));
        let priority: &[_] = if matches!(self, Self::Syslog) { &["priority"] } else { &[] };
        let level = level.or_else(|| take(&mut pairs, priority, of_priority));
        let message = take(&mut pairs, &["message", "msg"], |text| Some(text.to_owned()));
        let message = message.as_deref().unwrap_or(line);
        let level = level.or_else(|| in_words(message)).unwrap_or(Level::Info);
        let mut text = Text::new(format_args!("{message}"));
        for (name, value) in pairs {
            text.add(&name, format_args!("{value}"));
        }
        Record { time_us, level, target: file.to_owned().into(), text }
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
    let mut named = pairs.iter().enumerate().filter(|(_, (name, _))| names.contains(&&**name));
    let (place, value) = named.find_map(|(place, (_, text))| Some((place, read(text)?)))?;
    pairs.remove(place);
    Some(value)
}

/// Parses a level name. The numbers are those of pino and Bunyan.
fn named(word: &str) -> Option<Level> {
    match word {
        "PANIC" | "FATAL" | "CRITICAL" | "ERROR" | "50" | "60" => Some(Level::Error),
        "WARN" | "WARNING" | "40" => Some(Level::Warn),
        "INFO" | "NOTICE" | "30" => Some(Level::Info),
        "DEBUG" | "20" => Some(Level::Debug),
        "TRACE" | "10" => Some(Level::Trace),
        _ => None,
    }
}

fn in_words(line: &str) -> Option<Level> {
    let words = line.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
    words.take(WORDS_OF_LEVEL).find_map(named)
}

fn of_priority(digits: &str) -> Option<Level> {
    Some(match digits.parse::<u8>().ok()? % 8 {
        0..=3 => Level::Error,
        4 => Level::Warn,
        5 | 6 => Level::Info,
        _ => Level::Debug,
    })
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
    fn a_line_of_another_layout_is_text() {
        for format in ["json", "logfmt", "syslog", "^(?<n>1)"] {
            check(format, "  at Main.java", "7 INFO   at Main.java");
        }
        assert!("xml".parse::<LineFormat>().is_err());
    }
}
