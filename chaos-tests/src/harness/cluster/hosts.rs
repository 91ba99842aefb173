//! Per-replica hosts: network namespaces on one bridge inside the sandbox.
//!
//! Clients run on the bridge itself, so a rule on a host can target either peer traffic or client traffic.

use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::{Context, bail};

use crate::harness::host::{ToolFailed, sh};

const BRIDGE: &str = "unum-bridge";

/// The /24 of all hosts. It exists in the sandbox only.
const SUBNET: &str = "10.213.77";

/// The clients' own address on the bridge.
const CLIENTS: &str = "10.213.77.254";

/// A network namespace attached to the bridge. It lasts until the sandbox ends or its number is reused.
#[derive(Debug, Clone)]
pub struct Host {
    number: u64,
}

impl Host {
    /// Creates host `number`, counting from 1, and the bridge if needed.
    pub fn make(number: u64) -> anyhow::Result<Self> {
        anyhow::ensure!((1..=200).contains(&number), "host {number} is not between 1 and 200");
        if sh("ip", &["link", "show", BRIDGE]).is_err() {
            sh("ip", &["link", "add", BRIDGE, "type", "bridge"])?;
            sh("ip", &["addr", "add", &format!("{CLIENTS}/24"), "dev", BRIDGE])?;
            sh("ip", &["link", "set", BRIDGE, "up"])?;
        }
        let host = Self { number };
        let (name, outside) = (host.name(), format!("veth-{number}"));
        if sh("ip", &["netns", "pids", &name]).is_ok() {
            // Delete the previous run's namespace and rules. Its interfaces disappear asynchronously.
            sh("ip", &["netns", "del", &name])?;
            if sh("ip", &["link", "show", &outside]).is_ok() {
                // The interface may have disappeared since the check.
                let _ = sh("ip", &["link", "del", &outside]);
            }
        }
        sh("ip", &["netns", "add", &name])?;
        sh("ip", &["link", "add", &outside, "type", "veth", "peer", "name", "eth0", "netns", &name])?;
        sh("ip", &["link", "set", &outside, "master", BRIDGE, "up"])?;
        // Use a fixed MAC address, because the clients' ARP cache outlives the host.
        sh("ip", &["-n", &name, "link", "set", "eth0", "address", &format!("02:00:00:00:00:{number:02x}")])?;
        sh("ip", &["-n", &name, "addr", "add", &format!("{}/24", host.ip()), "dev", "eth0"])?;
        sh("ip", &["-n", &name, "link", "set", "eth0", "up"])?;
        sh("ip", &["-n", &name, "link", "set", "lo", "up"])?;
        Ok(host)
    }

    fn name(&self) -> String {
        format!("replica-{}", self.number)
    }

    /// The host's IP address on the bridge.
    pub fn ip(&self) -> String {
        format!("{SUBNET}.{}", self.number)
    }

    /// The `nsenter` prefix for running a command here.
    pub fn enter(&self) -> Vec<String> {
        vec!["nsenter".into(), format!("--net=/run/netns/{}", self.name())]
    }

    /// Runs a program in the host's network namespace.
    pub fn sh(&self, args: &[&str]) -> anyhow::Result<()> {
        let enter = self.enter();
        let all: Vec<&str> = enter[1..].iter().map(String::as_str).chain(args.iter().copied()).collect();
        sh(&enter[0], &all)
    }

    /// Applies `rules` to inbound packets until the filter is dropped.
    pub fn filter(&self, rules: &[String]) -> anyhow::Result<Filter> {
        Filter::install(Some(self.clone()), "input", rules)
    }

    /// Applies `rules` to outbound packets until the filter is dropped.
    pub fn filter_sent(&self, rules: &[String]) -> anyhow::Result<Filter> {
        Filter::install(Some(self.clone()), "output", rules)
    }
}

/// Applies `rules` to the clients' outbound packets until the filter is dropped.
pub fn filter_clients(rules: &[String]) -> anyhow::Result<Filter> {
    Filter::install(None, "output", rules)
}

/// Installed nftables rules, which are removed on drop.
#[derive(Debug)]
pub struct Filter {
    /// `None` for the clients' namespace.
    host: Option<Host>,
    table: String,
}

impl Filter {
    fn install(host: Option<Host>, hook: &str, rules: &[String]) -> anyhow::Result<Self> {
        static NEXT: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(1);
        let table = format!("chaos{}", NEXT.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
        let mut script =
            format!("table inet {table} {{ chain c {{ type filter hook {hook} priority 0; policy accept;\n");
        rules.iter().for_each(|rule| script += &format!("{rule}\n"));
        script += "}\n}\n";
        let filter = Self { host, table };
        filter.nft(&script)?;
        Ok(filter)
    }

    fn nft(&self, script: &str) -> anyhow::Result<()> {
        let mut command = self.host.as_ref().map(Host::enter).unwrap_or_default();
        command.extend(["nft".to_owned(), "-f".to_owned(), "-".to_owned()]);
        let mut child = Command::new(&command[0])
            .args(&command[1..])
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("cannot start nft")?;
        child.stdin.take().context("a pipe")?.write_all(script.as_bytes())?;
        let output = child.wait_with_output()?;
        if !output.status.success() {
            bail!(ToolFailed(format!("nft refused\n{script}{}", String::from_utf8_lossy(&output.stderr))));
        }
        Ok(())
    }
}

impl Drop for Filter {
    fn drop(&mut self) {
        // This fails if the host, and with it the rules, is already gone.
        let _ = self.nft(&format!("delete table inet {}\n", self.table));
    }
}
