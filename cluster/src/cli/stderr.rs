//! Writes errors, warnings and notes to standard error.

use std::io::{self, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};

use chrono::{DateTime, SecondsFormat};
use rainstorm_base::time::SystemClock;
use rainstorm_core::escape;
use serde_json::json;

static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Makes each later message a line of JSON, with the same fields as a log line.
pub(crate) fn write_json_from_now_on() {
    IS_JSON.store(true, Ordering::Relaxed);
}

/// Writes to standard error, with control characters escaped. A closed standard error is ignored.
pub(crate) fn write_stderr(text: &str) {
    let text =
        if IS_JSON.load(Ordering::Relaxed) { as_json(text).into() } else { escape::text(text) };
    let _ = io::stderr().lock().write_all(text.as_bytes());
}

fn as_json(text: &str) -> String {
    let (level, message) = match text.split_once(": ") {
        Some(("error", message)) => ("ERROR", message),
        Some(("warning", message)) => ("WARN", message),
        _ => ("INFO", text),
    };
    let time = DateTime::from_timestamp_micros(SystemClock::now_us()).unwrap_or_default();
    let time = time.to_rfc3339_opts(SecondsFormat::Micros, true);
    let message = message.trim_end();
    format!(
        "{}\n",
        json!({ "timestamp": time, "level": level, "message": message, "target": "rainstorm" })
    )
}
