//! Changes the columns of a generation without a new copy.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::FieldRef;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::stored_columns::first_as_fill;
use rainstorm_core::connector::upstream::Subscription;
use rainstorm_relation::Snapshot;
use rainstorm_timeline::{Definition, Timeline};

use super::{Generation, table_of};
use crate::script::sources::changes::{named, rewritten};

/// The next definition of a generation.
pub(in crate::script::sources) struct Alteration {
    pub(in crate::script::sources) table: TableDefinition,
    /// Describes the first change other than a new column, if there is one.
    pub(in crate::script::sources) change: Option<String>,
    relation: Arc<Definition>,
    subscription: Subscription,
    /// The values of the new columns, if the rows must be written again with them.
    values: Option<RecordBatch>,
}

/// Returns the fill of each new column that is not NULL, unless one of the values cannot be a fill.
fn fills_of(values: &RecordBatch) -> Option<Vec<(&String, String)>> {
    let columns = values.schema_ref().fields().iter().zip(values.columns());
    let fills = columns
        .filter(|(_, value)| value.is_valid(0))
        .map(|(field, value)| Some((field.name(), first_as_fill(value)?)));
    fills.collect()
}

impl Generation {
    /// Prepares a [revision](rainstorm_core::connector::upstream::Revision::Extended). Unless it `has_fills`,
    /// the values of new columns are written into the rows.
    pub(in crate::script::sources) fn alteration(
        &self,
        mut subscription: Subscription,
        values: &RecordBatch,
        has_fills: bool,
    ) -> Result<Alteration> {
        let old = &self.state.subscription.shape;
        let shape = &mut subscription.shape;
        let added = || values.schema_ref().fields().iter().map(|field| field.name());
        added().for_each(|name| shape.assign_id(name, old));
        let fills = fills_of(values).filter(|fills| has_fills || fills.is_empty());
        let ids: Vec<_> = added().map(|name| shape.id_of(name).to_owned()).collect();
        let values = fills.is_none().then(|| named(values, &ids)).transpose()?;
        for (name, fill) in fills.into_iter().flatten() {
            shape.change_details(name, |details| details.fill = Some(fill));
        }
        let change = old.names().find_map(|name| match shape.type_of(name) {
            None => Some(format!("column '{name}' has been dropped or renamed")),
            found => {
                (found != old.type_of(name)).then(|| format!("column '{name}' has another type"))
            }
        });
        let (table, relation) = table_of(&self.table.name, &self.id, &subscription)?;
        Ok(Alteration { table, change, relation, subscription, values })
    }

    /// Returns whether an alteration widens a column while values are missing, which only a copy can bring.
    pub(in crate::script::sources) fn needs_copy_for(&self, alteration: &Alteration) -> bool {
        let is_widened = |new: &FieldRef| {
            let old = self.relation.schema.fields().find(new.name());
            old.is_some_and(|(_, old)| old.data_type() != new.data_type())
        };
        self.misfits().has_nulls() && alteration.relation.schema.fields().iter().any(is_widened)
    }

    /// Takes the definition of an alteration.
    pub(in crate::script::sources) async fn alter(
        &mut self,
        alteration: Alteration,
        timeline: &Arc<Timeline>,
        context: &ConnectorContext,
    ) -> Result<()> {
        let Alteration { table, relation, subscription, values, .. } = alteration;
        if let Some(values) = values {
            let rows = Snapshot { relation: Arc::clone(&relation), ..self.rows(timeline).await? };
            self.parts = rewritten(&rows, Some(&values), context).await?;
        }
        self.state.misfits.retain(&relation);
        self.state.subscription = subscription;
        self.table = table;
        self.relation = relation;
        self.is_changed = true;
        self.reading = None;
        Ok(())
    }
}
