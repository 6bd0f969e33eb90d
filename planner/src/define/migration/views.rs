//! Changes the texts of views, so that they keep their meaning when a column of a table gets a name.
//!
//! An edited text is accepted only if it has the plan of the original.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::Column as PlannedColumn;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{Expr, LogicalPlan, lit};
use rainstorm_binder::bind::bind_view;
use rainstorm_binder::context::Session;
use rainstorm_binder::privileges;
use rainstorm_binder::resolve::{NewName, edits_for};
use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_catalog::{
    MaterializedView, Namespace, NewNames, Relation, TableDefinition, ViewDefinition,
    possible_dependents, undeclared,
};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::names::{SelectedColumn, edited_text, with_subquery_for};
use rainstorm_parser::parse::parse_script_in;
use rainstorm_parser::syntax::Statement;
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use crate::define::{Definer, layer, materialized};

/// The change of one name in a table.
struct Change<'a> {
    definer: &'a Definer<'a>,
    name: &'a NewName,
    is_temporary: bool,
}

impl Definer<'_> {
    /// Edits the views of a table for a name that one of its columns is about to get. The table is not changed.
    ///
    /// # Errors
    /// If a view cannot follow the renaming of a column.
    pub(crate) fn follow_name(
        &self,
        session: &mut Session,
        name: &NewName,
        span: Span,
    ) -> Result<(), SqlError> {
        let _others = privileges::unrestricted();
        let before = session.clone();
        let is_temporary = before.temporary.exact_table(&name.table).is_some();
        let change = Change { definer: self, name, is_temporary };
        let refused = |view: &str| {
            let column = name.from.as_deref().unwrap_or_default();
            let message = format!(
                "cannot rename column '{column}' of '{}': view '{view}' cannot follow",
                name.table
            );
            SqlError::at(SqlErrorCode::HasDependents, span, message)
                .with_help("replace or drop that view first")
        };
        let names = possible_dependents(&[&before.temporary, &before.catalog], &name.table);
        let found = names
            .iter()
            .flat_map(|name| before.layers().filter_map(|own| own.exact_relation(name)));
        let mut waiting: Vec<_> = found
            .filter_map(|found| if let Relation::View(view) = found { Some(view) } else { None })
            .collect();
        // A view can follow only after the views that it reads.
        while let Some(first) = waiting.first().copied() {
            let count = waiting.len();
            waiting.retain(|view| {
                let seen = [&before, &*session]
                    .map(|session| if view.temporary { session.clone() } else { shared(session) });
                let Some(followed) = change.view(&seen, view) else { return true };
                if followed.query_sql != view.query_sql {
                    layer(session, view.temporary).put_relation(Relation::View(Arc::new(followed)));
                }
                false
            });
            if waiting.len() == count {
                return Err(refused(&first.name));
            }
        }
        let seen = [shared(&before), shared(session)];
        let views = before.catalog.views_using(Namespace::Relation, &name.table);
        for view in views.into_iter().filter(|_| !is_temporary) {
            let followed = match &name.from {
                Some(from) if view.table.is_sink() => {
                    Some(view.table.with_renamed_input_column(&name.table, from, &name.to))
                }
                Some(_) => Some(
                    change.materialized(&seen, &view).ok_or_else(|| refused(&view.table.name))?,
                ),
                // It never sees a later column, but a dump of its text would.
                None => change.without_new_column(&seen, &view),
            };
            if let Some(followed) = followed {
                session.catalog.put_table(followed);
            }
        }
        Ok(())
    }
}

/// Returns a session without its temporary objects, which shared definitions do not see.
fn shared(session: &Session) -> Session {
    Session { temporary: rainstorm_catalog::Catalog::default(), ..session.clone() }
}

impl Change<'_> {
    /// Returns a view with other texts, if its query would mean something else, or nothing, with the new column.
    fn without_new_column(
        &self,
        seen: &[Session; 2],
        view: &MaterializedView,
    ) -> Option<TableDefinition> {
        (!view.table.is_sink()).then_some(())?;
        let before = materialized::reopened(&seen[0], view).ok()?.0;
        let table = before.catalog.exact_table(&self.name.table)?;
        let mut wider = TableDefinition::clone(table);
        wider.columns.push(undeclared(&self.name.to, DataType::Null));
        wider.attributes.visible_columns.iter_mut().for_each(|it| it.push(self.name.to.clone()));
        let mut after = before.clone();
        after.catalog.put_table(wider);
        let plain =
            |sql: &str| with_text(&view.table.name, Pin::of(before.settings.semantics()), sql);
        let binds = |session: &Session, sql: &str| {
            plain(sql).is_some_and(|plain| bind_view(self.definer.context(session), &plain).is_ok())
        };
        let is_captured = |sql: &str| {
            plain(sql)
                .and_then(|plain| self.definer.captured_name([&before, &after], &plain))
                .is_some()
        };
        let has_name = view.query.to_lowercase().contains(&self.name.to.to_lowercase());
        (is_captured(&view.query) || has_name && !binds(&after, &view.query)).then_some(())?;
        let qualified = self.materialized(seen, view)?;
        if !is_captured(qualified.materialized_query()?) {
            return Some(qualified);
        }
        // A `*` or a whole row cannot be qualified, so a subquery hides the column.
        let hide = |sql: &str| {
            let is_table = |name: &Ident| before.table(&name.value) == Some(table);
            let is_postgres = before.settings.is_postgres();
            let hidden = with_subquery_for(sql, is_postgres, is_table, &self.columns_of(table));
            hidden.ok().filter(|hidden| binds(&before, hidden)).ok_or(())
        };
        view.with_texts(hide).ok().map(|hidden| Arc::unwrap_or_clone(hidden.table))
    }

    fn materialized(
        &self,
        [before, after]: &[Session; 2],
        view: &MaterializedView,
    ) -> Option<TableDefinition> {
        let seen = [
            materialized::reopened(before, view).ok()?.0,
            materialized::reopened(after, view).ok()?.0,
        ];
        let pin = Pin::of(seen[0].settings.semantics());
        let edit = |sql: &str| {
            let plain = with_text(&view.table.name, pin, sql).ok_or(())?;
            self.view(&seen, &plain).map(|followed| followed.query_sql).ok_or(())
        };
        view.with_texts(edit).ok().map(|followed| Arc::unwrap_or_clone(followed.table))
    }

    /// Returns the view with a text that keeps its meaning. For a new column, that may be the original, which
    /// the checks of ALTER TABLE then refuse. In `followed`, other views already have their new texts.
    fn view(
        &self,
        [session, followed]: &[Session; 2],
        view: &ViewDefinition,
    ) -> Option<ViewDefinition> {
        let is_meant = |table: &&Arc<TableDefinition>| table.temporary == self.is_temporary;
        let Some(table) = session.table(&self.name.table).filter(is_meant) else {
            return Some(view.clone());
        };
        let own = self.definer.session_of(session, view.pin());
        let edited = |query_sql: String| {
            let ViewDefinition { query, .. } = with_text(&view.name, view.pin(), &query_sql)?;
            Some(ViewDefinition { query, query_sql, ..view.clone() })
        };
        let [before, after] = self.sessions([session, followed], table);
        let shape = |session: &Session, view: &ViewDefinition| {
            bind_view(self.definer.context(session), view).and_then(|plan| Shape::of(&plan)).ok()
        };
        // A view that is already broken stays as it is.
        let Some(wanted) = shape(&before, view) else { return Some(view.clone()) };
        // Only a query that is parsed from the text has the positions of the text.
        let mut query = (*edited(view.query_sql.clone())?.query).clone();
        query.settings = None;
        let edits = edits_for(self.definer.context(&own), &query, self.name).unwrap_or_default();
        let candidate =
            edited_text(&view.query_sql, view.is_postgres(), &edits).ok().and_then(edited);
        // A view that it reads may have got a subquery, and so another plan.
        let is_same =
            |found: Shape| found == wanted || edits.is_empty() && found.columns == wanted.columns;
        if let Some(candidate) =
            candidate.filter(|candidate| shape(&after, candidate).is_some_and(is_same))
        {
            return Some(candidate);
        }
        if self.name.from.is_none() {
            return Some(view.clone());
        }
        // USING and NATURAL need the former name. A subquery gives the table that name for the whole query.
        let is_table =
            |name: &Ident| session.table(&name.value).is_some_and(|found| found.name == table.name);
        let text = with_subquery_for(
            &view.query_sql,
            view.is_postgres(),
            is_table,
            &self.columns_of(table),
        );
        let candidate = edited(text.ok()?)?;
        (shape(&after, &candidate)?.columns == wanted.columns).then_some(candidate)
    }

    fn columns_of(&self, table: &TableDefinition) -> Vec<SelectedColumn> {
        let selected = |name: &String| SelectedColumn {
            qualifier: None,
            name: name.clone(),
            renamed_to: (self.name.from.as_ref() == Some(name)).then(|| self.name.to.clone()),
        };
        table.visible_columns().into_iter().map(|column| selected(&column.name)).collect()
    }

    /// Returns the sessions in which the original and the edited text are bound. In both, the renamed column has
    /// an id that differs from its name, so that the table has the same plan.
    fn sessions(&self, [before, after]: [&Session; 2], table: &TableDefinition) -> [Session; 2] {
        let Some(from) = &self.name.from else { return [before.clone(), before.clone()] };
        let mut old = table.clone();
        old.set_id(from, &table.unused_id(&format!("{from} {}", self.name.to)));
        let mut new = old.clone();
        new.rename_columns(&NewNames::from([(from.clone(), self.name.to.clone())]));
        let with = |session: &Session, table: TableDefinition| {
            let mut session = session.clone();
            layer(&mut session, self.is_temporary).put_table(table);
            session
        };
        [with(before, old), with(after, new)]
    }
}

/// Returns a plain view with a query in this dialect and time zone.
fn with_text(name: &str, pin: Pin, sql: &str) -> Option<ViewDefinition> {
    let is_postgres = pin.dialect == Some(rainstorm_core::semantics::Dialect::Postgres);
    let Statement::Query(mut query) = parse_script_in(sql, is_postgres).ok()?.pop()?.statement
    else {
        return None;
    };
    if pin != Pin::IMPLICIT {
        pin.attach(&mut query);
    }
    Some(ViewDefinition {
        name: name.to_owned(),
        columns: Vec::new(),
        query: (*query).into(),
        query_sql: sql.to_owned(),
        temporary: false,
        comment: None,
    })
}

/// A plan without the names of its inner columns.
#[derive(Debug, PartialEq)]
struct Shape {
    /// The names of the columns of its result.
    columns: Vec<String>,
    /// The expressions of each node, with positions in place of columns.
    nodes: Vec<Vec<String>>,
}

impl Shape {
    fn of(plan: &LogicalPlan) -> PlanResult<Self> {
        let mut nodes = Vec::new();
        plan.walk_with_subqueries(|node| {
            let unnamed = node.expressions().into_iter().map(|expr| without_names(expr, node));
            nodes.push(unnamed.collect::<PlanResult<_>>()?);
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(Self {
            columns: plan.schema().fields().iter().map(|field| field.name().clone()).collect(),
            nodes,
        })
    }
}

fn without_names(expr: Expr, node: &LogicalPlan) -> PlanResult<String> {
    let position = |column: &PlannedColumn| {
        let positions =
            node.inputs().into_iter().map(|input| input.schema().maybe_index_of_column(column));
        lit(format!("column {:?}", positions.collect::<Vec<_>>()))
    };
    let unnamed = expr.transform_up(|part| {
        Ok(Transformed::yes(match part {
            Expr::Alias(alias) => *alias.expr,
            Expr::Column(column) => position(&column),
            Expr::OuterReferenceColumn(field, column) => {
                lit(format!("outer {:?} {}", column.relation, field.data_type()))
            }
            other => other,
        }))
    })?;
    Ok(unnamed.data.to_string())
}
