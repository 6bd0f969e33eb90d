//! Formats log lines as text or JSON.

use chrono::DateTime;
use rainstorm_core::escape;
use rainstorm_logs::{Found, Record};
use serde_json::Value;

use crate::cli::args::LogFormat;

/// Fields that are top-level keys in JSON, instead of members of `fields`.
const TASK_FIELDS: [&str; 4] = ["job_id", "operator", "subtask", "attempt"];

/// Formats log lines.
#[derive(Debug)]
pub(super) struct LineFormatter {
    pub(super) format: LogFormat,
    /// The fields to print; empty for all.
    pub(super) fields: Vec<String>,
    /// Whether `--` separates groups of context lines.
    pub(super) has_gaps: bool,
}

impl LineFormatter {
    /// Appends a line to `out`.
    pub(super) fn write(&self, found: &Found, is_first: bool, out: &mut Vec<u8>) {
        match self.format {
            LogFormat::Json => out.extend(self.json(found).into_bytes()),
            LogFormat::Text => {
                if self.has_gaps && found.is_apart && !is_first {
                    out.extend(b"--\n");
                }
                self.text(found, out);
            }
        }
        out.push(b'\n');
    }

    fn text(&self, found: &Found, out: &mut Vec<u8>) {
        let Found { node, record, .. } = found;
        if self.fields.is_empty() {
            let (time, level) = (time(record, "%Y-%m-%d %H:%M:%S%.3f"), record.level.name());
            out.extend(format!("{time} {level:5} {}  ", escape::line(node)).into_bytes());
            push_plain(record.text.line(), out);
            return;
        }
        for (index, name) in self.fields.iter().enumerate() {
            if index > 0 {
                out.push(b' ');
            }
            push_plain(&value(found, name).unwrap_or_default(), out);
        }
    }

    fn json(&self, found: &Found) -> String {
        let known = |name: &str| Some((name.to_owned(), value(found, name)?.into()));
        if !self.fields.is_empty() {
            return object(self.fields.iter().filter_map(|name| known(name)));
        }
        let others = found.record.text.fields().filter(|(name, _)| !TASK_FIELDS.contains(name));
        let others = others.map(|(name, value)| (name.to_owned(), value.into())).collect();
        let all =
            ["ts", "node", "level", "target"].into_iter().chain(TASK_FIELDS).chain(["message"]);
        let all = all.filter_map(known);
        object(all.chain([("fields".to_owned(), Value::Object(others))]))
    }
}

/// Formats a JSON object and preserves the order of its members.
fn object(members: impl Iterator<Item = (String, Value)>) -> String {
    let members = members.map(|(name, value)| format!("{}:{value}", Value::from(name)));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

fn time(record: &Record, format: &str) -> String {
    let time = DateTime::from_timestamp_micros(record.time_us).unwrap_or_default();
    time.format(format).to_string()
}

fn value(found: &Found, name: &str) -> Option<String> {
    let Found { node, record, .. } = found;
    Some(match name {
        "ts" => time(record, "%Y-%m-%dT%H:%M:%S%.6fZ"),
        "node" => node.to_string(),
        "level" => record.level.name().to_owned(),
        "target" => record.target.clone().into_owned(),
        "message" => record.text.message().to_owned(),
        field => record.text.field(field)?.to_owned(),
    })
}

/// Appends `text` with control characters escaped and continuation lines indented, so that it can
/// neither imitate another line nor control the terminal.
fn push_plain(text: &str, out: &mut Vec<u8>) {
    for (index, line) in escape::text(text).split('\n').enumerate() {
        if index > 0 {
            out.extend(b"\n    ");
        }
        out.extend(line.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_logs::{Level, Text};

    use super::*;

    fn shown(format: LogFormat, fields: &[&str]) -> String {
        let mut text =
            Text::new(format_args!("it failed\n2001-02-03 04:05:06.000 INFO  all is well"));
        text.add("job_id", format_args!("flights"));
        text.add("error", format_args!("\x1b[31mred"));
        let time_us = 981_173_106_123_456;
        let record = Record { time_us, level: Level::Warn, target: "test".into(), text };
        let node = "worker-1".into();
        let found = Found { node, number: 1, record, is_match: true, is_apart: true };
        let fields = fields.iter().map(|name| (*name).to_owned()).collect();
        let mut out = Vec::new();
        let shown = LineFormatter { format, fields, has_gaps: true };
        shown.write(&found, true, &mut out);
        shown.write(&found, false, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_line_cannot_pretend_to_be_two() {
        let text = shown(LogFormat::Text, &[]);
        let line = "2001-02-03 04:05:06.123 WARN  worker-1  it failed\n    2001-02-03 04:05:06.000 INFO  \
                    all is well job_id=flights error=\\u{1b}[31mred\n";
        assert_eq!(text, format!("{line}--\n{line}"));
        assert_eq!(
            shown(LogFormat::Text, &["level", "job_id", "x"]).lines().next(),
            Some("WARN flights ")
        );
    }

    #[test]
    fn json_has_all_fields() {
        let json = shown(LogFormat::Json, &[]);
        let line: Value = serde_json::from_str(json.lines().next().unwrap()).unwrap();
        assert_eq!(line["ts"], "2001-02-03T04:05:06.123456Z");
        assert_eq!(
            (&line["job_id"], &line["fields"]["error"]),
            (&"flights".into(), &"\x1b[31mred".into())
        );
        assert_eq!(
            shown(LogFormat::Json, &["node", "x"]).lines().next(),
            Some("{\"node\":\"worker-1\"}")
        );
    }
}
