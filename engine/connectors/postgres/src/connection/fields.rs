//! Reads the fields of a message from the server.

use rainstorm_core::{Error, Result};

use crate::error::permanent;

/// The unread rest of a message.
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

pub(crate) fn malformed() -> Error {
    permanent("the server has sent a message that is malformed or unexpected")
}

impl<'a> Fields<'a> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk().ok_or_else(malformed)?;
        self.0 = rest;
        Ok(*bytes)
    }

    pub(crate) fn byte(&mut self) -> Result<u8> {
        self.array().map(u8::from_be_bytes)
    }

    pub(crate) fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_be_bytes)
    }

    pub(crate) fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count).ok_or_else(malformed)
    }

    /// Reads a value that follows its length. That of NULL is empty.
    pub(crate) fn counted(&mut self) -> Result<&'a [u8]> {
        let length = self.u32()?.cast_signed().max(0);
        self.bytes(length as usize)
    }

    /// Reads a string that ends with a zero byte.
    pub(crate) fn string(&mut self) -> Result<String> {
        let end = memchr::memchr(0, self.0).ok_or_else(malformed)?;
        Ok(String::from_utf8_lossy(&self.bytes(end + 1)?[..end]).into_owned())
    }
}
