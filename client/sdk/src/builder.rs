//! Client construction: [`Client::connect`] and [`Client::builder`].

use std::path::PathBuf;
use std::time::Duration;

use unum_proto::model::limits::QUERY_TIMEOUT_MS_DEFAULT;
use unum_proto::model::{ClusterId, Consistency};
use unum_proto::pki::tls::Certificates;

use crate::transport::{Dialer, Endpoints, LogIn, OptionNames};
use crate::{Client, Error};

impl Client {
    /// Connects to the replicas at the given `host:port` addresses with default options. At least one must be
    /// reachable.
    ///
    /// # Errors
    /// See [`ClientBuilder::connect`].
    pub async fn connect<S: Into<String>>(endpoints: impl IntoIterator<Item = S>) -> Result<Self, Error> {
        Self::builder(endpoints).connect().await
    }

    /// Returns a builder for a client of the replicas at the given `host:port` addresses.
    pub fn builder<S: Into<String>>(endpoints: impl IntoIterator<Item = S>) -> ClientBuilder {
        ClientBuilder::new(endpoints.into_iter().map(Into::into).collect())
    }
}

/// Options for a [`Client`]. Created by [`Client::builder`].
#[derive(Debug, Clone)]
pub struct ClientBuilder {
    endpoints: Vec<String>,
    dialer: Dialer,
    certs: Option<PathBuf>,
    timeout: Duration,
    consistency: Consistency,
    user: String,
}

impl ClientBuilder {
    pub(crate) fn new(endpoints: Vec<String>) -> Self {
        Self {
            endpoints,
            dialer: Dialer::default(),
            certs: None,
            timeout: Duration::from_millis(QUERY_TIMEOUT_MS_DEFAULT.into()),
            consistency: Consistency::Linearizable,
            user: String::new(),
        }
    }

    /// Sets the timeout of each call, including failover. The default is 10 seconds.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how long to wait for a connection before trying the next endpoint. The default is 2 seconds.
    /// While a publisher can reach no replica, TLS handshakes may take up to 20 seconds.
    #[must_use]
    pub fn connect_timeout(mut self, connect_timeout: Duration) -> Self {
        self.dialer.connect_timeout = connect_timeout;
        self
    }

    /// Uses TLS, with the certificate directory `dir`. With a [`password`](Self::password), only its CA is read. By
    /// default, TLS is off.
    #[must_use]
    pub fn certs(self, dir: impl Into<PathBuf>) -> Self {
        Self { certs: Some(dir.into()), ..self }
    }

    /// Uses TLS with certificates that are already loaded, unless [`certs`](Self::certs) is set.
    #[must_use]
    pub fn certificates(mut self, certificates: Option<Certificates>) -> Self {
        self.dialer.certificates = certificates;
        self
    }

    /// Authenticates by password. This requires TLS; see [`ClientBuilder::certs`].
    #[must_use]
    pub fn password(mut self, user: impl Into<String>, password: impl Into<String>) -> Self {
        self.user = user.into();
        self.dialer.log_in = Some(LogIn::new(self.user.clone(), password.into()));
        self
    }

    /// Uses only replicas of this cluster; others cause [`Error::OtherCluster`]. By default, a client stays with the
    /// first cluster that serves it.
    #[must_use]
    pub fn cluster_id(mut self, cluster_id: Option<ClusterId>) -> Self {
        self.dialer.cluster_id = cluster_id;
        self
    }

    /// Sets the read consistency level. The default is linearizable. See [`Client::with_consistency`].
    #[must_use]
    pub fn consistency(self, consistency: Consistency) -> Self {
        Self { consistency, ..self }
    }

    /// Sets the user name shown in `processlist` and `slow_query`. The name is not verified; a cluster with
    /// authentication shows the authenticated user instead.
    #[must_use]
    pub fn user(self, user: impl Into<String>) -> Self {
        Self { user: user.into(), ..self }
    }

    /// Shows each new socket to a function.
    #[doc(hidden)]
    #[must_use]
    pub fn on_socket(mut self, observe: fn(&tokio::net::TcpStream)) -> Self {
        self.dialer.on_socket = observe;
        self
    }

    /// Makes errors name the caller's options instead of the flags of the `unum` command.
    #[doc(hidden)]
    #[must_use]
    pub fn option_names(mut self, names: &'static OptionNames) -> Self {
        self.dialer.option_names = names;
        self
    }

    /// Creates a client that connects on first use, for programs that may start before the replicas.
    ///
    /// # Errors
    /// [`Error::Refused`] if there are no endpoints, an address or a certificate is invalid, or a password is set
    /// without TLS or together with a client certificate.
    ///
    /// # Panics
    /// If called outside a Tokio runtime.
    pub fn build(mut self) -> Result<Client, Error> {
        self.read_certs()?;
        let own = self.dialer.certificates.as_ref().and_then(Certificates::own);
        if let (Some(_), Some(own)) = (&self.dialer.log_in, own) {
            let why = format!(
                "cannot use both the certificate of {} and the password of {}; to log in by password, pass the \
                 directory to ClientBuilder::certs",
                own.who, self.user
            );
            return Err(Error::Refused(why));
        }
        if self.dialer.log_in.is_some() && self.dialer.certificates.is_none() {
            let why = "password authentication requires TLS; copy replicas-authority.pem to a new directory and pass \
                       that as --certs, or omit --user if authentication is disabled";
            return Err(Error::Refused(why.into()));
        }
        let endpoints = Endpoints::parse(self.endpoints, &self.dialer)?;
        Ok(Client::new(endpoints, self.timeout, self.consistency, self.user))
    }

    /// Creates a client and checks that at least one endpoint accepts a TCP connection.
    ///
    /// # Errors
    /// Those of [`ClientBuilder::build`], and [`Error::Unreachable`] if no endpoint accepts a connection.
    pub async fn connect(mut self) -> Result<Client, Error> {
        self.read_certs()?;
        let dialer = self.dialer.clone();
        let client = self.build()?;
        client.find_reachable(&dialer).await?;
        Ok(client)
    }

    fn read_certs(&mut self) -> Result<(), Error> {
        if let Some(dir) = self.certs.take() {
            let read = if self.dialer.log_in.is_some() { Certificates::read_ca } else { Certificates::read };
            self.dialer.certificates = Some(read(&dir)?);
        }
        Ok(())
    }
}
