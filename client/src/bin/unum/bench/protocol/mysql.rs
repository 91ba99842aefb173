//! A MySQL benchmark client, which prepares each statement once per connection.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, Row};
use unum_sdk::{Consistency, Error};

/// One connection.
#[derive(Debug)]
pub(crate) struct QueryClient(Conn);

impl QueryClient {
    pub(super) async fn connect((host, port): (&str, u16), consistency: Consistency) -> Result<Self, Error> {
        let opts = OptsBuilder::default().ip_or_hostname(host).tcp_port(port).user(Some("bench"));
        let opts = opts.setup(vec![format!("SET consistency = '{consistency}'")]);
        let connected = Conn::new(opts).await;
        Ok(Self(connected.map_err(|why| {
            Error::Refused(format!("cannot connect to {host}:{port} over the MySQL protocol: {why}"))
        })?))
    }

    pub(super) async fn ask(&mut self, sql: &str, value: Option<&str>) -> Result<usize, Error> {
        let rows: Result<Vec<Row>, _> = match value {
            Some(value) => self.0.exec(sql, (value,)).await,
            None => self.0.exec(sql, ()).await,
        };
        Ok(rows.map_err(|why| Error::Refused(why.to_string()))?.len())
    }
}
