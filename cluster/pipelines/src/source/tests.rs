use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::tables::{COPIES_AT_ONCE, GRACE_PERIOD, REFUSAL_PAUSE_MAX, RETRY_PAUSE};
use super::*;

const START: Instant = Instant::from_millis(0);

/// Returns a table of the catalog. In these tests, the database calls it by the same number.
fn wanted(table: u64, served: u64, newest: u64) -> Wanted<u64> {
    Wanted { served, newest, checked: None, remote: table }
}

/// Returns a source with the table 1, which has these generations.
fn source(served: u64, newest: u64, generations: &[(u64, Stage)]) -> Facts<u64> {
    let stored = |(number, _): &(u64, Stage)| StoredGeneration {
        key: (1, *number),
        is_replaced: *number < served,
        is_still_read: false,
    };
    let subscribed = generations.iter().filter(|(number, _)| *number >= served);
    Facts {
        is_defined: true,
        wanted: [(1, wanted(1, served, newest))].into(),
        subscribed: subscribed.map(|(number, stage)| ((1, *number), (*stage, 1))).collect(),
        stored: generations.iter().map(stored).collect(),
    }
}

#[test]
fn an_error_of_the_connection_stays_until_the_log_is_read() {
    let mut connection = Connection::default();
    assert_eq!(connection.fault(), None);
    connection.handle(ConnectionEvent::PositionRequested);
    assert!(matches!(connection.fault(), Some(Fault::Waiting(_))));
    let down = || ConnectionEvent::Interrupted("down".to_owned());
    assert_eq!([connection.handle(down()), connection.handle(down())], [true, false]);
    assert_eq!(connection.pause(), Duration::from_millis(500));
    connection.handle(ConnectionEvent::Failed("password".to_owned()));
    assert_eq!(connection.pause(), Duration::from_secs(10));
    let copying = Progress::Copying(1, None);
    assert_eq!(connection.fault_of(Some(&copying)), Some(Fault::Failed("password".to_owned())));
    let stopped = Progress::Stopped("altered".to_owned());
    assert_eq!(connection.fault_of(Some(&stopped)), Some(Fault::Stopped("altered".to_owned())));
    connection.handle(ConnectionEvent::LogRead);
    assert_eq!(connection.fault_of(Some(&copying)), Some(Fault::Copying(1, None)));
    assert_eq!(connection.fault_of(Some(&Progress::Consistent)), None);
}

#[test]
fn a_generation_never_returns_to_an_earlier_stage() {
    assert!(Stage::Copying.may_become(Stage::Consistent));
    assert!(Stage::Consistent.may_become(Stage::Stopped));
    assert!(!Stage::Consistent.may_become(Stage::Copying));
    assert!(!Stage::Stopped.may_become(Stage::Consistent));
}

#[test]
fn a_subscription_is_requested_again_after_a_pause() {
    let (mut tables, facts) = (Tables::new(BTreeSet::new()), source(0, 1, &[]));
    let subscribe = [Effect::Subscribe(vec![((1, 1), 1)])];
    assert_eq!(tables.reconcile(&facts, START), subscribe);
    assert_eq!(tables.reconcile(&facts, START), []);
    tables.subscriptions_answered();
    tables.answered((1, 1), Answer::Delayed("locked".to_owned()), START);
    assert_eq!((tables.reconcile(&facts, START), tables.is_waiting()), (vec![], true));
    assert_eq!(tables.progress(BTreeMap::new())[&(1, 1)], Progress::Waiting("locked".to_owned()));
    assert_eq!(tables.reconcile(&facts, START + RETRY_PAUSE), subscribe);
    tables.subscriptions_answered();
    tables.answered((1, 1), Answer::Refused("no key".to_owned()), START);
    assert_eq!(tables.reconcile(&facts, START), [Effect::Unsubscribe(vec![1])]);
    assert_eq!(tables.progress(BTreeMap::new())[&(1, 1)], Progress::Stopped("no key".to_owned()));
    tables.unsubscribed(&[1]);
    assert_eq!(tables.reconcile(&facts, START + RETRY_PAUSE), subscribe);
}

#[test]
fn a_stopped_table_is_copied_again_and_is_unsubscribed_during_a_pause() {
    let mut tables = Tables::new([1].into());
    let stopped = |newest| source(0, newest, &[(newest, Stage::Stopped)]);
    let last = u64::from(COPIES_AT_ONCE) + 1;
    for newest in 1..last {
        assert_eq!(tables.reconcile(&stopped(newest), START), [Effect::CopyAgain((1, newest))]);
    }
    assert_eq!(tables.reconcile(&stopped(last), START), [Effect::Unsubscribe(vec![1])]);
    let later = START + 2 * RETRY_PAUSE;
    assert_eq!(tables.reconcile(&stopped(last), later), [Effect::CopyAgain((1, last))]);
    let next = source(0, last + 1, &[]);
    assert_eq!(tables.reconcile(&next, later), []);
    tables.unsubscribed(&[1]);
    assert_eq!(tables.reconcile(&next, later), [Effect::Subscribe(vec![((1, last + 1), 1)])]);
}

#[test]
fn a_removed_table_is_deleted_only_once_it_is_unsubscribed() {
    let mut tables = Tables::new([1].into());
    let mut facts = source(1, 1, &[(1, Stage::Consistent)]);
    facts.wanted.clear();
    facts.subscribed.clear();
    for ended in [&[][..], &[1]] {
        assert_eq!(tables.reconcile(&facts, START), [Effect::Unsubscribe(vec![1])]);
        tables.unsubscribed(ended);
    }
    assert_eq!(tables.reconcile(&facts, START), [Effect::Delete((1, 1))]);
    assert_eq!(tables.reconcile(&Facts { is_defined: false, ..facts }, START), []);
}

#[test]
fn a_replaced_generation_is_deleted_after_its_readers_and_the_grace_period() {
    let mut tables = Tables::new([1].into());
    let mut facts = source(2, 2, &[(1, Stage::Consistent), (2, Stage::Consistent)]);
    assert_eq!((tables.reconcile(&facts, START), tables.is_waiting()), (vec![], true));
    facts.stored[0].is_still_read = true;
    assert_eq!(tables.reconcile(&facts, START + GRACE_PERIOD), []);
    facts.stored[0].is_still_read = false;
    assert_eq!(tables.reconcile(&facts, START + GRACE_PERIOD), [Effect::Delete((1, 1))]);
    assert!(!tables.is_waiting());
}

#[test]
fn four_tables_are_copied_at_a_time_unless_they_are_paused() {
    let mut tables = Tables::<u64>::new(BTreeSet::new());
    assert!(tables.may_copy((1, 1), false, 3) && tables.may_copy((1, 1), true, 4));
    assert!(!tables.may_copy((1, 1), false, 4));
    tables.answered((1, 1), Answer::Delayed("locked".to_owned()), START);
    assert!(!tables.may_copy((1, 1), false, 0) && tables.may_copy((2, 1), false, 0));
}

/// A source with its database, which answers requests late.
struct World {
    tables: Tables<u64>,
    facts: Facts<u64>,
    now: Instant,
    /// The tables that have a subscription in the database.
    published: BTreeSet<u64>,
    subscribing: Vec<(Key, u64)>,
    unsubscribing: Vec<u64>,
    /// The number of the last table. The database has fewer, so their names recur.
    last_table: u64,
}

impl World {
    fn change_catalog(&mut self, random: &mut StdRng) {
        let (remote, wanted) = (random.random_range(0..3), &mut self.facts.wanted);
        let Some((&number, table)) = wanted.iter_mut().find(|(_, table)| table.remote == remote)
        else {
            self.last_table += 1;
            wanted.insert(self.last_table, Wanted { served: 0, newest: 1, checked: None, remote });
            return;
        };
        match (random.random_range(0..4), self.facts.subscribed.get_mut(&(number, table.newest))) {
            (0, _) => drop(wanted.remove(&number)),
            (1, Some((stage, _))) => *stage = Stage::Stopped,
            (2, Some(_)) => table.served = table.newest,
            _ => table.newest += 1,
        }
    }

    fn answer_subscriptions(&mut self, answer: &Answer) {
        self.tables.subscriptions_answered();
        for (key, remote) in std::mem::take(&mut self.subscribing) {
            self.published.insert(remote);
            self.tables.answered(key, answer.clone(), self.now);
            if matches!(answer, Answer::Settled) {
                self.facts.subscribed.insert(key, (Stage::Copying, remote));
                let stored = StoredGeneration { key, is_replaced: false, is_still_read: false };
                self.facts.stored.push(stored);
            }
        }
    }

    fn answer_unsubscriptions(&mut self, count: usize) {
        self.unsubscribing.truncate(count);
        self.published.retain(|table| !self.unsubscribing.contains(table));
        self.tables.unsubscribed(&std::mem::take(&mut self.unsubscribing));
    }

    fn followed(&self) -> BTreeSet<u64> {
        let followed = self.facts.subscribed.values().filter(|(stage, _)| *stage != Stage::Stopped);
        followed.map(|(_, remote)| *remote).collect()
    }

    fn reconcile(&mut self) {
        let wanted = self.facts.wanted.clone();
        let is_wanted = |key: &Key| wanted.get(&key.0).is_some_and(|table| table.needs(key.1));
        self.facts.subscribed.retain(|key, _| is_wanted(key));
        for effect in self.tables.reconcile(&self.facts, self.now) {
            match effect {
                Effect::Subscribe(tables) => {
                    assert_eq!(std::mem::replace(&mut self.subscribing, tables), []);
                }
                Effect::Unsubscribe(tables) => {
                    assert!(std::mem::replace(&mut self.unsubscribing, tables).is_empty());
                }
                Effect::CopyAgain((table, generation)) => {
                    self.facts.wanted.get_mut(&table).unwrap().newest = generation + 1;
                }
                Effect::Delete(key) => {
                    assert!(!is_wanted(&key), "a wanted generation is deleted");
                    self.facts.stored.retain(|stored| stored.key != key);
                }
            }
        }
        let followed = self.followed();
        assert!(followed.is_subset(&self.published), "a followed table has no subscription");
        assert!(self.unsubscribing.iter().all(|table| !followed.contains(table)));
    }
}

#[test]
fn random_changes_keep_the_invariants_and_leave_nothing_behind() {
    for seed in 0..200 {
        let random = &mut StdRng::seed_from_u64(seed);
        let mut world = World {
            tables: Tables::new(BTreeSet::new()),
            facts: Facts { wanted: BTreeMap::new(), ..source(0, 1, &[]) },
            now: START,
            published: BTreeSet::new(),
            subscribing: Vec::new(),
            unsubscribing: Vec::new(),
            last_table: 0,
        };
        for _ in 0..100 {
            match random.random_range(0..10) {
                0 => world.answer_subscriptions(&Answer::Refused("refused".to_owned())),
                1 => world.answer_subscriptions(&Answer::Delayed("locked".to_owned())),
                2 | 3 => world.answer_subscriptions(&Answer::Settled),
                4 | 5 => world.answer_unsubscriptions(random.random_range(0..3)),
                6 => world.now = world.now + RETRY_PAUSE,
                _ => world.change_catalog(random),
            }
            world.reconcile();
        }
        for _ in 0..10 {
            world.now = world.now + REFUSAL_PAUSE_MAX;
            world.answer_subscriptions(&Answer::Settled);
            world.answer_unsubscriptions(usize::MAX);
            world.reconcile();
        }
        assert_eq!(world.published, world.followed(), "seed {seed}");
        assert_eq!(world.facts.stored.len(), world.facts.subscribed.len(), "seed {seed}");
    }
}
