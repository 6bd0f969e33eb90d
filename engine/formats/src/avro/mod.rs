//! The `avro` format: bare datums in messages, and object container files.
//!
//! A datum is read in two steps. A [`Converter`] checks it and rewrites it from the writer's schema
//! to the table's. `arrow-avro` then decodes the whole batch, whatever schemas it had.

mod codec;
mod compression;
mod container;
mod datum;
mod options;
mod rows;
mod schema;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod value;

use rainstorm_core::option::{OptionResult, OptionSpec};

use self::codec::{DatumDecoder, DatumEncoder};
pub use self::container::{Container, ContainerWriter};
pub(super) use self::datum::Checked;
pub(super) use self::datum::binary::{Input, write_bytes, write_long};
pub(super) use self::datum::convert::Converter;
pub(super) use self::datum::types::Schema;
pub(super) use self::rows::{RowReader, RowWriter, table_schema, unwritable};
pub(super) use self::schema::columns::record_columns;
pub(super) use self::schema::declared::adopt;
pub(super) use self::schema::derive::{Mapping, derive};
pub(super) use self::schema::parse::{parse, parse_with, parse_written};
use super::message::{CodecSpec, Framing, MessageDecoder, MessageEncoder, MessageFormat};

/// Avro without a schema registry.
#[derive(Debug)]
pub(super) struct AvroFormat;

impl MessageFormat for AvroFormat {
    fn name(&self) -> &'static str {
        "avro"
    }

    fn options(&self) -> &'static [OptionSpec] {
        options::ALL
    }

    fn framing(&self) -> Framing {
        Framing::AvroContainer
    }

    fn decoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageDecoder>> {
        Ok(Box::new(DatumDecoder::of_table(spec)?))
    }

    fn encoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageEncoder>> {
        Ok(Box::new(DatumEncoder::new(spec)?))
    }
}
