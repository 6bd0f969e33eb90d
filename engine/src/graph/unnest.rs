//! Rows for the elements of arrays.

/// Output columns: those of the input, with elements in the places of arrays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnnestSpec {
    /// Indices of the arrays. Several go side by side, the shorter ones filled up with nulls.
    pub arrays: Vec<usize>,
    /// Whether an array that is null counts as one with a null in it, and not as an empty one.
    pub keeps_nulls: bool,
}
