//! The MySQL error number that accompanies the gRPC status of a failed statement.

use tonic::Status;

const METADATA_KEY: &str = "unum-error-number";

/// Adds the number to a status.
pub fn attach(mut status: Status, number: u32) -> Status {
    status.metadata_mut().insert(METADATA_KEY, number.into());
    status
}

/// The number of a status, or 0 if it has none.
pub fn of(status: &Status) -> u32 {
    status.metadata().get(METADATA_KEY).and_then(|number| number.to_str().ok()?.parse().ok()).unwrap_or(0)
}
