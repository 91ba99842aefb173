//! The libpq parameters that the agent does not implement.
//!
//! A value is accepted only if the agent behaves that way in any case, or if it cannot weaken the connection's security.

use crate::readers::tls::take_parameter;

/// Parameters that have no effect with any value. The agent sets its own encoding and name, and never uses GSSAPI.
const IGNORED: [&str; 6] =
    ["client_encoding", "fallback_application_name", "gssdelegation", "gsslib", "krbsrvname", "sslcompression"];

const USE_PASSWORD: &str = "log in with a password or a client certificate";
const NO_REVOCATION: &str =
    "the agent checks no revocation lists, so trust only the server's certificate in sslrootcert";
const TLS_VERSIONS: &str = "the agent offers TLS 1.2 and 1.3, so set the limit on the server";
const PROTOCOL_VERSION: &str = "the agent uses protocol 3.0";

/// Each parameter with the values that are accepted, and the remedy for the others.
const RESTRICTED: [(&str, &[&str], &str); 21] = [
    ("gssencmode", &["disable", "prefer"], "encrypt with sslmode=verify-full instead"),
    ("max_protocol_version", &["3.0", "3.2", "latest"], PROTOCOL_VERSION),
    ("min_protocol_version", &["3.0"], PROTOCOL_VERSION),
    ("oauth_client_id", &[], USE_PASSWORD),
    ("oauth_client_secret", &[], USE_PASSWORD),
    ("oauth_issuer", &[], USE_PASSWORD),
    ("oauth_scope", &[], USE_PASSWORD),
    ("replication", &["0", "false", "no", "off"], "monitoring needs an ordinary connection"),
    ("require_auth", &[], "to require SCRAM, use channel_binding=require over TLS"),
    ("requirepeer", &[], "use a socket directory in which only the server's user can create files"),
    ("scram_client_key", &[], USE_PASSWORD),
    ("scram_server_key", &[], USE_PASSWORD),
    ("service", &[], "copy the service's settings into the url"),
    ("ssl_max_protocol_version", &["TLSv1.3"], TLS_VERSIONS),
    ("ssl_min_protocol_version", &["TLSv1", "TLSv1.1", "TLSv1.2"], TLS_VERSIONS),
    ("sslcertmode", &["allow"], "the agent offers a client certificate only if sslcert or tls.cert names one"),
    ("sslcrl", &[], NO_REVOCATION),
    ("sslcrldir", &[], NO_REVOCATION),
    ("sslkeylogfile", &[], "the agent never writes session keys"),
    ("sslpassword", &[], "use an unencrypted key that only the agent's user can read"),
    ("sslsni", &["1"], "the handshake includes the host name, unless the host is an IP address"),
];

/// Removes these parameters from a URL. The error omits the value, which may be a secret.
pub(super) fn remove_unsupported(url: &mut String) -> Result<(), String> {
    for name in IGNORED {
        take_parameter(url, name);
    }
    for (name, accepted, remedy) in RESTRICTED {
        // An empty value selects libpq's default.
        let Some(value) = take_parameter(url, name).filter(|value| !value.is_empty()) else { continue };
        if !accepted.iter().any(|known| known.eq_ignore_ascii_case(&value)) {
            let except =
                if accepted.is_empty() { String::new() } else { format!(", except as {}", accepted.join(" or ")) };
            return Err(format!("the url parameter {name} is not supported{except}; {remedy}"));
        }
    }
    Ok(())
}
