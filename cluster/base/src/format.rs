//! Versions of the formats that a node stores or replicates.
//!
//! A missing version means 1. Readers check the version before anything else, because data in a
//! newer format looks damaged, and damaged data is set aside or overwritten.

/// A stored format and the newest version of it that this release reads.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    name: &'static str,
    version: u32,
}

/// The error for data that a newer release wrote.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "it has version {found} of the format '{name}', and this release reads versions up to {known}; \
     use a newer release"
)]
pub struct NewerFormat {
    name: &'static str,
    found: u32,
    known: u32,
}

impl Format {
    /// The maximum number of bytes that [`check_header`](Self::check_header) needs.
    pub const HEADER_BYTES_MAX: u64 = 64;

    /// Declares a format and the newest version that this release reads.
    pub const fn new(name: &'static str, version: u32) -> Self {
        Self { name, version }
    }

    /// Refuses a version that is newer than this release.
    ///
    /// # Errors
    /// If the version is newer than this release reads.
    pub fn check(self, found: u32) -> Result<(), NewerFormat> {
        let Self { name, version: known } = self;
        if found > known { Err(NewerFormat { name, found, known }) } else { Ok(()) }
    }

    /// Checks the version in a first line `rainstorm NAME VERSION`. Data without that line has
    /// version 1.
    ///
    /// # Errors
    /// If the version is newer than this release reads.
    pub fn check_header(self, bytes: &[u8]) -> Result<(), NewerFormat> {
        let version = || {
            let rest = bytes.strip_prefix(format!("rainstorm {} ", self.name).as_bytes())?;
            let line = rest.split(|byte| *byte == b'\n').next()?;
            std::str::from_utf8(line).ok()?.parse().ok()
        };
        self.check(version().unwrap_or(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_header_with_a_newer_version_is_refused() {
        let format = Format::new("masters", 1);
        for bytes in ["", "host:1\nhost:2", "rainstorm masters 1\n", "rainstorm masters x\n"] {
            assert_eq!(format.check_header(bytes.as_bytes()), Ok(()), "{bytes}");
        }
        assert_eq!(
            format.check_header(b"rainstorm masters 12\nanything").unwrap_err().to_string(),
            "it has version 12 of the format 'masters', and this release reads versions up to 1; \
             use a newer release"
        );
    }
}
