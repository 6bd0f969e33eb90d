//! Evaluates the first two arguments of a JSON function: a document, and a path or key.

use std::cell::RefCell;
use std::rc::Rc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{exec_datafusion_err, exec_err, plan_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs};
use rainstorm_core::json::finder::Child;
use rainstorm_core::json::path::{Path, PathError, STANDARD};
use rainstorm_core::json::scan::{Kind, elements, validated};
use rainstorm_core::json::select::{MATCHES_BYTES_MAX, Selector, element, member};
use rainstorm_core::wording::shortened;

use super::shared_scan::Positions;
use crate::pattern_cache::PatternCache;
use crate::udf::{Integers, Strings};

thread_local! {
    static PATHS: RefCell<PatternCache<Path>> = const { RefCell::new(PatternCache::new()) };
}

/// What a path gives for one row.
#[derive(Debug, Clone, Copy)]
pub(super) enum Found<'a> {
    /// The document or the path is NULL.
    NoInput,
    InvalidDocument,
    Missing,
    /// Valid JSON, which may be `null`.
    Value(&'a str),
}

/// What ON EMPTY and ON ERROR apply to.
#[derive(Debug, Clone, Copy)]
pub(super) enum Absence {
    Empty,
    /// Holds what is wrong with the document, as the predicate of a sentence.
    Error(&'static str),
}

impl Absence {
    /// Returns an empty result in lax mode, and an error in strict mode.
    pub(super) fn by_mode(is_lax: bool, reason: &'static str) -> Self {
        if is_lax { Self::Empty } else { Self::Error(reason) }
    }

    /// Returns the failure for ERROR ON EMPTY or ERROR ON ERROR.
    pub(super) fn failure(self, args: &ScalarFunctionArgs, row: usize) -> DataFusionError {
        let document = Strings::new(args, 0).ok().and_then(|documents| documents.get(row));
        let reason = match self {
            Self::Empty => "gives an empty result",
            Self::Error(reason) => reason,
        };
        exec_datafusion_err!("the document '{}' {reason}", shortened(document.unwrap_or_default()))
    }
}

/// The rules that apply to the value of a path.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Mode {
    pub(super) is_lax: bool,
    /// Whether they are those of the SQL standard, in which `null` is a value like any other.
    pub(super) is_standard: bool,
    /// Whether the value is an array of the path's matches.
    pub(super) has_matches: bool,
}

impl Mode {
    fn of(path: &Path) -> Self {
        Self {
            is_lax: path.is_lax,
            is_standard: path.is_standard,
            has_matches: !path.is_definite(),
        }
    }
}

/// Calls `visit` for each row with the value of the path, which is `null` only in the standard's mode.
/// The value is `None` if an argument is NULL.
pub(super) fn for_each_value(
    args: &ScalarFunctionArgs,
    mut visit: impl FnMut(usize, Option<Result<&str, Absence>>, Mode) -> Result<()>,
) -> Result<()> {
    let documents = Strings::new(args, 0)?;
    for_each_found(args, Locator::of_path, |row, found, mut mode| {
        if mode.is_standard {
            let value = standard_value(found, &mut mode);
            return visit(row, value, mode);
        }
        // In Flink, the document `null` is an error in lax mode too.
        let is_null = || documents.get(row).is_some_and(|text| text.trim_ascii() == "null");
        let absent = |reason| Some(Err(Absence::by_mode(mode.is_lax && !is_null(), reason)));
        let value = match found {
            Found::NoInput => None,
            Found::InvalidDocument => absent("is not valid JSON"),
            Found::Missing => absent("has no value at the path"),
            Found::Value(value) if Kind::of(value) == Kind::Null => absent("has null at the path"),
            Found::Value(value) => Some(Ok(value)),
        };
        visit(row, value, mode)
    })
}

/// Returns the value by the rules of the standard, in which a single match stands for itself.
fn standard_value<'a>(found: Found<'a>, mode: &mut Mode) -> Option<Result<&'a str, Absence>> {
    Some(match found {
        Found::NoInput => return None,
        Found::InvalidDocument => Err(Absence::Error("is not valid JSON")),
        Found::Missing => Err(Absence::by_mode(mode.is_lax, "has no value at the path")),
        Found::Value(matches) if mode.has_matches && Kind::of(matches) == Kind::Array => {
            let mut each = elements(matches);
            let first = each.next();
            mode.has_matches = each.next().is_some();
            if mode.has_matches { Ok(matches) } else { first.ok_or(Absence::Empty) }
        }
        Found::Value(value) => {
            mode.has_matches = false;
            Ok(value)
        }
    })
}

/// Says which value of a document is wanted.
pub(super) enum Locator<'a> {
    Key(&'a str),
    Index(i64),
    Path(Rc<Path>),
}

impl<'a> Locator<'a> {
    fn of_path(text: &'a str) -> Result<Self> {
        let compile =
            |text: &str| Path::parse(text).or_else(|it| exec_err!("{}", invalid(text, it)));
        PATHS.with_borrow_mut(|paths| paths.get(text, compile)).map(Self::Path)
    }

    /// Interprets the right operand of an arrow.
    pub(super) fn of_key_or_path(text: &'a str) -> Result<Self> {
        if is_path(text) { Self::of_path(text) } else { Ok(Self::Key(text)) }
    }

    fn into_path(self) -> Rc<Path> {
        match self {
            Self::Key(key) => Rc::new(Path::of_key(key)),
            Self::Index(index) => Rc::new(Path::of_index(index)),
            Self::Path(path) => path,
        }
    }

    /// Looks in a document without a shared scan.
    fn find<'d>(&self, document: &'d str, selector: &'d mut Selector) -> Found<'d> {
        let Some(root) = validated(document) else { return Found::InvalidDocument };
        let value = match self {
            Self::Key(key) => member(root, key),
            Self::Index(index) => element(root, *index),
            Self::Path(path) => {
                let at_place = path.place.iter().try_fold(root, |value, step| match step {
                    Child::Key(key) => member(value, key),
                    Child::Index(index) => element(value, *index as i64),
                });
                selector.select(path, at_place)
            }
        };
        value.map_or(Found::Missing, Found::Value)
    }
}

/// Distinguishes a path from a key such as `$ref`.
fn is_path(text: &str) -> bool {
    text.strip_prefix('$').is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// Calls `visit` for each row with what is found, and with the mode of the path. `locate`
/// interprets the second argument, unless that is an integer.
pub(super) fn for_each_found<'a>(
    args: &'a ScalarFunctionArgs,
    locate: fn(&'a str) -> Result<Locator<'a>>,
    mut visit: impl FnMut(usize, Found<'_>, Mode) -> Result<()>,
) -> Result<()> {
    let is_index = args.args[1].data_type() == DataType::Int64;
    let locator = |row| {
        if is_index {
            return Ok(Integers::new(args, 1)?.get(row).map(Locator::Index));
        }
        Strings::new(args, 1)?.get(row).map(locate).transpose()
    };
    let mut visit = |row, found: Found<'_>, mode| match found {
        Found::Value(value) if value.len() > MATCHES_BYTES_MAX => {
            exec_err!("the result of a JSON path exceeds the limit of {MATCHES_BYTES_MAX} bytes")
        }
        _ => visit(row, found, mode),
    };
    let (documents, mut selector) = (Strings::new(args, 0)?, Selector::default());
    if let [ColumnarValue::Array(column), ColumnarValue::Scalar(_), ..] = args.args.as_slice()
        && let Some(path) = locator(0)?.map(Locator::into_path)
    {
        let positions = Positions::of(column, &path.place);
        let mode = Mode::of(&path);
        return (0..args.number_rows).try_for_each(|row| {
            let found = match (documents.get(row), positions.get(row)) {
                (None, _) => Found::NoInput,
                (_, None) => Found::InvalidDocument,
                (Some(document), Some(range)) => {
                    let at_place = Some(&document[range]).filter(|value| !value.is_empty());
                    selector.select(&path, at_place).map_or(Found::Missing, Found::Value)
                }
            };
            visit(row, found, mode)
        });
    }
    (0..args.number_rows).try_for_each(|row| match (documents.get(row), locator(row)?) {
        (Some(document), Some(locator)) => {
            let mode =
                if let Locator::Path(path) = &locator { Mode::of(path) } else { Mode::default() };
            visit(row, locator.find(document, &mut selector), mode)
        }
        _ => visit(row, Found::NoInput, Mode::default()),
    })
}

/// Validates a literal path at planning time.
pub(super) fn check_path(text: &str, _: &[FieldRef]) -> Result<()> {
    Path::parse(text).map(drop).or_else(|error| plan_err!("{}", invalid(text, error)))
}

/// Validates the literal operand of an arrow at planning time.
pub(super) fn check_key_or_path(text: &str, fields: &[FieldRef]) -> Result<()> {
    if is_path(text) { check_path(text, fields) } else { Ok(()) }
}

fn invalid(path: &str, error: PathError) -> String {
    let path = shortened(path.trim_start_matches(STANDARD));
    match error {
        PathError::Malformed(expected) => {
            format!("invalid JSON path '{path}': expected {expected}")
        }
        PathError::Unsupported(what) => {
            format!("a JSON path with {what} is not supported: '{path}'")
        }
    }
}
