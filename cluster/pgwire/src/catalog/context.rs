//! What one catalog query can see, how much it may use, and how it converts values.

use std::cell::{Cell, RefCell};
use std::collections::hash_map::{Entry, HashMap};
use std::rc::Rc;

use rainstorm_core::postgres::array;
use rainstorm_planner::error::SqlErrorCode;
use rainstorm_planner::prepared::Value;
use rainstorm_sql_service::service::error::Result;
use regex::{Regex, RegexBuilder};

use super::datum::{Base, Datum, Kind, Row, Shape, UNKNOWN};
use super::error::{bad_data, exceeded, invalid};
use super::objects::Objects;
use super::privileges::Privileges;
use super::roles::Roles;
use super::types;

/// The most steps of a query. A step computes one small value or visits one row.
const STEPS_MAX: usize = 30_000_000;
/// The most memory for the rows and values that a query computes.
const BYTES_MAX: usize = 128 << 20;
/// The most levels of an expression, with those of its subqueries.
const DEPTH_MAX: usize = 1000;
/// The most memory of one regular expression.
const PATTERN_BYTES: usize = 256 << 10;
/// The settings that only `pg_settings` and `current_setting` show.
const LIMITS: [(&str, &str); 1] = [("max_index_keys", "32")];

/// What the catalog shows to a session. It lacks the parts that the query does not name.
pub(super) struct Snapshot {
    pub(super) objects: Objects,
    pub(super) roles: Roles,
    pub(super) privileges: Privileges,
    /// The number by which a client cancels the session's statements.
    pub(super) backend: i32,
    /// The ids of the sessions that it may terminate.
    pub(super) sessions: Vec<i64>,
    /// The session's user.
    pub(super) user: String,
    pub(super) settings: Vec<(&'static str, String)>,
}

/// A new value of a setting.
pub(crate) struct Assignment {
    pub(crate) name: String,
    pub(crate) value: String,
    /// Whether it ends with the transaction.
    pub(crate) is_local: bool,
}

/// What a query has asked for. It is done after the query.
#[derive(Default)]
pub(super) struct Effects {
    /// The calls of `set_config`.
    pub(super) assignments: Vec<Assignment>,
    /// The ids of the sessions to terminate.
    pub(super) terminations: Vec<i64>,
    pub(super) warnings: Vec<String>,
}

pub(super) struct Context {
    pub(super) objects: Objects,
    pub(super) roles: Roles,
    pub(super) privileges: Privileges,
    pub(super) backend: i32,
    pub(super) sessions: Vec<i64>,
    pub(super) user: String,
    pub(super) settings: Vec<(&'static str, String)>,
    pub(super) parameters: Vec<Value>,
    pub(super) effects: RefCell<Effects>,
    depth: Cell<usize>,
    steps: Cell<usize>,
    bytes: Cell<usize>,
    patterns: RefCell<HashMap<String, Regex>>,
    tables: RefCell<HashMap<&'static str, Rc<[Row]>>>,
}

impl Context {
    pub(super) fn new(snapshot: Snapshot, parameters: Vec<Value>) -> Self {
        let Snapshot { objects, roles, privileges, backend, sessions, user, mut settings } =
            snapshot;
        settings.extend(LIMITS.map(|(name, value)| (name, value.to_owned())));
        let (effects, depth, steps, bytes, patterns, tables) = Default::default();
        Self {
            objects,
            roles,
            privileges,
            backend,
            sessions,
            user,
            settings,
            parameters,
            effects,
            depth,
            steps,
            bytes,
            patterns,
            tables,
        }
    }

    /// Returns the rows of a table, which are built once.
    pub(super) fn rows(
        &self,
        table: &'static str,
        build: impl FnOnce() -> Result<Vec<Row>>,
    ) -> Result<Rc<[Row]>> {
        Ok(match self.tables.borrow_mut().entry(table) {
            Entry::Occupied(built) => Rc::clone(built.get()),
            Entry::Vacant(place) => Rc::clone(place.insert(build()?.into())),
        })
    }

    pub(super) fn spend(&self, steps: usize) -> Result<()> {
        self.steps.set(self.steps.get().saturating_add(steps));
        if self.steps.get() > STEPS_MAX {
            return Err(exceeded(format!("takes more than {STEPS_MAX} steps")));
        }
        Ok(())
    }

    /// Binds or computes the next level of an expression or a query.
    pub(super) fn nested<T>(&self, bind: impl FnOnce() -> Result<T>) -> Result<T> {
        let depth = self.depth.get();
        if depth == DEPTH_MAX {
            return Err(exceeded(format!("is more than {DEPTH_MAX} levels deep")));
        }
        self.depth.set(depth + 1);
        let bound = bind();
        self.depth.set(depth);
        bound
    }

    /// Accounts for memory, until the query or the enclosing [`scoped`](Self::scoped) call ends.
    pub(super) fn hold(&self, bytes: usize) -> Result<()> {
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        if self.bytes.get() > BYTES_MAX {
            return Err(exceeded(format!("needs more than {} MiB of memory", BYTES_MAX >> 20)));
        }
        self.spend(bytes / 64)
    }

    /// Computes a value, and then releases the memory of everything else that it needed.
    pub(super) fn scoped(&self, compute: impl FnOnce() -> Result<Datum>) -> Result<Datum> {
        let before = self.bytes.get();
        let value = compute()?;
        self.bytes.set(before);
        self.hold(value.bytes()).map(|()| value)
    }

    /// Returns whether a regular expression matches a part of a string.
    pub(super) fn matches(&self, pattern: &str, text: &str) -> Result<bool> {
        self.spend(pattern.len().saturating_mul(text.len()) / 256)?;
        let mut patterns = self.patterns.borrow_mut();
        if !patterns.contains_key(pattern) {
            // This limits their number too.
            self.spend(PATTERN_BYTES / 2)?;
            let mut builder = RegexBuilder::new(pattern);
            builder.dot_matches_new_line(true).size_limit(PATTERN_BYTES);
            let regex = builder.dfa_size_limit(PATTERN_BYTES).build();
            let regex =
                regex.map_err(|it| bad_data(format!("invalid regular expression: {it}")))?;
            patterns.insert(pattern.to_owned(), regex);
        }
        Ok(patterns[pattern].is_match(text))
    }

    pub(super) fn cast(&self, value: &Datum, from: Kind, to: Kind) -> Result<Datum> {
        let elements = |elements: &[Datum], from: Kind| {
            elements.iter().map(|it| self.cast(it, from, to.base.single())).collect()
        };
        match (value, to.base, to.is_array()) {
            (Datum::Null, ..) => Ok(Datum::Null),
            _ if from == to => Ok(value.clone()),
            (Datum::Array(all), _, true) => elements(all, from.base.single()),
            (Datum::Text(text), _, true) => {
                self.hold(text.len() * size_of::<Datum>())?;
                let all = array::parse(text)
                    .map(|all| all.into_iter().map(Datum::from).collect::<Vec<_>>());
                elements(
                    &all.ok_or_else(|| bad_data(format!("'{text}' is not an array")))?,
                    UNKNOWN,
                )
            }
            (Datum::Text(_), Base::Text | Base::Unknown, false) => Ok(value.clone()),
            (_, Base::Text | Base::Unknown, false) => Ok(self.print(value, from).into()),
            (Datum::Text(text), base, false) => self.parse(text.trim(), base),
            (Datum::Int(number), Base::Bool, false) => Ok((*number != 0).into()),
            (Datum::Int(number), base, false) if base.is_integer() => in_range(Some(*number), base),
            (Datum::Bool(value), base, false) if base.is_integer() => Ok(i64::from(*value).into()),
            _ => Err(invalid(SqlErrorCode::Type, format!("cannot cast {from} to {to}"))),
        }
    }

    fn parse(&self, text: &str, base: Base) -> Result<Datum> {
        let missing = |code, what| invalid(code, format!("{what} \"{text}\" does not exist"));
        let number = match (text.parse::<i64>(), base) {
            (_, Base::Bool) => match text.to_lowercase().as_str() {
                "t" | "true" | "y" | "yes" | "on" | "1" => return Ok(true.into()),
                "f" | "false" | "n" | "no" | "off" | "0" => return Ok(false.into()),
                _ => return Err(bad_data(format!("'{text}' is not a valid boolean"))),
            },
            (Ok(number), _) => number,
            (_, Base::RegClass) => self
                .relation(text)?
                .ok_or_else(|| missing(SqlErrorCode::UnknownTable, "relation"))?,
            (_, Base::RegType) => {
                types::oid_of(text).ok_or_else(|| missing(SqlErrorCode::Type, "type"))?
            }
            (_, Base::RegProc) => types::function_named(text)
                .ok_or_else(|| missing(SqlErrorCode::UnknownFunction, "function"))?,
            (_, Base::RegNamespace) => {
                let found = self.objects.schemas.iter().find(|schema| schema.name == text);
                found.ok_or_else(|| missing(SqlErrorCode::UnknownTable, "schema"))?.oid
            }
            _ => return Err(bad_data(format!("'{text}' is not a valid {}", base.single()))),
        };
        in_range(Some(number), base)
    }

    /// Returns the id of the relation with this name.
    pub(super) fn relation(&self, name: &str) -> Result<Option<i64>> {
        self.spend(name.len()).map(|()| self.objects.oid_of(name))
    }

    /// Returns the text form of a value.
    fn print(&self, value: &Datum, kind: Kind) -> String {
        match value {
            Datum::Null => "NULL".to_owned(),
            Datum::Bool(value) => value.to_string(),
            Datum::Text(text) => text.to_string(),
            Datum::Int(oid) => match kind.base {
                Base::RegClass => self.objects.name_of(*oid),
                Base::RegType => types::format(*oid, -1),
                Base::RegProc => types::function_name(*oid),
                Base::RegNamespace => {
                    self.objects.schemas.iter().find(|it| it.oid == *oid).map(|it| it.name.clone())
                }
                _ => None,
            }
            .unwrap_or_else(|| oid.to_string()),
            Datum::Array(elements) => {
                let printed = elements.iter().map(|element| match element {
                    Datum::Null => "NULL".to_owned(),
                    Datum::Bool(value) => if *value { "t" } else { "f" }.to_owned(),
                    _ => {
                        let text = self.print(element, kind.base.single());
                        array::quoted(&text).unwrap_or(text)
                    }
                });
                let printed: Vec<_> = printed.collect();
                match kind.shape {
                    Shape::Single => format!("({})", printed.join(",")),
                    Shape::Array => format!("{{{}}}", printed.join(",")),
                    Shape::Vector => printed.join(" "),
                }
            }
        }
    }
}

/// Checks the result of integer arithmetic, which is `None` after an overflow.
pub(super) fn in_range(number: Option<i64>, base: Base) -> Result<Datum> {
    let fits = |number: &i64| match base {
        Base::Int2 => i16::try_from(*number).is_ok(),
        Base::Int4 => i32::try_from(*number).is_ok(),
        _ => true,
    };
    let number = number.filter(fits).map(Datum::Int);
    number.ok_or_else(|| bad_data(format!("{} out of range", base.single())))
}
