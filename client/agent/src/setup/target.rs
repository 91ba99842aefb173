//! The database URL of `unum database add`, and the names that are derived from it.

use std::path::Path;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use unum_sdk::Invalid;
use url::Url;

use crate::engines::address::{has_inline_password, malformed_query, parameter, port, server};
use crate::engines::detect::{self, Protocol};
use crate::engines::{self, Conventions, Database};
use crate::source::SourceSpec;

const DEFAULT_USER: &str = "unum";

const URL_FORMS: &str = "use postgres://USER@HOST:PORT, mysql://USER@HOST:PORT, redis://USER@HOST:PORT or HOST:PORT";

const SOCKET_FORMS: &str =
    "for a socket, use postgres:///?host=DIR, mysql://localhost?socket=PATH or redis+unix://PATH";

/// A database server and the account that monitors it.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub database: &'static dyn Database,
    pub user: String,
    /// Has no user or password.
    url: Url,
}

/// Replaces the characters that node IDs cannot contain.
pub fn sanitize(text: &str) -> String {
    let text = text.to_lowercase();
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("_")
}

/// The system's host name, as a node ID.
pub fn system_host_name() -> String {
    sanitize(&sysinfo::System::host_name().unwrap_or_else(|_| "localhost".into()))
}

fn invalid_url(why: impl std::fmt::Display) -> Invalid {
    // The text is omitted, because it may contain a password.
    Invalid::new(format!("invalid database URL: {why}"), URL_FORMS)
}

fn inline_password() -> Invalid {
    Invalid::new(
        "the URL contains a password, which other users can see in the process list",
        "remove it, and enter it at the prompt or set UNUM_DB_PASSWORD",
    )
}

impl Target {
    /// Parses a URL. Without a scheme, probes the server for it.
    pub(super) async fn resolve(text: &str, creates_account: bool) -> Result<Self, Invalid> {
        if has_inline_password(text) {
            return Err(inline_password());
        }
        if let Some((scheme, rest)) = text.split_once("://") {
            return Self::parse(scheme, rest, creates_account);
        }
        // Its password would become part of the host name, which errors quote.
        if text.split(['?', '/']).next().is_some_and(|start| start.contains(['=', '('])) {
            return Err(invalid_url("a driver's connection string is not supported"));
        }
        let url = Url::parse(&format!("tcp://{text}")).map_err(invalid_url)?;
        let (host, port) = url.host_str().zip(url.port()).ok_or_else(|| invalid_url("it has no scheme or port"))?;
        let address = format!("{host}:{port}");
        match detect::protocol(&address).await {
            Ok(Some(Protocol::Database(found) | Protocol::Refusing(found, _))) => {
                Self::parse(found.name(), text, creates_account)
            }
            Ok(Some(Protocol::Other(name))) => Err(Invalid::new(
                format!("{address} serves {name}, and does not respond like PostgreSQL, MySQL or Redis"),
                "check the port, which is usually 5432, 3306 or 6379",
            )),
            Ok(None) => Err(Invalid::new(
                format!("{address} does not respond like PostgreSQL, MySQL or Redis"),
                "check the port; for Redis with TLS, use rediss://HOST:PORT",
            )),
            Err(error) => Err(Invalid::new(
                format!("cannot connect to {address}: {error}"),
                match error.kind() {
                    std::io::ErrorKind::TimedOut => detect::NO_CONNECTION,
                    std::io::ErrorKind::ConnectionRefused => detect::REFUSED,
                    _ => "check the address, and that the server is running",
                },
            )),
        }
    }

    /// The server and account of an entry's URL, and the password that it contains, if any.
    pub(super) fn of_entry(text: &str) -> Result<(Self, Option<String>), Invalid> {
        let (scheme, rest) = text.split_once("://").ok_or_else(|| invalid_url("it has no scheme"))?;
        let (base, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = base.split_at(base.find('/').unwrap_or(base.len()));
        let (login, host) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, inline) = login.split_once(':').map_or((login, None), |(user, password)| (user, Some(password)));
        let (secrets, others): (Vec<_>, Vec<_>) =
            query.split('&').partition(|pair| pair.starts_with("password=") || pair.starts_with("pass="));
        let password = inline.or_else(|| Some(secrets.first()?.split_once('=')?.1));
        let login = if user.is_empty() { String::new() } else { format!("{user}@") };
        let mut target = Self::parse(scheme, &format!("{login}{host}{path}?{}", others.join("&")), false)?;
        // Unlike `unum database add`, the driver defaults to the database that has the user's name.
        if target.conventions().database.is_some() && path.len() <= 1 {
            target.url.set_path(&format!("/{}", target.user));
        }
        Ok((target, password.map(|text| percent_decode_str(text).decode_utf8_lossy().into_owned())))
    }

    fn parse(scheme: &str, rest: &str, creates_account: bool) -> Result<Self, Invalid> {
        let written = scheme.to_lowercase();
        let accepts = |database: &'static dyn Database| {
            let mut schemes = database.conventions().schemes.iter();
            schemes
                .find(|(accepted, _)| *accepted == written.trim_start_matches("jdbc:"))
                .map(|(_, own)| (database, *own))
        };
        // The text before :// is omitted, because it can be a command with a password.
        let unsupported = || Invalid::new("unsupported database", URL_FORMS);
        let (database, scheme) = engines::databases().find_map(accepts).ok_or_else(unsupported)?;
        let (conventions, is_socket) = (database.conventions(), scheme.ends_with("+unix"));
        // libpq allows a user without a host, which `Url` does not.
        let (user, rest) = rest.rsplit_once('@').filter(|(user, _)| !user.contains(['/', '?'])).unwrap_or(("", rest));
        // In redis-cli's PASSWORD@HOST, a slash would turn the start of the password into the host.
        let may_have_password = conventions.anonymous_user.is_some() && !is_socket;
        if may_have_password && rest.split("user=").next().is_some_and(|start| start.contains('@')) {
            return Err(inline_password());
        }
        if rest.split(['/', '?']).next().is_some_and(|hosts| hosts.contains(',')) {
            return Err(Invalid::new("the URL lists several hosts", "add each server with its own command"));
        }
        let text = format!("{scheme}://{rest}");
        if let Some(invalid) = malformed_query(&text) {
            return Err(invalid);
        }
        let mut url = Url::parse(&text).map_err(invalid_url)?;
        if url.query_pairs().any(|(name, _)| name != "passfile" && name.to_lowercase().contains("pass")) {
            return Err(inline_password());
        }
        if url.fragment().is_some() {
            return Err(invalid_url("it cannot contain #"));
        }
        if !(url.has_host() || is_socket || parameter(&url, &["host"]).is_some()) {
            return Err(Invalid::new(
                "invalid database URL: it needs a host",
                format!("add HOST:PORT, or {SOCKET_FORMS}"),
            ));
        }
        let user = match parameter(&url, &["user"]) {
            Some(user) => user,
            None if !user.is_empty() => percent_decode_str(user).decode_utf8_lossy().into_owned(),
            None => conventions.anonymous_user.filter(|_| !creates_account).unwrap_or(DEFAULT_USER).to_owned(),
        };
        if user.contains(char::is_control) {
            let remedy = "remove it from the file or variable that supplies the name";
            return Err(Invalid::new("the user name contains a newline or another control character", remedy));
        }
        let pairs = url.query().into_iter().flat_map(|query| query.split('&'));
        let query = pairs.filter(|pair| !pair.starts_with("user=")).collect::<Vec<_>>().join("&");
        url.set_query(Some(query.as_str()).filter(|query| !query.is_empty()));
        if let Some(name) = conventions.database.filter(|_| url.path().len() <= 1) {
            url.set_path(&format!("/{name}"));
        }
        Ok(Self { database, user, url })
    }

    pub(super) fn conventions(&self) -> &'static Conventions {
        self.database.conventions()
    }

    /// A source of this kind with default settings.
    pub(super) fn default_spec(&self) -> SourceSpec {
        SourceSpec::new(self.database.kind())
    }

    /// Whether a connection that names no user gets this one.
    pub(super) fn is_anonymous(&self, user: &str) -> bool {
        self.conventions().anonymous_user == Some(user)
    }

    /// Whether the user name may be a password, as redis-cli reads `redis://PASSWORD@HOST`.
    pub(super) fn user_may_be_password(&self) -> bool {
        self.conventions().anonymous_user.is_some() && self.user != DEFAULT_USER && !self.is_anonymous(&self.user)
    }

    /// The account's name for messages and prompts that precede a successful login.
    pub(super) fn shown_user(&self) -> &str {
        if self.user_may_be_password() { "the user in the URL" } else { &self.user }
    }

    /// The URL for logging in as `user`. If it includes a password, it must not be saved or logged.
    pub(super) fn url(&self, user: &str, password: Option<&str>) -> String {
        let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string().replace("%5F", "_");
        let user = if self.is_anonymous(user) { String::new() } else { encode(user) };
        let password = password.map(encode);
        if !self.url.has_host() {
            let key = self.conventions().password_parameter;
            let login =
                [(!user.is_empty()).then(|| format!("user={user}")), password.map(|text| format!("{key}={text}"))];
            return login.into_iter().flatten().fold(self.url.to_string(), |url, pair| {
                format!("{url}{}{pair}", if url.contains('?') { '&' } else { '?' })
            });
        }
        let login = password.map_or(user.clone(), |password| format!("{user}:{password}"));
        if login.is_empty() {
            self.url.to_string()
        } else {
            self.url.as_str().replacen("://", &format!("://{login}@"), 1)
        }
    }

    /// The URL parameters that name a file relative to the working directory.
    pub(super) fn relative_paths(&self) -> impl Iterator<Item = &'static str> {
        ["sslrootcert", "sslcert", "sslkey", "passfile", "socket"].into_iter().filter(|name| {
            parameter(&self.url, &[name]).is_some_and(|path| path != "system" && Path::new(&path).is_relative())
        })
    }

    pub(super) fn server(&self) -> String {
        server(self.database, &self.url)
    }

    /// The port, if the URL names this host's IPv4 loopback address.
    pub(super) fn loopback_port(&self) -> Option<u16> {
        let port = port(self.database, &self.url);
        (parameter(&self.url, &["hostaddr"]).is_none() && self.server() == format!("127.0.0.1:{port}")).then_some(port)
    }

    /// The path of the Unix socket that the URL selects.
    pub(super) fn socket(&self) -> Option<String> {
        self.database.socket(&self.url)
    }

    /// The same database and account at the sockets of a distribution's server.
    pub(super) fn at_system_sockets(&self) -> Vec<Self> {
        let urls = self.database.system_sockets(&self.url).into_iter().filter_map(|text| Url::parse(&text).ok());
        urls.map(|url| Self { url, ..self.clone() }).collect()
    }

    /// Distinguishes the servers of one host: the port, or the name of a socket file.
    pub(super) fn instance(&self) -> String {
        match self.database.socket_file(&self.url) {
            Some(path) => sanitize(&Path::new(&path).file_stem().unwrap_or_default().to_string_lossy()),
            None => port(self.database, &self.url).to_string(),
        }
    }

    /// The server's IP address, or the first label of its DNS name.
    pub(super) fn short_host(&self) -> String {
        let host = parameter(&self.url, &["host"]).unwrap_or_else(|| self.url.host_str().unwrap_or_default().into());
        let is_name = host.parse::<std::net::IpAddr>().is_err();
        sanitize(host.split_once('.').filter(|_| is_name).map_or(&host, |(label, _)| label))
    }
}

/// Fuzz target: the URL that is saved for any accepted input has no password.
///
/// # Panics
/// If it has one.
pub fn check_url(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let Some((scheme, rest)) = text.split_once("://").filter(|_| !has_inline_password(&text)) else { return };
    let Ok(target) = Target::parse(scheme, rest, false) else { return };
    let saved = target.url(&target.user, None);
    assert!(!Url::parse(&saved).is_ok_and(|url| url.password().is_some()), "{saved}");
    assert!(target.short_host().is_ascii(), "{target:?}");
}

/// Seeds for [`check_url`].
pub fn url_examples() -> Vec<Vec<u8>> {
    ["jdbc:postgresql://db:1/app?user=a", "postgres://a@/?host=/run", "mysql://a@b@[::1]:1", "redis+unix:///run/s"]
        .map(Vec::from)
        .to_vec()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use redis::IntoConnectionInfo;

    use super::*;

    #[tokio::test]
    async fn entry_urls_are_separated_from_their_passwords() {
        for (text, expected, password) in [
            ("postgres://ann:a%40b@db:1", "postgres://ann@db:1/ann", Some("a@b")),
            ("postgres:///app?host=/run&password=x&user=ann", "postgres:///app?host=/run&user=ann", Some("x")),
            ("mysql://ann@localhost?socket=/run/a.sock", "mysql://ann@localhost?socket=/run/a.sock", None),
            ("redis://:x@db", "redis://db", Some("x")),
        ] {
            let (target, found) = Target::of_entry(text).unwrap();
            assert_eq!((target.url(&target.user, None).as_str(), found.as_deref()), (expected, password));
            let argument = Target::resolve(expected, false).await.unwrap();
            assert_eq!(argument.url(&argument.user, None), expected);
        }
    }

    #[tokio::test]
    async fn urls_get_defaults_and_never_keep_a_password() {
        for (text, expected) in [
            ("postgresql://db", "postgres://unum@db/postgres"),
            ("jdbc:postgresql://db:1/app?user=a_b&sslmode=require", "postgres://a_b@db:1/app?sslmode=require"),
            ("postgres://ann@/?host=/run", "postgres:///postgres?host=/run&user=ann"),
            ("mariadb://ann@corp@[::1]:3307", "mysql://ann%40corp@[::1]:3307"),
            ("valkey://db", "redis://db"),
        ] {
            let target = Target::resolve(text, false).await.unwrap();
            assert_eq!(target.url(&target.user, None), expected);
        }
        for text in [
            "mysql://u:hush#1@db",
            "u:hush@db:1",
            "redis://:hush@db",
            "redis://hush/1@db",
            "postgres://db?password=hush",
        ] {
            let why = Target::resolve(text, false).await.unwrap_err().to_string();
            assert!(why.contains("UNUM_DB_PASSWORD") && !why.contains("hush"), "{why}");
        }
    }

    #[tokio::test]
    async fn only_postgres_sockets_have_a_port() {
        for (text, server, instance) in [
            ("mysql://localhost?socket=/run/mysqld.sock", "/run/mysqld.sock", "mysqld"),
            ("redis+unix:///run/cache.sock", "/run/cache.sock", "cache"),
            ("postgres:///?host=/run&port=5433", "/run:5433", "5433"),
        ] {
            let target = Target::resolve(text, false).await.unwrap();
            assert_eq!([target.server(), target.instance()], [server, instance]);
        }
    }

    #[tokio::test]
    async fn only_a_loopback_url_leads_to_a_local_socket() {
        for (text, port) in [
            ("postgres://localhost", Some(5432)),
            ("mysql://127.0.0.1:3307", Some(3307)),
            ("postgres://db", None),
            ("postgres://localhost?hostaddr=10.0.0.1", None),
            ("mysql://localhost?socket=/run/a.sock", None),
        ] {
            assert_eq!(Target::resolve(text, true).await.unwrap().loopback_port(), port, "{text}");
        }
        let target = Target::resolve("postgres://localhost:5433/app?sslmode=require", true).await.unwrap();
        let local = target.at_system_sockets().remove(0);
        assert_eq!(local.url("postgres", None), "postgres:///app?host=/run/postgresql&port=5433&user=postgres");
        assert_eq!((target.socket(), local.socket().as_deref()), (None, Some("/run/postgresql/.s.PGSQL.5433")));
    }

    #[tokio::test]
    async fn malformed_urls_are_rejected_without_being_quoted() {
        for (text, cause) in [
            ("", "invalid database URL"),
            ("/run/hush", "no scheme or port"),
            ("mysql://db:${hush}", "invalid port"),
            ("PGPASSWORD=hush psql postgres://db", "unsupported database"),
            ("password=hush;host=db:1", "connection string"),
            ("redis:///run/s", "redis+unix://"),
            ("postgres://u\n@db", "newline"),
            ("postgres://db?sslmode = disable", "space before ="),
            ("postgres://db?a=1;password=hush", "not separated by &"),
        ] {
            let why = Target::resolve(text, false).await.unwrap_err().to_string();
            assert!(why.contains(cause) && !why.contains("hush"), "{why}");
        }
    }

    #[test]
    fn only_relative_file_parameters_are_reported() {
        let target = Target::parse("postgres", "db?sslrootcert=system&sslcert=a.pem&sslkey=/a.key", false).unwrap();
        assert_eq!(target.relative_paths().collect::<Vec<_>>(), ["sslcert"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn saved_url_has_no_password(text in "(postgres|mysql|redis[+]unix)://([a1:@/?&#%é]|user=|host=){0,12}") {
            check_url(text.as_bytes());
        }

        #[test]
        fn drivers_parse_any_credentials_from_the_built_url(user in "[ -~é]{1,9}", password in "[ -~é]{1,20}") {
            let url = |scheme, rest| Target::parse(scheme, rest, true).unwrap().url(&user, Some(&password));
            let expected = (Some(user.as_str()), Some(password.as_str()));
            let mysql = mysql_async::Opts::from_url(&url("mysql", "db")).unwrap();
            prop_assert_eq!((mysql.user(), mysql.pass()), expected);
            for rest in ["db", "/app?host=/run"] {
                let config: tokio_postgres::Config = url("postgres", rest).parse().unwrap();
                prop_assert_eq!((config.get_user(), config.get_password()), (expected.0, Some(password.as_bytes())));
            }
            for (scheme, rest) in [("redis", "db"), ("redis+unix", "/run/socket")] {
                let info = url(scheme, rest).into_connection_info().unwrap();
                prop_assert_eq!((info.redis_settings().username(), info.redis_settings().password()), expected);
            }
        }
    }
}
