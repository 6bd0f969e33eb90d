//! The columns of tables and views, with the types and the defaults that PostgreSQL would show.

use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve;
use rainstorm_catalog::{Column, Identity, Relation, TableDefinition, ViewDefinition, text_sql};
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
            Relation::Table(_) => self.columns_of_table(object),
            Relation::View(view) => self.columns_of_view(view, context),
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
            let of_catalog = entry.and_then(|_| Type::parse(&column.declared));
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
        let declared = table.declaration(&column.name).and_then(|declared| {
            self.named_type(declared.enum_type.as_deref(), declared.type_name.as_deref())
        });
        declared.unwrap_or_else(|| Type::of_stored(&column.declared, &column.data_type))
    }

    fn named_type(&self, enum_type: Option<&str>, built_in: Option<&str>) -> Option<Type> {
        let own =
            enum_type.and_then(|name| self.declared(name)).map(|object| Type::plain(object.oid));
        own.or_else(|| Type::parse(built_in?))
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
            let named = resolved.get(index);
            let named = named
                .and_then(|own| self.named_type(own.enum_type.as_deref(), own.built_in.as_deref()));
            Attribute {
                number: index + 1,
                name: field.name().clone(),
                of: named.unwrap_or_else(|| Type::of_stored("", field.data_type())),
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
