//! Test cluster options.

use std::path::{Path, PathBuf};

use anyhow::Context;

use super::disk::Disk;
use super::hosts::Host;
use super::ports;
use super::process::Process;
use crate::harness::host::LIBFAKETIME;

/// The ports of a replica that has its own network namespace.
const PORT: u16 = 7400;
const HTTP_PORT: u16 = 7401;
const PEER_PORT: u16 = 7402;
const MYSQL_PORT: u16 = 7406;

/// Options for a test cluster.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The number of voters. Their IDs start at 1.
    pub size: u64,
    /// The contents of the replicas' `--config` file.
    pub config: String,
    /// Whether each replica has its own network namespace. Requires the sandbox.
    pub hosts: bool,
    /// The size of each replica's own disk image, if any.
    pub disk_mib: Option<u64>,
    /// Whether connections use mutual TLS.
    pub certificates: bool,
    /// Whether encryption at rest is enabled.
    pub encrypted: bool,
    /// Whether the replicas' wall clocks can be shifted with libfaketime.
    pub clocks: bool,
    /// The program: `unumd`, or a build of it with planted bugs.
    pub unumd: String,
    /// Environment of all replicas.
    pub env: Vec<(String, String)>,
}

impl Setup {
    /// Replicas on loopback, with nothing that needs root.
    pub fn plain(size: u64, config: &str) -> Self {
        Self {
            size,
            config: config.to_owned(),
            hosts: false,
            disk_mib: None,
            certificates: false,
            encrypted: false,
            clocks: false,
            unumd: "unumd".to_owned(),
            env: Vec::new(),
        }
    }

    /// Names the missing prerequisite for shifting clocks, if any.
    pub fn clocks_unavailable() -> Option<String> {
        (!Path::new(LIBFAKETIME).is_file()).then(|| "libfaketime is not installed".to_owned())
    }
}

/// A replica's addresses and files, and its process while it runs.
#[derive(Debug)]
pub struct Member {
    pub id: u64,
    /// The ID of the first replica that used this address. Workload clients identify the address by this ID.
    pub place: u64,
    /// The gRPC address for clients.
    pub addr: String,
    /// The address for peer traffic.
    pub peer_addr: String,
    pub http_addr: String,
    /// The address for MySQL clients.
    pub mysql_addr: String,
    pub data_dir: PathBuf,
    /// The replica's network namespace, or `None` on loopback.
    pub host: Option<Host>,
    pub(super) disk: Option<Disk>,
    /// The file from which libfaketime reads the wall clock offset.
    pub clock: Option<PathBuf>,
    pub(super) process: Option<Process>,
}

impl Member {
    pub(super) fn new(id: u64, dir: &Path, setup: &Setup) -> anyhow::Result<Self> {
        let data_dir = dir.join(id.to_string());
        let host = setup.hosts.then(|| Host::make(id)).transpose()?;
        // Keep the default offsets between the ports.
        let (ip, first) = match &host {
            Some(host) => (host.ip().to_string(), PORT),
            None => ("127.0.0.1".to_owned(), ports::free_in_a_row(MYSQL_PORT - PORT + 1)?),
        };
        let at = |port: u16| format!("{ip}:{}", first + port - PORT);
        let (addr, peer_addr, mysql_addr, http_addr) = (at(PORT), at(PEER_PORT), at(MYSQL_PORT), at(HTTP_PORT));
        let image = dir.join(format!("{id}.img"));
        let disk = setup.disk_mib.map(|mib| Disk::make(image, &data_dir, mib)).transpose()?;
        let clock = setup.clocks.then(|| dir.join(format!("{id}.clock")));
        let member =
            Self { id, place: id, addr, peer_addr, http_addr, mysql_addr, data_dir, host, disk, clock, process: None };
        if member.clock.is_some() {
            member.set_clock(0)?;
        }
        Ok(member)
    }

    /// Whether the harness started the process and has not stopped it. It may have exited by itself.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Sets the replica's wall clock offset in minutes.
    pub(super) fn set_clock(&self, minutes: i32) -> anyhow::Result<()> {
        let clock = self.clock.as_ref().context("the replica's clock cannot be moved")?;
        // Rename into place, so that readers never see a partial file.
        let new = clock.with_extension("new");
        std::fs::write(&new, format!("{minutes:+}m\n"))?;
        Ok(std::fs::rename(new, clock)?)
    }

    /// The command prefix that sets the replica's namespace and environment.
    pub(super) fn prefix(&self, env: &[(String, String)]) -> Vec<String> {
        let mut words = self.host.as_ref().map(Host::enter).unwrap_or_default();
        let mut env: Vec<String> = env.iter().map(|(name, value)| format!("{name}={value}")).collect();
        if let Some(clock) = &self.clock {
            env.push(format!("LD_PRELOAD={LIBFAKETIME}"));
            env.push(format!("FAKETIME_TIMESTAMP_FILE={}", clock.display()));
            env.extend(["DONT_FAKE_MONOTONIC=1", "FAKETIME_NO_CACHE=1"].map(str::to_owned));
        }
        if !env.is_empty() {
            words.push("env".to_owned());
            words.extend(env);
        }
        words
    }

    /// Empties the data directory.
    pub(super) fn wipe(&self) -> anyhow::Result<()> {
        for entry in std::fs::read_dir(&self.data_dir)? {
            let path = entry?.path();
            if path.file_name().is_some_and(|name| name == "lost+found") {
                continue;
            }
            if path.is_dir() { std::fs::remove_dir_all(path)? } else { std::fs::remove_file(path)? }
        }
        Ok(())
    }
}
