//! Collects the facts that the checks judge. Each replica reports on itself, so a lost quorum hides nothing.
//!
//! Behind a proxy, this host reaches only one replica. The others are then examined through it, which needs a quorum.

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures::future::join_all;
use unum_sdk::{
    Certificates, Client, ClusterId, Consistency, Error, MemberStatus, ReplicaId, ReplicaStatus, UpgradeStatus,
};

use crate::Connection;

/// The clock is read this many times, and the reading with the shortest round trip is used.
const CLOCK_READINGS: usize = 3;

#[derive(Debug)]
pub(super) struct Survey {
    /// The replicas that responded, each once.
    pub replicas: Vec<Replica>,
    /// The members that respond to the cluster, but not to this host.
    pub relayed: Vec<Relayed>,
    /// The endpoints that did not respond, with the reason.
    pub dead_endpoints: Vec<(String, String)>,
    /// The outcome of a linearizable read.
    pub read: Result<(), String>,
    pub upgrade: Result<UpgradeStatus, String>,
    pub expected_cluster: Option<ClusterId>,
    pub certificates: Option<Certificates>,
}

#[derive(Debug)]
pub(super) struct Replica {
    pub status: ReplicaStatus,
    pub clock: Result<Clock, String>,
    /// The alarms that this replica raised. Its copies of other replicas' alarms can be outdated.
    pub alarms: Result<Vec<Alarm>, String>,
}

/// A member as another replica reports it.
#[derive(Debug)]
pub(super) struct Relayed {
    pub id: ReplicaId,
    pub version: String,
    pub alarms: Result<Vec<Alarm>, String>,
}

/// A replica's wall clock relative to this host's.
#[derive(Debug, Clone, Copy)]
pub(super) struct Clock {
    /// Positive if the replica is ahead.
    pub offset_s: f64,
    /// Half of the round trip, which bounds the measurement error.
    pub error_s: f64,
}

#[derive(Debug)]
pub(super) struct Alarm {
    pub name: String,
    pub value: u64,
    pub message: String,
}

impl Survey {
    /// The status of the replica with the most recent knowledge of the cluster.
    pub(super) fn newest(&self) -> Option<&ReplicaStatus> {
        let statuses = self.replicas.iter().map(|replica| &replica.status);
        statuses.max_by_key(|status| (status.cluster_id.is_some(), status.revision, status.term))
    }

    pub(super) fn members(&self) -> &[MemberStatus] {
        self.newest().map_or(&[], |status| &status.members)
    }

    /// The members that responded neither to this host nor to the cluster.
    pub(super) fn missing(&self) -> Vec<ReplicaId> {
        let ids = self.members().iter().map(|member| member.id);
        ids.filter(|id| self.versions().all(|(examined, _)| examined != *id)).collect()
    }

    /// The version of each replica that was examined.
    pub(super) fn versions(&self) -> impl Iterator<Item = (ReplicaId, &str)> {
        let direct = self.replicas.iter().map(|replica| (replica.status.replica, replica.status.version.as_str()));
        direct.chain(self.relayed.iter().map(|member| (member.id, member.version.as_str())))
    }

    /// The alarms of each replica that was examined.
    pub(super) fn alarms(&self) -> impl Iterator<Item = (ReplicaId, &Result<Vec<Alarm>, String>)> {
        let direct = self.replicas.iter().map(|replica| (replica.status.replica, &replica.alarms));
        direct.chain(self.relayed.iter().map(|member| (member.id, &member.alarms)))
    }
}

pub(super) async fn collect(connection: &Connection, certificates: Option<Certificates>) -> Result<Survey, Error> {
    let builder = connection.builders(certificates.clone())?;
    let not_asked = || "no replica responded".to_owned();
    let mut survey = Survey {
        replicas: Vec::new(),
        relayed: Vec::new(),
        dead_endpoints: Vec::new(),
        read: Err(not_asked()),
        upgrade: Err(not_asked()),
        expected_cluster: connection.cluster_id,
        certificates,
    };
    let client_of = |endpoint: &str| builder(vec![endpoint.to_owned()]).consistency(Consistency::Stale).build();
    let mut live = visit(&connection.endpoints, &client_of, &mut survey).await?;
    if live.is_empty() {
        return Ok(survey);
    }
    if !survey.missing().is_empty() {
        // If discovery fails, the members stay missing, and the checks report that.
        let discovered = builder(live.clone()).build()?.discover_endpoints().await.unwrap_or_default();
        let new: Vec<_> = discovered.into_iter().filter(|endpoint| !connection.endpoints.contains(endpoint)).collect();
        live.extend(visit(&new, &client_of, &mut survey).await?);
    }
    let mut seen = BTreeSet::new();
    survey.replicas.sort_by_key(|replica| replica.status.replica);
    survey.replicas.retain(|replica| seen.insert((replica.status.cluster_id, replica.status.replica)));

    if survey.newest().is_some_and(|status| status.cluster_id.is_some()) {
        let client = builder(live).build()?;
        let (read, upgrade) = tokio::join!(client.query("SELECT 1"), client.upgrade_status());
        survey.read = read.map(drop).map_err(|e| e.to_string());
        survey.upgrade = upgrade.map_err(|e| e.to_string());
        survey.relayed = examine_missing(&client, &survey).await;
    }
    // A discovered address matters only as the reason why a member is missing.
    if survey.missing().is_empty() {
        survey.dead_endpoints.retain(|(endpoint, _)| connection.endpoints.contains(endpoint));
    }
    Ok(survey)
}

/// Examines the missing members that have just told the serving replica their version.
async fn examine_missing(client: &Client, survey: &Survey) -> Vec<Relayed> {
    let (missing, leader) = (survey.missing(), survey.newest().and_then(|status| status.leader));
    let mut relayed = Vec::new();
    for member in survey.upgrade.iter().flat_map(|upgrade| &upgrade.members) {
        if let Ok(build) = &member.build
            && missing.contains(&member.id)
        {
            let alarms = read_alarms(client, member.id, leader).await.map_err(|e| e.to_string());
            relayed.push(Relayed { id: member.id, version: build.version.clone(), alarms });
        }
    }
    relayed
}

/// Examines the endpoints concurrently, adds the results to the survey, and returns the endpoints that responded.
async fn visit(
    endpoints: &[String],
    client_of: &impl Fn(&str) -> Result<Client, Error>,
    survey: &mut Survey,
) -> Result<Vec<String>, Error> {
    let clients = endpoints.iter().map(|endpoint| client_of(endpoint)).collect::<Result<Vec<_>, _>>()?;
    let mut live = Vec::new();
    for (endpoint, outcome) in endpoints.iter().zip(join_all(clients.iter().map(examine)).await) {
        match outcome {
            Ok(replica) => {
                survey.replicas.push(replica);
                live.push(endpoint.clone());
            }
            Err(why) => survey.dead_endpoints.push((endpoint.clone(), why)),
        }
    }
    Ok(live)
}

/// Examines the replica at the client's only endpoint.
async fn examine(client: &Client) -> Result<Replica, String> {
    let status = read_status(client).await?;
    if status.cluster_id.is_none() {
        let why = "it is not part of a bootstrapped cluster yet";
        return Ok(Replica { status, clock: Err(why.into()), alarms: Err(why.into()) });
    }
    let clock = read_clock(client).await.map_err(|e| e.to_string());
    // Only a query keeps its connection open, and a load balancer may have given that one to another replica.
    let status = read_status(client).await?;
    let alarms = read_alarms(client, status.replica, status.leader).await.map_err(|e| e.to_string());
    Ok(Replica { status, clock, alarms })
}

async fn read_status(client: &Client) -> Result<ReplicaStatus, String> {
    client.statuses().await.pop().ok_or("the client has no endpoint")?.1.map_err(|failure| failure.message)
}

async fn read_clock(client: &Client) -> Result<Clock, Error> {
    let mut best = Clock { offset_s: 0.0, error_s: f64::INFINITY };
    for _ in 0..CLOCK_READINGS {
        let (sent, started) = (unix_time(), Instant::now());
        let result = client.query("SELECT CAST(UNIX_TIMESTAMP(NOW(6)) AS DOUBLE) AS now_s").await?;
        let error_s = started.elapsed().as_secs_f64() / 2.0;
        let row = result.rows().next().ok_or_else(|| Error::Protocol("NOW() returned no row".into()))?;
        if error_s < best.error_s {
            best = Clock { offset_s: row.get::<f64>("now_s")? - (sent.as_secs_f64() + error_s), error_s };
        }
    }
    Ok(best)
}

async fn read_alarms(client: &Client, id: ReplicaId, leader: Option<ReplicaId>) -> Result<Vec<Alarm>, Error> {
    // The leader raises `silent`, but the table lists it under the unreachable member.
    let silent = if leader == Some(id) { "OR alarm = 'silent'" } else { "AND alarm <> 'silent'" };
    let sql = format!("SELECT alarm, value, message FROM unum.alarms WHERE replica = {id} {silent}");
    let result = client.query(&sql).await?;
    let alarms = result
        .rows()
        .map(|row| Ok(Alarm { name: row.get("alarm")?, value: row.get("value")?, message: row.get("message")? }));
    alarms.collect()
}

/// This host's wall clock.
pub(super) fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}
