//! Keeps only the latest change of each key (`sink.buffer-flush.*`).

use std::collections::HashMap;

use super::record::Record;

/// The buffer is also full at this size.
const BYTES_MAX: usize = 16 << 20;

/// The latest record of each topic and key, in the order in which the keys first appeared.
#[derive(Debug, Default)]
pub(super) struct UpsertBuffer {
    keys_max: usize,
    /// The index of each topic and key in `records`.
    indices: HashMap<Box<[u8]>, usize>,
    records: Vec<Vec<u8>>,
    bytes: usize,
    identity: Vec<u8>,
}

impl UpsertBuffer {
    pub(super) fn new(keys_max: usize) -> Self {
        Self { keys_max, ..Self::default() }
    }

    pub(super) fn insert(&mut self, record: &Record<'_>) {
        self.identity.clear();
        Record { topic: record.topic, key: record.key, ..Record::default() }
            .encode(&mut self.identity);
        let index = self.indices.get(self.identity.as_slice()).copied().unwrap_or_else(|| {
            self.indices.insert(self.identity.as_slice().into(), self.records.len());
            self.bytes += self.identity.len();
            self.records.push(Vec::new());
            self.records.len() - 1
        });
        let encoded = &mut self.records[index];
        self.bytes -= encoded.capacity();
        encoded.clear();
        record.encode(encoded);
        self.bytes += encoded.capacity();
    }

    pub(super) fn is_full(&self) -> bool {
        self.records.len() >= self.keys_max || self.bytes >= BYTES_MAX
    }

    /// Empties the buffer, and returns its encoded records.
    pub(super) fn take(&mut self) -> Vec<Vec<u8>> {
        self.indices.clear();
        self.bytes = 0;
        std::mem::take(&mut self.records)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_change_of_each_topic_and_key_remains() {
        let change = |topic, key: &'static [u8], value: Option<&'static [u8]>| Record {
            topic: Some(topic),
            key: Some(key),
            value,
            ..Record::default()
        };
        let latest =
            [change("t", b"a", None), change("t", b"b", Some(b"2")), change("u", b"a", None)];
        let mut buffer = UpsertBuffer::new(3);
        for record in [&change("t", b"a", Some(b"1")), &latest[1], &latest[0], &latest[2]] {
            assert!(!buffer.is_full());
            buffer.insert(record);
        }
        assert!(buffer.is_full());
        let taken = buffer.take();
        let decoded = taken.iter().map(|bytes| Record::decode(&mut bytes.as_slice()).unwrap());
        assert_eq!(decoded.collect::<Vec<_>>(), latest);
        assert!(!buffer.is_full());
    }
}
