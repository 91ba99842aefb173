//! PostgreSQL URLs and their TLS modes.
//!
//! libpq's weaker meanings of `require` and `verify-ca` apply only with `sslrootcert`, `uselibpqcompat=true` or
//! `PGSSLMODE`. Without those, both verify the issuer and the host name, which existing configurations rely on.

use std::path::PathBuf;

use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, SslNegotiation};

use crate::setup::remedies;
use crate::sources::spec::{SourceSpec, Tls};
use crate::sources::tls::{Verify, take_parameter};

/// The driver's configuration, and the TLS settings unless the connection is plain.
pub(super) fn parse(spec: &SourceSpec) -> Result<(Config, Option<(Tls, Verify)>), String> {
    let mut url = spec.url()?.to_owned();
    let mut take = |name| take_parameter(&mut url, name);
    let (mut mode, root) = (take("sslmode"), take("sslrootcert"));
    let mut is_libpq = take("uselibpqcompat").as_deref() == Some("true") || root.is_some();
    let mut files = Tls {
        ca: root.as_ref().filter(|root| *root != "system").map(Into::into).or(spec.tls.ca.clone()),
        cert: take("sslcert").map(Into::into).or(spec.tls.cert.clone()),
        key: take("sslkey").map(Into::into).or(spec.tls.key.clone()),
    };
    // A keyword/value connection string still contains its `sslmode`.
    let url = url.replace("sslmode=verify-full", "sslmode=require").replace("sslmode=verify-ca", "sslmode=require");
    // The driver's error may contain the password.
    let mut config: Config = url.parse().map_err(|_| {
        remedies::for_url(spec, "invalid url for a postgres source; use postgres://user@host:5432/database")
    })?;
    let is_required = files != Tls::default() || root.is_some() || config.get_ssl_mode() == SslMode::Require;
    // The driver needs a host name for the handshake.
    if config.get_hosts().is_empty() {
        for address in config.clone().get_hostaddrs() {
            config.host(address.to_string());
        }
    }
    let uses_tcp = config.get_hosts().iter().any(|host| matches!(host, Host::Tcp(_)));
    // The variable cannot switch off the encryption or the verification that the source's own settings ask for.
    let inherited = variable("PGSSLMODE").filter(|mode| !is_required || mode.starts_with("verify-"));
    if mode.is_none() && !url.contains("sslmode") && uses_tcp && inherited.is_some() {
        (mode, is_libpq) = (inherited, true);
        if root.is_none() && matches!(mode.as_deref(), Some("require" | "verify-ca" | "verify-full")) {
            files.ca = files.ca.or_else(default_root);
        }
    }
    let is_libpq = is_libpq && root.as_deref() != Some("system");
    let (ssl_mode, verify) = match mode.as_deref() {
        Some("disable") => return Ok((config, None)),
        None if !is_required && (!uses_tcp || config.get_ssl_mode() == SslMode::Disable) => return Ok((config, None)),
        None | Some("allow" | "prefer") if !is_required => (SslMode::Prefer, Verify::Nothing),
        Some("require" | "verify-ca") if is_libpq && files.ca.is_some() => (SslMode::Require, Verify::Issuer),
        Some("require") if is_libpq => (SslMode::Require, Verify::Nothing),
        Some("verify-full") if files.ca.is_some() => (SslMode::Require, Verify::FullOrCommonName),
        None | Some("allow" | "prefer" | "require" | "verify-ca" | "verify-full") => (SslMode::Require, Verify::Full),
        Some(_) => {
            return Err("invalid sslmode or PGSSLMODE; use disable, prefer, require, verify-ca or verify-full".into());
        }
    };
    // A direct handshake cannot be optional.
    if ssl_mode == SslMode::Prefer {
        config.ssl_negotiation(SslNegotiation::Postgres);
    }
    config.ssl_mode(ssl_mode);
    Ok((config, Some((files, verify))))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The CA file that libpq uses if the URL names none.
fn default_root() -> Option<PathBuf> {
    let path = variable("PGSSLROOTCERT").or_else(|| Some(variable("HOME")? + "/.postgresql/root.crt"));
    path.map(PathBuf::from).filter(|path| path.exists())
}
