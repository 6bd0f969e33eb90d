//! Plans `UNNEST(x, …) [WITH ORDINALITY] AS u (a, b, …)` if it returns several columns, and the other
//! relations that can read the left side of their join.

mod lateral;

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::{Column, DFSchema, UnnestOptions, plan_err};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlanBuilder, ScalarUDF, cast, ident};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::WITH_ORDINALITY;
use sqlparser::ast::{Expr as SqlExpr, Ident, TableAlias, TableAliasColumnDef, TableFactor};

use crate::context::QueryContext;

const ELEMENT: &str = "element";
const ORDINALITY: &str = "ordinality";

/// Plans UNNEST. The entries of a map are split into key and value. ROW elements are split into
/// fields if the alias has enough column names, and in the Flink dialect also if it has none.
#[derive(Debug)]
pub(super) struct UnnestPlanner {
    /// Numbers the elements of an array.
    numbering: Option<Arc<ScalarUDF>>,
    /// Converts a map to an array of rows.
    entries: Option<Arc<ScalarUDF>>,
    /// Combines several arrays into one of rows. Before version 4, DataFusion plans several arrays.
    zip: Option<Arc<ScalarUDF>>,
    is_flink: bool,
    /// Whether WITH ORDINALITY is a BIGINT.
    counts_in_bigint: bool,
}

impl UnnestPlanner {
    pub(super) fn new(context: QueryContext<'_>) -> Self {
        Self {
            numbering: context.functions.udf(WITH_ORDINALITY).ok(),
            entries: context.functions.udf("map_entries").ok(),
            zip: (context.functions.udf("arrays_zip").ok())
                .filter(|_| context.semantics().version >= SemanticsVersion::V4),
            is_flink: context.semantics().is_flink(),
            counts_in_bigint: context.is_postgres(),
        }
    }

    /// Binds the arguments. Several arrays become one of rows, in which the shorter ones are padded
    /// with NULL.
    fn as_one_array(
        &self,
        arguments: &[SqlExpr],
        context: &mut dyn RelationPlannerContext,
    ) -> Result<Option<Expr>> {
        let schema = DFSchema::empty_ref();
        let mut bind = |array: &SqlExpr| context.sql_to_expr(array.clone(), schema);
        let zip = match (arguments, &self.zip) {
            ([only], _) => return bind(only).map(Some),
            (_, Some(zip)) => zip,
            (_, None) => return Ok(None),
        };
        let arrays = arguments.iter().map(bind).collect::<Result<Vec<_>>>()?;
        let is_array = |array: &Expr| matches!(array.get_type(schema), Ok(DataType::List(_)));
        Ok(arrays.iter().all(is_array).then(|| zip.call(arrays)))
    }

    /// Returns the fields that the elements of an array are split into, if they are split.
    fn fields(&self, element: &DataType, is_map: bool, names: usize) -> Option<Vec<String>> {
        let DataType::Struct(fields) = element else { return None };
        let is_split = names > 1 || is_map || self.is_flink && (names == 0 || fields.len() == 1);
        is_split.then(|| fields.iter().map(|field| field.name().clone()).collect())
    }
}

/// Returns the number of column names that were written. Name resolution adds the relation's own
/// name if there are none.
fn written_names(alias: &TableAlias) -> usize {
    match alias.columns.as_slice() {
        [only] if only.name == alias.name && only.name.span == alias.name.span => 0,
        names => names.len(),
    }
}

fn column(name: &str) -> TableAliasColumnDef {
    TableAliasColumnDef { name: Ident::with_quote('`', name), data_type: None }
}

impl RelationPlanner for UnnestPlanner {
    fn plan_relation(
        &self,
        mut relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if let TableFactor::Derived { lateral, .. } = &mut relation
            && std::mem::take(lateral)
        {
            return lateral::plan_subquery(relation, context);
        }
        self.plan_unnest(relation, context)
    }
}

impl UnnestPlanner {
    fn plan_unnest(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let (arrays, mut alias, numbered) = match &relation {
            TableFactor::UNNEST {
                alias: Some(alias),
                array_exprs,
                with_ordinality,
                with_offset: false,
                ..
            } => (array_exprs, alias.clone(), *with_ordinality),
            _ => return Ok(RelationPlanning::Original(Box::new(relation))),
        };
        if arrays.len() > 1 && !numbered && alias.columns.is_empty() {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        }
        let Some(mut array) = self.as_one_array(arrays, context)? else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let is_map = matches!(array.get_type(DFSchema::empty_ref())?, DataType::Map(..));
        if let Some(entries) = self.entries.as_ref().filter(|_| is_map) {
            array = entries.call(vec![array]);
        }
        let written = written_names(&alias);
        let is_plain = !numbered && written < 2;
        let DataType::List(kind) = array.get_type(DFSchema::empty_ref())? else {
            if is_plain {
                return Ok(RelationPlanning::Original(Box::new(relation)));
            }
            return plan_err!("UNNEST takes an ARRAY or a MAP");
        };
        let names = if numbered && written > 1 { written - 1 } else { written };
        let fields = self.fields(kind.data_type(), is_map, names);
        match &fields {
            None if is_plain => return Ok(RelationPlanning::Original(Box::new(relation))),
            Some(fields) if written == 0 => {
                alias.columns = fields.iter().map(|name| column(name)).collect();
            }
            _ => {}
        }
        let (mut element, mut place) = (ident(ELEMENT), None);
        if let Some(numbering) = self.numbering.as_ref().filter(|_| numbered) {
            array = numbering.call(vec![array]);
            (element, place) =
                (get_field(ident(ELEMENT), ELEMENT), Some(get_field(ident(ELEMENT), ORDINALITY)));
            if written < 2 || is_map && written == 2 {
                alias.columns.push(column(ORDINALITY));
            }
        }
        let place = place
            .map(|place| if self.counts_in_bigint { cast(place, DataType::Int64) } else { place });
        let columns: Vec<Expr> = match fields {
            Some(fields) => fields.iter().map(|name| get_field(element.clone(), name)).collect(),
            None => vec![element],
        };
        let plan = LogicalPlanBuilder::empty(true)
            .project([array.alias(ELEMENT)])?
            .unnest_column_with_options(
                Column::new_unqualified(ELEMENT),
                UnnestOptions::new().with_preserve_nulls(false),
            )?
            .project(columns.into_iter().chain(place))?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan.build()?, Some(alias)))))
    }
}
