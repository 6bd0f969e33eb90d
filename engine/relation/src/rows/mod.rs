//! Compares weighted rows in bounded memory. Nothing here knows of tables or files.
//!
//! An `input` is a sequence of rows that can be read several times. The `matcher` reads inputs once
//! to find equal rows or keys, and gives each input a mask of the rows that remain. A second read
//! applies the mask, so the rows keep their order and are never held in memory.

pub(super) mod columns;
pub(super) mod encoder;
pub(super) mod filter;
pub(super) mod input;
pub(super) mod matcher;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::memory::buffer_bytes;

use self::encoder::RowEncoder;
use self::filter::Selector;
use self::input::Input;
use self::matcher::{Matcher, Rule};

/// The memory that work on managed relations uses. Tests lower it with an extension of the storage.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The most bytes of a writer's rows that stay inline.
    pub inline_bytes: usize,
    /// The most bytes of rows that a writer holds before it writes them to a file.
    pub buffer_bytes: usize,
    /// The most bytes of encoded rows that are compared in memory. More are spilled.
    pub matching_bytes: usize,
}

impl Limits {
    pub(super) fn of(context: &ConnectorContext) -> Self {
        context.storage.extension().copied().unwrap_or_else(|| Self {
            inline_bytes: 256 << 10,
            buffer_bytes: buffer_bytes(8 << 20),
            matching_bytes: buffer_bytes(32 << 20),
        })
    }
}

/// Removes each retraction together with one insertion that equals it in these columns.
pub(super) async fn cancel(
    inputs: Vec<Input>,
    columns: &SchemaRef,
    limits: Limits,
) -> Result<Vec<Input>> {
    let retractions: u64 = inputs.iter().map(|input| input.counts.retractions).sum();
    if retractions == 0 || inputs.iter().all(|input| input.counts.insertions == 0) {
        return Ok(inputs);
    }
    let encoder = Arc::new(RowEncoder::of_rows(columns)?);
    let mut matcher = Matcher::new(Rule::Cancel, encoder, inputs.len(), retractions, limits);
    for (index, input) in inputs.iter().enumerate() {
        if input.counts.retractions > 0 {
            matcher.add(index, input).await?;
        }
    }
    for (index, input) in inputs.iter().enumerate() {
        if input.counts.retractions == 0 {
            matcher.probe(index, input).await?;
        }
    }
    Ok(matcher.finish(inputs).await?.0)
}

/// Keeps the last row of each key, whatever its weight.
///
/// The inputs for which `is_base` is true have no key twice among them, and every other input with
/// one of their keys comes later. They are not read if the keys of the others fit in memory. The
/// returned selector then drops their replaced rows, and the caller must apply it.
pub(super) async fn keep_last(
    inputs: Vec<Input>,
    is_base: &[bool],
    key: &SchemaRef,
    limits: Limits,
) -> Result<(Vec<Input>, Option<Selector>)> {
    let (bases, others): (Vec<usize>, Vec<usize>) =
        (0..inputs.len()).partition(|index| is_base.get(*index) == Some(&true));
    let rows: u64 = others.iter().map(|index| inputs[*index].counts.rows()).sum();
    if rows == 0 {
        return Ok((inputs, None));
    }
    let encoder = Arc::new(RowEncoder::of_keys(key)?);
    let mut matcher = Matcher::new(Rule::KeepLast, encoder, inputs.len(), rows, limits);
    for index in others {
        matcher.add(index, &inputs[index]).await?;
    }
    if matcher.has_spilled() {
        for index in bases {
            matcher.probe(index, &inputs[index]).await?;
        }
    }
    matcher.finish(inputs).await
}
