//! Fault injection.
//!
//! A fault is injected, held for a time and healed. A guard or the enclosing sandbox cleans up its resources.
//!
//! - `process`: kills, pauses and restarts
//! - `network`: partitions, packet loss, latency and bandwidth limits between sandbox hosts
//! - `disk`: power loss, failing, slow, full and frozen disks, and bit flips
//! - `membership`: membership changes and clock jumps
//! - `recovery`: lost data directories and disaster recovery

pub mod disk;
pub mod membership;
pub mod network;
pub mod packets;
pub mod process;
pub mod recovery;
mod target;

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

pub use network::Link;
pub use process::Paused;
use rand::Rng;
use rand::rngs::SmallRng;
pub use target::Target;

use crate::byzantine::Forgery;
use crate::harness::cluster::{Cluster, Filter, Frozen};

/// The delay added to each slow sync.
const SLOW_SYNC: Duration = Duration::from_millis(200);

/// Free space on a nearly full disk: half of the scenarios' reserve.
const SCARCE_BYTES: u64 = 8 * 1024 * 1024;

/// The name of the fault kind that recovers into a new cluster. Clients must be switched to the new cluster explicitly.
pub const RECOVERY: &str = "recovery into a new cluster";

/// The subsystem that a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    /// Wall clocks.
    Clock,
    /// The links between replicas.
    Network,
    /// A replica's process and its disk.
    Replica,
    /// Membership and leadership.
    Members,
}

/// One kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL, and a restart when the fault ends.
    Kill(Target),
    /// SIGSTOP, and SIGCONT at the end.
    Pause(Target),
    /// A rolling restart with SIGTERM.
    Restart(Target),
    /// A partition between replicas, or between replicas and clients.
    Cut(Link),
    /// A partition that comes and goes every 50 to 500 ms.
    Flap(Link),
    /// Drops this percentage of a replica's packets.
    Loss(Target, u8),
    /// Delays and reorders a replica's packets by up to this many milliseconds.
    Delay(Target, u16),
    /// Limits a replica's outbound bandwidth, in kbit/s.
    Throttle(Target, u32),
    /// A power cut, which loses all unsynced writes.
    PowerCut(Target),
    /// Restarts a replica from a disk snapshot taken when the fault began.
    RollBack(Target),
    /// Syncs start failing, and the process must exit.
    SyncFails(Target),
    /// Each sync takes 200 ms more.
    SlowSync(Target),
    /// The disk is full to the last block.
    FullDisk(Target),
    /// Free space drops below the reserve, so pushes must be rejected.
    ScarceDisk(Target),
    /// The file system is frozen, so writes block.
    FrozenDisk(Target),
    /// Flips bits in a stopped replica's store. The replica is replaced if it reports corruption.
    FlippedBits(Target),
    /// Shifts a replica's wall clock by this many minutes until the fault ends.
    Clock(Target, i32),
    /// A replica joins, is promoted, and leaves.
    JoinAndLeave,
    /// Removes and wipes a replica, then adds one with a new ID at the same address.
    Replace(Target),
    /// A new replica atomically replaces a voter, which may be down.
    ReplaceVoter(Target),
    /// A replica restarts with its old ID and an empty data directory, and is then replaced.
    ReturnEmpty(Target),
    /// All replicas are killed, one loses its data, and a new cluster is recovered from the others.
    Recover,
    /// A recovered cluster replaces the old one, whose majority then returns.
    OldMajorityReturns,
    /// Copies of running replicas are started at other addresses.
    Clone(Target),
    /// A replica falls behind the retained log and catches up while the leader's bandwidth is limited to this many
    /// kbit/s.
    CatchUp(Target, u32),
    /// Transfers leadership to another voter.
    TransferLeadership,
    /// A Byzantine voter joins, sends forged messages and leaves.
    Byzantine,
}

impl Fault {
    /// The fault's name without its parameters.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Kill(_) => "kill",
            Self::Pause(_) => "pause",
            Self::Restart(_) => "restart",
            Self::Cut(_) => "partition",
            Self::Flap(_) => "flapping partition",
            Self::Loss(..) => "packet loss",
            Self::Delay(..) => "delay and reordering",
            Self::Throttle(..) => "slow link",
            Self::PowerCut(_) => "power cut",
            Self::RollBack(_) => "rollback",
            Self::SyncFails(_) => "failing sync",
            Self::SlowSync(_) => "slow sync",
            Self::FullDisk(_) => "full disk",
            Self::ScarceDisk(_) => "low disk space",
            Self::FrozenDisk(_) => "frozen disk",
            Self::FlippedBits(_) => "flipped bits",
            Self::Clock(..) => "clock jump",
            Self::JoinAndLeave => "join, promote, leave",
            Self::Replace(_) => "replace",
            Self::ReplaceVoter(_) => "atomic voter replacement",
            Self::ReturnEmpty(_) => "restart with an empty directory",
            Self::Recover | Self::OldMajorityReturns => RECOVERY,
            Self::Clone(_) => "clone",
            Self::CatchUp(..) => "raft snapshot over a slow link",
            Self::TransferLeadership => "leadership transfer",
            Self::Byzantine => "byzantine member",
        }
    }

    /// Faults of the same group never overlap. Concurrent faults start in group order.
    pub fn group(self) -> Group {
        match self {
            Self::Cut(_)
            | Self::Flap(_)
            | Self::Loss(..)
            | Self::Delay(..)
            | Self::Throttle(..)
            | Self::CatchUp(..) => Group::Network,
            Self::Clock(..) => Group::Clock,
            Self::JoinAndLeave
            | Self::Replace(_)
            | Self::ReplaceVoter(_)
            | Self::ReturnEmpty(_)
            | Self::Recover
            | Self::OldMajorityReturns
            | Self::TransferLeadership
            | Self::Byzantine => Group::Members,
            _ => Group::Replica,
        }
    }

    /// Injects the fault. `cut_off` lists the replicas that other active faults isolate.
    ///
    /// # Errors
    /// Fails if a replica does not stop, start, join or leave as expected.
    pub async fn begin(
        self,
        cluster: &mut Cluster,
        cut_off: &[u64],
        random: &mut SmallRng,
    ) -> anyhow::Result<Installed> {
        // A replacement at an isolated replica's address would be isolated too, and could not join.
        let spared = if matches!(self, Self::Replace(_) | Self::ReplaceVoter(_)) { cut_off } else { &[] };
        let Some(targets) = self.target().choose(cluster, spared, random).await else {
            return Ok(Installed::Skipped(format!("there was no {}", self.target())));
        };
        let mut cut_off = Vec::new();
        let undo = match self {
            Self::Kill(_) => {
                process::kill(cluster, &targets)?;
                Undo::Start(targets)
            }
            Self::Pause(_) => Undo::Continue(process::pause(cluster, &targets)?),
            Self::Restart(_) => {
                process::restart(cluster, &targets)?;
                Undo::Nothing
            }
            Self::Cut(link) => {
                cut_off = link.cut_off(cluster, targets[0]);
                Undo::Filters(network::cut(cluster, link, targets[0])?)
            }
            Self::Flap(link) => Undo::Network(vec![network::flap(cluster, link, targets[0], random.random())?]),
            Self::Loss(_, percent) => Undo::Filters(network::drop_packets(cluster, &targets, percent)?),
            Self::Delay(_, ms) => Undo::Network(network::delay(cluster, &targets, ms, random.random()).await?),
            Self::Throttle(_, kbit) => Undo::Network(network::throttle(cluster, &targets, kbit)?),
            Self::PowerCut(_) => {
                disk::cut_power(cluster, &targets)?;
                Undo::Start(targets)
            }
            Self::RollBack(_) => Undo::RollBack(disk::snapshot(cluster, &targets)?),
            Self::SyncFails(_) => {
                disk::fail_sync(cluster, &targets, random).await?;
                Undo::Start(targets)
            }
            Self::SlowSync(_) => Undo::Tracers(disk::hold_syncs(cluster, &targets, SLOW_SYNC).await?),
            Self::FullDisk(_) => Undo::Ballast(disk::fill(cluster, &targets)?, targets),
            Self::ScarceDisk(_) => Undo::Ballast(disk::fill_to(cluster, &targets, SCARCE_BYTES)?, targets),
            Self::FrozenDisk(_) => Undo::Thaw(disk::freeze(cluster, &targets)?),
            Self::FlippedBits(_) => {
                disk::flip_bits(cluster, targets[0], random).await?;
                Undo::Nothing
            }
            Self::Clock(_, minutes) => {
                membership::move_clocks(cluster, &targets, minutes)?;
                Undo::Clocks(targets)
            }
            Self::JoinAndLeave => {
                membership::join_and_leave(cluster).await?;
                Undo::Nothing
            }
            Self::Replace(_) => {
                membership::replace(cluster, targets[0]).await?;
                Undo::Nothing
            }
            Self::ReplaceVoter(_) => {
                membership::replace_voter(cluster, targets[0]).await?;
                Undo::Nothing
            }
            Self::ReturnEmpty(_) => {
                recovery::return_empty(cluster, targets[0]).await?;
                Undo::Nothing
            }
            Self::Recover => {
                recovery::recover(cluster, &targets, targets[random.random_range(0..targets.len())]).await?;
                Undo::Nothing
            }
            Self::OldMajorityReturns => {
                recovery::return_old_majority(cluster, &targets).await.map(|()| Undo::Nothing)?
            }
            Self::Clone(_) => recovery::start_clones(cluster, &targets).await.map(|()| Undo::Nothing)?,
            Self::CatchUp(_, kbit) => Undo::Network(recovery::catch_up(cluster, targets[0], kbit).await?),
            Self::TransferLeadership => match membership::transfer_leadership(cluster).await? {
                Ok(()) => Undo::Nothing,
                Err(why) => return Ok(Installed::Skipped(why)),
            },
            Self::Byzantine => Undo::Forgery(Forgery::begin(cluster, random.random()).await?),
        };
        Ok(Installed::Yes(Active { undo, cut_off }))
    }

    fn target(self) -> Target {
        match self {
            Self::Kill(target)
            | Self::Pause(target)
            | Self::Restart(target)
            | Self::Loss(target, _)
            | Self::Delay(target, _)
            | Self::Throttle(target, _)
            | Self::PowerCut(target)
            | Self::RollBack(target)
            | Self::SyncFails(target)
            | Self::SlowSync(target)
            | Self::FullDisk(target)
            | Self::ScarceDisk(target)
            | Self::FrozenDisk(target)
            | Self::FlippedBits(target)
            | Self::Clock(target, _)
            | Self::Clone(target)
            | Self::ReplaceVoter(target)
            | Self::ReturnEmpty(target)
            | Self::CatchUp(target, _)
            | Self::Replace(target) => target,
            Self::Recover | Self::OldMajorityReturns => Target::All,
            Self::Cut(link) | Self::Flap(link) => link.around(),
            Self::JoinAndLeave | Self::TransferLeadership | Self::Byzantine => Target::Leader,
        }
    }
}

/// The result of injecting a fault.
#[derive(Debug)]
pub enum Installed {
    /// The fault is active.
    Yes(Active),
    /// The fault was not applicable, for this reason.
    Skipped(String),
}

/// An active fault. Dropping it undoes its changes to the host; `end` also restarts the replicas.
#[derive(Debug)]
pub struct Active {
    undo: Undo,
    cut_off: Vec<u64>,
}

/// The action that ends a fault.
#[derive(Debug)]
pub enum Undo {
    /// No cleanup is needed.
    Nothing,
    /// Restart these replicas.
    Start(Vec<u64>),
    /// Restart these replicas from earlier disk images.
    RollBack(Vec<(u64, PathBuf)>),
    /// Detach these tracers.
    Tracers(Vec<disk::Tracer>),
    /// Resume these processes.
    Continue(Vec<Paused>),
    /// Remove these packet filters.
    Filters(Vec<Filter>),
    /// Revert these network settings.
    Network(Vec<network::Impairment>),
    /// Delete the ballast files, and restart the replicas that exited on a full disk.
    Ballast(Vec<disk::Ballast>, Vec<u64>),
    /// Thaw these file systems.
    Thaw(Vec<Frozen>),
    /// Reset the clocks of these replicas.
    Clocks(Vec<u64>),
    /// Stop sending forged messages.
    Forgery(Forgery),
}

impl Active {
    /// Replicas that must not answer during this fault, provided that membership does not change.
    pub fn cut_off(&self) -> &[u64] {
        &self.cut_off
    }

    /// Ends the fault.
    ///
    /// # Errors
    /// Fails if a replica does not recover, or if the fault stopped early.
    pub async fn end(self, cluster: &mut Cluster) -> anyhow::Result<()> {
        match self.undo {
            Undo::Nothing => {}
            Undo::Start(ids) => {
                for id in cluster.still_members(&ids) {
                    cluster.spawn(id)?;
                }
            }
            Undo::RollBack(snapshots) => disk::roll_back(cluster, snapshots)?,
            Undo::Tracers(tracers) => tracers.into_iter().try_for_each(|tracer| tracer.end(cluster))?,
            Undo::Continue(paused) => drop(paused),
            Undo::Filters(filters) => drop(filters),
            Undo::Network(settings) => settings.into_iter().try_for_each(network::Impairment::end)?,
            Undo::Ballast(ballast, ids) => {
                drop(ballast);
                for id in cluster.still_members(&ids) {
                    disk::restart_if_exited(cluster, id).await?;
                }
            }
            Undo::Thaw(frozen) => drop(frozen),
            Undo::Forgery(lies) => lies.end(cluster).await?,
            Undo::Clocks(ids) => {
                for id in cluster.still_members(&ids) {
                    cluster.set_clock(id, 0)?;
                }
            }
        }
        Ok(())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, target) = (self.kind(), self.target());
        match self {
            Self::Cut(link) | Self::Flap(link) => write!(f, "{kind}: {link}"),
            Self::Loss(_, percent) => write!(f, "{kind}: {target}, {percent} %"),
            Self::Delay(_, ms) => write!(f, "{kind}: {target}, up to {ms} ms"),
            Self::Throttle(_, kbit) | Self::CatchUp(_, kbit) => write!(f, "{kind}: {target}, {kbit} kbit/s"),
            Self::Clock(_, minutes) => write!(f, "{kind}: {target}, {minutes:+} min"),
            Self::JoinAndLeave | Self::Recover | Self::TransferLeadership | Self::Byzantine => f.write_str(kind),
            _ => write!(f, "{kind}: {target}"),
        }
    }
}
