//! Makes loaded definitions show the present names of the relations and columns that they refer to.
//!
//! A stored definition refers to them by id. DDL keeps its text in line, because dumps and jobs run that text. If a
//! stored text has other names, loading replays their change.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_binder::resolve::{NewName, with_bound_objects};
use rainstorm_catalog::{Catalog, NewNames, Reference, Relation, TableDefinition, ViewDefinition};
use rainstorm_functions::Registry;
use rainstorm_parser::error::SqlErrors;
use sqlparser::tokenizer::Span;

use crate::define::{Definer, Renaming, with_query};

/// The references of all definitions, by the names in their texts.
#[derive(Default)]
pub(super) struct References(BTreeMap<String, Reference>);

/// The name of a relation or a column in the texts, and its present name.
struct Renamed {
    shown: String,
    present: String,
}

/// Returns steps that lead from the shown names to the present ones, even if they are swapped.
fn steps(renamed: &[Renamed]) -> impl DoubleEndedIterator<Item = (String, String)> {
    let interim = |one: &Renamed| format!("renamed {}", one.present.replace('.', " "));
    let first = renamed.iter().map(move |one| (one.shown.clone(), interim(one)));
    first.chain(renamed.iter().map(move |one| (interim(one), one.present.clone())))
}

impl References {
    pub(super) fn extend(&mut self, references: BTreeMap<String, Reference>) {
        self.0.extend(references);
    }

    /// Changes the texts that have other names than the catalog. Returns whether there were any.
    pub(super) fn follow(
        mut self,
        functions: &Registry,
        session: &mut Session,
    ) -> Result<bool, SqlErrors> {
        let catalog = &mut session.catalog;
        self.0.retain(|name, reference| catalog.reference(name).as_ref() != Some(reference));
        if self.0.is_empty() {
            return Ok(false);
        }
        let names: BTreeMap<_, _> = catalog.ordered_relations().collect();
        self.0.retain(|_, reference| names.contains_key(&reference.id));
        let renamed = self.0.iter().map(|(name, reference)| Renamed {
            shown: name.clone(),
            present: names[&reference.id].name().to_owned(),
        });
        let mut renamed: Vec<_> = renamed.filter(|one| one.shown != one.present).collect();
        let is_in_the_way = |name: &&String| {
            catalog.exact_relation(name).is_some()
                && renamed.iter().all(|one| one.present != **name)
        };
        let others = renamed.iter().map(|one| &one.shown).filter(is_in_the_way);
        let aside =
            |name: &String| Renamed { shown: format!("{name} aside"), present: name.clone() };
        renamed.extend(others.map(aside).collect::<Vec<_>>());
        for (from, to) in steps(&renamed).rev() {
            if let Some(restored) = catalog.exact_relation(&to).map(|own| own.with_name(from)) {
                catalog.replace_relation(&to, restored);
            }
        }
        let definer = Definer { functions, base_directory: "/", checked: false };
        for (name, reference) in &self.0 {
            follow_columns(&definer, session, name, reference)?;
        }
        for (from, to) in steps(&renamed) {
            let Some(relation) = session.catalog.exact_relation(&from) else { continue };
            let (schema, short) = session.catalog.split(&to);
            Renaming::new(session, relation, schema, short).apply(session)?;
        }
        Ok(true)
    }
}

fn follow_columns(
    definer: &Definer<'_>,
    session: &mut Session,
    name: &str,
    reference: &Reference,
) -> Result<(), SqlErrors> {
    let Some(mut table) = session.catalog.exact_table(name).map(|it| TableDefinition::clone(it))
    else {
        return Ok(());
    };
    let renamed = table.columns.iter().map(|column| {
        let id = table.id_of(&column.name);
        let shown = reference.columns.iter().find(|(_, own)| *own == id);
        let shown = shown.map_or(id, |(name, _)| name).to_owned();
        Renamed { shown, present: column.name.clone() }
    });
    let renamed: Vec<_> = renamed.filter(|one| one.shown != one.present).collect();
    table
        .rename_columns(&renamed.iter().map(|it| (it.present.clone(), it.shown.clone())).collect());
    session.catalog.put_table(table.clone());
    for (from, to) in steps(&renamed) {
        let new = NewName { table: name.to_owned(), from: Some(from.clone()), to: to.clone() };
        definer.follow_name(session, &new, Span::empty())?;
        table.rename_columns(&NewNames::from([(from, to)]));
        session.catalog.put_table(table.clone());
    }
    Ok(())
}

/// Binds the views of releases before 0.5.0 to their types and sequences, which depended on the reader.
pub(super) fn bind_earlier_views(catalog: &mut Catalog) {
    let session = Session { catalog: catalog.clone(), ..Session::default() };
    let bound = |view: &ViewDefinition| with_query(view, with_bound_objects(&session, view)?).ok();
    for relation in session.catalog.relations() {
        if let Relation::View(view) = relation
            && let Some(view) = bound(view)
        {
            let next_id = catalog.next_id();
            catalog.put_relation(Relation::View(Arc::new(view)));
            catalog.set_next_id(next_id);
        }
    }
}
