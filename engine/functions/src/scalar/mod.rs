//! Scalar functions that users call and that DataFusion lacks or defines differently.

pub(crate) mod any;
pub(crate) mod collection;
pub(crate) mod conditional;
pub(crate) mod current_watermark;
pub(crate) mod datetime;
pub(crate) mod digest;
pub(crate) mod element;
pub(crate) mod interval_arithmetic;
pub(crate) mod json;
pub(crate) mod math;
pub(crate) mod regexp;
pub(crate) mod string;
pub(crate) mod type_of;
