//! Warnings about a node's type and address, which the cluster accepts as any text.

use std::net::IpAddr;

/// Warns about the replicas' own node type, and about an `ip` that is neither an address nor a host name.
pub fn identity_warnings(node_type: &str, ip: Option<&str>) -> impl Iterator<Item = &'static str> + use<> {
    let is_host_name = |text: &str| {
        text.contains(char::is_alphabetic) && text.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c))
    };
    let is_invalid = ip.is_some_and(|ip| ip.parse::<IpAddr>().is_err() && !is_host_name(ip));
    let warnings = [
        (node_type == "unum")
            .then_some("the node type unum denotes Unum's own replicas; use a type such as app or postgres"),
        is_invalid.then_some("the node's ip is not an IP address; write it as in 10.0.0.5, without a port, or omit it"),
    ];
    warnings.into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_replica_type_and_malformed_addresses_get_a_warning() {
        assert_eq!(identity_warnings("unum", None).count(), 1);
        for (ip, expected) in [("::1", 0), ("db-1.internal", 0), ("10.0.0.5:5432", 1), ("10.0.0.256", 1), ("", 1)] {
            assert_eq!(identity_warnings("app", Some(ip)).count(), expected, "{ip}");
        }
    }
}
