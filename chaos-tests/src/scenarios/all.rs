//! The definitions of all chaos scenarios.

use std::time::Duration;

use super::scenario::{Requirement, Rig, Scenario, Step};
use crate::faults::Target::{All, Follower, Leader, Learner, Majority};
use crate::faults::{Fault, Link, RECOVERY};
use crate::workload::{PAUSE_MAX, Workload};

/// A configuration that keeps the Raft log so short that every run includes snapshots, log purges and snapshot
/// transfers.
const SMALL_LOG: &str = "[raft]\nraft_snapshot_entries = 200\nraft_log_entries_kept = 50\n";

/// Settings for small disks: a reduced reserve, and constant compaction.
const SMALL_DISK: &str = "[raft]\nraft_snapshot_entries = 200\nraft_log_entries_kept = 50\n\
                          [storage]\ndisk_reserve_bytes = 16777216\ndisk_spare_bytes = 0\n";

const WORKLOAD: Workload = Workload {
    writers: 7,
    duplicating: 1,
    readers: 8,
    watchers: 3,
    removed: 2,
    changers: 2,
    operators: 0,
    agents_die: true,
    pause_max: PAUSE_MAX,
};

const PLAIN: Rig = Rig {
    voters: 3,
    learners: 0,
    hosts: false,
    disks: false,
    clocks: false,
    tools: &[],
    config: SMALL_LOG,
    workload: WORKLOAD,
};
const WITH_LEARNER: Rig = Rig { learners: 1, ..PLAIN };
const HOSTS: Rig = Rig { hosts: true, ..PLAIN };
const FOUR: Rig = Rig { voters: 4, ..PLAIN };
const FIVE_HOSTS: Rig = Rig { voters: 5, ..HOSTS };
const QUEUES: Rig = Rig { tools: &["iptables", "tc"], ..HOSTS };
const FIVE_QUEUES: Rig = Rig { voters: 5, ..QUEUES };
const DISKS: Rig = Rig { disks: true, tools: &["mkfs.ext4", "losetup", "cp", "fsfreeze"], config: SMALL_DISK, ..PLAIN };
const FIVE_DISKS: Rig =
    Rig { voters: 5, clocks: true, tools: &["mkfs.ext4", "losetup", "cp", "fsfreeze", "strace"], ..DISKS };
const FIVE: Rig = Rig { voters: 5, ..PLAIN };
const TRACED: Rig = Rig { tools: &["strace"], ..PLAIN };
const CLOCKS: Rig = Rig { clocks: true, ..PLAIN };
const EVERYTHING: Rig = Rig {
    hosts: true,
    disks: true,
    clocks: true,
    tools: &["mkfs.ext4", "losetup", "cp", "fsfreeze", "strace", "iptables", "tc"],
    config: SMALL_DISK,
    ..PLAIN
};

const fn step(fault: Fault, ms: u64) -> Step {
    Step { fault, hold: Duration::from_millis(ms), no_majority: false }
}

/// A fault that causes quorum loss.
const fn quorum_loss(fault: Fault, ms: u64) -> Step {
    Step { no_majority: true, ..step(fault, ms) }
}

const fn scenario(
    name: &'static str,
    about: &'static str,
    rig: Rig,
    steps: &'static [Step],
    must: &'static [Requirement],
) -> Scenario {
    Scenario { name, about, rig, steps, at_once: 1, must }
}

const READ: Requirement = Requirement::ReadDuringFaults;
const MOVE: Requirement = Requirement::ChangeLeader;
const INSTALL: Requirement = Requirement::InstallSnapshots;
const REPLACE: Requirement = Requirement::InjectFault("replace");
const JOIN: Requirement = Requirement::InjectFault("join, promote, leave");

pub const ALL: &[Scenario] = &[
    scenario(
        "calm",
        "no replica faults; agent crashes, duplicate and late pushes, node removals and racing changes",
        PLAIN,
        &[],
        &[Requirement::RefuseOldEpochs, Requirement::RaceChanges, Requirement::RemoveNodes, Requirement::CopyPushes],
    ),
    scenario(
        "kill-leader",
        "the leader is killed, and restarts immediately or after an election",
        PLAIN,
        &[step(Fault::Kill(Leader), 0), step(Fault::Kill(Leader), 2000)],
        &[READ, MOVE],
    ),
    scenario(
        "kill-follower",
        "a follower or the learner is killed and restarts",
        WITH_LEARNER,
        &[step(Fault::Kill(Follower), 0), step(Fault::Kill(Follower), 2000), step(Fault::Kill(Learner), 1000)],
        &[READ],
    ),
    scenario(
        "kill-many",
        "all replicas, or enough to lose quorum, are killed at once",
        PLAIN,
        &[quorum_loss(Fault::Kill(All), 100), quorum_loss(Fault::Kill(Majority), 2500)],
        &[MOVE],
    ),
    scenario(
        "pause-leader",
        "the leader is paused beyond the election timeout with reads in flight",
        PLAIN,
        &[step(Fault::Pause(Leader), 2000), step(Fault::Pause(Leader), 500)],
        &[READ, MOVE],
    ),
    scenario(
        "pause-follower",
        "a follower or a majority is paused",
        PLAIN,
        &[
            step(Fault::Pause(Follower), 2000),
            step(Fault::Pause(Follower), 500),
            quorum_loss(Fault::Pause(Majority), 1500),
        ],
        &[READ],
    ),
    scenario(
        "restart",
        "graceful and rolling restarts, and leadership transfers",
        PLAIN,
        &[
            step(Fault::Restart(Leader), 0),
            step(Fault::Restart(Follower), 0),
            step(Fault::Restart(All), 0),
            step(Fault::TransferLeadership, 0),
        ],
        &[READ, MOVE],
    ),
    scenario(
        "partition",
        "full and one-way partitions of the leader or a follower, which clients keep querying",
        HOSTS,
        &[
            step(Fault::Cut(Link::LeaderAlone), 2500),
            step(Fault::Cut(Link::FollowerAlone), 2500),
            step(Fault::Cut(Link::ToLeader), 2500),
            step(Fault::Cut(Link::FromLeader), 2500),
            step(Fault::Cut(Link::Ring), 2500),
            step(Fault::Cut(Link::ClientsAtOne), 1500),
        ],
        &[READ, MOVE],
    ),
    scenario(
        "operator-tables",
        "increments and compare-and-set on an operator table, with retries, under leader kills and partitions",
        Rig { workload: Workload { writers: 2, readers: 2, watchers: 1, operators: 9, ..WORKLOAD }, ..HOSTS },
        &[
            step(Fault::Kill(Leader), 0),
            step(Fault::Kill(Leader), 2000),
            step(Fault::Cut(Link::LeaderAlone), 2500),
            step(Fault::Cut(Link::ToLeader), 2500),
            step(Fault::Cut(Link::FromLeader), 2500),
        ],
        &[MOVE, Requirement::RaceWrites],
    ),
    scenario(
        "partition-of-five",
        "five replicas: a minority with the leader, a ring of overlapping majorities, an isolated leader",
        FIVE_HOSTS,
        &[
            step(Fault::Cut(Link::LeaderWithOne), 2500),
            step(Fault::Cut(Link::Ring), 2500),
            step(Fault::Cut(Link::LeaderAlone), 2500),
        ],
        &[READ, MOVE],
    ),
    scenario(
        "flapping",
        "partitions that start and heal every 50 to 500 ms",
        HOSTS,
        &[
            step(Fault::Flap(Link::LeaderAlone), 4000),
            step(Fault::Flap(Link::FollowerAlone), 4000),
            step(Fault::Flap(Link::ToLeader), 4000),
            step(Fault::Flap(Link::Ring), 4000),
        ],
        &[READ],
    ),
    scenario(
        "blackhole",
        "a follower is isolated until it needs a Raft snapshot",
        HOSTS,
        &[step(Fault::Cut(Link::FollowerAlone), 8000)],
        &[READ, INSTALL],
    ),
    scenario(
        "bad-network",
        "packet loss, delay, reordering and bandwidth limits",
        QUEUES,
        &[
            step(Fault::Loss(Leader, 10), 3000),
            step(Fault::Loss(All, 3), 3000),
            step(Fault::Delay(Leader, 50), 3000),
            step(Fault::Delay(Follower, 200), 3000),
            step(Fault::Throttle(Leader, 1000), 3000),
        ],
        &[READ],
    ),
    scenario(
        "power-cut",
        "one or all replicas lose power, and with it their unsynced writes",
        DISKS,
        &[
            quorum_loss(Fault::PowerCut(All), 100),
            step(Fault::PowerCut(Leader), 1000),
            step(Fault::PowerCut(Follower), 1000),
        ],
        &[READ, MOVE],
    ),
    scenario(
        "rollback",
        "a replica's disk reverts to a recent snapshot, and the leader is killed",
        DISKS,
        &[
            step(Fault::RollBack(Leader), 3000),
            step(Fault::RollBack(Follower), 3000),
            step(Fault::RollBack(Follower), 1500),
            step(Fault::Kill(Leader), 500),
        ],
        &[READ, MOVE, Requirement::InjectFault("rollback")],
    ),
    scenario(
        "full-leader",
        "the leader's disk reaches its reserve; leadership moves and pushes continue",
        DISKS,
        &[step(Fault::ScarceDisk(Leader), 12_000)],
        &[READ, MOVE, Requirement::InjectFault("low disk space")],
    ),
    scenario(
        "narrow-snapshot",
        "a replica catches up from a Raft snapshot while the leader's bandwidth is limited",
        QUEUES,
        &[step(Fault::CatchUp(Follower, 4000), 0)],
        &[READ, INSTALL],
    ),
    scenario(
        "founders-return",
        "wiped replicas restart with their old IDs, fail to bootstrap and are replaced",
        PLAIN,
        &[step(Fault::ReturnEmpty(Follower), 0), step(Fault::ReturnEmpty(Leader), 0)],
        &[MOVE, Requirement::InjectFault("restart with an empty directory")],
    ),
    scenario(
        "recover",
        "all replicas are killed, one is wiped, and a new cluster is recovered from the others",
        PLAIN,
        &[step(Fault::Recover, 0)],
        &[Requirement::InjectFault(RECOVERY)],
    ),
    scenario(
        "old-majority",
        "after `unumd recover`, a majority of the old cluster returns while clients still use it",
        PLAIN,
        &[step(Fault::OldMajorityReturns, 0)],
        &[Requirement::InjectFault(RECOVERY)],
    ),
    scenario(
        "clones",
        "copies of one or all running replicas are started at new addresses",
        PLAIN,
        &[step(Fault::Clone(Follower), 0), step(Fault::Clone(All), 0)],
        &[READ, Requirement::InjectFault("clone")],
    ),
    Scenario {
        at_once: 2,
        ..scenario(
            "replacements",
            "five replicas: voters are replaced atomically while another is killed or paused",
            FIVE,
            &[
                step(Fault::ReplaceVoter(Follower), 0),
                step(Fault::ReplaceVoter(Leader), 0),
                step(Fault::Kill(Follower), 1000),
                step(Fault::Pause(Follower), 1000),
            ],
            &[READ, Requirement::InjectFault("atomic voter replacement")],
        )
    },
    scenario(
        "bad-disk",
        "full disks, frozen disks and bit flips",
        DISKS,
        &[
            step(Fault::FullDisk(Leader), 2000),
            step(Fault::FullDisk(Follower), 2000),
            step(Fault::FrozenDisk(Leader), 2500),
            step(Fault::FrozenDisk(Follower), 2500),
            step(Fault::FlippedBits(Follower), 0),
        ],
        &[READ, Requirement::InjectFault("full disk"), Requirement::InjectFault("frozen disk")],
    ),
    scenario(
        "bad-sync",
        "syncs fail or take an extra 200 ms",
        TRACED,
        &[
            step(Fault::SyncFails(Leader), 200),
            step(Fault::SyncFails(Follower), 200),
            step(Fault::SlowSync(Leader), 3000),
            step(Fault::SlowSync(Follower), 3000),
        ],
        &[READ, Requirement::InjectFault("failing sync"), Requirement::InjectFault("slow sync")],
    ),
    scenario(
        "clocks",
        "wall clocks jump by an hour, forwards and backwards",
        CLOCKS,
        &[
            step(Fault::Clock(Leader, 60), 2000),
            step(Fault::Clock(Leader, -60), 2000),
            step(Fault::Clock(Follower, 60), 2000),
            step(Fault::Clock(Follower, -60), 2000),
            step(Fault::Kill(Leader), 500),
        ],
        &[READ, Requirement::InjectFault("clock jump")],
    ),
    Scenario {
        at_once: 2,
        ..scenario(
            "liar",
            "a fifth voter forges messages and impersonates others, also while one is killed or paused",
            FOUR,
            &[
                step(Fault::Byzantine, 4000),
                step(Fault::Kill(Leader), 1000),
                step(Fault::Kill(Follower), 1000),
                step(Fault::Pause(Leader), 1000),
            ],
            &[READ, Requirement::InjectFault("byzantine member")],
        )
    },
    Scenario {
        at_once: 2,
        ..scenario(
            "members",
            "five replicas: membership changes during kills, pauses, partitions and other network faults",
            FIVE_QUEUES,
            &[
                step(Fault::JoinAndLeave, 0),
                step(Fault::Replace(Follower), 0),
                step(Fault::Replace(Leader), 0),
                step(Fault::TransferLeadership, 0),
                step(Fault::Kill(Leader), 1000),
                step(Fault::Pause(Leader), 1500),
                step(Fault::Pause(Follower), 1500),
                step(Fault::Cut(Link::LeaderAlone), 1500),
                step(Fault::Cut(Link::FollowerAlone), 1500),
                step(Fault::Flap(Link::FollowerAlone), 1500),
                step(Fault::Loss(All, 3), 1500),
                step(Fault::Delay(Follower, 200), 1500),
                step(Fault::Throttle(Leader, 1000), 1500),
            ],
            &[READ, JOIN, REPLACE],
        )
    },
    Scenario {
        at_once: 2,
        ..scenario(
            "members-bad-disk",
            "five replicas: membership changes during disk faults, power cuts and clock jumps",
            FIVE_DISKS,
            &[
                step(Fault::JoinAndLeave, 0),
                step(Fault::Replace(Follower), 0),
                step(Fault::Replace(Leader), 0),
                step(Fault::FullDisk(Follower), 1000),
                step(Fault::SlowSync(Follower), 1000),
                step(Fault::FrozenDisk(Follower), 1000),
                step(Fault::SyncFails(Follower), 200),
                step(Fault::PowerCut(Follower), 1000),
                step(Fault::Clock(Leader, 60), 1000),
                step(Fault::Clock(Follower, -60), 1000),
            ],
            &[READ, JOIN, REPLACE],
        )
    },
    Scenario {
        at_once: 3,
        ..scenario(
            "storm",
            "concurrent process, disk, clock and network faults, and leadership transfers",
            EVERYTHING,
            &[
                step(Fault::Kill(Leader), 1000),
                step(Fault::Kill(Follower), 1000),
                step(Fault::Pause(Leader), 1500),
                step(Fault::Pause(Follower), 1500),
                step(Fault::Restart(Leader), 0),
                step(Fault::Cut(Link::LeaderAlone), 2000),
                step(Fault::Cut(Link::Ring), 2000),
                step(Fault::Cut(Link::FromLeader), 2000),
                step(Fault::Flap(Link::FollowerAlone), 3000),
                step(Fault::Loss(All, 3), 3000),
                step(Fault::Delay(Leader, 50), 3000),
                step(Fault::PowerCut(All), 100),
                step(Fault::PowerCut(Follower), 1000),
                step(Fault::FullDisk(Follower), 2000),
                step(Fault::FrozenDisk(Leader), 2000),
                step(Fault::SlowSync(Follower), 3000),
                step(Fault::Clock(Leader, 60), 2000),
                step(Fault::Clock(Follower, -60), 2000),
                step(Fault::TransferLeadership, 0),
            ],
            &[READ, MOVE],
        )
    },
];

impl Scenario {
    pub fn named(name: &str) -> Option<&'static Self> {
        ALL.iter().find(|scenario| scenario.name == name)
    }
}
