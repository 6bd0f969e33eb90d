//! Streams of tables that other engines write.

use rainstorm_formats::avro::value::{Value, write_file};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::*;
use crate::scan::plan::manifests;
use crate::spec::manifest::Content;
use crate::spec::metadata::MAIN;
use crate::spec::update::Update;

#[tokio::test]
async fn a_stream_equals_a_scan_whatever_the_labels_of_the_snapshots() {
    for seed in 0..2 {
        let mut random = StdRng::seed_from_u64(seed);
        let lake = Lake::new();
        lake.job("job").commit(&[(0, Some(0))]).await.unwrap();
        let mut replica = Replica::default();
        for step in 0..30 {
            let files = lake.live_files().await;
            let mut ids = || [0; 3].map(|_| random.random_range(0..12));
            let mut added = vec![lake.data_file(&ids().map(|id| (id, step))).await];
            added.push(lake.equality_deletes(&ids()).await);
            let other = &files[random.random_range(0..files.len())];
            let mut removed = Vec::new();
            match random.random_range(0..5) {
                0 => removed.push(Arc::clone(other)),
                1 if other.content == Content::Data => {
                    added.push(
                        lake.position_deletes(&[(&other.path, 1), (&added[0].path, 0)]).await,
                    );
                }
                2 => drop(added.pop()),
                _ => {}
            }
            let labels = [Operation::Append, Operation::Replace, Operation::Overwrite];
            lake.commit_files(added, removed, labels[random.random_range(0..3)]).await;
            if step % 10 == 0 || step == 29 {
                replica.catch_up(&lake).await.unwrap();
                assert_eq!(replica.rows, lake.rows().await.unwrap(), "seed {seed}, step {step}");
            }
        }
    }
}

#[tokio::test]
async fn the_deletes_of_an_append_apply_although_its_parent_is_gone() {
    let lake = Lake::new();
    lake.job("job").commit(&[(1, Some(10)), (2, Some(20))]).await.unwrap();
    let mut replica = Replica::default();
    replica.catch_up(&lake).await.unwrap();
    let table = lake.load().await;
    let parent = table.metadata.head(MAIN).unwrap();
    let added = vec![lake.data_file(&[(1, 11)]).await, lake.equality_deletes(&[1]).await];
    lake.commit_files(added, Vec::new(), Operation::Append).await;
    lake.update(vec![Update::RemoveSnapshots { snapshot_ids: vec![parent.id] }]).await;
    table.files.delete(vec![parent.manifest_list.clone()]).await.unwrap();
    replica.catch_up(&lake).await.unwrap();
    assert_eq!(replica.rows, ["1|11", "2|20"]);
}

#[tokio::test]
async fn a_manifest_may_have_no_partition_record() {
    let lake = Lake::new();
    lake.job("job").commit(&[(1, Some(1))]).await.unwrap();
    let table = lake.load().await;
    let file = lake.live_files().await.remove(0);
    let record = |name: &str, fields: &[(&str, serde_json::Value)]| {
        let fields = fields.iter().map(|(name, kind)| json!({ "name": name, "type": kind }));
        json!({ "type": "record", "name": name, "fields": fields.collect::<Vec<_>>() })
    };
    let file_fields = [
        ("file_path", json!("string")),
        ("file_format", json!("string")),
        ("partition", json!(["null", record("partition", &[])])),
        ("record_count", json!("long")),
        ("file_size_in_bytes", json!("long")),
    ];
    let layout =
        record("entry", &[("status", json!("int")), ("data_file", record("file", &file_fields))]);
    let data_file = Value::Record(vec![
        ("file_path", Value::Bytes(file.path.as_bytes())),
        ("file_format", Value::Bytes(b"PARQUET")),
        ("partition", Value::Null),
        ("record_count", Value::Integer(1)),
        ("file_size_in_bytes", Value::Integer(file.bytes.into())),
    ]);
    let entry = Value::Record(vec![("status", Value::Integer(1)), ("data_file", data_file)]);
    let content = write_file(&layout.to_string(), &[], [entry].into_iter()).unwrap();
    let manifests = manifests(&table, table.metadata.head(MAIN).unwrap()).await.unwrap();
    table.files.write(&manifests[0].path, content).await.unwrap();
    assert_eq!(lake.rows().await.unwrap(), ["1|1"]);
}
