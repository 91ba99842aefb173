//! Remedies for the errors that the sources' drivers have in common. [`Database::remedy`] has the others.

use std::io::ErrorKind;

use unum_sdk::DiagnosticCode;
use url::Url;

use super::address::{has_inline_password, tcp_address};
use super::detect::{self, NO_CONNECTION, Protocol, REFUSED};
use super::{Database, Engine};
use crate::readers::tls::check_files as check_tls_files;
use crate::source::{Cause, SourceError, SourceSpec};

const WRONG_PROTOCOL: &[&str] =
    &["timed out", "unexpected message", "invalid message", "connection closed", "parse error", "reset by peer"];

pub(crate) const PASSWORD_AS_USER: &str = "Unlike redis-cli, Unum reads the text before @ as a user name: \
    if it is the password, remove it and the @ from the URL";

const CONNECTION_LIMIT: &[&str] =
    &["too many connections", "too many clients", "connection slots", "max_user_connections", "max number of clients"];

pub(super) const CA_AS_SERVER: &str = "the server presents a CA certificate as its own, so reissue it with \
    basicConstraints=CA:FALSE and a subjectAltName, and specify its issuer with tls.ca or --tls-ca; see \
    docs/databases/SOURCES.md#tls";

const UNREACHABLE: &str = "check the address and the firewall";

/// Fragments of error messages from the HTTP and TLS libraries, each group with its remedy.
#[rustfmt::skip]
const HTTP: &[(&[&str], &str)] = &[
    (&["invalidcontenttype"], "this port does not use TLS, so choose the HTTPS port, or use http:// on a trusted network"),
    (&["invalid peer certificate"], "set tls.ca to the server's CA certificate, and use a host name that its certificate lists"),
    (&["invalid http", "connection closed", "reset by peer"], "check the port, and whether it needs http:// or https://"),
    (&["certificaterequired", "unknownca"], "set tls.cert and tls.key to a client certificate that the server trusts"),
    (&["connection refused"], "check the address, and that the server is running"),
    (&["lookup address"], "check the host name"),
    (&["timed out", "unreachable", "no route to"], UNREACHABLE),
];

/// Faults of a server's certificate that no CA or host name corrects.
#[rustfmt::skip]
const CERTIFICATE: &[(&[&str], &str)] = &[
    (&["not valid for any names"], "reissue the server's certificate with a subjectAltName"),
    (&["unsupportedcertversion"], "the certificate is X.509 v1, so reissue it with a subjectAltName, which makes it v3"),
    (&["certificate expired", "certificate: expired"], "renew the server's certificate, or correct this host's clock"),
];

/// Errors that resemble a rejected login or a timeout but have another cause, mostly a proxy, with their remedies.
#[rustfmt::skip]
const MISLEADING: &[(&[&str], &str)] = &[
    (&["without any password configured"], "the default user has no password, so unset UNUM_DB_PASSWORD and UNUM_ADMIN_PASSWORD and supply none, or name an ACL user, as in redis://unum@HOST:6379"),
    (&["certificate authentication failed"], "use a client certificate whose common name is the user name, or map it in pg_ident.conf"),
    (&["proxysql admin error", "proxysql error", "reaching hostgroup"], "this is ProxySQL, so use the address of each MySQL server behind it"),
    (&["no such database"], "this is a pooler, so use PostgreSQL's own port, or end the URL with a name in the pooler's [databases]"),
    (&["no such user", "wrong password type"], "this is a pooler, so use PostgreSQL's own port, or correct the user's entry in the pooler's auth_file"),
    (&["max_client_conn", "query_wait_timeout", "server_login_retry"], "this is a pooler without a usable connection, so use PostgreSQL's own port"),
];

fn look_up(table: &[(&[&str], &'static str)], why: &str) -> Option<&'static str> {
    table.iter().find(|(causes, _)| mentions(why, causes)).map(|(_, remedy)| *remedy)
}

pub(super) fn mentions(why: &str, phrases: &[&str]) -> bool {
    let why = why.to_lowercase();
    phrases.iter().any(|phrase| why.contains(phrase))
}

pub(crate) fn is_rejected_login(why: &SourceError) -> bool {
    why.code() == DiagnosticCode::AuthenticationFailed && look_up(MISLEADING, why).is_none()
}

/// Whether a request got no reply, so that it may still take effect.
pub(crate) fn is_unanswered(why: &SourceError) -> bool {
    why.cause == Cause::Timeout || mentions(why, WRONG_PROTOCOL)
}

/// Whether a statement failed because the account lacks a privilege.
pub(crate) fn is_denied(why: &SourceError) -> bool {
    why.code() == DiagnosticCode::PermissionDenied
}

/// Appends a remedy to the error of a source that has never worked.
pub(crate) fn for_source(engine: &dyn Engine, spec: &SourceSpec, why: impl Into<SourceError>) -> String {
    let why: SourceError = why.into();
    match remedy(engine, spec, &why) {
        Some(remedy) => format!("{why}; {remedy}"),
        None => why.text,
    }
}

/// Appends a remedy to the error about a URL that a database's driver rejects.
pub(super) fn for_url(spec: &SourceSpec, why: &str) -> String {
    let text = spec.url.as_deref().unwrap_or_default();
    let remedy = match spec.kind {
        kind if !text.starts_with(&kind.to_string()) => "the scheme must match the source's kind",
        _ if has_inline_password(text) => {
            "characters such as #, / and ? in a password break the URL, so move it to password = { file = \"PATH\" }"
        }
        _ => return why.to_owned(),
    };
    format!("{why}; {remedy}")
}

/// The remedy for the error of a source that has never worked.
pub(crate) fn remedy(engine: &dyn Engine, spec: &SourceSpec, why: &SourceError) -> Option<String> {
    let database = engine.database();
    if let Some(remedy) = database.and_then(|_| look_up(MISLEADING, why)) {
        return Some(remedy.to_owned());
    }
    let has = |phrases: &[&str]| mentions(why, phrases);
    if let Some(remedy) = look_up(CERTIFICATE, why).filter(|_| spec.url.is_some()) {
        let alternative = database.filter(|_| has(&["any names"])).map_or("", Database::without_alt_names);
        return Some(format!("{remedy}{alternative}"));
    }
    let text = spec.url.as_deref().unwrap_or_default();
    let url = Url::parse(text).ok();
    let names_user = text.contains('@') || text.contains("user=");
    let remedy = match database {
        _ if why.cause == Cause::Timeout && engine.timeout_remedy().is_some() => engine.timeout_remedy()?,
        _ if has(&["os error 13"]) => "give the agent's user access to it, without opening it to all users",
        None => {
            let unanswered = (why.cause == Cause::Timeout).then_some(UNREACHABLE);
            look_up(HTTP, why).or(unanswered).filter(|_| url.is_some())?
        }
        _ if why.cause == Cause::Own => return None,
        Some(database) if is_rejected_login(why) && !names_user && database.conventions().anonymous_user.is_none() => {
            "the URL has no user, so add one, as in unum@HOST:PORT"
        }
        Some(database)
            if has(&["(os error 2)", "(os error 20)", "connection refused"])
                && spec.tls.ca.is_none()
                && url.as_ref().is_some_and(|url| tcp_address(database, url).is_none()) =>
        {
            "check that the server is running, and the path of its socket (for PostgreSQL, only the directory, and the port)"
        }
        _ if has(CONNECTION_LIMIT) => "close idle connections, or raise the connection limit of the account or server",
        Some(database) => return database.remedy(why, text).or_else(|| common_remedy(why).map(str::to_owned)),
    };
    Some(remedy.to_owned())
}

/// The remedy for an error that any database can have.
fn common_remedy(why: &SourceError) -> Option<&'static str> {
    let has = |phrases: &[&str]| mentions(why, phrases);
    Some(match why {
        _ if has(&["password missing", "noauth"]) => {
            "the server requires a password (in agent.toml: password = { file = \"PATH\" })"
        }
        _ if is_rejected_login(why) => "check the user name and the password",
        _ if has(&["read-only"]) => {
            "create the account on the primary, and omit --admin; if this is the primary, the administrator needs \
             write access"
        }
        _ if is_denied(why) => "grant only the monitoring privileges, which `unum agent --check` prints",
        _ if has(&["not valid for name", "notvalidforname"]) => "use a host name that the server's certificate lists",
        _ if has(&["unknownissuer", "causedasendentity", "badsignature"]) => {
            "specify the server's CA certificate with tls.ca or --tls-ca; see docs/databases/SOURCES.md#tls"
        }
        _ if has(&["certificaterequired", "valid client certificate", "unknownca"]) => {
            "set tls.cert and tls.key in agent.toml to a client certificate that the server trusts"
        }
        _ if has(&["invalid peer certificate"]) => {
            "check this host's clock, and give the server a current X.509 v3 certificate"
        }
        _ if has(&["does not support tls", "does not have this capability"]) => {
            "enable TLS on the server, or remove the TLS options"
        }
        _ if has(&["handshakefailure", "protocolversion", "peer is incompatible"]) => {
            "enable TLS 1.2 or later on the server"
        }
        _ if has(&["connection refused"]) => REFUSED,
        _ if has(&["connecting to server: connection timed out"]) => NO_CONNECTION,
        _ if has(&["lookup address"]) => "check the host name",
        _ if is_unanswered(why) => "check the port, the kind of database, the TLS options and the firewall",
        _ if has(&["unreachable", "no route"]) => UNREACHABLE,
        _ => return None,
    })
}

/// Like [`for_source`], but may probe the port to find out which database it belongs to.
pub(crate) async fn after_probing(engine: &'static dyn Engine, spec: &SourceSpec, why: SourceError) -> String {
    if mentions(&why, &["(os error 2)", "(os error 13)", "(os error 21)", "unknownissuer"])
        && let Err(unusable) = check_tls_files(&spec.tls)
    {
        return unusable;
    }
    if let Some(database) = engine.database().filter(|_| !is_rejected_login(&why))
        && let Some(explained) = probe(database, spec, &why).await
    {
        return explained;
    }
    if let Some(remedy) = remedy(engine, spec, &why) {
        return format!("{why}; {remedy}");
    }
    match engine.database() {
        Some(_) if why.cause == Cause::Own => why.text,
        Some(database) => format!(
            "{why}; try the same address and user in {} on this host, and check the server's log and that its \
             version is supported (docs/databases/SOURCES.md)",
            database.conventions().client
        ),
        None if !engine.has_server() => why.text,
        None => {
            format!("{why}; request the url with curl on this host, and check that it is a {} endpoint", engine.name())
        }
    }
}

/// Explains an error by what the source's port answers, if that shows the cause.
async fn probe(database: &dyn Database, spec: &SourceSpec, why: &SourceError) -> Option<String> {
    let url = spec.url.as_deref()?;
    let (address, kind) = (tcp_address(database, &Url::parse(url).ok()?)?, database.name());
    match detect::protocol(&address).await {
        Err(error) if is_unanswered(why) && error.kind() == ErrorKind::TimedOut => {
            Some(format!("{why}; {NO_CONNECTION}"))
        }
        Err(_) | Ok(None) => None,
        Ok(Some(Protocol::Other(name))) => Some(format!(
            "{why}; {address} serves {name}, so check the port, which for {kind} is usually {}",
            database.conventions().port
        )),
        Ok(Some(Protocol::Database(found) | Protocol::Refusing(found, _))) if found.name() != kind => {
            let found = found.name();
            Some(format!(
                "{address} is a {found} server, not {kind}; use the kind and URL scheme {found}, or correct the port"
            ))
        }
        Ok(Some(Protocol::Refusing(_, reason))) => {
            Some(for_source(database, spec, SourceError::new(Cause::Driver, reason)))
        }
        // The probe is plaintext, and Redis serves TLS on a separate port.
        Ok(Some(Protocol::Database(_))) => (url.starts_with("rediss://") || url.starts_with("valkeys://")).then(|| {
            format!(
                "{why}; this port does not use TLS, so specify the server's tls-port, or connect unencrypted with \
                 redis:// and no TLS options"
            )
        }),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::engines::{self, mysql};
    use crate::source::Kind;

    /// A driver's error. A MySQL error ends with its number in parentheses.
    fn driver(text: &str) -> SourceError {
        let number = text.rsplit_once('(').and_then(|(_, number)| number.strip_suffix(')')?.parse().ok());
        number.map_or_else(|| SourceError::new(Cause::Driver, text), |number| mysql::server_error(number, text))
    }

    async fn after_probing(spec: &SourceSpec, why: SourceError) -> String {
        super::after_probing(engines::of(spec.kind), spec, why).await
    }

    #[tokio::test]
    async fn tls_url_for_a_plaintext_redis_port_suggests_the_tls_port() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 6];
                stream.read_exact(&mut request).await.unwrap();
                if &request == b"PING\r\n" {
                    stream.write_all(b"+PONG\r\n").await.unwrap();
                }
            }
        });
        for (scheme, has_hint) in [("rediss", true), ("valkeys", true), ("redis", false)] {
            let spec = SourceSpec { url: Some(format!("{scheme}://{address}")), ..SourceSpec::new(Kind::Redis) };
            let why = after_probing(&spec, driver("timed out")).await;
            assert_eq!(why.contains("tls-port"), has_hint, "{why}");
        }
    }

    #[tokio::test]
    async fn errors_that_no_password_fixes_get_their_own_remedy() {
        for (kind, why, remedy) in [
            (Kind::Redis, "ERR AUTH <password> called without any password configured", "supply none"),
            (Kind::Mysql, "ProxySQL Admin Error: no such function: UNIX_TIMESTAMP (1045)", "behind it"),
            (Kind::Postgres, "no such database: app", "PostgreSQL's own port"),
            (Kind::Postgres, "failure", "in psql"),
            (Kind::Pd, "failure", "with curl"),
        ] {
            let explained = after_probing(&SourceSpec::new(kind), driver(why)).await;
            assert!(!is_rejected_login(&driver(why)) && explained.contains(remedy), "{explained}");
        }
    }

    #[test]
    fn server_settings_get_their_own_remedy() {
        for (kind, why, remedy) in [
            (Kind::Postgres, "password authentication failed", "VALID UNTIL"),
            (Kind::Postgres, "certificate authentication failed", "common name"),
            (Kind::Postgres, "Ident authentication failed", "matching ident line"),
            (Kind::Postgres, "Peer authentication failed", "matching peer line"),
            (Kind::Postgres, "error connecting to server: connection timed out", "security group"),
            (Kind::Postgres, "PAM authentication failed", "external service"),
            (Kind::Postgres, "pg_hba.conf rejects connection", "earlier"),
            (Kind::Postgres, "server did not use channel binding", "sslmode"),
            (Kind::Postgres, "certificate is not valid for any names", "verify-full"),
            (Kind::Prometheus, "invalid peer certificate: UnsupportedCertVersion", "v3"),
            (Kind::Redis, "invalid peer certificate: CaUsedAsEndEntity", "CA:FALSE"),
            (Kind::Mysql, "Plugin 'pam' is not loaded (1524)", "default password"),
        ] {
            let spec = SourceSpec { url: Some(format!("{kind}://unum@db")), ..SourceSpec::new(kind) };
            assert!(for_source(engines::of(kind), &spec, driver(why)).contains(remedy), "{why}");
        }
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn dropped_packets_suggest_the_firewall() {
        // Linux drops connection requests while the backlog is full.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let _queued = tokio::net::TcpStream::connect(address).await.unwrap();
        let spec = SourceSpec { url: Some(format!("mysql://unum@{address}")), ..SourceSpec::new(Kind::Mysql) };
        let why = after_probing(&spec, SourceError::new(Cause::Timeout, "no answer within 5s")).await;
        assert!(why.ends_with(NO_CONNECTION), "{why}");
    }

    #[tokio::test]
    async fn redis_refusal_replaces_the_closed_connection() {
        for (reply, remedy) in [("-DENIED Redis", "keep protected mode"), ("-ERR max number", "connection limit")] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let url = Some(format!("redis://{}", listener.local_addr().unwrap()));
            tokio::spawn(async move {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.read_exact(&mut [0; 8]).await.unwrap();
                stream.write_all(reply.as_bytes()).await.unwrap();
            });
            let why = after_probing(&SourceSpec { url, ..SourceSpec::new(Kind::Redis) }, driver("broken pipe")).await;
            assert!(why.contains(remedy), "{why}");
        }
    }

    #[tokio::test]
    async fn mysql_x_port_is_recognized() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Some(format!("mysql://unum@{}", listener.local_addr().unwrap()));
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_exact(&mut [0; 8]).await.unwrap();
            stream.write_all(b"\x05\0\0\0\x0b\x08\x05\x1a\0").await.unwrap();
        });
        let why = after_probing(&SourceSpec { url, ..SourceSpec::new(Kind::Mysql) }, driver("timed out")).await;
        assert!(why.contains("X Protocol") && why.ends_with("3306"), "{why}");
    }
}
