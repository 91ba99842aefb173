//! PostgreSQL URLs and their TLS modes.
//!
//! libpq's weaker meanings of `require` and `verify-ca` apply only with `sslrootcert` or `uselibpqcompat=true`. Without
//! those, both verify the issuer and the host name, which existing configurations rely on.

use tokio_postgres::Config;
use tokio_postgres::config::SslMode;

use crate::sources::spec::{SourceSpec, Tls};
use crate::sources::tls::{Verify, take_parameter};

/// The driver's configuration, and the TLS settings unless the connection is plain.
pub(super) fn parse(spec: &SourceSpec) -> Result<(Config, Option<(Tls, Verify)>), String> {
    let mut url = spec.url()?.to_owned();
    let mut take = |name| take_parameter(&mut url, name);
    let (mode, root) = (take("sslmode"), take("sslrootcert"));
    let is_libpq =
        (take("uselibpqcompat").as_deref() == Some("true") || root.is_some()) && root.as_deref() != Some("system");
    let files = Tls {
        ca: root.as_ref().filter(|root| *root != "system").map(Into::into).or(spec.tls.ca.clone()),
        cert: take("sslcert").map(Into::into).or(spec.tls.cert.clone()),
        key: take("sslkey").map(Into::into).or(spec.tls.key.clone()),
    };
    // A keyword/value connection string still contains its `sslmode`.
    let url = url.replace("sslmode=verify-full", "sslmode=require").replace("sslmode=verify-ca", "sslmode=require");
    // The driver's error may contain the password.
    let mut config: Config =
        url.parse().map_err(|_| "invalid url for a postgres source; use postgres://user@host:5432/database")?;
    let is_required = files != Tls::default() || root.is_some() || config.get_ssl_mode() == SslMode::Require;
    let (ssl_mode, verify) = match mode.as_deref() {
        Some("disable") => return Ok((config, None)),
        None if !is_required => return Ok((config, None)),
        Some("allow" | "prefer") if !is_required => (SslMode::Prefer, Verify::Nothing),
        Some("require" | "verify-ca") if is_libpq && files.ca.is_some() => (SslMode::Require, Verify::Issuer),
        Some("require") if is_libpq => (SslMode::Require, Verify::Nothing),
        Some("verify-full") if files.ca.is_some() => (SslMode::Require, Verify::FullOrCommonName),
        None | Some("allow" | "prefer" | "require" | "verify-ca" | "verify-full") => (SslMode::Require, Verify::Full),
        Some(_) => return Err("invalid sslmode; use disable, prefer, require, verify-ca or verify-full".into()),
    };
    config.ssl_mode(ssl_mode);
    Ok((config, Some((files, verify))))
}
