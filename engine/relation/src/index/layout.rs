//! The columns of an index's entries.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{FieldRef, Schema, SchemaRef};
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::{Error, Result};

use crate::rows::columns::nullable;

/// The version of the stored form. It is part of each run's name, so a release never meets another's runs.
const VERSION: u32 = 1;

/// The assumed size of a value without a fixed size.
const STRING_BYTES: usize = 48;

/// The hash that names a layout or a file.
pub(super) type Name = u128;

pub(super) fn name_of(parts: &[&str]) -> Name {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(part.as_bytes()).update(&[0]);
    }
    let mut bytes = [0; size_of::<Name>()];
    hasher.finalize_xof().fill(&mut bytes);
    Name::from_le_bytes(bytes)
}

/// What the entries of an index are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The rows and the deletions of a relation, by its key. The newest entry of a key counts.
    Primary,
    /// The indexed columns and the key of each row that was written. An entry may be outdated.
    Secondary,
    /// The weighted rows of a relation without a key. Their sum counts.
    Keyless,
}

/// Some columns of a layout, with a bit for each position. Those without a bit are always included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ColumnSet(pub(super) u128);

impl ColumnSet {
    pub(super) const ALL: Self = Self(u128::MAX);

    fn has(self, position: usize) -> bool {
        self.0.checked_shr(position as u32).is_none_or(|bits| bits & 1 == 1)
    }

    pub(super) fn includes(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

/// One index of one definition of a relation.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) kind: Kind,
    /// The columns of an entry, without its weight. All are nullable.
    pub(super) schema: SchemaRef,
    /// How many of the first columns sort the entries.
    pub(super) sorted: usize,
    pub(super) name: Name,
    /// For a *narrow* layout, the layout with all columns and those that this one has.
    part_of: Option<(Arc<Self>, ColumnSet)>,
}

impl Layout {
    /// Returns the layout that has rows in the order of these columns.
    pub(super) fn new(relation: &Definition, columns: &[usize]) -> Result<Arc<Self>> {
        let (key, fields) = (&relation.key, relation.schema.fields());
        let (kind, mut order) = match () {
            () if key.is_empty() => (Kind::Keyless, columns.to_vec()),
            () if key.starts_with(columns) => (Kind::Primary, key.clone()),
            () => (Kind::Secondary, columns.to_vec()),
        };
        order.extend(key.iter().filter(|it| kind == Kind::Secondary && !columns.contains(it)));
        if order.is_empty() || order.iter().any(|column| fields[*column].data_type().is_nested()) {
            return Err(Error::Invalid(format!("the key of '{}' has no order", relation.name)));
        }
        let others = (0..fields.len()).filter(|it| kind != Kind::Secondary && !order.contains(it));
        let fields = order.iter().copied().chain(others).map(|column| Arc::clone(&fields[column]));
        let schema = nullable(&Arc::new(Schema::new(fields.collect::<Vec<_>>())));
        let mut text = vec![format!("{VERSION} {kind:?} {} {}", order.len(), relation.url())];
        text.extend(schema.fields().iter().map(|it| format!("{} {}", it.name(), it.data_type())));
        let name = name_of(&text.iter().map(String::as_str).collect::<Vec<_>>());
        Ok(Arc::new(Self { kind, schema, sorted: order.len(), name, part_of: None }))
    }

    /// Returns the positions of the sorting columns and of those with these names.
    pub(super) fn columns_for(&self, names: &BTreeSet<String>) -> ColumnSet {
        let fields = self.schema.fields().iter().enumerate().skip(self.sorted);
        let unwanted = fields.filter(|(_, field)| !names.contains(field.name()));
        let bits = unwanted.filter_map(|(position, _)| 1_u128.checked_shl(position as u32));
        ColumnSet(!bits.sum::<u128>())
    }

    /// Returns the layout with only some columns of this whole one.
    pub(super) fn narrow(self: &Arc<Self>, columns: ColumnSet) -> Arc<Self> {
        if columns == ColumnSet::ALL {
            return Arc::clone(self);
        }
        let fields = self.schema.fields().iter().enumerate();
        let fields = fields.filter(|(position, _)| columns.has(*position));
        Arc::new(Self {
            kind: self.kind,
            schema: Arc::new(Schema::new(
                fields.map(|(_, field)| Arc::clone(field)).collect::<Vec<_>>(),
            )),
            sorted: self.sorted,
            name: self.name ^ !columns.0,
            part_of: Some((Arc::clone(self), columns)),
        })
    }

    /// Returns the layout with all columns.
    pub(super) fn whole(self: &Arc<Self>) -> &Arc<Self> {
        self.part_of.as_ref().map_or(self, |(whole, _)| whole)
    }

    pub(super) fn columns(&self) -> ColumnSet {
        self.part_of.as_ref().map_or(ColumnSet::ALL, |(_, columns)| *columns)
    }

    /// Returns whether its runs are stored with only its columns. Those of a key serve queries too.
    pub(super) fn is_stored_narrow(&self) -> bool {
        self.kind == Kind::Keyless && self.part_of.is_some()
    }

    /// Estimates the fraction of a stored block that it keeps.
    pub(super) fn kept_fraction(self: &Arc<Self>) -> f64 {
        let width = |layout: &Self| {
            let bytes =
                |field: &FieldRef| field.data_type().primitive_width().unwrap_or(STRING_BYTES);
            layout.schema.fields().iter().map(bytes).sum::<usize>() as f64
        };
        if self.is_stored_narrow() { 1.0 } else { width(self) / width(self.whole()) }
    }
}
