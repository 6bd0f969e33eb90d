//! Decides which files can be joined without changing how their rows are read.

use arrow::datatypes::{Fields, Schema};
use rainstorm_core::Result;
use rainstorm_formats::{RECORD_BYTES_MAX, first_record, is_header, names};

use crate::commit::splice::text::Content;
use crate::commit::splice::{Opened, extensions, parquet};
use crate::options::Options;
use crate::partition;

/// What the files of one merge have in common, apart from their extensions.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Layout {
    Parquet(Fields),
    /// CSV that begins with this header.
    Header(Vec<u8>),
    /// CSV without a header, with this number of fields.
    Fields(usize),
    /// A row in each line.
    Lines,
    /// A file that is never merged.
    Other,
}

impl Layout {
    /// Reads the layout of the file `name` of a table with these options and columns.
    /// `has_header` is what the commit log says about a CSV file.
    pub(super) async fn read(
        file: &Opened,
        name: &str,
        has_header: Option<bool>,
        options: &Options,
        schema: &Schema,
    ) -> Result<Self> {
        let format = options.format.name();
        if extensions(name).split('.').nth(1) != Some(format) {
            return Ok(Self::Other);
        }
        match format {
            "parquet" => parquet::columns(file).await.map(Self::Parquet),
            "csv" => Self::of_csv(file, name, has_header, options, schema).await,
            _ => Ok(if options.format.has_lines() { Self::Lines } else { Self::Other }),
        }
    }

    /// Unless `has_header` is known, detects a header as a reader does.
    async fn of_csv(
        file: &Opened,
        name: &str,
        has_header: Option<bool>,
        options: &Options,
        schema: &Schema,
    ) -> Result<Self> {
        let (mut content, mut text) = (Content::new(file)?, Vec::new());
        let first = loop {
            let block = content.next().await?;
            text.extend(block.iter().flatten());
            let ended = block.is_none() || text.len() > RECORD_BYTES_MAX;
            match first_record(&text, ended, &options.csv, options.values.syntax) {
                Some(first) => break first,
                None if ended => return Ok(Self::Other),
                None => {}
            }
        };
        // Elsewhere in a file, a byte order mark would be data.
        if first.excess.is_some() || first.fields.is_empty() || text.starts_with(b"\xef\xbb\xbf") {
            return Ok(Self::Other);
        }
        let columns: Vec<_> = schema.fields().iter().map(|field| field.name().clone()).collect();
        let mut in_file = columns.clone();
        in_file.retain(|column| partition::values(name).all(|(folder, _)| folder != *column));
        in_file.retain(|column| !options.added_columns.contains(column));
        let names = names(&first.fields, &columns);
        let has_header = has_header.or(options.csv_header);
        if !has_header.unwrap_or_else(|| is_header(&names, &columns, &in_file)) {
            return Ok(Self::Fields(first.fields.len()));
        }
        text.truncate(first.end as usize);
        Ok(if text.ends_with(b"\n") { Self::Header(text) } else { Self::Other })
    }

    /// Returns the layout of both files together, or `None` if they cannot be joined.
    pub(super) fn joined(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::Other, _) => None,
            (Self::Parquet(one), Self::Parquet(other)) => {
                parquet::union(one, other).map(Self::Parquet)
            }
            _ => (self == other).then(|| self.clone()),
        }
    }

    /// Returns the length of the header.
    pub(super) fn header(&self) -> u64 {
        if let Self::Header(header) = self { header.len() as u64 } else { 0 }
    }
}
