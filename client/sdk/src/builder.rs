//! A client, put together: [`Client::connect`] and [`Client::builder`].

use std::time::Duration;

use unum_proto::model::limits::QUERY_TIMEOUT_MS_DEFAULT;
use unum_proto::model::{ClusterId, Consistency};
use unum_proto::pki::tls::Certificates;

use crate::transport::{Dialer, Endpoints, LogIn};
use crate::{Client, Error};

impl Client {
    /// Creates a client that connects on first use.
    ///
    /// # Errors
    /// [`Error::Refused`] if `endpoints` is empty or contains an invalid address.
    #[deprecated(note = "use `Client::builder(endpoints).build()`")]
    pub fn connect_lazy<S: Into<String>>(endpoints: impl IntoIterator<Item = S>) -> Result<Self, Error> {
        Self::builder(endpoints).build()
    }

    /// A client of the replicas at `host:port` addresses, one of which has to be reachable, and all else as it is by
    /// default.
    ///
    /// # Errors
    /// [`Error::Refused`] for something that is no address, [`Error::Unreachable`] when no replica answers.
    pub async fn connect<S: Into<String>>(endpoints: impl IntoIterator<Item = S>) -> Result<Self, Error> {
        Self::builder(endpoints).connect().await
    }

    /// Puts a client of the replicas at `host:port` addresses together.
    pub fn builder<S: Into<String>>(endpoints: impl IntoIterator<Item = S>) -> ClientBuilder {
        ClientBuilder::new(endpoints.into_iter().map(Into::into).collect())
    }
}

/// What a [`Client`] is made of. Made by [`Client::builder`].
#[derive(Debug, Clone)]
pub struct ClientBuilder {
    endpoints: Vec<String>,
    dialer: Dialer,
    timeout: Duration,
    consistency: Consistency,
    user: String,
}

impl ClientBuilder {
    pub(crate) fn new(endpoints: Vec<String>) -> Self {
        Self {
            endpoints,
            dialer: Dialer::default(),
            timeout: Duration::from_millis(QUERY_TIMEOUT_MS_DEFAULT.into()),
            consistency: Consistency::Linearizable,
            user: String::new(),
        }
    }

    /// The time for each call, failovers included; 10 seconds by default.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// How long one connection may take to be made, before the next endpoint is tried; 2 seconds by default.
    #[must_use]
    pub fn connect_timeout(mut self, connect_timeout: Duration) -> Self {
        self.dialer.connect_timeout = connect_timeout;
        self
    }

    /// What the client shows replicas, and whom it believes, for a cluster that has certificates; none by default.
    #[must_use]
    pub fn certificates(mut self, certificates: Option<Certificates>) -> Self {
        self.dialer.certificates = certificates;
        self
    }

    /// Who asks, by his password, for a cluster that has certificates: [`ClientBuilder::certificates`] says whom it is told to.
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

    /// How fresh answers are; linearizable by default. See [`Client::with_consistency`].
    #[must_use]
    pub fn consistency(self, consistency: Consistency) -> Self {
        Self { consistency, ..self }
    }

    /// Who asks, as `processlist` and `slow_query` show it. Nobody checks it; where there are certificates, the user's own name counts.
    #[must_use]
    pub fn user(self, user: impl Into<String>) -> Self {
        Self { user: user.into(), ..self }
    }

    /// A client that connects when it is first used: for agents, which may start before the replicas.
    ///
    /// # Errors
    /// [`Error::Refused`] for something that is no address, or none at all.
    pub fn build(self) -> Result<Client, Error> {
        let own = self.dialer.certificates.as_ref().and_then(Certificates::own);
        if let (Some(_), Some(own)) = (&self.dialer.log_in, own) {
            let why = format!(
                "cannot use both the certificate of {} and the password of {}; to log in by password, load the \
                 directory with Certificates::believed",
                own.who, self.user
            );
            return Err(Error::Refused(why));
        }
        if self.dialer.log_in.is_some() && self.dialer.certificates.is_none() {
            let why = "password authentication requires TLS; pass --certs with a directory that contains replicas-authority.pem, \
                       or omit --user if authentication is disabled";
            return Err(Error::Refused(why.into()));
        }
        let endpoints = Endpoints::parse(self.endpoints, &self.dialer)?;
        Ok(Client::new(endpoints, self.timeout, self.consistency, self.user))
    }

    /// A client of which one replica is reachable now.
    ///
    /// # Errors
    /// As of [`ClientBuilder::build`], and [`Error::Unreachable`] when no replica answers.
    pub async fn connect(self) -> Result<Client, Error> {
        let dialer = self.dialer.clone();
        let client = self.build()?;
        client.find_reachable(&dialer).await?;
        Ok(client)
    }
}
