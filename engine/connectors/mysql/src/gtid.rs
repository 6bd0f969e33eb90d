//! Sets of transactions, in MySQL's text of global transaction identifiers (GTIDs).
//!
//! A GTID is `origin:number`. The origin is a server's UUID, which `:tag` may follow.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use mysql_async::Sid;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use crate::error::permanent;

/// The numbers of each origin, as ascending ranges that do not touch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct GtidSet(BTreeMap<String, Vec<Range<u64>>>);

fn split(gtid: &str) -> Option<(&str, u64)> {
    let (origin, number) = gtid.rsplit_once(':')?;
    Some((origin, number.parse().ok()?))
}

impl GtidSet {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let mut set = Self::default();
        for of_server in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let malformed = || permanent(format!("'{of_server}' is not a set of GTIDs"));
            let (server, parts) = of_server.split_once(':').ok_or_else(malformed)?;
            let mut origin = server.to_owned();
            for part in parts.split(':') {
                if !part.starts_with(|first: char| first.is_ascii_digit()) {
                    origin = format!("{server}:{part}");
                    continue;
                }
                let (first, last) = part.split_once('-').unwrap_or((part, part));
                match (first.parse::<i64>(), last.parse::<i64>()) {
                    (Ok(first), Ok(last)) if first <= last => {
                        set.add(&origin, first as u64..last as u64 + 1);
                    }
                    _ => return Err(malformed()),
                }
            }
        }
        Ok(set)
    }

    fn add(&mut self, origin: &str, mut new: Range<u64>) {
        let Some(ranges) = self.0.get_mut(origin) else {
            self.0.insert(origin.to_owned(), vec![new]);
            return;
        };
        let first = ranges.partition_point(|range| range.end < new.start);
        let end = ranges.partition_point(|range| range.start <= new.end);
        for touched in &ranges[first..end] {
            new = new.start.min(touched.start)..new.end.max(touched.end);
        }
        ranges.splice(first..end, [new]);
    }

    pub(crate) fn insert(&mut self, gtid: &str) {
        if let Some((origin, number)) = split(gtid) {
            self.add(origin, number..number + 1);
        }
    }

    pub(crate) fn contains(&self, gtid: &str) -> bool {
        split(gtid).is_some_and(|(origin, number)| {
            self.0.get(origin).is_some_and(|ranges| ranges.iter().any(|it| it.contains(&number)))
        })
    }

    /// Returns the transactions that `other` lacks.
    pub(crate) fn without(&self, other: &Self) -> Self {
        let mut rest = Self::default();
        for (origin, ranges) in &self.0 {
            let removed = other.0.get(origin).map_or(&[][..], Vec::as_slice);
            for Range { mut start, end } in ranges.iter().cloned() {
                for gap in removed.iter().take_while(|gap| gap.start < end) {
                    if start < gap.start {
                        rest.add(origin, start..gap.start);
                    }
                    start = start.max(gap.end);
                }
                if start < end {
                    rest.add(origin, start..end);
                }
            }
        }
        rest
    }

    pub(crate) fn covers(&self, other: &Self) -> bool {
        other.without(self).0.is_empty()
    }

    /// Returns the number of transactions.
    pub(crate) fn count(&self) -> u64 {
        self.0.values().flatten().map(|range| range.end - range.start).sum()
    }

    fn parts(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(origin, ranges)| {
            let ranges = ranges.iter().map(|range| match range.end - 1 {
                last if last == range.start => last.to_string(),
                last => format!("{}-{last}", range.start),
            });
            format!("{origin}:{}", ranges.collect::<Vec<_>>().join(":"))
        })
    }

    /// Returns the set as a request for the log has it.
    pub(crate) fn sids(&self) -> Result<Vec<Sid<'static>>> {
        self.parts().map(|part| part.parse().map_err(permanent)).collect()
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.parts().collect::<Vec<_>>().join(","))
    }
}

impl From<GtidSet> for String {
    fn from(set: GtidSet) -> Self {
        set.to_string()
    }
}

impl TryFrom<String> for GtidSet {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        Self::parse(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(text: &str) -> GtidSet {
        GtidSet::parse(text).unwrap()
    }

    #[test]
    fn tags_are_origins_of_their_own() {
        let tagged = set("a:1-3:7:blue:1-2:red:5,\nb:9");
        assert_eq!(tagged.to_string(), "a:1-3:7,a:blue:1-2,a:red:5,b:9");
        assert!(tagged.contains("a:red:5") && !tagged.contains("a:5"));
        assert_eq!(set(&tagged.to_string()), tagged);
    }

    #[test]
    fn an_insertion_joins_the_ranges_that_it_touches() {
        let mut gtids = set("a:1-3:5-6:9");
        for gtid in ["a:4", "a:2", "a:11", "a:8"] {
            gtids.insert(gtid);
        }
        assert_eq!(gtids.to_string(), "a:1-6:8-9:11");
    }

    #[test]
    fn a_difference_keeps_the_gaps_of_the_other_set() {
        let rest = set("a:1-10:20-30,b:1").without(&set("a:1-2:5:9-22:40,c:1"));
        assert_eq!(rest.to_string(), "a:3-4:6-8:23-30,b:1");
        assert!(set("a:1-9").covers(&set("a:2:9")) && !set("a:1-4:6-9").covers(&set("a:4-6")));
    }

    #[test]
    fn damaged_text_is_refused() {
        for text in ["a", "a:3-1", "a:1-x"] {
            assert!(GtidSet::parse(text).is_err(), "{text}");
        }
    }
}
