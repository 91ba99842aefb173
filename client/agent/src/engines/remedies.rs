//! Remedies for the errors of database drivers.

use std::io::ErrorKind;

use unum_sdk::DiagnosticCode;
use url::Url;

use super::address::{default_port, has_inline_password, tcp_address};
use super::detect::{self, NO_CONNECTION, Protocol, REFUSED};
use crate::readers::tls::check_files as check_tls_files;
use crate::source::grants::native_client;
use crate::source::{Cause, Kind, SourceError, SourceSpec};

const WRONG_PROTOCOL: &[&str] =
    &["timed out", "unexpected message", "invalid message", "connection closed", "parse error", "reset by peer"];

pub(crate) const PASSWORD_AS_USER: &str = "Unlike redis-cli, Unum reads the text before @ as a user name: \
    if it is the password, remove it and the @ from the URL";

const CONNECTION_LIMIT: &[&str] =
    &["too many connections", "too many clients", "connection slots", "max_user_connections", "max number of clients"];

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

fn mentions(why: &str, phrases: &[&str]) -> bool {
    let why = why.to_lowercase();
    phrases.iter().any(|phrase| why.contains(phrase))
}

pub(crate) fn is_rejected_login(why: &SourceError) -> bool {
    why.code() == DiagnosticCode::AuthenticationFailed && look_up(MISLEADING, why).is_none()
}

/// Whether a login failed under socket, peer or ident authentication, where no password helps.
pub(crate) fn uses_system_user(why: &SourceError) -> bool {
    why.is_mysql(&[1698]) || mentions(why, &["peer authentication", "ident authentication"])
}

/// How to let a user log in to PostgreSQL with a password, if `pg_hba.conf` selected the ident or peer method.
pub(crate) fn allow_password(why: &str, user: &str) -> String {
    let method = if mentions(why, &["peer authentication"]) { "peer" } else { "ident" };
    format!(
        "pg_hba.conf selects the method {method}, which checks the system user and ignores passwords. Above the \
         matching {method} line, add a copy for only {user} with the method scram-sha-256, and run SELECT pg_reload_conf()"
    )
}

/// Whether a request got no reply, so that it may still take effect.
pub(crate) fn is_unanswered(why: &SourceError) -> bool {
    why.cause == Cause::Timeout || mentions(why, WRONG_PROTOCOL)
}

/// Whether a statement failed because the account lacks a privilege.
pub(crate) fn is_denied(why: &SourceError) -> bool {
    why.code() == DiagnosticCode::PermissionDenied
}

/// The client's host in MySQL's "Access denied for user 'USER'@'HOST'", unless it contains a wildcard.
pub(crate) fn mysql_client_host(why: &str) -> Option<&str> {
    let (host, _) = why.rsplit_once("'@'")?.1.split_once('\'')?;
    (!host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || ".:-".contains(c))).then_some(host)
}

/// Appends a remedy to the error of a source that has never worked.
pub(crate) fn for_source(spec: &SourceSpec, why: impl Into<SourceError>) -> String {
    let why: SourceError = why.into();
    match remedy(spec, &why) {
        Some(remedy) => format!("{why}; {remedy}"),
        None => why.text,
    }
}

/// Appends a remedy to the error about a URL that a database's driver rejects.
pub(crate) fn for_url(spec: &SourceSpec, why: &str) -> String {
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
pub(crate) fn remedy(spec: &SourceSpec, why: &SourceError) -> Option<String> {
    if let Some(remedy) = native_client(spec.kind).and_then(|_| look_up(MISLEADING, why)) {
        return Some(remedy.to_owned());
    }
    let has = |phrases: &[&str]| mentions(why, phrases);
    if let Some(remedy) = look_up(CERTIFICATE, why).filter(|_| spec.url.is_some()) {
        let alternative = match spec.kind {
            _ if !has(&["any names"]) => "",
            Kind::Postgres => ", or connect to its common name with ?sslmode=verify-full",
            Kind::Mysql => ", or verify only its issuer with ?ssl-mode=VERIFY_CA",
            _ => "",
        };
        return Some(format!("{remedy}{alternative}"));
    }
    let text = spec.url.as_deref().unwrap_or_default();
    let url = Url::parse(text).ok();
    let names_user = text.contains('@') || text.contains("user=");
    let remedy = match spec.kind {
        Kind::Command if why.cause == Cause::Timeout => {
            "use a command that prints its rows and exits, or raise the source's timeout"
        }
        Kind::File if why.cause == Cause::Timeout => "check the file system, or raise the source's timeout",
        _ if has(&["os error 13"]) => "give the agent's user access to it, without opening it to all users",
        kind if native_client(kind).is_none() => {
            let unanswered = (why.cause == Cause::Timeout).then_some(UNREACHABLE);
            look_up(HTTP, why).or(unanswered).filter(|_| url.is_some())?
        }
        _ if why.cause == Cause::Own => return None,
        Kind::Redis if has(&["constructing a tls client"]) => {
            "start the URL with rediss://, and use the server's tls-port"
        }
        Kind::Redis if has(&["protected mode"]) => {
            "keep protected mode on, and run the agent on the server's host with the address 127.0.0.1"
        }
        Kind::Mysql | Kind::Postgres if is_rejected_login(why) && !names_user => {
            "the URL has no user, so add one, as in unum@HOST:PORT"
        }
        _ if has(&["(os error 2)", "(os error 20)", "connection refused"])
            && spec.tls.ca.is_none()
            && url.as_ref().is_some_and(|url| tcp_address(spec.kind, url).is_none()) =>
        {
            "check that the server is running, and the path of its socket (for PostgreSQL, only the directory, and the port)"
        }
        Kind::Postgres if has(&["sasl authentication failed"]) => {
            "a pooler rejected the login, so use PostgreSQL's own port, or check the password and its auth_file"
        }
        Kind::Redis if is_rejected_login(why) && url.as_ref().is_some_and(|url| url.username().is_empty()) => {
            "check the password; for an ACL user, put its name in the URL, as in redis://unum@HOST:6379"
        }
        Kind::Redis if is_rejected_login(why) && !has_inline_password(text) => {
            let remedy = "check the user name and the password (in agent.toml: password = { file = \"PATH\" })";
            return Some(format!("{remedy}. {PASSWORD_AS_USER}"));
        }
        Kind::Postgres if uses_system_user(why) => &allow_password(why, "this user"),
        Kind::Mysql if uses_system_user(why) => {
            "the account uses socket authentication or does not exist, so use one that has a password"
        }
        Kind::Mysql if why.is_mysql(&[1045]) => {
            "check the user name and the password, the account's host, and whether it needs ?ssl-mode=REQUIRED or a \
             client certificate"
        }
        _ if has(&["password missing", "noauth"]) => {
            "the server requires a password (in agent.toml: password = { file = \"PATH\" })"
        }
        Kind::Postgres if has(&["password authentication failed"]) => {
            "check the user name and the password. If they are right, see the server's log: the role may have no \
             password, an expired one needs ALTER ROLE … VALID UNTIL, and an MD5 one must be set again with \
             password_encryption = 'scram-sha-256'"
        }
        Kind::Postgres if has(&["pam authentication", "ldap authentication", "radius authentication"]) => {
            "pg_hba.conf selects an external service, so use that service's password, or add an earlier scram-sha-256 \
             line for only this host and user, and reload"
        }
        _ if is_rejected_login(why) => "check the user name and the password",
        Kind::Postgres if why.starts_with("database ") && has(&["does not exist"]) => {
            "end the URL with an existing database, such as /postgres"
        }
        Kind::Postgres if has(&["not permitted to log in"]) => {
            "use a monitoring role that has LOGIN (ALTER ROLE … LOGIN)"
        }
        Kind::Postgres if has(&["pg_hba.conf rejects", "unsupported authentication"]) => {
            "the first matching line of pg_hba.conf applies, so add an earlier scram-sha-256 line for only this host \
             and user, and reload"
        }
        Kind::Postgres if has(&["channel binding"]) => {
            "channel_binding=require needs sslmode=require and a SCRAM password"
        }
        Kind::Postgres if has(&["pg_hba.conf"]) => {
            "check the user name, and if pg_hba.conf has no line for this host and user, add a scram-sha-256 line \
             for only them. An edited pg_hba.conf applies only after SELECT pg_reload_conf()"
        }
        Kind::Postgres if has(&["permission denied for database"]) => {
            "run GRANT CONNECT ON DATABASE for this user, or end the URL with another database"
        }
        Kind::Postgres if has(&["unsupported startup parameter"]) => "connect to PostgreSQL directly, not to a pooler",
        _ if has(CONNECTION_LIMIT) => "close idle connections, or raise the connection limit of the account or server",
        Kind::Mysql if has(&["account is locked"]) => {
            "if it is the monitoring account, run ALTER USER … ACCOUNT UNLOCK"
        }
        Kind::Mysql if why.is_mysql(&[1819]) => "set UNUM_DB_PASSWORD to a password that satisfies the server's policy",
        Kind::Mysql if why.is_mysql(&[1226]) => "raise the monitoring account's limit with ALTER USER … WITH",
        _ if has(&["read-only"]) => {
            "create the account on the primary, and omit --admin; if this is the primary, the administrator needs \
             write access"
        }
        Kind::Mysql if why.is_mysql(&[1820, 1862]) => "the password has expired, so run ALTER USER … IDENTIFIED BY",
        Kind::Mysql if why.is_mysql(&[1129]) => "run mysqladmin flush-hosts",
        _ if is_denied(why) => "grant only the monitoring privileges, which `unum agent --check` prints",
        _ if why.is_mysql(&[1251, 1275, 1524])
            || has(&["authentication plugin", "mysql_old_password", "mysql_clear_password"]) =>
        {
            "use an account with the database's default password authentication"
        }
        Kind::Mysql if why.is_mysql(&[1130]) => "create the account for the agent's host",
        Kind::Mysql if why.is_mysql(&[1044, 1049]) => "remove the database name from the URL",
        Kind::Mysql if why.is_mysql(&[3159]) => "append ?ssl-mode=REQUIRED to the URL",
        _ if has(&["not valid for name", "notvalidforname"]) => "use a host name that the server's certificate lists",
        Kind::Mysql | Kind::Redis if has(&["causedasendentity"]) => {
            "the server presents a CA certificate as its own, so reissue it with basicConstraints=CA:FALSE and a \
             subjectAltName, and specify its issuer with tls.ca or --tls-ca; see docs/SOURCES.md#tls"
        }
        _ if has(&["unknownissuer", "causedasendentity", "badsignature"]) => {
            "specify the server's CA certificate with tls.ca or --tls-ca; see docs/SOURCES.md#tls"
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
        Kind::Redis if has(&["reset by peer", "broken pipe", "unexpected end of file"]) => {
            "check the port: a TLS port needs rediss://, and a cluster bus port (usually the client port + 10000) \
             serves no clients. Protected mode and maxclients also close connections"
        }
        _ if is_unanswered(why) => "check the port, the kind of database, the TLS options and the firewall",
        _ if has(&["unreachable", "no route"]) => UNREACHABLE,
        _ => return None,
    };
    Some(remedy.to_owned())
}

/// Like [`for_source`], but may probe the port to find out which database it belongs to.
pub(crate) async fn after_probing(spec: &SourceSpec, why: SourceError) -> String {
    if mentions(&why, &["(os error 2)", "(os error 13)", "(os error 21)", "unknownissuer"])
        && let Err(unusable) = check_tls_files(&spec.tls)
    {
        return unusable;
    }
    let address = spec.url.as_deref().and_then(|url| tcp_address(spec.kind, &Url::parse(url).ok()?));
    let probe = match address.filter(|_| !is_rejected_login(&why)) {
        Some(address) => Some((detect::protocol(&address).await, address)),
        None => None,
    };
    if is_unanswered(&why) && matches!(&probe, Some((Err(error), _)) if error.kind() == ErrorKind::TimedOut) {
        return format!("{why}; {NO_CONNECTION}");
    }
    if let Some((Ok(Some(found)), address)) = probe {
        let found = match found {
            Protocol::Database(kind) => kind,
            Protocol::RefusingRedis(reason) if spec.kind == Kind::Redis => {
                return for_source(spec, SourceError::new(Cause::Driver, reason));
            }
            Protocol::RefusingRedis(_) => Kind::Redis,
            Protocol::Other(name) => {
                let (kind, port) = (spec.kind, default_port(spec.kind).unwrap_or_default());
                return format!(
                    "{why}; {address} serves {name}, so check the port, which for {kind} is usually {port}"
                );
            }
        };
        if found != spec.kind {
            return format!(
                "{address} is a {found} server, not {}; use the kind and URL scheme {found}, or correct the port",
                spec.kind
            );
        }
        // The probe is plaintext, and Redis serves TLS on a separate port.
        if spec.url.as_deref().is_some_and(|url| url.starts_with("rediss://") || url.starts_with("valkeys://")) {
            return format!(
                "{why}; this port does not use TLS, so specify the server's tls-port, or connect unencrypted with \
                 redis:// and no TLS options"
            );
        }
    }
    if let Some(remedy) = remedy(spec, &why) {
        return format!("{why}; {remedy}");
    }
    match native_client(spec.kind) {
        Some(_) if why.cause == Cause::Own => why.text,
        Some(client) => format!(
            "{why}; try the same address and user in {client} on this host, and check the server's log and that its \
             version is supported (docs/SOURCES.md)"
        ),
        None if matches!(spec.kind, Kind::Command | Kind::File) => why.text,
        None => format!("{why}; request the url with curl on this host, and check that it is a {} endpoint", spec.kind),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// A driver's error. A MySQL error ends with its number in parentheses.
    fn driver(text: &str) -> SourceError {
        let number = text.rsplit_once('(').and_then(|(_, number)| number.strip_suffix(')')?.parse().ok());
        SourceError::new(number.map_or(Cause::Driver, Cause::Mysql), text)
    }

    #[test]
    fn mysql_client_host_never_matches_other_hosts() {
        for (host, is_used) in [("10.0.0.7", true), ("::1", true), ("web-1", true), ("%", false), ("", false)] {
            let why = format!("Access denied for user 'unum'@'{host}' (using password: NO) (1045)");
            assert_eq!(mysql_client_host(&why), is_used.then_some(host));
        }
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
            assert!(for_source(&spec, driver(why)).contains(remedy), "{why}");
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
