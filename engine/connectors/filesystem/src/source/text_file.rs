//! Opens a text file or a pipe as UTF-8, and decides whether its irregularities are repaired.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::ObjectMeta;
use rainstorm_core::storage::{Input, Storage};
use rainstorm_core::{Error, Result};
use rainstorm_formats::{CarriageReturns, Encoding, Format, RecordEnds, SeparatorRows};
use rainstorm_table::commit::names::is_written_by_job;
use rainstorm_table::commit::packs::FOLDER;
use rainstorm_table::options::Options;
use rainstorm_table::partition;
use rainstorm_table::table_root::TableRoot;
use rainstorm_table::write::writer::join;

use super::blocks::Blocks;
use super::position::Position;
use super::text_blocks::TextBlocks;
use super::text_content::TextContent;
use crate::infer::SEQUENCE;

/// Begins the names of the files that the sink writes.
const PART: &str = "part-";

/// The byte order marks of UTF-32.
const UTF_32_MARKS: [&[u8]; 2] = [b"\xff\xfe\0\0", b"\0\0\xfe\xff"];

/// A file in any format but Parquet, or a pipe.
pub(crate) struct TextFile<'a> {
    pub(crate) origin: TextOrigin<'a>,
    pub(crate) options: &'a Options,
}

/// The source of a [`TextFile`].
pub(crate) enum TextOrigin<'a> {
    File(&'a TableRoot, ObjectMeta),
    Input(&'a Storage, &'a Input),
    /// The body of a request, which is read from its beginning.
    Posted(Bytes),
}

/// Who wrote a file, which decides how literally it is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Provenance {
    /// The sink. The options that describe irregular files do not apply, since it ignores them.
    Sink,
    /// Another program, but a commit log names the file. Only those options apply.
    Adopted,
    /// Another program. Irregularities are also detected and repaired.
    Foreign,
}

impl TextFile<'_> {
    /// Returns the file's name for messages.
    pub(crate) fn name(&self) -> String {
        match &self.origin {
            TextOrigin::File(root, meta) => root.display(&meta.location),
            TextOrigin::Input(_, input) => input.to_string(),
            TextOrigin::Posted(_) => "body".to_owned(),
        }
    }

    /// Returns the columns that the file may hold although they are not read from it: those of its
    /// directories, and the order of upserts.
    pub(super) fn foreseen_names(&self) -> Vec<String> {
        let TextOrigin::File(_, meta) = &self.origin else { return Vec::new() };
        let partitions = partition::values(meta.location.as_ref()).map(|(name, _)| name);
        partitions.chain([SEQUENCE.to_owned()]).collect()
    }

    pub(super) async fn provenance(&self) -> Result<Provenance> {
        let TextOrigin::File(root, meta) = &self.origin else { return Ok(Provenance::Foreign) };
        let name = meta.location.filename().unwrap_or_default();
        // The name also identifies a file that is read through a pattern, without its commit log.
        if is_written_by_job(name) {
            return Ok(Provenance::Sink);
        }
        if root.is_pattern() || root.path == meta.location {
            return Ok(Provenance::Foreign);
        }
        let log = join(&root.path, FOLDER)?;
        let failed = |error| Error::storage(format!("list '{}'", root.display(&log)), error);
        let commit = root.store.list(Some(&log)).try_next().await.map_err(failed)?;
        Ok(match commit {
            None => Provenance::Foreign,
            Some(_) if name.starts_with(PART) => Provenance::Sink,
            Some(_) => Provenance::Adopted,
        })
    }

    fn blocks(&self, content: Range<u64>) -> Result<TextBlocks> {
        let stored = match &self.origin {
            TextOrigin::File(root, meta) => {
                Blocks::of_file(root, meta.clone(), self.options, content)?
            }
            TextOrigin::Input(storage, input) => {
                let compression = self.options.compression_of(&input.to_string());
                let Options { format, csv, values, .. } = self.options;
                let ends = if *format == Format::Csv {
                    Some(RecordEnds::csv(csv).with_syntax(values.syntax))
                } else {
                    format.has_lines().then(RecordEnds::lines)
                };
                Blocks::of_input(storage.take_input(input)?, compression, ends)?
            }
            TextOrigin::Posted(body) => Blocks::of_memory(body.clone())?,
        };
        Ok(TextBlocks::new(stored, self.name()))
    }

    /// Opens the content at its beginning, in UTF-8 and with line ends that its decoder knows.
    pub(super) async fn begin(
        &self,
        provenance: Provenance,
        position: &Position,
    ) -> Result<TextBlocks> {
        let is_followed = position.log.is_some();
        // The first line may lie before the piece that is read.
        let until = if is_followed && position.byte == 0 { position.end() } else { u64::MAX };
        let mut blocks = self.blocks(position.start()..until)?;
        if provenance == Provenance::Sink || (is_followed && position.byte > 0) {
            return Ok(blocks);
        }
        let (is_live, repairs) = (blocks.is_live(), provenance == Provenance::Foreign);
        let unfollowable = |property: &str| {
            Error::Invalid(format!(
                "file '{}' {property}, which 'source.follow' cannot read: use \
                 'source.monitor-interval' without it",
                self.name()
            ))
        };
        if repairs || self.options.text.encoding.is_some() {
            let encoding = self.encoding(&mut blocks).await?;
            if let Some(decoder) = encoding.decoder() {
                if is_followed {
                    return Err(unfollowable(&format!("is in {}", encoding.name())));
                }
                blocks.transform(decoder)?;
            }
        }
        // CSV knows all line ends, and a carriage return in quotes is data.
        if repairs
            && self.options.format != Format::Csv
            && blocks
                .look(|head, ended| CarriageReturns::end_lines_of(head, ended || is_live))
                .await?
        {
            // The line feed that ends the first line of a log may still come.
            if !is_followed {
                blocks.transform(Box::<CarriageReturns>::default())?;
            } else if self.options.format == Format::Json {
                return Err(unfollowable("has CR line ends"));
            }
        }
        Ok(blocks)
    }

    async fn encoding(&self, blocks: &mut TextBlocks) -> Result<Encoding> {
        let is_live = blocks.is_live();
        let has_sample = |head: &[u8], ended| {
            (ended || is_live || head.len() >= Encoding::SAMPLE_BYTES).then_some(())
        };
        blocks.look(has_sample).await?;
        let head = blocks.head();
        if UTF_32_MARKS.iter().any(|mark| head.starts_with(mark)) {
            let reason = "the encoding UTF-32 is not supported: save the file as UTF-8".to_owned();
            return Err(Error::MalformedRow { location: self.name(), reason });
        }
        let declared = self.options.text.encoding;
        let encoding = declared.map_or_else(|| Encoding::detect(head), |it| it.of_file(head));
        if self.options.values.is_inferred && encoding.garbles_utf_8(head) {
            let reason = format!(
                "the file is in UTF-8, but the table's 'encoding' is {}; save all files as UTF-8 \
                 and remove the option, or read this one separately",
                encoding.name()
            );
            return Err(Error::MalformedRow { location: self.name(), reason });
        }
        Ok(encoding)
    }

    /// Returns the content from `position` on. An unread file starts after the first `byte` bytes
    /// and `lines` lines of `blocks`, which come from [`begin`](Self::begin).
    pub(super) fn content(
        &self,
        mut blocks: TextBlocks,
        (byte, lines): (u64, u64),
        position: &Position,
        dropped: Option<SeparatorRows>,
    ) -> Result<TextContent> {
        let start = position.start();
        let (byte, lines) =
            if position.byte > 0 { (position.byte, position.lines) } else { (start + byte, lines) };
        if position.byte == 0 || blocks.is_transformed() {
            blocks.restrict(byte - start..position.end().saturating_sub(start));
        } else {
            blocks = self.blocks(byte..position.end())?;
        }
        // A followed file has no end, and only the last piece of another file reaches it.
        if let Some(rows) = dropped.filter(|_| position.log.is_none() && position.until.is_none()) {
            blocks.drop_last(rows);
        }
        Ok(TextContent::new(VecDeque::new(), Some(Box::new(blocks)), byte, lines))
    }
}
