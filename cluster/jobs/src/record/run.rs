//! What is kept of a named script between its runs, beside the checkpoints of its jobs.

use std::collections::BTreeMap;
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_engine::Result;
use serde::{Deserialize, Serialize};

use crate::json;

/// The version of the layout.
const FORMAT: u16 = 1;

/// The settings of a script's last run, and how far the run came.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunRecord {
    pub format: u16,
    /// What was set when it was started, apart from what the script itself sets.
    pub settings: BTreeMap<String, String>,
    /// By step: the last checkpoint of the run that finished last. A checkpoint after it is that
    /// of a run which did not finish.
    pub finished: BTreeMap<usize, u64>,
}

impl Default for RunRecord {
    fn default() -> Self {
        Self { format: FORMAT, settings: BTreeMap::new(), finished: BTreeMap::new() }
    }
}

fn path(name: &str) -> Path {
    Path::from("jobs").join(name).join("run")
}

impl RunRecord {
    /// Reads the record of a name; `None` where there is none.
    ///
    /// # Errors
    /// `Storage`, or `Restore` where it is not one.
    pub async fn read(store: &Arc<dyn ObjectStore>, name: &str) -> Result<Option<Self>> {
        let found = json::read(&**store, &path(name), FORMAT).await?;
        Ok(found.map(|(record, _)| record))
    }

    /// Writes the record of a name.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn write(&self, store: &Arc<dyn ObjectStore>, name: &str) -> Result<()> {
        json::write(&**store, &path(name), self).await
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn a_record_comes_back_as_it_was() {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        assert_eq!(RunRecord::read(&store, "copy").await.expect("read"), None);
        let settings = [("parallelism.default".to_owned(), "3".to_owned())].into();
        let record = RunRecord { settings, finished: [(1, 7)].into(), ..RunRecord::default() };
        record.write(&store, "copy").await.expect("write");
        assert_eq!(RunRecord::read(&store, "copy").await.expect("read"), Some(record));
        assert_eq!(RunRecord::read(&store, "other").await.expect("read"), None);
    }
}
