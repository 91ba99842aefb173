//! Options that identify the node and the publisher instance for commands that publish.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::error::ErrorKind;
use unum_agent::runtime::lease::{Kind, publisher};
use unum_agent::setup::{identity_warnings, parse_label};
use unum_proto::model::HostName;
use unum_sdk::{Client, Error, NodeDescription, NodeKey, Publisher};

#[derive(Debug, Args)]
pub(crate) struct Identity {
    /// Node type, for example tikv.
    #[arg(long)]
    node_type: Option<String>,
    /// Node ID, unique within the node type.
    #[arg(long)]
    id: Option<String>,
    /// IP address to publish for the node. Default: detected automatically.
    #[arg(long)]
    ip: Option<String>,
    /// Version of the software running on the node.
    #[arg(long, default_value = "")]
    version: String,
    /// Node label. Can be repeated.
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_label)]
    labels: Vec<(String, String)>,
    /// Directory for the instance ID, which lets a restarted publisher reclaim its lease immediately. Default:
    /// $XDG_STATE_HOME/unum or ~/.local/state/unum; /var/lib/unum-agent for root.
    #[arg(long, env = "UNUM_STATE_DIR", value_name = "DIRECTORY")]
    state_dir: Option<PathBuf>,
    /// Take over the node's lease from a running publisher. Stop an agent that monitors a database first, or it retakes the lease.
    #[arg(long)]
    take_over: bool,
}

impl Identity {
    /// Whether the IP address must be detected because `--ip` is absent.
    pub(crate) fn finds_ip(&self) -> bool {
        self.ip.is_none()
    }

    /// The directory that stores publisher IDs, if specified.
    pub(crate) fn state_dir(&self) -> Option<&Path> {
        self.state_dir.as_deref()
    }

    /// Whether the flags specify any part of the node's name.
    pub(crate) fn is_named(&self) -> bool {
        self.node_type.is_some() || self.id.is_some()
    }

    /// The flags that apply only to the node of `--node-type` and `--id`, and whether each is given.
    pub(crate) fn optional_flags(&self) -> [(&'static str, bool); 4] {
        [
            ("--ip", self.ip.is_some()),
            ("--version", !self.version.is_empty()),
            ("--label", !self.labels.is_empty()),
            ("--take-over", self.take_over),
        ]
    }

    /// Names the node after its host.
    pub(crate) fn name_after(&mut self, host: String) {
        (self.node_type, self.id) = (Some(HostName::NODE_TYPE.to_owned()), Some(host));
    }

    pub(crate) fn node(&self) -> Result<NodeKey, Error> {
        let (Some(node_type), Some(id)) = (&self.node_type, &self.id) else {
            let why = "--node-type and --id are required; name the node, as in --node-type app --id web_1\n\nFor more information, try '--help'.\n";
            clap::Error::raw(ErrorKind::MissingRequiredArgument, why).exit();
        };
        Ok(NodeKey::parse(node_type, id)?)
    }

    /// Creates the node's publisher. `found` is the address to use without `--ip`.
    pub(crate) fn publisher(
        self,
        client: &Client,
        kind: Kind,
        found: IpAddr,
        ttl: Duration,
    ) -> Result<Publisher, Error> {
        let (state_dir, take_over) = (self.state_dir.clone(), self.take_over);
        let publisher = publisher(client, self.describe(found, ttl)?, kind, state_dir.as_deref())?;
        Ok(if take_over { publisher.taking_over() } else { publisher })
    }

    /// Builds the node description. `found` is the address to use without `--ip`. For a repeated label, the last value
    /// wins.
    fn describe(self, found: IpAddr, ttl: Duration) -> Result<NodeDescription, Error> {
        let mut node = NodeDescription::new(self.node()?);
        identity_warnings(node.key.node_type.as_str(), self.ip.as_deref())
            .for_each(|warning| tracing::warn!("{warning}"));
        node.ip = self.ip.unwrap_or_else(|| found.to_string());
        node.version = self.version;
        node.labels = self.labels.into_iter().collect();
        node.ttl_ms = ttl.as_millis().try_into().unwrap_or(u32::MAX);
        Ok(node)
    }
}
