//! Counts the late rows of a chain across restarts, because a result lacks them permanently.

use rainstorm_core::Result;
use rainstorm_core::format::notes::InputNotes;

use super::{Chain, Link};
use crate::operator::OperatorContext;
use crate::state::{EventTimeStatus, StateReader, StateTable, TaskList};

/// Reads the late rows of an operator from its state. The first subtask takes over those of all.
pub(super) fn restored(
    tables: Option<&[StateTable]>,
    context: &OperatorContext,
) -> Result<EventTimeStatus> {
    let lists = tables
        .unwrap_or_default()
        .iter()
        .filter(|table| context.subtask == 0 && TaskList::includes(table));
    let state = StateReader::new(lists.cloned().collect(), context.key_groups.clone());
    let sum = |column| TaskList::LateRows.sum(&state, column).map(|sum| sum.unwrap_or(0) as u64);
    Ok(EventTimeStatus { late_rows: sum(0)?, partly_late_rows: sum(1)?, next_window_end: None })
}

impl Link {
    fn event_time(&self) -> EventTimeStatus {
        let mut status = self.restored_late;
        status += self.operator.event_time();
        status
    }

    /// Returns the list with the operator's late rows, if it has had any.
    pub(super) fn late_rows_table(&self) -> Result<Option<StateTable>> {
        let status = self.event_time();
        let row = [status.late_rows as i64, status.partly_late_rows as i64];
        (row != [0, 0]).then(|| TaskList::LateRows.table(&row)).transpose()
    }
}

impl Chain {
    pub(crate) fn event_time(&self) -> EventTimeStatus {
        let mut status = EventTimeStatus::default();
        self.links.iter().for_each(|link| status += link.event_time());
        status
    }

    /// Returns the warnings of the operators about their input.
    pub(crate) fn notes(&self) -> impl Iterator<Item = &InputNotes> {
        self.links.iter().map(|link| &link.output.notes).filter(|notes| !notes.is_empty())
    }
}
