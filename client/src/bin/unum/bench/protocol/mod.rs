//! Benchmark clients for each query protocol.
//!
//! Each receives the complete result and checks its encoding. This module adds no retries.

mod http;
mod mysql;

use std::time::Duration;

use clap::ValueEnum;
use unum_client::FlightClient;
use unum_sdk::{Client, Error};

use super::clients::Clients;
use super::etcd::Etcd;

/// Default offset of the HTTP port from the gRPC port.
const HTTP_PORT: u16 = 1;
/// Default offset of the MySQL port from the gRPC port.
const MYSQL_PORT: u16 = 6;

/// The client protocol to benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(super) enum Protocol {
    /// Unum's native gRPC protocol, as used by the SDK.
    #[default]
    Grpc,
    /// MySQL binary protocol with prepared statements, on the endpoint's port + 6.
    Mysql,
    /// Arrow Flight SQL, on the endpoint's port.
    Flight,
    /// JSON over HTTP, on the endpoint's port + 1.
    Http,
}

/// A value for the one `?` of a statement.
#[derive(Debug)]
pub(super) struct Bound {
    /// The column that the gRPC client decodes. The other clients parse every value on receipt.
    pub column: &'static str,
    pub value: String,
}

/// A client for one of the protocols. Runs one statement at a time.
#[derive(Debug)]
pub(super) enum QueryClient {
    Grpc(Client),
    Mysql(mysql::QueryClient),
    Flight(Box<FlightClient>),
    Http(http::QueryClient),
    /// Reads the key of the bound value, or all keys, whatever the statement.
    Etcd(Box<Etcd>),
}

impl QueryClient {
    /// Connects `count` clients, assigning endpoints round-robin. Clients of multiplexed protocols share connections.
    pub(super) async fn connect(protocol: Protocol, clients: &Clients, count: usize) -> Result<Vec<Self>, Error> {
        if let Some(all) = clients.shared_etcd(count, clients.per_connection)? {
            return Ok(all.into_iter().map(Box::new).map(Self::Etcd).collect());
        }
        let consistency = clients.consistency;
        let endpoint = |number: usize| clients.endpoints[number % clients.endpoints.len()].as_str();
        let mut all = Vec::with_capacity(count);
        match protocol {
            Protocol::Grpc => {
                all.extend(clients.shared(count, clients.per_connection)?.into_iter().map(Self::Grpc));
            }
            Protocol::Mysql => {
                for number in 0..count {
                    let addr = with_port_offset(endpoint(number), MYSQL_PORT)?;
                    all.push(Self::Mysql(mysql::QueryClient::connect(addr, consistency).await?));
                }
            }
            Protocol::Flight => {
                for number in 0..count.div_ceil(clients.per_connection) {
                    let one = FlightClient::connect(endpoint(number), consistency).await?;
                    let sharing = clients.per_connection.min(count - all.len());
                    all.extend((0..sharing).map(|_| Self::Flight(Box::new(one.clone()))));
                }
            }
            Protocol::Http => {
                for number in 0..count {
                    let addr = with_port_offset(endpoint(number), HTTP_PORT)?;
                    all.push(Self::Http(http::QueryClient::connect(addr, consistency).await?));
                }
            }
        }
        Ok(all)
    }

    /// Whether the client is usable after an error. Other protocols may leave a partial response on the connection.
    pub(super) fn survives_errors(&self) -> bool {
        matches!(self, Self::Grpc(_) | Self::Etcd(_))
    }

    /// Runs `sql`, reads the result and returns the row count.
    pub(super) async fn ask(&mut self, sql: &str, bound: Option<&Bound>, within: Duration) -> Result<usize, Error> {
        let value = bound.map(|bound| bound.value.as_str());
        let asked = async {
            match self {
                Self::Grpc(client) => {
                    let result = client.query_with(sql, value.map(Into::into)).await?;
                    if let Some((row, bound)) = result.rows().next().zip(bound) {
                        row.get::<String>(bound.column)?;
                    }
                    Ok(result.row_count())
                }
                Self::Mysql(client) => client.ask(sql, value).await,
                Self::Flight(client) => client.ask(sql, value).await,
                Self::Http(client) => client.ask(sql, value).await,
                Self::Etcd(client) => client.range(value).await,
            }
        };
        let late = |_| Error::Refused(format!("no answer within {}", humantime::format_duration(within)));
        tokio::time::timeout(within, asked).await.map_err(late)?
    }
}

/// The endpoint's host, and its port plus `by`.
fn with_port_offset(endpoint: &str, by: u16) -> Result<(&str, u16), Error> {
    let split = endpoint.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    split.and_then(|(host, port)| Some((host.trim_matches(['[', ']']), port.checked_add(by)?))).ok_or_else(|| {
        Error::Refused(format!("cannot add {by} to the port of {endpoint}; use host:port with a lower port"))
    })
}
