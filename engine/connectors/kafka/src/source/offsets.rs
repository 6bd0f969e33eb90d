//! Finds the offsets at which reading starts and ends, and replaces those that a log has lost.

use std::ops::RangeInclusive;

use super::position::Position;
use super::scan::{Bound, Scan};
use crate::client::{
    ClientError, ClientErrorKind, ClientResult, Cluster, EpochOffset, OffsetQuery, PartitionId,
    Settings,
};

const RESET_ADVICE: &str = "set 'properties.auto.offset.reset' to 'earliest' or 'latest'";

/// The offsets at which a partition can be read: from its first message to its end.
pub(super) type LogRange = RangeInclusive<i64>;

/// Returns the range of each partition.
pub(super) fn ranges(cluster: &Cluster, partitions: &[PartitionId]) -> ClientResult<Vec<LogRange>> {
    let starts = cluster.offsets(partitions, OffsetQuery::Earliest)?;
    let ends = cluster.offsets(partitions, OffsetQuery::Latest)?;
    Ok(starts.into_iter().flatten().zip(ends.into_iter().flatten()).map(|(a, b)| a..=b).collect())
}

/// Returns the positions of a new job.
pub(super) fn initial_positions(
    cluster: &Cluster,
    settings: &Settings,
    scan: &Scan,
    partitions: &[PartitionId],
) -> ClientResult<Vec<Position>> {
    let ranges = ranges(cluster, partitions)?;
    let find = |bound| find(cluster, settings, bound, partitions, &ranges);
    let starts = find(&scan.start)?;
    let ends = scan.end.as_ref().map(find).transpose()?;
    // With read_committed, the log may continue beyond the range.
    let is_end_exact = settings
        .get("isolation.level")
        .is_none_or(|it| it.eq_ignore_ascii_case("read_uncommitted"));
    let positions =
        partitions.iter().zip(&ranges).enumerate().map(|(index, (partition, range))| {
            let uncommitted = |advice: &str| {
                let message =
                    format!("the group has committed no offset for {partition}; {advice}");
                ClientError::new(ClientErrorKind::Permanent, message)
            };
            let offset = starts[index].or_else(|| reset_offset(settings, range));
            let offset = offset.ok_or_else(|| {
                uncommitted(&format!("{RESET_ADVICE}, or choose another 'scan.startup.mode'"))
            })?;
            let end = ends.as_ref().map(|ends| {
                ends[index].ok_or_else(|| uncommitted("choose another 'scan.bounded.mode'"))
            });
            let mut position = Position {
                partition: partition.clone(),
                offset,
                epoch: None,
                end: end.transpose()?,
                topic_id: None,
                is_deleted: false,
            };
            let is_stored = matches!(scan.start, Bound::Group | Bound::Specific(_));
            if is_stored && (offset < *range.start() || is_end_exact && offset > *range.end()) {
                // The range may be older than the group's offset.
                let range = self::ranges(cluster, std::slice::from_ref(partition))?.remove(0);
                if !range.contains(&offset) {
                    reset(settings, &mut position, &range, Loss::OutOfRange)?;
                }
            }
            Ok(position)
        });
    let mut positions = positions.collect::<ClientResult<Vec<_>>>()?;
    add_epochs(cluster, &mut positions, &ranges)?;
    Ok(positions)
}

/// Gives leader epochs to the positions that a truncation could overtake before their first message.
fn add_epochs(
    cluster: &Cluster,
    positions: &mut [Position],
    ranges: &[LogRange],
) -> ClientResult<()> {
    let inside = positions.iter_mut().zip(ranges).filter_map(|(position, range)| {
        (position.offset > *range.start() && position.offset <= *range.end()).then_some(position)
    });
    let inside: Vec<_> = inside.collect();
    if inside.is_empty() {
        return Ok(());
    }
    let partitions: Vec<_> = inside.iter().map(|position| position.partition.clone()).collect();
    for (position, epoch) in inside.into_iter().zip(cluster.leader_epochs(&partitions)?) {
        let offset = position.offset;
        position.epoch = epoch.map(|leader_epoch| EpochOffset { offset, leader_epoch });
    }
    Ok(())
}

/// Returns a bound's offset in each partition, or `None` where the group has none.
fn find(
    cluster: &Cluster,
    settings: &Settings,
    bound: &Bound,
    partitions: &[PartitionId],
    ranges: &[LogRange],
) -> ClientResult<Vec<Option<i64>>> {
    Ok(match bound {
        Bound::Earliest => ranges.iter().map(|range| Some(*range.start())).collect(),
        Bound::Latest => ranges.iter().map(|range| Some(*range.end())).collect(),
        Bound::Group => cluster.committed(partitions)?,
        Bound::Timestamp(millis) => {
            let found = cluster.offsets(partitions, OffsetQuery::Timestamp(*millis))?;
            found.into_iter().zip(ranges).map(|(it, range)| it.or(Some(*range.end()))).collect()
        }
        Bound::Specific(offsets) => {
            if let Some(number) = offsets.keys().find(|it| **it as usize >= partitions.len()) {
                let message =
                    format!("the specific offsets name partition {number}, which does not exist");
                return Err(ClientError::new(ClientErrorKind::Missing, message));
            }
            // As in Flink, the other partitions have the group's offset, or else the earliest.
            let committed = if offsets.len() < partitions.len() && has_group(settings) {
                cluster.committed(partitions)?
            } else {
                vec![None; partitions.len()]
            };
            let all = partitions.iter().zip(committed).zip(ranges);
            all.map(|((partition, committed), range)| {
                offsets.get(&partition.number).copied().or(committed).or(Some(*range.start()))
            })
            .collect()
        }
    })
}

pub(super) fn has_group(settings: &Settings) -> bool {
    settings.get("group.id").is_some()
}

/// Why a position cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    OutOfRange,
    /// The log has lost messages before the position. It is unchanged before this offset.
    Truncated(Option<EpochOffset>),
    /// The topic has another id.
    Recreated,
}

/// Moves a lost position as `auto.offset.reset` says, with a warning.
///
/// # Errors
/// If the table does not allow that.
pub(super) fn reset(
    settings: &Settings,
    position: &mut Position,
    range: &LogRange,
    loss: Loss,
) -> ClientResult<()> {
    let (start, end) = (range.start(), range.end());
    // Retention may have removed no more than the markers after the last message.
    if loss == Loss::OutOfRange && position.start().0 < *start && range.contains(&position.offset) {
        position.jump(position.offset);
        return Ok(());
    }
    let cause = match loss {
        Loss::Truncated(kept) => format!(
            "the log was truncated{}, as after an unclean leader election, so it has lost messages \
             that preceded this offset",
            kept.map_or_default(|kept| format!(" at offset {}", kept.offset))
        ),
        Loss::Recreated => {
            "the topic was deleted and created again, or belongs to another cluster".to_owned()
        }
        Loss::OutOfRange if position.offset < *start => format!(
            "the offset is out of range, because retention or a deletion has removed the messages \
             before offset {start}"
        ),
        Loss::OutOfRange => format!(
            "the offset is out of range, because the log ends at offset {end} or was truncated"
        ),
    };
    let problem = format!("{}, offset {}: {cause}", position.partition, position.offset);
    let offset = reset_offset(settings, range).ok_or_else(|| {
        let message = format!("{problem}; to continue without these messages, {RESET_ADVICE}");
        ClientError::new(ClientErrorKind::Permanent, message)
    })?;
    // The messages that remain are unread, so even `latest` must not skip them.
    let offset = match loss {
        Loss::Truncated(Some(kept)) => kept.offset.max(*start),
        Loss::OutOfRange if position.offset >= *start => offset,
        _ => *start,
    };
    tracing::warn!("{problem}; continuing at offset {offset}, as 'auto.offset.reset' allows");
    position.jump(offset);
    if let Loss::Truncated(kept) = loss {
        position.epoch = kept.filter(|kept| kept.offset == offset);
    }
    position.topic_id = None;
    if loss == Loss::Recreated {
        position.end = position.end.map(|own| own.min(*end));
    }
    Ok(())
}

fn reset_offset(settings: &Settings, range: &LogRange) -> Option<i64> {
    match settings.get("auto.offset.reset")?.to_ascii_lowercase().as_str() {
        "earliest" => Some(*range.start()),
        "latest" => Some(*range.end()),
        _ => None,
    }
}
