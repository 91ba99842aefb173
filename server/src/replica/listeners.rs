//! A replica's sockets, and the servers that run on them.

use std::net::SocketAddr;

use unum_common::runtime::run_on;
use unum_frontend::grpc::{self, Services};
use unum_frontend::http::{self, HostNames, Probes, QueryApi, Trusted};
use unum_frontend::listener::{self, Listener};
use unum_frontend::local_users::LocalUsers;
use unum_frontend::mysql::{self, Authenticator};
use unum_frontend::publishing::Publishing;
use unum_service::ingest::upload::UploadService;
use unum_service::live::LiveQueries;

use super::services::Context;
use crate::config::Options;
use crate::telemetry::Telemetry;

/// The sockets of a replica, bound before anything else so that an address in use stops the start early.
#[derive(Debug)]
pub(crate) struct Listeners {
    pub(super) clients: Listener,
    pub(super) peers: Listener,
    pub(super) mysql: Option<Listener>,
    pub(super) http: Listener,
}

impl Listeners {
    /// Limits who is served: by mutual TLS, or else by local user.
    #[must_use]
    pub(crate) fn secured(self, options: &Options) -> Self {
        let serves_all = options.certificates.is_some() || options.is_insecure || options.all_local_users;
        let local_users = if serves_all { LocalUsers::All } else { LocalUsers::Admitted };
        let secured = |listener: Listener| listener.secured(options.certificates.clone(), local_users);
        Self {
            clients: secured(self.clients),
            peers: secured(self.peers),
            mysql: self.mysql.map(secured),
            http: secured(self.http),
        }
    }

    /// Binds all listen addresses. Port 0 selects a free port.
    pub(crate) async fn bind(
        clients: SocketAddr,
        peers: SocketAddr,
        mysql: Option<SocketAddr>,
        http: SocketAddr,
    ) -> anyhow::Result<Self> {
        let mut flags = vec![("--listen", clients), ("--peer-listen", peers), ("--http-listen", http)];
        flags.extend(mysql.map(|mysql| ("--mysql-listen", mysql)));
        listener::check_distinct(&flags)?;
        Ok(Self {
            clients: Listener::bind("--listen", clients)?,
            peers: Listener::bind("--peer-listen", peers)?,
            mysql: match mysql {
                Some(mysql) => Some(Listener::bind("--mysql-listen", mysql)?),
                None => None,
            },
            http: Listener::bind("--http-listen", http)?,
        })
    }

    /// Where the other replicas will be served.
    pub(crate) fn peer_addr(&self) -> SocketAddr {
        self.peers.addr()
    }

    pub(crate) fn addresses(&self) -> Addresses {
        Addresses {
            clients: self.clients.addr(),
            peers: self.peers.addr(),
            mysql: self.mysql.as_ref().map(Listener::addr),
            http: self.http.addr(),
        }
    }
}

/// The addresses to which [`Listeners`] are bound.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Addresses {
    pub(crate) clients: SocketAddr,
    pub(crate) peers: SocketAddr,
    pub(crate) mysql: Option<SocketAddr>,
    pub(crate) http: SocketAddr,
}

impl Addresses {
    pub(super) fn are_loopback(&self) -> bool {
        [self.clients, self.peers, self.http].into_iter().chain(self.mysql).all(|addr| addr.ip().is_loopback())
    }
}

impl Context<'_> {
    pub(super) fn serve_peers(&self, listener: Listener, services: Services) {
        let stop = self.tasks.stopping();
        let server = async move {
            if let Err(error) = grpc::serve_peers(listener, services, stop).await {
                tracing::error!(%error, "the peer server failed");
            }
        };
        self.tasks.spawn_graceful("peers", run_on(self.raft_thread.clone(), server));
    }

    pub(super) fn serve_grpc(&self, listener: Listener, services: Services, live: LiveQueries) {
        let stop = self.tasks.stopping();
        self.tasks.spawn_graceful("gRPC", async move {
            if let Err(error) = grpc::serve_clients(listener, services, live, stop).await {
                tracing::error!(%error, "the gRPC server failed");
            }
        });
    }

    pub(super) fn serve_mysql(&self, listener: Listener, services: &Services) {
        let doorkeeper = Authenticator {
            certificates: self.options.certificates.clone(),
            revocations: services.revocations.clone(),
            log_ins: services.log_ins.clone(),
        };
        let services = mysql::Services { queries: services.query.clone(), doorkeeper };
        self.tasks.spawn_graceful("MySQL", mysql::serve(listener, services, self.tasks.stopping()));
    }

    /// HTTP nodes borrow the connection slots of `grpc`.
    pub(super) fn serve_http(
        &self,
        listener: Listener,
        grpc: &Listener,
        services: &Services,
        live: LiveQueries,
        telemetry: Telemetry,
    ) {
        let Services { group, ingest, query, config, presence, log_ins, revocations, .. } = services;
        let certificates = &self.options.certificates;
        let local_only = certificates.is_none() && !self.options.is_insecure;
        let hosts = HostNames::new(&self.options.http_hosts, local_only || listener.addr().ip().is_loopback());
        let api = QueryApi { queries: query.clone(), log_ins: log_ins.clone(), local_only, hosts };
        let publishers = http::Publishers {
            uploads: UploadService::new(ingest.clone()),
            publishing: Publishing::new(group.clone(), ingest.clone(), config.clone(), presence.clone()),
            live,
            client_slots: grpc.slots(),
            shed: ingest.shed(),
        };
        let probes = Probes {
            group: group.clone(),
            query: query.clone(),
            disk: self.disk.clone(),
            metrics: telemetry.metrics,
            log: telemetry.log,
            certificates: certificates.clone(),
        };
        let trusted = Trusted::new(certificates.is_some(), &self.options.metrics_from);
        let (revocations, stop) = (revocations.clone(), self.tasks.stopping());
        self.tasks.spawn_graceful("HTTP", async move {
            http::serve(listener, (probes, api), publishers, trusted, revocations, stop).await;
        });
    }
}
