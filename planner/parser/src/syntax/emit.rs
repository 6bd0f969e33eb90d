//! The EMIT and ALLOW LATENESS clauses of a query.
//!
//! sqlparser's `Query` has no field for them, so they travel as the text of `FOR XML PATH('…')`.

use rainstorm_core::graph::WindowUpdates;
use sqlparser::ast::{ForClause, ForXml, Query};

/// When the windows of a query emit their results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EmitClause {
    /// EMIT ON WINDOW CLOSE.
    OnClose,
    /// EMIT CHANGES, ALLOW LATENESS, or both.
    Updates(WindowUpdates),
}

const ON_CLOSE: &str = "emit on window close";
const UPDATES: &str = "emit updates ";

impl EmitClause {
    /// Returns the clause of a query.
    pub fn of(query: &Query) -> Option<Self> {
        let Some(ForClause::Xml { for_xml: ForXml::Path(Some(text)), .. }) = &query.for_clause
        else {
            return None;
        };
        if text == ON_CLOSE {
            return Some(Self::OnClose);
        }
        let (is_early, lateness_ms) = text.strip_prefix(UPDATES)?.split_once(' ')?;
        let lateness_ms = lateness_ms.parse().ok().filter(|length| *length >= 0)?;
        Some(Self::Updates(WindowUpdates { is_early: is_early.parse().ok()?, lateness_ms }))
    }

    /// Returns the text that [`of`](Self::of) reads.
    pub(crate) fn encode(self) -> String {
        match self {
            Self::OnClose => ON_CLOSE.to_owned(),
            Self::Updates(WindowUpdates { is_early, lateness_ms }) => {
                format!("{UPDATES}{is_early} {lateness_ms}")
            }
        }
    }
}
