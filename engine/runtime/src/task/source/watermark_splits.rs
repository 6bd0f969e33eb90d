//! The splits that determine a source's watermark, to explain late rows and windows that do not
//! fire.

use rainstorm_core::time::TimestampMs;

/// A split and its watermark.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SplitWatermark {
    /// The name that users know the split by, such as a file's path.
    pub split: String,
    /// `TimestampMs::MIN` before the split's first row.
    pub watermark: TimestampMs,
}

/// The splits that determine the watermark of one source task.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WatermarkSplits {
    /// The split that raised the watermark to its current value. `None` if the watermark has not
    /// risen, or was restored from a checkpoint that no longer has the split.
    pub advanced_by: Option<SplitWatermark>,
    /// The unfinished split with the lowest watermark. Idle splits do not count.
    pub held_by: Option<SplitWatermark>,
}
