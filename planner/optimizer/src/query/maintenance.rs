//! Plans the statements that maintain the stored data of a table.

use rainstorm_binder::context::QueryContext;
use rainstorm_binder::inspect::check_sink;
use rainstorm_catalog::{TableDefinition, stored_sink_of};
use rainstorm_core::connector::maintenance::{Maintenance, PartitionSpec};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, suggest, unplanned, unsupported};
use rainstorm_parser::syntax::MaintenanceClause;
use sqlparser::ast::{Expr, Ident};
use sqlparser::tokenizer::Span;

use super::assign::partition_value;
use crate::diagnose::from_datafusion;
use crate::steps::Step;

/// Plans a statement on a table, whose name is at `span`.
///
/// # Errors
/// If the table is not one of files, or a PARTITION clause does not fit it.
pub fn plan_maintenance(
    context: QueryContext<'_>,
    table: &TableDefinition,
    clause: &MaintenanceClause,
    span: Span,
) -> Result<Step, SqlErrors> {
    let (statement, needs_partitions) = match clause {
        MaintenanceClause::Compact => ("ALTER TABLE … COMPACT", false),
        MaintenanceClause::DropPartitions { .. } => ("ALTER TABLE … DROP PARTITION", true),
        MaintenanceClause::ShowPartitions(_) => ("SHOW PARTITIONS", true),
        MaintenanceClause::Truncate => ("TRUNCATE", false),
        MaintenanceClause::Repair => ("ALTER TABLE … REPAIR", false),
        _ => return Err(unplanned().into()),
    };
    let TableDefinition { name, connector, .. } = table;
    if !table.implementation().is_some_and(|connector| connector.files().can_maintain()) {
        let message =
            format!("{statement} of a table with connector '{connector}' is not supported");
        return Err(unsupported(span, message).with_help("it applies to tables of files").into());
    }
    if needs_partitions && table.partitioned_by.is_empty() {
        let message = format!("table '{name}' is not partitioned");
        return Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message).into());
    }
    let spec = |values: &Vec<(Ident, Expr)>| partition_spec(context, table, values);
    let operation = match clause {
        MaintenanceClause::Compact => Maintenance::Compact,
        MaintenanceClause::DropPartitions { partitions, if_exists } => {
            Maintenance::DropPartitions {
                partitions: partitions.iter().map(spec).collect::<Result<_, _>>()?,
                if_exists: *if_exists,
            }
        }
        MaintenanceClause::ShowPartitions(values) => Maintenance::ShowPartitions(spec(values)?),
        MaintenanceClause::Truncate => Maintenance::Truncate,
        MaintenanceClause::Repair => Maintenance::Repair,
        _ => return Err(unplanned().into()),
    };
    let sink = stored_sink_of(table);
    check_sink(&sink, span).map_err(|error| from_datafusion(&error, span))?;
    Ok(Step::Maintain(Box::new(sink), operation))
}

fn partition_spec(
    context: QueryContext<'_>,
    table: &TableDefinition,
    values: &[(Ident, Expr)],
) -> Result<PartitionSpec, SqlErrors> {
    let columns = || table.columns.iter().filter(|it| table.partitioned_by.contains(&it.name));
    let mut spec = PartitionSpec::new();
    for given in values {
        let Ident { value: name, span, .. } = &given.0;
        let exact = columns().find(|it| it.name == *name);
        let Some(column) =
            exact.or_else(|| columns().find(|it| it.name.eq_ignore_ascii_case(name)))
        else {
            let message = format!("the table is not PARTITIONED BY '{name}'");
            let error = SqlError::at(SqlErrorCode::InvalidStatement, *span, message);
            let known = table.partitioned_by.iter().map(String::as_str);
            return Err(error.with_suggestion(suggest(name, known)).into());
        };
        if spec.iter().any(|(known, _)| *known == column.name) {
            let message = format!("column '{name}' is given twice in PARTITION");
            return Err(SqlError::at(SqlErrorCode::Ambiguous, *span, message).into());
        }
        spec.push((column.name.clone(), partition_value(context, table, column, given)?));
    }
    Ok(spec)
}
