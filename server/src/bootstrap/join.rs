//! Joining a running cluster.
//!
//! A replica without certificates first enrolls with a token. It then asks any member to add it as a learner.

use std::time::{Duration, Instant};

use anyhow::Context;
use unum_proto::model::{Address, ClusterId, ReplicaId, Who};
use unum_proto::pki::tls::Certificates;
use unum_raft::{Group, KnownMember, Role};
use unum_sdk::{Change, Client, Enrollee, Error, Invalid, MemberStatus};

use crate::config::{Enrolment, Entry, Options};

/// How long the group may take to answer.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// An existing member to join through, and the certificates to present to it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SeedMember<'a> {
    endpoint: &'a Address,
    certificates: Option<&'a Certificates>,
}

impl<'a> SeedMember<'a> {
    pub(crate) fn new(endpoint: &'a Address, options: &'a Options) -> Self {
        Self { endpoint, certificates: options.certificates.as_ref() }
    }

    fn client(self) -> anyhow::Result<Client> {
        let client = Client::builder([self.endpoint.to_string()]).timeout(JOIN_TIMEOUT);
        Ok(client.certificates(self.certificates.cloned()).build()?)
    }
}

/// Obtains certificates for a replica that has no valid ones.
pub(crate) async fn enroll(enrolment: Enrolment, endpoints: &[Address]) -> anyhow::Result<()> {
    let Enrolment { replica, token, dir, hosts, .. } = enrolment;
    let endpoints: Vec<_> = endpoints.iter().map(Address::to_string).collect();
    let listed = endpoints.join(", ");
    let newcomer = Enrollee { who: Who::Replica(replica), hosts, dir, endpoints, timeout: JOIN_TIMEOUT };
    let enrolled = newcomer.enroll(&token).await;
    enrolled.with_context(|| format!("replica {replica} cannot enroll with its token at {listed}"))
}

/// Selects the first `--join` address that belongs to a cluster, preferring one that knows a leader. If none responds,
/// keeps the first address, because a replica that has already joined must be able to start without reaching any of
/// them.
pub(crate) async fn select_endpoint(options: &mut Options, endpoints: &[Address]) -> anyhow::Result<()> {
    let (Entry::Joiner { endpoint, .. }, [_, _, ..]) = (&mut options.entry, endpoints) else { return Ok(()) };
    let client = Client::builder(endpoints.iter().map(Address::to_string)).timeout(REFRESH_TIMEOUT);
    let statuses = client.certificates(options.certificates.clone()).build()?.statuses().await;
    let members = statuses.into_iter().filter_map(|(address, status)| Some((address, status.ok()?)));
    let members = members.filter(|(_, status)| status.cluster_id.is_some());
    if let Some((address, _)) = members.min_by_key(|(_, status)| status.leader.is_none()) {
        *endpoint = Address::parse(&address)?;
    }
    Ok(())
}

/// Timeout for refreshing the member list, which startup can proceed without.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the ID and members of the cluster that `seed_member` belongs to.
pub(crate) async fn group_at(seed_member: SeedMember<'_>) -> anyhow::Result<(ClusterId, Vec<KnownMember>)> {
    // A short first attempt, so that a wrong address does not look like a hang.
    match members_at(seed_member.client()?.with_timeout(REFRESH_TIMEOUT), seed_member.endpoint).await {
        Ok(found) => return Ok(found),
        Err(error) => tracing::warn!(error = format!("{error:#}"), "joining failed; retrying"),
    }
    members_at(seed_member.client()?, seed_member.endpoint).await
}

async fn members_at(client: Client, endpoint: &Address) -> anyhow::Result<(ClusterId, Vec<KnownMember>)> {
    let status = client.status().await;
    let remedy = match status {
        Err(Error::NotPermitted(_)) => "pass --certs from `unum cert issue replica/ID`, issued by that cluster's CA",
        _ => "set --join to the client address of a running replica",
    };
    let status = status.with_context(|| format!("cannot join at {endpoint}; {remedy}"))?;
    let member = |member: &MemberStatus| KnownMember {
        replica: member.id,
        addr: member.addr.clone(),
        votes: member.role != Role::Learner.as_str(),
    };
    let cluster_id = status
        .cluster_id
        .with_context(|| format!("the cluster at {endpoint} is not bootstrapped yet; run `unum init` first"))?;
    Ok((cluster_id, status.members.iter().map(member).collect()))
}

/// Rejects a new replica whose ID belongs to a member at another address.
pub(crate) fn check_id_is_free(id: ReplicaId, advertise: &Address, members: &[KnownMember]) -> Result<(), Invalid> {
    let other = members.iter().find(|member| member.replica == id && member.addr != advertise.to_string());
    let Some(member) = other else { return Ok(()) };
    let mut remedy = "give this replica an --id that has never been used (see `unum member list`)".to_owned();
    if !member.votes {
        remedy = format!(
            "if `unum member add` had the wrong address, run `unum member update {id} --addr {advertise}`; otherwise, \
             {remedy}"
        );
    }
    Err(Invalid::new(format!("replica {id} is already a member, at {}", member.addr), remedy))
}

/// Joins the cluster unless this replica is already a member.
pub(crate) async fn join(group: &Group, seed_member: SeedMember<'_>, advertise: &Address) -> anyhow::Result<()> {
    let (replica, endpoint) = (group.replica(), seed_member.endpoint);
    // The local log may be empty or lack newer members, whose messages would then be rejected.
    match members_at(seed_member.client()?.with_timeout(REFRESH_TIMEOUT), endpoint).await {
        Ok((cluster_id, _)) if cluster_id != group.cluster_id() => anyhow::bail!(Invalid::new(
            format!("the data directory belongs to another cluster than --join {endpoint}"),
            "to join that one, use a new --data-dir and an unused --id, and keep this directory, because clusters are \
             not merged; to run this one, omit --join",
        )),
        Ok((_, members)) => group.trust_members(members),
        Err(error) => tracing::debug!(%error, "cannot fetch the member list; using the membership in the local log"),
    }
    let is_member = || group.members().members.iter().any(|member| member.id == replica);
    if is_member() {
        return Ok(());
    }

    // After a crash, a member may see itself only once it has applied its log again. The seed may have left by now.
    let has_restarted = group.state_reader().newest().revision > 0;
    let finds_itself = async {
        while !is_member() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    };
    tokio::select! {
        added = add(replica, seed_member, advertise) => added,
        () = finds_itself, if has_restarted => Ok(()),
    }
}

/// Asks the cluster to add a replica as a learner.
async fn add(replica: ReplicaId, seed_member: SeedMember<'_>, advertise: &Address) -> anyhow::Result<()> {
    let endpoint = seed_member.endpoint;
    let change = Change::add_member(replica, &advertise.to_string())?;
    let (client, deadline) = (seed_member.client()?, Instant::now() + JOIN_TIMEOUT);
    let done = loop {
        match client.change(change.clone()).await {
            // The leader failed meanwhile. Adding the same id and address again is harmless.
            Err(error @ Error::OutcomeUnknown { .. }) if Instant::now() < deadline => {
                tracing::warn!(%error, "joining was interrupted; retrying");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            done => break done,
        }
    };
    let done = done.with_context(|| format!("cannot add replica {replica} to the cluster at {endpoint}"))?;
    tracing::info!(done, "joined");
    Ok(())
}
