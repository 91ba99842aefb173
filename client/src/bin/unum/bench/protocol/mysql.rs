//! A MySQL benchmark client. Unlike the other clients, it allocates each row and each string.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, Params};
use unum_sdk::{Consistency, Error};

/// One connection, which logs in without a password.
#[derive(Debug)]
pub(crate) struct QueryClient(Conn);

impl QueryClient {
    pub(super) async fn connect((host, port): (&str, u16), consistency: Consistency) -> Result<Self, Error> {
        let options = OptsBuilder::default()
            .ip_or_hostname(host)
            .tcp_port(port)
            .prefer_socket(false)
            .user(Some("bench"))
            .setup(vec![format!("SET consistency = '{consistency}'")]);
        let refused = |why| Error::Refused(format!("cannot connect to {host}:{port} over the MySQL protocol: {why}"));
        Conn::new(options).await.map(Self).map_err(refused)
    }

    /// Runs `sql`, reads the whole result and returns the row count. The connection prepares each statement once.
    pub(super) async fn ask(&mut self, sql: &str, value: Option<&str>) -> Result<usize, Error> {
        let parameters = value.map_or(Params::Empty, |value| (value,).into());
        let rows = self.0.exec_fold(sql, parameters, 0, |rows, _: mysql_async::Row| rows + 1).await;
        rows.map_err(|error| Error::Refused(error.to_string()))
    }
}
