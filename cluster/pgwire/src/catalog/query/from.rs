//! Binds FROM and WHERE, and joins the sources from left to right.
//!
//! A predicate is tested as soon as its sources are joined, and an equality is a hash join.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::Result;
use sqlparser::ast::{
    BinaryOperator, Expr as Ast, JoinConstraint, JoinOperator, Select, TableFactor,
};

use super::super::context::Context;
use super::super::datum::{BOOL, Datum, INT8, Row, TEXT};
use super::super::error::{exceeded, invalid, unsupported};
use super::super::objects::RESERVED;
use super::super::{rows, tables};
use super::expression::{bind, bind_all, bind_as};
use super::scope::{
    Column, Env, Expr, Joined, Names, Place, Relation, Scope, folded, parts, unify, values,
};
use super::{call, operator, select};

const SOURCES_MAX: usize = 64;

/// The sources of a SELECT, with its predicates.
#[derive(Default)]
pub(super) struct Sources {
    /// The predicates that use no source.
    initial: Vec<Expr>,
    all: Vec<Source>,
}

struct Source {
    relation: Relation,
    /// Whether its rows depend on the sources before it.
    is_lateral: bool,
    /// LEFT JOIN.
    is_optional: bool,
    /// The predicates that use only this source.
    own: Vec<Expr>,
    /// The sides of equalities: of this source, and of those before it.
    own_keys: Vec<Expr>,
    probe_keys: Vec<Expr>,
    /// The other predicates that decide whether a row matches.
    residual: Vec<Expr>,
    /// The predicates that follow a LEFT JOIN.
    after: Vec<Expr>,
}

/// The rows of a source, by their keys.
type Index = BTreeMap<Vec<Datum>, Vec<Row>>;

impl Sources {
    pub(super) fn bind(select: &Select, scope: &mut Scope<'_>) -> Result<Self> {
        let mut sources = Self::default();
        for tables in &select.from {
            sources.add(&tables.relation, false, scope)?;
            for join in &tables.joins {
                let (constraint, is_optional) = match &join.join_operator {
                    JoinOperator::Join(it)
                    | JoinOperator::Inner(it)
                    | JoinOperator::CrossJoin(it) => (it, false),
                    JoinOperator::Left(it) | JoinOperator::LeftOuter(it) => (it, true),
                    _ => return Err(unsupported(join.to_string().trim())),
                };
                sources.add(&join.relation, is_optional, scope)?;
                match constraint {
                    JoinConstraint::On(predicate) => {
                        sources.filter(predicate, is_optional, scope)?;
                    }
                    JoinConstraint::Using(names) => {
                        for name in names {
                            sources.merge(&parts(name).concat(), scope)?;
                        }
                    }
                    JoinConstraint::None => {}
                    JoinConstraint::Natural => return Err(unsupported("NATURAL JOIN")),
                }
            }
        }
        if let Some(predicate) = &select.selection {
            sources.filter(predicate, false, scope)?;
        }
        Ok(sources)
    }

    fn add(
        &mut self,
        factor: &TableFactor,
        is_optional: bool,
        scope: &mut Scope<'_>,
    ) -> Result<()> {
        if self.all.len() == SOURCES_MAX {
            return Err(exceeded(format!("joins more than {SOURCES_MAX} tables")));
        }
        scope.is_hidden = matches!(factor, TableFactor::Derived { lateral: false, .. });
        let ((name, relation), used) = scope.tracked(|| bind_factor(factor, scope))?;
        scope.is_hidden = false;
        scope.sources.push(Names { name, columns: relation.columns.clone(), merged: Vec::new() });
        let (own, own_keys, probe_keys, residual, after) = Default::default();
        let is_lateral = !used.is_empty();
        self.all.push(Source {
            relation,
            is_lateral,
            is_optional,
            own,
            own_keys,
            probe_keys,
            residual,
            after,
        });
        Ok(())
    }

    /// Joins the last source on a column of USING.
    fn merge(&mut self, name: &str, scope: &mut Scope<'_>) -> Result<()> {
        let (Some(source), Some(names)) = (self.all.last_mut(), scope.sources.last_mut()) else {
            return Ok(());
        };
        let qualifier = names.name.clone();
        names.merged.push(name.to_owned());
        let sides = || Ok(vec![scope.column(None, name)?, scope.column(Some(&qualifier), name)?]);
        source.join_on(scope.tracked(sides)?.0, scope.context)
    }

    /// Adds each conjunct of a predicate to the last source that it uses. With `is_outer`, it is the
    /// condition of the LEFT JOIN of the last source.
    fn filter(&mut self, predicate: &Ast, is_outer: bool, scope: &Scope<'_>) -> Result<()> {
        let sources = |used: Vec<Place>| used.into_iter().map(|it| it.0).collect::<BTreeSet<_>>();
        let side = |ast: &Ast| scope.tracked(|| bind(ast, scope)).map(|it| (it.0, sources(it.1)));
        let (test, used, sides) = match predicate {
            Ast::Nested(inner) => return self.filter(inner, is_outer, scope),
            Ast::BinaryOp { left, op: BinaryOperator::And, right } => {
                scope.context.nested(|| self.filter(left, is_outer, scope))?;
                return self.filter(right, is_outer, scope);
            }
            Ast::BinaryOp { left, op: BinaryOperator::Eq, right } => {
                let (left, right) = (side(left)?, side(right)?);
                let test = operator::binary("=", left.0.clone(), right.0.clone(), scope.context)?;
                (test, &left.1 | &right.1, Some([left, right]))
            }
            other => {
                let (test, used) = scope.tracked(|| bind_as(other, BOOL, scope))?;
                (test, sources(used), None)
            }
        };
        let last = if is_outer { self.all.len().checked_sub(1) } else { used.last().copied() };
        let Some(last) = last else {
            self.initial.push(test);
            return Ok(());
        };
        let (source, alone) = (&mut self.all[last], BTreeSet::from([last]));
        let sides =
            sides.map(|[left, right]| if left.1 == alone { [right, left] } else { [left, right] });
        match sides {
            _ if source.is_optional && !is_outer => source.after.push(test),
            _ if used == alone => source.own.push(test),
            Some([probe, own]) if own.1 == alone && !probe.1.contains(&last) => {
                source.join_on(vec![probe.0, own.0], scope.context)?;
            }
            _ => source.residual.push(test),
        }
        Ok(())
    }

    /// Returns a row in which every source is NULL.
    pub(super) fn blank(&self) -> Joined {
        vec![None; self.all.len() + 1]
    }

    pub(super) fn join(&self, outer: &Env<'_>) -> Result<Vec<Joined>> {
        let blank = self.blank();
        if !all_hold(&self.initial, &outer.with(&blank))? {
            return Ok(Vec::new());
        }
        let mut indexes = Vec::new();
        for (number, source) in self.all.iter().enumerate() {
            let index =
                (!source.is_lateral).then(|| source.index(number, &blank, outer)).transpose()?;
            if !source.is_optional && index.as_ref().is_some_and(Index::is_empty) {
                return Ok(Vec::new());
            }
            indexes.push(index);
        }
        let mut rows = vec![blank];
        for (number, (source, index)) in self.all.iter().zip(&indexes).enumerate() {
            for row in std::mem::take(&mut rows) {
                let index = match index {
                    Some(index) => index,
                    None => &source.index(number, &row, outer)?,
                };
                source.probe(number, row, index, outer, &mut rows)?;
            }
        }
        Ok(rows)
    }
}

impl Source {
    /// Adds an equality of an expression of earlier sources and one of this source.
    fn join_on(&mut self, sides: Vec<Expr>, context: &Context) -> Result<()> {
        let (_, mut sides) = unify(sides, context)?;
        self.own_keys.extend(sides.pop());
        self.probe_keys.extend(sides.pop());
        Ok(())
    }

    fn index(&self, number: usize, before: &Joined, outer: &Env<'_>) -> Result<Index> {
        let (mut index, mut joined) = (Index::new(), before.clone());
        for row in (self.relation.rows)(&outer.with(before))? {
            outer.context.hold(size_of::<Row>())?;
            joined[number] = Some(row.clone());
            let env = outer.with(&joined);
            if all_hold(&self.own, &env)? {
                let key = values(&self.own_keys, &env)?;
                if !key.contains(&Datum::Null) {
                    index.entry(key).or_default().push(row);
                }
            }
        }
        Ok(index)
    }

    /// Joins a row of the earlier sources with its matches.
    fn probe(
        &self,
        number: usize,
        mut joined: Joined,
        index: &Index,
        outer: &Env<'_>,
        out: &mut Vec<Joined>,
    ) -> Result<()> {
        let mut emit = |joined: &Joined| -> Result<()> {
            if all_hold(&self.after, &outer.with(joined))? {
                outer.context.hold(size_of::<Joined>() + size_of_val(&joined[..]))?;
                out.push(joined.clone());
            }
            Ok(())
        };
        let key = values(&self.probe_keys, &outer.with(&joined))?;
        let mut has_match = false;
        for row in index.get(&key).into_iter().flatten() {
            joined[number] = Some(row.clone());
            if all_hold(&self.residual, &outer.with(&joined))? {
                has_match = true;
                emit(&joined)?;
            }
        }
        joined[number] = None;
        if self.is_optional && !has_match { emit(&joined) } else { Ok(()) }
    }
}

fn all_hold(predicates: &[Expr], env: &Env<'_>) -> Result<bool> {
    env.context.spend(1)?;
    for predicate in predicates {
        if !predicate.holds(env)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns a source and its name.
fn bind_factor(factor: &TableFactor, scope: &Scope<'_>) -> Result<(String, Relation)> {
    let (name, mut relation, alias) = match factor {
        TableFactor::Table { name, alias, args, with_ordinality: false, sample: None, .. } => {
            let mut path = parts(name);
            let name = path.pop().unwrap_or_default();
            let relation = match args {
                Some(given) => function(&name, call::arguments(&given.args, scope)?, scope)?,
                None if path.is_empty()
                    && let Some(found) = scope.table(&name) =>
                {
                    found
                }
                None => table(&path.join("."), &name, scope.context)?,
            };
            (name, relation, alias)
        }
        TableFactor::UNNEST {
            alias,
            array_exprs,
            with_offset: false,
            with_ordinality: false,
            ..
        } => {
            ("unnest".to_owned(), function("unnest", bind_all(array_exprs, scope)?, scope)?, alias)
        }
        TableFactor::Derived { subquery, alias, sample: None, .. } => {
            (String::new(), select::bind(subquery, scope)?, alias)
        }
        _ => return Err(unsupported(factor)),
    };
    let Some(alias) = alias else { return Ok((name, relation)) };
    // The alias of a function also names its column.
    let is_table =
        matches!(factor, TableFactor::Derived { .. } | TableFactor::Table { args: None, .. });
    if !is_table && relation.columns.len() == 1 {
        relation.columns[0].name = folded(&alias.name);
    }
    for (column, renamed) in relation.columns.iter_mut().zip(&alias.columns) {
        column.name = folded(&renamed.name);
    }
    Ok((folded(&alias.name), relation))
}

fn table(schema: &str, name: &str, context: &Context) -> Result<Relation> {
    let wanted = if schema.is_empty() { tables::PG_CATALOG } else { schema };
    let table = tables::all().find(|it| it.schema == wanted && it.name == name);
    let table = table.ok_or_else(|| {
        let name = if schema.is_empty() { name.to_owned() } else { format!("{schema}.{name}") };
        invalid(
            SqlErrorCode::UnknownTable,
            format!("the PostgreSQL catalog has no table \"{name}\""),
        )
        .with_hint("a query that names pg_catalog or information_schema can read only their tables")
    })?;
    let columns =
        table.columns().map(|(name, kind, _)| (name, kind)).chain([(tables::TABLE_OID, INT8)]);
    let columns = columns.map(|(name, kind)| Column { name: name.to_owned(), kind });
    let rows = context.rows(table.name, || rows::of_table(table, context))?;
    Ok(Relation::new(columns.collect(), move |_| Ok(rows.to_vec())))
}

fn function(name: &str, arguments: Vec<Expr>, scope: &Scope<'_>) -> Result<Relation> {
    // No object has options, and drivers only add the keywords to those that they know.
    for (function, columns) in [
        ("pg_options_to_table", &["option_name", "option_value"][..]),
        ("pg_get_keywords", &["word", "catcode"]),
    ] {
        if name == function {
            let columns =
                columns.iter().map(|name| Column { name: (*name).to_owned(), kind: TEXT });
            let words = RESERVED.split(' ').filter(move |_| function == "pg_get_keywords");
            let rows: Vec<_> = words.map(|word| Row::from([word.into(), "R".into()])).collect();
            return Ok(Relation::new(columns.collect(), move |_| Ok(rows.clone())));
        }
    }
    let is_set = call::SETS.contains(&name);
    let bind = if is_set { call::set } else { call::scalar };
    let value = bind(name, arguments, scope.context)?;
    let kind = if is_set { value.kind.base.single() } else { value.kind };
    Ok(Relation::new(vec![Column { name: name.to_owned(), kind }], move |env| {
        let value = value.value(env)?;
        env.context.hold(2 * value.bytes())?;
        let all = if is_set { value.elements() } else { std::slice::from_ref(&value) };
        Ok(all.iter().map(|element| Row::from([element.clone()])).collect())
    }))
}
