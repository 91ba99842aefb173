//! Connection options: endpoints and credentials. The user's profile supplies those that are not specified.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, FromArgMatches};
use serde::{Deserialize, Serialize};
use unum_host::user_path;
use unum_proto::io_error::explain_at;
use unum_proto::pki::tls::{CERTIFICATE_FILE, REPLICAS_AUTHORITY_FILE};
use unum_sdk::certs::authority::has_signing_key;
use unum_sdk::{Certificates, Client, ClientBuilder, ClusterId, Error, OptionNames};

use crate::output::warn;

const INSTEAD_OF_CA: &str = "a directory from `unum cert issue --out DIR`, or --user with a new directory that has only \
                             a copy of replicas-authority.pem";

/// The default endpoint.
const ENDPOINT: &str = "127.0.0.1:7400";
/// The profile used when none is specified, if it exists.
pub(crate) const DEFAULT_PROFILE: &str = "default";
/// A profile's settings file, stored next to its certificates.
pub(crate) const PROFILE_FILE: &str = "profile.toml";

/// The endpoints and credentials to connect with.
#[derive(Debug, Clone)]
pub(crate) struct Connection {
    /// Any subset of the cluster's replicas.
    pub endpoints: Vec<String>,
    /// How long one statement or push may take, failovers included.
    pub timeout: Duration,
    /// The directory of the caller's certificates.
    pub certs: Option<PathBuf>,
    /// The user name for password authentication.
    pub user: Option<String>,
    /// The only cluster to use.
    pub cluster_id: Option<ClusterId>,
    /// Whether the command has `--profile`, so that errors may suggest it.
    has_profiles: bool,
}

/// Connection flags. Agents use only these and ignore the profiles of the user who starts them.
#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Comma-separated client (gRPC) addresses of one or more replicas, as host:port. Default: 127.0.0.1:7400.
    #[arg(long, env = "UNUM_ENDPOINTS", value_delimiter = ',')]
    pub endpoints: Vec<String>,
    /// Timeout for each statement or push, including failover.
    #[arg(long, default_value = "10s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Certificate directory from `unum cert issue`. Required if the cluster uses TLS.
    #[arg(long, env = "UNUM_CERTS", value_name = "DIR")]
    pub certs: Option<PathBuf>,
    /// Log in as this user. The password is read from UNUM_PASSWORD or prompted for. --certs then needs to contain only
    /// replicas-authority.pem.
    #[arg(long, env = "UNUM_USER", value_name = "NAME")]
    pub user: Option<String>,
    /// Use only replicas of this cluster, whose ID `unum status` shows.
    #[arg(long, env = "UNUM_CLUSTER_ID", value_name = "ID")]
    cluster_id: Option<ClusterId>,
}

#[derive(Debug, Args)]
struct WithProfile {
    #[command(flatten)]
    named: Named,
    /// Connection profile in ~/.config/unum/profiles, as written by `unum setup`. Without --endpoints, the profile
    /// named default is used if it exists.
    #[arg(long, env = "UNUM_PROFILE", value_name = "NAME")]
    profile: Option<String>,
}

/// Saved connection settings for one cluster. The user's certificates are in the same directory.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Profile {
    pub endpoints: Vec<String>,
    /// The user name for password authentication, used if there is no client certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

/// Validates a profile name and returns its directory.
pub(crate) fn profile_directory(name: &str) -> Result<PathBuf, String> {
    if Path::new(name).file_name() != Some(OsStr::new(name)) {
        return Err(format!("invalid profile name {name:?}; use a name in ~/.config/unum/profiles, not a path"));
    }
    let profiles = user_path("XDG_CONFIG_HOME", ".config", "profiles");
    profiles
        .map(|profiles| profiles.join(name))
        .ok_or_else(|| "cannot locate the profile directory; set HOME or XDG_CONFIG_HOME".to_owned())
}

/// Whether the default profile's directory exists. Warns if that cannot be determined.
fn is_default_accessible(dir: &Path) -> bool {
    dir.try_exists().unwrap_or_else(|error| {
        // Service accounts often inherit a home directory that they cannot enter, which is not a mistake.
        if let Some(own) = dir.ancestors().nth(2).filter(|own| own.exists()) {
            let why = explain_at(dir, &error);
            warn(&format!("the profiles in {} are ignored: {why}", own.display()));
        }
        false
    })
}

impl Profile {
    fn read(dir: &Path) -> Result<Self, String> {
        let path = dir.join(PROFILE_FILE);
        let text = unum_proto::text::read_file(&path).map_err(|e| {
            let siblings = dir.parent().and_then(|all| all.read_dir().ok()).into_iter().flatten().flatten();
            let names: Vec<_> = siblings
                .filter(|other| other.path() != dir)
                .map(|other| other.file_name().display().to_string())
                .collect();
            if matches!(e.kind(), std::io::ErrorKind::PermissionDenied | std::io::ErrorKind::InvalidData) {
                return format!("the profile {} cannot be read: {}", path.display(), explain_at(&path, &e));
            }
            let remedy = match names.is_empty() {
                true => "use --endpoints and --certs, or create a new cluster with `unum setup --profile NAME`".into(),
                false => format!("use --endpoints and --certs, or one of the profiles: {}", names.join(", ")),
            };
            format!(
                "the profile {} cannot be read: {e}; {remedy}. Each system user has separate profiles, so under sudo or \
                 cron, run the command as the profile's owner",
                path.display()
            )
        })?;
        toml::from_str(&text).map_err(|e| {
            let remedy = r#"write only endpoints = ["HOST:PORT"] and, for a password login, user = "NAME""#;
            format!("the profile {} is not valid: {}; {remedy}", path.display(), e.message())
        })
    }
}

impl WithProfile {
    fn read(self) -> Result<Connection, String> {
        let dir = match self.profile.as_deref() {
            // An empty `UNUM_PROFILE` disables profiles.
            Some("") => None,
            Some(name) => Some(profile_directory(name)?),
            None if !self.named.endpoints.is_empty() => None,
            None => profile_directory(DEFAULT_PROFILE).ok().filter(|dir| is_default_accessible(dir)),
        };
        let Some(dir) = dir else { return Ok(self.named.into()) };
        let profile = Profile::read(&dir)?;
        let Named { endpoints, timeout, certs, user, cluster_id } = self.named;
        // An explicit client certificate overrides the profile's user.
        let has_own = |certs: &PathBuf| certs.join(CERTIFICATE_FILE).exists();
        let user = user.or_else(|| profile.user.filter(|_| !certs.as_ref().is_some_and(has_own)));
        let certs = certs.or_else(|| dir.join(REPLICAS_AUTHORITY_FILE).exists().then_some(dir));
        let endpoints = if endpoints.is_empty() { profile.endpoints } else { endpoints };
        Ok(Named { endpoints, timeout, certs, user, cluster_id }.into())
    }
}

impl From<Named> for Connection {
    fn from(Named { mut endpoints, timeout, certs, user, cluster_id }: Named) -> Self {
        if endpoints.is_empty() {
            endpoints.push(ENDPOINT.to_owned());
        }
        Self { endpoints, timeout, certs, user, cluster_id, has_profiles: false }
    }
}

impl FromArgMatches for Connection {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut named = WithProfile::from_arg_matches(matches)?;
        // An explicit `--profile` overrides environment variables, which may refer to another cluster.
        if matches.value_source("profile") == Some(ValueSource::CommandLine) {
            let is_typed = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
            let Named { endpoints, certs, user, .. } = &mut named.named;
            endpoints.retain(|_| is_typed("endpoints"));
            *certs = certs.take().filter(|_| is_typed("certs"));
            *user = user.take().filter(|_| is_typed("user"));
        }
        let read = named.read().map_err(|why| clap::Error::raw(ErrorKind::ValueValidation, format!("{why}\n")))?;
        Ok(Self { has_profiles: true, ..read })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for Connection {
    fn augment_args(command: clap::Command) -> clap::Command {
        WithProfile::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        WithProfile::augment_args_for_update(command)
    }
}

impl Connection {
    /// A client builder with these settings. Checks the certificates' validity period first.
    pub(crate) fn builder(&self) -> Result<ClientBuilder, Error> {
        let certificates = self.certificates()?;
        let valid = certificates.iter().try_for_each(Certificates::check_validity);
        valid.map_err(|invalid| Error::NotPermitted(invalid.to_string()))?;
        self.builder_with(certificates)
    }

    /// Creates a long-lived client, which reloads its certificates and follows membership changes.
    pub(crate) fn long_lived(&self) -> Result<Client, Error> {
        let certificates = self.certificates()?;
        if let Some(certificates) = certificates.clone() {
            tokio::spawn(unum_sdk::keep_up(certificates));
        }
        let client = self.builder_with(certificates)?.build()?;
        tokio::spawn(follow_members(client.clone()));
        Ok(client)
    }

    fn builder_with(&self, certificates: Option<Certificates>) -> Result<ClientBuilder, Error> {
        Ok(self.builders(certificates)?(self.endpoints.clone()))
    }

    /// Returns a function that prepares a client of the given endpoints. The password is requested only once.
    pub(crate) fn builders(
        &self,
        certificates: Option<Certificates>,
    ) -> Result<impl Fn(Vec<String>) -> ClientBuilder, Error> {
        if let Some(defect) = certificates.as_ref().and_then(Certificates::defect) {
            crate::output::warn(&defect.to_string());
        }
        let login = match &self.user {
            Some(user) if user.contains(':') => {
                let why = "--user takes only a name; enter the password at the prompt, or set UNUM_PASSWORD";
                // Use the exit code that the login would fail with.
                let error = if certificates.is_some() { Error::NotPermitted } else { Error::Refused };
                return Err(error(why.into()));
            }
            Some(user) => Some((user.clone(), password_of(user)?)),
            None => None,
        };
        let (timeout, cluster_id) = (self.timeout, self.cluster_id);
        let names = if self.has_profiles { OptionNames::OF_COMMAND } else { OptionNames::OF_AGENT };
        Ok(move |endpoints: Vec<String>| {
            let client = Client::builder(endpoints)
                .option_names(names)
                .timeout(timeout)
                .cluster_id(cluster_id)
                .certificates(certificates.clone());
            match &login {
                Some((user, password)) => client.password(user, password),
                None => client,
            }
        })
    }

    /// Loads the TLS files. With password authentication, loads only the trusted CA.
    pub(crate) fn certificates(&self) -> Result<Option<Certificates>, Error> {
        let (or_profile, after_setup) = match self.has_profiles {
            true => ("--profile, ", ". After `unum setup`, administrators use its --profile (named default) instead"),
            false => ("", ""),
        };
        if let Some(file) = self.certs.as_ref().filter(|certs| certs.is_file()) {
            let why = format!("--certs {} is a file, not a directory; use {or_profile}{INSTEAD_OF_CA}", file.display());
            return Err(Error::Refused(why));
        }
        let lacks_ca = |dir: &&Path| matches!(dir.join(REPLICAS_AUTHORITY_FILE).try_exists(), Ok(false));
        if let Some(dir) = self.certs.as_deref().filter(lacks_ca) {
            // The absolute path shows an unexpected working directory, and a ~ or variable that was not expanded.
            let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
            return Err(Error::Refused(format!(
                "{} does not exist; --certs takes the directory of one identity, from `unum cert issue --out DIR`\
                 {after_setup}",
                dir.join(REPLICAS_AUTHORITY_FILE).display()
            )));
        }
        if self.certs.as_deref().is_some_and(has_signing_key) {
            warn(&format!(
                "--certs is the CA's directory, whose keys must stay private; use {or_profile}{INSTEAD_OF_CA}"
            ));
        }
        let read = if self.user.is_some() { Certificates::read_ca } else { Certificates::read };
        Ok(self.certs.as_deref().map(read).transpose()?)
    }

    /// Connects, and fails unless a replica is reachable.
    pub(crate) async fn open(&self) -> Result<Client, Error> {
        self.builder()?.connect().await
    }
}

/// Keeps the client's endpoints in line with the cluster's members.
async fn follow_members(client: Client) {
    const INTERVAL: Duration = Duration::from_secs(10);
    let mut known = Vec::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        match client.discover_endpoints().await {
            Ok(endpoints) if endpoints == known => {}
            Ok(endpoints) => {
                tracing::info!(endpoints = endpoints.join(","), "discovered the cluster's endpoints");
                known = endpoints;
            }
            // Failed pushes already report an outage.
            Err(error) => tracing::debug!(%error, "endpoint discovery failed"),
        }
    }
}

/// Reads `UNUM_PASSWORD`, and warns of a final line break, which secrets made with `echo` have.
pub(crate) fn password_from_environment() -> Option<String> {
    let password = std::env::var("UNUM_PASSWORD").ok()?;
    if password.ends_with(['\r', '\n']) {
        crate::output::warn(
            "UNUM_PASSWORD ends with a line break, which counts as part of the password; write the secret with printf \
             instead of echo, and correct a stored password with ALTER USER",
        );
    }
    Some(password)
}

/// Reads the password from `UNUM_PASSWORD` or a prompt. Unlike arguments, neither is visible to other users.
fn password_of(user: &str) -> Result<String, Error> {
    if let Some(password) = password_from_environment() {
        return Ok(password);
    }
    let typed = rpassword::prompt_password(format!("password for {user}: "));
    typed.map_err(|e| {
        Error::Refused(format!(
            "cannot read the password for {user}: {e}; set UNUM_PASSWORD or run the command in a terminal"
        ))
    })
}
