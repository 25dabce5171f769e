//! Errors of the generators.

/// An invalid parameter of an organisation or of a stream of arrivals.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParameterError {
    /// A parameter is out of bounds.
    #[error("{field}: {given} is out of bounds; give {min} to {max}")]
    OutOfBounds {
        /// Parameter name.
        field: &'static str,
        /// Rejected value.
        given: i128,
        /// Minimum allowed value.
        min: i128,
        /// Maximum allowed value.
        max: i128,
    },
    /// The filter excludes all visitors.
    #[error("only: no visitors match that region and queue")]
    NoVisitors,
}

pub(crate) fn check_bounds<T: Ord + Into<i128>>(
    field: &'static str,
    given: T,
    min: T,
    max: T,
) -> Result<(), ParameterError> {
    if min <= given && given <= max {
        return Ok(());
    }
    Err(ParameterError::OutOfBounds {
        field,
        given: given.into(),
        min: min.into(),
        max: max.into(),
    })
}
