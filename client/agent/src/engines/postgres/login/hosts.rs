//! Splits a driver configuration with several hosts into one for each.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;

use tokio_postgres::Config;
use tokio_postgres::config::{self, LoadBalanceHosts};

pub(super) const DEFAULT_PORT: u16 = 5432;

/// The default socket directories of common libpq builds, which a password file calls `localhost`.
const DEFAULT_SOCKETS: [&str; 3] = ["/var/run/postgresql", "/run/postgresql", "/tmp"];

#[derive(Debug)]
pub(super) struct Host {
    host: config::Host,
    address: Option<IpAddr>,
    pub(super) port: u16,
}

/// The hosts in the order in which to try them.
pub(super) fn of(config: &Config) -> Result<Vec<Host>, String> {
    let mut names = Vec::new();
    for host in config.get_hosts() {
        match host {
            // The driver does not split the list in `?host=a,b`.
            config::Host::Tcp(list) => names.extend(list.split(',').map(|name| config::Host::Tcp(name.to_owned()))),
            config::Host::Unix(_) => names.push(host.clone()),
        }
    }
    let (addresses, mut ports) = (config.get_hostaddrs(), config.get_ports());
    // The driver appends `?port=` to the ports after the host names, which it should override.
    if ports.len() > names.len() {
        ports = &ports[names.len()..];
    }
    if (ports.len() > 1 && ports.len() != names.len()) || (!addresses.is_empty() && addresses.len() != names.len()) {
        return Err("the url's lists of hosts, addresses and ports differ in length; give each host one of each".into());
    }
    let host = |(index, host): (usize, config::Host)| {
        let port = ports.get(index).or(ports.first()).copied().unwrap_or(DEFAULT_PORT);
        Host { host, address: addresses.get(index).copied(), port }
    };
    let mut hosts: Vec<_> = names.into_iter().enumerate().map(host).collect();
    if config.get_load_balance_hosts() == LoadBalanceHosts::Random {
        let random = RandomState::new();
        hosts.sort_by_cached_key(|host| random.hash_one((host.name(), host.address, host.port)));
    }
    Ok(hosts)
}

impl Host {
    /// The host name or socket directory.
    pub(super) fn name(&self) -> String {
        match &self.host {
            config::Host::Tcp(name) => name.clone(),
            config::Host::Unix(path) => path.to_string_lossy().into_owned(),
        }
    }

    /// The names by which a password file can refer to this host.
    pub(super) fn names(&self) -> Vec<String> {
        let name = self.name();
        if DEFAULT_SOCKETS.contains(&name.as_str()) { vec![name, "localhost".into()] } else { vec![name] }
    }

    /// The settings of `all` for this host alone, without the password, application name and connection timeout. They
    /// are copied one by one, because the driver cannot remove a host.
    pub(super) fn config(&self, all: &Config) -> Config {
        let mut one = Config::new();
        match &self.host {
            config::Host::Tcp(name) => one.host(name),
            config::Host::Unix(path) => one.host_path(path),
        };
        one.port(self.port)
            .ssl_mode(all.get_ssl_mode())
            .ssl_negotiation(all.get_ssl_negotiation())
            .channel_binding(all.get_channel_binding())
            .target_session_attrs(all.get_target_session_attrs())
            .load_balance_hosts(all.get_load_balance_hosts())
            .keepalives(all.get_keepalives())
            .keepalives_idle(all.get_keepalives_idle());
        if let Some(address) = self.address {
            one.hostaddr(address);
        }
        if let Some(user) = all.get_user() {
            one.user(user);
        }
        if let Some(database) = all.get_dbname() {
            one.dbname(database);
        }
        if let Some(options) = all.get_options() {
            one.options(options);
        }
        if let Some(timeout) = all.get_tcp_user_timeout() {
            one.tcp_user_timeout(*timeout);
        }
        if let Some(interval) = all.get_keepalives_interval() {
            one.keepalives_interval(interval);
        }
        if let Some(count) = all.get_keepalives_retries() {
            one.keepalives_retries(count);
        }
        one
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_host_keeps_every_setting() {
        let all: Config = "postgres://u@db:1/app?hostaddr=127.0.0.1&options=-cjit%3Doff&sslmode=require\
            &sslnegotiation=direct&channel_binding=require&target_session_attrs=read-only&load_balance_hosts=random\
            &keepalives=0&keepalives_idle=1&keepalives_interval=2&keepalives_retries=3&tcp_user_timeout=4"
            .parse()
            .unwrap();
        assert_eq!(of(&all).unwrap()[0].config(&all), all);
    }

    #[test]
    fn ports_are_assigned_as_in_libpq() {
        let listed = |rest: &str| -> Result<String, String> {
            let hosts = of(&format!("postgres://{rest}").parse().unwrap())?;
            Ok(hosts.iter().map(|host| format!("{}:{}", host.name(), host.port)).collect::<Vec<_>>().join(" "))
        };
        for (rest, expected) in [
            ("a,b:1", "a:5432 b:1"),
            ("a:1?port=2", "a:2"),
            ("a,b?port=1", "a:1 b:1"),
            ("?host=a,b&port=1,2", "a:1 b:2"),
            ("?host=/run&port=1", "/run:1"),
        ] {
            assert_eq!(listed(rest).unwrap(), expected);
        }
        listed("a,b?port=1,2,3").unwrap_err();
        listed("a,b?hostaddr=127.0.0.1").unwrap_err();
    }
}
