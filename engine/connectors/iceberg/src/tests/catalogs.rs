//! Tables in the [mock](super::mock) of a REST catalog.

use serde_json::json;

use super::mock::Mock;
use super::*;

async fn round_trip(lake: &Lake) {
    lake.job("job").commit(&[(1, Some(1))]).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1|1"]);
}

/// Returns the distinct values of a header in the writes to a directory.
fn written_with(mock: &Mock, directory: &str, header: &str) -> Vec<String> {
    let state = mock.state();
    let writes = state.requests.iter().filter(|request| request.method == "PUT");
    let writes = writes.filter(|request| request.path.starts_with(directory));
    let mut values: Vec<_> =
        writes.map(|request| request.headers.get(header).cloned().unwrap_or_default()).collect();
    values.dedup();
    values
}

#[tokio::test]
async fn a_bucket_needs_neither_listings_nor_conditional_writes() {
    for needs_checksums in [false, true] {
        let mock = Mock::start().await;
        mock.state().needs_checksums = needs_checksums;
        round_trip(&mock.lake).await;
        assert_eq!(mock.state().objects.len(), 3);
    }
}

#[tokio::test]
async fn each_kind_of_vended_encryption_is_used() {
    const HEADER: &str = "x-amz-server-side-encryption";
    let own_key = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
    for (kind, key, suffix, expected) in [
        ("kms", "alias/depot", "-aws-kms-key-id", "alias/depot"),
        ("dsse-kms", "alias/depot", "", "aws:kms:dsse"),
        ("S3", "unused", "", "AES256"),
        ("custom", own_key, "-customer-key", own_key),
        ("none", "unused", "", ""),
    ] {
        let mock = Mock::start().await;
        mock.state().vended["config"]["s3.sse.type"] = kind.into();
        mock.state().vended["config"]["s3.sse.key"] = key.into();
        round_trip(&mock.lake).await;
        assert_eq!(written_with(&mock, "/", &format!("{HEADER}{suffix}")), [expected], "{kind}");
    }
}

#[tokio::test]
async fn vended_settings_apply_to_the_prefix_that_they_name() {
    let mock = Mock::start().await;
    let with_key = |prefix: &str, key: &str| json!({ "prefix": prefix, "config": { "s3.sse.type": "kms", "s3.sse.key": key } });
    mock.state().vended["storage-credentials"] = json!([
        with_key("s3://depot/t/", "table"),
        with_key("s3a://depot/t/meta/", "unused"),
        with_key("s3a://other", "other"),
        with_key("s3://other/data/", "data"),
    ]);
    round_trip(&mock.lake.with("write.data.path", "s3://other/data")).await;
    let header = "x-amz-server-side-encryption-aws-kms-key-id";
    assert_eq!(written_with(&mock, "/depot/t/metadata/", header), ["table"]);
    assert_eq!(written_with(&mock, "/other/data/", header), ["data"]);
}

#[tokio::test]
async fn a_brief_404_is_retried() {
    let mock = Mock::start().await;
    let mut job = mock.lake.job("job");
    let commit = job.stage(&[(1, Some(1))]).await;
    mock.state().table_misses = [("GET", 2), ("POST", 1)].into();
    mock.state().object_misses = 1;
    job.publish(&commit).await.unwrap();
    mock.state().table_misses = [("GET", 2)].into();
    mock.state().object_misses = 1;
    assert_eq!(mock.lake.rows().await.unwrap(), ["1|1"]);
}

#[tokio::test]
async fn the_prefix_and_the_default_database_are_in_the_urls() {
    for (section, expected) in [("defaults", "own"), ("overrides", "server")] {
        let mock = Mock::start().await;
        mock.state().config = json!({ section: { "prefix": "server" } });
        let mut lake = mock.lake.with("prefix", "own").with("default-database", "shop");
        lake.table.options.remove("catalog-database");
        crate::options::check_catalog(&lake.table.options).unwrap();
        round_trip(&lake).await;
        let path = format!("/v1/{expected}/namespaces/shop/tables/t");
        assert!(mock.state().requests.iter().any(|request| request.path == path));
    }
}

#[tokio::test]
async fn a_path_may_have_two_slashes() {
    let mock = Mock::start().await;
    mock.state().location = "s3://depot/lake//t".to_owned();
    round_trip(&mock.lake).await;
    let objects = std::mem::take(&mut mock.state().objects);
    assert!(objects.keys().all(|key| key.starts_with("/depot/lake//t/")), "{:?}", objects.keys());
    let as_by_hadoop = objects.into_iter().map(|(key, content)| (key.replace("//", "/"), content));
    mock.state().objects = as_by_hadoop.collect();
    assert_eq!(mock.lake.rows().await.unwrap(), ["1|1"]);

    round_trip(
        &Lake::new().with("warehouse", "sdfs:///a//b").with("write.data.path", "sdfs:///c//d"),
    )
    .await;
}

#[tokio::test]
async fn a_stream_needs_no_history_from_the_catalog() {
    let mut mock = Mock::start().await;
    mock.state().hides_history = true;
    mock.lake.table.primary_key = vec![0];
    let mut job = mock.lake.job("job");
    let mut replica = Replica::default();
    job.commit(&[(1, Some(1)), (2, Some(2))]).await.unwrap();
    replica.catch_up(&mock.lake).await.unwrap();
    job.commit(&[(3, Some(3))]).await.unwrap();
    job.commit(&[(1, Some(4))]).await.unwrap();
    assert_eq!(replica.catch_up(&mock.lake).await.unwrap(), 3);
    assert_eq!(replica.rows, ["1|4", "2|2", "3|3"]);
}

#[tokio::test]
async fn twice_the_equality_deletes_take_twice_the_reads() {
    let mut reads = Vec::new();
    for commits in [10, 20] {
        let mock = Mock::start().await;
        let lake = &mock.lake;
        lake.job("job").commit(&[(0, Some(0)), (-1, Some(0))]).await.unwrap();
        let mut replica = Replica::default();
        replica.catch_up(lake).await.unwrap();
        for step in 1..=commits {
            let rows = lake.data_file(&[(0, step), (step, step)]).await;
            let deletes = [
                lake.equality_deletes(&[0, step]).await,
                lake.position_deletes(&[(&rows.path, 9), ("gone", 0)]).await,
            ];
            lake.commit_files([&[rows][..], &deletes].concat(), Vec::new(), Operation::Overwrite)
                .await;
        }
        mock.state().requests.clear();
        replica.catch_up(lake).await.unwrap();
        reads.push(mock.state().requests.len());
        assert_eq!(replica.rows.len() as i64, commits + 2);
        assert_eq!(replica.rows, lake.rows().await.unwrap());
    }
    assert!(reads[1] * 10 <= reads[0] * 22, "{reads:?}");
}
