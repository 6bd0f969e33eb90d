//! A test case: a query over tables, and the check of the engine's result.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::engine::{AMPLE_BYTES, Changes, Emitted, plan, run_restored, run_within};
use super::interpret::{self, Row};
use super::random::Random;
use super::table::{LOOKUP, Table};
use super::text::{Dialect, query};
use super::tree::Node;
use super::types::Types;
use super::value::Value;
use super::{batch, generate};

#[derive(Debug, Clone)]
pub(crate) struct Case {
    pub(crate) tables: Vec<Table>,
    pub(crate) root: Node,
    /// Whether the interpreter is checked against DataFusion.
    pub(crate) asks_batch: bool,
    /// After how many seconds it is restored.
    pub(crate) restored_after: u64,
    /// The time to live of state, in seconds, which ends after the last row has been dealt with; 0 for none.
    pub(crate) ttl_seconds: u64,
    /// The budgets by which operators spill, before and after the restore.
    pub(crate) spill_bytes: [usize; 2],
}

/// A mismatch between the actual and the expected result.
#[derive(Debug, Clone)]
pub(crate) struct Difference {
    /// The same for faults that look alike.
    pub(crate) kind: String,
    pub(crate) detail: String,
}

/// The outcome of a case without a mismatch.
#[derive(Debug)]
pub(crate) enum Outcome {
    Right,
    /// It is not supported.
    Refused(String),
}

/// The multiplicity of each row, for required and for permitted rows.
type Counts = BTreeMap<String, i64>;

impl Case {
    pub(crate) fn by_time(random: &mut Random) -> Self {
        let tables = Table::all(random);
        Self {
            root: generate::query(random),
            tables,
            asks_batch: true,
            ttl_seconds: 0,
            restored_after: 1 + random.below(6) as u64,
            spill_bytes: spill_bytes(random),
        }
    }

    pub(crate) fn of_updates(random: &mut Random) -> Self {
        let mut tables = Table::all(random);
        // Of tables that end, OVER is computed once, at the end.
        for table in &mut tables[..LOOKUP] {
            table.bounded = false;
            table.add_odd_floats(random);
        }
        tables.extend([Table::changelog(random), Table::upserts(random)]);
        let root = generate::query_of_updates(random);
        // State that expires before the end retracts nothing, but later rows no longer find it.
        let is_settled = !root.has_times() && interpret::answer(&root, &tables, false).is_some();
        let ttl_seconds = if is_settled && random.percent(50) { 60 } else { 7200 };
        // DataFusion by itself is wrong about constant conditions above totals, which are frequent here.
        Self {
            root,
            tables,
            asks_batch: false,
            ttl_seconds: if random.percent(35) { ttl_seconds } else { 0 },
            restored_after: 1 + random.below(6) as u64,
            spill_bytes: spill_bytes(random),
        }
    }

    /// Makes a case of either kind with decimals, nested types or instants.
    pub(crate) fn with_other_types(random: &mut Random) -> Self {
        let (types, of_updates) = (Types::random(random), random.percent(50));
        let mut tables = Table::all(random);
        if of_updates {
            tables[..LOOKUP].iter_mut().for_each(|table| table.bounded = false);
            tables.extend([Table::changelog(random), Table::upserts(random)]);
        }
        for table in &mut tables {
            table.types = types;
        }
        Self {
            root: generate::query_for_any_types(random, of_updates),
            tables,
            asks_batch: false,
            ttl_seconds: 0,
            restored_after: 1 + random.below(6) as u64,
            spill_bytes: spill_bytes(random),
        }
    }

    /// Converts the local times among emitted rows, such as the bounds of windows, to instants.
    fn in_utc(&self, mut changes: Changes) -> Changes {
        for value in changes.iter_mut().flat_map(|(row, _)| row) {
            match value {
                Value::Time(micros) => *micros -= self.tables[0].types.offset_micros(),
                Value::Instant(micros) => *value = Value::Time(*micros),
                _ => {}
            }
        }
        changes
    }

    pub(crate) fn script(&self) -> String {
        let mut script = format!("-- spills as if the budgets were {:?}\n", self.spill_bytes);
        let _ = writeln!(script, "SET 'table.exec.state.ttl' = '{} s';", self.ttl_seconds);
        script += &self.tables[0].types.settings();
        for (index, table) in self.tables.iter().enumerate() {
            script += &table.definition(index);
        }
        script + &query(&self.root, &self.tables, Dialect::Streaming) + ";\n"
    }

    /// Runs the query as one task or as three, and once more with a restore at the other number.
    ///
    /// # Errors
    /// The first difference to what it has to answer.
    pub(crate) fn check(&self) -> Result<Outcome, Difference> {
        let end = interpret::answer(&self.root, &self.tables, true);
        if let Some(rows) = &end {
            self.check_batch(rows)?;
        }
        let before = interpret::answer(&self.root, &self.tables, false);
        let (tasks, other) = if self.restored_after.is_multiple_of(2) { (1, 3) } else { (3, 1) };
        let [first, second] = match plan(&self.script(), other)
            .and_then(|first| Ok([first, plan(&self.script(), tasks)?]))
        {
            Ok(graphs) => graphs,
            Err(detail) if detail.contains("code: Unsupported") => {
                return Ok(Outcome::Refused(said(&detail)));
            }
            Err(detail) => return Err(Difference { kind: said(&detail), detail }),
        };
        let runs = [
            (format!(", {other} tasks"), run_within(first.clone(), self.spill_bytes[0])),
            (
                format!(" of a restored job, {tasks} tasks after {} s", self.restored_after),
                run_restored(
                    [(first, self.spill_bytes[0]), (second, self.spill_bytes[1])],
                    self.restored_after,
                ),
            ),
        ];
        for (how, emitted) in runs {
            let emitted = emitted.map_err(|detail| Difference {
                kind: format!("failed: {}", said(&detail)),
                detail,
            })?;
            let Emitted { before_end, at_end } = emitted;
            let (before_end, at_end) = (self.in_utc(before_end), self.in_utc(at_end));
            if let Some(rows) = &before {
                compare(&format!("before the end{how}"), rows, &before_end)?;
            }
            if let Some(rows) = &end {
                let all = before_end.into_iter().chain(at_end).collect::<Changes>();
                compare(&format!("at the end{how}"), rows, &all)?;
            }
        }
        Ok(Outcome::Right)
    }

    fn check_batch(&self, rows: &[Row]) -> Result<(), Difference> {
        if !self.asks_batch || !batch::is_plain(&self.root) {
            return Ok(());
        }
        let answer = match batch::answer(&self.root, &self.tables) {
            Ok(answer) => answer,
            // It has faults of its own, of which its optimiser says that they are.
            Err(detail) if detail.contains("Internal error") => return Ok(()),
            Err(detail) => {
                return Err(Difference { kind: "DataFusion refuses".to_owned(), detail });
            }
        };
        let answer = answer.into_iter().map(|row| (row, 1)).collect::<Changes>();
        compare("DataFusion against the interpreter", rows, &answer)
    }
}

/// Chooses budgets. The smallest evicts all state all the time, and fetches one key at a time.
fn spill_bytes(random: &mut Random) -> [usize; 2] {
    let spills = random.percent(50);
    [(); 2].map(|()| {
        if spills { [1, 4 << 10, 64 << 10, AMPLE_BYTES][random.below(4)] } else { AMPLE_BYTES }
    })
}

/// Returns what a message says, without what differs from query to query.
pub(crate) fn said(message: &str) -> String {
    let said = message.split_once("message: \"").map_or(message, |(_, said)| said);
    said.chars().take(70).filter(|letter| !letter.is_ascii_digit()).collect()
}

fn text(row: &[Value]) -> String {
    row.iter().map(Value::to_string).collect::<Vec<_>>().join(" | ")
}

fn compare(what: &str, expected: &[Row], found: &Changes) -> Result<(), Difference> {
    let (mut must, mut may, mut is) = (Counts::new(), Counts::new(), Counts::new());
    for row in expected {
        let line = text(&row.values);
        *must.entry(line.clone()).or_default() += i64::from(row.due);
        *may.entry(line).or_default() += 1;
    }
    for (row, weight) in found {
        *is.entry(text(row)).or_default() += weight;
    }
    is.retain(|_, count| *count != 0);
    let count = |counts: &Counts, row: &String| counts.get(row).copied().unwrap_or(0);
    let missing = must.keys().chain(is.keys()).any(|row| count(&is, row) < count(&must, row));
    let surplus = is.keys().any(|row| count(&is, row) > count(&may, row));
    if !missing && !surplus {
        return Ok(());
    }
    let mut detail = format!("{what}: must be, may be, is\n");
    for row in may.keys().chain(is.keys().filter(|row| !may.contains_key(*row))) {
        let (must, may, is) = (count(&must, row), count(&may, row), count(&is, row));
        let mark = if is < must || is > may { "  <--" } else { "" };
        // Writing into a string does not fail.
        let _ = writeln!(detail, "{must} {may} {is}  {row}{mark}");
    }
    let sign = match (missing, surplus) {
        (true, true) => "rows differ",
        (true, false) => "rows are missing",
        _ => "rows are too many",
    };
    let when = what.split(',').next().unwrap_or(what);
    Err(Difference { kind: format!("{when}: {sign}"), detail })
}
