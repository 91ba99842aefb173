//! `unum bench`: benchmarks a running cluster.
//!
//! Latency is measured at the client, from the call until the complete result arrives. Several clients share a
//! connection, like the tasks of one application. The synthetic nodes remain in the catalog afterwards.

mod args;
mod clients;
mod etcd;
mod fanout;
mod fleet;
mod load;
mod nodes;
mod protocol;
mod report;
mod server_metrics;
mod swarm;
mod work;
mod write;

use std::sync::Arc;
use std::time::Duration;

use unum_host::Program;
use unum_sdk::Error;

pub(crate) use self::args::BenchArgs;
use self::args::{TargetReplica, Work};
use self::clients::Clients;
use self::nodes::{Nodes, Pushed};
use self::protocol::{Protocol, QueryClient};
use self::report::Report;
use self::server_metrics::Usage;
use self::work::QueryClients;

/// Each node's push interval in the mixed workload.
const PUSH_INTERVAL: Duration = Duration::from_secs(5);

/// The default of `--nodes-per-client`, except for the swarm.
const NODES_PER_CLIENT: u32 = 256;

pub(crate) async fn run(args: BenchArgs, program: &Program) -> Result<(), Error> {
    if args.protocol != Protocol::Grpc {
        if matches!(args.work, Work::Push | Work::Write | Work::Fanout | Work::Record | Work::Fleet | Work::Swarm) {
            return Err(Error::Refused(format!(
                "--protocol does not apply to the {} workload; omit it",
                args.work.name()
            )));
        }
        if args.connection.certs.is_some() || args.connection.user.is_some() {
            let why =
                "only --protocol grpc supports authentication; use it, or benchmark a cluster without certificates";
            return Err(Error::Refused(why.to_owned()));
        }
    }
    let suits_etcd =
        matches!(args.work, Work::PointSelect | Work::KeyValue | Work::Scan | Work::Push | Work::Mixed | Work::Write);
    if args.etcd.is_some() && !suits_etcd {
        return Err(Error::Refused(format!("--etcd does not apply to the {} workload; omit it", args.work.name())));
    }
    let reports = match args.work {
        Work::Record => return fleet::record(&args).await,
        Work::Fanout => {
            let row = Nodes::new(program, 1, args.row_bytes, Pushed::default()).await?.node_info(0, 0);
            vec![Report::new("fanout", &args, fanout::run(&args, &row).await?, None)]
        }
        Work::Fleet => fleet::run(&args, clients(&args).await?).await?,
        Work::Swarm => vec![swarm::run(&args, &clients(&args).await?, program).await?],
        Work::Write => vec![write::run(&args, &clients(&args).await?).await?],
        _ => run_synthetic(&args, program).await?,
    };
    crate::print(&args.format.render(&reports))?;
    match reports.iter().find_map(|report| report.first_error.clone()) {
        None => Ok(()),
        Some(error) => Err(Error::Refused(format!("some operations failed; first error: {error}"))),
    }
}

/// Runs a workload on synthetic nodes.
async fn run_synthetic(args: &BenchArgs, program: &Program) -> Result<Vec<Report>, Error> {
    let (clients, count) = (clients(args).await?, args.clients as usize);
    let tables = if args.work == Work::Join { args.tables.max(2) } else { args.tables };
    let pushed =
        Pushed { tables, value: args.work == Work::KeyValue, unchanged: args.unchanged, distinct: args.distinct };
    let nodes = Arc::new(Nodes::new(program, args.nodes, args.row_bytes, pushed).await?);
    let writers = nodes.push_all(&clients).await?;
    let readers = if args.work == Work::Push { 0 } else { count };
    let askers = QueryClients {
        clients: QueryClient::connect(args.protocol, &clients, readers).await?,
        timeout: clients.timeout,
    };
    let period = args.period();
    let load = async {
        match args.work {
            Work::Push => vec![("push", work::push(&nodes, writers, args.rate, count, period).await)],
            Work::Mixed => {
                let rate = args.rate.unwrap_or(f64::from(args.nodes) / PUSH_INTERVAL.as_secs_f64());
                let pushes = work::push(&nodes, writers, Some(rate), count, period);
                let selects = work::paced_selects(&nodes, askers, args.select_rate.unwrap_or(100.0), period);
                let (pushes, selects) = tokio::join!(pushes, selects);
                vec![("mixed-push", pushes), ("mixed-select", selects)]
            }
            read => vec![(read.name(), work::selects(read, &nodes, askers, period).await)],
        }
    };
    let (measured, used) = Usage::during(&args.metrics, period, load).await?;
    Ok(measured.into_iter().map(|(name, measured)| Report::new(name, args, measured, used)).collect())
}

async fn clients(args: &BenchArgs) -> Result<Clients, Error> {
    let nodes_per_client = if args.work == Work::Swarm { 1 } else { NODES_PER_CLIENT };
    Ok(Clients {
        endpoints: chosen(args).await?,
        etcd: args.etcd.clone(),
        per_connection: args.clients_per_connection as usize,
        nodes_per_client: args.nodes_per_client.unwrap_or(nodes_per_client) as usize,
        timeout: args.connection.timeout,
        consistency: args.consistency,
        certificates: args.connection.certificates()?,
        cluster_id: args.connection.cluster_id,
    })
}

/// The endpoints selected by `--replica`.
async fn chosen(args: &BenchArgs) -> Result<Vec<String>, Error> {
    let all = args.connection.endpoints.clone();
    if args.replica == TargetReplica::Any {
        return Ok(all);
    }
    let client = args.connection.open().await?;
    let wanted = |status: &unum_sdk::ReplicaStatus| {
        status.leader.is_some() && (status.leader == Some(status.replica)) == (args.replica == TargetReplica::Leader)
    };
    let statuses = client.statuses().await;
    let found = statuses.iter().find(|(_, status)| status.as_ref().is_ok_and(wanted));
    found.map(|(addr, _)| vec![addr.clone()]).ok_or_else(|| {
        let role = if args.replica == TargetReplica::Leader { "the leader" } else { "a follower" };
        Error::Refused(format!("none of {} is {role}; list all replicas in --endpoints", all.join(", ")))
    })
}
