//! Conversion of search requests and lines to and from protobuf.

use rainstorm_proto::logs as proto;

use crate::record::{Level, Record, Text};
use crate::search::pattern::{BadPattern, Pattern};
use crate::search::query::{Query, Selection};
use crate::search::{Found, Search};

/// Validates a request.
///
/// # Errors
/// If its pattern is invalid.
pub fn check(request: &proto::SearchRequest) -> Result<(), BadPattern> {
    search(request).map(drop)
}

/// Creates the search for a request, ignoring its field `last`.
///
/// # Errors
/// If its pattern is invalid.
pub(super) fn search(request: &proto::SearchRequest) -> Result<Search, BadPattern> {
    let pattern = request.pattern.as_ref();
    let pattern = pattern.map(|text| Pattern::new(text, request.ignore_case)).transpose()?;
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    let selection = Selection {
        level: level_from_wire(request.level()).unwrap_or(Level::Trace),
        since_us: request.since_us.unwrap_or(i64::MIN),
        until_us: request.until_us.unwrap_or(i64::MAX),
        job: text(&request.job_id),
        operator: text(&request.operator),
    };
    let (before, after) = (request.before as usize, request.after as usize);
    let query = Query { selection, pattern, is_inverted: request.invert, before, after };
    let search = Search::new(query, request.count).starting_at(request.from.unwrap_or(0));
    Ok(if request.by_time { search.by_time() } else { search })
}

/// Encodes a level.
pub fn level_to_wire(level: Level) -> proto::Level {
    match level {
        Level::Error => proto::Level::Error,
        Level::Warn => proto::Level::Warn,
        Level::Info => proto::Level::Info,
        Level::Debug => proto::Level::Debug,
        Level::Trace => proto::Level::Trace,
    }
}

fn level_from_wire(level: proto::Level) -> Option<Level> {
    match level {
        proto::Level::Unspecified => None,
        proto::Level::Error => Some(Level::Error),
        proto::Level::Warn => Some(Level::Warn),
        proto::Level::Info => Some(Level::Info),
        proto::Level::Debug => Some(Level::Debug),
        proto::Level::Trace => Some(Level::Trace),
    }
}

pub(super) fn line_to_wire(found: &Found) -> proto::Line {
    let Found { number, is_match, is_apart, .. } = *found;
    let node = found.node.to_string();
    proto::Line { node, is_match, is_apart, number, ..record_to_wire(&found.record) }
}

/// Encodes a record as a line without a node or number.
pub fn record_to_wire(record: &Record) -> proto::Line {
    let Record { time_us, level, target, text } = record;
    let field =
        |(name, value): (&str, &str)| proto::Field { name: name.into(), value: value.into() };
    proto::Line {
        time_us: *time_us,
        level: level_to_wire(*level).into(),
        target: target.clone().into_owned(),
        message: text.message().to_owned(),
        fields: text.fields().map(field).collect(),
        ..proto::Line::default()
    }
}

pub(super) fn line_from_wire(line: proto::Line) -> Found {
    let mut text = Text::new(format_args!("{}", line.message));
    for proto::Field { name, value } in &line.fields {
        text.add(name, format_args!("{value}"));
    }
    let level = level_from_wire(line.level()).unwrap_or(Level::Info);
    let (node, target) = (line.node.into(), line.target.into());
    let record = Record { time_us: line.time_us, level, target, text };
    Found { node, number: line.number, record, is_match: line.is_match, is_apart: line.is_apart }
}
