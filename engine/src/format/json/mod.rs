//! The `json` format: one object per line of a file, or per message.

mod flat;
mod message;
mod missing;
mod nested_text;
mod null_fields;
pub(crate) mod options;
pub(crate) mod reader;
mod reason;
pub(crate) mod rows;
mod text_first;
pub(crate) mod values;
pub(crate) mod writer;

pub(crate) use self::message::JsonFormat;
