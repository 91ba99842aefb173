//! A test cluster of `unumd` processes in a temporary directory, with controls for fault injection.
//!
//! Every process is a child of the test and is stopped when the test ends or panics. If the test is killed, its
//! [sandbox](crate::harness::sandbox), if any, terminates the remaining processes.

mod authority;
mod binaries;
mod clients;
mod disk;
mod hosts;
mod lifecycle;
mod membership;
pub mod ports;
mod process;
mod recovery;
mod setup;
mod states;
mod wait;

use std::path::{Path, PathBuf};

use anyhow::Context;
pub use authority::Authority;
pub use binaries::binary;
pub use disk::{Disk, Frozen};
pub use hosts::{Filter, Host, filter_clients};
pub use ports::free_address;
pub use process::{Finished, Process, run, signal};
pub use setup::{Member, Setup};
pub use wait::{WAIT_TIMEOUT, poll_pause, until, until_in};

/// The key file for encryption at rest.
const KEY_FILE: &str = "unum.key";

/// A test cluster. Dropping it kills all processes and removes the directory.
#[derive(Debug)]
pub struct Cluster {
    /// The replicas, in the order of their addresses.
    pub members: Vec<Member>,
    setup: Setup,
    config: PathBuf,
    initial_cluster: String,
    is_bootstrapped: bool,
    /// Whether replicas advertise their peer addresses.
    advertises: bool,
    newest_id: u64,
    join_target: Option<u64>,
    /// The initial member of a cluster that was recovered after quorum loss.
    recovered_id: Option<u64>,
    /// The CA, if authentication is enabled.
    pub authority: Option<Authority>,
    dir: tempfile::TempDir,
}

impl Cluster {
    /// Prepares a cluster's files and addresses without starting it.
    pub fn prepare(size: u64, config: &str) -> anyhow::Result<Self> {
        Self::prepare_with(Setup::plain(size, config))
    }

    /// Prepares a cluster's files and addresses without starting it.
    pub fn prepare_with(setup: Setup) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("unum-test-").tempdir()?;
        let config = dir.path().join("unum.toml");
        std::fs::write(&config, &setup.config)?;
        if setup.encrypted {
            write_key_file(&dir.path().join(KEY_FILE), "")?;
        }
        let members: Vec<Member> =
            (1..=setup.size).map(|id| Member::new(id, dir.path(), &setup)).collect::<anyhow::Result<_>>()?;
        let initial: Vec<String> = members.iter().map(|member| format!("{}={}", member.id, member.peer_addr)).collect();
        let authority = setup.certificates.then(|| Authority::make(&dir.path().join("authority"))).transpose()?;
        Ok(Self {
            authority,
            is_bootstrapped: setup.size == 1,
            advertises: false,
            newest_id: setup.size,
            join_target: None,
            recovered_id: None,
            initial_cluster: initial.join(","),
            members,
            setup,
            config,
            dir,
        })
    }

    /// The key file, if encryption at rest is enabled.
    pub fn key_file(&self) -> Option<PathBuf> {
        self.setup.encrypted.then(|| self.dir.path().join(KEY_FILE))
    }

    fn position(&self, id: u64) -> usize {
        self.members.iter().position(|member| member.id == id).expect("a member of the cluster")
    }

    /// The member with this ID, which must exist.
    pub fn member(&self, id: u64) -> &Member {
        &self.members[self.position(id)]
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The replicas' peer addresses.
    pub fn peers(&self) -> Vec<String> {
        self.members.iter().map(|member| member.peer_addr.clone()).collect()
    }

    /// The replicas' client addresses.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(|member| member.addr.clone()).collect()
    }

    /// Starts one of the SDK's examples, which takes the endpoints and one more argument.
    pub fn start_example(&self, example: &str, argument: &str) -> anyhow::Result<Process> {
        let arguments = [self.endpoints().join(","), argument.to_owned()];
        Process::spawn(
            &binary(&format!("examples/{example}"))?,
            &arguments,
            &self.dir().join(format!("{argument}.log")),
        )
    }

    /// The value of `--initial-cluster`.
    pub fn initial_cluster(&self) -> String {
        self.initial_cluster.clone()
    }

    pub fn disk(&self, id: u64) -> anyhow::Result<&Disk> {
        self.member(id).disk.as_ref().context("the replicas do not have separate disks")
    }

    pub fn disk_mut(&mut self, id: u64) -> anyhow::Result<&mut Disk> {
        let position = self.position(id);
        self.members[position].disk.as_mut().context("the replicas do not have separate disks")
    }

    /// Sets the replica's wall clock offset in minutes.
    pub fn set_clock(&self, id: u64, minutes: i32) -> anyhow::Result<()> {
        self.member(id).set_clock(minutes)
    }
}

/// Writes a key file with a new random key, followed by the `former` keys.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn write_key_file(path: &Path, former: &str) -> std::io::Result<()> {
    let digits = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    // 32 bytes in base64: 42 random digits, and a final one whose low two bits must be zero.
    let key: String = (0..42).map(|_| char::from(digits[rand::random_range(0..64)])).collect();
    std::fs::write(path, format!("{key}A=\n{former}"))
}
