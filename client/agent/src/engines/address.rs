//! The parts of a database's URL.

use unum_sdk::Invalid;
use url::Url;

use super::Database;

pub(crate) fn parameter(url: &Url, names: &[&str]) -> Option<String> {
    url.query_pairs().find(|(name, _)| names.contains(&&**name)).map(|(_, value)| value.into_owned())
}

pub(crate) fn port(database: &dyn Database, url: &Url) -> u16 {
    url.port().or_else(|| parameter(url, &["port"])?.parse().ok()).unwrap_or(database.conventions().port)
}

/// `HOST:PORT`, unless the URL selects a Unix socket.
pub(super) fn tcp_address(database: &dyn Database, url: &Url) -> Option<String> {
    let host = url.host_str().filter(|host| !host.starts_with('%') && parameter(url, &["socket", "host"]).is_none())?;
    Some(format!("{host}:{}", port(database, url)))
}

/// Identifies the server of a URL, whatever its user and database.
pub(crate) fn server(database: &dyn Database, url: &Url) -> String {
    let socket = || {
        let path = parameter(url, &["socket", "host"]).unwrap_or_else(|| url.host_str().unwrap_or(url.path()).into());
        format!("{path}:{}", port(database, url))
    };
    let address = tcp_address(database, url).map(|address| address.replace("localhost:", "127.0.0.1:"));
    address.or_else(|| database.socket_file(url)).unwrap_or_else(socket)
}

/// Whether a URL has a password before its host. Also recognizes passwords that make the URL invalid.
pub(crate) fn has_inline_password(url: &str) -> bool {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.rsplit_once('@').is_some_and(|(login, _)| login.contains(':'))
}

/// Describes a wrong separator in a database URL's parameters, which a driver may ignore or misread.
pub(crate) fn malformed_query(url: &str) -> Option<Invalid> {
    let rest = url.split_once("://")?.1.rsplit('@').next()?;
    let (base, query) = rest.split_once('?').unwrap_or((rest, ""));
    let joins =
        |text: &str, separators: &[char]| text.split_once(separators).is_some_and(|(_, next)| next.contains('='));
    // The values of these parameters are free text.
    let mut pairs = query.split('&').filter(|pair| !pair.starts_with("options=") && !pair.starts_with("pass"));
    let cause = match query {
        _ if joins(base, &['&', ';']) => "the URL's parameters do not start with ?",
        _ if base.ends_with('\\') || query.contains("\\&") => "the URL has a backslash before ? or &",
        _ if query.contains("&amp;") => "the URL has &amp; instead of &",
        _ if pairs.clone().any(|pair| joins(pair, &['?'])) => "the URL has a second ?",
        _ if pairs.clone().any(|pair| pair.contains(" =")) => "the URL has a space before =",
        _ if pairs.any(|pair| joins(pair, &[';', ',', ' '])) => "the URL's parameters are not separated by &",
        _ => return None,
    };
    Some(Invalid::new(cause, "write ?NAME=VALUE&NAME=VALUE, with the whole URL in quotes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_wrong_separators_make_a_query_malformed() {
        for end in ["?a=1?b=2", "??a=1", "&a=1", ";a=1", "?a=1;b=2", "?a=1,b=2", "?a=1&amp;b=2", "\\?a=1"] {
            assert!(malformed_query(&format!("postgres://db/app{end}")).is_some(), "{end}");
        }
        for rest in ["db/r&d", "db?a=1&b=2,3", "db?options=-c a=1", "u:a?b?c=@db", "db?password=a;b="] {
            assert!(malformed_query(&format!("postgres://{rest}")).is_none(), "{rest}");
        }
    }
}
