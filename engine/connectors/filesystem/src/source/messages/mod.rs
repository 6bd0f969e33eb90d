//! Reads a file of a [message format](rainstorm_core::format::message).

mod framer;

use std::sync::Arc;

use arrow::array::BinaryArray;
use futures::FutureExt;
use futures::future::BoxFuture;
use rainstorm_core::Result;
use rainstorm_core::format::message::{
    CodecSpec, DecodedMessages, Framing, MessageDecoder, MessageFormat,
};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::option::OptionResult;
use rainstorm_formats::avro::Container;
use rainstorm_formats::{Decoded, RowOrigins};

use self::framer::{Framer, Frames};
use super::context::FileContext;
use super::position::Position;
use super::text_content::TextContent;

/// Checks that a format can decode files with these columns and options.
pub(super) fn check(format: &dyn MessageFormat, spec: &CodecSpec) -> OptionResult<()> {
    match format.framing() {
        Framing::AvroContainer => Container::check(spec),
        _ => format.decoder(spec).map(drop),
    }
}

/// What precedes the first message, and its length, or why the file is malformed.
type Header = Result<(Option<Arc<Container>>, usize), String>;

/// How the messages of a file are found and decoded, from any position.
pub(super) struct MessageLayout {
    format: &'static dyn MessageFormat,
    spec: CodecSpec,
    /// The header of an Avro container, unless the file is empty.
    pub(super) container: Option<Arc<Container>>,
}

impl MessageLayout {
    pub(super) fn new(format: &'static dyn MessageFormat, spec: CodecSpec) -> Self {
        Self { format, spec, container: None }
    }

    pub(super) fn has_lines(&self) -> bool {
        self.format.framing() == Framing::Lines
    }

    /// Returns whether the beginning of the file is needed to read any part of it.
    pub(super) fn has_header(&self) -> bool {
        self.format.framing() == Framing::AvroContainer
    }

    /// Reads a container's header. Returns `None` if it needs more content.
    pub(super) fn header(content: &[u8], ended: bool) -> Option<Header> {
        match Container::open(content) {
            Ok(Some((container, length))) => Some(Ok((Some(Arc::new(container)), length))),
            Ok(None) if !ended => None,
            Ok(None) if content.is_empty() => Some(Ok((None, 0))),
            Ok(None) => Some(Err("the file ends inside its Avro header".to_owned())),
            Err(reason) => Some(Err(reason)),
        }
    }
}

/// A call of the decoder, which owns the decoder until it completes.
type Decoding = BoxFuture<'static, (Box<dyn MessageDecoder>, BinaryArray, Result<DecodedMessages>)>;

/// The rows of a file of messages, or of a piece of it.
pub(super) struct MessageRows {
    content: TextContent,
    framer: Framer,
    /// `None` while it is decoding, and if the file has no messages.
    decoder: Option<Box<dyn MessageDecoder>>,
    decoding: Option<Decoding>,
    ended: bool,
}

impl MessageRows {
    pub(super) fn new(layout: &MessageLayout, content: TextContent) -> Result<Self> {
        let MessageLayout { format, spec, container } = layout;
        let (frames, decoder) = match (format.framing(), container) {
            (Framing::Lines, _) => (Frames::Lines, Some(format.decoder(spec)?)),
            (Framing::LengthPrefixed, _) => (Frames::LengthPrefixed, Some(format.decoder(spec)?)),
            (Framing::AvroContainer, Some(container)) => {
                (Frames::Blocks(Arc::clone(container)), Some(container.decoder(spec)?))
            }
            (Framing::AvroContainer, None) => (Frames::Lines, None),
            (other, _) => {
                return Err(rainstorm_core::Error::Internal(format!("unknown framing {other:?}")));
            }
        };
        let framer = Framer::new(frames, content.lines());
        Ok(Self { content, framer, ended: decoder.is_none(), decoder, decoding: None })
    }

    /// Updates `position` to follow the rows that the last read has returned.
    pub(super) fn locate(&self, position: &mut Position) {
        position.byte = self.content.byte() - self.framer.pending_bytes() as u64;
        position.lines = self.framer.count();
        position.ended = self.ended;
    }

    /// Returns the warnings about the messages that were decoded since the last call.
    pub(super) fn take_notes(&mut self) -> InputNotes {
        self.decoder.as_mut().map_or_default(|decoder| decoder.take_notes())
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.content.memory_bytes() + self.framer.memory_bytes()
    }

    /// Returns the next rows, or `None` at the end. Cancel safe.
    pub(super) async fn read(&mut self, file: &FileContext) -> Result<Option<Decoded>> {
        if self.decoding.is_none() && !self.ended {
            self.gather(file).await?;
            let messages = self.framer.take_messages();
            self.decoding = self.decoder.take().map(|mut decoder| {
                let decoding = async move {
                    let decoded = decoder.decode(&messages).await;
                    (decoder, messages, decoded)
                };
                decoding.boxed()
            });
        }
        let Some(decoding) = &mut self.decoding else { return Ok(None) };
        let (decoder, messages, decoded) = decoding.await;
        (self.decoder, self.decoding) = (Some(decoder), None);
        let DecodedMessages { batch, messages: owners, malformed: invalid } = decoded?;
        let (lines, mut malformed) = self.framer.take_places();
        let bytes = file.keeps_bytes().then_some(messages);
        let origins = RowOrigins { lines, bytes, records: Some(owners.values().to_vec()) };
        malformed.extend(invalid.into_iter().map(|(at, reason)| origins.malformed(at, reason)));
        malformed.sort_by_key(|malformed| malformed.line);
        let (rows, weights) = batch.into_parts();
        Ok(Some(Decoded { rows, weights, origins, malformed, nulled: Vec::new() }))
    }

    /// Collects a batch of messages. Cancel safe.
    async fn gather(&mut self, file: &FileContext) -> Result<()> {
        loop {
            self.framer.cut().map_err(|malformed| file.failure(malformed))?;
            file.check_unfinished(self.framer.oversized())?;
            if self.framer.is_full() {
                return Ok(());
            }
            // Messages from a pipe are emitted without waiting for more input.
            let next = if self.content.is_live() && !self.framer.is_empty() {
                let Some(next) = self.content.peek_at_once() else { return Ok(()) };
                next?
            } else {
                self.content.peek().await?
            };
            let Some(block) = next else {
                self.ended = true;
                return self.framer.finish().map_err(|malformed| file.failure(malformed));
            };
            self.framer.push(block);
            let taken = block.len();
            self.content.advance(taken);
        }
    }
}
