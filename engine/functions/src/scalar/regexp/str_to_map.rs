//! STR_TO_MAP, whose delimiters are Java's regular expressions.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewBuilder};
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use hashbrown::HashMap;

use super::TEXT;
use super::java::{JavaRegex, Patterns, valid};
use crate::overrides::size_limit::{ELEMENT_BYTES, SizeCheck};
use crate::scalar::collection::layout::{Layout, map_type};
use crate::udf::{SimpleUdf, Strings};

pub(super) fn function() -> Arc<ScalarUDF> {
    let returns = |_: &[_]| map_type(TEXT, TEXT);
    SimpleUdf::strict("str_to_map", &[&[TEXT], &[TEXT, TEXT, TEXT]], returns, str_to_map).udf()
}

/// STR_TO_MAP(string [, pair delimiter, key delimiter]). A key without a delimiter maps to NULL, and
/// a repeated key to its last value.
fn str_to_map(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let delimiter = |index, default| {
        let is_given = index < args.args.len();
        Patterns::new(if is_given {
            Strings::new(args, index)?
        } else {
            Strings::Scalar(Some(default))
        })
    };
    let (texts, of_pairs, of_keys) =
        (Strings::new(args, 0)?, delimiter(1, ",")?, delimiter(2, "=")?);
    let (mut keys, mut values) = (StringViewBuilder::new(), StringViewBuilder::new());
    let (mut layout, mut sizes) = (Layout::default(), SizeCheck::new("str_to_map"));
    let (mut entries, mut places) = (Vec::new(), HashMap::new());
    for row in 0..args.number_rows {
        let (Some(text), Some(of_pairs), Some(of_keys)) =
            (texts.get(row), of_pairs.get(row)?, of_keys.get(row)?)
        else {
            layout.push_null();
            continue;
        };
        let (of_pairs, of_keys) = (valid(&of_pairs)?, valid(&of_keys)?);
        places.clear();
        for pair in pairs(text, of_pairs) {
            let (key, value) = match delimiters(pair, of_keys).next() {
                Some(found) => (&pair[..found.start()], Some(&pair[found.end()..])),
                None => (pair, None),
            };
            let place = *places.entry(key).or_insert(entries.len());
            match entries.get_mut(place) {
                Some(entry) => *entry = (key, value),
                None => entries.push((key, value)),
            }
        }
        sizes.add(text.len() + entries.len() * 2 * ELEMENT_BYTES)?;
        layout.push(entries.len())?;
        for (key, value) in entries.drain(..) {
            keys.append_value(key);
            values.append_option(value);
        }
    }
    layout.into_maps(Arc::new(keys.finish()), Arc::new(values.finish()))
}

/// Finds the matches at which Java's `split` cuts: all but an empty one at the start.
fn delimiters<'t>(text: &'t str, pattern: &JavaRegex) -> impl Iterator<Item = regex::Match<'t>> {
    pattern.matches(text).filter(|found| found.end() > 0)
}

/// Splits a string as Java does, which drops empty parts at the end. Any number of other empty
/// parts count as one, since they are the same key.
fn pairs<'t>(text: &'t str, pattern: &JavaRegex) -> impl Iterator<Item = &'t str> {
    let cuts = delimiters(text, pattern).map(|found| (found.start(), found.end()));
    let (mut start, mut has_empty) = (0, false);
    let parts = cuts.chain([(text.len(), text.len())]).flat_map(move |(end, next)| {
        let part = &text[std::mem::replace(&mut start, next)..end];
        let follows_empty = std::mem::replace(&mut has_empty, part.is_empty());
        if part.is_empty() { [None, None] } else { [follows_empty.then_some(""), Some(part)] }
    });
    parts.flatten()
}
