//! Parses the values of flags.

use std::time::Duration;

use rainstorm_base::units::{parse_duration, parse_size};

/// Parses the value of a duration flag.
pub(super) fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text).ok_or_else(|| "expected a duration such as '30 s' or '10 min'".to_owned())
}

/// Parses the value of a size flag into bytes.
pub(super) fn size(text: &str) -> Result<u64, String> {
    parse_size(text)
        .ok_or_else(|| format!("expected a size such as '512 mb' or '4 gb', not '{text}'"))
}

/// Parses the optional value of `--restore`, which a file name is easily mistaken for.
pub(super) fn checkpoint_number(text: &str) -> Result<u64, &'static str> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or("expected a checkpoint number of 1 or more; put the file before --restore")
}

/// Parses NAME=VALUE.
pub(super) fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => {
            Ok((name.trim().to_owned(), value.to_owned()))
        }
        _ => Err("expected NAME=VALUE".to_owned()),
    }
}
