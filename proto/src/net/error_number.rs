//! The MySQL error number that accompanies the gRPC status of a failed statement.

use tonic::Status;

const METADATA_KEY: &str = "unum-error-number";

/// Attaches a MySQL error number to a gRPC status.
pub fn attach(mut status: Status, number: u32) -> Status {
    status.metadata_mut().insert(METADATA_KEY, number.into());
    status
}

/// Returns the MySQL error number attached to a gRPC status, or 0 if there is none.
pub fn of(status: &Status) -> u32 {
    status.metadata().get(METADATA_KEY).and_then(|number| number.to_str().ok()?.parse().ok()).unwrap_or(0)
}
