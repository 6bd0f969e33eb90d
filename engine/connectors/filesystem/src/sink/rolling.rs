//! Flink's rolling policy options, which say when a sink starts a new file.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::connector::options::{OptionError, OptionResult, parse_millis};

const ROLLOVER: &str = "sink.rolling-policy.rollover-interval";
const CHECK: &str = "sink.rolling-policy.check-interval";

/// Returns the age at which a new file is started, if one is set. The check interval is validated
/// but not used, because the age is checked for every batch.
pub(crate) fn rollover(options: &BTreeMap<String, String>) -> OptionResult<Option<Duration>> {
    duration(options, CHECK)?;
    duration(options, ROLLOVER)
}

/// Parses an option that is a positive duration.
pub(crate) fn duration(
    options: &BTreeMap<String, String>,
    key: &str,
) -> OptionResult<Option<Duration>> {
    let Some(text) = options.get(key) else { return Ok(None) };
    let duration = parse_millis(text).filter(|duration| !duration.is_zero());
    duration
        .map(Some)
        .ok_or_else(|| OptionError::invalid_value(key, text, "a duration such as '30 min'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(options: &[(&str, &str)]) -> BTreeMap<String, String> {
        options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn intervals_have_units() {
        let interval = |text| rollover(&options(&[(ROLLOVER, text)]));
        assert_eq!(interval("30 min").unwrap(), Some(Duration::from_mins(30)));
        assert_eq!(interval("250").unwrap(), Some(Duration::from_millis(250)));
        assert_eq!(interval("1d").unwrap(), Some(Duration::from_hours(24)));
        assert!(interval("500 us").is_err());
        assert!(interval("0 s").is_err() && interval("soon").is_err());
        assert!(rollover(&options(&[(CHECK, "often")])).is_err());
        assert_eq!(rollover(&options(&[(CHECK, "1 min")])).unwrap(), None);
    }
}
