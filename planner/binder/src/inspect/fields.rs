//! Finds the columns and nested fields that expressions read.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use rainstorm_core::traverse::Traverse as _;

/// Returns the path of names if an expression is a column or a nested field of a column.
pub fn leaf(expr: &Expr) -> Option<Vec<String>> {
    match expr {
        Expr::Column(column) => Some(vec![column.name.clone()]),
        Expr::ScalarFunction(call) if call.func.name() == "get_field" => {
            let (base, names) = call.args.split_first()?;
            let mut path = leaf(base)?;
            for name in names {
                let Expr::Literal(value, _) = name else { return None };
                path.push(text(value)?);
            }
            Some(path)
        }
        _ => None,
    }
}

fn text(value: &ScalarValue) -> Option<String> {
    value.try_as_str().flatten().map(str::to_owned)
}

/// The used fields of a column. If none are listed, the whole struct is used.
#[derive(Debug, Default)]
struct Used {
    whole: bool,
    fields: BTreeMap<String, Used>,
}

impl Used {
    fn add(&mut self, path: &[String]) {
        match path.split_first() {
            None => self.whole = true,
            Some((name, rest)) => self.fields.entry(name.clone()).or_default().add(rest),
        }
    }

    fn narrow(&self, field: &FieldRef) -> FieldRef {
        let DataType::Struct(fields) = field.data_type() else { return Arc::clone(field) };
        if self.whole {
            return Arc::clone(field);
        }
        let kept = fields
            .iter()
            .filter_map(|inner| self.fields.get(inner.name()).map(|used| used.narrow(inner)));
        let data_type = DataType::Struct(kept.collect());
        Arc::new(Field::new(field.name(), data_type, field.is_nullable()))
    }
}

/// Prunes a schema to the columns and nested fields that the expressions read.
pub fn narrowed<'a>(
    schema: &SchemaRef,
    exprs: impl IntoIterator<Item = &'a Expr>,
) -> Result<SchemaRef> {
    let mut used = Used::default();
    for expr in exprs {
        expr.apply(|expr| match leaf(expr) {
            Some(path) => {
                used.add(&path);
                Ok(TreeNodeRecursion::Jump)
            }
            None => Ok(TreeNodeRecursion::Continue),
        })?;
    }
    let kept = schema
        .fields()
        .iter()
        .filter_map(|field| used.fields.get(field.name()).map(|used| used.narrow(field)));
    Ok(Arc::new(Schema::new(kept.collect::<Vec<_>>())))
}
