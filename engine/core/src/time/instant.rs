//! The Arrow types of instants, which SQL calls `TIMESTAMP_LTZ`.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, Schema, TimeUnit};

use super::{UnknownZone, Zone};

/// The zone in the Arrow type of an instant.
#[doc(hidden)]
pub const INSTANT_ZONE: &str = "UTC";

/// The key in the metadata of a result's schema for the zone in which its instants are shown.
const SHOWN_ZONE: &str = "table.local-time-zone";

/// Returns the Arrow type of `TIMESTAMP_LTZ`. An instant has this type in every session time zone.
#[must_use]
pub fn instant_type(unit: TimeUnit) -> DataType {
    DataType::Timestamp(unit, Some(INSTANT_ZONE.into()))
}

/// Returns whether a type is an [`instant_type`].
///
/// A timestamp with any other zone is a *zoned timestamp*: an instant that Arrow reads in that zone
/// and not in the session's. Only AT TIME ZONE makes one.
#[must_use]
pub fn is_instant(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(_, Some(zone)) if &**zone == INSTANT_ZONE)
}

/// Replaces each [`instant_type`] in a type with the `TIMESTAMP` of the same precision.
#[must_use]
pub fn without_instants(data_type: &DataType) -> DataType {
    map_leaf_types(data_type, &|leaf| match leaf {
        DataType::Timestamp(unit, _) if is_instant(leaf) => DataType::Timestamp(*unit, None),
        other => other.clone(),
    })
}

/// Records in the schema of a result the zone in which its instants are shown, unless that is UTC.
#[must_use]
pub fn with_shown_zone(schema: &Schema, zone: Zone) -> Schema {
    let mut schema = schema.clone();
    if zone != Zone::UTC {
        schema.metadata.insert(SHOWN_ZONE.to_owned(), zone.to_string());
    }
    schema
}

/// Removes and returns the zone that [`with_shown_zone`] recorded.
///
/// # Errors
/// If this build does not know the zone.
pub fn take_shown_zone(schema: &mut Schema) -> Result<Zone, UnknownZone> {
    schema.metadata.remove(SHOWN_ZONE).map_or(Ok(Zone::UTC), |name| name.parse())
}

/// Changes the types that are not nested, also within rows, arrays and maps.
#[doc(hidden)]
pub fn map_leaf_types(data_type: &DataType, change: &dyn Fn(&DataType) -> DataType) -> DataType {
    let inside = |field: &FieldRef| {
        let changed = map_leaf_types(field.data_type(), change);
        Arc::new(field.as_ref().clone().with_data_type(changed))
    };
    match data_type {
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(inside).collect()),
        DataType::List(item) => DataType::List(inside(item)),
        DataType::Map(entries, sorted) => DataType::Map(inside(entries), *sorted),
        leaf => change(leaf),
    }
}
