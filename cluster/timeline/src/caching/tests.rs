//! Reads the tables of a timeline with and without the keyed store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{binary, col, in_list, lit};
use futures::TryStreamExt as _;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use rainstorm_base::sync::lock;
use rainstorm_base::time::{Clock as _, SimulatedClock};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, ManagedScan, Reads};
use rainstorm_core::connector::{ConnectorContext, Read, TableOptions};
use rainstorm_core::memory::Reservation;
use rainstorm_core::storage::Storage;
use rainstorm_relation::Leased;
use rainstorm_relation::{Part, PartWriter, Snapshot, net};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::Loading;
use super::at_once::readable_version;
use super::update::BULK_ROWS;
use crate::keyed::MEMORY_HOLDER;
use crate::keyed::testing::{Row, batch_of, changes_of, relation, rows_of};
use crate::{Access, Opener, Probe, Timeline, Timestamp, ViewCommit, ViewSpec, Write};

struct Leader {
    timeline: Arc<Timeline>,
    clock: Arc<SimulatedClock>,
}

impl Leader {
    async fn open() -> Self {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let clock = Arc::new(SimulatedClock::new(1_000_000));
        let storage = Storage::new([("sdfs".to_owned(), Arc::clone(&store))]);
        let context = ConnectorContext { storage, clock: Arc::clone(&clock) as _ };
        let timeline = Opener::new(&store, &context, 1).open().await.unwrap();
        Self { timeline, clock }
    }

    fn wait(&self, time: Duration) {
        self.clock.wait_until(self.clock.instant() + time);
    }

    /// Takes the store's memory, apart from some bytes.
    fn leave_only(&self, bytes: usize) -> Reservation {
        let budget = &self.timeline.keyed.budget;
        budget.hold(MEMORY_HOLDER, budget.limit_bytes() - budget.held_bytes() - bytes).unwrap()
    }

    async fn write(&self, table: &Arc<Definition>, changes: Batch) -> Snapshot {
        let locks = self.timeline.lock(&[(Arc::clone(table), Access::Update)]).await.unwrap();
        let write = Write { parts: vec![Part::Rows(changes)], ..Write::default() };
        self.timeline.write(table.url(), write, locks).await.unwrap();
        self.timeline.latest(table.url()).unwrap()
    }

    async fn is_cached(&self, snapshot: &Snapshot) -> bool {
        self.timeline
            .cached(snapshot, &snapshot.relation, Some(&[0]), None, Loading::Always)
            .await
            .is_some()
    }

    /// Returns the sorted rows of a scan, for which both columns have an index.
    async fn scan(&self, snapshot: &Snapshot, filter: Option<Arc<dyn PhysicalExpr>>) -> Vec<Row> {
        let relation = Arc::clone(&snapshot.relation);
        let table = TableOptions {
            table: relation.name.clone(),
            options: relation.options.clone(),
            table_schema: Arc::clone(&relation.schema),
            partition_by: Vec::new(),
            primary_key: relation.key.clone(),
        };
        let (mut spec, indexes) = (table.source_spec("filesystem"), vec![vec![0], vec![1]]);
        ManagedScan { relation, reads: Reads::Rows, indexes, files: None }
            .add_to(&mut spec.options);
        spec.filters.extend(filter);
        let source = self.timeline.row_source(snapshot.clone());
        let (source, mut rows) =
            (source.source(&spec, &self.timeline.context).unwrap(), Vec::new());
        for split in source.splits(2).await.unwrap() {
            let mut reader = source.open(&split).await.unwrap();
            while let Read::Rows(batch) = reader.read().await.unwrap() {
                rows.extend(rows_of(&batch));
            }
        }
        sorted(rows)
    }

    /// Compares all ways to read a snapshot with its rows.
    async fn check(&self, snapshot: &Snapshot, rows: &[Row], probes: &[Row]) {
        let schema = &snapshot.relation.schema;
        let matching = |is_match: &dyn Fn(&Row) -> bool| {
            sorted(rows.iter().filter(|row| is_match(row)).cloned().collect())
        };
        let ids = probes.iter().map(|probe| lit(ScalarValue::Int64(probe.0))).collect();
        let by_ids = in_list(col("id", schema).unwrap(), ids, &false, schema).unwrap();
        let has_id = |row: &Row| probes.iter().any(|probe| probe.0 == row.0);
        let expected = matching(&|row| row.0.is_some() && has_id(row));
        assert_eq!(self.scan(snapshot, Some(by_ids)).await, expected);
        let text = lit(ScalarValue::Utf8View(probes[0].1.clone()));
        let by_text = binary(col("text", schema).unwrap(), Operator::Eq, text, schema).unwrap();
        let expected = matching(&|row| row.1.is_some() && row.1 == probes[0].1);
        assert_eq!(self.scan(snapshot, Some(by_text)).await, expected);
        assert_eq!(self.scan(snapshot, None).await, matching(&|_| true));
        let texts = [batch_of(&probes[..1]).project(&[1]).unwrap()];
        let found = self.timeline.rows_with_values(snapshot, &[1], &texts).await.unwrap();
        let expected = matching(&|row| row.1 == probes[0].1);
        assert_eq!(sorted(found.iter().flat_map(rows_of).collect()), expected);
        if !snapshot.relation.key.is_empty() {
            let keys = [batch_of(probes).project(&[0]).unwrap()];
            let found = self.timeline.rows_with_keys(snapshot, &keys).await.unwrap();
            assert_eq!(sorted(found.iter().flat_map(rows_of).collect()), matching(&has_id));
        }
    }
}

fn sorted(mut rows: Vec<Row>) -> Vec<Row> {
    rows.sort();
    rows
}

fn random_rows(random: &mut StdRng, count: usize) -> Vec<Row> {
    let mut value = |count: i64| Some(random.random_range(0..count)).filter(|value| *value > 0);
    (0..count).map(|_| (value(40), value(4).map(|text| text.to_string()))).collect()
}

fn numbered(count: i64) -> Vec<Row> {
    (0..count).map(|id| (Some(id), Some(format!("a text that needs a buffer: {id}")))).collect()
}

#[tokio::test]
async fn a_snapshot_of_any_age_has_its_rows_with_and_without_the_store() {
    for (key, fits) in [(&[0][..], true), (&[0], false), (&[], true)] {
        let (leader, table) = (Leader::open().await, relation("t", key));
        let _taken = (!fits).then(|| leader.leave_only(0));
        let (mut random, mut model) = (StdRng::seed_from_u64(7), Vec::<Row>::new());
        let mut history = Vec::new();
        for step in 0..20 {
            let old: Vec<_> = model.extract_if(.., |_| random.random_bool(0.2)).collect();
            let mut new = Vec::<Row>::new();
            for row in random_rows(&mut random, 6) {
                if key.is_empty() || model.iter().chain(&new).all(|other| other.0 != row.0) {
                    new.push(row);
                }
            }
            model.extend(new.clone());
            history.push((leader.write(&table, changes_of(&old, &new)).await, model.clone()));
            if step % 7 == 3 {
                leader.timeline.flush(&table).await.unwrap();
            }
            for age in [0, random.random_range(0..history.len())] {
                let (snapshot, rows) = &history[history.len() - 1 - age];
                let probes = random_rows(&mut random, [1, 3, 30][step % 3]);
                leader.check(snapshot, rows, &probes).await;
            }
            assert_eq!(leader.is_cached(&history[step].0).await, fits);
            leader.wait(Duration::from_millis(400));
        }
    }
}

#[tokio::test]
async fn the_last_upsert_of_each_key_counts_however_many_passes_it_takes() {
    let (leader, table) = (Leader::open().await, relation("t", &[0]));
    let mut random = StdRng::seed_from_u64(3);
    let before: BTreeMap<_, _> = random_rows(&mut random, 30).into_iter().collect();
    let rows: Vec<Row> = before.clone().into_iter().collect();
    let snapshot = leader.write(&table, changes_of(&[], &rows)).await;
    let (mut after, mut upserts) = (before.clone(), Vec::new());
    for _ in 0..10 {
        let (deleted, written) = (random_rows(&mut random, 3), random_rows(&mut random, 5));
        after.retain(|id, _| deleted.iter().all(|row| row.0 != *id));
        after.extend(written.clone());
        upserts.push(Part::Rows(changes_of(&deleted, &written)));
    }
    let [left, entered] = [(&before, &after), (&after, &before)].map(|(own, other)| {
        let rows = own.iter().filter(|(id, text)| other.get(id) != Some(text));
        rows.map(|(id, text)| (*id, text.clone())).collect::<Vec<Row>>()
    });
    for bytes_max in [1 << 20, 1000] {
        let timeline = Arc::clone(&leader.timeline);
        let parts = timeline.resolve_in_passes(snapshot.clone(), upserts.clone(), bytes_max);
        let parts = parts.await.unwrap();
        assert_eq!(parts.iter().map(Part::rows).sum::<u64>(), (left.len() + entered.len()) as u64);
        let changes = net(parts, &table.schema, &leader.timeline.context);
        let changes: Vec<Batch> = changes.try_collect().await.unwrap();
        let mut rows: Vec<_> = changes.iter().flat_map(|it| rows_of(it.rows())).collect();
        assert_eq!(sorted(rows.split_off(left.len())), entered);
        assert_eq!(sorted(rows), left);
    }
}

#[tokio::test]
async fn new_keys_are_recognised_however_many_passes_it_takes() {
    let (leader, table) = (Leader::open().await, relation("t", &[0]));
    let snapshot = leader.write(&table, changes_of(&[], &[(Some(-1), None)])).await;
    for (last, are_new) in [(-2, true), (-1, false), (7, false)] {
        let mut rows = numbered(30_000);
        rows.push((Some(last), None));
        let mut writer = PartWriter::new(&table, &leader.timeline.context);
        writer.push(Batch::insert(batch_of(&rows))).await.unwrap();
        let parts = writer.finish().await.unwrap();
        for bytes_max in [64 << 20, 100_000] {
            let found = leader.timeline.have_new_keys(&snapshot, &parts, bytes_max).await;
            assert_eq!(found.unwrap(), are_new, "{last} with {bytes_max} bytes");
        }
    }
}

#[tokio::test]
async fn a_column_can_be_added_to_a_cached_table() {
    let (leader, narrow) = (Leader::open().await, relation("t", &[0]));
    let before = leader.write(&narrow, changes_of(&[], &numbered(1))).await;
    assert!(leader.is_cached(&before).await);
    let added = Arc::new(Field::new("added", DataType::Int64, true));
    let fields: Vec<_> = narrow.schema.fields().iter().cloned().chain([added]).collect();
    let mut wide = Definition { schema: Arc::new(Schema::new(fields)), ..(*narrow).clone() };
    wide.options.insert("added-columns".to_owned(), "added".to_owned());
    let wide = Arc::new(wide);
    let number = |value: Option<i64>| Arc::new(Int64Array::from(vec![value])) as ArrayRef;
    let added_in = async |snapshot: &Snapshot, id| {
        let key = [number(Some(id))];
        let schema = &Arc::new(wide.schema.project(&[2]).unwrap());
        let probe = Probe { relation: &wide, index: &[0], columns: &[2], schema, entries_max: 1 };
        let mut found = leader.timeline.find_values(snapshot, probe, &key).await.unwrap();
        found.next(1).await.unwrap().map(|rows| rows.columns().to_vec())
    };
    assert_eq!(added_in(&before, 0).await, Some(vec![number(None)]));
    let columns = [batch_of(&numbered(2)[1..]).columns(), &[number(Some(7))]].concat();
    let row = RecordBatch::try_new(Arc::clone(&wide.schema), columns).unwrap();
    let after = leader.write(&wide, Batch::insert(row)).await;
    // The first reader may find the entry as it ends.
    leader.is_cached(&after).await;
    assert_eq!(added_in(&after, 1).await, Some(vec![number(Some(7))]));
    assert_eq!(added_in(&after, 0).await, Some(vec![number(None)]));
}

#[tokio::test]
async fn a_relation_that_is_not_used_makes_room_and_an_idle_one_is_dropped() {
    let leader = Leader::open().await;
    let mut snapshots = Vec::new();
    for name in ["a", "b", "c"] {
        snapshots.push(leader.write(&relation(name, &[0]), changes_of(&[], &numbered(1000))).await);
    }
    let budget = &leader.timeline.keyed.budget;
    assert!(leader.is_cached(&snapshots[0]).await);
    let taken = leader.leave_only(budget.held_bytes() / 2);
    assert!(!leader.is_cached(&snapshots[1]).await, "the first is in use");
    leader.wait(Duration::from_secs(11));
    assert!(leader.is_cached(&snapshots[2]).await);
    assert!(!lock(&leader.timeline.keyed.entries).contains_key(snapshots[0].relation.url()));
    drop(taken);
    while budget.held_bytes() > 0 || !lock(&leader.timeline.keyed.entries).is_empty() {
        leader.wait(Duration::from_mins(11));
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_table_leaves_the_store_after_a_bulk_change_and_is_loaded_again() {
    let (leader, table) = (Leader::open().await, relation("t", &[0]));
    let rows = numbered(BULK_ROWS as i64 + 3);
    assert!(leader.is_cached(&leader.write(&table, changes_of(&[], &rows[..3])).await).await);
    let after = leader.write(&table, changes_of(&rows[..1], &rows[3..])).await;
    while !lock(&leader.timeline.keyed.entries).is_empty() {
        tokio::task::yield_now().await;
    }
    assert!(leader.is_cached(&after).await);
    let keys = [batch_of(&rows[..5]).project(&[0]).unwrap()];
    let found = leader.timeline.rows_with_keys(&after, &keys).await.unwrap();
    assert_eq!(sorted(found.iter().flat_map(rows_of).collect()), rows[1..5]);
}

#[tokio::test]
async fn a_scan_does_not_load_a_table_without_a_key() {
    let (leader, table) = (Leader::open().await, relation("t", &[]));
    let snapshot = leader.write(&table, changes_of(&[], &numbered(3))).await;
    assert_eq!(leader.scan(&snapshot, None).await, numbered(3));
    assert!(lock(&leader.timeline.keyed.entries).is_empty());
}

#[tokio::test]
async fn a_lookup_omits_only_the_one_change_of_a_view_that_no_client_knows() {
    let (leader, table, view) = (Leader::open().await, relation("t", &[0]), relation("v", &[0]));
    let (timeline, rows, start) = (&leader.timeline, numbered(3), Timestamp::default());
    let read = |relation: &Definition, reached, floor| {
        readable_version(&timeline.shared().state, relation, reached, floor).map(|it| it.0)
    };
    let first = leader.write(&table, changes_of(&[], &rows[..1])).await.changed;
    let second = leader.write(&table, changes_of(&[], &rows[1..2])).await.changed;
    assert_eq!(read(&table, second, start), Some(second));
    assert_eq!(read(&table, first, start), None, "a table has every acknowledged write");

    let spec = ViewSpec { inputs: Vec::new(), period_ms: 1000, uses_clock: false };
    timeline.define_view(&view, spec).await.unwrap();
    let job = timeline.attach(view.url(), false).unwrap();
    let commit = async |row: usize| {
        let (parts, number) = (vec![Part::Rows(changes_of(&[], &rows[row..=row]))], row as u64 + 1);
        let commit =
            ViewCommit { tick: None, number, manifest: "{}".into(), parts, is_restless: false };
        job.commit(commit).await.unwrap();
        timeline.latest(view.url()).unwrap().changed
    };
    let (first, second) = (commit(0).await, commit(1).await);
    assert_eq!(read(&view, first, start), Some(first));
    assert_eq!(read(&view, first, second), None, "the session has seen a later timestamp");
    let third = commit(2).await;
    assert_eq!(read(&view, first, start), None, "the cache is two changes behind");
    assert_eq!(read(&view, second, start), Some(second));
    let subscriber = timeline.follow(&view, true).await.unwrap();
    assert_eq!(read(&view, second, start), None, "a subscriber may have the change");
    drop(subscriber);
    timeline.read(std::slice::from_ref(&view), start, Duration::ZERO).await.unwrap();
    assert_eq!(read(&view, second, start), None, "another session has read the change");
    assert_eq!(read(&view, third, start), Some(third));
}

#[tokio::test]
async fn a_polled_key_is_kept_without_the_other_rows_until_those_are_read() {
    let (leader, table) = (Leader::open().await, relation("t", &[0]));
    let rows = numbered(BULK_ROWS as i64 + 3);
    let look_up = async |snapshot: &Snapshot, wanted: &[Row]| {
        let keys = [batch_of(wanted).project(&[0]).unwrap()];
        let found = leader.timeline.rows_with_keys(snapshot, &keys).await.unwrap();
        sorted(found.iter().flat_map(rows_of).collect())
    };
    let polled = [rows[1].clone(), rows[7].clone()];
    let first = leader.write(&table, changes_of(&[], &rows[..3])).await;
    assert_eq!(look_up(&first, &polled).await, polled[..1]);
    let all = leader.write(&table, changes_of(&[], &rows[3..])).await;
    assert_eq!(look_up(&all, &polled).await, polled);
    let changed = [(rows[1].0, Some("changed".to_owned()))];
    let last = leader.write(&table, changes_of(&polled, &changed)).await;
    assert_eq!(look_up(&last, &polled).await, changed);
    let held_bytes = || leader.timeline.keyed.budget.held_bytes();
    assert!(held_bytes() < 64 << 10, "{}", held_bytes());

    assert_eq!(look_up(&last, &rows[2..3]).await, rows[2..3]);
    assert_eq!(leader.scan(&last, None).await.len(), rows.len() - 1);
    assert!(held_bytes() > 1 << 20, "{}", held_bytes());
}

#[tokio::test]
async fn a_snapshot_in_use_leases_its_files() {
    let (leader, table) = (Leader::open().await, relation("t", &[0]));
    let (timeline, url) = (&leader.timeline, table.url());
    let rows = numbered(4);
    leader.write(&table, changes_of(&[], &rows[..2])).await;
    timeline.flush(&table).await.unwrap();
    let held = timeline.latest(url).unwrap();
    leader.write(&table, changes_of(&[], &rows[2..])).await;
    timeline.flush(&table).await.unwrap();
    let names: std::collections::BTreeSet<_> = held.files.names().map(str::to_owned).collect();
    assert_eq!(names.len(), 1);
    assert_eq!(timeline.leased_files(url), Leased::Files(names));
    drop(held);
    assert_eq!(timeline.leased_files(url), Leased::default());

    for leased in [url, crate::timeline::ANY_RELATION] {
        let restored_job = timeline.followers.leases.add(leased);
        assert_eq!(timeline.leased_files(url), Leased::All);
        drop(restored_job);
        assert_eq!(timeline.leased_files(url), Leased::default());
    }
}
