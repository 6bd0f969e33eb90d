//! The small built-in connectors. [`values`] is a short example of a source, and [`blackhole`] of
//! a sink.

pub mod blackhole;
pub mod datagen;
pub mod http;
pub mod nexmark;
pub mod print;
mod random;
mod row_numbers;
pub mod system;
#[cfg(test)]
mod tests;
pub mod values;
mod webhook;

use rainstorm_core::connector::BuiltInConnectors;

inventory::submit!(BuiltInConnectors(&[
    &blackhole::Blackhole,
    &datagen::Datagen,
    &http::Http,
    &nexmark::Nexmark,
    &print::Print,
    &system::System,
    &values::Values,
    &webhook::Webhook,
]));
