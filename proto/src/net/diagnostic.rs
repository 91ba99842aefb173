//! The diagnostic that accompanies the gRPC status of a failed statement.

use prost::Message;
use tonic::Status;
use tonic::metadata::BinaryMetadataValue;

use crate::wire;

const METADATA_KEY: &str = "unum-diagnostic-bin";

/// Attaches a diagnostic without its texts, which the status has already. Clients limit the size of metadata.
pub fn attach(mut status: Status, diagnostic: wire::Diagnostic) -> Status {
    let encoded = wire::Diagnostic { message: String::new(), hint: String::new(), ..diagnostic }.encode_to_vec();
    status.metadata_mut().insert_bin(METADATA_KEY, BinaryMetadataValue::from_bytes(&encoded));
    status
}

/// Returns the attached diagnostic, if there is a valid one.
pub fn of(status: &Status) -> Option<wire::Diagnostic> {
    wire::Diagnostic::decode(status.metadata().get_bin(METADATA_KEY)?.to_bytes().ok()?).ok()
}
