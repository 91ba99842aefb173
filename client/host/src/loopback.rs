//! Recognizes hosts that other machines cannot reach.

use std::net::IpAddr;

/// Whether `host` is `localhost` or a loopback address, with or without brackets. Names are not resolved.
pub fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
