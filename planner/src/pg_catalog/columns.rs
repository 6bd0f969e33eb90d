//! The columns of tables and views, with the types and the defaults that PostgreSQL would show.

use arrow::datatypes::DataType;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve;
use rainstorm_catalog::{Column, Identity, Relation, TableDefinition, ViewDefinition, text_sql};
use rainstorm_core::postgres::label::Label;
use rainstorm_core::sql_type::SqlType;
use rainstorm_optimizer::query;
use rainstorm_parser::pg_schema::tables::entry_of;
use rainstorm_parser::pg_schema::types::Type;
use sqlparser::tokenizer::Span;

use super::objects::{NamedSequence, Object, Objects};
use super::spelling;

/// A column of a table or a view.
pub(super) struct Attribute<'a> {
    pub(super) number: usize,
    pub(super) name: String,
    pub(super) of: Type,
    pub(super) is_required: bool,
    pub(super) has_default: bool,
    /// Present if it is an identity. A `serial` has a default instead.
    pub(super) identity: Option<(Identity, &'a NamedSequence)>,
}

impl Objects {
    /// Returns the columns of an object. Those of a view need its query to be bound, and a view that no longer
    /// binds has none.
    pub(super) fn columns<'a>(
        &self,
        object: &'a Object,
        context: QueryContext<'_>,
    ) -> Vec<Attribute<'a>> {
        match &object.relation {
            Relation::View(view) => self.columns_of_view(view, context),
            _ => self.columns_of_table(object),
        }
    }

    pub(super) fn columns_of_table<'a>(&self, object: &'a Object) -> Vec<Attribute<'a>> {
        let Some(table) = object.table() else { return Vec::new() };
        let entry = entry_of(table);
        let attribute = |(index, column): (usize, &Column)| {
            let sequence =
                object.sequences.iter().find(|own| own.column.as_ref() == Some(&column.name));
            let is_serial = sequence.is_some_and(|own| own.definition.is_serial);
            let identity = table.constraints.identities.get(&column.name).filter(|_| !is_serial);
            let of_catalog = entry.map(|entry| entry.types[index]);
            Attribute {
                number: index + 1,
                name: column.name.clone(),
                of: of_catalog.unwrap_or_else(|| self.type_of(table, column)),
                is_required: entry
                    .map_or_else(|| table.requires(column), |entry| entry.required[index]),
                has_default: is_serial || table.constraints.defaults.contains_key(&column.name),
                identity: identity.copied().zip(sequence),
            }
        };
        table.visible_columns().into_iter().enumerate().map(attribute).collect()
    }

    fn type_of(&self, table: &TableDefinition, column: &Column) -> Type {
        let written = table.declaration(&column.name).and_then(|declared| declared.type_name);
        written.unwrap_or_else(|| self.catalog_type(&table.type_of(column), &column.data_type))
    }

    fn catalog_type(&self, sql_type: &SqlType, data_type: &DataType) -> Type {
        match sql_type {
            SqlType::Enum(of) if let (None, Some(own)) = (&of.labels, self.declared(&of.name)) => {
                Type::plain(own.oid)
            }
            _ => Type::of_stored(sql_type, data_type),
        }
    }

    fn columns_of_view<'a>(
        &self,
        view: &ViewDefinition,
        context: QueryContext<'_>,
    ) -> Vec<Attribute<'a>> {
        let _owner = rainstorm_binder::privileges::unrestricted();
        let Ok(schema) = query::view_schema(context, view, Span::empty()) else {
            return Vec::new();
        };
        let resolved = resolve::view_types(context, view);
        let attributes = schema.fields().iter().enumerate().map(|(index, field)| {
            let data_type = field.data_type();
            let known = resolved
                .get(index)
                .filter(|own| own.is_enum() || Label::new(own).element().is_some());
            let of = match known {
                Some(own) if own.leaf().is_decimal() => {
                    Type::plain(Type::of_stored(own, data_type).oid)
                }
                Some(own) => self.catalog_type(own, data_type),
                None => Type::of_arrow(data_type),
            };
            Attribute {
                number: index + 1,
                name: field.name().clone(),
                of,
                is_required: false,
                has_default: false,
                identity: None,
            }
        });
        attributes.collect()
    }

    /// Returns the name of a type in SQL.
    pub(super) fn type_sql(&self, of: Type) -> Option<String> {
        let Some((object, is_array)) = self.enum_type(of.oid) else { return of.sql() };
        Some(self.shown_name(object.oid)? + if is_array { "[]" } else { "" })
    }

    /// Returns the DEFAULT of a column as PostgreSQL prints it.
    pub(super) fn default_sql(&self, object: &Object, column: &Attribute<'_>) -> Option<String> {
        let table = object.table().filter(|_| column.has_default)?;
        let regclass = |oid| Some(format!("{}::regclass", text_sql(&self.shown_name(oid)?)));
        if let Some(serial) =
            object.sequences.iter().find(|own| own.column.as_ref() == Some(&column.name))
        {
            return Some(format!("nextval({})", regclass(serial.oid)?));
        }
        let declared = table.declaration(&column.name);
        let written = declared.and_then(|declared| declared.default.clone());
        let written = written.or_else(|| {
            table.constraints.defaults.get(&column.name).map(|sql| spelling::of_stored(sql))
        })?;
        let sequences = declared.iter().flat_map(|declared| &declared.default_sequences);
        let sequences = sequences.filter_map(|name| regclass(self.declared(name)?.oid)).collect();
        let type_name = self.type_sql(Type::plain(column.of.oid))?;
        Some(spelling::default(&written, &type_name, sequences))
    }
}
