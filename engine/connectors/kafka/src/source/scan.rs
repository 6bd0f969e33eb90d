//! The options that say where reading starts and ends.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionSubject, Options};

use crate::options::scan::{
    BOUNDED_MODE, BOUNDED_OFFSETS, BOUNDED_TIMESTAMP, DISCOVERY_INTERVAL, STARTUP_MODE,
    STARTUP_OFFSETS, STARTUP_TIMESTAMP,
};
use crate::table::{KafkaTable, TableKind};

/// A place in each partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Bound {
    Earliest,
    Latest,
    Group,
    Timestamp(i64),
    /// Offsets by partition number.
    Specific(BTreeMap<i32, i64>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Scan {
    pub(super) start: Bound,
    pub(super) end: Option<Bound>,
    pub(super) discovery_interval: Option<Duration>,
}

/// Checks the scan options of a table that may only be written, and returns whether it is bounded.
pub(crate) fn validate(table: &KafkaTable) -> OptionResult<bool> {
    Ok(Scan::parse(table)?.end.is_some())
}

impl Scan {
    pub(super) fn parse(table: &KafkaTable) -> OptionResult<Self> {
        let start = match table.kind {
            TableKind::Plain => {
                bound(table, [&STARTUP_MODE, &STARTUP_OFFSETS, &STARTUP_TIMESTAMP])?
            }
            TableKind::Upsert => None,
        };
        let end = bound(table, [&BOUNDED_MODE, &BOUNDED_OFFSETS, &BOUNDED_TIMESTAMP])?;
        let interval = table.options.duration(&DISCOVERY_INTERVAL)?;
        let discovery_interval = interval.filter(|interval| !interval.is_zero() && end.is_none());
        Ok(Self { start: start.unwrap_or(Bound::Earliest), end, discovery_interval })
    }

    /// Checks what only a table that is read needs.
    pub(super) fn check_group(&self, table: &KafkaTable) -> OptionResult<()> {
        let mode = match (&self.start, &self.end) {
            _ if table.properties.written("group.id").is_some_and(|it| !it.is_empty()) => {
                return Ok(());
            }
            (Bound::Group, _) => STARTUP_MODE,
            (_, Some(Bound::Group)) => BOUNDED_MODE,
            _ => return Ok(()),
        };
        let default = if table.options.is_set(&mode) { "" } else { ", the default," };
        let message = format!(
            "'{}' = 'group-offsets'{default} needs the option 'properties.group.id'; set it, or \
             choose another mode, such as 'earliest-offset' or 'latest-offset'",
            mode.key
        );
        Err(OptionError::new(OptionSubject::MissingKey("properties.group.id".to_owned()), message))
    }
}

fn bound(table: &KafkaTable, specs: [&OptionSpec; 3]) -> OptionResult<Option<Bound>> {
    let [mode, offsets, timestamp] = specs;
    let options = &table.options;
    let word = options.choice(mode)?.unwrap_or_default();
    let owner = format!("'{}' = '{word}'", mode.key);
    Ok(Some(match word {
        "earliest-offset" => Bound::Earliest,
        "latest-offset" => Bound::Latest,
        "group-offsets" => Bound::Group,
        "timestamp" => {
            let millis = options.required(timestamp, &owner)?.trim().parse().ok();
            let invalid = || options.invalid(timestamp, "milliseconds since 1970");
            Bound::Timestamp(millis.filter(|millis| *millis >= 0).ok_or_else(invalid)?)
        }
        "specific-offsets" => {
            options.required(offsets, &owner)?;
            if table.topics.single().is_none() {
                return Err(options.error(offsets, "needs a table with exactly one topic"));
            }
            Bound::Specific(specific_offsets(options, offsets)?)
        }
        _ => return Ok(None),
    }))
}

fn specific_offsets(options: &Options, spec: &OptionSpec) -> OptionResult<BTreeMap<i32, i64>> {
    let pair = |item: &str| {
        let item: String = item.split_whitespace().collect();
        let (partition, offset) = item.strip_prefix("partition:")?.split_once(",offset:")?;
        Some((partition.parse().ok()?, offset.parse().ok()?)).filter(|(p, o)| *p >= 0 && *o >= 0)
    };
    let items = options.list(spec);
    let offsets: Option<BTreeMap<i32, i64>> = items.iter().copied().map(pair).collect();
    offsets.filter(|offsets| !offsets.is_empty() && offsets.len() == items.len()).ok_or_else(|| {
        options.invalid(
            spec,
            "each partition once, as in 'partition:0,offset:42;partition:1,offset:7'",
        )
    })
}
