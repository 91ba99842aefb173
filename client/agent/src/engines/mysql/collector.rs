//! Runs a collector on MySQL or MariaDB.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use mysql_async::consts::{ColumnFlags, ColumnType};
use mysql_async::prelude::Queryable;
use mysql_async::{Column, Conn, Error, IoError, Row, Value};
use mysql_common::proto::codec::error::PacketCodecError;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio_util::sync::CancellationToken;
use unum_proto::model::limits::ROW_BYTES_MAX;
use unum_proto::wire::Collector;
use unum_sdk::DataType;

use super::connection::connect;
use super::defaults;
use super::flavor::Flavor;
use super::grants::granted;
use super::replication::upstreams;
use super::session::{Session, identifier, one};
use crate::readers::collector::{Answer, CLOSE_TIMEOUT, Failure, SERVER_GRACE, is_show, logging_in, querying, within};
use crate::readers::redact::Dialect;
use crate::source::Account;
use crate::source::SourceSpec;

const ER_NO_SUCH_THREAD: u16 = 1094;
const DEPRECATIONS: [u32; 2] = [1287, 1681];
const BINARY_CHARSET: u16 = 63;

/// A zone's offset changes only at a quarter of an hour.
const ZONE_STEP_S: i64 = 900;
const ZONE_STEPS_PER_QUERY: usize = 32;

/// The server converts only the times of 1970 to 2037. The calendar repeats every 28 years, so other years borrow the
/// rules of 2010 to 2037.
const CONVERTIBLE_S: Range<i64> = 86_400..2_145_916_800;
const CALENDAR_CYCLE_S: i64 = 10_227 * 86_400;

/// From 1900 to 9998. A date beyond stands for "never" or "always", and is left as it is.
const REAL_TIMES_S: Range<i64> = -2_208_988_800..253_370_764_800;

const AMBIGUOUS_TIME: &str = "a time is in the hour that the server's zone repeats, so it may be an hour off; \
    select UNIX_TIMESTAMP() of a TIMESTAMP column instead";

/// The largest packet that the driver buffers. Numbers take more space as text than in a stored row.
const PACKET_BYTES_MAX: usize = 2 * ROW_BYTES_MAX;

/// The global privileges that only reveal data. Servers keep adding administrative ones, so all others are refused.
const READING_PRIVILEGES: [&str; 11] = [
    "USAGE",
    "SELECT",
    "REFERENCES",
    "PROCESS",
    "SHOW DATABASES",
    "SHOW VIEW",
    "SHOW_ROUTINE",
    "SHOW CREATE ROUTINE",
    "REPLICATION CLIENT",
    "BINLOG MONITOR",
    "SLAVE MONITOR",
];

pub(super) async fn run(
    spec: &SourceSpec,
    account: &Account,
    collector: &Collector,
    stop: &CancellationToken,
) -> Result<Answer, Failure> {
    check(&collector.query)?;
    let own = with_account(spec, account)?;
    let (is_skipped, mut conn) = logging_in(spec, async {
        let is_skipped = collector.primary_only && is_replica(spec).await?;
        let mut conn = connect(&own).await?;
        prepare_session(&mut conn, account, collector).await?;
        Ok((is_skipped, conn))
    })
    .await?;
    let mut is_running = true;
    match querying(collector, stop, query(&mut conn, collector, (spec.rows_max(), is_skipped), &mut is_running)).await {
        Err(failure) if is_running => {
            Err(failure.after_cancel(within(CLOSE_TIMEOUT, "KILL", kill(&own, conn.id())).await))
        }
        result => {
            if let Err(why) = within(CLOSE_TIMEOUT, "the logout", async { Ok(conn.disconnect().await?) }).await {
                tracing::debug!(collector = collector.name, why = why.message, "cannot log out");
            }
            result
        }
    }
}

/// Rejects what a read-only transaction allows. It searches strings too, so that no quoting rule can hide a clause.
fn check(sql: &str) -> Result<(), Failure> {
    let lowercase = sql.to_ascii_lowercase();
    let contains_any = |parts: &[&str]| parts.iter().any(|part| lowercase.contains(part));
    if contains_any(&["/*!", "/*m!"]) {
        return Err(Failure::invalid("a collector cannot have executable comments; remove each /*! … */"));
    }
    is_show(sql, Dialect::MySql)?;
    let words = lowercase.split(|c: char| !c.is_ascii_alphabetic() && c != '_');
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let has_comment = contains_any(&["/*", "--", "#"]);
    // `\N` is a token of its own, even directly before a keyword.
    let is_locking = |pair: &[&str]| pair[1] == "share" && (has_comment || pair[0] == "in" || pair[0].ends_with("for"));
    if words.windows(2).any(is_locking) {
        return Err(Failure::invalid("a collector cannot be a locking read; remove the word SHARE"));
    }
    Ok(())
}

/// The source with the collectors' account, and without a database, to which that account may have no access.
fn with_account(spec: &SourceSpec, account: &Account) -> Result<SourceSpec, Failure> {
    if super::url::parse(spec)?.0.user() == Some(account.user.as_str()) {
        return Err(Failure::shared_account());
    }
    let mut url = url::Url::parse(spec.url()?).map_err(|_| "the source's url is invalid")?;
    let user = utf8_percent_encode(&account.user, NON_ALPHANUMERIC).to_string();
    url.set_username(&user).and(url.set_password(None)).map_err(|()| "the source's url has no host")?;
    url.set_path("");
    url.query_pairs_mut().append_pair("max_allowed_packet", &PACKET_BYTES_MAX.to_string());
    Ok(SourceSpec { url: Some(url.into()), password: account.password.clone(), ..spec.clone() })
}

/// Uses the monitoring account, which has the privilege. Aurora's readers have no upstream, but read-only storage.
async fn is_replica(spec: &SourceSpec) -> Result<bool, Failure> {
    let Session { mut conn, server, .. } = Session::open(connect(spec).await?, spec.timeout / 2).await?;
    let is_replica = !upstreams(&mut conn, &server).await?.is_empty()
        || one(&mut conn, "SELECT @@innodb_read_only + 0").await?.as_deref() == Some("1");
    conn.disconnect().await?;
    Ok(is_replica)
}

async fn prepare_session(conn: &mut Conn, account: &Account, collector: &Collector) -> Result<(), Failure> {
    defaults::reset(conn).await?;
    let flavor = Flavor::of(&one(conn, "SELECT VERSION()").await?.unwrap_or_default());
    if flavor == Flavor::Tidb {
        return Err(Failure::invalid("collectors do not run on TiDB, which has no read-only transactions"));
    }
    let grants: Vec<String> = conn.query("SHOW GRANTS").await?;
    if let Some(privilege) = granted(&grants, "*.*").into_iter().find(|own| !READING_PRIVILEGES.contains(own)) {
        return Err(Failure::privileged(&account.user, &format!("{privilege} ON *.*")));
    }
    // Version 0 keeps MySQL's cache of table statistics, as in its own client.
    defaults::configure(conn, flavor, 0, Duration::from_millis(collector.timeout_ms) + SERVER_GRACE).await?;
    // The server's views fail if their constants meet another collation than its default.
    conn.query_drop("SET NAMES utf8mb4, SESSION innodb_lock_wait_timeout = 1, net_write_timeout = 2").await?;
    conn.query_drop("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY").await?;
    if !collector.database.is_empty() {
        conn.query_drop(format!("USE {}", identifier(&collector.database))).await?;
    }
    Ok(())
}

/// Clears `is_running` if the server has ended the statement with an error.
async fn query(
    conn: &mut Conn,
    collector: &Collector,
    (rows_max, is_skipped): (usize, bool),
    is_running: &mut bool,
) -> Result<Answer, Failure> {
    let mut failed = |error: Error| {
        *is_running = !matches!(error, Error::Server(_));
        if is_too_large(&error) { Answer::row_too_large() } else { error.into() }
    };
    // The server prepares only a single statement.
    let statement = conn.prep(collector.query.as_str()).await.map_err(&mut failed)?;
    if is_skipped {
        return Answer::new(collector, described(&statement.columns()), rows_max, true);
    }
    // The text protocol formats values as the server's client shows them, and describes the columns of every SHOW.
    let mut result = conn.query_iter(collector.query.as_str()).await.map_err(&mut failed)?;
    let mut answer = Answer::new(collector, described(result.columns_ref()), rows_max, false)?;
    while let Some(row) = result.next().await.map_err(&mut failed)? {
        answer.add((0..row.len()).map(|at| match row.as_ref(at) {
            Some(Value::Bytes(bytes)) => Some(bytes.as_slice()),
            _ => None,
        }))?;
    }
    // The server reports a truncated value or result only with a warning.
    if conn.get_warnings() > 0 {
        let warnings: Vec<(String, u32, Vec<u8>)> = conn.query("SHOW WARNINGS LIMIT 64").await.map_err(&mut failed)?;
        let warning = warnings.iter().find(|(level, code, _)| level != "Note" && !DEPRECATIONS.contains(code));
        answer.loss =
            warning.map(|(.., text)| format!("the server warns: {}", String::from_utf8_lossy(text))).or(answer.loss);
    }
    convert_times(conn, &mut answer).await.map_err(&mut failed)?;
    Ok(answer)
}

/// Converts the times from the session's zone to UTC. Only the server knows that zone's rules.
async fn convert_times(conn: &mut Conn, answer: &mut Answer) -> Result<(), Error> {
    let step_of = |us: i64| us.div_euclid(ZONE_STEP_S * 1_000_000);
    let real = answer.times().filter(|us| REAL_TIMES_S.contains(&us.div_euclid(1_000_000)));
    let steps = Vec::from_iter(real.map(|us| step_of(*us)).collect::<BTreeSet<_>>());
    let mut offsets_s = BTreeMap::new();
    for batch in steps.chunks(ZONE_STEPS_PER_QUERY) {
        // Each number of items would be another digest in the server's statistics.
        let items = batch.iter().cycle().take(ZONE_STEPS_PER_QUERY).map(|step| zone_items(step * ZONE_STEP_S));
        let row: Option<Row> = conn.query_first(format!("SELECT {}", items.collect::<Vec<_>>().join(", "))).await?;
        let item = |at: usize| row.as_ref().and_then(|row| row.get_opt::<i64, _>(at)?.ok());
        offsets_s.extend(batch.iter().enumerate().filter_map(|(at, step)| Some((*step, item(2 * at)?))));
        if (0..batch.len()).any(|at| item(2 * at + 1) == Some(1)) {
            answer.loss.get_or_insert_with(|| AMBIGUOUS_TIME.to_owned());
        }
    }
    answer.times().for_each(|us| *us += offsets_s.get(&step_of(*us)).map_or(0, |seconds| seconds * 1_000_000));
    Ok(())
}

/// Selects the seconds from a local time to UTC, and whether that local time occurs twice.
fn zone_items(local_s: i64) -> String {
    let end_s = CONVERTIBLE_S.end;
    let local_s = match CONVERTIBLE_S.contains(&local_s) {
        true => local_s,
        false => end_s - CALENDAR_CYCLE_S + (local_s - end_s).rem_euclid(CALENDAR_CYCLE_S),
    };
    let local = format!("TIMESTAMP '1970-01-01 00:00:00' + INTERVAL {local_s} SECOND");
    let utc = format!("CONVERT_TZ({local}, @@time_zone, '+00:00')");
    let [before, after] =
        ["-", "+"].map(|sign| format!("CONVERT_TZ({utc} {sign} INTERVAL 1 HOUR, '+00:00', @@time_zone)"));
    format!("TIMESTAMPDIFF(SECOND, {local}, {utc}), {local} IN ({before}, {after})")
}

fn is_too_large(error: &Error) -> bool {
    let Error::Io(IoError::Io(error)) = error else { return false };
    matches!(error.get_ref().and_then(|inner| inner.downcast_ref()), Some(PacketCodecError::PacketTooLarge))
}

fn described(columns: &[Column]) -> Vec<(String, DataType)> {
    columns.iter().map(|column| (column.name_str().into_owned(), data_type(column))).collect()
}

fn data_type(column: &Column) -> DataType {
    use ColumnType::*;
    match column.column_type() {
        MYSQL_TYPE_LONGLONG if column.flags().contains(ColumnFlags::UNSIGNED_FLAG) => DataType::UInt64,
        MYSQL_TYPE_TINY | MYSQL_TYPE_SHORT | MYSQL_TYPE_INT24 | MYSQL_TYPE_LONG | MYSQL_TYPE_LONGLONG
        | MYSQL_TYPE_YEAR => DataType::Int64,
        MYSQL_TYPE_FLOAT | MYSQL_TYPE_DOUBLE | MYSQL_TYPE_DECIMAL | MYSQL_TYPE_NEWDECIMAL => DataType::Float64,
        MYSQL_TYPE_TIMESTAMP | MYSQL_TYPE_DATETIME => DataType::Timestamp,
        MYSQL_TYPE_DATE | MYSQL_TYPE_TIME | MYSQL_TYPE_JSON | MYSQL_TYPE_NULL => DataType::Text,
        _ if column.character_set() == BINARY_CHARSET => DataType::Bytes,
        _ => DataType::Text,
    }
}

/// An account may kill its own sessions.
async fn kill(spec: &SourceSpec, id: u32) -> Result<(), Failure> {
    let mut conn = connect(spec).await?;
    match conn.query_drop(format!("KILL CONNECTION {id}")).await {
        Err(Error::Server(error)) if error.code == ER_NO_SUCH_THREAD => {}
        result => result?,
    }
    Ok(conn.disconnect().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_hide_neither_a_locking_read_nor_another_statement() {
        for (sql, expected) in [
            ("SELECT a FROM t FOR/* x */SHARE", "locking read"),
            ("SELECT a FROM t WHERE a = 1.0LOCK IN\nSHARE MODE", "locking read"),
            ("/*!SET STATEMENT max_statement_time = 0 FOR*/ SELECT 1", "executable comments"),
            ("/*+ SELECT */ DO SLEEP(9)", "one query"),
            ("-- SHOW\nKILL 1", "one query"),
        ] {
            let failure = check(sql).unwrap_err();
            assert!(failure.message.contains(expected), "{sql}: {failure:?}");
        }
        for sql in ["SELECT a / b AS share FROM t", "-- why\n(SELECT 'FOR UPDATE' AS a)", "show status"] {
            check(sql).unwrap();
        }
    }
}
