//! Conversion of a gRPC query request to a `Query`, with the authenticated user's name and normalized SQL.

use std::borrow::Cow;

use tonic::Status;
use unum_proto::model::Query;
use unum_proto::wire::QueryRequest;
use unum_service::auth::principal::Requester;

use super::status;

/// Decodes and normalizes a query, using the authenticated user's name if there is one.
pub(super) fn query(request: QueryRequest, requester: &Requester) -> Result<Query, Status> {
    let mut query = Query::try_from(request).map_err(status::from_invalid)?;
    if let Some(user) = requester.who.user() {
        query.user = user.to_string();
    }
    if let Cow::Owned(plain) =
        unum_sql::plain(&query.sql, &query.session).map_err(|error| status::from_query(error.into()))?
    {
        query.sql = plain;
    }
    Ok(query)
}
