//! The fast path: decodes the numbers and strings of a row group, also inside structs.
//!
//! The `parquet` crate expands the definition levels of a nested column to a number for each row,
//! and pads the values with NULLs before it filters them. Here the runs of levels become bitmaps,
//! and each value is moved once, to its place among the selected rows.
//!
//! The crate remains the reference. It reads whatever is unusual or invalid, so this module returns
//! `None` and never an error.

mod leaf;
mod placement;
mod runs;
#[cfg(test)]
mod tests;
mod values;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StructArray};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::{DataType, Fields, Schema, SchemaRef};
use bytes::Bytes;
use parquet::basic::Repetition;
use parquet::file::metadata::RowGroupMetaData;
use parquet::schema::types::{SchemaDescriptor, TypePtr};

use self::leaf::Leaf;
use self::placement::selected_nulls;

/// The leaf columns to decode, and the structs around them.
pub(super) struct Layout {
    schema: SchemaRef,
    nodes: Vec<Node>,
    /// The number of each leaf in the file and its type, in order.
    leaves: Vec<(usize, DataType)>,
}

/// A field of the output.
enum Node {
    Leaf,
    /// With the definition level up to which it or a struct around it is NULL, if any.
    Struct(Option<usize>, Fields, Vec<Node>),
}

impl Layout {
    /// Selects some leaves of a file whose Arrow schema is `schema`, if they are all supported.
    pub(super) fn new(schema: &Schema, file: &SchemaDescriptor, leaves: &[usize]) -> Option<Self> {
        let mut walk = Walk { file, wanted: leaves, next: 0, leaves: Vec::new() };
        let (fields, nodes) = walk.fields(schema.fields(), file.root_schema().get_fields(), 0)?;
        let is_complete = !leaves.is_empty() && walk.leaves.len() == leaves.len();
        let schema = Arc::new(Schema::new(fields));
        is_complete.then_some(Self { schema, nodes, leaves: walk.leaves })
    }

    /// Returns the numbers of the leaves, in order.
    pub(super) fn leaves(&self) -> impl Iterator<Item = usize> {
        self.leaves.iter().map(|(leaf, _)| *leaf)
    }

    pub(super) fn has_structs(&self) -> bool {
        self.nodes.iter().any(|node| matches!(node, Node::Struct(..)))
    }

    /// Returns whether the encodings of a row group are supported.
    pub(super) fn supports(&self, group: &RowGroupMetaData) -> bool {
        self.leaves().all(|leaf| group.column(leaf).encodings().all(leaf::is_supported))
    }
}

/// Walks the Arrow schema and the Parquet schema together.
struct Walk<'a> {
    file: &'a SchemaDescriptor,
    wanted: &'a [usize],
    /// The number of the next leaf.
    next: usize,
    leaves: Vec<(usize, DataType)>,
}

impl Walk<'_> {
    fn fields(
        &mut self,
        fields: &Fields,
        stored: &[TypePtr],
        level: usize,
    ) -> Option<(Fields, Vec<Node>)> {
        (fields.len() == stored.len()).then_some(())?;
        let (mut kept, mut nodes) = (Vec::new(), Vec::new());
        for (field, stored) in fields.iter().zip(stored) {
            let leaves = self.next..self.next + count_leaves(stored);
            if !leaves.clone().any(|leaf| self.wanted.contains(&leaf)) {
                self.next = leaves.end;
                continue;
            }
            let info = Some(stored.get_basic_info()).filter(|info| info.has_repetition())?;
            let level = match info.repetition() {
                Repetition::REQUIRED => level,
                Repetition::OPTIONAL => level + 1,
                Repetition::REPEATED => return None,
            };
            match field.data_type() {
                DataType::Struct(parts) if stored.is_group() => {
                    let (parts, inner) = self.fields(parts, stored.get_fields(), level)?;
                    kept.push(
                        field.as_ref().clone().with_data_type(DataType::Struct(parts.clone())),
                    );
                    nodes.push(Node::Struct(level.checked_sub(1), parts, inner));
                }
                data_type if stored.is_primitive() && level <= runs::LEVEL_MAX => {
                    values::Values::new(self.file.column(self.next).physical_type(), data_type)?;
                    self.leaves.push((self.next, data_type.clone()));
                    self.next += 1;
                    kept.push(field.as_ref().clone());
                    nodes.push(Node::Leaf);
                }
                _ => return None,
            }
        }
        Some((kept.into(), nodes))
    }
}

fn count_leaves(stored: &TypePtr) -> usize {
    if stored.is_primitive() { 1 } else { stored.get_fields().iter().map(count_leaves).sum() }
}

/// Decodes a row group from its start.
pub(super) struct GroupDecoder {
    layout: Arc<Layout>,
    leaves: Vec<Leaf>,
}

impl GroupDecoder {
    /// `chunk` returns the bytes of a leaf in the row group.
    pub(super) fn new(
        layout: &Arc<Layout>,
        group: &RowGroupMetaData,
        chunk: impl Fn(usize) -> Option<Bytes>,
    ) -> Option<Self> {
        let rows = usize::try_from(group.num_rows()).ok()?;
        let leaves = layout.leaves.iter();
        let leaves =
            leaves.map(|(leaf, to)| Leaf::new(group.column(*leaf), chunk(*leaf)?, rows, to));
        Some(Self { layout: Arc::clone(layout), leaves: leaves.collect::<Option<_>>()? })
    }

    /// Decodes the next `rows` rows, and returns those that are `selected`, or else all.
    pub(super) fn read(
        &mut self,
        rows: usize,
        selected: Option<&BooleanBuffer>,
    ) -> Option<RecordBatch> {
        let mut leaves = self.leaves.iter_mut().map(|leaf| leaf.read(rows, selected));
        let (columns, _) = assemble(&self.layout.nodes, &mut leaves, selected)?;
        RecordBatch::try_new(Arc::clone(&self.layout.schema), columns).ok()
    }
}

/// Builds the columns of some fields. Also returns the definition levels of their first leaf.
fn assemble(
    nodes: &[Node],
    leaves: &mut impl Iterator<Item = Option<(ArrayRef, Vec<BooleanBuffer>)>>,
    selected: Option<&BooleanBuffer>,
) -> Option<(Vec<ArrayRef>, Vec<BooleanBuffer>)> {
    let (mut columns, mut first) = (Vec::with_capacity(nodes.len()), None);
    for node in nodes {
        let (column, levels) = match node {
            Node::Leaf => leaves.next()??,
            Node::Struct(level, fields, nodes) => {
                let (columns, levels) = assemble(nodes, leaves, selected)?;
                let valid = level.and_then(|level| levels.get(level));
                let nulls = valid.and_then(|valid| selected_nulls(valid, selected));
                let rows = StructArray::try_new(fields.clone(), columns, nulls).ok()?;
                (Arc::new(rows) as ArrayRef, levels)
            }
        };
        columns.push(column);
        first.get_or_insert(levels);
    }
    Some((columns, first?))
}
