//! The committable of an outbox, and the names of its chunks.

use serde_json::json;

use super::chunk::FORMAT;
use super::ledger::parse;
use crate::Result;
use crate::connector::Committable;

/// When chunks were staged: the generation, the attempt, and the last barrier that the writer had
/// passed. A committed checkpoint covers or has abandoned all chunks with a smaller stamp than its
/// own generation, attempt and number.
pub(super) type Stamp = [u64; 3];

/// The chunks that one writer staged between two barriers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Staged {
    pub(super) stamp: Stamp,
    pub(super) writer: usize,
    pub(super) chunks: u64,
    /// The name of the ledger that has the progress of these chunks.
    pub(super) ledger: String,
}

impl Staged {
    pub(super) fn file_name(&self, chunk: u64) -> String {
        let [generation, attempt, barrier] = self.stamp;
        format!("{generation}-{attempt}-{barrier}-{}-{chunk}.chunk", self.writer)
    }

    pub(super) fn encode(&self) -> Committable {
        let Self { stamp, writer, chunks, ledger } = self;
        let value = json!({
            "version": FORMAT.version(), "stamp": stamp, "writer": writer, "chunks": chunks, "ledger": ledger,
        });
        Committable(value.to_string())
    }

    /// Decodes committables, in the order in which they were staged.
    pub(super) fn decode_all(committables: &[Committable]) -> Result<Vec<Self>> {
        let mut all = committables.iter().map(Self::decode).collect::<Result<Vec<_>>>()?;
        all.sort_by_key(|staged| staged.stamp);
        Ok(all)
    }

    pub(super) fn decode(committable: &Committable) -> Result<Self> {
        parse("the staged rows of a sink", &committable.0, |value| {
            let stamp = &value["stamp"];
            Some(Self {
                stamp: [stamp[0].as_u64()?, stamp[1].as_u64()?, stamp[2].as_u64()?],
                writer: value["writer"].as_u64()? as usize,
                chunks: value["chunks"].as_u64()?,
                ledger: value["ledger"].as_str()?.to_owned(),
            })
        })
    }
}

/// Returns the stamp in the name of a chunk.
pub(super) fn stamp_of(file_name: &str) -> Option<Stamp> {
    let mut numbers = file_name.split('-').map(|number| number.parse().ok());
    Some([numbers.next()??, numbers.next()??, numbers.next()??])
}
