//! Replaces several views, and the definitions that they use, in one change of the catalog.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::{Catalog, FunctionDefinition, Namespace, Relation, TableDefinition};
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use sqlparser::tokenizer::Span;

use super::inputs::session_of;
use super::{Planner, ScriptPlanner};

/// Definitions that take effect together.
#[derive(Debug, Clone, Default)]
pub struct Switch {
    /// The objects that are dropped, by their exact names.
    pub removed: Vec<(Namespace, String)>,
    /// New and changed functions.
    pub functions: Vec<Arc<FunctionDefinition>>,
    /// New and changed plain views and external tables.
    pub relations: Vec<Relation>,
    /// Definitions that differ from the present ones only in what their running readers and jobs can adopt.
    pub altered: Vec<Relation>,
    /// Materialized views with new builds, each after its inputs.
    pub built: Vec<Arc<TableDefinition>>,
}

/// The catalog after a [`Switch`].
#[derive(Debug)]
pub struct Switched {
    /// All definitions.
    pub catalog: Catalog,
    /// The remaining materialized views and sinks that cannot continue, each with the reason.
    pub blocked: BTreeMap<String, String>,
    /// The error of a plain view that is no longer valid.
    pub broken: Option<SqlError>,
}

impl Switched {
    /// Returns the catalog if every remaining view and sink can continue.
    ///
    /// # Errors
    /// If one cannot.
    pub fn checked(self) -> Result<Catalog, SqlError> {
        let blocked = self.blocked.first_key_value().map(|(name, reason)| {
            let message = format!("this change would break '{name}', which {reason}");
            SqlError::at(SqlErrorCode::HasDependents, Span::empty(), message)
                .with_help("replace or drop that dependent first")
        });
        blocked.or(self.broken).map_or(Ok(self.catalog), Err)
    }
}

impl Switch {
    /// Returns whether it changes nothing.
    pub fn is_empty(&self) -> bool {
        self.names().next().is_none()
    }

    /// Returns the names of all objects that it changes.
    pub fn names(&self) -> impl Iterator<Item = (Namespace, &str)> {
        let altered = self.altered.iter().map(Relation::name);
        let relations = altered.chain(self.built.iter().map(|view| view.name.as_str()));
        self.redefined().chain(relations.map(|name| (Namespace::Relation, name)))
    }

    /// Returns the names of the objects that no running view can follow to their new definitions.
    pub fn redefined(&self) -> impl Iterator<Item = (Namespace, &str)> {
        let removed = self.removed.iter().map(|(namespace, name)| (*namespace, name.as_str()));
        removed
            .chain(self.functions.iter().map(|new| (Namespace::Function, new.name.as_str())))
            .chain(self.relations.iter().map(|new| (Namespace::Relation, new.name())))
    }
}

impl Planner {
    /// Applies a switch to a catalog.
    ///
    /// # Errors
    /// If a new version lacks a column of an index.
    #[doc(hidden)]
    pub fn switch(&self, before: &Catalog, switch: &Switch) -> Result<Switched, SqlError> {
        let planner = ScriptPlanner::new(self, Session::default(), "/");
        let mut catalog = before.clone();
        let mut blocked = BTreeMap::new();
        for (namespace, name) in switch.redefined() {
            for view in before.views_using(namespace, name) {
                blocked.insert(view.table.name.clone(), format!("uses '{name}', which changes"));
            }
        }
        for (namespace, name) in &switch.removed {
            catalog.remove_exact(*namespace, name);
        }
        switch.functions.iter().for_each(|new| catalog.put_function(Arc::clone(new)));
        for relation in switch.relations.iter().chain(&switch.altered) {
            catalog.put_relation(relation.clone());
        }
        for view in &switch.built {
            let Some(original) = catalog.exact_table(&view.name) else {
                catalog.put_table(Arc::clone(view));
                continue;
            };
            let (after, problems) = planner.problems_with(&catalog, successor(original, view)?);
            for (reader, problem) in problems {
                let reason = format!("reads '{}', and {problem}", view.name);
                blocked.entry(reader.table.name.clone()).or_insert(reason);
            }
            catalog = after.catalog;
        }
        let built = switch.built.iter().map(|view| (Namespace::Relation, view.name.as_str()));
        for (_, name) in switch.redefined().chain(built).filter(|own| own.0 == Namespace::Relation)
        {
            blocked.remove(name);
        }
        let changed: Vec<_> = switch.names().map(|(_, name)| name).collect();
        let sessions = [before, &catalog].map(session_of);
        let (definer, sessions) = (planner.definer(true), sessions.each_ref());
        let broken = definer.check_views(sessions, &changed, Span::empty()).err().or_else(|| {
            let mut captures =
                changed.iter().flat_map(|name| definer.captured_columns(sessions, name));
            let capture = captures.find(|capture| !changed.contains(&&*capture.view))?;
            Some(capture.refusal(Span::empty()))
        });
        Ok(Switched { catalog, blocked, broken })
    }
}

/// Returns a new version with the indexes of its original.
fn successor(
    original: &TableDefinition,
    version: &TableDefinition,
) -> Result<TableDefinition, SqlError> {
    let mut table = version.clone();
    table.succeed(original);
    table
        .inherit_from(original)
        .map_err(|why| SqlError::at(SqlErrorCode::HasDependents, Span::empty(), why))?;
    Ok(TableDefinition { comment: version.comment.clone(), ..table })
}
