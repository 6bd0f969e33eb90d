//! Lowers UNNEST of arrays.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::common::NullHandling;
use datafusion::error::Result;
use datafusion::logical_expr::Unnest;
use rainstorm_binder::stream::Derived;
use rainstorm_core::graph::{OperatorSpec, UnnestSpec};

use crate::lower::Lowering;
use crate::lower::flow::schema_of;
use crate::lower::relation::{Relation, Slot};

impl Lowering<'_> {
    pub(in crate::lower) fn unnest(
        &mut self,
        unnest: &Unnest,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        if !unnest.struct_type_columns.is_empty() {
            return self.unsupported("UNNEST of a row", "select its fields");
        }
        if unnest.list_type_columns.iter().any(|(_, array)| array.depth > 1) {
            return self.unsupported("UNNEST of UNNEST", "write each UNNEST as a separate join");
        }
        let mut input = self.lower(below)?.assign_windows(&mut self.flow)?;
        // An array that is selected together with its elements needs a separate column.
        input.nodes = self.laid_out(&input, unnest.input.schema())?;
        let arrays: Vec<usize> = unnest.list_type_columns.iter().map(|(array, _)| *array).collect();
        let mut fields = input.schema(&self.flow)?.fields().to_vec();
        for array in &arrays {
            let DataType::List(element) = fields[*array].data_type() else {
                return self.unsupported("UNNEST of an array of this kind", "");
            };
            let field = Field::new(fields[*array].name(), element.data_type().clone(), true);
            fields[*array] = Arc::new(field);
        }
        input.columns = (0..fields.len()).map(Slot::Node).collect();
        let keeps_nulls = unnest.options.null_handling != NullHandling::Drop;
        for node in &mut input.nodes {
            let spec = OperatorSpec::Unnest(UnnestSpec { arrays: arrays.clone(), keeps_nulls });
            let stays = |column| (!arrays.contains(&column)).then_some(column);
            *node = self.flow.chain(*node, spec, schema_of(fields.clone()), stays);
        }
        Ok(input)
    }
}
