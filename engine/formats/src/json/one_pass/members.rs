//! Predicts the members of objects from those of earlier rows.
//!
//! The prefix of a member is the text between the previous value and its own: `{"id":` or
//! `, "name": `. Each member remembers the member that followed it last. If that one's prefix comes
//! next, the key is neither scanned nor looked up.

use hashbrown::HashMap;

/// How many members are remembered before keys that are not read are no longer predicted. Objects
/// that are used as maps have any number of keys.
const MEMBERS_MAX: usize = 2048;

/// The member whose value is the row. Its prefix matches nothing, so it also means no prediction.
pub(super) const ROOT: usize = 0;

#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) prefix: &'a [u8],
    /// The first 16 bytes of the prefix, and the bits that they occupy.
    head: u128,
    mask: u128,
    /// The column of its values, if they are read.
    pub(super) column: Option<usize>,
    /// The predictions of the first member inside its value, and of the member after it.
    pub(super) first: usize,
    pub(super) next: usize,
}

impl Member<'_> {
    /// Returns whether the prefix is at a position.
    #[inline]
    pub(super) fn is_at(&self, bytes: &[u8], at: usize) -> bool {
        let window =
            match (bytes.get(at..at + 16).and_then(<[u8]>::first_chunk), bytes.last_chunk()) {
                (Some(window), _) => u128::from_le_bytes(*window),
                (None, Some(last)) if at < bytes.len() => {
                    u128::from_le_bytes(*last) >> (8 * (at + 16 - bytes.len()))
                }
                _ => padded(bytes.get(at..).unwrap_or_default()),
            };
        // A prefix does not end with a zero byte, so it cannot match the padding.
        window & self.mask == self.head
            && (self.prefix.len() <= 16 || bytes[at..].starts_with(self.prefix))
    }
}

/// Returns up to 16 bytes as a little-endian number.
#[inline(never)]
fn padded(bytes: &[u8]) -> u128 {
    bytes.iter().take(16).rev().fold(0, |number, byte| number << 8 | u128::from(*byte))
}

/// The members that have occurred.
pub(super) struct Members<'a> {
    pub(super) all: Vec<Member<'a>>,
    /// By the member whose value holds the object, and by prefix.
    known: HashMap<(usize, &'a [u8]), usize>,
}

impl<'a> Members<'a> {
    pub(super) fn new() -> Self {
        let root = Member { prefix: &[], head: 1, mask: 0, column: None, first: ROOT, next: ROOT };
        Self { all: vec![root], known: HashMap::new() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.all.len() >= MEMBERS_MAX
    }

    pub(super) fn find(&self, parent: usize, prefix: &'a [u8]) -> Option<usize> {
        self.known.get(&(parent, prefix)).copied()
    }

    /// Adds a member. Returns `None` if there are far too many.
    pub(super) fn add(
        &mut self,
        parent: usize,
        prefix: &'a [u8],
        column: Option<usize>,
    ) -> Option<usize> {
        let index = Some(self.all.len()).filter(|index| *index < 8 * MEMBERS_MAX)?;
        let (head, mask) = (padded(prefix), u128::MAX >> (128 - 8 * prefix.len().min(16)));
        self.all.push(Member { prefix, head, mask, column, first: ROOT, next: ROOT });
        self.known.insert((parent, prefix), index);
        Some(index)
    }
}
