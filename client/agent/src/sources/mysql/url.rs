//! MySQL URLs and their TLS modes.

use mysql_async::{ClientIdentity, Opts, OptsBuilder, SslOpts};

use crate::sources::spec::SourceSpec;
use crate::sources::tls::{files, take_parameter};

/// The driver skips the host name check only if rustls's error contains this text. Current rustls words the error
/// differently but quotes the expected name, so this is used as that name. The issuer is verified before the name.
const ANY_HOST: &str = "NotValidForName";

/// Parses the source's URL. Returns the driver's options, and whether to fall back to plaintext if the server lacks
/// TLS.
pub(super) fn parse(spec: &SourceSpec) -> Result<(Opts, bool), String> {
    let mut url = spec.url()?.to_owned();
    let mode = take_parameter(&mut url, "ssl-mode").map(|mode| mode.to_uppercase());
    // The driver's error may contain the password.
    let opts = Opts::from_url(&url).map_err(
        |_| "invalid url for a mysql source; use mysql://user@host:3306, with %40 for an @ in the user name",
    )?;
    let is_required = opts.ssl_opts().is_some() || spec.tls != Default::default();
    let (ca, identity) = files(&spec.tls);
    let has_ca = ca.is_some();
    let strict = SslOpts::default()
        .with_disable_built_in_roots(has_ca)
        .with_root_certs(ca.into_iter().map(Into::into).collect())
        .with_client_identity(identity.map(|(cert, key)| ClientIdentity::new(cert.into(), key.into())));
    let ssl = match mode.as_deref() {
        None => is_required.then_some(strict),
        Some("DISABLED") => None,
        Some("PREFERRED" | "REQUIRED" | "VERIFY_CA") if has_ca => {
            Some(strict.with_danger_skip_domain_validation(true).with_danger_tls_hostname_override(Some(ANY_HOST)))
        }
        Some("PREFERRED" | "REQUIRED") => Some(strict.with_danger_accept_invalid_certs(true)),
        Some("VERIFY_CA") => return Err("ssl-mode=VERIFY_CA needs a CA certificate; set tls.ca".into()),
        Some("VERIFY_IDENTITY") => Some(strict),
        Some(_) => {
            return Err("invalid ssl-mode; use DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY".into());
        }
    };
    let opts = OptsBuilder::from_opts(opts).prefer_socket(false).stmt_cache_size(0).ssl_opts(ssl);
    Ok((opts.into(), !is_required && mode.as_deref() == Some("PREFERRED")))
}
