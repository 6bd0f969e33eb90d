//! The equality of strings under a database's collation, as far as it is known.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

/// Says which strings a database takes for equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Collation {
    /// How characters are compared.
    pub characters: Characters,
    /// Whether trailing spaces are ignored.
    pub pads: bool,
}

/// How a collation compares characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Characters {
    /// All are distinct.
    Distinct,
    /// The printable characters of ASCII are distinct. Any other may equal one of them, or be ignored.
    DistinctAscii,
    /// Like `DistinctAscii`, but the case of letters is ignored.
    CaselessAscii,
}

impl Collation {
    /// Returns the form that all equal strings have in common, unless it is unknown which strings are equal.
    pub fn folded(self, text: &str) -> Option<Cow<'_, str>> {
        let text = if self.pads { text.trim_end_matches(' ') } else { text };
        match self.characters {
            Characters::Distinct => Some(text.into()),
            _ if !text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) => None,
            Characters::CaselessAscii if text.bytes().any(|byte| byte.is_ascii_uppercase()) => {
                Some(text.to_ascii_lowercase().into())
            }
            _ => Some(text.into()),
        }
    }
}
