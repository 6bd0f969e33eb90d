//! A Bloom filter of a block's n-grams, so that a search for a rare word skips most blocks.

/// The n-gram length: long enough to distinguish words, and short enough for short words.
const WORD_BYTES: usize = 4;
/// The n-gram length within numbers, which are so frequent that any four digits occur in every
/// block.
const NUMBER_BYTES: usize = 6;

/// The base-2 logarithm of the largest filter size in bits.
const BITS_LOG2_MAX: u32 = 18;
/// The base-2 logarithm of the smallest.
const BITS_LOG2_MIN: u32 = 9;

/// The case-insensitive n-grams of a text, with false positives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NgramFilter {
    /// The bits. The length is a power of two.
    words: Vec<u64>,
}

impl NgramFilter {
    /// Builds the filter of a text.
    pub(crate) fn of(text: &[u8]) -> Self {
        let mut words = vec![0; 1 << (BITS_LOG2_MAX - 6)];
        for hash in hashes(&text.to_ascii_lowercase()) {
            let bit = hash >> (u32::BITS - BITS_LOG2_MAX);
            words[bit as usize / 64] |= 1 << (bit % 64);
        }
        let mut ngrams = Self { words };
        ngrams.fold();
        ngrams
    }

    /// Halves the filter, merging adjacent bits, while at most a quarter of its bits are set.
    fn fold(&mut self) {
        while self.words.len() > 1 << (BITS_LOG2_MIN - 6) {
            let used = self.words.iter().map(|word| word.count_ones() as usize).sum::<usize>();
            if used * 4 > self.words.len() * 64 {
                return;
            }
            let join =
                |&[low, high]: &[u64; 2]| u64::from(halved(low)) | u64::from(halved(high)) << 32;
            self.words = self.words.as_chunks().0.iter().map(join).collect();
        }
    }

    /// Returns whether the text may contain `bytes`, which must be in lower case.
    pub(crate) fn may_have(&self, bytes: &[u8]) -> bool {
        let log2 = self.words.len().trailing_zeros() + 6;
        hashes(bytes).all(|hash| {
            let bit = hash >> (u32::BITS - log2);
            self.words[bit as usize / 64] >> (bit % 64) & 1 == 1
        })
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        self.words.iter().flat_map(|word| word.to_le_bytes()).collect()
    }

    /// Decodes a filter. Returns `None` if it is malformed.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (words, rest) = bytes.as_chunks();
        let is_set = rest.is_empty()
            && words.len().is_power_of_two()
            && words.len() <= 1 << (BITS_LOG2_MAX - 6);
        is_set.then(|| Self { words: words.iter().map(|word| u64::from_le_bytes(*word)).collect() })
    }
}

/// Returns the hashes of all n-grams. Each depends only on its own bytes, so the n-grams of a
/// substring are a subset of those of the text.
fn hashes(text: &[u8]) -> impl Iterator<Item = u32> {
    let mut digits = 0;
    (0..text.len()).rev().filter_map(move |at| {
        digits = if is_of_number(text[at]) { digits + 1 } else { 0 };
        let length = if digits >= WORD_BYTES { NUMBER_BYTES } else { WORD_BYTES };
        let gram = text.get(at..at + length)?;
        let mut bytes = [0; 8];
        bytes[..length].copy_from_slice(gram);
        // Fibonacci hashing: the highest bits depend on all bytes.
        Some((u64::from_le_bytes(bytes).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as u32)
    })
}

/// Returns whether a byte is typical of numbers, addresses, times and ids.
fn is_of_number(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'a'..=b'f' | b'.' | b':' | b'-')
}

/// Merges each pair of adjacent bits with OR.
fn halved(word: u64) -> u32 {
    let mut bits = (word | word >> 1) & 0x5555_5555_5555_5555;
    for (shift, mask) in [
        (1, 0x3333_3333_3333_3333),
        (2, 0x0f0f_0f0f_0f0f_0f0f),
        (4, 0x00ff_00ff_00ff_00ff),
        (8, 0x0000_ffff_0000_ffff),
        (16, 0x0000_0000_ffff_ffff),
    ] {
        bits = (bits | bits >> shift) & mask;
    }
    bits as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_has_all_ngrams_of_its_text_and_few_false_positives() {
        let words: Vec<_> = (0..20_000_u64).map(|n| format!("Order {}", n * 7919)).collect();
        let text = words.join(" ");
        let ngrams = NgramFilter::of(text.as_bytes());
        let lower = text.to_ascii_lowercase();
        assert!(lower.as_bytes().windows(11).all(|part| ngrams.may_have(part)));
        let others =
            (0..10_000_u64).filter(|n| ngrams.may_have((n * 7_919_001).to_string().as_bytes()));
        assert!(others.count() < 500);
        assert!(!ngrams.may_have(b"ordinary") && ngrams.may_have(b"zzz"));
        assert_eq!(NgramFilter::from_bytes(&ngrams.to_bytes()), Some(ngrams));
        assert_eq!(NgramFilter::from_bytes(&[0; 24]), None);
    }

    #[test]
    fn a_short_text_has_a_small_filter() {
        assert_eq!(NgramFilter::of(b"").to_bytes().len(), 64);
        assert!(NgramFilter::of("the same again ".repeat(1000).as_bytes()).to_bytes().len() <= 64);
    }
}
