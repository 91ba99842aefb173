//! Runs a collector on PostgreSQL.

use std::pin::pin;
use std::time::Duration;

use futures::TryStreamExt;
use tokio_postgres::types::Type;
use tokio_util::sync::CancellationToken;
use unum_proto::model::limits::ROW_BYTES_MAX;
use unum_proto::wire::Collector;
use unum_sdk::{DataType, DiagnosticCode};

use super::cancel::cancel;
use super::login::Login;
use super::session::Session;
use crate::readers::collector::{Answer, CLOSE_TIMEOUT, Failure, SERVER_GRACE, is_show, logging_in, querying, within};
use crate::readers::redact::{Dialect, without_literals};
use crate::readers::rows::text;
use crate::source::Account;
use crate::source::SourceSpec;

/// Selects one administrative privilege of the account. A query can switch to any role of which the account is a
/// member, and can then signal that role's sessions.
const PRIVILEGE: &str = "SELECT privilege FROM (SELECT CASE WHEN rolsuper THEN 'SUPERUSER' \
        WHEN rolcreaterole THEN 'CREATEROLE' WHEN rolreplication THEN 'REPLICATION' \
        WHEN rolname <> session_user AND (rolcanlogin OR rolname ~ '^pg_(signal_|.*_server_|checkpoint|maintain)') \
            THEN 'the role ' || rolname \
        WHEN has_function_privilege(oid, 'pg_reload_conf()', 'EXECUTE') THEN 'EXECUTE on pg_reload_conf' \
    END AS privilege, rolsuper FROM pg_roles WHERE pg_has_role(session_user, oid, 'MEMBER')) roles \
    WHERE privilege IS NOT NULL ORDER BY rolsuper DESC LIMIT 1";

/// Undoes all that the query did. A plain `ROLLBACK` would count as a failed transaction in the server's statistics.
const END: &str = "ROLLBACK TO SAVEPOINT unum_collector; COMMIT";

/// Some functions write even in a read-only transaction, such as `lo_from_bytea`.
const HAS_WRITTEN: &str = "SELECT pg_catalog.txid_current_if_assigned() IS NOT NULL";

pub(super) async fn run(
    spec: &SourceSpec,
    account: &Account,
    collector: &Collector,
    stop: &CancellationToken,
) -> Result<Answer, Failure> {
    let is_show = is_show(&collector.query, Dialect::Postgres)?;
    let login = Login::new(spec)?.with_account(account).ok_or_else(Failure::shared_account)?;
    let database = Some(collector.database.as_str()).filter(|name| !name.is_empty());
    let (session, privilege) = logging_in(spec, async {
        let session = login.open(database, &[]).await?;
        let privilege = text(&session.rows(PRIVILEGE).await?.concat(), "privilege");
        Ok((session, privilege))
    })
    .await?;
    let result = match privilege {
        Some(privilege) => Err(Failure::privileged(&account.user, &privilege)),
        None => {
            let result = querying(collector, stop, query(&session, collector, is_show, spec.rows_max())).await;
            end(&login, &session, collector, result).await
        }
    };
    // Logging out rolls an open transaction back, and releases advisory locks.
    if tokio::time::timeout(CLOSE_TIMEOUT, session.close()).await.is_err() {
        tracing::debug!(collector = collector.name, "closed a collector's connection without logging out");
    }
    result
}

/// Cancels the query if it may still run, and otherwise ends its transaction.
async fn end(
    login: &Login,
    session: &Session,
    collector: &Collector,
    result: Result<Answer, Failure>,
) -> Result<Answer, Failure> {
    match result {
        Err(failure) if matches!(failure.code, DiagnosticCode::Timeout | DiagnosticCode::LimitExceeded) => {
            let request = async { Ok(cancel(session, login.connector().await?).await?) };
            Err(failure.after_cancel(within(CLOSE_TIMEOUT, "the request", request).await))
        }
        result => {
            let ended = within(CLOSE_TIMEOUT, "the rollback", async { Ok(session.client().batch_execute(END).await?) });
            if let Err(why) = ended.await {
                tracing::debug!(collector = collector.name, why = why.message, "left the rollback to the logout");
            }
            result
        }
    }
}

async fn query(session: &Session, collector: &Collector, is_show: bool, rows_max: usize) -> Result<Answer, Failure> {
    let client = session.client();
    let limit_ms = (Duration::from_millis(collector.timeout_ms) + SERVER_GRACE).as_millis();
    let begin = format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED, READ ONLY; SET LOCAL statement_timeout = {limit_ms}; \
         SET LOCAL idle_in_transaction_session_timeout = {limit_ms}; SET LOCAL lock_timeout = 500; \
         SET LOCAL max_parallel_workers_per_gather = 0; SET LOCAL jit = off; SET LOCAL DateStyle = 'ISO'; \
         SET LOCAL extra_float_digits = 1; SAVEPOINT unum_collector"
    );
    client.batch_execute(&begin).await?;
    // The server prepares only a single statement.
    let statement = client.prepare(&collector.query).await?;
    if !statement.params().is_empty() {
        return Err(Failure::invalid("a collector cannot have parameters; write their values in the query"));
    }
    let columns = statement.columns().iter().map(|column| (column.name().to_owned(), data_type(column.type_())));
    let is_skipped = collector.primary_only && session.server.is_standby;
    let mut answer = Answer::new(collector, columns.collect(), rows_max, is_skipped)?;
    if is_skipped {
        return Ok(answer);
    }
    let types: Vec<_> = statement.columns().iter().map(|column| data_type(column.type_())).collect();
    let statement = match is_show {
        true => statement,
        false => client.prepare(&bounded(&collector.query, &types, answer.rows_to_fetch())).await?,
    };
    let mut rows = pin!(client.query_raw(&statement, [0_i32; 0]).await?);
    while let Some(row) = rows.try_next().await? {
        let cells = (0..row.len()).map(|at| row.try_get(at)).collect::<Result<Vec<Option<&str>>, _>>()?;
        answer.add(cells.into_iter().map(|cell| cell.map(str::as_bytes)))?;
    }
    if client.query_one(HAS_WRITTEN, &[]).await?.try_get(0)? {
        return Err(Failure::invalid(
            "the query wrote to the database, which was undone; remove the function that writes",
        ));
    }
    Ok(answer)
}

/// Wraps a query so that it returns text as `psql` shows it, and only enough to exceed a limit. The driver buffers a
/// whole row, which could have a gigabyte. Times are converted from the session's zone to UTC.
fn bounded(query: &str, types: &[DataType], rows: usize) -> String {
    let names: Vec<_> = (0..types.len()).map(|number| format!("c{number}")).collect();
    // `IS NULL` would also match a record of NULLs.
    let as_text = |(name, data_type): (&String, &DataType)| {
        let in_utc = if *data_type == DataType::Timestamp { "::pg_catalog.timestamptz AT TIME ZONE 'UTC'" } else { "" };
        format!(
            "CASE pg_catalog.num_nulls({name}) WHEN 0 \
             THEN pg_catalog.left(pg_catalog.concat({name}{in_utc}), {ROW_BYTES_MAX}) END"
        )
    };
    let values: Vec<_> = names.iter().zip(types).map(as_text).collect();
    let query = without_terminator(query);
    format!("SELECT {} FROM (SELECT * FROM (\n{query}\n) q({}) LIMIT {rows}) q", values.join(", "), names.join(", "))
}

/// Removes the final semicolon of one statement, and any comments after it.
fn without_terminator(query: &str) -> &str {
    const CANDIDATES_MAX: usize = 16;
    let semicolons = query.rmatch_indices(';').map(|(at, _)| at).take(CANDIDATES_MAX);
    let end = semicolons.filter(|at| without_literals(&query[..=*at], Dialect::Postgres).ends_with(';')).min();
    query[..end.unwrap_or(query.len())].trim_end_matches(|c: char| c == ';' || c.is_whitespace())
}

fn data_type(of: &Type) -> DataType {
    match *of {
        Type::BOOL => DataType::Bool,
        Type::INT2 | Type::INT4 | Type::INT8 | Type::OID => DataType::Int64,
        Type::FLOAT4 | Type::FLOAT8 | Type::NUMERIC => DataType::Float64,
        Type::TIMESTAMP | Type::TIMESTAMPTZ => DataType::Timestamp,
        _ => DataType::Text,
    }
}
