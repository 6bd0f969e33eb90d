//! The `s3` scheme. A path of its store is `bucket/key`.

use std::collections::BTreeMap;

use super::Storage;
use crate::option::OptionSpec;

/// The options with which a table reaches S3.
pub(crate) const OPTIONS: &[OptionSpec] = &[];

impl Storage {
    /// Returns the storage as a table with these options sees it.
    #[must_use]
    pub fn for_table(&self, _options: &BTreeMap<String, String>) -> Self {
        self.clone()
    }
}
