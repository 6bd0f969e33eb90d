//! Selects the files of a table by the values of its partition columns.

use arrow::datatypes::{FieldRef, Schema};
use datafusion::common::ScalarValue;
use rainstorm_core::connector::maintenance::PartitionSpec;
use rainstorm_core::{Error, Result};

use crate::partition::partitioner::{folders_of, partition_folder};
use crate::partition::values;

/// Stands for NULL in the name of a partition, as in Flink.
const DEFAULT_NAME: &str = "__DEFAULT_PARTITION__";

/// The folders of some or all partition columns, spelled as a writer spells them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Partition(Vec<String>);

impl Partition {
    /// Returns whether the other partition has all values of this one.
    pub(super) fn selects(&self, other: &Self) -> bool {
        self.0.iter().all(|folder| other.0.contains(folder))
    }

    /// Returns a name such as `dt=2026-01-01/hr=10`, without escapes.
    pub(super) fn name(&self) -> String {
        let path = format!("{}/", self.0.join("/"));
        let pairs = values(&path).map(|(column, value)| {
            format!("{column}={}", value.as_deref().unwrap_or(DEFAULT_NAME))
        });
        pairs.collect::<Vec<_>>().join("/")
    }
}

/// The partition columns of a table.
#[derive(Debug)]
pub(super) struct PartitionColumns {
    table: String,
    columns: Vec<FieldRef>,
}

impl PartitionColumns {
    pub(super) fn new(table: &str, schema: &Schema, partition_by: &[usize]) -> Self {
        let columns = partition_by.iter().map(|index| schema.fields()[*index].clone()).collect();
        Self { table: table.to_owned(), columns }
    }

    /// Returns the partition of a file, or `None` if its folders lack a column.
    pub(super) fn of_file(&self, file: &str) -> Option<Partition> {
        folders_of(file, &self.columns).map(Partition)
    }

    /// Returns the folders that a statement names.
    pub(super) fn of_spec(&self, spec: &PartitionSpec) -> Result<Partition> {
        let table = &self.table;
        if self.columns.is_empty() {
            return Err(Error::Invalid(format!("table '{table}' is not partitioned")));
        }
        let of_value = |(name, value): &(String, ScalarValue)| {
            if !self.columns.iter().any(|column| column.name() == name) {
                let text = format!("'{name}' is not a partition column of table '{table}'");
                return Err(Error::Invalid(text));
            }
            let invalid = |error| Error::Invalid(format!("invalid value of '{name}': {error}"));
            partition_folder(name, &value.to_array().map_err(invalid)?)
        };
        spec.iter().map(of_value).collect::<Result<_>>().map(Partition)
    }
}
