//! The members of a TiDB cluster. Any server lists them, from what PD knows.

use std::net::IpAddr;

use mysql_async::Conn;
use url::Host;

use crate::engines::mysql::connection::connect;
use crate::engines::mysql::session::rows;
use crate::readers::rows::{Named, text_ref};
use crate::source::{Kind, SourceError, SourceSpec, within};

/// A larger cluster needs several agents.
pub(crate) const MEMBERS_MAX: usize = 1_000;

/// A TiDB, TiKV or PD server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub kind: Kind,
    /// An IPv6 address has brackets.
    pub host: String,
    pub port: u16,
    /// The `host:port` of its HTTP server.
    pub status_address: String,
}

impl Member {
    /// Whether it is a TiDB server, which also has a SQL port.
    pub(crate) fn serves_sql(&self) -> bool {
        self.kind == Kind::Tidb
    }
}

/// Lists the cluster of the server at the source's address.
pub(crate) async fn members(spec: &SourceSpec) -> Result<Vec<Member>, SourceError> {
    within(spec.timeout, async { list(&mut connect(spec).await?, spec).await }).await
}

pub(super) async fn list(conn: &mut Conn, spec: &SourceSpec) -> Result<Vec<Member>, SourceError> {
    let sql = format!(
        "SELECT `TYPE`, INSTANCE, STATUS_ADDRESS FROM information_schema.CLUSTER_INFO LIMIT {}",
        MEMBERS_MAX + 1
    );
    let found = rows(conn, &sql).await?;
    let is_local = spec.has_local_url();
    let members: Vec<_> = found.iter().filter_map(|row| member(row, is_local)).collect();
    if found.len() > MEMBERS_MAX {
        Err(format!("the cluster has over {MEMBERS_MAX} members; declare them as nodes of several agents").into())
    } else if members.iter().any(Member::serves_sql) {
        Ok(members)
    } else {
        Err("CLUSTER_INFO has no TiDB server with a usable address; set TiDB's advertise-address".into())
    }
}

/// `is_local` tells whether the server that listed the member is on this host.
fn member(row: &Named, is_local: bool) -> Option<Member> {
    let kind =
        [Kind::Tidb, Kind::Tikv, Kind::Pd].into_iter().find(|kind| text_ref(row, "type") == Some(&kind.to_string()))?;
    let ((host, port), (status_host, status_port)) = split(row, "instance").zip(split(row, "status_address"))?;
    let is_wildcard = |host: &str| matches!(host, "0.0.0.0" | "[::]");
    // TiKV reports the address that it listens on, unless it advertises another.
    let status_address = format!("{}:{status_port}", if is_wildcard(&status_host) { &host } else { &status_host });
    let is_reachable = is_local || is_routable(&host) && is_routable(&status_host);
    (is_reachable && !is_wildcard(&host)).then_some(Member { kind, host, port, status_address })
}

/// Whether the address means the same machine to the agent as to a remote server.
fn is_routable(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(IpAddr::V4(ip)) => !ip.is_loopback() && !ip.is_link_local(),
        Ok(IpAddr::V6(ip)) => !ip.is_loopback() && !ip.is_unicast_link_local(),
        Err(_) => host != "localhost",
    }
}

fn split(row: &Named, column: &str) -> Option<(String, u16)> {
    let (host, port) = text_ref(row, column)?.rsplit_once(':')?;
    Some((Host::parse(host).ok()?.to_string(), port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_skips_members_with_an_unknown_type_or_unusable_address() {
        for (cells, expected) in [
            (["tikv", "kv.example:20160", "0.0.0.0:20180"], Some("kv.example:20180")),
            (["pd", "[2001:db8::1]:2379", "[2001:db8::1]:2379"], Some("[2001:db8::1]:2379")),
            (["tikv", "store1", ""], None),
            (["tidb", "0.0.0.0:4000", "0.0.0.0:10080"], None),
            (["tidb", "a@b/c:4000", "a:10080"], None),
            (["tidb", "127.0.0.1:4000", "127.0.0.1:10080"], None),
            (["tiflash", "a:3930", "a:20292"], None),
        ] {
            let names = ["type", "instance", "status_address"].map(str::to_owned);
            let row: Named = names.into_iter().zip(cells.map(Into::into)).collect();
            assert_eq!(member(&row, false).map(|member| member.status_address).as_deref(), expected, "{cells:?}");
        }
    }
}
