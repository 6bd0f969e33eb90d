//! The encoding of the positions of followed logs in a checkpoint.

use base64::prelude::{BASE64_STANDARD, Engine};
use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};

use super::Log;
use crate::source::position::{LogId, Position};
use crate::source::tail::Tail;
use crate::watch::monitor::malformed_shard;

/// Version 1 does not state its version.
const FORMAT: Format = Format::new("followed logs", 1);

/// A log in a checkpoint: path, identity, byte, lines, rank, and the bytes and hash of its tail.
type Saved = (String, String, u64, u64, i64, Option<(usize, u64)>);

/// Encodes the read positions of logs, in about 25 bytes each.
pub(super) fn save<'a>(logs: impl Iterator<Item = (&'a String, &'a Log)>) -> String {
    let saved = logs.map(|(identity, Log { path, position, .. })| {
        let tail = position.tail().map(|it| (it.bytes, it.hash));
        (path, identity, position.byte, position.lines, position.rank, tail)
    });
    let text = serde_json::to_vec(&saved.collect::<Vec<_>>()).expect("texts and numbers are JSON");
    BASE64_STANDARD.encode(zstd::bulk::compress(&text, 1).expect("any bytes can be compressed"))
}

/// Decodes the output of [`save`], or the list of paths and positions that earlier releases wrote.
pub(super) fn restore(text: &str) -> Result<Vec<Log>> {
    FORMAT.parse(text).map_err(|newer| Error::restore("the positions of followed logs", newer))?;
    parse(text).ok_or_else(|| malformed_shard(text))
}

fn parse(text: &str) -> Option<Vec<Log>> {
    if let Ok(logs) = serde_json::from_str::<Vec<(String, String)>>(text) {
        return logs
            .into_iter()
            .map(|(path, position)| Some(Log::at(path, Position::parse(&position).ok()?)))
            .collect();
    }
    let text = zstd::decode_all(BASE64_STANDARD.decode(text).ok()?.as_slice()).ok()?;
    let log = |(path, identity, byte, lines, rank, tail): Saved| {
        let tail = tail.map(|(bytes, hash)| Tail { bytes, hash });
        let log = Some(LogId { identity, tail, start: 0, end: None });
        Log::at(path, Position { byte, lines, log, rank, ..Position::default() })
    };
    Some(serde_json::from_slice::<Vec<Saved>>(&text).ok()?.into_iter().map(log).collect())
}
