//! Compares the declarations of a project with the cluster.
//!
//! A plan has three parts: statements that only add to what readers see, one switch of all functions and
//! views, and statements that need the switch. The planner applies each part to a copy of the catalog, so a
//! plan fails where applying it would.
//!
//! - `comparison`: the order of the work, and the objects without rules of their own
//! - `tables`, `sources`, `views`, `indexes`, `sinks`, `grants`, `jobs`: the rules for those kinds
//! - `mirror_files`: the declarations of mirrored tables for tests
//! - `owners`: which project an object belongs to

mod comparison;
mod grants;
mod indexes;
mod jobs;
mod mirror_files;
mod owners;
mod sinks;
mod sources;
mod tables;
mod views;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_catalog::{Catalog, TableDefinition};
use rainstorm_planner::Switch;
use rainstorm_proto::current::projects::{ObjectChange, Outcome};
use rainstorm_sql_service::{NewVersion, ProjectHost};

use self::comparison::Comparison;
pub(crate) use self::jobs::{JobStart, job_request};
pub(crate) use self::owners::{Owners, record_of};
use crate::declaration::Project;
use crate::object::{Kind, Object};
use crate::problem::{Problems, Result};
use crate::statement::Sql;

/// The change of an object.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Action {
    #[default]
    Unchanged,
    Created,
    /// Changed in place.
    Altered,
    /// The new query continues from the state of the old one.
    StateKept,
    Rebuilt,
    Dropped,
}

impl Action {
    /// Returns its name in the protocol and in the output.
    pub fn name(self) -> &'static str {
        match self {
            Self::Unchanged => "unchanged",
            Self::Created => "created",
            Self::Altered => "altered",
            Self::StateKept => "state-kept",
            Self::Rebuilt => "rebuilt",
            Self::Dropped => "dropped",
        }
    }
}

/// The entry of one object in a plan. `ObjectChange` describes the fields.
#[derive(Debug, Clone, Default)]
pub(crate) struct Change {
    pub(crate) action: Action,
    pub(crate) reasons: Vec<String>,
    pub(crate) cost: String,
    pub(crate) output: String,
    pub(crate) loss: Option<String>,
}

impl Change {
    fn new(action: Action) -> Self {
        Self { action, ..Self::default() }
    }

    /// Returns the change of an object that is altered if there is a reason, and otherwise unchanged.
    fn altered(reasons: Vec<String>) -> Self {
        let action = if reasons.is_empty() { Action::Unchanged } else { Action::Altered };
        Self { reasons, ..Self::new(action) }
    }
}

/// A statement that changes an object.
pub(crate) struct Step {
    pub(crate) object: Object,
    pub(crate) sql: Sql,
}

#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) changes: BTreeMap<Object, Change>,
    /// The objects that belong to the project afterwards.
    pub(crate) objects: BTreeSet<Object>,
    pub(crate) dropped_jobs: Vec<String>,
    pub(crate) before: Vec<Step>,
    pub(crate) switch: Switch,
    pub(crate) versions: Vec<NewVersion>,
    pub(crate) after: Vec<Step>,
    pub(crate) jobs: Vec<JobStart>,
    /// The table whose rows the steps of an object check, convert or drop.
    checked_tables: BTreeMap<Object, Arc<TableDefinition>>,
    /// The jobs that use such a table, and must stop before the steps of that object.
    pub(crate) stopped_jobs: BTreeMap<Object, Vec<String>>,
    /// The catalog before the switch.
    pub(crate) base: Catalog,
    /// The definitions that the new versions use.
    pub(crate) staged: Catalog,
    /// The catalog at the end.
    pub(crate) result: Catalog,
}

impl Plan {
    pub(crate) async fn make(
        host: &ProjectHost,
        project: &Arc<Project>,
        owners: &Arc<Owners>,
    ) -> Result<Self> {
        let initial = host.catalog().await?;
        let compare = {
            let project = Arc::clone(project);
            let owners = Arc::clone(owners);
            let initial = initial.clone();
            move |planner: &_| Comparison::run(planner, &project, &owners, &initial)
        };
        let mut plan = host.plan(compare).await??;
        plan.preview_versions(host, project, &initial).await?;
        plan.compare_jobs(host, project, owners).await?;
        plan.find_jobs_to_stop(host, project)?;
        for (object, change) in &mut plan.changes {
            if change.action == Action::Unchanged
                && plan.objects.contains(object)
                && !owners.own.contains(object)
            {
                *change = Change::altered(vec!["it joins the project".to_owned()]);
            }
        }
        let is_view = |name: &String| {
            project
                .of_kind(Kind::MaterializedView)
                .any(|view| view.object.name.eq_ignore_ascii_case(name))
        };
        if let Some(name) = project.request.kept_states.iter().find(|name| !is_view(name)) {
            return Err(Problems::new(format!(
                "--keep-state: the project has no materialized view '{name}'"
            )));
        }
        Ok(plan)
    }

    pub(crate) fn outcome(&self, project: &Project) -> Outcome {
        let change = |(object, change): (&Object, &Change)| ObjectChange {
            kind: object.kind.name().to_owned(),
            name: object.name.clone(),
            action: change.action.name().to_owned(),
            reasons: change.reasons.clone(),
            cost: change.cost.clone(),
            output: change.output.clone(),
            loss: change.loss.clone().unwrap_or_default(),
        };
        Outcome {
            changes: self.changes.iter().map(change).collect(),
            mirrors: mirror_files::mirror_files(project, &self.result),
        }
    }
}
