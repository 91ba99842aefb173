//! Protection against DNS rebinding, in which a page's author points the page's name at a replica.

use std::net::IpAddr;
use std::sync::Arc;

/// The host names under which a replica is served where TLS has not verified the name.
#[derive(Debug, Clone)]
pub struct HostNames {
    known: Arc<[String]>,
    is_local: bool,
}

impl HostNames {
    /// Accepts addresses, `localhost`, this host's names and `configured`. A port that serves other hosts accepts all
    /// private names too: whoever can define one is on the local network, and could as well connect to the port.
    pub fn new(configured: &[String], is_local: bool) -> Self {
        let own = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let short = own.split('.').next().unwrap_or_default();
        let names = [own.as_str(), short, "localhost", ""].into_iter().chain(configured.iter().map(String::as_str));
        Self { known: names.map(name_of).collect(), is_local }
    }

    /// Whether the value of a `Host` header is accepted.
    pub(super) fn contains(&self, host: &str) -> bool {
        let name = name_of(host);
        name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || self.known.contains(&name)
            || name.ends_with(".localhost")
            || (!self.is_local && is_private(&name))
    }
}

/// The name in `host`, in lowercase and without a port or final dot.
fn name_of(host: &str) -> String {
    let name = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok()).map_or(host, |(name, _)| name);
    name.trim_end_matches('.').to_ascii_lowercase()
}

/// Whether a name is outside the public DNS. Other names under `.arpa` are delegated to the owners of addresses.
fn is_private(name: &str) -> bool {
    const NEVER_PUBLIC: [&str; 7] = [".local", ".internal", ".lan", ".home", ".corp", ".test", ".home.arpa"];
    !name.contains('.') || NEVER_PUBLIC.iter().any(|domain| name.ends_with(domain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_port_accepts_no_name_that_the_network_can_define() {
        let configured = ["Unum.example.com:443".to_owned()];
        let (local, reachable) = (HostNames::new(&configured, true), HostNames::new(&configured, false));
        let own = std::process::Command::new("uname").arg("-n").output().unwrap().stdout;
        let own = std::str::from_utf8(&own).unwrap().trim();
        for host in ["10.0.0.1:7401", "[::1]:7401", "LOCALHOST.:7401", "a.localhost", own, "unum.example.com", ""] {
            assert!(local.contains(host) && reachable.contains(host), "{host}");
        }
        for host in ["evil.local", "evil.lan:7401", "evil", "unum-0.unum.default.svc.cluster.local", "db.home.arpa"] {
            assert!(!local.contains(host) && reachable.contains(host), "{host}");
        }
        for host in [
            "example.com:7401",
            "rebound.unum.example.com",
            "10.0.0.1.example.com:80",
            "1.2.3",
            "example.com.:7401",
            "a.8.b.d.0.1.0.0.2.ip6.arpa",
            "athome.arpa",
        ] {
            assert!(!local.contains(host) && !reachable.contains(host), "{host}");
        }
    }
}
