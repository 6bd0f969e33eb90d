//! When windows emit their results: the policy of a query, and the plans that cannot follow it.

use std::fmt;

use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_core::graph::{ChangelogMode, WindowUpdates};

use super::check::refuse;
use super::{Derived, JoinMethod, SessionTable, TopN, WindowTable, node_of};

/// The EMIT policy of a windowing table function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EmitPolicy {
    /// A window fires once if a watermark closes it, and is updated otherwise.
    Unspecified,
    /// A window fires once. With `is_result`, the whole plan must be append-only.
    OnClose { is_result: bool },
    /// A window is updated while it is open, or corrected after it has fired.
    Updates(WindowUpdates),
}

impl EmitPolicy {
    /// Returns the policy of a node, or `None` if it is not a windowing table function.
    pub fn of(plan: &LogicalPlan) -> Option<Self> {
        let of_aligned = node_of::<WindowTable>(plan).map(|table| table.emit);
        of_aligned.or_else(|| node_of::<SessionTable>(plan).map(|table| table.emit))
    }

    /// Returns when results change, or `None` if they never do.
    pub fn updates(self) -> Option<WindowUpdates> {
        match self {
            Self::Updates(updates) if updates.is_early || updates.lateness_ms > 0 => Some(updates),
            _ => None,
        }
    }

    /// Returns whether open windows have results.
    pub fn is_early(self) -> bool {
        self.updates().is_some_and(|updates| updates.is_early)
    }

    /// Appends the policy to a line of EXPLAIN.
    pub(super) fn explain(self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.updates().map_or(Ok(()), |updates| write!(f, ", {updates}"))
    }
}

/// How the next operator that groups rows by a window emits its results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Firing {
    /// Once, when the watermark reaches the end of the window.
    Once,
    /// As the query asks. The rows have not waited for their window yet, and may be behind the watermark.
    Requested(WindowUpdates),
    /// With each change of the rows. An operator below holds the watermark back until the window closes.
    Updating,
}

impl Firing {
    /// Returns when the results of the operator change, or `None` if they never do.
    pub fn updates(self) -> Option<WindowUpdates> {
        match self {
            Self::Once => None,
            Self::Requested(updates) => Some(updates),
            Self::Updating => Some(WindowUpdates::OF_INPUT),
        }
    }

    /// Returns whether a watermark closes the window if its rows have this changelog mode.
    pub(super) fn closes(self, rows: ChangelogMode) -> bool {
        rows == ChangelogMode::AppendOnly || self == Self::Updating
    }
}

/// Rejects a node of the plan `root` that cannot follow the policy of its windows.
pub(super) fn check(node: &Derived<'_>, root: &Derived<'_>) -> Result<()> {
    let unsupported = |what: &str, help| refuse(format!("{what} is not supported"), help);
    match (node.plan, node.inputs.as_slice()) {
        (plan, [input]) if let Some(EmitPolicy::OnClose { is_result }) = EmitPolicy::of(plan) => {
            let is_by_clock =
                node_of::<WindowTable>(plan).is_some_and(|table| table.time.is_none());
            if input.properties.keeps_windows_open() && !is_by_clock {
                let help = match input.properties.changes {
                    ChangelogMode::AppendOnly => {
                        "no watermark closes these windows: declare WATERMARK FOR their time, or remove the clause"
                    }
                    ChangelogMode::Retract => {
                        "rows of any age can change, so these windows never close: read an append-only table, or remove the clause"
                    }
                };
                return unsupported("EMIT ON WINDOW CLOSE over this input", help);
            }
            if is_result && root.properties.changes == ChangelogMode::Retract {
                let help = "group by window_start and window_end, or remove the clause";
                return unsupported("EMIT ON WINDOW CLOSE of an updating result", help);
            }
            Ok(())
        }
        (plan, _)
            if node_of::<SessionTable>(plan)
                .is_some_and(|table| table.is_of_lines && table.emit.updates().is_some()) =>
        {
            unsupported(
                "EMIT CHANGES or ALLOW LATENESS for sessions of a changelog",
                "sessions of a table without a WATERMARK are always updated",
            )
        }
        (plan, [input])
            if let Some(top) = node_of::<TopN>(plan)
                && let Some((.., window)) = top.window(&input.properties)
                && window.kind.firing.updates().is_some_and(|updates| !updates.is_early) =>
        {
            unsupported("ALLOW LATENESS alone for the top rows of a window", "add EMIT CHANGES")
        }
        (LogicalPlan::Join(join), [left, right])
            if let JoinMethod::Window(pairs) =
                JoinMethod::of(join, &left.properties, &right.properties)?
                && [pairs.left, pairs.right]
                    .iter()
                    .any(|window| window.kind.firing != Firing::Once) =>
        {
            unsupported(
                "EMIT CHANGES or ALLOW LATENESS for a window join",
                "an interval join emits each match at once",
            )
        }
        _ => Ok(()),
    }
}
