//! The types that describe the stream properties of a plan node.

use rainstorm_core::graph::{ChangelogMode, Window};
use rainstorm_core::time::Zone;

use super::Firing;

/// One of the three columns of a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowPart {
    Start,
    End,
    Time,
}

impl WindowPart {
    /// Returns the column's offset from the start of a window of this length.
    pub fn after_start_ms(self, length_ms: i64) -> i64 {
        match self {
            Self::Start => 0,
            Self::End => length_ms,
            Self::Time => length_ms - 1,
        }
    }

    /// The parts in the order in which windows add their columns.
    pub const ALL: [Self; 3] = [Self::Start, Self::End, Self::Time];
}

/// The kind of time that a watermark measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeDomain {
    /// Event time.
    Event,
    /// Processing time, for processing-time windows and the operators above them.
    Clock,
}

/// How the bounds of a window are determined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WindowShape {
    /// TUMBLE, HOP or CUMULATE, whose bounds are the same for all rows.
    Aligned(Window),
    /// A session, which ends `gap_ms` after its last row.
    Session { gap_ms: i64 },
}

/// The shape and time domain of windows. Columns of the same kind with equal values denote the same
/// window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowKind {
    pub(crate) window: WindowShape,
    pub(crate) domain: TimeDomain,
    /// The zone whose local times the bounds are. It is UTC for windows over a plain TIMESTAMP.
    pub zone: Zone,
    pub firing: Firing,
}

impl WindowKind {
    /// Returns whether one window column is enough to identify a window.
    pub(crate) fn one_part_names_it(self) -> bool {
        self.length_ms().is_some()
    }

    /// Returns the length of the windows, or `None` if it varies.
    pub fn length_ms(self) -> Option<i64> {
        match self.window {
            WindowShape::Aligned(Window::Tumble { size_ms, .. } | Window::Hop { size_ms, .. }) => {
                Some(size_ms)
            }
            WindowShape::Aligned(Window::Cumulate { .. }) | WindowShape::Session { .. } => None,
        }
    }
}

/// A window that a row belongs to. With cascading windows, a row belongs to several.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RowWindow {
    pub kind: WindowKind,
    /// Distinguishes the windows of one row. It has no other meaning.
    pub(crate) number: usize,
    /// The number of the window whose `window_time` assigned this one. This window contains that
    /// one.
    pub(crate) over: Option<usize>,
}

impl RowWindow {
    /// Returns the window that `window_time` alone identifies. In a time zone that is its own
    /// millisecond, because a window that ends in a skipped hour shares it with another.
    pub(crate) fn of_its_time(self) -> Self {
        if self.kind.zone == Zone::UTC {
            return self;
        }
        let window = WindowShape::Aligned(Window::Tumble { size_ms: 1, offset_ms: 0 });
        Self { kind: WindowKind { window, zone: Zone::UTC, ..self.kind }, ..self }
    }
}

/// A time attribute. Except for `window_start` and processing time, all future rows have values
/// above the watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeColumn {
    /// An event time.
    Event,
    /// PROCTIME().
    Processing,
    /// A column of a window that the row belongs to.
    Window(WindowPart, RowWindow),
    /// A row with an event time among its nested fields, and the hash of that field's path.
    Nested(u64),
}

impl TimeColumn {
    /// Returns the column's time domain, if future rows have values above the watermark.
    pub fn above_watermark(self) -> Option<TimeDomain> {
        match self {
            Self::Event => Some(TimeDomain::Event),
            Self::Window(WindowPart::End | WindowPart::Time, window) => Some(window.kind.domain),
            Self::Window(WindowPart::Start, _) | Self::Processing | Self::Nested(_) => None,
        }
    }

    /// Returns the time domain if the column can assign windows. Of the window columns only
    /// `window_time` can; the start and end are plain data.
    pub(crate) fn assigns_windows(self) -> Option<TimeDomain> {
        self.above_watermark().filter(|_| !matches!(self, Self::Window(WindowPart::End, _)))
    }

    /// Returns the window and the part, if this is a window column.
    pub(crate) fn window(self) -> Option<(WindowPart, RowWindow)> {
        match self {
            Self::Window(part, window) => Some((part, window)),
            Self::Event | Self::Processing | Self::Nested(_) => None,
        }
    }

    /// Returns how the window of this column fires. It is `Once` for any other column.
    pub(super) fn firing(self) -> Firing {
        self.window().map_or(Firing::Once, |(_, window)| window.kind.firing)
    }

    /// Returns the attribute in the output of an operator that updates windows.
    pub(super) fn updating(mut self) -> Self {
        if let Self::Window(_, window) = &mut self {
            window.kind.firing = Firing::Updating;
        }
        self
    }

    /// Returns the zone of the watermark that the column is compared with. Only window bounds are
    /// local times.
    pub(crate) fn zone(self) -> Zone {
        match self {
            Self::Window(WindowPart::Start | WindowPart::End, window) => window.kind.zone,
            _ => Zone::UTC,
        }
    }

    /// Returns whether a window column stays above the watermark while its row waits for the
    /// watermark of `zone`.
    pub(super) fn can_wait_in(self, zone: Zone) -> bool {
        self.zone() == Zone::UTC || self.zone() == zone
    }
}

/// Returns the changelog mode of two merged streams.
pub(super) fn together(one: ChangelogMode, other: ChangelogMode) -> ChangelogMode {
    if one == other { one } else { ChangelogMode::Retract }
}

/// How a node propagates the watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputWatermark {
    /// There is no watermark before the end of the input.
    None,
    /// The watermark passes through unchanged.
    Passes(TimeDomain),
    /// The watermark is held back, because the node emits rows with earlier times.
    Delayed(TimeDomain),
    /// The watermark is held until the input ends.
    HeldToEnd(TimeDomain),
}

impl OutputWatermark {
    /// Returns the watermark's time domain.
    pub fn domain(self) -> Option<TimeDomain> {
        match self {
            Self::None => None,
            Self::Passes(domain) | Self::Delayed(domain) | Self::HeldToEnd(domain) => Some(domain),
        }
    }

    /// Returns the watermark of two merged streams, which is the lower of the two.
    pub(crate) fn least(self, other: Self) -> Self {
        match (self, other) {
            _ if self.domain() != other.domain() => Self::None,
            (Self::HeldToEnd(_), _) | (_, Self::Passes(_)) => self,
            _ => other,
        }
    }
}

/// The state that an operator keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    None,
    /// The open windows, until the watermark passes them.
    OpenWindows,
    /// Rows, until the watermark shows that no match can arrive.
    Interval,
    /// A whole bounded table.
    Table,
    /// One entry per key, indefinitely unless state has a TTL.
    EveryKey,
    /// All rows, indefinitely unless state has a TTL.
    EveryRow,
    /// The top rows of each key, indefinitely unless state has a TTL.
    FirstRows,
}

/// The stream properties of a node's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Properties {
    /// Whether rows can be retracted.
    pub changes: ChangelogMode,
    /// The known unique keys of the current rows. An empty key means that there is at most one row.
    pub upsert_keys: Vec<Vec<usize>>,
    /// The time attribute that each column is, if any.
    pub times: Vec<Option<TimeColumn>>,
    pub watermark: OutputWatermark,
    /// Whether the node itself needs the watermark of its inputs.
    pub waits: bool,
    pub state: State,
    /// Whether the output is bounded.
    pub bounded: bool,
}

impl Properties {
    /// Returns the properties of append-only rows without keys or time attributes.
    pub(crate) fn plain(columns: usize, bounded: bool) -> Self {
        Self {
            changes: ChangelogMode::AppendOnly,
            upsert_keys: Vec::new(),
            times: vec![None; columns],
            watermark: OutputWatermark::None,
            waits: false,
            state: State::None,
            bounded,
        }
    }

    /// Returns the properties after a stateless node that passes rows through.
    pub(crate) fn passed(&self) -> Self {
        Self { waits: false, state: State::None, ..self.clone() }
    }

    /// Returns whether windows over these rows never close. Their bounds are then ordinary columns,
    /// and aggregations by them are updating.
    pub fn keeps_windows_open(&self) -> bool {
        self.changes == ChangelogMode::Retract
            || (!self.bounded && self.watermark == OutputWatermark::None)
    }

    /// Returns the [zone](TimeColumn::zone) of a column.
    pub fn zone_of(&self, column: usize) -> Zone {
        self.times[column].map_or(Zone::UTC, TimeColumn::zone)
    }

    /// Returns the index of the column that holds this part of a window, in the window's zone.
    pub fn window_column(&self, part: WindowPart, window: RowWindow) -> Option<usize> {
        let wanted = Some((part, window.number));
        self.times.iter().position(|time| {
            let found =
                time.filter(|time| time.zone() == window.kind.zone).and_then(TimeColumn::window);
            found.map(|(part, window)| (part, window.number)) == wanted
        })
    }

    /// Returns an unused window number.
    pub(crate) fn next_window(&self) -> usize {
        let windows = self.times.iter().filter_map(|time| time.and_then(TimeColumn::window));
        windows.map(|(_, window)| window.number + 1).max().unwrap_or(0)
    }

    /// Returns whether a window contains another, which then ends no later.
    pub(crate) fn contains(&self, outer: RowWindow, inner: usize) -> bool {
        let windows = || self.times.iter().filter_map(|time| time.and_then(TimeColumn::window));
        let mut next = Some(outer);
        while let Some(window) = next {
            if window.number == inner {
                return true;
            }
            let over = window.over;
            next = windows().map(|(_, window)| window).find(|window| Some(window.number) == over);
        }
        outer.over == Some(inner)
    }
}

/// The kind of output that the consumer of a query needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Results {
    /// Every change, as it happens.
    Changes,
    /// Only the final rows if the input is bounded, because the consumer cannot handle retractions.
    Final,
}
