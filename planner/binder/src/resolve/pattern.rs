//! Resolves the names in MATCH_RECOGNIZE.

use rainstorm_parser::parse::pattern::{SUBQUERY_INPUT, variables_of};
use sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, ObjectNamePart, TableFactor};

use super::Resolver;
use super::scope::{Columns, OutputColumn, RelationScope, Scope};

impl Resolver<'_> {
    /// Resolves a MATCH_RECOGNIZE, and returns its columns.
    pub(super) fn match_recognize(&mut self, factor: &mut TableFactor) -> Columns {
        let TableFactor::MatchRecognize {
            table,
            partition_by,
            order_by,
            measures,
            pattern,
            symbols,
            ..
        } = factor
        else {
            return Columns::open();
        };
        if let Some(subquery) = subquery_of(table) {
            **table = subquery;
        }
        let mut input = Scope::default();
        self.table_factor(table, &mut input);
        self.expressions(order_by, &input);
        let mut columns = Columns::default();
        for key in partition_by {
            let data_type = self.typed_expression(key, &input);
            let name = match &*key {
                Expr::Identifier(name) => Some(name),
                Expr::CompoundIdentifier(names) => names.last(),
                _ => None,
            };
            columns.list.extend(name.map(|it| OutputColumn::named(it.value.clone(), data_type)));
        }

        // Each variable qualifies all columns. A bare name finds the input first.
        let rows = input.relations.first().map_or_else(Columns::open, |it| it.columns.clone());
        let variable = |name| RelationScope {
            qualifier: Some(name),
            columns: rows.clone(),
            ..RelationScope::default()
        };
        let relations = variables_of(pattern).into_iter().map(variable).collect();
        let variables = Scope { relations, ..Scope::default() };
        let scope = Scope { outer: Some(&variables), ..input };
        let was_in_pattern = std::mem::replace(&mut self.is_in_pattern, true);
        for measure in measures {
            columns.list.push(self.output_column(
                &mut measure.expr,
                measure.alias.value.clone(),
                &scope,
            ));
        }
        for symbol in symbols {
            self.expressions(&mut symbol.definition, &scope);
        }
        self.is_in_pattern = was_in_pattern;
        columns
    }
}

/// Returns the subquery that the parser has disguised as a table function.
fn subquery_of(table: &TableFactor) -> Option<TableFactor> {
    let TableFactor::Table { name, alias, args: Some(arguments), .. } = table else { return None };
    match (name.0.as_slice(), arguments.args.as_slice()) {
        (
            [ObjectNamePart::Identifier(name)],
            [FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Subquery(subquery)))],
        ) if name.value == SUBQUERY_INPUT => Some(TableFactor::Derived {
            lateral: false,
            subquery: subquery.clone(),
            alias: alias.clone(),
            sample: None,
        }),
        _ => None,
    }
}
