//! Warnings about flags that are valid but probably a mistake.

use std::net::SocketAddr;

use unum_host::is_loopback;
use unum_proto::model::Address;
use unum_proto::pki::tls::Certificates;
use unum_raft::{Group, listed};
use unum_storage::SledEngine;

use super::options::{Entry, Options};

impl Options {
    /// Logs each probable mistake. Call it before the data directory is created.
    pub(crate) fn log_warnings(&self, join: &[Address]) {
        let dir = &self.data_dir;
        if let Some(defect) = self.certificates.as_ref().and_then(Certificates::defect) {
            tracing::warn!("{defect}");
        }
        // Ignore I/O errors here. They are reported when the data directory is opened.
        let mut names = dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.file_name());
        if matches!(SledEngine::is_new(dir), Ok(true)) && names.any(|name| name != "lost+found" && name != "LOCK") {
            tracing::warn!("--data-dir has other files, and becomes private to this user; use an empty directory");
        }
        if self.certificates.is_none() && !self.metrics_from.is_empty() {
            tracing::warn!("--metrics-from restricts nothing without authentication; pass --certs from `unum setup`");
        }
        let client = self.listen.port();
        if let [endpoint] = join
            && (endpoint.to_string() == self.listen.to_string()
                || (is_loopback(&endpoint.host()) && may_accept(self.listen, &endpoint.to_string()) && client != 0))
            && (!dir.exists() || matches!(SledEngine::is_new(dir), Ok(true)))
        {
            tracing::warn!("--join {endpoint} is this replica's own --listen address; it must be another replica's");
        }
        match &self.entry {
            Entry::Founder { founders } => {
                if let Some(own) = founders.get(&self.id).filter(|own| !self.may_be_reached_at(own)) {
                    tracing::warn!(
                        "--initial-cluster lists replica {} at {own}, but it listens for peers on {}; unless that \
                         address is forwarded, correct --id, --listen or the list",
                        self.id,
                        self.peer_listen
                    );
                }
            }
            Entry::Joiner { endpoint, advertise }
                if is_loopback(&advertise.host()) && !is_loopback(&endpoint.host()) =>
            {
                tracing::warn!(
                    "other hosts cannot reach {advertise}; set --listen to this host's address, with --certs"
                );
            }
            Entry::Joiner { .. } | Entry::Founds { .. } | Entry::Returns => {}
        }
    }

    /// Logs the flags that disagree with the stored membership, which overrides them.
    pub(crate) fn log_membership_warnings(&self, group: &Group) {
        let members = group.members().members;
        let Some(own) = members.iter().find(|member| member.id == self.id) else { return };
        // Not a warning, because the first replica of a cluster that has grown may keep its flags.
        if matches!(&self.entry, Entry::Founds { founders, .. } if founders.len() == 1) && members.len() > 1 {
            tracing::info!(
                "--single has no effect, because --data-dir belongs to a cluster of {} replicas; to shrink it, run \
                 `unum member remove ID` while it has a quorum; if the others are permanently lost, see `unumd \
                 recover` in docs/operate/BACKUP.md",
                members.len()
            );
        }
        if let Entry::Founder { founders } = &self.entry {
            let absent = founders.keys().filter(|id| members.iter().all(|member| member.id != **id));
            let unknown: Vec<_> = absent.filter(|id| !group.has_left(**id)).collect();
            if !unknown.is_empty() {
                tracing::warn!(
                    "--initial-cluster does not add {} to the existing cluster in --data-dir; start each new replica \
                     with --join instead, then run `unum member promote ID` (docs/operate/CLUSTERING.md#add-a-replica)",
                    listed(unknown)
                );
            }
            // `log_warnings` has checked this address.
            if founders.get(&self.id) == Some(&own.addr) {
                return;
            }
        }
        if !self.may_be_reached_at(&own.addr) {
            tracing::warn!(
                "the cluster has this replica at {}, but it listens for peers on {}; if it has moved, pass the new \
                 peer address with --advertise",
                own.addr,
                self.peer_listen
            );
        }
    }

    /// Whether `address` can lead to the peer listener. With `--advertise`, any address can be mapped to it.
    fn may_be_reached_at(&self, address: &str) -> bool {
        self.consensus.advertise.is_some() || may_accept(self.peer_listen, address)
    }
}

/// Whether a listener may accept connections to `address`, judged without resolving names.
fn may_accept(listener: SocketAddr, address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return true };
    let has_host = match address.parse::<SocketAddr>() {
        Ok(address) => address.ip() == listener.ip(),
        Err(_) => is_loopback(host) == listener.ip().is_loopback(),
    };
    (has_host || listener.ip().is_unspecified()) && (listener.port() == 0 || port.parse() == Ok(listener.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listener_must_match_the_host_and_port_of_a_peer_address() {
        for (listener, address, expected) in [
            ("0.0.0.0:7402", "db-1:7402", true),
            ("10.0.0.1:7402", "db-1:7402", true),
            ("127.0.0.1:7402", "localhost:7402", true),
            ("[::1]:0", "[::1]:7402", true),
            ("127.0.0.1:7402", "db-1:7402", false),
            ("10.0.0.1:7402", "10.0.0.2:7402", false),
            ("0.0.0.0:7402", "db-1:7412", false),
        ] {
            assert_eq!(may_accept(listener.parse().unwrap(), address), expected, "{listener} for {address}");
        }
    }
}
