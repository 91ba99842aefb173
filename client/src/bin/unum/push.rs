//! `unum push`: publishes a table from a file or standard input, once or whenever the file changes.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use clap::error::ErrorKind;
use unum_agent::parsers::args::{AppendArgs, InputArgs};
use unum_agent::runtime::lease::{Kind, LIVE_TTL_MIN, release};
use unum_host::collect::host_ip;
use unum_host::{Program, SharedFile, TEXT_BYTES_MAX, signal};
use unum_proto::model::limits::TTL_MS_MAX;
use unum_sdk::{Ack, Client, Error, Publisher, TableName, TableRefusal, TableSnapshot};

use crate::identity::{Identity, ttl_ms};
use crate::output::note;
use crate::push_input::Input;
use crate::{Connection, print};

/// Publish a file or standard input as a table of a node.
///
/// The format is detected from the file extension or the start of the input: CSV (separated by commas, semicolons, tabs
/// or |), JSON, whitespace-separated columns as printed by ps, df and kubectl, Prometheus metrics, slow query logs or
/// logfmt. Invalid column names are normalized. For ambiguous input, an error or a warning names the line and the
/// option that resolves it. Use --dry-run to check how a file is read.
///
/// The input replaces the node's rows in the table, unless you pass --append. A large table is sent in several parts
/// and becomes visible atomically. Without --schema, each column gets the narrowest of BOOLEAN, BIGINT, BIGINT UNSIGNED,
/// DOUBLE, TIMESTAMP and TEXT that fits all its values. A push can widen a column for all nodes; `SELECT * FROM columns`
/// shows when a type changed.
///
/// The node keeps its TTL, version and labels, unless a flag sets them. --label NAME= removes a label.
///
/// After a single push, the node becomes stale when its TTL expires (one day by default). With --watch, it stays up
/// while this command runs.
///
/// A node has one publisher at a time. A push for a node whose agent is running is rejected, unless you pass
/// --take-over. To add a table to that node, give its agent a file source instead.
#[derive(Debug, Args)]
pub(crate) struct PushArgs {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    identity: Identity,
    /// Table name, shared by all nodes. Query it as cluster_TABLE.
    #[arg(long, required_unless_present = "dry_run")]
    table: Option<TableName>,
    /// Input file, or - for standard input.
    #[arg(long)]
    file: PathBuf,
    #[command(flatten)]
    input: InputArgs,
    /// Print the detected format, the column types and the first rows, without contacting the cluster.
    #[arg(long, conflicts_with = "watch")]
    dry_run: bool,
    /// Time without a push after which the node is marked stale. With --watch, its rows leave results after three times as long. Default for a new node: one day, or 10s with --watch.
    #[arg(long, value_parser = crate::identity::parse_ttl)]
    ttl: Option<Duration>,
    /// Keep running and push again whenever the file changes.
    #[arg(long)]
    watch: bool,
    #[command(flatten)]
    append: AppendArgs,
}

/// Rows that --dry-run prints.
const PREVIEW_ROWS: usize = 10;

/// How often the file is checked for changes.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// An unchanged file is pushed this many times per TTL, so that one push may fail.
const HEARTBEATS_PER_TTL: u32 = 3;

/// The longest time between two pushes, also after a failed one.
const HEARTBEAT_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn run(args: PushArgs, program: &Program) -> Result<(), Error> {
    let PushArgs { connection, identity, table, file, input, dry_run, ttl, watch, append } = args;
    let is_stdin = file.as_os_str() == "-";
    if watch && is_stdin {
        let why = "--watch cannot be used with standard input; pass --file PATH or omit --watch\n";
        clap::Error::raw(ErrorKind::ArgumentConflict, why).exit();
    }
    let file = (!is_stdin).then(|| SharedFile::new(program, file, TEXT_BYTES_MAX as u64));
    let (reading, options) = input.into_parts();
    let table = table.map_or_else(|| "input".parse(), Ok)?;
    let mut input = Input::new(table, file, reading, options, append);
    if dry_run {
        input.preview(PREVIEW_ROWS).await?.iter().try_for_each(|line| print(line))?;
        note("nothing was pushed; to publish the rows, omit --dry-run");
        return Ok(());
    }
    let client = connection.long_lived()?;
    let node = identity.node()?;
    let stored = loop {
        match client.stored_table(&node, input.table()).await {
            Err(error @ (Error::Unreachable { .. } | Error::Deadline { .. })) if watch => {
                tracing::warn!(%error, "cannot look up the table; trying again");
                tokio::time::sleep(WATCH_INTERVAL).await;
            }
            stored => break stored?,
        }
    };
    input.start(&stored, watch)?;
    let rows = input.load(&client).await?.unwrap_or_default();

    let default_ttl = if watch { LIVE_TTL_MIN } else { Duration::from_millis(TTL_MS_MAX.into()) };
    let mut node = identity.describe(host_ip(), default_ttl, stored.node.as_ref())?;
    node.ttl_ms = ttl.map_or(node.ttl_ms, ttl_ms);
    let ttl = Duration::from_millis(node.ttl_ms.into());
    let mut publisher = identity.publisher(&client, Kind::Push, node)?;
    if !watch {
        publisher = publisher.without_backoff().for_single_push();
        let count = row_count(&rows);
        let pushed = publisher.push_whole(rows).await;
        release(&mut publisher).await;
        return report(&publisher, input.table(), count, pushed?);
    }
    let heartbeat = (ttl / HEARTBEATS_PER_TTL).min(HEARTBEAT_MAX);
    let ended = tokio::select! {
        result = keep_pushing(&mut input, &client, rows, &mut publisher, heartbeat) => result,
        signal = signal::stop() => {
            tracing::info!(signal, "stopped watching the file");
            Ok(())
        }
    };
    release(&mut publisher).await;
    ended
}

/// Pushes the rows, then again on every change and heartbeat. Stops only when stdout is closed, because file and
/// cluster errors may be transient.
async fn keep_pushing(
    input: &mut Input,
    client: &Client,
    mut rows: Vec<TableSnapshot>,
    publisher: &mut Publisher,
    heartbeat: Duration,
) -> Result<(), Error> {
    // Whether the rows have yet to be stored. Only such a push is printed.
    let mut is_new = true;
    // Whether the cluster has refused them, so that a corrected file may take their place.
    let mut is_refused = false;
    let mut due = Instant::now();
    // Why the file's present contents cannot be pushed.
    let mut failure: Option<String> = None;
    loop {
        if due <= Instant::now() {
            let unread = failure.as_deref().filter(|_| !is_new);
            let pushed = push(input, &rows, unread, publisher).await;
            is_refused = matches!(pushed, Err(Error::Refused(_)));
            match pushed {
                Ok(ack) => {
                    let (count, revision) = (row_count(&rows), ack.revision);
                    if std::mem::take(&mut is_new) {
                        report(publisher, input.table(), count, ack)?;
                    }
                    if let Some(log) = input.log() {
                        log.acknowledge(revision);
                        rows = rows.iter().map(|rows| log.nothing(rows)).collect();
                    }
                }
                Err(error) => tracing::warn!(%error, again_in = ?heartbeat, "push failed"),
            }
            due = Instant::now() + heartbeat;
        }

        tokio::time::sleep(WATCH_INTERVAL).await;
        if is_new && !is_refused && input.log().is_some() {
            // Later rows stay in the file until these are stored.
            continue;
        }
        match input.load(client).await {
            Ok(Some(changed)) => (rows, is_new, due, failure) = (changed, true, Instant::now(), None),
            Ok(None) => {}
            Err(error) => {
                let why = error.to_string();
                if failure.as_ref() != Some(&why) {
                    tracing::warn!(%error, "cannot load the changed file; the table keeps its rows, and is stale");
                    (failure, due) = (Some(why), Instant::now());
                }
            }
        }
    }
}

/// Pushes the rows, or marks the table as stale if the file is `unread` for that reason.
async fn push(
    input: &mut Input,
    rows: &[TableSnapshot],
    unread: Option<&str>,
    publisher: &mut Publisher,
) -> Result<Ack, Error> {
    // First resolve a push with an unknown outcome, so that rows are not appended twice.
    if let Some(ack) = publisher.settle().await? {
        return Ok(ack);
    }
    if let Some((label, position)) = input.log().map(|log| log.label()) {
        publisher.set_label(&label, position);
    }
    publisher.leave_out(unread.map(|why| TableRefusal::stale(input.table().as_str(), why)).into_iter().collect());
    match unread {
        Some(_) => publisher.push(Vec::new()).await,
        None => publisher.push_whole(rows.to_vec()).await,
    }
}

fn row_count(tables: &[TableSnapshot]) -> usize {
    tables.iter().map(|table| table.rows.len()).sum()
}

fn report(publisher: &Publisher, table: &TableName, count: usize, ack: Ack) -> Result<(), Error> {
    let (rows, node) = (if count == 1 { "row" } else { "rows" }, &publisher.node().key);
    print(&format!("pushed {count} {rows} of {table} as {node} at revision {}", ack.revision))
}
