//! PostgreSQL URLs and their TLS modes.
//!
//! libpq's weaker meanings of `require` and `verify-ca` apply only with `sslrootcert`, `uselibpqcompat=true` or
//! `PGSSLMODE`. Without those, both verify the issuer and the host name, which existing configurations rely on.

mod parameters;

use std::path::PathBuf;

use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, SslNegotiation, TargetSessionAttrs};

use crate::engines::remedies;
use crate::readers::tls::{Verify, take_parameter};
use crate::source::{SourceSpec, Tls};

/// The connection settings in a URL.
#[derive(Debug)]
pub(super) struct Url {
    pub(super) config: Config,
    /// `None` if the connection is plain.
    pub(super) tls: Option<(Tls, Verify)>,
    pub(super) passfile: Option<PathBuf>,
    /// The roles that `target_session_attrs` accepts, the preferred one first.
    pub(super) roles: &'static [Role],
}

/// Whether a server must be in recovery. The driver can only test whether a session is read-only.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Any,
    Primary,
    Standby,
}

pub(super) fn parse(spec: &SourceSpec) -> Result<Url, String> {
    let mut url = spec.url()?.to_owned();
    parameters::remove_unsupported(&mut url)?;
    let mut take = |name| take_parameter(&mut url, name).filter(|value| !value.is_empty());
    let (passfile, attributes, probes) = (take("passfile"), take("target_session_attrs"), take("keepalives_count"));
    let (mut config, tls) = parse_with_tls(spec, url)?;
    let roles: &[Role] = match attributes.as_deref() {
        None | Some("any") => &[Role::Any],
        Some("primary") => &[Role::Primary],
        Some("standby") => &[Role::Standby],
        Some("prefer-standby") => &[Role::Standby, Role::Any],
        Some("read-write") => {
            config.target_session_attrs(TargetSessionAttrs::ReadWrite);
            &[Role::Any]
        }
        Some("read-only") => {
            config.target_session_attrs(TargetSessionAttrs::ReadOnly);
            &[Role::Any]
        }
        Some(_) => {
            let values = "any, primary, standby, prefer-standby, read-write or read-only";
            return Err(format!("invalid target_session_attrs; use {values}"));
        }
    };
    let probes = probes.map(|count| count.parse::<u32>()).transpose();
    // Zero selects the system's default.
    if let Some(count @ 1..) = probes.map_err(|_| "invalid keepalives_count; use a number")? {
        config.keepalives_retries(count);
    }
    Ok(Url { config, tls, passfile: passfile.map(PathBuf::from), roles })
}

/// Removes `sslmode` and its older spellings from a URL, and returns the mode.
fn take_ssl_mode(url: &mut String) -> Result<Option<String>, String> {
    let mode = take_parameter(url, "sslmode");
    let is_required = match (take_parameter(url, "ssl").as_deref(), take_parameter(url, "requiressl").as_deref()) {
        (None, None | Some("0")) => false,
        (Some("true"), None | Some("1")) | (None, Some("1")) => true,
        _ => return Err("invalid ssl or requiressl in the url; use sslmode instead".into()),
    };
    match mode.as_deref() {
        None if is_required => Ok(Some("require".into())),
        Some("disable" | "allow" | "prefer") if is_required => {
            Err("sslmode contradicts ssl or requiressl in the url; keep only sslmode".into())
        }
        _ => Ok(mode),
    }
}

/// The driver's configuration, and the TLS settings unless the connection is plain.
fn parse_with_tls(spec: &SourceSpec, mut url: String) -> Result<(Config, Option<(Tls, Verify)>), String> {
    let mut mode = take_ssl_mode(&mut url)?;
    let mut take = |name| take_parameter(&mut url, name);
    let root = take("sslrootcert");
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

pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The CA file that libpq uses if the URL names none.
fn default_root() -> Option<PathBuf> {
    let path = variable("PGSSLROOTCERT").or_else(|| Some(variable("HOME")? + "/.postgresql/root.crt"));
    path.map(PathBuf::from).filter(|path| path.exists())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Kind;

    fn with(query: &str) -> Result<Url, String> {
        let url = Some(format!("postgres://unum@db/app?{query}"));
        parse(&SourceSpec { url, ..SourceSpec::new(Kind::Postgres) })
    }

    #[test]
    fn libpq_parameters_are_applied() {
        let url = with("keepalives_count=3&gssencmode=disable&passfile=%2Fa&target_session_attrs=primary").unwrap();
        assert_eq!(url.config.get_keepalives_retries(), Some(3));
        assert_eq!((url.passfile, url.roles), (Some("/a".into()), &[Role::Primary][..]));
        let url = with("target_session_attrs=read-write&keepalives_count=0&sslcrl=").unwrap();
        assert_eq!(url.config.get_target_session_attrs(), TargetSessionAttrs::ReadWrite);
        assert_eq!(url.config.get_keepalives_retries(), None);
        for query in ["ssl=true", "requiressl=1", "ssl=true&sslmode=verify-full"] {
            assert_eq!(with(query).unwrap().config.get_ssl_mode(), SslMode::Require, "{query}");
        }
    }

    #[test]
    fn protection_that_the_agent_lacks_is_refused_by_name() {
        for query in [
            "gssencmode=require",
            "require_auth=hush",
            "requirepeer=hush",
            "sslcrl=hush",
            "sslpassword=hush",
            "sslsni=0",
            "ssl_min_protocol_version=TLSv1.3",
            "sslmode=disable&ssl=true",
            "target_session_attrs=hush",
        ] {
            let (why, (name, _)) = (with(query).unwrap_err(), query.split_once('=').unwrap());
            assert!(why.contains(name) && !why.contains("hush"), "{why}");
        }
    }
}
