//! `unum bench`: benchmarks a running cluster.
//!
//! Latency is measured at the client, from the call until the complete result arrives. Several clients share a
//! connection, like the tasks of one application. The synthetic nodes remain in the catalog afterwards.

mod args;
mod clients;
mod fanout;
mod fleet;
mod load;
mod nodes;
mod protocol;
mod report;
mod server_metrics;
mod work;

use std::sync::Arc;
use std::time::Duration;

use unum_host::Program;
use unum_sdk::Error;

pub(crate) use self::args::BenchArgs;
use self::args::{Which, Work};
use self::clients::Clients;
use self::load::Measured;
use self::nodes::{Nodes, Pushed};
use self::protocol::{Asking, Protocol};
use self::report::Report;
use self::server_metrics::Usage;
use self::work::Askers;

/// Each node's push interval in the mixed workload.
const PUSH_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) async fn run(args: BenchArgs, program: &Program) -> Result<(), Error> {
    if args.protocol != Protocol::Grpc {
        if matches!(args.work, Work::Push | Work::Fanout | Work::Record | Work::Fleet) {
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
    if args.work == Work::Record {
        return fleet::record(&args).await;
    }
    let seconds = Duration::from_secs(args.seconds);
    let mut reports = Vec::new();
    if args.work == Work::Fanout {
        let row = Nodes::new(program, 1, args.row_bytes, Pushed::default()).await?.node_info(0, 0);
        let measured = fanout::run(args.nodes, &row, args.hanging, args.clients, seconds).await?;
        reports.push(Report::new("fanout", &args, measured, None));
    } else if args.work == Work::Fleet {
        reports = fleet::run(&args, &clients(&args, &chosen(&args).await?)?).await?;
    } else {
        let endpoints = chosen(&args).await?;
        let clients = clients(&args, &endpoints)?;
        let tables = if args.work == Work::Join { args.tables.max(2) } else { args.tables };
        let pushed = Pushed { tables, value: args.work == Work::KeyValue, unchanged: args.unchanged };
        let nodes = Arc::new(Nodes::new(program, args.nodes, args.row_bytes, pushed).await?);
        let publishers = nodes.push_all(&clients).await?;
        let asking = if args.work == Work::Push { 0 } else { args.clients as usize };
        let askers =
            Askers { clients: Asking::connect(args.protocol, &clients, asking).await?, timeout: clients.timeout };
        let before = Usage::of_all(&args.metrics).await?;
        let measured: Vec<(&str, Measured)> = match args.work {
            Work::Push => {
                vec![("push", work::push(&nodes, publishers, args.rate, args.clients as usize, seconds).await)]
            }
            Work::Mixed => {
                let rate = args.rate.unwrap_or(f64::from(args.nodes) / PUSH_INTERVAL.as_secs_f64());
                let pushes = work::push(&nodes, publishers, Some(rate), args.clients as usize, seconds);
                let selects = work::paced_selects(&nodes, askers, args.select_rate.unwrap_or(100.0), seconds);
                let (pushes, selects) = tokio::join!(pushes, selects);
                vec![("mixed-push", pushes), ("mixed-select", selects)]
            }
            read => vec![(read.name(), work::selects(read, &nodes, askers, seconds).await)],
        };
        let used = Usage::of_all(&args.metrics).await?.zip(before).map(|(after, before)| after.since(&before));
        reports.extend(measured.into_iter().map(|(name, measured)| Report::new(name, &args, measured, used)));
    }
    crate::print(&args.format.render(&reports))?;
    match reports.iter().find_map(|report| report.first_error.clone()) {
        None => Ok(()),
        Some(error) => Err(Error::Refused(format!("some operations failed; first error: {error}"))),
    }
}

fn clients<'a>(args: &BenchArgs, endpoints: &'a [String]) -> Result<Clients<'a>, Error> {
    Ok(Clients {
        endpoints,
        timeout: args.connection.timeout,
        consistency: args.consistency,
        certificates: args.connection.certificates()?,
        cluster_id: args.connection.cluster_id,
    })
}

/// The endpoints selected by `--replica`.
async fn chosen(args: &BenchArgs) -> Result<Vec<String>, Error> {
    let all = args.connection.endpoints.clone();
    if args.replica == Which::Any {
        return Ok(all);
    }
    let client = args.connection.open().await?;
    let wanted = |status: &unum_sdk::ReplicaStatus| {
        status.leader.is_some() && (status.leader == Some(status.replica)) == (args.replica == Which::Leader)
    };
    let statuses = client.statuses().await;
    let found = statuses.iter().find(|(_, status)| status.as_ref().is_ok_and(wanted));
    found.map(|(addr, _)| vec![addr.clone()]).ok_or_else(|| {
        let role = if args.replica == Which::Leader { "the leader" } else { "a follower" };
        Error::Refused(format!("none of {} is {role}; list all replicas in --endpoints", all.join(", ")))
    })
}
