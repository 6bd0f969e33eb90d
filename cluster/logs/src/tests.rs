//! Tests that searching segments finds the same as searching plain lines.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use regex::RegexBuilder;

use crate::record::{Level, Record, Text};
use crate::search::pattern::Pattern;
use crate::search::query::{Query, Selection};
use crate::search::{Found, Search};
use crate::storage::block::{Block, Builder};
use crate::storage::part::Part;
use crate::storage::segment::{self, Segment};

/// Generates a record from a small vocabulary.
pub(crate) fn record() -> impl Strategy<Value = Record> {
    let word = prop_oneof![
        Just("checkpoint"),
        Just("checked"),
        Just("Flights"),
        Just("flights"),
        Just("a\nb"),
        Just("é"),
        Just(""),
    ];
    let fields =
        vec((prop_oneof![Just("job_id"), Just("operator"), Just("x")], word.clone()), 0..3);
    let target = prop_oneof![Just("one"), Just("two"), Just("")];
    (0..50_i64, 0..5_usize, target, vec(word, 0..4), fields).prop_map(
        |(time_us, level, target, words, fields)| {
            let mut text = Text::new(format_args!("{}", words.join(" ")));
            for (name, value) in fields {
                text.add(name, format_args!("{value}"));
            }
            Record { time_us, level: Level::ALL[level], target: target.into(), text }
        },
    )
}

fn pattern() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec![
        "",
        "^$",
        "check",
        "checkpoint",
        "point$",
        "^check",
        "flights",
        "(?i)FLIGHTS",
        "e[^x]*f",
        "[^a]{9}",
        r"\bchecked\b",
        "job_id=flights",
        "checkpoint.*flights|é",
        "(check)+ed",
        r"\Aa",
        r"b\z",
        "x*",
        r"\n",
    ])
}

/// A query, with the text of its pattern.
fn query() -> impl Strategy<Value = (Query, Option<&'static str>)> {
    let job = option::of(Just("flights".to_owned()));
    let selection = (0..5_usize, option::of(0..50_i64), option::of(0..50_i64), job);
    let around = prop_oneof![Just((0, 0)), (0..3_usize, 0..3_usize)];
    (selection, option::of(pattern()), any::<bool>(), around).prop_map(
        |((level, since, until, job), text, is_inverted, (before, after))| {
            let selection = Selection {
                level: Level::ALL[level],
                since_us: since.unwrap_or(i64::MIN),
                until_us: until.unwrap_or(i64::MAX),
                job,
                operator: None,
            };
            let pattern = text.map(|text| Pattern::new(text, false).unwrap());
            (Query { selection, pattern, is_inverted, before, after }, text)
        },
    )
}

/// Searches plain lines, and returns each result's position and whether it matches.
fn plainly(lines: &[Record], query: &Query, text: Option<&str>, last: usize) -> Vec<(usize, bool)> {
    let regex =
        text.map(|text| RegexBuilder::new(text).dot_matches_new_line(true).build().unwrap());
    let Selection { level, since_us, until_us, job, .. } = &query.selection;
    let selected: Vec<_> = (0..lines.len())
        .filter(|at| {
            let line = &lines[*at];
            line.level <= *level
                && line.time_us >= *since_us
                && line.time_us < *until_us
                && job.as_deref().is_none_or(|job| line.text.field("job_id") == Some(job))
        })
        .collect();
    let matches = (0..selected.len()).filter(|place| {
        let line = lines[selected[*place]].text.line();
        regex.as_ref().is_none_or(|regex| regex.is_match(line)) != query.is_inverted
    });
    let mut matches: BTreeSet<_> = matches.collect();
    while matches.len() > last {
        matches.pop_first();
    }
    let is_near = |place: usize| {
        matches
            .iter()
            .any(|at| (at.saturating_sub(query.before)..=at + query.after).contains(&place))
    };
    let shown = (0..selected.len()).filter(|place| is_near(*place));
    shown.map(|place| (selected[place], matches.contains(&place))).collect()
}

fn blocks(lines: &[Record], size: usize) -> Vec<Block> {
    let mut first = 100;
    let make = |lines: &[Record]| {
        let mut builder = Builder::new("node".into());
        for line in lines {
            builder.push(line.into());
        }
        let block = builder.take(first).unwrap();
        first += lines.len() as u64;
        block
    };
    lines.chunks(size).map(make).collect()
}

/// Creates a log of complete segments, an open one, and lines in memory.
fn parts(lines: &[Record]) -> Vec<Part> {
    let blocks = blocks(lines, 3);
    let third = blocks.len() / 3;
    let mut parts = Vec::new();
    for some in blocks[..third].chunks(2) {
        parts.push(Part::Fetched("a".into(), segment::encode(some).unwrap().into()));
    }
    let open: Vec<_> = blocks[third..2 * third].iter().map(segment::addition).collect();
    parts.push(Part::Fetched("b".into(), [segment::MAGIC, &open.concat()].concat().into()));
    parts.extend(blocks[2 * third..].iter().map(|block| Part::Open(Arc::new(block.clone()))));
    parts
}

fn run(mut search: Search, parts: &[Part]) -> (Vec<Found>, u64) {
    let (mut found, mut count) = (Vec::new(), 0);
    let _ = search.run(parts, |outcome| {
        assert!(outcome.damages.is_empty(), "{:?}", outcome.damages);
        found.extend(outcome.found);
        count += outcome.count;
        ControlFlow::Continue(())
    });
    (found, count)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn searching_segments_equals_searching_plain_lines(
        lines in vec(record(), 1..40),
        (query, text) in query(),
        last in option::of(1..5_usize),
    ) {
        let parts = parts(&lines);
        let expected = plainly(&lines, &query, text, last.unwrap_or(usize::MAX));
        let mut search = Search::new(query.clone(), false);
        if let Some(last) = last {
            search = search.of_last(last, &parts);
        }
        let (found, _) = run(search, &parts);
        let lines_of = |found: &Found| (found.record.clone(), found.is_match);
        let plain = expected.iter().map(|(place, is_match)| (lines[*place].clone(), *is_match));
        assert_eq!(found.iter().map(lines_of).collect::<Vec<_>>(), plain.collect::<Vec<_>>());
        let matches = plainly(&lines, &query, text, usize::MAX).iter().filter(|it| it.1).count();
        if !query.has_context() {
            let mut sorted = run(Search::new(query.clone(), false), &parts).0;
            sorted.sort_by_key(|found| found.record.time_us);
            assert_eq!(run(Search::new(query.clone(), false).by_time(), &parts).0, sorted);
        }
        assert_eq!(run(Search::new(query, true), &parts).1, matches as u64);
    }

    #[test]
    fn a_damaged_segment_yields_its_intact_lines_and_reports_the_damage(
        lines in vec(record(), 12..30),
        place in any::<prop::sample::Index>(),
        is_torn in any::<bool>(),
    ) {
        let blocks = blocks(&lines, 3);
        let mut bytes = segment::encode(&blocks).unwrap();
        let place = place.index(bytes.len());
        if is_torn {
            bytes.truncate(place);
        } else {
            bytes[place] ^= 0x10;
        }
        let segment = Segment::from_bytes(bytes.into()).unwrap();
        let whole = segment.blocks.iter().filter_map(|it| segment.block(it).unwrap());
        let whole: Vec<_> = whole.map(|block| (*block).clone()).collect();
        assert!(whole.iter().all(|block| blocks.contains(block)));
        let is_told = segment.damaged_bytes > 0 || whole.len() < segment.blocks.len();
        assert!(is_torn || whole.len() + 1 >= blocks.len());
        assert!(is_told || is_torn || whole.len() == blocks.len());
    }
}

#[test]
fn lines_that_are_left_out_are_marked() {
    let line = |n: i64| Record {
        time_us: n,
        level: Level::Info,
        target: "test".into(),
        text: Text::new(format_args!("{n}")),
    };
    let lines: Vec<_> = (0..20).map(line).collect();
    let pattern = Some(Pattern::new("^(3|5|12)$", false).unwrap());
    let query = Query { pattern, before: 1, after: 1, ..Query::default() };
    let (found, _) = run(Search::new(query, false), &parts(&lines));
    let shown = found.iter().map(|found| {
        let mark = if found.is_apart { "| " } else { "" };
        format!("{mark}{}", found.record.text.line())
    });
    assert_eq!(shown.collect::<Vec<_>>().join(" "), "| 2 3 4 5 6 | 11 12 13");
}
