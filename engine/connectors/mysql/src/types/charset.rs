//! The character sets of columns.
//!
//! The log has the bytes that the server stores. For a set that is not Unicode, the server is asked once
//! for all its characters, because its mappings differ from those of other programs in some places.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

/// The encoding of a column's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Charset {
    /// UTF-8, or a subset of it.
    Utf8,
    Latin1,
    /// The values are not text.
    Binary,
    /// UTF-16 with the high byte first, or a subset of it.
    Utf16,
    Utf16Le,
    Utf32,
    /// One of [`MAPPED`], by the first id of its collations.
    Mapped(u16),
}

/// The sets that need a table, each with the ids of its collations.
const MAPPED: [(&str, &[u16]); 32] = [
    ("armscii8", &[32, 64]),
    ("big5", &[1, 84]),
    ("cp1250", &[26, 34, 44, 66, 99]),
    ("cp1251", &[14, 23, 50, 51, 52]),
    ("cp1256", &[57, 67]),
    ("cp1257", &[29, 58, 59]),
    ("cp850", &[4, 80]),
    ("cp852", &[40, 81]),
    ("cp866", &[36, 68]),
    ("cp932", &[95, 96]),
    ("dec8", &[3, 69]),
    ("eucjpms", &[97, 98]),
    ("euckr", &[19, 85]),
    ("gb18030", &[GB18030, 249, 250]),
    ("gb2312", &[24, 86]),
    ("gbk", &[28, 87]),
    ("geostd8", &[92, 93]),
    ("greek", &[25, 70]),
    ("hebrew", &[16, 71]),
    ("hp8", &[6, 72]),
    ("keybcs2", &[37, 73]),
    ("koi8r", &[7, 74]),
    ("koi8u", &[22, 75]),
    ("latin2", &[2, 9, 21, 27, 77]),
    ("latin5", &[30, 78]),
    ("latin7", &[20, 41, 42, 79]),
    ("macce", &[38, 43]),
    ("macroman", &[39, 53]),
    ("sjis", &[13, 88]),
    ("swe7", &[10, 82]),
    ("tis620", &[18, 89]),
    ("ujis", &[12, 91]),
];
/// Its characters of four bytes are too many for a table.
const GB18030: u16 = 248;

/// The characters of each of [`MAPPED`] by their bytes. They are the same on every server.
static CHARACTERS: [OnceLock<HashMap<Vec<u8>, String>>; MAPPED.len()] =
    [const { OnceLock::new() }; MAPPED.len()];

impl Charset {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "utf8mb4" | "utf8mb3" | "utf8" | "ascii" => Self::Utf8,
            "latin1" => Self::Latin1,
            "utf16" | "ucs2" => Self::Utf16,
            "utf16le" => Self::Utf16Le,
            "utf32" => Self::Utf32,
            _ => Self::Mapped(MAPPED.iter().find(|(known, _)| *known == name)?.1[0]),
        })
    }

    pub(crate) fn of_collation(id: u16) -> Option<Self> {
        Some(match id {
            11 | 33 | 45 | 46 | 65 | 76 | 83 | 192..=215 | 223..=247 | 255..=323 => Self::Utf8,
            5 | 8 | 15 | 31 | 47..=49 | 94 => Self::Latin1,
            63 => Self::Binary,
            35 | 54 | 55 | 90 | 101..=124 | 128..=151 | 159 => Self::Utf16,
            56 | 62 => Self::Utf16Le,
            60 | 61 | 160..=183 => Self::Utf32,
            _ => Self::Mapped(MAPPED.iter().find(|(_, ids)| ids.contains(&id))?.1[0]),
        })
    }

    fn index(self) -> Option<usize> {
        MAPPED.iter().position(|(_, ids)| self == Self::Mapped(ids[0]))
    }

    /// Returns the query for the bytes and the text of each character, if these have yet to be [set](Self::set_characters).
    pub(crate) fn missing_characters(self) -> Option<String> {
        let (name, _) = MAPPED[self.index().filter(|index| CHARACTERS[*index].get().is_none())?];
        // Three bytes begin with 0x8F in EUC-JP. The server converts an invalid sequence to NULL.
        Some(format!(
            "WITH RECURSIVE b (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM b WHERE n < 255), \
             pairs (s) AS (SELECT CHAR(h.n, l.n) FROM b h, b l WHERE h.n > 127), \
             candidates (s) AS (SELECT CHAR(n) FROM b UNION ALL SELECT s FROM pairs \
                UNION ALL SELECT CONCAT(X'8F', s) FROM pairs) \
             SELECT s, CONVERT(CONVERT(s USING {name}) USING utf8mb4) FROM candidates \
             WHERE CHAR_LENGTH(CONVERT(s USING {name})) = 1"
        ))
    }

    pub(crate) fn set_characters(self, characters: Vec<(Vec<u8>, String)>) {
        if let Some(index) = self.index() {
            CHARACTERS[index].get_or_init(|| characters.into_iter().collect());
        }
    }

    /// Returns the text of a value, unless it is not valid text.
    pub(crate) fn decode(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        match self {
            Self::Utf8 => std::str::from_utf8(bytes).ok().map(Cow::Borrowed),
            // MySQL's latin1 is Windows-1252, with the undefined bytes as control characters.
            Self::Latin1 => Some(encoding_rs::WINDOWS_1252.decode_without_bom_handling(bytes).0),
            Self::Binary => None,
            Self::Utf16 => {
                encoding_rs::UTF_16BE.decode_without_bom_handling_and_without_replacement(bytes)
            }
            Self::Utf16Le => {
                encoding_rs::UTF_16LE.decode_without_bom_handling_and_without_replacement(bytes)
            }
            Self::Utf32 => {
                let units = bytes
                    .chunks(4)
                    .map(|unit| char::from_u32(u32::from_be_bytes(unit.try_into().ok()?)));
                units.collect::<Option<String>>().map(Cow::Owned)
            }
            Self::Mapped(_) => self.decode_by_table(bytes).map(Cow::Owned),
        }
    }

    fn decode_by_table(self, mut bytes: &[u8]) -> Option<String> {
        let characters = CHARACTERS[self.index()?].get()?;
        let mut text = String::with_capacity(bytes.len());
        while !bytes.is_empty() {
            let found =
                (1..=3).find_map(|length| Some((length, characters.get(bytes.get(..length)?)?)));
            if let Some((length, character)) = found {
                text.push_str(character);
                bytes = &bytes[length..];
            } else {
                let (character, rest) =
                    bytes.split_at_checked(4).filter(|_| self == Self::Mapped(GB18030))?;
                text += &encoding_rs::GB18030
                    .decode_without_bom_handling_and_without_replacement(character)?;
                bytes = rest;
            }
        }
        Some(text)
    }
}
