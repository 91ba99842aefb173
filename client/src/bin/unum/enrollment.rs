//! How an agent finds its cluster and its certificate, and which nodes that certificate covers.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use unum_proto::io_error;
use unum_proto::model::{HostName, Who};
use unum_proto::pki::enrollment::EnrolmentToken;
use unum_sdk::certs::private_files::write;
use unum_sdk::{Certificates, Enrollee, Error, Invalid, NodeKey};

use crate::connection::{Connection, Named};

/// The default certificate directory of an enrolled host, in the state directory.
const CERTS: &str = "certs";

/// The endpoints with which a host enrolled, in its certificate directory.
const ENDPOINTS_FILE: &str = "endpoints";

const PASS_ENDPOINTS: &str = "pass --endpoints with the address at which this host reaches a running replica";

const USE_HOST_TOKEN: &str = "create a token with `unum token create --host NAME`, and pass it with --enroll";

/// An enrollment token. A host's token is written `TOKEN.HOST@ENDPOINTS`, so that nothing else has to be copied. The
/// cluster does not trust the suffix: it stores the host's name with the token.
pub(crate) struct Token {
    pub secret: EnrolmentToken,
    pub host: Option<(HostName, Vec<String>)>,
}

impl FromStr for Token {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let Some((secret, suffix)) = text.trim().split_once('.') else {
            return Ok(Self { secret: text.trim().parse()?, host: None });
        };
        let (host, endpoints) = suffix.split_once('@').ok_or_else(|| {
            Invalid::new("incomplete enrollment token", "copy the whole line that `unum token create` printed")
        })?;
        Ok(Self { secret: secret.parse()?, host: Some((host.parse()?, split(endpoints))) })
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.secret)?;
        self.host.iter().try_for_each(|(host, endpoints)| write!(f, ".{host}@{}", endpoints.join(",")))
    }
}

fn split(endpoints: &str) -> Vec<String> {
    endpoints.trim().split(',').map(str::to_owned).collect()
}

/// Completes an agent's connection flags. Endpoints come from its file, the flags, its token or an earlier enrollment,
/// in this order.
pub(crate) fn complete(
    mut flags: Named,
    in_file: &[String],
    token: Option<&Token>,
    state_dir: &Path,
) -> Result<Named, Error> {
    let dir = flags.certs.clone().unwrap_or_else(|| state_dir.join(CERTS));
    let path = dir.join(ENDPOINTS_FILE);
    let enrolled = match token.and_then(|token| token.host.as_ref()) {
        Some((_, endpoints)) => Some(endpoints.clone()),
        None if path.exists() => {
            let text = unum_proto::text::read_file(&path);
            Some(split(&text.map_err(|error| {
                Error::Refused(format!("cannot read {}: {}", path.display(), io_error::explain(&error)))
            })?))
        }
        None => None,
    };
    if !in_file.is_empty() {
        if !flags.endpoints.is_empty() && flags.endpoints != in_file {
            tracing::warn!(
                "endpoints in the agent's file overrides --endpoints and UNUM_ENDPOINTS; remove one of them"
            );
        }
        flags.endpoints = in_file.to_vec();
    }
    if let Some(endpoints) = enrolled {
        flags.certs = Some(dir);
        if flags.endpoints.is_empty() {
            flags.endpoints = endpoints;
        }
    }
    Ok(flags)
}

impl Token {
    /// Obtains a certificate unless a valid one is already stored. A host token enrolls its host; any other token
    /// enrolls `node`.
    pub(crate) async fn enroll(&self, connection: &Connection, node: Option<&NodeKey>) -> Result<(), Error> {
        let identity = self.host.as_ref().map(|(host, _)| host.identity()).or(node.cloned()).ok_or_else(|| {
            Error::Refused(format!("this token enrolls a single node, not a host with its databases; {USE_HOST_TOKEN}"))
        })?;
        let why = "--enroll needs a directory to store the certificates in; pass --certs DIR";
        let (who, dir) = (Who::Node(identity), connection.certs.clone().ok_or_else(|| Error::Refused(why.into()))?);
        let present = Certificates::read(&dir).ok().and_then(|certificates| certificates.own());
        if let Some(present) = present.filter(|present| self.host.is_some() && present.who != who) {
            return Err(Error::Refused(format!(
                "{} already has the certificate of {}; omit --enroll to keep it, or choose another --certs",
                dir.display(),
                present.who
            )));
        }
        let (endpoints, timeout) = (connection.endpoints.clone(), connection.timeout);
        let enrollee = Enrollee { who, hosts: Vec::new(), dir: dir.clone(), endpoints, timeout };
        enrollee.enroll(&self.secret).await.map_err(|error| match error {
            Error::Unreachable { endpoints, last } => {
                Error::Unreachable { endpoints, last: format!("{last}; {PASS_ENDPOINTS}") }
            }
            error => error,
        })?;
        if self.host.is_some() {
            write(&dir, &[(ENDPOINTS_FILE, connection.endpoints.join(",") + "\n")]).map_err(Error::Refused)?;
        }
        Ok(())
    }
}

/// The node in an agent's certificate. There is none for a user, or without authentication.
pub(crate) struct AgentIdentity(Option<NodeKey>);

impl AgentIdentity {
    pub(crate) fn of(connection: &Connection) -> Result<Self, Error> {
        let who = connection.certificates()?.and_then(|certificates| certificates.own()).map(|own| own.who);
        Ok(Self(if let Some(Who::Node(node)) = who { Some(node) } else { None }))
    }

    /// The name under which the host enrolled.
    pub(crate) fn enrolled_name(&self) -> Option<String> {
        self.0.as_ref().and_then(HostName::of_identity).map(|host| host.to_string())
    }

    /// The name under which the host enrolled, or else the system's host name.
    pub(crate) fn host_name(&self) -> String {
        self.enrolled_name().unwrap_or_else(unum_agent::setup::system_host_name)
    }

    /// Checks locally that the agent's certificate may act as `node`, using the same rule as the cluster.
    pub(crate) fn authorize(&self, node: &NodeKey) -> Result<(), Error> {
        let Some(own) = self.0.as_ref().filter(|own| *own != node) else { return Ok(()) };
        Err(Error::NotPermitted(match HostName::of_identity(own) {
            Some(host) if host.owns(node) => return Ok(()),
            Some(host) => {
                format!("{}; use the ID {}", host.scope(), HostName::node_id(&host.to_string(), node.id.as_str()))
            }
            None => format!("the agent's certificate is valid only for {own}, not for {node}; {USE_HOST_TOKEN}"),
        }))
    }
}

/// Checks that the cluster is bootstrapped and accepts the agent's credentials.
pub(crate) async fn check_cluster(connection: &Connection) -> Result<(), Error> {
    match connection.builder()?.build()?.status().await {
        Ok(status) if status.cluster_id.is_some() => Ok(()),
        Ok(_) => Err(Error::Refused("the cluster is not bootstrapped; run `unum init` once".into())),
        Err(Error::Unreachable { endpoints, last }) => {
            let last =
                format!("{last}\nStart a replica with `unumd serve`, or pass the cluster's --endpoints or --enroll.");
            Err(Error::Unreachable { endpoints, last })
        }
        Err(error) => Err(error),
    }
}
