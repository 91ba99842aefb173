//! The `write` workload: one-row updates of an operator table, or etcd's transactions on as many keys.

use tokio::time::Instant;
use unum_sdk::{Client, Error, Value};

use super::args::BenchArgs;
use super::clients::Clients;
use super::etcd::Etcd;
use super::load::{Period, Recorder, each};
use super::report::Report;
use super::server_metrics::Usage;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS bench_shards (shard INT PRIMARY KEY, owner VARCHAR(64) NOT NULL, \
                      moves BIGINT NOT NULL DEFAULT 0)";
const UPDATE: &str = "UPDATE bench_shards SET owner = ?, moves = moves + 1 WHERE shard = ?";

/// Keeps a statement below its size limit.
const ROWS_PER_INSERT: usize = 1000;

/// A value with which 10,000 rows almost fill the table's bytes too.
fn owner(turn: u32) -> String {
    format!("worker-{turn:033}")
}

#[derive(Clone)]
enum Writer {
    Unum(Client),
    Etcd(Etcd),
}

impl Writer {
    async fn fill(&self, rows: u32) -> Result<(), Error> {
        match self {
            Self::Unum(client) => {
                client.query(CREATE).await?;
                client.query("DELETE FROM bench_shards").await?;
                let rows = Vec::from_iter((0..rows).map(|shard| format!("({shard}, '{}', 0)", owner(0))));
                for rows in rows.chunks(ROWS_PER_INSERT) {
                    client.query(&format!("INSERT INTO bench_shards VALUES {}", rows.join(", "))).await?;
                }
                Ok(())
            }
            Self::Etcd(etcd) => {
                let put = async |shard: u32| etcd.clone().put(&shard.to_string(), &owner(0)).await;
                each(Vec::from_iter(0..rows), 64, put).await.map(drop)
            }
        }
    }

    async fn update(&mut self, shard: u32, owner: String) -> Result<(), Error> {
        let has_changed = match self {
            Self::Unum(client) => {
                let values = [Value::Text(owner), Value::Int64(shard.into())];
                client.query_with(UPDATE, values).await?.affected_rows() == Some(1)
            }
            Self::Etcd(etcd) => etcd.update(&shard.to_string(), &owner).await?,
        };
        if has_changed { Ok(()) } else { Err(Error::Protocol(format!("the update of row {shard} changed nothing"))) }
    }

    /// Updates one row after another, from `first` on.
    async fn repeat(mut self, first: u32, rows: u32, period: Period, recorder: Recorder) {
        let (mut turn, mut has_progressed) = (first, false);
        while Instant::now() < period.end {
            let began = Instant::now();
            let updated = self.update(turn % rows, owner(turn)).await;
            has_progressed |= updated.is_ok() && (period.measured_from..period.end).contains(&Instant::now());
            recorder.add(began, updated);
            turn = turn.wrapping_add(1);
        }
        if !has_progressed {
            recorder.failed(format!("client {first} completed no write during the measurement"));
        }
    }
}

pub(super) async fn run(args: &BenchArgs, clients: &Clients) -> Result<Report, Error> {
    let (count, sharing) = (args.clients as usize, clients.per_connection);
    let writers: Vec<Writer> = match clients.shared_etcd(count, sharing)? {
        Some(members) => members.into_iter().map(Writer::Etcd).collect(),
        None => clients.shared(count, sharing)?.into_iter().map(Writer::Unum).collect(),
    };
    writers[0].fill(args.nodes).await?;

    let period = args.period();
    let recorder = Recorder::new(period);
    let spawn =
        |(writer, first): (Writer, u32)| tokio::spawn(writer.repeat(first, args.nodes, period, recorder.clone()));
    let tasks = writers.into_iter().zip(0..).map(spawn).collect();
    let (measured, used) = Usage::during(&args.metrics, period, recorder.sum(tasks)).await?;
    Ok(Report::new("write", args, measured, used))
}
