//! The cluster bootstrap protocol, which an operator triggers once.
//!
//! An initial member with an empty data directory waits. The member that receives the request generates a cluster id
//! and collects promises from a majority of the initial members. Each confirms that it is also empty, has the same
//! member list and takes part in only one bootstrap at a time. The cluster exists once the coordinator has persisted
//! the id. The other members adopt it, including those that start later.
//!
//! Promises prevent two operators from bootstrapping concurrently. Safety does not depend on them: a data directory
//! belongs to one cluster permanently and an election needs a majority, so at most one of two clusters with the same
//! initial members can ever elect a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use unum_proto::model::{ClusterId, FeatureLevel, MemberStatus, ReplicaId, ReplicaStatus};
use unum_raft::transport::{BootstrapClient, BootstrapRequest, Destination, PeerError};
use unum_raft::{KnownMember, listed};

/// Timeout for a request to another initial member.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(700);

/// Lifetime of an unused promise. It must outlast the bootstrap attempt that obtained it.
const PROMISE_LIFETIME: Duration = Duration::from_secs(4);

/// A bootstrap attempt must decide within this time of its first request.
const DECISION_TIMEOUT: Duration = Duration::from_secs(2);

/// How often to check whether another initial member has joined a cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Why bootstrap failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// A permanent failure: retrying will not help.
    #[error("{0}")]
    Refused(String),
    /// A temporary failure: other members must start, or finish their own attempt.
    #[error("{0}")]
    NotYet(String),
}

/// The cluster that this replica has bootstrapped or joined.
#[derive(Debug, Clone)]
pub struct Group {
    /// The ID chosen at bootstrap.
    pub cluster_id: ClusterId,
    /// The initial voters if this replica bootstraps the cluster, otherwise empty.
    pub founders: BTreeMap<ReplicaId, String>,
    /// The members known so far.
    pub members: Vec<KnownMember>,
    /// The highest feature level that all responding members support. Set only on the replica that bootstraps the
    /// cluster.
    pub initial_level: Option<FeatureLevel>,
}

/// An initial member waiting for bootstrap.
#[derive(Debug, Clone)]
pub struct InitialMember(Arc<Waiting>);

#[derive(Debug)]
struct Waiting {
    me: ReplicaId,
    founders: BTreeMap<ReplicaId, String>,
    others: BootstrapClient,
    /// Serializes this replica's bootstrap attempts.
    founds: tokio::sync::Mutex<()>,
    /// The member whose bootstrap this replica has promised to accept, and when it promised.
    promised: Mutex<Option<(ReplicaId, Instant)>>,
    found: watch::Sender<Found>,
}

#[derive(Debug, Clone)]
enum Found {
    Nothing,
    /// The cluster is known but not yet persisted.
    Group(Group),
    Kept(ClusterId),
}

impl InitialMember {
    /// Creates the bootstrap state of `me`, which must be in `founders`.
    pub fn new(me: ReplicaId, founders: BTreeMap<ReplicaId, String>, others: BootstrapClient) -> Self {
        Self(Arc::new(Waiting {
            me,
            founders,
            others,
            founds: tokio::sync::Mutex::default(),
            promised: Mutex::default(),
            found: watch::Sender::new(Found::Nothing),
        }))
    }

    /// The local replica's ID.
    pub fn replica(&self) -> ReplicaId {
        self.0.me
    }

    /// The error message for requests that arrive before bootstrap.
    pub fn waiting_message(&self) -> String {
        let founders = listed(self.0.founders.keys());
        format!(
            "replica {} is waiting: the cluster of {founders} is not bootstrapped yet; run `unum init` once",
            self.0.me
        )
    }

    /// The status to report while waiting for bootstrap.
    pub fn status(&self) -> ReplicaStatus {
        let founder =
            |(id, addr): (&ReplicaId, &String)| MemberStatus { id: *id, addr: addr.clone(), role: "founder".into() };
        ReplicaStatus {
            cluster_id: match *self.0.found.borrow() {
                Found::Kept(cluster_id) => Some(cluster_id),
                Found::Nothing | Found::Group(_) => None,
            },
            replica: self.0.me,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            term: 0,
            leader: None,
            revision: 0,
            state_hash: 0,
            members: self.0.founders.iter().map(founder).collect(),
            alarms: Vec::new(),
        }
    }

    /// Bootstraps the cluster and describes the result.
    ///
    /// # Errors
    /// If the cluster exists, the initial member lists differ, or too few members are reachable.
    pub async fn init(&self) -> Result<String, Error> {
        let _one_at_a_time = self.0.founds.lock().await;
        let began = Instant::now();
        self.promise(self.0.me)?;
        let cluster_id = ClusterId::from(rand::random::<NonZeroU64>());
        let founding = self.founding(cluster_id, false);
        let asked =
            self.others().map(async |to| (to.replica, self.0.others.found(to, &founding, RESPONSE_TIMEOUT).await));
        let (mut there, mut missing) = (BTreeSet::from([self.0.me]), Vec::new());
        let mut level = FeatureLevel::NEWEST;
        for (id, answer) in join_all(asked).await {
            match answer {
                Ok(supported) => {
                    there.insert(id);
                    level = level.min(supported);
                }
                Err(PeerError::Refused(why)) => {
                    self.release_promise();
                    return Err(Error::Refused(why));
                }
                Err(PeerError::NotReached(why) | PeerError::NoAnswer(why)) => {
                    missing.push(format!("replica {id}: {why}"))
                }
            }
        }
        let majority = self.0.founders.len() / 2 + 1;
        if there.len() < majority || began.elapsed() > DECISION_TIMEOUT {
            self.release_promise();
            let missing = missing.join("; ");
            let (there, all) = (listed(&there), listed(self.0.founders.keys()));
            return Err(Error::NotYet(format!(
                "bootstrap requires a quorum of {majority} among {all}, but reached only {there} ({missing}); start the \
                 others with the same --initial-cluster and CA, let the replicas reach each other's peer ports, and \
                 repeat `unum init`"
            )));
        }
        self.begin(Group {
            cluster_id,
            founders: self.0.founders.clone(),
            members: Vec::new(),
            initial_level: Some(level),
        });
        let mut found = self.0.found.subscribe();
        let is_kept = found.wait_for(|found| matches!(found, Found::Kept(_))).await;
        if !is_kept.is_ok_and(|kept| matches!(*kept, Found::Kept(kept) if kept == cluster_id)) {
            return Err(Error::NotYet("a concurrent bootstrap finished first".into()));
        }
        let late = match missing.is_empty() {
            true => String::new(),
            false => format!("; not reachable yet: {}", missing.join("; ")),
        };
        Ok(format!("cluster {cluster_id} bootstrapped with {}{late}", listed(self.0.founders.keys())))
    }

    /// Handles another initial member's request to take part in bootstrap, or its notice of success.
    ///
    /// # Errors
    /// When it cannot take part.
    pub async fn asked(&self, founding: BootstrapRequest) -> Result<(), Error> {
        let (me, by) = (self.0.me, founding.by);
        if founding.founders != self.0.founders {
            let known = |founders: &BTreeMap<ReplicaId, String>| {
                let founders: Vec<_> = founders.iter().map(|(id, addr)| format!("{id}={addr}")).collect();
                founders.join(",")
            };
            return Err(Error::Refused(format!(
                "replica {by} was started with --initial-cluster {} and replica {me} with {}; start both with the \
                 same value",
                known(&founding.founders),
                known(&self.0.founders),
            )));
        }
        if !founding.is_founded {
            return self.promise(by);
        }
        // Trust only what the sender reports at its configured address.
        let addr = founding
            .founders
            .get(&by)
            .ok_or_else(|| Error::Refused(format!("replica {by} is not listed in --initial-cluster")))?;
        match self.probe_member(Destination { replica: by, addr }).await? {
            Some(group) => self.begin(group),
            None => return Err(Error::NotYet(format!("no bootstrapped cluster at {addr}"))),
        }
        Ok(())
    }

    /// Returns the group that this replica is in, as soon as there is one.
    ///
    /// # Errors
    /// If a cluster was bootstrapped without this replica.
    pub async fn group(&self) -> Result<Group, Error> {
        let mut found = self.0.found.subscribe();
        let told = async {
            let told = found.wait_for(|found| matches!(found, Found::Group(_))).await.ok().map(|found| found.clone());
            match told {
                Some(Found::Group(group)) => Ok(group),
                // `self` owns the sender, so the wait cannot fail.
                _ => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            group = told => group,
            group = self.poll_members() => group,
        }
    }

    /// Marks the cluster as persisted, which is final. The bootstrapping replica then notifies the others, so that they
    /// need not poll.
    pub async fn kept(&self, group: &Group) {
        self.0.found.send_replace(Found::Kept(group.cluster_id));
        if !group.founders.is_empty() {
            let founding = self.founding(group.cluster_id, true);
            let told = self.others().map(|to| self.0.others.found(to, &founding, RESPONSE_TIMEOUT));
            for error in join_all(told).await.into_iter().filter_map(Result::err) {
                tracing::debug!(%error, "cannot notify an initial member; it will discover the cluster itself");
            }
        }
    }

    /// After bootstrapping a cluster that is still empty, checks that the other initial members can join it. They may
    /// have missed the bootstrap and formed another cluster.
    ///
    /// # Errors
    /// When one of them is in another cluster.
    pub async fn check_members_can_join(&self, own: ClusterId) -> Result<(), Error> {
        let asked = self.others().map(|to| self.0.others.status(to.addr, RESPONSE_TIMEOUT));
        for status in join_all(asked).await.into_iter().filter_map(Result::ok) {
            if let Some(other) = status.cluster_id.filter(|other| *other != own) {
                return Err(Error::Refused(format!(
                    "replica {} bootstrapped cluster {own}, which no other replica joined, and replica {} is in \
                     cluster {other}; move aside the data directory of this replica and restart it",
                    self.0.me, status.replica,
                )));
            }
        }
        Ok(())
    }

    /// Polls until another initial member is in a cluster.
    async fn poll_members(&self) -> Result<Group, Error> {
        loop {
            let looks = join_all(self.others().map(|to| self.probe_member(to))).await;
            let groups: Vec<Group> = looks.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
            if let Some(group) = groups.first() {
                let clusters: BTreeSet<ClusterId> = groups.iter().map(|group| group.cluster_id).collect();
                if clusters.len() > 1 {
                    // One of these clusters was bootstrapped but never became operational.
                    let clusters: Vec<_> = clusters.iter().map(ClusterId::to_string).collect();
                    return Err(Error::Refused(format!(
                        "the other initial members are in different clusters, {}; move aside the data directories of the \
                         members whose cluster has no data",
                        clusters.join(" and ")
                    )));
                }
                return Ok(group.clone());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the cluster of the member at `to`, if it is in one that includes this replica.
    async fn probe_member(&self, to: Destination<'_>) -> Result<Option<Group>, Error> {
        let addr = to.addr;
        let Ok(status) = self.0.others.status(addr, RESPONSE_TIMEOUT).await else { return Ok(None) };
        // A replica that has just joined has no member list yet.
        let Some(cluster_id) = status.cluster_id.filter(|_| !status.members.is_empty()) else { return Ok(None) };
        let me = self.0.me;
        let known = status.members.iter().find(|member| member.id == me).map(|member| &member.addr);
        if known.is_none() || known != self.0.founders.get(&me) {
            return Err(Error::Refused(format!(
                "replica {} at {addr} is in cluster {cluster_id}, {}; to add a replica, start it with --join and an \
                 unused id",
                status.replica,
                match known {
                    Some(other) => format!("whose replica {me} is at {other}"),
                    None => format!("which has no replica {me}"),
                },
            )));
        }
        let member = |member: MemberStatus| KnownMember {
            replica: member.id,
            addr: member.addr,
            votes: member.role != "learner",
        };
        let members = status.members.into_iter().map(member).collect();
        Ok(Some(Group { cluster_id, founders: BTreeMap::new(), members, initial_level: None }))
    }

    fn founding(&self, cluster_id: ClusterId, is_founded: bool) -> BootstrapRequest {
        BootstrapRequest { cluster_id, by: self.0.me, founders: self.0.founders.clone(), is_founded }
    }

    fn others(&self) -> impl Iterator<Item = Destination<'_>> {
        let others = self.0.founders.iter().filter(|(id, _)| **id != self.0.me);
        others.map(|(replica, addr)| Destination { replica: *replica, addr })
    }

    /// Adopts `group` unless a cluster is already known.
    fn begin(&self, group: Group) {
        self.0.found.send_if_modified(|found| {
            let is_first = matches!(found, Found::Nothing);
            if is_first {
                *found = Found::Group(group);
            }
            is_first
        });
    }

    fn promise(&self, to: ReplicaId) -> Result<(), Error> {
        let me = self.0.me;
        if !matches!(*self.0.found.borrow(), Found::Nothing) {
            return Err(Error::Refused(format!("the cluster of replica {me} is already bootstrapped")));
        }
        let mut promised = self.0.promised.lock();
        match *promised {
            Some((other, since)) if other != to && since.elapsed() < PROMISE_LIFETIME => {
                Err(Error::NotYet(format!("replica {me} is taking part in a bootstrap started by replica {other}")))
            }
            _ => {
                *promised = Some((to, Instant::now()));
                Ok(())
            }
        }
    }

    /// Releases the promise after an abandoned bootstrap attempt.
    fn release_promise(&self) {
        *self.0.promised.lock() = None;
    }
}
