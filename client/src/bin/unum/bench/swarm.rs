//! `unum bench swarm`: many small programs, each with its own SDK client, `node_info`, one table and one setting.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::Instant;
use unum_host::Program;
use unum_host::collect::HostTables;
use unum_proto::model::limits::{TTL_MS_MAX, TTL_MS_MIN};
use unum_sdk::config::{ConfigEntry, ConfigOutcome, ConfigRequest, ConfigType, config_table, push_requests};
use unum_sdk::schedule::{Offset, Schedule};
use unum_sdk::{DataType, Error, NodeDescription, NodeKey, Publisher, Table, TableSnapshot, Value};

use super::args::{BenchArgs, ReportFormat};
use super::clients::{Clients, check_open_files};
use super::load::Recorder;
use super::nodes::{Nodes, ip};
use super::report::Report;
use super::server_metrics::Usage;

const NODE_TYPE: &str = "bench_swarm";

/// Rows in each node's table.
const QUEUES: u32 = 10;

const CHECK_COLUMNS: &[(&str, DataType, &str)] =
    &[("service", DataType::Text, ""), ("address", DataType::Text, ""), ("is_passing", DataType::Bool, "")];

/// The number of push intervals after which a node is stale.
const INTERVALS_PER_TTL: u128 = 3;

/// The shortest time between the start of a failed push and the next.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The pushes that ended since the last line of progress. `chaos-tests/bench` reads them while it injects faults.
#[derive(Debug, Default, Serialize)]
struct Progress {
    acknowledged: u64,
    failed: u64,
    longest_us: u64,
    first_error: Option<String>,
}

impl Progress {
    fn add(&mut self, took: Duration, result: &Result<(), Error>) {
        self.longest_us = self.longest_us.max(took.as_micros() as u64);
        match result {
            Ok(()) => self.acknowledged += 1,
            Err(error) => {
                self.failed += 1;
                self.first_error.get_or_insert_with(|| error.to_string());
            }
        }
    }
}

struct Node {
    number: u32,
    publisher: Publisher,
    /// This host's `node_info`.
    host: Arc<TableSnapshot>,
    /// The service under which the node publishes a check, if it does.
    service: Option<u32>,
    recorder: Recorder,
    progress: Arc<Mutex<Progress>>,
}

/// Runs the nodes until the end of the measurement. They start evenly during the warm-up, or one interval if longer.
pub(super) async fn run(args: &BenchArgs, clients: &Clients, program: &Program) -> Result<Report, Error> {
    if args.interval.is_zero() {
        return Err(Error::Refused("swarm needs an --interval above 0s; use the push workload instead".to_owned()));
    }
    let (count, interval) = (args.nodes as usize, args.interval);
    // A client may connect to every replica.
    let connections = count.div_ceil(clients.nodes_per_client) * clients.endpoints.len();
    check_open_files(&format!("{count} nodes"), connections as u64)?;
    let shared = clients.shared(count, clients.nodes_per_client)?;
    let (host, _) = HostTables::new(program, 0).collect_info(&description(0, interval)?).await?;
    let host = Arc::new(host);

    let period = args.period();
    let (recorder, progress) = (Recorder::new(period), Arc::new(Mutex::new(Progress::default())));
    let mut tasks = Vec::with_capacity(count);
    for (index, client) in (0..args.nodes).zip(&shared) {
        let number = args.first_node + index;
        let publisher = client.publisher(description(number, interval)?).taking_over();
        let node = Node {
            number,
            publisher,
            host: Arc::clone(&host),
            service: number.checked_rem(args.services),
            recorder: recorder.clone(),
            progress: Arc::clone(&progress),
        };
        let start = period.start + args.warm_up.max(interval) * index / args.nodes;
        tasks.push(tokio::spawn(async move {
            tokio::select! {
                () = node.run(start, interval) => {}
                () = tokio::time::sleep_until(period.end) => {}
            }
        }));
    }
    let printing = async {
        match args.format {
            ReportFormat::Json => print_progress(&progress, period.end).await,
            ReportFormat::Table => Ok(()),
        }
    };
    let work = async { tokio::join!(recorder.sum(tasks), printing) };
    let ((measured, printed), used) = Usage::during(&args.metrics, period, work).await?;
    printed.map(|()| Report::new(args.work.name(), args, measured, used))
}

fn description(number: u32, interval: Duration) -> Result<NodeDescription, Error> {
    let mut description = NodeDescription::new(NodeKey::parse(NODE_TYPE, &Nodes::id(number))?);
    description.ip = ip(number);
    let ttl_ms = u32::try_from(INTERVALS_PER_TTL * interval.as_millis()).unwrap_or(TTL_MS_MAX);
    description.ttl_ms = ttl_ms.clamp(TTL_MS_MIN, TTL_MS_MAX);
    Ok(description)
}

async fn print_progress(progress: &Mutex<Progress>, end: Instant) -> Result<(), Error> {
    while Instant::now() < end {
        tokio::time::sleep_until(end.min(Instant::now() + PROGRESS_INTERVAL)).await;
        let latest = std::mem::take(&mut *progress.lock());
        crate::print(&serde_json::to_string(&latest).expect("numbers and text encode"))?;
    }
    Ok(())
}

impl Node {
    /// Pushes on the schedule of a `Node`, and also before each report on a setting.
    async fn run(mut self, start: Instant, interval: Duration) {
        tokio::time::sleep_until(start).await;
        let level = Arc::new(Mutex::new("info".to_owned()));
        let (requester, mut requests) = push_requests();
        let changed = Arc::clone(&level);
        let apply = move |request: ConfigRequest| {
            *changed.lock() = request.value;
            let requester = requester.clone();
            async move {
                requester.request_push().await;
                ConfigOutcome::Applied
            }
        };
        let mut schedule = Schedule::new(interval, Offset::random(), start);
        let (mut subscription, mut request, mut presence) = (None, None, JoinSet::new());
        for turn in u64::from(self.number).. {
            let (started, current) = (Instant::now(), level.lock().clone());
            schedule.advance(started);
            let result = self.push(turn, current).await;
            schedule.set_pace(self.publisher.pace());
            let next_at = if result.is_ok() {
                subscription.get_or_insert_with(|| self.publisher.on_config(apply.clone()));
                if presence.is_empty() {
                    presence.spawn(self.publisher.hold_presence(|| {}));
                }
                drop(request.take());
                schedule.due()
            } else {
                (started + RETRY_PAUSE.min(interval)).max(self.publisher.retry_at().unwrap_or(started))
            };
            self.progress.lock().add(started.elapsed(), &result);
            self.recorder.add(started, result);
            tokio::select! {
                () = tokio::time::sleep_until(next_at) => {}
                requested = requests.next() => request = Some(requested),
            }
        }
    }

    /// This host's row under the node's name, with new values in the columns that change on a real host.
    fn node_info(&self, turn: u64) -> TableSnapshot {
        let mut table = TableSnapshot::clone(&self.host);
        table.collected_at_us = chrono::Utc::now().timestamp_micros();
        for ((column, value), salt) in self.host.schema.columns.iter().zip(&mut table.rows[0]).zip(1..) {
            let noise = turn * 104_729 * salt % 6007;
            *value = match column.name.as_str() {
                "id" | "hostname" => Nodes::id(self.number).into(),
                "cpu" | "memory" | "net" | "net_recv" | "net_sent" | "process_cpu" | "load1" | "load5" => {
                    Value::Float64(noise as f64 / 100.0)
                }
                "memory_used" | "process_memory" => Value::UInt64((noise + 10_000) << 12),
                "uptime_s" => Value::UInt64(100_000 + turn),
                _ => continue,
            };
        }
        table
    }

    /// Pushes `node_info`, the setting and the table, in which all rows but the first change with `turn`.
    async fn push(&mut self, turn: u64, level: String) -> Result<(), Error> {
        let mut queues = Table::new("bench_queues", &[("name", DataType::Text, ""), ("depth", DataType::Int64, "")])?;
        for queue in 0..QUEUES {
            let depth = (turn * u64::from(queue) % 1000) as i64;
            queues = queues.row([Value::from(format!("queue_{queue}")), Value::from(depth)]);
        }
        let config = config_table([ConfigEntry::new("log.level", level, ConfigType::Text)])?;
        let mut tables = vec![self.node_info(turn), queues.snapshot(), config];
        if let Some(service) = self.service {
            let row = [format!("service_{service}").into(), format!("{}:8080", ip(self.number)).into(), true.into()];
            tables.push(Table::new("checks", CHECK_COLUMNS)?.row(row).snapshot());
        }
        self.publisher.push_whole(tables).await.map(drop)
    }
}
