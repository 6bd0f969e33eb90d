//! The names that an expression can use, and what binding turns expressions and queries into.

use std::cell::{Cell, RefCell};
use std::cmp::Ordering;
use std::rc::Rc;

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::{Result, StatementError};
use sqlparser::ast::{self, Ident, ObjectName, OrderByOptions};

use super::super::context::Context;
use super::super::datum::{Datum, Kind, Row, UNKNOWN};
use super::super::error::invalid;

/// A row of each source of a query, and then the values of its [extras](Extra). A source without a
/// row is all NULL.
pub(super) type Joined = Vec<Option<Row>>;

/// The current rows of a query and of the queries around it.
#[derive(Clone, Copy)]
pub(super) struct Env<'a> {
    pub(super) context: &'a Context,
    row: &'a [Option<Row>],
    outer: Option<&'a Env<'a>>,
}

impl<'a> Env<'a> {
    pub(super) fn root(context: &'a Context) -> Self {
        Self { context, row: &[], outer: None }
    }

    /// Returns the environment of a row of a query within this one.
    pub(super) fn with(&'a self, row: &'a [Option<Row>]) -> Self {
        Self { context: self.context, row, outer: Some(self) }
    }

    /// Returns the environment of the query that is `level` queries around this one.
    fn up(&self, level: usize) -> &Self {
        (0..level).fold(self, |env, _| env.outer.unwrap_or(env))
    }

    fn value(&self, level: usize, (source, index): Place) -> Datum {
        let row = self.up(level).row.get(source).and_then(Option::as_ref);
        row.map_or(Datum::Null, |row| row[index].clone())
    }
}

type Compute<T> = Rc<dyn Fn(&Env<'_>) -> Result<T>>;

/// A bound expression.
#[derive(Clone)]
pub(super) struct Expr {
    pub(super) kind: Kind,
    /// Its value, if that is known before the query runs.
    pub(super) constant: Option<Datum>,
    compute: Compute<Datum>,
}

impl Expr {
    pub(super) fn new(kind: Kind, compute: impl Fn(&Env<'_>) -> Result<Datum> + 'static) -> Self {
        Self { kind, constant: None, compute: Rc::new(compute) }
    }

    pub(super) fn constant(kind: Kind, value: Datum) -> Self {
        Self { constant: Some(value.clone()), ..Self::new(kind, move |_| Ok(value.clone())) }
    }

    /// Returns an expression that is NULL if an argument is.
    pub(super) fn strict<const N: usize>(
        kind: Kind,
        arguments: [Self; N],
        compute: impl Fn([Datum; N], &Context) -> Result<Datum> + 'static,
    ) -> Self {
        Self::new(kind, move |env| {
            let mut values = [const { Datum::Null }; N];
            for (value, argument) in values.iter_mut().zip(&arguments) {
                *value = argument.value(env)?;
                if value.is_null() {
                    return Ok(Datum::Null);
                }
            }
            compute(values, env.context)
        })
    }

    pub(super) fn value(&self, env: &Env<'_>) -> Result<Datum> {
        let value = (self.compute)(env)?;
        env.context.spend(1 + value.bytes() / 128).map(|()| value)
    }

    pub(super) fn holds(&self, env: &Env<'_>) -> Result<bool> {
        Ok(self.value(env)? == Datum::Bool(true))
    }

    /// Converts it as CAST does.
    pub(super) fn cast(self, to: Kind, context: &Context) -> Result<Self> {
        let from = self.kind;
        Ok(match &self.constant {
            _ if from == to => self,
            Some(value) => Self::constant(to, context.cast(value, from, to)?),
            None => Self::strict(to, [self], move |[value], context| {
                let value = context.cast(&value, from, to)?;
                context.hold(value.text().map_or(0, str::len)).map(|()| value)
            }),
        })
    }

    /// Converts it, if that needs no cast.
    pub(super) fn coerce(self, to: Kind, context: &Context) -> Result<Self> {
        common([self.kind, to])?;
        self.cast(to, context)
    }
}

/// Returns the type to which all these convert without a cast.
pub(super) fn common(kinds: impl IntoIterator<Item = Kind>) -> Result<Kind> {
    kinds.into_iter().try_fold(UNKNOWN, |left, right| {
        let mismatch = || format!("types {left} and {right} cannot be matched");
        left.common(right).ok_or_else(|| invalid(SqlErrorCode::Type, mismatch()))
    })
}

/// Converts expressions to their common type, and returns it too.
pub(super) fn unify(all: Vec<Expr>, context: &Context) -> Result<(Kind, Vec<Expr>)> {
    let kind = common(all.iter().map(|it| it.kind))?.resolved();
    Ok((kind, all.into_iter().map(|it| it.cast(kind, context)).collect::<Result<_>>()?))
}

/// Computes values that are kept, such as a row or a key.
pub(super) fn values(all: &[Expr], env: &Env<'_>) -> Result<Vec<Datum>> {
    let held = |it: &Expr| it.value(env).and_then(|it| env.context.hold(it.bytes()).map(|()| it));
    all.iter().map(held).collect()
}

/// Compares two rows of sort keys.
pub(super) fn compare(left: &[Datum], right: &[Datum], options: &[OrderByOptions]) -> Ordering {
    let mut orders = left.iter().zip(right).zip(options).map(|((left, right), options)| {
        let descends = options.asc == Some(false);
        let has_null = left.is_null() || right.is_null();
        let is_reversed = options.nulls_first.filter(|_| has_null).unwrap_or(descends);
        if is_reversed { right.cmp(left) } else { left.cmp(right) }
    });
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) kind: Kind,
}

/// A bound query or table.
pub(super) struct Relation {
    pub(super) columns: Vec<Column>,
    pub(super) rows: Compute<Vec<Row>>,
}

impl Relation {
    pub(super) fn new(
        columns: Vec<Column>,
        rows: impl Fn(&Env<'_>) -> Result<Vec<Row>> + 'static,
    ) -> Self {
        Self { columns, rows: Rc::new(rows) }
    }
}

/// The sort keys of ORDER BY.
#[derive(Default)]
pub(super) struct Order {
    pub(super) keys: Vec<Expr>,
    pub(super) options: Vec<OrderByOptions>,
}

/// Computes an aggregate from the arguments of each row.
pub(super) type Fold = fn(&[Vec<Datum>]) -> Result<Datum>;

/// A value that depends on other rows, or that makes several rows of one.
pub(super) enum Extra {
    Aggregate {
        fold: Fold,
        arguments: Vec<Expr>,
        order: Order,
        is_distinct: bool,
    },
    RowNumber {
        partition: Vec<Expr>,
        order: Order,
    },
    /// Each element of an array.
    Set(Expr),
}

/// The numbers of a source and of its column.
pub(super) type Place = (usize, usize);

/// The names of one source.
pub(super) struct Names {
    pub(super) name: String,
    pub(super) columns: Vec<Column>,
    /// The columns of USING, which only a qualified name finds.
    pub(super) merged: Vec<String>,
}

/// One SELECT, while it is being bound.
pub(super) struct Scope<'a> {
    pub(super) context: &'a Context,
    outer: Option<&'a Scope<'a>>,
    pub(super) sources: Vec<Names>,
    /// The tables of WITH.
    pub(super) tables: Vec<(String, Relation)>,
    /// Whether the sources are hidden, as they are from a subquery in FROM.
    pub(super) is_hidden: bool,
    /// The expressions of GROUP BY.
    pub(super) group_keys: Vec<ast::Expr>,
    pub(super) allows_extras: Cell<bool>,
    pub(super) extras: RefCell<Vec<Extra>>,
    /// The columns that expressions have used, also those of subqueries.
    pub(super) used: RefCell<Vec<Place>>,
}

impl<'a> Scope<'a> {
    pub(super) fn root(context: &'a Context) -> Self {
        let (sources, tables, group_keys, allows_extras, extras, used) = Default::default();
        let (outer, is_hidden) = (None, false);
        Self { context, outer, sources, tables, is_hidden, group_keys, allows_extras, extras, used }
    }

    pub(super) fn within(outer: &'a Self) -> Self {
        Self { outer: Some(outer), ..Self::root(outer.context) }
    }

    /// Binds something, and returns the columns of this query that it uses instead of noting them.
    pub(super) fn tracked<T>(&self, bind: impl FnOnce() -> Result<T>) -> Result<(T, Vec<Place>)> {
        let before = self.used.borrow().len();
        let bound = bind()?;
        Ok((bound, self.used.borrow_mut().split_off(before)))
    }

    /// Finds a column in this query, or else in the nearest query around it.
    pub(super) fn column(&self, qualifier: Option<&str>, name: &str) -> Result<Expr> {
        let full = || qualifier.map_or_else(|| name.to_owned(), |it| format!("{it}.{name}"));
        let scopes = std::iter::successors(Some(self), |scope| scope.outer).enumerate();
        for (level, scope) in scopes.filter(|(_, scope)| !scope.is_hidden) {
            self.context.spend(scope.sources.iter().map(|it| it.columns.len()).sum())?;
            let mut found = scope.places(qualifier).filter(|it| scope.at(*it).name == name);
            match (found.next(), found.next()) {
                (Some(place), None) => return Ok(scope.read(level, place)),
                (Some(_), Some(_)) => {
                    let message = format!("column reference \"{}\" is ambiguous", full());
                    return Err(invalid(SqlErrorCode::Ambiguous, message));
                }
                _ if scope.sources.iter().any(|it| Some(&*it.name) == qualifier) => break,
                _ => {}
            }
        }
        Err(no_column(&full()))
    }

    /// Finds the nearest table of WITH that has this name.
    pub(super) fn table(&self, name: &str) -> Option<Relation> {
        let mut scopes = std::iter::successors(Some(self), |scope| scope.outer).enumerate();
        scopes.find_map(|(level, scope)| {
            let (_, found) = scope.tables.iter().rfind(|(known, _)| known == name)?;
            let rows = Rc::clone(&found.rows);
            Some(Relation::new(found.columns.clone(), move |env| {
                env.context.nested(|| rows(env.up(level)))
            }))
        })
    }

    /// Returns the columns of one source, or of all.
    pub(super) fn places(&self, qualifier: Option<&str>) -> impl Iterator<Item = Place> {
        let sources = self.sources.iter().enumerate();
        let sources = sources.filter(move |(_, it)| qualifier.is_none_or(|name| name == it.name));
        sources.flat_map(move |(source, Names { columns, merged, .. })| {
            let is_shown =
                move |it: &usize| qualifier.is_some() || !merged.contains(&columns[*it].name);
            (0..columns.len()).filter(is_shown).map(move |index| (source, index))
        })
    }

    pub(super) fn at(&self, (source, index): Place) -> &Column {
        &self.sources[source].columns[index]
    }

    /// Returns a column of this query, for an expression that is `level` queries within it.
    pub(super) fn read(&self, level: usize, place: Place) -> Expr {
        self.used.borrow_mut().push(place);
        Expr::new(self.at(place).kind, move |env| Ok(env.value(level, place)))
    }

    /// Binds an extra, whose arguments cannot have any, and returns its value.
    pub(super) fn extra(
        &self,
        name: &str,
        bind: impl FnOnce() -> Result<(Kind, Extra)>,
    ) -> Result<Expr> {
        if !self.allows_extras.replace(false) {
            return Err(invalid(
                SqlErrorCode::Unsupported,
                format!("{name}() is not allowed here"),
            ));
        }
        let (kind, extra) = bind()?;
        self.allows_extras.set(true);
        let mut extras = self.extras.borrow_mut();
        let place = (self.sources.len(), extras.len());
        extras.push(extra);
        Ok(Expr::new(kind, move |env| Ok(env.value(0, place))))
    }
}

pub(super) fn no_column(name: &str) -> StatementError {
    invalid(SqlErrorCode::UnknownColumn, format!("column \"{name}\" does not exist"))
}

/// Returns a name, which is in lower case unless it is quoted.
pub(super) fn folded(name: &Ident) -> String {
    if name.quote_style.is_some() { name.value.clone() } else { name.value.to_lowercase() }
}

pub(super) fn parts(name: &ObjectName) -> Vec<String> {
    name.0.iter().filter_map(|part| part.as_ident()).map(folded).collect()
}
