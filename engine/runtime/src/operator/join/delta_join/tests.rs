//! Compares random delta joins with nested loops, at every tick.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow::array::{ArrayRef, AsArray as _, Int8Array, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Int64Type, Schema, SchemaRef};
use async_trait::async_trait;
use datafusion::common::JoinType;
use datafusion::logical_expr::Operator::{Eq, Gt, NotEq};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column, lit};
use proptest::prelude::*;
use rainstorm_core::OperatorId;
use rainstorm_core::connector::indexed::Found;
use rainstorm_core::delta_join::DeltaNode;
use rainstorm_core::graph::{
    ChangelogJoinSpec, ChangelogMode, OperatorNode, OperatorSpec, SourceSpec,
};
use rainstorm_core::sync::lock;

use super::*;
use crate::operator::testing::{context, schema};
use crate::state::{StateReader, StateWriter};

type Row = Vec<Option<i64>>;
/// Rows with their numbers of copies, none of which is zero.
type Bag = BTreeMap<Row, i64>;

const TABLES: usize = 3;
const JOIN_TYPES: [JoinType; 9] = {
    use JoinType::{Full, Inner, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightSemi};
    [Inner, Left, Right, Full, LeftSemi, LeftAnti, LeftMark, RightSemi, RightAnti]
};

/// A query whose nodes all have two columns.
#[derive(Debug, Clone)]
enum Query {
    Table(usize),
    /// Keeps the rows whose second column is above 0, or with `true` is 1.
    Filter(Box<Self>, bool),
    Join(Box<Join>),
}

#[derive(Debug, Clone)]
struct Join {
    sides: [Query; 2],
    kind: JoinType,
    on: Vec<(usize, usize)>,
    /// Whether the second columns must also differ.
    has_filter: bool,
    /// Chooses the columns of the result.
    picks: [usize; 2],
}

fn query() -> impl Strategy<Value = Query> {
    (0..TABLES).prop_map(Query::Table).prop_recursive(3, 6, 2, |inner| {
        let on = prop::collection::vec((0..2_usize, 0..2_usize), 1..3);
        let kind = prop::sample::select(&JOIN_TYPES[..]);
        let join = ([inner.clone(), inner.clone()], kind, on, any::<bool>(), [0..12_usize, 0..12]);
        let join = join.prop_map(|(sides, kind, on, has_filter, picks)| {
            Query::Join(Box::new(Join { sides, kind, on, has_filter, picks }))
        });
        prop_oneof![1 => (inner, any::<bool>()).prop_map(|(query, is_one)| Query::Filter(Box::new(query), is_one)), 4 => join]
    })
}

fn column(index: usize) -> PhysicalExprRef {
    Arc::new(Column::new("c", index))
}

fn two_columns() -> SchemaRef {
    schema("a:int b:int")
}

fn node(
    spec: OperatorSpec,
    input: &SchemaRef,
    output: SchemaRef,
    ports: Vec<DeltaNode>,
) -> DeltaNode {
    let inputs = vec![Arc::clone(input); ports.len()];
    DeltaNode::Operator(Box::new(OperatorNode { id: OperatorId(0), spec, inputs, output }), ports)
}

impl Query {
    fn plan(&self) -> DeltaNode {
        let two = two_columns();
        let join = match self {
            Self::Table(table) => return DeltaNode::Input(*table),
            Self::Filter(input, is_one) => {
                let (operator, value) = if *is_one { (Eq, 1_i64) } else { (Gt, 0) };
                let filter = Arc::new(BinaryExpr::new(column(1), operator, lit(value)));
                return node(OperatorSpec::Filter(filter), &two, two.clone(), vec![input.plan()]);
            }
            Self::Join(join) => join,
        };
        let output = match join.kind {
            JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full => {
                schema("a:int b:int c:int d:int")
            }
            JoinType::LeftMark => schema("a:int b:int mark:bool"),
            _ => two.clone(),
        };
        let differ = || Arc::new(BinaryExpr::new(column(1), NotEq, column(3))) as PhysicalExprRef;
        let spec = OperatorSpec::ChangelogJoin(ChangelogJoinSpec {
            join_type: join.kind,
            on: join.on.clone(),
            equal_nulls: false,
            filter: join.has_filter.then(differ),
            inputs: [ChangelogMode::Retract; 2],
            ttl: [None; 2],
            horizon: None,
        });
        let joined = node(spec, &two, output.clone(), join.sides.iter().map(Self::plan).collect());
        let pick = |pick: usize| -> PhysicalExprRef {
            Arc::new(CastExpr::new(column(pick % output.fields().len()), DataType::Int64, None))
        };
        node(OperatorSpec::Project(join.picks.map(pick).to_vec()), &output, two, vec![joined])
    }

    fn rows(&self, tables: &[Bag]) -> Vec<Row> {
        match self {
            Self::Table(table) => copies(&tables[*table]),
            Self::Filter(input, is_one) => {
                let passes = |row: &Row| if *is_one { row[1] == Some(1) } else { row[1] > Some(0) };
                input.rows(tables).into_iter().filter(passes).collect()
            }
            Self::Join(join) => {
                let pick = |row: Row| join.picks.iter().map(|pick| row[pick % row.len()]).collect();
                join.rows(tables).into_iter().map(pick).collect()
            }
        }
    }
}

impl Join {
    fn matches(&self, left: &Row, right: &Row) -> bool {
        self.on.iter().all(|(one, other)| left[*one].is_some() && left[*one] == right[*other])
            && (!self.has_filter || left[1].zip(right[1]).is_some_and(|(one, other)| one != other))
    }

    fn rows(&self, tables: &[Bag]) -> Vec<Row> {
        use JoinType::{
            Full, Inner, Left, LeftAnti, LeftMark, LeftSemi, Right, RightAnti, RightSemi,
        };
        let [lefts, rights] = [0, 1].map(|side| self.sides[side].rows(tables));
        let (mut rows, nulls) = (Vec::new(), [None, None]);
        for left in &lefts {
            let matches: Vec<_> = rights.iter().filter(|right| self.matches(left, right)).collect();
            match (self.kind, matches.is_empty()) {
                (Inner | Left | Right | Full, false) => {
                    rows.extend(matches.iter().map(|right| [&left[..], &right[..]].concat()));
                }
                (Left | Full, true) => rows.push([&left[..], &nulls].concat()),
                (LeftSemi, false) | (LeftAnti, true) => rows.push(left.clone()),
                (LeftMark, none) => rows.push([&left[..], &[Some(i64::from(!none))]].concat()),
                _ => {}
            }
        }
        for right in &rights {
            match (self.kind, lefts.iter().any(|left| self.matches(left, right))) {
                (Right | Full, false) => rows.push([&nulls, &right[..]].concat()),
                (RightSemi, true) | (RightAnti, false) => rows.push(right.clone()),
                _ => {}
            }
        }
        rows
    }
}

fn copies(bag: &Bag) -> Vec<Row> {
    bag.iter().flat_map(|(row, copies)| vec![row.clone(); *copies as usize]).collect()
}

fn add(bag: &mut Bag, row: Row, weight: i64) {
    *bag.entry(row).or_default() += weight;
    bag.retain(|_, copies| *copies != 0);
}

fn batch_of(rows: &[Row]) -> RecordBatch {
    let column = |index: usize| Arc::new(rows.iter().map(|row| row[index]).collect::<Int64Array>());
    RecordBatch::try_new(two_columns(), vec![column(0), column(1)]).unwrap()
}

/// A relation with every version of its rows. The number of a version is its timestamp.
#[derive(Clone, Default)]
struct Table {
    versions: Arc<Mutex<Vec<Bag>>>,
    has_index: bool,
    /// Whether a lookup uses all its columns. Otherwise it uses the first, and so returns further rows.
    is_exact: bool,
    /// The number of rows that have been scanned or looked up.
    read: Arc<AtomicUsize>,
}

struct TableAtTick {
    table: Table,
    tick: Timestamp,
    rows: Vec<Row>,
    changes: Vec<(i8, Row)>,
}

#[async_trait]
impl IndexedInput for Table {
    async fn advance(
        &self,
        after: Option<Timestamp>,
        tick: Timestamp,
    ) -> Result<Arc<dyn InputAtTick>> {
        let versions = lock(&self.versions);
        let new = &versions[tick.0 as usize];
        let mut net = new.clone();
        for (row, copies) in &versions[after.unwrap_or(tick).0 as usize] {
            add(&mut net, row.clone(), -copies);
        }
        let signed = |(row, weight): (Row, i64)| {
            vec![(weight.signum() as i8, row); weight.unsigned_abs() as usize]
        };
        let mut changes: Vec<_> = net.into_iter().flat_map(signed).collect();
        changes.sort();
        Ok(Arc::new(TableAtTick { table: self.clone(), tick, rows: copies(new), changes }))
    }
}

#[async_trait]
impl InputAtTick for TableAtTick {
    fn changed(&self) -> Timestamp {
        self.tick
    }

    fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    fn changes(&self) -> Rows<'_> {
        let batch = |changes: &[(i8, Row)]| {
            let (weights, rows): (Vec<_>, Vec<_>) = changes.iter().cloned().unzip();
            Batch::changes(batch_of(&rows), Int8Array::from(weights))
        };
        stream::iter(self.changes.chunks(2).map(batch).collect::<Vec<_>>()).boxed()
    }

    fn estimated_rows(&self) -> u64 {
        self.rows.len() as u64
    }

    fn scan(&self, _filter: Option<&PhysicalExprRef>) -> Rows<'_> {
        self.table.read.fetch_add(self.rows.len(), Ordering::Relaxed);
        let batches = self.rows.chunks(3).map(|rows| Ok(Batch::insert(batch_of(rows))));
        stream::iter(batches.collect::<Vec<_>>()).boxed()
    }

    async fn look_up(&self, columns: &[usize], keys: &[ArrayRef]) -> Option<Vec<RecordBatch>> {
        Some(self.look_up_some(columns, keys, usize::MAX).await?.rows)
    }

    /// Returns a 16th of the rows that it may, so that small tables are cut too.
    async fn look_up_some(
        &self,
        columns: &[usize],
        keys: &[ArrayRef],
        rows_per_key: usize,
    ) -> Option<Found> {
        let used = if self.table.is_exact { columns.len() } else { 1 };
        let key = |row| -> Row {
            keys[..used]
                .iter()
                .map(|key| Some(key.as_primitive::<Int64Type>().value(row)))
                .collect()
        };
        let mut room: BTreeMap<Row, usize> =
            (0..keys[0].len()).map(|row| (key(row), rows_per_key / 16)).collect();
        let mut is_cut = false;
        let mut rows = self.rows.clone();
        rows.retain(|row| {
            let key: Row = columns[..used].iter().map(|column| row[*column]).collect();
            room.get_mut(&key).is_some_and(|room| {
                is_cut |= *room == 0;
                std::mem::replace(room, room.saturating_sub(1)) > 0
            })
        });
        self.table.read.fetch_add(rows.len(), Ordering::Relaxed);
        self.table.has_index.then(|| Found { rows: vec![batch_of(&rows)], is_cut })
    }
}

fn delta_join(query: &Query, tables: &[Table], chunk_bytes: usize) -> DeltaJoin {
    let source = SourceSpec {
        id: OperatorId(0),
        table: "t".to_owned(),
        connector: String::new(),
        options: BTreeMap::new(),
        table_schema: Arc::new(Schema::new(Vec::<Field>::new())),
        schema: two_columns(),
        filters: Vec::new(),
        limit: None,
        prepare: Vec::new(),
        watermark: None,
        query: None,
    };
    let input = |id| SourceSpec { id: OperatorId(id), ..source.clone() };
    let plan = Plan { inputs: (0..tables.len() as u64).map(input).collect(), root: query.plan() };
    let inputs = tables.iter().map(|table| Box::new(table.clone()) as Box<dyn IndexedInput>);
    let memory = Arc::new(MemoryBudget::new(1 << 30));
    DeltaJoin { chunk_bytes, ..DeltaJoin::new(plan, inputs.collect(), &context(0, 1), &memory) }
}

/// Runs a tick, and adds its changes to `result`. Returns the number of retractions.
fn tick(join: &DeltaJoin, tables: &[Table], rows: &[Bag], result: &mut Bag) -> usize {
    for (table, rows) in tables.iter().zip(rows) {
        lock(&table.versions).push(rows.clone());
    }
    let at = Timestamp(lock(&tables[0].versions).len() as u64 - 1);
    add_changes(join, at, None, result)
}

/// Adds the changes that one subtask emits at a tick, and returns the number of its retractions.
fn add_changes(
    join: &DeltaJoin,
    at: Timestamp,
    divided: Option<&DividedTick>,
    result: &mut Bag,
) -> usize {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let Some(tick) = runtime.block_on(join.advance(at, divided, Box::new(|_| {}))).unwrap() else {
        return 0;
    };
    let mut retractions = 0;
    for batch in runtime.block_on(tick.changes().try_collect::<Vec<_>>()).unwrap() {
        let columns = [0, 1].map(|index| cast(batch.column(index), &DataType::Int64).unwrap());
        let [first, second] = [0, 1].map(|index| columns[index].as_primitive::<Int64Type>().iter());
        for (index, (first, second)) in first.zip(second).enumerate() {
            let weight = batch.weights().map_or(1, |weights| weights.value(index));
            let row = vec![first, second];
            assert!(
                weight > 0 || result.contains_key(&row),
                "{row:?} is retracted before it exists"
            );
            retractions += usize::from(weight < 0);
            add(result, row, weight.into());
        }
    }
    retractions
}

/// A table, a row to insert into it, and the position of one to delete from it.
type Edit = (usize, Option<Row>, Option<usize>);

fn apply(edits: Vec<Edit>, rows: &mut [Bag]) {
    for (table, inserted, deleted) in edits {
        let stored = copies(&rows[table]);
        if let Some(row) = deleted.and_then(|at| stored.get(at % stored.len().max(1))) {
            add(&mut rows[table], row.clone(), -1);
        }
        if let Some(row) = inserted {
            add(&mut rows[table], row, 1);
        }
    }
}

fn edit() -> impl Strategy<Value = Edit> {
    let row = prop::collection::vec(prop::option::weighted(0.85, 0..3_i64), 2);
    (0..TABLES, prop::option::weighted(0.8, row), prop::option::weighted(0.4, 0..100_usize))
}

proptest! {
    #[test]
    fn a_delta_join_equals_nested_loops_at_every_tick(
        query in query(),
        ticks in prop::collection::vec(prop::collection::vec(edit(), 0..7), 2..5),
        has_index in any::<bool>(),
        chunk_bytes in prop::sample::select(&[1, 400, 1 << 20][..]),
    ) {
        let tables: Vec<_> = (0..TABLES).map(|_| Table { has_index, ..Table::default() }).collect();
        let (mut rows, mut result) = (vec![Bag::new(); TABLES], Bag::new());
        let mut join = delta_join(&query, &tables, chunk_bytes);
        for edits in ticks {
            apply(edits, &mut rows);
            tick(&join, &tables, &rows, &mut result);
            let mut expected = query.rows(&rows);
            expected.sort();
            prop_assert_eq!(copies(&result), expected);

            let mut writer = StateWriter::new(0, None);
            join.operator().snapshot(&mut writer).unwrap();
            join = delta_join(&query, &tables, chunk_bytes);
            join.operator().restore(&StateReader::new(writer.finish().0, 0..16)).unwrap();
        }
    }
}

proptest! {
    /// No subtask retracts a row that only another has inserted, so they can run in any order.
    #[test]
    fn subtasks_that_divide_ticks_equal_nested_loops(
        query in query().prop_filter("a join", |query| matches!(query, Query::Join(_))),
        ticks in prop::collection::vec((prop::collection::vec(edit(), 0..7), any::<bool>(), 0..3_usize), 2..6),
        has_index in any::<bool>(),
        scanned in prop::option::of(0..TABLES as u64),
    ) {
        let tables: Vec<_> = (0..TABLES).map(|_| Table { has_index, ..Table::default() }).collect();
        let subtask = |number| {
            let join = delta_join(&query, &tables, 1 << 20);
            DeltaJoin { context: context(number, 3), ..join }
        };
        let subtasks = [0, 1, 2].map(subtask);
        let mut rows = vec![Bag::new(); TABLES];
        let mut result = Bag::new();
        for (at, (edits, is_divided, first)) in (0..).zip(ticks) {
            apply(edits, &mut rows);
            for (table, rows) in tables.iter().zip(&rows) {
                lock(&table.versions).push(rows.clone());
            }
            let previous = u64::checked_sub(at, 1).map(Timestamp);
            let divided = DividedTick { sources: [OperatorId(0)].into(), previous, scanned: previous.and(scanned).map(OperatorId) };
            for join in subtasks.iter().cycle().skip(first).take(3) {
                add_changes(join, Timestamp(at), is_divided.then_some(&divided), &mut result);
            }
            let mut expected = query.rows(&rows);
            expected.sort();
            prop_assert_eq!(copies(&result), expected);
        }
    }
}

fn inner(left: Query, right: Query, picks: [usize; 2]) -> Query {
    let (kind, on) = (JoinType::Inner, vec![(0, 0)]);
    Query::Join(Box::new(Join { sides: [left, right], kind, on, has_filter: false, picks }))
}

#[test]
fn insertions_into_all_inputs_retract_nothing_and_read_only_their_matches() {
    let query = inner(inner(Query::Table(0), Query::Table(1), [0, 3]), Query::Table(2), [0, 3]);
    let tables: Vec<_> =
        (0..TABLES).map(|_| Table { has_index: true, ..Table::default() }).collect();
    let read = || tables.iter().map(|table| table.read.swap(0, Ordering::Relaxed)).sum::<usize>();
    let all = |count: i64| vec![(0..count).map(|n| (vec![Some(n); 2], 1)).collect::<Bag>(); TABLES];
    let (join, mut result) = (delta_join(&query, &tables, 1 << 20), Bag::new());
    tick(&join, &tables, &all(500), &mut result);
    assert_eq!(read(), 1500, "the first tick scans each input once");
    assert_eq!(tick(&join, &tables, &all(501), &mut result), 0);
    assert_eq!(result, all(501)[0]);
    assert!(read() <= 6);
}

fn join_of(kind: JoinType, sides: [Query; 2], on: &[(usize, usize)], picks: [usize; 2]) -> Query {
    Query::Join(Box::new(Join { sides, kind, on: on.to_vec(), has_filter: false, picks }))
}

fn bag(rows: impl IntoIterator<Item = [i64; 2]>) -> Bag {
    rows.into_iter().map(|row| (row.map(Some).to_vec(), 1)).collect()
}

/// Returns how many rows are read when a table gets a row and loses another.
fn rows_read(
    query: &Query,
    mut rows: Vec<Bag>,
    table: usize,
    changes: &[([i64; 2], i64)],
) -> usize {
    let new = |_| Table { has_index: true, is_exact: true, ..Table::default() };
    let tables: Vec<_> = rows.iter().map(new).collect();
    let read = || tables.iter().map(|table| table.read.swap(0, Ordering::Relaxed)).sum::<usize>();
    let (join, mut result) = (delta_join(query, &tables, 1 << 20), Bag::new());
    tick(&join, &tables, &rows, &mut result);
    read();
    for (row, weight) in changes {
        add(&mut rows[table], row.map(Some).to_vec(), *weight);
    }
    tick(&join, &tables, &rows, &mut result);
    let mut expected = query.rows(&rows);
    expected.sort();
    assert_eq!(copies(&result), expected);
    read()
}

const TWO: [Query; 2] = [Query::Table(0), Query::Table(1)];

#[test]
fn a_change_of_a_key_with_many_rows_reads_few_to_learn_that_it_has_others() {
    for kind in [JoinType::Left, JoinType::LeftSemi, JoinType::LeftAnti, JoinType::Full] {
        let rows = || vec![bag([[7, 0]]), bag((0..500).map(|n| [7, n]))];
        let query = join_of(kind, TWO, &[(0, 0)], [0, 1]);
        for change in [([7, 900], 1), ([7, 3], -1)] {
            let read = rows_read(&query, rows(), 1, &[change]);
            // The two samples of the test table have 1 and 32 of the 500 rows.
            assert!(read <= 35, "{kind}: {read}");
        }
    }
}

#[test]
fn a_change_that_a_join_does_not_see_reads_nothing() {
    let keys = join_of(JoinType::LeftSemi, [Query::Table(0), Query::Table(2)], &[(0, 0)], [0, 0]);
    let query = inner(keys, Query::Table(1), [0, 3]);
    let rows = vec![bag([[7, 0]]), bag((0..500).map(|n| [7, n])), bag([[7, 0]])];
    assert!(rows_read(&query, rows, 0, &[([7, 0], -1), ([7, 1], 1)]) <= 1);
}

#[test]
fn a_lookup_uses_the_constants_of_a_filter() {
    let query = inner(Query::Table(0), Query::Filter(Box::new(Query::Table(1)), true), [0, 3]);
    let rows = vec![Bag::new(), bag((0..500).map(|n| [7, n]))];
    assert_eq!(rows_read(&query, rows, 0, &[([7, 0], 1)]), 1);
}

#[test]
fn a_lookup_begins_at_the_side_with_few_rows_for_its_keys() {
    // A tenant from the first table, and a name from the second.
    let named = join_of(JoinType::Inner, TWO, &[(1, 0)], [0, 3]);
    let query = join_of(JoinType::Inner, [named, Query::Table(2)], &[(0, 0), (1, 1)], [0, 1]);
    let rows = vec![bag((0..500).map(|n| [7, n])), bag((0..500).map(|n| [n, -n])), Bag::new()];
    assert!(rows_read(&query, rows, 2, &[([7, -3], 1)]) <= 5);
}

#[test]
fn the_lookups_of_a_chain_of_full_joins_are_few() {
    let link =
        |left, table| join_of(JoinType::Full, [left, Query::Table(table)], &[(0, 0)], [0, 1]);
    let query = (1..12).fold(Query::Table(0), link);
    let read = rows_read(&query, vec![bag([[7, 0]]); 12], 0, &[([7, 1], 1)]);
    assert!(read <= 13 * 12, "{read}");
}

#[test]
fn one_match_settles_a_row_however_many_it_has() {
    for has_filter in [false, true] {
        let anti = Join {
            sides: TWO,
            kind: JoinType::LeftAnti,
            on: vec![(0, 0)],
            has_filter,
            picks: [0, 1],
        };
        let query = Query::Join(Box::new(anti));
        rainstorm_core::work::assert_near_linear(300, |count| {
            // The count is never zero, although a join on keys alone forms no pairs.
            rainstorm_core::work::count(count);
            let rows =
                |first: i64| bag((first..).take(count).map(|n| [n % 2, n]).chain([[first, 0]]));
            let tables = [Table::default(), Table::default()];
            let mut result = Bag::new();
            tick(
                &delta_join(&query, &tables, 1 << 24),
                &tables,
                &[rows(10), rows(100_000)],
                &mut result,
            );
            assert_eq!(result, bag([[10, 0]]));
        });
    }
}
