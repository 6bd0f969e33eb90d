//! The two engines that can run a plan.

/// What will run a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Engine {
    /// DataFusion, once all rows are there.
    Batch,
    /// A job.
    Streaming,
}
