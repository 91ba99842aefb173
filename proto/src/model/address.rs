//! Replica network addresses.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use super::Invalid;
use super::invalid::quoted;

/// The maximum lengths of a DNS name and of each of its labels (RFC 1035).
const NAME_CHARS_MAX: usize = 253;
const LABEL_CHARS_MAX: usize = 63;

/// A validated host and port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    host: Host,
    port: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Host {
    Ip(IpAddr),
    /// Stored in lower case, because DNS names are case-insensitive.
    Name(String),
}

impl fmt::Display for Address {
    /// Uses the format that [`Address::parse`] accepts.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Ip(ip) => SocketAddr::new(*ip, self.port).fmt(f),
            Host::Name(name) => write!(f, "{name}:{}", self.port),
        }
    }
}

impl Address {
    /// Parses `host:port`. An IPv6 address must be in brackets.
    ///
    /// # Errors
    /// If the host is not a valid DNS name or IP address, or the port is missing or outside 1 to 65535.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        // A URL can contain a password, so the error does not echo the input.
        if text.contains("://") || text.rsplit_once('@').is_some_and(|(user, _)| user.contains(':')) {
            return Err(Invalid::new(
                "a URL is not a valid replica address",
                "use HOST:PORT without a scheme or path, with Unum's client port (7400 by default, or 7402 between \
                 replicas), not the HTTP port (7401) or a database's",
            ));
        }
        let parse = || {
            match text.trim() {
                "" => return Err("it is empty (check for an unset variable or an extra comma)".to_owned()),
                trimmed if trimmed != text => return Err("spaces are not allowed".to_owned()),
                _ => {}
            }
            let (host, port) = text.rsplit_once(':').filter(|_| !text.ends_with(']')).ok_or("the port is missing")?;
            Ok(Self { host: Host::parse(host)?, port: parse_port(port)? })
        };
        parse().map_err(|why: String| {
            let remedy = "use HOST:PORT, such as 10.0.0.1:7400, db-1:7400 or [fd00::1]:7400";
            Invalid::new(format!("{} is not a valid replica address: {why}", quoted(text)), remedy)
        })
    }

    /// Returns the host name or IP address, without brackets.
    pub fn host(&self) -> String {
        match &self.host {
            Host::Ip(ip) => ip.to_string(),
            Host::Name(name) => name.clone(),
        }
    }

    /// Parses a peer address, at which other replicas connect to a replica.
    ///
    /// # Errors
    /// Those of [`Address::parse`], and if the IP address is unspecified, multicast or broadcast.
    pub fn of_peer(text: &str) -> Result<Self, Invalid> {
        let address = Self::parse(text)?;
        match &address.host {
            Host::Ip(ip) if is_unroutable(ip.to_canonical()) => {
                let remedy = "specify the address at which other replicas can reach this replica";
                Err(Invalid::new(format!("{address} does not identify a single host"), remedy))
            }
            _ => Ok(address),
        }
    }
}

fn is_unroutable(ip: IpAddr) -> bool {
    ip.is_unspecified() || ip.is_multicast() || ip == IpAddr::from([255; 4])
}

/// Accepts only digits; `str::parse` alone would also accept a leading `+`.
fn parse_port(text: &str) -> Result<u16, String> {
    let number = text.bytes().all(|b| b.is_ascii_digit()).then(|| text.parse().ok()).flatten();
    number.filter(|port| *port != 0).ok_or_else(|| format!("{} is not a port from 1 to 65535", quoted(text)))
}

impl Host {
    fn parse(text: &str) -> Result<Self, String> {
        if let Some(ip) = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            let ip: Result<Ipv6Addr, _> = ip.parse();
            return ip
                .map(|ip| Self::Ip(ip.into()))
                .map_err(|_| format!("{} is not a valid IPv6 address", quoted(text)));
        }
        if text.contains(':') {
            return Err("too many colons (enclose an IPv6 address in brackets)".to_owned());
        }
        // Resolvers treat a name that ends in a number as a possibly abbreviated IPv4 address, so require a full one.
        let ends_in_a_number = |name: &str| {
            let last = name.rsplit('.').next().unwrap_or_default();
            !last.is_empty() && last.bytes().all(|b| b.is_ascii_digit())
        };
        let name = text.strip_suffix('.').unwrap_or(text);
        if ends_in_a_number(name) {
            return text.parse().map(Self::Ip).map_err(|_| format!("{} is not a valid IPv4 address", quoted(text)));
        }
        // Container names may contain underscores.
        let is_legal = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
        let is_label = |label: &str| (1..=LABEL_CHARS_MAX).contains(&label.len()) && label.bytes().all(is_legal);
        match name.len() <= NAME_CHARS_MAX && name.split('.').all(is_label) {
            true => Ok(Self::Name(text.to_ascii_lowercase())),
            false => Err(format!("{} is not a valid host name", quoted(text))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_round_trip_in_canonical_form() {
        for (text, shown) in [
            ("127.0.0.1:7400", "127.0.0.1:7400"),
            ("DB-1.Example:1", "db-1.example:1"),
            ("unum_replica_1:65535", "unum_replica_1:65535"),
            ("db.example.:7400", "db.example.:7400"),
            ("[FD00:0::1]:7400", "[fd00::1]:7400"),
            ("[::ffff:10.0.0.1]:7400", "[::ffff:10.0.0.1]:7400"),
            ("0.0.0.0:7400", "0.0.0.0:7400"),
        ] {
            let address = Address::parse(text).unwrap();
            assert_eq!(address.to_string(), shown);
            assert_eq!(Address::parse(shown), Ok(address));
        }
    }

    #[test]
    fn url_error_names_the_port_and_omits_the_password() {
        for text in ["http://db-1:7401/", "postgres://ann:s3cr3t@db-1/shop", "ann:s3cr3t@db-1"] {
            let error = Address::parse(text).unwrap_err().to_string();
            assert!(error.contains("client port") && !error.contains("s3cr3t"), "{error}");
        }
    }

    #[test]
    fn invalid_address_error_includes_the_input_and_cause() {
        for (text, why) in [
            ("", "is empty"),
            ("db-1", "port is missing"),
            (" db-1:7400", "spaces"),
            ("::1:23010", "in brackets"),
            ("::1", "in brackets"),
            ("db-1:7400:7400", "in brackets"),
            ("[::1]", "port is missing"),
            ("[::1%eth0]:7400", "not a valid IPv6 address"),
            ("[10.0.0.1]:7400", "not a valid IPv6 address"),
            ("db-1:", "not a port from 1"),
            ("db-1:+7400", "not a port from 1"),
            ("db-1:0", "not a port from 1"),
            ("db-1:65536", "not a port from 1"),
            ("db-1:7400/", "not a port from 1"),
            (":7400", "not a valid host name"),
            ("db 1:7400", "not a valid host name"),
            ("me@db:7400", "not a valid host name"),
            ("db..1x:7400", "not a valid host name"),
            ("dü:7400", "not a valid host name"),
            ("10.0.0:7400", "not a valid IPv4 address"),
            ("10.0.0.256:7400", "not a valid IPv4 address"),
            ("010.0.0.1:7400", "not a valid IPv4 address"),
        ] {
            let error = Address::parse(text).unwrap_err().to_string();
            assert!(error.contains(&format!("{text:?}")) && error.contains(why), "{text}: {error}");
        }
        assert!(Address::parse(&format!("{}:1", "x".repeat(64))).is_err());
        for none in ["0.0.0.0:1", "[::]:1", "255.255.255.255:1", "224.0.0.1:1", "[ff02::1]:1", "[::ffff:0.0.0.0]:1"] {
            assert!(Address::parse(none).is_ok());
            assert!(Address::of_peer(none).unwrap_err().to_string().contains("does not identify a single host"));
        }
    }
}
