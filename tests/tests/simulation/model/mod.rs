//! The states that clients may see.
//!
//! Each *author* changes only its own *share* of the database, and each of its writes makes a new
//! *version* of that share. A *moment* has one version of every author. It is possible if, at some
//! time, each of its versions was the last acknowledged one or still in flight.
//!
//! Whatever a client sees must be the state of one possible moment, from that client's *floor* on.

mod query;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub(crate) use self::query::{Query, Shape};

/// Has a key, and both writers change it.
pub(crate) const ACCOUNTS: &str = "accounts";
/// Has no key, and only gains rows.
pub(crate) const EVENTS: &str = "events";
/// Has no key. Only the first writer changes it, so that it can also truncate it.
pub(crate) const NOTES: &str = "notes";
/// Has one row, which both writers increment.
pub(crate) const COUNTER: &str = "counter";
/// The table of the source.
pub(crate) const ORDERS: &str = "shop.orders";
pub(crate) const TABLES: [&str; 5] = [ACCOUNTS, EVENTS, NOTES, COUNTER, ORDERS];

pub(crate) type Author = usize;
pub(crate) const WRITERS: [Author; 2] = [0, 1];
pub(crate) const SOURCE: Author = 2;
/// Replaces the queries of views.
pub(crate) const SCHEMA: Author = 3;
const AUTHORS: usize = 4;

/// The number of a version of each author.
pub(crate) type Moment = [usize; AUTHORS];

/// A row of any relation. The rows of views have the id 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Row {
    pub(crate) id: i64,
    pub(crate) k: i64,
    pub(crate) v: i64,
}

impl Row {
    /// Converts the values of [`columns_of`] a relation.
    pub(crate) fn of(values: &[i64]) -> Self {
        match *values {
            [id, k, v] => Self { id, k, v },
            [k, v] => Self { id: 0, k, v },
            _ => panic!("{values:?} is not a row"),
        }
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "({}, {}, {})", self.id, self.k, self.v)
    }
}

pub(crate) fn columns_of(relation: &str) -> &'static str {
    if TABLES.contains(&relation) { "id, k, v" } else { "k, v" }
}

/// Applies changes to rows. Fails if that retracts a row that is not there.
pub(crate) fn apply(rows: &mut Vec<Row>, changes: &[(Row, bool)]) -> Result<(), String> {
    rows.extend(changes.iter().filter(|(_, is_retraction)| !is_retraction).map(|(row, _)| row));
    for (row, _) in changes.iter().filter(|(_, is_retraction)| *is_retraction) {
        let index = rows.iter().position(|held| held == row);
        rows.swap_remove(index.ok_or_else(|| format!("{row:?} is retracted, but is not there"))?);
    }
    Ok(())
}

/// The part of the database that one author changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Share {
    /// Its rows in each table that has any, sorted.
    tables: BTreeMap<&'static str, Vec<Row>>,
    pub(crate) increments: i64,
    /// The queries that have replaced the first ones of views.
    pub(crate) queries: BTreeMap<String, Query>,
}

impl Share {
    pub(crate) fn rows(&self, table: &str) -> &[Row] {
        self.tables.get(table).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn change(&mut self, table: &'static str, change: impl FnOnce(&mut Vec<Row>)) {
        let mut rows = self.tables.remove(table).unwrap_or_default();
        change(&mut rows);
        rows.sort_unstable();
        self.tables.extend((!rows.is_empty()).then_some((table, rows)));
    }
}

#[derive(Debug, Clone, Default)]
struct Version {
    share: Share,
    /// The timestamp with which it was acknowledged.
    timestamp: Option<u64>,
}

/// Rows that a client has seen.
#[derive(Debug)]
pub(crate) struct Seen {
    pub(crate) relation: String,
    /// The only `k` that the client has asked for.
    pub(crate) key: Option<i64>,
    pub(crate) rows: Vec<Row>,
}

impl Seen {
    pub(crate) fn all_of(relation: &str, rows: Vec<Row>) -> Self {
        Self { relation: relation.to_owned(), key: None, rows }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Model {
    versions: [Vec<Version>; AUTHORS],
    /// The versions that are known to be committed.
    pub(crate) acknowledged: Moment,
    /// The versions that a FLUSH has waited for. Every session must see them in any single relation.
    pub(crate) flushed: Moment,
    possible: BTreeSet<Moment>,
    /// The first query of every view that there has been. Names are not reused.
    pub(crate) first_queries: BTreeMap<String, Query>,
    /// The views that exist and are not being dropped, oldest first.
    pub(crate) views: Vec<String>,
    /// The relation of each sink or job that exists.
    pub(crate) sinks: BTreeMap<String, String>,
    pub(crate) is_changing_schema: bool,
}

impl Default for Model {
    fn default() -> Self {
        Self {
            versions: std::array::from_fn(|_| vec![Version::default()]),
            acknowledged: Moment::default(),
            flushed: Moment::default(),
            possible: BTreeSet::from([Moment::default()]),
            first_queries: BTreeMap::new(),
            views: Vec::new(),
            sinks: BTreeMap::new(),
            is_changing_schema: false,
        }
    }
}

impl Model {
    pub(crate) fn relations(&self) -> Vec<String> {
        TABLES.map(str::to_owned).into_iter().chain(self.views.iter().cloned()).collect()
    }

    pub(crate) fn exists(&self, relation: &str) -> bool {
        TABLES.contains(&relation) || self.views.iter().any(|view| view == relation)
    }

    /// Returns the last version of each author, whether or not it is acknowledged.
    pub(crate) fn newest(&self) -> Moment {
        std::array::from_fn(|author| self.versions[author].len() - 1)
    }

    pub(crate) fn newest_share(&self, author: Author) -> &Share {
        &self.versions[author][self.newest()[author]].share
    }

    /// Returns whether the last acknowledged version of an author equals its last version.
    pub(crate) fn has_newest_share(&self, author: Author) -> bool {
        self.versions[author][self.acknowledged[author]].share == *self.newest_share(author)
    }

    pub(crate) fn newest_query(&self, view: &str) -> &Query {
        self.newest_share(SCHEMA).queries.get(view).unwrap_or_else(|| &self.first_queries[view])
    }

    /// Records that an author is about to send a write. Returns false if that changes nothing.
    pub(crate) fn begin(&mut self, author: Author, share: Share) -> bool {
        if share == *self.newest_share(author) {
            return false;
        }
        self.versions[author].push(Version { share, timestamp: None });
        let mut moments = vec![self.newest()];
        for other in (0..AUTHORS).filter(|other| *other != author) {
            let versions = self.acknowledged[other]..self.versions[other].len();
            let with = |mut moment: Moment, version| {
                moment[other] = version;
                moment
            };
            let vary = |moment| versions.clone().map(move |version| with(moment, version));
            moments = moments.into_iter().flat_map(vary).collect();
        }
        self.possible.extend(moments);
        true
    }

    /// Records that the last write of an author has succeeded.
    pub(crate) fn acknowledge(&mut self, author: Author, timestamp: Option<u64>) {
        self.acknowledged[author] = self.newest()[author];
        self.versions[author][self.acknowledged[author]].timestamp = timestamp;
    }

    /// Forgets the write of an author that is in flight, unless a client has seen it.
    pub(crate) fn forget_unseen(&mut self, author: Author) {
        let last = self.acknowledged[author];
        self.versions[author].truncate(last + 1);
        self.possible.retain(|moment| moment[author] <= last);
    }

    /// Returns to the model of a backup. The source's database keeps its later transactions.
    pub(crate) fn restore(&mut self, backup: Self) {
        let discarded = std::mem::replace(self, backup);
        for version in &discarded.versions[SOURCE][self.versions[SOURCE].len()..] {
            self.begin(SOURCE, version.share.clone());
        }
    }

    /// Returns the versions that were acknowledged with a timestamp up to this one.
    pub(crate) fn acknowledged_until(&self, timestamp: u64) -> Moment {
        let is_due = |version: &Version| version.timestamp.is_some_and(|own| own <= timestamp);
        std::array::from_fn(|author| self.versions[author].iter().rposition(is_due).unwrap_or(0))
    }

    /// Checks that rows are those of one possible moment from `floor` on, and returns the new floor.
    pub(crate) fn check(&mut self, seen: &mut [Seen], floor: Moment) -> Result<Moment, String> {
        for part in seen.iter_mut() {
            part.rows.sort_unstable();
        }
        let explains =
            |moment: &&Moment| seen.iter().all(|part| self.expected(part, moment) == part.rows);
        let allowed = self.possible.iter().filter(|moment| later(**moment, floor) == **moment);
        let Some(earliest) = allowed.filter(explains).copied().reduce(earlier) else {
            let stale = self.possible.iter().rfind(explains);
            let newest = self.newest();
            let expected: Vec<_> = seen.iter().map(|part| self.expected(part, &newest)).collect();
            return Err(format!(
                "no moment from {floor:?} on has {seen:?}; the last that has them is {stale:?}; \
                 the newest is {newest:?}, with {expected:?}"
            ));
        };
        self.acknowledged = later(self.acknowledged, earliest);
        Ok(earliest)
    }

    /// Returns whether these are the rows of a relation after all writes.
    pub(crate) fn is_newest(&self, relation: &str, rows: &[Row]) -> bool {
        let mut seen = Seen::all_of(relation, rows.to_vec());
        seen.rows.sort_unstable();
        self.expected(&seen, &self.newest()) == seen.rows
    }

    fn expected(&self, seen: &Seen, moment: &Moment) -> Vec<Row> {
        let mut rows = self.rows(&seen.relation, moment);
        rows.retain(|row| seen.key.is_none_or(|key| row.k == key));
        rows.sort_unstable();
        rows
    }

    fn rows(&self, relation: &str, moment: &Moment) -> Vec<Row> {
        let share = |author: Author| &self.versions[author][moment[author]].share;
        if let Some(first) = self.first_queries.get(relation) {
            let query = share(SCHEMA).queries.get(relation).unwrap_or(first);
            return query.evaluate(&|input| self.rows(input, moment));
        }
        let shares = (0..AUTHORS).map(share);
        if relation == COUNTER {
            return vec![Row { id: 0, k: 0, v: shares.map(|share| share.increments).sum() }];
        }
        shares.flat_map(|share| share.rows(relation)).copied().collect()
    }
}

/// Returns the later version of each author.
pub(crate) fn later(one: Moment, other: Moment) -> Moment {
    std::array::from_fn(|author| one[author].max(other[author]))
}

fn earlier(one: Moment, other: Moment) -> Moment {
    std::array::from_fn(|author| one[author].min(other[author]))
}
