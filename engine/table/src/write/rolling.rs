//! Flink's rolling policy options, which say when a sink starts a new file.

use std::time::Duration;

use rainstorm_core::connector::options::parse_millis;
use rainstorm_core::option::{OptionResult, OptionSpec, Options};

use crate::specs::{CHECK_INTERVAL, ROLLOVER_INTERVAL};

/// Returns the age at which a new file is started, if one is set. The check interval is validated
/// but not used, because the age is checked for every batch.
pub(crate) fn rollover(options: &Options) -> OptionResult<Option<Duration>> {
    duration(options, &CHECK_INTERVAL)?;
    duration(options, &ROLLOVER_INTERVAL)
}

/// Returns an option that is a positive duration.
pub(crate) fn duration(options: &Options, option: &OptionSpec) -> OptionResult<Option<Duration>> {
    let parse = |text: &str| parse_millis(text).filter(|duration| !duration.is_zero());
    options.parsed(option, "a duration such as '30 min'", parse)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(option: &OptionSpec, value: &str) -> OptionResult<Option<Duration>> {
        rollover(&Options::new(&[(option.key.to_owned(), value.to_owned())].into()))
    }

    #[test]
    fn intervals_have_units() {
        let interval = |text| with(&ROLLOVER_INTERVAL, text);
        assert_eq!(interval("30 min").unwrap(), Some(Duration::from_mins(30)));
        assert_eq!(interval("250").unwrap(), Some(Duration::from_millis(250)));
        assert_eq!(interval("1d").unwrap(), Some(Duration::from_hours(24)));
        assert!(interval("500 us").is_err());
        assert!(interval("0 s").is_err() && interval("soon").is_err());
        assert!(with(&CHECK_INTERVAL, "often").is_err());
        assert_eq!(with(&CHECK_INTERVAL, "1 min").unwrap(), None);
    }
}
