//! The size limit of a statement with its parameters.

use prost::Message;
use unum_proto::model::Query;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::wire::QueryRequest;

use crate::Error;

/// Room for the fields that each attempt sets.
const ATTEMPT_FIELDS_BYTES: usize = 16;

/// Refuses a request that is too large to send. tonic would reset its stream, which looks like a network failure.
pub(crate) fn check_size(query: &Query) -> Result<(), Error> {
    // All other fields have much lower limits.
    if query.parameters.is_empty() {
        return Ok(());
    }
    let bytes = QueryRequest::from(query).encoded_len() + ATTEMPT_FIELDS_BYTES;
    if bytes > MESSAGE_BYTES_MAX {
        return Err(Error::Refused(format!(
            "the statement and its parameters have {bytes} bytes, and the limit is {MESSAGE_BYTES_MAX}; send smaller \
             parameters, or push the values as a table"
        )));
    }
    Ok(())
}
