//! Maps the columns of a data file to the wanted ones, by their field ids.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder, new_null_array};
use arrow::datatypes::{DataType, FieldRef, Time64MicrosecondType, TimeUnit};
use arrow::error::ArrowError;
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use rainstorm_formats::{adapt, is_fine_time};
use uuid::Uuid;

use crate::columns::{child_arrays, child_fields, repeat, with_children};
use crate::spec::datum::default_value;
use crate::spec::manifest::ContentFile;
use crate::spec::metadata::Metadata;
use crate::spec::name_mapping::{self, MappedField, NAME_MAPPING};
use crate::spec::partition::Transform;
use crate::spec::schema::{Field, FieldId, Type};

type Result<T> = std::result::Result<T, ArrowError>;

/// Where the values of a wanted field come from.
#[derive(Debug)]
pub(super) enum Origin {
    /// The decoded column with this index, and the origins of its children.
    Stored(usize, Vec<Self>),
    /// This one value, because the file lacks the field.
    Constant(ArrayRef),
}

/// The fields to decode, with the file's names, and the origin of each wanted field among them.
pub(super) type Projection = (Vec<FieldRef>, Vec<Origin>);

fn id_of(field: &FieldRef) -> Option<FieldId> {
    field.metadata().get(PARQUET_FIELD_ID_META_KEY)?.parse().ok()
}

pub(super) struct Projector<'a> {
    pub(super) table: &'a Metadata,
    pub(super) file: &'a ContentFile,
}

impl Projector<'_> {
    /// Finds `fields`, which are wanted in the types of `wanted`, among the `stored` columns.
    pub(super) fn project(
        &self,
        fields: &[Field],
        wanted: &[FieldRef],
        stored: &[FieldRef],
    ) -> Result<Projection> {
        let mut mapping = Vec::new();
        if stored.iter().all(|field| id_of(field).is_none()) {
            mapping = name_mapping::of(self.table).ok_or_else(|| {
                ArrowError::SchemaError(format!(
                    "it has no field ids, and '{NAME_MAPPING}' is missing or invalid"
                ))
            })?;
        }
        self.members(fields, wanted, stored, &mapping)
    }

    fn members(
        &self,
        fields: &[Field],
        wanted: &[FieldRef],
        stored: &[FieldRef],
        mapping: &[MappedField],
    ) -> Result<Projection> {
        let (mut decoded, mut origins) = Projection::default();
        for (field, wanted) in fields.iter().zip(wanted) {
            let mapped = mapping.iter().find(|mapped| mapped.id == Some(field.id));
            let is_mapped =
                |column: &FieldRef| mapped.is_some_and(|it| it.names.contains(column.name()));
            if let Some(column) =
                stored.iter().find(|it| id_of(it) == Some(field.id) || is_mapped(it))
            {
                let (column, children) = self.column(field, wanted, column, mapping)?;
                origins.push(Origin::Stored(decoded.len(), children));
                decoded.push(column);
            } else {
                origins.push(Origin::Constant(self.constant(field, wanted.data_type())?));
            }
        }
        Ok((decoded, origins))
    }

    /// Returns the field as which a stored column is decoded, and the origins of its children.
    fn column(
        &self,
        field: &Field,
        wanted: &FieldRef,
        stored: &FieldRef,
        mapping: &[MappedField],
    ) -> Result<(FieldRef, Vec<Origin>)> {
        let mapping =
            mapping.iter().find(|it| it.id == Some(field.id)).map_or(&[][..], |it| &it.fields);
        let [wanted_children, children] = [wanted, stored].map(|it| child_fields(it.data_type()));
        let child = |index: usize| -> Result<(FieldRef, Origin)> {
            let field = &field.kind.children()[index];
            let (column, origins) =
                self.column(field, &wanted_children[index], &children[index], mapping)?;
            Ok((column, Origin::Stored(index, origins)))
        };
        let retyped =
            |field: &FieldRef, kind| Arc::new(field.as_ref().clone().with_data_type(kind));
        let (data_type, origins) = match (&field.kind, stored.data_type()) {
            (Type::Struct(fields), DataType::Struct(_)) => {
                let (mut decoded, origins) =
                    self.members(fields, wanted_children, children, mapping)?;
                if decoded.is_empty() {
                    // Only a member tells in which rows the struct is NULL.
                    decoded.extend(children.first().cloned());
                }
                (DataType::Struct(decoded.into()), origins)
            }
            (Type::List(_), DataType::List(_)) => {
                let (element, origin) = child(0)?;
                (DataType::List(element), vec![origin])
            }
            (Type::Map(_), DataType::Map(entry, _)) if children.len() == 2 => {
                let (pair, origins): Projection = (0..2).map(child).collect::<Result<_>>()?;
                (DataType::Map(retyped(entry, DataType::Struct(pair.into())), false), origins)
            }
            (kind, found) if found.is_nested() || wanted.data_type().is_nested() => {
                return Err(ArrowError::SchemaError(format!(
                    "column '{}' is not a {kind}",
                    field.name
                )));
            }
            (Type::Uuid | Type::Time, _) => (field.kind.to_arrow(), Vec::new()),
            _ => (wanted.data_type().clone(), Vec::new()),
        };
        Ok((retyped(stored, data_type), origins))
    }

    /// Returns the value of a missing field: that of its identity partition, or else its default.
    fn constant(&self, field: &Field, wanted: &DataType) -> Result<ArrayRef> {
        let spec = self.table.spec(self.file.spec_id).map_err(ArrowError::SchemaError)?;
        let mut values = spec.fields.iter().zip(&self.file.partition);
        let value =
            values.find(|(it, _)| it.source_id == field.id && it.transform == Transform::Identity);
        match (value.map(|(_, value)| value), &field.initial_default) {
            (Some(Some(value)), _) => value.to_array(&field.kind),
            (None, Some(default)) => default_value(Some(default), &field.kind),
            _ => Ok(new_null_array(wanted, 1)),
        }
    }
}

/// Builds the wanted columns from decoded ones. Sets `cuts_time` if a time of day loses digits.
pub(super) fn assemble(
    origins: &[Origin],
    wanted: &[FieldRef],
    (decoded, rows): (&[ArrayRef], usize),
    cuts_time: &mut bool,
) -> Result<Vec<ArrayRef>> {
    let column = |(origin, wanted): (&Origin, &FieldRef)| match (origin, wanted.data_type()) {
        (Origin::Constant(value), wanted) => repeat(&convert(value, wanted, cuts_time)?, rows),
        (Origin::Stored(index, origins), wanted) if wanted.is_nested() => {
            let array = &decoded[*index];
            let children = (child_arrays(array), array.len());
            with_children(
                array,
                wanted,
                assemble(origins, child_fields(wanted), children, cuts_time)?,
            )
        }
        (Origin::Stored(index, _), wanted) => convert(&decoded[*index], wanted, cuts_time),
    };
    origins.iter().zip(wanted).map(column).collect()
}

fn convert(values: &ArrayRef, wanted: &DataType, cuts_time: &mut bool) -> Result<ArrayRef> {
    match (values.data_type(), wanted) {
        (DataType::FixedSizeBinary(16), DataType::Utf8View) => {
            let mut texts = StringViewBuilder::with_capacity(values.len());
            let mut buffer = Uuid::encode_buffer();
            for bytes in values.as_fixed_size_binary() {
                let uuid = bytes.and_then(|bytes| Uuid::from_slice(bytes).ok());
                texts.append_option(uuid.map(|uuid| uuid.hyphenated().encode_lower(&mut buffer)));
            }
            return Ok(Arc::new(texts.finish()));
        }
        (DataType::Time64(TimeUnit::Microsecond), DataType::Time32(_)) => {
            let mut times = values.as_primitive::<Time64MicrosecondType>().iter().flatten();
            *cuts_time |= times.any(|time| is_fine_time(time, TimeUnit::Microsecond));
        }
        _ => {}
    }
    adapt(values, wanted)
}
