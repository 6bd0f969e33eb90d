//! Decodes the hybrid of run-length encoding and bit-packing that holds definition levels and
//! dictionary indexes. See "Encodings" in the Parquet specification.

use arrow::buffer::{BooleanBuffer, Buffer};
use bytes::Bytes;

/// The highest definition level that is supported. It takes two bits.
pub(super) const LEVEL_MAX: usize = 3;
/// Indexes are unpacked this many at a time, so that a separate loop can look them up.
const UNPACKED_MAX: usize = 512;

#[derive(Clone, Copy)]
enum Run {
    Repeated(u32),
    /// With the position of the next value, in bits.
    Packed(usize),
}

/// Reads the run at byte `at`, and moves past it. Also returns its number of values.
#[inline]
fn next_run(data: &[u8], at: &mut usize, width: usize) -> Option<(Run, usize)> {
    let (mut header, mut shift) = (0, 0);
    loop {
        let byte = *data.get(*at).filter(|_| shift < 32)?;
        header |= usize::from(byte & 0x7f) << shift;
        (*at, shift) = (*at + 1, shift + 7);
        if byte < 0x80 {
            break;
        }
    }
    let (count, start) = (Some(header >> 1).filter(|count| *count > 0)?, *at);
    if header & 1 == 1 {
        *at += count * width;
        return (*at <= data.len()).then_some((Run::Packed(8 * start), 8 * count));
    }
    *at += width.div_ceil(8);
    let value = data.get(start..*at)?.iter().rfold(0, |value, byte| value << 8 | u32::from(*byte));
    Some((Run::Repeated(value), count))
}

/// Decodes definition levels. Bitmap `n` of the result has the rows whose level is above `n`.
pub(super) fn levels(data: &[u8], level_max: usize, rows: usize) -> Option<Vec<BooleanBuffer>> {
    // The low and the high bit of each level. The last packed group may reach into a spare word.
    let mut planes = vec![[0_u64; 2]; rows / 64 + 2];
    let width = if level_max == 1 { 1 } else { 2 };
    let (mut at, mut row) = (0, 0);
    while row < rows {
        let (run, count) = next_run(data, &mut at, width)?;
        let end = rows.min(row + count);
        match run {
            Run::Repeated(0) => {}
            Run::Repeated(level) if level as usize > level_max => return None,
            Run::Repeated(level) => {
                let bits = [level & 1, level >> 1].map(|bit| u64::from(bit).wrapping_neg());
                for row in (row..end).step_by(64) {
                    let run = u64::MAX >> (64 - (end - row).min(64));
                    insert(&mut planes, row, bits.map(|bits| bits & run));
                }
            }
            Run::Packed(bit) => {
                for (row, group) in (row..end).step_by(8).zip(data[bit / 8..].chunks_exact(width)) {
                    insert(&mut planes, row, split_bits(group));
                }
            }
        }
        row = end;
    }
    let above = |test: fn(u64, u64) -> u64| {
        let words: Vec<_> = planes.iter().map(|[low, high]| test(*low, *high).to_le()).collect();
        BooleanBuffer::new(Buffer::from_vec(words), 0, rows)
    };
    let mut levels = vec![above(|low, high| low | high)];
    if width == 2 {
        levels.extend([above(|_, high| high), above(|low, high| low & high)]);
    }
    levels.split_off(level_max).iter().all(|excess| excess.count_set_bits() == 0).then_some(levels)
}

/// Sets up to 64 bits in both planes, from a row on.
#[inline]
fn insert(planes: &mut [[u64; 2]], row: usize, bits: [u64; 2]) {
    let words = &mut planes[row / 64..row / 64 + 2];
    for (plane, bits) in bits.into_iter().enumerate() {
        words[0][plane] |= bits << (row % 64);
        words[1][plane] |= bits >> 1 >> (63 - row % 64);
    }
}

/// Returns the low and the high bits of eight packed levels.
#[inline]
fn split_bits(group: &[u8]) -> [u64; 2] {
    let [first, second] = *group else { return [u64::from(group[0]), 0] };
    let pairs = u64::from(u16::from_le_bytes([first, second]));
    let mut bits = (pairs | pairs << 31) & 0x5555_0000_5555;
    bits = (bits | bits >> 1) & 0x3333_0000_3333;
    bits = (bits | bits >> 2) & 0x0f0f_0000_0f0f;
    bits |= bits >> 4;
    [bits & 0xff, bits >> 32 & 0xff]
}

/// The dictionary indexes of a page.
pub(super) struct Indexes {
    data: Bytes,
    width: usize,
    /// The byte at which the next run starts.
    at: usize,
    /// The current run, and the number of its remaining values.
    run: Run,
    left: usize,
}

impl Indexes {
    /// `data` starts with the width of an index.
    pub(super) fn new(data: Bytes) -> Option<Self> {
        let width = usize::from(*data.first().filter(|width| **width <= 32)?);
        Some(Self { data, width, at: 1, run: Run::Repeated(0), left: 0 })
    }

    /// Appends the entries of the next `count` indexes. `entry` gets only indexes below `entries`.
    #[inline]
    pub(super) fn read<T: Copy>(
        &mut self,
        mut count: usize,
        entries: usize,
        entry: impl Fn(usize) -> T,
        out: &mut Vec<T>,
    ) -> Option<()> {
        let (data, width) = (&*self.data, self.width);
        let mut indexes = [0; UNPACKED_MAX];
        while count > 0 {
            if self.left == 0 {
                (self.run, self.left) = next_run(data, &mut self.at, width)?;
            }
            let mut here = count.min(self.left);
            match self.run {
                Run::Repeated(index) => {
                    let index = Some(index as usize).filter(|index| *index < entries)?;
                    out.resize(out.len() + here, entry(index));
                }
                Run::Packed(start) => {
                    here = here.min(UNPACKED_MAX);
                    let indexes = &mut indexes[..here];
                    (unpack(data, start, width, indexes) < entries).then_some(())?;
                    out.extend(indexes.iter().map(|index| entry(*index as usize)));
                    self.run = Run::Packed(start + here * width);
                }
            }
            (count, self.left) = (count - here, self.left - here);
        }
        Some(())
    }
}

/// Fills `indexes` with the values of `width` bits from the position `bit` on. Returns the highest.
fn unpack(data: &[u8], mut bit: usize, width: usize, indexes: &mut [u32]) -> usize {
    let (mask, mut highest) = ((1_u64 << width) - 1, 0);
    let mut rest = indexes;
    // Eight values lie within a window of fixed size, in which no read needs a bounds check.
    while let Some(window) = data.get(bit / 8..).and_then(<[u8]>::first_chunk::<40>)
        && let Some(group) = rest.split_off_mut(..8)
    {
        for (number, index) in group.iter_mut().enumerate() {
            let at = (bit % 8 + number * width) % 256;
            *index = (word(window, at / 8) >> (at % 8) & mask) as u32;
            highest = highest.max(*index);
        }
        bit += 8 * width;
    }
    for index in rest {
        *index = (word(data, bit / 8) >> (bit % 8) & mask) as u32;
        highest = highest.max(*index);
        bit += width;
    }
    highest as usize
}

/// Returns the eight bytes at a position as a little-endian number. Bytes past the end are zero.
#[inline]
fn word(data: &[u8], at: usize) -> u64 {
    match data.get(at..at + 8).and_then(<[u8]>::first_chunk) {
        Some(word) => u64::from_le_bytes(*word),
        None => short_word(data, at),
    }
}

#[cold]
fn short_word(data: &[u8], at: usize) -> u64 {
    data.iter().skip(at).rfold(0, |word, byte| word << 8 | u64::from(*byte))
}
