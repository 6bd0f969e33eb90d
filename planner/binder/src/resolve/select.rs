//! Resolves the clauses of one SELECT.

use super::uses::Edits;
use sqlparser::ast::{
    Distinct, Expr, Ident, OrderBy, Select, SelectItem, SelectItemQualifiedWildcardKind,
};

use super::desugar::{frame, using, whole_row, window};
use super::scope::{Columns, OutputColumn, Scope};
use super::{Resolver, file_columns, output, postgres};

impl Resolver<'_> {
    pub(super) fn select(
        &mut self,
        select: &mut Select,
        mut order_by: Option<&mut OrderBy>,
        outer: Option<&Scope<'_>>,
    ) -> Columns {
        self.errors.extend(window::expand(select, order_by.as_deref_mut()));
        let mut scope = self.scope_of(select, order_by.as_deref(), outer);
        self.note_select(select, order_by.as_deref(), &scope);
        let items = std::mem::take(&mut select.projection);
        select.projection =
            items.into_iter().flat_map(|item| output::written_out(item, &scope)).collect();
        let columns = self.select_list(select, &scope);
        if let Some(sources) = &mut self.sources {
            sources.note_ordinals(select, order_by.as_deref(), &columns);
        }
        self.clause(&mut select.selection, &scope);
        self.reject_aggregates(&select.selection, "WHERE");
        self.expressions(&mut select.lateral_views, &scope);
        scope.aliases = columns;
        self.prepare_rows(&mut select.distinct, &scope);
        self.distinct_on(select, &scope);
        self.prepare_rows(&mut select.group_by, &scope);
        self.group_by(select, &scope);
        self.reject_aggregates(&select.group_by, "GROUP BY");
        self.clause(&mut select.having, &scope);
        for window in &mut select.named_window {
            self.errors.extend(frame::of_named(window).err());
        }
        self.named_windows(select, &scope);
        self.clause(&mut select.qualify, &scope);
        self.expressions(&mut select.sort_by, &scope);
        let mut templates = Vec::new();
        if let Some(order_by) = &mut order_by {
            scope.keys.retain(|key| scope.aliases.exact(&key.name).is_none());
            postgres::order_by_selected_rows(select, order_by);
            self.prepare_rows(*order_by, &scope);
            templates = self.sort_keys(order_by, &scope.aliases, &scope);
            if matches!(select.distinct, Some(Distinct::Distinct | Distinct::All)) {
                output::order_by_selected(&select.projection, order_by);
            }
        }
        if self.is_postgres() {
            postgres::group_by_dependents(
                select,
                order_by.as_deref(),
                &scope,
                self.context.semantics().version,
            );
        }
        whole_row::add_markers(select, order_by.as_deref(), &scope, self.context.functions);
        // The name of a selected outer column must not hide a column of the input either.
        let is_outer = |item: &SelectItem| matches!(item, SelectItem::ExprWithAlias { expr, .. } if scope.is_outer(expr));
        let selects_outer = self.corrects_relations() && select.projection.iter().any(is_outer);
        if let Some(order_by) =
            order_by.as_deref_mut().filter(|_| self.is_postgres() || selects_outer)
        {
            postgres::order_by_input(select, order_by, &scope);
        }
        self.distinct_by_value(select, order_by.as_deref_mut(), &scope.aliases);
        if let Some(order_by) = order_by {
            self.order_by_keys(order_by, &templates, &scope.aliases, Some(select));
        }
        if self.is_postgres() {
            postgres::unnest_apart(select);
        }
        scope.aliases
    }

    /// Shows a SELECT with its resolved FROM clause to a caller that collects edits or sources.
    fn note_select(&mut self, select: &Select, order_by: Option<&OrderBy>, scope: &Scope<'_>) {
        if let Some(edits) = &mut self.edits {
            edits.note_select(select, order_by, scope);
        }
        if let Some(sources) = &mut self.sources {
            sources.note_select(select, order_by, scope, self.context.is_postgres());
        }
    }

    /// Resolves the FROM clause.
    fn scope_of<'s>(
        &mut self,
        select: &mut Select,
        order_by: Option<&OrderBy>,
        outer: Option<&'s Scope<'s>>,
    ) -> Scope<'s> {
        let mut scope = Scope { outer, ..Scope::default() };
        let wanted = file_columns::wanted_by(select, order_by);
        let enclosing = std::mem::replace(&mut self.file_columns, wanted);
        for table in &mut select.from {
            let shown = self.table_with_joins(table, &mut scope);
            scope.shown.extend(shown);
        }
        self.file_columns = enclosing;
        scope
    }

    fn select_list(&mut self, select: &mut Select, scope: &Scope<'_>) -> Columns {
        let mut columns = Columns::default();
        let mut starts = Vec::with_capacity(select.projection.len());
        for item in &mut select.projection {
            starts.push(columns.list.len());
            let edits_before = self
                .edits
                .as_ref()
                .filter(|_| matches!(item, SelectItem::UnnamedExpr(_)))
                .map(Edits::count);
            self.select_item(item, scope, &mut columns);
            if let (Some(edits), Some(count), Some(column)) =
                (&mut self.edits, edits_before, columns.list.last_mut())
            {
                column.is_renamed = edits.is_from_star(count, &column.name);
                edits.note_item(select.select_token.0.span, count, &column.name);
            }
        }
        output::name_apart(&mut select.projection, &starts, &mut columns);
        columns
    }

    fn select_item(&mut self, item: &mut SelectItem, scope: &Scope<'_>, columns: &mut Columns) {
        match item {
            SelectItem::UnnamedExpr(expr) => {
                // The translation may remove a cast around a name.
                let is_name = !matches!(expr, Expr::Cast { .. });
                let text = self.default_name(expr, scope);
                let column = self.output_column(expr, String::new(), scope);
                // A field access is named after the field, and other expressions after their SQL.
                let alias = match &*expr {
                    _ if !is_name => Some(text),
                    Expr::Identifier(_) => None,
                    Expr::CompoundIdentifier(_) => output::field_name(expr, scope),
                    _ => Some(text),
                };
                let name = match (&alias, &*expr) {
                    (Some(alias), _) => alias.clone(),
                    (None, Expr::Identifier(name)) => name.value.clone(),
                    (None, Expr::CompoundIdentifier(names)) => {
                        names.last().map_or_else(String::new, |name| name.value.clone())
                    }
                    (None, other) => other.to_string(),
                };
                // DataFusion would call the column `outer_ref(name)`.
                let is_outer = self.corrects_relations() && scope.is_outer(expr);
                let alias = alias.or_else(|| is_outer.then(|| name.clone()));
                columns.list.push(OutputColumn { name, ..column });
                if let Some(alias) = alias {
                    let (expr, alias) = (expr.clone(), Ident::with_quote('`', alias));
                    *item = SelectItem::ExprWithAlias { expr, alias };
                }
            }
            SelectItem::Wildcard(star) if !scope.keys.is_empty() => {
                self.errors.push(using::unsupported_using(star.wildcard_token.0.span));
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                columns.list.push(self.output_column(expr, alias.value.clone(), scope));
            }
            SelectItem::ExprWithAliases { expr, aliases } => {
                self.expressions(expr, scope);
                let names = aliases.iter().map(|alias| alias.value.clone());
                columns.list.extend(names.map(|name| OutputColumn::named(name, None)));
            }
            SelectItem::Wildcard(_) => {
                for relation in &scope.relations {
                    columns.extend(&relation.columns);
                }
            }
            SelectItem::QualifiedWildcard(kind, _) => {
                use SelectItemQualifiedWildcardKind as Qualifier;
                let found = match kind {
                    Qualifier::ObjectName(name) => self.qualified_wildcard(name, scope),
                    Qualifier::Expr(expr) => {
                        self.expressions(expr, scope);
                        None
                    }
                };
                match found {
                    Some(found) => columns.extend(found),
                    None => columns.open = true,
                }
            }
        }
    }

    /// Returns the name of a column without an alias, before its expression is translated.
    fn default_name(&self, expr: &Expr, scope: &Scope<'_>) -> String {
        match expr {
            // A key of FULL JOIN … USING becomes a call.
            Expr::Identifier(name) if let Some(column) = scope.find(&name.value).one() => {
                column.name.clone()
            }
            other if self.is_postgres() => postgres::column_name(other),
            call @ Expr::Function(own)
                if self.is_catalog_function(&own.name.to_string().to_lowercase()) =>
            {
                postgres::column_name(call)
            }
            other => output::written(other),
        }
    }

    /// Translates and resolves the expression of a column.
    pub(super) fn output_column(
        &mut self,
        expr: &mut Expr,
        name: String,
        scope: &Scope<'_>,
    ) -> OutputColumn {
        self.prepare_rows(expr, scope);
        let kind = self.translate(expr, scope);
        let is_number = scope.column_of(expr).is_some_and(|column| column.is_number);
        OutputColumn {
            kind,
            is_number,
            ..OutputColumn::named(name, self.typed_expression(expr, scope))
        }
    }
}
