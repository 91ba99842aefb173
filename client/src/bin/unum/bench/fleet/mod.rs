//! `unum bench fleet`: replays recordings of real nodes as a fleet, while typical queries run.

mod agent;
mod cell;
mod delta;
mod postgres;
mod queries;
mod recording;
mod replay;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_proto::model::limits::{TTL_MS_DEFAULT, TTL_MS_MAX};
use unum_sdk::{Error, NodeDescription, NodeKey};

use self::agent::{Agent, Templates};
use self::postgres::Postgres;
use self::queries::{QUERIES, Queries};
use self::recording::Recording;
use self::replay::Replay;
use super::args::BenchArgs;
use super::clients::Clients;
use super::load::{self, Measured, Period, Recorder};
use super::nodes::{Nodes, ip};
use super::report::Report;
use super::server_metrics::Usage;

const NODE_TYPE: &str = "bench_fleet";

/// The maximum number of concurrent pushes during the initial load. These are full snapshots, and many at once would
/// overload the cluster.
const FILLING: usize = 8;

/// The load generator's share of the total CPU time above which a warning is printed. A higher share distorts a run on
/// the replicas' machine.
const GENERATOR_SHARE_MAX: f64 = 0.2;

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

struct Node {
    number: u32,
    replay: Arc<Replay>,
    /// The node's position in the replay, in readings. Nodes start at different positions.
    count: usize,
    writer: Writer,
}

enum Writer {
    Unum(Box<Agent>, Arc<Templates>),
    Postgres { server: Arc<Postgres>, recording: usize, is_stored: bool },
}

/// `unum bench fleet`.
pub(super) async fn run(args: &BenchArgs, clients: Clients) -> Result<Vec<Report>, Error> {
    if args.recording.is_empty() {
        return Err(Error::Refused("fleet needs --recording FILE; create one with `unum bench record`".to_owned()));
    }
    let replays =
        args.recording.iter().map(|path| Ok(Arc::new(Replay::new(&Recording::load(path)?).with_copies(args.copies))));
    let replays = replays.collect::<Result<Vec<_>, Error>>()?;
    let nodes = match &args.postgres {
        Some(url) => {
            let server = Arc::new(Postgres::new(url, &replays, args.clients as usize).await?);
            let writer = |_, recording| Ok(Writer::Postgres { server: server.clone(), recording, is_stored: false });
            let nodes = fill(args, &replays, writer).await?;
            server.finish_loading().await?;
            nodes
        }
        None => {
            let templates = replays.iter().map(|replay| agent::templates(replay).map(Arc::new));
            let templates = templates.collect::<Result<Vec<_>, _>>()?;
            let connections = clients.shared(args.nodes as usize, clients.nodes_per_client)?;
            let writer = |number: u32, recording: usize| {
                let publisher = connections[number as usize].publisher(description(number, args.interval)?);
                Ok(Writer::Unum(Box::new(Agent::new(publisher.taking_over())), Arc::clone(&templates[recording])))
            };
            fill(args, &replays, writer).await?
        }
    };
    let rate = args.select_rate.unwrap_or(1.0);
    let has_table = |table| replays.iter().any(|replay| replay.has_table(table));
    let queries = QUERIES.into_iter().filter(|query| rate > 0.0 && has_table(query.table)).collect();
    let queries = Queries { queries, rate, nodes: args.nodes, clients, postgres: args.postgres.clone() };

    // `chaos-tests/bench/run` starts its own measurements from this line.
    eprintln!("loaded {} nodes; warming up", args.nodes);
    let period = args.period();
    let work = async { tokio::join!(pushes(nodes, args, period), queries.run(period)) };
    let ((pushes, queries), used) = Usage::during(&args.metrics, period, work).await?;
    if let Some(share) = used.and_then(|used| used.generator_share()).filter(|share| *share > GENERATOR_SHARE_MAX) {
        eprintln!("warning: the load generator took {:.0}% of the CPU time; run it on other cores", 100.0 * share);
    }
    let queries = queries?.into_iter().map(|(name, measured)| Report::new(name, args, measured, None));
    Ok([Report::new("fleet-push", args, pushes, used)].into_iter().chain(queries).collect())
}

fn description(number: u32, interval: Duration) -> Result<NodeDescription, Error> {
    let mut description = NodeDescription::new(NodeKey::parse(NODE_TYPE, &Nodes::id(number))?);
    description.ip = ip(number);
    let ttl_ms = u32::try_from(3 * interval.as_millis()).unwrap_or(TTL_MS_MAX);
    description.ttl_ms = ttl_ms.clamp(TTL_MS_DEFAULT, TTL_MS_MAX);
    Ok(description)
}

/// Creates the nodes and stores their first readings. `writer` receives the numbers of a node and of its recording.
async fn fill(
    args: &BenchArgs,
    replays: &[Arc<Replay>],
    writer: impl Fn(u32, usize) -> Result<Writer, Error>,
) -> Result<Vec<Node>, Error> {
    let node = |number: u32| {
        let (count, recording) = (number as usize / replays.len(), number as usize % replays.len());
        let replay = Arc::clone(&replays[recording]);
        Ok(Node { number, count: count % replay.steps, replay, writer: writer(number, recording)? })
    };
    let mut nodes = (0..args.nodes).map(node).collect::<Result<_, Error>>()?;
    // Push every node twice. The second round refreshes the nodes that became stale during the slow initial load.
    for in_flight in [FILLING, args.clients as usize] {
        nodes = load::each(nodes, in_flight, async |mut node: Node| node.write().await.map(|()| node)).await?;
    }
    Ok(nodes)
}

impl Node {
    /// Stores the next reading.
    async fn write(&mut self) -> Result<(), Error> {
        let turn = self.replay.turn(self.number, self.count);
        match &mut self.writer {
            Writer::Unum(agent, templates) => agent.push(&self.replay, templates, turn).await?,
            Writer::Postgres { server, recording, is_stored } => {
                server.write((*recording, &self.replay), turn, *is_stored).await?;
                *is_stored = true;
            }
        }
        self.count += 1;
        Ok(())
    }

    fn pace(&self) -> f64 {
        match &self.writer {
            Writer::Unum(agent, _) => agent.pace(),
            Writer::Postgres { .. } => 1.0,
        }
    }
}

/// Pushes each node's readings at its interval and the cluster's pace. With an interval of zero, `--clients` tasks push
/// as fast as they can.
async fn pushes(nodes: Vec<Node>, args: &BenchArgs, period: Period) -> Measured {
    let (recorder, interval) = (Recorder::new(period), args.interval);
    let count = if interval.is_zero() { args.clients.min(args.nodes) } else { args.nodes };
    let mut shares: Vec<Vec<Node>> = (0..count).map(|_| Vec::new()).collect();
    nodes.into_iter().for_each(|node| shares[(node.number % count) as usize].push(node));
    let task = |(mut share, number): (Vec<Node>, u32)| {
        let recorder = recorder.clone();
        let mut due = period.start + interval * number / count;
        tokio::spawn(async move {
            for index in (0..share.len()).cycle() {
                if due.max(Instant::now()) >= period.end {
                    return;
                }
                if !interval.is_zero() {
                    tokio::time::sleep_until(due).await;
                }
                let started = Instant::now();
                recorder.add(started, share[index].write().await);
                let gap = interval.mul_f64(share[index].pace());
                let missed = missed_turns(due.elapsed(), gap);
                recorder.skip(missed);
                due += gap * (missed + 1);
            }
        })
    };
    let tasks = shares.into_iter().zip(0..).map(task).collect();
    recorder.sum(tasks).await
}

/// The number of scheduled pushes that were missed during a push of duration `took`. Like a real agent, a simulated
/// node skips them.
fn missed_turns(took: Duration, interval: Duration) -> u32 {
    took.as_micros().checked_div(interval.as_micros()).map_or(0, |turns| turns as u32)
}
