//! Folds the deltas of a primary-key table into base files.
