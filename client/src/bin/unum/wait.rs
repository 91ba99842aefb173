//! `unum wait`: blocks until a query has no rows.

use std::time::Duration;

use clap::Args;
use tokio::time::Instant;
use unum_sdk::{DiagnosticCode, Error};

use crate::followed::QueryArgs;
use crate::{Connection, print};

/// The timeout of one attempt to follow the query. It leaves time for another replica if one hangs.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Wait until a query has no rows, for example until no proxy lists a backend.
///
/// Only a current result counts, which includes every write that was acknowledged before the command started. At the
/// timeout, it prints the rows that remain and exits with 5. See docs/reference/ROUTING.md.
#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("60s").help("The longest time to wait")))]
pub(crate) struct WaitArgs {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    query: QueryArgs,
}

pub(crate) async fn run(WaitArgs { connection, query }: WaitArgs) -> Result<(), Error> {
    let (timeout, text) = (connection.timeout, query.text()?);
    let client = connection.builder()?.timeout(ATTEMPT_TIMEOUT.min(timeout)).build()?;
    let started = Instant::now();
    let follower = query.follow(&client, &text);

    if let Ok(first) = tokio::time::timeout(timeout, query.first_result(&follower)).await {
        first?;
    }
    let Err(error) = follower.wait_until_empty(0, timeout.saturating_sub(started.elapsed())).await else {
        return Ok(());
    };

    let latest = follower.get();
    latest.iter().flat_map(|result| result.rows.iter()).try_for_each(|row| print(&row.to_string()))?;
    let last = match latest.filter(|result| result.is_current()) {
        Some(result) => format!("the query still has {} of its rows", result.rows.len()),
        None => format!("there is no current result: {error}"),
    };
    Err(Error::Deadline { timeout, last, cause: DiagnosticCode::Timeout })
}
