//! MySQL URLs and their TLS modes.

use mysql_async::{ClientIdentity, Opts, OptsBuilder, SslOpts};

use crate::engines::remedies;
use crate::readers::tls::{read_pem_files, take_parameter};
use crate::source::SourceSpec;

/// The driver skips the host name check only if rustls's error contains this text. Current rustls words the error
/// differently but quotes the expected name, so this is used as that name. The issuer is verified before the name.
const ANY_HOST: &str = "NotValidForName";

/// The protocol's limit. The driver would adopt the server's, which can be too low to read the settings and undo that.
const PACKET_BYTES_MAX: usize = 1 << 30;

/// Parses the source's URL. Returns the driver's options, and whether to fall back to plaintext if TLS is
/// unavailable.
pub(super) fn parse(spec: &SourceSpec) -> Result<(Opts, bool), String> {
    let mut url = spec.url()?.to_owned();
    let mode = take_parameter(&mut url, "ssl-mode").map(|mode| mode.to_uppercase());
    // The driver's error may contain the password.
    let opts = Opts::from_url(&url).map_err(|_| {
        remedies::for_url(
            spec,
            "invalid url for a mysql source; use mysql://user@host:3306, with %40 for an @ in the user name",
        )
    })?;
    let is_required = opts.ssl_opts().is_some() || spec.tls != Default::default();
    let allows_plain = !is_required && matches!(mode.as_deref(), None | Some("PREFERRED"));
    let (ca, identity) = read_pem_files(&spec.tls)?;
    let has_ca = ca.is_some();
    let strict = SslOpts::default()
        .with_disable_built_in_roots(has_ca)
        .with_root_certs(ca.into_iter().map(Into::into).collect())
        .with_client_identity(identity.map(|(cert, key)| ClientIdentity::new(cert.into(), key.into())));
    let ssl = match mode.as_deref() {
        // The driver cannot use TLS on a Unix socket.
        _ if allows_plain && opts.socket().is_some() => None,
        None if is_required => Some(strict),
        None if take_parameter(&mut url, "require_ssl").is_some() => None,
        Some("DISABLED") => None,
        Some("PREFERRED" | "REQUIRED" | "VERIFY_CA") if has_ca => {
            Some(strict.with_danger_skip_domain_validation(true).with_danger_tls_hostname_override(Some(ANY_HOST)))
        }
        None | Some("PREFERRED" | "REQUIRED") => {
            // The driver would take the brackets of an IPv6 address for an invalid name.
            let name = opts.ip_or_hostname().trim_matches(['[', ']']).to_owned();
            Some(strict.with_danger_accept_invalid_certs(true).with_danger_tls_hostname_override(Some(name)))
        }
        Some("VERIFY_CA") => return Err("ssl-mode=VERIFY_CA needs a CA certificate; set tls.ca".into()),
        Some("VERIFY_IDENTITY") => Some(strict),
        Some(_) => {
            return Err("invalid ssl-mode; use DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY".into());
        }
    };
    let falls_back = allows_plain && ssl.is_some();
    let packet_bytes_max = opts.max_allowed_packet().or(Some(PACKET_BYTES_MAX));
    let opts = OptsBuilder::from_opts(opts).prefer_socket(false).stmt_cache_size(0).ssl_opts(ssl);
    let opts = opts.max_allowed_packet(packet_bytes_max);
    Ok((opts.into(), falls_back))
}
