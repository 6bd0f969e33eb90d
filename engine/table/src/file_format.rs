//! The format of a table's files.

use arrow::datatypes::Field;
use rainstorm_core::Result;
use rainstorm_core::format::message::{Framing, MessageFormat};
use rainstorm_core::format::message_formats;
use rainstorm_core::option::{OptionError, OptionResult, suggest};
use rainstorm_formats::{Format, ValueRules};

/// The formats that have file readers and writers of their own.
const NATIVE: [Format; 3] = [Format::Csv, Format::Json, Format::Parquet];

/// The value of the option `format`.
#[derive(Debug, Clone, Copy)]
pub enum FileFormat {
    Native(Format),
    /// Any other format. A file holds its messages as its [`Framing`] says.
    Messages(&'static dyn MessageFormat),
}

impl PartialEq<Format> for FileFormat {
    fn eq(&self, other: &Format) -> bool {
        matches!(self, Self::Native(format) if format == other)
    }
}

impl FileFormat {
    pub fn named(name: &str) -> OptionResult<Self> {
        let all =
            || NATIVE.map(Self::Native).into_iter().chain(message_formats().map(Self::Messages));
        all().find(|format| format.name() == name).ok_or_else(|| {
            let mut names: Vec<_> = all().map(Self::name).collect();
            names.sort_unstable();
            names.dedup();
            OptionError::invalid_value("format", name, &format!("one of {}", names.join(", ")))
                .with_suggestion(suggest(name, names.into_iter()))
        })
    }

    /// Returns the name, which is also the extension of written files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Native(format) => format.name(),
            Self::Messages(format) => format.name(),
        }
    }

    /// Returns the message format, unless the format is native.
    pub fn messages(self) -> Option<&'static dyn MessageFormat> {
        if let Self::Messages(format) = self { Some(format) } else { None }
    }

    /// Returns whether the files hold changes, whose order matters.
    pub fn has_changes(self) -> bool {
        self.messages().is_some_and(MessageFormat::has_changes)
    }

    /// Returns whether records end with a line break.
    pub fn has_lines(self) -> bool {
        self != Format::Parquet && self.messages().is_none_or(|it| it.framing() == Framing::Lines)
    }

    /// Returns whether the format compresses parts of a file itself.
    pub(super) fn has_own_compression(self) -> bool {
        self == Format::Parquet
            || self.messages().is_some_and(|it| it.framing() == Framing::AvroContainer)
    }

    /// Rejects a column that a native format does not support. Codecs check their own columns.
    pub fn check_column(self, field: &Field, rules: ValueRules) -> Result<()> {
        match self {
            Self::Native(format) => format.check_column(field, rules),
            Self::Messages(_) => Ok(()),
        }
    }
}
