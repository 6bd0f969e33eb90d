//! Operators without state.

pub(super) mod adapter;
pub(super) mod changelog_encode;
pub(super) mod convert_watermark;
pub(super) mod filter;
pub(super) mod project;
pub(super) mod python_call;
pub(super) mod replace_watermark;
pub(super) mod unnest;
