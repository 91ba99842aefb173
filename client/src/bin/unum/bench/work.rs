//! The benchmark's query and push workloads.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_sdk::Error;

use super::args::Work;
use super::load::{Measured, Period, Recorder};
use super::nodes::{Nodes, Writer};
use super::protocol::{Bound, QueryClient};

/// The step between the IDs that a client queries. It is prime, so the client visits every ID unless the node count is
/// a multiple of it.
const STRIDE: u32 = 7;

/// The SQL that a workload runs.
fn statement(work: Work) -> &'static str {
    match work {
        Work::Scan => "SELECT * FROM cluster_node_infos",
        Work::GroupBy => "SELECT node_type, COUNT(*), AVG(cpu), MAX(memory) FROM cluster_node_infos GROUP BY node_type",
        Work::Join => {
            "SELECT n.node_type, COUNT(*), MAX(p.time) FROM cluster_node_infos n JOIN cluster_processlist p \
             ON p.node_type = n.node_type AND p.node_id = n.id GROUP BY n.node_type"
        }
        Work::KeyValue => "SELECT value FROM cluster_bench_values WHERE key = ?",
        _ => "SELECT * FROM cluster_node_infos WHERE id = ?",
    }
}

/// The parameter for iteration `turn`, and the result column to read.
fn bound(work: Work, nodes: u32, turn: u32) -> Option<Bound> {
    let column = match work {
        Work::Scan | Work::GroupBy | Work::Join => return None,
        Work::KeyValue => "value",
        _ => "id",
    };
    Some(Bound { column, value: Nodes::id(turn % nodes) })
}

/// The minimum expected row count. Fewer rows would mean measuring a different workload.
fn rows_min(work: Work, nodes: u32) -> usize {
    match work {
        Work::Scan => nodes as usize,
        _ => 1,
    }
}

/// The query clients and their timeout.
pub(super) struct QueryClients {
    pub clients: Vec<QueryClient>,
    pub timeout: Duration,
}

/// The query that a workload repeats.
#[derive(Clone, Copy)]
struct Selected {
    work: Work,
    nodes: u32,
    /// Timeout per query.
    within: Duration,
}

impl Selected {
    async fn once(self, client: &mut QueryClient, turn: u32) -> Result<(), Error> {
        let Self { work, nodes, within } = self;
        let (sql, bound) = (statement(work), bound(work, nodes, turn));
        let (rows, min) = (client.ask(sql, bound.as_ref(), within).await?, rows_min(work, nodes));
        match rows >= min {
            true => Ok(()),
            false => Err(Error::Protocol(format!("{sql} returned {rows} rows, expected at least {min}"))),
        }
    }

    /// Runs the query and records its latency from `since`. Returns whether the client is still usable.
    async fn recorded(self, client: &mut QueryClient, turn: u32, since: Instant, recorder: &Recorder) -> bool {
        let answered = self.once(client, turn).await;
        let goes_on = answered.is_ok() || client.survives_errors();
        recorder.add(since, answered);
        goes_on
    }
}

/// Runs queries in a closed loop on each client.
pub(super) async fn selects(work: Work, nodes: &Arc<Nodes>, askers: QueryClients, period: Period) -> Measured {
    let selected = Selected { work, nodes: nodes.count(), within: askers.timeout };
    let recorder = Recorder::new(period);
    let task = |(mut client, first): (QueryClient, u32)| {
        let recorder = recorder.clone();
        tokio::spawn(async move {
            let mut turn = first;
            while Instant::now() < period.end {
                let asked = Instant::now();
                if !selected.recorded(&mut client, turn, asked, &recorder).await {
                    return;
                }
                turn = turn.wrapping_add(STRIDE);
            }
        })
    };
    let tasks = askers.clients.into_iter().zip(0..).map(task).collect();
    recorder.sum(tasks).await
}

/// Runs point selects on a fixed schedule. Latency includes time spent waiting for a busy client.
pub(super) async fn paced_selects(nodes: &Arc<Nodes>, askers: QueryClients, rate: f64, period: Period) -> Measured {
    let selected = Selected { work: Work::PointSelect, nodes: nodes.count(), within: askers.timeout };
    let count = askers.clients.len();
    let recorder = Recorder::new(period);
    let interval = Duration::from_secs_f64(count as f64 / rate);
    let task = |(mut client, number): (QueryClient, u32)| {
        let recorder = recorder.clone();
        tokio::spawn(async move {
            let mut due = period.start + interval.mul_f64(f64::from(number) / count as f64);
            let mut turn = number;
            while due < period.end {
                tokio::time::sleep_until(due).await;
                if !selected.recorded(&mut client, turn, due, &recorder).await {
                    return;
                }
                due += interval;
                turn = turn.wrapping_add(STRIDE);
            }
        })
    };
    let tasks = askers.clients.into_iter().zip(0..).map(task).collect();
    recorder.sum(tasks).await
}

/// Pushes on a fixed schedule if `rate` is set. Otherwise cycles through the nodes with `in_flight` concurrent pushes.
pub(super) async fn push(
    nodes: &Arc<Nodes>,
    writers: Vec<Writer>,
    rate: Option<f64>,
    in_flight: usize,
    period: Period,
) -> Measured {
    let recorder = Recorder::new(period);
    let writers = writers.into_iter().zip(0..);
    let tasks = match rate {
        Some(rate) => {
            let interval = Duration::from_secs_f64(f64::from(nodes.count()) / rate);
            let first = |number: u32| period.start + interval.mul_f64(f64::from(number) / f64::from(nodes.count()));
            let paced = |(writer, number)| {
                let times = (first(number), interval, period.end);
                paced_pushes(Arc::clone(nodes), writer, number, times, recorder.clone())
            };
            writers.map(|one| tokio::spawn(paced(one))).collect()
        }
        None => {
            let mut shares: Vec<Vec<(Writer, u32)>> = (0..in_flight).map(|_| Vec::new()).collect();
            writers.for_each(|one| shares[one.1 as usize % in_flight].push(one));
            let busy = shares.into_iter().filter(|share| !share.is_empty());
            busy.map(|share| tokio::spawn(pushes(Arc::clone(nodes), share, period.end, recorder.clone()))).collect()
        }
    };
    recorder.sum(tasks).await
}

/// Pushes in a closed loop.
async fn pushes(nodes: Arc<Nodes>, mut writers: Vec<(Writer, u32)>, end: Instant, recorder: Recorder) {
    for turn in 1.. {
        for (writer, number) in &mut writers {
            let asked = Instant::now();
            if asked >= end {
                return;
            }
            recorder.add(asked, nodes.write(writer, *number, turn).await);
        }
    }
}

/// Pushes once per interval. Latency includes any delay caused by a slow previous push.
async fn paced_pushes(
    nodes: Arc<Nodes>,
    mut writer: Writer,
    number: u32,
    (first, interval, end): (Instant, Duration, Instant),
    recorder: Recorder,
) {
    let mut due = first;
    for turn in 1.. {
        if due >= end {
            break;
        }
        tokio::time::sleep_until(due).await;
        recorder.add(due, nodes.write(&mut writer, number, turn).await);
        due += interval;
    }
}
