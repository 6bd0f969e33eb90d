//! Applies `scan.parallelism` and `sink.parallelism`.

use datafusion::error::Result;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::{SCAN_PARALLELISM, SINK_PARALLELISM, parallelism_of};
use rainstorm_core::option::OptionSpec;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};

use crate::lower::Lowering;
use crate::lower::flow::{Distribution, Port};

impl Lowering<'_> {
    /// Returns the number of subtasks that read a table.
    pub(super) fn readers_of(&self, table: &TableDefinition) -> Result<usize> {
        Ok(self.asked_for(table, &SCAN_PARALLELISM)?.unwrap_or(self.parallelism))
    }

    /// Returns the input and the number of the subtasks that write a table. `tasks` is the number
    /// without the option. Rows with the same PRIMARY KEY keep their order.
    pub(super) fn writers_of(
        &self,
        table: &TableDefinition,
        mut port: Port,
        tasks: usize,
    ) -> Result<(Port, usize)> {
        let Some(asked) = self.asked_for(table, &SINK_PARALLELISM)? else {
            let is_alone = table
                .implementation()
                .is_some_and(|it| it.writing().has_one_writer(&table.options));
            return Ok((port, if is_alone { 1 } else { tasks }));
        };
        let key = table.physical_indices(&table.primary_key);
        if port.distribution == Distribution::Forward && !key.is_empty() {
            port.distribution = Distribution::Keys(key);
        }
        Ok((port, asked))
    }

    fn asked_for(&self, table: &TableDefinition, option: &OptionSpec) -> Result<Option<usize>> {
        let refused = |why: String| {
            let message = format!("table '{}': {why}", table.name);
            fail(SqlError::at(SqlErrorCode::InvalidOption, self.span, message))
        };
        let asked = parallelism_of(&table.options, option).map_err(|it| refused(it.to_string()))?;
        let most = self.settings.key_groups;
        match asked {
            Some(asked) if asked > usize::from(most) => Err(refused(format!(
                "option '{}' = '{asked}' exceeds pipeline.max-parallelism, which is {most}",
                option.key
            ))),
            asked => Ok(asked),
        }
    }
}
