//! The levels of other services: their names, their numbers and the fields that hold them.

use crate::record::Level;

/// The number of leading words that are searched for a level.
const WORDS_OF_LEVEL: usize = 12;

/// The fields that hold the name of a level, in any letter case.
pub(super) const FIELDS: &[&str] = &[
    "level",
    "lvl",
    "severity",
    "log.level",
    "loglevel",
    "log_level",
    "levelname",
    "level_name",
    "severitytext",
    "severity_text",
    "@level",
    "@l",
];

/// Parses the name of a level in any letter case.
pub(super) fn named(name: &str) -> Option<Level> {
    let name = name.trim().to_ascii_uppercase();
    // These are levels only in a field. In a message they are more likely ordinary words.
    in_capitals(&name).or(match name.as_str() {
        "E" | "F" | "C" => Some(Level::Error),
        "W" => Some(Level::Warn),
        "I" | "INFORMATION" | "INFORMATIONAL" | "CONFIG" => Some(Level::Info),
        "D" | "FINE" | "VERBOSE" | "VRB" => Some(Level::Debug),
        "T" | "SILLY" => Some(Level::Trace),
        _ => None,
    })
}

/// Parses a level that is written in capitals.
pub(super) fn in_capitals(word: &str) -> Option<Level> {
    match word {
        "EMERG" | "EMERGENCY" | "PANIC" | "DPANIC" | "ALERT" | "FATAL" | "FATA" | "FTL"
        | "CRIT" | "CRITICAL" | "SEVERE" | "ERR" | "ERRO" | "ERROR" | "EROR" => Some(Level::Error),
        "WARN" | "WARNING" | "WRN" => Some(Level::Warn),
        "INFO" | "INF" | "NOTICE" => Some(Level::Info),
        "DEBUG" | "DEBU" | "DBUG" | "DBG" => Some(Level::Debug),
        "TRACE" | "TRC" | "FINER" | "FINEST" => Some(Level::Trace),
        _ => None,
    }
}

/// Finds a level among the first words of a message. It is in capitals, or it ends a bracket as in
/// nginx's `[crit]` and Apache's `[core:warn]`.
pub(super) fn in_words(message: &str) -> Option<Level> {
    let is_separator = |c: char| !c.is_ascii_alphabetic();
    let words = message.split_inclusive(is_separator);
    let words = words.map(|part| (part.trim_end_matches(is_separator), part.ends_with(']')));
    words.filter(|(word, _)| !word.is_empty()).take(WORDS_OF_LEVEL).find_map(|(word, ends)| {
        if ends { in_capitals(&word.to_ascii_uppercase()) } else { in_capitals(word) }
    })
}

/// Parses a level number of pino or Bunyan.
pub(super) fn of_pino(digits: &str) -> Option<Level> {
    match digits {
        "50" | "60" => Some(Level::Error),
        "40" => Some(Level::Warn),
        "30" => Some(Level::Info),
        "20" => Some(Level::Debug),
        "10" => Some(Level::Trace),
        _ => None,
    }
}

/// Parses a level number of Python's `logging`.
pub(super) fn of_python(digits: &str) -> Option<Level> {
    Some(match digits.parse::<u8>().ok()? {
        0..10 => Level::Trace,
        10..20 => Level::Debug,
        20..30 => Level::Info,
        30..40 => Level::Warn,
        _ => Level::Error,
    })
}

/// Parses a severity number of OpenTelemetry.
pub(super) fn of_open_telemetry(digits: &str) -> Option<Level> {
    match digits.parse::<u8>().ok()? {
        1..=4 => Some(Level::Trace),
        5..=8 => Some(Level::Debug),
        9..=12 => Some(Level::Info),
        13..=16 => Some(Level::Warn),
        17..=24 => Some(Level::Error),
        _ => None,
    }
}

/// Parses a syslog severity, which is a number from 0 to 7.
pub(super) fn of_severity(digits: &str) -> Option<Level> {
    of_priority(digits).filter(|_| digits.len() == 1 && digits < "8")
}

/// Parses a syslog priority, which is eight times the facility plus the severity.
pub(super) fn of_priority(digits: &str) -> Option<Level> {
    Some(match digits.parse::<u8>().ok()? % 8 {
        0..=3 => Level::Error,
        4 => Level::Warn,
        5 | 6 => Level::Info,
        _ => Level::Debug,
    })
}
