//! Histories and positions across replacements and restores, and views that take each refresh.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::timeline::TIMELINE_TERMS;
use rainstorm_core::time::{Clock as _, SystemClock};

use super::leaders::{Copier, Leader};
use crate::simulation::model::{Rows, definition};
use crate::state::refreshes::REFRESHES_MAX;
use crate::{MirrorWrite, Timestamp, ViewCommit, ViewSpec};

const HOUR: Duration = Duration::from_hours(1);

pub(super) fn removal(value: i64) -> Rows {
    Rows::default().minus(&Rows::of(&[value]))
}

impl Leader {
    /// Changes a relation as a source does, at one timestamp for each element. Returns the last.
    pub(super) async fn mirror(&self, name: &str, changes: &[Rows]) -> Timestamp {
        let write = |rows: &Rows| {
            let (relation, state) = (definition(name), Some("state".into()));
            vec![MirrorWrite { relation, parts: rows.parts(), state, ends: false }]
        };
        self.timeline.write_mirror_steps(changes.iter().map(write).collect()).await.unwrap()
    }

    pub(super) async fn replace(&self, old: &str, new: &str) {
        self.timeline.succeed(definition(old).url(), definition(new).url()).await.unwrap();
    }

    async fn rows_at(&self, name: &str, at: Timestamp) -> Result<Rows, String> {
        let rows = self.timeline.rows_at(&definition(name), at).await;
        Ok(self.rows_of(&rows.map_err(|error| error.to_string())?.0).await)
    }

    /// Starts a view and completes its first tick.
    async fn build(&self, name: &str) -> Copier {
        let mut copier = self.start_view(name).await;
        self.copy(&mut copier).await.unwrap();
        copier
    }

    async fn catch_up(&self, name: &str, copier: &mut Copier) {
        while self.timeline.behind_since(definition(name).url()).is_some() {
            self.copy(copier).await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_view_of_a_successor_gets_no_difference_at_the_switch() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    leader.mirror("a", &[Rows::of(&[1])]).await;
    leader.mirror("b", &[Rows::of(&[2])]).await;
    let mut early = leader.start_view_of("early", &definition("b")).await;
    leader.copy(&mut early).await.unwrap();
    leader.mirror("b", &[Rows::of(&[3])]).await;
    leader.replace("a", "b").await;
    leader.mirror("b", &[Rows::of(&[4])]).await;
    drop((early, leader));

    let leader = Leader::open(&store, 2).await;
    let mut early = leader.start_view_of("early", &definition("b")).await;
    leader.copy(&mut early).await.unwrap();
    assert_eq!(early.received, [Rows::of(&[3, 4])]);
}

#[tokio::test]
async fn a_history_reaches_through_replacements_also_under_another_leader() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    leader.mirror("a", &[Rows::default()]).await;
    leader.timeline.set_history(&definition("a"), HOUR).await.unwrap();
    let origin = leader.timeline.origin(&definition("a")).unwrap();
    let first = leader.mirror("a", &[Rows::of(&[1])]).await;
    let copied = leader.mirror("b", &[Rows::of(&[2])]).await;
    leader.replace("a", "b").await;
    let second = leader.mirror("b", &[Rows::of(&[3])]).await;
    leader.mirror("c", &[Rows::of(&[4])]).await;
    leader.replace("b", "c").await;
    drop(leader);

    let leader = Leader::open(&store, 2).await;
    for (at, rows) in [
        (first.previous(), &[][..]),
        (copied, &[1]),
        (second.previous(), &[2]),
        (second, &[2, 3]),
        (leader.timeline.now(), &[4]),
    ] {
        assert_eq!(leader.rows_at("c", at).await, Ok(Rows::of(rows)));
    }
    leader.timeline.check_position(&definition("c"), &origin, first).unwrap();
    let is_kept = |name| leader.timeline.is_still_read(definition(name).url());
    assert!(is_kept("a") && is_kept("b"));

    leader.timeline.set_history(&definition("c"), Duration::ZERO).await.unwrap();
    assert!(!is_kept("a") && !is_kept("b"));
    assert!(leader.rows_at("c", second).await.unwrap_err().contains("copied it again then"));
}

#[tokio::test]
async fn a_predecessor_is_released_when_its_switch_expires() {
    let leader = Leader::open(&Arc::default(), 1).await;
    leader.mirror("a", &[Rows::of(&[1])]).await;
    leader.timeline.set_history(&definition("a"), HOUR).await.unwrap();
    leader.mirror("b", &[Rows::of(&[2])]).await;
    leader.replace("a", "b").await;
    let state = &leader.timeline.shared().state;
    let newest = &state.relations[definition("b").url()];
    let expiry = Timestamp(newest.stored.since().0 + HOUR.as_micros() as u64);
    assert_eq!([expiry.previous(), expiry].map(|now| state.versions(newest, now).len()), [2, 1]);
}

#[tokio::test]
async fn a_history_does_not_go_back_to_the_rows_of_a_successor_that_is_behind() {
    let leader = Leader::open(&Arc::default(), 1).await;
    let (mut old, mut new) = (leader.build("old").await, leader.build("new").await);
    leader.timeline.set_history(&definition("old"), HOUR).await.unwrap();
    // A job that is attached again gets its next tick after the switch.
    drop(new);
    leader.insert(1).await.unwrap();
    leader.catch_up("old", &mut old).await;
    leader.replace("old", "new").await;
    let replaced = leader.insert(2).await.unwrap().previous();
    new = leader.start_view("new").await;
    leader.catch_up("new", &mut new).await;
    assert_eq!(leader.rows_at("new", replaced).await, Ok(Rows::of(&[1])));
    assert_eq!(leader.rows_at("new", leader.timeline.now()).await, Ok(Rows::of(&[1, 2])));
}

#[tokio::test]
async fn an_empty_relation_has_no_past_before_its_creation() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    let before = leader.timeline.now();
    let spec = ViewSpec { inputs: Vec::new(), period_ms: 1, uses_clock: false };
    leader.timeline.define_view(&definition("untimed"), spec).await.unwrap();
    let job = leader.timeline.attach(definition("untimed").url(), false).unwrap();
    let (manifest, parts) = ("0".into(), Vec::new());
    job.commit(ViewCommit { tick: None, number: 1, manifest, parts, is_restless: false })
        .await
        .unwrap();
    drop(leader.build("view").await);
    let after = leader.mirror("mirrored", &[Rows::default()]).await;
    drop(leader);

    let leader = Leader::open(&store, 2).await;
    for name in ["untimed", "view", "mirrored"] {
        assert!(leader.rows_at(name, before).await.unwrap_err().ends_with("it was created then"));
        assert_eq!(leader.rows_at(name, after).await, Ok(Rows::default()));
    }
}

#[tokio::test]
async fn a_restore_discards_later_positions_and_timestamps() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    leader.timeline.set_history(&leader.table, HOUR).await.unwrap();
    let (kept, origin) =
        (leader.insert(1).await.unwrap(), leader.timeline.origin(&leader.table).unwrap());
    drop(leader);
    // The discarded period needs a timestamp of its own.
    while Timestamp::from_ms(SystemClock.now_ms()).0 <= kept.0 + 1 {
        tokio::task::yield_now().await;
    }
    drop(Leader::open(&store, TIMELINE_TERMS).await);

    let leader = Leader::open(&store, TIMELINE_TERMS + 1).await;
    let (lost, later) = (Timestamp(kept.0 + 1), leader.insert(2).await.unwrap());
    let check =
        |origin: &str, at| leader.timeline.check_position(&leader.table, origin, at).is_ok();
    assert_eq!([kept, lost, later].map(|at| check(&origin, at)), [true, false, false]);
    assert!(check(&leader.timeline.origin(&leader.table).unwrap(), later));
    assert_eq!(leader.rows_at("t", kept).await, Ok(Rows::of(&[1])));
    assert!(leader.rows_at("t", lost).await.unwrap_err().ends_with("has discarded it"));

    leader.mirror("other", &[Rows::default()]).await;
    assert!(!check(&leader.timeline.origin(&definition("other")).unwrap(), later));
}

#[tokio::test]
async fn the_refreshes_of_an_outage_survive_merges_and_a_change_of_leader() {
    let store = Arc::default();
    let leader = Leader::open(&store, 1).await;
    drop(leader.build("hook").await);
    let changes = [Rows::of(&[1]), Rows::of(&[2]), removal(1), Rows::of(&[1]), removal(1)];
    leader.mirror("t", &changes).await;
    leader.timeline.flush(&leader.table).await.unwrap();
    drop(leader);

    let leader = Leader::open(&store, 2).await;
    leader.timeline.merge(&leader.table).await.unwrap();
    let mut hook = leader.start_view("hook").await;
    leader.catch_up("hook", &mut hook).await;
    assert_eq!(hook.received, [Rows::of(&[1, 2]), removal(1), Rows::of(&[1]), removal(1)]);
    assert_eq!(hook.job.take_warning(), None);
}

#[tokio::test]
async fn a_busy_table_gives_net_changes() {
    let leader = Leader::open(&Arc::default(), 1).await;
    let mut hook = leader.build("hook").await;
    let changes = [Rows::of(&[1]), removal(1)].into_iter().cycle().take(101);
    leader.mirror("t", &changes.collect::<Vec<_>>()).await;
    leader.catch_up("hook", &mut hook).await;
    assert_eq!(hook.received, [Rows::of(&[1])]);
}

#[tokio::test]
async fn refreshes_beyond_the_bound_are_merged_with_a_warning() {
    let leader = Leader::open(&Arc::default(), 1).await;
    let spec = ViewSpec { inputs: Vec::new(), period_ms: 1, uses_clock: false };
    leader.timeline.define_view(&leader.table, spec).await.unwrap();
    let hook = leader.build("hook").await;
    let changes = [Rows::of(&[1]), removal(1)].into_iter().cycle().take(REFRESHES_MAX + 100);
    leader.mirror("t", &changes.collect::<Vec<_>>()).await;
    leader.timeline.merge(&leader.table).await.unwrap();
    let kept = leader.timeline.with(leader.table.url(), |input| input.stored.changes.len());
    assert_eq!(kept.unwrap(), REFRESHES_MAX + 1);
    assert!(hook.job.take_warning().unwrap().contains("only the net changes"));
}
