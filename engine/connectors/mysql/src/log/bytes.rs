//! Reads numbers and strings from an event. A method returns `None` if the event ends too early.

pub(super) struct Bytes<'a>(pub(super) &'a [u8]);

impl<'a> Bytes<'a> {
    pub(super) fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    /// Reads an unsigned number whose first byte is the least significant.
    pub(super) fn little(&mut self, width: usize) -> Option<u64> {
        Some(self.take(width)?.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// Reads a signed number of 1 to 8 bytes whose first byte is the least significant.
    pub(super) fn signed(&mut self, width: usize) -> Option<i64> {
        let unused = 64 - 8 * width;
        Some((self.little(width)? << unused) as i64 >> unused)
    }

    /// Reads an unsigned number whose first byte is the most significant.
    pub(super) fn big(&mut self, width: usize) -> Option<u64> {
        Some(self.take(width)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// Reads a string after its length, which has `width` bytes.
    pub(super) fn string(&mut self, width: usize) -> Option<&'a [u8]> {
        let length = self.little(width)?;
        self.take(length as usize)
    }
}
