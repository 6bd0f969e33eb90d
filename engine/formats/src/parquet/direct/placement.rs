//! Moves the values of a column, which are stored without NULLs, to their rows in the output.

use arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};

/// The rows of a batch.
#[derive(Clone, Copy)]
pub(super) struct Placement<'a> {
    /// The rows that have a value.
    pub(super) valid: &'a BooleanBuffer,
    /// The rows of the output, unless it has all.
    pub(super) selected: Option<&'a BooleanBuffer>,
}

impl Placement<'_> {
    /// Returns whether the output consists of exactly the stored `values`.
    pub(super) fn is_identity(self, values: usize) -> bool {
        self.selected.map_or(values == self.valid.len(), |selected| selected == self.valid)
    }

    /// Takes one value for each valid row, and returns one for each row of the output. That of a
    /// NULL is `filler`.
    pub(super) fn place<T: Copy>(self, values: Vec<T>, filler: T) -> (Vec<T>, Option<NullBuffer>) {
        if self.is_identity(values.len()) {
            return (values, None);
        }
        let placed = match self.selected {
            Some(selected) => gathered(&values, self.valid, selected, filler),
            None => spread(&values, self.valid, filler),
        };
        (placed, selected_nulls(self.valid, self.selected))
    }
}

fn words(bits: &BooleanBuffer) -> impl Iterator<Item = u64> {
    let chunks = bits.bit_chunks();
    chunks.iter().chain((chunks.remainder_len() > 0).then(|| chunks.remainder_bits()))
}

/// Iterates over the positions of the bits that are set.
fn set_bits(mut word: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let position = (word != 0).then(|| word.trailing_zeros() as usize)?;
        word &= word - 1;
        Some(position)
    })
}

fn spread<T: Copy>(mut values: &[T], valid: &BooleanBuffer, filler: T) -> Vec<T> {
    let mut out = vec![filler; valid.len()];
    for (rows, mut word) in out.chunks_mut(64).zip(words(valid)) {
        let mut here;
        (here, values) = values.split_at(word.count_ones() as usize);
        if here.len() < 56 {
            set_bits(word).zip(here).for_each(|(row, value)| rows[row] = *value);
            continue;
        }
        // With so few NULLs the runs are long enough to be copied.
        while word != 0 {
            let start = word.trailing_zeros() as usize;
            let run;
            (run, here) = here.split_at((word >> start).trailing_ones() as usize);
            rows[start..start + run.len()].copy_from_slice(run);
            word &= word.wrapping_add(1 << start);
        }
    }
    out
}

fn gathered<T: Copy>(
    values: &[T],
    valid: &BooleanBuffer,
    selected: &BooleanBuffer,
    filler: T,
) -> Vec<T> {
    // Every visited row is written, and kept only if it is selected. That needs a spare place.
    let mut out = vec![filler; selected.count_set_bits() + 1];
    let (mut from, mut to) = (0, 0);
    for (valid, selected) in words(valid).zip(words(selected)) {
        if valid & selected == 0 {
            from += valid.count_ones() as usize;
            to += selected.count_ones() as usize;
            continue;
        }
        for row in set_bits(valid | selected) {
            let is_kept = (valid & selected) >> row & 1 == 1;
            out[to] = values.get(from).copied().filter(|_| is_kept).unwrap_or(filler);
            from += (valid >> row & 1) as usize;
            to += (selected >> row & 1) as usize;
        }
    }
    out.pop();
    out
}

/// Returns the NULLs among the selected rows, if there are any.
pub(super) fn selected_nulls(
    valid: &BooleanBuffer,
    selected: Option<&BooleanBuffer>,
) -> Option<NullBuffer> {
    let Some(selected) = selected else {
        return Some(NullBuffer::new(valid.clone())).filter(|nulls| nulls.null_count() > 0);
    };
    if words(valid).zip(words(selected)).all(|(valid, selected)| selected & !valid == 0) {
        return None;
    }
    let (mut out, mut rows) = (vec![0_u64; valid.len() / 64 + 2], 0);
    for (valid, selected) in words(valid).zip(words(selected)) {
        let bits = match valid & selected {
            0 => 0,
            _ => set_bits(selected)
                .zip(0..)
                .fold(0, |bits, (row, at)| bits | (valid >> row & 1) << at),
        };
        out[rows / 64] |= (bits << (rows % 64)).to_le();
        out[rows / 64 + 1] = (bits >> 1 >> (63 - rows % 64)).to_le();
        rows += selected.count_ones() as usize;
    }
    Some(NullBuffer::new(BooleanBuffer::new(Buffer::from_vec(out), 0, rows)))
}
