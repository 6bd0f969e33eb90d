//! Compares a relation with a list of rows, under random changes, flushes and foreign commits.

use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{binary, col, lit};
use proptest::prelude::*;

use super::*;
use super::{id, last};
use crate::index::{Indexes, KeyRange};
use crate::{Difference, RowSource as _};

/// The values of `k`, `p` and `v`. A `k` of 0 stands for NULL.
type Row = (u8, bool, u8);

#[derive(Debug, Clone)]
enum Step {
    Insert(Vec<Row>),
    /// Deletes the rows with this `v`.
    Delete(u8),
    /// Adds 1 to `v` in the rows with this `k`.
    Update(u8),
    Flush,
    Compact,
    /// A job's commit, in which a row of a relation with a key may be a deletion.
    Append(Vec<(Row, bool)>),
    /// The same, followed by a compaction and a rollback.
    AppendAndRollBack(Vec<(Row, bool)>),
    Overwrite(Vec<Row>),
    Truncate,
    DropPartition,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let row = || (0..5_u8, any::<bool>(), 0..3_u8);
    let rows = || prop::collection::vec(row(), 0..8);
    let lines = || prop::collection::vec((row(), prop::bool::weighted(0.3)), 1..6);
    let step = prop_oneof![
        5 => rows().prop_map(Step::Insert),
        2 => (0..3_u8).prop_map(Step::Delete),
        3 => (0..5_u8).prop_map(Step::Update),
        3 => Just(Step::Flush),
        2 => Just(Step::Compact),
        2 => lines().prop_map(Step::Append),
        1 => lines().prop_map(Step::AppendAndRollBack),
        1 => rows().prop_map(Step::Overwrite),
        1 => prop_oneof![Just(Step::Truncate), Just(Step::DropPartition)],
    ];
    prop::collection::vec(step, 4..14)
}

fn text((k, p, v): Row) -> String {
    let k = if k == 0 { "NULL".to_owned() } else { k.to_string() };
    format!("{k}|{}|{v}", if p { "a" } else { "a long partition value" })
}

fn texts(rows: &[Row]) -> Vec<String> {
    sorted(rows.iter().copied().map(text).collect())
}

fn key_of(row: &str) -> &str {
    row.trim_start_matches('-').rsplit_once('|').unwrap().0
}

struct Test {
    relation: Relation,
    layout: Layout,
    rows: Vec<Row>,
    /// The indexes, which keep their gaps from step to step.
    indexes: [Arc<Indexes>; 2],
}

impl Test {
    /// Applies a line to the model, and returns its whole-row changes.
    fn apply(&mut self, row: Row, is_deletion: bool) -> Vec<String> {
        let has_key = self.layout.has_key;
        let replaced = self.rows.extract_if(.., |old| has_key && (old.0, old.1) == (row.0, row.1));
        let mut changes: Vec<String> = replaced.map(|old| format!("-{}", text(old))).collect();
        if !(has_key && is_deletion) {
            self.rows.push(row);
            changes.push(text(row));
        }
        changes
    }

    async fn replace(&mut self, is_chosen: impl Fn(&Row) -> bool, by: impl Fn(Row) -> Option<Row>) {
        let old: Vec<Row> = self.rows.extract_if(.., |row| is_chosen(row)).collect();
        let new: Vec<Row> = old.iter().copied().filter_map(by).collect();
        // Only the sum counts, so the retractions may come last.
        let retractions = old.iter().map(|row| format!("-{}", text(*row)));
        let changes: Vec<String> = new.iter().copied().map(text).chain(retractions).collect();
        self.rows.extend(new);
        self.relation.change(&changes).await;
    }

    async fn job(&mut self, id: &CommitId, lines: &[(Row, bool)], is_overwrite: bool) {
        let mut written = Vec::new();
        for &(row, is_deletion) in lines {
            self.apply(row, is_deletion);
            let sign = if is_deletion && self.layout.has_key { "-" } else { "" };
            written.push(format!("{sign}{}", text(row)));
        }
        self.relation.commit(id, &written, is_overwrite).await;
    }

    async fn run(&mut self, step: &Step, job: &str) {
        match step {
            Step::Insert(rows) => {
                let changes: Vec<_> = rows.iter().flat_map(|row| self.apply(*row, false)).collect();
                self.relation.change(&changes).await;
            }
            Step::Delete(v) => self.replace(|row| row.2 == *v, |_| None).await,
            Step::Update(k) => {
                self.replace(|row| row.0 == *k, |(k, p, v)| Some((k, p, v + 1))).await;
            }
            Step::Flush | Step::Compact => {
                let foreign = self.relation.snapshot().await.files.foreign;
                match step {
                    Step::Flush => self.relation.flush().await,
                    _ => self.relation.execute(Maintenance::Compact).await,
                }
                assert_eq!(self.relation.snapshot().await.files.foreign, foreign);
            }
            _ => Box::pin(self.run_foreign(step, job)).await,
        }
    }

    async fn run_foreign(&mut self, step: &Step, job: &str) {
        self.relation.flush().await;
        let (mut before, mut old) = (self.relation.snapshot().await, self.rows.clone());
        match step {
            Step::Append(lines) => self.job(&last(job, 1), lines, false).await,
            Step::AppendAndRollBack(lines) => {
                self.relation.retain(job, &[1]).await;
                self.job(&id(job, 1, 2, false), lines, false).await;
                self.relation.execute(Maintenance::Compact).await;
                before = self.relation.snapshot().await;
                std::mem::swap(&mut old, &mut self.rows);
                self.relation.sink(false).roll_back(&id(job, 2, 1, false)).await.unwrap();
            }
            Step::Overwrite(rows) => {
                self.rows.clear();
                let lines: Vec<_> = rows.iter().map(|row| (*row, false)).collect();
                self.job(&last(job, 1), &lines, true).await;
            }
            Step::DropPartition if self.layout.is_partitioned => {
                self.rows.retain(|row| !row.1);
                let partitions = vec![vec![("p".to_owned(), "a".into())]];
                let drop = Maintenance::DropPartitions { partitions, if_exists: true };
                self.relation.execute(drop).await;
            }
            _ => {
                self.rows.clear();
                self.relation.execute(Maintenance::Truncate).await;
            }
        }
        assert_eq!(sorted(self.relation.read(&before, COLUMNS).await), texts(&old));
        self.check_difference(&before, texts(&old)).await;
    }

    async fn check_difference(&self, before: &Snapshot, mut rows: Vec<String>) {
        let (table, after) = (self.relation.table(), self.relation.snapshot().await);
        assert_eq!(before.files.at, after.files.at);
        assert!(after.files.foreign > before.files.foreign || rows == texts(&self.rows));
        let context = &self.relation.context;
        match table.difference(before, &after).await.unwrap() {
            Difference::Changes(parts) => {
                let changes = read_parts(&parts, COLUMNS, context).await;
                let count: i64 = sums(&changes).values().map(|sum| sum.abs()).sum();
                assert_eq!(count as usize, changes.len(), "{changes:?} cancel each other");
                rows.extend(changes);
            }
            Difference::Upserts(parts) => {
                let upserts = read_parts(&parts, COLUMNS, context).await;
                rows.retain(|row| upserts.iter().all(|upsert| key_of(upsert) != key_of(row)));
                rows.extend(upserts.into_iter().filter(|upsert| !upsert.starts_with('-')));
            }
        }
        assert_eq!(sums(&rows), sums(&texts(&self.rows)));
    }

    /// Reads each column in both directions, from stored runs and from runs in memory.
    async fn check_indexes(&self, snapshot: &Snapshot, least: u8) {
        let context = &self.relation.context;
        let all = &self.indexes;
        for (column, is_descending, indexes) in
            [(0, true, &all[0]), (2, false, &all[0]), (2, true, &all[1])]
        {
            let ranges = vec![indexes::from(least.into()), KeyRange::default().then_null()];
            let found =
                indexes::read(indexes, snapshot, (&[column], ranges), is_descending, 999).await;
            let mut values: Vec<_> = found.iter().map(|row| row.split('|').nth(column)).collect();
            if is_descending {
                values.reverse();
            }
            assert!(values.is_sorted(), "{found:?}");
            let is_wanted =
                |row: &Row| if column == 0 { row.0 == 0 || row.0 >= least } else { row.2 >= least };
            let wanted: Vec<_> = self.rows.iter().copied().filter(is_wanted).collect();
            assert_eq!(sorted(found), texts(&wanted));
        }
        for node in [Indexes::with_sizes(context, indexes::TINY_RUNS), Indexes::new(context)] {
            let values = sorted(self.rows.iter().map(|row| row.2.to_string()).collect());
            assert_eq!(sorted(indexes::read_wanted(&node, snapshot, "v INT").await), values);
        }
    }

    async fn check(&self, number: u8) {
        let (relation, snapshot) = (&self.relation, self.relation.snapshot().await);
        assert_eq!(sorted(relation.read(&snapshot, COLUMNS).await), texts(&self.rows));
        assert_eq!(relation.read(&snapshot, "").await.len(), self.rows.len());
        Box::pin(self.check_indexes(&snapshot, number % 3)).await;

        let (mut spec, table) = (relation.spec("v INT"), &relation.definition.schema);
        let (column, least) = (["k", "v"][usize::from(number % 2)], 1 + number % 3);
        let filter =
            binary(col(column, table).unwrap(), Operator::GtEq, lit(i32::from(least)), table);
        spec.filters = vec![filter.unwrap()];
        let passing =
            self.rows.iter().filter(|row| least <= if column == "k" { row.0 } else { row.2 });
        let expected = sorted(passing.map(|row| row.2.to_string()).collect());
        let source = snapshot.source(&spec, &relation.context).unwrap();
        let splits = source.splits(2).await.unwrap();
        assert_eq!(sorted(read_restoring(&source, splits).await), expected);

        if snapshot.changes.is_empty() {
            let splits = relation.job_source(&spec, Reads::Rows, Some(&snapshot)).splits(2).await;
            let restored = relation.job_source(&spec, Reads::Rows, None);
            assert_eq!(sorted(read_restoring(&restored, splits.unwrap()).await), expected);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 200, ..ProptestConfig::with_cases(cases()) })]

    #[test]
    fn a_relation_has_the_rows_of_its_model(steps in steps(), flags in any::<[bool; 4]>()) {
        let [has_key, is_partitioned, is_csv, is_tiny] = flags;
        let layout = Layout { has_key, is_partitioned, is_csv, is_tiny };
        block_on(async {
            let relation = Relation::new(layout);
            let context = &relation.context;
            let indexes = [Indexes::with_sizes(context, indexes::TINY_RUNS), Indexes::new(context)];
            let mut test = Test { relation, layout, rows: Vec::new(), indexes };
            for (number, step) in (0..).zip(&steps) {
                Box::pin(test.run(step, &format!("job{number}"))).await;
                Box::pin(test.check(number)).await;
            }
        });
    }
}

fn cases() -> u32 {
    std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(32)
}
