//! Definitions of tumbling, hopping and cumulating windows.

use arrow::datatypes::Schema;

use super::check::check_columns;
use super::fields::variants;
use crate::wording::describe_ms;
use crate::{Error, Result};

/// The shape of time windows. Each is `[start, end)`, aligned to the Unix epoch plus an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum Window {
    /// Consecutive, non-overlapping windows of `size_ms`.
    Tumble {
        /// Length in milliseconds, positive.
        size_ms: i64,
        /// Offset from the Unix epoch in milliseconds.
        offset_ms: i64,
    },
    /// Windows of `size_ms` that start every `slide_ms`.
    Hop {
        /// Length in milliseconds, a multiple of the slide.
        size_ms: i64,
        /// Distance between two starts in milliseconds, positive.
        slide_ms: i64,
        /// Offset from the Unix epoch in milliseconds.
        offset_ms: i64,
    },
    /// Windows that start every `size_ms` and grow by `step_ms` until they are `size_ms` long.
    Cumulate {
        /// The longest window's length in milliseconds, a multiple of the step.
        size_ms: i64,
        /// Growth in milliseconds, positive.
        step_ms: i64,
        /// Offset from the Unix epoch in milliseconds.
        offset_ms: i64,
    },
}

variants!(Window {
    Tumble { size_ms, offset_ms },
    Hop { size_ms, slide_ms, offset_ms },
    Cumulate { size_ms, step_ms, offset_ms },
});

impl Window {
    /// Checks the lengths.
    ///
    /// # Errors
    /// `Invalid` if a length is not positive, or the size is not a multiple of the slide or step.
    pub fn validate(self) -> Result<()> {
        let (size_ms, part_ms, part) = match self {
            Self::Tumble { size_ms, .. } => (size_ms, size_ms, "size"),
            Self::Hop { size_ms, slide_ms, .. } => (size_ms, slide_ms, "slide"),
            Self::Cumulate { size_ms, step_ms, .. } => (size_ms, step_ms, "step"),
        };
        if part_ms <= 0 || size_ms <= 0 {
            return Err(Error::Invalid(format!(
                "window lengths must be positive: {size_ms} ms with {part} {part_ms} ms"
            )));
        }
        if size_ms % part_ms != 0 {
            return Err(Error::Invalid(format!(
                "a window's size must be a multiple of its {part}: {size_ms} ms and {part_ms} ms"
            )));
        }
        Ok(())
    }

    fn signature(self) -> String {
        match self {
            Self::Tumble { size_ms, offset_ms } => format!("tumble {size_ms} {offset_ms}"),
            Self::Hop { size_ms, slide_ms, offset_ms } => {
                format!("hop {size_ms} {slide_ms} {offset_ms}")
            }
            Self::Cumulate { size_ms, step_ms, offset_ms } => {
                format!("cumulate {size_ms} {step_ms} {offset_ms}")
            }
        }
    }
}

impl std::fmt::Display for Window {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (name, lengths, offset) = match *self {
            Self::Tumble { size_ms, offset_ms } => ("Tumble", vec![size_ms], offset_ms),
            Self::Hop { size_ms, slide_ms, offset_ms } => {
                ("Hop", vec![slide_ms, size_ms], offset_ms)
            }
            Self::Cumulate { size_ms, step_ms, offset_ms } => {
                ("Cumulate", vec![step_ms, size_ms], offset_ms)
            }
        };
        let mut parts: Vec<String> = lengths.into_iter().map(describe_ms).collect();
        if offset != 0 {
            parts.push(format!("offset {}", describe_ms(offset)));
        }
        write!(f, "{name}({})", parts.join(", "))
    }
}

/// A window shape and the time attribute that assigns rows to windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowSpec {
    /// By the event time in column `time`, a timestamp of any unit without time zone. A row whose
    /// windows have all fired is late: it is dropped and counted.
    EventTime {
        /// The shape of the windows.
        window: Window,
        /// Index of the event-time column.
        time: usize,
    },
    /// By the processing time at which the row arrives.
    ProcessingTime {
        /// The shape of the windows.
        window: Window,
    },
    /// By window bounds that an upstream window operator attached to the rows. A window fires when
    /// the watermark reaches `end - 1 ms`.
    Attached {
        /// Index of the column of window starts.
        start: usize,
        /// Index of the column of window ends.
        end: usize,
    },
}

variants!(WindowSpec {
    EventTime { window, time },
    ProcessingTime { window },
    Attached { start, end },
});

impl WindowSpec {
    pub(super) fn check_over(self, rows: &Schema) -> Result<()> {
        match self {
            Self::EventTime { window, time } => {
                check_columns(&[time], rows, "an event time").and(window.validate())
            }
            Self::ProcessingTime { window } => window.validate(),
            Self::Attached { start, end } => check_columns(&[start, end], rows, "a window"),
        }
    }

    pub(super) fn explain_over(self, rows: &Schema) -> String {
        let name = |column| rows.field(column).name();
        match self {
            Self::EventTime { window, time } => format!("{window} of {}", name(time)),
            Self::ProcessingTime { window } => format!("{window} of processing time"),
            Self::Attached { start, end } => format!("window [{}, {})", name(start), name(end)),
        }
    }

    pub(super) fn signature_over(self, rows: &Schema) -> String {
        let name = |column| rows.field(column).name();
        match self {
            Self::EventTime { window, time } => format!("{} {}", window.signature(), name(time)),
            Self::ProcessingTime { window } => format!("{} clock", window.signature()),
            Self::Attached { start, end } => format!("{}..{}", name(start), name(end)),
        }
    }
}
