//! The declaration of an option.

/// The values that an option accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum OptionType {
    /// Any string.
    String,
    /// `true` or `false`.
    Boolean,
    /// An integer.
    Integer,
    /// A duration, such as `30 s`.
    Duration,
    /// A number of bytes, such as `64 MB`.
    Size,
    /// Strings separated by semicolons.
    List,
    /// One of these words, in any case.
    Choice(&'static [&'static str]),
    /// A URL or a local path. The planner makes a relative path absolute.
    Path,
}

/// An option of a connector or a format. Validation, completion and the reference pages read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct OptionSpec {
    /// The key. One `*` stands for any text, as in `properties.*`. The keys of a format have no
    /// prefix: `field-delimiter` is written `csv.field-delimiter` or `value.csv.field-delimiter`.
    pub key: &'static str,
    /// The values that it accepts.
    pub kind: OptionType,
    /// The value if it is not set.
    pub default: Option<&'static str>,
    /// A sentence for the reference pages.
    pub description: &'static str,
    /// Whether the value is never shown.
    pub is_secret: bool,
}

impl OptionSpec {
    /// Declares an option without a default.
    #[must_use]
    pub const fn new(key: &'static str, kind: OptionType, description: &'static str) -> Self {
        Self { key, kind, default: None, description, is_secret: false }
    }

    /// Sets the default.
    #[must_use]
    pub const fn or(self, default: &'static str) -> Self {
        Self { default: Some(default), ..self }
    }

    /// Marks the value as a password.
    #[must_use]
    pub const fn secret(self) -> Self {
        Self { is_secret: true, ..self }
    }

    /// Returns whether `key` names this option.
    #[must_use]
    pub fn matches(&self, key: &str) -> bool {
        match self.key.split_once('*') {
            Some((start, end)) => {
                key.strip_prefix(start).is_some_and(|rest| rest.ends_with(end) && rest != end)
            }
            None => key == self.key,
        }
    }
}
