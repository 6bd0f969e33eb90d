//! Tests of the checkpoint store, including writes whose outcome is unknown.

use std::collections::BTreeMap;

use futures::TryStreamExt as _;
use object_store::PutPayload;
use object_store::memory::InMemory;

use super::*;
use crate::checkpoint::manifest::StatePlace;
use crate::testing::{LossyStore, WriteOutcome};

fn open(store: &Arc<InMemory>, writer: &str) -> CheckpointStore {
    CheckpointStore::new(Arc::clone(store) as _, Path::from("jobs/j"), writer)
}

/// Opens the same objects as another process.
fn open_beside(store: &CheckpointStore, writer: &str) -> CheckpointStore {
    CheckpointStore::new(Arc::clone(&store.store), Path::from("jobs/j"), writer)
}

/// Claims the job with a query that every checkpoint fits.
async fn claim(
    store: &CheckpointStore,
    leader_epoch: u64,
    restore: Option<RestorePoint>,
) -> Result<(HeldHead, Option<Manifest>)> {
    store.claim(leader_epoch, restore, |_, _| Ok(())).await
}

fn manifest(generation: u64, epoch: u64) -> Manifest {
    let path = format!("jobs/j/state/{generation}-1-{epoch}-w");
    Manifest {
        format: FORMAT,
        checkpoint: CheckpointRef { generation, attempt: 1, epoch, last: false },
        ancestors: vec![],
        key_groups: 256,
        operators: BTreeMap::new(),
        reserved: Vec::new(),
        state: vec![StatePlace::File { path, size_bytes: 1 }],
        sources: BTreeMap::new(),
        sinks: BTreeMap::new(),
        tables: BTreeMap::new(),
        query: None,
        semantics: rainstorm_core::semantics::Semantics::default(),
        choices: crate::PlanChoices::new(),
    }
}

async fn checkpoint(store: &CheckpointStore, current: &HeldHead, epoch: u64) -> Result<HeldHead> {
    let manifest = manifest(current.head.generation, epoch);
    for path in manifest.files() {
        store.store.put(&Path::from(path), PutPayload::from("s")).await.expect("state");
    }
    store.write_manifest(&manifest).await?;
    store.commit(current, manifest.checkpoint, Kept::Shortly).await
}

async fn names(store: &CheckpointStore) -> Vec<String> {
    let files: Vec<_> = store.store.list(None).try_collect().await.expect("list");
    files.iter().map(|file| file.location.filename().unwrap_or("").to_owned()).collect()
}

#[tokio::test]
async fn the_last_checkpoints_can_be_restored_and_the_others_are_collected() {
    let store = open(&Arc::default(), "a");
    let (mut current, restored) =
        claim(&store, 1, Some(RestorePoint::Latest)).await.expect("claim");
    assert_eq!(restored, None);
    for epoch in 1..=5 {
        current = checkpoint(&store, &current, epoch).await.expect("checkpoint");
    }
    assert_eq!(store.collect_garbage(&current.head).await.expect("collect"), 4);
    let expected =
        ["head", "1-1-3.json", "1-1-4.json", "1-1-5.json", "1-1-3-w", "1-1-4-w", "1-1-5-w"];
    assert_eq!(names(&store).await, expected);
    let restore = Some(RestorePoint::Epoch(Epoch(4)));
    let (current, restored) = claim(&store, 1, restore).await.expect("claim");
    assert_eq!(restored, Some(manifest(1, 4)));
    assert_eq!((current.head.generation, current.head.last_epoch), (2, 5));
    assert_eq!(store.collect_garbage(&current.head).await.expect("collect"), 2);
    let gone = claim(&store, 1, Some(RestorePoint::Epoch(Epoch(5)))).await.expect_err("gone");
    assert_eq!(
        gone.to_string(),
        "cannot restore checkpoint 5: it is not retained; the available checkpoints are 3, 4"
    );
}

#[tokio::test]
async fn a_checkpoint_that_does_not_fit_changes_nothing() {
    let store = open(&Arc::default(), "a");
    let (mut current, _) = claim(&store, 1, None).await.expect("claim");
    for epoch in 1..=2 {
        current = checkpoint(&store, &current, epoch).await.expect("checkpoint");
    }
    let restore = Some(RestorePoint::Epoch(Epoch(1)));
    let misfit = |_: &Head, _: &Manifest| Err(Error::Invalid("another query".to_owned()));
    let refused = store.claim(1, restore, misfit).await.expect_err("does not fit");
    assert_eq!(refused.to_string(), "another query");
    assert_eq!(store.head().await.expect("read").expect("head").head, current.head);
}

#[tokio::test]
async fn an_older_generation_commits_nothing() {
    let objects = Arc::default();
    let (old, new) = (open(&objects, "a"), open(&objects, "b"));
    let (current, _) = claim(&old, 1, None).await.expect("claim");
    let current = checkpoint(&old, &current, 1).await.expect("checkpoint");
    let (claimed, restored) = claim(&new, 2, Some(RestorePoint::Latest)).await.expect("claim");
    assert_eq!(restored, Some(manifest(1, 1)));
    let refused = checkpoint(&old, &current, 2).await.expect_err("superseded");
    assert_eq!(refused.to_string(), "the job was taken over: its generation is now 2");
    let now = new.head().await.expect("read").expect("head");
    assert_eq!(now.head, claimed.head);
}

#[tokio::test]
async fn a_job_that_starts_fresh_keeps_the_old_checkpoints_until_it_has_one_of_its_own() {
    let store = open(&Arc::default(), "a");
    let (mut current, _) = claim(&store, 1, None).await.expect("claim");
    for epoch in 1..=2 {
        current = checkpoint(&store, &current, epoch).await.expect("checkpoint");
    }
    let (current, restored) = claim(&store, 1, None).await.expect("claim");
    assert_eq!((restored, current.head.last_epoch), (None, 2));
    store.collect_garbage(&current.head).await.expect("collect");
    // That run committed nothing, and the next one resumes from the first run's checkpoint.
    let (_, restored) = claim(&store, 1, Some(RestorePoint::Latest)).await.expect("claim");
    assert_eq!(restored, Some(manifest(1, 2)));
    let (current, _) = claim(&store, 1, None).await.expect("claim");
    let current = checkpoint(&store, &current, 3).await.expect("checkpoint");
    let current = checkpoint(&store, &current, 4).await.expect("checkpoint");
    let kept = current.head.checkpoints.iter().map(|kept| (kept.generation, kept.epoch));
    assert_eq!(kept.collect::<Vec<_>>(), [(4, 3), (4, 4)]);
}

#[tokio::test]
async fn writes_of_unknown_outcome_are_settled_by_reading_back() {
    let objects = Arc::new(LossyStore::default());
    let store = CheckpointStore::new(Arc::clone(&objects) as _, Path::from("jobs/j"), "a");
    objects.inject(&[WriteOutcome::ReplyLost]);
    let (current, _) = claim(&store, 1, None).await.expect("claim");
    // Each checkpoint writes a state file and a manifest before `head`.
    let before = [WriteOutcome::Done, WriteOutcome::Done];
    for (epoch, outcomes) in [
        (1, &[WriteOutcome::Lost, WriteOutcome::Done][..]),
        (2, &[WriteOutcome::ReplyLost]),
        (3, &[WriteOutcome::Lost, WriteOutcome::Lost, WriteOutcome::ReplyLost]),
    ] {
        objects.inject(&before);
        objects.inject(outcomes);
        let current = store.head().await.expect("read").expect("head");
        checkpoint(&store, &current, epoch).await.expect("settled");
    }
    let found = store.head().await.expect("read").expect("head");
    let epochs: Vec<_> = found.head.checkpoints.iter().map(|kept| kept.epoch).collect();
    assert_eq!(epochs, [1, 2, 3], "each is committed once");
    assert_eq!(found.head.generation, current.head.generation);

    objects.inject(&before);
    objects.inject(&[WriteOutcome::Lost; WRITE_ATTEMPTS_MAX]);
    let failed = checkpoint(&store, &found, 4).await.expect_err("lost permanently");
    assert_eq!(failed.to_string(), "cannot write jobs/j/head");
    let unchanged = store.head().await.expect("read").expect("head");
    assert_eq!(unchanged.head, found.head);
}

#[tokio::test]
async fn an_old_savepoint_to_which_a_job_goes_back_is_its_latest_checkpoint() {
    let store = open(&Arc::default(), "a");
    let (mut current, _) = claim(&store, 1, None).await.expect("claim");
    for epoch in 1..=6 {
        let saved = manifest(1, epoch);
        store.write_manifest(&saved).await.expect("written");
        current = store.commit(&current, saved.checkpoint, Kept::ForGood).await.expect("saved");
    }
    claim(&store, 1, Some(RestorePoint::Epoch(Epoch(2)))).await.expect("gone back");
    let (held, restored) = claim(&store, 1, Some(RestorePoint::Latest)).await.expect("failed over");
    assert_eq!(restored.map(|it| it.checkpoint.epoch), Some(2));
    assert!(held.head.taken_back.into_iter().eq(3..=6));
}

#[tokio::test]
async fn a_savepoint_is_removed_while_its_job_keeps_running() {
    let store = open(&Arc::default(), "a");
    let (mut current, _) = claim(&store, 1, None).await.expect("claim");
    let saved = manifest(1, 1);
    store.write_manifest(&saved).await.expect("written");
    for path in saved.files() {
        store.store.put(&Path::from(path), PutPayload::from("s")).await.expect("state");
    }
    current = store.commit(&current, saved.checkpoint, Kept::ForGood).await.expect("saved");
    for epoch in 2..=5 {
        current = checkpoint(&store, &current, epoch).await.expect("checkpoint");
    }
    store.collect_garbage(&current.head).await.expect("collected");
    let name = saved.checkpoint.file_name();
    assert!(names(&store).await.contains(&name));
    let other = open_beside(&store, "b");
    assert!(other.remove_savepoint(&name).await.expect("removed"));
    assert!(!other.remove_savepoint(&name).await.expect("gone"));
    assert!(!names(&store).await.contains(&name));
    // The job does not know that its head has changed.
    let next = checkpoint(&store, &current, 6).await.expect("the job continues");
    assert_eq!((next.head.savepoints.len(), next.head.last_epoch), (0, 6));
    claim(&other, 1, Some(RestorePoint::Latest)).await.expect("taken over");
    checkpoint(&store, &next, 7).await.expect_err("its time is over");
}

#[tokio::test]
async fn the_leader_before_neither_commits_nor_deploys_once_the_job_is_adopted() {
    let old = open(&Arc::default(), "old");
    let new = open_beside(&old, "new");
    let (claimed, _) = claim(&old, 1, None).await.unwrap();
    let deployed = old.claim_attempt(&claimed, Attempt(1), &"first").await.unwrap();
    let committed = checkpoint(&old, &deployed, 1).await.unwrap();
    assert!(new.adopt(&claimed.head, 2).await.unwrap().is_none(), "another attempt runs");
    let adopted = new.adopt(&deployed.head, 2).await.unwrap().unwrap();
    assert_eq!((adopted.head.generation, adopted.head.last_epoch), (1, 1));

    checkpoint(&old, &committed, 2).await.unwrap_err();
    old.claim_attempt(&committed, Attempt(2), &"second").await.unwrap_err();
    // Repeating a commit whose reply was lost does not regain ownership either.
    checkpoint(&old, &deployed, 1).await.unwrap_err();

    let head = checkpoint(&new, &adopted, 3).await.unwrap().head;
    new.collect_garbage(&head).await.unwrap();
    assert_eq!(new.attempt::<String>(&head).await.unwrap().unwrap(), "first");
}

#[tokio::test]
async fn generations_that_a_recovery_has_forgotten_are_not_given_again() {
    let store = open(&Arc::default(), "a");
    for (leader_epoch, expected) in
        [(5, 1), (1_000_000_001, 1_000_000_001), (1_000_000_009, 1_000_000_002)]
    {
        assert_eq!(claim(&store, leader_epoch, None).await.unwrap().0.head.generation, expected);
    }
}

#[tokio::test]
async fn shared_files_and_those_that_are_being_merged_are_no_garbage() {
    let store = open(&Arc::default(), "a");
    let (mut current, _) = claim(&store, 1, None).await.expect("claim");
    let path = |name: &str| format!("jobs/j/state/1-1-1-{name}");
    for name in ["w%7E", "merged-1", "lost"] {
        store
            .store
            .put(&Path::parse(path(name)).expect("path"), PutPayload::from("s"))
            .await
            .expect("state");
    }
    for epoch in 1..=5 {
        let state = vec![StatePlace::File { path: path("w%7E"), size_bytes: 1 }];
        let manifest = Manifest { state, reserved: vec![path("merged-")], ..manifest(1, epoch) };
        store.write_manifest(&manifest).await.expect("written");
        current = store.commit(&current, manifest.checkpoint, Kept::Shortly).await.expect("commit");
    }
    store.collect_garbage(&current.head).await.expect("collect");
    assert_eq!(names(&store).await[4..], ["1-1-1-merged-1", "1-1-1-w%7E"]);
}

#[tokio::test]
async fn a_leader_that_wakes_claims_nothing_that_the_next_one_has_deployed() {
    let store = open(&Arc::default(), "a");
    let (current, _) = claim(&store, 2, None).await.expect("claim");
    let current = store.claim_attempt(&current, Attempt(1), &()).await.expect("deployed");
    claim(&open_beside(&store, "b"), 1, None).await.expect_err("its term is over");
    checkpoint(&store, &current, 1).await.expect("the job continues");
}

#[tokio::test]
async fn a_write_is_not_mistaken_for_that_of_another_store_of_the_same_process() {
    let store = open(&Arc::default(), "master");
    let (held, _) = claim(&store, 1, None).await.unwrap();
    let [first, second] = [(); 2].map(|()| open_beside(&store, "master"));
    first.replace(Some(&held), held.head.clone()).await.unwrap();
    second.replace(Some(&held), held.head.clone()).await.expect_err("the head has changed");
}

#[tokio::test]
async fn a_store_catches_up_with_the_timeline_and_never_goes_back() {
    let store = open(&Arc::new(InMemory::new()), "old leader");
    let taken = |epoch| Manifest { query: Some(Arc::default()), ..manifest(1, epoch) };
    let (held, _) = claim(&store, 1, None).await.unwrap();
    assert!(taken(1).to_json(&held).unwrap().contains("query"));
    let held = store.copy_in(&held, &taken(1), Kept::Shortly).await.unwrap();
    let last = taken(5).to_json(&held).unwrap();
    assert!(!last.contains("query"), "{last}");

    let next = open_beside(&store, "new leader");
    next.catch_up(&last).await.unwrap();
    store.copy_in(&held, &taken(4), Kept::Shortly).await.unwrap();
    next.catch_up(&last).await.unwrap();
    let (held, restored) = claim(&next, 2, Some(RestorePoint::Latest)).await.unwrap();
    assert_eq!((restored, held.head.checkpoints.len()), (Some(taken(5)), 2));
}
