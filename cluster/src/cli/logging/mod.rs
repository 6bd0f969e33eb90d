//! Sets up `tracing`: one layer for standard error, and one for the node's stored log.

mod fields;
mod old_targets;

use std::io::IsTerminal as _;

use rainstorm_base::log_target::EVENTS;
use rainstorm_base::time::SystemClock;
use rainstorm_logs::{Capture, Queue, log_panics};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

use crate::cli::stderr::write_json_from_now_on;

/// Installs the global subscriber. With `as_json`, all that goes to standard error is JSON.
///
/// Standard error gets the lines from `level` up, or what `RAINSTORM_LOG` selects. The stored log of a
/// node in this process always gets Rainstorm's lines down to DEBUG, and others down to INFO.
pub(super) fn init(as_json: bool, level: LevelFilter) {
    let filter = std::env::var("RAINSTORM_LOG").ok().map(|filter| old_targets::translate(&filter));
    let shown = filter.and_then(|filter| EnvFilter::builder().parse(filter).ok());
    let shown = shown.unwrap_or_else(|| format!("{level},{EVENTS}=off").into());
    let to_stderr = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let to_stderr = if as_json {
        write_json_from_now_on();
        to_stderr.json().flatten_event(true).with_span_list(false).boxed()
    } else {
        to_stderr
            .fmt_fields(fields::EscapedFields)
            .with_ansi(std::io::stderr().is_terminal())
            .boxed()
    };
    let to_stderr = to_stderr.with_filter(shown);
    let logged =
        Targets::new().with_default(LevelFilter::INFO).with_target("rainstorm", LevelFilter::DEBUG);
    let to_log = Capture::new(Queue::global(), SystemClock::now_us).with_filter(logged);
    // A program that embeds this one may have installed its own subscriber.
    if tracing_subscriber::registry().with(to_stderr).with(to_log).try_init().is_ok() {
        log_panics(Queue::global(), SystemClock::now_us);
    }
}
