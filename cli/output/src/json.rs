//! Serializes fields of the CLI's own output in the same way as the API's JSON.
//!
//! API messages serialize themselves; see [`meridian_proto::json`]. Output without an API message
//! uses camelCase keys and these functions.

use meridian_proto::time::to_duration;
use serde::Serializer;

/// Writes milliseconds as a duration, such as `1.500s`. A negative value becomes `0s`.
pub fn serialize_duration<S: Serializer>(
    ms: &(impl Copy + TryInto<u64>),
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let duration = to_duration((*ms).try_into().unwrap_or(0));
    serializer.collect_str(&duration.unwrap_or_default())
}

/// Writes milliseconds as a duration, or `null`.
pub fn serialize_optional_duration<S: Serializer>(
    ms: &Option<u64>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match ms {
        Some(ms) => serialize_duration(ms, serializer),
        None => serializer.serialize_none(),
    }
}

/// Writes a 64-bit integer as a string.
pub fn serialize_u64<S: Serializer>(number: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}

/// Writes a 64-bit integer as a string, or `null`.
pub fn serialize_optional_u64<S: Serializer>(
    number: &Option<u64>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match number {
        Some(number) => serialize_u64(number, serializer),
        None => serializer.serialize_none(),
    }
}
