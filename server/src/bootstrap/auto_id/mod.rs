//! `--id auto`: a replica that obtains its own ID, so that one command line covers bootstrap, restart, scaling and a
//! lost volume.
//!
//! `--data-dir` is then a `volume` with one data directory per ID. If it has a current one, that replica starts.
//! Otherwise the `--join` addresses decide:
//!
//! - If no cluster responds and `--initial-cluster` lists this address, the replica waits for `unum init` under the
//!   listed ID. It never bootstraps by itself, because empty volumes may be lost ones.
//! - If a cluster responds, the member at this address is removed, a new ID is added as a learner, and only then is its
//!   directory created. After an interruption, the next attempt finds that learner at this address and removes it.
//!
//! A directory therefore exists only for an ID that was a member or is an initial member. If the cluster rejects it,
//! the directory is retired and the process exits, to begin again without a current directory.

mod credentials;
mod membership;
mod volume;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use unum_proto::model::{Address, ReplicaId};
use unum_raft::{Failure, Group, Stop, StopReason};
use unum_sdk::{Change, Client, Invalid};
use unum_service::cluster::init;

use self::credentials::Credentials;
use self::volume::Volume;
use crate::config::{self, File, Flags};

/// The timeout of a membership change. One endpoint gets a third of it, which must cover the leader's quorum checks.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// The pause after a failed attempt doubles between these bounds.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(250);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);

/// The flags that apply only with `--id auto`.
#[derive(Debug, Clone, Default)]
pub(crate) struct AutoFlags {
    /// `--authority`
    pub authority: Option<PathBuf>,
    /// `--cert-hosts`
    pub cert_hosts: Vec<String>,
}

/// The replica's data directory was retired. The next start obtains a new ID.
#[derive(Debug, thiserror::Error)]
#[error("retired the data directory {} and kept its data; restart to join under a new ID ({reason})", directory.display())]
pub(crate) struct Retired {
    directory: PathBuf,
    reason: String,
}

/// Selects the replica that runs on a volume, and manages its membership.
#[derive(Debug)]
pub(crate) struct AutoId {
    flags: Flags,
    address: Address,
    endpoints: Vec<Address>,
    /// The ID that `--initial-cluster` lists for this address.
    initial_id: Option<ReplicaId>,
    credentials: Credentials,
    volume: Volume,
}

impl AutoId {
    /// Validates all flags and locks the volume. `flags.id` is ignored.
    pub(crate) fn new(flags: Flags, auto: AutoFlags, file: &File) -> anyhow::Result<Self> {
        for (flag, is_set, remedy) in [
            ("--single", flags.single, "use --initial-cluster and `unum init`"),
            ("--certs", flags.certs.is_some(), "a certificate names one ID, so pass --authority DIR instead"),
            ("--token", flags.token.is_some(), "a token names one ID, so pass --authority DIR instead"),
        ] {
            ensure!(!is_set, Invalid::new(format!("{flag} cannot be used with --id auto"), remedy));
        }
        let (Some(join), Some(advertise)) = (&flags.join, &flags.advertise) else {
            let remedy = "pass the client addresses of the initial members, and this replica's stable peer address";
            bail!(Invalid::new("--id auto requires --join and --advertise", remedy));
        };
        ensure!(
            !(flags.insecure && auto.authority.is_some()),
            Invalid::new("--insecure and --authority are mutually exclusive", "specify only one of them")
        );
        // Validate the configuration before any membership change. With `--authority`, skip the certificate check,
        // because the certificates do not exist yet.
        let insecure = flags.insecure || auto.authority.is_some();
        config::build(Flags { id: 1.into(), initial_cluster: None, insecure, ..flags.clone() }, file.clone())?;

        let (endpoints, address) = (config::join_endpoints(join)?, Address::of_peer(advertise)?);
        let initial = flags.initial_cluster.as_deref().map_or_else(|| Ok(BTreeMap::new()), config::parse_members)?;
        let initial_id = initial.into_iter().find(|(_, listed)| *listed == address.to_string()).map(|(id, _)| id);
        let credentials = Credentials::new(auto, &address)?;
        let volume = Volume::open(&flags.data_dir)?;
        Ok(Self { flags, address, endpoints, initial_id, credentials, volume })
    }

    /// Returns the flags of the replica to start. Without a current directory, it retries until it has an ID.
    pub(crate) async fn prepare(&self) -> anyhow::Result<Flags> {
        let id = match self.volume.current()? {
            Some(id) => id,
            None => retry("cannot obtain a replica ID", || self.obtain_id()).await?,
        };
        Ok(Flags {
            id,
            data_dir: self.volume.directory(id),
            certs: self.credentials.issue_replica(id)?,
            initial_cluster: self.flags.initial_cluster.clone().filter(|_| Some(id) == self.initial_id),
            // A replica that was removed must not add its ID again.
            join: None,
            ..self.flags.clone()
        })
    }

    fn client(&self) -> anyhow::Result<unum_sdk::ClientBuilder> {
        let client = Client::builder(self.endpoints.iter().map(Address::to_string)).timeout(CHANGE_TIMEOUT);
        Ok(client.certificates(self.credentials.issue_admin()?))
    }

    async fn obtain_id(&self) -> anyhow::Result<ReplicaId> {
        let builder = self.client()?;
        let cluster_id = match (membership::find_cluster(builder.clone().build()?).await?, self.initial_id) {
            (Ok(cluster_id), _) => cluster_id,
            // Start as an initial member only on an unused volume, because a retired data directory proves that the
            // cluster was already bootstrapped.
            (Err(responses), Some(id)) if self.volume.is_unused()? => {
                tracing::info!(replica = u64::from(id), responses, "no cluster found; starting as an initial member");
                self.volume.create_empty(id)?;
                return Ok(id);
            }
            (Err(responses), _) => bail!("no bootstrapped cluster responds at the --join addresses ({responses})"),
        };
        let client = builder.cluster_id(Some(cluster_id)).build()?;
        let members = membership::read(&client).await?;
        let id = membership::choose_id(&members);
        // This checks the disk and the key file before the membership changes.
        self.volume.stage(cluster_id, id, self.flags.key_file.as_deref()).await?;
        membership::vacate(&client, &members, &self.address).await?;
        membership::add(&client, id, &self.address).await?;
        self.volume.commit_staged(id)?;
        tracing::info!(replica = u64::from(id), cluster = %cluster_id, "joined as a learner under a new ID");
        Ok(id)
    }

    /// Promotes the running replica if it is a learner. Returns only if the replica cannot continue.
    pub(crate) async fn maintain(&self, group: &Group) -> anyhow::Error {
        match retry("cannot confirm that this replica is a voter", || self.promote(group)).await {
            Ok(true) => std::future::pending().await,
            // The replica was removed, so stop it. Its former peers would also report the removal, but they may all
            // have been replaced.
            Ok(false) => Failure::Stopped(Stop { replica: group.replica(), reason: StopReason::Removed }).into(),
            Err(error) => error,
        }
    }

    /// Promotes the replica to voter if it is a learner. Returns `false` if it is not a cluster member.
    async fn promote(&self, group: &Group) -> anyhow::Result<bool> {
        let client = self.client()?.cluster_id(Some(group.cluster_id())).build()?;
        let members = membership::read(&client).await?;
        let Some(own) = members.iter().find(|member| member.replica == group.replica()) else { return Ok(false) };
        let (id, votes) = (own.replica, own.votes);
        // Until its log lists the members, the replica would reject their messages.
        group.trust_members(members);
        if !votes {
            client.change(Change::PromoteMember { id, force: false }).await.context("promotion failed")?;
            tracing::info!(replica = u64::from(id), "promoted to voter");
        }
        Ok(true)
    }

    /// Retires the current directory if `error` means that the cluster will never accept it. Returns the error to report.
    pub(crate) fn retire_if_rejected(&self, error: anyhow::Error) -> anyhow::Error {
        let reason = match (error.downcast_ref(), error.downcast_ref()) {
            (Some(Failure::Stopped(Stop { reason: StopReason::Removed, .. })), _) => "the replica was removed",
            (Some(Failure::Stopped(Stop { reason: StopReason::Wiped, .. })), _) => "its ID belongs to a lost volume",
            // Only an initial member that has committed nothing gets this error.
            (_, Some(init::Error::Refused(_))) => "the cluster exists without this initial member",
            _ => return error,
        };
        match self.volume.retire(&format!("{error:#}")) {
            Ok(directory) => Retired { directory, reason: reason.to_owned() }.into(),
            Err(failed) => failed.context(format!("cannot retire the data directory ({reason})")),
        }
    }
}

/// Repeats `attempt` and logs each failure, until it succeeds or fails because of this host's configuration or disk.
async fn retry<T, F>(what: &str, attempt: impl Fn() -> F) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let mut pause = RETRY_PAUSE_MIN;
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) if error.is::<Invalid>() || error.is::<unum_storage::Error>() => return Err(error),
            Err(error) => tracing::warn!(error = format!("{error:#}"), "{what}; retrying"),
        }
        tokio::time::sleep(pause).await;
        pause = RETRY_PAUSE_MAX.min(pause * 2);
    }
}
