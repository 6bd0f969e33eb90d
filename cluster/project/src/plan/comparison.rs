//! The order in which a plan is made, and the rules for the objects that have no module of their own.

use std::sync::Arc;

use rainstorm_catalog::{
    Catalog, EnumDefinition, Namespace, Relation, SequenceDefinition, SequenceOptions, text_sql,
};
use rainstorm_core::wording::identifier_sql;
use rainstorm_planner::{Planner, Switched};
use rainstorm_sql_service::is_migration;

use super::{Action, Change, Owners, Plan, Step};
use crate::declaration::{Declaration, Project};
use crate::define::{Attempt, define_all, report};
use crate::object::{Kind, Object, index_named};
use crate::problem::{Problems, Result};
use crate::statement::Sql;

/// A plan while it is made.
pub(super) struct Comparison<'a> {
    pub(super) planner: &'a Planner,
    pub(super) project: &'a Project,
    pub(super) owners: &'a Owners,
    pub(super) initial: &'a Catalog,
    /// The catalog after the steps so far.
    pub(super) actual: Catalog,
    /// The objects of others, and those of the project that have been compared, as they will be.
    pub(super) staged: Catalog,
    /// The result of the switch so far, and the number of its names at that time.
    switched: Option<(usize, Switched)>,
    /// The steps after the switch, which have yet to be checked.
    pub(super) later: Vec<Step>,
    pub(super) plan: Plan,
}

impl<'a> Comparison<'a> {
    pub(super) fn run(
        planner: &'a Planner,
        project: &'a Project,
        owners: &'a Owners,
        initial: &'a Catalog,
    ) -> Result<Plan> {
        let mut own = Self {
            planner,
            project,
            owners,
            initial,
            actual: initial.clone(),
            staged: initial.clone(),
            switched: None,
            later: Vec::new(),
            plan: Plan::default(),
        };
        Problems::check(
            project.declarations.iter().filter_map(|declared| own.claim(declared).err()),
        )?;
        let removed: Vec<_> = (owners.own.iter().rev())
            .filter(|object| project.declaration(object).is_none() && object.is_in(initial))
            .collect();
        own.unstage(&removed)?;
        let definitions =
            project.declarations.iter().filter(|declared| declared.object.kind < Kind::Index);
        report(&define_all(definitions, &mut |declaration| own.compare(declaration))?)?;
        project.of_kind(Kind::Sink).try_for_each(|sink| own.compare_sink(sink))?;
        own.plan.base = own.actual.clone();
        own.actual = planner.switch(&own.actual, &own.plan.switch)?.checked()?;
        own.actual.widen_sinks(&own.actual.changes_since(initial));
        for step in std::mem::take(&mut own.later) {
            own.run_after(&step.object, step.sql)?;
        }
        own.compare_indexes()?;
        own.compare_grants()?;
        removed.into_iter().try_for_each(|object| own.drop_after_switch(object))?;
        Ok(Plan { staged: own.staged, result: own.actual, ..own.plan })
    }

    /// Makes a declared object part of the project, or fails.
    fn claim(&mut self, declaration: &Declaration) -> Result<()> {
        let Declaration { object, place, .. } = declaration;
        let exists = object.is_in(self.initial);
        match object.kind {
            Kind::Grant | Kind::Job => return Ok(()),
            // Several projects may declare these. They belong to the one that has created them.
            Kind::Schema | Kind::Role if exists && !self.owners.own.contains(object) => {
                return Ok(());
            }
            _ if exists => self.owners.check_own(self.project, declaration)?,
            _ => {}
        }
        let is_relation = object.kind.namespace() == Some(Namespace::Relation);
        if let Some(kind) =
            Kind::of_relation(self.initial, &object.name).filter(|_| is_relation && !exists)
        {
            let other = Object::new(kind, &object.name);
            let is_view = |kind| matches!(kind, Kind::View | Kind::MaterializedView);
            if !(is_view(kind) && is_view(object.kind) && self.owners.own.contains(&other)) {
                let problem =
                    place.problem(format!("{other} has the name of this {}", object.kind.name()));
                return Err(problem.with_help("drop or rename it first"));
            }
        }
        self.plan.objects.insert(object.clone());
        Ok(())
    }

    /// Takes the objects of the project out of the staged catalog, and drops what must go before or with the switch.
    fn unstage(&mut self, removed: &[&Object]) -> Result<()> {
        self.drop_indexes_of_derived()?;
        self.staged = self.actual.clone();
        let declared = self.project.declarations.iter().map(|declaration| &declaration.object);
        for object in declared.chain(removed.iter().copied()) {
            if let Some(namespace @ (Namespace::Relation | Namespace::Function)) =
                object.kind.namespace()
            {
                self.staged.remove_exact(namespace, &object.name);
            } else if let Some(source) =
                self.initial.source_named(&object.name).filter(|_| object.kind == Kind::Source)
            {
                self.staged.remove_source(&source.record.id);
            }
        }
        for object in removed {
            if let (
                Kind::Function | Kind::View | Kind::MaterializedView | Kind::Sink,
                Some(namespace),
            ) = (object.kind, object.kind.namespace())
            {
                self.plan.switch.removed.push((namespace, object.name.clone()));
            }
        }
        Ok(())
    }

    fn compare(&mut self, declaration: &Declaration) -> Result<Attempt> {
        let object = &declaration.object;
        let mut sql = declaration.place.sql();
        match object.kind {
            Kind::Role | Kind::Schema => return self.compare_by_name(declaration),
            Kind::Source => return self.compare_source(declaration).map(|()| Attempt::Defined),
            _ => {}
        }
        if let Some(view) = self.actual.exact_table(&object.name).and_then(|table| table.view()) {
            sql = sql.placed_as(&view.record.settings)?;
        }
        let wanted = match sql.planned_on(&self.staged, self.planner) {
            Ok(wanted) => wanted,
            Err(problems) => return Ok(Attempt::Invalid(problems)),
        };
        if !object.is_in(&wanted) {
            let problem =
                declaration.place.problem(format!("this statement does not create {object}"));
            return Err(problem.with_help("write its schema as that is declared"));
        }
        let change = match (wanted.function(&object.name), wanted.exact_relation(&object.name)) {
            (Some(function), _) if object.kind == Kind::Function => {
                self.compare_function(declaration, function)
            }
            (_, Some(relation)) => self.compare_relation(declaration, relation)?,
            (_, None) => Change::default(),
        };
        self.plan.changes.insert(object.clone(), change);
        Ok(Attempt::Defined)
    }

    fn compare_relation(&mut self, declaration: &Declaration, wanted: &Relation) -> Result<Change> {
        let object = &declaration.object;
        let present = self
            .actual
            .exact_relation(&object.name)
            .filter(|_| object.is_in(&self.actual))
            .cloned();
        let change = match (wanted, &present) {
            (Relation::View(view), _) => return Ok(self.compare_view(view, present.as_ref())),
            (Relation::Table(view), _) if view.is_materialized_view() => {
                return self.compare_materialized(declaration, view, present.as_ref());
            }
            (Relation::Table(table), Some(_)) => return self.compare_table(declaration, table),
            (Relation::Enum(wanted), Some(Relation::Enum(present))) => {
                self.compare_enum(declaration, wanted, present)?
            }
            (Relation::Sequence(wanted), Some(Relation::Sequence(present))) => {
                self.compare_sequence(declaration, wanted, present)?
            }
            _ => {
                self.run_before(object, declaration.place.sql())?;
                self.create_indexes_of(object)?;
                Change::new(Action::Created)
            }
        };
        self.stage_actual(&object.name);
        Ok(change)
    }

    fn compare_by_name(&mut self, declaration: &Declaration) -> Result<Attempt> {
        let Declaration { object, place, .. } = declaration;
        let is_new = !object.is_in(&self.actual);
        if is_new {
            self.run_before(object, place.sql())?;
            self.staged = place.sql().planned_on(&self.staged, self.planner)?;
        }
        let action = if is_new { Action::Created } else { Action::Unchanged };
        self.plan.changes.insert(object.clone(), Change::new(action));
        Ok(Attempt::Defined)
    }

    fn compare_enum(
        &mut self,
        Declaration { object, place, .. }: &Declaration,
        wanted: &EnumDefinition,
        present: &EnumDefinition,
    ) -> Result<Change> {
        if !wanted.labels.iter().filter(|label| present.labels.contains(label)).eq(&present.labels)
        {
            let problem = place.problem(format!("{object} can only gain labels"));
            return Err(problem.with_help("to rename a label, run ALTER TYPE yourself first"));
        }
        let mut reasons = Vec::new();
        for (position, label) in wanted.labels.iter().enumerate() {
            if present.labels.contains(label) {
                continue;
            }
            let next = wanted.labels[position..].iter().find(|next| present.labels.contains(next));
            let before = next.map_or_default(|next| format!(" BEFORE {}", text_sql(next)));
            let name = identifier_sql(&object.name);
            let sql = format!("ALTER TYPE {name} ADD VALUE {}{before}", text_sql(label));
            self.run_before(object, place.derived(sql))?;
            reasons.push(format!("it gains the label '{label}'"));
        }
        Ok(Change::altered(reasons))
    }

    fn compare_sequence(
        &mut self,
        Declaration { object, place, .. }: &Declaration,
        wanted: &SequenceDefinition,
        present: &SequenceDefinition,
    ) -> Result<Change> {
        if wanted.to_sql() == present.to_sql() {
            return Ok(Change::default());
        }
        let SequenceOptions { cycles, .. } = wanted.sequence.options;
        let sql =
            wanted.to_sql().replacen("CREATE", "ALTER", 1) + if cycles { "" } else { " NO CYCLE" };
        self.run_before(object, place.derived(sql))?;
        Ok(Change::altered(vec!["its options change".to_owned()]))
    }

    fn drop_after_switch(&mut self, object: &Object) -> Result<()> {
        let has_rows = || {
            self.initial.exact_table(&object.name).is_some_and(|table| table.managed().is_some())
        };
        let loss = match object.kind {
            Kind::Table if has_rows() => Some("its rows"),
            Kind::MaterializedView => Some("its rows and its state"),
            Kind::Source => Some("its copies of the tables, and its position in the log"),
            Kind::Sequence => Some("its next value"),
            Kind::Sink => Some("its position"),
            _ => None,
        };
        let mut change = Change { loss: loss.map(str::to_owned), ..Change::new(Action::Dropped) };
        match object.kind {
            Kind::Sink => "its target keeps its rows".clone_into(&mut change.output),
            Kind::Function | Kind::View | Kind::MaterializedView | Kind::Index => {}
            Kind::Schema if !self.actual.relations_in(&object.name).is_empty() => {
                change = Change::default();
                change
                    .reasons
                    .push("it leaves the project, and stays for its other objects".to_owned());
            }
            _ => self.run_after(object, self.drop_statement(object))?,
        }
        self.plan.changes.insert(object.clone(), change);
        Ok(())
    }

    pub(super) fn drop_statement(&self, object: &Object) -> Sql {
        let text =
            format!("DROP {} {}", object.kind.name().to_uppercase(), identifier_sql(&object.name));
        Sql::new(text, &self.project.settings)
    }

    /// Adds a step before the switch.
    pub(super) fn run_before(&mut self, object: &Object, sql: Sql) -> Result<()> {
        self.assume(object, &sql)?;
        self.switched = None;
        self.plan.before.push(Step { object: object.clone(), sql });
        Ok(())
    }

    /// Adds a step after the switch, which must be complete.
    pub(super) fn run_after(&mut self, object: &Object, sql: Sql) -> Result<()> {
        self.assume(object, &sql)?;
        self.plan.after.push(Step { object: object.clone(), sql });
        Ok(())
    }

    /// Applies a step to the actual catalog, and notes a table that no job may write during it.
    pub(super) fn assume(&mut self, object: &Object, sql: &Sql) -> Result<()> {
        let (after, steps) = sql.plan(&self.actual, self.planner)?;
        let unique_count = |catalog: &Catalog| {
            catalog.exact_table(&object.name).map(|table| table.unique_indexes().count())
        };
        let checked = match object.kind {
            Kind::Table
                if steps.iter().any(is_migration)
                    || !object.is_in(&after)
                    || unique_count(&after) > unique_count(&self.actual) =>
            {
                Some(&object.name)
            }
            Kind::Index => index_named(&after, &object.name)
                .filter(|(table, index)| index.unique.is_some() && !table.is_materialized_view())
                .map(|(table, _)| &table.name),
            _ => None,
        };
        if let Some(table) = checked.and_then(|name| self.initial.exact_table(name)) {
            self.plan.checked_tables.insert(object.clone(), Arc::clone(table));
        }
        self.actual = after;
        Ok(())
    }

    /// Stages a relation as the steps so far leave it.
    pub(super) fn stage_actual(&mut self, name: &str) {
        if let Some(relation) = self.actual.exact_relation(name) {
            self.staged.put_relation(relation.clone());
        }
    }

    /// Returns the result of the switch so far.
    pub(super) fn switched(&mut self) -> Result<&Switched> {
        let count = self.plan.switch.names().count();
        let known = match self.switched.take() {
            Some(known) if known.0 == count => known,
            _ => (count, self.planner.switch(&self.actual, &self.plan.switch)?),
        };
        Ok(&self.switched.insert(known).1)
    }
}
