//! The columns of an index's entries.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::{Error, Result};

use crate::rows::columns::nullable;

/// The version of the stored form. It is part of each run's name, so a release never meets another's runs.
const VERSION: u32 = 1;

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

/// One index of one definition of a relation.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) kind: Kind,
    /// The columns of an entry, without its weight. All are nullable.
    pub(super) schema: SchemaRef,
    /// How many of the first columns sort the entries.
    pub(super) sorted: usize,
    pub(super) name: Name,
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
        Ok(Arc::new(Self { kind, schema, sorted: order.len(), name }))
    }
}
