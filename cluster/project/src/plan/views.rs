//! Compares functions, plain views and materialized views, which all change in the switch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_catalog::{
    Catalog, FunctionDefinition, Materialization, MaterializedView, Relation, TableDefinition,
    ViewDefinition,
};
use rainstorm_sql_service::{NewVersion, Preview, ProjectHost};

use super::comparison::Comparison;
use super::{Action, Change, Plan};
use crate::declaration::{Declaration, Project};
use crate::object::{Kind, Object};
use crate::problem::{Problems, Result};
use crate::statement::is_same_sql;

/// The settings that a running view adopts.
const ADOPTED: [&str; 4] = [
    "pool",
    "parallelism.default",
    "execution.checkpointing.interval",
    Materialization::ERROR_LIMIT,
];
/// KEEP STATE gives a view this setting, so it counts only if it is declared.
const JOIN_STRATEGY: &str = "table.optimizer.delta-join.strategy";

pub(super) fn is_same_view(one: &ViewDefinition, other: &ViewDefinition) -> bool {
    one.columns == other.columns
        && one.pin() == other.pin()
        && is_same_sql(&one.query_sql, &other.query_sql)
}

pub(super) fn is_same_function(one: &FunctionDefinition, other: &FunctionDefinition) -> bool {
    is_same_sql(&one.to_sql(), &other.to_sql())
}

/// Returns whether two tables show columns with the same names and types.
pub(super) fn has_same_columns(one: &TableDefinition, other: &TableDefinition) -> bool {
    let columns = |table: &TableDefinition| -> Vec<_> {
        let visible = table.visible_columns().into_iter();
        visible.map(|column| (column.name.clone(), column.exact_type_sql())).collect()
    };
    columns(one) == columns(other)
}

impl Comparison<'_> {
    pub(super) fn compare_function(
        &mut self,
        Declaration { object, place, .. }: &Declaration,
        wanted: &Arc<FunctionDefinition>,
    ) -> Change {
        let present =
            self.actual.function(&object.name).filter(|own| own.name == object.name).cloned();
        if let Some(present) = present.clone().filter(|present| is_same_function(present, wanted)) {
            self.staged.put_function(present);
            return Change::default();
        }
        self.staged.put_function(Arc::clone(wanted));
        // A new table may call a new function, so that comes first unless it needs the switch.
        let is_early = present.is_none()
            && place.sql().planned_on(&self.actual, self.planner).is_ok_and(|early| {
                early.function(&object.name).is_some_and(|early| is_same_function(early, wanted))
            });
        if !is_early || self.run_before(object, place.sql()).is_err() {
            self.plan.switch.functions.push(Arc::clone(wanted));
        }
        match present {
            Some(_) => Change::altered(vec!["its definition changes".to_owned()]),
            None => Change::new(Action::Created),
        }
    }

    pub(super) fn compare_view(
        &mut self,
        wanted: &Arc<ViewDefinition>,
        present: Option<&Relation>,
    ) -> Change {
        let mut relation = Relation::View(Arc::clone(wanted));
        let change = match present {
            Some(Relation::View(present))
                if is_same_view(present, wanted) && has_same_names(present, wanted) =>
            {
                let comment = wanted.comment.clone();
                let is_changed = comment != present.comment;
                relation =
                    Relation::View(Arc::new(ViewDefinition { comment, ..(**present).clone() }));
                self.plan.switch.altered.extend(is_changed.then(|| relation.clone()));
                Change::altered(Vec::from_iter(
                    is_changed.then(|| "its COMMENT changes".to_owned()),
                ))
            }
            _ => {
                self.plan.switch.relations.push(relation.clone());
                let changed =
                    present.map(|_| Change::altered(vec!["its query changes".to_owned()]));
                changed.unwrap_or(Change::new(Action::Created))
            }
        };
        self.staged.put_relation(relation);
        change
    }

    pub(super) fn compare_materialized(
        &mut self,
        declaration: &Declaration,
        wanted: &Arc<TableDefinition>,
        present: Option<&Relation>,
    ) -> Result<Change> {
        let wanted =
            MaterializedView::of(wanted).ok_or_else(|| Problems::new("a view has no record"))?;
        let present = present.and_then(Relation::table).and_then(MaterializedView::of);
        let mut change = Change::new(Action::Created);
        if let Some(present) = &present {
            change = Change {
                reasons: self.reasons_to_build(present, &wanted)?,
                ..Change::new(Action::Rebuilt)
            };
            if change.reasons.is_empty() {
                return Ok(self.adjust(present, &wanted));
            }
        }
        let record =
            Materialization { served: Some(1), is_suspended: false, ..wanted.record.clone() };
        let served = wanted.with_record(&record).table;
        self.staged.put_table(Arc::clone(&served));
        self.plan.switch.built.push(served);
        // The state of a view belongs to the external tables that it has read.
        let is_replaced = |name: &String| {
            self.plan.switch.relations.iter().any(|own| own.name() == name && own.table().is_some())
        };
        let original = self.initial.exact_table(&declaration.object.name).filter(|original| {
            original.view().is_some_and(|view| {
                view.record.served.is_some() && !view.record.relations.iter().any(is_replaced)
            })
        });
        let names = &self.project.request.kept_states;
        let keeps_state = names.iter().any(|name| name.eq_ignore_ascii_case(&wanted.table.name));
        self.plan.versions.push(NewVersion {
            view: wanted.table,
            original: original.cloned(),
            keeps_state,
        });
        Ok(change)
    }

    /// Says why the job of a view cannot continue. It can if there is no reason.
    fn reasons_to_build(
        &mut self,
        present: &MaterializedView,
        wanted: &MaterializedView,
    ) -> Result<Vec<String>> {
        let mut reasons = Vec::new();
        if !is_same_sql(&present.query, &wanted.query) {
            reasons.push("its query changes".to_owned());
        } else if !has_same_columns(&present.table, &wanted.table) {
            reasons.push("its columns change".to_owned());
        }
        let [old, new] = [present, wanted].map(|view| &view.record.settings);
        let keys: BTreeSet<_> =
            old.keys().filter(|key| *key != JOIN_STRATEGY).chain(new.keys()).collect();
        let changed = keys
            .into_iter()
            .filter(|key| !ADOPTED.contains(&key.as_str()) && old.get(*key) != new.get(*key));
        reasons.extend(changed.map(|key| format!("its setting '{key}' changes")));
        reasons.extend(self.actual.why_broken(&present.record).map(str::to_owned));
        if present.record.served.is_none() {
            reasons.push("it has never been built".to_owned());
        }
        if !reasons.is_empty() {
            return Ok(reasons);
        }
        let planner = self.planner;
        let staged = self.staged.clone();
        let switched = self.switched()?;
        if let Some(reason) = switched.blocked.get(&present.table.name) {
            return Ok(vec![format!("it {reason}")]);
        }
        let uses = |view: &MaterializedView| {
            [view.record.relations.clone(), view.record.functions.clone()]
        };
        if uses(present) != uses(wanted) {
            return Ok(vec!["its names mean other objects".to_owned()]);
        }
        // A running view does not see the later columns of its inputs, but a new one would.
        let reads_others = |name: &&String| {
            let inputs = switched.catalog.exact_table(name).zip(staged.exact_table(name));
            inputs.is_some_and(|(seen, input)| {
                (!seen.attributes.pins.is_empty() || input.attributes.visible_columns.is_some())
                    && planner.columns_read_by(&switched.catalog, present, seen)
                        != planner.columns_read_by(&staged, wanted, input)
            })
        };
        let inputs = wanted.record.relations.iter().filter(reads_others);
        Ok(inputs.map(|name| format!("it reads other columns of '{name}'")).collect())
    }

    /// Gives a view that continues what it can adopt of its declaration.
    fn adjust(&mut self, present: &MaterializedView, wanted: &MaterializedView) -> Change {
        let mut record =
            Materialization { freshness_ms: wanted.record.freshness_ms, ..present.record.clone() };
        for key in ADOPTED {
            if let Some(value) = wanted.record.settings.get(key) {
                record.settings.insert(key.to_owned(), value.clone());
            } else if let Some(limit) =
                record.settings.get_mut(key).filter(|_| key == Materialization::ERROR_LIMIT)
            {
                // Its job must still retract the earlier errors.
                "0".clone_into(limit);
            }
        }
        let differences = [
            (record.freshness_ms != present.record.freshness_ms, "its FRESHNESS changes"),
            (record.error_limit() != present.record.error_limit(), "its ON ERROR changes"),
            (
                placement(&record.settings) != placement(&present.record.settings),
                "its pool or its parallelism changes",
            ),
            (wanted.table.comment != present.table.comment, "its COMMENT changes"),
        ];
        let reasons = differences.into_iter().filter(|(differs, _)| *differs);
        let mut change = Change::altered(reasons.map(|(_, reason)| reason.to_owned()).collect());
        let mut table = Arc::clone(&present.table);
        if change.action == Action::Altered {
            let comment = wanted.table.comment.clone();
            table = Arc::new(TableDefinition {
                comment,
                ..present.table.with_materialization(&record)
            });
            self.plan.switch.altered.push(Relation::Table(Arc::clone(&table)));
        }
        let initial = self.initial.exact_table(&table.name).and_then(|view| view.materialization());
        if initial.is_some_and(|initial| initial.build != record.build) {
            change.action = Action::Rebuilt;
            change.reasons.push("a column that it reads gets a wider type".to_owned());
        }
        self.staged.put_table(table);
        change
    }
}

fn placement(settings: &BTreeMap<String, String>) -> [Option<&String>; 2] {
    [ADOPTED[0], ADOPTED[1]].map(|key| settings.get(key))
}

/// Returns whether two queries with the same tokens also spell their aliases alike, which name the columns.
fn has_same_names(one: &ViewDefinition, other: &ViewDefinition) -> bool {
    let aliases = |view: &ViewDefinition| -> Vec<String> {
        let items = view.query.body.as_select().into_iter().flat_map(|select| &select.projection);
        let alias = |item: &sqlparser::ast::SelectItem| match item {
            sqlparser::ast::SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
            _ => None,
        };
        items.filter_map(alias).collect()
    };
    aliases(one) == aliases(other)
}

impl Plan {
    /// Finds out what each new version keeps, reads and loses.
    pub(super) async fn preview_versions(
        &mut self,
        host: &ProjectHost,
        project: &Project,
        initial: &Catalog,
    ) -> Result<()> {
        for version in &mut self.versions {
            let object = Object::new(Kind::MaterializedView, &version.view.name);
            let Some((declaration, change)) =
                project.declaration(&object).zip(self.changes.get_mut(&object))
            else {
                continue;
            };
            let place = &declaration.place;
            let preview = host.preview(&self.staged, version).await;
            let Preview { is_state_kept, lines, refusal, reads } =
                preview.map_err(|failed| place.place(failed, false))?;
            change.cost = cost(&reads);
            let present = initial.exact_table(&object.name).and_then(MaterializedView::of);
            match (present, refusal) {
                (None, _) => {}
                (Some(_), Some(refusal)) if version.keeps_state => {
                    return Err(place.problem(format!("cannot replace {object}: {refusal}")));
                }
                (Some(_), Some(refusal)) => {
                    version.original = None;
                    change.reasons.push(refusal);
                    change.loss = Some("the rows that its inputs no longer have".to_owned());
                }
                (Some(present), None) if version.original.is_none() => {
                    let lost = host.lost_history(&present).await?;
                    change.loss =
                        lost.as_ref().map(|_| "the rows that its inputs no longer have".to_owned());
                    change.reasons.extend(lost);
                }
                (Some(_), None) => {
                    change.action = if is_state_kept { Action::StateKept } else { Action::Rebuilt };
                    change.reasons.extend(lines);
                }
            }
        }
        Ok(())
    }
}

fn cost(reads: &[(String, Option<u64>)]) -> String {
    let read = |(table, rows): &(String, Option<u64>)| match rows {
        Some(rows) => format!("about {rows} rows of '{table}'"),
        None => format!("all rows of '{table}'"),
    };
    let parts: Vec<_> = reads.iter().map(read).collect();
    if parts.is_empty() { String::new() } else { format!("reads {}", parts.join(", ")) }
}
