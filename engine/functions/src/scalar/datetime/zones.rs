//! Time zones as arguments of functions and as fields of strings.

use std::cell::RefCell;

use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::ScalarFunctionArgs;
use rainstorm_core::time::Zone;

use crate::pattern_cache::PatternCache;
use crate::udf::{Check, Strings};

/// Java's three-letter names of regions, `ZoneId.SHORT_IDS`, unless the IANA database has them.
const SHORT_IDS: &[(&str, &str)] = &[
    ("ACT", "Australia/Darwin"),
    ("AET", "Australia/Sydney"),
    ("AGT", "America/Argentina/Buenos_Aires"),
    ("ART", "Africa/Cairo"),
    ("AST", "America/Anchorage"),
    ("BET", "America/Sao_Paulo"),
    ("BST", "Asia/Dhaka"),
    ("CAT", "Africa/Harare"),
    ("CNT", "America/St_Johns"),
    ("CST", "America/Chicago"),
    ("CTT", "Asia/Shanghai"),
    ("EAT", "Africa/Addis_Ababa"),
    ("ECT", "Europe/Paris"),
    ("IET", "America/Indiana/Indianapolis"),
    ("IST", "Asia/Kolkata"),
    ("JST", "Asia/Tokyo"),
    ("MIT", "Pacific/Apia"),
    ("NET", "Asia/Yerevan"),
    ("NST", "Pacific/Auckland"),
    ("PLT", "Asia/Karachi"),
    ("PNT", "America/Phoenix"),
    ("PRT", "America/Puerto_Rico"),
    ("PST", "America/Los_Angeles"),
    ("SST", "Pacific/Guadalcanal"),
    ("VST", "Asia/Ho_Chi_Minh"),
];

thread_local! {
    static NAMED: RefCell<PatternCache<Option<Zone>>> = const { RefCell::new(PatternCache::new()) };
}

/// Returns the zone that an argument names.
fn zone_of_argument(name: &str) -> Option<Zone> {
    let short = SHORT_IDS.iter().find(|(short, _)| *short == name);
    zone_named(short.map_or(name, |(_, region)| region))
}

/// Returns a region or a fixed offset by its name.
pub(super) fn zone_named(name: &str) -> Option<Zone> {
    *NAMED.with_borrow_mut(|named| named.get(name, |name| Ok(name.parse().ok()))).ok()?
}

/// Returns the offset in seconds that an abbreviation after a time stands for. These are the names
/// of RFC 5322 and some others with only one common meaning.
pub(super) fn abbreviated_offset(name: &str) -> Option<i32> {
    let hours = match name {
        "HST" => -10,
        "AKST" => -9,
        "PST" | "AKDT" => -8,
        "MST" | "PDT" => -7,
        "CST" | "MDT" => -6,
        "EST" | "CDT" => -5,
        "EDT" => -4,
        "Z" | "UT" | "UTC" | "GMT" | "WET" => 0,
        "CET" | "WEST" | "BST" => 1,
        "EET" | "CEST" => 2,
        "EEST" | "MSK" => 3,
        "HKT" | "SGT" | "AWST" => 8,
        "JST" | "KST" => 9,
        "AEST" => 10,
        "AEDT" => 11,
        "NZST" => 12,
        "NZDT" => 13,
        _ => return None,
    };
    Some(hours * 3600)
}

/// Checks a literal time zone at planning time.
pub(super) const ZONE: Check = |name, _| known_zone(name).map(drop);

fn known_zone(name: &str) -> Result<Zone> {
    zone_of_argument(name).map_or_else(
        || exec_err!("there is no time zone '{name}'; use one such as 'Europe/Berlin' or '+02:00'"),
        Ok,
    )
}

/// An argument that names a time zone.
#[derive(Debug, Clone, Copy)]
pub(super) enum Zones<'a> {
    /// One zone for all rows.
    Scalar(Option<Zone>),
    /// One name per row.
    Array(Strings<'a>),
}

impl<'a> Zones<'a> {
    /// Reads an optional string argument, whose default is UTC.
    ///
    /// # Errors
    /// The argument is a constant that names no zone.
    pub(super) fn new(args: &'a ScalarFunctionArgs, index: usize) -> Result<Self> {
        let Some(names) = args.args.get(index).filter(|it| it.data_type().is_string()) else {
            return Ok(Self::Scalar(Some(Zone::UTC)));
        };
        Ok(match Strings::of(names)? {
            Strings::Scalar(name) => Self::Scalar(name.map(known_zone).transpose()?),
            names @ Strings::Array(_) => Self::Array(names),
        })
    }

    /// Returns the zone of a row, or `None` if its name is NULL or unknown.
    pub(super) fn get(self, row: usize) -> Option<Zone> {
        match self {
            Self::Scalar(zone) => zone,
            Self::Array(names) => zone_of_argument(names.get(row)?),
        }
    }
}

/// Returns the offset of a local time as `SimpleDateFormat` does, for which a repeated time is the
/// later instant.
pub(super) fn later_offset(zone: Zone, local: i64) -> i32 {
    let after = zone.offset_at(local.saturating_add(86_400));
    let is_in_effect = zone.offset_at(local.saturating_sub(after.into())) == after;
    if is_in_effect { after } else { zone.offset_of_local(local) }
}
