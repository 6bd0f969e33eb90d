//! Compares a sink with its declaration. One that cannot continue is dropped by the switch, and created after it.

use rainstorm_catalog::{MaterializedView, Namespace, Relation, Sink};

use super::comparison::Comparison;
use super::{Action, Change, Step};
use crate::declaration::Declaration;
use crate::problem::Result;

/// Returns the names that the columns of a sink have in its input.
fn input_columns(sink: &Sink) -> Vec<String> {
    let columns = sink.target.table_of(&sink.view.table).columns;
    columns.iter().map(|column| sink.target.input_column(&column.name).to_owned()).collect()
}

impl Comparison<'_> {
    /// Says why a sink that only appends cannot continue, if a new version of a view may take back rows.
    fn why_appends_fail(&self, sink: &Sink) -> Option<String> {
        let mut inputs = Vec::from_iter((!sink.target.takes_changes).then(|| sink.view.clone()));
        while let Some(view) = inputs.pop() {
            for name in &view.record.relations {
                let mut versions = self.plan.versions.iter();
                if versions.any(|version| version.view.name == *name && !version.keeps_state) {
                    return Some(format!(
                        "it only appends, and rows of '{name}' may change; --keep-state {name} avoids that"
                    ));
                }
                inputs.extend(self.staged.exact_table(name).and_then(MaterializedView::of));
            }
        }
        None
    }

    pub(super) fn compare_sink(&mut self, declaration: &Declaration) -> Result<()> {
        let Declaration { object, place, .. } = declaration;
        let wanted = place.sql().planned_on(&self.staged, self.planner)?;
        let initial = self.initial;
        let switched = self.switched()?;
        let blocked = switched.blocked.get(&object.name).map(|reason| format!("it {reason}"));
        let mut catalog = switched.catalog.clone();
        catalog.widen_sinks(&catalog.changes_since(initial));
        let mut change = Change::new(Action::Created);
        let mut sql = place.sql();
        if let Some(Relation::Sink(present)) = catalog.exact_relation(&object.name)
            && let Some(Relation::Sink(wanted)) = wanted.exact_relation(&object.name)
        {
            let columns = (input_columns(present) != input_columns(wanted))
                .then(|| "its columns change".to_owned());
            let mut reason = blocked.or(columns).or_else(|| self.why_appends_fail(present));
            if reason.is_none() {
                let kind = (0..4).find(|index| place.is_word(*index, "SINK")).unwrap_or(0);
                let name = kind + if place.is_word(kind + 1, "IF") { 4 } else { 1 };
                let replace = place.derived(format!("CREATE OR REPLACE SINK {}", place.rest(name)));
                match replace.planned_on(&catalog, self.planner)?.exact_table(&object.name) {
                    Some(replaced) if *replaced == present.view.table => {
                        self.plan.changes.insert(object.clone(), Change::default());
                        return Ok(());
                    }
                    Some(replaced) if replaced.view_id() == present.view.table.view_id() => {
                        change = Change::altered(vec![
                            "its FRESHNESS or its connection changes".to_owned(),
                        ]);
                        "it continues with the next changes".clone_into(&mut change.output);
                        sql = replace;
                    }
                    _ => reason = Some("its input or its target changes".to_owned()),
                }
            }
            if let Some(reason) = reason {
                self.plan.switch.removed.push((Namespace::Relation, object.name.clone()));
                change = Change {
                    action: Action::Rebuilt,
                    reasons: vec![reason],
                    cost: format!("writes all rows of '{}'", wanted.target.input),
                    output: "what it has written stays, and all rows are written again".to_owned(),
                    loss: Some("its position".to_owned()),
                };
            }
        }
        self.later.push(Step { object: object.clone(), sql });
        self.plan.changes.insert(object.clone(), change);
        Ok(())
    }
}
