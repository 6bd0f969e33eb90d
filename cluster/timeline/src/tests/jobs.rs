//! The cursors of jobs: what they get, and what is kept for them.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::Cursor;
use rainstorm_relation::Reply;

use super::cursors::removal;
use super::leaders::Leader;
use crate::Needed;
use crate::simulation::model::{Rows, definition};

const JOB: &str = "job/1";

impl Leader {
    /// Returns the changes after a cursor, and the cursor that follows them.
    async fn after(&self, cursor: &Cursor) -> Result<(Rows, Cursor)> {
        let (mut rows, mut next) = (Rows::default(), cursor.clone());
        match self.timeline.advance(cursor, JOB).await? {
            Reply::Snapshot(snapshot) => {
                (rows, next.changed) = (self.rows_of(&snapshot).await, Some(snapshot.changed));
            }
            Reply::Changes { parts, changed } => {
                rows.add_parts(&parts);
                next.changed = Some(changed);
            }
            Reply::Replaced { parts, before, after } => {
                rows = self.rows_of(&after).await.minus(&self.rows_of(&before).await);
                rows.add_parts(&parts);
                (next.url, next.changed) = (after.relation.url().to_owned(), Some(after.changed));
            }
            Reply::Tail { .. } => panic!("no request has asked for that"),
        }
        Ok((rows, next))
    }

    async fn keep_only(&self, latest: &[&Cursor], earlier: &[&Cursor]) {
        let owned = |cursors: &[&Cursor]| cursors.iter().copied().cloned().collect();
        let needed = Needed::Checkpoints { latest: owned(latest), earlier: owned(earlier) };
        self.timeline.release(JOB, &self.timeline.cursors()[JOB], &needed).await.unwrap();
    }

    /// Drops and merges all changes that nobody needs.
    async fn tidy(&self, name: &str) {
        self.timeline.flush(&definition(name)).await.unwrap();
        self.timeline.merge(&definition(name)).await.unwrap();
    }
}

#[tokio::test]
async fn a_job_continues_from_each_checkpoint_and_from_no_released_position() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    let mut cursors = vec![leader.timeline.open_cursor(JOB, &leader.table).await.unwrap()];
    for value in 1..=4 {
        leader.insert(value).await.unwrap();
        let (rows, next) = leader.after(cursors.last().unwrap()).await.unwrap();
        assert_eq!(rows, Rows::of(&[value]));
        cursors.push(next);
    }
    leader.keep_only(&[&cursors[3]], &[&cursors[1]]).await;
    leader.insert(5).await.unwrap();
    leader.tidy("t").await;
    drop(leader);

    let leader = Leader::open(&store, 2).await;
    leader.tidy("t").await;
    for (index, rows) in [(1, &[2, 3, 4, 5][..]), (3, &[4, 5]), (4, &[5])] {
        assert_eq!(leader.after(&cursors[index]).await.unwrap().0, Rows::of(rows));
    }
    let refused = leader.after(&cursors[2]).await.unwrap_err().to_string();
    assert!(refused.contains("no longer kept"), "{refused}");

    leader.keep_only(&[], &[]).await;
    assert!(leader.timeline.cursors().is_empty());
    assert_eq!(leader.timeline.with(leader.table.url(), |it| it.stored.changes.len()).unwrap(), 0);
}

#[tokio::test]
async fn replaced_relations_are_kept_until_the_checkpoints_have_left_them() {
    let leader = Leader::open(&Arc::default(), 1).await;
    leader.mirror("a", &[Rows::of(&[1, 2])]).await;
    let opened = leader.timeline.open_cursor(JOB, &definition("a")).await.unwrap();
    let (_, in_a) = leader.after(&opened).await.unwrap();
    leader.mirror("a", &[removal(1), Rows::of(&[3])]).await;
    for (old, new) in [("a", "b"), ("b", "c")] {
        leader.mirror(new, &[Rows::of(&[2, 4])]).await;
        leader.replace(old, new).await;
    }
    let (changes, in_c) = leader.after(&in_a).await.unwrap();
    assert_eq!(changes, Rows::of(&[4]).minus(&Rows::of(&[1])));

    let is_kept = |name| leader.timeline.is_still_read(definition(name).url());
    leader.keep_only(&[&in_a], &[]).await;
    assert!(is_kept("a") && !is_kept("b"));
    leader.keep_only(&[&in_c], &[]).await;
    assert!(!is_kept("a"));
    leader.mirror("c", &[removal(2)]).await;
    assert_eq!(leader.after(&in_c).await.unwrap().0, removal(2));
}

#[tokio::test]
async fn a_job_without_checkpoints_keeps_its_last_positions_while_it_runs() {
    let leader = Leader::open(&Arc::default(), 1).await;
    let running = leader.timeline.followers.cursors.add(JOB);
    let mut cursors = vec![leader.timeline.open_cursor(JOB, &leader.table).await.unwrap()];
    for value in 1..=5 {
        leader.insert(value).await.unwrap();
        cursors.push(leader.after(cursors.last().unwrap()).await.unwrap().1);
    }
    let release = async || {
        let held = &leader.timeline.cursors()[JOB];
        leader.timeline.release(JOB, held, &Needed::Recent).await.unwrap();
    };
    release().await;
    assert!(leader.after(&cursors[1]).await.is_err());
    assert_eq!(leader.after(&cursors[4]).await.unwrap().0, Rows::of(&[5]));
    drop(running);
    release().await;
    assert!(leader.timeline.cursors().is_empty());
}
