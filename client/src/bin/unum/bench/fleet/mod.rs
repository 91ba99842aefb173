//! `unum bench fleet`: replays recordings of real nodes as a fleet, while typical queries run.

mod postgres;
mod recording;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use unum_proto::model::limits::{TTL_MS_DEFAULT, TTL_MS_MAX};
use unum_sdk::{Client, Error, NodeDescription, NodeKey, Publisher, TableSnapshot};

use self::postgres::Postgres;
use self::recording::{Recording, varied};
use super::args::BenchArgs;
use super::clients::{Clients, PUBLISHERS_PER_CONNECTION};
use super::load::{self, Measured, Recorder};
use super::nodes::{Nodes, ip};
use super::report::Report;
use super::server_metrics::Usage;

const NODE_TYPE: &str = "bench_fleet";

/// First readings in flight. They are sent in full, and many at once would overload the cluster.
const FILLING: usize = 8;

/// The name, the table and the text of each query. `{id}` is a different node each time.
const QUERIES: [(&str, &str, &str); 3] = [
    (
        "fleet-top-statements",
        "statements_summary",
        "SELECT digest, SUM(exec_count) AS executions, SUM(sum_latency) AS latency FROM cluster_statements_summary \
         GROUP BY digest ORDER BY latency DESC LIMIT 20",
    ),
    ("fleet-sessions", "processlist", "SELECT db, COUNT(*) FROM cluster_processlist GROUP BY db"),
    ("fleet-node", "node_info", "SELECT * FROM cluster_node_info WHERE node_id = '{id}'"),
];

/// `unum bench record`.
pub(super) async fn record(args: &BenchArgs) -> Result<(), Error> {
    let (Some(node), [path]) = (&args.of_node, &args.recording[..]) else {
        return Err(Error::Refused("record needs --of-node TYPE/ID and one --recording FILE".to_owned()));
    };
    let client = args.connection.open().await?;
    let recording = Recording::record(&client, node, Duration::from_secs(args.seconds)).await?;
    recording.save(path)?;
    let (readings, first) = (recording.readings.len(), &recording.readings[0]);
    let rows: usize = first.iter().map(|table| table.rows.len()).sum();
    crate::print(&format!("recorded {readings} readings of {} tables with {rows} rows", first.len()))
}

enum System {
    Unum(Client),
    Postgres(Postgres),
}

struct Fleet {
    recordings: Vec<Recording>,
    system: System,
    nodes: u32,
}

struct Node {
    key: NodeKey,
    number: u32,
    /// Counts its readings. Nodes start at different points of their recording.
    turn: usize,
    /// The reading that was stored last.
    stored: Option<usize>,
    publisher: Option<Publisher>,
}

/// `unum bench fleet`.
pub(super) async fn run(args: &BenchArgs, clients: &Clients<'_>) -> Result<Vec<Report>, Error> {
    if args.recording.is_empty() {
        return Err(Error::Refused("fleet needs --recording FILE; create one with `unum bench record`".to_owned()));
    }
    let recordings = args.recording.iter().map(|path| Recording::load(path)).collect::<Result<Vec<_>, _>>()?;
    let system = match &args.postgres {
        Some(url) => System::Postgres(Postgres::new(url, &recordings, args.clients as usize, QUERIES.len()).await?),
        None => System::Unum(clients.connect(0)?),
    };
    let fleet = Arc::new(Fleet { recordings, system, nodes: args.nodes });
    let mut nodes = fleet.nodes(clients, args.interval)?;
    // The second round makes all nodes fresh again, however long the first took.
    for in_flight in [FILLING, args.clients as usize] {
        nodes = load::each(nodes, in_flight, async |mut node| fleet.write(&mut node).await.map(|()| node)).await?;
    }
    if let System::Postgres(postgres) = &fleet.system {
        postgres.analyze().await?;
    }
    let before = Usage::of_all(&args.metrics).await?;
    let period = Instant::now()..Instant::now() + Duration::from_secs(args.seconds);
    let rate = args.select_rate.unwrap_or(1.0);
    let has_table = |table| fleet.recordings.iter().any(|recording| recording.has_table(table));
    let queries: Vec<_> = (0..QUERIES.len()).filter(|query| rate > 0.0 && has_table(QUERIES[*query].1)).collect();
    let pause = Duration::try_from_secs_f64(queries.len() as f64 / rate).unwrap_or(Duration::ZERO);
    let selects = queries.iter().map(|query| fleet.selects(*query, pause, period.clone()));
    let (pushes, selects) = tokio::join!(fleet.pushes(nodes, args, period.clone()), futures::future::join_all(selects));
    let used = Usage::of_all(&args.metrics).await?.zip(before).map(|(after, before)| after.since(&before));
    let selects =
        queries.iter().zip(selects).map(|(query, measured)| Report::new(QUERIES[*query].0, args, measured, None));
    Ok([Report::new("fleet-push", args, pushes, used)].into_iter().chain(selects).collect())
}

impl Fleet {
    fn nodes(&self, clients: &Clients<'_>, interval: Duration) -> Result<Vec<Node>, Error> {
        let connections = match self.system {
            System::Unum(_) => clients.shared(self.nodes as usize, PUBLISHERS_PER_CONNECTION)?,
            System::Postgres(_) => Vec::new(),
        };
        let node = |number: u32| {
            let mut description = NodeDescription::new(NodeKey::parse(NODE_TYPE, &Nodes::id(number))?);
            description.ip = ip(number);
            let ttl_ms = u32::try_from(3 * interval.as_millis()).unwrap_or(TTL_MS_MAX);
            description.ttl_ms = ttl_ms.clamp(TTL_MS_DEFAULT, TTL_MS_MAX);
            let key = description.key.clone();
            let publisher = connections.get(number as usize).map(|client| client.publisher(description).taking_over());
            Ok(Node { key, number, turn: number as usize / self.recordings.len(), stored: None, publisher })
        };
        (0..self.nodes).map(node).collect()
    }

    /// Stores a node's next reading.
    async fn write(&self, node: &mut Node) -> Result<(), Error> {
        let kind = node.number as usize % self.recordings.len();
        let recording = &self.recordings[kind];
        let index = recording.index(node.turn);
        let name = (&node.key, node.number);
        if let System::Postgres(postgres) = &self.system {
            postgres.write(name, (kind, recording), (node.stored, index)).await?;
        }
        if let Some(publisher) = &mut node.publisher {
            let now_us = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_micros() as i64);
            let table = |table: &TableSnapshot| {
                let rows = table.rows.iter().map(|row| varied(&table.schema, row, name)).collect();
                TableSnapshot::new(Arc::clone(&table.schema), rows, now_us)
            };
            publisher.push_whole(recording.readings[index].iter().map(table).collect()).await?;
        }
        (node.turn, node.stored) = (node.turn + 1, Some(index));
        Ok(())
    }

    /// Each node on a fixed schedule, or with an interval of zero as many readings as `--clients` tasks can store.
    async fn pushes(
        self: &Arc<Self>,
        nodes: Vec<Node>,
        args: &BenchArgs,
        period: std::ops::Range<Instant>,
    ) -> Measured {
        let (recorder, interval) = (Recorder::new(), args.interval);
        let count = if interval.is_zero() { args.clients.min(self.nodes) } else { self.nodes };
        let mut shares: Vec<Vec<Node>> = (0..count).map(|_| Vec::new()).collect();
        nodes.into_iter().for_each(|node| shares[(node.number % count) as usize].push(node));
        let task = |(mut share, number): (Vec<Node>, u32)| {
            let (fleet, recorder, end) = (Arc::clone(self), recorder.clone(), period.end);
            let mut due = period.start + interval.mul_f64(f64::from(number) / f64::from(count));
            tokio::spawn(async move {
                for index in (0..share.len()).cycle() {
                    if due.max(Instant::now()) >= end {
                        return;
                    }
                    // A reading that is late because of the previous one counts that delay, too.
                    tokio::time::sleep_until(due).await;
                    recorder.add(due, fleet.write(&mut share[index]).await);
                    due = if interval.is_zero() { Instant::now() } else { due + interval };
                }
            })
        };
        let tasks = shares.into_iter().zip(0..).map(task).collect();
        recorder.sum(tasks, period.start).await
    }

    /// Runs one query repeatedly. A result that includes a stale node counts as an error.
    async fn selects(&self, query: usize, pause: Duration, period: std::ops::Range<Instant>) -> Measured {
        let (recorder, mut due) = (Recorder::new(), period.start);
        for turn in 0u32.. {
            if due >= period.end {
                break;
            }
            tokio::time::sleep_until(due).await;
            let sql = QUERIES[query].2.replace("{id}", &Nodes::id(turn.wrapping_mul(7) % self.nodes));
            let started = Instant::now();
            recorder.add(started, self.select(query, &sql).await);
            due = (due + pause).max(Instant::now());
        }
        recorder.sum(Vec::new(), period.start).await
    }

    async fn select(&self, query: usize, sql: &str) -> Result<(), Error> {
        let rows = match &self.system {
            System::Postgres(postgres) => postgres.query(query, sql).await?,
            System::Unum(client) => {
                let result = client.query(sql).await?;
                if result.nodes_up < result.nodes_total {
                    let (up, total) = (result.nodes_up, result.nodes_total);
                    return Err(Error::Refused(format!("only {up} of {total} nodes are fresh")));
                }
                result.row_count()
            }
        };
        if rows == 0 { Err(Error::Protocol(format!("{sql} returned no rows"))) } else { Ok(()) }
    }
}
