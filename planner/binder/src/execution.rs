//! The two engines that can run a plan.

/// The engine that will run a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    /// DataFusion's batch engine, for bounded input.
    Batch,
    /// A streaming job.
    Streaming,
}
