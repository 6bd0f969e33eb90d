//! Reads the result of one query in batches.

use std::time::Duration;

use arrow::array::ArrayRef;
use mysql_async::prelude::Queryable;
use mysql_async::{BinaryProtocol, QueryResult, Row};
use rainstorm_core::Result;
use rainstorm_core::connector::RejectedRow;
use rainstorm_core::connector::upstream::{KeyRange, Misfit};
use rainstorm_core::time::ClockRef;

use super::range;
use crate::connection::{Connection, within};
use crate::error::{of_client, permanent};
use crate::table::Table;
use crate::types::{BuiltRows, Cell, Column, RowBuilder};

/// How long the server may take for the rows of one batch.
const BATCH_TIMEOUT: Duration = Duration::from_mins(2);

pub(crate) struct ScannedRows {
    pub(crate) columns: Vec<ArrayRef>,
    pub(crate) count: usize,
    pub(crate) rejected: Vec<RejectedRow>,
    pub(crate) misfits: Vec<Misfit>,
    pub(crate) altered: Vec<Misfit>,
    /// The key of the last row, if the table has one.
    pub(crate) last_key: Option<String>,
}

pub(crate) struct Scan<'a> {
    result: QueryResult<'a, 'static, BinaryProtocol>,
    has_unread_rows: &'a mut bool,
    clock: ClockRef,
    table: &'a Table,
    /// The present form of the table's columns.
    columns: Vec<Column>,
    builder: RowBuilder,
}

impl<'a> Scan<'a> {
    pub(super) async fn start(
        connection: &'a mut Connection,
        has_unread_rows: &'a mut bool,
        table: &'a Table,
        columns: Vec<Column>,
        range: &KeyRange,
    ) -> Result<Self> {
        let (query, clock) = (range::query(table, &columns, range)?, connection.clock.clone());
        *has_unread_rows = true;
        // Only a prepared statement returns every digit of a FLOAT.
        let started = connection.client.exec_iter(query, ());
        let result =
            within(&clock, BATCH_TIMEOUT, async { started.await.map_err(of_client) }).await?;
        Ok(Self { result, has_unread_rows, clock, table, columns, builder: table.builder() })
    }

    pub(crate) async fn next(&mut self) -> Result<Option<ScannedRows>> {
        let last = within(&self.clock.clone(), BATCH_TIMEOUT, self.fill()).await?;
        let Some(last) = last else { return Ok(None) };
        let key = range::encode_key(self.table.key(), &self.columns, &cells(&last, &self.columns)?);
        let count = self.builder.rows();
        let BuiltRows { columns, rejected, misfits, altered } = self.builder.finish()?;
        Ok(Some(ScannedRows { columns, count, rejected, misfits, altered, last_key: key }))
    }

    /// Reads until the batch is full, and returns its last row.
    async fn fill(&mut self) -> Result<Option<Row>> {
        let mut last = None;
        while *self.has_unread_rows && !self.builder.is_full() {
            match self.result.next().await.map_err(of_client)? {
                Some(row) => {
                    self.builder.push(&cells(&row, &self.columns)?, false).map_err(permanent)?;
                    last = Some(row);
                }
                None => *self.has_unread_rows = false,
            }
        }
        Ok(last)
    }
}

fn cells<'a>(row: &'a Row, columns: &[Column]) -> Result<Vec<Cell<'a>>> {
    let mut cells = Vec::with_capacity(columns.len());
    for (index, column) in columns.iter().enumerate() {
        let cell = row.as_ref(index).and_then(|value| Cell::of_result(value, column));
        let malformed = || permanent(format!("a value of column '{}' is malformed", column.name));
        cells.push(cell.ok_or_else(malformed)?);
    }
    Ok(cells)
}
