//! The readiness probe and the Prometheus metrics endpoint.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, RawQuery, State};
use axum::http::StatusCode;
use axum::routing::get;
use metrics_exporter_prometheus::PrometheusHandle;
use unum_common::disk::DiskSpace;
use unum_common::process;
use unum_host::log_writer::LogLines;
use unum_proto::pki::tls::Certificates;
use unum_raft::{AlarmKind, Group};
use unum_service::query::QueryService;

use super::auth::{Caller, untrusted_host};

/// How long `/readyz` waits for the read barrier. It is below the usual probe timeout of one second.
const READY_TIMEOUT: Duration = Duration::from_millis(800);

/// The components that `/readyz` and `/metrics` report on.
#[derive(Debug, Clone)]
pub struct Probes {
    /// Provides the leader and the Raft status.
    pub group: Group,
    /// Provides the read barrier.
    pub query: Arc<QueryService>,
    /// Provides the disk usage.
    pub disk: DiskSpace,
    /// Renders the process's metrics.
    pub metrics: PrometheusHandle,
    /// Provides the number of dropped log lines.
    pub log: LogLines,
    /// Checked for expiry.
    pub certificates: Option<Certificates>,
}

/// The routes for `/readyz` and `/metrics`.
pub(super) fn routes(probes: Probes) -> Router {
    Router::new().route("/readyz", get(ready)).route("/metrics", get(render)).with_state(probes)
}

/// Reports ready only if a read barrier succeeds, which requires a leader, and the certificate is valid.
async fn ready(
    State(probes): State<Probes>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> (StatusCode, String) {
    let ready = probes.query.ready(READY_TIMEOUT).await.map_err(|error| error.to_string());
    let ready = ready.and_then(|()| probes.group.require_floor());
    let valid =
        probes.certificates.iter().try_for_each(Certificates::check_validity).map_err(|error| error.to_string());
    let (status, last) = match valid.clone().and(ready.clone()) {
        Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
        Err(error) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {error}\n")),
    };
    let is_verbose = query.is_some_and(|query| query.split('&').any(|part| part.split('=').next() == Some("verbose")));
    if !(is_verbose && caller.is_trusted) {
        return (status, last);
    }
    let leader = probes.group.reachable_leader();
    let mut parts = vec![
        match leader {
            Some(leader) => format!("[+]leader: replica {leader}"),
            None => "[-]leader: none reachable".to_owned(),
        },
        match &ready {
            Ok(()) => "[+]barrier: linearizable reads are available".to_owned(),
            Err(error) => format!("[-]barrier: {error}"),
        },
        match probes.query.rejection_reason() {
            None => "[+]admission: accepting queries".to_owned(),
            Some(why) => format!("[-]admission: {why}"),
        },
        // A full disk does not affect readiness, because reads still work.
        match probes.disk.exhausted() {
            None => format!("[+]disk: {} bytes free", probes.disk.free_bytes()),
            Some(why) => format!("[!]disk: rejecting pushes: {why}"),
        },
        format!("[+]version: {}", env!("CARGO_PKG_VERSION")),
    ];
    parts.extend(valid.err().map(|error| format!("[-]certificate: {error}")));
    // Disk space is already reported above.
    let alarms = probes.group.own_alarms().into_iter().filter(|alarm| alarm.kind != AlarmKind::DiskFull);
    parts.extend(alarms.map(|alarm| format!("[!]{}: {alarm}", alarm.kind.as_str())));
    (status, format!("{}\n{last}", parts.join("\n")))
}

async fn render(
    State(probes): State<Probes>,
    Extension(caller): Extension<Caller>,
) -> Result<String, (StatusCode, &'static str)> {
    if !caller.is_trusted {
        return Err(untrusted_host());
    }
    let members = probes.group.members();
    let replica = probes.group.replica().to_string();
    let gauge = |name: &'static str, value: u64| metrics::gauge!(name, "replica" => replica.clone()).set(value as f64);
    let state = probes.group.state_reader().newest();
    gauge("unum_raft_term", members.term);
    gauge("unum_raft_is_leader", u64::from(probes.group.leads()));
    gauge("unum_has_leader", u64::from(members.leader.is_some()));
    if let Some(own) = members.members.iter().find(|member| member.id == probes.group.replica()) {
        gauge("unum_lag_entries", own.lag.unwrap_or(0));
        gauge("unum_unapplied_entries", own.last_log.unwrap_or(0).saturating_sub(own.applied.unwrap_or(0)));
    }
    if let Some(validity) = probes.certificates.as_ref().and_then(Certificates::validity) {
        gauge("unum_certificate_expiry_timestamp_seconds", validity.not_after.as_secs());
    }
    gauge("unum_revision", state.revision);
    gauge("unum_nodes", state.nodes.len() as u64);
    gauge("unum_tables", state.tables.len() as u64);
    gauge("unum_catalog_bytes", state.charged_bytes());
    metrics::gauge!("unum_pace", "replica" => replica.clone()).set(state.pace());
    gauge("unum_log_bytes", probes.group.log_bytes());
    gauge("unum_disk_free_bytes", probes.disk.free_bytes());
    gauge("unum_disk_used_bytes", probes.disk.used_bytes());
    gauge("unum_disk_exhausted", u64::from(probes.disk.exhausted().is_some()));
    let alarms = probes.group.own_alarms();
    for kind in AlarmKind::ALL {
        let raised = alarms.iter().filter(|alarm| alarm.kind == kind).count();
        metrics::gauge!("unum_alarms", "replica" => replica.clone(), "alarm" => kind.as_str()).set(raised as f64);
    }
    metrics::counter!("unum_log_lines_lost_total").absolute(probes.log.lost());
    Ok(metrics_text(&probes.metrics))
}

/// Renders all metrics in the Prometheus text format, with the process's current resource usage.
pub(super) fn metrics_text(metrics: &PrometheusHandle) -> String {
    process::record();
    // Format the CPU counter here, because the exporter's counters are integers and whole seconds are too coarse.
    let cpu = process::cpu_seconds().map(|seconds| {
        format!(
            "# HELP process_cpu_seconds_total CPU time used by the process, in seconds\n\
             # TYPE process_cpu_seconds_total counter\n\
             process_cpu_seconds_total {seconds}\n"
        )
    });
    metrics.render() + &cpu.unwrap_or_default()
}
