//! Discovery of a TiDB cluster from one address.
//!
//! A node with `discover = true` represents the cluster, and its source is the template for a node per member. A crashed
//! TiDB server leaves the member list just like a retired one, so a member stays monitored for a while after it left.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use sha2::{Digest as _, Sha256};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use unum_proto::model::config::CLUSTER_NODE_LABEL;
use unum_proto::model::limits::NODE_NAME_CHARS_MAX;

use super::manifest::NodeSpec;
use crate::engines::{self, MEMBERS_MAX, Member, members, remedies};
use crate::source::Scope;
use crate::source::{SourceError, SourceSpec, Tls};

/// The member list is refreshed once every this many polling intervals.
const LIST_INTERVALS: u32 = 6;

/// The members' HTTP ports are polled once every this many polling intervals, because each poll makes the server render
/// about a megabyte of metrics.
const STATUS_INTERVALS: u32 = 3;

/// The same for TiDB servers, whose SQL source already detects a failure.
const TIDB_STATUS_INTERVALS: u32 = 6;

/// How long a member is monitored after it was last listed.
const ABSENCE_MAX: Duration = Duration::from_secs(3600);

/// The discovery state of one cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct Membership {
    /// The members, and when each was last listed.
    members: Vec<(Member, Instant)>,
    /// The server that is queried instead while the configured address is unreachable.
    substitute: Option<Member>,
}

impl Membership {
    /// Lists the members through the configured address or else through a known server.
    pub(super) async fn refresh(&mut self, template: &SourceSpec) -> Result<(), SourceError> {
        let failure = match members(template).await {
            Ok(listed) => {
                self.update(listed, None, Instant::now());
                return Ok(());
            }
            Err(why) => why,
        };
        let servers = self.members.iter().map(|(member, _)| member).filter(|member| member.serves_sql());
        for server in self.substitute.iter().chain(servers).cloned().collect::<Vec<_>>() {
            // Ignore errors here, because each server's own node reports why that server cannot be read.
            if let Ok(listed) = members(&at_server(template, &server)).await {
                self.update(listed, Some(server), Instant::now());
                return Ok(());
            }
        }
        Err(failure)
    }

    fn update(&mut self, listed: Vec<Member>, substitute: Option<Member>, now: Instant) {
        let is_listed = |old: &Member| listed.iter().any(|new| (&new.host, new.port) == (&old.host, old.port));
        self.members.retain(|(member, at)| !is_listed(member) && now - *at < ABSENCE_MAX);
        self.members.truncate(MEMBERS_MAX.saturating_sub(listed.len()));
        self.members.extend(listed.into_iter().map(|member| (member, now)));
        self.members.sort_by(|(a, _), (b, _)| (&a.host, a.port).cmp(&(&b.host, b.port)));
        self.substitute = substitute;
    }

    /// The nodes of the members, followed by the declared node.
    pub(super) fn nodes(&self, declared: &NodeSpec) -> Vec<NodeSpec> {
        if !declared.discover {
            return vec![declared.clone()];
        }
        let plain = NodeSpec { discover: false, status_tls: Tls::default(), ..declared.clone() };
        let mut cluster = plain.clone();
        let source = &mut cluster.sources[0];
        (source.scope, source.allow_kill) = (Some(Scope::Cluster), false);
        if let Some(server) = &self.substitute {
            *source = at_server(source, server);
        }
        self.members
            .iter()
            .map(|(member, _)| member_node(&plain, &declared.status_tls, member))
            .chain([cluster])
            .collect()
    }
}

fn at_server(template: &SourceSpec, server: &Member) -> SourceSpec {
    let url = template.url.as_deref().and_then(|url| {
        let mut url = url::Url::parse(url).ok()?;
        url.set_host(Some(&server.host)).ok()?;
        url.set_port(Some(server.port)).ok()?;
        Some(url.into())
    });
    SourceSpec { url, ..template.clone() }
}

fn member_node(cluster: &NodeSpec, status_tls: &Tls, member: &Member) -> NodeSpec {
    let sql = SourceSpec { scope: Some(Scope::Server), ..at_server(&cluster.sources[0], member) };
    let scheme = if *status_tls == Tls::default() { "http" } else { "https" };
    let status = SourceSpec {
        url: Some(format!("{scheme}://{}", member.status_address)),
        tls: status_tls.clone(),
        interval: sql.period(if member.serves_sql() { TIDB_STATUS_INTERVALS } else { STATUS_INTERVALS }),
        timeout: sql.timeout,
        redact: sql.redact,
        local: sql.local,
        mask_settings: sql.mask_settings.clone(),
        ..SourceSpec::new(member.kind)
    };
    let labels = [
        (CLUSTER_NODE_LABEL, format!("{}/{}", cluster.node_type, cluster.id)),
        ("instance", format!("{}:{}", member.host, member.port)),
        ("status_address", member.status_address.clone()),
    ];
    NodeSpec {
        node_type: member.kind.to_string(),
        id: node_id(&cluster.id, member),
        ip: Some(member.host.trim_matches(['[', ']']).to_owned()),
        version: None,
        labels: cluster.labels.clone().into_iter().chain(labels.map(|(name, value)| (name.into(), value))).collect(),
        host: false,
        sources: if member.serves_sql() { vec![sql, status] } else { vec![status] },
        ..cluster.clone()
    }
}

/// `cluster-host-port`. A hash replaces the end of an ID that is too long, as Kubernetes host names can be.
fn node_id(cluster: &str, member: &Member) -> String {
    let host =
        member.host.trim_matches(['[', ']']).replace(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c), "_");
    let id = format!("{cluster}-{host}-{}", member.port);
    if id.len() <= NODE_NAME_CHARS_MAX {
        return id;
    }
    let hash: String = Sha256::digest(&id)[..4].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{}-{hash}", &id[..NODE_NAME_CHARS_MAX - hash.len() - 1])
}

/// The running discoveries, by the type and ID of their node.
#[derive(Debug, Default)]
pub(super) struct Discoveries(BTreeMap<(String, String), Discovery>);

#[derive(Debug)]
struct Discovery {
    template: SourceSpec,
    membership: watch::Receiver<Membership>,
    task: AbortOnDropHandle<()>,
}

impl Discoveries {
    fn membership(&self, node: &NodeSpec) -> Membership {
        let has_address = |known: &&Discovery| node.discover && known.template.address() == node.sources[0].address();
        let known = self.0.get(&(node.node_type.clone(), node.id.clone())).filter(has_address);
        known.map(|known| known.membership.borrow().clone()).unwrap_or_default()
    }

    /// The declared nodes and the members found so far. A declared node replaces a member of the same name.
    pub(super) fn nodes(&self, declared: &[NodeSpec]) -> Vec<NodeSpec> {
        let (clusters, others): (Vec<_>, Vec<_>) = declared.iter().partition(|node| node.discover);
        let nodes = clusters.into_iter().chain(others).flat_map(|node| self.membership(node).nodes(node));
        let by_name: BTreeMap<_, _> = nodes.map(|node| ((node.node_type.clone(), node.id.clone()), node)).collect();
        by_name.into_values().collect()
    }

    /// Starts, restarts and stops discoveries to match the declared nodes.
    pub(super) fn supervise(&mut self, declared: &[NodeSpec]) {
        let mut running = BTreeMap::new();
        for node in declared.iter().filter(|node| node.discover) {
            let (name, template) = ((node.node_type.clone(), node.id.clone()), &node.sources[0]);
            let known = self.membership(node);
            let kept = self.0.remove(&name).filter(|old| old.template == *template && !old.task.is_finished());
            running.insert(name, kept.unwrap_or_else(|| Discovery::start(template.clone(), known)));
        }
        self.0 = running;
    }
}

impl Discovery {
    fn start(template: SourceSpec, mut known: Membership) -> Self {
        let ((sender, membership), spec) = (watch::channel(known.clone()), template.clone());
        let task = tokio::spawn(async move {
            loop {
                match known.refresh(&spec).await {
                    Ok(()) => drop(sender.send_replace(known.clone())),
                    Err(why) => {
                        let why = remedies::for_source(engines::of(spec.kind), &spec, why);
                        tracing::warn!(address = spec.address(), why, "cannot list the TiDB cluster's members");
                    }
                }
                tokio::time::sleep(spec.interval * LIST_INTERVALS).await;
            }
        });
        Self { template, membership, task: AbortOnDropHandle::new(task) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::manifest::File;
    use crate::source::Kind;

    fn declared(keys: &str) -> Result<NodeSpec, String> {
        let text = format!("[[node]]\ntype = 'tidb_cluster'\nid = 'shop'\ndiscover = true\n[[node.source]]\n{keys}");
        File::parse(text.as_bytes()).map(|mut file| file.nodes.remove(0))
    }

    fn server(host: &str) -> Member {
        Member { kind: Kind::Tidb, host: host.into(), port: 4000, status_address: format!("{host}:10080") }
    }

    #[test]
    fn members_get_valid_names_and_only_sql_ports_get_the_password() {
        let long = |end: &str| server(&format!("{}.{end}", "a".repeat(60)));
        let mut known = Membership::default();
        known.update(vec![server("[2001:db8::1]"), long("b"), long("c")], None, Instant::now());
        let nodes = known.nodes(
            &declared("kind = 'mysql'\nurl = 'mysql://u@lb:1?ssl-mode=REQUIRED'\npassword = { env = 'P' }").unwrap(),
        );
        nodes.iter().for_each(|node| drop(node.numbered(None).unwrap()));
        assert_ne!(nodes[1].id, nodes[2].id);
        let access = |at: usize| (nodes[0].sources[at].url.as_deref(), nodes[0].sources[at].password.is_some());
        assert_eq!(access(0), (Some("mysql://u@[2001:db8::1]:4000?ssl-mode=REQUIRED"), true));
        assert_eq!(access(1), (Some("http://[2001:db8::1]:10080"), false));
    }

    #[test]
    fn member_missing_from_discovery_is_kept_for_an_hour() {
        let (mut known, start) = (Membership::default(), Instant::now());
        known.update(vec![server("a"), server("b")], None, start);
        for (minutes, count) in [(59, 2), (60, 1)] {
            known.update(vec![server("a")], None, start + Duration::from_secs(60 * minutes));
            assert_eq!(known.members.len(), count);
        }
    }

    #[test]
    fn discovery_template_with_server_specific_options_is_rejected() {
        assert!(declared("kind = 'tikv'").unwrap_err().contains("exactly one source, of kind mysql"));
        assert!(declared("kind = 'mysql'\nslow_log = '/a'").unwrap_err().contains("remove its file paths"));
    }
}
