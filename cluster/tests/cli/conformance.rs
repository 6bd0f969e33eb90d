//! Runs the conformance suite `object_store::integration` against SDFS.

use std::sync::Arc;

use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::prefix::PrefixStore;
use object_store::{Error, ObjectStore, integration};
use rainstorm_cluster::fs::{Config, RemoteStore, Sdfs, SdfsStore};
use rainstorm_cluster::identity::unique_id;
use rainstorm_core::time::SystemClock;
use rainstorm_testing::Cluster;

use crate::program;

/// Where the suite works in a cluster: it wants to be alone, and nodes keep their logs in the same store.
const DIRECTORY: &str = "suite";

/// Lists below [`DIRECTORY`], which `PrefixStore` cannot do in pages.
struct Paginated(RemoteStore);

#[async_trait::async_trait]
impl PaginatedListStore for Paginated {
    async fn list_paginated(
        &self,
        prefix: Option<&str>,
        options: PaginatedListOptions,
    ) -> Result<PaginatedListResult, Error> {
        let prefix = format!("{DIRECTORY}/{}", prefix.unwrap_or_default());
        let mut page = self.0.list_paginated(Some(&prefix), options).await?;
        let files = page.result.objects.iter_mut().map(|file| &mut file.location);
        for path in files.chain(&mut page.result.common_prefixes) {
            *path = path.parts().skip(1).collect();
        }
        Ok(page)
    }
}

async fn check_store(store: &dyn ObjectStore) {
    // It expects an empty store, which not all others leave.
    integration::stream_get(store).await;
    integration::put_get_delete_list(store).await;
    integration::put_get_attributes(store).await;
    integration::get_opts(store).await;
    integration::put_opts(store, true).await;
    integration::list_uses_directories_correctly(store).await;
    integration::list_with_delimiter(store).await;
    integration::list_with_offset_exclusivity(store).await;
    let missing = integration::get_nonexistent_object(store, None).await;
    assert!(matches!(missing, Err(Error::NotFound { .. })), "{missing:?}");
    integration::rename_and_copy(store).await;
    integration::copy_if_not_exists(store).await;
    integration::copy_rename_nonexistent_object(store).await;
    integration::multipart_race_condition(store, true).await;
    integration::multipart_out_of_order(store).await;
}

async fn check_cluster(cluster: &Cluster) {
    let store = PrefixStore::new(cluster.store(), DIRECTORY);
    check_store(&store).await;
    integration::multipart(&store, &store).await;
    integration::list_paginated(&store, &Paginated(cluster.store())).await;
}

#[tokio::test]
async fn the_store_of_this_process_conforms() {
    let directory = tempfile::tempdir().unwrap();
    let config = Config::new(directory.path().to_owned(), unique_id(), Arc::new(SystemClock));
    check_store(&SdfsStore::new(Sdfs::open(config).await.unwrap())).await;
}

#[tokio::test]
async fn one_master_conforms() {
    let mut cluster = Cluster::new(program);
    cluster.start("a").await;
    check_cluster(&cluster).await;
}

#[tokio::test]
async fn three_masters_and_two_workers_conform() {
    let mut cluster = Cluster::of_three(program).await;
    cluster.grow(&["w1", "w2"]).await;
    check_cluster(&cluster).await;
}
