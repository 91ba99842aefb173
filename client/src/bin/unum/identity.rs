//! Options that identify the node and the publisher instance for commands that publish.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::error::ErrorKind;
use unum_agent::runtime::lease::{Kind, publisher};
use unum_agent::setup::{identity_warnings, parse_label};
use unum_proto::model::limits::TTL_MS_MAX;
use unum_proto::model::{DescriptionEdit, HostName};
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
    #[arg(long)]
    version: Option<String>,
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
            ("--version", self.version.is_some()),
            ("--label", !self.labels.is_empty()),
            ("--take-over", self.take_over),
        ]
    }

    /// Names the node after its host.
    pub(crate) fn name_after(&mut self, host: String) {
        (self.node_type, self.id) = (Some(HostName::NODE_TYPE.to_owned()), Some(host));
    }

    /// Supplies the parts of the node's name that no flag specifies.
    pub(crate) fn name_by_default(&mut self, node_type: &str, id: String) {
        self.node_type.get_or_insert_with(|| node_type.to_owned());
        self.id.get_or_insert(id);
    }

    pub(crate) fn node(&self) -> Result<NodeKey, Error> {
        let (Some(node_type), Some(id)) = (&self.node_type, &self.id) else {
            let why = "--node-type and --id are required; name the node, as in --node-type app --id web_1\n\nFor more information, try '--help'.\n";
            clap::Error::raw(ErrorKind::MissingRequiredArgument, why).exit();
        };
        Ok(NodeKey::parse(node_type, id)?)
    }

    /// Creates the publisher of a node from [`Identity::describe`].
    pub(crate) fn publisher(&self, client: &Client, kind: Kind, node: NodeDescription) -> Result<Publisher, Error> {
        let publisher = publisher(client, node, kind, self.state_dir.as_deref())?;
        Ok(if self.take_over { publisher.taking_over() } else { publisher })
    }

    /// Builds the node description. `found` is the address to use without `--ip`. For a repeated label, the last value
    /// wins. What no flag sets is as in `stored`, or else has its default.
    pub(crate) fn describe(
        &self,
        found: IpAddr,
        ttl: Duration,
        stored: Option<&NodeDescription>,
    ) -> Result<NodeDescription, Error> {
        let mut node = NodeDescription::new(self.node()?);
        identity_warnings(node.key.node_type.as_str(), self.ip.as_deref())
            .for_each(|warning| tracing::warn!("{warning}"));
        node.ip = self.ip.clone().unwrap_or_else(|| found.to_string());
        node.ttl_ms = ttl_ms(ttl);
        let labels = self.labels.iter().cloned().collect();
        Ok(DescriptionEdit { ttl_ms: None, version: self.version.clone(), labels }.apply(node, stored))
    }
}

pub(crate) fn parse_ttl(text: &str) -> Result<Duration, String> {
    let ttl = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if ttl > Duration::from_millis(TTL_MS_MAX.into()) {
        return Err("a TTL can be at most one day; use 1d, with which a node is not expected to push again".into());
    }
    Ok(ttl)
}

pub(crate) fn ttl_ms(ttl: Duration) -> u32 {
    ttl.as_millis().try_into().unwrap_or(u32::MAX)
}
